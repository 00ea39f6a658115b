"""The example elections in Python, Java and Go, without a supervisor, on a server with TLS and closed access."""

import contextlib
import pathlib
import signal
import socket
import ssl
import tempfile

import pytest

import attached
import ensemble
import guide_programs
import pki
from deployment import Deployment

pytestmark = [pytest.mark.slow, pytest.mark.interop, pytest.mark.jars]

# No session expires by itself, so a node that goes was given up.
SESSION_S = 3600


def tokens(program):
    return [int(token) for token in program.said("wrote with token ")]


def gives_up(t, program):
    t.eq(program.process.wait(attached.PATIENCE), 1, "its exit status")
    t.ok(program.output.wait_line(lambda line: "no longer the leader" in line, attached.PATIENCE),
         program.output.text())


class Election(contextlib.ExitStack):
    def __init__(self, d, installation, language, name):
        super().__init__()
        self.d, self.target, self.path = d, installation.target, f"/app/{language}-{name}"
        self.line = self.path + "/election"
        self.words, self.environment = installation.leader(language, self.path)

    def start(self):
        return self.enter_context(attached.Program(self.target, self.words, self.environment))

    def leader(self):
        program = self.start()
        program.wait_until(lambda: tokens(program), "it to lead")
        return program

    def standby(self):
        program = self.start()
        self.wait_for_nodes(2)
        return program

    def wait_for_nodes(self, count):
        self.d.until(f"test $(pando ls {self.line} | wc -l) = {count}")


def outage(d, leader):
    d[1].kill9()
    leader.wait_until(lambda: "disconnected; waiting" in leader.output.text(), "the leader to stop working")
    d[1].start()


@pytest.fixture(scope="module")
def d(t):
    guide_programs.need()
    ensemble.must_enter()
    with Deployment(t.server_class, 1) as d:
        d.run(f"pando setup prod {d[1].host}; echo maxSessionTimeout={SESSION_S}000 >>prod/ensemble.conf\n"
              "pando setup prod")
        d.bootstrap(d)
        yield d


@pytest.fixture(scope="module")
def installation(d):
    password = d.run("pando team add app 2>/dev/null; pando access close >/dev/null 2>&1")
    target = attached.Target(d[1].hosts, ca=d.directory / "ca.crt", login="app:" + password, timeout_s=SESSION_S)
    return guide_programs.Installation(target, d.home)


@pytest.fixture
def e(d, installation, request):
    """An election among programs in the language that is its parameter."""
    with Election(d, installation, request.param, request.function.__name__.removeprefix("test_")) as election:
        yield election


@pytest.mark.parametrize("e", attached.LEADERS, indirect=True)
def test_outage_and_sigterm(t, e):
    old, new = e.leader(), e.standby()
    outage(e.d, old)
    writes = len(tokens(old))
    old.wait_until(lambda: len(tokens(old)) > writes + 1, "two more writes")
    t.eq(tokens(new), [], "the standby's writes")
    old.process.terminate()
    t.ok(old.process.wait(attached.PATIENCE) in (0, 128 + signal.SIGTERM), "its exit status")
    t.ok(new.wait_until(lambda: tokens(new), "the standby to lead")[0] > tokens(old)[0], "the token grows")


@pytest.mark.parametrize("e", attached.LEADERS, indirect=True)
def test_counter_goes_back(t, e):
    """As in a restore. The sessions live on, so only the fence can stop the old leader."""
    old = e.leader()
    old.process.send_signal(signal.SIGSTOP)
    e.d.run(f"pando delete {e.line}/$(pando ls {e.line}); pando delete {e.line} || [ $? = 3 ]")
    new = e.leader()
    new.process.send_signal(signal.SIGSTOP)  # so that it cannot cover up a late write
    old.process.send_signal(signal.SIGCONT)
    gives_up(t, old)
    t.eq(int(e.d.run(f"pando get {e.path}/state")), tokens(new)[0], "the last write")


@pytest.mark.parametrize("e", attached.LEADERS, indirect=True)
def test_sessions_expire(t, e):
    both = e.leader(), e.standby()
    for program in both:
        program.process.send_signal(signal.SIGSTOP)
    e.d.run(f"for id in $(pando ephemerals {e.line} | grep -o '0x[0-9a-f]*'); do pando sessions --now --end $id; done")
    e.d.until(f"pando delete {e.line} || [ $? = 3 ]")
    for program in both:
        program.process.send_signal(signal.SIGCONT)
    for program in both:
        gives_up(t, program)


@pytest.mark.parametrize("e", ["java"], indirect=True)
def test_reverse_name(t, e):
    """ZooKeeper's client has this fault from 3.9 on."""
    hosts = pathlib.Path(e.d.home, "hosts")
    hosts.write_text(f"{e.d[1].host} ip-1.internal\n127.0.0.1 localhost {socket.gethostname()}\n")
    e.words.insert(1, f"-Djdk.net.hosts.file={hosts}")
    t.ok(tokens(e.leader()), "it leads")


@pytest.mark.parametrize("e", ["python"], indirect=True)
def test_public_certificate(t, e):
    public = pki.CA(e.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-")))
    other = public.member("other", hosts=["other.example.com"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(other.cert, other.key)
    e.environment["SSL_CERT_FILE"] = public.cert
    words = e.words[:]

    def refusal(ca):
        with socket.create_server(("127.0.0.1", 0)) as server:
            swaps = {e.target.servers: "127.0.0.1:%d" % server.getsockname()[1], e.target.ca: ca}
            e.words = [swaps.get(word, word) for word in words]
            program = e.start()
            server.settimeout(attached.PATIENCE)
            try:
                context.wrap_socket(server.accept()[0], server_side=True).close()
            except ssl.SSLError as error:
                return error.reason
            finally:
                program.kill()

    t.eq(refusal(e.target.ca), "TLSV1_ALERT_UNKNOWN_CA", "a certificate from one of the system's CAs")
    t.ok("ALERT_BAD_CERTIFICATE" in str(refusal(public.cert)), "one from its own CA, for another name")
