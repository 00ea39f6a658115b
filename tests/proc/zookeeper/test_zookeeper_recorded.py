"""pandod --import-zookeeper on data directories that real ZooKeepers wrote.

Each archive in zookeeper/ holds the directories of servers that were killed under random writes, with a snapshot
every few hundred of them, and expected.json: the tree and the sessions as ZooKeeper served them. To add one:

    PANDO_ZOOKEEPER_JARS=DIR pytest test_zookeeper_recorded.py --record NAME [--set members=3]
"""

import contextlib
import hashlib
import json
import os
import pathlib
import re
import shutil
import tarfile
import tempfile

import pytest

import ensemble
import pandotest
import zk_sequence
import zkfiles
from zkwire import ALL, EPHEMERAL, SEQUENTIAL, Stat

HERE = pathlib.Path(__file__).resolve().parent

# For --record, which runs ZooKeeper and writes an archive.
OPTIONS = {"settings": {}, "members": 1, "rounds": 5, "seed": 1}

ARCHIVES = HERE / "recorded"
TIMEOUT = 3600000
WRITES = {"create", "delete", "set", "set_acl", "multi"}
NEWER_WRITES = {"create2", "create_container", "create_ttl"}


class Load:
    """Sessions that write at random, many requests at a time."""

    def __init__(self, server, seed):
        self.minor = server.minor()
        self.writes = WRITES | (NEWER_WRITES if self.minor > 4 else set())
        self.sequence = zk_sequence.Sequence(seed)
        self.clients = [self.connect(server, number) for number in range(4)]
        first = self.clients[0]
        for name, args, named in zk_sequence.SETUP:
            first.must(name, *args, **named)
        first.must("create", "/kerberos", b"", [(ALL, "sasl", "alice")])
        first.must("create", "/caf\u00e9 \u4e00", None)
        for number in range(200):  # so that a snapshot takes a while
            first.send("create", "/d/still-%d" % number)
        first.must("create", "/d/own-", flags=EPHEMERAL | SEQUENTIAL)

    @staticmethod
    def connect(server, number, **session):
        client = server.client(timeout=TIMEOUT, **session)
        client.must("auth", "digest", zk_sequence.USERS[number % 2])
        return client

    def move(self, server):
        self.clients = [self.connect(server, number, session=c.session.id, password=c.session.password)
                        for number, c in enumerate(self.clients)]

    def request(self):
        while True:
            name, args, named = self.sequence.request()
            if name in self.writes and (name != "multi" or all(op[0] in self.writes | {"check"} for op in args[0])):
                return name, args, named

    def run(self, server, rounds):
        for turn in range(rounds):
            for c in self.clients:
                c.send_bytes(b"".join(c.encode(name, *args, **named)
                                      for name, args, named in (self.request() for _ in range(40))))
            number = 1 + turn % 3
            self.clients[number].close_session()
            self.clients[number] = self.connect(server, number)
            for c in self.clients:
                c.call("sync", "/")


def change_leader(servers, load):
    """Returns the new leader. The old one stays behind, and is removed by a reconfig where there is one."""
    old = servers.wait_whole()
    old.kill9()
    leader = servers.wait_whole()
    load.move(leader)
    if load.minor > 4:
        with leader.client() as c:
            c.must("auth", "digest", zkfiles.SUPER)
            c.must("reconfig", leaving=str(old.number))
            c.close_session()
    return leader


def record(options):
    settings = {**zkfiles.SETTINGS, "tickTime": 2000, "initLimit": 10, "snapCount": 600, "preAllocSize": 16,
                "reconfigEnabled": "true",
                "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
                **options.settings}
    with contextlib.ExitStack() as stack:
        if options.members == 1:
            servers = [stack.enter_context(pandotest.ZooKeeper(settings))]
        else:
            servers = stack.enter_context(ensemble.Ensemble(pandotest.ZooKeeper, options.members, settings))
        server = next(iter(servers))
        load = Load(server, options.seed)
        load.run(server, options.rounds)
        if options.members > 1:
            server = change_leader(servers, load)
        load.run(server, options.rounds)
        expected = {"version": server.word("srvr").split()[2], "tree": zkfiles.read_tree(server),
                    "sessions": {c.session.id: c.session.password.hex() for c in load.clients},
                    "digests": load.minor > 5 and settings.get("digest.enabled") != "false"}
        for one in servers:
            one.kill9()
        with tarfile.open(ARCHIVES / (options.record + ".tar.xz"), "w:xz") as archive:
            for number, one in enumerate(servers, 1):
                archive.add(one.data, str(number))
            path = pathlib.Path(server.folder, "expected.json")
            path.write_text(json.dumps(expected), encoding="ascii")
            archive.add(path, path.name)


def contents(directory):
    return {path: hashlib.sha1(path.read_bytes()).digest() for path in directory.rglob("*") if path.is_file()}


def expected_tree(expected):
    tree = expected["tree"]
    stat = Stat(*tree["/zookeeper"][2])
    # 3.4 has no /zookeeper/config unless a client made one. It gains it, as in an upgrade of ZooKeeper.
    if stat.num_children == sum(zkfiles.parent_of(path) == "/zookeeper" for path in tree):
        tree["/zookeeper"][2] = list(stat._replace(num_children=stat.num_children + 1, cversion=stat.cversion - 1))
    return tree


def newest(t, directories):
    if len(directories) == 1:
        return directories[0]
    said = zkfiles.pandod(pandotest.Pandod.path, *(a for d in directories for a in ("--check-zookeeper", d)))
    t.eq((said.returncode, said.stderr), (0, ""), "every member's directory is intact")
    return pathlib.Path(re.search(r"^newest: (.*)", said.stdout, re.M)[1])


def import_into(t, server, source, expected):
    shutil.rmtree(server.data, ignore_errors=True)
    said = zkfiles.pandod(server.path, "--data", server.data, "--import-zookeeper", source)
    t.eq((said.returncode, said.stderr), (0, ""), "the import")
    t.eq("ZooKeeper's digest as of" in said.stdout, expected["digests"], "a digest is verified: " + said.stdout)
    return said.stdout


def check_sessions(t, server, expected):
    for session, password in expected["sessions"].items():
        with server.client(session=int(session), password=bytes.fromhex(password)) as c:
            t.eq(c.session.id, int(session), "the session goes on with ZooKeeper's password")
    with server.client() as c:
        c.must("auth", "digest", zkfiles.SUPER)
        stat = Stat(*expected["tree"]["/d"][2])
        created = (stat.cversion + stat.num_children) // 2
        t.eq(c.must("create", "/d/next-", flags=SEQUENTIAL), "/d/next-%010d" % created, "the sequence goes on")


@pytest.mark.when(is_recording=False)
@pytest.mark.parametrize("archive", sorted(ARCHIVES.glob("*.tar.xz")), ids=lambda archive: archive.name)
def test_imports(t, archive):
    with tempfile.TemporaryDirectory(prefix="pando-test-") as name, t.server(zkfiles.SETTINGS, start=False) as server:
        with tarfile.open(archive) as files:
            files.extractall(name)
        top = pathlib.Path(name)
        expected = json.loads((top / "expected.json").read_text(encoding="ascii"))
        tree, before = expected_tree(expected), contents(top)
        source = newest(t, sorted(path for path in top.iterdir() if path.is_dir()))
        snapshots = sorted(source.glob("*/snapshot.*"), key=lambda path: int(path.name.split(".")[1], 16))
        t.ok(len(snapshots) > 2, "there are several snapshots")
        # The same tree must come out whichever snapshot is the newest.
        for count in range(len(snapshots), 0, -1):
            said = import_into(t, server, source, expected)
            server.start()
            t.eq(zkfiles.differences(zkfiles.read_tree(server), tree), [], "the tree from " + said)
            if count == len(snapshots):
                t.ok(contents(top) == before, "ZooKeeper's files are unchanged")
                check_sessions(t, server, expected)
            server.kill9()
            os.remove(snapshots[count - 1])


@pytest.mark.when(is_recording=True)
def test_record(t):
    t.checked(record, t.options)
