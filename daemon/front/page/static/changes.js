// Tables of past changes, for a path or a session.
import { Failure, attempt, get, urlOf } from './api.js';
import { contentOf, dataView } from './data.js';
import { badge, button, card, dialog, h, note, problem, sentence, sessionLink, table } from './dom.js';
import { count, dateTime, hex, plural, unmasked } from './format.js';
import { historyHref } from './paths.js';

const TONES = {
  'created': 'good', 'deleted': 'bad', 'changed': 'info', 'acl': 'warn', 'session-terminated': 'warn',
  'session-ended': 'bad',
};
export const UNFOLDED_MAX = 100;

export const historyLink = path => h('a.name', { href: historyHref(path) }, unmasked(path));
export const when = ({ time, zxid }) => h('span.nowrap', { title: `zxid ${hex(zxid)}` }, dateTime(time));

/** The server's words about a change or an author, with the session in them as a link. */
export function withSessionLink(text, session) {
  const shown = unmasked(text), at = session ? shown.indexOf(session) : -1;
  return h('span.text', at < 0 ? shown : [shown.slice(0, at), sessionLink(session), shown.slice(at + session.length)]);
}

function versionCard(title, version) {
  if (!version) return card(h('h2', title), note('The node does not exist.'));
  if (version.error) {
    return card(h('h2', title),
      note(version.error === 'forbidden' ? 'You may not read the node.' : 'The history does not know.'));
  }
  return card(h('h2', title), dataView(contentOf(version)),
    version.acl && h('ul.acl', version.acl.map(entry => h('li.name.dim', unmasked(entry)))));
}

/** Two versions of a node side by side. */
export const versionsView = ({ before, after }, titles = ['Before', 'After']) =>
  h('div.columns', versionCard(titles[0], before), versionCard(titles[1], after));

export const showVersions = (path, versions, titles) => dialog(unmasked(path), versionsView(versions, titles));

// Lists are read without data, which can be large.
async function withData({ path, zxid, index }) {
  const query = { order: 'newest', after: `${zxid}-${index + 1}`, limit: 1 };
  const [found] = (await get(urlOf('history/changes', path), query)).changes;
  if (found?.zxid === zxid && found.index === index) return found;
  throw new Failure({ message: 'this change is no longer kept, or you may not read it', remedy: 'reload the list' });
}

async function showValues(oldest, newest) {
  const { value, failure } = await attempt(Promise.all([...new Set([oldest, newest])].map(withData)));
  if (failure) return dialog(unmasked(newest.path), problem(failure));
  showVersions(newest.path, { before: value[0].before, after: value.at(-1).after },
    oldest !== newest ? ['Before the first', 'After the last'] : undefined);
}

/**
 * `rows` are [{key, changes, total}], where `total` changes share a row: `changes` has the newest of them, and the
 * oldest. actions(oldest, newest) gives the buttons of a row. `unfolded` has the keys of the rows that also show their
 * changes, and toggle(key) changes it.
 */
export function changesTable(rows, { actions = () => [], unfolded, toggle } = {}) {
  const cells = (changes, repeats) => {
    const newest = changes[0], oldest = changes.at(-1);
    return [when(newest), [badge(newest.event.replace('session-', ''), TONES[newest.event]),
      changes.some(change => change.fold) && badge('thinned', 'warn')], newest.path && historyLink(newest.path),
    [withSessionLink(sentence(newest.text), newest.session), repeats],
    [newest.path && button('Values', () => showValues(oldest, newest), { kind: 'quiet' }),
      actions(oldest, newest)]];
  };
  const inner = change => cells([change]).with(2, h('span.dim', '↳'));
  const linesOf = ({ key, changes, total }) => {
    if (changes.length === 1) return [cells(changes)];
    const isOpen = unfolded.has(key), rest = total - UNFOLDED_MAX;
    const others = changes.some(change => change.session !== changes[0].session) ? ', also in other sessions' : '';
    const repeats = h('div', button(`${count(total)} times since ${dateTime(changes.at(-1).time)}${others}`,
      () => toggle(key), { kind: 'repeats', 'aria-expanded': String(isOpen) }));
    return [cells(changes, repeats), ...isOpen ? changes.slice(0, UNFOLDED_MAX).map(inner) : [],
      ...isOpen && rest > 0 ? [['', '', '', h('span.dim', `… and ${count(rest)} more; turn folding off`), '']] : []];
  };
  return h('div.changes', table(['Time', 'Change', 'Node', 'Who and why', '>'], rows.flatMap(linesOf)));
}

function gapNote(gap) {
  if (gap.reason === 'excluded') {
    return note(`Changes ${gap.path ? `in ${unmasked(gap.path)} ` : ''}`
      + `${gap.lastTime ? `before ${dateTime(gap.lastTime)} were` : 'are'} not recorded, because of history.exclude.`);
  }
  const end = gap.lastTime ? dateTime(gap.lastTime) : `zxid ${hex(BigInt(gap.lastZxid) + 1n)}`;
  return note(`Changes ${gap.afterTime ? `between ${dateTime(gap.afterTime)} and` : 'before'} `
    + `${end} are missing, because ${gap.text}. Another member may have them.`);
}

/** What a page or a list of changes does not show. */
export function omissions({ hidden, redacted, gap, gaps = gap ? [gap] : [], excluded = [], oldest }) {
  return [hidden > 0 && note(`You may not read ${plural(hidden, 'more change')}.`),
    redacted > 0 && note(`The filter leaves out ${plural(redacted, 'change')} whose author you may not see.`),
    [...gaps, ...excluded].map(gapNote), oldest && note('This member keeps nothing older.')];
}
