#!/usr/bin/env python3
"""pando-etcd-snapshot, with snapshots of an etcd that had authentication on, or an alarm."""

import json
import os
import pathlib
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "lib/python")]

import apps  # noqa: E402
import pandotest  # noqa: E402
import web  # noqa: E402
from command import PATIENCE, TOOL, environment, expect, pando  # noqa: E402

SCRIPTS = os.path.join(pandotest.ROOT, "tools/deploy/etcd")
AUTH = "etcdctl user add root:secret; etcdctl auth enable; export ETCDCTL_USER=root:secret\n"


def sh(server, port, script):
    path = ":".join([SCRIPTS, os.path.dirname(TOOL), os.environ["PATH"]])
    done = subprocess.run(["sh", "-ec", script], cwd=server.folder, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=PATIENCE, check=False,
                          env=environment(server, PATH=path, ETCDCTL_ENDPOINTS=port.address, no_proxy="*",
                                          ETCDCTL_DIAL_TIMEOUT="1m", ETCDCTL_COMMAND_TIMEOUT="1m"))
    return done.returncode, done.stdout


def save_snapshot(t, server, prelude, alarm):
    port = web.Port()
    url = "http://" + port.address
    with subprocess.Popen(["etcd", "--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls",
                           "unix://peer:0"], cwd=server.folder, stderr=subprocess.DEVNULL) as etcd:
        try:
            expect(t, sh(server, port, "etcdctl put /key value"), 0)
            if alarm:
                body = json.dumps({"action": "ACTIVATE", "memberID": 1, "alarm": alarm})
                t.eq(port.request("POST", "/v3/maintenance/alarm", {}, body).status, 200, "raising the alarm")
            expect(t, sh(server, port, prelude + "etcdctl snapshot save etcd.db"), 0)
        finally:
            etcd.kill()


def imported(t, prelude, alarm):
    port = web.Port()
    with t.server({"etcdAddress": port.address}) as server:
        save_snapshot(t, server, prelude, alarm)
        result = sh(server, port, "pando-etcd-snapshot import etcd.db /etcd")
        if alarm == "CORRUPT":
            expect(t, result, 1, "alarm CORRUPT")
            expect(t, pando(server, "ls", "/etcd"), 3)
        else:
            expect(t, result, 0)
            t.eq(pando(server, "get", "/etcd/key"), (0, "value"), "the key")
            expect(t, sh(server, port, "pando-etcd-snapshot export back.db"), 0, "keys: 1")


def main():
    runner = pandotest.Runner(*pandotest.arguments(__doc__))
    apps.prefer("etcd")
    runner.run("authentication", imported, AUTH, None)
    runner.run("no space", imported, "", "NOSPACE")
    runner.run("corruption", imported, "", "CORRUPT")
    runner.finish()


if __name__ == "__main__":
    main()
