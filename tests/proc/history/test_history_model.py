"""Random writes to an ensemble, against a naive model that keeps a copy of the tree for every zxid. At each point,
--at, diff and restore must agree with it, whichever member is asked, across restarts and changes of leader."""

import base64
import bisect
import collections
import concurrent.futures
import json
import random
import subprocess

import pytest

import command
import zkwire
from ensemble import Ensemble

OPTIONS = {"seed": 1, "points": 1000}
pytestmark = [pytest.mark.slow, pytest.mark.no_asan]

NAMES = ["a", "a-b", "é"]  # by bytes, "a-b" sorts between "a" and "a/a"
VALUES = [None, b"", b"x", b"one\ntwo\n", b"\xff\x00", b"y" * 3000]
ACLS = [zkwire.OPEN_ACL, zkwire.OPEN_ACL + [(zkwire.READ, "ip", "10.0.0.0/8")],
        [(zkwire.ADMIN, "digest", "ann:7RJfAeIvrl4zdj6sS2fXrQHDvHM=")] + zkwire.OPEN_ACL]
# A killed process loses nothing that it has written, so fsync would only cost time.
SETTINGS = {"znode.container.checkIntervalMs": 3600000, "unsafeNoFsync": "yes"}
SESSION_MS = 600000

Node = collections.namedtuple("Node", "data acl type owner czxid mzxid pzxid version cversion aversion")


def parent_of(path):
    return path.rpartition("/")[0]


def within(path, root):
    return path == root or path.startswith(root + "/")


def subtree(tree, root):
    return {path: node for path, node in tree.items() if within(path, root)}


def content(node):
    return node and node[:4]


class Model:
    """The tree, and a copy of it after every write."""

    def __init__(self):
        self.tree, self.zxids, self.copies = {}, [], []
        self.deleted = collections.defaultdict(list)  # path: [(zxid, node)]
        self.raised = collections.Counter()  # (path, czxid): what restores have added to its cversion

    def commit(self, zxid):
        self.zxids.append(zxid)
        self.copies.append(dict(self.tree))

    def at(self, zxid):
        return self.copies[bisect.bisect_right(self.zxids, zxid) - 1]

    def children(self, path, tree=None):
        return [other for other in (self.tree if tree is None else tree) if parent_of(other) == path]

    def apply(self, zxid, action, path, value=None):
        node = self.tree.get(path)
        if action == "set":
            self.tree[path] = node._replace(data=value, mzxid=zxid, version=node.version + 1)
        elif action == "set-acl":
            self.tree[path] = node._replace(acl=value, aversion=node.aversion + 1)
        else:
            if action == "create":
                self.tree[path] = Node(*value, zxid, zxid, zxid, 0, 0, 0)
            else:
                self.deleted[path].append((zxid, self.tree.pop(path)))
            parent = self.tree.get(parent_of(path))
            if parent:
                self.tree[parent_of(path)] = parent._replace(pzxid=zxid, cversion=parent.cversion + 1)

    def amend(self, path, old, since):
        """A node that was deleted gets back its versions, or passes the later ones that it had. A container that was
        persistent is so again."""
        node, lives = self.tree[path], [node for zxid, node in self.deleted[path] if zxid > since]
        for field in ("version", "aversion") * bool(lives):
            highest = max(getattr(one, field) for one in lives)
            node = node._replace(**{field: max(getattr(node, field), highest + (highest > getattr(old, field)))})
        self.tree[path] = node._replace(type=old.type) if (old.type, node.type) == ("persistent", "container") else node

    def issued(self, path, trees):
        """The most children that a node at this path has had created. cversion counts creates and deletes."""
        return max((tree[path].cversion + len(self.children(path, tree))) // 2 for tree in trees if path in tree)


def restored(then, now):
    """What a restore must leave: the old nodes but for ephemeral ones, and today's ephemeral nodes with their way."""
    live = [path for path, node in now.items() if node.owner]
    want = {path: content(node) for path, node in then.items()
            if not node.owner and not any(within(path, other) for other in live)}
    for path, node in now.items():
        if any(within(other, path) for other in live):
            if path not in want:
                want[path] = content(node)
            elif (then[path].type, node.type) != ("persistent", "container"):
                want[path] = want[path][:2] + node[2:4]
    for path in live:  # the same ephemeral node, with the same value, gets its ACL back
        if path in then and (then[path].czxid, then[path].data) == (now[path].czxid, now[path].data):
            want[path] = content(then[path])
    return want


class Shell:
    """One `pando shell`, which saves a process and a session for each question."""

    def __init__(self, hosts):
        self.process = subprocess.Popen([command.TOOL, "-s", hosts, "-o", "json", "--timeout", "120s", "shell"],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                        env=command.environment(), encoding="utf-8")

    def ask(self, line):
        """The JSON documents that the line prints. The error for a missing node marks their end."""
        self.process.stdin.write(line + "\nget /end-of-answer\n")
        self.process.stdin.flush()
        answers = []
        while "end-of-answer" not in (text := self.process.stdout.readline()):
            answers.append(json.loads(text))
        return answers

    def close(self):
        self.process.communicate()


def data_of(shown):
    if "data64" in shown:
        return base64.b64decode(shown["data64"])
    return None if shown["data"] is None else shown["data"].encode()


def acl_text(acl):
    return ["%s:%s:%s" % (scheme, name, "".join(letter for letter, bit in zip("cdrwa", (4, 8, 1, 2, 16))
                                                if perms & bit)) for perms, scheme, name in acl]


class Run:
    """The writes and questions of one subtree. Several run at once, since each mostly waits for replies."""

    def __init__(self, t, ensemble, seed, root):
        self.t, self.ensemble, self.root, self.random = t, ensemble, root, random.Random("%d%s" % (seed, root))
        self.model = Model()
        self.seen = collections.Counter()
        self.writer = self.owner = self.shell = None

    def connect(self):
        """The sessions live on through every outage, and their ephemeral nodes with them."""
        def resume(client):
            known = {"session": client.session.id, "password": client.session.password} if client else {}
            if client:
                client.drop()
            return self.random.choice(list(self.ensemble)).client(timeout=SESSION_MS, **known)
        self.writer, self.owner = resume(self.writer), resume(self.owner)

    def write(self, client, operations, effects):
        reply = client.call("multi", operations) if len(operations) > 1 else client.call(*operations[0])
        assert reply.err == 0, (operations, reply)
        for effect in effects:
            self.model.apply(reply.zxid, *effect)
        self.model.commit(reply.zxid)

    def create(self, path):
        data, acl = self.random.choice(VALUES), self.random.choice(ACLS)
        kind = self.random.choice(["persistent"] * 5 + ["ephemeral", "container", "ttl"] * (path != self.root))
        operation = {"persistent": ("create", path, data, acl, 0),
                     "ephemeral": ("create", path, data, acl, zkwire.EPHEMERAL),
                     "container": ("create_container", path, data, acl, zkwire.CONTAINER),
                     "ttl": ("create_ttl", path, data, acl, zkwire.TTL, 36000000)}[kind]
        owner = self.owner.session.id if kind == "ephemeral" else 0
        self.write(self.owner if owner else self.writer, [operation], [("create", path, (data, acl, kind, owner))])

    def end_session(self):
        zxid = self.owner.call("close").zxid
        for path in [path for path, node in self.model.tree.items() if node.owner]:
            self.model.apply(zxid, "delete", path)
        self.model.commit(zxid)
        self.owner.drop()
        self.owner = self.random.choice(list(self.ensemble)).client(timeout=SESSION_MS)

    def mutate(self):
        tree, roll = self.model.tree, self.random.random()
        path = self.random.choice(sorted(tree))
        child, data = path + "/" + self.random.choice(NAMES), self.random.choice(VALUES)
        if roll < 0.5 and child not in tree and not tree[path].owner and child.count("/") <= 4:
            self.create(child)
        elif roll < 0.65:
            self.write(self.writer, [("set", path, data)], [("set", path, data)])
        elif roll < 0.75:
            acl = self.random.choice(ACLS)
            self.write(self.writer, [("set_acl", path, acl)], [("set-acl", path, acl)])
        elif roll < 0.78:
            self.end_session()
        elif path != self.root:  # a subtree goes in one zxid, and its root may be back within the same
            effects = [("delete", other) for other in sorted(subtree(tree, path), reverse=True)]
            operations = list(effects)
            if roll < 0.86:
                operations += [("create", path, b"again"), ("set", path, data)]
                effects += [("create", path, (b"again", zkwire.OPEN_ACL, "persistent", 0)), ("set", path, data)]
            self.write(self.writer, operations, effects)

    def some_zxid(self):
        zxids = self.model.zxids
        at = self.random.randrange(self.random.choice([0, max(0, len(zxids) - 12)]), len(zxids))
        return self.random.choice([zxids[at], zxids[at + 1] - 1 if at + 1 < len(zxids) else zxids[at]])

    def some_path(self, *trees):
        return self.random.choice([self.root, self.random.choice(sorted(set().union(*trees)))])

    def expect(self, line, got, want):
        if isinstance(got, dict):  # only what differs is worth reading
            got, want = ({key: value for key, value in one.items() if other.get(key) != value}
                         for one, other in ((got, want), (want, got)))
        if not self.t.eq(got, want, line):
            raise AssertionError("the model and the history disagree")

    def check_at(self):
        zxid = self.some_zxid()
        then = self.model.at(zxid)
        root = self.some_path(then)
        line = "%s --at %d %s" % (self.random.choice(["tree", "ls -R"]), zxid, root)
        keys = "czxid mzxid pzxid version cversion aversion numChildren dataLength".split()
        shown = self.shell.ask(line)
        for one in (one for one in shown if one.get("path") in then):
            # A past cversion may include later raises, which are not recorded; see pando-history(7).
            node = then[one["path"]]
            if 0 < one["stat"]["cversion"] - node.cversion <= self.model.raised[one["path"], node.czxid]:
                one["stat"]["cversion"] = node.cversion
        self.expect(line, [one if "stat" not in one else (one["path"], *(one["stat"][key] for key in keys))
                           for one in shown],
                    [(path, *node[4:], len(self.model.children(path, then)), len(node.data or b""))
                     for path, node in sorted(subtree(then, root).items(), key=lambda item: item[0].split("/"))])
        path = self.some_path(then, self.model.tree)
        line = "get --at %d %s" % (zxid, path)
        got, = self.shell.ask(line)
        self.expect(line, got.get("status") or data_of(got), then[path].data if path in then else 3)

    def check_diff(self):
        first, second = self.some_zxid(), self.some_zxid()
        old, new = self.model.at(first), self.model.at(second)
        root = self.some_path(old, new)
        line = "diff --from %d --to %d %s" % (first, second, root)

        def shown(one):
            return one and (data_of(one), one["acl"], one["type"], int(one["stat"]["ephemeralOwner"], 16))

        def modelled(node):
            return node and (node.data, acl_text(node.acl), node.type, node.owner % 2 ** 64)
        got = {one.get("path", str(one)): (shown(one.get("before")), shown(one.get("after")))
               for one in self.shell.ask(line)}
        self.expect(line, got, {path: (modelled(old.get(path)), modelled(new.get(path))) for path in {*old, *new}
                                if within(path, root) and content(old.get(path)) != content(new.get(path))})
        self.seen["differences"] += len(got)

    def check_restore(self):
        zxid = self.some_zxid()
        then, now = self.model.at(zxid), self.model.tree
        root = self.some_path(then, now)
        if root != self.root and (parent_of(root) not in now or now[parent_of(root)].owner):
            root = self.root
        want = restored(subtree(then, root), subtree(now, root))
        line = "restore --force --reopen --skip-conflicts --at %d %s" % (zxid, root)
        # A random multi can look like a move. The model has no moves, so it cannot judge that verdict.
        result, = (one for one in self.shell.ask(line) if "may have been moved" not in one.get("warning", ""))
        self.expect("%s: %s" % (line, result), result.get("atomic"), True)
        for step in result["steps"]:
            action, old = step["action"], then.get(step["path"])
            self.seen[action] += 1
            if action in ("create", "delete", "set", "set-acl"):
                value = old and {"create": content(old), "set": old.data, "set-acl": old.acl}.get(action)
                self.model.apply(result["zxid"], action, step["path"], value)
            if action in ("create", "set"):
                self.model.amend(step["path"], old, zxid)
        self.check_counters(root, zxid, result.get("zxid"))
        if "zxid" in result:
            self.model.commit(result["zxid"])
        self.expect(line, {path: content(node) for path, node in subtree(now, root).items()}, want)
        self.check_live(root)

    def check_counters(self, root, since, written):
        """No counter is lower than it was then. A node that the restore writes also passes those of its later lives."""
        model = self.model
        then, *later = model.copies[bisect.bisect_right(model.zxids, since) - 1:]
        self.writer.must("sync", "/")
        for path, node in subtree(model.tree, root).items():
            old, children = then.get(path), len(model.children(path))
            is_raised = old and not old.owner and not node.owner and (children or old.type != "container")
            passed = [then, *later * (node.mzxid == written)] if is_raised else []
            cversion = self.writer.must("exists", path).cversion
            lacking = model.issued(path, [*passed, model.tree]) - (cversion + children) // 2
            self.expect("numbers that %s would issue again" % path, max(lacking, 0), 0)
            if is_raised:
                model.raised[path, node.czxid] += cversion - node.cversion
                model.tree[path] = node._replace(cversion=cversion)

    def check_live(self, root):
        """Ordinary reads, which owe nothing to the history. The count of children shows any node too many."""
        paths = sorted(subtree(self.model.tree, root))
        self.writer.must("sync", "/")
        self.writer.send_bytes(b"".join(self.writer.encode(name, path) for path in paths or [root]
                                        for name in ("get", "get_acl")))
        for path in paths or [root]:
            data, acl, node = self.writer.recv().value, self.writer.recv().value, self.model.tree.get(path)
            self.expect("the live " + path, data and (data[0], acl[0], data[1].mzxid, data[1].num_children),
                        node and (node.data, node.acl, node.mzxid, len(self.model.children(path))))

    def check_points(self, member, count):
        self.shell = Shell(member.hosts)
        try:
            for _ in range(count):
                for _ in range(3):
                    self.mutate()
                self.check_at()
                self.check_diff()
                self.check_restore()
        finally:
            self.shell.close()


def disturb(ensemble, phase):
    """In turn: the leader is killed, a follower is killed, all are stopped, and all are killed."""
    leader = ensemble.wait_whole()
    victims = [[leader], ensemble.others(leader)[:1], list(ensemble), list(ensemble)][phase % 4]
    for server in victims:
        if phase % 4 == 2:
            server.terminate()
        else:
            server.kill9()
    if len(victims) == 1:
        ensemble.wait_leader()
    ensemble.mend()


def test_agrees_with_the_model(t, options):
    """--at, diff and restore agree with the model."""
    phases, width = 6, 6
    count = -(-options.points // (phases * width))
    with Ensemble(t.server_class, settings=SETTINGS) as ensemble, concurrent.futures.ThreadPoolExecutor(width) as pool:
        runs = [Run(t, ensemble, options.seed, "/m%d" % i) for i in range(width)]
        for phase in range(phases):
            if phase > 0:
                disturb(ensemble, phase - 1)
            for run in runs:
                run.connect()
                if phase == 0:
                    run.create(run.root)
            for job in [pool.submit(run.check_points, ensemble[1 + (phase + i) % 3], count)
                        for i, run in enumerate(runs)]:
                job.result()
        seen = sum((run.seen for run in runs), collections.Counter())
        print("# seed %d: %d writes, %s" % (options.seed, sum(len(run.model.zxids) for run in runs), dict(seen)))
        t.eq(len(seen), 9, "every kind of step has occurred: %s" % seen)
