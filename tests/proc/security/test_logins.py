"""Logins on the wire, in the log and in the pando command; Kerberos is in interop/test_sasl.py. With --zookeeper,
the cases about the wire run against ZooKeeper, which is where their expectations come from."""

import os
import resource
import signal
import subprocess
import tempfile

import pytest

import command
import pandotest
import zkwire
from command import pando
from logins import (
    JAAS,
    LOGIN_REQUIRED,
    SASL,
    SUPER_DIGEST,
    digest_id,
    log_in,
    login_result,
    sasl_step,
    write,
    write_users,
)
from pandotest import metric
from zkwire import ALL, AUTHFAILED, INVALIDACL, NOAUTH, NONODE, OK

pytestmark = pytest.mark.needs("sasl")

PROVIDER = "org.apache.zookeeper.server.auth.%sAuthenticationProvider"


def sasl_server(t, **settings):
    jaas = write_users(ann="hush-ann", admin="hush-admin", super="hush-old")
    server = t.server({"authProvider.1": PROVIDER % "SASL", JAAS: jaas, **settings}, start=False)
    if t.real:
        server.java = server.java + ["-D%s=%s" % (JAAS, jaas)]
        server.probe = lambda: "Mode:" in server.word("srvr")  # the usual probe does not log in
    return server.start()


def logged(server, text):
    return server.output.wait_line(lambda line: text in line, zkwire.PATIENCE) is not None


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    os.umask(0o077)
    signal.signal(signal.SIGQUIT, signal.SIG_DFL)  # a shell's background job inherits it ignored
    with tempfile.TemporaryDirectory(prefix="pando-logins-") as folder:
        os.chdir(folder)
        yield


def test_identities(t):
    """SASL identities and superusers."""
    with sasl_server(t, **{"superUser": "admin", "SASLAuthenticationProvider.superPassword": "hush-new"}) as server, \
            server.client() as ann, server.client() as other, server.client() as admin, server.client() as named_super:
        err, token = log_in(ann, "ann", "hush-ann", act_as="admin")
        t.ok(err == OK and token.startswith(b"rspauth="), "the server proves itself")
        ann.must("create", "/ann", b"", [(ALL, "auth", "")])
        t.eq(ann.must("get_acl", "/ann")[0], [(ALL, "sasl", "ann")], "she is who authenticated, not whom she asked for")
        ann.must("create", "/digest", b"", [(ALL, "digest", digest_id("x:y"))])
        t.eq(other.err("get", "/ann"), NOAUTH, "without a login")
        t.eq(log_in(admin, "admin", "hush-admin")[0], OK, "the superuser")
        t.eq([admin.err("get", path) for path in ("/ann", "/digest")], [OK, OK], "reads everything")
        t.eq(log_in(named_super, "super", "hush-new")[0], OK, "superPassword")
        t.eq([named_super.err("get", path) for path in ("/ann", "/digest")], [OK, NOAUTH], "the user named super")
        for user, password in (("ann", "guess"), ("nobody", "guess"), ("super", "hush-old")):
            with server.client() as client:
                t.eq(log_in(client, user, password), (AUTHFAILED, None), "%s with %s" % (user, password))
                t.ok(client.silent_end(), "the connection is closed")
        t.eq(other.err("auth", "sasl", b"ann"), AUTHFAILED, "addauth cannot claim the scheme")


def test_required(t):
    """A request before a required login."""
    with sasl_server(t, sessionRequireClientSASLAuth="true", allowSaslFailedClients="true") as server, \
            server.client() as ann:
        log_in(ann, "ann", "hush-ann")
        requests = (("create", "/intruder"), ("get", "/"), ("ping",), ("close",))
        for request in requests:
            with server.client() as client:
                t.eq(client.err("auth", "digest", b"ann:hush-ann"), OK, "another scheme")
                sasl_step(client, b"")  # half a login
                reply = client.call(*request)
                t.eq((reply.err, reply.zxid), (LOGIN_REQUIRED, 0), request[0])
                t.ok(client.silent_end(), "the connection is closed")
        t.eq(login_result(server, "ann", "guess"), LOGIN_REQUIRED, "a wrong password")
        t.eq(ann.err("get", "/intruder"), NONODE, "nothing was written, and others are served")
        if not t.real:
            t.eq(metric(server, "zk_pando_auth_missing"), len(requests), "counted")
            t.ok(logged(server, "request before the required login"), "logged")


def test_failed_clients_may_stay(t):
    """allowSaslFailedClients."""
    with sasl_server(t, allowSaslFailedClients="true") as server, server.client() as client:
        t.eq(log_in(client, "ann", "guess"), (OK, None), "no error and no proof")
        t.eq(client.must("who_am_i"), [("ip", "127.0.0.1")], "no identity")


def test_digest_settings(t):
    """digestAlg, enforce.auth and ensembleAuthName."""
    settings = {"DigestAuthenticationProvider.digestAlg": "SHA3-256", SUPER_DIGEST: digest_id("super:s", "sha3_256"),
                "enforce.auth.enabled": "true", "enforce.auth.schemes": "digest",
                "authProvider.1": PROVIDER % "Ensemble", "ensembleAuthName": "blue, green"}
    with sasl_server(t, **settings) as server, server.client() as ann, server.client() as admin:
        t.eq([ann.err("auth", "ensemble", name) for name in (b"green", b"")], [OK, OK], "this ensemble, or any")
        ann.must("auth", "digest", b"ann:a")
        ann.must("create", "/ann", b"", [(ALL, "auth", "")])
        t.eq(ann.must("get_acl", "/ann")[0], [(ALL, "digest", digest_id("ann:a", "sha3_256"))], "the hash")
        admin.must("auth", "digest", b"super:s")
        t.eq(admin.err("get", "/ann"), OK, "the superuser")
        with server.client() as client:
            client.must("auth", "ensemble", b"blue")
            t.eq(client.err("get", "/"), LOGIN_REQUIRED, "the ensemble's name is no login")
        with server.client() as client:
            client.send("auth", "ensemble", b"red")
            t.ok(client.silent_end(), "another ensemble: closed without a reply")
        t.eq(metric(server, "zk_ensemble_auth_fail"), 1, "counted")


def test_digest_off(t):
    """The digest scheme turned off."""
    with t.server({"DigestAuthenticationProvider.enabled": "false"}) as server, server.client() as client:
        t.eq(client.err("create", "/a", b"", [(ALL, "digest", digest_id("a:b"))]), INVALIDACL, "an ACL")
        t.eq(client.must("who_am_i"), [("ip", "127.0.0.1")], "identities")
        t.eq(client.err("auth", "digest", b"a:b"), AUTHFAILED, "addauth")


@pytest.mark.when(zookeeper=False)
def test_import_with_two_logins(t):
    """Import with a login for each side."""
    admin = ("--sasl-user", "admin", "--sasl-password-file", write("admin.password", "hush-admin"))
    as_ann = ("--source-sasl-user", "ann", "--source-sasl-password-file", write("ann.password", "hush-ann"))
    owner = "digest:owner:hush"
    with t.server() as plain, sasl_server(t, sessionRequireClientSASLAuth="true", superUser="admin") as closed:
        def check(server, words, status, *texts, **variables):
            command.expect(t, command.pando("-s", server.hosts, *words, **variables), status, *texts)

        check(plain, ("create", "/open"), 0)
        check(plain, ("--auth", owner, "create", "/owned", "", "auth::cdrwa"), 0)
        check(closed, (*admin, "import", plain.hosts, "/open"), 7, "use --plain-source if it is open")
        check(closed, ("import", "--plain-source", plain.hosts, "/open"), 0, "verified", PANDO_SASL_USER="admin",
              PANDO_SASL_PASSWORD_FILE=admin[-1])
        check(closed, (*admin, "--auth", owner, "import", "--plain-source", plain.hosts, "/owned"), 7, "--source-*")
        for option in ("--source-auth", owner), ("--source-auth-file", write("owner.auth", owner)):
            check(closed, (*admin, "import", "--resume", *option, plain.hosts, "/owned"), 0, "verified")
        check(plain, ("import", "--resume", *as_ann, closed.hosts, "/open"), 0, "verified")
        check(plain, ("import", *as_ann[:-1], admin[-1], closed.hosts, "/open"), 7, "--source-*")
        check(plain, ("import", *as_ann[:2], closed.hosts), 2, "--source-sasl-user and --source-sasl-password-file go")


@pytest.mark.when(zookeeper=False)
def test_failures(t):
    """Failed logins are counted, logged and slowed down."""
    with sasl_server(t, loginFailureDelayMs="200", **{SUPER_DIGEST: digest_id("super:hush")}) as server, \
            server.client() as guesser, server.client() as bystander:
        t.eq(login_result(server, "an\x1bn", "hush-guess"), AUTHFAILED, "a name with an escape character")
        t.ok(logged(server, r'authentication failed: DIGEST-MD5: unknown user "an\x1bn"'), "is logged as text")
        for token in (b"\x60garbage", b"x" * 70000):
            with server.client() as client:
                t.eq(sasl_step(client, token)[0], AUTHFAILED, "a first token of %d bytes" % len(token))
        with server.client() as client:
            sasl_step(client, b"")
            t.eq(sasl_step(client, b'username="')[0], AUTHFAILED, "a malformed second token")
        t.eq(metric(server, "zk_pando_auth_failed"), 4, "counted")
        pandotest.wait_until(lambda: guesser.err("auth", "digest", b"super:hush-" + os.urandom(8)) == OK
                             and metric(server, "zk_pando_auth_delayed") > 0, "guesses are delayed", pause=0)
        for _ in range(20):  # hang up in the queue, or in the middle of an exchange
            with server.client() as client:
                client.send_raw(SASL, zkwire.i32(0))
        t.eq(bystander.err("exists", "/"), OK, "others are served")
        t.eq(login_result(server, "ann", "hush-ann"), OK, "the right password still gets in")
        sasl_step(bystander, b"")
        t.eq(server.terminate(), 0, "exit status with an exchange under way")
        t.ok("hush" not in server.stderr(), "no password in the log")


@pytest.mark.when(zookeeper=False)
def test_digest_logins_do_not_queue(t):
    """Ordinary digest logins do not wait for those."""
    with t.server({"loginFailureDelayMs": "60000", SUPER_DIGEST: digest_id("super:hush")}) as server, \
            server.client() as guesser, server.client() as ann:
        for guess in (b"super:a", b"super:b", b"super:c", b"super:", b"super"):  # the fifth starts a pause
            guesser.must("auth", "digest", guess)
        for user in (b"ann", b"sup", b"superb"):
            ann.must("auth", "digest", user + b":hush")
        t.eq([metric(server, "zk_pando_auth_" + name) for name in ("failed", "delayed")], [5, 0], "failed and delayed")


def command_line(pid):
    with open("/proc/%d/cmdline" % pid, encoding="utf-8") as file:
        return file.read()


def dumps_core(process):
    """Kills it in a way that would, and reaps it."""
    resource.prlimit(process.pid, resource.RLIMIT_CORE, (resource.getrlimit(resource.RLIMIT_CORE)[1],) * 2)
    process.send_signal(signal.SIGQUIT)
    return os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT).si_code == os.CLD_DUMPED


@pytest.mark.when(zookeeper=False)
def test_reloading(t):
    """The JAAS file is read again."""
    with sasl_server(t) as server, server.client() as ann:
        log_in(ann, "ann", "hush-ann")
        write_users(bob="hush-bob")
        t.eq([login_result(server, *who) for who in (("bob", "hush-bob"), ("ann", "hush-ann"))], [OK, AUTHFAILED],
             "the new users")
        t.ok(("sasl", "ann") in ann.must("who_am_i"), "a connection keeps its identity")
        write("jaas.conf", 'Server { m required user_eve="hush-eve')
        t.eq(login_result(server, "bob", "hush-bob"), OK, "after a bad edit")
        t.ok(logged(server, "keeping the previous SASL logins: %s:1:" % os.path.abspath("jaas.conf")), "the log")
        t.ok("hush" not in server.stderr(), "has no password")


@pytest.mark.when(zookeeper=False)
def test_secrets(t):
    """Secrets stay hidden."""
    settings = {SUPER_DIGEST + "Path": write("super", "\ufeff" + digest_id("super:s") + "\r\n"),
                "SASLAuthenticationProvider.superPassword": "hush-new"}
    with sasl_server(t, **settings) as server, server.client() as client:
        client.must("auth", "digest", b"super:s")
        t.ok(("super", "") in client.must("who_am_i"), "a secret from a file")
        seen = command_line(server.process.pid) + server.word("conf") + server.word("envi") + server.stderr()
        t.ok("superPassword=***" in seen and "hush" not in seen and digest_id("super:s") not in seen,
             "the process list, conf, envi and the log: " + seen)
        t.ok(not dumps_core(server.process), "no core dump")
    for text, wanted in (("hush\nhush\n", "more than one line"), ("\n", "is empty"), ("super:hush\n", "not a digest")):
        setting = SUPER_DIGEST + "Path=" + write("super", text)
        done = subprocess.run([pandotest.Pandod.path, "--check", "--set", setting], capture_output=True, text=True,
                              check=False)
        t.ok(done.returncode == 1 and wanted in done.stderr and "hush" not in done.stderr, done.stderr)


@pytest.mark.when(zookeeper=False)
def test_with_command(t):
    """The pando command logs in."""
    login = ("--sasl-user", "ann", "--sasl-password-file", write("password", "hush-ann\n"))
    with sasl_server(t, sessionRequireClientSASLAuth="true") as server:
        t.eq(pando(server, *login, "--auth-file", write("auth", "digest:bob:b\n"), "whoami"),
             (0, "ip:127.0.0.1\nsasl:ann\ndigest:bob\n"), "both from files")
        t.eq(pando(server, "lock", "/lock", "--", "true", PANDO_SASL_USER="ann", PANDO_SASL_PASSWORD_FILE=login[3]),
             (0, ""), "from the environment")
        for args, status, wanted in (
                (("ls", "/"), 7, "requires a login"),
                (("--sasl-user", "admin", *login[2:], "ls", "/"), 7, "refused the user name or password"),
                (("--sasl-user", "admin", *login[2:], "lock", "/lock", "--", "true"), 7, "refused the user name"),
                ((*login, "create", "/other", "", "sasl:admin:r"), 0, "/other"),
                ((*login, "get", "/other"), 7, "pando access test"),
                ((*login, "bench", "get", "--count", "9", "--nodes", "9"), 0, "0 errors"),
                (("bench", "get"), 7, "requires a login"),
                (("--sasl-user", "ann", "ls", "/"), 2, "go together"),
                (("--kerberos", *login, "ls", "/"), 2, "not both"),
                (("--auth-file", "gone", "ls", "/"), 2, "--auth-file: cannot read gone")):
            got = pando(server, *args)
            t.ok(got[0] == status and wanted in got[1], "%s: %r" % (" ".join(args), got))
    with t.server() as server:
        got = pando(server, *login, "ls", "/")
        t.ok(got[0] == 7 and "not set up for SASL" in got[1], "a server without SASL: %r" % (got,))
        with server.client() as client:
            t.eq(sasl_step(client, b""), (0, None), "its reply has the token that Java's client reads")
        t.ok(server.output.wait_line(lambda line: "java.security.auth.login.config" in line, 60), "its log")


@pytest.mark.when(zookeeper=False)
def test_reconnecting(t):
    """And again after a reconnect."""
    login = ("--sasl-user", "ann", "--sasl-password-file", write("password", "hush-ann\n"))
    with sasl_server(t, sessionRequireClientSASLAuth="true") as server:
        t.eq(pando(server, *login, "create", "/watched")[0], 0, "create")
        words = [command.TOOL, "-s", server.hosts, *login, "--auth", "digest:bob:hush", "watch", "/watched"]
        with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as watcher:
            try:
                output = pandotest.Output(watcher.stdout)
                pandotest.wait_until(lambda: metric(server, "zk_watch_count") > 0, "the watch")
                t.ok("hush" not in command_line(watcher.pid), "--auth is hidden from the process list")
                server.restart()
                pandotest.wait_until(lambda: metric(server, "zk_watch_count") > 0, "the watch again")
                t.eq(pando(server, *login, "create", "/watched/later")[0], 0, "create")
                t.eq(pando(server, *login, "set", "/watched", "later")[0], 0, "set")
                t.ok(output.wait_line(lambda line: "changed" in line.lower(), zkwire.PATIENCE), output.text())
                t.eq(metric(server, "zk_pando_auth_missing"), 0, "nothing was sent before the login")
                t.ok(not dumps_core(watcher), "no core dump")
            finally:
                watcher.kill()
