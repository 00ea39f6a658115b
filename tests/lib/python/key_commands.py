"""For tests of the pando command on keyspaces: a server, etcdctl's view of it, and both ways to restore."""

import base64
import contextlib
import json
import queue
import subprocess
import threading

import etcd_cluster
import httpapi
import pandotest
from command import expect, pando
from etcd_cluster import etcdctl, etcdctl_json


def serve(t, settings=None):
    """A pandod with the HTTP API and an etcd port."""
    endpoint = "127.0.0.1:%d" % pandotest.free_port()
    server = httpapi.serve(t, {"unsafeNoFsync": "yes", "etcdAddress": endpoint, **(settings or {})})
    server.endpoints = endpoint
    return server


def zxid(server):
    with server.client() as client:
        return client.call("sync", "/").zxid


def pairs(server, prefix):
    """{key: (value, lease)}"""
    return {base64.b64decode(pair["key"]): (base64.b64decode(pair.get("value", "")), pair.get("lease", 0))
            for pair in etcdctl_json(server, "get", "--prefix", prefix).get("kvs", [])}


def revision(server):
    return etcdctl_json(server, "get", "x")["header"]["revision"]


def grant(server, seconds=600):
    return etcdctl(server, "lease", "grant", seconds).split()[1]


@contextlib.contextmanager
def running(server, *words):
    """An etcdctl in the background, as a function that waits for its next line."""
    lines = queue.Queue()
    with subprocess.Popen(etcd_cluster.etcdctl_command(server, *words), stdout=subprocess.PIPE, text=True,
                          stderr=subprocess.DEVNULL, env=etcd_cluster.environment()) as process:
        reader = threading.Thread(target=lambda: [lines.put(line.rstrip("\n")) for line in process.stdout])
        reader.start()
        try:
            yield lambda: lines.get(timeout=etcd_cluster.PATIENCE)
        finally:
            process.kill()
            reader.join()


def by_command(t, server, path, at, by=None):
    said = expect(t, pando(server, "-o", "json", "restore", "--at", at, *(["--by", by] if by else []), path), 0)
    return json.loads(said.splitlines()[-1])["steps"]


def by_http(t, server, path, at, by=None):
    reply = server.api.post("/history/restore%s?at=%d%s" % (path, at, "&by=" + by if by else ""))
    t.eq(reply.status, 200, "the restore of %s: %s" % (path, reply.json))
    return reply.json["steps"]
