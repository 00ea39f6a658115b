"""kube-apiserver on three members, driven by kubectl. With --etcd the members are real ones."""

import contextlib
import json
import re

import pytest

import ensemble
import etcd_cluster
import kube
from kube import configmap
from programs import PATIENCE

pytestmark = [pytest.mark.apps, pytest.mark.gate(stage="apps")]

CONFIGMAPS = "/api/v1/namespaces/shop/configmaps"


class Kubernetes(kube.ApiServer):
    def __init__(self, stack, cluster):
        super().__init__(stack, "--etcd-servers", ",".join("http://" + member.endpoint for member in cluster))
        self.cluster = cluster


def events(watch, count):
    watch.wait_until(lambda: len(watch.output.lines) >= count, "%d events" % count)
    return [(event["type"], event["object"]["metadata"]["name"]) for event in map(json.loads, watch.output.lines)]


@pytest.fixture(scope="module")
def k(t):
    """Each case builds on those before it."""
    ensemble.must_enter()
    with contextlib.ExitStack() as stack:
        k = Kubernetes(stack, stack.enter_context(etcd_cluster.start(t)))
        yield k
        if t.failed_tests and k.server:
            print("\n#   ".join(["# the API server said last:", *k.server.output.lines[-30:]]))


@pytest.mark.first
def test_create_and_conflict(t, k):
    k.start()
    k.kubectl("create", "namespace", "shop")
    k.create(configmap("settings"), configmap("large", "x" * 1000000))
    t.ok("AlreadyExists" in k.try_kubectl("create", "--validate=false", "-f", "-", data=configmap("settings")).stderr,
         "a second create")
    old = k.get("configmap", "settings")
    k.kubectl("patch", "configmap", "settings", "-p", '{"data": {"value": "2"}}')
    t.ok("Conflict" in k.try_kubectl("replace", "--validate=false", "-f", "-", data=old).stderr, "a stale update")
    t.eq(k.get("configmap", "settings")["data"], {"value": "2"}, "the value")
    t.eq(len(k.get("configmap", "large")["data"]["value"]), 1000000, "a large one")
    k.kubectl("delete", "configmap", "large")
    k.create({"apiVersion": "v1", "kind": "Event", "metadata": {"name": "note"},
              "involvedObject": {"namespace": "shop"}})
    stored = etcd_cluster.etcdctl_json(k.cluster, "get", "/registry/events/shop/note")["kvs"][0]
    t.ok(stored.get("lease"), "an event has a lease")


def test_paged_list_and_watch(t, k):
    """The pages show one revision, and the watch all that follows it, though the leader dies in between."""
    names = ["item-%02d" % n for n in range(25)]
    k.create(*map(configmap, names))
    page = k.port.get(CONFIGMAPS + "?limit=10").json
    watch = k.watch("%s?watch=1&resourceVersion=%s" % (CONFIGMAPS, page["metadata"]["resourceVersion"]))
    k.kubectl("delete", "configmap", "item-20")
    k.cluster.kill_leader()
    k.wait_ready()
    k.create(configmap("item-15b"))
    k.kubectl("label", "configmap", "item-24", "seen=yes")
    t.eq(page["metadata"]["remainingItemCount"], 16, "what remains after the first page")
    listed = page["items"]
    while "continue" in page["metadata"]:
        page = k.port.get("%s?limit=10&continue=%s" % (CONFIGMAPS, page["metadata"]["continue"])).json
        listed += page["items"]
    t.eq([item["metadata"]["name"] for item in listed], names + ["settings"], "the pages")
    t.eq(events(watch, 3), [("DELETED", "item-20"), ("ADDED", "item-15b"), ("MODIFIED", "item-24")], "the events")
    t.eq(len(k.get("configmaps", "--chunk-size=7")["items"]), 26, "kubectl's own pages")
    k.cluster.mend()


def test_custom_resource(t, k):
    k.create(kube.definition("Widget"))
    k.kubectl("wait", "--for=condition=Established", "--timeout=%ds" % PATIENCE, "crd/widgets.example.com")
    k.server.wait_until(lambda: k.try_kubectl("get", "widgets").returncode == 0, "the new kind")
    watch = k.watch("/apis/example.com/v1/widgets?watch=1")
    k.create({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "one"}, "size": 3})
    t.eq(events(watch, 1), [("ADDED", "one")], "its event")
    t.eq(k.get("widget", "one")["size"], 3, "the widget")


def test_restart(t, k):
    """First all members under the running API server, and then the API server."""
    before = k.get("configmaps,widgets")["items"]
    for member in k.cluster:
        member.kill9()
    k.cluster.mend()
    k.wait_ready()
    k.server.wait_until(lambda: k.try_kubectl("create", "namespace", "later").returncode == 0, "a write")
    t.eq(k.get("configmaps,widgets")["items"], before, "the objects after the members' restart")
    complaints = [line for line in k.server.output.lines if re.search(r"Unimplemented|inconsisten|panic", line)]
    t.eq(complaints, [], "complaints of the API server")
    k.server.kill()
    k.start()
    t.eq(k.get("configmaps,widgets")["items"], before, "the objects after the API server's restart")
    t.ok(int(k.get("namespace", "later")["metadata"]["resourceVersion"])
         > max(int(item["metadata"]["resourceVersion"]) for item in before), "resource versions keep rising")
