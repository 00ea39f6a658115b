// Searches of the subtrees that a login may read, for what the server keeps no list of. Each has a bounded cost.
import { attempt, getNode, subtreesAt } from './api.js';
import { childOf, lineage } from './paths.js';

const SUBTREES_MAX = 50;
const PAGE_NODES = 5000;
const PAGES_MAX = 4;
const REST_FACTOR = 20;
const REST_MS_MAX = 10000;
const LAST_NAME = '\uffef'; // the highest character that a name can have

/** A function that calls `scan` with its argument, unless it has done so within the period. */
export function cached(periodMs, scan) {
  let last;
  return async root => {
    if (last?.root !== root || performance.now() > last.at + periodMs) {
      last = { root, found: await scan(root), at: performance.now() };
    }
    return last.found;
  };
}

/** The same, with a period that grows with the time that the last scan took. */
export function thrifty(scan) {
  let last;
  return async root => {
    const began = performance.now();
    if (last?.root !== root || began > last.until) {
      const found = await scan(root), now = performance.now();
      last = { root, found, until: now + Math.min(REST_FACTOR * (now - began), REST_MS_MAX) };
    }
    return last.found;
  };
}

/** {owned, partial, hidden}: the nodes of sessions and leases, as ?use lists them. */
export async function scanOwned(root, signal) {
  const tops = await subtreesAt(root, signal);
  const found = { owned: [], partial: tops.length > SUBTREES_MAX, hidden: false };
  for (const top of tops.slice(0, SUBTREES_MAX)) {
    const { owned, more, hidden } = await getNode(top, { use: true }, signal);
    found.owned.push(...owned);
    found.partial ||= more;
    found.hidden ||= hidden;
  }
  return found;
}

/**
 * {paths, unfinished} of the nodes whose names contain a text, and which `isWanted` accepts. It skips the rest of a
 * large subtree, so as to reach the others, and lists it as unfinished.
 */
export async function scanNames(root, contains, isWanted, signal) {
  const tops = await subtreesAt(root, signal), found = { paths: [], unfinished: tops.slice(SUBTREES_MAX) };
  for (const top of tops.slice(0, SUBTREES_MAX)) {
    let after = top;
    for (let i = 0; after && i < PAGES_MAX; i++) {
      const query = { tree: true, data: false, contains, limit: PAGE_NODES, after };
      const { value: page, failure } = await attempt(getNode(top, query, signal));
      if (failure?.isOutage) throw failure;
      found.paths.push(...page?.nodes.filter(isWanted).map(node => node.path) ?? []);
      after = page?.next;
      const directory = after && lineage(after)[lineage(top).length];
      if (directory === after) continue;
      found.unfinished.push(directory);
      after = childOf(directory, LAST_NAME);
    }
    if (after) found.unfinished.push(top);
  }
  return found;
}
