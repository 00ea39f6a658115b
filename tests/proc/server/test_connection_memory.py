"""More connections than a container has memory for. The server survives, keeps the client that came first, disconnects
others only when the container is nearly full, and takes connections again once the crowd has left."""

import contextlib
import json
import resource
import select
import signal
import socket
import threading

import pytest

import bulk
import cgroups
import pandotest
import traffic
import web
import zkwire

pytestmark = [pytest.mark.slow, pytest.mark.no_asan, pytest.mark.needs("etcd")]

MIB, PATIENCE = 1 << 20, 600
FILES_MIN = 16000
# A fifth of the container may stay free. In a tiny one, the server's fixed safety margin is more than that.
SPARE_SHARE, SPARE_BYTES = 0.2, 24 * MIB


class Member:
    """A server in a container, with a tree that takes this share of its limit, and a client that holds a lock."""

    def __init__(self, t, stack, mib, tree_share, settings=None):
        self.t, self.stack, self.limit_bytes, self.crowd = t, stack, mib * MIB, []
        group = self.group = stack.enter_context(cgroups.container(self.limit_bytes))
        stack.callback(lambda: t.eq(group.kills(), 0, "processes killed for memory"))

        class Contained(t.server_class):
            def command(self):
                return group.prefix + super().command()

        self.server = stack.enter_context(Contained({"ioThreads": 2, "logSegmentBytes": "16m", **(settings or {})}))
        self.holder = self.connect()
        self.holder.must("create", "/lock", flags=zkwire.EPHEMERAL)
        wanted = tree_share * pandotest.metric(self.server, "zk_pando_memory_tree_limit_bytes")
        for _ in bulk.fill(self.holder, bytes(3000)) if tree_share else ():
            if pandotest.metric(self.server, "zk_pando_memory_tree_bytes") > wanted:
                break

        self.peak_bytes, has_ended = 0, threading.Event()
        watcher = threading.Thread(target=self.watch_cgroup, args=[has_ended])
        watcher.start()
        stack.callback(watcher.join)
        stack.callback(has_ended.set)

    def used_bytes(self):
        return self.group.anonymous_bytes() + self.group.kernel_bytes() + self.group.socket_bytes()

    def watch_cgroup(self, has_ended):
        while not has_ended.wait(0.01):
            self.peak_bytes = max(self.peak_bytes, self.used_bytes())

    def pile_up(self, sockets, request):
        """Sends while the server is stopped, until 85 % of the container is in use. Returns the sockets that sent."""
        self.server.process.send_signal(signal.SIGSTOP)
        senders = []
        for sock in sockets:
            if self.used_bytes() < 0.85 * self.limit_bytes:
                sock.sendall(request)
                senders.append(sock)
        self.server.process.send_signal(signal.SIGCONT)
        return senders

    def connect(self, **options):
        return self.stack.enter_context(self.server.client(timeout=traffic.SESSION_MS, patience=PATIENCE, **options))

    def dial(self, port):
        return self.stack.enter_context(socket.create_connection(("127.0.0.1", port.number), PATIENCE))

    def gather(self, count, shake=True):
        clients = [self.connect(shake=False) for _ in range(count)]
        self.crowd += clients
        if shake:
            self.exchange(clients, zkwire.frame(zkwire.connect_request(traffic.SESSION_MS)), 1)
        return clients

    @staticmethod
    def exchange(clients, frames, replies):
        """All send before any reads. One that is disconnected stays away."""
        for client in clients:
            with contextlib.suppress(ConnectionError):
                client.sock.sendall(frames)
        for client in clients:
            with contextlib.suppress(ConnectionError, zkwire.Closed):
                for _ in range(replies):
                    client.recv_frame()

    def send(self, clients, *requests):
        self.exchange(clients, traffic.ZooKeeper(*requests).frames, len(requests))

    def watch(self, clients, count):
        self.send(clients, *(("exists", f"/absent/{n}", True) for n in range(count)))

    def check(self):
        self.holder.must("get", "/lock")
        poll = select.poll()
        for client in self.crowd:
            poll.register(client.sock, select.POLLIN)
        lost, peak = len(poll.poll(0)), self.peak_bytes / self.limit_bytes
        print(f"# {lost} of {len(self.crowd)} were disconnected, at a peak of {peak:.0%} of the container")
        if "the server is running out of memory" in self.server.stderr():
            self.t.ok(self.limit_bytes - self.peak_bytes <= max(SPARE_SHARE * self.limit_bytes, SPARE_BYTES),
                      "clients go for lack of memory only if the container is nearly full")

        for client in self.crowd:
            client.drop()
        pandotest.wait_until(self.is_alone, "the end of the crowd", PATIENCE, pause=0.1)
        session = self.holder.session
        self.connect(session=session.id, password=session.password).must("get", "/lock")

    def is_alone(self):
        with contextlib.suppress(ConnectionError, AssertionError):
            return pandotest.metric(self.server, "zk_num_alive_connections") < 10
        return False


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if pandotest.sanitized(t.server_class.path):
        pandotest.skip("a sanitizer's memory would count")
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if files < FILES_MIN:
        pandotest.skip(f"it needs a limit of {FILES_MIN} open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))


def test_writers_beside_watchers(t):
    """7,000 writers beside 5,000 watchers and a nearly full tree."""
    with contextlib.ExitStack() as stack:
        member = Member(t, stack, 256, 0.8)
        member.watch(member.gather(5000), 50)
        writers = member.gather(7000)
        for _ in range(3):
            member.send(writers, ("set", "/", bytes(12000)))
        member.check()


def is_answered(sock, start=b""):
    with contextlib.suppress(ConnectionError):
        reply = sock.recv(4096)
        return reply != b"" and reply.startswith(start)
    return False


def test_unread_requests(t):
    """Requests that wait unread in 85 % of the container.

    Cgroup v1 does not kill for socket buffers, so the sum shows what v2 would do."""
    with contextlib.ExitStack() as stack:
        member = Member(t, stack, 256, 0.8)
        member.group.count_sockets()
        sockets = [client.sock for client in member.gather(6000)]
        senders = member.pile_up(sockets, traffic.ZooKeeper(("set", "/", bytes(30000))).frames)
        t.ok(len(senders) < len(sockets), "the requests nearly fill the container")
        t.ok(sum(map(is_answered, senders)) > len(senders) / 2, "most are answered")
        t.ok(member.peak_bytes < member.limit_bytes, f"a peak of {member.peak_bytes // MIB} MiB, with the sockets")
        member.check()


@pytest.mark.parametrize("is_chunked", [
    pytest.param(False, id="5,000 HTTP writes of 20 kB at once"),
    pytest.param(True, id="5,000 chunked HTTP writes of 16 kB at once"),
])
def test_short_http_writes(t, is_chunked):
    """Each takes four times its size once it has been read. The first client stays, and most writes succeed."""
    request = traffic.Http("http", "PUT /v1/nodes/value", bytes(20000)).text
    if is_chunked:
        head = b"PUT /v1/nodes/value HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
        request = head + b"3e80\r\n" + bytes(16000) + b"\r\n0\r\n\r\n"
    with contextlib.ExitStack() as stack:
        port = web.Port(patience=PATIENCE)
        member = Member(t, stack, 256, 0.8, {"httpAddress": port.address, "httpMaxConnectionsPerAddress": 0})
        member.holder.must("create", "/value")
        senders = member.pile_up([member.dial(port) for _ in range(5000)], request)
        t.ok(sum(is_answered(sock, b"HTTP/1.1 200") for sock in senders) > len(senders) / 2, "most succeed")
        member.holder.must("get", "/lock")


def post(sock, method, **fields):
    sock.sendall(traffic.gateway(method, **fields).text)


def value_of(encoded_size):
    return bytes(encoded_size // 4 * 3)


def dial_with_lease(member, port, lease):
    sock = member.dial(port)
    post(sock, "lease/grant", ID=lease, TTL=3600)
    assert is_answered(sock, b"HTTP/1.1 200")
    return sock


@pytest.mark.parametrize("count, size, tree_share", [
    pytest.param(1000, 16000, 0.8, id="puts beside 1,000 waiting campaigns of 16 kB"),
    pytest.param(400, 40000, 0.8, id="puts beside 400 waiting campaigns of 40 kB"),
    pytest.param(600, 100000, 0.4, id="puts beside 600 waiting campaigns of 100 kB"),
])
def test_waiting_campaigns(t, count, size, tree_share):
    """Requests that may wait for ever keep no others from being served."""
    with contextlib.ExitStack() as stack:
        port = web.Port(patience=PATIENCE)
        member = Member(t, stack, 256, tree_share, {"etcdAddress": port.address, "httpMaxConnectionsPerAddress": 0})

        def is_queued():
            everything = json.dumps({"key": "AA==", "range_end": "AA==", "count_only": True})
            return json.loads(port.request("POST", "/v3/kv/range", body=everything).body).get("count") == str(count)

        pandotest.wait_until(lambda: port.status("/health") == 200, "etcd's port")
        for lease in range(1, count + 1):
            sock = dial_with_lease(member, port, lease)
            post(sock, "election/campaign", name=b"one", lease=lease, value=value_of(size))
        pandotest.wait_until(is_queued, "the key of every campaign", PATIENCE)
        for put_size in 3000, 50000:
            sock = member.dial(port)
            post(sock, "kv/put", key=b"other", value=value_of(put_size))
            t.ok(is_answered(sock, b"HTTP/1.1 200"), f"a put of {put_size} bytes")


def test_campaigns_at_once(t):
    """2,000 campaigns of 20 kB at once, each in its own election.

    A campaign whose key is still being put counts for admission, so a burst waits instead of being refused."""
    with contextlib.ExitStack() as stack:
        port = web.Port(patience=PATIENCE)
        member = Member(t, stack, 256, 0.3, {"etcdAddress": port.address, "httpMaxConnectionsPerAddress": 0})
        pandotest.wait_until(lambda: port.status("/health") == 200, "etcd's port")
        sockets = [dial_with_lease(member, port, lease) for lease in range(1, 2001)]

        member.server.process.send_signal(signal.SIGSTOP)
        for lease, sock in enumerate(sockets, 1):
            post(sock, "election/campaign", name=b"%d" % lease, lease=lease, value=value_of(20000))
        member.server.process.send_signal(signal.SIGCONT)
        t.eq(sum(is_answered(sock, b"HTTP/1.1 200") for sock in sockets), len(sockets), "campaigns that win")


@pytest.mark.parametrize("mib, shake", [
    pytest.param(256, True, id="idle clients in 256 MiB"),
    pytest.param(80, True, id="idle clients beyond maxSessions, which never close"),
    pytest.param(80, False, id="connections that send nothing"),
])
def test_idle_clients(t, mib, shake):
    with contextlib.ExitStack() as stack:
        member = Member(t, stack, mib, 0)
        member.group.count_sockets()  # otherwise a recent kernel leaves most of a socket out of kernel_bytes
        for _ in range(30):
            member.gather(500, shake)
        member.check()
