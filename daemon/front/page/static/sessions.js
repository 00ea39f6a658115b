// The sessions of the ensemble, with their ephemeral nodes.
import { attempt, get, write } from './api.js';
import { changesTable, omissions } from './changes.js';
import { Clients } from './clients.js';
import {
  badge, button, card, dialog, facts, h, loginOffer, note, notice, pager, patch, pathLink, problem, refusal,
  sessionLink, table,
} from './dom.js';
import { count, duration, hex, plural, unmasked } from './format.js';
import { repeat } from './live.js';
import { login } from './login.js';
import { cached, scanOwned } from './scan.js';

const PERIOD_MS = 2000;
const WALK_PERIOD_MS = 10000;
const PAGE_SESSIONS = 100;
const PATHS_IN_A_ROW = 4;
const PATHS_SHOWN = 1000;
const CHANGES_SHOWN = 50;

const isSessionId = text => /^0x[\da-f]{1,16}$/i.test(text);

/**
 * A function from {from, limit} to a page of sessions. A login that may not list them all gets its own, and the owners
 * of the ephemeral nodes that it may read, without their timeouts. The page then has `isLimited`.
 */
function lister(signal) {
  const scan = cached(WALK_PERIOD_MS, root => scanOwned(root, signal));
  let denial; // the server logs and counts each one, so it is not asked again
  return async ({ from, limit }) => {
    const { value, failure } = denial ? {} : await attempt(get('commands/sessions', { from, limit }, signal));
    if (value && !value.only_own) return value;
    if (failure && failure.code !== 'not_monitor') throw failure;
    denial ??= failure;
    const { owned, partial } = await scan('/');
    const known = owned.filter(node => node.owner === 'session' && node.ephemeralOwner);
    const all = new Map([...Map.groupBy(known, node => node.ephemeralOwner)]
      .map(([id, nodes]) => [id, { id, ephemerals: nodes.map(node => node.path), ephemeral_count: nodes.length }]));
    for (const session of value?.sessions ?? []) all.set(session.id, session);
    const ids = [...new Set([...all.keys(), value?.next ?? []].flat())].filter(id => id >= (from ?? '')).sort();
    const sessions = ids.slice(0, limit).map(id => all.get(id));
    return { sessions, total: all.size, next: ids[limit], isLimited: true, denial, partial };
  };
}

const scopeNote = ({ isLimited, denial, partial }) => isLimited && note(
  `You see only ${denial ? 'the sessions' : 'your own sessions, and those'} that own nodes which you may read`,
  partial && ', among the first 10,000 that were looked at',
  denial ? `. The full list was refused: ${denial.message}` : '. The full list needs the monitor right.',
  loginOffer());

const unknown = () => h('span.dim', { title: 'Not in this member’s history, or not for your login to see' }, '–');

const CLIENT_HEADINGS = ['Client', 'Login', 'Member', 'Timeout'];

function clientCells({ client: { address, member, connection, ...client }, internal, timeout_ms: timeout, ...session }) {
  const roles = connection?.limited_roles;
  const logins = client.logins.length === 0 && session.account ? [session.account] : client.logins;
  return [[internal ? h('span.dim', 'a member’s HTTP writes') : address ? h('span.mono', address) : unknown(),
    roles && [' ', connection.held_back ? badge(`${roles}, held back`, 'warn') : badge(roles)]],
  [logins.length > 0 ? h('span.logins', unmasked(logins.join(', '))) : unknown(),
    session.old_password && [' ', badge('old password', 'warn')]],
  member ?? unknown(), timeout ? h('span.nowrap', duration(timeout)) : unknown()];
}

function pathList(session, limit) {
  const paths = session.ephemerals.toSorted().slice(0, limit), rest = session.ephemeral_count - paths.length;
  if (paths.length === 0) return false;
  return h('ul', paths.map(path => h('li', pathLink(path))), rest > 0 && h('li.dim', `and ${count(rest)} more`));
}

async function historyCard(id, clients) {
  const value = await clients.historyOf(id, { scope: 'all', limit: CHANGES_SHOWN });
  if (!value) return false;
  const rows = value.changes.map(change => ({ changes: [change] }));
  return (rows.length > 0 || Boolean(value.gap)) && card(h('h2', 'History'), changesTable(rows), omissions(value),
    value.next && note('Only the latest changes are shown.'));
}

const endingBadge = session => session.terminated && badge('ending', 'warn');

function askToEnd(session, refresh) {
  const timeout = session.timeout_ms ? `its timeout of ${duration(session.timeout_ms)}` : 'its timeout';
  const now = h('input', { type: 'checkbox', required: Boolean(session.terminated) });
  const submit = async () => {
    const { failure } =
      await attempt(write(`v1/sessions/${session.id}`, { method: 'DELETE', query: { now: now.checked } }));
    // A session that has gone has no owner any more.
    if (failure?.code === 'forbidden' && login.user !== null) {
      throw refusal('this session is not yours, or has just ended', 'only its owner and administrators may end one');
    }
    if (failure) throw failure;
    notice(now.checked ? `Session ${session.id} has ended.`
      : `Session ${session.id} is ending. Its locks pass on after ${timeout}.`);
    refresh();
  };
  dialog(`End session ${session.id}?`, [
    h('p', `Its client is disconnected and cannot come back. The session expires after ${timeout}, `
      + 'and then its ephemeral nodes are deleted and its locks pass on. Only its owner and administrators may do this.'),
    h('label', now, ' End it now, without waiting'),
    note(`Its client may trust its locks for all of ${timeout}, so without the wait each can have two holders.`)],
  { action: 'End session', kind: 'danger', submit });
}

async function oneSession(id, { list, clients, refresh }) {
  if (!isSessionId(id)) return note(`There is no session ${id}. An id is 0x and hexadecimal digits.`);
  const page = await list({ from: hex(id), limit: 1 });
  const history = await historyCard(id, clients);
  const [session] = await clients.describe(page.sessions.filter(each => each.id === hex(id)));
  if (!session) return [scopeNote(page) || note(`There is no session ${id}. It may have ended.`), history];
  const heading = [h('h2.mono.grow', session.id), endingBadge(session),
    button('End session…', () => askToEnd(session, refresh))];
  return [card(heading, facts(clientCells(session).map((cell, i) => [CLIENT_HEADINGS[i], cell])),
    session.terminated && note('Somebody has ended this session. It expires after its timeout.')),
  card(h('h2', plural(session.ephemeral_count, 'ephemeral node')), pathList(session, PATHS_SHOWN)), history];
}

async function allSessions(starts, { list, clients, refresh }) {
  const page = await list({ from: starts.at(-1), limit: PAGE_SESSIONS }), buttons = pager(starts, page.next, refresh);
  const rows = (await clients.describe(page.sessions)).map(session =>
    [[sessionLink(session.id), endingBadge(session)], ...clientCells(session), pathList(session, PATHS_IN_A_ROW)]);
  return [card([h('h2.grow', plural(page.total, 'session')), buttons],
    rows.length > 0 && table(['Session', ...CLIENT_HEADINGS, 'Ephemerals'], rows)), scopeNote(page)];
}

/** Returns a function that shows "/" or "/ID". */
export function sessionsView(root, signal) {
  const body = h('div.stack'), starts = [];
  const input = h('input', {
    type: 'search', 'aria-label': 'Session id', 'data-key': '/', placeholder: 'Go to session 0x…',
    onchange: () => { location.hash = `#/sessions/${encodeURIComponent(input.value.trim().toWellFormed())}`; },
  });
  const source = { list: lister(signal), clients: new Clients(signal), refresh: () => refresh() };
  let id = '';
  root.append(h('div.page.stack', h('div.heading', h('h1.grow', 'Sessions'), input), body));
  const refresh = repeat(signal, PERIOD_MS, async () => {
    const asked = id;
    const { value, failure } = await attempt(id ? oneSession(id, source) : allSessions(starts, source));
    if (asked !== id) return;
    patch(body, failure ? problem(failure) : value);
  });
  return path => {
    id = path.slice(1);
    patch(body);
    refresh();
  };
}
