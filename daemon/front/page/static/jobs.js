// The last runs of scheduled jobs, which `pando lock --once-within` records beside each lock.
import { getNodes } from './api.js';
import { badge, card, h, note, table } from './dom.js';
import { age, dateTime, duration, plural, unmasked } from './format.js';
import { treeHref } from './paths.js';

export const RECORD_SUFFIX = '.last-run';
const JOBS_SHOWN = 100;

function runOf({ path, data }) {
  try {
    const { succeeded_ms: succeeded, status, host, started, ended } = JSON.parse(data);
    const run = { path, succeeded, status, host, started: Date.parse(started), ended: Date.parse(ended) };
    const isValid = [succeeded, status ?? 0, run.started].every(Number.isInteger) && typeof host === 'string';
    return isValid ? run : [];
  } catch {
    return []; // some other node with such a name
  }
}

const ago = ms => h('span.nowrap', { title: dateTime(ms) }, `${age(ms)} ago`);

/** The card for the records at these paths, or false. isHeld(lock) resolves to whether it has a holder. */
export async function jobsCard(paths, isHeld, signal) {
  const runs = paths.length > 0 ? (await getNodes(paths.slice(0, JOBS_SHOWN), signal)).flatMap(runOf) : [], rows = [];
  for (const { path, succeeded, status, host, started, ended } of runs) {
    const lock = path.slice(0, -RECORD_SUFFIX.length);
    const result = status === 0 ? badge('succeeded', 'good') : status ? badge(`failed with status ${status}`, 'bad')
      : await isHeld(lock) ? badge('running', 'info') : badge('end not recorded', 'warn');
    rows.push([h('a.name', { href: treeHref(path) }, unmasked(lock)), result, h('span.name', unmasked(host)),
      ago(started), ended >= started && duration(ended - started), succeeded > 0 ? ago(succeeded) : 'never']);
  }
  return rows.length > 0 && h('div.jobs', card(h('h2', 'Scheduled jobs'),
    table(['Job', 'Last run', 'Host', 'Started>', 'Took>', 'Last success>'], rows),
    paths.length > JOBS_SHOWN
      && note(`The first ${JOBS_SHOWN} of ${plural(paths.length, 'job')}. Filter for others.`)));
}
