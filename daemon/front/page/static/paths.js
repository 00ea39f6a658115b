// Paths of nodes, and their form in URLs.

export const namesOf = path => path === '/' ? [] : path.slice(1).split('/');
export const nameOf = path => path.slice(path.lastIndexOf('/') + 1);
export const parentOf = path => path.slice(0, path.lastIndexOf('/')) || '/';
export const childOf = (path, name) => `${path === '/' ? '' : path}/${name}`;
export const isWithin = (path, top) => top === '/' || path === top || path.startsWith(`${top}/`);

/** The root, the nodes on the way, and the path itself. */
export function lineage(path) {
  const paths = ['/'];
  for (const name of namesOf(path)) paths.push(childOf(paths.at(-1), name));
  return paths;
}

/** Whether a URL can carry the path. A browser resolves "." and "..", and the request would reach another node. */
export const fitsUrl = path => path.isWellFormed() && namesOf(path).every(name => !/^\.{0,2}$/.test(name));

export const encodePath = path => namesOf(path).map(name => `/${encodeURIComponent(name)}`).join('');
export const treeHref = path => `#/tree${encodePath(path.toWellFormed())}`;
export const historyHref = path => `#/history${encodePath(path.toWellFormed())}`;

/** An address of the tree with a search, which is {text, scope} or undefined. */
export const withSearch = (address, search) =>
  search ? `${address}?${new URLSearchParams({ search: search.text, in: search.scope })}` : address;

/** {address, search}: the reverse of withSearch. */
export function splitSearch(hash) {
  const [address, query] = hash.split(/\?(?=search=)/), fields = new URLSearchParams(query);
  return { address, search: query && { text: fields.get('search'), scope: fields.get('in') ?? '/' } };
}
