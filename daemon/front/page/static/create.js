// Creating a node, below the parent that the user has seen and no other.
import { aclTable, readAcl } from './acl.js';
import { attempt, checkPath, getNode, getNodes, transact } from './api.js';
import { hasSecret, pastedSecret } from './data.js';
import { deleted, dialog, field, h, note, patch, refusal } from './dom.js';
import { unmasked } from './format.js';
import { randomId } from './login.js';
import { childOf, parentOf, treeHref } from './paths.js';
import { offerUndo } from './undo.js';

/** A key has no children, so the keys "below" it belong to the directory of its name. */
async function directoryOf(path) {
  if (!path.endsWith('=')) return path;
  const directory = path.replace(/\/?=$/, '') || '/';
  const { value } = await attempt(getNodes([childOf(directory, randomId())], undefined, { short: true }));
  return value?.[0].path.endsWith('=') ? directory : path;
}

export async function askToCreate(selected) {
  const parent = await directoryOf(selected), result = h('p.note.result');
  const name = h('input.mono', { name: 'name', required: true, autocomplete: 'off', spellcheck: 'false',
    oninput: () => showResult() });
  const data = h('textarea.data', { name: 'data', spellcheck: 'false' });
  const sequential = h('input', { type: 'checkbox', name: 'sequential' }), acl = h('div');

  async function showAcl() {
    const outcome = await attempt(readAcl(parent));
    patch(acl, outcome.value && aclTable(outcome.value.acl));
    return outcome;
  }
  let shown = showAcl();
  const isMissing = shown.then(({ failure }) => failure?.code === 'no_node');
  isMissing.then(is => is && patch(acl, note('The parent does not exist. It is created empty, like any above it.')));

  // In a keyspace the name is that of a key, unless it ends in a slash. The write cannot have ?short, which would take
  // the parent for a key too.
  async function meantPath() {
    const path = checkPath(childOf(parent, name.value.replace(/(?<=.)\/$/, '')));
    return name.value.endsWith('/') ? path : (await getNodes([path], undefined, { short: true }))[0].path;
  }

  async function showResult() {
    const typed = name.value, { value: path } = typed ? await attempt(meantPath()) : {};
    if (typed !== name.value) return;
    patch(result, path && [path.endsWith('=') && !typed.endsWith('=') ? 'The key ' : 'The node ',
      h('span.name', unmasked(path))]);
  }

  async function explainChange(before) {
    const { value, failure } = await (shown = showAcl());
    if (failure) return failure.code === 'no_node' ? deleted(parent) : failure;
    const event = !before ? 'could not be read at first'
      : value.stat.czxid === before.czxid ? 'has another ACL now' : 'has been deleted and created again';
    return refusal(`${unmasked(parent)} ${event}`, 'confirm again to give the new node the ACL above');
  }

  const submit = async () => {
    if (hasSecret({ data: data.value })) throw pastedSecret();
    const { value: { stat } = {}, failure: unread } = await shown;
    if (unread && unread.code !== 'forbidden' && !await isMissing) throw await explainChange();
    // A parent that may not be read cannot be compared, although the admin permission shows its ACL.
    const isComparable = stat && (await attempt(getNode(parent, { stat: true }))).failure?.code !== 'forbidden';
    const meant = await meantPath();
    const { value, failure } = await attempt(transact({
      if: isComparable ? [{ path: parent, czxid: stat.czxid }, { path: parent, aversion: stat.aversion }] : undefined,
      ops: [{ op: 'create', path: meant, data: data.value.toWellFormed(), sequential: sequential.checked,
        parents: await isMissing || parentOf(meant) !== parent }],
    }, { verb: 'create' }));
    if (failure) throw failure.code === 'changed' ? await explainChange(stat) : failure;
    const path = value.body.results?.[0].path ?? meant;
    offerUndo(`Created ${path}.`, path, value.zxid, { back: parent });
    location.hash = treeHref(path);
  };
  dialog(`New node under ${unmasked(parent)}`, [field('Name', name), result, field('Data', data),
    h('label', sequential, ' Append a sequence number'), note('It gets the ACL of its parent.'), acl],
  { action: 'Create', submit, isDirty: () => data.value !== '' });
}
