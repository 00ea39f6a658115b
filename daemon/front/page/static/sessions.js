// The sessions of the ensemble, with their ephemeral nodes.
import { attempt, get, request } from './api.js';
import { changesTable, omissions } from './changes.js';
import { badge, button, card, dialog, facts, h, note, patch, pathLink, problem, sessionLink, table } from './dom.js';
import { count, duration, hex, plural } from './format.js';
import { repeat } from './live.js';

const PERIOD_MS = 2000;
const PAGE_SESSIONS = 100;
const PATHS_IN_A_ROW = 4;
const PATHS_SHOWN = 1000;
const CHANGES_SHOWN = 50;

const isSessionId = text => /^0x[\da-f]{1,16}$/i.test(text);

/** A session with all of its ephemeral nodes; undefined if there is none with this id. */
export async function getSession(id, signal) {
  if (!isSessionId(id)) return undefined;
  const { sessions } = await get('commands/sessions', { from: hex(id), limit: 1 }, signal);
  return sessions.find(session => session.id === hex(id));
}

/** A function from a session's id to its client's address, which only the member that it is connected to knows. */
async function getClients(signal) {
  const { value } = await attempt(get('commands/connections', {}, signal));
  const all = value ? [...value.connections, ...value.secure_connections] : [];
  const clients = new Map(all.map(each => [hex(each.session_id), each]));
  const describe = client => [h('span.mono', client.remote_socket_address), client.limited_roles && [' ',
    client.held_back ? badge(`${client.limited_roles}, held back`, 'warn') : badge(client.limited_roles)]];
  return id => clients.has(id) ? describe(clients.get(id))
    : h('span.dim', value ? 'not connected here' : 'unknown');
}

function pathList(session, limit) {
  const paths = session.ephemerals.toSorted().slice(0, limit), rest = session.ephemeral_count - paths.length;
  return h('ul', paths.map(path => h('li', pathLink(path))), rest > 0 && h('li.dim', `and ${count(rest)} more`));
}

async function historyCard(id, signal) {
  const query = { scope: 'all', order: 'newest', limit: CHANGES_SHOWN, data: false };
  const { value, failure } = await attempt(get(`v1/history/sessions/${id}`, query, signal));
  if (failure) return failure.code !== 'history_off' && card(h('h2', 'History'), problem(failure));
  const rows = value.changes.map(change => ({ changes: [change] }));
  return (rows.length > 0 || Boolean(value.gap)) && card(h('h2', 'History'), changesTable(rows), omissions(value),
    value.next && note('Only the latest changes are shown.'));
}

const endingBadge = session => session.terminated && badge('ending', 'warn');

function askToEnd(session, refresh) {
  const timeout = duration(session.timeout_ms);
  const now = h('input', { type: 'checkbox', required: Boolean(session.terminated) });
  const submit = async () => {
    await request(`v1/sessions/${session.id}`, { method: 'DELETE', query: { now: now.checked } });
    refresh();
  };
  dialog(`End session ${session.id}?`, [
    h('p', `Its client is disconnected and cannot come back. The session expires after its timeout of ${timeout}, `
      + 'and then its ephemeral nodes are deleted and its locks pass on. Only the super user may do this.'),
    h('label', now, ' End it now, without waiting'),
    note(`Its client may trust its locks for up to ${timeout} more, so without the wait each can have two holders.`)],
  { action: 'End session', kind: 'danger', submit });
}

async function oneSession(id, refresh, signal) {
  const session = await getSession(id, signal), history = isSessionId(id) && await historyCard(id, signal);
  if (!session) return [note(`There is no session ${id}. It may have ended.`), history];
  const clientOf = await getClients(signal);
  const heading = [h('h2.mono.grow', session.id), endingBadge(session),
    button('End session…', () => askToEnd(session, refresh))];
  return [card(heading, facts([['Client', clientOf(session.id)], ['Timeout', duration(session.timeout_ms)]]),
    session.terminated && note('The super user has ended this session. It expires after its timeout.')),
  card(h('h2', plural(session.ephemeral_count, 'ephemeral node')), pathList(session, PATHS_SHOWN)), history];
}

// `starts` holds the first id of each page after the first, up to the one that is shown.
async function allSessions(starts, refresh, signal) {
  const from = starts.at(-1);
  const { sessions, total, next } = await get('commands/sessions', { from, limit: PAGE_SESSIONS }, signal);
  const clientOf = await getClients(signal);
  const turn = change => () => {
    if (starts.at(-1) === from) change();
    refresh();
  };
  const row = session => [sessionLink(session.id), endingBadge(session) || clientOf(session.id),
    duration(session.timeout_ms), count(session.ephemeral_count), pathList(session, PATHS_IN_A_ROW)];
  return card([h('h2.grow', plural(total, 'session')), (from || next) && [
    button('Previous', turn(() => starts.pop()), { disabled: !from }),
    button('Next', turn(() => starts.push(next)), { disabled: !next })]],
  sessions.length > 0 && table(['Session', 'Client', 'Timeout>', 'Ephemerals>', 'Nodes'], sessions.map(row)));
}

/** Returns a function that shows "/" or "/ID". */
export function sessionsView(root, signal) {
  const body = h('div.stack'), starts = [];
  const input = h('input', {
    type: 'search', 'aria-label': 'Session id', 'data-key': '/', placeholder: 'Go to session 0x…',
    onchange: () => { location.hash = `#/sessions/${encodeURIComponent(input.value.trim().toWellFormed())}`; },
  });
  let id = '', refused = false; // the server logs and counts every refusal
  root.append(h('div.page.stack', h('div.heading', h('h1.grow', 'Sessions'), input), body));
  const refresh = repeat(signal, PERIOD_MS, async () => {
    if (refused) return;
    const asked = id;
    const { value, failure } = await attempt(id ? oneSession(id, refresh, signal)
      : allSessions(starts, refresh, signal));
    if (asked !== id) return;
    refused = failure?.code === 'not_monitor';
    patch(body, failure ? problem(failure) : value);
  });
  return path => {
    [id, refused] = [path.slice(1), false];
    patch(body);
    refresh();
  };
}
