"""The guide's timer under systemd, or its CronJob on a kubelet. Two copies fire every minute, and one run results."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess

import pytest
import yaml

import apps
import kubelet
import machines
import pandotest
import pki
from command import TOOL, pando
from machines import call, until
from variants import Variant

OPTIONS = {"kubernetes": False}  # try the CronJob instead of the timer
pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]
VARIANTS = [
    Variant("timer"),
    Variant("cronjob", kubernetes=True),
]

EXAMPLES = pathlib.Path(pandotest.ROOT, "recipes/examples")
SWITCH = "192.0.2.100"


def serve(t, stack, work, address):
    """Returns the address of a server with TLS, and the files that a host needs."""
    ca, port = pki.CA(str(work)), pandotest.free_port()
    server = stack.enter_context(t.server(ca.settings(ca.member("server", [address])) | {
        "secureClientPortAddress": address, "secureClientPort": port, "ssl.clientAuth": "none"}))
    pando(server, "--auth", "digest:app:secret", "create", "/app", "", "auth::cdrwa")
    t.eq(pando(server, "ls", "/app")[0], 7, "the lock needs the login")
    return f"{address}:{port}", {"ca.crt": pathlib.Path(ca.cert).read_text(), "app.password": "secret\n"}


def example(name, servers):
    return re.sub(r"a\.example\.com\S+2181", servers, (EXAMPLES / name).read_text())


@pytest.fixture(scope="module")
def work():
    machines.need("systemd-nspawn", "ip")
    return machines.isolate()


@pytest.fixture(scope="module")
def node():
    kubelet.need()
    kubelet.isolate()


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.mark.when(kubernetes=False)
def test_timer(t, stack, work):
    call("ip", "link", "set", "lo", "up")
    call("ip", "address", "add", SWITCH + "/24", "dev", "switch")
    servers, files = serve(t, stack, work, SWITCH)
    hosts = []
    for name in machines.NAMES[:2]:
        root = machines.borrowed_root(work / name)
        call("install", "-Dt", root / "usr/local/bin", TOOL)
        for library in re.findall(r"libpando\S+ => (\S+)", subprocess.check_output(["ldd", TOOL], text=True)):
            shutil.copy(library, root / "usr/lib")
        host = stack.enter_context(machines.Host(name, root))
        host.write("/etc/app/ca.crt", files["ca.crt"])
        host.write("/etc/app/app.password", files["app.password"])
        host.write("/opt/app/report", "#!/bin/sh\necho reported\n")
        for unit in "report.service", "report.timer":
            host.write("/etc/systemd/system/" + unit, example(unit, servers).replace("03:00:", "*:*:"))
        host.must("echo app:x:1000:100::/:/bin/sh >>/etc/passwd; chmod +x /opt/app/report\n"
                  "chown app /etc/app/app.password; chmod 600 /etc/app/app.password")
        hosts.append(host)
    for host in hosts:
        host.must("systemctl enable --now report.timer")
    for host in hosts:
        host.logs("Finished", "-u report")
        t.eq(host.show("Result", "report"), "success", "the unit's result")
    t.eq(sum(host.must("journalctl --sync; journalctl -t pando").count("reported") for host in hosts), 1, "runs")


@pytest.mark.when(kubernetes=True)
@pytest.mark.usefixtures("node")
def test_cron_job(t, stack):
    def ended(name):
        return [pod for pod in node.get("pods")["items"]
                if pod["metadata"]["name"].startswith(name) and pod["status"]["phase"] in ("Succeeded", "Failed")]

    def output(name):
        return "".join(node.kubectl("logs", pod["metadata"]["name"]) for pod in ended(name))

    apps.prefer("kubernetes-client")
    node = kubelet.Node(stack)
    (node.folder / "pki").mkdir()
    servers, files = serve(t, stack, node.folder / "pki", kubelet.ADDRESS)
    text = example("report-cronjob.yaml", servers).replace("0 3 *", "* * *")
    manifest = yaml.safe_load(text.replace("/opt/app/report", "echo, reported"))
    kubelet.load_image(re.search(r"image: (\S+)", text)[1], [os.path.abspath(TOOL), shutil.which("echo")], [])
    node.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}},
                {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "app-login"}, "stringData": files})
    for name in "east", "west":
        node.kubectl("create", "-f", "-", data=manifest | {"metadata": {"name": name}})
    until("the first has run", lambda: ended("east"))
    until("and the second", lambda: ended("west"))
    t.eq({pod["status"]["phase"] for pod in ended("")}, {"Succeeded"}, "how the pods end")
    t.eq(output("").count("reported\n"), 1, "runs")
    node.kubectl("create", "job", "repeated", "--from=cronjob/east")
    until("the repeated job", lambda: ended("repeated"))
    t.ok(re.search("has already run.*use --once-within 0", output("repeated")), "its log says why nothing ran")
    by_hand = re.search("kubectl create job .*", text)[0].replace("/report", "/east")
    call("sh", "-c", by_hand, env=node.env)
    until("the run by hand", lambda: ended("again"))
    t.eq(output("again"), "reported\n", "its output")
