"""What administrators do to an ensemble, by the manual: clients notice nothing of it."""

import os
import subprocess
import threading

from command import pando
from pandotest import rot_on_the_way, wait_until
from roaming import Load
from trials import rule


class Plain(threading.Thread):
    """A client as they mostly are: one server, and no request is made a second time."""

    def __init__(self, server):
        super().__init__(daemon=True)
        self.client = server.client(timeout=10000)
        self.path = self.client.must("create", "/plain-", flags=3)  # ephemeral, numbered
        self.stop = threading.Event()
        self.count, self.error = 0, None

    def run(self):
        try:
            while not self.stop.is_set():
                stat = self.client.must("set", self.path, b"%d" % self.count)
                self.count += 1
                if stat.version != self.count:
                    raise AssertionError("set %d made version %d" % (self.count, stat.version))
        except Exception as error:  # pylint: disable=broad-except
            self.error = repr(error)

    def moves_on(self):
        before = self.count
        wait_until(lambda: self.error or self.count > before + 1, "a plain client's next writes")


@rule("care: all servers are upgraded in turn under load, and clients of the others notice nothing", own=True)
def rolling_upgrade(t):
    t.only_pandod()
    with t.ensemble(start=False) as e:
        for server in e:
            server.own = {"entryLevel": "12"}  # as an older version has it
            server.start()
        e.wait_whole()
        with Load(e) as load:
            for server in e:
                wait_until(lambda: pando("-s", e.hosts, "status")[0] == 0, "pando status to succeed", pause=0.2)
                others = [Plain(other) for other in e.others(server)]
                for client in others:
                    client.start()
                    client.moves_on()
                server.terminate()
                server.own = {}
                server.start()
                wait_until(server.mode, "it to serve")
                for client in others:
                    client.moves_on()
                    client.stop.set()
                    client.join()
                    t.eq(client.error, None, "a client of another server, while %d restarts" % server.number)
                    client.client.close_session()
            load.moves_on()
        e.wait_whole()
        load.judge(t)
        wait_until(lambda: {server.metric("zk_pando_entry_level") for server in e} == {13}, "the new rules everywhere")


def flip_in_log(server, text):
    """Changes a bit of that text in the log of a server that is down; how often it was there."""
    folder, found = os.path.join(server.data, "log"), 0
    for name in os.listdir(folder):
        with open(os.path.join(folder, name), "r+b") as log:
            at = log.read().find(text)
            if at >= 0:
                log.seek(at)
                log.write(bytes([text[0] ^ 1]))
                found += 1
    return found


@rule("care: a member whose log has rotted is mended by the others, and then counts again", own=True)
def rot(t):
    t.only_pandod()
    with t.ensemble({"stateIntervalMs": 60000}) as e:
        leader = e.wait_whole()
        rotten, third = e.others(leader)
        with leader.client() as c:
            c.must("create", "/rot", b"acknowledged by all")
            for n in range(50):
                c.must("set", "/", b"%d" % n)
        with rotten.client() as c:
            c.must("sync", "/")
        rotten.kill9()
        t.eq(flip_in_log(rotten, b"acknowledged by all"), 1, "it stands in its log")
        with Load(e) as load:
            rotten.start()
            e.wait_whole()
            t.ok("the log is corrupt; it is truncated" in rotten.stderr(),
                 "it says so: %r" % rotten.stderr())
        load.judge(t)
        third.kill9()
        e.wait_leader([leader, rotten])
        leader.kill9()
        third.start()
        e.wait_leader([rotten, third])
        with rotten.client() as c:
            c.must("sync", "/")
            t.eq(c.must("get", "/rot")[0], b"acknowledged by all", "what had rotted")


@rule("care: a member whose state file has rotted unseen makes it again, once it has noticed", own=True)
def rot_unseen(t):
    t.only_pandod()
    with t.ensemble({"stateIntervalMs": 100}) as e:
        leader = e.wait_whole()
        rotten = e.others(leader)[0]
        with leader.client() as c:
            for n in range(300):
                c.must("create", "/%d" % n, b"x" * 100)
        with rotten.client() as c:
            c.must("sync", "/")
        rotten.terminate()
        rot_on_the_way(os.path.join(rotten.data, "state.db"))
        rotten.start()
        with leader.client() as c:
            c.must("create", "/later")
        t.eq(rotten.wait(), 1, "the first write to it ends the server")
        rotten.start()
        e.wait_whole()
        with leader.client() as c:
            c.must("create", "/last")
        with rotten.client() as c:
            c.must("sync", "/")
            t.eq(len(c.must("children", "/")), 303, "it has everything")
        t.ok(os.path.exists(os.path.join(rotten.data, "state.damaged")), "what was damaged is kept")
        t.eq(rotten.terminate(), 0, "status")


@rule("care: the last server that is left may have a rotten log: once started, it begins a new ensemble", own=True)
def rot_of_the_last(t):
    t.only_pandod()

    def begin():
        done = subprocess.run([last.path, "--no-wait", "--new-ensemble", last.data], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, check=False)
        return done.returncode, done.stdout.decode()
    with t.ensemble({"stateIntervalMs": 60000}) as e:
        last = e.wait_whole()
        with last.client() as c:
            for text in b"before", b"that which rots", b"behind":
                c.must("create", "/" + text.decode().replace(" ", "-"), text)
        for server in e:
            server.kill9()
        t.eq(flip_in_log(last, b"that which rots"), 1, "it stands in its log")
        status, text = begin()
        t.ok(status == 1 and "start and stop this server once" in text, "what to do: %r" % text)
        last.start()
        wait_until(lambda: last.stderr().count("serving on") == 2, "it to put the damage aside")
        last.terminate()
        status, text = begin()
        t.ok(status == 0 and "had lost and not yet resynced" in text, text)
        last.start()
        wait_until(last.mode, "it to serve")
        with last.client() as c:
            t.eq(sorted(c.must("children", "/")), ["before", "zookeeper"], "what stood before the damage")
