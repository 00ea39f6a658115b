"""Two name nodes of HDFS, each with a failover controller. The active one is killed together with its controller."""

import shutil

import pytest

import application
import web
from variants import Variant

OPTIONS = {"site": "upgrade"}
pytestmark = pytest.mark.apps
VARIANTS = [
    Variant("upgrade"),
    Variant("move", site="move"),
    Variant("team", site="team"),
]

NAME_NODE = "org.apache.hadoop.hdfs.server.namenode.NameNode"
CONTROLLER = "org.apache.hadoop.hdfs.tools.DFSZKFailoverController"


class Hdfs(application.Application):
    name = "hdfs"

    def start(self):
        for directory in "webapps/hdfs", "webapps/static", "edits":
            (self.folder / directory).mkdir(parents=True)
        self.file("core-site.xml", {"fs.defaultFS": "hdfs://test", "ha.zookeeper.quorum": self.hosts,
                                    "ha.zookeeper.parent-znode": self.root})
        settings = {"dfs.nameservices": "test", "dfs.ha.namenodes.test": "0,1", "dfs.ha.namenode.id": "${id}",
                    "dfs.namenode.name.dir": self.folder.as_uri() + "/name${id}",
                    "dfs.namenode.shared.edits.dir": self.folder.as_uri() + "/edits",
                    "dfs.ha.automatic-failover.enabled": "true", "dfs.ha.fencing.methods": "shell(true)",
                    "dfs.client.failover.proxy.provider.test":
                    "org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider"}
        for n in 0, 1:
            settings.update({f"dfs.namenode.rpc-address.test.{n}": f"localhost:802{n}",
                             f"dfs.namenode.http-address.test.{n}": f"localhost:987{n}",
                             f"dfs.ha.zkfc.port.test.{n}": f"803{n}"})
        self.file("hdfs-site.xml", settings)
        self.run(self.java(NAME_NODE, "-format", "-force", id=0))
        self.run(self.java(CONTROLLER, "-formatZK", "-force", id=0))
        shutil.copytree(self.folder / "name0", self.folder / "name1")
        self.pairs = [[self.serve(self.java(main, id=n)) for main in (NAME_NODE, CONTROLLER)] for n in (0, 1)]
        for _, controller in self.pairs:
            application.await_line(controller, "Successfully transitioned")
        self.driver = self.drive("HdfsDriver")

    def active(self):
        """A name node goes on serving without the ensemble, so the lock has to say which one it is."""
        with self.site.leader().client() as client:
            reply = client.call("get", self.root + "/test/ActiveStandbyElectorLock")
        if reply.err:
            raise application.Refused("no controller holds the lock")
        return int(reply.value[0].partition(b"test\x12\x01")[2][:1])  # protobuf: the service, and then the id

    def change(self, word):
        status = web.Port(9870 + self.active()).get("/jmx?qry=Hadoop:service=NameNode,name=NameNodeStatus")
        if status.json["beans"][0]["State"] != "active":
            raise application.Refused("the holder of the lock is not active")

    def fail_over(self):
        for service in self.pairs[self.active()]:
            self.kill(service)


@pytest.fixture(scope="module")
def drilled(t):
    yield from application.drilled(t, Hdfs)


@pytest.mark.parametrize_by("fault", application.faults)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
