"""A member whose own name does not resolve yet waits for it. The test has a network and a hosts file of its own."""

import pathlib
import socket
import subprocess
import tempfile

import pytest

import pandotest
import wires
import zkwire
from pandotest import wait_until

pytestmark = pytest.mark.no_asan

LOCAL = "127.0.0.1 localhost\n"


class Member(pandotest.Pandod):
    """The only member of its ensemble, so that it serves as soon as it can listen."""

    def __init__(self, peer_host, client_host):
        super().__init__(port=pandotest.free_port(), start=False)
        self.line = f"server.1={peer_host}:2888:3888;{client_host}:{self.port}"
        self.spawn()

    def command(self):
        config = pathlib.Path(self.folder, "pando.conf")
        config.write_text(f"dataDir={self.data}\nstandaloneEnabled=no\n4lw.commands.whitelist=*\n{self.line}\n",
                          encoding="utf-8")
        return [self.path, "-c", str(config), "--id", "1"]

    def logs(self, text):
        wait_until(lambda: text in self.stderr(), f"{text!r} in the log")


@pytest.fixture(scope="module")
def etc():
    with tempfile.TemporaryDirectory(prefix="pando-test-") as directory:
        etc = pathlib.Path(directory)
        try:
            wires.enter()
            for name, text in (("hosts", LOCAL), ("nsswitch.conf", "hosts: files\n"),
                               ("resolv.conf", "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n")):
                (etc / name).write_text(text)
                subprocess.run(["mount", "--bind", etc / name, f"/etc/{name}"], check=True)
        except (wires.NotPermitted, subprocess.CalledProcessError) as why:
            pandotest.lacks_privilege(str(why))
        yield etc


@pytest.mark.parametrize("purpose, hosts", [
    pytest.param("other servers", ("me.test", "127.0.0.1"), id="the name for other servers appears later"),
    pytest.param("clients", ("127.0.0.1", "me.test"), id="the name for clients appears later"),
])
def test_appears_later(t, etc, purpose, hosts):
    (etc / "hosts").write_text(LOCAL)
    with Member(*hosts) as member:
        member.logs(f"cannot listen for {purpose} yet: this server's own name me.test does not resolve")
        if purpose != "clients":
            t.eq(zkwire.four_letters(member.address, "ruok"), "imok", "a probe meanwhile")
            t.ok("waiting for its own name" in zkwire.four_letters(member.address, "diag"), "diag says why")
        (etc / "hosts").write_text(LOCAL + "127.0.0.1 me.test\n")
        member.logs("own name me.test now resolves to 127.0.0.1")
        wait_until(lambda: "Mode:" in zkwire.four_letters(member.address, "srvr"), "it serves")
        with member.client() as client:
            t.eq(client.err("create", "/a"), zkwire.OK, "a write")


@pytest.mark.parametrize("hosts", [
    pytest.param(("me.test", "127.0.0.1"), id="SIGTERM while it waits for the name for other servers"),
    pytest.param(("127.0.0.1", "me.test"), id="SIGTERM while it waits for the name for clients"),
])
def test_stops(t, etc, hosts):
    (etc / "hosts").write_text(LOCAL)
    with Member(*hosts) as member:
        member.logs("does not resolve")
        t.eq(member.terminate(), 0, "exit status")
        t.ok(not pathlib.Path(member.data, "log").exists(), "nothing was written")


def test_stale_record(t, etc):
    """The name points to another host at first."""
    (etc / "hosts").write_text(LOCAL + "192.0.2.1 me.test\n")
    with Member("me.test", "127.0.0.1") as member:
        member.logs("own name me.test resolves to no address of this host")
        (etc / "hosts").write_text(LOCAL + "127.0.0.1 me.test\n")
        member.logs("serving on")
        t.eq(member.terminate(), 0, "exit status")


def test_stops_while_the_resolver_hangs(t, etc):
    """SIGTERM while the resolver hangs."""
    (etc / "hosts").write_text(LOCAL)
    (etc / "nsswitch.conf").write_text("hosts: files dns\n")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 53))
        with Member("me.test", "me.test") as member:
            member.logs("no reply from the resolver")
            t.eq(member.terminate(), 0, "exit status")
