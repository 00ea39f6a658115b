// A node's ACL: its card, and an editor that never replaces an ACL that the user has not seen.
import { Failure, attempt, request, urlOf, write } from './api.js';
import { button, card, deleted, dialog, h, note, patch, problem, refusal, table } from './dom.js';
import { unmasked } from './format.js';
import { offerUndo } from './undo.js';

const PERMISSIONS = { r: 'read', w: 'write', c: 'create', d: 'delete', a: 'admin' };
const LETTERS = Object.keys(PERMISSIONS);

function parse(entry) {
  const at = entry.lastIndexOf(':');
  return { who: entry.slice(0, at), granted: LETTERS.filter(letter => entry.includes(letter, at)) };
}

/** Whether the server has put "x" in place of a digest's hash, as it does for callers without the admin permission. */
export const isMasked = acl => acl.some(entry => /^digest:.*:x$/s.test(parse(entry).who));

/** {acl, stat, etag} of a node. */
export async function readAcl(path, signal) {
  const { body, etag } = await request(urlOf('nodes', path), { query: { acl: true }, signal });
  return { acl: body.acl, stat: body.stat, etag };
}

export function aclTable(acl) {
  const row = ({ who, granted }) =>
    [h('span.name', unmasked(who)), granted.map(letter => PERMISSIONS[letter]).join(', ') || 'none'];
  return table(['Who', 'May'], acl.map(parse).map(row));
}

function entryEditor({ who, granted }) {
  const name = h('input.mono', {
    value: who, required: true, pattern: '[^:]+:.*', title: 'SCHEME:ID, such as world:anyone', 'aria-label': 'Who',
    autocomplete: 'off', spellcheck: 'false',
  });
  const box = letter => h('label', h('input', { type: 'checkbox', value: letter, checked: granted.includes(letter) }),
    PERMISSIONS[letter]);
  const element = h('li.entry', name, LETTERS.map(box), button('Remove', () => element.remove(), { kind: 'quiet' }));
  return element;
}

const entryOf = element => `${element.firstChild.value}:`
  + [...element.querySelectorAll(':checked')].map(box => box.value).join('');

function check(acl) {
  if (acl.length === 0) throw new Failure({ message: 'an ACL needs at least one entry', remedy: 'add one' });
  const lacksHash = entry => /^digest:[^:]*:(?!(?:x|[A-Za-z0-9+/]{22,}=+|[A-Za-z0-9+/]{64}):).*:/.test(entry);
  if (acl.some(lacksHash)) {
    throw new Failure({
      message: 'a digest entry needs the hash of the password, and no login would match this one',
      remedy: 'use the id that pando acl id USER:PASSWORD prints',
    });
  }
  if (!isMasked(acl)) return;
  throw new Failure({
    message: 'the x stands for a hash that you may not see, so saving it would lock that user out',
    remedy: 'log in as someone with the admin permission, then open the editor again',
  });
}

function askToEdit(path, seen, done) {
  const entries = h('ul.stack', seen.acl.map(parse).map(entryEditor)), conflict = h('div.stack');
  const add = () => entries.appendChild(entryEditor({ who: '', granted: ['r'] })).firstChild.focus();
  const submit = async () => {
    const edited = [...entries.children].map(entryOf);
    check(edited);
    const { value, failure } = await attempt(write(urlOf('nodes', path),
      { method: 'PUT', verb: 'acl set', query: { acl: true }, headers: { 'If-Match': seen.etag },
        body: JSON.stringify({ acl: edited }) }));
    if (!failure) {
      offerUndo(`Changed the ACL of ${path}.`, path, value.zxid);
      return done();
    }
    if (!['changed', 'no_node'].includes(failure.code)) throw failure;
    const { value: theirs, failure: unread } = await attempt(readAcl(path));
    patch(conflict, theirs && aclTable(theirs.acl));
    if (unread) throw unread.code === 'no_node' ? deleted(path) : unread;
    const event = theirs.stat.czxid === seen.stat.czxid ? 'someone else has saved the ACL above'
      : 'the node has been deleted and created again, with the ACL above';
    seen = theirs;
    throw refusal(event, 'saving again replaces it with yours');
  };
  dialog(`ACL of ${unmasked(path)}`, [entries, h('div', button('Add an entry', add)), conflict,
    note('Who is world:anyone, user:NAME, ip:10.0.0.0/8, digest:USER:HASH, x509:SUBJECT, or auth: for your own login. '
      + 'Children keep their ACLs. Unless an entry gives you admin, you cannot change this one again.')],
  { action: 'Save', submit });
}

/** Takes the attempt of readAcl. Calls `changed` after a save. */
export function aclCard(path, { value, failure }, changed) {
  const edit = button('Change', () => askToEdit(path, value, changed), { key: 'a', kind: 'quiet', disabled: !value });
  return card([h('h2.grow', 'ACL'), edit], failure ? problem(failure) : aclTable(value.acl));
}
