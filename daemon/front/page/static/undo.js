// Undoing a write and restoring a subtree. Each shows its plan first, with the values that it would change.
import { attempt, get, request, urlOf, write } from './api.js';
import { showVersions, versionsView, withSessionLink } from './changes.js';
import { excerpt } from './data.js';
import {
  badge, button, dialog, h, leftToCommand, note, notice, problem, refusal, sessionLink, table, whileBusy,
} from './dom.js';
import { commandLine, count, hex, plural, unmasked } from './format.js';
import { treeHref } from './paths.js';

const ROWS_SHOWN = 200;
const TITLES = ['Now', 'Afterwards'];
const UNDO_TIMEOUT_MS = 300000;
const DRY_RUN = { 'dry-run': true, 'data': true };

function authorsView({ authors = [], authorsComplete = true }) {
  const row = ({ text, session, changes }) => [withSessionLink(text, session), count(changes)];
  return [authors.length > 0 && table(['Takes back the work of', 'Changes>'], authors.map(row)),
    !authorsComplete && note('It may also take back changes whose authors cannot be listed.')];
}

function firstDifference(a, b) {
  let at = 0;
  while (a && b && at < a.length && a[at] === b[at]) at++;
  return at;
}

function stepRow(step) {
  const { path, action, reason, before, after } = step, at = firstDifference(before?.data, after?.data);
  const value = node => node?.stat
    && (action === 'set-acl' ? h('span.excerpt', unmasked(node.acl.join(' '))) : excerpt(node, at));
  return [badge(action), [h('span.name', unmasked(path)), reason && h('span.dim', ` ${reason}`)], value(before),
    value(after), (before ?? after) && button('Values', () => showVersions(path, step, TITLES), { kind: 'quiet' })];
}

// The steps that skip something come first, so that a long list of writes cannot hide them.
function stepsView({ steps, writes }) {
  const shown = [...steps.slice(writes, writes + ROWS_SHOWN / 2), ...steps.slice(0, writes)].slice(0, ROWS_SHOWN);
  return [steps.length > 0 && h('div.steps', table(['Step', 'Node', ...TITLES, '>'], shown.map(stepRow))),
    shown.length < steps.length && note(`${shown.length} of ${plural(steps.length, 'step')} are shown.`),
    writes === 1 && steps[0].before && steps[0].after && versionsView(steps[0], TITLES)];
}

/** `noun` is restore or undo. */
function planView(plan, noun) {
  const { unknown, conflicts, lostVersions, lostEphemerals } = plan;
  return [stepsView(plan), authorsView(plan),
  plan.warning && h('p.warning.text', `${unmasked(plan.warning)}.`),
  lostVersions > 0 && note(`Not kept: the versions of ${plural(lostVersions, 'node')}.`),
  lostEphemerals.length > 0 && h('p.warning', 'These sessions lost ephemeral nodes. End those that are still open, ',
    'so that their clients register again:', lostEphemerals.map(({ session }) => [' ', sessionLink(session)])),
  conflicts > 0 && h('p.warning', `The ${noun} is incomplete: it skips ${plural(conflicts, 'node')} in conflict.`),
  unknown > 0 && h('p.warning', `The ${noun} is incomplete: the history does not know all of the past of ${
    plural(unknown, 'path')}, marked skip-unknown.`)];
}

const outlineOf = ({ steps }) => JSON.stringify(steps.map(({ path, action }) => [path, action]));

/** Shows what undoing an id would do, and then does it. */
export async function askToUndo(path, id, done, { hasChanged } = {}) {
  const url = urlOf('history/undo', path), title = `Undo ${id}?`;
  const post = query => ({ method: 'POST', timeoutMs: UNDO_TIMEOUT_MS, query: { id, split: true, ...query } });
  const { value, failure } = await attempt(request(url, post(DRY_RUN)));
  if (failure) return dialog(title, [problem(failure), note('At a terminal: ', h('code', commandLine('undo', id)))]);
  const { writes, conflicts, transactions } = value.body;
  const plan = [hasChanged && problem(refusal('these nodes have changed meanwhile', 'this is the plan now')),
    planView(value.body, 'undo')];
  if (writes === 0) return dialog(title, [plan, note('There is nothing to write.')]);
  const askAgain = () => askToUndo(path, id, done, { hasChanged: true });
  let isInDoubt = false;
  const submit = async () => {
    // The server plans afresh, so it would write a node that was shown as skipped if its conflict has gone.
    const mayDiffer = conflicts > 0 && !isInDoubt;
    if (mayDiffer && outlineOf((await request(url, post(DRY_RUN))).body) !== outlineOf(value.body)) return askAgain();
    const outcome = await attempt(write(url, post({ 'skip-conflicts': conflicts > 0 })));
    isInDoubt = outcome.failure?.code === 'outcome_unknown';
    if (outcome.failure?.code === 'changed' && transactions === 1) return askAgain();
    if (outcome.failure) throw outcome.failure;
    const { complete = value.body.complete } = outcome.value.body;
    notice(complete ? `Undid ${id}.` : `Only a part of ${id} was reversed.`);
    done();
  };
  const manner = transactions > 1
    ? `This takes ${transactions} transactions, so clients can see it half done. If it stops, repeat it to continue.`
    : 'All writes are made at once.';
  dialog(title, [plan, note(manner, ' Other nodes are left alone.')],
    { action: conflicts > 0 ? 'Undo the rest' : 'Undo', kind: 'danger', submit });
}

// The id of the command that a write was recorded under, since only that tells an undo that it was a move.
async function idOf(path, zxid) {
  const query = { from: BigInt(zxid) - 1n, to: zxid, limit: 1, data: false };
  return (await attempt(get(urlOf('history/changes', path), query))).value?.changes[0]?.command?.id ?? hex(zxid);
}

/** Reports a write of the node at a path, and offers to undo it. After the undo, the page shows the node `back`. */
export function offerUndo(text, path, zxid, { back = path, warnings = [] } = {}) {
  const done = () => { location.hash = treeHref(back); };
  const undo = async () => askToUndo(path, await idOf(path, zxid), done);
  notice(unmasked(text), zxid && button('Undo', whileBusy(undo), { key: 'u' }),
    warnings.map(warning => h('p.warning.text', unmasked(warning))));
}

/** Shows the plan of a restore, and then carries out that plan or none. */
export async function askToRestore(path, at, done, { reopen = false } = {}) {
  const url = urlOf('history/restore', path), title = `Restore ${unmasked(path)}?`;
  const { value, failure } = await attempt(request(url, { method: 'POST', query: { at, reopen, ...DRY_RUN } }));
  const tooLarge = leftToCommand('this is too large for one transaction of the page',
    commandLine('restore', ...reopen ? ['--reopen'] : [], '--at', hex(at), path));
  if (failure || value.body.tooLarge) {
    return dialog(title, problem(failure && failure.status !== 413 ? failure : tooLarge));
  }
  const { writes, base, needsForce, unknown, conflicts, steps } = value.body;
  const planToReopen = ({ target }) => {
    target.closest('dialog').close();
    return askToRestore(path, at, done, { reopen: true });
  };
  const plan = [planView(value.body, 'restore'), steps.some(step => step.action === 'skip-reopen')
    && note('Some old ACLs give everybody more than today’s. ', button('Include those', whileBusy(planToReopen)))];
  if (writes === 0) return dialog(title, [plan, note('There is nothing to write.')]);
  const submit = async () => {
    const query = { at, reopen, 'if-unchanged-since': base, force: needsForce, 'skip-conflicts': conflicts > 0 };
    const { value: reply, failure: stop } = await attempt(write(url, { method: 'POST', query }));
    if (stop && !(unknown > 0 && stop.code === 'incomplete')) throw stop.status === 413 ? tooLarge : stop;
    offerUndo(`Restored ${unknown + conflicts > 0 ? 'a part of ' : ''}${path}.`, path,
      (reply?.body ?? stop.restored).zxid);
    done();
  };
  const warning = needsForce && h('p', h('strong', path === '/' ? 'This takes the nodes of every application back.'
    : 'This node did not exist then, so it is deleted with everything below it.'));
  dialog(title, [warning, plan, note('All writes are made at once. Ephemeral nodes and leases do not come back.')],
    { action: unknown + conflicts > 0 ? 'Restore the rest' : 'Restore', kind: 'danger', submit });
}
