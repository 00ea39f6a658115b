// Who holds each lock and who waits for it. The server keeps no list of locks: a lock is a directory with contenders.
import { attempt, get, getNode, urlOf } from './api.js';
import { badge, card, h, note, patch, pathLink, problem, sessionLink, table } from './dom.js';
import { age, count, dateTime, plural, unmasked } from './format.js';
import { repeat } from './live.js';
import { parentOf, treeHref } from './paths.js';
import { getSession } from './sessions.js';

export const WAITERS_SHOWN = 20;
const PERIOD_MS = 2000;
const WALK_PERIOD_MS = 10000;
const LOCKS_SHOWN = 50;
const SCAN_MAX = 10000; // sessions or nodes
const LARGE_SESSIONS_MAX = 20;

// The names of common/locks/rc_places.c.
export const CONTENDER = /(lock-|latch-|lease-|__WRIT__|__READ__|__r?lock__)-?\d{10,}$/;

/** The table for a reply of /v1/locks. */
export function lineTable({ holders, waiters, numWaiters }) {
  const row = (contender, state) => [[state, contender.shared && badge('shared')],
    h('a.name', { href: treeHref(contender.node) }, unmasked(contender.id.slice(0, 200)) || '(unnamed)'),
    sessionLink(contender.session), h('span.mono', String(contender.fence)),
    h('span', { title: dateTime(contender.since) }, age(contender.since))];
  return h('div.line', table(['State', 'Contender', 'Session', 'Fencing token>', 'In line for>'], [
    holders.map(holder => row(holder, badge('holds', 'good'))),
    waiters.map((waiter, i) => row(waiter, badge(`waits #${i + 1}`)))].flat()),
  numWaiters > waiters.length && note(`${count(numWaiters - waiters.length)} more are waiting.`));
}

async function scanSessions(signal) {
  const { sessions, next } = await get('commands/sessions', { limit: SCAN_MAX }, signal);
  const large = sessions.filter(session => session.ephemeral_count > session.ephemerals.length);
  for (const session of large.slice(0, LARGE_SESSIONS_MAX)) {
    session.ephemerals = (await getSession(session.id, signal))?.ephemerals ?? [];
  }
  const partial = next !== null || large.length > LARGE_SESSIONS_MAX;
  return { paths: sessions.flatMap(session => session.ephemerals), partial };
}

async function scanTree(root, signal) {
  const { nodes, next } = await getNode(root, { tree: true, data: false, limit: SCAN_MAX }, signal);
  return { paths: nodes.map(node => node.path), partial: next !== undefined };
}

/**
 * A function from the filter to the paths of possible contenders. Those are ephemeral, so the sessions name them all.
 * Who may not see the sessions gets a walk of the tree, which costs more and is repeated less often.
 */
function scanner(signal) {
  let walk; // the last one, once the sessions have been refused
  return async filter => {
    if (!walk) {
      const { value, failure } = await attempt(scanSessions(signal));
      if (value) return value;
      if (failure.code !== 'not_monitor') throw failure;
      walk = {};
    }
    const root = filter.startsWith('/') ? parentOf(filter) : '/';
    if (root !== walk.root || performance.now() > walk.at + WALK_PERIOD_MS) {
      walk = { root, ...await scanTree(root, signal), at: performance.now() };
    }
    return walk;
  };
}

async function findLocks(scan, filter, signal) {
  const { paths, partial } = await scan(filter);
  const locks = [...new Set(paths.filter(path => CONTENDER.test(path)).map(parentOf))]
    .filter(path => path.includes(filter)).sort();
  const lines = [];
  for (const path of locks.slice(0, LOCKS_SHOWN)) {
    lines.push({ path, ...await attempt(get(urlOf('locks', path), { limit: WAITERS_SHOWN }, signal)) });
  }
  return { lines, total: locks.length, partial };
}

function locksList({ lines, total, partial }) {
  const lock = ({ path, value, failure }) => card(
    [h('h2.grow', pathLink(path)), value && h('span.dim', `${count(value.numWaiters)} waiting`)],
    failure ? problem(failure) : lineTable(value));
  return [lines.filter(({ value }) => value?.holders.length !== 0).map(lock),
    total === 0 && note('No lock found. Elections and semaphores appear here too.'),
    total > lines.length && note(`The first ${lines.length} of ${plural(total, 'lock')}. Filter to see the others.`),
    partial && note('There is too much to search for every lock. Open a missing one in the tree.')];
}

export function locksView(root, signal) {
  const list = h('div.stack'), scan = scanner(signal);
  const filter = h('input', {
    type: 'search', 'aria-label': 'Filter', 'data-key': '/', placeholder: 'Filter by path', oninput: () => refresh(),
  });
  root.append(h('div.page.stack', h('div.heading', h('h1.grow', 'Locks'), filter), list));
  const refresh = repeat(signal, PERIOD_MS, async () => {
    const { value, failure } = await attempt(findLocks(scan, filter.value, signal));
    patch(list, failure ? problem(failure) : locksList(value));
  });
}
