"""Whether the judge of histories (tests/lib/python/linear.py) can be believed: it is held against a plain
search through all orders, against histories that a real register made, and against violations that
were planted in them."""

import itertools
import random

import linear
from linear import Op
from zkwire import BADVERSION, NODEEXISTS, NONODE, OK


def run(state, kind, version, value):
    """A node as ZooKeeper has it: (state, result)."""
    if kind == "get":
        return state, (NONODE,) if state is None else (OK, *state)
    if kind == "create":
        return (state, (NODEEXISTS,)) if state else ((0, value), (OK,))
    if state is None:
        return state, (NONODE,)
    if version not in (-1, state[0]):
        return state, (BADVERSION,)
    if kind == "delete":
        return None, (OK,)
    return (state[0] + 1, value), (OK, state[0] + 1)


def by_all_orders(ops):
    """The definition itself: some order that respects time explains all answers."""
    for lost in itertools.product((False, True), repeat=sum(op.result is None for op in ops)):
        lost = iter(lost)
        there = [op for op in ops if op.result is not None or next(lost)]
        for order in itertools.permutations(there):
            if any(b.end is not None and b.end < a.begin
                   for n, a in enumerate(order) for b in order[n + 1:]):
                continue
            state = None
            for op in order:
                state, result = run(state, op.kind, op.version, op.value)
                if result != op.result and not (op.result is None and result[0] == OK):
                    break
            else:
                return True
    return False


def make(dice, clients, length, unknown):
    """A history of a register that works: each operation happens somewhere between its ends."""
    todo, free = [], [0.0] * clients
    for n in range(length):
        client = dice.randrange(clients)
        begin = free[client] + dice.random()
        free[client] = end = begin + dice.random() * 3
        kind = dice.choice(("set", "set", "set", "get", "get", "create", "delete"))
        todo.append([dice.uniform(begin, end), begin, end, client, kind, "v%d" % n])
    state, ops, zxid = None, [], 0
    for _, begin, end, client, kind, value in sorted(todo):
        version = -1
        if kind in ("set", "delete") and state and dice.random() < 0.7:
            version = state[0] - (dice.random() < 0.2)
        before = state
        state, result = run(state, kind, version, value)
        zxid += state != before
        if dice.random() < unknown:
            end, result = None if dice.random() < 0.1 else end, None
        seen = zxid if result and result[0] == OK else 0
        ops.append(Op(client, "/a", kind, version, value if kind in ("set", "create") else None,
                      begin, end, result, seen if kind != "get" else 0))
    return [op for op in ops if op.kind != "get" or op.result]


def test_like_all_orders(t):
    """Linear: it says what a search through all orders says."""
    dice, answers = random.Random(1), [0, 0]
    for n in range(2000):
        ops = [op._replace(zxid=0) for op in make(dice, 3, 5, 0.2)]
        if n % 3:  # and somebody lies
            at = dice.randrange(len(ops)) if ops else 0
            others = [op.result for op in ops if op.kind == ops[at].kind and op.result]
            if others:
                ops[at] = ops[at]._replace(result=dice.choice(others))
                ops[at] = ops[at]._replace(end=ops[at].end or ops[at].begin + 1)
        wanted = by_all_orders(ops)
        answers[wanted] += 1
        if not t.eq(linear.judge(ops) is None, wanted, "history %d: %r" % (n, ops)):
            return
    t.ok(min(answers) > 100, "both answers occurred often: %r" % answers)


def test_good(t):
    """Linear: what a register did is linearizable."""
    dice = random.Random(2)
    for clients, length, unknown in ((2, 300, 0), (8, 1000, 0.02), (8, 200, 0.2), (12, 500, 0.05)):
        for _ in range(3):
            t.eq(linear.judge(make(dice, clients, length, unknown)), None, "%d clients" % clients)


def test_planted(t):
    """Linear: what no register does is found, and told briefly.

    Each change of a good history that no register can explain; how many operations tell it."""
    def swap(ops, wanted, change):
        """Changes the first operation, late enough, for which wanted()."""
        for n in range(len(ops) // 2, len(ops)):
            if ops[n].result and ops[n].result[0] == OK and wanted(ops, n):
                return ops[:n] + change(ops[n]) + ops[n + 1:]
        raise AssertionError("nothing to change")

    def older(ops, n):
        return ops[n].kind == "get" and ops[n].result[1] > 5

    def write(ops, n):
        return ops[n].kind == "set" and any(
            op.result == (OK, ops[n].result[1], ops[n].value) for op in ops if op.kind == "get")
    defects = {
        "a value of long ago is read": (older, lambda op: [op._replace(
            result=(OK, op.result[1] - 4, "old"))]),
        "an acknowledged write was never there": (write, lambda op: [op._replace(
            value="never")]),
        "a write happened twice": (write, lambda op: [op._replace(
            result=(OK, op.result[1] - 1))]),
        "a node is not there": (older, lambda op: [op._replace(result=(NONODE,))]),
    }
    for what, (wanted, change) in defects.items():
        dice = random.Random(3)
        ops = sorted((op for op in make(dice, 5, 900, 0.01) if op.kind != "delete" or not op.result
                      or op.result[0] != OK), key=lambda op: op.begin)
        # without deletes, versions are as large as they should be
        state, clean = None, []
        for op in ops:
            if op.kind != "delete":
                state, result = run(state, op.kind, -1, op.value)
                clean.append(op._replace(begin=len(clean), end=len(clean) + 0.5, version=-1,
                                         result=result, zxid=0))
        t.eq(linear.judge(clean), None, "the history without the defect")
        told = linear.judge(swap(clean, wanted, change))
        if t.ok(told is not None, what):
            t.ok(len(told.splitlines()) <= 5, "%s: told in few lines:\n%s" % (what, told))
    a = Op(1, "/a", "create", -1, "1", 0, 1, (OK,), 7)
    b = Op(2, "/b", "create", -1, "2", 2, 3, (OK,), 6)
    t.ok("smaller zxid" in (linear.judge([a, b]) or ""), "zxids go the other way than time")
    t.eq(linear.judge([a, b._replace(begin=0.5)]), None, "at the same time they may")
