"""Usage: with_kazoo.py contenders|writer SERVERS ROOT SESSION_SECONDS. See Library and Writer in attached.py."""

import contextlib
import itertools
import json
import os
import select
import sys
import threading
import time

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import CancelledError, ConnectionLoss, NoNodeError, SessionExpiredError, SystemZookeeperError
from kazoo.recipe.cache import TreeCache

ROLE, SERVERS, ROOT, SESSION_S = sys.argv[1:]
DATA = ROOT + "/data"
PAUSE_S = 0.25


def say(*words):
    sys.stdout.write(" ".join(words) + "\n")
    sys.stdout.flush()


def connect():
    retry = {"max_tries": -1, "max_delay": 1}
    login, ca, cert, key = (os.environ.get("PANDO_" + name) for name in ("AUTH", "CA", "CERT", "KEY"))
    client = KazooClient(SERVERS, timeout=int(SESSION_S), connection_retry=retry, command_retry=retry,
                         auth_data=login and {tuple(login.split(":", 1))},
                         use_ssl=bool(ca), ca=ca, certfile=cert, keyfile=key)
    client.start(120)
    return client


class Contender:
    def __init__(self, name):
        self.name, self.client, self.stop = name, connect(), threading.Event()
        self.election = self.client.Election(ROOT + "/kazoo", name)
        self.client.add_listener(self.on_state)
        self.cache = TreeCache(self.client, DATA)
        self.cache.start()
        threading.Thread(target=self.contend, daemon=True).start()

    def on_state(self, state):
        say(self.name, "is", state)
        if state == KazooState.LOST:
            self.stop.set()

    def lead(self):
        self.stop.clear()
        say(self.name, "leads")
        self.stop.wait()
        say(self.name, "stops")

    def contend(self):
        while True:
            with contextlib.suppress(CancelledError, ConnectionLoss, SessionExpiredError):
                self.election.run(self.lead)

    def values(self):
        nodes = (self.cache.get_data(f"{DATA}/{name}") for name in self.cache.get_children(DATA, ()))
        return [int(node.data) for node in nodes if node]


def contenders():
    pair = [Contender(name) for name in "ab"]
    for line in sys.stdin:
        if line == "resign\n":
            next(one for one in pair if one.election.lock.is_acquired).stop.set()
        else:
            say("=", json.dumps([one.values() for one in pair]))


def writer():
    client = connect()
    client.retry(client.ensure_path, DATA)
    numbers = itertools.count(time.time_ns() // 1000)

    def write():
        number = str(next(numbers))
        client.create(f"{DATA}/{number}", number.encode())
        say("wrote", number)

    def children(path):
        client.sync(ROOT)
        try:
            return client.get_children(path)
        except NoNodeError:
            return []

    requests, paused = os.fdopen(0, "rb", buffering=0), False
    tolerated = ()
    while True:
        if not select.select([requests], [], [], None if paused else PAUSE_S)[0]:
            with contextlib.suppress(tolerated):
                client.retry(write)
            continue
        request = requests.readline().decode().strip()
        if not request:
            return
        if request in ("pause", "resume"):
            paused = request == "pause"
            client.retry(write)
        elif request == "tolerate":
            tolerated = SystemZookeeperError
        else:
            say("=", json.dumps(client.retry(children, f"{ROOT}/{request}")))


if __name__ == "__main__":
    {"contenders": contenders, "writer": writer}[ROLE]()
