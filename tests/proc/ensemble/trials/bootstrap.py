"""Bootstrap with server lines that differ or were edited, and with more than one ensemble to join."""

import os

from pandotest import wait_until
from trials import rule
from trials.one_tree import ALONE, children, ensemble_id, found_without_voting, waits_for, write


@rule("bootstrap: a founder that is restarted alone does not keep the ensemble's id", own=True)
def restarted_alone(t):
    with t.ensemble(start=False) as e:
        first = found_without_voting(e)
        e[2].names, e[2].own = [2], {"standaloneEnabled": "true"}
        e[3].names, e[3].own = [3], ALONE
        for number in (2, 3):
            e[number].start()
        for number in (2, 3):
            wait_until(e[number].mode, "server %d to serve" % number)
        t.eq([ensemble_id(e[number]) == first for number in (2, 3)], [False, False], "who has the old id")


@rule("bootstrap: a founder does not count servers that would settle for a smaller quorum", own=True)
def smaller_quorum(t):
    with t.ensemble(count=5, start=False) as e:
        e[2].names = e[3].names = [1, 2, 3]
        for number in (1, 2, 3):
            e[number].start()
        waits_for(e[1], "different server.N lines")
        e.mend()
        t.eq(len({ensemble_id(server) for server in e}), 1, "ensemble ids, once 4 and 5 are there")


@rule("bootstrap: db.autocreate=false and a late initialize file begin no tree beside ZooKeeper's data", own=True)
def late_initialize(t):
    with t.ensemble({**ALONE, "db.autocreate": "false"}, count=1, start=False) as e:
        s = e[1]
        os.makedirs(os.path.join(s.data, "version-2"))
        open(os.path.join(s.data, "version-2", "snapshot.0"), "wb").close()
        s.start()
        waits_for(s, "initialize")
        open(os.path.join(s.data, "initialize"), "wb").close()
        wait_until(lambda: s.process.poll() is not None or s.mode(), "the server to exit or serve")
        t.eq(s.process.poll(), 1, "its exit status")
        s.wait()
        t.ok("ignoreZooKeeperData" in s.output.text(), "the remedy: %r" % s.output.text())
        s.own = {"ignoreZooKeeperData": "true"}
        s.start()
        wait_until(s.mode, "it to serve with the key")
        write(s, "/new")
        t.eq(children(s), ["new"], "its tree")


@rule("bootstrap: a founder that is left alone restarts itself, and keeps its name and ports", own=True)
def left_alone(t):
    with t.ensemble(start=False) as e:
        def name():
            with open("/proc/%d/comm" % e[1].process.pid, encoding="utf-8") as comm:
                return comm.read()

        found_without_voting(e, keep=[1])
        before = name()
        waits_for(e[1], "majority of the servers")
        t.eq(name(), before, "the name of the process")
        e.mend()
        write(e[1], "/a")
        t.eq([children(server) for server in e], [["a"]] * 3, "the ensemble is completed")
