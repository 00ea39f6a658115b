"""What some clients do with large values, long listings and watches costs the others nothing."""

import concurrent.futures
import contextlib
import json
import random
import resource
import tempfile

import pytest

import bulk
import crowding
import ensemble
import pandotest
import pki
import web
import zkwire
from command import pando
from consul_cluster import b64
from pandotest import metric, wait_until
from variants import Variant

OPTIONS = {"full": False}  # the cases of full size
VARIANTS = [
    Variant("plain", pytest.mark.threads),
    Variant("full", pytest.mark.long, full=True),
]

LONG = 600000
BINARY = random.Random(1).randbytes(900000)
TEXT = 'a"\\\n\0\u00e4\u6797\U0001f332x' * 60000
BASE = {"maxSessionTimeout": LONG, "maxClientCnxns": 0, "unsafeNoFsync": "yes", "4lw.commands.whitelist": "*"}
SMALL_POOL = {**BASE, "maxClientBytes": "16m", "maxReplyBytes": "4m", "httpMaxBufferBytes": "8m",
              "httpMaxBodyBytes": "1m", "httpTimeoutMs": "1h", "stateIntervalMs": 50}
CHART = {**BASE, "memoryBudgetBytes": "896m"}


def waits(server):
    return metric(server, "zk_pando_memory_waits")


def shed(server):
    return metric(server, "zk_pando_clients_shed")


def paused(stack, address, *request, **options):
    """A client that has read only the start of its reply."""
    client = stack.enter_context(zkwire.Client(address, timeout=LONG))
    client.send(*request, **options)
    client.input += client.sock.recv(1)
    return client


def paused_call(stack, port, line, body=""):
    sock = stack.enter_context(port.socket(receive_buffer=1 << 16))
    sock.sendall(f"{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    response = web.http.client.HTTPResponse(sock)
    response.begin()
    return response


@contextlib.contextmanager
def serving(t, with_tls=False):
    """Yields the server, a client, and a stack for more."""
    with contextlib.ExitStack() as stack:
        port, settings, context = pandotest.free_port(), {}, None
        if with_tls:
            certificates = pki.Certificates(stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-")))
            context = certificates.ca.context(certificates.ca.client("alice"))
            settings = {"secureClientPort": port, "secureClientPortAddress": "127.0.0.1",
                        **certificates.ca.settings(certificates.server)}
        http = web.Port(context=context)
        settings["httpsAddress" if with_tls else "httpAddress"] = http.address
        server = stack.enter_context(t.server({**SMALL_POOL, **settings}))
        server.http = http
        server.readers = zkwire.TlsAddress(("127.0.0.1", port), context) if with_tls else server.address
        wait_until(lambda: http.status("/readyz") == 200, "the start")
        yield server, stack.enter_context(server.client(timeout=LONG)), stack


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    if t.options.full:
        ensemble.enter()


@pytest.mark.when(full=False)
@pytest.mark.parametrize("with_tls", [
    pytest.param(False, id="readers share a large value"),
    pytest.param(True, id="readers share a large value, over TLS"),
])
def test_shared_values(t, with_tls):
    """Copies would take three times the pool."""
    with serving(t, with_tls) as (server, c, stack):
        values = {"/d/binary": BINARY, "/d/small": b"s", "/d/text": TEXT.encode()}
        for path, value in {"/d": b"", **values}.items():
            c.must("create", path, value)
        gets = json.dumps({"ops": [{"op": "get", "path": path} for path in values]})
        readers, calls = [], []
        for _ in range(5):
            readers.append([paused(stack, server.readers, "get", "/d/binary"),
                            paused(stack, server.readers, "multi_read", [("get", path) for path in values]),
                            paused(stack, server.readers, "children_page", "/d", flags=zkwire.PAGE_DATA)])
            calls.append([paused_call(stack, server.http, "GET /v1/nodes/d" + rest)
                          for rest in ("/binary?raw", "/binary", "/text", "?tree")]
                         + [paused_call(stack, server.http, "POST /v1/txn", gets)])
        t.eq(waits(server), 0, "waits for memory")

        c.must("set", "/d/binary", b"new")
        for one, several, page in readers:
            t.ok(one.recv().value[0] == BINARY, "getData")
            t.ok([part[-1][0] for part in several.recv().value] == list(values.values()), "multiRead")
            t.ok([detail[1] for detail in page.recv().value.details] == [BINARY, b"s"], "a page")
        for raw, *others in calls:
            t.ok(raw.headers["Content-Length"] == "900000" and raw.read() == BINARY, "?raw")
            binary, text, tree, txn = map(json.load, others)
            for what, nodes in ("nodes", [binary, text]), ("?tree", tree["nodes"][1:]), ("txn", txn["results"]):
                t.ok((nodes[0]["data64"], nodes[-1]["data"]) == (b64(BINARY), TEXT), what)
        t.eq(server.http.request("HEAD", "/v1/nodes/d/text?raw").headers["Content-Length"], "900000", "HEAD")


@pytest.mark.when(full=False)
def test_long_lists(t):
    """A subtree is streamed."""
    with serving(t) as (server, c, stack):
        c.must("create", "/d")
        c.must("multi", [("create", f"/d/{n:03}", b"v" * 3000) for n in range(300)])
        calls = [paused_call(stack, server.http, "GET /v1/nodes/d?tree") for _ in range(30)]
        t.eq({len(json.load(call)["nodes"]) for call in calls}, {301}, "the nodes of each")
        t.eq(waits(server), 0, "waits for memory")


@pytest.mark.when(full=False)
@pytest.mark.parametrize("pause", [
    pytest.param(lambda stack, s, path: paused(stack, s.address, "get", path), id="old values count"),
    pytest.param(lambda stack, s, path: paused_call(stack, s.http, "GET /v1/nodes" + path),
                 id="old values count, over HTTP"),
])
def test_overwritten_values(t, pause):
    with serving(t) as (server, c, stack):
        for n in range(40):
            c.must("create", f"/{n}", BINARY)
            pause(stack, server, f"/{n}")
        t.ok("maxClientBytes" not in server.stderr(), "values in the tree cost their readers nothing")
        for n in range(40):
            c.must("set", f"/{n}", b"")
        t.eventually(lambda: "uses the most memory" in server.stderr(), "readers of old values to be closed")
        t.eventually(lambda: metric(server, "zk_pando_client_bytes") < 17 << 20, "the rest to fit")


def fill_pool(server, c, stack, waiters):
    c.must("create", "/d")
    for first in range(0, 10000, 2500):
        c.must("multi", [("create", f"/d/{first + n:0200}") for n in range(2500)])
    while waits(server) < waiters:
        stack.enter_context(server.client(timeout=LONG)).send("children", "/d")


@pytest.mark.when(full=False)
def test_fair_share(t):
    """A bystander gets a fair share at once.

    The queue is good for many minutes."""
    with serving(t) as (server, c, stack):
        fill_pool(server, c, stack, 300)
        c.must("create", "/config", bytes(50000))
        t.eq(len(c.must("get", "/config")[0]), 50000, "a read")
        t.eq(len(server.http.get("/v1/nodes/config?raw").body), 50000, "one over HTTP")
        for first in range(0, 3000, 500):
            c.must("multi", [("create", f"/config/{first + n:030}") for n in range(500)])
        t.eq(len(c.must("children", "/config")), 3000, "a listing of 100 kB")
        t.ok(shed(server) < 200, "they have overtaken the queue")


@pytest.mark.when(full=False)
def test_waiters(t):
    """Only live waiters keep their sessions."""
    with serving(t) as (server, c, stack):
        fill_pool(server, c, stack, 300)
        clients = {}
        for name in "pings", "trickles", "window", "frozen", "frozen-writer", "killed":
            clients[name] = client = stack.enter_context(server.client(timeout=4000))
            client.must("create", "/" + name, flags=zkwire.EPHEMERAL)
            if name in ("pings", "frozen"):
                client.send("children", "/d")
            else:
                client.sock.send(client.encode("set", "/d", BINARY)[:None if name == "window" else 30000])
        clients["killed"].drop()

        def left():
            clients["pings"].send("ping")
            clients["trickles"].send_bytes(b"x")
            return set(c.must("children", "/")) & set(clients)
        t.eventually(lambda: len(left()) <= 3, "three sessions to expire", pause=0.1)
        t.eq(left(), {"pings", "trickles", "window"}, "those that live")


@pytest.mark.when(full=False)
def test_paused_word(t):
    """The reader of a four-letter command may pause."""
    with t.server({**BASE, "closeTimeoutMs": 1}) as server, server.client(timeout=LONG) as c:
        c.must("set_watches2", 0, persistent=[f"/{n:0800}" for n in range(1000)])
        c.must("create", "/large", BINARY)
        with zkwire.connect(server.address) as sock, server.client() as closing:
            sock.sendall(b"wchc")
            first = sock.recv(1)
            closing.send_bytes(closing.encode("get", "/large") + closing.encode("close"))
            wait_until(lambda: metric(server, "zk_pando_replies_late"), "a later connection's time to be up")
            t.eq(len(first + web.read_all(sock)), len(server.word("wchc")), "the reply's length")


@pytest.mark.when(full=False)
def test_leak(t):
    """doctor names a client that leaks watches."""
    with t.server({**BASE, "maxWatchBytesPerConnection": "1m"}) as server, server.client(timeout=LONG) as c:
        named = "the client at 127.0.0.1:%d has used" % c.sock.getsockname()[1]
        for count, is_named in (300, False), (600, True):
            c.must("set_watches2", 0, persistent=[f"/{n:0900}" for n in range(count)])
            text = pando(server, "doctor")[1]
            t.eq(named in text, is_named, text)


@pytest.mark.when(full=True)
@pytest.mark.parametrize("watchers, may_be_shed", [
    pytest.param(19, False, id="watches within their share hold back the tree"),
    pytest.param(35, True, id="those beyond it do not"),
])
def test_watches_and_a_full_tree(t, watchers, may_be_shed):
    with t.server({**CHART, "httpAddress": web.Port().address}) as server, contextlib.ExitStack() as stack:
        limit = metric(server, "zk_pando_memory_tree_limit_bytes")
        for _ in range(watchers):
            watcher = stack.enter_context(server.client(timeout=LONG))
            for batch in bulk.batches(range(7000), 900):
                watcher.must("set_watches2", 0, persistent=[bulk.path_of(n, 900) for n in batch])
        with server.client(timeout=LONG) as c:
            list(bulk.fill(c, bytes(500000)))
        t.eq(shed(server) > 0, may_be_shed, "whether watchers were closed")
        t.ok(metric(server, "zk_pando_memory_tree_bytes") > 0.85 * limit, "the tree gets most of its room")


@pytest.mark.when(full=True)
@pytest.mark.parametrize("settings, count, value_bytes, mbit, different", [
    pytest.param(SMALL_POOL, 1000, 600000, 100, 1, id="a crowd behind a router, in a small pool"),
    pytest.param(CHART, 800, 900000, 200, 500, id="a crowd reads many values while they change"),
])
def test_congested_crowd(t, settings, count, value_bytes, mbit, different):
    if ensemble.uncuttable:
        pandotest.lacks_privilege(ensemble.uncuttable)
    with ensemble.Ensemble(t.server_class, 1, settings, start=False) as e, contextlib.ExitStack() as stack:
        with e.wires.inside(1):
            crowding.use_reno()
        wait_until(e[1].start().mode, "the start")
        c = stack.enter_context(e[1].client(timeout=LONG))
        for n in range(different):
            c.must("create", f"/{n}", bytes(value_bytes))
        e.wires.join(2)
        with e.wires.inside(2):
            clients = [stack.enter_context(e[1].client(timeout=LONG)) for _ in range(count)]
        crowding.narrow_wire(2, mbit)
        requests = {client: client.encode("get", f"/{n % different}") for n, client in enumerate(clients)}
        errors = stack.enter_context(concurrent.futures.ThreadPoolExecutor()).submit(crowding.call_together, requests)
        wait_until(lambda: all(client.input for client in clients[:10]) or errors.done(), "the first replies")
        for n in range(different // 10):  # many more old values would overfill the pool
            c.must("set", f"/{n}", bytes(value_bytes))
        t.eq((errors.result(), shed(e[1])), ({zkwire.OK}, 0), "the replies, and the connections that were closed")
        print(f"# {waits(e[1])} waits, a peak of {pandotest.peak_bytes(e[1]) >> 20} MiB")
