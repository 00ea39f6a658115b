"""For the comparisons with ZooKeeper: the kinds of server, and how each is started."""

import argparse
import contextlib
from collections.abc import Iterator

import compare_rows as rows
import figures
import jvm
import pandotest
import registries
from ensemble import Ensemble, ZooKeeperMember
from load import Group

SETTINGS = {"no-history": {"history.enable": "false"}}
# Those that are not here are pandod.
CLASSES = {"zookeeper": pandotest.ZooKeeper, "floor": rows.Floor}


def use_default_java() -> None:
    """From now on ZooKeeper is the newest, and starts with Java's defaults, not as tests want it."""
    jvm.OTHER = jvm.OTHER or str(registries.fetch("zookeeper"))
    jvm.OPTIONS.clear()
    for kind in (pandotest.ZooKeeper, ZooKeeperMember):
        kind.memory, kind.java = None, []


def start_ensemble(kind: str, count: int, options: argparse.Namespace, stack: contextlib.ExitStack) -> Ensemble:
    settings = {**figures.USUAL, **SETTINGS.get(kind, {})}
    group = stack.enter_context(Ensemble(CLASSES.get(kind, pandotest.Pandod), count, settings, start=False))
    if kind == "before":
        group.use_release(options.before)
    for server in group:
        server.start()
    group.wait_whole()
    return group


@contextlib.contextmanager
def start(kind: str, count: int, options: argparse.Namespace) -> Iterator[Group]:
    """So many running servers of that kind."""
    with contextlib.ExitStack() as stack:
        if count > 1:
            group = start_ensemble(kind, count, options, stack)
            yield Group(kind, group, group, options.scale, options.pando)
            return
        server_class = CLASSES.get(kind, pandotest.Pandod)
        server = stack.enter_context(server_class({"maxClientCnxns": 0, **SETTINGS.get(kind, {})}, start=False))
        if kind == "before":
            server.path = options.before
        yield Group(kind, [server.start()], None, options.scale, options.pando)
