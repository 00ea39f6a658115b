"""with_kazoo.py HOST:PORT: contends with kazoo's recipes. test_one_lock.py describes its input and output."""

import os
import sys
import threading

from kazoo.client import KazooClient


def contend(client, name, recipe, path, dropped):
    def hold():
        os.write(1, b"holds %s\n" % name.encode())
        dropped.wait()

    if recipe == "Election":
        client.Election(path, name).run(hold)
    else:
        with getattr(client, recipe)(path, name):
            hold()


def main():
    client, drops = KazooClient(sys.argv[1], timeout=60), {}
    client.start(60)
    for verb, name, recipe, path in map(str.split, sys.stdin):
        if verb == "drop":
            drops[name].set()
        else:
            drops[name] = threading.Event()
            threading.Thread(target=contend, args=(client, name, recipe, path, drops[name]), daemon=True).start()


if __name__ == "__main__":
    main()
