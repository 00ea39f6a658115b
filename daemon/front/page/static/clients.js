// Who the clients of sessions are. A member knows only its own connections, but its history has the handshakes and
// writes of all sessions, with their addresses and identities.
import { attempt, get, mapRequests, urlOf } from './api.js';
import { hex, identitiesOf } from './format.js';
import { freshUntil } from './live.js';

const FRESH_MS = 15000;
const NEWEST = { order: 'newest', data: false, limit: 10 };

export class Clients {
  #signal;
  #recorded = new Map(); // by session id
  #refused = new Set(); // the server logs and counts every refusal, so what it refused is not asked again

  constructor(signal) {
    this.#signal = signal;
  }

  async #get(route, rest, query) {
    if (this.#refused.has(route) || this.#refused.has(route + rest)) return undefined;
    const { value, failure } = await attempt(get(route + rest, query, this.#signal));
    if ([401, 403, 501].includes(failure?.status)) this.#refused.add(failure.status === 403 ? route + rest : route);
    return value;
  }

  /**
   * A session's latest changes, newest first, as one page; undefined if they are not available. It does not look beyond
   * a gap, in which the client may have moved.
   */
  async historyOf(id, { limit, isEnough = changes => changes.length >= limit, ...query }) {
    let all;
    do {
      const rest = { ...NEWEST, ...query, limit: limit - (all?.changes.length ?? 0), after: all?.next };
      const page = await this.#get('v1/history/sessions/', id, rest);
      if (!page) break;
      all = { ...page, changes: [...all?.changes ?? [], ...page.changes], hidden: (all?.hidden ?? 0) + page.hidden };
    } while (all.next && !isEnough(all.changes));
    return all;
  }

  async #changesOf(id, scope) {
    return (await this.historyOf(id, { scope, limit: NEWEST.limit, isEnough: changes => changes.length > 0 }))?.changes;
  }

  // A team may not see a session's events, but it sees who wrote the nodes in its own subtrees.
  async #read({ id, ephemerals: [node] }) {
    const began = performance.now(), events = await this.#changesOf(id, 'session');
    const changes = events ? await this.#changesOf(id, 'all')
      : node && (await attempt(get(urlOf('history/changes', node), NEWEST, this.#signal))).value?.changes;
    const own = [...events ?? [], ...changes ?? []]
      .filter(change => change.session === id && ![change.event, change.cause].includes('session-terminated'));
    return {
      address: own.find(change => change.address)?.address, member: own[0]?.member,
      logins: own.flatMap(identitiesOf), dueAt: Math.max(performance.now() + FRESH_MS, freshUntil(began)),
    };
  }

  /** The sessions with `client`: {address, logins, member, connection}. What is not known is undefined. */
  async describe(sessions) {
    const here = await this.#get('commands/connections', ''), members = await this.#get('commands/members', '');
    const connections = new Map([...here?.connections ?? [], ...here?.secure_connections ?? []]
      .map(each => [hex(each.session_id), each]));
    this.#recorded = new Map(await mapRequests(sessions, async session => {
      const known = this.#recorded.get(session.id);
      return [session.id, known?.dueAt > performance.now() ? known : await this.#read(session)];
    }));
    return sessions.map(session => {
      const connection = connections.get(session.id), { address, member, logins } = this.#recorded.get(session.id);
      const account = session.account ? [`user:${session.account}`] : [];
      const client = {
        connection, address: connection?.remote_socket_address ?? address,
        member: connection && members?.members.length > 1 ? members.server_id : member,
        logins: session.internal ? [] : [...new Set([...account, ...logins])],
      };
      return { ...session, client };
    });
  }
}
