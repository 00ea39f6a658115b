"""Every port that shows the past follows one rule. A model of it judges random stories of a key and its directory."""

import random
import re

import pytest

import etcd_cluster
import httpapi
import web
from command import expect, pando
from etcd_keys import COMPACTED, DENIED, Keys
from logins import digest_id
from zkwire import ALL, OPEN_ACL

pytestmark = [pytest.mark.no_asan, pytest.mark.needs("etcd")]

SUPER, ANN = "super:secret", "ann:secret"
CLOSED = [(ALL, "digest", digest_id(ANN))]
STEPS = ["put", "put", "put", "delete", "close", "open", "close directory", "open directory"]


class Story:
    """`public` has the values that a stranger could read at their time, and that no last ACL has hidden since."""

    def __init__(self, client, keys, number, steps):
        self.key, self.directory = b"/%d/k" % number, "/etcd/%d" % number
        self.path, self.steps = self.directory + "/k=", steps
        self.zxid = client.call("create", self.directory).zxid
        self.values, self.public, self.revisions = set(), set(), []
        value, is_open, was_set, directory_is_open = None, True, False, True
        for at, step in enumerate(steps):
            acl = OPEN_ACL if "open" in step else CLOSED
            if step == "put":
                if value is None:
                    is_open, was_set = directory_is_open, False
                value = "VALUE-%d" % at
                self.values.add(value)
                self.revisions.append(keys.put(self.key, value.encode()))
            elif "directory" in step:
                client.must("set_acl", self.directory, acl)
                directory_is_open = "open" in step
            elif value is not None and step == "delete":
                client.must("delete", self.path)
                self.revisions.append(None)
                value = None
                if not is_open and (was_set or directory_is_open):
                    self.public.clear()
            elif value is not None:
                client.must("set_acl", self.path, acl)
                is_open, was_set = step == "open", True
            if value is not None and is_open:
                self.public.add(value)
        if not (directory_is_open if value is None else is_open):
            self.public.clear()

    def shown(self, server, keys, login):
        """The values that each way to the past shows."""
        api, events = server.api.as_caller(login) if login else server.api, []
        for at, revision in enumerate(self.revisions):
            if revision is not None:
                events.append([])
                keys.watch(self.key, b"", revision, len(self.revisions) - at, events[-1])
        texts = {"log": pando(server, *(["--auth", "digest:" + login] if login else []), "log", "-v", self.path)[1],
                 "HTTP": api.get("/history/changes" + self.path).body,
                 "range": [keys.range(self.key, b"", revision) for revision in filter(None, self.revisions)],
                 "watch": events}
        return {way: set(re.findall(r"VALUE-\d+", repr(text))) for way, text in texts.items()}


def test_stories(t):
    draw, gateway = random.Random(1), web.Port()
    plots = [["put", "delete", "put", "close", "delete"], ["put", "put", "delete"]]
    plots += [["put"] + draw.choices(STEPS, k=7) for _ in range(14)]
    with httpapi.serve(t, {"DigestAuthenticationProvider.superDigest": digest_id(SUPER),
                           "etcdAddress": gateway.address}) as server:
        server.gateway = gateway
        Keys(server).put(b"/first", b"")
        client, keys = server.client(), Keys(server, ANN)
        client.must("auth", "digest", SUPER.encode())
        told = [Story(client, keys, number, plot) for number, plot in enumerate(plots)]
        with server.api.events("/etcd?recursive&index=%d" % told[0].zxid) as stream:
            replayed = {path for _, path in iter(stream.next, ("ready", "/etcd"))}
        t.ok(told[1].path in replayed, "a replay names an open key")
        t.eq([story.steps for story in told if story.path in replayed and not story.public], [], "a replay's names")
        for _ in "from memory", "from the disk":
            stranger, owner = Keys(server), Keys(server, ANN)
            for story in told:
                for way, values in story.shown(server, stranger, None).items():
                    t.eq(values - story.public, set(), f"{way} to a stranger after {story.steps}")
                    t.ok(values == story.values or "close" in repr(story.steps), f"{way} of an open key")
                for way, values in story.shown(server, owner, ANN).items():
                    t.eq(values, story.values, f"{way} to the owner after {story.steps}")
            server.terminate()
            server.start()


def test_replay_beside_other_acls(t):
    """Another application's ACLs hide nothing. If they are too many to keep, a closed node's names stay hidden."""
    closed, reset = ["/app/closed", "/app/closed/name"], ("reset", "/app")
    batches = [["/other%d-%d" % (batch, n) for n in range(500)] for batch in range(40)]
    for history_bytes, are_kept in ("32M", True), ("256K", False):
        with httpapi.serve(t, {"watchHistoryBytes": history_bytes}) as server:
            client = server.client()
            client.must("auth", "digest", ANN.encode())
            for batch in batches:
                client.must("multi", [("create", path) for path in batch])
            zxid = client.call("create", "/app").zxid
            paths = ["/app/%d" % n for n in range(10)]
            client.must("multi", [("create", path) for path in paths + closed])
            client.must("set_acl", closed[0], CLOSED)
            client.must("multi", [("delete", path) for path in paths + closed[::-1]])
            for batch in batches:
                for path in batch:
                    client.send("set_acl", path, CLOSED)
                client.must("sync", "/")
            with server.api.events("/app?recursive&index=%d" % zxid) as stream:
                told = list(iter(stream.next, ("ready", "/app")))
            t.eq([event for event in told if event[1] not in paths], [reset], f"the gap with {history_bytes}")
            if are_kept:
                changes = [(kind, path) for kind in ("created", "deleted") for path in paths]
                t.eq([event for event in told if event != reset], changes, "the open nodes")


def start():
    return etcd_cluster.pandod({"DigestAuthenticationProvider.superDigest": digest_id(SUPER)})


def test_roles_of_that_time(t):
    with start() as server:
        def access(*words):
            expect(t, pando(server, "--auth", "digest:" + SUPER, "access", *words), 0)

        keys = Keys(server, SUPER)
        revisions = [keys.put(b"/k0", b"")]
        access("grant", "app", "r", "/elsewhere")
        access("bind", "app", "digest:" + digest_id(ANN))
        access("mode", "enforce")
        revisions.append(keys.put(b"/k1", b""))
        access("grant", "app", "r", "/etcd")
        revisions.append(keys.put(b"/k2", b""))
        access("grant", "app", "r", "/unrelated")
        for _ in "from memory", "from the disk":
            log = pando(server, "--auth", "digest:" + ANN, "log", "-r", "/etcd")[1]
            for n, is_shown in enumerate([True, False, True]):
                key = b"/k%d" % n
                t.eq(Keys(server, ANN).watch(key, b"", revisions[n], 1),
                     [(revisions[n], key, b"", None)] if is_shown else DENIED, f"a watch of {key}")
                t.eq(key.decode() in log, is_shown, f"the history of {key}")
            server.terminate()
            server.start()


def test_more_last_acls_than_are_kept(t):
    with start() as server:
        owner, stranger, client = Keys(server, ANN), Keys(server), server.client()
        names = [b"/pods/%02d" % n + b"x" * 900 for n in range(100)]
        revision = owner.put_all(dict.fromkeys(names + [b"/podsy"], b"old"))
        owner.put_all(dict.fromkeys(names + [b"/podsy"], b"new"))
        for name in names:
            client.must("set_acl", "/etcd%s=" % name.decode(), CLOSED)
        owner.delete(b"/pods/", b"/pods0")
        t.ok(owner.range(b"/pods/", b"/pods0", revision) == ([(name, b"old") for name in names], 100, False), "owner")
        t.eq({repr(stranger.range(name, b"", revision)) for name in names}, {str(COMPACTED), str(DENIED)}, "stranger")
        t.eq(stranger.range(b"/podsy", b"", revision), ([(b"/podsy", b"old")], 1, False), "another key")
