"""What an ensemble makes of the server lines in its members' configurations."""

import contextlib

import pytest

import pandotest
from pandotest import free_port, wait_until

pytestmark = [pytest.mark.threads, pytest.mark.gate(stage="address"), pytest.mark.gate(stage="thread")]


def lines(numbers):
    """server.N of each, at ports that nobody has."""
    return {"server.%d" % n: "127.0.0.1:%d" % free_port() for n in numbers}


@contextlib.contextmanager
def three(settings):
    """Three servers that are started together, since none serves without another."""
    with contextlib.ExitStack() as stack:
        servers = []
        for n in (1, 2, 3):
            s = stack.enter_context(pandotest.Pandod(dict(settings, serverId=n), port=free_port(), start=False))
            s.spawn()
            servers.append(s)
        for s in servers:
            s.ready()
        yield servers


def restart_all(servers, settings):
    for s in servers:
        s.kill9()
    for s in servers:
        s.settings = dict(settings, serverId=s.settings["serverId"])
        s.spawn()
    for s in servers:
        s.ready()


def listed(client):
    """The ensemble's own list, without its version; it stands in the tree soon after the first leader's election."""
    def look():
        text = client.must("get", "/zookeeper/config")[0]
        return b"server.3=" in text and text.rsplit(b"\n", 1)[0]
    return wait_until(look, "the list is in the tree")


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if t.server_class.real:
        pandotest.skip("this is pandod's own manner")


def test_moved(t):
    """An ensemble whose servers have all moved.

    Nobody is where the ensemble's own list has it, so nobody can agree on a new one either."""
    with three(lines((1, 2, 3))) as servers:
        with servers[0].client() as c:
            c.must("create", "/a", b"before")
            old = listed(c)
        restart_all(servers, lines((1, 2, 3)))
        for s in servers:
            pandotest.wait_until(lambda: "Mode: " in s.word("srvr"), "it to serve")
            with s.client() as c:
                c.must("sync", "/a")
                t.eq(c.must("get", "/a")[0], b"before", "the tree is there")
        with servers[1].client() as c:
            c.must("set", "/a", b"after")
            t.eq(listed(c), old, "the list stays until somebody changes it")


def test_other_lines(t):
    """Lines of servers that do not belong to it.

    The ensemble's list counts, and a start tells where the configuration has another."""
    first = lines((1, 2, 3))
    with three(first) as servers:
        with servers[0].client() as c:
            c.must("create", "/a")
            old = listed(c)
        servers[0].terminate()  # a member may serve the list before its own disk has it
        del servers[0].settings["server.3"]
        servers[0].settings.update(lines((4,)))
        servers[0].start()
        said = servers[0].output.text()
        t.ok("server.4 does not belong to the ensemble" in said, "of the line too many: %r" % said)
        t.ok("server 3 is a member, but" in said, "of the missing line: %r" % said)
        with servers[0].client() as c:
            t.eq(listed(c), old, "the list is as before")
