"""etcd's clients on three members, whose leader is killed meanwhile: etcdctl, the Go client with its recipes,
python-etcd3, etcd3gw, and Patroni's etcd3 store (without a PostgreSQL). With --etcd the members are real ones."""

import concurrent.futures
import contextlib
import json
import logging
import pathlib
import queue
import signal
import subprocess
import tempfile
import threading

import etcd3gw.watch
import grpc
import patroni.dcs.etcd3  # noqa: F401
import pytest
from patroni.dcs import get_dcs
from patroni.exceptions import DCSError

import etcd_cluster
import golang
import registries
import zkwire
from etcd_cluster import PATIENCE, etcdctl, etcdctl_json, try_etcdctl
from pandotest import wait_until
from programs import Service
from python_etcd3 import etcd3
from variants import Variant

HERE = pathlib.Path(__file__).resolve().parent

pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("plain", pytest.mark.interop),
    Variant("etcd-3.7", pytest.mark.apps, prepare=lambda: registries.prefer("etcd-3.7")),
]


class Etcdctl(Service):
    """One that keeps running."""

    def __init__(self, servers, *words):
        super().__init__(etcd_cluster.etcdctl_command(servers, *words), env=etcd_cluster.environment())

    def lines(self):
        """Without the client library's log."""
        return [line for line in self.output.lines if not line.startswith("{")]

    def wait_lines(self, count):
        self.wait_until(lambda: len(self.lines()) >= count, "%d lines" % count)
        return self.lines()

    def interrupt(self):
        self.process.send_signal(signal.SIGINT)
        return self.process.wait(PATIENCE)


def count(cluster, prefix):
    return etcdctl_json(cluster, "get", "--prefix", prefix).get("count", 0)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    etcd_cluster.need(etcdctl="etcd-client")
    golang.need(HERE / "etcd_client.go")
    logging.disable()  # Patroni logs each connection that breaks


@pytest.fixture(scope="module")
def members(t):
    with etcd_cluster.start(t) as cluster:
        yield cluster


@pytest.fixture
def cluster(members):
    members.mend()
    return members


def test_etcdctl_keys(t, cluster):
    first = etcdctl_json(cluster, "put", "/app/colour", "blue")["header"]["revision"]
    lease = etcdctl(cluster, "lease", "grant", 600).split()[1]
    etcdctl(cluster, "put", "--lease", lease, "/app/web", "up")
    with Etcdctl(cluster, "watch", "--prefix", "/app/", "--rev", first) as watch:
        watch.wait_lines(6)
        cluster.kill_leader()
        swap = 'value("/app/colour") = "blue"\n\nput /app/colour green\n\nget /app/colour\n\n'
        t.eq(etcdctl(cluster, "txn", data=swap).split(), ["SUCCESS", "OK"], "a transaction")
        t.eq(etcdctl(cluster, "txn", data=swap).split(), ["FAILURE", "/app/colour", "green"], "its other branch")
        t.eq(etcdctl(cluster, "get", "--prefix", "/app/", "--rev", first).split(), ["/app/colour", "blue"], "the past")
        t.ok("keepalived with TTL(600)" in etcdctl(cluster, "lease", "keep-alive", "--once", lease), "a renewal")
        t.ok("attached keys([/app/web])" in etcdctl(cluster, "lease", "timetolive", "--keys", lease), "its keys")
        t.ok(lease in etcdctl(cluster, "lease", "list").split(), "the list of leases")
        etcdctl(cluster, "lease", "revoke", lease)
        deleted = etcdctl_json(cluster, "del", "--prefix", "/app/")
        t.eq(deleted["deleted"], 1, "keys that the lease has left")
        t.eq(watch.wait_lines(15),
             ["PUT", "/app/colour", "blue", "PUT", "/app/web", "up", "PUT", "/app/colour", "green",
              "DELETE", "/app/web", "", "DELETE", "/app/colour", ""], "each event, once")
    etcdctl(cluster, "compact", deleted["header"]["revision"])
    member = cluster.running()[0]  # a watch does not wait until its member has the compaction, but the get does
    for command in "get", "watch":
        status, _, error = try_etcdctl(member, command, "/app/colour", "--rev", first)
        t.ok(status != 0 and "required revision has been compacted" in error, "%s before that: %s" % (command, error))


def test_etcdctl_cluster(t, cluster):
    def listed():
        members = etcdctl_json(cluster, "member", "list")["members"]
        return {url: member["ID"] for member in members for url in member.get("clientURLs", ())}
    urls = {"http://" + member.endpoint for member in cluster}
    ids = wait_until(lambda: (found := listed()).keys() == urls and found, "every member's address", pause=0.2)
    etcdctl(cluster, "endpoint", "health", "--cluster")
    t.eq(etcdctl(cluster, "alarm", "list"), "", "alarms")
    cluster.kill_leader()
    t.eq(listed(), ids, "the members while one is down")
    for member in cluster.running():
        status = etcdctl_json(member, "endpoint", "status")[0]["Status"]
        t.eq((status["header"]["member_id"], status["leader"]),
             (ids["http://" + member.endpoint], ids["http://" + cluster.wait_leader().endpoint]), "it and the leader")


def test_etcdctl_lock_and_elect(t, cluster):
    with contextlib.ExitStack() as stack:
        def start(*words):
            return stack.enter_context(Etcdctl(cluster, *words))
        holder, leader = start("lock", "--ttl", 60, "/lock"), start("elect", "/election", "alpha")
        t.ok(holder.wait_lines(1)[0].startswith("/lock/"), "the holder's key")
        t.eq(leader.wait_lines(2)[1], "alpha", "the leader's proposal")
        waiter, candidate = start("lock", "--ttl", 60, "/lock", "echo", "mine"), start("elect", "/election", "beta")
        doomed = cluster.wait_leader()  # it must have answered the contenders, which do not repeat a write
        wait_until(lambda: count(doomed, "/lock/") == count(doomed, "/election/") == 2, "the contenders", pause=0.1)
        cluster.kill_leader()
        observer = start("elect", "--listen", "/election")
        t.eq(observer.wait_lines(2)[1], "alpha", "the leader afterwards")
        t.eq((count(cluster, "/lock/"), waiter.lines(), candidate.lines()), (2, [], []), "both still wait")
        t.eq((holder.interrupt(), leader.interrupt()), (0, 0), "they let go")
        t.eq(waiter.process.wait(PATIENCE), 0, "the waiter's status")
        waiter.output.thread.join()
        t.eq((waiter.lines(), count(cluster, "/lock/")), (["mine"], 0), "its command has run")
        t.eq((candidate.wait_lines(2)[1], observer.wait_lines(4)[3]), ("beta", "beta"), "the next leader")


def test_go_recipes(t, cluster):
    with tempfile.TemporaryDirectory() as directory, Service(
            [golang.build(HERE / "etcd_client.go", directory), cluster.endpoints],
            stdin=subprocess.PIPE, env=etcd_cluster.environment()) as program:
        program.wait_until(lambda: "running" in program.output.lines, "its workers")
        cluster.kill_leader()
        program.process.stdin.close()
        status = program.process.wait(2 * PATIENCE)
        program.output.thread.join()
        t.eq((status, [line for line in program.output.lines if not line.startswith("{")]),
             (0, ["running", "ok mutex and STM", "ok watches", "ok election", "ok expiry", "ok services"]), "checks")


def python_client(member):
    # Its watch thread can only end with an exception, when the channel is closed.
    threading.excepthook = lambda args: "Channel closed" in str(args.exc_value) or threading.__excepthook__(args)
    return etcd3.client("127.0.0.1", member.gateway.number, timeout=PATIENCE,
                        grpc_options=[("grpc.enable_http_proxy", 0)])


def test_python_etcd3(t, cluster):
    """This client has one endpoint, so it is a follower's, and its streams must outlive the leader."""
    leader = cluster.wait_leader()
    member = next(other for other in cluster if other is not leader)
    with python_client(member) as client:
        responses = queue.Queue()
        watch = client.add_watch_prefix_callback("/py/", responses.put, prev_kv=True)
        lease, lock = client.lease(600), client.lock("py", ttl=600)
        t.ok(lock.acquire(), "the lock")
        client.put("/py/b", "1")
        client.put("/py/a", "2", lease=lease)
        cluster.kill_leader()
        t.eq((client.replace("/py/b", "0", "x"), client.replace("/py/b", "1", "3")), (False, True), "replace")
        t.eq(client.put_if_not_exists("/py/a", "x"), False, "put_if_not_exists")
        t.eq([(meta.key, value, meta.version) for value, meta in client.get_prefix("/py/", sort_order="descend")],
             [(b"/py/b", b"3", 2), (b"/py/a", b"2", 1)], "the prefix")
        t.eq((lease.refresh()[0].TTL, lease.granted_ttl, list(lease.keys)), (600, 600, [b"/py/a"]), "the lease")
        t.eq((lock.is_acquired(), lock.release(), lock.is_acquired()), (True, True, False), "the lock afterwards")
        lease.revoke()
        t.eq(client.delete_prefix("/py/").deleted, 1, "keys that the lease has left")
        events = []
        while len(events) < 5:
            events += responses.get(timeout=PATIENCE).events
        client.cancel_watch(watch)
        t.eq([(event.key, event.prev_value, event.value) for event in events],
             [(b"/py/b", b"", b"1"), (b"/py/a", b"", b"2"), (b"/py/b", b"1", b"3"), (b"/py/a", b"2", b""),
              (b"/py/b", b"3", b"")], "the events")
        t.eq(list(client.status().leader.client_urls), ["http://" + cluster.wait_leader().endpoint], "the leader")


def test_openstack_etcd3gw(t, cluster):
    """This client takes each HTTP chunk for one reply, and its watch goes silent if that does not parse."""
    def events(number):
        return [(event["kv"]["key"].decode(), event["kv"].get("value", b"").decode())
                for event in (queued.get(timeout=PATIENCE) for _ in range(number))]

    leader, queued = cluster.wait_leader(), queue.Queue()
    member = next(other for other in cluster if other is not leader)
    client = etcd3gw.Etcd3Client("127.0.0.1", member.gateway.number, api_path="/v3/")
    client.session.trust_env = False
    # After a long reply etcd sends the newline separately, which this version of the client does not survive.
    many, length = (8, 1) if t.options.etcd else (400, 25000)
    missed = [("/gw/0", "x" * (length + n)) for n in range(3)]
    first = min(etcdctl_json(member, "put", *pair)["header"]["revision"] for pair in missed)
    watcher = etcd3gw.watch.Watcher(client, "/gw/", queued.put, range_end="/gw0", start_revision=first, prev_kv=True)
    try:
        t.ok(events(3) == missed, "a watch that resumes three changes behind")
        cluster.kill_leader()
        keys = sorted("/gw/%d" % n for n in range(many))
        with concurrent.futures.ThreadPoolExecutor(8) as writers:
            t.ok(all(writers.map(client.put, keys, keys)), "eight writers")
        t.eq(sorted(events(many)), list(zip(keys, keys)), "their puts")
        client.delete_prefix("/gw/")
        t.eq(events(many), [(key, "") for key in keys], "one delete of them all")
    finally:
        watcher.stop()


def test_patroni_store(t, cluster):
    """What two Patroni nodes do to their store: bootstrap, a race for the leader key, a switchover, a failover."""
    def node(name):
        return get_dcs({"scope": "db", "namespace": "/service/", "name": name, "ttl": 600, "loop_wait": 1,
                        "retry_timeout": 10, "etcd3": {"hosts": cluster.endpoints}})

    def leader_for(store):
        leader = store.get_cluster().leader
        return leader and leader.name

    one, two = node("one"), node("two")
    t.eq([bool(store.initialize(sysid="42")) for store in (one, two)], [True, False], "one of them bootstraps")
    for store in one, two:
        t.ok(store.touch_member({"state": "running"}), "a member's key")
    t.eq([bool(store.attempt_to_acquire_leader()) for store in (one, two)], [True, False], "one of them leads")
    t.ok(one.set_config_value('{"loop_wait": 1}'), "the configuration")
    config = eventually(lambda: two.get_cluster().config, "the configuration at the other node")
    t.eq((leader_for(two), sorted(m.name for m in two.get_cluster().members)), ("one", ["one", "two"]), "its view")

    cluster.kill_leader()
    for store in one, two:
        eventually(store.get_cluster, "the store after the failover")
    eventually(lambda: one.update_leader(one.get_cluster(), 1000), "the leader's renewal")
    t.eq(eventually(lambda: [two.attempt_to_acquire_leader()], "an attempt")[0] or False, False, "it still leads")
    t.eq([bool(two.set_config_value(json.dumps({"loop_wait": n}), config.version)) for n in (2, 3)], [True, False],
         "two edits of one version")
    eventually(lambda: one.get_cluster().config.data == {"loop_wait": 2}, "the edit at the leader")

    t.ok(one.delete_leader(one.get_cluster().leader), "the leader steps down")
    eventually(lambda: leader_for(two) is None, "the other to notice")
    two.set_ttl(2)
    eventually(two.attempt_to_acquire_leader, "a switchover")
    eventually(one.attempt_to_acquire_leader, "a failover when the new leader stops renewing")
    eventually(lambda: leader_for(two) == "one", "the other to notice")
    t.ok(one.delete_cluster(), "the cluster is removed")
    t.eq(count(cluster, "/service/"), 0, "its keys")


def eventually(condition, what):
    """Patroni tries again in its next cycle when its store fails."""
    def holds():
        with contextlib.suppress(DCSError):
            return condition()
    return wait_until(holds, what, PATIENCE, pause=0.1)


def test_python_etcd3_without_watch(t):
    """Python etcd3 without its watch.

    This client ignores `canceled`, so only the stream's end tells it."""
    with etcd_cluster.pandod({"maxWatchBytesPerConnection": 4096}) as server, python_client(server) as client:
        responses = queue.Queue()
        client.put("/a", "1")
        try:
            outcome = client.add_watch_callback("x" * 5000, responses.put)
        except grpc.RpcError as error:
            outcome = error.code()
        t.eq(outcome, grpc.StatusCode.RESOURCE_EXHAUSTED, "a watch above the limit")
        client.add_watch_callback("/a", responses.put)
        with server.client() as zk:
            zk.must("set_acl", "/etcd/a=", zkwire.acl_world(zkwire.WRITE))
            zk.must("set", "/etcd/a=", b"2")
        t.eq(responses.get(timeout=PATIENCE).code(), grpc.StatusCode.PERMISSION_DENIED, "one that has lost its right")


def test_patroni_without_past(t):
    """Patroni watches from the revision that it has read, which this server has forgotten by its restart."""
    with etcd_cluster.pandod({"keyArchiveBytes": 0}) as server:
        etcdctl(server, "put", "/service/db/leader", "one")
        t.eq(server.terminate(), 0, "the stop")
        server.start()
        store = get_dcs({"scope": "db", "namespace": "/service/", "name": "three", "ttl": 600, "loop_wait": 1,
                         "retry_timeout": 10, "etcd3": {"hosts": server.endpoints}})
        t.eq(eventually(store.get_cluster, "the cluster").leader.name, "one", "the first leader")
        etcdctl(server, "put", "/service/db/leader", "two")
        eventually(lambda: store.get_cluster().leader.name == "two", "the new leader")
