"""One bad address, or a bad name server, is no outage. fake_names.c plays the name server."""

import contextlib
import json
import os
import socket
import tempfile
import threading

import pytest

import built
import pki
from command import DEGRADED, TOOL, expect, pando
from ensemble import Ensemble
from pandotest import Checks, free_port, wait_until
from programs import Program, Service
from proxy import Proxy

HOLDER = built.target("tests/client/client_holder")
FAKE_NAMES = built.target("tests/client/fake_names.so")


class Names:
    def __init__(self, module: str, directory: str):
        self.directory, self.file = directory, os.path.join(directory, "names")
        self.env = {"LD_PRELOAD": os.path.abspath(module), "FAKE_NAMES": self.file,
                    "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
        self.prefix = ["env"] + ["%s=%s" % pair for pair in self.env.items()]

    def answer(self, *words: str) -> None:
        with open(self.file + ".new", "w", encoding="ascii") as out:
            out.write(" ".join(words))
        os.rename(self.file + ".new", self.file)


class OnePort(Ensemble):
    """Members that differ only in their address, as those of a headless service do."""

    port = free_port()

    def place(self, number: int) -> tuple:
        return "127.0.0.%d" % number, (self.port, free_port(), free_port())


@pytest.fixture(scope="module")
def names():
    with tempfile.TemporaryDirectory(prefix="pando-names-") as directory:
        names = Names(FAKE_NAMES, directory)
        yield names


@pytest.fixture
def holder():
    return HOLDER


def test_hanging_member(t: Checks, names: Names) -> None:
    """A scheduler keeps leading when its member behind one name hangs."""
    with OnePort(t.server_class) as members:
        names.answer(*(member.host for member in members))
        servers = "zk.test:%d" % members.port
        job = ["sh", "-c", 'echo leading; read line; echo "$line"']
        read_end, write_end = os.pipe()
        with Service([*names.prefix, TOOL, "-s", servers, "--session", "15s", "elect", "/e", "--", *job],
                     stdin=read_end) as scheduler, open(write_end, "w", encoding="ascii") as job_input:
            scheduler.wait_until(lambda: "leading" in scheduler.output.lines, "the election")
            hung = next(member for member in members if "to=15000" in member.word("cons"))
            hung.pause()
            members.wait_leader(members.others(hung))
            expect(t, pando("-s", servers, "--timeout", "9s", "ls", "/", **names.env), 0, "zookeeper")
            expect(t, pando("-s", servers, "status", **names.env), DEGRADED, "no response",
                   *(member.hosts for member in members))
            scheduler.wait_until(lambda: "reconnected" in scheduler.output.text(), "the move")
            print("still leading", file=job_input, flush=True)
            t.eq(scheduler.process.wait(), 0, "the job ran to its end: " + scheduler.output.text())


def test_bad_name_server(t: Checks, names: Names, holder: str) -> None:
    """The last addresses serve while lookups fail or hang."""
    names.answer("127.0.0.1")
    with t.server() as server, Proxy(server.address) as proxy:
        with Program(*names.prefix, holder, proxy.hosts.replace("127.0.0.1", "zk.test"), "20000") as program:
            program.line("TAKEN")
            for answer in ("", "gone", "hang"):
                names.answer(answer)
                seen = len(program.output.lines)
                proxy.cut()
                lines = wait_until(lambda at=seen + 1: program.output.lines[at:], "the event after DOUBT")
                t.ok(lines[0].startswith("SURE"), "with lookups that %s: %s" % (answer or "fail", lines))


def test_new_address(t: Checks, names: Names, holder: str) -> None:
    """A name's new address is found."""
    names.answer("127.0.0.2")
    with t.server() as server, socket.create_server(("127.0.0.2", server.port)) as old:
        with Program(*names.prefix, holder, "zk.test:%d" % server.port, "20000") as program:
            old.accept()[0].close()
            old.close()
            names.answer("127.0.0.1")
            t.ok("(127.0.0.1)" in program.line("TAKEN"), "the new address")


def test_gone_name(t: Checks, names: Names) -> None:
    """A name that is gone explains its dead address."""
    names.answer("127.0.0.1", "once")
    with contextlib.ExitStack() as stack:
        server = switched_off_host(stack).replace("127.0.0.1", "zk.test")
        expect(t, pando("-s", server, "--timeout", "8s", "ls", "/", **names.env), 8, "not known")


def test_tunnel(t: Checks, names: Names, holder: str) -> None:
    """An address that was dead is used again while its name is gone."""
    names.answer("127.0.0.1", "once")
    with t.server({"maxSessionTimeout": 40000}, port=free_port()) as server, \
            Program(*names.prefix, holder, "zk.test:%d" % server.port, "40000") as program:
        program.line("TAKEN")
        server.kill9()
        with contextlib.ExitStack() as stack:
            stack.enter_context(socket.create_server(server.address, backlog=0))
            filler = stack.enter_context(socket.socket())
            filler.setblocking(False)
            filler.connect_ex(server.address)
            threading.Event().wait(4)
        server.start()
        wait_until(lambda: len(program.output.lines) > 2, "the event after DOUBT")
        t.eq(program.output.lines[2].split()[0], "SURE", "the event")


def switched_off_host(stack: contextlib.ExitStack) -> str:
    """The kernel drops the SYNs for a full backlog."""
    address = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0)).getsockname()
    stack.enter_context(socket.create_connection(address))
    return "%s:%d" % address


def test_bad_list(t: Checks, names: Names, holder: str) -> None:
    """Holders outlast an outage, with dead, refusing and unresolvable servers.

    Two fifths of the session are left at least, which is several times what design.md asks for."""
    names.answer("gone")
    with contextlib.ExitStack() as stack, t.server({"maxSessionTimeout": 40000}, port=free_port()) as server:
        servers = ",".join([server.hosts, "gone.test", "127.0.0.1:%d" % free_port(), switched_off_host(stack)])
        with server.client() as client:
            roots = [client.must("create", "/%d" % number) for number in range(12)]
        holders = [stack.enter_context(Program(*names.prefix, holder, servers + root, "30000")) for root in roots]
        for one in holders:
            one.line("TAKEN")
        server.kill9()
        threading.Event().wait(8)
        server.start()
        wait_until(lambda: all(len(one.output.lines) > 2 for one in holders), "the events after DOUBT")
        t.eq({one.output.lines[2].split()[0] for one in holders}, {"SURE"}, "the events")


@pytest.mark.usefixtures("names")
def test_shared_timeout(t: Checks) -> None:
    """Silent servers share --timeout."""
    with contextlib.ExitStack() as stack:
        silent = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2)]
        servers = ",".join("%s:%d" % one.getsockname() for one in silent)
        expect(t, pando("-s", servers, "--timeout", "4s", "ls", "/"), 8, "handshake timed out")
        for one in silent:
            one.setblocking(False)
            one.accept()[0].close()  # raises unless it was tried


def test_blanks(t: Checks, names: Names) -> None:
    """Blanks around servers are ignored."""
    with t.server() as server:
        servers = "127.0.0.1:%d , %s " % (free_port(), server.hosts)
        expect(t, pando("-s", servers + "/zookeeper", "ls", "/", **names.env), 0, "quota")
        expect(t, pando("-s", servers, "status", **names.env), DEGRADED, "standalone")
        expect(t, pando("-s", server.hosts + " " + server.hosts, "ls", "/", **names.env), 2, "expected HOST:PORT")


def test_two_families(t: Checks, names: Names) -> None:
    """Status shows a host with IPv4 and IPv6 addresses once."""
    names.answer("::1", "127.0.0.1", "127.0.0.1")
    with t.server() as server:
        name = "zk.test:%d" % server.port
        text = expect(t, pando("-s", name, "-o", "json", "status", **names.env), 0)
        t.eq([row["server"] for row in json.loads(text)], [name], "the rows")
        expect(t, pando("-s", name, "bench", "--count", "10", "--warmup", "0", "get", **names.env), 0)


def test_one_family(t: Checks, names: Names) -> None:
    """Other address families are asked for only when they are needed."""
    with t.server() as server:
        for name, *words in ("zk", "drops-aaaa"), ("zk", "other-family"), ("localhost", "::1", "other-family"):
            names.answer(*words, "127.0.0.1")
            for command in (["ls", "/"], ["status"]):
                expect(t, pando("-s", "%s.test:%d" % (name, server.port), *command, **names.env), 0)


def test_certificates(t: Checks, names: Names) -> None:
    """Certificates are checked against the name."""
    names.answer("127.0.0.2", "127.0.0.1")
    ca, port = pki.CA(names.directory), free_port()
    member = ca.member("zk", ["zk.test"])
    env = {"PANDO_CA": ca.cert, "PANDO_CERT": member.cert, "PANDO_KEY": member.key, **names.env}
    with t.server({**ca.settings(member), "secureClientPort": port, "secureClientPortAddress": "127.0.0.1"}):
        expect(t, pando("-s", "zk.test:%d" % port, "ls", "/", **env), 0, "zookeeper")
        expect(t, pando("-s", "zk.test:%d" % port, "status", **env), DEGRADED, "standalone", "127.0.0.2")
        for command in (["ls", "/"], ["status"]):
            status, text = pando("-s", "other.test:%d" % port, *command, **env)
            t.ok(status != 0 and "certificate" in text and "no response" not in text, "another name: " + text)
