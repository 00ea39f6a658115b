"""For `compare`: the kinds of server, and how each is started."""

import argparse
import contextlib
import tempfile
from collections.abc import Iterator
from typing import Any

import compare_rows as rows
import pandotest
import pki
from compare_http import Nginx
from ensemble import Ensemble

ENSEMBLE = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5, "minSessionTimeout": 4000, "maxSessionTimeout": 40000}
# Those that are not here are pandod.
CLASSES = {"zookeeper": pandotest.ZooKeeper, "floor": rows.Floor, "nginx": Nginx}


def start_ensemble(kind: str, count: int, options: argparse.Namespace, stack: contextlib.ExitStack) -> Ensemble:
    settings = {**ENSEMBLE, **({"history.enable": "false"} if kind == "no-history" else {})}
    group = stack.enter_context(Ensemble(CLASSES.get(kind, pandotest.Pandod), count, settings, start=False))
    if kind == "before":
        group.use_release(options.before)
    for server in group:
        server.start()
    group.wait_whole()
    return group


def features(kind: str, stack: contextlib.ExitStack) -> tuple[dict[str, Any], list[str]]:
    """The settings of a single server, and the options with which the pando command reaches it."""
    if kind == "no-history":
        return {"history.enable": "false"}, []
    if kind == "http":
        return {"httpAddress": f"127.0.0.1:{pandotest.free_port()}", "httpMaxConnectionsPerAddress": 0}, []
    if kind != "tls":
        return {}, []
    ca = pki.CA(stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-tls-")))
    port, user = pandotest.free_port(), ca.client("user")
    return ({"secureClientPort": port, "secureClientPortAddress": "127.0.0.1", **ca.settings(ca.member("member"))},
            ["-s", f"127.0.0.1:{port}", "--tls", "--ca", ca.cert, "--cert", user.cert, "--key", user.key])


@contextlib.contextmanager
def start(kind: str, count: int, options: argparse.Namespace) -> Iterator[rows.Group]:
    """So many running servers of that kind."""
    with contextlib.ExitStack() as stack:
        if count > 1:
            group = start_ensemble(kind, count, options, stack)
            yield rows.Group(kind, group, group, options.scale, options.pando)
            return
        settings, connection = features(kind, stack)
        server_class = CLASSES.get(kind, pandotest.Pandod)
        server = stack.enter_context(server_class({"maxClientCnxns": 0, **settings}, start=False))
        if kind == "before":
            server.path = options.before
        yield rows.Group(kind, [server.start()], None, options.scale, options.pando, connection)
