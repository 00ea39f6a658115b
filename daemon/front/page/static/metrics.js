// Rates and latency of the member that served the page. The server keeps only totals, so the history is the page's
// own: it samples from the moment it is opened, in every view.
import { attempt, request } from './api.js';
import { Chart } from './chart.js';
import { h, note, patch, problem } from './dom.js';
import { compact, count, duration, latency, size } from './format.js';
import { repeat } from './live.js';
import { login } from './login.js';
import { rolesCard } from './roles.js';

const PERIOD_MS = 2000;
const HISTORY_MS = 600000;
const GAP_MS = 30000; // samples further apart are not joined
const READS = new Set(['exists', 'get_data', 'get_children', 'get_acl', 'multi_read', 'sync', 'keys_read']);
const WRITES = new Set(['create', 'delete', 'set_data', 'set_acl', 'multi', 'close_session', 'keys_write']);
const STAGES = ['queue', 'log_sync', 'quorum', 'apply'];

let points = [], previous, latest, failure, onSample;

const total = numbers => numbers.reduce((sum, number) => sum + number, 0);

class Sample {
  #families;

  constructor({ metrics }, loginId) {
    this.loginId = loginId;
    this.at = Date.now();
    this.#families = new Map(metrics.map(family => [family.name, family.samples]));
  }

  samples(name) {
    return this.#families.get(`pando_${name}`) ?? [];
  }

  value(name) {
    return Number(this.samples(name)[0]?.value);
  }

  /** The sum of a family's histograms whose label is `wanted`. Buckets are cumulative. */
  histogram(name, wanted) {
    const all = this.samples(name), chosen = all.filter(sample => wanted(Object.values(sample.labels)[0]));
    return {
      count: total(chosen.map(sample => sample.count)),
      buckets: (all[0]?.buckets ?? []).map(({ le }, i) => ({ le, count: total(chosen.map(s => s.buckets[i].count)) })),
    };
  }
}

/** Of the observations between two readings of a histogram; interpolated within its bucket, as Prometheus does. */
export function quantile(before, after, share) {
  const rank = share * (after.count - before.count);
  if (!(rank > 0)) return NaN;
  let lower = { le: 0, count: 0 };
  for (const [i, { le, count: cumulative }] of after.buckets.entries()) {
    const seen = cumulative - (before.buckets[i]?.count ?? 0);
    if (seen >= rank) return lower.le + (le - lower.le) * (rank - lower.count) / (seen - lower.count);
    lower = { le, count: seen };
  }
  return lower.le;
}

function pointBetween(before, after) {
  const seconds = after.value('uptime_seconds') - before.value('uptime_seconds');
  if (!(seconds > 0) || after.at - before.at > GAP_MS) return { at: after.at };
  const summary = (name, wanted) => {
    const [a, b] = [before, after].map(sample => sample.histogram(name, wanted));
    return { rate: (b.count - a.count) / seconds, p50: quantile(a, b, 0.5), p99: quantile(a, b, 0.99) };
  };
  return {
    at: after.at,
    reads: summary('request_duration_seconds', op => READS.has(op)),
    writes: summary('request_duration_seconds', op => WRITES.has(op)),
    stages: STAGES.map(stage => summary('write_stage_duration_seconds', label => label === stage)),
    events: (after.value('watch_events_total') - before.value('watch_events_total')) / seconds,
    sessions: after.value('sessions'),
    connections: after.value('connections'),
  };
}

export function startSampling(signal) {
  repeat(signal, PERIOD_MS, async () => {
    const { id, authorization } = login, headers = authorization && { Authorization: authorization };
    const result = await attempt(request('metrics', { query: { format: 'json' }, headers }));
    const sample = result.value && new Sample(result.value.body, id), now = Date.now();
    if (latest) points.push(sample ? pointBetween(latest, sample) : { at: now });
    points = points.filter(point => point.at > now - HISTORY_MS);
    [previous, latest, failure] = [latest, sample, result.failure];
    onSample?.();
  });
}

const rateChart = (title, series) => ({ title, series, format: compact, least: 2 });
const latencyChart = (title, series) => ({ title, series, format: latency, least: 1e-4 });
const percentiles = kind => ({ median: point => point[kind]?.p50, '99th percentile': point => point[kind]?.p99 });

const CHARTS = [
  rateChart('Requests per second', { reads: point => point.reads?.rate, writes: point => point.writes?.rate }),
  latencyChart('Read latency', percentiles('reads')),
  latencyChart('Write latency', percentiles('writes')),
  latencyChart('Stages of a write, 99th percentile',
    Object.fromEntries(STAGES.map((stage, i) => [stage.replace('_', ' '), point => point.stages?.[i].p99]))),
  rateChart('Watch events per second', { events: point => point.events }),
  rateChart('Clients', { sessions: point => point.sessions, connections: point => point.connections }),
];

const TILES = [
  ['Nodes', 'znodes', count], ['Sessions', 'sessions', count], ['Watches', 'watches', count],
  ['Tree in memory', 'memory_tree_bytes', size], ['Free disk', 'disk_free_bytes', size],
  ['Uptime', 'uptime_seconds', seconds => duration(1000 * Math.floor(seconds))],
];

export function metricsView(root, signal) {
  const top = h('div.stack'), charts = CHARTS.map(spec => new Chart(spec));
  const tile = ([label, name, format]) => h('div.card.tile', h('span.dim', label),
    h('strong', Number.isFinite(latest?.value(name)) ? format(latest.value(name)) : '–'));
  root.append(h('div.page.stack', h('div.heading', h('h1', 'Metrics')), top,
    h('div.columns', charts.map(chart => chart.element)),
    note('This member since the page was opened, for up to ten minutes. The page’s own reads count too.')));
  onSample = () => {
    if (signal.aborted) return;
    const roles = latest?.loginId === login.id && rolesCard(previous, latest); // samples outlast a login
    patch(top, failure ? problem(failure) : [h('div.tiles', TILES.map(tile)), roles]);
    for (const chart of charts) chart.draw(points);
  };
  onSample();
}
