#!/usr/bin/env python3
"""A member whose own name does not resolve yet waits for it. The test has a network and a hosts file of its own."""

import pathlib
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib/python"))

import pandotest  # noqa: E402
import wires  # noqa: E402
import zkwire  # noqa: E402
from pandotest import wait_until  # noqa: E402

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


def appears_later(t, etc, purpose, hosts):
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


def stale_record(t, etc):
    (etc / "hosts").write_text(LOCAL + "192.0.2.1 me.test\n")
    with Member("me.test", "127.0.0.1") as member:
        member.logs("own name me.test resolves to no address of this host")
        (etc / "hosts").write_text(LOCAL + "127.0.0.1 me.test\n")
        member.logs("serving on")
        t.eq(member.terminate(), 0, "exit status")


def stops(t, etc, hosts):
    (etc / "hosts").write_text(LOCAL)
    with Member(*hosts) as member:
        member.logs("does not resolve")
        t.eq(member.terminate(), 0, "exit status")
        t.ok(not pathlib.Path(member.data, "log").exists(), "nothing was written")


def stops_while_the_resolver_hangs(t, etc):
    (etc / "hosts").write_text(LOCAL)
    (etc / "nsswitch.conf").write_text("hosts: files dns\n")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 53))
        with Member("me.test", "me.test") as member:
            member.logs("no reply from the resolver")
            t.eq(member.terminate(), 0, "exit status")


def main():
    options, server_class = pandotest.arguments(__doc__)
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
        runner = pandotest.Runner(options, server_class)
        for purpose, hosts in (("other servers", ("me.test", "127.0.0.1")), ("clients", ("127.0.0.1", "me.test"))):
            runner.run(f"the name for {purpose} appears later", appears_later, etc, purpose, hosts)
            runner.run(f"SIGTERM while it waits for the name for {purpose}", stops, etc, hosts)
        runner.run("the name points to another host at first", stale_record, etc)
        runner.run("SIGTERM while the resolver hangs", stops_while_the_resolver_hangs, etc)
    runner.finish()


if __name__ == "__main__":
    main()
