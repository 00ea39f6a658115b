// A directory's children as a table. It reads one page, and only the start of each value, so sizes do not matter.
import { attempt, getNode, isEphemeral, ownerKind } from './api.js';
import { excerpt } from './data.js';
import { card, h, pager, patch, problem, table } from './dom.js';
import { age, count, dateTime, plural, size, unmasked } from './format.js';
import { repeat } from './live.js';
import { nameOf, treeHref } from './paths.js';

const PERIOD_MS = 2000; // a child's new value causes no event on its parent
const PAGE_ROWS = 50;
const VALUE_BYTES = 256;

function row(node) {
  const { path, stat } = node, link = h('a.name', { href: treeHref(path) }, unmasked(nameOf(path)));
  if (!stat) return [link, h('span.dim', 'No permission'), '', '', ''];
  return [[link, isEphemeral(stat) && h('span.tag', ownerKind(stat))], stat.dataLength > 0 && excerpt(node),
    stat.dataLength > 0 && size(stat.dataLength), stat.numChildren > 0 && count(stat.numChildren),
    stat.mtime > 0 && h('span', { title: `Modified ${dateTime(stat.mtime)}` }, age(stat.mtime))];
}

/** {element, update}. Call update with the number of children whenever the directory has been read. */
export function childrenTable(path, signal) {
  const element = h('div.children'), starts = [];
  let total = 0;
  const refresh = repeat(signal, PERIOD_MS, async () => {
    if (total === 0) return patch(element);
    const after = starts.at(-1) ?? path;
    const query = { tree: true, depth: 1, after, limit: PAGE_ROWS + 1, truncate: VALUE_BYTES };
    const { value: page, failure } = await attempt(getNode(path, query, signal));
    if (failure?.isOutage || after !== (starts.at(-1) ?? path)) return;
    if (page?.nodes.length === 0 && starts.pop()) return refresh();
    // The extra node shows that another page would not be empty.
    const nodes = page?.nodes.slice(0, PAGE_ROWS), next = page?.nodes.length > PAGE_ROWS ? nodes.at(-1).path : page?.next;
    patch(element, card([h('h2.grow', plural(total, 'child', 'children')), pager(starts, next, refresh)],
      failure ? problem(failure) : table(['Name', 'Value', 'Size>', 'Children>', 'Age>'], nodes.map(row))));
  });
  const update = children => {
    total = children;
    refresh();
  };
  return { element, update };
}
