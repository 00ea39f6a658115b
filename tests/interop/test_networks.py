"""The etcd and Consul ports behind a firewall that forgets, a slow link and TLS proxies. etcd gets the same requests
and must do the same; in the variant apps so must Consul, and Traefik joins HAProxy."""

import concurrent.futures
import contextlib
import json
import pathlib
import subprocess
import tempfile
import threading
import types

import pytest

import apps
import consul_cluster
import ensemble
import etcd_cluster
import pandotest
import pki
import web
from consul_cluster import b64
from etcd_cluster import PATIENCE, etcdctl, try_etcdctl
from grpc_wire import Connection, framed
from programs import Service
from proxy import Proxy
from variants import Variant

OPTIONS = {"apps": False}  # with Consul and Traefik
pytestmark = pytest.mark.needs("etcd")
VARIANTS = [
    Variant("plain", pytest.mark.interop),
    Variant("apps", pytest.mark.apps, apps=True),
]

FORGETS_S, BYTES_PER_S, VALUE = 40, 15000, "v" * 450000
KERNEL = {"netfilter/nf_conntrack_tcp_timeout_established": FORGETS_S, "netfilter/nf_conntrack_tcp_loose": 0,
          # or the sockets would swallow a whole value
          "ipv4/tcp_rmem": "4096 32768 32768", "ipv4/tcp_wmem": "4096 32768 32768"}
FIREWALL = "table ip firewall { chain input { type filter hook input priority 0; ct state invalid drop; }; }"


class SlowLink(Proxy):
    @staticmethod
    def _pump(source, to):
        with contextlib.suppress(OSError):
            while data := source.recv(BYTES_PER_S // 10):
                to.sendall(data)
                threading.Event().wait(len(data) / BYTES_PER_S)


def slowly(port, request):
    with SlowLink((port.host, port.number)) as link:
        near = consul_cluster.Client(link.listener.getsockname()[1], patience=PATIENCE)
        near.endpoints = near.address
        return request(near)


def stay_quiet():
    threading.Event().wait(FORGETS_S + 5)


def quiet_watch(server):
    with Connection(server.gateway) as c:
        watch = c.open("/etcdserverpb.Watch/Watch", framed([(1, [(1, b"quiet")])]), end=False)
        c.next(watch)
        stay_quiet()
        etcdctl(server, "put", "quiet", "news")
        return "news" in str(c.next(watch))


def quiet_query(consul):
    with contextlib.closing(consul.connection()) as connection:
        consul.put("quiet")
        connection.request("GET", "/v1/kv/quiet?raw&index=%d" % consul_cluster.index_of(consul.read("quiet")))
        stay_quiet()
        consul.put("quiet", b"news")
        return connection.getresponse().read() == b"news"


def slow_put(near):
    """etcdctl's own ping queues behind the value in the sockets, for about as long as its default timeout of 6 s."""
    return etcdctl(near, "--keepalive-timeout", f"{PATIENCE}s", "put", "up", data=VALUE) == "OK\n"


def etcd_cases(server):
    etcdctl(server, "put", "large", data=VALUE)
    return {"a quiet watch": (quiet_watch, server),
            "a slow put": (slowly, server.gateway, slow_put),
            "a slow range": (slowly, server.gateway, lambda near: VALUE in etcdctl(near, "get", "large"))}


def consul_cases(consul):
    consul.put("large", VALUE)
    return {"a quiet query": (quiet_query, consul),
            "a slow write": (slowly, consul, lambda near: near.put("up", VALUE)),
            "a slow read": (slowly, consul, lambda near: near.read("large", raw="").body == VALUE.encode())}


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    etcd_cluster.need(etcd="etcd-server", etcdctl="etcd-client", **{"/usr/sbin/haproxy": "haproxy"})
    ensemble.enter()


@pytest.mark.usefixtures("own_network")
def test_firewall_and_slow_link(t):
    """A firewall that forgets, and a slow link.

    All at once, since they only wait."""
    subprocess.run(["nft", FIREWALL], check=True)
    subprocess.run(["ip", "link", "set", "lo", "mtu", "1500"], check=True)
    for name, value in KERNEL.items():
        pathlib.Path("/proc/sys/net", name).write_text(str(value))
    with contextlib.ExitStack() as stack:
        enter = stack.enter_context
        servers = [("pandod", etcd_cases(enter(etcd_cluster.pandod()))),
                   ("pandod", consul_cases(enter(consul_cluster.pandod()).consul)),
                   ("etcd", etcd_cases(enter(etcd_cluster.Etcd())))]
        if t.options.apps:
            servers.append(("Consul", consul_cases(enter(consul_cluster.ConsulCluster(1)).members[0].consul)))
        pool = enter(concurrent.futures.ThreadPoolExecutor(12))
        running = {(name, what): pool.submit(*case) for name, cases in servers for what, case in cases.items()}
        for names, future in running.items():
            t.eq(future.exception() or future.result(), True, "%s: %s" % names)


def haproxy(folder, ca, who, near, far):
    file = folder / "haproxy.cfg"
    file.write_text(f"""
        global
            maxconn 100
        listen etcd
            mode http
            bind {near.address} ssl crt {who.pem()} alpn h2,http/1.1
            server member {far.address} ssl ca-file {ca.cert} crt {who.pem()} alpn h2,http/1.1\n""")
    return Service(["/usr/sbin/haproxy", "-f", file])


def traefik(folder, ca, who, near, far):
    pair, file = {"certFile": who.cert, "keyFile": who.key}, folder / "traefik.yml"
    file.write_text(json.dumps({"tls": {"stores": {"default": {"defaultCertificate": pair}}}, "http": {
        "routers": {"r": {"rule": "PathPrefix(`/`)", "service": "s", "tls": {}}},
        "services": {"s": {"loadBalancer": {"serversTransport": "t", "servers": [{"url": "https://" + far.address}]}}},
        "serversTransports": {"t": {"rootCAs": [ca.cert], "certificates": [pair]}}}}))
    return Service([apps.directory("traefik") / "bin" / "traefik", "--global.checkNewVersion=false",
                    "--entryPoints.etcd.address=" + near.address, "--providers.file.filename=%s" % file],
                   env=etcd_cluster.environment())


def curl(ca, who, port, path, body=None):
    done = subprocess.run(["curl", "-sf", "--cacert", ca.cert, "--cert", who.cert, "--key", who.key,
                           *(["-d", "@-"] if body else []), "https://" + port.address + path], input=json.dumps(body),
                          env=etcd_cluster.environment(), capture_output=True, text=True, timeout=PATIENCE, check=False)
    return done.stdout


def use(t, ca, who, port, name):
    pandotest.wait_until(lambda: "true" in curl(ca, who, port, "/health"), name + ": /health", pause=0.2)
    secure = types.SimpleNamespace(endpoints="https://" + port.address)
    t.eq(try_etcdctl(secure, "--cacert", ca.cert, "--cert", who.cert, "--key", who.key, "put", "k", data=VALUE)[:2],
         (0, "OK\n"), name + ": gRPC")
    reply = curl(ca, who, port, "/v3/kv/put", {"key": b64(b"k"), "value": b64(bytes(300000)), "prev_kv": True})
    t.ok(b64(VALUE.encode()) in reply, name + ": the gateway")
    t.ok("etcd_server_has_leader 1" in curl(ca, who, port, "/metrics"), name + ": /metrics")


def test_tls_proxies(t):
    with tempfile.TemporaryDirectory() as folder:
        ca, theirs = pki.CA(folder), web.Port()
        who, etcd = ca.member("member"), etcd_cluster.Etcd(start=False)
        etcd.options = ["--listen-client-urls", "http://%s,https://%s" % (etcd.endpoint, theirs.address),
                        "--cert-file", who.cert, "--key-file", who.key, "--trusted-ca-file", ca.cert]
        with etcd.start(), etcd_cluster.pandod({"etcdTls": "true", "etcdOwner": "x509:CN=member",
                                                **ca.settings(who)}) as ours:
            for name, far in ("etcd", theirs), ("pandod", ours.gateway):
                use(t, ca, who, far, name)
                for proxy in [haproxy, traefik] if t.options.apps else [haproxy]:
                    near = web.Port()
                    with proxy(pathlib.Path(folder), ca, who, near, far):
                        use(t, ca, who, near, "%s behind %s" % (name, proxy.__name__))
