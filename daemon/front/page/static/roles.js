// What the roles with limits use of this member, from two samples of its metrics.
import { badge, card, h, note, table } from './dom.js';
import { compact, count, plural, size } from './format.js';

const DRY_RUN = 1, ENFORCE = 2;

const figure = (sample, name, role) =>
  Number(sample?.samples(`role_${name}`).find(each => each.labels.role === role)?.value);

/** False if no role has limits. `before` may be undefined. */
export function rolesCard(before, after) {
  const roles = after?.samples('role_sessions').map(each => each.labels.role) ?? [];
  if (roles.length === 0) return false;
  const mode = after.value('access_mode'), seconds = after.value('uptime_seconds') - before?.value('uptime_seconds');
  const row = role => {
    const now = name => figure(after, name, role);
    const rate = name => seconds > 0 ? Math.max(now(name) - figure(before, name, role), 0) / seconds : NaN;
    const usage = (used, limit, format) => [Number.isFinite(used) ? format(used) : '–',
      now(limit) > 0 && h('span.dim', ` of ${format(now(limit))}`)];
    const held = now('held_connections');
    const state = held > 0 ? badge(`${plural(held, 'connection')} held back`, 'warn')
      : rate('delayed_requests_total') > 0 && badge(mode === DRY_RUN ? 'would be held back' : 'held back', 'warn');
    return [h('strong', role), usage(now('sessions'), 'session_limit', count),
      usage(now('watches'), 'watch_limit', count), usage(rate('requests_total'), 'request_rate_limit', compact),
      usage(rate('written_bytes_total'), 'write_rate_limit_bytes', size),
      count(now('refused_sessions_total') + now('refused_watches_total')), state];
  };
  return card(h('h2', 'Roles with limits'),
    table(['Role', 'Sessions>', 'Watches>', 'Requests per second>', 'Written per second>', 'Refused>', 'State'],
      roles.map(row)),
    mode !== ENFORCE && note(mode === DRY_RUN ? 'This is a dry run, so no limit is enforced.'
      : 'Roles are off, so nothing is counted.'));
}
