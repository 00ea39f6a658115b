// The past of a path: its changes, who held it as a lock, and the subtree as it was, which can be restored.
import { attempt, get, request, urlOf } from './api.js';
import { changesTable, historyLink, omissions, showVersions, when } from './changes.js';
import { badge, button, card, dialog, h, note, patch, problem, sentence, sessionLink, table } from './dom.js';
import { dateTime, hex, plural, unmasked } from './format.js';
import { repeat } from './live.js';
import { CONTENDER } from './locks.js';
import { historyHref, parentOf, treeHref } from './paths.js';

const PERIOD_MS = 3000;
const PAGE_CHANGES = 50;
const EMPTY_PAGES_MAX = 20; // the server bounds the work of one request, so a page can be empty
const ROWS_SHOWN = 200;
const TENURES_SHOWN = 20;

const someOf = (items, noun) =>
  items.length > ROWS_SHOWN && note(`The first ${ROWS_SHOWN} of ${plural(items.length, noun)}.`);

async function readChanges(path, scope, after, signal) {
  let page = { next: after }, hidden = 0;
  for (let i = 0; i < EMPTY_PAGES_MAX && (i === 0 || (page.changes.length === 0 && page.next)); i++) {
    const query = { scope, after: page.next, order: 'newest', limit: PAGE_CHANGES };
    page = await get(urlOf('history/changes', path), query, signal);
    hidden += page.hidden;
  }
  return { ...page, hidden };
}

function tenuresCard({ tenures, hidden }) {
  const held = tenures.filter(({ state }) => state === 'holding' || state === 'ended')
    .slice(-TENURES_SHOWN).reverse();
  const row = tenure => [[h('span.name', unmasked(tenure.id.slice(0, 200)) || '(unnamed)'), ' ',
    tenure.shared && badge('shared')], sessionLink(tenure.session),
  tenure.acquired ? when(tenure.acquired) : h('span.dim', 'earlier'),
  tenure.ended ? when(tenure.ended) : badge('holds', 'good'),
  tenure.ended && h('span.text', unmasked(sentence(tenure.ended.text)))];
  return held.length > 0
    && card(h('h2', 'Holders'), table(['Holder', 'Session', 'From', 'Until', 'How it ended'], held.map(row)),
      hidden > 0 && note('You may not read every contender, so one that is shown here may only have been waiting.'));
}

/** Shows the plan of a restore, and then carries out that plan or none. */
async function askToRestore(path, at, done) {
  const url = urlOf('history/restore', path), title = `Restore ${unmasked(path)}?`;
  const { value, failure } = await attempt(request(url, { method: 'POST', query: { at, 'dry-run': true } }));
  if (failure) return dialog(title, problem(failure));
  const { steps, writes, base, needsForce } = value.body;
  const plan = [steps.length > 0 && table(['Step', 'Node'], steps.slice(0, ROWS_SHOWN)
    .map(step => [badge(step.action), h('span.name', unmasked(step.path))])), someOf(steps, 'step')];
  if (writes === 0) return dialog(title, [plan, note('There is nothing to write.')]);
  const submit = async () => {
    await request(url, { method: 'POST', query: { at, 'if-unchanged-since': base, force: needsForce } });
    done();
  };
  const warning = needsForce && h('p', h('strong', path === '/' ? 'This takes the nodes of every application back.'
    : 'This node did not exist then, so it is deleted with everything below it.'));
  dialog(title, [warning, plan, note('All writes are made at once. Ephemeral nodes are left alone.')],
    { action: 'Restore', kind: 'danger', submit });
}

function differencesTable(differences) {
  const row = each => [historyLink(each.path), badge(each.change),
    each.change !== 'unknown'
      && button('Values', () => showVersions(each.path, each, ['Then', 'Now']), { kind: 'quiet' })];
  return differences.length === 0 ? note('Nothing has changed since.')
    : [table(['Node', 'Since then', '>'], differences.slice(0, ROWS_SHOWN).map(row)), someOf(differences, 'node')];
}

/** Returns a function that shows a path. */
export function historyView(root, signal) {
  const head = h('span.grow'), comparison = h('div'), body = h('div.stack');
  const input = h('input.mono', {
    type: 'search', 'aria-label': 'Path', 'data-key': '/', placeholder: 'Go to any past path',
    onchange: () => { location.hash = historyHref(`/${input.value.trim().replace(/^\/+|\/+$/g, '')}`); },
  });
  let path = '/', scope = 'tree', cursors = []; // `cursors` holds where each page after the first begins
  root.append(h('div.page.stack', h('div.heading', h('h1', 'History'), head, input), comparison, body));

  // The state just before a change, since that is what undoing it needs.
  async function compare(change) {
    const asked = path, at = String(BigInt(change.zxid) - 1n), close = () => patch(comparison);
    const { value, failure } = await attempt(get(urlOf('history/diff', asked), { from: at }, signal));
    if (asked !== path) return;
    const restored = () => {
      close();
      refresh();
    };
    patch(comparison, card([h('h2.grow', `Before ${dateTime(change.time)} (zxid ${hex(change.zxid)}) and now`),
      value?.differences.length > 0 && button('Restore…', () => askToRestore(asked, at, restored)),
      button('Close', close, { kind: 'quiet' })], failure ? problem(failure) : differencesTable(value.differences)));
    comparison.scrollIntoView({ block: 'nearest' });
  }

  function changesCard(page, after) {
    const step = change => () => {
      if (cursors.at(-1) === after) change();
      refresh();
    };
    const choice = (value, label) => button(label, step(() => { [scope, cursors] = [value, []]; }),
      { 'aria-pressed': String(value === scope) });
    const actions = change => button('Compare', () => compare(change),
      { kind: 'quiet', title: 'Compare the state before this change with the present' });
    const older = page.next ?? (page.gap && String(page.gap.afterZxid));
    return card([h('h2.grow', 'Changes'), h('span.choices', choice('node', 'This node'), choice('tree', 'Subtree')),
      button('Newer', step(() => cursors.pop()), { disabled: !after }),
      button('Older', step(() => cursors.push(older)), { disabled: !older })],
    page.changes.length > 0 ? changesTable(page.changes, actions) : note('No changes here.'), omissions(page));
  }

  const refresh = repeat(signal, PERIOD_MS, async () => {
    const after = cursors.at(-1), asked = [path, scope, after].join();
    const { value, failure } = await attempt(readChanges(path, scope, after, signal));
    const isLock = value?.changes.some(change => CONTENDER.test(change.path) && parentOf(change.path) === path);
    const lock = isLock && await attempt(get(urlOf('history/locks', path), {}, signal));
    if (asked !== [path, scope, cursors.at(-1)].join()) return;
    patch(body, failure ? problem(failure) : [lock?.value && tenuresCard(lock.value), changesCard(value, after)]);
  });
  return shown => {
    [path, cursors] = [shown, []];
    patch(head, h('a.name', { href: treeHref(path), title: 'Show in the tree' }, unmasked(path)));
    patch(comparison);
    patch(body);
    refresh();
  };
}
