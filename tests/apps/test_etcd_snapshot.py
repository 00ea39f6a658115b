"""pando-etcd-snapshot, with snapshots of an etcd that had authentication on, or an alarm."""

import json
import os
import subprocess

import pytest

import apps
import pandotest
import web
from command import PATIENCE, TOOL, environment, expect, pando

pytestmark = pytest.mark.apps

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


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    apps.prefer("etcd")


@pytest.mark.parametrize("prelude, alarm", [
    pytest.param(AUTH, None, id="authentication"),
    pytest.param("", "NOSPACE", id="no space"),
    pytest.param("", "CORRUPT", id="corruption"),
])
def test_imported(t, prelude, alarm):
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
