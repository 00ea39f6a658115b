// The past of a path: its commands, its changes, who held it as a lock, and the subtree as it was.
import { attempt, get, isEphemeral, request, subtreesAt, urlOf } from './api.js';
import { ChangeList } from './changelist.js';
import { changesTable, historyLink, omissions, showVersions, when, withSessionLink } from './changes.js';
import { badge, button, card, field, h, note, patch, problem, sentence, sessionLink, table, whileBusy } from './dom.js';
import { dateTime, hex, plural, unmasked } from './format.js';
import { freshUntil, repeat, sleep } from './live.js';
import { NUMBERED, holdsBadge } from './locks.js';
import { childOf, historyHref, isWithin, parentOf, treeHref } from './paths.js';
import { askToRestore, askToUndo } from './undo.js';

const PERIOD_MS = 3000;
const PAGE_ROWS = 50;
const ROWS_SHOWN = 200;
const COMMANDS_TIMEOUT_MS = 300000;
const TENURE_CHANGES = 10000; // as many as `pando why` reads
const DELETIONS_READ = 1000;
const TENURES_SHOWN = 20;
const KAZOO_LEASE = /\/[0-9a-f]{32}$/;
const KINDS = { '': 'Any', created: 'Created', changed: 'Data changed', acl: 'ACL changed', deleted: 'Deleted' };

const someOf = (items, noun) =>
  items.length > ROWS_SHOWN && note(`The first ${ROWS_SHOWN} of ${plural(items.length, noun)}.`);

// The row has a column for the holder's session.
const endingOf = ({ ended, session }) => withSessionLink(sentence(ended.text
  .replace(`its owner, session ${session}`, 'its owner').replace(`session ${session}`, 'its session')), ended.session);

// Whether it is worth asking the server for holders. A contender's own history has none.
function mayShowLock(lock, { path, before, after }) {
  const stats = [before?.stat, after?.stat].filter(Boolean);
  const isNumbered = NUMBERED.test(path) || /\/[0-9a-f]+=$/.test(path);
  if (path === lock) return !isNumbered && stats.some(stat => stat.leased);
  const isLease = parentOf(path) === childOf(lock, 'leases') || (parentOf(path) === lock && KAZOO_LEASE.test(path));
  return ((parentOf(path) === lock && isNumbered) || isLease) && stats.some(isEphemeral);
}

const idOf = change => change.command?.id ?? hex(change.zxid);

/** The deletions in the subtree of a deleted node that came just before, newest first. */
async function deletionsBefore({ event, path }, at, signal) {
  if (event !== 'deleted') return [];
  const query = { scope: 'tree', order: 'newest', to: at, limit: DELETIONS_READ, data: false };
  const { changes = [] } = (await attempt(get(urlOf('history/changes', path), query, signal))).value ?? {};
  const end = changes.findIndex(change => change.event !== 'deleted');
  return changes.slice(0, end < 0 ? undefined : end).filter(change => change.cause === 'request');
}

/** The node's path for one that may be the short form of a key, present or past. */
async function nodeMeantBy(path, signal) {
  const query = { short: true, scope: 'node', order: 'newest', limit: 1, data: false };
  return (await get(urlOf('history/changes', path), query, signal)).path;
}

const hasHeld = ({ state }) => state === 'holding' || state === 'ended';

// Contenders that gave up can fill the first answer.
async function readTenures(path, signal) {
  const read = limit => get(urlOf('history/locks', path), { limit }, signal), first = await read();
  return first.more && first.tenures.filter(hasHeld).length < TENURES_SHOWN ? read(TENURE_CHANGES) : first;
}

function tenuresCard({ tenures, hidden }) {
  const held = tenures.filter(hasHeld).slice(-TENURES_SHOWN).reverse();
  const row = tenure => [[h('span.name', unmasked(tenure.id.slice(0, 200)) || '(unnamed)'), ' ',
    tenure.shared && badge('shared')],
  tenure.leased ? historyLink(tenure.node) : sessionLink(tenure.session),
  tenure.acquired ? when(tenure.acquired) : h('span.dim', 'earlier'),
  tenure.ended ? when(tenure.ended) : holdsBadge(tenure.guess),
  tenure.ended && endingOf(tenure)];
  return held.length > 0
    && card(h('h2', 'Holders'), table(['Holder', 'Session', 'From', 'Until', 'How it ended'], held.map(row)),
      [...new Set(held.map(({ guess }) => guess))].map(guess => guess && note(sentence(guess))),
      hidden > 0 && note('You may not read every contender, so one that is shown here may only have been waiting.'));
}

// A command has no one kind, and may span many nodes, so none passes those filters.
function passes(command, { scope, kind, since, until, author }) {
  return scope === 'tree' && !kind && !(command.time < since) && !(command.time > until)
    && command.author.toLowerCase().includes(author.toLowerCase());
}

function commandsCard({ commands: all, more }, filter, undoButton) {
  const commands = all.filter(command => passes(command, filter));
  const row = each => [when(each), h('span.mono.nowrap', each.id), h('span.text', unmasked(each.text)),
    h('span.text', unmasked(each.author)), undoButton(each.id)];
  return commands.length > 0 && card(h('h2', 'Commands'),
    h('div.commands', table(['Time', 'Id', 'What', 'Who', '>'], commands.map(row))),
    more && note('Older and repeated ones can be undone from their changes.'));
}

function differencesTable({ differences, incomplete }) {
  const row = each => [historyLink(each.path), badge(each.change),
    each.change !== 'unknown'
      && button('Values', () => showVersions(each.path, each, ['Then', 'Now']), { kind: 'quiet' })];
  return differences.length === 0 ? note('Nothing has changed since.')
    : [table(['Node', 'Since then', '>'], differences.slice(0, ROWS_SHOWN).map(row)), someOf(differences, 'node'),
      incomplete && note('The comparison is incomplete: the history does not know all of that state.')];
}

/** {element, read}, where read() gives the filter of a ChangeList. */
function filterForm(onchange) {
  const select = (name, choices) => h('select', { name },
    Object.entries(choices).map(([value, label]) => h('option', { value }, label)));
  const time = name => h('input', { name, type: 'datetime-local', step: 1 });
  // Half a time has no value, and causes no change event.
  const complaint = h('span'), complain = () => patch(complaint, element.querySelector(':invalid')
    && badge('A time needs both the day and the hour, minute and second, or it is ignored', 'warn'));
  const element = h('form.filters', { 'aria-label': 'Filter', onchange, onsubmit: event => event.preventDefault() },
    field('Show', select('scope', { tree: 'Subtree', node: 'This node' })), field('Kind', select('kind', KINDS)),
    field('From', time('since')), field('To', time('until')),
    field('Author', h('input', { name: 'author', type: 'search', placeholder: 'User, address or session' })),
    h('label', h('input', { name: 'fold', type: 'checkbox', checked: true }), ' Fold repeats'), complaint);
  for (const type of ['focusout', 'keyup', 'change']) element.addEventListener(type, complain);
  const read = () => {
    const { since, until, author, ...rest } = Object.fromEntries(new FormData(element));
    return { ...rest, since: Date.parse(since), until: Date.parse(until) + 999, author: author.trim() };
  };
  return { element, read };
}

/** Returns a function that shows a path. */
export function historyView(root, signal) {
  const head = h('span.grow'), choices = h('div.choices'), comparison = h('div'), body = h('div.stack');
  const input = h('input.mono', {
    type: 'search', 'aria-label': 'Path', 'data-key': '/', placeholder: 'Go to any past path',
    onchange: () => { location.hash = historyHref(`/${input.value.replace(/^\s*\/+|\/+$/g, '')}`); },
  });
  const filter = filterForm(restart), unfolded = new Set();
  let path, list, rowCount, lock, commands, commandsZxid, commandsDue;
  root.append(h('div.page.stack', h('div.heading', h('h1', 'History'), head, input), choices, filter.element,
    comparison, body));

  // The state just before a change, since that is what undoing it needs.
  async function compare(change) {
    const asked = path, at = String(BigInt(change.zxid) - 1n), close = () => patch(comparison);
    const { value, failure } = await attempt(get(urlOf('history/diff', asked), { from: at }, signal));
    const earlier = await deletionsBefore(change, at, signal);
    if (asked !== path) return;
    const restored = () => {
      close();
      onWritten();
    };
    patch(comparison, card([h('h2.grow', `Before ${dateTime(change.time)} (zxid ${hex(change.zxid)}) and now`),
      value?.differences.length > 0 && button('Restore…', () => askToRestore(asked, at, restored)),
      button('Close', close, { kind: 'quiet' })], failure ? problem(failure) : differencesTable(value),
    earlier.length > 0 && h('p.warning', `This state lacks ${plural(earlier.length, 'node')} that had been deleted `,
      `below ${unmasked(change.path)} before. `, button('Compare before that', () => compare(earlier.at(-1))))));
    comparison.scrollIntoView({ block: 'nearest' });
  }

  const undoButton = id =>
    button('Undo', whileBusy(() => askToUndo(path, id, onWritten)), { kind: 'quiet', title: `Undo ${id}` });

  function changesCard() {
    const { rows } = list;
    const actions = (oldest, newest) => [button('Compare', () => compare(oldest), { kind: 'quiet',
      title: `Compare the state before ${oldest === newest ? 'this change' : 'the first of these'} with the present` }),
    oldest.cause === 'request' && idOf(oldest) === idOf(newest) && undoButton(idOf(oldest))];
    const toggle = key => {
      if (!unfolded.delete(key)) unfolded.add(key);
      render();
    };
    const older = () => {
      [rowCount, list.isSearching] = [Math.min(rowCount, rows.length) + PAGE_ROWS, true];
      refresh();
    };
    const searched = list.reached && `${plural(list.searched, 'change')} read, back to ${dateTime(list.reached)}`;
    const hasRange = Boolean(filter.read().since || filter.read().until);
    const isComplete = !list.hasOlder && list.gaps.length + list.excluded.length === 0;
    return card([h('h2.grow', 'Changes'), h('span.dim', searched)],
      rows.length > 0 ? changesTable(rows.slice(0, rowCount), { actions, unfolded, toggle })
        : note(!isComplete ? 'None found in what was read.'
          : list.searched > 0 ? 'None passes the filter.' : hasRange ? 'None in this period.' : 'None recorded.'),
      omissions(list), list.isFull && note('The list is full. Set To in order to see older changes.'),
      list.isSearching ? note('Searching older changes… ', button('Stop', () => { list.isSearching = false; }))
        : (list.hasOlder || rows.length > rowCount) && note(button('Show older', older)));
  }

  const render = () => patch(body, lock && tenuresCard(lock),
    commands && commandsCard(commands, filter.read(), undoButton), changesCard());

  // On a busy subtree the server reads hours of changes for this, so the rest of the view does not wait long for it.
  async function readCommands(asked) {
    const newest = asked.newestZxid, began = performance.now();
    if (newest === commandsZxid || began < commandsDue) return;
    commandsDue = Infinity;
    const options = { signal, timeoutMs: COMMANDS_TIMEOUT_MS };
    const { value } = await attempt(request(urlOf('history/commands', path), options));
    if (asked !== list) return;
    commandsDue &&= freshUntil(began);
    if (value) [commands, commandsZxid] = [value.body, newest];
  }

  const refresh = repeat(signal, PERIOD_MS, async () => {
    if (!list) return;
    const asked = list;
    let { failure } = await attempt(asked.update(rowCount));
    const isLock = asked.rows.some(row => row.changes.some(change => mayShowLock(path, change)));
    const tenures = isLock && await attempt(readTenures(path, signal));
    if (asked === list && !failure) await Promise.race([readCommands(asked), sleep(PERIOD_MS)]);
    if (asked !== list) return;
    lock = tenures.value;
    while (asked === list && asked.isSearching && !failure) {
      render();
      ({ failure } = await attempt(asked.update(rowCount)));
    }
    if (asked !== list) return;
    if (failure) patch(body, problem(failure));
    else render();
  });

  function onWritten() {
    commandsDue = 0;
    refresh();
  }

  function restart() {
    [list, rowCount] = [new ChangeList(path, filter.read(), signal), PAGE_ROWS];
    commands = commandsZxid = commandsDue = undefined;
    unfolded.clear();
    patch(body);
    refresh();
  }

  // A team may not read what lies above its subtrees, so it is taken to one of them, and can switch to the others.
  const reading = (async () => {
    for (; ; await sleep(PERIOD_MS)) {
      const outcome = await attempt(subtreesAt('/', signal));
      if (!outcome.failure?.isOutage || signal.aborted) return outcome;
      patch(body, problem(outcome.failure));
    }
  })();
  return async shown => {
    [path, list] = [shown, undefined];
    patch(comparison);
    patch(body);
    const { value: subtrees = [] } = await reading, own = subtrees.find(each => isWithin(each, shown)) ?? shown;
    const { value: meant = own, failure } = await attempt(nodeMeantBy(own, signal));
    if (signal.aborted || path !== shown) return;
    if (meant !== shown) return location.replace(historyHref(meant));
    patch(choices, subtrees.length > 1 && subtrees.map(each => button(unmasked(each),
      () => { location.hash = historyHref(each); }, { 'aria-pressed': String(isWithin(path, each)) })));
    patch(head, h('a.name', { href: treeHref(path), title: 'Show in the tree' }, unmasked(path)));
    if (failure?.status === 400) patch(body, problem(failure));
    else restart();
  };
}
