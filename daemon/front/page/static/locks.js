// Who holds each lock and who waits for it. The server says what is a lock.
import { attempt, get, isEphemeral, urlOf } from './api.js';
import {
  badge, button, card, h, loginOffer, note, patch, pathLink, problem, sentence, sessionLink, table,
} from './dom.js';
import { age, count, dateTime, plural, unmasked } from './format.js';
import { RECORD_SUFFIX, jobsCard } from './jobs.js';
import { repeat } from './live.js';
import { parentOf, treeHref } from './paths.js';
import { REVOKE_TEXT, askToRevoke } from './revoke.js';
import { cached, scanNames, thrifty } from './scan.js';

const WAITERS_SHOWN = 20;
const PERIOD_MS = 2000;
const JOBS_PERIOD_MS = 60000; // of the searches by name
const LOCKS_SHOWN = 50;
const NARROW = 'Filter by a directory, such as /jobs/, to search there.';

/** A sequential node. Whether it is a contender is for the server to say. */
export const NUMBERED = /\d{10}$/;
const KAZOO_GATE = '-__lock__';
const SEMAPHORE_PART = /^(.+)(\/leases|\/locks|-__lock__)$/;

const readQueue = (path, signal) => get(urlOf('locks', path), { limit: WAITERS_SHOWN }, signal);

/** {path, holders, waiters, numWaiters} of the lock at a path in any protocol, or of the semaphore it is part of. */
export async function readLine(path, signal) {
  const semaphore = SEMAPHORE_PART.exec(path)?.[1];
  const whole = semaphore && (await attempt(readQueue(semaphore, signal))).value;
  const isPart = whole && [...whole.holders, ...whole.waiters].some(({ node }) => parentOf(node) !== whole.path);
  return isPart ? whole : readQueue(path, signal);
}

const nameText = id => id === REVOKE_TEXT ? '(asked to release)' : unmasked(id.slice(0, 200)) || '(unnamed)';

export const holdsBadge = guess => badge(guess ? 'may hold' : 'holds', 'good');

/** The table for a result of readLine. A key that is locked does not say since when. */
export function lineTable({ path, holders, waiters, numWaiters, guess }) {
  const row = (contender, state) => [[state, contender.shared && badge('shared'),
    contender.shard !== undefined && badge(`shard ${contender.shard}`),
    contender.ending && badge('ending', 'warn')],
    h('a.name', { href: treeHref(contender.node) }, nameText(contender.id)),
    contender.leased ? h('span.mono', contender.lease) : contender.unowned ? 'none' : sessionLink(contender.session),
    contender.node !== path && h('span.mono', String(contender.fence)),
    contender.node !== path && h('span', { title: dateTime(contender.since) }, age(contender.since)),
    holders.includes(contender) && button('Revoke', () => askToRevoke(path, contender), { kind: 'quiet' })];
  const unowned = [...holders, ...waiters].find(contender => contender.unowned);
  return h('div.line', table(['State', 'Contender', 'Session', 'Fencing token>', 'In line for>', '>'], [
    holders.map(holder => row(holder, holdsBadge(guess))),
    waiters.map((waiter, i) => row(waiter, badge(`waits #${i + 1}`)))].flat()),
  numWaiters > waiters.length && note(`${count(numWaiters - waiters.length)} more are waiting.`),
  guess && note(sentence(guess)),
  unowned && note(pathLink(unowned.node), `: ${unowned.unowned}.`));
}

/** The paths that may be locks of kazoo's with only persistent nodes, such as Salt's. */
async function scanUnowned(root, signal) {
  const { paths, unfinished } = await scanNames(root, 'lock__', node => node.stat && !isEphemeral(node.stat), signal);
  return { paths: paths.map(path => path.endsWith(KAZOO_GATE) ? path.slice(0, -KAZOO_GATE.length) : parentOf(path)),
    unfinished };
}

async function findLocks(scans, filter, signal) {
  const root = filter.startsWith('/') ? parentOf(filter) : '/';
  const [{ locks, more, hidden, ownedOnly }, records] = await Promise.all([scans.locks(root), scans.jobs(root)]);
  const unowned = ownedOnly ? await scans.unowned(root) : { paths: [], unfinished: [] };
  const found = locks.map(lock => lock.path).sort();
  const paths = [...new Set([...found, ...unowned.paths])].filter(path => path.includes(filter));
  const lines = new Map(); // by path, since the directories of a semaphore are one lock
  for (const asked of paths.slice(0, LOCKS_SHOWN)) {
    const { value, failure } = await attempt(readLine(asked, signal)), path = value?.path ?? asked;
    if (value?.holders.length !== 0) lines.set(path, { path, value, failure });
  }
  const total = lines.size + Math.max(0, paths.length - LOCKS_SHOWN);
  const isHeld = async path => (await attempt(readQueue(path, signal))).value?.holders.length > 0;
  const jobs = await jobsCard(records.paths.filter(path => path.includes(filter)), isHeld, signal);
  const unfinished = [...new Set([...records.unfinished, ...unowned.unfinished])];
  return { lines: [...lines.values()], jobs, total, partial: more, unfinished, hidden };
}

function locksList({ lines, jobs, total, partial, unfinished, hidden }) {
  const lock = ({ path, value, failure }) => card(
    [h('h2.grow', pathLink(path)), value && h('span.dim', `${count(value.numWaiters)} waiting`)],
    failure ? problem(failure) : lineTable(value));
  return [lines.map(lock), jobs,
    hidden && note('You may not search all of this subtree.', loginOffer()),
    total === 0 && !hidden && note('No held lock found. Elections and semaphores appear here too.'),
    total > lines.length && note(`The first ${lines.length} of ${plural(total, 'lock')}. Filter to see the others.`),
    partial && note('Locks may be missing, since there is too much to search. ', NARROW),
    unfinished.length > 0 && note('Scheduled jobs, and locks whose nodes are all persistent, may be missing below ',
      unfinished.map((path, i) => [i > 0 && ', ', pathLink(path)]), ', where there is too much to search. ', NARROW)];
}

export function locksView(root, signal) {
  const list = h('div.stack');
  const scans = {
    locks: thrifty(top => get(urlOf('locks', top), { tree: true }, signal)),
    jobs: cached(JOBS_PERIOD_MS,
      top => scanNames(top, RECORD_SUFFIX, node => node.path.endsWith(RECORD_SUFFIX), signal)),
    unowned: cached(JOBS_PERIOD_MS, top => scanUnowned(top, signal)),
  };
  const filter = h('input', {
    type: 'search', 'aria-label': 'Filter', 'data-key': '/', placeholder: 'Filter by path', oninput: () => refresh(),
  });
  root.append(h('div.page.stack', h('div.heading', h('h1.grow', 'Locks'), filter), list));
  const refresh = repeat(signal, PERIOD_MS, async () => {
    const { value, failure } = await attempt(findLocks(scans, filter.value, signal));
    patch(list, failure ? problem(failure) : locksList(value));
  });
}
