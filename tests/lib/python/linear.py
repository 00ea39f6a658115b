"""Is a history of concurrent operations linearizable? That is: could each have happened at one moment
between its call and its answer, so that all answers are those of one tree?

Each node is judged by itself, which is enough (Herlihy and Wing). The search goes through calls and
returns in order of time and keeps every state that the node may be in by now, with the operations
under way that have happened already (Lowe's "just-in-time linearization"); so it needs no more memory
for hours than for seconds. An operation is made to happen only when a return demands it; what
changes nothing happens as soon as it can.

A state is None (there is no such node), ANY, or (version, value). Values have to be unique.
"""

import bisect
import collections

from zkwire import BADVERSION, NODEEXISTS, NONODE, OK

ANY = "any"

# kind: create, delete, set, get. version: as asked, -1 for any. value: written.
# result: (OK, version, value) of a get, (OK, version) of a set, (OK,) of the others, (code,) of what
# was refused; None: nobody knows whether it happened. end None: it may still happen at any time.
# zxid: of the change, or of the one that a get saw; 0 when it was not told.
Op = collections.namedtuple("Op", "client path kind version value begin end result zxid")


def after(state, op):
    """(whether op can have its result in this state, the state after it)."""
    known = op.result is not None
    code = op.result[0] if known else OK
    if op.kind == "get":
        if code == NONODE:
            return state in (None, ANY), None
        return state in (op.result[1:], ANY), op.result[1:]
    if state == ANY:
        # What cannot be known is not looked at.
        if not known:
            return False, ANY
        if code == NONODE:
            return True, None
        if code != OK:
            return True, ANY
        return True, {"create": (0, op.value), "delete": None,
                      "set": (op.result[1:2] or (0,)) + (op.value,)}[op.kind]
    if op.kind == "create":
        if state is not None:
            return code == NODEEXISTS, state
        return code == OK, (0, op.value)
    if state is None:
        return code == NONODE, state
    if op.version not in (-1, state[0]):
        return code == BADVERSION, state
    if code != OK:
        return False, state
    if op.kind == "delete":
        return True, None
    return not known or op.result[1] == state[0] + 1, (state[0] + 1, op.value)


def _settle(ops, pending, config):
    """Lets everything happen that changes nothing: doing it now can never be worse than later."""
    state, done = config
    more = [n for n in pending if n not in done and ops[n].result is not None
            and after(state, ops[n]) == (True, state)]
    return (state, done.union(more)) if more else config


def _until(ops, pending, configs, wanted):
    """All that can be when `wanted` has happened."""
    found, seen, todo = set(), set(configs), list(configs)
    while todo:
        config = todo.pop()
        state, done = config
        if wanted in done:
            found.add(config)
            continue
        tried = set()
        for n in pending:
            if n in done:
                continue
            if ops[n].result is None:
                # Of those that would do the same, the one that has least time left.
                if ops[n][2:5] in tried:
                    continue
                tried.add(ops[n][2:5])
            fits, then = after(state, ops[n])
            if fits and (then != state or n == wanted):
                new = _settle(ops, pending, (then, done | {n}))
                if new not in seen:
                    seen.add(new)
                    todo.append(new)
    return found


def _best(ops, configs):
    """Without those that are like another one, but have used up more of what may happen or not."""
    groups = collections.defaultdict(list)
    for state, done in configs:
        used = frozenset(n for n in done if ops[n].result is None)
        groups[state, done - used].append(used)
    best = set()
    for (state, known), choices in groups.items():
        kept = []
        for used in sorted(choices, key=len):
            if not any(less <= used for less in kept):
                kept.append(used)
                best.add((state, known | used))
    return best


def _told_by_reads(ops):
    """What was read did happen, and before that read's end: so much less is in doubt. Values that
    nobody saw are all alike, and so are the states that differ by them only."""
    reads, out = {}, []
    for op in ops:
        if op.kind == "get" and op.result[0] == OK:
            first = reads.setdefault(op.result[2], op)
            if op.end < first.end:
                reads[op.result[2]] = op
    for op in ops:
        read = reads.get(op.value)
        if op.value is not None and read is None:
            op = op._replace(value="unseen")
        elif read is not None and op.result is None:
            op = op._replace(result=(OK, read.result[1]) if op.kind == "set" else (OK,),
                             end=max(op.begin, min(op.end or read.end, read.end)))
        out.append(op)
    return out


def _judge_node(ops, state):
    """None, or the number of the operation whose return leaves nothing that could be."""
    ops = _told_by_reads(ops)
    events = [(op.begin, 0, n) for n, op in enumerate(ops)]
    events += [(op.end, 1, n) for n, op in enumerate(ops) if op.end is not None]
    ends = [float("inf") if op.end is None else op.end for op in ops]
    configs, pending = {(state, frozenset())}, []  # pending: in the order of their ends
    for _, returns, n in sorted(events):
        if not returns:
            bisect.insort(pending, n, key=lambda n: ends[n])
            configs = {_settle(ops, pending, config) for config in configs}
            continue
        done = _until(ops, pending, configs, n)
        if ops[n].result is None:  # or it never happened
            done.update(config for config in configs if n not in config[1])
        if not done:
            return n
        pending.remove(n)
        configs = _best(ops, {(state, others - {n}) for state, others in done})
    return None


def _doubt(op):
    """As if nobody had got the answer."""
    return op._replace(result=None)


def _core(ops, bad):
    """As few of these operations as possible that cannot be, whatever the others were: their
    answers are taken as unknown."""
    ops = sorted((op for op in ops if op.begin <= ops[bad].end), key=lambda op: op.begin)

    def wrong(chosen):
        first = min(op.begin for op in chosen)
        rest = [_doubt(op) for op in ops if op not in chosen and op.kind != "get"
                and (op.end is None or op.end >= first)]
        return _judge_node(list(chosen) + rest, ANY) is not None
    size = 2
    while size < len(ops) and not wrong(ops[-size:]):
        size *= 2
    core = ops[-size:]
    if not wrong(core):
        return core  # it takes the beginning, where nothing was there
    step = len(core) // 2
    while step:
        at = 0
        while at < len(core):
            less = core[:at] + core[at + step:]
            if less and wrong(less):
                core = less
            else:
                at += step
        step //= 2
    return core


def tell(op, start):
    """One line for a person."""
    call = "%s %s" % (op.kind, op.path)
    if op.value is not None:
        call += " %r" % (op.value,)
    if op.version != -1:
        call += " if version %d" % op.version
    answer = "no answer" if op.result is None else {
        NONODE: "no node", NODEEXISTS: "node exists", BADVERSION: "bad version"}.get(
            op.result[0], "version %d" % op.result[1] if len(op.result) > 1 else "done")
    if op.kind == "get" and op.result[0] == OK:
        answer = "%r, version %d" % (op.result[2], op.result[1])
    return "%9.4f to %s s: client %s: %s: %s%s" % (
        op.begin - start, "    ever" if op.end is None else "%8.4f" % (op.end - start), op.client,
        call, answer, ", zxid %#x" % op.zxid if op.zxid else "")


def _story(what, ops, start):
    return "\n".join([what] + ["    " + tell(op, start)
                               for op in sorted(ops, key=lambda op: op.begin)])


def _zxids(ops):
    """Pairs that contradict the zxids: two values with one, a later change with a smaller one."""
    of_value = {}
    for op in ops:
        if op.zxid and op.result[0] == OK:
            value = op.value if op.kind != "get" else op.result[2]
            if op.kind != "delete" and of_value.setdefault((op.path, value), op).zxid != op.zxid:
                return "one change has two zxids", [of_value[(op.path, value)], op]
    changes = [op for op in ops if op.kind != "get" and op.zxid and op.result[0] == OK]
    ended = iter(sorted(changes, key=lambda op: op.end))
    last, highest = next(ended, None), None
    for op in sorted(changes, key=lambda op: op.begin):
        while last is not None and last.end < op.begin:
            highest = last if highest is None or last.zxid > highest.zxid else highest
            last = next(ended, None)
        if highest is not None and highest.zxid >= op.zxid:
            return "a later change has a smaller zxid", [highest, op]
    return None


def judge(ops, initial=None):
    """None when the history is linearizable; else a text with the few operations that show that it
    is not. initial: the state of each path before, if there was one."""
    ops = [op for op in ops if not (op.kind == "get" and op.result is None)]
    start = min((op.begin for op in ops), default=0)
    wrong = _zxids(ops)
    if wrong:
        return _story(wrong[0] + ":", wrong[1], start)
    by_path = collections.defaultdict(list)
    for op in ops:
        by_path[op.path].append(op)
    for path, mine in sorted(by_path.items()):
        bad = _judge_node(mine, (initial or {}).get(path))
        if bad is not None:
            return _story("no order of these explains their answers:", _core(mine, bad), start)
    return None
