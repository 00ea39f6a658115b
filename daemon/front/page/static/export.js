// Saving a subtree as a file in the form of `pando dump`, which `pando load` reads. It is complete, or there is none.
import { isMasked, readAcl } from './acl.js';
import { Failure, attempt, getNode, isEphemeral, mapRequests, request, touchesKeyspace, urlOf } from './api.js';
import { dialog, download, h, note, patch } from './dom.js';
import { count, plural, size, unmasked } from './format.js';
import { nameOf, parentOf } from './paths.js';

const NODES_MAX = 100000; // each takes a request for its ACL
const BYTES_MAX = 256 << 20;
const PAGE_NODES = 500;
export const OPEN_ACL = 'world:anyone:cdrwa';
const QUOTA_USAGE = /^\/zookeeper\/quota\/.*\/zookeeper_stats$/s; // the server that loads it counts anew

const incomplete = (path, reason, remedy) => new Failure({ message: `nothing was saved: ${reason} ${path}`, remedy });

function lineOf({ path, data, data64, stat: { container, ttlMs, ...stat } }, acl) {
  const line = JSON.stringify({
    path, data: QUOTA_USAGE.test(path) ? 'count=0,bytes=0' : data ?? undefined, data64,
    acl: acl.join() === OPEN_ACL ? undefined : acl, container, ttl: ttlMs,
  });
  // api.js has made strings of the large zxids.
  return `${line.slice(0, -1)},"stat":${JSON.stringify(stat).replace(/"(\d+)"/g, '$1')}}\n`;
}

/** Undefined if the node has been deleted meanwhile. */
async function aclOf({ path, error }, signal) {
  const { value, failure } = error ? {} : await attempt(readAcl(path, signal));
  if (error || failure?.code === 'forbidden') {
    throw incomplete(unmasked(path), 'you may not read', 'log in as someone who may, or choose other subtrees');
  }
  if (failure && failure.code !== 'no_node') throw failure;
  if (value && isMasked(value.acl)) {
    throw incomplete(unmasked(path), 'you may not see the whole ACL of', 'log in as someone with admin on it');
  }
  return value?.acl;
}

/** The ACLs of the nodes of a ?tree page. Throws if one of them cannot be copied faithfully. */
export const aclsOf = (nodes, signal) => mapRequests(nodes, node => aclOf(node, signal));

/** A deletion shows in the parent's pzxid or as a missing child, but so does every ephemeral node that goes. */
function checkUnchanged(nodes, zxid) {
  const children = Map.groupBy(nodes.filter(({ path }) => path !== '/'), ({ path }) => parentOf(path));
  const hasLostChild = (stat, own = []) => !own.some(child => isEphemeral(child.stat))
    && (BigInt(stat.pzxid) > zxid || own.length !== stat.numChildren);
  const changed = nodes.find(({ path, stat }) => !isEphemeral(stat) && !/^\/zookeeper(\/|$)/.test(path)
    && (BigInt(stat.mzxid) > zxid || hasLostChild(stat, children.get(path))));
  if (changed) throw incomplete(unmasked(changed.path), 'somebody has meanwhile written', 'use pando dump');
}

async function readLines(root, signal, onProgress) {
  const lines = [], saved = new Set(), seen = [];
  const { zxid } = await request(urlOf('nodes', root), { query: { tree: true, limit: 1 }, signal });
  const hasKeys = await touchesKeyspace(root, signal);
  const keys = () => incomplete(unmasked(root), 'there are etcd or Consul keys in', 'use pando dump');
  if (hasKeys) throw keys();
  let after, bytes = 0;
  do {
    const page = await getNode(root, { tree: true, limit: PAGE_NODES, after }, signal);
    const nodes = page.nodes.filter(({ own, stat }) => !own && !(stat && isEphemeral(stat)));
    if (hasKeys === undefined && page.nodes.some(({ stat }) => stat?.leased)) throw keys();
    const acls = await aclsOf(nodes, signal);
    seen.push(...page.nodes.filter(({ stat }) => stat).map(({ path, stat }) => ({ path, stat })));
    if (acls.includes(undefined)) throw incomplete(unmasked(root), 'somebody has meanwhile written', 'use pando dump');
    for (const [i, node] of nodes.entries()) {
      if (node.path !== root && !saved.has(parentOf(node.path))) continue;
      saved.add(node.path);
      lines.push(lineOf(node, acls[i]));
      bytes += lines.at(-1).length;
    }
    if (lines.length > NODES_MAX || bytes > BYTES_MAX) {
      throw incomplete(unmasked(root), `there are over ${count(NODES_MAX)} nodes or ${size(BYTES_MAX)} in`,
        'use pando dump');
    }
    onProgress(lines.length);
    after = page.next;
  } while (after !== undefined);
  checkUnchanged(seen, BigInt(zxid));
  return lines;
}

export function askToExport(path) {
  const progress = h('p', { role: 'status' }), name = `${nameOf(path) || 'root'}.jsonl`;
  const submit = async closed => {
    const ended = new AbortController(), signal = AbortSignal.any([closed, ended.signal]);
    const lines = await readLines(path, signal, done => patch(progress, `${plural(done, 'node')} read…`))
      .finally(() => {
        ended.abort();
        patch(progress);
      });
    download(name, lines);
  };
  dialog(`Export ${unmasked(path)}`, [
    h('p', 'Saves this node and all below it, with data and ACLs, as a file for ', h('span.mono', 'pando load'), '.'),
    note('Ephemeral nodes are left out. If somebody writes here meanwhile, nothing is saved.'), progress],
  { action: 'Export', submit });
}
