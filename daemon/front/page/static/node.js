// The pane of the selected node: data, lock, children, Stat and ACL, kept current by the node's event stream.
import { aclCard, readAcl } from './acl.js';
import { attempt, getNode, isEphemeral, ownerKind, request, subtreesAt, urlOf } from './api.js';
import { childrenTable } from './children.js';
import { askToCopy, askToImport, askToMove } from './copy.js';
import { askToCreate } from './create.js';
import { contentOf, dataView } from './data.js';
import { askToDelete } from './delete.js';
import {
  badge, button, card, download, facts, h, patch, pathLink, problem, refusal, sessionLink, whileBusy,
} from './dom.js';
import { Editor, beginDraft, hasDraft } from './editor.js';
import { askToExport } from './export.js';
import { count, dateTime, duration, hex, size, unmasked } from './format.js';
import { follow, repeat } from './live.js';
import { lineTable, readLine } from './locks.js';
import { historyHref, lineage, nameOf, treeHref } from './paths.js';

const PERIOD_MS = 10000; // a change of the ACL causes no event
const LOCK_MAX_CHILDREN = 10000; // a larger directory is not listed just to see whether it is a lock
const MISSING = {
  code: 'no_node', message: 'it appears here as soon as it is created',
  remedy: 'its history tells whether it was deleted',
};

function breadcrumbs(path) {
  const link = each => h('a', { href: treeHref(each) }, each === '/' ? '/' : unmasked(nameOf(each)));
  return h('h1.name', lineage(path).map((each, i) => [i > 1 && h('span.dim', '/'), link(each)]));
}

/** `lease` is missing if the login may not read it. */
function leaseFact(lease, grant) {
  if (!lease) return ['Lease', ['granted at zxid ', grant]];
  return [lease.kind === 'session' ? 'Consul session' : 'Lease',
    [h('span.mono', lease.id), lease.ttlMs && ` granted with a TTL of ${count(lease.ttlMs / 1000)} s`]];
}

function statCard({ stat, lease }) {
  const zxid = value => h('span.mono', { title: String(value) }, hex(value));
  const when = (ms, value) => [ms > 0 && `${dateTime(ms)} `, h('span.dim', 'zxid ', zxid(value))];
  return card(h('h2', 'Stat'), facts([
    ['Version', [stat.version, h('span.dim', ` cversion ${stat.cversion}, aversion ${stat.aversion}`)]],
    ['Modified', when(stat.mtime, stat.mzxid)],
    ['Created', when(stat.ctime, stat.czxid)],
    ['Children', [count(stat.numChildren), h('span.dim', ' last change at zxid ', zxid(stat.pzxid))]],
    stat.leased ? leaseFact(lease, zxid(BigInt.asUintN(56, BigInt(stat.ephemeralOwner))))
      : isEphemeral(stat) && ['Session', sessionLink(stat.ephemeralOwner)],
  ]));
}

export class NodePane {
  #path; #signal; #hooks; #editor; #format; #shownData;
  #node; #failure; #acl; #line; #replaced; #children;
  #subtrees; // those of a team below a node that it may not read
  #live = false;
  #loading = Promise.resolve();
  #head = h('div.heading');
  #problem = h('div');
  #data = h('div');
  #notes = h('div.stack');
  #details = h('div.columns');

  /** hooks.seen(stat) gets each Stat that is read, or null; hooks.leave() takes the focus from a closed editor. */
  constructor(path, signal, hooks) {
    this.#path = path;
    this.#signal = signal;
    this.#hooks = hooks;
    this.#children = childrenTable(path, signal);
    this.element = h('div.stack', this.#head, this.#problem, this.#data, this.#notes, this.#children.element,
      this.#details);
    if (hasDraft(path)) this.#openEditor();
    this.#render();
    const refresh = repeat(signal, PERIOD_MS, () => this.#load());
    follow(path, signal, type => {
      const wasLive = this.#live;
      this.#live = type !== 'lost';
      if (this.#live || wasLive) refresh();
      if (wasLive && !this.#live) this.#render();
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
    const mayBeLock = children > 0 ? children <= LOCK_MAX_CHILDREN : Boolean(node?.stat.leased);
    const line = mayBeLock && await attempt(readLine(this.#path, this.#signal));
    const ask = query => attempt(getNode(this.#path, query, this.#signal));
    if (node && isEphemeral(node.stat)) node.isOfLock = Boolean((await ask({ use: true })).value?.owned[0]?.lock);
    if (node?.stat.leased) {
      const isKnown = node.stat.ephemeralOwner === this.#node?.stat.ephemeralOwner;
      node.lease = isKnown ? this.#node.lease : (await ask({ lease: true })).value;
    }
    const mayBeShort = ['no_node', 'bad_path'].includes(failure?.code) && !this.#node
      && this.#failure?.code !== failure.code;
    const other = mayBeShort ? await ask({ short: true, children: true, limit: 1 }) : {};
    const meant = (other.failure?.code === 'no_node' ? other.failure : other.value)?.path ?? this.#path;
    const own = failure?.code === 'forbidden' && (await attempt(subtreesAt(this.#path, this.#signal))).value;
    this.#subtrees = own && !own.includes(this.#path) && own;
    if (this.#signal.aborted) return;
    if (meant !== this.#path) return location.replace(treeHref(meant));
    this.#failure = other.failure?.status === 400 ? other.failure : failure;
    // Through an outage, what was read last stays on the screen.
    if (!failure?.isOutage) [this.#node, this.#acl, this.#line] = [node, acl, line.value];
    this.#children.update(this.#node?.stat.numChildren ?? 0);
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

  // The editor opens before anything is asked, or the next keys would be taken for shortcuts. A directory of keys never
  // has data, so only an empty node can be one.
  async #edit() {
    beginDraft(this.#node);
    this.#openEditor();
    const editor = this.#editor;
    editor.focus();
    this.#render();
    if (this.#node.stat.dataLength > 0) return;
    const { value } = await attempt(getNode(this.#path, { use: true, depth: 0 }, this.#signal));
    if (value?.unsettable && editor === this.#editor) editor.refuse(refusal(value.unsettable));
  }

  #heading() {
    const node = this.#node, stat = node?.stat, disabled = !node;
    const isLive = stat && isEphemeral(stat), isFixed = disabled || isLive || this.#path === '/';
    return [breadcrumbs(this.#path),
      h('span.grow', stat && [isLive && badge(ownerKind(stat), 'info'),
        stat.container && badge('container'), stat.ttlMs && badge(`TTL ${duration(stat.ttlMs)}`)]),
      h('span.live', this.#live && h('span.dot.good', { title: 'Changes appear as they happen' }, 'live')),
      h('span.actions',
        button('History', () => { location.hash = historyHref(this.#path); }, { key: 'y' }),
        button('Edit', () => this.#edit(), { key: 'e', disabled: disabled || Boolean(this.#editor) }),
        button('New child', whileBusy(() => askToCreate(this.#path)), { key: 'n', disabled: isLive }),
        button('Copy', () => askToCopy(this.#path), { key: 'c', disabled: isFixed }),
        button('Move', () => askToMove(this.#path), { key: 'm', disabled: isFixed }),
        button('Export', () => askToExport(this.#path), { key: 'x', disabled: disabled || isLive }),
        button('Import', () => askToImport(this.#path), { key: 'i', disabled: disabled || isLive }),
        button('Delete', whileBusy(() => askToDelete(node)),
          { key: 'Delete', disabled: disabled || this.#path === '/' }))];
  }

  #renderData() {
    const isBareDirectory = this.#node?.stat.dataLength === 0 && this.#node.stat.numChildren > 0;
    const node = isBareDirectory ? undefined : this.#node, formats = node?.content.formats ?? [];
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
    patch(this.#problem, this.#subtrees
      ? card(h('h2', 'Your subtrees'), h('ul', this.#subtrees.map(path => h('li', pathLink(path)))))
      : this.#failure && problem(this.#failure.code === 'no_node' ? MISSING : this.#failure));
    this.#renderData();
    patch(this.#notes, this.#replaced && this.#replacedCard(),
      this.#line?.holders.length > 0 && card(h('h2', 'Lock'), lineTable(this.#line)));
    patch(this.#details, this.#node && [statCard(this.#node), aclCard(this.#path, this.#acl, () => this.#load())]);
  }
}
