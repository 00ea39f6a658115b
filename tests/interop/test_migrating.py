"""Follows migrating.md: three ZooKeepers under load are replaced by pando on the same ports, and then pando by
ZooKeeper again, while kazoo and Curator clients hold locks and leadership.

The guide's shell blocks are run as they stand, with each member's own directories for the paths. The test itself starts
and stops the servers. Sessions last ten minutes, so that nothing depends on how long the steps take."""

import contextlib
import json
import logging
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading

import pytest
from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import ConnectionLoss

import command
import ensemble
import jvm
import pages
import pandotest
import web
import zkfiles
import zkwire
from pandotest import wait_until
from zkfiles import differences, read_tree

HERE = pathlib.Path(__file__).resolve().parent

pytestmark = [pytest.mark.interop, pytest.mark.jars, pytest.mark.gate(stage="apps")]

TIMEOUT = 600000
# A ZooKeeper whose voter has gone over to another candidate waits initLimit ticks before it follows that one.
SETTINGS = {**zkfiles.SETTINGS, "tickTime": 2000, "initLimit": 10, "snapCount": 100, "preAllocSize": 64}
WRITES = 150  # by each writer: enough for several snapshots
# A member applies what the other two have logged, and may be killed before it has logged that itself.
SNAPSHOT_AHEAD_OF_LOG = "the snapshot was written while|the older files do not contain its transaction"


class Guide:
    """The shell blocks of the guide, in order."""

    def __init__(self, export):
        self.blocks = [block.text for block in pages.blocks(pages.ROOT / "docs/start/migrating.md")
                       if block.language == "sh"]
        (self.settings,) = [block.text for block in pages.blocks(pages.ROOT / "docs/start/migrating.md")
                            if block.language == "ini"]
        self.export = export

    def take(self, word):
        block = self.blocks.pop(0)
        assert word in block, "the guide's next step is not about %s: %s" % (word, block)
        return block

    def run(self, word, hosts, excuse=None):
        """Runs the next block on each (ZooKeeper, pando) pair, and returns the outputs. An error that matches the
        excuse gives None."""
        block, outputs = self.take(word), []
        for old, new in hosts:
            places = {"/etc/zookeeper/conf": old.folder, "/var/lib/zookeeper": old.data, "/etc/pando": new.folder,
                      "/var/lib/pando": new.data, "/var/tmp/export": self.export}
            script = re.sub("|".join(map(re.escape, places)), lambda m, places=places: places[m[0]], block)
            path = os.path.dirname(pandotest.Pandod.path) + ":" + os.environ["PATH"]
            done = subprocess.run(["bash", "-e"], input=script, env={**os.environ, "PATH": path}, text=True,
                                  capture_output=True, check=False)
            excused = done.returncode == 1 and excuse is not None and re.search(excuse, done.stderr)
            assert done.returncode == 0 or excused, script + done.stdout + done.stderr
            outputs.append(None if excused else done.stdout)
        return outputs


class ConfiguredMember(ensemble.PandodMember):
    """Runs with the file that the guide's commands wrote."""

    def command(self):
        return [self.path, "-c", os.path.join(self.folder, "pando.conf")]


class Curator:
    def __init__(self, hosts):
        self.process = subprocess.Popen(
            jvm.command(HERE / "Migrating.java", hosts, TIMEOUT,
                        properties={"org.slf4j.simpleLogger.defaultLogLevel": "off"}),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def ask(self, command=""):
        print(command, file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def close(self):
        self.process.kill()
        self.process.communicate()


class Kazoo:
    """One client holds a lock, watches and writes. The other waits for that lock."""

    def __init__(self, hosts):
        self.states, self.values, self.written = [], [], []
        self.writing = True
        self.holder, self.waiter = self.clients = [self.connect(hosts) for _ in range(2)]
        self.lock, self.wanted = (client.Lock("/locks/kazoo") for client in self.clients)
        self.lock.acquire()
        threading.Thread(target=self.wanted.acquire, daemon=True).start()
        wait_until(lambda: len(self.lock.contenders()) == 2, "the waiter")
        self.holder.DataWatch("/watched", lambda data, stat: self.values.append(data))
        self.sessions = [client.client_id[0] for client in self.clients]
        self.writer = threading.Thread(target=self.write, daemon=True)
        self.writer.start()

    def connect(self, hosts):
        retry = {"max_tries": -1, "max_delay": 0.2}
        client = KazooClient(hosts, timeout=TIMEOUT / 1000, connection_retry=retry, command_retry=retry)
        client.add_listener(self.states.append)
        client.start(zkwire.PATIENCE)
        return client

    def write(self):
        while self.writing:
            with contextlib.suppress(ConnectionLoss):
                self.written.append(self.holder.create("/load/kazoo-", b"kazoo", sequence=True))

    def close(self):
        self.writing = False
        self.wanted.cancel()
        for client in self.clients:
            client.stop()


def strike(servers):
    for server in servers:
        server.strike()
    for server in servers:
        server.kill9()


def start(servers):
    for server in servers:
        server.start()
    return servers.wait_whole()


def newest(hosts, outputs, pattern):
    """The host whose output has the highest (major, minor), as the pattern's groups of those names find them."""
    def rank(pair):
        found = re.search(pattern, pair[1])
        return int(found["major"]), int(found["minor"], 16)
    readable = [pair for pair in zip(hosts, outputs) if pair[1] is not None]
    assert 2 * len(readable) > len(hosts), outputs
    return max(readable, key=rank)[0]


def as_zookeeper_reads_it(t, source):
    """The tree of a ZooKeeper that starts on a copy of the directory. An untouched import must equal it."""
    with pandotest.ZooKeeper(SETTINGS, start=False) as reference, t.server(zkfiles.SETTINGS, start=False) as still:
        shutil.copytree(source, reference.data)
        tree = read_tree(reference.start())
        t.eq(zkfiles.pandod(still.path, "--data", still.data, "--import-zookeeper", source).stderr, "", "the import")
        t.eq(differences(read_tree(still.start()), tree), [], "every node's data, ACL and Stat")
    return tree


class Clients:
    """The applications, and what must hold for them after each move."""

    def __init__(self, t, stack, servers):
        with servers[1].client() as c:
            for path in ("/load", "/watched"):
                c.must("create", path)
            c.must("create_ttl", "/ttl", ttl=100 * TIMEOUT)
            c.must("create", "/private", None, [(zkwire.READ, "digest", "user:hash")])
            c.close_session()
        self.t, self.moves = t, 0
        self.curator = stack.enter_context(contextlib.closing(Curator(servers.hosts)))
        self.kazoo = stack.enter_context(contextlib.closing(Kazoo(servers.hosts)))
        wait_until(lambda: min(len(self.curator.ask()["written"]), len(self.kazoo.written)) > WRITES, "the load",
                   patience=5 * zkwire.PATIENCE, pause=0.05)
        self.session = self.curator.ask()["session"]

    def stop_writing(self):
        self.kazoo.writing = False
        self.curator.ask("stop")

    def check(self, server):
        t, kazoo = self.t, self.kazoo
        self.moves += 1
        self.curator.ask("sync")
        wait_until(lambda: all(client.state == KazooState.CONNECTED for client in kazoo.clients), "kazoo")
        wait_until(lambda: not kazoo.writer.is_alive() and not self.curator.ask()["writing"], "the last writes")
        value = b"move %d" % self.moves
        with server.client() as c:
            c.must("set", "/watched", value)
            c.close_session()
        events = ["once NodeDataChanged"] + ["persistent NodeDataChanged"] * self.moves
        wait_until(lambda: kazoo.values[-1:] == [value], "kazoo's DataWatch")
        wait_until(lambda: sorted(self.curator.ask()["events"]) == events, "Java's watches")
        curator, tree = self.curator.ask(), read_tree(server)
        t.eq((curator["session"], curator["leads"], curator["losses"]), (self.session, True, 0), "Curator leads on")
        t.eq([client.client_id[0] for client in kazoo.clients], kazoo.sessions, "kazoo's sessions")
        t.ok(KazooState.SUSPENDED in kazoo.states and KazooState.LOST not in kazoo.states, str(kazoo.states))
        t.eq(sorted(zkwire.Stat(*node[2]).owner for node in tree.values() if zkwire.Stat(*node[2]).owner),
             sorted([self.session] * 2 + kazoo.sessions), "the owners of the latch and lock nodes")
        t.ok(not kazoo.wanted.is_acquired, "the lock has one holder")
        t.eq(set(curator["written"] + kazoo.written) - set(tree), set(), "acknowledged writes that are missing")
        return tree


def unwritten(tree):
    """Without what the clients may write just after a move."""
    return {path: node for path, node in tree.items() if path not in ("/load", "/watched")}


def check_tools(t, new, session):
    """The packaged HTTP port and the command work, although ZooKeeper allowed few four-letter commands."""
    command.expect(t, command.pando(new, "sessions"), 0, "%x" % session)
    for path in ("/v1/nodes/watched", "/commands/sessions"):
        t.eq(web.Port(new[1].http).get(path).status, 200, path)


def move_in(t, guide, old, new, clients):
    hosts = list(zip(old, new))
    for member in new:
        member.http = pandotest.free_port()
        pathlib.Path(member.folder, "pando.conf").write_text(pages.packaged_configuration(member.data, member.http))
    guide.run("zoo.cfg", hosts)
    for member in new:
        conf = pathlib.Path(member.folder, "pando.conf")
        own = guide.settings.replace("/var/lib/pando", member.data).replace("serverId=1", f"serverId={member.number}")
        text = re.sub("(?m)^4lw.commands.whitelist.*", r"\g<0>,conf,cons,dump,mntr,srvr", conf.read_text())
        conf.write_text(text + own)
    guide.take("disable --now zookeeper")
    strike(old)
    clients.stop_writing()
    positions = guide.run("--check-zookeeper", hosts, excuse=SNAPSHOT_AHEAD_OF_LOG)
    host = newest(hosts, positions, r"position: epoch (?P<major>\d+), zxid (?P<minor>\w+)")
    said = guide.run("--import-zookeeper", [host])[0]
    t.ok("ZooKeeper's digest as of" in said, said)
    guide.take("enable --now pandod")
    start(new)
    tree = clients.check(new[1])
    check_tools(t, new, clients.session)
    before = unwritten(as_zookeeper_reads_it(t, host[0].data))
    t.eq(differences({path: tree.get(path) for path in before}, before), [], "the ensemble's tree")


def move_back(t, guide, old, new, clients):
    hosts = list(zip(old, new))
    with new[2].client(timeout=TIMEOUT) as c:
        c.must("create", "/load/last-", flags=zkwire.SEQUENTIAL)
        c.must("create_container", "/container", flags=zkwire.CONTAINER)
        last = c.must("create2", "/of-a-new-session", flags=zkwire.EPHEMERAL)[1]
    before = read_tree(new[2])
    guide.take("disable --now pandod")
    for server in new:
        server.terminate()
    host = newest(hosts, guide.run("--check-data", hosts), r"index (?P<minor>\w+) of term (?P<major>\d+)")
    t.ok("lost: 1 sessions" in guide.run("--export-zookeeper", [host])[0], "the export names what is lost")
    for server in old:
        os.rename(f"{server.data}/version-2", f"{server.folder}/version-2.old")
        shutil.copytree(f"{guide.export}/version-2", f"{server.data}/version-2")
    guide.take("enable --now zookeeper")
    leader = start(old)
    for server in old:
        t.eq(differences(read_tree(server), before), [], "the tree of ZooKeeper %d" % server.number)
    with leader.client(session=c.session.id, password=c.session.password) as refused:
        t.eq(refused.session.id, 0, "a session that pando opened has expired")
    with leader.client() as c:
        path, stat = c.must("create2", "/load/next-", flags=zkwire.SEQUENTIAL)
        t.ok(stat.czxid > last.czxid, "zxids go on rising")
        t.eq(int(path[-10:]), zkwire.Stat(*before["/load"][2]).num_children, "and so does the sequence")
        c.must("delete", "/of-a-new-session")
    clients.check(leader)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if jvm.missing("curator"):
        pandotest.skip("Curator is missing (package libcurator-recipes-java)")
    logging.disable(logging.CRITICAL)


def test_there_and_back(t):
    """Sessions, locks and leadership survive the move to pando and back."""
    with contextlib.ExitStack() as stack:
        guide = Guide(stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-")))
        old = stack.enter_context(ensemble.Ensemble(pandotest.ZooKeeper,
                                                    settings={**SETTINGS, "4lw.commands.whitelist": "srvr, mntr"}))
        new = stack.enter_context(ensemble.Ensemble(t.server_class, count=0, start=False))
        new.kind = ConfiguredMember
        for server in old:
            member = new.add(server.number)
            member.ports, member.port = server.ports, server.port
        clients = Clients(t, stack, old)
        move_in(t, guide, old, new, clients)
        move_back(t, guide, old, new, clients)
        clients.kazoo.lock.release()
        t.ok(wait_until(lambda: clients.kazoo.wanted.is_acquired, "the waiter"), "the lock passes to the waiter")
