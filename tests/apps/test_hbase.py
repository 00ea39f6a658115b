#!/usr/bin/env python3
"""Two masters and a region server of HBase, on local files. The active master is killed."""

import pathlib
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "lib/python")]

import application  # noqa: E402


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


if __name__ == "__main__":
    application.main(HBase)
