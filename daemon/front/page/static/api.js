// Requests to the server that served the page. URLs are relative, so a proxy may put everything under a prefix.
import { login, randomId } from './login.js';
import { encodePath, fitsUrl, isWithin, namesOf } from './paths.js';

const TIMEOUT_MS = 40000; // the server gives up after 30 s
const PARALLEL = 3;
// As ZooKeeper does, a member that does not serve answers its commands with the status 200.
const COMMAND_ERRORS = { 200: 'unavailable', 403: 'not_monitor' };

/** The string, number and other tokens of valid JSON. */
export const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[-+.\w]+|\S/g;

/** An error of the API, with its status, code, message and remedy. */
export class Failure extends Error {
  constructor(fields) {
    super(fields.message);
    Object.assign(this, fields);
  }

  /** Whether it says nothing about the thing that was asked for. */
  get isOutage() {
    return this.code === 'unreachable' || this.status === 503;
  }
}

const unreachable = () => new Failure({ code: 'unreachable', message: 'the server does not answer' });

export const tooLarge = () => new Failure({ status: 413 });

// The health of the member shows whatever the login.
const usesLogin = url => /^(v1\/|commands\/(sessions|connections)$)/.test(url);

/** The header Authorization for a password. */
export const basic = (user, password) =>
  `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;

/** As JSON.parse, but integers that a number would round, such as zxids and session ids, become strings. */
function parse(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  const isLarge = token => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
  return JSON.parse(text.replace(JSON_TOKEN, token => isLarge(token) ? `"${token}"` : token));
}

/**
 * The Response, whatever its status. Query parameters that are undefined are left out. The history records a write as
 * a command with the given verb.
 */
export function send(url, { query = {}, verb, headers, ...options } = {}) {
  const pairs = Object.entries(query).filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${encodeURIComponent(String(value).toWellFormed())}`);
  return fetch(pairs.length ? `${url}?${pairs.join('&')}` : url, {
    ...options,
    headers: {
      'X-Requested-With': 'pando', // a 401 then opens no dialog of the browser's
      ...(login.authorization && usesLogin(url) && { Authorization: login.authorization }),
      ...(verb && { 'Pando-Command': verb }),
      ...headers,
    },
  });
}

/**
 * {body, etag, zxid} of a reply in JSON. Throws a Failure for an error, unless its status is `tolerate`. It never
 * settles if the login ends meanwhile, so that what the last user began shows nothing to the next.
 */
export async function request(url, { signal, timeoutMs = TIMEOUT_MS, tolerate, ...options } = {}) {
  const signals = [AbortSignal.timeout(timeoutMs), signal].filter(Boolean), sender = login;
  let response, body;
  try {
    response = await send(url, { ...options, signal: AbortSignal.any(signals) });
    body = response.status === 204 ? {} : parse(await response.text());
  } catch {
    throw unreachable(); // what is not JSON comes from a proxy
  } finally {
    if (sender !== login && usesLogin(url)) await new Promise(() => {});
  }
  const { status } = response;
  if (typeof body.error === 'string') {
    throw new Failure({ status, code: COMMAND_ERRORS[status] ?? 'command_failed', message: body.error });
  }
  if (!response.ok && status !== tolerate) throw body.error ? new Failure({ status, ...body.error }) : unreachable();
  return { body, etag: response.headers.get('ETag'), zxid: response.headers.get('Pando-Index') };
}

/**
 * As request, for every write. A browser resends a request whose connection closes, and so may the user, so the same
 * write keeps its key until it is confirmed. The body and zxid are empty where the server has not kept the first reply.
 */
export async function write(url, options) {
  const { unconfirmed } = login, name = JSON.stringify([url, { ...options, body: String(options.body) }]);
  const headers = { ...options.headers, 'Idempotency-Key': unconfirmed.get(name) ?? randomId() };
  const { value, failure } = await attempt(request(url, { ...options, headers }));
  if (!failure || failure.code === 'already_applied') {
    unconfirmed.delete(name);
    return value ?? { body: {} };
  }
  const isInDoubt = ['unreachable', 'outcome_unknown'].includes(failure.code);
  if (!isInDoubt && !(failure.isOutage && unconfirmed.has(name))) throw failure;
  unconfirmed.set(name, headers['Idempotency-Key']);
  throw new Failure({ code: 'outcome_unknown' });
}

export const get = async (url, query, signal) => (await request(url, { query, signal })).body;

/** Returns the path, unless no URL could lead to it. */
export function checkPath(path) {
  if (fitsUrl(path)) return path;
  throw new Failure({
    code: 'bad_path', message: 'no node can have this path', remedy: 'use names that are not empty, . or ..',
  });
}

/** The URL of a node under a route of /v1. */
export const urlOf = (route, path) => `v1/${route}${encodePath(checkPath(path))}`;

export const getNode = async (path, query, signal) => get(urlOf('nodes', path), query, signal);

/** The subtrees at and below a path that the login's roles allow, highest first. Most logins get just the path. */
export async function subtreesAt(path, signal) {
  const { subtrees = [] } = await get('v1/whoami', {}, signal), own = subtrees.filter(each => isWithin(each, path));
  return own.length > 0 ? own.sort((a, b) => namesOf(a).length - namesOf(b).length) : [path];
}

/** The nodes as of one zxid. One that is missing has an `error`. */
export async function getNodes(paths, signal, query) {
  const body = JSON.stringify({ ops: paths.map(path => ({ op: 'get', path })) });
  return (await request('v1/txn', { method: 'POST', body, signal, query })).body.results;
}

let limits;

/** How many operations a transaction may have, and also how many conditions. */
export const maxTxnItems = async () => (limits ??= await get('v1/limits')).maxTxnItems;

/** Writes a transaction, whose conditions may have large zxids as strings. Throws `changed` if one does not hold. */
export async function transact(txn, options) {
  if (Math.max(txn.ops.length, txn.if?.length ?? 0) > await maxTxnItems()) throw tooLarge();
  const body = JSON.stringify(txn).replace(/("[cmp]zxid":)"(\d+)"/g, '$1$2');
  const reply = await write('v1/txn', { method: 'POST', body, ...options });
  if (reply.body.branch === 'else') throw new Failure({ code: 'changed' });
  return reply;
}

/** Whether the subtree has keys of etcd or Consul, or lies among them. Undefined if the login may not know. */
export async function touchesKeyspace(path, signal) {
  const { keyspaces, keyspacesHidden } = await getNode(path, { use: true, depth: 0 }, signal);
  return keyspacesHidden ? undefined : keyspaces.some(root => isWithin(path, root) || isWithin(root, path));
}

/** As items.map for a function that makes requests, with few enough at a time to leave the page a connection. */
export async function mapRequests(items, work) {
  const results = [];
  let next = 0;
  const worker = async () => {
    for (let at; (at = next++) < items.length;) results[at] = await work(items[at]);
  };
  await Promise.all(Array.from({ length: PARALLEL }, worker));
  return results;
}

export const isEphemeral = stat => stat.ephemeralOwner !== '0x0';

export const ownerKind = stat => stat.leased ? 'leased' : 'ephemeral';

/** Sets or deletes a node only if it is still the one that was read as {path, etag, stat}. */
export const writeIfUnchanged = (node, options) =>
  write(urlOf('nodes', node.path), { ...options, headers: { 'If-Match': node.etag } });

/** The value of a promise as {value}, or its Failure as {failure}. Other errors are bugs, and pass. */
export const attempt = promise => promise.then(value => ({ value }), failure => {
  if (failure instanceof Failure) return { failure };
  throw failure;
});
