// Deleting a node or a subtree, after saying what that would break. The page deletes only the nodes that it has
// counted, and no more than it can undo.
import { Failure, attempt, get, getNode, maxTxnItems, transact, writeIfUnchanged } from './api.js';
import { dialog, h, leftToCommand, note, problem } from './dom.js';
import { commandLine, plural, unmasked } from './format.js';
import { isWithin, parentOf, treeHref } from './paths.js';
import { offerUndo } from './undo.js';

/** {lock, warning, isClear, undoBytes}. It is clear if all nodes were checked, and none is part of a lock. */
async function useOf(path) {
  const use = await getNode(path, { use: true });
  const lock = use.owned.find(each => each.lock), live = use.owned.find(each => each.owner === 'session');
  const isWhole = !use.more && !use.hidden;
  const warning = lock ? `${unmasked(lock.path)} is part of a lock in use. Deleting it can give the lock two holders.`
    : live ? `Live sessions own nodes here, such as ${unmasked(live.path)}. No undo takes back how they react.`
      : !isWhole && 'Not all nodes here were checked for locks and live sessions.';
  return { lock, warning, isClear: isWhole && !lock, undoBytes: use.undoBytes ?? Infinity };
}

/** The nodes of a subtree, parents first. Each takes a condition, and the top two, which limits their number. */
async function list(path) {
  const nodes = [], limit = await maxTxnItems();
  let after;
  do {
    const page = await getNode(path, { tree: true, truncate: 0, limit, after });
    nodes.push(...page.nodes);
    if (nodes.length >= limit) throw tooLarge(path);
    after = page.next;
  } while (after !== undefined);
  return nodes;
}

// A pzxid moves when a child comes or goes. A node that cannot be read cannot be compared, so it goes only as a leaf.
function removeSubtree({ path, stat: { mzxid } }, nodes, options) {
  const { seen = [], hidden = [] } = Object.groupBy(nodes, node => node.stat ? 'seen' : 'hidden');
  return transact({
    if: [{ path, mzxid }, ...seen.map(node => ({ path: node.path, pzxid: node.stat.pzxid }))],
    ops: [...hidden.map(node => ({ op: 'delete', path: node.path })), { op: 'delete', path, recursive: true }],
  }, options);
}

// The history's index and write-ahead log take up to a quarter of its bound.
function whyFinal(path, nodes, undoBytes, history) {
  if (!history) return 'this member’s history is not available';
  const excludes = gap => gap.reason === 'excluded' && gap.lastZxid === undefined && gap.path
    && (isWithin(path, gap.path) || isWithin(gap.path, path));
  if (history.subtreeGaps.some(excludes)) return 'history.exclude covers nodes here';
  if (undoBytes > history.maxBytes * 3 / 4) return 'the history may be too small for it';
  return nodes.some(node => !node.stat) && 'you may not read all of its nodes';
}

const tooLarge = path =>
  leftToCommand('the page could not delete so much at once and undo that', commandLine('delete', '-r', path));

const inUse = lock => new Failure({
  title: 'Nothing was written', message: `${unmasked(lock.path)} is part of a lock in use`,
  remedy: 'stop its client or revoke the lock first',
});

const shapeOf = nodes => JSON.stringify(nodes.map(({ path, stat }) => [path, stat?.pzxid]));

/** Asks again if nodes have come or gone since `shown` was listed, and otherwise throws the cause of the failure. */
async function askAgain(node, shown, failure) {
  const nodes = await list(node.path);
  if (nodes[0].stat?.mzxid !== node.stat.mzxid) throw new Failure({ code: 'changed' });
  if (shapeOf(nodes) !== shapeOf(shown)) return askToDelete(node, { hasChanged: true });
  throw failure.code !== 'not_empty' ? failure : new Failure({
    title: 'Nothing was written', message: 'there are nodes here that you may not list',
    remedy: 'log in as somebody who may read the whole subtree',
  });
}

const changedMeanwhile = path => new Failure({
  title: 'Nothing was written', message: 'nodes have come or gone since they were counted',
  remedy: 'confirm again, or use the command if they keep changing', command: commandLine('delete', '-r', path),
});

export async function askToDelete(node, { hasChanged } = {}) {
  const { path } = node, title = `Delete ${unmasked(path)}?`;
  const [{ value: nodes, failure }, { value: history }] =
    await Promise.all([attempt(list(path)), attempt(get('v1/history'))]);
  if (failure) return dialog(title, problem(failure));
  // After the list, so that a lock is either found here or fails a condition.
  const { value: use, failure: unknown } = await attempt(useOf(path));
  if (unknown) return dialog(title, problem(unknown));
  const { lock, warning, isClear, undoBytes } = use;
  if (undoBytes > history?.maxUndoBytes) return dialog(title, problem(tooLarge(path)));
  const recursive = nodes.length > 1, reason = whyFinal(path, nodes, undoBytes, history);
  if (recursive && lock) return dialog(title, problem(inUse(lock)));
  const submit = async () => {
    const options = { verb: 'delete', query: { protect: isClear } }; // a key can become a lock without a new node
    const outcome = await attempt(recursive ? removeSubtree(node, nodes, options)
      : writeIfUnchanged(node, { method: 'DELETE', ...options }));
    if (outcome.failure?.code === 'in_use') throw inUse(outcome.failure);
    if (['changed', 'not_empty', 'no_node'].includes(outcome.failure?.code)) {
      return askAgain(node, nodes, outcome.failure);
    }
    if (outcome.failure) throw outcome.failure.status === 413 ? tooLarge(path) : outcome.failure;
    offerUndo(`Deleted ${path}${recursive ? ' and all below it' : ''}.`, path, history && outcome.value.zxid);
    location.hash = treeHref(parentOf(path));
  };
  dialog(title, [hasChanged && problem(changedMeanwhile(path)), warning && h('p.warning', warning),
    recursive && [h('p', `This also deletes ${plural(nodes.length - 1, 'node')} below it.`),
      h('label', h('input', { type: 'checkbox', required: true }), ' Delete the whole subtree')],
    reason ? h('p.warning', `Do not count on undoing this: ${reason}.`)
      : note('Undo brings back all but ephemeral nodes and locks, for as long as the history keeps them.')],
  { action: 'Delete', kind: 'danger', submit });
}
