"""Clients that have one session and go with it from server to server, as people's clients do, and a
load of them that writes down what it did, for linear.judge().

    with Load(ensemble) as load:
        ...hurt the ensemble...
        load.moves_on()          everybody had a write acknowledged since
    load.judge(t)                was everything right?
"""

import random
import threading
import time

import linear
import zkwire
from pandotest import Pandod, wait_until
from zkwire import EPHEMERAL, NODEEXISTS, OK, SEQUENTIAL, Closed

SYSTEMERROR = -1

TROUBLE = (OSError, Closed)  # a timeout is an OSError


class Expired(Exception):
    """The ensemble says that the session is over."""


class Lost(Exception):
    """The connection broke, or nothing came in time: what was asked may have happened or not."""


class Roamer:
    """A client with a session. It connects when it needs to, to any of the addresses."""

    def __init__(self, addresses, timeout=30000, patience=2.0, dice=None):
        self.addresses, self.timeout, self.patience = addresses, timeout, patience
        self.dice = dice or random.Random()
        self.client = self.session = None
        self.at = None            # the address it is connected to
        self.zxid = 0             # the newest that it was told of
        self.connects = 0
        self.stop = threading.Event()
        self.on_connect = None    # called with the new zkwire.Client before anything else is asked
        self.wrong = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def drop(self):
        """Forgets the connection; the session lives on."""
        if self.client:
            self.client.drop()
        self.client = None

    def _try(self, address):
        client = None
        try:
            client = zkwire.Client(address, shake=False, patience=self.patience)
            session = client.handshake(
                timeout=self.timeout, last_zxid=self.zxid,
                session=self.session.id if self.session else 0,
                password=self.session.password if self.session else b"\0" * 16)
            if session is not None:
                if session.timeout == 0:
                    raise Expired("session %#x at %s" % (self.session.id, address))
                self.client, self.session, self.at = client, session, address
                self.connects += 1
                if self.on_connect:
                    self.on_connect(client)
                return True
        except TROUBLE:
            pass
        except Expired:
            client.drop()
            raise
        self.client = None
        if client:
            client.drop()
        return False

    def connect(self, patience=zkwire.PATIENCE):
        """Goes round until a server takes it. Expired; TimeoutError; Lost when it is to stop."""
        deadline = time.monotonic() + patience
        addresses = list(self.addresses)
        self.dice.shuffle(addresses)
        addresses.sort(key=lambda address: address == self.at)  # it failed a moment ago
        while self.client is None:
            for address in addresses:
                if self._try(address):
                    return
            if self.stop.wait(self.dice.uniform(0.005, 0.03)):
                raise Lost("stopped")
            if time.monotonic() > deadline:
                raise TimeoutError("no server takes the session within %g s" % patience)

    def call(self, *requests):
        """The answers to these (name, arguments...), which are sent at once."""
        if self.client is None:
            self.connect()
        try:
            self.client.send_bytes(b"".join(self.client.encode(*r) for r in requests))
            replies = [self.client.recv() for _ in requests]
        except TROUBLE as error:
            self.drop()
            raise Lost(str(error)) from None
        for reply in replies:
            if 0 < reply.zxid < self.zxid:
                self.wrong.append("after zxid %#x the session sees %#x at %s: %r"
                                  % (self.zxid, reply.zxid, self.at, reply))
            self.zxid = max(self.zxid, reply.zxid)
        self.client.log.clear()
        return replies

    def must(self, *requests):
        """As call, again and again until it is answered: for what may be done twice."""
        while True:
            try:
                return self.call(*requests)
            except Lost:
                if self.stop.is_set():
                    raise

    def close(self):
        if self.client:
            try:
                self.client.close_session()
            except TROUBLE:
                pass
            self.drop()


def shows(read, reply, data):
    """Whether the reply fits an only child with these data, or for None a missing one."""
    value, count = reply.value, int(data is not None)
    if reply.err != OK:
        return data is None and reply.err == zkwire.NONODE
    if read == "multi_read":
        return (value[0][1][0] if value[0][0] != -1 else None) == data
    if read in ("get", "get_acl", "exists"):
        return count and (value if read == "exists" else value[1]).version == bool(data)
    if read.startswith("children"):
        return (value if read == "children" else value[0]) == ["n"] * count
    return read != "all_children_number" or value == count


class Worker(threading.Thread):
    """One client of the load."""

    def __init__(self, load, number):
        super().__init__(daemon=True)
        self.load, self.number = load, number
        self.dice = random.Random("%s %d" % (load.seed, number))
        self.roamer = Roamer(load.addresses, load.timeout, load.patience, self.dice)
        self.ops = []
        self.last_write = self.write_begun = 0.0
        self.gap = 0.0        # longest time without an acknowledged write, in seconds
        self.count = 0
        self.unknown = self.refused = 0
        self.guess = {}       # versions by path
        self.queued = {}      # what it put into the queue: data -> name, None when not known
        self.born = None      # Stat of its ephemeral node
        self.error = None

    def run(self):
        try:
            self.sign()
            while not self.load.stop.wait(self.dice.uniform(0, 2 * self.load.pause)):
                self.turn()
        except Lost:
            pass
        except Exception as error:  # pylint: disable=broad-except
            self.error = "client %d: %s: %s" % (self.number, type(error).__name__, error)

    def sign(self):
        """Its ephemeral node says that its session lives."""
        path = "%s/alive/%d" % (self.load.root, self.number)
        while self.born is None:
            reply, = self.roamer.must(("create2", path, b"", zkwire.OPEN_ACL, EPHEMERAL))
            if reply.err == NODEEXISTS:  # an earlier attempt
                reply, = self.roamer.must(("exists", path))
                if reply.err == OK:
                    self.born = reply.value
            elif reply.err == OK:
                self.born = reply.value[1]

    def turn(self):
        chance = self.dice.random()
        path = "%s/%d" % (self.load.root, self.dice.randrange(self.load.nodes))
        value = "%d.%d" % (self.number, self.count)
        self.count += 1
        version = self.guess.get(path, -1) if self.dice.random() < 0.5 else -1
        if chance < 0.05:
            self.queue(value)
        elif chance < 0.08:
            self.burst(value.encode())
        elif chance < 0.35:
            self.note(path, "get", -1, None, self.load.barrier(self.number), ("get", path))
        elif chance < 0.45:
            self.note(path, "delete", version, None, ("delete", path, version))
        elif chance < 0.60:
            self.note(path, "create", -1, value, ("create2", path, value.encode()))
        else:
            self.note(path, "set", version, value, ("set", path, value.encode(), version))

    def note(self, path, kind, version, value, *requests):
        """Does it and writes it down."""
        if self.roamer.client is None:
            self.roamer.connect()
        begin = time.monotonic()
        try:
            reply = self.roamer.call(*requests)[-1]
        except Lost:
            if kind == "get":
                return
            # From the moment that a server has taken the session over, nothing that was asked
            # earlier may happen any more.
            self.unknown += 1
            at = len(self.ops)
            self.ops.append(linear.Op(self.number, path, kind, version, value, begin, None, None, 0))
            self.roamer.connect()
            self.ops[at] = self.ops[at]._replace(end=time.monotonic())
            return
        end, result, zxid = time.monotonic(), (reply.err,), 0
        if reply.err == SYSTEMERROR:  # the disk is full
            self.refused += 1
            return
        if reply.err == OK:
            if kind == "get":
                data, stat = reply.value
                result, zxid = (OK, stat.version, data.decode()), stat.mzxid
                self.guess[path] = stat.version
            elif kind == "set":
                result, zxid = (OK, reply.value.version), reply.value.mzxid
                self.guess[path] = reply.value.version
            elif kind == "create":
                zxid = reply.value[1].mzxid
                self.guess[path] = 0
            else:
                zxid = reply.zxid
        self.ops.append(linear.Op(self.number, path, kind, version, value, begin, end, result, zxid))
        if kind != "get":
            self.wrote(begin, end)

    def burst(self, value):
        """Reads of every kind between writes of a node of its own: each must show just the writes before it."""
        parent = "%s/barrier/%d" % (self.load.root, self.number)
        path = parent + "/n"
        reads = [("get", path), ("exists", path), ("get_acl", path), ("children", parent), ("children2", parent),
                 ("all_children_number", parent), ("multi_read", [("get", path)]), ("sync", path), ("ping",)]
        if not self.load.ensemble.real and all(one.path == Pandod.path for one in self.load.ensemble):
            reads.append(("children_page", parent))
        requests = []
        for write in ("delete", path), ("create", path, b""), ("set", path, value), ("delete", path):
            requests += [write, *self.dice.sample(reads, 3)]
        try:
            replies = self.roamer.call(*requests)
        except Lost:
            return
        data = None
        for request, reply in zip(requests, replies):
            if request not in reads:
                if reply.err == OK:
                    data = None if request[0] == "delete" else request[2]
            elif not shows(request[0], reply, data):
                self.roamer.wrong.append("%r in a burst does not show %r: %r" % (request, data, reply))

    def wrote(self, begin, now):
        self.write_begun = begin
        if self.last_write:
            self.gap = max(self.gap, now - self.last_write)
        self.last_write = now

    def queue(self, value):
        self.queued[value] = None
        begin = time.monotonic()
        try:
            reply, = self.roamer.call(("create", self.load.root + "/queue/n", value.encode(),
                                       zkwire.OPEN_ACL, SEQUENTIAL))
        except Lost:
            return
        if reply.err == OK:
            self.queued[value] = reply.value
            self.wrote(begin, time.monotonic())
        elif reply.err == SYSTEMERROR:
            self.refused += 1
            del self.queued[value]
        else:
            self.roamer.wrong.append("an addition to the queue is refused: %r" % reply)


class Reader(Worker):
    """Only reads, and stays at its server: what is cut off or deposed has somebody to deceive."""

    def __init__(self, load, number, server):
        super().__init__(load, number)
        self.roamer = Roamer([server.address], load.timeout, load.patience, self.dice)

    def run(self):
        while not self.load.stop.wait(self.dice.uniform(0, 2 * self.load.pause)):
            path = "%s/%d" % (self.load.root, self.dice.randrange(self.load.nodes))
            try:
                self.note(path, "get", -1, None, self.load.barrier(self.number), ("get", path))
            except Lost:
                break
            except TimeoutError:
                continue  # its server is away
            except Expired:  # it was, for long
                self.roamer.session = None
            except Exception as error:  # pylint: disable=broad-except
                self.error = "reader %d: %s: %s" % (self.number, type(error).__name__, error)
                break


class Load:
    """Some clients at work on a few nodes, each with a session and an ephemeral node, and a reader
    at each server."""

    counts = iter(range(1, 1 << 30))

    def __init__(self, ensemble, clients=6, nodes=3, timeout=30000, pause=0.004, patience=2.0,
                 addresses=None):
        self.ensemble = ensemble
        self.addresses = addresses or ensemble.addresses
        self.nodes, self.timeout, self.pause, self.patience = nodes, timeout, pause, patience
        self.seed = "load %d" % next(self.counts)
        self.root = "/" + self.seed.replace(" ", "-")
        self.stop = threading.Event()
        self.admin = Roamer(self.addresses, timeout, patience)
        for path in ("", "/queue", "/alive", "/barrier"):
            self.make(self.root + path)
        self.workers = [Worker(self, number) for number in range(clients)]
        self.readers = [Reader(self, clients + n, server) for n, server in enumerate(ensemble)]
        for number in range(clients + len(self.readers)):
            self.make("%s/barrier/%d" % (self.root, number))

    def make(self, path):
        reply, = self.admin.must(("create", path))
        if reply.err not in (OK, NODEEXISTS):
            raise AssertionError("create %s: %r" % (path, reply))

    def barrier(self, number):
        """The request before a read that makes it a linearizable one. A sync of ZooKeeper's comes
        too early now and then, and a deposed leader answers it from its old tree; a write does
        not."""
        if self.ensemble.real:
            return ("set", "%s/barrier/%d" % (self.root, number), b"")
        return ("sync", "/")

    def __enter__(self):
        for worker in self.workers + self.readers:
            worker.start()
        self.moves_on()
        return self

    def __exit__(self, kind, *_):
        if kind is None:
            self.moves_on()
        self.stop.set()
        for worker in self.workers + self.readers:
            worker.roamer.stop.set()
        for worker in self.workers + self.readers:
            worker.join()

    def moves_on(self, workers=None):
        """Waits until each of them has had a write acknowledged that began after this call."""
        workers = workers or self.workers
        now = time.monotonic()
        wait_until(lambda: all(w.error or w.write_begun > now for w in workers), "writes of all clients")

    def errors(self):
        everybody = self.workers + self.readers
        return [w.error for w in everybody if w.error] + \
            [text for w in everybody for text in w.roamer.wrong]

    def history(self):
        return [op for worker in self.workers + self.readers for op in worker.ops]

    def figures(self):
        return "%d operations, %d in doubt, %d connections, longest time without a write %.2f s" % (
            len(self.history()), sum(w.unknown for w in self.workers),
            sum(w.roamer.connects for w in self.workers), max(w.gap for w in self.workers))

    def judge(self, t):
        """After the end, with all servers at work: every server has the same tree, and it is the one
        that the clients were told of."""
        print("# %s" % self.figures(), flush=True)
        t.eq(self.errors(), [], "what clients saw")
        t.ok(not any(w.refused for w in self.workers), "no write is refused for want of room")
        ops = self.history()
        names = None
        for server in self.ensemble.running():
            reader = Roamer([server.address], self.timeout)
            for n in range(self.nodes):
                path = "%s/%d" % (self.root, n)
                begin = time.monotonic()
                reply = reader.must(self.barrier(0), ("get", path))[-1]
                result = (reply.err,) if reply.err else (OK, reply.value[1].version,
                                                         reply.value[0].decode())
                ops.append(linear.Op("at the end, server %d" % server.number, path, "get", -1, None,
                                     begin, time.monotonic(), result,
                                     0 if reply.err else reply.value[1].mzxid))
            names = self.judge_queue(t, server, reader, names)
            self.judge_sessions(t, server, reader)
            reader.close()
        wrong = linear.judge(ops)
        t.ok(wrong is None, "the history is not linearizable: %s" % wrong)
        self.close()

    def judge_queue(self, t, server, reader, names):
        """Each addition is there once, if it was acknowledged; at most once, if not."""
        path = self.root + "/queue"
        found = sorted(reader.must(self.barrier(0), ("children", path))[-1].value)
        if names is not None:
            t.eq(found, names, "server %d has what the others have" % server.number)
            return names
        by_value = {}
        for name in found:
            value = reader.must(("get", path + "/" + name))[0].value[0].decode()
            t.ok(value not in by_value, "%s was added twice" % value)
            by_value[value] = path + "/" + name
        for worker in self.workers:
            for value, name in worker.queued.items():
                t.ok(name is None or by_value.get(value) == name,
                     "%s was acknowledged as %s, and is %s" % (value, name, by_value.get(value)))
        return found

    def judge_sessions(self, t, server, reader):
        for worker in self.workers:
            path = "%s/alive/%d" % (self.root, worker.number)
            reply = reader.must(("exists", path))[0]
            t.ok(reply.err == OK and reply.value == worker.born,
                 "session of client %d, and its ephemeral node, at server %d: %r, not %r"
                 % (worker.number, server.number, reply, worker.born))

    def close(self):
        for worker in self.workers + self.readers:
            worker.roamer.close()
        self.admin.close()
