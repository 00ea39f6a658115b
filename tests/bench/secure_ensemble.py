#!/usr/bin/env python3
"""The ensemble that `pando setup` makes, beside three ZooKeepers with TLS for clients and between members, and beside
three pandods without TLS, logins or roles.

The ensembles share three network namespaces, with one member of each in every one. A run takes about four minutes.
"""

import contextlib
import pathlib
import sys
from functools import partial

import command
import compare_kinds
import compare_report
import compare_rows
import ensemble
import figures
import pandotest
from deployment import Deployment
from load import Group

LOADS = {
    "Reads, pipelined": "get",
    "Writes, pipelined": "set",
    "Writes, 64 clients": "set --in-flight 1",
    "Writes of 100 kB of random bytes, 8 clients":
        "set --in-flight 1 --connections 8 --nodes 8 --size 100000 --values random",
}
WARMUP_ROUNDS = 24
ZOOKEEPER_TLS_PORT = 2281
# The load is an application with a role, since the super user would skip the access checks.
APPLICATION = """
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=app -CA prod/ca.crt -CAkey prod/ca.key \
    -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth -keyout prod/app.key -out prod/app.crt
pando access close
pando access grant app all /bench
pando access bind app x509:CN=app
pando create /bench
"""


class SecureZooKeeper(ensemble.ZooKeeperMember):
    """The load goes to its TLS port. The plain one only tells whether it is ready."""

    @property
    def hosts(self) -> str:
        return f"{self.host}:{ZOOKEEPER_TLS_PORT}"


class Neighbours(ensemble.Ensemble):
    """Another ensemble on the hosts of a deployment, whose ports are higher by `offset`."""

    def __init__(self, site: Deployment, offset: int, server_class: type, settings: dict[str, object]) -> None:
        self.site, self.offset = site, offset
        super().__init__(server_class, 0, {**figures.USUAL, **settings}, start=False, wired=False)

    def place(self, number: int) -> tuple[str, tuple[int, ...]]:
        host, ports = self.site.place(number)
        return host, tuple(port + self.offset for port in ports)

    def prefix(self, number: int) -> list[str]:
        return list(self.site.prefix(number))


def secure_zookeepers(site: Deployment) -> Neighbours:
    """They use the certificates of their hosts."""
    servers = Neighbours(site, 1, pandotest.ZooKeeper, {
        "secureClientPort": ZOOKEEPER_TLS_PORT, "sslQuorum": "true",
        "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
        # The application's certificate names no host.
        "ssl.hostnameVerification": "false"})
    servers.kind = SecureZooKeeper
    for host in site:
        server = servers.add(host.number)
        store = pathlib.Path(server.folder, "server.pem")
        store.write_bytes(b"".join(pathlib.Path(host.folder, "server." + it).read_bytes() for it in ("key", "crt")))
        for prefix in "ssl.", "ssl.quorum.":
            server.own |= {prefix + "keyStore.location": store, prefix + "trustStore.type": "PEM",
                           prefix + "trustStore.location": pathlib.Path(host.folder, "ca.crt")}
    return servers


def plain_pandods(site: Deployment) -> Neighbours:
    servers = Neighbours(site, 2, pandotest.Pandod, {})
    for host in site:
        servers.add(host.number)
    return servers


def start(stack: contextlib.ExitStack) -> dict[str, Group]:
    site = stack.enter_context(Deployment(pandotest.Pandod, 3))
    site.run("pando setup prod " + " ".join(host.host for host in site))
    site.bootstrap(list(site))
    site.run(APPLICATION)
    theirs, plain = stack.enter_context(secure_zookeepers(site)), stack.enter_context(plain_pandods(site))
    for servers in theirs, plain:
        for server in servers:
            server.start()
        servers.wait_whole()
    keys = site.directory
    login = ["--ca", keys / "ca.crt", "--cert", keys / "app.crt", "--key", keys / "app.key"]
    return {kind: Group(kind, servers, servers, None, command.TOOL, () if servers is plain else login)
            for kind, servers in (("pando", site), ("zookeeper", theirs), ("plain", plain))}


def measure(load: str, seconds: float, group: Group) -> figures.Round:
    return dict(group.bench(*load.split(), "--seconds", seconds, "--warmup", seconds / 4))


def main() -> None:
    options = figures.parser(__doc__, rounds=5, seconds=1.25).parse_args()
    ensemble.enter()
    if ensemble.uncuttable:
        sys.exit(f"the members need network namespaces, so run this as root: {ensemble.uncuttable}")
    run = figures.Run(options)
    command.TOOL = run.built("tools/pando")
    compare_kinds.use_default_java()
    body = []
    with contextlib.ExitStack() as stack:
        groups = start(stack)
        measure("mixed", WARMUP_ROUNDS * options.seconds, groups["zookeeper"])
        for name, load in LOADS.items():
            sides = run.alternate(name, partial(measure, load, options.seconds), groups,
                                  partial(compare_rows.settle, groups.values()))
            secure, theirs, plain = figures.values(sides, "per_second")
            body.append([*figures.row(name, "/s", secure, theirs), figures.ratio(secure, plain)])
    head = ["Three members with TLS", "pando", compare_report.zookeeper(), "vs. ZooKeeper", "vs. pando without TLS"]
    run.finish([*figures.markdown(head, body), f"{options.rounds} rounds of {options.seconds:g} s."])


if __name__ == "__main__":
    main()
