// Asking a lock's holder to release it, as pando revoke does. The request replaces the holder's id, which is often a
// leader's address, so the id is put back if the holder stays. The server says when the node must not be written.
import { Failure, attempt, get, getNode, request, urlOf, writeIfUnchanged } from './api.js';
import { dialog, h, note, notice, problem } from './dom.js';
import { unmasked } from './format.js';

export const REVOKE_TEXT = '__REVOKE__';
const WAIT = '5s';

const OBSTACLES = {
  keyspace: ['this is an etcd or Consul lock', 'end its lease with etcdctl lease revoke, or destroy its session'],
  recipe: ['it belongs to a recipe that pando does not know', 'stop its program instead'],
  latch: ['the leader or the next in line is named like Curator’s LeaderLatch, which the request would break',
    'stop the leader’s program instead'],
};

function refusalOf(holder) {
  const [message, remedy] = holder ? OBSTACLES[holder.irrevocable] : ['it does not hold the lock any more'];
  return new Failure({ title: 'Cannot be revoked', message, remedy });
}

// The line is read again before each write, since a latch can arrive at any time.
async function write(lock, node, { data, data64 }) {
  const { holders } = await get(urlOf('locks', lock), { limit: 1, consistency: 'linearizable' });
  const holder = holders.find(each => each.node === node.path && each.fence === node.stat.czxid);
  if (!holder || holder.irrevocable) throw refusalOf(holder);
  await writeIfUnchanged(node, { method: 'PUT', query: { json: true }, body: JSON.stringify({ data, data64 }) });
}

/** Undefined once that holder's node is gone. */
async function read({ node, fence }) {
  const { value, failure } = await attempt(request(urlOf('nodes', node), { query: { consistency: 'linearizable' } }));
  if (failure && failure.code !== 'no_node') throw failure;
  return value?.body.stat.czxid === fence ? { ...value.body, etag: value.etag } : undefined;
}

/** Returns whether the holder has gone. If somebody else has asked already, only they can put the id back. */
async function revoke(lock, holder) {
  const before = await read(holder), asks = before && before.data !== REVOKE_TEXT;
  const { failure } = asks ? await attempt(write(lock, before, { data: REVOKE_TEXT })) : {};
  const asked = await read(holder); // a write without a reply may have been applied
  if (!asked) return true;
  if (failure && asked.data !== REVOKE_TEXT) throw failure;
  await attempt(getNode(holder.node, { stat: true, index: asked.stat.mzxid, wait: WAIT }));
  const after = await read(holder);
  if (asks && after?.data === REVOKE_TEXT) await attempt(write(lock, after, before));
  return !await read(holder);
}

export function askToRevoke(lock, holder) {
  const name = (holder.id !== REVOKE_TEXT && unmasked(holder.id.slice(0, 200))) || holder.session;
  const title = `Revoke ${unmasked(lock)}?`;
  if (holder.irrevocable) return dialog(title, problem(refusalOf(holder)));
  const submit = async () => {
    const stay = event => event.preventDefault(); // only this tab knows the id
    window.addEventListener('beforeunload', stay);
    const isGone = await revoke(lock, holder).finally(() => window.removeEventListener('beforeunload', stay));
    notice(isGone ? `${name} no longer holds ${unmasked(lock)}.`
      : `${name} still holds ${unmasked(lock)}. Its program is still stopping, or ignores the request.`);
  };
  dialog(title, [h('p', 'This asks ', h('span.name', name), ' to release it, and waits for up to five seconds.'),
    note('pando lock, elect and semaphore stop their command. Curator’s and kazoo’s elections ignore the request.')],
  { action: 'Revoke', kind: 'danger', submit });
}
