"""Ensembles of real servers, whose members and wires a test can take away.

    ensemble.enter()                         first of all, for wires that can be cut
    with Ensemble(server_class) as e:        pandod or ZooKeeper, as pandotest has them
        leader = e.wait_whole()
        e.cut(leader.number, 2)              one direction; e.part([1], [2, 3]) is both
        ...
        e.heal()

Where a network of its own is not permitted, the members share the loopback address, and only what
cuts wires cannot be tested: `uncuttable` says why.
"""

import os
import re
import shutil
import signal

import pandotest
import wires
import zkwire
from pandotest import Pandod, Server, ZooKeeper, wait_until

uncuttable = "ensemble.enter() was not called"

FAST = {"tickTime": 200, "initLimit": 50, "syncLimit": 10, "minSessionTimeout": 400,
        "maxSessionTimeout": 600000, "maxClientCnxns": 0, "4lw.commands.whitelist": "*"}
# For tests that wait for many election timeouts, and that a needless election does not disturb.
QUICK_ELECTIONS = {"electionTimeoutMs": 250, "heartbeatIntervalMs": 50}


def enter():
    """Takes this process into a network of its own, if that is permitted."""
    global uncuttable  # pylint: disable=global-statement
    try:
        wires.enter()
        uncuttable = None
    except wires.NotPermitted as why:
        uncuttable = str(why)


def must_enter():
    """The same, for good, but skips the case if it is not permitted."""
    if uncuttable:
        enter()
    if uncuttable:
        pandotest.lacks_privilege(uncuttable)


class Member(Server):
    """One server of an ensemble; mixed with the class of a server that is alone."""

    def __init__(self, ensemble, number, folder=None):
        self.ensemble, self.number = ensemble, number
        self.host, self.ports = ensemble.place(number)
        self.paused = False
        self.own = {}  # settings that only this one has
        self.names = None  # the servers that its configuration lists; None: all
        super().__init__(folder=folder, port=self.ports[0], start=False)

    def line(self):
        """What stands behind server.N= in everybody's configuration."""
        client, peer, election = self.ports
        return "%s:%d:%d;%s:%d" % (self.host, peer, election, self.host, client)

    def spawn(self, extra=(), env=None):
        self.settings = {**self.ensemble.configuration(self.names), **self.own}
        os.makedirs(self.data, exist_ok=True)
        with open(os.path.join(self.data, "myid"), "w", encoding="ascii") as out:
            out.write("%d\n" % self.number)
        self.paused = False
        super().spawn(extra, env)

    def start(self):
        """Starts the process; whoever wants it to serve waits for that."""
        self.spawn()
        return self

    def command(self):
        return self.ensemble.prefix(self.number) + super().command()

    def strike(self):
        """kill -9 without waiting for the end, for several at once."""
        self.process.kill()

    def pause(self):
        self.signal(signal.SIGSTOP)
        self.paused = True

    def resume(self):
        self.signal(signal.SIGCONT)
        self.paused = False

    def wipe(self):
        """An empty disk. The process must have ended."""
        shutil.rmtree(self.data)

    def words(self, word, patience=2.0):
        """The answer to a word, empty when there is none in time."""
        try:
            text = zkwire.four_letters(self.address, word, patience=patience)
        except OSError:
            return ""
        # Checked here, so that it covers every role and state that any test brings about. Release 0.7.0 fails it.
        if word == "mntr" and text.startswith("zk_") and not self.real and "0.7.0" not in text.split("\n")[0]:
            assert not zkwire.unparsable_metrics(text), zkwire.unparsable_metrics(text)
        return text

    def metric(self, name):
        """A number of mntr, None when there is none."""
        text = self.words("mntr")
        if text.startswith("This ZooKeeper instance is not") and not self.real:
            text = self.words("diag")
        found = re.search(r"^%s\t(\d+)" % name, text, re.M)
        return found and int(found[1])

    def diag(self, name):
        """A value of pandod's diag, which it also gives while it does not serve; None when there is none."""
        found = re.search(r"^%s\t(.*)" % name, self.words("diag"), re.M)
        return found and found[1]

    def mode(self):
        """leader, follower, observer, standalone; None while it does not serve."""
        found = re.search(r"^Mode: (\w+)", self.words("srvr"), re.M)
        return found and found[1]


class PandodMember(Member, Pandod):
    def command(self):
        config = os.path.join(self.folder, "pando.conf")
        with open(config, "w", encoding="utf-8") as out:
            out.write("dataDir=%s\n" % self.data)
            for key, value in self.settings.items():
                out.write("%s=%s\n" % (key, value))
        return self.ensemble.prefix(self.number) + [self.path, "-c", config]


class ZooKeeperMember(Member, ZooKeeper):
    memory = "128m"


class Ensemble:
    """Usable in `with`. `servers` are its members by number, from 1 on."""

    def __init__(self, server_class, count=3, settings=None, start=True, folders=None, before=(), wired=True):
        self.real = server_class.real
        self.before = list(before)  # words before each server's command
        self.settings = {**FAST, **({} if self.real else {"bootstrapWaitMs": 0}), **(settings or {})}
        self.wires = wires.Wires() if wired and uncuttable is None else None
        self.broken = set()
        kind = ZooKeeperMember if self.real else PandodMember
        self.kind = kind
        self.servers = {}
        for number in range(1, count + 1):
            self.add(number, (folders or {}).get(number))
        if start:
            for server in self:
                server.start()
            self.wait_whole()

    def __enter__(self):
        pandotest.IN_USE.add(self)
        return self

    def note_failure(self):
        if os.environ.get("PANDO_KEEP"):
            for server in self:
                server.keep = True

    def __exit__(self, kind, *_):
        pandotest.IN_USE.discard(self)
        if kind is not None:
            self.note_failure()
        self.close()

    def __iter__(self):
        return iter(self.servers.values())

    def __getitem__(self, number):
        return self.servers[number]

    def close(self):
        for server in self:
            server.close()
        if self.wires:
            self.wires.close()

    # what its members are made of

    def add(self, number, folder=None):
        """One more server, not started; those that run do not know of it before a reconfig."""
        if self.wires:
            self.wires.join(number)
        self.servers[number] = self.kind(self, number, folder)
        return self.servers[number]

    def use_release(self, path):
        """Before the start: all members run that pandod, which may be as old as 0.1.0."""
        del self.settings["bootstrapWaitMs"]
        for server in self:
            server.path = path

    def place(self, number):
        """Address, and ports for clients, peers and elections."""
        if self.wires:
            return wires.host(number), (2181, 2888, 3888)
        return "127.0.0.1", tuple(pandotest.free_port() for _ in range(3))

    def prefix(self, number):
        return (self.wires.prefix(number) if self.wires else []) + self.before

    def configuration(self, names=None):
        return {**self.settings,
                **{"server.%d" % server.number: server.line() for server in self
                   if names is None or server.number in names}}

    @property
    def addresses(self):
        return [server.address for server in self]

    @property
    def hosts(self):
        return ",".join(server.hosts for server in self)

    # how it stands

    def running(self):
        return [server for server in self if server.process is not None and not server.paused]

    def leader(self, among=None):
        """The one of these that says it leads; None unless it is one."""
        leaders = [server for server in among or self.running() if server.mode() == "leader"]
        return leaders[0] if len(leaders) == 1 else None

    def wait_leader(self, among=None):
        return wait_until(lambda: self.leader(among), "a leader")

    def wait_whole(self, among=None):
        """Waits until one of these leads and all others follow, with whole logs; the leader."""
        among = among or self.running()

        def whole():
            modes = [server.mode() for server in among]
            if modes.count("leader") == 1 and modes.count("follower") == len(among) - 1:
                leader = among[modes.index("leader")]
                return leader if leader.metric("zk_synced_followers") == len(among) - 1 else None
            return None
        try:
            return wait_until(whole, "one leader and %d followers" % (len(among) - 1))
        except TimeoutError as error:
            raise TimeoutError("%s; %s" % (error, self.state())) from None

    def wait_missed(self, server):
        """Until then the leader may keep its log for a member that has stopped answering."""
        wait_until(lambda: self.wait_leader().metric("zk_pando_member_%d_state_code" % server.number) == 2,
                   "the leader to miss server %d" % server.number)

    def make_lead(self, server):
        """Lets that member alone have the newest entry while the present leader is away."""
        leader = self.wait_whole()
        if server is leader:
            return
        third = next(other for other in self.others(leader) if other is not server)
        third.kill9()
        self.wait_leader([leader, server])
        with leader.client() as client:
            client.must("set", "/", b"")
        leader.kill9()
        third.start()
        wait_until(lambda: server.mode() == "leader", "server %d to lead" % server.number)
        leader.start()
        self.wait_whole()

    def others(self, server):
        return [other for other in self if other is not server]

    def state(self):
        """What each member says of itself, for a message."""
        return ", ".join("%d: %s" % (server.number,
                                     "ended" if server.process is None
                                     else "ended by itself; " + server.last_words(5)
                                     if server.process.poll() is not None
                                     else "stopped" if server.paused
                                     else server.mode() or "does not serve; " + server.last_words(10))
                         for server in self)

    # what befalls it

    def cut(self, source, target):
        """Packets of that member to the other vanish, silently; number 0 is everybody's clients."""
        self.wires.cut(source, target)
        self.broken.add((source, target))

    def power_off(self, server):
        """Its machine ends: nobody is told, and nothing of its connections is left when it starts again."""
        self.wires.lose(server.number)
        server.kill9()
        self.wires.replace(server.number)

    def part(self, some, rest):
        """Nobody of `some` and nobody of `rest` hear of each other."""
        for one in some:
            for other in rest:
                self.cut(one, other)
                self.cut(other, one)

    def heal(self):
        for pair in self.broken:
            self.wires.mend(*pair)
        self.broken = set()

    def mend(self):
        """Everything is as at the beginning, but for what is in the tree; the leader."""
        if self.wires:
            self.heal()
        for server in self:
            if server.paused:
                server.resume()
            if server.process is not None and server.process.poll() is not None:
                server.kill9()
            if server.process is None:
                server.start()
        return self.wait_whole()
