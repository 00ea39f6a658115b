// Finding nodes by name. The server filters a directory's children in one request, however many they are. The levels
// below take a walk, which pauses after a while unless it is told to go on.
import { attempt, getNode } from './api.js';
import { button, h, note, patch, problem } from './dom.js';
import { count, plural, unmasked } from './format.js';
import { sleep } from './live.js';
import { childOf, nameOf, parentOf, treeHref } from './paths.js';

const TYPING_MS = 200;
const MATCHES_MAX = 200;
const STEP_NODES = 5000;
const FIRST_STEPS = 4;

function match(path, text) {
  const name = nameOf(path), at = name.indexOf(text);
  return h('a.match.name', { href: treeHref(path) }, h('span.dim', unmasked(childOf(parentOf(path), ''))),
    unmasked(name.slice(0, at)), h('mark', unmasked(text)), unmasked(name.slice(at + text.length)));
}

/** Shows in `element` the nodes below `scope` whose name contains the text. widen() searches from the root instead. */
export async function search(element, scope, text, signal, widen) {
  const found = new Set();
  let after, steps = 0, lastStep = FIRST_STEPS, running = true, complete = false, failure;

  function status() {
    const matches = `${plural(found.size, 'match', 'matches')} under ${unmasked(scope)}`;
    if (found.size >= MATCHES_MAX) return note(`The first ${matches}. Type more to narrow them down.`);
    if (complete) return note(`${matches}. `, scope !== '/' && button('Search from /', widen));
    return note(`${matches}; about ${count(steps * STEP_NODES)} nodes searched. `,
      running ? button('Stop', () => { lastStep = 0; }) : button('Search the rest', () => run(Infinity)));
  }

  function render() {
    if (signal.aborted) return;
    patch(element, h('div', [...found].map(path => match(path, text))), failure ? problem(failure) : status());
  }

  function add(paths) {
    for (const path of paths) if (path !== scope && found.size < MATCHES_MAX) found.add(path);
    render();
  }

  async function walk() {
    if (steps === 0) {
      const { children } = await getNode(scope, { children: true, contains: text, limit: MATCHES_MAX }, signal);
      add(children.map(name => childOf(scope, name)));
    }
    while (!complete && steps < lastStep && found.size < MATCHES_MAX) {
      const page = await getNode(scope, { tree: true, data: false, contains: text, limit: STEP_NODES, after }, signal);
      steps++;
      after = page.next;
      complete = after === undefined;
      add(page.nodes.map(node => node.path));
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
