// Copying, moving and importing a subtree in one transaction, by the rules of pando cp, mv and load. For what takes
// more than that, the page writes nothing and shows the command.
import {
  Failure, attempt, getNode, getNodes, isEphemeral, mapRequests, maxTxnItems, tooLarge, touchesKeyspace, transact,
} from './api.js';
import { hasSecret } from './data.js';
import { deleted, dialog, field, h, leftToCommand, note, patch, problem, refusal } from './dom.js';
import { invalidDump, parseDump } from './dump.js';
import { unsavedPaths } from './editor.js';
import { OPEN_ACL, aclsOf } from './export.js';
import { commandLine, plural, unmasked } from './format.js';
import { childOf, fitsUrl, isWithin, nameOf, parentOf, treeHref } from './paths.js';
import { offerUndo } from './undo.js';

const FILE_BYTES_MAX = 8 << 20;
const TIMES = 1e9; // without a Stat, a larger number at the end of a name is taken for a time

/** Runs `work`, and points to the command where the page cannot do it. */
async function orShowCommand(words, work) {
  const { failure } = await attempt(work());
  if (failure?.status === 413 || failure?.code === 'keyspace') {
    const message = failure.status === 413 ? 'this is too large for one transaction of the page' : failure.message;
    throw leftToCommand(message, commandLine(...words));
  }
  if (failure) throw failure;
}

/**
 * Keys have flags, and rules for their ACLs, which only the command knows. Returns true if the login may not see where
 * the keyspaces are. As for the command, only the server's refusal then shows that there is one.
 */
async function checkPlaces(tops, nodes) {
  if (tops.some(top => isWithin(top, '/zookeeper'))) throw refusal('/zookeeper is reserved', 'name other nodes');
  const answers = await Promise.all(tops.map(top => touchesKeyspace(top)));
  if (nodes.some(node => node.keyspace) || answers.includes(true)) {
    throw new Failure({ code: 'keyspace', message: 'the page does not copy etcd or Consul keys' });
  }
  return answers.includes(undefined);
}

/** As pando mv, which needs --force to leave something broken behind. */
async function checkMove(nodes, to) {
  const unsaved = unsavedPaths().find(path => isWithin(path, nodes[0].path));
  if (unsaved) throw refusal(`${unmasked(unsaved)} has unsaved changes`, 'save or discard them first');
  const from = nodes[0].path, quota = await attempt(getNode(`/zookeeper/quota${from}`, { stat: true }));
  const harm = nodes.some(hasSecret) ? 'secrets do not decrypt at another path until pando key rebind has run'
    : quota.value && `quotas would stay at ${unmasked(from)}`;
  if (harm) throw leftToCommand(harm, commandLine('mv', '--force', from, to));
}

/** The subtree in the form of a dump, with all values as of one zxid. */
async function readSource(path, signal) {
  const { nodes, next } = await getNode(path, { tree: true, data: false, limit: await maxTxnItems() }, signal);
  if (next !== undefined) throw tooLarge();
  const acls = await aclsOf(nodes, signal);
  const values = await getNodes(nodes.map(node => node.path), signal);
  const isSame = (a, b) => a.czxid === b.czxid && a.aversion === b.aversion;
  return values.flatMap(({ error, ...node }, i) => {
    if (error === 'no_node' && i > 0) return [];
    if (error || !isSame(node.stat, nodes[i].stat)) throw new Failure({ code: 'changed' });
    return { ...node, acl: acls[i], container: nodes[i].stat.container, ttl: nodes[i].stat.ttlMs };
  });
}

function creation({ path, data, data64, acl = [OPEN_ACL], container, ttl, stat }, keepsVersions) {
  const { version = 0, aversion = 0 } = stat ?? {};
  const create = { op: 'create', path, data: data ?? (data64 === undefined ? null : undefined), data64, acl, container,
    ttl: ttl && `${ttl}ms` };
  const amend = { op: 'amend', path, version: Math.max(version, 0), aversion: Math.max(aversion, 0) };
  return keepsVersions && (version > 0 || aversion > 0) ? [create, amend] : [create];
}

/** The operations that keep the copies from issuing a sequence number twice. */
function counterRaises(copies) {
  const families = Map.groupBy(copies, node => parentOf(node.path));
  return copies.flatMap(({ path, stat, container }) => {
    const children = families.get(path) ?? [];
    const numbers = children.map(child => Number(child.path.match(/\D(\d{10})$/)?.[1])).filter(each => each < TIMES);
    const sequence = stat ? (stat.cversion + stat.numChildren) >>> 1 : Math.max(-1, ...numbers) + 1;
    const wouldVanish = container && children.length === 0;
    return sequence > children.length && !wouldVanish ? { op: 'raise', path, sequence } : [];
  });
}

/** The refusal of an operation as that of its line in the file; otherwise undefined. */
function lineRefusal(failure, lines) {
  const [, index = failure.operation, message = failure.message] = failure.message?.match(/^ops\[(\d+)\]: (.*)/s) ?? [];
  const line = failure.status === 400 && lines[index];
  return line ? invalidDump(`line ${line}: ${message}`) : undefined;
}

async function commit(verb, sources, copies, signal) {
  const opsOf = node => creation(node, verb !== 'cp');
  const txn = { ops: copies.flatMap(opsOf) }, to = copies[0].path;
  if (verb === 'mv') {
    txn.if = sources.flatMap(({ path, stat: { mzxid, aversion, cversion } }) =>
      [{ path, mzxid }, { path, aversion }, ...cversion !== 0 ? [{ path, cversion }] : []]);
    txn.ops.push(...sources.toReversed().map(({ path }) => ({ op: 'delete', path })));
  }
  if (signal.aborted) throw refusal('it was cancelled');
  const { value, failure } = await attempt(transact(txn, { verb }));
  if (failure?.code === 'no_node') throw refusal(`${unmasked(parentOf(to))} does not exist`, 'create it first');
  if (failure?.code === 'not_empty') {
    throw refusal(`${unmasked(failure.path)} has just got a new child`, 'press Move again to take that along');
  }
  if (failure?.path && failure.status !== 413) failure.refusedBy = failure.path;
  if (failure) throw lineRefusal(failure, copies.flatMap(node => opsOf(node).map(() => node.line))) ?? failure;
  return value.zxid;
}

/** Writes the nodes, parents first, at a new path. The verb is cp, mv or load. */
async function write(verb, nodes, to, signal) {
  const from = nodes[0].path, isLive = node => node.stat?.ephemeralOwner !== undefined && isEphemeral(node.stat);
  if (!to.startsWith('/') || to === '/' || !fitsUrl(to)) throw refusal('that is no path', 'give one such as /app/copy');
  if (verb !== 'load' && isWithin(to, from)) throw refusal('the new path is within the old one', 'choose another');
  const mayHaveKeys = await checkPlaces(verb === 'load' ? [to] : [to, from], nodes);
  const live = nodes.filter(isLive);
  if (isLive(nodes[0]) || (verb === 'mv' && live.length > 0)) {
    throw refusal(`${unmasked(live[0].path)} is ephemeral`, 'stop its client first');
  }
  if (verb === 'mv') await checkMove(nodes, to);
  const copies = nodes.filter(node => !isLive(node))
    .map(node => ({ ...node, path: node.path === from ? to : childOf(to, node.path.slice(childOf(from, '').length)) }));
  const { value: zxid, failure } = await attempt(commit(verb, nodes, copies, signal));
  if (failure?.status === 400 && mayHaveKeys) {
    throw new Failure({ code: 'keyspace', message: `${failure.message}; there may be etcd or Consul keys here` });
  }
  if (failure) throw failure;

  // A transaction can raise only one counter.
  const raises = counterRaises(copies), raised = await mapRequests(raises, op => attempt(transact({ ops: [op] })));
  const low = raises.filter((_, i) => raised[i].failure);
  const warnings = [live.length > 0 && `Left out: ${plural(live.length, 'ephemeral node')}.`,
    low.length > 0 && `${plural(low.length, 'sequence counter')} could not be copied, such as that of ${low[0].path}.`,
    to !== from && copies.some(hasSecret)
      && `Secrets do not decrypt at another path. Run: ${commandLine('key', 'rebind', to, '--from', from)}`];
  const done = { cp: 'Copied', mv: 'Moved', load: 'Imported' }[verb];
  offerUndo(`${done} ${plural(copies.length, 'node')} to ${to}.`, to, zxid,
    { back: verb === 'load' ? parentOf(to) : from, warnings: warnings.filter(Boolean) });
  location.hash = treeHref(to);
}

const pathInput = value =>
  h('input.mono', { name: 'to', value, required: true, autocomplete: 'off', spellcheck: 'false' });

function askForPath(action, [verb, ...options], from, explanation) {
  const input = pathInput(from);
  let source; // kept while its write is in doubt, which may have moved it
  const submit = signal => {
    const to = input.value;
    return orShowCommand([verb, ...options, from, to], async () => {
      source ??= await readSource(from, signal).catch(failure => {
        throw failure.code === 'no_node' ? deleted(from) : failure;
      });
      const { failure } = await attempt(write(verb, source, to, signal));
      if (failure?.code !== 'outcome_unknown' && !failure?.isOutage) source = undefined;
      if (failure) throw failure;
    });
  };
  dialog(`${action} ${unmasked(from)}`, [field('New path', input), note(explanation)], { action, submit });
  input.setSelectionRange(from.length - nameOf(from).length, from.length);
}

export const askToCopy = path => askForPath('Copy', ['cp', '-r', '--split'], path,
  'Copies this node and all below it, with data and ACLs. Ephemeral nodes are left out.');

export const askToMove = path => askForPath('Move', ['mv', '--split'], path,
  'Moves this node and all below it in one transaction. Clients that use the old path see it deleted.');

export function askToImport(parent) {
  const input = pathInput(''), summary = h('div');
  const read = async () => {
    if (file.files[0].size > FILE_BYTES_MAX) throw tooLarge();
    return parseDump(file.files[0]);
  };
  const onchange = async () => {
    if (file.files.length === 0) return patch(summary);
    const { value: nodes, failure } = await attempt(read());
    if (input.value === input.defaultValue) {
      input.value = input.defaultValue = childOf(parent, nameOf(nodes?.[0].path ?? '') || 'imported');
    }
    patch(summary, nodes ? note(`${plural(nodes.length, 'node')} from ${unmasked(nodes[0].path)}.`)
      : failure.status !== 413 && problem(failure));
  };
  const file = h('input', { type: 'file', required: true, onchange });
  const submit = signal => orShowCommand(['load', '--as', input.value, `./${file.files[0].name}`],
    async () => write('load', await read(), input.value, signal));
  dialog('Import', [field('A file from Export or pando dump', file), summary, field('New path', input),
    note('The path must not exist yet, so nothing is overwritten.')], { action: 'Import', submit });
}
