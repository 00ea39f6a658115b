// The pane of the selected node: data, lock, Stat and ACL, kept current by the node's event stream.
import { aclCard, readAcl } from './acl.js';
import { attempt, getNode, isEphemeral, isLeased, request, urlOf, writeIfUnchanged } from './api.js';
import { contentOf, dataView } from './data.js';
import { badge, button, card, dialog, download, facts, field, h, note, patch, problem, sessionLink } from './dom.js';
import { Editor, beginDraft, hasDraft } from './editor.js';
import { askToExport } from './export.js';
import { count, dateTime, duration, hex, plural, size, unmasked } from './format.js';
import { follow, repeat } from './live.js';
import { lineTable, readLine } from './locks.js';
import { childOf, historyHref, lineage, nameOf, parentOf, treeHref } from './paths.js';

const PERIOD_MS = 10000; // a change of the ACL causes no event
const LOCK_MAX_CHILDREN = 10000; // a larger directory is not listed just to see whether it is a lock

function breadcrumbs(path) {
  const link = each => h('a', { href: treeHref(each) }, each === '/' ? '/' : unmasked(nameOf(each)));
  return h('h1.name', lineage(path).map((each, i) => [i > 1 && h('span.dim', '/'), link(each)]));
}

function statCard({ path, stat }) {
  const zxid = value => h('span.mono', { title: String(value) }, hex(value));
  const when = (ms, value) => [ms > 0 && `${dateTime(ms)} `, h('span.dim', 'zxid ', zxid(value))];
  return card(h('h2', 'Stat'), facts([
    ['Version', [stat.version, h('span.dim', ` cversion ${stat.cversion}, aversion ${stat.aversion}`)]],
    ['Modified', when(stat.mtime, stat.mzxid)],
    ['Created', when(stat.ctime, stat.czxid)],
    ['Children', [count(stat.numChildren), h('span.dim', ' last change at zxid ', zxid(stat.pzxid))]],
    isLeased(path, stat.ephemeralOwner)
      ? ['Lease', ['granted at zxid ', zxid(BigInt.asUintN(56, BigInt(stat.ephemeralOwner)))]]
      : isEphemeral(stat) && ['Session', sessionLink(stat.ephemeralOwner)],
  ]));
}

function askToCreate(parent) {
  const name = h('input.mono', { name: 'name', required: true, autocomplete: 'off', spellcheck: 'false' });
  const data = h('textarea.data', { name: 'data', spellcheck: 'false' });
  const sequential = h('input', { type: 'checkbox', name: 'sequential' });
  const submit = async () => {
    // In a keyspace, only a key has data.
    const query = { create: true, parents: true, sequential: sequential.checked, short: data.value !== '' };
    const url = urlOf('nodes', childOf(parent, name.value));
    const { body } = await request(url, { method: 'PUT', verb: 'create', query, body: data.value });
    location.hash = treeHref(body.path);
  };
  dialog(`New node under ${unmasked(parent)}`, [field('Name', name), field('Data', data),
    h('label', sequential, ' Append a sequence number'),
    note('Its ACL is open to all, except in a keyspace, where it is that of its parent.')],
  { action: 'Create', submit });
}

async function warningOf(path) {
  const { value: use } = await attempt(getNode(path, { use: true }));
  const lock = use?.owned.find(each => each.lock);
  if (lock) return `${unmasked(lock.path)} is part of a lock in use. Deleting it can give the lock two holders.`;
  const live = use?.owned.find(each => each.owner === 'session');
  if (live) return `Live sessions own nodes here, such as ${unmasked(live.path)}. No undo takes back how they react.`;
  return (!use || use.more || use.hidden) && 'Not all nodes here were checked for locks and live sessions.';
}

async function askToDelete(node) {
  const recursive = node.stat.numChildren > 0;
  const descendants = recursive ? (await attempt(getNode(node.path, { count: true }))).value?.descendants : 0;
  const warning = await warningOf(node.path);
  const submit = async () => {
    await writeIfUnchanged(node, { method: 'DELETE', verb: 'delete', query: { recursive } });
    location.hash = treeHref(parentOf(node.path));
  };
  dialog(`Delete ${unmasked(node.path)}?`, [
    warning && h('p.warning', warning),
    recursive && [h('p', `This also deletes ${descendants ? plural(descendants, 'node') : 'all nodes'} below it.`),
      h('label', h('input', { type: 'checkbox', required: true }), ' Delete the whole subtree')],
    note('Only the history can bring it back, for as long as that is kept.')],
  { action: 'Delete', kind: 'danger', submit });
}

export class NodePane {
  #path; #signal; #hooks; #editor; #format; #shownData;
  #node; #failure; #acl; #line; #replaced;
  #live = false;
  #loading = Promise.resolve();
  #head = h('div.heading');
  #problem = h('div');
  #data = h('div');
  #details = h('div.stack');

  /** hooks.seen(stat) gets each Stat that is read, or null; hooks.leave() takes the focus from a closed editor. */
  constructor(path, signal, hooks) {
    this.#path = path;
    this.#signal = signal;
    this.#hooks = hooks;
    this.element = h('div.stack', this.#head, this.#problem, this.#data, this.#details);
    if (hasDraft(path)) this.#openEditor();
    this.#render();
    const refresh = repeat(signal, PERIOD_MS, () => this.#load());
    follow(path, signal, type => {
      const wasLive = this.#live;
      this.#live = type !== 'lost';
      if (this.#live || wasLive) refresh();
    });
  }

  async #read() {
    const { body, etag } = await request(urlOf('nodes', this.#path), { signal: this.#signal });
    const content = etag === this.#node?.etag ? this.#node.content : contentOf(body);
    return { path: this.#path, etag, stat: body.stat, content };
  }

  // One at a time, so that an older reply never replaces a newer one.
  #load() {
    return this.#loading = this.#loading.then(() => this.#loadNow()).catch(reportError);
  }

  async #loadNow() {
    const [{ value: node, failure }, acl] =
      await Promise.all([attempt(this.#read()), attempt(readAcl(this.#path, this.#signal))]);
    const children = node?.stat.numChildren ?? 0;
    const mayBeLock = children > 0 ? children <= LOCK_MAX_CHILDREN : isLeased(this.#path, node?.stat.ephemeralOwner);
    const line = mayBeLock && await attempt(readLine(this.#path, this.#signal));
    const ask = query => attempt(getNode(this.#path, query, this.#signal));
    if (node && isEphemeral(node.stat)) node.isOfLock = Boolean((await ask({ use: true })).value?.owned[0]?.lock);
    const isMistyped = failure?.code === 'no_node' && !this.#node && this.#failure?.code !== 'no_node';
    const other = isMistyped ? await ask({ short: true, children: true, limit: 1 }) : {};
    if (this.#signal.aborted) return;
    if (other.value && other.value.path !== this.#path) return location.replace(treeHref(other.value.path));
    this.#failure = other.failure?.status === 400 ? other.failure : failure;
    // Through an outage, what was read last stays on the screen.
    if (!failure?.isOutage) [this.#node, this.#acl, this.#line] = [node, acl, line.value];
    if (node || failure.code === 'no_node') {
      this.#editor?.update(node ?? null);
      this.#hooks.seen(node?.stat ?? null);
    }
    this.#render();
  }

  #openEditor() {
    const done = replaced => {
      this.#replaced = replaced;
      this.#editor = this.#shownData = null;
      this.#data.replaceChildren();
      this.#render();
      if (!this.#signal.aborted) this.#hooks.leave();
    };
    this.#editor = new Editor(this.#path, { reload: () => this.#load(), done });
    this.#data.replaceChildren(this.#editor.element);
  }

  #edit() {
    beginDraft(this.#node);
    this.#openEditor();
    this.#editor.focus();
    this.#render();
  }

  #heading() {
    const node = this.#node, stat = node?.stat, disabled = !node;
    const owned = stat && isLeased(this.#path, stat.ephemeralOwner) ? 'leased' : 'ephemeral';
    return [breadcrumbs(this.#path),
      h('span.grow', stat && [isEphemeral(stat) && badge(owned, 'info'), stat.container && badge('container'),
        stat.ttlMs && badge(`TTL ${duration(stat.ttlMs)}`)]),
      h('span.live', this.#live && h('span.dot.good', { title: 'Changes appear as they happen' }, 'live')),
      button('History', () => { location.hash = historyHref(this.#path); }, { key: 'y' }),
      button('Edit', () => this.#edit(), { key: 'e', disabled: disabled || Boolean(this.#editor) }),
      button('New child', () => askToCreate(this.#path), { key: 'n', disabled: stat && isEphemeral(stat) }),
      button('Export', () => askToExport(this.#path), { key: 'x', disabled: disabled || isEphemeral(stat) }),
      button('Delete', () => askToDelete(node), { key: 'Delete', disabled: disabled || this.#path === '/' })];
  }

  #renderData() {
    const node = this.#node, formats = node?.content.formats ?? [];
    const format = formats.includes(this.#format) ? this.#format : formats[0];
    const shown = `${node?.etag} ${format}`;
    if (this.#editor || shown === this.#shownData) return;
    this.#shownData = shown;
    const choice = each => button(each, () => {
      this.#format = each;
      this.#renderData();
    }, { 'aria-pressed': String(each === format) });
    patch(this.#data, node && card([h('h2', 'Data'), h('span.dim.grow', size(node.stat.dataLength)),
      node.stat.dataLength > 0 && [h('span.choices', formats.map(choice)),
        button('Download', () => download(nameOf(node.path) || 'root', [node.content.bytes]), { kind: 'quiet' })]],
    dataView(node.content, format)));
  }

  #replacedCard() {
    const dismiss = () => {
      this.#replaced = null;
      this.#render();
    };
    return card([h('h2.grow', `Version ${this.#replaced.stat.version}, which you replaced`),
      button('Dismiss', dismiss, { kind: 'quiet' })], dataView(this.#replaced.content));
  }

  #render() {
    patch(this.#head, this.#heading());
    patch(this.#problem, this.#failure && problem(this.#failure));
    this.#renderData();
    patch(this.#details, this.#replaced && this.#replacedCard(),
      this.#line?.holders.length > 0 && card(h('h2', 'Lock'), lineTable(this.#line)),
      this.#node && h('div.columns', statCard(this.#node), aclCard(this.#path, this.#acl, () => this.#load())));
  }
}
