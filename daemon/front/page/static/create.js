// Creating a node, below the parent that the user has seen and no other.
import { aclTable, readAcl } from './acl.js';
import { attempt, checkPath, getNodes, transact } from './api.js';
import { deleted, dialog, field, h, note, patch, refusal } from './dom.js';
import { unmasked } from './format.js';
import { childOf, parentOf, treeHref } from './paths.js';
import { offerUndo } from './undo.js';

export function askToCreate({ path: parent, stat }) {
  const name = h('input.mono', { name: 'name', required: true, autocomplete: 'off', spellcheck: 'false' });
  const data = h('textarea.data', { name: 'data', spellcheck: 'false' });
  const sequential = h('input', { type: 'checkbox', name: 'sequential' }), conflict = h('div.stack');
  let seen = stat;

  async function explainChange() {
    const { value, failure } = await attempt(readAcl(parent));
    patch(conflict, value && aclTable(value.acl));
    if (failure) return failure.code === 'no_node' ? deleted(parent) : failure;
    const event = value.stat.czxid === seen.czxid ? 'has another ACL now' : 'has been deleted and created again';
    seen = value.stat;
    return refusal(`${unmasked(parent)} ${event}`, 'confirm again to give the new node the ACL above');
  }

  const submit = async () => {
    // In a keyspace the name is that of a key. The write cannot have ?short, which would take the parent for one too.
    const [{ path: meant }] = await getNodes([checkPath(childOf(parent, name.value))], undefined, { short: true });
    const { value, failure } = await attempt(transact({
      if: [{ path: parent, czxid: seen.czxid }, { path: parent, aversion: seen.aversion }],
      ops: [{ op: 'create', path: meant, data: data.value.toWellFormed(), sequential: sequential.checked,
        parents: parentOf(meant) !== parent }],
    }, { verb: 'create' }));
    if (failure) throw failure.code === 'changed' ? await explainChange() : failure;
    const path = value.body.results?.[0].path ?? meant;
    offerUndo(`Created ${path}.`, path, value.zxid, { back: parent });
    location.hash = treeHref(path);
  };
  dialog(`New node under ${unmasked(parent)}`, [field('Name', name), field('Data', data),
    h('label', sequential, ' Append a sequence number'), note('It gets the ACL of its parent.'), conflict],
  { action: 'Create', submit });
}
