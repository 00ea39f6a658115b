// The changes of a path that pass a filter, newest first. The list grows at both ends, so that a refresh reads only
// what is new, however many changes it took to fill the screen.
import { attempt, get, urlOf } from './api.js';
import { UNFOLDED_MAX } from './changes.js';
import { identitiesOf } from './format.js';
import { isWithin } from './paths.js';

const PAGE_CHANGES = 1000;
const PAGES_AT_ONCE = 10; // between two updates of the screen
const ROWS_MAX = 50000;

// Repeats did the same to one node, with the same address and identities, wherever they are in the list. Sessions do
// not count, because a script has a new one for each write.
const repeatKey = change =>
  JSON.stringify([change.path, change.event, change.cause, change.address, identitiesOf(change)]);

/** Joins the rows that have the same key. It keeps only what a row can show, so heartbeats never fill the list. */
function joinRows(rows) {
  return [...Map.groupBy(rows, row => row.key)].map(([key, parts]) => {
    const all = parts.flatMap(row => row.changes), firstThinned = all.find(change => change.fold);
    const changes = all.filter((change, i) => i < UNFOLDED_MAX || i === all.length - 1 || change === firstThinned);
    return { key, changes, total: parts.reduce((sum, row) => sum + row.total, 0) };
  });
}

export class ChangeList {
  #path; #filter; #signal;
  #from; #to; // the zxids between which it has been read, or will be
  #cursor; // where older changes go on; null at the end
  newestZxid = 0; // of the changes that were read, whether or not they pass the filter

  /** The filter is {scope, since, until, author, kind, fold}; times are milliseconds, or NaN. */
  constructor(path, filter, signal) {
    [this.#path, this.#filter, this.#signal] = [path, filter, signal];
    /** Whether it goes on to older changes until it has enough rows. The user can start and stop that. */
    this.isSearching = Boolean(filter.kind || filter.author || filter.since);
    this.#clear();
  }

  #clear() {
    this.#to = this.#cursor = this.reached = undefined;
    Object.assign(this, { rows: [], gaps: [], excluded: [], hidden: 0, redacted: 0, searched: 0, oldest: false });
  }

  get hasOlder() {
    return this.#cursor !== null && !this.isFull;
  }

  get isFull() {
    return this.rows.length >= ROWS_MAX;
  }

  // Where the server cannot name a time's zxid, the times of the changes decide alone.
  async #zxidAt(ms) {
    if (Number.isNaN(ms) || ms > Date.now()) return undefined;
    return (await attempt(get('v1/history', { at: new Date(ms).toISOString() }, this.#signal))).value?.at;
  }

  #read(range) {
    const query = { scope: this.#filter.scope, order: 'newest', limit: PAGE_CHANGES, data: false, ...range };
    return get(urlOf('history/changes', this.#path), query, this.#signal);
  }

  #take(page) {
    const { since, until, author, kind } = this.#filter;
    const isByAuthor = change => [change.session, change.address, ...identitiesOf(change)]
      .some(text => text?.toLowerCase().includes(author.toLowerCase()));
    const candidates = page.changes.filter(change => (!kind || change.event === kind)
      && !((change.fold?.lastTime ?? change.time) < since) && !(change.time > until));
    this.hidden += page.hidden;
    this.searched += page.changes.length;
    if (!author) return candidates;
    this.redacted += candidates.filter(change => change.redacted && !isByAuthor(change)).length;
    return candidates.filter(isByAuthor);
  }

  #rowsOf(page) {
    const zxid = page.changes[0]?.zxid ?? 0;
    if (BigInt(zxid) > BigInt(this.newestZxid)) this.newestZxid = zxid;
    const keyOf = this.#filter.fold ? repeatKey : change => `${change.zxid}-${change.index}`;
    return this.#take(page).map(change => ({ key: keyOf(change), changes: [change], total: 1 }));
  }

  // If it has fallen far behind, as in a hidden tab, it starts again.
  async #readNewer(newest) {
    const newer = [];
    for (let i = 0, after; i === 0 || after; i++) {
      const { value: page } = await attempt(this.#read({ from: this.#to, to: newest, after }));
      if (!page || page.gap || this.isFull || i === PAGES_AT_ONCE) return this.#clear();
      newer.push(...this.#rowsOf(page));
      after = page.next;
    }
    this.rows = joinRows(newer.concat(this.rows));
    this.#to = newest;
  }

  async #readOlder() {
    const page = await this.#read({ from: this.#from, to: this.#to, after: this.#cursor }), { gap } = page;
    this.rows = joinRows(this.rows.concat(this.#rowsOf(page)));
    this.reached = page.changes.at(-1)?.time ?? this.reached;
    this.oldest = Boolean(page.oldest);
    if (gap && gap.reason !== 'excluded') this.gaps.push(gap);
    const goesOn = gap && gap.reason !== 'excluded' && BigInt(gap.afterZxid) > BigInt(this.#from ?? 0);
    this.#cursor = page.next ?? (goesOn ? String(gap.afterZxid) : null);
    return !gap;
  }

  /** Reads what is new. At first, and while it is searching, it also reads some older changes, up to so many rows. */
  async update(rowCount) {
    const { newestZxid, subtreeGaps = [] } = await get('v1/history', {}, this.#signal), { since, until } = this.#filter;
    if (this.#to !== undefined && this.#to !== newestZxid && !(until < Date.now())) await this.#readNewer(newestZxid);
    if (this.#to === undefined) {
      [this.#from, this.#to] = [await this.#zxidAt(since - 1), await this.#zxidAt(until) ?? newestZxid];
      if (BigInt(this.#from ?? 0) >= BigInt(this.#to)) this.#cursor = null;
    }
    const covers = ({ path }) => isWithin(this.#path, path);
    this.excluded = subtreeGaps.filter(gap => gap.reason === 'excluded'
      && (covers(gap) || (this.#filter.scope === 'tree' && isWithin(gap.path, this.#path))));
    if (this.excluded.some(gap => covers(gap) && gap.lastZxid === undefined)) this.#cursor = null;
    if (!this.isSearching && this.#cursor !== undefined) return;
    const wantsMore = () => this.hasOlder && this.rows.length <= rowCount;
    let goesOn = wantsMore();
    for (let i = 0; i < PAGES_AT_ONCE && goesOn; i++) goesOn = await this.#readOlder() && wantsMore();
    this.isSearching &&= goesOn;
  }
}
