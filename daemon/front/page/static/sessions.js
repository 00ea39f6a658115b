// The sessions of the ensemble, with their ephemeral nodes.
import { attempt, get, write } from './api.js';
import { changesTable, omissions } from './changes.js';
import { Clients } from './clients.js';
import {
  badge, button, card, dialog, facts, h, note, pager, patch, pathLink, problem, sessionLink, table,
} from './dom.js';
import { count, duration, hex, plural, unmasked } from './format.js';
import { repeat } from './live.js';
import { cached, scanOwned } from './scan.js';

const PERIOD_MS = 2000;
const WALK_PERIOD_MS = 10000;
const PAGE_SESSIONS = 100;
const PATHS_IN_A_ROW = 4;
const PATHS_SHOWN = 1000;
const CHANGES_SHOWN = 50;

const isSessionId = text => /^0x[\da-f]{1,16}$/i.test(text);

/**
 * A function from {from, limit} to a page of sessions. A login that may not list them gets the owners of the ephemeral
 * nodes that it may read, without their timeouts, and with the reason as `refusal`.
 */
function lister(signal) {
  const scan = cached(WALK_PERIOD_MS, root => scanOwned(root, signal));
  let refusal; // the server logs and counts each one, so it is not asked again
  return async ({ from, limit }) => {
    const { value, failure } = refusal ? {} : await attempt(get('commands/sessions', { from, limit }, signal));
    if (value) return value;
    if (failure && failure.code !== 'not_monitor') throw failure;
    refusal ??= failure;
    const { owned, partial } = await scan('/');
    const known = owned.filter(node => node.owner === 'session' && node.ephemeralOwner);
    const owners = Map.groupBy(known, node => node.ephemeralOwner);
    const ids = [...owners.keys()].filter(id => id >= (from ?? '')).sort();
    const sessions = ids.slice(0, limit)
      .map(id => ({ id, ephemerals: owners.get(id).map(node => node.path), ephemeral_count: owners.get(id).length }));
    return { sessions, total: owners.size, next: ids[limit], refusal, partial };
  };
}

const scopeNote = ({ refusal, partial }) => refusal && note(
  'You see only the sessions that own nodes which you may read',
  partial && ', among the first 10,000 that were looked at', `. The full list was refused: ${refusal.message}`);

const unknown = () => h('span.dim', { title: 'Not in this member’s history, or not for your login to see' }, '–');

const CLIENT_HEADINGS = ['Client', 'Login', 'Member', 'Timeout'];

function clientCells({ client: { address, logins, member, connection }, internal, timeout_ms: timeout }) {
  const roles = connection?.limited_roles;
  return [[internal ? h('span.dim', 'a member’s HTTP writes') : address ? h('span.mono', address) : unknown(),
    roles && [' ', connection.held_back ? badge(`${roles}, held back`, 'warn') : badge(roles)]],
  logins.length > 0 ? h('span.text', unmasked(logins.join(', '))) : unknown(),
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
    await write(`v1/sessions/${session.id}`, { method: 'DELETE', query: { now: now.checked } });
    refresh();
  };
  dialog(`End session ${session.id}?`, [
    h('p', `Its client is disconnected and cannot come back. The session expires after ${timeout}, `
      + 'and then its ephemeral nodes are deleted and its locks pass on. Only the super user may do this.'),
    h('label', now, ' End it now, without waiting'),
    note(`Its client may trust its locks for all of ${timeout}, so without the wait each can have two holders.`)],
  { action: 'End session', kind: 'danger', submit });
}

async function oneSession(id, { list, clients, refresh }) {
  if (!isSessionId(id)) return note(`There is no session ${id}. An id is 0x and hexadecimal digits.`);
  const page = await list({ from: hex(id), limit: 1 });
  const history = await historyCard(id, clients);
  const [session] = await clients.describe(page.sessions.filter(each => each.id === hex(id)));
  if (!session) return [scopeNote(page) ?? note(`There is no session ${id}. It may have ended.`), history];
  const heading = [h('h2.mono.grow', session.id), endingBadge(session),
    button('End session…', () => askToEnd(session, refresh))];
  return [card(heading, facts(clientCells(session).map((cell, i) => [CLIENT_HEADINGS[i], cell])),
    session.terminated && note('The super user has ended this session. It expires after its timeout.')),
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
