"""What real members do with a handshake that is lost, late or abandoned.
tests/unit/client/test_client_liveness.c models the same behaviour; test_names.py has the unresolvable servers."""

import errno
import pathlib
import re
import socket
import struct

import pytest

import built
import ensemble
import pandotest
import wires
import zkwire
from ensemble import Ensemble
from pandotest import Checks, wait_until
from programs import Program
from proxy import Proxy

HOLDER = built.target("tests/client/client_holder")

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


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    ensemble.enter()


@pytest.fixture(scope="module")
def members(t):
    with Ensemble(t.server_class, start=False) as members:
        members[3].own = {"minSessionTimeout": 1000, "maxSessionTimeout": 1000}
        for member in members:
            member.start()
        members.wait_whole()
        yield members


@pytest.fixture
def holder():
    return HOLDER


def test_unequal_limits(t: Checks, members: Ensemble, holder: str) -> None:
    """A lost answer from a member with a lower limit costs no lock."""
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


def test_ready(t: Checks, members: Ensemble) -> None:
    """A ready member sends a receipt, and moves the session."""
    with members[1].client(timeout=LONG_MS) as client:
        t.eq(answers(send_handshake(members[2].address, client)), [PROPOSED, ACCEPTED], "the answers")
        await_move(members[1], client)


def test_refuses(t: Checks, members: Ensemble) -> None:
    """A member that has ended closes and refuses connections."""
    with members[1].client(timeout=LONG_MS) as client, socket.socket() as sock:
        members[1].kill9()
        t.eq(client.sock.recv(1), b"", "the end of its client's connection")
        t.eq(sock.connect_ex(members[1].address), errno.ECONNREFUSED, "a new connection")
    members.mend()


def test_dead(t: Checks, members: Ensemble) -> None:
    """An attempt at a dead host waits until that is back."""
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


def test_not_serving(t: Checks, members: Ensemble) -> None:
    """A member that does not serve declines without a receipt."""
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


def test_frozen(t: Checks, members: Ensemble) -> None:
    """A frozen member accepts a handshake, and moves the session when it wakes."""
    leader = members.wait_whole()
    follower = members.others(leader)[0]
    with leader.client(timeout=LONG_MS) as client:
        follower.pause()
        with send_handshake(follower.address, client) as sock:
            follower.resume()
            t.eq(answers(sock), [PROPOSED, ACCEPTED], "the answers")
        await_move(leader, client)


def test_no_quorum(t: Checks, members: Ensemble) -> None:
    """A member without a quorum holds a handshake before it refuses."""
    with members[1].client(timeout=LONG_MS) as client:
        for other in members.others(members[1]):
            other.kill9()
        wait_until(lambda: members[1].mode() is None, "it to miss the others")
        with send_handshake(members[1].address, client) as sock:
            line = members[1].output.wait_line(lambda line: "milliseconds waited" in line, zkwire.PATIENCE)
            t.ok(re.search(r"waited\D*\d{4}", line), "it reports a second or more: " + line)
            t.eq(answers(sock), [NO_LEADER], "the answers")
