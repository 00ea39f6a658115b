"""The procedures of docs/operate/containers.md, with this test in the role of the StatefulSet's controller.

Variables, names, ports, probes and the start order come from the manifests. Each pod is a process in a private network
namespace, a hosts file is the DNS, and a folder is the volume.
"""

import contextlib
import pathlib
import re
import shutil
import subprocess
import tempfile

import pytest
import yaml

import image
import pandotest
import web
import wires
from command import expect, pando

pytestmark = pytest.mark.no_asan

OBJECTS = {(o["kind"], o["metadata"]["name"]): o for path in image.FOLDER.glob("*.yaml")
           for o in yaml.safe_load_all(path.read_text())}
NAME = "pando"
SET = OBJECTS["StatefulSet", NAME]["spec"]
MEMBER = OBJECTS["Service", NAME + "-member-0"]["spec"]
PEERS = OBJECTS["Service", SET["serviceName"]]["spec"]
(CONTAINER,) = SET["template"]["spec"]["containers"]
PORTS = {port["name"]: port["containerPort"] for port in CONTAINER["ports"]}
JOB = OBJECTS["Job", "pando-import"]["spec"]["template"]["spec"]


def wait_until(condition, what):
    pandotest.wait_until(condition, what, pause=0.1)


class Cluster:
    def __init__(self, folder):
        self.folder, self.wires, self.pods, self.records = folder, wires.Wires(), {}, set()
        self.config = {}

    def close(self):
        for pod in self.pods.values():
            pod.__exit__()
        self.wires.close()

    def volume(self, index):
        return self.folder / f"{SET['volumeClaimTemplates'][0]['metadata']['name']}-{NAME}-{index}"

    def variables(self, container, index, mounts):
        fields = {"metadata.labels['apps.kubernetes.io/pod-index']": str(index)}
        own = {v["name"]: v["value"] if "value" in v else fields[v["valueFrom"]["fieldRef"]["fieldPath"]]
               for v in container["env"]}
        for source in container.get("envFrom", ()):
            own = OBJECTS["ConfigMap", source["configMapRef"]["name"]]["data"] | own
        return {name: re.sub(r"^/\w+", lambda top: mounts[top[0]], value)
                for name, value in (own | self.config).items()} | {"ZOO_CONF_DIR": str(self.folder)}

    def start(self, index):
        if index + 1 not in self.wires.holders:
            self.wires.join(index + 1)
        (self.volume(index) / "lost+found").mkdir(parents=True, exist_ok=True)
        mounts = {CONTAINER["volumeMounts"][0]["mountPath"]: str(self.volume(index))}
        self.pods[index] = image.Container(self.variables(CONTAINER, index, mounts), *CONTAINER.get("args", ()),
                                           prefix=self.wires.prefix(index + 1))
        wait_until(lambda: self.probe(index, "startupProbe"), f"the start of pod {index}")

    def publish(self):
        """Names come after their pods. Records are only appended, so that a lookup never sees half a file."""
        for index in set(self.pods) - self.records:
            if MEMBER.get("publishNotReadyAddresses") or self.probe(index):
                with open("/etc/hosts", "a", encoding="ascii") as hosts:
                    hosts.write(f"{wires.host(index + 1)} {NAME}-member-{index}\n")
                self.records.add(index)

    def scale(self, replicas):
        for index in sorted(self.pods, reverse=True):
            if index >= replicas:
                self.pods.pop(index).stop()
        for index in range(len(self.pods), replicas):
            if index > 0 and SET.get("podManagementPolicy") != "Parallel":
                self.wait_ready(index - 1)
            self.start(index)
        self.publish()

    def probe(self, index, kind="readinessProbe"):
        assert self.pods[index].process.poll() is None, self.pods[index].output.text()
        request = CONTAINER[kind]["httpGet"]
        return web.Port(PORTS[request["port"]], host=wires.host(index + 1)).status(request["path"]) == 200

    def wait_ready(self, *indexes):
        for index in indexes or self.pods:
            wait_until(lambda i=index: self.probe(i), f"pod {index} to be ready")

    def replace(self, *indexes):
        """One after the other, as in a rolling update."""
        for index in indexes:
            self.pods[index].stop()
            self.start(index)
            self.wait_ready(index)

    def list_servers(self, voters, observers=0):
        roles = ["participant"] * voters + ["observer"] * observers
        self.config["ZOO_SERVERS"] = " ".join(
            f"server.{i}={NAME}-member-{i}:2888:3888:{role};2181" for i, role in enumerate(roles))

    def ask(self, index, *words):
        return pando("-s", f"{wires.host(index + 1)}:{PORTS['client']}", "--timeout", "60s", *words)

    def wait_voters(self, count):
        wait_until(lambda: self.ask(0, "members")[1].count(":participant") == count, f"{count} voters")


@pytest.fixture(scope="module")
def cluster():
    with tempfile.TemporaryDirectory(prefix="pando-test-") as directory:
        folder = pathlib.Path(directory)
        try:
            wires.enter()
            for name, text in (("hosts", "127.0.0.1 localhost\n"), ("nsswitch.conf", "hosts: files\n")):
                (folder / name).write_text(text)
                subprocess.run(["mount", "--bind", folder / name, f"/etc/{name}"], check=True)
            cluster = Cluster(folder)
        except (wires.NotPermitted, subprocess.CalledProcessError) as why:
            pandotest.lacks_privilege(str(why))
        with contextlib.closing(cluster):
            yield cluster


def test_manifests(t):
    labels = SET["template"]["metadata"]["labels"]
    budget = OBJECTS["PodDisruptionBudget", NAME]["spec"]
    t.eq([SET["selector"]["matchLabels"], budget["selector"]["matchLabels"]], [labels] * 2, "selectors")
    t.ok(budget["maxUnavailable"] < SET["replicas"] / 2, "a disruption leaves a majority")
    for service in (PEERS, OBJECTS["Service", NAME]["spec"]):
        t.eq(service["selector"], labels, "a service's selector")
        t.ok(all(PORTS[port["targetPort"]] == port["port"] for port in service["ports"]), "a service's ports")
    t.eq(sorted(PORTS.values()), [int(port) for port in image.instructions("EXPOSE")[0].split()], "the image's ports")
    context = SET["template"]["spec"]["securityContext"]
    t.eq([f"{context['runAsUser']}:{context['runAsGroup']}"], image.instructions("USER"), "the image's user")
    t.eq((JOB["securityContext"], JOB["containers"][0]["image"]), (context, CONTAINER["image"]), "the import's pod")


def test_bootstrap(t, cluster):
    cluster.scale(SET["replicas"])
    for index, pod in cluster.pods.items():
        pod.logs("db.autocreate is false")
        t.eq((cluster.probe(index, "livenessProbe"), cluster.probe(index)), (True, False), "live, but not ready")
    for index in (0, 1):
        (cluster.volume(index) / "initialize").touch()
    cluster.wait_ready()
    expect(t, cluster.ask(2, "create", "/kept", "yes"), 0)
    t.eq(list(cluster.folder.glob("*/initialize")), [], "the markers are used up")


def test_lost_volume(t, cluster):
    cluster.pods[0].stop()
    shutil.rmtree(cluster.volume(0))
    cluster.start(0)
    cluster.wait_ready()
    expect(t, cluster.ask(0, "--linearizable", "get", "/kept"), 0, "yes")


def test_scaling(t, cluster):
    cluster.list_servers(5)
    cluster.replace(2, 1, 0)
    cluster.scale(5)
    cluster.wait_ready()
    cluster.wait_voters(5)
    expect(t, cluster.ask(4, "--linearizable", "get", "/kept"), 0, "yes")
    cluster.list_servers(1, observers=4)
    cluster.replace(4, 3, 2, 1, 0)
    cluster.wait_voters(1)
    cluster.scale(1)
    expect(t, cluster.ask(0, "set", "/kept", "alone"), 0)


def test_importing(t, cluster):
    cluster.config.clear()
    cluster.scale(0)
    for volume in cluster.folder.glob("data-*"):
        shutil.rmtree(volume)
    cluster.scale(SET["replicas"])
    cluster.scale(0)
    (job,) = JOB["containers"]
    claims = {v["name"]: cluster.folder / v["persistentVolumeClaim"]["claimName"] for v in JOB["volumes"]}
    image.zookeeper_volume(cluster.folder / "archive").rename(claims["zookeeper"])
    mounts = {mount["mountPath"]: str(claims[mount["name"]]) for mount in job["volumeMounts"]}
    expect(t, image.run(cluster.variables(job, None, mounts), *(mounts.get(word, word) for word in job["args"])), 0)
    cluster.scale(SET["replicas"])
    cluster.wait_ready()
    status, names = cluster.ask(2, "--linearizable", "ls", "/")
    t.ok(status == 0 and len(names.split()) > 1 and "kept" not in names, f"the imported tree: {names}")
