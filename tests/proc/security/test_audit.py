"""The audit log of real servers: what it records and what it must not, crashes, stuck outputs, and `pando audit`.

Sanitizers run only the group `basic`. `recovery` has crashes and ensembles, and `full` mounts a filesystem.
"""

from __future__ import annotations

import base64
import collections
import contextlib
import errno
import fcntl
import glob
import hashlib
import hmac
import json
import os
import shutil
import signal
import ssl
import subprocess
import tempfile
from typing import Any

import pytest

import built
import command
import datadir
import disks
import ensemble
import exits
import logins
import pandotest
import pki
import web
import zkwire
from pandotest import Checks, Server, wait_until
from variants import Variant
from zkwire import ALL, NOAUTH, READ

OPTIONS = {"group": "basic"}
VARIANTS = [
    Variant("plain", pytest.mark.quick, pytest.mark.threads, pytest.mark.gate(stage="thread")),
    Variant("full", pytest.mark.no_asan, group="full"),
    Variant("recovery", pytest.mark.no_asan, group="recovery"),
]

Line = dict[str, Any]
KEY = "5e" * 32
ROOT = "root:hush-root"


def settings(**more: object) -> dict[str, object]:
    """A server's keys; audit_x stands for audit.x. A killed process loses nothing without fsync."""
    return {"audit.enable": "true", "audit.keyFile": os.path.abspath("audit.key"), "unsafeNoFsync": "yes",
            logins.SUPER_DIGEST: logins.digest_id(ROOT),
            **{key.replace("audit_", "audit."): value for key, value in more.items()}}


def directory(server: Server) -> str:
    return os.path.join(server.data, "audit")


def text_of(server: Server) -> str:
    return "".join(pki.read(path).decode("ascii") for path in sorted(glob.glob(directory(server) + "/*.log")))


def lines_of(text: str) -> list[Line]:
    """The complete lines that are the audit log's."""
    return [json.loads(line) for line in text.split("\n")[:-1] if line.startswith('{"seq":')]


def matching(lines: list[Line], **fields: object) -> list[Line]:
    return [line for line in lines if all(line.get(key) == value for key, value in fields.items())]


def metric(server: Server, name: str) -> int:
    return int(dict(line.split("\t") for line in server.word("mntr").splitlines())["zk_pando_audit_" + name])


def verify(*words: str) -> tuple[int, str]:
    return command.pando("audit", "verify", "--key-file", "audit.key", *words)


def log_in(server: Server, credential: str) -> zkwire.Client:
    client = server.client()
    client.must("auth", "digest", credential.encode())
    return client


def basic(credential: str) -> dict[str, str]:
    return {"Authorization": "Basic " + base64.b64encode(credential.encode()).decode()}


def expect_lines(t: Checks, lines: list[Line], wanted: list[Line]) -> None:
    for fields in wanted:
        t.eq(len(matching(lines, **fields)), 1, "lines with %r" % fields)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    os.umask(0o077)
    with tempfile.TemporaryDirectory(prefix="pando-audit-") as folder:
        os.chdir(folder)
        logins.write("audit.key", KEY + "\n")
        yield


@pytest.mark.when(group="basic")
def test_writes_and_refusals(t: Checks) -> None:
    """Writes, refusals and logins have lines without secrets."""
    port = web.Port()
    odd = '/a/"\\ \u00e9\u2028'
    keys = settings(httpAddress=port.address, minSessionTimeout=100, **{"znode.container.checkIntervalMs": 20})
    with t.server(keys) as server:
        with log_in(server, "ann:hush-ann") as ann, server.client() as guest, log_in(server, ROOT) as root:
            ann.must("multi", [("create", "/a", b"hush-data"), ("create", odd), ("set", "/a", b"hush-more")])
            ann.must("set_acl", "/a", [(ALL, "auth", ""), (READ, "digest", "bob:hush-plain")])
            ann.call("multi", [("create", "/undone"), ("delete", "/missing")])
            ann.must("create", "/mine", flags=zkwire.EPHEMERAL)
            ann.must("create_ttl", "/brief", ttl=1)
            ann.must("multi", [("create_container", "/box", {"flags": zkwire.CONTAINER}), ("create", "/box/x")])
            ann.must("delete", "/box/x")
            ann.close_session()
            with server.client(timeout=1500) as gone:
                gone.must("create", "/lost", flags=zkwire.EPHEMERAL)
            t.eq([guest.err("get", "/a"), guest.err("set", "/a")], [NOAUTH] * 2, "the ACL")
            guest.must("multi_read", [("children", "/a")])
            guest.call("children_page", "/a")
            guest.call("create", b"/bad\xff\x00\n")
            t.eq(port.get("/v1/nodes/a", basic("eve:hush-eve")).status, 403, "a read over HTTP")
            t.eq(port.request("PUT", "/v1/nodes/web", basic("ann:hush-ann"), b"hush-body").status, 201, "a write")
            port.get("/v1/nodes/a", {"Host": "elsewhere.example"})
            with zkwire.Client(server.address, shake=False) as thief:
                thief.handshake(session=guest.session.id, password=b"hush-session-key")
            token = json.loads(port.request("POST", "/v1/session", {}, b"{}").body)["token"]
            guessed = {"Pando-Session": token[:-3] + ("a" if token[-3] != "a" else "b") + token[-2:]}
            t.eq(port.request("DELETE", "/v1/session", guessed).status, 410, "a wrong token")
            with log_in(server, "hush-alone") as careless:
                careless.must("create", "/careless", acl=[(ALL, "auth", "")])
            log_in(server, "root:hush-wrong").drop()
            with server.client() as swapped:
                swapped.call("auth", "ann:hush-swapped", b"digest")
            wait_until(lambda: not {"box", "brief", "lost"} & set(root.must("children", "/")), "the deletions")
            as_root = ("-s", server.hosts, "--auth", "digest:" + ROOT)
            command.expect(t, command.pando(*as_root, "backup", "backup"), 0)
            command.expect(t, command.pando("-s", server.hosts, "backup", "backup"), 7)
            for words in ("grant", "r", "all", "/a"), ("bind", "r", "digest:" + logins.digest_id("ann:hush-ann")):
                command.expect(t, command.pando(*as_root, "access", *words), 0)
            for mode in "dry-run", "enforce":
                command.expect(t, command.pando(*as_root, "access", "mode", mode), 0)
                guest.call("get", "/web")
                guest.call("set", "/web")
            for word in "srst", "wchp", "cons":
                server.word(word)
            port.get("/commands/dump")
        t.eq(server.terminate(), 0, "exit status")
        text = text_of(server)
    lines = lines_of(text)
    ann_wrote = {"event": "write", "user": ["digest:ann"], "ip": "127.0.0.1", "session": hex(ann.session.id)}
    denied = {"event": "denied", "ip": "127.0.0.1", "result": "failure"}
    expect_lines(t, lines, [
        {**ann_wrote, "operation": "create", "znode": "/a", "more": 2, "acl": ["world:anyone:cdrwa"]},
        {**ann_wrote, "operation": "create", "znode": odd, "more": 1, "znode_type": "persistent"},
        {**ann_wrote, "operation": "setData", "znode": "/a", "result": "success"},
        {**ann_wrote, "operation": "setAcl", "acl": ["digest:ann:cdrwa", "digest:bob:r"]},
        {**ann_wrote, "operation": "delete", "znode": "/missing", "result": "failure", "error": "NO_NODE"},
        {**ann_wrote, "operation": "delete", "znode": "/mine", "cause": "session_closed"},
        {"operation": "createSession", "session": hex(ann.session.id), "ip": "127.0.0.1"},
        {"operation": "closeSession", "session": hex(gone.session.id), "cause": "session_expired"},
        {"operation": "delete", "znode": "/lost", "cause": "session_expired"},
        {"operation": "delete", "znode": "/brief", "cause": "ttl"},
        {"operation": "delete", "znode": "/box", "cause": "container"},
        {"operation": "create", "znode": "/web", "via": "http", "user": ["digest:ann"], "ip": "127.0.0.1"},
        {"operation": "create", "znode": "/careless", "user": ["digest:"], "acl": ["digest::cdrwa"]},
        {"operation": "create", "znode": "/bad\xff\x00\n", "result": "failure"},
        {**denied, "operation": "getData", "znode": "/a", "reason": "acl", "session": hex(guest.session.id)},
        {**denied, "operation": "setData", "znode": "/a", "reason": "acl"},
        {**denied, "operation": "childrenPage", "znode": "/a", "reason": "acl"},
        {**denied, "operation": "multiRead", "znode": "/a", "reason": "acl"},
        {**denied, "znode": "/a", "via": "http", "user": ["digest:eve"]},
        {**denied, "operation": "request", "via": "http"},
        {**denied, "operation": "backup", "reason": "super_user_only"},
        {**denied, "operation": "wchp", "reason": "whitelist"},
        {**denied, "operation": "cons", "reason": "role"},
        {**denied, "operation": "dump", "reason": "role", "via": "http"},
        *({**denied, "operation": operation, "znode": "/web", "reason": "role", "result": result}
          for operation in ("getData", "setData") for result in ("dry_run", "failure")),
        {"event": "login", "result": "success", "session": hex(ann.session.id), "user": ["digest:ann"]},
        {"event": "login", "result": "success", "via": "http", "user": ["digest:eve"]},
        {"event": "login", "result": "failure", "reason": "wrong_super_password"},
        {"event": "login", "result": "failure", "reason": "refused"},
        {"event": "login", "result": "failure", "operation": "resumeSession", "session": hex(guest.session.id)},
        {"operation": "closeSession", "result": "failure", "error": "SESSION_EXPIRED", "via": "http"},
        {"event": "admin", "operation": "login", "session": hex(root.session.id), "user": ["super", "digest:root"]},
        {"event": "admin", "operation": "backup", "user": ["super", "digest:root"]},
        {"event": "admin", "operation": "srst", "ip": "127.0.0.1"},
        {"operation": "serverStart"}, {"operation": "serverStop", "seq": len(lines)}])
    t.eq(len(matching(lines, operation="setRoles", user=["super", "digest:root"])), 4, "changes of roles")
    t.eq(matching(lines, znode="/undone") + matching(lines, operation="gap"), [], "what did not happen")
    hashes = [logins.digest_id(credential).split(":")[1][:12] for credential in ("ann:hush-ann", ROOT)]
    t.eq([secret for secret in ("hush", KEY, token[-16:], *hashes) if secret in text], [], "secrets")
    previous = "0" * 32
    for raw, line in zip(text.splitlines(), lines):  # as the manual describes the chain
        mac = hmac.new(KEY.encode(), raw[:raw.rindex(',"mac"')].encode("ascii"), hashlib.sha256).hexdigest()[:32]
        t.eq((line["prev"], line["mac"]), (previous, mac), "the chain")
        previous = mac


@pytest.mark.when(group="basic")
def test_certificates_and_sasl(t: Checks) -> None:
    """Certificates, SASL and what the server does by itself."""
    ca, port = pki.CA(os.path.abspath("pki")), pandotest.free_port()
    https = web.Port(context=ca.context(ca.client("web")))
    keys = settings(secureClientPort=port, secureClientPortAddress="127.0.0.1", httpsAddress=https.address,
                    loginFailureDelayMs=0, backupDir=os.path.abspath("backups"), backupIntervalMs=1000,
                    **ca.settings(ca.member("server")))
    keys.update({"enforce.auth.enabled": "true", "enforce.auth.schemes": "x509"})
    if built.features()["sasl"]:
        keys[logins.JAAS] = logins.write_users(ann="hush-ann")
    with t.server(keys) as server:
        with zkwire.Client(zkwire.TlsAddress(("127.0.0.1", port), ca.context(ca.client("app")))) as client:
            client.must("create", "/a")
        with contextlib.suppress(ssl.SSLError, OSError, zkwire.Closed):
            zkwire.Client(zkwire.TlsAddress(("127.0.0.1", port), ca.context()))
        t.eq(https.get("/v1/nodes/a").status, 200, "HTTPS")
        with server.client() as client:
            client.call("get", "/a")
        for user, password in (("ann", "hush-ann"), ("hush-ann", "ann")) if built.features()["sasl"] else ():
            logins.login_result(server, user, password)
        if built.features()["sasl"]:
            logins.write_users(ann="hush-ann", bob="hush-bob")
            with log_in(server, "x" * 300 + ":hush") as padded:
                logins.log_in(padded, "bob", "hush-bob")
        server.signal(signal.SIGHUP)
        awaited = "reloadTls", "periodicBackup", '"failure","scheme":"x509"'
        wait_until(lambda: all(part in text_of(server) for part in awaited), "lines")
        server.terminate()
        text = text_of(server)
    login = {"event": "login", "ip": "127.0.0.1", "result": "success"}
    expect_lines(t, lines_of(text), [
        {**login, "scheme": "x509", "user": ["x509:CN=app"]},
        {**login, "scheme": "x509", "user": ["x509:CN=web"], "via": "http"},
        {**login, "scheme": "x509", "result": "failure"},
        {"operation": "create", "user": ["x509:CN=app"]},
        {"event": "denied", "operation": "getData", "reason": "login_required"},
        {"event": "admin", "operation": "reloadTls", "result": "success"},
        {"event": "admin", "operation": "periodicBackup", "result": "success", "count": None},
        *([{**login, "scheme": "sasl", "user": ["sasl:ann"]}, {**login, "scheme": "sasl", "result": "failure"},
           {**login, "scheme": "sasl", "user": ["sasl:bob", "digest:" + "x" * 241 + "..."]},
           {"event": "admin", "operation": "reloadJaas", "result": "success"}]
          if built.features()["sasl"] else [])])
    t.ok("hush" not in text, "no password")


@pytest.mark.when(group="basic")
def test_transactions(t: Checks) -> None:
    """Transactions and history queries."""
    with t.server(settings()) as server, server.client() as client:
        client.must("create_parents", "/a/b/c")
        client.must("create_parents", "/gone/too")
        client.must("remove_recursive", "/gone")
        client.must("multi", [("if", [("/a", "data", "=", b"hush")], 1), ("create", "/then"),
                              ("check_not_exists", "/else"), ("get", "/missing"), ("create", "/else")])
        client.must("create", "/a/b/c/kept", acl=[(ALL, "ip", "192.0.2.1")])
        client.must("set_acl", "/a/b/c", [(READ, "world", "anyone")])
        t.eq([client.err("remove_recursive", "/a"), client.err("create_parents", "/a/b/c/d/e")], [NOAUTH] * 2, "ACLs")
        client.call("multi", [("if", [("/a/b/c/kept", "data", "=", b"hush")], 0)])
        client.call("multi", [("check_not_exists", "/a")])
        command.expect(t, command.pando("-s", server.hosts, "log", "/a/b/c/kept"), 7)
        server.terminate()
        text = text_of(server)
    t.eq([(line["event"], line["operation"], line["znode"], line.get("error"))
          for line in lines_of(text) if "znode" in line],
         [*(("write", "create", path, None) for path in ("/a", "/a/b", "/a/b/c", "/gone", "/gone/too")),
          ("write", "delete", "/gone/too", None), ("write", "delete", "/gone", None),
          ("write", "create", "/else", None), ("write", "create", "/a/b/c/kept", None),
          ("write", "setAcl", "/a/b/c", None),
          ("denied", "delete", "/a/b/c/kept", "NO_AUTH"), ("denied", "create", "/a/b/c/d", "NO_AUTH"),
          ("denied", "check", "/a/b/c/kept", "NO_AUTH"), ("write", "checkNotExists", "/a", "NODE_EXISTS"),
          ("denied", "exists", "/a/b/c/kept", None), ("denied", "historyChanges", "/a/b/c/kept", None)], "the lines")
    t.ok("hush" not in text, "no operand of a comparison")


@pytest.mark.when(group="basic")
def test_raised_counters(t: Checks) -> None:
    """A raised counter has its line."""
    with t.server(settings()) as server, server.client() as client:
        client.must("multi", [("create", "/a"), ("raise", "/a", {"sequence": 7})])
        client.must("multi", [("raise", "/a", {"sequence": 9})])
        client.must("multi", [("raise", "/a", {"sequence": 9})])  # changes nothing
        client.must("multi", [("raise", "/a", {"version": 3, "aversion": 4, "sequence": 1}), ("set", "/a")])
        client.call("multi", [("raise", "/a", {"sequence": 50}), ("delete", "/missing")])
        server.terminate()
        t.eq([(line["operation"], line["znode"], *map(line.get, ("data_version", "acl_version", "sequence")))
              for line in matching(lines_of(text_of(server)), event="write", result="success")],
             [("create", "/a", None, None, None), ("raise", "/a", None, None, 7), ("raise", "/a", None, None, 9),
              ("setData", "/a", None, None, None), ("raise", "/a", 3, 4, None)], "the lines")
        command.expect(t, verify("--first", "1", directory(server)), 0, "intact")


@pytest.mark.when(group="basic")
def test_failing_disk(t: Checks) -> None:
    """Writes are refused while a write or sync fails."""
    keys = settings(unsafeNoFsync="no", audit_fileBytes=4096, audit_retainCount=100)
    with t.server(keys, start=False) as server:
        faults = disks.Faults(t, server.folder)
        disks.spawn(server, faults.env)
        with server.client() as client, server.client() as other:
            for i, fault in enumerate(("sync /audit.log %d" % errno.EIO, "sync /checkpoint %d" % errno.EIO,
                                       "write /audit.log %d" % errno.ENOSPC)):
                other.must("multi", [("create", "/before%d" % i), ("create", "/trigger%d" % i)])
                faults.set(fault)
                zxid = other.call("delete", "/trigger%d" % i).zxid
                wait_until(lambda: metric(server, "blocked"), "the failure")
                t.ok(metric(server, "zxid") < zxid, "what is not synced does not count as durable")
                other.must("delete", "/before%d" % i)
                t.eq(client.err("create", "/after%d" % i), datadir.SYSTEMERROR, "a write that grows the tree")
                faults.set("")
                wait_until(lambda: client.err("create", "/after%d" % i) == 0, "writes to go on")
        t.eq(server.terminate(), 0, "exit status")
        t.eq(sorted(created(lines_of(text_of(server))).values()), [1] * 9, "a line for each create")
        command.expect(t, verify("--first", "1", directory(server)), 0, "recorded gaps: 0")


def created(lines: list[Line]) -> collections.Counter[str]:
    return collections.Counter(line["znode"] for line in matching(lines, operation="create", result="success"))


@pytest.mark.when(group="basic")
def test_stuck_standard_error(t: Checks) -> None:
    """A stuck standard error holds growth only, and not the stop."""
    keys = settings(audit_output="stderr", audit_bufferBytes="64k")
    with t.server(keys, port=pandotest.free_port(), start=False) as server:
        unread = Unread(server)
        with server.client() as writer, server.client() as other:
            other.must("multi", [("create", "/old%d" % i) for i in range(20)])
            fill_until_blocked(server)
            t.eq(writer.err("create", "/held"), datadir.SYSTEMERROR, "a write that grows the tree")
            other.must("ping")
            other.must("delete", "/old0")
            t.ok(server.probe(), "a session opens and closes")
            t.eq(metric(server, "dropped"), 0, "nothing is lost yet")
            server.signal()
            t.eq(unread.process.wait(zkwire.PATIENCE), 0, "it stops although nobody reads")
        unread.read().thread.join()

        unread = Unread(server)  # recovers those lines, and is stuck again
        wait_until(lambda: server.probe() and metric(server, "blocked"), "the backlog")
        wait_until(lambda: all(server.probe() for _ in range(50)) and metric(server, "dropped"), "an overflow")
        with server.client() as writer, server.client() as other:
            unread.read()
            wait_until(lambda: writer.err("create", "/later") == 0, "writes to go on when the output does")
            wait_until(lambda: not metric(server, "blocked"), "the figures after the gap")
            dropped = metric(server, "dropped")
            tree = {"/" + name for name in other.must("children", "/")} - {"/zookeeper"}
        t.eq(server.terminate(), 0, "exit status")
        text = server.stderr() + "\n"
    lines = lines_of(text)
    t.eq(created(lines), collections.Counter(tree | {"/old0"}), "a line for each create")
    t.eq(len(matching(lines, operation="delete", znode="/old0")), 1, "the delete")
    gaps = matching(lines, operation="gap")
    t.eq(sum(gap["lost_writes"] + gap["lost_events"] for gap in gaps), dropped, "what the gaps count")
    command.expect(t, verify("--stream", "--first", "1", logins.write("captured", text)), 0, "intact")


def fill_until_blocked(server: Server) -> None:
    """Creates nodes until the server refuses one. A write that waits first must not wait for ever."""
    with server.client() as client:
        names = iter(range(1 << 30))
        error = wait_until(lambda: client.err("create", "/%d" % next(names)), "a refusal", pause=0.001)
    assert error == datadir.SYSTEMERROR, error


class Unread:
    """A server whose standard error is a pipe that nobody reads until asked to."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.process = server.process = exits.ServerProcess(server.command(), str, stderr=subprocess.PIPE)
        assert self.process.stderr is not None
        fcntl.fcntl(self.process.stderr, fcntl.F_SETPIPE_SZ, 16384)
        wait_until(server.probe, "the start")

    def read(self) -> pandotest.Output:
        self.server.output = pandotest.Output(self.process.stderr)
        self.server.history.append(self.server.output)
        return self.server.output


@pytest.mark.when(group="basic")
def test_flood_and_tampering(t: Checks) -> None:
    """A flood is counted, and tampering is found."""
    with t.server(settings(audit_fileBytes=4096, audit_retainCount=4)) as server, server.client() as client:
        client.must("create", "/closed", acl=[(ALL, "ip", "192.0.2.1")])
        for i in range(120):
            client.must("create", "/%d" % i)
        for _ in range(2):
            client.send_bytes(b"".join(client.encode(name, "/closed") for name in ("get", "set") for _ in range(250)))
            t.eq({client.recv().err for _ in range(500)}, {NOAUTH}, "refusals")
        wait_until(lambda: metric(server, "zxid") >= client.call("ping").zxid, "a sync")
        status, head = command.pando("-s", server.hosts, "audit", "head")
        t.eq(status, 0, "pando audit head")
        command.expect(t, verify("--head", head, directory(server)), 0, "intact")
        server.terminate()
        t.eq([line.get("count") for line in matching(lines_of(text_of(server)), event="denied")],
             [None, None, 499, 499], "lines of the flood")
        files = sorted(glob.glob(directory(server) + "/*.log"))
        t.eq(len(files), 5, "files that are kept")
        command.expect(t, verify("--first", "1", *files), 1, "removed: seq 1 to")
        command.expect(t, verify(*files[:1], *files[2:]), 1, files[2] + ":1: removed")
        command.expect(t, verify("--head", head, *files[:2]), 1, "truncated")
        logins.write(files[1], pki.read(files[1]).decode().replace("127.0.0.1", "127.0.0.2", 1))
        command.expect(t, verify("--head", head, directory(server)), 1, files[1] + ":2: changed")


@pytest.mark.when(group="recovery")
def test_nothing_is_crowded_out(t: Checks) -> None:
    """Long logins and floods of one kind hide nothing else."""
    with t.server(settings()) as server:
        name = "n" * 7000
        with log_in(server, name + ":hush") as client:
            client.must("multi", [("create", "/%d" % i, {"acl": [(ALL, "auth", "")]}) for i in range(1000)])
        command.expect(t, command.pando("-s", server.hosts, "--auth", "digest:" + ROOT, "access", "mode", "dry-run"), 0)
        for _ in range(70):
            log_in(server, ROOT).drop()
        with server.client() as client:
            for i in range(70):
                client.call("get", "/missing%d" % i)
            t.eq(client.err("get", "/0"), NOAUTH, "a refusal after many in a dry run")
        server.word("srst")
        server.terminate()
        text = text_of(server)
    t.ok(len(text) < 1500000, "a multi does not repeat long logins in full: %d bytes" % len(text))
    expect_lines(t, lines_of(text), [
        {"operation": "create", "znode": "/0", "user": ["digest:" + name]},
        {"operation": "create", "znode": "/999", "user": ["digest:" + name[:249] + "..."]},
        {"event": "denied", "znode": "/0", "result": "failure"},
        {"event": "denied", "operation": None, "result": "dry_run"},
        {"event": "admin", "operation": "srst"}])


@pytest.mark.when(group="recovery")
def test_killed_under_load(t: Checks) -> None:
    """Kill -9 under load leaves each write exactly once."""
    with t.server(settings(audit_fileBytes="64k", audit_retainCount=1000, stateIntervalMs=10)) as server:
        acknowledged = set()
        for life in range(6):
            with server.client() as client:
                paths = [["/%d-%d-%d" % (life, i, k) for k in range(3)] for i in range(600)]
                client.send_bytes(b"".join(client.encode("multi", [("create", p) for p in three]) for three in paths))
                for three in paths[:1 + life * 110]:
                    t.eq(client.recv().err, 0, "a multi")
                    acknowledged.update(three)
                server.restart()
        with server.client() as client:
            tree = {"/" + name for name in client.must("children", "/")} - {"/zookeeper"}
        server.terminate()
        lines = lines_of(text_of(server))
        t.ok(acknowledged <= tree, "acknowledged writes are in the tree")
        t.ok(created(lines) == collections.Counter(tree), "each node has one line, and each line a node")
        head = server.stderr().split("its head is ")[1].split()[0]
        command.expect(t, verify("--head", head, "--first", "1", directory(server)), 0, "recorded gaps: 0")


@pytest.mark.when(group="recovery")
def test_failing_file(t: Checks) -> None:
    """Lines that a failing file did not take are recovered."""
    with t.server(settings(audit_fileBytes=4096, audit_retainCount=100, stateIntervalMs=10)) as server:
        with server.client() as writer, server.client() as other:
            other.must("create", "/old")
            wait_until(lambda: metric(server, "zxid") >= other.call("ping").zxid, "a sync")
            current = directory(server) + "/audit.log"
            os.rename(current, directory(server) + "/audit-0.log")
            os.mkdir(current)  # so that it cannot be opened
            other.must("create", "/unwritten")
            wait_until(lambda: metric(server, "blocked") and metric(server, "errors"), "the failure")
            other.must("delete", "/old")
            t.eq(writer.err("create", "/refused"), datadir.SYSTEMERROR, "a write that grows the tree")
            wait_until(lambda: "cannot open " + current in server.stderr(), "the server to say why")
            server.kill9()
        os.rmdir(current)
        server.start().terminate()
        lines = lines_of(text_of(server))
        t.eq(created(lines), collections.Counter(["/old", "/unwritten"]), "recovered from the Raft log")
        t.eq(len(matching(lines, operation="delete")), 1, "the delete too")
        command.expect(t, verify(directory(server) + "/audit-0.log", current), 0, "recorded gaps: 0")


@pytest.mark.when(group="recovery")
def test_reserve_of_one_member(t: Checks) -> None:
    """A member that has reached its reserve refuses writes, and its probes tell.

    The other two have space, so the ensemble as a whole refuses nothing."""
    port = web.Port()
    with ensemble.Ensemble(t.server_class, settings=settings(), start=False) as members:
        full = members[3]
        full.own.update(diskReserveBytes=1 << 40, httpAddress=port.address)
        for member in members:
            member.start()
        members.wait_whole()
        if 2 * shutil.disk_usage(full.data).free >= 1 << 40:
            t.skip("this disk is larger than the largest reserve")
        wait_until(lambda: metric(full, "errors"), "the audit log to reach the reserve")
        command.expect(t, command.pando("-s", members[1].hosts, "create", "/elsewhere"), 0)
        command.expect(t, command.pando("-s", full.hosts, "create", "/here"), 10, "refused")
        t.eq(port.request("PUT", "/v1/nodes/here", body=b"").error(), (507, "limit_reached"), "over HTTP")
        command.expect(t, command.pando("-s", full.hosts, "delete", "/elsewhere"), 0)
        ready = port.get("/readyz")
        t.eq((ready.status, [check["name"] for check in ready.json["checks"] if not check["ok"]]), (503, ["audit"]),
             "/readyz")
        t.eq(port.get("/livez").status, 200, "/livez")
        t.eq([member.word("isro") for member in members], ["rw", "rw", "ro"], "isro")
        t.eq(port.command("isro")["read_only"], True, "/commands/isro")
        for name in ("status", "doctor"):
            command.expect(t, command.pando("-s", members.hosts, name), 11,
                           full.hosts + ": writes that grow the tree are refused: the audit log cannot be written")
        wait_until(lambda: "request refused: the audit log" in full.stderr(), "the server to say why")


@pytest.mark.when(group="recovery")
def test_hung_disk(t: Checks) -> None:
    """A leader's hung disk stops neither the ensemble nor a backup."""
    with ensemble.Ensemble(t.server_class, settings=settings(stateIntervalMs=10)) as members:
        leader = members.wait_whole()
        current = directory(leader) + "/audit.log"
        with leader.client() as own, members.others(leader)[0].client() as elsewhere:
            own.must("create", "/before")
            wait_until(lambda: metric(leader, "zxid") >= own.call("ping").zxid, "a sync")
            os.rename(current, "rotated.log")
            os.mkfifo(current)  # opening it never returns
            elsewhere.must("create", "/during")
            wait_until(lambda: metric(leader, "blocked"), "the stall")
            elsewhere.must("create", "/still")
            own.must("delete", "/before")
            t.eq((own.err("create", "/refused"), leader.word("isro")), (datadir.SYSTEMERROR, "ro"), "the leader")
            # It needs the state file, which has been waiting for the audit log.
            command.expect(t, command.pando("-s", leader.hosts, "--auth", "digest:" + ROOT, "backup", "backup"), 0)
            t.eq(members.leader(), leader, "the leader")
        t.eq(leader.terminate(), 0, "exit status")
        os.replace("rotated.log", current)
        leader.start()
        members.wait_whole()
        leader.terminate()
        expect_lines(t, lines_of(text_of(leader)), [{"operation": "gap", "reason": "not_recorded"}])
        t.ok(all('"/during"' in text_of(member) for member in members.others(leader)), "the others have the write")


@pytest.mark.when(group="recovery")
def test_every_member_records(t: Checks) -> None:
    """Every member records every write, and a snapshot as a gap."""
    keys = settings(reconfigEnabled="true", logSegmentBytes="2M", logRetainBytes=0, stateIntervalMs=10)
    with ensemble.Ensemble(t.server_class, settings=keys) as members:
        leader = members.wait_whole()
        follower, behind = members.others(leader)
        behind.terminate()
        with log_in(follower, ROOT) as client:
            client.must("create", "/big")
            wait_until(lambda: client.must("set", "/big", b"x" * 500000)
                       and all(member.metric("zk_pando_log_recycled") for member in (leader, follower)), "compaction")
            leader.restart()  # so that it has no entries in memory
            follower.restart()
        members.wait_whole([leader, follower])
        behind.start()
        leader = members.wait_whole()
        follower = members.others(leader)[0]
        with log_in(follower, ROOT) as client:
            client.must("create", "/last")
            follower.kill9()
        alive = members.others(follower)
        wait_until(lambda: all('"/last"' in text_of(member) for member in alive), "the write of a dead member's client")
        expect_lines(t, lines_of(text_of(behind)), [{"operation": "gap", "reason": "snapshot"}])
        follower.start()
        leader = members.wait_whole()
        leaving = members.others(leader)[0]
        with log_in(leader, ROOT) as client:
            client.must("reconfig", leaving=str(leaving.number))
        leader.terminate()
        lines = lines_of(text_of(leader))
        expect_lines(t, lines, [
            {"operation": "reconfig", "user": ["super", "digest:root"], "detail": "remove %d" % leaving.number},
            {"operation": "create", "znode": "/last", "user": ["super", "digest:root"], "ip": "127.0.0.1"}])
        t.eq(matching(lines, operation="changeMembers")[-1]["detail"].count("server."), 2, "the new members")
        for member in members:
            command.expect(t, verify("--first", "1", directory(member)), 0)


@pytest.mark.when(group="recovery")
def test_other_data(t: Checks) -> None:
    """The chain goes on after --new-ensemble and --restore."""
    def offline(server: Server, *words: str) -> None:
        subprocess.run([server.path, *words], check=True, capture_output=True, timeout=zkwire.PATIENCE)

    def write_and_stop(server: Server, path: str) -> None:
        wait_until(server.probe, "the start")
        with server.client() as client:
            client.must("create", path)
        server.terminate()

    with ensemble.Ensemble(t.server_class, settings=settings()) as members:
        leader = members.wait_whole()
        command.expect(t, command.pando("-s", leader.hosts, "--auth", "digest:" + ROOT, "backup", "old"), 0)
        write_and_stop(leader, "/first")
        for member in members.others(leader):
            member.kill9()
        with t.server(settings(serverId=leader.number), start=False) as server:
            server.data = leader.data
            offline(server, "--no-wait", "--new-ensemble", server.data)
            write_and_stop(leader.start(), "/forced")
            offline(server, "--set-aside", server.data)
            offline(server, "--data", server.data, "--restore", "old", "--no-wait")
            write_and_stop(server.start(), "/restored")
        lines = lines_of(text_of(leader))
        t.eq([line.get("znode", "new") for line in lines if line["operation"] in ("create", "newData")],
             ["/first", "new", "/forced", "new", "/restored"], "the writes, and where other data began")
        command.expect(t, verify("--first", "1", directory(leader)), 0, "intact")


@pytest.mark.when(group="recovery")
def test_bad_configuration(t: Checks) -> None:
    """A bad configuration is refused."""
    def refuses(keys: dict[str, object], text: str) -> None:
        with t.server(keys, port=pandotest.free_port(), start=False) as server:
            server.spawn()
            t.ok(server.wait() == 1 and text in server.stderr(), "%r in %r" % (text, server.stderr()))

    refuses({"audit.enable": "true"}, "audit.enable needs a key")
    refuses(settings(audit_keyFile=logins.write("short.key", "short")), "at least 32 random bytes")
    refuses(settings(audit_dir=os.path.abspath("audit.key")), "correct audit.dir")
    with t.server(settings()) as first:
        refuses(settings(audit_dir=directory(first)), "another server uses")


@pytest.mark.when(group="full")
def test_own_disk_is_full(t: Checks) -> None:
    """A full disk of its own loses no line."""
    with disks.small_disk(1) as disk, t.server(settings(audit_dir=disk)) as server:
        ballast = disks.take_room(disk, 16384)
        fill_until_blocked(server)
        wait_until(lambda: "No space left" in server.stderr(), "the reason")
        with server.client() as client:
            client.must("delete", "/0")
            server.kill9()
        server.start()  # with a torn line, and still without space
        os.unlink(ballast)
        with server.client() as client:
            wait_until(lambda: client.err("create", "/0") == 0, "writes to go on")
            tree = ["/" + name for name in client.must("children", "/") if name != "zookeeper"]
        server.terminate()
        t.eq(created(lines_of(pki.read(disk + "/audit.log").decode())), collections.Counter(tree + ["/0"]), "the lines")
        command.expect(t, verify("--first", "1", disk), 0, "recorded gaps: 0")


@pytest.mark.when(group="full")
def test_shared_disk_is_full(t: Checks) -> None:
    """On the data's disk it leaves the reserve alone."""
    keys = settings(logSegmentBytes="2M", diskReserveBytes="8M")
    with disks.small_disk(32) as disk, t.server(keys, folder=disk) as server, server.client() as client:
        client.must("create", "/old")
        wait_until(lambda: metric(server, "zxid") >= client.call("ping").zxid, "a sync")
        ballast = disks.take_room(disk, 1 << 20)
        size = len(text_of(server))
        client.must("delete", "/old")
        wait_until(lambda: metric(server, "errors") or len(text_of(server)) > size, "the line of the delete")
        t.eq(len(text_of(server)), size, "the log leaves the reserve to the data")
        wait_until(lambda: pandotest.metric(server, "zk_pando_disk_full"), "the full disk")
        t.eq(client.err("create", "/new"), datadir.SYSTEMERROR, "growth is refused, and does not wait")
        command.expect(t, command.pando("-s", server.hosts, "status"), 11, "are refused")
        os.unlink(ballast)
        wait_until(lambda: server.word("isro") == "rw", "the probes to recover")
        wait_until(lambda: matching(lines_of(text_of(server)), operation="delete", znode="/old"), "the line")
        server.terminate()
        command.expect(t, verify("--first", "1", directory(server)), 0, "recorded gaps: 0")
