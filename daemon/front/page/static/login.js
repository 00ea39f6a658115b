// All that the page knows of its user and keeps outside a view. Nothing else may outlast a view, or it would be there
// for the next user of the screen. It is never in the browser's storage: a reload logs out.

// crypto.randomUUID needs HTTPS.
export const randomId = () => crypto.getRandomValues(new BigUint64Array(2)).join('-');

const nobody = () => ({
  id: randomId(), user: null, authorization: null,
  drafts: new Map(), // by path
  opened: new Set(['/']), // the paths that are open in the tree
  treeHash: '#/tree', // where that tab leads back to
  unconfirmed: new Map(), // the Idempotency-Key of each write that may have been applied
});

export let login = nobody();

const endedIds = new Set();

export const hasEnded = id => endedIds.has(id);

export function endLogin() {
  endedIds.add(login.id);
  login = nobody();
}
