// Editing a node's data. A save never replaces a version that the user has not seen, and only the user ends a draft.
import { Failure, attempt, isEphemeral, urlOf, write, writeIfUnchanged } from './api.js';
import { altersSecret, dataView, editable, hasOtherSecret, isJson, pastedSecret, sameBytes } from './data.js';
import { askToDiscard, badge, button, h, patch, problem, refusal } from './dom.js';
import { unmasked } from './format.js';
import { login } from './login.js';
import { parentOf } from './paths.js';
import { offerUndo } from './undo.js';

// The button that goes on in spite of a refusal, by its code.
const OVERRIDES = {
  encrypted: ['Save as plain text', { plaintext: true }],
  secret_moved: ['It was encrypted for this name', { plaintext: true }],
  secret_pasted: ['It was encrypted for this place', { plaintext: true }],
  no_parent: ['Create it with empty parents', { parents: true }],
};

const isDirty = draft => draft.text !== draft.form.text;

// Drafts outlast the view, so that one can look something up, or log in, in the middle of an edit.
export const hasDraft = path => login.drafts.has(path);
export const unsavedPaths = () => [...login.drafts].filter(([, draft]) => isDirty(draft)).map(([path]) => path);

const alteredSecret = () => refusal('an encrypted value cannot be edited as text',
  'replace it with pando set --encrypt, or in a layer with pando config set --encrypt');

const lostParent = path => Object.assign(refusal(`${unmasked(parentOf(path))} has been deleted too`,
  'undo that in the history, which brings its ACL back; your draft stays meanwhile'), { code: 'no_parent' });

/** What a node that is created in place of this one does not have. */
const lossesOf = ({ path, stat }) => [
  (isEphemeral(stat) || stat.ttlMs || stat.container) && ` It ${stat.leased ? 'has no lease' : 'is persistent'}, `
    + 'so unlike the old one it never expires.',
  path.endsWith('=') && ' A key of Consul’s loses its flags.'];

window.addEventListener('beforeunload', event => {
  if (unsavedPaths().length > 0) event.preventDefault();
});

export function beginDraft(node) {
  const form = editable(node.content);
  login.drafts.set(node.path, { base: node, form, text: form.text });
}

/** The editor of the draft for a path. */
export class Editor {
  #path; #draft; #hooks; #failure; #saving = false;
  #current; // the node as last read; null if it is gone
  #failedOver; // the node that the failed save was to replace
  #consent; // and what the user had agreed to for it
  #head = h('header');
  #messages = h('div');
  #conflict = h('div.conflict');
  #input;

  /** hooks.reload() reads the node again. hooks.done(replaced) gets the other writer's node that a save replaced. */
  constructor(path, hooks) {
    this.#path = path;
    this.#draft = login.drafts.get(path);
    this.#hooks = hooks;
    this.#current = this.#draft.base;
    this.#input = h('textarea.data', {
      'aria-label': 'Data', spellcheck: 'false', onkeydown: event => this.#onKey(event),
      oninput: () => {
        this.#draft.text = this.#input.value;
        login.drafts.set(path, this.#draft); // a save begun in an earlier editor may have ended it
        this.#render();
      },
    });
    this.#input.value = this.#draft.text;
    this.element = h('section.card.editor', this.#head, this.#messages, h('div.sides', this.#input, this.#conflict));
    this.#render();
  }

  focus() {
    this.#input.focus();
  }

  /** Says why no save would work. */
  refuse(failure) {
    this.#failure = failure;
    this.#render();
  }

  update(node) {
    const isOutdated = node?.etag !== this.#current?.etag && OVERRIDES[this.#failure?.code];
    if (isOutdated) this.#failure = null;
    this.#current = node;
    this.#render();
  }

  get #inConflict() {
    return this.#current?.etag !== this.#draft.base.etag;
  }

  #onKey(event) {
    const saves = (event.ctrlKey || event.metaKey) && (event.key === 'Enter' || event.key === 's');
    if (!saves && event.key !== 'Escape') return;
    event.preventDefault();
    if (!saves) this.#cancel();
    else if (!this.#inConflict) this.#save(this.#draft.base);
  }

  #close(replaced) {
    login.drafts.delete(this.#path);
    this.#hooks.done(replaced);
  }

  #cancel() {
    if (this.#saving) return;
    if (!isDirty(this.#draft)) return this.#close();
    askToDiscard(() => this.#close());
  }

  // `over` is the node to replace; null creates it. `consent` has the parameters that override a refusal.
  async #write(over, consent) {
    const { base, form, text } = this.#draft, bytes = form.encode(text);
    if (altersSecret(form.text, text)) throw alteredSecret();
    if (!consent?.plaintext && hasOtherSecret(text, form.text + (over?.content.text ?? ''))) throw pastedSecret();
    // The server can only compare with a node that exists.
    if (!over && !consent?.plaintext && hasOtherSecret(form.text, text)) throw new Failure({ code: 'encrypted' });
    const json = base.content.isNull && text === '';
    const options = { method: 'PUT', verb: 'set', body: json ? '{"data":null}' : bytes,
      query: { json, create: !over, ...consent } };
    const { value, failure } =
      await attempt(over ? writeIfUnchanged(over, options) : write(urlOf('nodes', this.#path), options));
    await this.#hooks.reload();
    // A write whose reply was lost may have been applied.
    const isThere = this.#current && this.#inConflict && sameBytes(this.#current.content.bytes, bytes);
    if (failure && !isThere) throw !over && failure.code === 'no_node' ? lostParent(this.#path) : failure;
    offerUndo(`Saved ${this.#path}.`, this.#path, value?.zxid);
  }

  async #save(over, consent) {
    if (this.#saving) return;
    this.#saving = this.#input.readOnly = true;
    this.#render();
    const { text } = this.#draft, { failure } = await attempt(this.#write(over, consent));
    this.#saving = this.#input.readOnly = false;
    if (this.#draft.text !== text) return; // the user has left, come back and typed on
    if (!failure) return this.#close(over === this.#draft.base ? null : over);
    const explained = this.#inConflict && ['changed', 'node_exists', 'no_node'].includes(failure.code);
    this.#failure = explained ? null : failure;
    [this.#failedOver, this.#consent] = [over, consent];
    this.#render();
  }

  #conflictView() {
    const theirs = this.#current, options = { kind: 'danger' };
    if (!theirs) {
      return h('div.warning',
        h('span', 'The node was deleted while you were editing. A new one gets the ACL of its parent.',
          lossesOf(this.#draft.base)),
        button('Create it', () => this.#save(null), options));
    }
    const event = theirs.stat.czxid === this.#draft.base.stat.czxid
      ? `Someone else saved this as version ${theirs.stat.version}.` : 'The node was deleted and created again.';
    return [h('div.warning', h('span', event), button('Replace it with mine', () => this.#save(theirs), options)),
    dataView(theirs.content, theirs.content.text === null ? 'Hex' : 'Text')];
  }

  #render() {
    const { base, form, text } = this.#draft;
    const brokenJson = base.content.formats.includes('JSON') && form.label !== 'hex' && !isJson(text);
    patch(this.#head, h('h2', `Editing version ${base.stat.version}`), h('span.dim', form.label),
      h('span.grow', brokenJson && badge('not valid JSON', 'warn')),
      button('Cancel', () => this.#cancel(), { disabled: this.#saving }),
      button('Save', () => this.#save(base),
        { kind: 'primary', title: 'Shortcut: Ctrl+Enter', disabled: this.#saving || this.#inConflict }));
    const [label, consent] = OVERRIDES[this.#failure?.code] ?? [];
    const override = label
      && h('p.override', button(label, () => this.#save(this.#failedOver, { ...this.#consent, ...consent }),
        { kind: 'danger', disabled: this.#saving }));
    patch(this.#messages, this.#failure && problem(this.#failure), override, this.#current?.isOfLock
      && h('p.warning', 'This is part of a lock in use. Others may take your value for that of its holder.'));
    // The event of one's own write may arrive before its reply.
    if (!this.#saving) patch(this.#conflict, this.#inConflict && this.#conflictView());
  }
}
