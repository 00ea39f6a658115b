// Reading a file in the form of `pando dump`. The server checks paths, ACLs and base64 when the nodes are created.
import { Failure } from './api.js';
import { commandLine, unmasked } from './format.js';
import { parentOf } from './paths.js';

const isString = value => typeof value === 'string';
const isObject = value => value instanceof Object && !Array.isArray(value);
const isStat = stat => isObject(stat) && isString(stat.ephemeralOwner ?? '')
  && ['version', 'cversion', 'aversion', 'numChildren'].every(key => Number.isInteger(stat[key] ?? 0));

const KEYS = new Map(Object.entries({
  path: isString, data: value => value === null || isString(value), data64: isString,
  acl: value => Array.isArray(value) && value.every(isString), container: value => typeof value === 'boolean',
  ttl: value => /^"?[1-9]\d*"?$/.test(JSON.stringify(value)), stat: isStat,
  keyspace: isString, revision: Number.isInteger, flags: isString,
}));

function parsed(line) {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}

// A misspelt "acl" must not make a node public, so unknown keys are refused.
function flawOf(node, paths) {
  if (!isObject(node)) return 'expected one whole JSON object on each line';
  const bad = Object.keys(node).find(key => !KEYS.get(key)?.(node[key]));
  if (bad !== undefined) return `"${unmasked(bad)}" ${KEYS.has(bad) ? 'has an invalid value' : 'is not a known key'}`;
  if (!node.path?.startsWith('/')) return 'there is no absolute "path"';
  if (paths.has(node.path)) return 'an earlier line has the same path';
  return paths.size > 0 && !paths.has(parentOf(node.path)) && 'no earlier line has this node’s parent';
}

export const invalidDump = message =>
  new Failure({ title: 'Not a valid dump', message, remedy: 'correct the file, and choose it again' });

const incompleteDump = (line, file) => new Failure({
  title: 'Not a complete dump', message: `line ${line}: the dump stopped early here, so nodes are missing`,
  remedy: 'dump again, or accept the part with this command', command: commandLine('load', '--partial', `./${file.name}`),
});

/**
 * The nodes of one subtree in a File, parents first, each with its `line`; at least one. Throws a Failure that names
 * the first bad line.
 */
export async function parseDump(file) {
  const fail = message => {
    throw invalidDump(message);
  };
  const text = await file.arrayBuffer().then(bytes => new TextDecoder('utf-8', { fatal: true }).decode(bytes))
    .catch(() => fail('the file cannot be read as UTF-8 text'));
  const nodes = new Map();
  for (const [i, line] of text.split(/\r\n?|\n/).entries()) {
    if (line.trim() === '') continue;
    const node = parsed(line), flaw = flawOf(node, nodes);
    if (node?.incomplete !== undefined) throw incompleteDump(i + 1, file);
    if (flaw) fail(`line ${i + 1}: ${flaw}`);
    nodes.set(node.path, { ...node, line: i + 1 });
  }
  return nodes.size > 0 ? [...nodes.values()] : fail('the file is empty');
}
