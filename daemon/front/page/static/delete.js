// Deleting a node or a subtree, after saying what that would break. The page deletes only the nodes that it has
// counted, as they were then, and no more than it can undo.
import { attempt, get, getNode, maxTxnItems, transact, writeIfUnchanged } from './api.js';
import { deleted, dialog, h, leftToCommand, note, problem, refusal } from './dom.js';
import { commandLine, plural, unmasked } from './format.js';
import { isWithin, parentOf, treeHref } from './paths.js';
import { offerUndo } from './undo.js';

/** It is clear if all nodes were checked, and none may be part of a lock. */
async function useOf(path) {
  const use = await getNode(path, { use: true });
  const locks = [...use.owned, ...use.unowned].filter(each => each.lock), lock = locks.find(each => !each.guess);
  const live = use.owned.find(each => each.owner === 'session');
  const isWhole = !use.more && !use.hidden;
  const warning = lock ? `${unmasked(lock.path)} is part of a lock in use. Deleting it can give the lock two holders.`
    : live ? `Live sessions own nodes here, such as ${unmasked(live.path)}. No undo takes back how they react.`
      : !isWhole && 'Not all nodes here were checked for locks and live sessions.';
  const { undoBytes = Infinity, undeletable } = use;
  return { lock, warning, isClear: isWhole && locks.length === 0, undoBytes, undeletable };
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

// A pzxid moves when a child comes or goes. That uses up the conditions, so operations check the versions. A node that
// cannot be read cannot be compared, so it goes only as a leaf.
function removeSubtree({ path, stat: { mzxid } }, nodes, options) {
  const { seen = [], hidden = [] } = Object.groupBy(nodes, node => node.stat ? 'seen' : 'hidden');
  return transact({
    if: [{ path, mzxid }, ...seen.map(node => ({ path: node.path, pzxid: node.stat.pzxid }))],
    ops: [...seen.slice(1).map(node => ({ op: 'check', path: node.path, version: node.stat.version })),
      ...hidden.map(node => ({ op: 'delete', path: node.path })), { op: 'delete', path, recursive: true }],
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

const inUse = lock =>
  refusal(`${unmasked(lock.path)} is part of a lock in use`, 'stop its client or revoke the lock first');

/** One difference between two lists of a subtree, in words; undefined if there is none. */
function differenceOf(before, after) {
  const old = new Map(before.map(node => [node.path, node])), paths = new Set(after.map(node => node.path));
  const find = (nodes, event, test) => nodes.filter(test).map(node => `${unmasked(node.path)} has been ${event}`)[0];
  const differs = field => node => node.stat?.[field] !== old.get(node.path)?.stat?.[field];
  return find(after, 'created', node => !old.has(node.path) || differs('czxid')(node))
    ?? find(after, 'changed', differs('mzxid')) ?? find(before, 'deleted', node => !paths.has(node.path))
    ?? find(after, 'given children that have gone again', differs('pzxid'));
}

/** Asks again if the nodes below differ from those that were `shown`, and otherwise throws the cause of the failure. */
async function askAgain(node, shown, failure) {
  const { path } = node, { value: nodes, failure: unlisted } = await attempt(list(path));
  if (unlisted) throw unlisted.code === 'no_node' ? deleted(path) : unlisted;
  if (nodes[0].stat?.mzxid !== node.stat.mzxid) {
    throw refusal(`${unmasked(path)} has been changed`, 'cancel, and look at it again first');
  }
  const difference = differenceOf(shown, nodes);
  if (difference) {
    return askToDelete(node, refusal(`${difference} since the nodes were counted`,
      'confirm again, or use the command if they keep changing', commandLine('delete', '-r', path)));
  }
  throw failure.code !== 'not_empty' ? failure
    : refusal('there are nodes here that you may not list', 'log in as somebody who may read the whole subtree');
}

/** `change` is the Failure of an earlier confirmation. */
export async function askToDelete(node, change) {
  const { path } = node, title = `Delete ${unmasked(path)}?`;
  const [{ value: nodes, failure }, { value: history }] =
    await Promise.all([attempt(list(path)), attempt(get('v1/history'))]);
  if (failure) return dialog(title, problem(failure));
  // After the list, so that a lock is either found here or fails a condition.
  const { value: use, failure: unknown } = await attempt(useOf(path));
  if (unknown) return dialog(title, problem(unknown));
  const { lock, warning, isClear, undoBytes } = use;
  if (use.undeletable) return dialog(title, problem(refusal(use.undeletable)));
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
  dialog(title, [change && problem(change), warning && h('p.warning', warning),
    recursive && [h('p', `This also deletes ${plural(nodes.length - 1, 'node')} below it.`),
      h('label', h('input', { type: 'checkbox', required: true }), ' Delete the whole subtree')],
    reason ? h('p.warning', `Do not count on undoing this: ${reason}.`)
      : note('Undo brings back all but ephemeral nodes and locks, for as long as the history keeps them.')],
  { action: 'Delete', kind: 'danger', submit });
}
