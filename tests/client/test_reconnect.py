#!/usr/bin/env python3
"""test_reconnect.py HOLDER: what real members do with a handshake that is lost, late or abandoned.
tests/unit/client/test_client_liveness.c models the same behaviour; test_names.py has the unresolvable servers."""

import errno
import os
import pathlib
import re
import socket
import struct
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib/python")]

import ensemble  # noqa: E402
import pandotest  # noqa: E402
import wires  # noqa: E402
import zkwire  # noqa: E402
from ensemble import Ensemble  # noqa: E402
from pandotest import Runner, wait_until  # noqa: E402
from programs import Program  # noqa: E402
from proxy import Proxy  # noqa: E402

LONG_MS = 600000
PANDO_PROTOCOL = 0x70616e01
ACCEPTED, PROPOSED, NO_LEADER, NOT_SERVING = range(4)
ESTABLISHED, SYN_SENT = 1, 2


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
    """As libpando does, which asks for a receipt."""
    sock = zkwire.connect(address)
    sock.sendall(struct.pack(">iiqiqi16s??", 46, PANDO_PROTOCOL, 0, LONG_MS, client.session.id, 16,
                             client.session.password, False, True))
    return sock


def answers(sock: socket.socket) -> list:
    """The notices, and ACCEPTED unless the connection ends before."""
    found = []
    with sock, sock.makefile("rb") as stream:
        while ACCEPTED not in found and (length := int.from_bytes(stream.read(4), "big")):
            found.append(int.from_bytes(stream.read(4), "big") if length == 4 else ACCEPTED)
    return found


def await_move(server: pandotest.Server, client: zkwire.Client) -> None:
    wait_until(lambda: "sid=%#x" % client.session.id not in server.word("cons"), "the other connection's end")


def ready(t: Runner, members: Ensemble) -> None:
    with members[1].client(timeout=LONG_MS) as client:
        t.eq(answers(send_handshake(members[2].address, client)), [PROPOSED, ACCEPTED], "the answers")
        await_move(members[1], client)


def refuses(t: Runner, members: Ensemble) -> None:
    with members[1].client(timeout=LONG_MS) as client, socket.socket() as sock:
        members[1].kill9()
        t.eq(client.sock.recv(1), b"", "the end of its client's connection")
        t.eq(sock.connect_ex(members[1].address), errno.ECONNREFUSED, "a new connection")
    members.mend()


def dead(t: Runner, members: Ensemble) -> None:
    if ensemble.uncuttable:
        t.skip(ensemble.uncuttable)
        return
    with socket.socket() as sock:
        def state_and_retries() -> tuple:
            return struct.unpack("BxB", sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 3))

        members.part([wires.HERE], [1])
        sock.setblocking(False)
        sock.connect_ex(members[1].address)
        wait_until(lambda: state_and_retries()[1] >= 2, "the kernel's retries")
        t.eq(state_and_retries()[0], SYN_SENT, "the state")
        members.heal()
        wait_until(lambda: state_and_retries()[0] == ESTABLISHED, "the same attempt to succeed")


def not_serving(t: Runner, members: Ensemble) -> None:
    with members[1].client(timeout=LONG_MS) as client:
        members[2].kill9()
        marker = pathlib.Path(members[2].data, "state.differs")
        marker.touch()
        members[2].start()
        wait_until(lambda: "digest mismatch" in members[2].words("diag"), "its refusal to serve")
        t.eq(answers(send_handshake(members[2].address, client)), [NOT_SERVING], "the answers")
    members[2].kill9()
    marker.unlink()
    members.mend()


def frozen(t: Runner, members: Ensemble) -> None:
    leader = members.wait_whole()
    follower = members.others(leader)[0]
    with leader.client(timeout=LONG_MS) as client:
        follower.pause()
        with send_handshake(follower.address, client) as sock:
            follower.resume()
            t.eq(answers(sock), [PROPOSED, ACCEPTED], "the answers")
        await_move(leader, client)


def no_quorum(t: Runner, members: Ensemble) -> None:
    with members[1].client(timeout=LONG_MS) as client:
        for other in members.others(members[1]):
            other.kill9()
        wait_until(lambda: members[1].mode() is None, "it to miss the others")
        with send_handshake(members[1].address, client) as sock:
            line = members[1].output.wait_line(lambda line: "milliseconds waited" in line, zkwire.PATIENCE)
            t.ok(re.search(r"waited\D*\d{4}", line), "it reports a second or more: " + line)
            t.eq(answers(sock), [NO_LEADER], "the answers")


def main() -> None:
    ensemble.enter()
    options, server_class = pandotest.arguments(__doc__, lambda parser: parser.add_argument("holder"))
    runner = Runner(options, server_class)
    with Ensemble(server_class, start=False) as members:
        members[3].own = {"minSessionTimeout": 1000, "maxSessionTimeout": 1000}
        for member in members:
            member.start()
        members.wait_whole()
        runner.run("a lost answer from a member with a lower limit costs no lock", unequal_limits, members,
                   options.holder)
        runner.run("a ready member sends a receipt, and moves the session", ready, members)
        runner.run("a member that has ended closes and refuses connections", refuses, members)
        runner.run("an attempt at a dead host waits until that is back", dead, members)
        runner.run("a member that does not serve declines without a receipt", not_serving, members)
        runner.run("a frozen member accepts a handshake, and moves the session when it wakes", frozen, members)
        runner.run("a member without a quorum holds a handshake before it refuses", no_quorum, members)
    runner.finish()


if __name__ == "__main__":
    main()
