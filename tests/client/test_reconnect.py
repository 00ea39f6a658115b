#!/usr/bin/env python3
"""test_reconnect.py HOLDER: what real members do with a handshake that is lost, late or abandoned.
tests/unit/client/test_client_liveness.c models the same behaviour."""

import os
import re
import socket
import struct
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib/python")]

import pandotest  # noqa: E402
import zkwire  # noqa: E402
from ensemble import Ensemble  # noqa: E402
from pandotest import Runner, wait_until  # noqa: E402
from programs import Program  # noqa: E402
from proxy import Proxy  # noqa: E402

LONG_MS = 600000


class Mute(Proxy):
    """Once muted, it loses the next answer, and then the network."""

    is_muted = False

    def _to_client(self, server: socket.socket, client: socket.socket) -> None:
        if not self.is_muted:
            super()._to_client(server, client)
        elif server.recv(1):
            self.shut()


def unequal_limits(t: Runner, members: Ensemble, holder: str) -> None:
    with Mute(members[1].address) as proxy, Program(holder, proxy.hosts, str(LONG_MS)) as first, \
            members[1].client(timeout=LONG_MS) as observer:
        first.line("TAKEN")
        proxy.address, proxy.is_muted = members[3].address, True
        proxy.cut()
        wait_until(lambda: not proxy.open.is_set(), "the lost answer")
        with members[3].client(timeout=LONG_MS) as new:
            t.eq(new.session.timeout, 1000, "the timeout of a new session")
        with members[1].client(timeout=4000) as idle:
            idle.must("create", "/idle", flags=zkwire.EPHEMERAL)
            wait_until(lambda: observer.err("exists", "/idle") == zkwire.NONODE, "a later session's expiry")
        t.eq(len(observer.must("children", "/l")), 1, "the holder's node")


def send_handshake(address: tuple, client: zkwire.Client) -> socket.socket:
    sock = zkwire.connect(address)
    sock.sendall(struct.pack(">iiqiqi16s", 44, 0, 0, LONG_MS, client.session.id, 16, client.session.password))
    return sock


def frozen(t: Runner, members: Ensemble) -> None:
    leader = members.wait_whole()
    follower = members.others(leader)[0]
    with leader.client(timeout=LONG_MS) as client:
        follower.pause()
        with send_handshake(follower.address, client) as sock:
            follower.resume()
            t.ok(sock.recv(1), "the answer")
        wait_until(lambda: "sid=%#x" % client.session.id not in leader.word("cons"), "the other connection's end")


def no_quorum(t: Runner, members: Ensemble) -> None:
    with members[1].client(timeout=LONG_MS) as client:
        for other in members.others(members[1]):
            other.kill9()
        with send_handshake(members[1].address, client) as sock:
            line = members[1].output.wait_line(lambda line: "milliseconds waited" in line, zkwire.PATIENCE)
            t.ok(re.search(r"waited\D*\d{4}", line), "it reports a second or more: " + line)
            t.eq(sock.recv(1), b"", "the answer")


def main() -> None:
    options, server_class = pandotest.arguments(__doc__, lambda parser: parser.add_argument("holder"))
    runner = Runner(options, server_class)
    with Ensemble(server_class, start=False) as members:
        members[3].own = {"minSessionTimeout": 1000, "maxSessionTimeout": 1000}
        for member in members:
            member.start()
        members.wait_whole()
        runner.run("a lost answer from a member with a lower limit costs no lock", unequal_limits, members,
                   options.holder)
        runner.run("a frozen member accepts a handshake, and moves the session when it wakes", frozen, members)
        runner.run("a member without a quorum holds a handshake before it refuses", no_quorum, members)
    runner.finish()


if __name__ == "__main__":
    main()
