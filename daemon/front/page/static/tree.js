// The tree view: an outline with a search box, beside the pane of the selected node.
//
// A directory shows one page of its children, so its size does not matter. The selected node is live through its
// pane. Other rows are polled for their Stat while they are open or on the screen, and a directory is listed again
// only when its pzxid has moved. A recursive stream would send every write of a busy ensemble to the browser.
import { attempt, getNode, isEphemeral, mapRequests, ownerKind, subtreesAt } from './api.js';
import { h, patch, titleOf } from './dom.js';
import { hasDraft } from './editor.js';
import { count, unmasked } from './format.js';
import { repeat } from './live.js';
import { login } from './login.js';
import { NodePane } from './node.js';
import { childOf, isWithin, lineage, nameOf, parentOf, splitSearch, treeHref, withSearch } from './paths.js';
import { search } from './search.js';

const PAGE_NAMES = 200;
const PERIOD_MS = 2000;
const CLOSED_PERIOD_MS = 10000;
const TAIL_LENGTH = 12;
const LISTING_PAUSE_FACTOR = 10; // a busy directory is being listed for a tenth of the time at most
const ALIASES = { j: 'ArrowDown', k: 'ArrowUp', h: 'ArrowLeft', l: 'ArrowRight' };

// A long name is cut in the middle, since a sequential node's differs at the end.
function nameView(path) {
  const name = unmasked(nameOf(path)) || '/', cut = Math.max(name.length - TAIL_LENGTH, 0);
  return h('span.name', { title: name }, cut > 0 && h('span.head', name.slice(0, cut)), name.slice(cut));
}

class Outline {
  #signal; #refresh; #selected;
  #cursor; // the key of a row
  #rows = [];
  #entries = new Map(); // by path
  #scrollToCursor = false;
  // The roots of the subtrees that the user's roles allow. The way to them is shown where listing is denied.
  subtrees = [];

  constructor(signal) {
    this.#signal = signal;
    this.element = h('div.outline', {
      role: 'tree', tabindex: 0, 'aria-label': 'Nodes',
      onkeydown: event => this.#onKey(event), onscroll: () => this.#refresh(),
    });
    this.#refresh = repeat(signal, PERIOD_MS, () => this.#poll());
  }

  // `starts` holds the `after` of each page up to the one that is shown.
  #entry(path) {
    if (!this.#entries.has(path)) this.#entries.set(path, { starts: [], checkedAt: -Infinity, listAt: 0, turn: 0 });
    return this.#entries.get(path);
  }

  /** The node if it is known to have children; otherwise its parent. */
  directoryOf(path = this.#selected) {
    return this.#entry(path).stat?.numChildren > 0 ? path : parentOf(path);
  }

  select(path) {
    // A leaf that stayed open would be polled.
    if (this.#entries.get(this.#selected)?.stat?.numChildren === 0) login.opened.delete(this.#selected);
    if (this.#cursor !== path) for (const each of lineage(path)) this.#open(each); // not for the arrow keys
    // The user may just have deleted or moved the node that was selected.
    if (this.#cursor !== path && this.#selected && login.opened.has(parentOf(this.#selected))) {
      this.#list(parentOf(this.#selected));
    }
    this.#selected = this.#cursor = path;
    this.#scrollToCursor = true;
    this.render();
    this.#refresh();
  }

  /** Takes a node's Stat; null if the node is gone. */
  seen(path, stat) {
    const entry = this.#entry(path);
    if (Boolean(stat) !== Boolean(entry.stat)) this.#entry(parentOf(path)).checkedAt = -Infinity;
    Object.assign(entry, { stat, checkedAt: performance.now() });
    this.render();
    this.#refresh();
  }

  #open(path) {
    login.opened.add(path);
    if (!this.#entry(path).page && !this.#entry(path).listing) this.#list(path);
  }

  #toggle(path) {
    if (!login.opened.delete(path)) this.#open(path);
    this.render();
  }

  async #list(path) {
    const entry = this.#entry(path), turn = ++entry.turn, began = performance.now();
    entry.listing = true;
    const query = { children: true, limit: PAGE_NAMES, after: entry.starts.at(-1) };
    const { value: page, failure } = await attempt(getNode(path, query, this.#signal));
    if (turn !== entry.turn) return;
    const now = performance.now(), pause = failure ? PERIOD_MS : LISTING_PAUSE_FACTOR * (now - began);
    Object.assign(entry, { failure, listing: false, listAt: now + pause });
    if (!failure?.isOutage) entry.page = page;
    if (page) Object.assign(entry, { stat: page.stat, checkedAt: now });
    this.render();
    this.#refresh();
  }

  async #check(path) {
    const entry = this.#entry(path), isOpen = login.opened.has(path);
    if (performance.now() - entry.checkedAt >= (isOpen ? PERIOD_MS / 2 : CLOSED_PERIOD_MS)) {
      const { value, failure } = await attempt(getNode(path, { stat: true }, this.#signal));
      entry.checkedAt = performance.now();
      if (value || failure.code === 'no_node') entry.stat = value?.stat ?? null;
    }
    const outdated = !entry.page || entry.failure || entry.page.stat.pzxid !== entry.stat?.pzxid;
    if (!isOpen || !outdated || entry.listing) return;
    if (performance.now() >= entry.listAt) await this.#list(path);
    else if (!entry.failure) this.#refresh();
  }

  async #poll() {
    const matters = (row, i) =>
      row.isNode && (login.opened.has(row.path) || this.#isInFrame(this.element.children[i]));
    await mapRequests(this.#rows.filter(matters), row => this.#check(row.path));
    this.render();
  }

  async #turnPage(path, forward) {
    const entry = this.#entry(path);
    if (forward && entry.starts.at(-1) === entry.page.next) return;
    if (forward) entry.starts.push(entry.page.next);
    else entry.starts.pop();
    await this.#list(path);
    const names = entry.page?.children ?? [];
    this.#move(this.#rows.find(row => row.key === childOf(path, forward ? names[0] : names.at(-1))));
  }

  #towardsSubtrees(path) {
    return [...new Set(this.subtrees.flatMap(lineage))].filter(each => each !== '/' && parentOf(each) === path).sort();
  }

  // The way to the selected node is shown even where it is on another page, or cannot be listed.
  #addRows(path, depth, toSelected) {
    const { page, failure, starts, stat } = this.#entry(path);
    this.#rows.push({ key: path, path, depth, isNode: true });
    if (!login.opened.has(path)) return;
    const extra = (label, action) =>
      this.#rows.push({ key: `${label}${path}`, path, depth: depth + 1, label, action });
    const children = page?.children.map(name => childOf(path, name)) ?? (failure ? this.#towardsSubtrees(path) : []);
    const leadsOn = !page && children.length > 0 && !failure.isOutage;
    const pinned = toSelected[depth] === path && toSelected[depth + 1];
    let skipAt = -1; // the child before which the list leaves its page, or returns to it
    if (pinned && !children.includes(pinned) && this.#entry(pinned).stat !== null) {
      const at = children.findIndex(child => child > pinned);
      if (at < 0 && page?.next !== undefined) skipAt = children.length;
      if (at === 0 && starts.length > 0) skipAt = 1;
      children.splice(at < 0 ? children.length : at, 0, pinned);
    }
    if (starts.length > 0) extra(`Previous ${PAGE_NAMES}`, () => this.#turnPage(path, false));
    children.forEach((child, i) => {
      if (i === skipAt) extra('⋯ skipping to another page');
      this.#addRows(child, depth + 1, toSelected);
    });
    if (page?.next !== undefined) extra(`Next ${PAGE_NAMES}`, () => this.#turnPage(path, true));
    if (leadsOn) return;
    if (!page && stat !== null && stat?.numChildren !== 0) extra(failure ? titleOf(failure) : 'Loading…');
  }

  #hasChildren(row) {
    const { stat } = this.#entry(row.path);
    return row.isNode && (stat ? stat.numChildren > 0 : login.opened.has(row.path));
  }

  #rowView(row, i) {
    const { stat } = this.#entry(row.path), hasChildren = this.#hasChildren(row);
    const onclick = event => {
      if (event.target.matches('.twisty') && hasChildren) return this.#toggle(row.path);
      if (!row.isNode) return row.action?.();
      this.#open(row.path);
      location.hash = treeHref(row.path);
      this.render();
    };
    return h(row.key === this.#cursor ? 'div.row.cursor' : 'div.row', {
      id: `row-${i}`, role: 'treeitem', 'aria-level': row.depth + 1, 'data-path': row.isNode && row.path, onclick,
      'aria-selected': String(row.key === this.#selected),
      'aria-expanded': hasChildren && String(login.opened.has(row.path)),
    }, Array.from({ length: row.depth }, () => h('span.indent')), h('span.twisty'),
    !row.isNode ? h(row.action ? 'span.pager' : 'span.dim', row.label) : [
      nameView(row.path),
      hasDraft(row.path) && h('span.tag.draft', 'draft'),
      stat && isEphemeral(stat) && h('span.tag', ownerKind(stat)),
      stat && hasChildren && h('span.tag', count(stat.numChildren))]);
  }

  render() {
    if (this.#signal.aborted || this.#selected === undefined) return;
    const toSelected = lineage(this.#selected), before = this.#rows.findIndex(row => row.key === this.#cursor);
    this.#rows = [];
    this.#addRows('/', 0, toSelected);
    const kept = new Set([...this.#rows.map(row => row.path), ...toSelected]);
    for (const path of this.#entries.keys()) if (!kept.has(path)) this.#entries.delete(path);
    const at = this.#rows.findIndex(row => row.key === this.#cursor);
    const wasOnScreen = this.#isInFrame(this.element.children[before]);
    patch(this.element, this.#rows.map((row, i) => this.#rowView(row, i)));
    this.element.setAttribute('aria-activedescendant', at < 0 ? '' : `row-${at}`);
    if (this.#scrollToCursor || (wasOnScreen && at !== before)) {
      this.element.children[at]?.scrollIntoView({ block: 'nearest' });
    }
    this.#scrollToCursor = false;
  }

  #isInFrame(rowElement) {
    const frame = this.element.getBoundingClientRect(), box = rowElement?.getBoundingClientRect();
    return box !== undefined && box.bottom > frame.top && box.top < frame.bottom;
  }

  #move(row) {
    if (!row) return;
    this.#cursor = row.key;
    this.#scrollToCursor = true;
    if (row.isNode) {
      // location.replace would drop the entry's state, and a browser limits how often it may be set again.
      history.replaceState(history.state, '', treeHref(row.path));
      window.dispatchEvent(new Event('hashchange'));
    }
    this.render();
  }

  #onKey(event) {
    const rows = this.#rows, at = Math.max(rows.findIndex(row => row.key === this.#cursor), 0), row = rows[at];
    const isOpen = this.#hasChildren(row) && login.opened.has(row.path);
    const step = by => () => this.#move(rows[Math.min(Math.max(at + by, 0), rows.length - 1)]);
    const up = () => this.#move(rows.find(each => each.key === (row.isNode ? parentOf(row.path) : row.path)));
    const toggle = () => row.isNode ? this.#toggle(row.path) : row.action?.();
    const action = {
      ArrowDown: step(1), ArrowUp: step(-1), PageDown: step(20), PageUp: step(-20),
      Home: step(-Infinity), End: step(Infinity), Enter: toggle,
      ArrowRight: isOpen ? step(1) : toggle, ArrowLeft: isOpen ? toggle : up,
    }[ALIASES[event.key] ?? event.key];
    if (!action || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    action();
  }
}

/**
 * {element, show}: the search box and its results, which take the outline's place while there is text in it. The search
 * is part of the address, and show(path, search) takes it from there. It moves along to a node outside its scope.
 */
function searchBox(outline, signal) {
  let shown, searching;
  const results = h('div.results', { hidden: true });
  const oninput = () => {
    const text = input.value;
    change(text === '' || text[0] === '/' ? undefined : { text, scope: shown?.scope ?? outline.directoryOf() });
  };
  const input = h('input', {
    type: 'search', 'aria-label': 'Search', 'data-key': '/', placeholder: 'Search names and values, or go to /path',
    autocomplete: 'off', spellcheck: 'false', oninput,
  });

  function begin(wanted) {
    shown = wanted;
    searching?.abort();
    searching = new AbortController();
    [results.hidden, outline.element.hidden] = [!shown, Boolean(shown)];
    if (!shown) return;
    search(results, shown.scope, shown.text, AbortSignal.any([signal, searching.signal]),
      () => change({ ...shown, scope: '/' }));
  }

  function change(wanted) {
    history.replaceState(history.state, '', withSearch(splitSearch(location.hash).address || '#/tree', wanted));
    begin(wanted);
  }

  function show(path, wanted) {
    if (!wanted && !shown) return;
    if (!wanted && !isWithin(path, shown.scope)) {
      change({ ...shown, scope: outline.directoryOf(path) });
      return;
    }
    input.value = wanted?.text ?? '';
    begin(wanted);
    (wanted ? input : outline.element).focus();
  }

  function end() {
    input.value = '';
    change();
    outline.element.focus();
  }

  function onkeydown(event) {
    const stops = [input, ...results.hidden ? [] : results.querySelectorAll('a, button')];
    const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (event.target === outline.element) return;
    if (by) stops[stops.indexOf(event.target) + by]?.focus();
    else if (event.key === 'Escape') end();
    else if (event.key !== 'Enter' || event.target !== input) return;
    else if (input.value[0] !== '/') stops.find(stop => stop.matches('a, .continues button'))?.click();
    else {
      const path = input.value.replace(/(?<=.)\/$/, '');
      end();
      location.hash = treeHref(path);
    }
    event.preventDefault();
  }

  return { element: h('aside', { onkeydown }, h('div.search', input), outline.element, results), show };
}

/** A team may not read the root, so it starts at its own subtree. */
async function showSubtrees(outline, signal) {
  const { value: subtrees } = await attempt(subtreesAt('/', signal));
  if (signal.aborted || !subtrees || subtrees.includes('/')) return;
  outline.subtrees = subtrees;
  for (const path of subtrees.map(parentOf).flatMap(lineage)) login.opened.add(path);
  outline.render();
  if (/^(#\/tree\/?)?$/.test(location.hash)) location.replace(treeHref(subtrees[0]));
}

/** Returns a function that shows a path and a search. */
export function treeView(root, signal) {
  const outline = new Outline(signal), box = searchBox(outline, signal), pane = h('div.pane');
  let showing;
  root.append(h('div.split', box.element, pane));
  outline.element.focus();
  showSubtrees(outline, signal);
  return (path, wanted) => {
    box.show(path, wanted);
    showing?.abort();
    showing = new AbortController();
    outline.select(path);
    const hooks = { seen: stat => outline.seen(path, stat), leave: () => outline.element.focus() };
    const hadFocus = pane.contains(document.activeElement);
    pane.replaceChildren(new NodePane(path, AbortSignal.any([signal, showing.signal]), hooks).element);
    if (hadFocus) outline.element.focus();
  };
}
