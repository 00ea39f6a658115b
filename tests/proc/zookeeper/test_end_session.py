"""pando sessions --end: the client is shut out at once, and its session expires after its timeout."""

import contextlib
import json
import os
import pathlib
import signal
import subprocess
import threading

import pytest

import command
import pandotest
import zkwire
from command import PATIENCE, expect, pando
from ensemble import Ensemble

SUPER = ("--auth", "digest:super:test")
SETTINGS = {"DigestAuthenticationProvider.superDigest": "super:D/InIHSb7yEEbrWz8b9l71RjZJU=",
            "minSessionTimeout": 400, "maxSessionTimeout": 3600000}
LONG_MS, SHORT_MS = 3600000, 4000
FAILED, USAGE, NO_NODE, NOT_ALLOWED = 1, 2, 3, 7


def owner(server, path, timeout_ms):
    client = server.client(timeout=timeout_ms)
    client.must("create", path, flags=1)
    return client


@contextlib.contextmanager
def pinging(client):
    """Keeps a short session alive until its server disconnects it."""
    def ping():
        with contextlib.suppress(OSError, zkwire.Closed):
            while not done.wait(0.1):
                client.call("ping")
    done, thread = threading.Event(), threading.Thread(target=ping)
    thread.start()
    try:
        yield client
    finally:
        done.set()
        thread.join()
        client.drop()


def end(server, client, *options):
    return pando(server, *SUPER, "sessions", "--end", hex(client.session.id), *options)


def exists(server, path):
    with server.client() as client:
        client.must("sync", "/")
        return client.err("exists", path) == 0


def attaches(server, client):
    with server.client(session=client.session.id, password=client.session.password) as again:
        return again.session.id != 0


def events(t, server, client):
    """Its history, oldest first."""
    return json.loads(expect(t, pando(server, "-o", "json", "why", "--session", hex(client.session.id)), 0))["events"]


def audit_lines(server, **wanted):
    def found():
        text = "".join(log.read_text() for log in sorted(pathlib.Path(server.folder, "audit").glob("audit*.log")))
        lines = [json.loads(line) for line in text.split("\n")[:-1]]
        return [line for line in lines if wanted.items() <= line.items()]
    return pandotest.wait_until(found, "an audit line with %r" % wanted, PATIENCE)


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS, start=False) as server:
        key = pathlib.Path(server.folder, "audit.key")
        key.touch(0o600)
        key.write_text(os.urandom(32).hex(), encoding="ascii")
        server.settings.update({"audit.enable": "true", "audit.keyFile": str(key),
                                "audit.dir": os.path.join(server.folder, "audit")})
        server.start()
        yield server


def test_refusals(t, server):
    with owner(server, "/kept", LONG_MS) as client:
        for login in (), ("--auth", "digest:super:wrong"), ("--auth", "digest:ann:secret"):
            expect(t, pando(server, *login, "sessions", "--end", hex(client.session.id), "--now"), NOT_ALLOWED,
                   "only its owner and administrators")
        t.eq(client.err("exists", "/kept"), 0, "the session is unharmed")
        t.eq(audit_lines(server, operation="terminateSession", event="denied")[0]["reason"], "super_user_only", "why")
        client.must("auth", "digest", b"super:test")
        t.eq(client.call_raw(1090, zkwire.i64(client.session.id) + zkwire.flag(True)).err, zkwire.BADARGUMENTS,
             "its own session")
    expect(t, pando(server, *SUPER, "sessions", "--end", "0x7777"), NO_NODE, "there is no session 0x7777")
    expect(t, pando(server, *SUPER, "sessions", "--end", "banana"), USAGE, "expected a session id")
    expect(t, pando(server, *SUPER, "sessions", "--now"), USAGE, "--end")


def test_waits_across_a_restart(t, server):
    with owner(server, "/stuck", LONG_MS) as client:
        session = hex(client.session.id)
        expect(t, end(server, client), 0, "expires after its timeout of 3600 s")
        t.ok(client.silent_end(), "it is disconnected")
        t.ok(not attaches(server, client) and exists(server, "/stuck"), "shut out, with its node in place")
        expect(t, end(server, client), 0)
        t.eq([one["event"] for one in events(t, server, client)], ["session-opened", "session-terminated"],
             "the repeat changed nothing")
        expect(t, pando(server, "why", "--session", session), 0, "waits for its timeout", "by the super user",
               "from 127.0.0.1")
        server.restart()
        t.ok(not attaches(server, client) and exists(server, "/stuck"), "and so it is after a restart")
        expect(t, end(server, client, "--now"), 0, "has ended", "warning", "two holders")
        t.ok(not exists(server, "/stuck"), "--now does not wait")
    expect(t, pando(server, "why", "/stuck"), 0, session + " was ended by the super user", "without waiting")
    audit_lines(server, operation="delete", znode="/stuck", cause="session_terminated", session=session)
    t.eq([(line["event"], line.get("detail"), line["ip"])
          for line in audit_lines(server, operation="terminateSession", session=session)],
         [("admin", None, "127.0.0.1"), ("admin", "now", "127.0.0.1")], "the audit log")


def test_expires_after_its_timeout(t, server):
    with pinging(owner(server, "/expires", SHORT_MS)) as client:
        expect(t, end(server, client), 0)
        pandotest.wait_until(lambda: not attaches(server, client) and not exists(server, "/expires"), "the expiry",
                             PATIENCE, 0.1)
    expect(t, pando(server, "why", "/expires"), 0, "terminated by the super user",
           "and expired after its timeout")
    t.eq([(one["event"], one["cause"]) for one in events(t, server, client)][1:],
         [("session-terminated", "session-terminated"), ("session-ended", "session-terminated")], "its history")
    audit_lines(server, operation="delete", znode="/expires", cause="session_terminated")


def test_a_stuck_holder(t, server):
    """Its job is stopped before the next holder's starts."""
    words = [command.TOOL, "--session", "3s", "lock", "/job", "--", "sh", "-c", "echo $$; exec sleep 1000"]
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                          env=command.environment(server)) as holder:
        job = int(holder.stdout.readline())
        session = expect(t, pando(server, "ephemerals", "/job"), 0).split()[0]
        expect(t, pando(server, *SUPER, "sessions", "--end", session), 0)
        expect(t, pando(server, "lock", "/job", "--", "test", "!", "-e", "/proc/%d" % job), 0)
        t.among(holder.wait(PATIENCE), (128 + signal.SIGTERM, 128 + signal.SIGKILL), "the holder's status")
    expect(t, pando(server, "why", "/job"), 0, "was terminated")


def test_kazoo_is_told(t, server):
    from kazoo.client import KazooClient  # pylint: disable=import-outside-toplevel
    client, states = KazooClient(server.hosts, timeout=LONG_MS / 1000), []
    client.start(PATIENCE)
    client.add_listener(states.append)
    client.create("/kazoo", ephemeral=True)
    expect(t, pando(server, *SUPER, "sessions", "--end", client.client_id[0]), 0)
    pandotest.wait_until(lambda: states[-2:] == ["LOST", "CONNECTED"], "a new session", PATIENCE)
    t.ok(client.exists("/kazoo"), "it has heard of the loss before its node goes")
    client.stop()


def test_in_an_ensemble(t):
    with Ensemble(t.server_class, settings=SETTINGS) as ensemble:
        leader = ensemble.wait_leader()
        first, wiped = ensemble.others(leader)
        with owner(first, "/long", LONG_MS) as long, pinging(owner(first, "/short", SHORT_MS)) as short:
            for client in short, long:
                expect(t, end(wiped, client), 0)
            t.ok(long.silent_end(), "another member disconnects it")
            leader.kill9()
            ensemble.wait_leader([first, wiped])
            pandotest.wait_until(lambda: not exists(first, "/short"), "the expiry under a new leader", PATIENCE, 0.1)
            leader.start()
            ensemble.wait_whole()
            wiped.kill9()
            wiped.wipe()
            wiped.start()
            ensemble.wait_whole()
            t.eq([attaches(member, long) for member in ensemble], [False] * 3, "attaches, also after a resync")
            t.ok(exists(wiped, "/long"), "the other still waits")
