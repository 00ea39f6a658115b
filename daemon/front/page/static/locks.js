// Who holds each lock and who waits for it. The server keeps no list of locks: a lock is a directory with contenders.
import { attempt, get, getNode, getNodes, isEphemeral, maxTxnItems, urlOf } from './api.js';
import { badge, button, card, h, note, patch, pathLink, problem, sentence, sessionLink, table } from './dom.js';
import { age, count, dateTime, plural, unmasked } from './format.js';
import { RECORD_SUFFIX, jobsCard } from './jobs.js';
import { repeat } from './live.js';
import { isWithin, parentOf, treeHref } from './paths.js';
import { REVOKE_TEXT, askToRevoke } from './revoke.js';
import { cached, scanNames, scanOwned } from './scan.js';

const WAITERS_SHOWN = 20;
const PERIOD_MS = 2000;
const WALK_PERIOD_MS = 10000;
const JOBS_PERIOD_MS = 60000; // of the searches by name
const LOCKS_SHOWN = 50;
const SCAN_MAX = 10000; // sessions
const PATHS_LISTED = 100; // of each session, on a page of several
const LARGE_SESSIONS_MAX = 20;
const NARROW = 'Filter by a directory, such as /jobs/, to search there.';

/** A sequential node. Whether it is a contender is for the server to say. */
export const NUMBERED = /\d{10}$/;
const KAZOO_LEASE = /\/[0-9a-f]{32}$/;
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
  const row = (contender, state) => [[state, contender.shared && badge('shared')],
    h('a.name', { href: treeHref(contender.node) }, nameText(contender.id)),
    contender.leased ? h('span.mono', contender.lease) : sessionLink(contender.session),
    contender.node !== path && h('span.mono', String(contender.fence)),
    contender.node !== path && h('span', { title: dateTime(contender.since) }, age(contender.since)),
    holders.includes(contender) && button('Revoke', () => askToRevoke(path, contender), { kind: 'quiet' })];
  return h('div.line', table(['State', 'Contender', 'Session', 'Fencing token>', 'In line for>', '>'], [
    holders.map(holder => row(holder, holdsBadge(guess))),
    waiters.map((waiter, i) => row(waiter, badge(`waits #${i + 1}`)))].flat()),
  numWaiters > waiters.length && note(`${count(numWaiters - waiters.length)} more are waiting.`),
  guess && note(sentence(guess)));
}

/** The semaphores among these nodes' parents. Other programs name nodes as kazoo does its leases, but make no gate. */
async function kazooSemaphores(nodes, signal) {
  const all = [...new Set(nodes.filter(path => KAZOO_LEASE.test(path)).map(parentOf))];
  const asked = all.slice(0, await maxTxnItems());
  const { value: gates = [] } = asked.length > 0
    ? await attempt(getNodes(asked.map(path => `${path}-__lock__`), signal)) : {};
  return { locks: asked.filter((_, i) => gates[i]?.error !== 'no_node'), partial: all.length > asked.length };
}

/** Null if the server has left out sessions or nodes, which the login may be able to list. */
async function scanSessions(signal) {
  const { sessions, next, only_own: onlyOwn } = await get('commands/sessions', { limit: SCAN_MAX }, signal);
  if (onlyOwn) return null;
  const large = sessions.filter(session => session.ephemeral_count > session.ephemerals.length);
  for (const session of large.slice(0, LARGE_SESSIONS_MAX)) {
    const [whole] = (await get('commands/sessions', { from: session.id, limit: 1 }, signal)).sessions;
    session.ephemerals = whole?.ephemerals ?? [];
  }
  const unread = large.slice(LARGE_SESSIONS_MAX);
  if (large.some(each => each.ephemerals.length < (unread.includes(each) ? PATHS_LISTED : each.ephemeral_count))) {
    return null;
  }
  const partial = next !== null || large.length > LARGE_SESSIONS_MAX;
  const paths = sessions.flatMap(session => session.ephemerals);
  const semaphores = await kazooSemaphores(paths, signal);
  return { locks: [...paths.filter(path => NUMBERED.test(path)).map(parentOf), ...semaphores.locks],
    partial: partial || semaphores.partial };
}

async function scanTree(root, signal) {
  const { owned, ...rest } = await scanOwned(root, signal);
  return { locks: owned.map(node => node.lock).filter(Boolean), ...rest };
}

/**
 * A function from a subtree to possible locks. Their contenders are ephemeral, so the sessions name them all.
 * Who may not see the sessions gets a walk of the tree, which costs more and is repeated less often.
 */
function scanner(signal) {
  let walk; // once the sessions have been refused
  return async root => {
    if (!walk) {
      const { value, failure } = await attempt(scanSessions(signal));
      if (value) return value;
      if (failure && failure.code !== 'not_monitor') throw failure;
      walk = cached(WALK_PERIOD_MS, top => scanTree(top, signal));
    }
    return walk(root);
  };
}

/** The locks of etcd and Consul, which only a walk finds. */
async function scanKeys(root, signal) {
  const found = { locks: [], partial: false };
  for (const keyspace of (await getNode('/', { use: true, depth: 0 }, signal)).keyspaces) {
    const { value, failure } = await attempt(scanTree(isWithin(root, keyspace) ? root : keyspace, signal));
    if (failure?.isOutage) throw failure;
    found.locks.push(...value?.locks ?? []);
    found.partial ||= value?.partial;
  }
  return found;
}

/** No session names these, such as kazoo's with ephemeral=False. */
const isPersistentContender = ({ path, stat }) => /__r?lock__\d{10}$/.test(path) && stat && !isEphemeral(stat);

async function findLocks(scans, filter, signal) {
  const root = filter.startsWith('/') ? parentOf(filter) : '/';
  const [{ locks, partial, hidden }, keys, records, persistent] = await Promise.all(scans.map(scan => scan(root)));
  const paths = [...new Set([...locks, ...keys.locks, ...persistent.paths.map(parentOf)])]
    .filter(path => path.includes(filter)).sort();
  const lines = new Map(); // by path, since the directories of a semaphore are one lock
  for (const asked of paths.slice(0, LOCKS_SHOWN)) {
    const { value, failure } = await attempt(readLine(asked, signal)), path = value?.path ?? asked;
    if (value?.holders.length !== 0) lines.set(path, { path, value, failure });
  }
  const total = lines.size + Math.max(0, paths.length - LOCKS_SHOWN);
  const isHeld = async path => (await attempt(readQueue(path, signal))).value?.holders.length > 0;
  const jobs = await jobsCard(records.paths.filter(path => path.includes(filter)), isHeld, signal);
  const unfinished = [...new Set([...records.unfinished, ...persistent.unfinished])];
  return { lines: [...lines.values()], jobs, total, partial: partial || keys.partial, unfinished, hidden };
}

function locksList({ lines, jobs, total, partial, unfinished, hidden }) {
  const lock = ({ path, value, failure }) => card(
    [h('h2.grow', pathLink(path)), value && h('span.dim', `${count(value.numWaiters)} waiting`)],
    failure ? problem(failure) : lineTable(value));
  return [lines.map(lock), jobs,
    hidden && note('You may not search all of this subtree.'),
    total === 0 && !hidden && note('No held lock found. Elections and semaphores appear here too.'),
    total > lines.length && note(`The first ${lines.length} of ${plural(total, 'lock')}. Filter to see the others.`),
    partial && note('Locks may be missing, since there is too much to search. ', NARROW),
    unfinished.length > 0 && note('Scheduled jobs, and kazoo’s locks with ephemeral=False, may be missing below ',
      unfinished.map((path, i) => [i > 0 && ', ', pathLink(path)]), ', where there is too much to search. ', NARROW)];
}

export function locksView(root, signal) {
  const list = h('div.stack');
  const scans = [scanner(signal), cached(WALK_PERIOD_MS, top => scanKeys(top, signal)),
    cached(JOBS_PERIOD_MS, top => scanNames(top, RECORD_SUFFIX, node => node.path.endsWith(RECORD_SUFFIX), signal)),
    cached(JOBS_PERIOD_MS, top => scanNames(top, 'lock__', isPersistentContender, signal))];
  const filter = h('input', {
    type: 'search', 'aria-label': 'Filter', 'data-key': '/', placeholder: 'Filter by path', oninput: () => refresh(),
  });
  root.append(h('div.page.stack', h('div.heading', h('h1.grow', 'Locks'), filter), list));
  const refresh = repeat(signal, PERIOD_MS, async () => {
    const { value, failure } = await attempt(findLocks(scans, filter.value, signal));
    patch(list, failure ? problem(failure) : locksList(value));
  });
}
