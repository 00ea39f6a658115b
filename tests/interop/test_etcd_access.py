"""Sends etcd and pandod the same random user, role and auth commands, and compares who can then do what."""

import contextlib
import random
import re
import shlex
import socket
import tempfile
import types

import pytest

import etcd_cluster
import pandotest
import pki
import web
from grpc_wire import Connection, framed
from logins import SUPER_DIGEST
from roles import SETTINGS, run_as

OPTIONS = {
    "seeds": [1],  # one sequence for each
    "commands": 30,  # in a sequence
}
pytestmark = [pytest.mark.slow, pytest.mark.interop, pytest.mark.needs("etcd")]

USERS, ROLES = ("ann", "bob"), ("r", "s")
# Their first keys differ, since etcd can fail to replace one of two permissions that share theirs.
GRANTS = ("--prefix /app", "--prefix /", "--prefix /app/", "--prefix ''", "--prefix b/", "/apple", "a b/", "b0 d",
          "--from-key c", "/app0 /b", "--prefix '/a %'", "z y")
KEYS = [(key, b"") for key in (b"/", b"/ap", b"/app", b"/app/x", b"/apple", b"/apq", b"/a %/", b"/~/a", b"0", b"a",
                               b"b/x", b"d")]
RANGES = [(b"/app", b"/apq"), (b"/app/", b"/app0"), (b"/app/", b"/b"), (b"/", b"0"), (b"/", b"1"), (b"a", b"c"),
          (b"b/", b"c"), (b"c", b"\0"), (b"b0", b"\0"), (b"\0", b"\0")]
DENIED = (3, 7)  # etcd has the first status for a caller without a name


class Side:
    """One server, with a connection for each certificate. That of None has no common name."""

    def __init__(self, stack, number, ca, certificates):
        self.target = types.SimpleNamespace(endpoints="https://127.0.0.1:%d" % number)
        self.options = "--cacert", ca.cert, "--cert", certificates[None].cert, "--key", certificates[None].key
        self.ports = {name: web.Port(number, ca.context(one)) for name, one in certificates.items()}
        self.stack = stack
        self.connect()

    def connect(self):
        for port in self.ports.values():
            port.context.set_alpn_protocols(["h2"])
        self.connections = {name: self.stack.enter_context(Connection(port)) for name, port in self.ports.items()}
        for c in self.connections.values():
            c.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            c.flush()  # without the preface, a connection is closed after ten seconds

    def etcdctl(self, line, root_password, data):
        status, _, err = etcd_cluster.try_etcdctl(self.target, *self.options, "--user", "root:" + root_password,
                                                  *shlex.split(line), data=data + "\n")
        return status, re.sub(r"(?m)^\{.*\n", "", err)

    def abilities(self, certificate, login):
        """What that caller may do; None if its login fails."""
        c, headers = self.connections[certificate], {}
        if login:
            reply = c.call("/etcdserverpb.Auth/Authenticate", [(1, login[0].encode()), (2, login[1].encode())])
            if not reply.messages:
                return None
            headers = {"token": reply.messages[0][2][0].decode()}
        calls = {}
        # Each flush looks at all the streams that the connection remembers.
        c.streams = dict(list(c.streams.items())[-100:])
        for key, end in KEYS + RANGES:
            span = [(1, key), (2, end)]
            requests = {"Range": span, "DeleteRange": span, "Txn": [(2, [(1, span)])]} if end else \
                {"Range": span, "Put": span}
            for method, request in requests.items():
                calls[method, key, end] = c.open("/etcdserverpb.KV/" + method, framed(request), headers)
        statuses = {what: c.finish(stream).status for what, stream in calls.items()}
        assert all(status[0] in (0, *DENIED) for status in statuses.values()), statuses
        allowed = {what for what, status in statuses.items() if status[0] == 0}
        # etcd 3.4 checks an endless watch as if it were for its first key alone.
        for key, end in (one for one in RANGES if one[1] != b"\0"):
            watch = c.open("/etcdserverpb.Watch/Watch", framed([(1, [(1, key), (2, end)])]), headers, end=False)
            if 4 not in c.next(watch):
                allowed.add(("Watch", key, end))
            c.cancel(watch)
        return allowed


class Pair:
    def __init__(self, t, stack, ca, member, certificates):
        self.t, self.passwords, self.former, self.is_enabled, self.allowed = t, {"root": "secret"}, [], None, 0
        self.server = stack.enter_context(etcd_cluster.pandod(
            {**SETTINGS, **ca.settings(member), "etcdTls": "true", "etcdClientAuth": "want"}))
        etcd, number = etcd_cluster.Etcd(start=False), pandotest.free_port()
        etcd.options = ["--bcrypt-cost", "4", "--client-cert-auth", "--trusted-ca-file", ca.cert, "--cert-file",
                        member.cert, "--key-file", member.key, "--listen-client-urls",
                        "http://%s,https://127.0.0.1:%d" % (etcd.endpoint, number)]
        stack.enter_context(etcd).start()
        self.ours, self.real = (Side(stack, one, ca, certificates) for one in (self.server.gateway.number, number))

    def run(self, line, data="", our_password=None):
        status, error = self.ours.etcdctl(line, our_password or self.passwords["root"], data)
        for command, text, remedy in DIFFERENCES:
            if re.match(command, line) and text in error and not our_password:
                self.compare("the refusal of " + line)
                return remedy and remedy(self, line, data, error)
        expected, its_error = self.real.etcdctl(line, self.passwords["root"], data)
        self.t.eq(status, expected, "%s: %r, and etcd %r" % (line, error, its_error))
        if expected == 0:
            self.note(line.split(), data)
            self.compare(line)
        return None

    def note(self, words, data):
        if words[0] == "auth":
            self.is_enabled = words[1] == "enable"
        elif words[0] == "user" and words[1] in ("add", "passwd", "delete"):
            old = self.passwords.pop(words[2], None)
            self.former = [(words[2], old)] if old else []
            if data:
                self.passwords[words[2]] = data

    def compare(self, after):
        if self.is_enabled is None:  # as after an installer, the first key comes when the roles are enforced
            return
        # A token takes the place of the certificate. Only a user without a password logs in by that.
        callers = [(name, None) for name in (None, *USERS) if name not in self.passwords]
        if self.is_enabled:
            callers += [("ann", login) for login in (*self.passwords.items(), *self.former)
                        if login[0] != "root" or "root" in after]
        self.former = []
        for caller in callers:
            ours, real = self.ours.abilities(*caller), self.real.abilities(*caller)
            self.t.eq(ours is None, real is None, "after %s, the login of %s fails" % (after, caller))
            if ours is not None and real is not None:
                self.t.eq((ours - real, real - ours), (set(), set()), "after %s, %s has more, less" % (after, caller))
                self.allowed += bool(real) and ("Range", b"\0", b"\0") not in real

    def administer(self, line):
        return run_as(self.t, self.server.hosts, line, auth="digest:root:" + self.passwords["root"])

    def configure_password(self, line, data, _):
        self.server.settings[SUPER_DIGEST] = self.administer("acl id root:" + data).strip()
        self.server.restart()
        self.ours.connect()
        self.run(line, data, our_password=data)

    def add_again(self, line, data, _):
        name = line.split()[2]
        self.run("user delete " + name)
        self.run("user add %s --interactive=false" % name, data)

    def run_printed_commands(self, line, _, error):
        for command in re.findall("`pando (.*?)`", error):
            self.administer(command.replace("ROOT", "/etcd"))
        self.t.eq(self.real.etcdctl(line, self.passwords["root"], "")[0], 0, line)
        self.note(line.split(), "")
        self.compare("the remedy for " + line)


# The refusals that pando-etcd(7) lists: the command, a part of the message, and how to follow its remedy.
DIFFERENCES = (
    ("user passwd root", "superDigest", Pair.configure_password),
    ("user delete root|user revoke-role root root|role revoke-permission root", "invalid auth management", None),
    ("user passwd", "logs in by certificate", Pair.add_again),
    ("role grant-permission .* z y", "ends after its first key", None),
    ("auth disable", "every port", Pair.run_printed_commands),
)


def draw(rng):
    """A command and its input."""
    user, role = (rng.choices([*names, "root"], [5, 5, 1])[0] for names in (USERS, ROLES))
    password, grant = rng.choice(["one", "two"]), rng.choice(GRANTS)
    weights = {
        ("user add %s --interactive=false" % user, password): 2,
        ("user add %s --no-password" % user, ""): 2,
        ("user passwd %s --interactive=false" % user, password): 2,
        ("user delete " + user, ""): 1,
        ("user grant-role %s %s" % (user, role), ""): 6,
        ("user revoke-role %s %s" % (user, role), ""): 2,
        ("role add " + role, ""): 3,
        ("role delete " + rng.choice(ROLES), ""): 1,
        ("role grant-permission %s %s %s" % (role, rng.choice(["read", "write", "readwrite"]), grant), ""): 14,
        ("role revoke-permission %s %s" % (role, grant), ""): 6,
        ("auth enable", ""): 3,
        ("auth disable", ""): 0.5,
    }
    return rng.choices(list(weights), list(weights.values()))[0]


BEGINNING = [("user add root --interactive=false", "secret"), ("role add root",), ("user grant-role root root",),
             ("user add ann --no-password",), ("role add r",), ("user grant-role ann r",),
             ("role grant-permission r readwrite --prefix /app",), ("auth enable",)]
# What a short random sequence might miss.
RARE = [*(("role grant-permission r read " + keys,) for keys in ("a b/", "b0 d", "--prefix b/", "--prefix /", "z y")),
        ("user passwd root --interactive=false", "new"), ("user delete root",), ("role delete root",),
        ("user passwd ann --interactive=false", "one"), ("user grant-role ann root",),
        ("role grant-permission root read --prefix ''",), ("role revoke-permission root --prefix ''",),
        ("auth disable",), ("auth enable",)]


def sequence(t, commands, *tls):
    with contextlib.ExitStack() as stack:
        pair = Pair(t, stack, *tls)
        for command in BEGINNING + commands:
            pair.run(*command)
        t.ok(pair.allowed, "somebody had a part of the keys")


@pytest.fixture(scope="module")
def tls():
    etcd_cluster.need(etcd="etcd-server", etcdctl="etcd-client")
    with tempfile.TemporaryDirectory() as folder:
        ca = pki.CA(folder)
        certificates = {name: ca.client(name, subject="/O=shop/CN=" + name) for name in USERS}
        yield ca, ca.member("server"), {**certificates, None: ca.client("nobody", subject="/O=x,CN=ann")}


def test_rare_commands(t, tls):
    sequence(t, RARE, *tls)


@pytest.mark.parametrize_by("seed", lambda options: {f"seed {seed}": seed for seed in options.seeds})
def test_random_commands(t, tls, seed):
    rng = random.Random(seed)
    sequence(t, [draw(rng) for _ in range(t.options.commands)], *tls)
