"""Sessions with a grace period, on real sockets. Every session has a timeout of an hour, so
whatever ends while the test waits has ended by its grace period."""

import os
import signal
import socket
import struct
import tempfile

import pytest

import built
import pandotest
import pki
import zkwire
from behaviour.once import Once
from ensemble import Ensemble
from pandotest import Checks, Server, wait_until
from programs import PATIENCE, Program, runs

HOUR = {"minSessionTimeout": 3600000, "maxSessionTimeout": 3600000}
PING, PING_XID = 11, -2
LOGIN_REQUIRED = -124
LINE = "/app/scheduler/leader"


def wait_for_runs(program: Program) -> None:
    seen = len(runs(program))
    wait_until(lambda: len(runs(program)) > seen + 1, "more runs", PATIENCE)


def kill_and_take_over(t: Checks, victim: Program, standby: Program) -> None:
    victim.process.kill()
    victim.end()
    wait_for_runs(standby)
    numbers = runs(victim, standby)
    t.eq(len(set(numbers)), len(numbers), "no run twice")


def set_grace(client: Once, grace_ms: int) -> int:
    return client.call_raw(PING, zkwire.i32(grace_ms), xid=PING_XID).err


def reset_and_wait_for_expiry(server: Server, grace_ms: int) -> None:
    with Once(server.address) as client, server.client() as observer:
        client.must("create", "/reset", flags=zkwire.EPHEMERAL)
        set_grace(client, grace_ms)
        client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.sock.close()
        wait_until(lambda: observer.err("exists", "/reset") == zkwire.NONODE, "the expiry", PATIENCE)


@pytest.fixture
def scheduler():
    return built.SCHEDULER


def test_killed_at_a_follower(t: Checks, scheduler: str) -> None:
    """A leader that is killed at a follower is replaced."""
    with Ensemble(t.server_class, settings=HOUR) as ensemble:
        follower = ensemble.others(ensemble.wait_leader())[0]
        with Program(scheduler, follower.hosts, "ann") as ann:
            wait_for_runs(ann)
            with Program(scheduler, ensemble.hosts, "bob") as bob:
                kill_and_take_over(t, ann, bob)
        t.ok(sum(member.metric("zk_pando_grace_sessions_expired") for member in ensemble) >= 1, "it is counted")
        wait_until(lambda: "must reconnect within its grace period" in follower.stderr(), "a line in the log")


def test_killed_with_tls(t: Checks, scheduler: str) -> None:
    """So is one that uses TLS."""
    with tempfile.TemporaryDirectory(prefix="pando-takeover-") as directory:
        ca, port = pki.CA(directory), pandotest.free_port()
        member = ca.member("zk")
        settings = {**HOUR, **ca.settings(member), "secureClientPort": port, "secureClientPortAddress": "127.0.0.1"}
        tls = ["env", "PANDO_CA=" + ca.cert, "PANDO_CERT=" + member.cert, "PANDO_KEY=" + member.key]
        with t.server(settings) as server, Program(*tls, scheduler, "127.0.0.1:%d" % port, "ann") as ann:
            wait_for_runs(ann)
            with Program(scheduler, server.hosts, "bob") as bob:
                kill_and_take_over(t, ann, bob)


def test_paused(t: Checks, scheduler: str) -> None:
    """One that is paused keeps its session, and steps down when it resumes."""
    with t.server(HOUR) as server, Program(scheduler, server.hosts, "ann") as ann, server.client() as observer:
        wait_for_runs(ann)
        ann.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, ann.process.pid, os.WSTOPPED)
        nodes = observer.must("children", LINE)
        with Program(scheduler, server.hosts, "bob") as bob:
            reset_and_wait_for_expiry(server, 1500)  # longer than the scheduler's grace period
            t.ok(set(nodes) <= set(observer.must("children", LINE)), "silence does not end the session")
            ann.process.send_signal(signal.SIGCONT)
            wait_for_runs(bob)  # so ann has given up and deleted her node
            bob.process.terminate()
            wait_for_runs(ann)


def test_before_a_required_login(t: Checks) -> None:
    """Pings may precede a required login for a while."""
    settings = {"enforce.auth.enabled": "true", "enforce.auth.schemes": "digest", "minSessionTimeout": 600,
                "maxSessionTimeout": HOUR["maxSessionTimeout"]}
    with t.server(settings) as server:
        with Once(server.address, timeout=HOUR["maxSessionTimeout"]) as client:
            reply = client.call_raw(PING, zkwire.i32(1000), xid=PING_XID)
            t.eq((reply.err, reply.zxid), (zkwire.OK, 0), "a ping with a grace period is answered, without the zxid")
            t.ok(client.err("exists", "/") != zkwire.OK, "nothing else is")
        with Once(server.address, timeout=HOUR["maxSessionTimeout"]) as client:
            t.eq(set_grace(client, 1), LOGIN_REQUIRED, "nor a ping with a bad one")
        with Once(server.address, timeout=HOUR["maxSessionTimeout"]) as stranger:
            set_grace(stranger, 100)
            stranger.drop()
        with Once(server.address, timeout=HOUR["maxSessionTimeout"]) as client:
            set_grace(client, 500)
            client.must("auth", "digest", b"ann:secret")
            client.must("create", "/ann", flags=zkwire.EPHEMERAL)
            client.drop()
        with server.client() as observer:
            observer.must("auth", "digest", b"bob:secret")
            wait_until(lambda: observer.err("exists", "/ann") == zkwire.NONODE, "the expiry", PATIENCE)
        with Once(server.address, session=stranger.session.id, password=stranger.session.password) as again:
            t.eq(again.session.id, stranger.session.id, "the grace period counts only after a login")
        with Once(server.address, timeout=3000) as client:
            wait_until(lambda: set_grace(client, 1000) != zkwire.OK, "such pings to be refused too", pause=0.1)
