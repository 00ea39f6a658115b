"""Two masters and a region server of HBase, on local files. The active master is killed."""


import pytest

import application
from variants import Variant

OPTIONS = {"site": "upgrade"}
pytestmark = pytest.mark.apps
VARIANTS = [
    Variant("upgrade"),
    Variant("move", site="move"),
    Variant("team", site="team"),
]


class HBase(application.Application):
    name = "hbase"
    opens = "java.nio sun.nio.ch java.lang java.lang.reflect java.util java.io jdk.internal.misc jdk.internal.ref"

    def start_master(self, port):
        return self.serve(self.java("org.apache.hadoop.hbase.master.HMaster", "start", port=port))

    def start(self):
        self.properties.update({"org.apache.hbase.thirdparty.io.netty.tryReflectionSetAccessible": "true",
                                "port": 16000})
        self.file("hbase-site.xml", {
            "hbase.cluster.distributed": "true", "hbase.zookeeper.quorum": self.hosts,
            "hbase.master.port": "${port}", "hbase.master.info.port": -1, "hbase.regionserver.info.port": -1,
            "hbase.master.hostname": "localhost", "hbase.unsafe.regionserver.hostname": "localhost",
            "hbase.rootdir": (self.folder / "data").as_uri(), "hbase.unsafe.stream.capability.enforce": "false",
            "hbase.wal.provider": "filesystem", "fs.file.impl": "org.apache.hadoop.fs.RawLocalFileSystem"})
        self.active = self.start_master(16000)
        self.serve(self.java("org.apache.hadoop.hbase.regionserver.HRegionServer", "start"))
        application.await_line(self.active, "Master has completed initialization")
        application.await_line(self.start_master(16001), "Another master is the active master")
        self.driver = self.drive("HBaseDriver")

    def fail_over(self):
        self.kill(self.active)


@pytest.fixture(scope="module")
def drilled(t):
    yield from application.drilled(t, HBase)


@pytest.mark.parametrize_by("fault", application.faults)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
