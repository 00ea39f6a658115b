// The members, as the one that served the page sees them.
import { attempt, get } from './api.js';
import { badge, card, h, note, patch, problem, table } from './dom.js';
import { plural } from './format.js';
import { repeat } from './live.js';

const PERIOD_MS = 2000;

function membersCard({ members, server_id: self, leader_id: leader, term }) {
  const known = (value, format) => value === null ? h('span.dim', '–') : format(value);
  const address = value => known(value, text => h('span.mono', text));
  const state = member => !member.reachable ? h('span.dot.bad', 'unreachable')
    : member.state === 'behind' ? h('span.dot.warn', 'catching up') : h('span.dot.good', member.state ?? 'up');
  const role = member => member.role === 'follower' && (leader === null || !member.reachable) ? 'voter' : member.role;
  const row = member => [[h('strong', member.id), member.id === self && h('span.dim', ' this one')],
    badge(role(member), member.role === 'leader' ? 'good' : 'plain'), state(member),
    known(member.lag, lag => plural(lag, 'entry', 'entries')), known(member.round_trip_ms, ms => `${ms} ms`),
    known(member.clock_skew_ms, ms => `${ms} ms`), address(member.client_address), address(member.peer_address)];
  return [
    card([h('h2', plural(members.length, 'member')),
      h('span.dim', leader === null ? 'no leader' : members.length > 1 && `member ${leader} leads in term ${term}`)],
    table(['Member', 'Role', 'State', 'Lag>', 'Round trip>', 'Clock skew>', 'Client address', 'Peer address'],
      members.map(row))),
    leader !== null && leader !== self
      && note(`Only the leader knows how far the other members lag. Open this page on member ${leader} to see that.`)];
}

export function membersView(root, signal) {
  const body = h('div.stack');
  root.append(h('div.page.stack', h('div.heading', h('h1', 'Members')), body));
  repeat(signal, PERIOD_MS, async () => {
    const { value, failure } = await attempt(get('commands/members', {}, signal));
    patch(body, failure ? problem(failure) : membersCard(value));
  });
}
