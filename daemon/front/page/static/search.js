// Finding nodes by name or value. The server filters the names of a directory's children in one request, however many
// they are. The rest takes a walk, which pauses after a while unless it is told to go on.
import { attempt, getNode, subtreesAt } from './api.js';
import { excerpt, hasSecret, withoutSecrets } from './data.js';
import { button, h, note, patch, problem } from './dom.js';
import { count, plural, unmasked } from './format.js';
import { sleep } from './live.js';
import { childOf, isWithin, nameOf, parentOf, treeHref } from './paths.js';

const TYPING_MS = 200;
const MATCHES_MAX = 200;
const STEP_NODES = 5000;
const FIRST_STEPS = 4;

function match(node, text) {
  const { path } = node, name = nameOf(path), at = name.indexOf(text);
  const inValue = () => node.data?.includes(text) ? excerpt(node, node.data.indexOf(text), text.length)
    : node.stat && excerpt(node);
  return h('a.match.name', { href: treeHref(path) }, h('span.dim', unmasked(childOf(parentOf(path), ''))),
    at < 0 ? [unmasked(name), inValue()]
      : [unmasked(name.slice(0, at)), h('mark', unmasked(text)), unmasked(name.slice(at + text.length))]);
}

/** Shows in `element` the nodes below `scope` whose name or value contains the text. widen() searches from the root. */
export async function search(element, scope, text, signal, widen) {
  const found = new Map(); // the rows, by path
  let tops; // the subtrees that are left
  let after, steps = 0, lastStep = FIRST_STEPS, running = true, failure;

  function status() {
    const matches = `${plural(found.size, 'match', 'matches')} under ${unmasked(scope)}`;
    if (found.size >= MATCHES_MAX) return note(`The first ${matches}. Type more to narrow them down.`);
    if (tops?.length === 0) return note(`${matches}. `, scope !== '/' && button('Search from /', widen));
    return note(`Searched ${after ? `up to ${unmasked(after)}` : 'in part'}; ${count(found.size)} found so far. `,
      running ? button('Stop', () => { lastStep = 0; }) : button('Search the rest', () => run(Infinity)));
  }

  function render() {
    if (signal.aborted) return;
    element.classList.toggle('continues', !running); // Enter may then press the button, which is not Stop
    patch(element, h('div', [...found.values()].map(row => row.cloneNode(true))),
      failure ? problem(failure) : status());
  }

  function add(nodes) {
    for (const stored of nodes) {
      const node = hasSecret(stored) ? { ...stored, data: withoutSecrets(stored.data), stat: {} } : stored;
      const isInValue = node.data?.includes(text), isInName = nameOf(node.path).includes(text);
      const isOwnName = node.path === scope && !isInValue;
      const isInSecret = !isInValue && !isInName && stored.data?.includes(text);
      if (!isOwnName && !isInSecret && found.size < MATCHES_MAX) found.set(node.path, match(node, text));
    }
    render();
  }

  // No name has a slash, so such a text may be a path, or a key as its client spells it.
  async function lookUp() {
    const { keyspaces = [] } = (await attempt(getNode(scope, { use: true, depth: 0 }, signal))).value ?? {};
    for (const top of new Set([scope, ...keyspaces])) {
      const query = { short: true, stat: true }, asked = childOf(top, text.replace(/^\/+|\/+$/g, ''));
      const path = (await attempt(getNode(asked, query, signal))).value?.path;
      if (path && isWithin(path, scope)) add([{ path }]);
    }
  }

  async function walk() {
    if (!tops && text.includes('/')) await lookUp();
    tops ??= await subtreesAt(scope, signal);
    while (tops.length > 0 && steps < lastStep && found.size < MATCHES_MAX) {
      const [top] = tops, read = query => getNode(top, { contains: text, ...query }, signal);
      if (after === undefined) {
        add((await read({ children: true, limit: MATCHES_MAX })).children.map(name => ({ path: childOf(top, name) })));
      }
      const page = await read({ 'tree': true, 'in-data': true, 'limit': STEP_NODES, after });
      after = page.next;
      if (after === undefined) tops.shift();
      else steps++;
      add(page.nodes);
    }
  }

  async function run(until) {
    [lastStep, running] = [until, true];
    render();
    ({ failure } = await attempt(walk()));
    running = false;
    render();
  }

  render();
  await sleep(TYPING_MS);
  await run(lastStep);
}
