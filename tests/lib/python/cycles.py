"""One use of each recipe, from beginning to end: the names that tests/recipes/cycle.c takes, and commands in which %
stands for the path."""

import contextlib
import logging

from kazoo.client import KazooClient

from command import PATIENCE

logging.getLogger("kazoo").setLevel(logging.ERROR)

REQUESTS_MAX = 60  # for one cycle, with its session and login
# A script of one word for a shard's job. Its worker is the parent of its process group's leader.
END_WORKER = "kill $(ps -oppid= $(ps -opgid= $$))".replace(" ", "${IFS}")
IN_C = ("lock", "leader", "semaphore", "shards", "barrier", "double-barrier", "queue", "counter", "service",
        "settings")
IN_THE_SHELL = {
    "lock": ["lock % -- true"],
    "leader": ["elect % -- true"],
    "semaphore": ["semaphore % 2 -- true"],
    "shards": ["shards % 1 -- sh -c " + END_WORKER],
    "barrier": ["barrier set %", "barrier lift %", "barrier wait %"],
    "double-barrier": ["barrier join % 1"],
    "queue": ["queue put % job", "queue take % -- true"],
    "service": ["service register % web 80 -- true"],
    "settings": ["config set --root % application password=hush"],
}


def _held(grant):
    with grant:
        pass


def _barrier(barrier):
    barrier.create()
    barrier.remove()
    barrier.wait()


def _queue(queue):
    queue.put(b"job")
    queue.get()
    queue.consume()


def _double_barrier(barrier):
    """kazoo logs a failure, and does not raise it."""
    barrier.client.ensure_path(barrier.path)
    barrier.enter()
    assert barrier.participating
    barrier.leave()


IN_KAZOO = {
    "lock": lambda zk, path: _held(zk.Lock(path)),
    "leader": lambda zk, path: zk.Election(path).run(lambda: None),
    "semaphore": lambda zk, path: _held(zk.Semaphore(path, max_leases=2)),
    "barrier": lambda zk, path: _barrier(zk.Barrier(path)),
    "double-barrier": lambda zk, path: _double_barrier(zk.DoubleBarrier(path, 1)),
    "queue": lambda zk, path: _queue(zk.LockingQueue(path)),
    "counter": lambda zk, path: zk.Counter(path) + 1,
}


@contextlib.contextmanager
def kazoo_client(hosts, login=None):
    zk = KazooClient(hosts, timeout=40, auth_data=[("digest", login)] if login else None)
    zk.start(PATIENCE)
    try:
        yield zk
    finally:
        zk.stop()
        zk.close()


def nodes_below(client, path):
    """Parents first."""
    children = [path + "/" + name for name in client.call("children", path).value or ()]
    return children + [each for child in children for each in nodes_below(client, child)]
