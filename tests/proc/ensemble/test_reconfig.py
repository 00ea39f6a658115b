"""reconfig: its syntax, what it refuses, the order of its checks, and the content of /zookeeper/config."""

import re

import pytest

import pandotest
from command import expect, pando
from ensemble import Ensemble
from pandotest import free_port
from zkwire import BADARGUMENTS, BADVERSION, NOAUTH, Closed

pytestmark = [pytest.mark.quick, pytest.mark.asan]

NEWCONFIGNOQUORUM = -13
SETTINGS = {"reconfigEnabled": "true",
            "DigestAuthenticationProvider.superDigest": "super:D/InIHSb7yEEbrWz8b9l71RjZJU="}  # super:test


def superuser(server):
    client = server.client()
    client.must("auth", "digest", b"super:test")
    return client


def config(client):
    client.must("sync", "/")
    return client.must("get", "/zookeeper/config")[0].decode()


def members(text):
    return dict(re.findall(r"^server\.(\d+)=(.*)$", text, re.M))


def observer(number):
    return "server.%s=127.0.0.1:%d:%d:observer;%d" % (number, free_port(), free_port(), free_port())


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if t.server_class.real:
        pandotest.skip("pando's own limits are tested here too")


@pytest.fixture(scope="module")
def e(t):
    with Ensemble(t.server_class, settings=SETTINGS) as e:
        yield e


def test_syntax(t, e):
    """Members are given in properties syntax."""
    with superuser(e[1]) as c:
        before = config(c)
        lines = before.splitlines()
        for what, text in (
                ("the content of the znode", before),
                ("commas", ",".join(lines)),
                ("CRLF, comments and blank lines", "# members\r\n\r\n" + "\r\n".join(lines) + "\r\n"),
                ("blanks and colons", "\n".join("  " + line.replace("=", " : ") + " " for line in lines)),
                ("Properties.store's escapes", before.replace(":", "\\:")),
                ("continued lines", before.replace(";", "\\\n    ;"))):
            t.eq(members(c.must("reconfig", None, None, text)[0].decode()), members(before), what)
        port = free_port(), free_port()
        added = c.must("reconfig", " server.4 = 127.0.0.1:%d:observer ,\nserver.5=127.0.0.1:%d:%d:observer\n"
                       % (port[0], port[1], port[1]))[0].decode()
        for number in "45":
            ports = members(added)[number].split(":")[1:3]
            t.ok(ports[0] != ports[1], "the election port differs from the peer port: %r" % added)
        t.eq(members(c.must("reconfig", None, "4, 5")[0].decode()), members(before), "both removed")


def add(e, line):
    return pando(e, "--auth", "digest:super:test", "members", "--add", line)


def test_refusals(t, e):
    """What a configuration file may not say is refused."""
    with superuser(e[2]) as c:
        before = config(c)
        taken = "127.0.0.1:%d:1:observer" % e[1].ports[1]
        for what, request in (
                ("an id above 255", (observer(300),)),
                ("the same in a full list", (None, None, before + "\n" + observer(256))),
                ("another member's address", ("server.4=" + taken,)),
                ("the same in a full list", (None, None, before + "\nserver.4=" + taken)),
                ("two new members at one address", ("server.4=localhost:1:observer,server.5=LOCALHOST:1:observer",)),
                ("another key", (None, None, before + "\ntickTime=1")),
                ("groups", (None, None, before + "\ngroup.1=1:2:3")),
                ("only observers", (None, None, before.replace("participant", "observer"))),
                ("no members", (None, None, "version=1")),
                ("nothing to add", ("# nobody",)),
                ("a bad escape", ("server.4=\\u12:1",)),
                ("a very long line", ("server.4=" + "a" * 100000 + ":1",))):
            t.eq(c.err("reconfig", *request), BADARGUMENTS, what)
        t.eq(config(c), before, "nothing has changed")


def test_order_of_checks(t, e):
    """Checks come in ZooKeeper's order."""
    leader = e.wait_whole()
    follower, stopped = e.others(leader)
    stopped.terminate()
    pandotest.wait_until(lambda: leader.metric("zk_followers") == 1, "the leader to miss a follower")
    for server in (leader, follower):
        with server.client() as c:
            before = config(c)
            t.eq(c.err("reconfig", "some thing", None, None, 1 << 40), BADVERSION, "the version comes first")
            t.eq(c.err("reconfig", "some thing"), BADARGUMENTS, "then the syntax")
            t.eq(c.err("reconfig", None, str(follower.number)), NEWCONFIGNOQUORUM, "then the new quorum")
            t.eq(c.err("reconfig", observer(4)), NOAUTH, "then the ACL")
            t.eq(c.err("reconfig", None, str(stopped.number)), NOAUTH, "also for a removal")
            t.eq(c.err("reconfig", observer(999)), NOAUTH, "pando's own limit on ids comes last")
            t.eq(config(c), before, "nothing has changed")


def test_client_addresses(t, e):
    """Client addresses are shown only if every participant has one."""
    with superuser(e[1]) as c:
        def shown(*request):
            c.must("reconfig", *request)
            return config(c).count(";")

        lines = config(c).splitlines()[:3]
        t.eq(shown(observer(4).split(";")[0]), 3, "an observer needs none")
        t.eq([shown(line.split(";")[0]) for line in lines], [0, 0, 0], "they are taken away one by one")
        t.eq(shown(observer(4)), 0, "an observer alone has one")
        line = observer(4).replace(";", ";127.0.0.1:")
        t.ok(line in c.must("reconfig", line)[0].decode(), "the reply has it")
        t.ok(line in c.must("reconfig", None, None, config(c))[0].decode(), "a list that is written back keeps it")
        t.eq([shown(line) for line in lines], [0, 0, 4], "they are given one by one")
        c.must("reconfig", None, "4")
    for line in lines[0].split(";")[0], lines[1]:
        expect(t, add(e, line), 0, "Curator keeps the servers")
    t.ok("Curator" not in expect(t, add(e, lines[0]), 0), "no warning once all have one")


def test_client_addresses_in_files(t):
    """The client addresses of a part of the members are hidden."""
    def shown(server):
        with server.client() as c:
            return config(c).count(";")

    with Ensemble(t.server_class, settings=SETTINGS, start=False) as e:
        e[3].own.update(clientPort=e[3].port, clientPortAddress=e[3].host)
        for server in e:
            server.own["server.3"] = e[3].line().split(";")[0]
        e.mend()
        pandotest.wait_until(lambda: not any(map(shown, e)), "the addresses to go")
        with e[1].client() as c:
            t.eq(len({config(c) for _ in range(100)}), 1, "versions of the list from then on")


def test_first_session(t):
    """No session of a new ensemble sees an empty member list."""
    with Ensemble(t.server_class, start=False) as e:
        for server in e:
            server.start()

        def first_read():
            try:
                with e[1].client() as c:
                    return [c.must("get", "/zookeeper/config")[0].decode()]
            except (OSError, Closed):
                return None
        text, = pandotest.wait_until(first_read, "a session", pause=0)
        t.eq(sorted(members(text)), ["1", "2", "3"], "what the first session reads")
