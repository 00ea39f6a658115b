// The frame: routes, the member's health, logging in, the theme and the keys.
//
// An address is #/VIEW/PATH. A view is a function (root, signal) that fills root and works until the signal. It may
// return a function, which is called with PATH and the address's search, if any, at first and whenever they change.
import { Failure, attempt, basic, request } from './api.js';
import { dialog, facts, field, h, note, notice, patch, sentence } from './dom.js';
import { unsavedPaths } from './editor.js';
import { unmasked } from './format.js';
import { historyView } from './history.js';
import { repeat } from './live.js';
import { locksView } from './locks.js';
import { endLogin, hasEnded, login } from './login.js';
import { membersView } from './members.js';
import { metricsView, startSampling } from './metrics.js';
import { splitSearch } from './paths.js';
import { sessionsView } from './sessions.js';
import { treeView } from './tree.js';

const HEALTH_PERIOD_MS = 2000;
const HEALTH_TIMEOUT_MS = 8000;

const VIEWS = [
  { name: 'tree', label: 'Tree', mount: treeView },
  { name: 'locks', label: 'Locks', mount: locksView },
  { name: 'sessions', label: 'Sessions', mount: sessionsView },
  { name: 'members', label: 'Members', mount: membersView },
  { name: 'metrics', label: 'Metrics', mount: metricsView },
  { name: 'history', label: 'History', mount: historyView },
];

const KEYS = [
  [['1', '2', '3', '4', '5', '6'], 'Switch views'], [['/'], 'Search, or go to a path'],
  [['↑', '↓', 'k', 'j'], 'Move in the tree'], [['←', '→', 'h', 'l'], 'Close and open a node'],
  [['e'], 'Edit the data'], [['Ctrl+Enter'], 'Save'], [['Esc'], 'Cancel'], [['n'], 'Create a child'],
  [['a'], 'Change the ACL'], [['c', 'm'], 'Copy or move the subtree'], [['x', 'i'], 'Export or import a subtree'],
  [['Delete'], 'Delete the node'], [['y'], 'Show the node’s history'], [['t'], 'Switch between dark and light'],
  [['u'], 'Undo your last change'], [['?'], 'Show these keys'],
];

const byId = id => document.getElementById(id);

// ---- Routes ----

let current; // {view, stop, show}

function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text; // typed with a bare %
  }
}

function route({ remount = false } = {}) {
  // The browser's history cannot be erased, so its entries say whose they are.
  if (history.state !== login.id) history.replaceState(login.id, '', hasEnded(history.state) ? '#/tree' : undefined);
  const { address, search } = splitSearch(location.hash);
  const [, name, rest = ''] = address.match(/^#\/(\w+)(\/.*)?$/s) ?? [];
  const view = VIEWS.find(each => each.name === name) ?? VIEWS[0], path = decode(rest) || '/';
  if (view.name === name && name === 'tree') login.treeHash = address;
  if (remount || view !== current?.view) {
    current?.stop.abort();
    byId('view').replaceChildren();
    const stop = new AbortController();
    current = { view, stop, show: view.mount(byId('view'), stop.signal) };
  }
  current.show?.(path, search);
  document.title = `${path === '/' ? view.label : unmasked(path)} · pando`;
  patch(byId('tabs'), VIEWS.map((each, i) => h('a', {
    href: each.name === 'tree' ? login.treeHash : `#/${each.name}`, 'data-key': i + 1,
    'aria-current': each === view && 'page',
  }, each.label)));
}

// ---- Health ----

async function readHealth() {
  const options = { timeoutMs: HEALTH_TIMEOUT_MS };
  const { body: ready } = await request('readyz', { ...options, tolerate: 503 });
  const { value } = await attempt(request('commands/members', options));
  const { members = [], server_id: id } = value?.body ?? {};
  const role = members.find(member => member.id === id)?.role;
  const label = role === undefined ? 'connected' : role === 'standalone' ? role : `member ${id} · ${role}`;
  const reasons = ready.checks?.filter(check => !check.ok).map(check => sentence(check.reason)) ?? [];
  const away = members.filter(member => !member.reachable).length;
  const full = away > 0 ? `${label} · ${away} unreachable` : label;
  if (reasons.length > 0) return { tone: 'warn', label: full, title: 'Not ready.', text: reasons.join(' ') };
  return { tone: away > 0 ? 'warn' : value ? 'good' : 'plain', label: full };
}

async function showHealth() {
  const { tone, label, title, text } = (await attempt(readHealth())).value ?? {
    tone: 'bad', label: 'offline', title: 'Connection lost.', text: 'What you see may be out of date. Retrying…',
  };
  patch(byId('standing'), h(`span.dot.${tone}`, label));
  patch(byId('banner'), title && h(`div.${tone}`, h('strong', title), ' ', text));
}

// ---- Logging in ----

function showLogin() {
  patch(byId('login'), login.user === null ? 'Log in' : `Log out ${login.user}`);
  route({ remount: true });
}

function forgetLogin() {
  endLogin();
  notice();
  document.body.classList.remove('busy');
  for (const open of document.querySelectorAll('dialog')) open.close();
}

function unsavedWarning() {
  const paths = unsavedPaths().map(unmasked).join(', ');
  return paths !== '' && h('p.warning.text', `Logging ${login.user} out discards the unsaved changes to ${paths}.`);
}

function askToLogIn() {
  const name = h('input', { name: 'user', required: true, pattern: '[^:]+', autocomplete: 'username' });
  const password = h('input', { name: 'password', type: 'password', autocomplete: 'current-password' });
  const submit = async () => {
    const user = name.value, authorization = basic(user, password.value);
    const { failure } = await attempt(request('v1/whoami', { headers: { Authorization: authorization } }));
    if (failure?.status === 401 || failure?.code === 'forbidden') {
      throw new Failure({ title: 'Not logged in', message: failure.message, remedy: 'check the user and password' });
    }
    if (failure) throw failure;
    if (login.user !== null && login.user !== user) {
      forgetLogin();
      history.replaceState(null, ''); // this is the node that the new user has logged in for
    }
    Object.assign(login, { user, authorization });
    showLogin();
  };
  dialog('Log in', [field('User', name), field('Password', password), login.user !== null && unsavedWarning(),
    note('The login lasts until you reload the page. A wrong password may show only as missing permissions.'),
    !window.isSecureContext && h('p.warning', 'This connection is not encrypted. Others may read the password.')],
  { action: 'Log in', submit });
}

function askToLogOut() {
  const warning = unsavedWarning();
  const submit = async () => {
    forgetLogin();
    showLogin();
  };
  if (warning) dialog('Log out?', warning, { action: 'Discard and log out', kind: 'danger', submit });
  else submit();
}

// ---- Theme and keys ----

// A browser that blocks storage throws. The choice then lasts until a reload.
function storedTheme(theme) {
  try {
    return theme ? localStorage.setItem('pando-theme', theme) : localStorage.getItem('pando-theme');
  } catch {
    return null;
  }
}

function switchTheme() {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  dataset.theme = isDark ? 'light' : 'dark';
  storedTheme(dataset.theme);
}

/** A key presses or focuses the element that has it as its data-key. */
function onKey(event) {
  if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.altKey) return;
  if (document.querySelector('dialog[open]')) return;
  if (event.target.matches('input, select, textarea')) {
    if (event.key === 'Escape') event.target.blur();
    return;
  }
  const target = [...document.querySelectorAll('[data-key]')].find(element => element.dataset.key === event.key);
  if (!target) return;
  event.preventDefault();
  if (target.matches('input')) target.focus();
  else target.click();
}

const showKeys = () => dialog('Keys', facts(KEYS.map(([keys, effect]) => [keys.map(key => h('kbd', key)), effect])));

document.documentElement.dataset.theme = storedTheme() ?? '';
byId('theme').onclick = switchTheme;
byId('help').onclick = showKeys;
byId('login').onclick = () => login.user === null ? askToLogIn() : askToLogOut();
document.addEventListener('login', askToLogIn);
document.addEventListener('keydown', onKey);
window.addEventListener('hashchange', () => route());

const forever = new AbortController().signal;
route();
repeat(forever, HEALTH_PERIOD_MS, showHealth);
startSampling(forever);
