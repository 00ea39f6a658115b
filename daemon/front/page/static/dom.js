// Building the page. Strings only ever become text nodes and attribute values, never markup.
import { Failure, attempt } from './api.js';
import { unmasked } from './format.js';
import { login } from './login.js';
import { treeHref } from './paths.js';

const SVG_TAGS = new Set(['svg', 'path', 'line']);
const NARROW_COLUMNS = 3; // a table with more becomes a list on a phone

/** Nodes for nested arrays of nodes, strings and numbers. Null, undefined and false are left out. */
const nodesOf = children => children.flat(Infinity).filter(child => (child ?? false) !== false)
  .map(child => child instanceof Node ? child : document.createTextNode(child));

/** An element: h('a.class.other', {href, onclick}, ...children). The attributes may be left out. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = SVG_TAGS.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag)
    : document.createElement(tag);
  if (classes.length) element.classList.add(...classes);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith('on')) element[name] = value;
    else if ((value ?? false) !== false) element.setAttribute(name, value === true ? '' : value);
  }
  for (const child of nodesOf(children)) element.append(child);
  return element;
}

function morph(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  old.onclick = fresh.onclick;
  patch(old, [...fresh.childNodes]);
}

/**
 * Gives an element these children by changing only what differs, so that focus, selection and scrolling survive a
 * refresh. The children may have no handler but onclick, and no state of their own.
 */
export function patch(parent, ...children) {
  const old = [...parent.childNodes], fresh = nodesOf(children);
  fresh.forEach((node, i) => i < old.length ? morph(old[i], node) : parent.append(node));
  for (const node of old.slice(fresh.length)) node.remove();
}

/** A button that main.js also presses for `key`. */
export const button = (label, onclick, { key, kind, ...attributes } = {}) => h(kind ? `button.${kind}` : 'button',
  { type: 'button', onclick, 'data-key': key, title: key && `Shortcut: ${key}`, ...attributes }, label);

export const badge = (text, tone = 'plain') => h(`span.badge.${tone}`, text);
export const note = (...children) => h('p.note', children);
export const pathLink = path => h('a.name', { href: treeHref(path) }, unmasked(path));
export const sessionLink = id => h('a.mono', { href: `#/sessions/${id}` }, id);
export const card = (title, ...body) => h('section.card', h('header', title), body);

/** A table; a heading that ends with ">" stands over numbers. */
export function table(headings, rows) {
  const labels = headings.map(heading => heading.replace(/>$/, ''));
  const cell = (tag, i, content) =>
    h(headings[i].endsWith('>') ? `${tag}.number` : tag, { 'data-label': labels[i] }, content);
  return h('div.scroll', h(headings.length > NARROW_COLUMNS ? 'table.wide' : 'table',
    h('thead', h('tr', labels.map((label, i) => cell('th', i, label)))),
    h('tbody', rows.map(row => h('tr', row.map((content, i) => cell('td', i, content)))))));
}

/** A list of [term, description]; entries that are false are left out. */
export const facts = pairs => h('dl', pairs.filter(Boolean).map(([term, value]) => [h('dt', term), h('dd', value)]));

export const sentence = text => text ? `${text[0].toUpperCase()}${text.slice(1).replace(/\.?$/, '.')}` : '';

// In place of those remedies of the API that are for people with curl.
const EXPLANATIONS = {
  forbidden: ['No permission', 'An ACL or your roles do not allow this. A mistyped password has the same effect.'],
  login_required: ['Login required', 'This server serves only callers who have logged in.'],
  not_monitor: ['No permission'],
  no_node: ['No such node'],
  node_exists: ['The node exists already', 'Choose another name.'],
  changed: ['The node has changed', 'Nothing was written. Look at it again first.'],
  encrypted: ['This would store a secret as plain text',
    'Nothing was written. To keep it encrypted, use pando set --encrypt, or for a layer pando config set --encrypt.'],
  secret_moved: ['This would give a secret another name',
    'Nothing was written. A secret decrypts only under the name that it was encrypted for. For a new name, use '
    + 'pando config set --encrypt.'],
  history_off: ['No history', 'This member keeps none.'],
  history_pruned: ['Too old', 'This member’s history does not reach back so far.'],
  history_gap: ['A gap in the history', 'This member lacks some of the changes since then. Another may have them.'],
  unavailable: ['Not available', 'This member has no leader, is catching up or has reached a limit.'],
  unreachable: ['No connection', 'The server does not answer.'],
  outcome_unknown: ['Not confirmed', 'The write may or may not be applied. It is safe to send it again from here.'],
};

export const titleOf = failure => EXPLANATIONS[failure.code]?.[0] ?? failure.title ?? 'The request failed';

const loginButton = () => button('Log in', () => document.dispatchEvent(new Event('login')));

/** For the end of a note about what the caller may not see. */
export const loginOffer = () => login.user === null && [' ', loginButton()];

/** What went wrong, with a way to log in where that may help, and with `failure.command` as the way out. */
export function problem(failure) {
  const text = EXPLANATIONS[failure.code]?.[1] ?? `${sentence(failure.message)} ${sentence(failure.remedy)}`;
  const mayLogIn = failure.status === 401 || failure.code === 'forbidden'
    || (failure.code === 'not_monitor' && login.user === null);
  return h('div.problem', { role: 'status', 'data-code': failure.code }, h('strong', titleOf(failure)), h('span', text),
    failure.refusedBy && h('span', 'It was refused at ', h('span.name', unmasked(failure.refusedBy)), '.'),
    failure.command && h('code.name', unmasked(failure.command)),
    mayLogIn && loginButton());
}

/** Buttons that turn pages. `starts` holds the cursor of each page after the first, up to the one that is shown. */
export function pager(starts, next, refresh) {
  const shown = starts.at(-1);
  const turn = change => () => {
    if (starts.at(-1) === shown) change();
    refresh();
  };
  return (shown || next) && [button('Previous', turn(() => starts.pop()), { disabled: !shown }),
    button('Next', turn(() => starts.push(next)), { disabled: !next })];
}

/** Says what has just been done, in a bar that stays until the next notice. Without arguments, removes the bar. */
export function notice(text, ...more) {
  patch(document.getElementById('notice'),
    text && [h('span.text.grow', text), more, button('Dismiss', () => notice(), { kind: 'quiet' })]);
}

export const field = (label, input) => h('label.field', h('span', label), input);

/** Has the browser save a file that consists of these strings or byte arrays. */
export function download(name, parts) {
  const href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }));
  h('a', { href, download: name }).click();
  URL.revokeObjectURL(href);
}

/** Wraps a function that reads before it opens a dialog, so that the wait shows and a second click opens no other. */
export const whileBusy = open => async (...args) => {
  const { classList } = document.body;
  if (classList.contains('busy')) return;
  classList.add('busy');
  await open(...args).finally(() => classList.remove('busy'));
};

/** The Failure for a write that was not made. */
export const refusal = (message, remedy, command) =>
  new Failure({ title: 'Nothing was written', message, remedy, command });

export const deleted = path => refusal(`${unmasked(path)} has been deleted`, 'its history tells by whom');

/** The Failure for what the page leaves to a command line. */
export const leftToCommand = (message, command) => refusal(message, 'use this command instead', command);

/**
 * A modal form. It closes when submit(signal) succeeds, and shows the Failure otherwise. Closing it is the signal.
 * While isDirty(), Esc asks first.
 */
export function dialog(title, body, { action, kind = 'primary', submit, isDirty } = {}) {
  const message = h('div'), closed = new AbortController();
  const confirm = action && h(`button.${kind}`, action);
  const onsubmit = async event => {
    event.preventDefault();
    confirm.disabled = true;
    const { failure } = await attempt(submit(closed.signal));
    confirm.disabled = false;
    if (failure) patch(message, problem(failure));
    else element.close();
  };
  const onclose = () => {
    closed.abort();
    if (action) login.unconfirmed.clear(); // the same write from another form is meant as another
    element.remove();
  };
  const onkeydown = event => {
    if (event.key !== 'Escape' || !isDirty?.()) return;
    event.preventDefault();
    askToDiscard(() => element.close());
  };
  const element = h('dialog', { 'aria-label': title, onclose, onkeydown }, h('form', { onsubmit },
    h('h2', title), body, message, h('footer', button(action ? 'Cancel' : 'Close', () => element.close()), confirm)));
  document.body.append(element);
  element.showModal();
}

export const askToDiscard = discard => dialog('Discard your changes?', h('p', 'They have not been saved.'),
  { action: 'Discard', kind: 'danger', submit: async () => discard() });
