"""Two masters of a standalone Spark cluster elect their leader and keep their state in the ensemble."""

import contextlib
import os
import tempfile

import pytest

import apps
import drill
import jvm
import pandotest
import web
from ensemble import Ensemble
from programs import Service

OPTIONS = {"outage": 20}  # without a quorum
pytestmark = pytest.mark.apps

# Spark asks for a minute, which a failover would have to wait for.
SETTINGS = {"minSessionTimeout": 15000, "maxSessionTimeout": 15000}


def spark_home():
    return apps.directory("pyspark") / "pyspark"


class Daemon(Service):
    """A master or a worker."""

    def __init__(self, folder, main_class, *arguments, **properties):
        port, self.ui = pandotest.free_port(), web.Port()
        self.hosts = "%s:%d" % (web.HOST, port)
        super().__init__(
            jvm.command("org.apache.spark.deploy." + main_class, "--host", web.HOST, "--port", port,
                        "--webui-port", self.ui.number, *arguments, properties=properties, memory="512m",
                        class_path=[str(spark_home() / "jars" / "*")]),
            cwd=folder, env=dict(os.environ, SPARK_HOME=str(spark_home()), SPARK_LOCAL_IP=web.HOST))

    def state(self):
        """What its web page shows; empty while that is not up."""
        return self.ui.get("/json/").json if self.ui.status("/json/") == 200 else {}

    def wait_status(self, status):
        self.wait_until(lambda: self.state().get("status") == status, "the status " + status)

    def live_workers(self):
        return [worker["id"] for worker in self.state()["workers"] if worker["state"] == "ALIVE"]


def start_master(stack, folder, hosts):
    return stack.enter_context(Daemon(folder, "master.Master", **{
        "spark.deploy.recoveryMode": "ZOOKEEPER", "spark.deploy.zookeeper.url": hosts,
        "spark.master.rest.enabled": "false"}))


def test_failover(t):
    """The standby takes over when the master and the ensemble's leader die together."""
    with Ensemble(t.server_class, settings=SETTINGS) as e, contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-"))

        def stored(path):
            with e.wait_leader().client() as client:
                return client.must("children", "/spark/" + path)

        first = start_master(stack, folder, e.hosts)
        first.wait_status("ALIVE")
        second = start_master(stack, folder, e.hosts)
        stack.enter_context(Daemon(folder, "worker.Worker", "--work-dir", folder, "--cores", 1,
                                   "spark://%s,%s" % (first.hosts, second.hosts)))
        workers = first.wait_until(first.live_workers, "the worker")
        second.wait_until(lambda: len(stored("leader_election")) == 2, "both candidates")
        second.wait_status("STANDBY")
        t.eq(second.live_workers(), [], "the standby knows no worker")
        first.wait_until(lambda: stored("master_status") == ["worker_" + workers[0]], "the stored worker")

        first.kill()
        e.wait_whole().kill9()
        second.wait_status("ALIVE")
        t.eq(second.live_workers(), workers, "the new master has recovered the worker")
        t.eq(len(stored("leader_election")), 1, "candidates")


@pytest.fixture(scope="module")
def drilled(t):
    """Spark ends a master that loses its leadership, so the check restarts those."""
    with drill.start(t, SETTINGS) as site, contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-"))
        masters = []

        def settled():
            masters[:] = [master for master in masters if master.process.poll() is None]
            masters.extend([start_master(stack, folder, site.cluster.hosts) for _ in range(2 - len(masters))])
            by_status = {master.state().get("status"): master for master in masters}
            return set(by_status) == {"ALIVE", "STANDBY"} and by_status

        def check(word):
            by_status = drill.persist(settled, "a leader and a standby")
            by_status["ALIVE"].kill()
            by_status["STANDBY"].wait_status("ALIVE")
            drill.persist(settled, "a new standby")
        yield drill.Drill(site, {"Spark": check})


@pytest.mark.parametrize("fault", drill.FAULTS + drill.LOST_RIGHTS)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
