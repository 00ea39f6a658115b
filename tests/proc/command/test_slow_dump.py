"""A dump whose reader is slow, beside a writer."""

import json
import random
import subprocess
import time

import pytest

import command

pytestmark = pytest.mark.slow

LARGE = 500000


def test_it_outlasts_the_history(t):
    """It must take the old values while the history has them, and not when their turn comes."""
    def read(count):
        return [json.loads(dump.stdout.readline())["stat"]["version"] for _ in range(count)]

    def write(op, paths):
        for path in paths:
            client.must(op, path, values.randbytes(LARGE))
            time.sleep(0.05)  # the history would fold a flood

    paths, values = [f"/slow/{i:03}" for i in range(300)], random.Random(1)
    with t.server({"history.maxBytes": "64m"}) as server, server.client(timeout=600000) as client:
        write("create", ["/slow", *paths])
        with subprocess.Popen([command.TOOL, "dump", "/slow"], env=command.environment(server),
                              stdout=subprocess.PIPE) as dump:
            versions = read(1)
            for end in range(300, 150, -15):
                write("set", paths[end - 15:end])
                versions += read(12)
            versions += read(180)
        t.eq((dump.returncode, set(versions)), (0, {0}), "its status, and the versions")
