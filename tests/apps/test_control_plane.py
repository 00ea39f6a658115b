"""Two API servers, the controller manager and the scheduler, on three members that are configured as in
docs/start/etcd.md. It prints the figures of that guide. With --etcd the members are etcd 3.5, and the undo and the
wiped member are left out.

There is no kubelet: pods are bound to a node that exists only as an object."""

import base64
import contextlib
import itertools
import json
import pathlib
import random
import re
import shutil
import threading
import time

import pytest

import drill
import ensemble
import kube
import pandotest
import web
from kube_store import Store, guide_block

OPTIONS = {
    "outage": 20,  # without a quorum
    "crds": 200,
    "megabytes": 200,  # of Secrets
}
pytestmark = [pytest.mark.apps, pytest.mark.alone]

SECRET_BYTES = 500000
SECRETS = "/api/v1/namespaces/default/secrets"
CONFIGMAPS = "/api/v1/namespaces/default/configmaps"
CUSTOM = "/apis/example.com/v1/namespaces/%s/kind%ds"
SHOP = "/api/v1/namespaces/shop"
DEPLOYMENTS = "/apis/apps/v1/namespaces/shop/deployments"
WEB = {"metadata": {"name": "web"}, "spec": {"replicas": 3, "selector": {"matchLabels": {"app": "web"}}, "template": {
    "metadata": {"labels": {"app": "web"}},
    "spec": {"containers": [{"name": "web", "image": "web"}], "tolerations": [{"operator": "Exists"}],
             "terminationGracePeriodSeconds": 0}}}}


def report(what, figure):
    print("# %s: %s" % (what, figure), flush=True)


@contextlib.contextmanager
def timed(what):
    began = time.monotonic()
    yield
    report(what, "%.1f s" % (time.monotonic() - began))


class Client:
    """One connection to an API server."""

    def __init__(self, api):
        self.connection = api.port.connection()

    def send(self, method, path, body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        self.connection.request(method, path, body and json.dumps(body), {"Content-Type": kind})
        return web.Reply(self.connection.getresponse())

    def must(self, method, path, body=None):
        """Like client-go, it tries again when it is told to, as it is while a watch cache fills."""
        def attempt():
            reply = self.send(method, path, body)
            return "Retry-After" not in reply.headers and reply
        reply = pandotest.wait_until(attempt, path, kube.PATIENCE, pause=0.1)
        assert reply.status < 300, (method, path, reply.status, reply.body[:500])
        return reply


class Traffic:
    """Writes and consistent lists at both API servers in turn, none of which is repeated. Usable in `with`."""

    def __init__(self, apis):
        self.clients, self.count, self.failures = [Client(api) for api in apis], 0, []
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopped.set()
        self.thread.join()

    def run(self):
        for client in itertools.takewhile(lambda _: not self.stopped.wait(0.02), itertools.cycle(self.clients)):
            for reply in (client.send("PATCH", CONFIGMAPS + "/busy", {"data": {"value": str(self.count)}}),
                          client.send("GET", CONFIGMAPS)):
                self.count += 1
                if reply.status != 200:
                    self.failures.append((reply.status, reply.json["message"]))

    def wait_for(self, more):
        goal = self.count + more
        pandotest.wait_until(lambda: self.count >= goal, "more requests", kube.PATIENCE, pause=0.1)


class StoreServers(drill.Etcd):
    def wipe(self, member):
        """For pando's members, which rejoin by themselves."""
        shutil.rmtree(member.data)


class ControlPlane:
    def __init__(self, t, stack):
        self.kinds, self.store = range(t.options.crds), Store(stack, t.options.etcd)
        self.apis = [kube.ApiServer(stack, *self.store.api_server_options()) for _ in range(2)]
        self.controllers, self.changes = [], itertools.count()

    def must(self, *request):
        return Client(self.apis[0]).must(*request).json

    def wait_until(self, condition, what):
        return self.controllers[0].wait_until(condition, what)

    def start_controllers(self):
        """Without leader election, since nothing here would restart one that lost its API server for a while."""
        def start(api, name, *options):
            return api.run(kube.program(name), "--kubeconfig", api.env["KUBECONFIG"], "--secure-port", "0",
                           "--leader-elect=false", *options)
        first, second = self.apis
        self.controllers = [start(first, "kube-controller-manager", "--flex-volume-plugin-dir", first.folder / "flex",
                                  "--root-ca-file", first.ca.cert), start(second, "kube-scheduler")]

    def wait_for_pods(self, count):
        """Their uids, once the controllers and the scheduler have nothing left to do."""
        def settled():
            deployment, pods = self.must("GET", DEPLOYMENTS + "/web"), self.must("GET", SHOP + "/pods")["items"]
            status = deployment["status"]
            return (status.get("observedGeneration") == deployment["metadata"]["generation"]
                    and status.get("replicas") == len(pods) == count
                    and all("nodeName" in pod["spec"] and "deletionTimestamp" not in pod["metadata"] for pod in pods)
                    and {pod["metadata"]["uid"] for pod in pods})
        return self.wait_until(settled, "%d pods on the node" % count)

    def scale(self, count):
        self.must("PATCH", DEPLOYMENTS + "/web", {"spec": {"replicas": count}})
        return self.wait_for_pods(count)

    def check_it_works(self):
        """The caches of all custom resources see a change, and the controllers act on one."""
        clients, change = [Client(api) for api in self.apis], next(self.changes)
        for kind in self.kinds:
            clients[kind % 2].must("PATCH", CUSTOM % ("default", kind) + "/one", {"change": change})
        for client, kind in itertools.product(clients, self.kinds):
            cached = CUSTOM % ("default", kind) + "?resourceVersion=0"
            self.wait_until(lambda: client.must("GET", cached).json["items"][0].get("change") == change, cached)
        self.scale(4)
        self.scale(3)

    def cache_fills(self):
        """How often each watch cache of each API server has listed its keys."""
        pattern = rb"\napiserver_watch_cache_initializations_total\S* (\d+)"
        return [int(count) for api in self.apis for count in re.findall(pattern, api.port.get("/metrics").body)]

    def report_members(self, when):
        statuses = [pathlib.Path("/proc/%d/status" % member.process.pid).read_text() for member in self.store]
        for field, what in ("VmRSS", "memory"), ("VmHWM", "peak memory"):
            report("%s of the members %s, MiB" % (what, when),
                   [int(re.search(field + r":\s*(\d+)", status)[1]) >> 10 for status in statuses])


def custom_resource(kind):
    return {"apiVersion": "example.com/v1", "kind": "Kind%d" % kind, "metadata": {"name": "one"}}


@pytest.fixture(scope="module")
def plane(t):
    ensemble.must_enter()
    with contextlib.ExitStack() as stack:
        plane = ControlPlane(t, stack)
        yield plane
        if t.failed_tests:
            for one in filter(None, [*plane.store, *(api.server for api in plane.apis), *plane.controllers]):
                print("\n#   ".join(["# last words:", *(line[:300] for line in one.output.lines[-12:])]))


@pytest.mark.first
def test_fill(t, plane):
    for api in plane.apis:
        api.start()
    client, values = Client(plane.apis[0]), random.Random(1)
    for kind in plane.kinds:
        client.must("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", kube.definition("Kind%d" % kind))
    for number in range(t.options.megabytes * 1000000 // SECRET_BYTES):
        client.must("POST", SECRETS, {"metadata": {"name": "s%d" % number},
                                      "data": {"value": base64.b64encode(values.randbytes(SECRET_BYTES)).decode()}})
    for reader, kind in itertools.product([Client(api) for api in plane.apis], plane.kinds):
        plane.apis[0].server.wait_until(lambda: reader.send("GET", CUSTOM % ("default", kind)).status != 404, "a CRD")
    client = Client(plane.apis[0])
    for kind in plane.kinds:
        client.must("POST", CUSTOM % ("default", kind), custom_resource(kind))
    for path, body in (("/api/v1/nodes", {"metadata": {"name": "node"}, "status": {"allocatable": {"pods": "100"}}}),
                       ("/api/v1/namespaces", {"metadata": {"name": "shop"}}), (DEPLOYMENTS, WEB),
                       (SHOP + "/configmaps", kube.configmap("settings")), (CUSTOM % ("shop", 0), custom_resource(0)),
                       (SHOP + "/services", {"metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}}),
                       (CONFIGMAPS, kube.configmap("busy"))):
        client.must("POST", path, body)
    plane.start_controllers()
    plane.check_it_works()
    plane.report_members("when filled")
    with timed("listing the Secrets with etcdctl"):
        size = plane.store.shell("etcdctl --command-timeout 5m get --prefix /registry/secrets/ -w protobuf | wc -c")
    t.ok(int(size) > t.options.megabytes * 1000000, "the size of that list")


def relists_in(t, plane, fault):
    """How many watch caches have listed their keys again because of that fault of the drill."""
    before = plane.cache_fills()
    t.ok(len(before) > 2 * len(plane.kinds), "every custom resource has a cache")
    fault(t, StoreServers(plane.store))
    plane.check_it_works()
    relists = sum(plane.cache_fills()) - sum(before)
    report("relists", "%d of %d watch caches" % (relists, len(before)))
    return relists


def test_rolling_restart(t, plane):
    with Traffic(plane.apis) as traffic:
        traffic.wait_for(50)
        relists = relists_in(t, plane, drill.a_rolling_restart)
        traffic.wait_for(50)
    report("failed requests", "%d of %d %s" % (len(traffic.failures), traffic.count, set(traffic.failures) or ""))
    if not plane.store.real:
        t.eq((relists, traffic.failures), (0, []), "relists and failed requests")


def test_hung_disk(t, plane):
    relists_in(t, plane, drill.a_follower_whose_disk_hangs)


def test_no_quorum(t, plane):
    relists_in(t, plane, drill.no_quorum)


def test_restart_of_the_api_servers(t, plane):
    for api in plane.apis:
        api.server.kill()
        with timed("until a restarted API server is ready"):
            api.start()
    plane.check_it_works()
    reply = Client(plane.apis[1]).must("GET", SECRETS)
    values = random.Random(1)
    found = {item["metadata"]["name"]: item["data"]["value"] for item in reply.json["items"]}
    t.ok(found == {"s%d" % number: base64.b64encode(values.randbytes(SECRET_BYTES)).decode()
                   for number in range(t.options.megabytes * 1000000 // SECRET_BYTES)}, "the Secrets are intact")
    plane.report_members("after the restarts")


@pytest.mark.when(etcd=False)
def test_undo(t, plane):
    api = plane.apis[0]

    def uids():
        return [plane.must("GET", path)["metadata"]["uid"] for path in (
            SHOP, SHOP + "/configmaps/settings", SHOP + "/services/web", CUSTOM % ("shop", 0) + "/one")]
    before, pods = uids(), plane.wait_for_pods(3)
    since = int(time.time()) + 1
    plane.wait_until(lambda: time.time() > since + 1, "the next second")
    api.kubectl("delete", "namespace", "shop")
    for controller in plane.controllers:
        controller.kill()
    plane.store.shell(guide_block("pando undo").replace("--since 10m", "--yes --since @%d" % since), **api.env)
    plane.start_controllers()
    t.eq(plane.wait_for_pods(3), pods, "the deployment's pods")
    t.ok(plane.scale(4) > pods, "which are still its own")
    plane.scale(3)
    t.eq(plane.must("GET", SHOP)["status"]["phase"], "Active", "the namespace")
    t.eq(uids(), before, "the other objects")


@pytest.mark.when(etcd=False)
def test_wiped_member(t, plane):
    relists_in(t, plane, drill.a_wiped_member)


@pytest.mark.when(etcd=False)
def test_no_complaints(t, plane):
    for member in plane.store:
        t.eq([line for line in member.stderr().splitlines() if "port refused" in line], [], "the member's refusals")
    for api in plane.apis:
        t.eq([line for line in api.server.output.lines if re.search("Unimplemented|[Ii]nconsisten|panic", line)], [],
             "the API server's complaints")
