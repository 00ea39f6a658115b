"""Commands that keep running while their password or certificate is replaced, or refused for good."""

import contextlib
import os
import subprocess
import tempfile
import time

import pytest

import accounts
import built
import disks
import logins
import pandotest
import pki
from command import TOOL, environment, expect, pando
from ensemble import Ensemble
from programs import Service
from proxy import Proxy

pytestmark = pytest.mark.needs("sasl")

PIPELINE = built.target("tests/client/client_pipeline")
PATIENCE = 120
SUPER = {logins.SUPER_DIGEST: logins.digest_id("root:secret")}
ACCOUNTS = SUPER | {"enforce.auth.enabled": "true", "enforce.auth.schemes": "user", "4lw.commands.whitelist": "*"}
JOB = ["--", "sh", "-c", "echo started; exec sleep 600"]


def start(stack, login, *words):
    return stack.enter_context(Service([TOOL, "--session", "4s", *login, *words], env=environment()))


def says(t, program, text, times=1):
    t.ok(program.wait_until(lambda: sum(text in line for line in program.output.lines) >= times, text), text)


def ends(t, program, *texts, status=7):
    program.process.wait(PATIENCE)
    program.output.thread.join(PATIENCE)
    expect(t, (program.process.returncode, program.output.text()), status, *texts)


def start_schedulers(t, stack, servers, **variables):
    """A leader and a standby of scheduler.c, which stands for the library's users."""
    pair = [stack.enter_context(Service([built.SCHEDULER, servers, name], env=environment(**variables)))
            for name in "ab"]
    t.ok(pair[0].wait_until(lambda: any(" leads " in one.output.text() for one in pair), "a leader"), "one leads")
    return pair


def give_up(t, schedulers, reason):
    for program in schedulers:
        ends(t, program, reason, status=1)


def as_root(t, server, *words):
    return expect(t, pando(server, "--auth", "digest:root:secret", *words), 0)


def set_password(server, password):
    accounts.store(server, "user app 1", accounts.password(password))


def start_all(t, stack, server, root, *login):
    def run(line, *more):
        return start(stack, ("-s", server.hosts, *login), *line.replace("@", root).split(), *more)

    as_root(t, server, "config", "set", "--root", root + "/config", "application", "rate=first")
    as_root(t, server, "barrier", "set", root + "/gate")
    as_root(t, server, "create", "-p", root + "/from/tree")
    as_root(t, server, "create", root + "/to")
    programs = {"elect": run("elect --again @/leader", *JOB), "listen": run("elect -l @/leader"),
                "register": run("service register @/services web 80", *JOB),
                "config": run("config watch --root @/config"), "queue": run("queue take @/jobs"),
                "barrier": run("barrier wait @/gate"),
                "import": run(f"-s {server.hosts}@/to import --follow {server.hosts}@/from /tree")}
    says(t, programs["elect"], "started")
    programs["standby"] = run("elect -v @/leader", *JOB)
    for name, text in ("standby", "waiting"), ("register", "started"), ("listen", ""), ("import", ""):
        says(t, programs[name], text)
    for path in "/gate", "/jobs", "/config":
        pandotest.wait_until(lambda: root + path in server.word("wchp"), "a watch on " + path, pause=0.1)
    return programs


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    os.umask(0o077)
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder, contextlib.chdir(folder):
        yield


def test_new_password(t):
    """Each command takes a new password, and ends without one."""
    for folder in "new", "old", "gone":
        os.mkdir(folder)
        logins.write(folder + "/app.password", "one\n")
    with t.server(ACCOUNTS) as server, contextlib.ExitStack() as stack:
        set_password(server, "one")
        new, old = (start_all(t, stack, server, "/" + name, "--auth-file", name + "/app.password")
                    for name in ("new", "old"))
        fixed = start_all(t, stack, server, "/fixed", "--auth", "digest:app:one")
        gone = start(stack, ("-s", server.hosts, "--auth-file", "gone/app.password"), "elect", "--again", "/g", *JOB)
        says(t, gone, "started")
        schedulers = start_schedulers(t, stack, server.hosts, PANDO_AUTH_FILE="old/app.password")
        os.remove("gone/app.password")
        logins.write("new/app.password", "two\n")
        set_password(server, "two")
        for program in fixed.values():
            ends(t, program, "login")
        for program in old.values():
            ends(t, program, "refused the login from", "old/app.password")
        give_up(t, schedulers, "refused the login from")
        ends(t, gone, "could not be read again")
        pandotest.wait_until(lambda: (new["elect"].output.lines + new["standby"].output.lines).count("started") > 1,
                             "a new leader")
        as_root(t, server, "config", "set", "--root", "/new/config", "application", "rate=second")
        says(t, new["config"], "rate=second")
        as_root(t, server, "queue", "put", "/new/jobs", "item")
        as_root(t, server, "barrier", "lift", "/new/gate")
        t.eq([new.pop(name).process.wait(PATIENCE) for name in ("queue", "barrier")], [0, 0], "the waits")
        as_root(t, server, "create", "/new/from/tree/later")
        pandotest.wait_until(lambda: "later" in as_root(t, server, "ls", "/new/to/tree"), "the copy")
        pandotest.wait_until(lambda: as_root(t, server, "ls", "/new/services/web"), "the registration")
        t.eq([name for name, one in new.items() if one.process.poll() is not None], [], "commands that have ended")
        for words in ("ls", "/"), ("barrier", "set", "/b"):
            expect(t, pando(server, "--auth-file", "old/app.password", *words), 7, "authentication failed")


def leader_of(t, stack, path, *login):
    program = start(stack, login, "elect", "--again", path, *JOB)
    says(t, program, "started")
    return program


def comes_back(t, program):
    t.ok(program.wait_until(lambda: "reconnected" in program.output.text() or
                            program.output.lines.count("started") > 1, "its return"), "it leads")


def test_unusable_file(t):
    """An unusable file keeps its last value."""
    with t.server(ACCOUNTS) as server, contextlib.ExitStack() as stack:
        set_password(server, "one")
        programs = [leader_of(t, stack, "/" + name, "-s", server.hosts, "--auth-file",
                              logins.write(name, "digest:app:one")) for name in "abcde"]
        for name, text in zip("abc", ("", "two\nlines", "no colon")):
            logins.write(name, text)
        os.remove("d")
        os.remove("e")
        os.mkfifo("e")
        server.restart()
        for program in programs:
            comes_back(t, program)


def test_no_request_fails_for_a_new_password(t):
    with t.server(ACCOUNTS) as server:
        set_password(server, "0")
        file = logins.write("busy", "digest:app:0")
        with Service([PIPELINE, server.hosts, "/busy", file], stdin=subprocess.PIPE, env=environment()) as program:
            says(t, program, "running")
            for password in "123":
                as_root(t, server, "user", "passwd", "--keep-old", "app", "-f", logins.write("next", password))
                logins.write("busy", "digest:app:" + password)
                as_root(t, server, "user", "passwd", "--drop-old", "--wait", "2m", "app")
            program.process.stdin.close()
            ends(t, program, " 0 failed", status=0)


@pytest.mark.parametrize("hung", ["password", "authority", "ring"])
def test_a_file_that_hangs(t, hung):
    """Each is read again while the session lasts: all the time, at a new connection, or after a change."""
    ca, port = pki.CA(os.getcwd(), hung), pandotest.free_port()
    settings = ACCOUNTS | ca.settings(ca.member("server")) | {
        "secureClientPort": port, "secureClientPortAddress": "127.0.0.1", "ssl.clientAuth": "none"}
    with t.server(settings) as server, Proxy(("127.0.0.1", port)) as proxy, contextlib.ExitStack() as stack:
        set_password(server, "one")
        faults, ring = disks.Faults(t, server.folder), os.path.join(server.folder, "hung-ring")
        as_root(t, server, "--keyring", ring, "key", "new")
        as_root(t, server, "config", "set", "application", "rate=first")
        logins.write("hung-password", "digest:app:one")
        pki.write("hung-authority", pki.read(ca.cert))
        program = stack.enter_context(Service(
            [*faults.prefix(), TOOL, "-s", proxy.hosts, "--ca", "hung-authority", "--auth-file", "hung-password",
             "--keyring", ring, "config", "watch"], env=environment()))
        says(t, program, "rate=first")
        faults.set("read hung-%s hang" % hung)
        for file in "hung-authority", ring:
            os.utime(file)
        for number in range(3):
            time.sleep(1)  # for the next look at the password; without one, the test proves less
            proxy.cut()
            as_root(t, server, "config", "set", "application", "rate=%d" % number)
            says(t, program, "rate=%d" % number)
        faults.set("")


def test_sasl_and_certificates(t):
    """The same for SASL, a certificate and its password."""
    ca, port = pki.CA(os.getcwd()), pandotest.free_port()
    revoked, renewed = ca.client("revoked"), ca.client("renewed")
    pki.write("crl.pem", pki.read(ca.crl()))
    settings = ca.settings(ca.member("server")) | {
        "secureClientPort": port, "secureClientPortAddress": "127.0.0.1", "ssl.crlFile": os.path.abspath("crl.pem"),
        logins.JAAS: logins.write_users(ann="one")}

    def install(name, identity, password):
        pki.write(name + ".p12", pki.read(identity.pkcs12(password)))
        logins.write(name + ".secret", password)

    with t.server(settings) as server, contextlib.ExitStack() as stack:
        sasl, tls = {}, {}
        for name in "old", "new":
            install(name, revoked, "one")
            sasl[name] = leader_of(t, stack, "/sasl-" + name, "-s", server.hosts, "--sasl-user", "ann",
                                   "--sasl-password-file", name + ".secret")
            tls[name] = leader_of(t, stack, "/tls-" + name, "-s", f"127.0.0.1:{port}", "--ca", ca.cert,
                                  "--cert", name + ".p12", "--key-password-file", name + ".secret")
        schedulers = start_schedulers(t, stack, f"127.0.0.1:{port}", PANDO_CA=ca.cert, PANDO_CERT=revoked.cert,
                                      PANDO_KEY=revoked.key)
        install("new", renewed, "two")
        logins.write_users(ann="two")
        pki.write("crl.pem", pki.read(ca.crl(revoked)))
        server.restart()
        ends(t, sasl["old"], "refused the user name or password")
        ends(t, tls["old"], "is revoked")
        give_up(t, schedulers, "is revoked")
        comes_back(t, sasl["new"])
        comes_back(t, tls["new"])


def test_no_quorum(t):
    """A member without a quorum says so."""
    with Ensemble(t.server_class, 3) as members:
        for member in members.others(members.wait_leader()):
            member.kill9()
        t.ok(pandotest.wait_until(lambda: "it has no quorum" in pando(members, "--timeout", "5s", "ls", "/")[1],
                                  "the cause"), "the members that are down do not hide it")
