"""What an example of each command costs, compared with commands.txt. `--set rewrite=True` updates that file."""

import json
import pathlib
import re
import shlex
import subprocess

import pytest

import command
import command_meter
from logins import SUPER_DIGEST, digest_id

pytestmark = pytest.mark.no_asan
OPTIONS = {"rewrite": False}

GOLDEN = pathlib.Path(__file__).with_name("commands.txt")
ROW = re.compile(r"^ *(\d+|-) +(\d+) +(\d+) +(\d+)  (.*)$", re.M)
ROOT_USER = "root:secret"
SETTINGS = {SUPER_DIGEST: digest_id(ROOT_USER), "unsafeNoFsync": "yes", "maxSessionTimeout": 600000,
            "znode.container.checkIntervalMs": 3600000}
FILES = {
    "tree.dump": "".join(json.dumps({"path": path, "data": "v" * 1000}) + "\n" for path in (
        "/tree", *(f"/tree/{i}{leaf}" for i in range(10) for leaf in ("", "/a", "/b")))),
    "sets": "".join(f"set /tree/{i} new\n" for i in range(10)),
    "script": "get /app/db\nset /app/db standby\nls /app\n",
    "application.properties": "rate=5\nsize=7\n",
    "roles": "mode off\n",
    "keys.json": '{"header":{"revision":1},"kvs":[{"key":"L2s=","value":"dg=="}],"count":1}',
    "token": "5d2e7b1f-8c63-4a4a-8f94-36e1d8b2c7a5\n",
}


def measure(server, client, example, **names):
    """Its exit status, and the figures of its row."""
    line, _, source = example.format(**names).partition(" < ")
    before = client.call("sync", "/").zxid
    with open(pathlib.Path(server.folder, source) if source else "/dev/null", "rb") as stdin:
        cost = command_meter.measure(server, shlex.split(line), stdin, PANDO_AUTH="digest:" + ROOT_USER,
                                     VISUAL="sed -i s/$/!/")
    trips = "-" if cost.has_threads or " -- " in line else cost.trips
    return cost.status, [trips, cost.requests, client.call("sync", "/").zxid - before, cost.bytes_read]


def test_costs(t):
    def run(row):
        status, found = measure(server, client, row[5], start=hex(start), source=source.hosts)
        t.eq(status, 0, row[5])
        expected = [figure if figure == "-" else int(figure) for figure in row.groups()[:4]]
        # Some replies have the names of the host and the user.
        if abs(found[3] - expected[3]) <= expected[3] / 10:
            found[3] = expected[3]
        t.ok(t.options.rewrite or found == expected, f"{row[5]}: {found} instead of {expected}")
        return "{:>5} {:8} {:7} {:10}  {}".format(*found, row[5])

    with t.server(SETTINGS) as server, t.server() as source, server.client(timeout=600000) as client:
        for name, text in FILES.items():
            pathlib.Path(server.folder, name).write_text(text)
        command.Tool(t, source).must("load", data=FILES["tree.dump"].replace("/tree", "/far").encode())
        start = client.call("sync", "/").zxid
        text = ROW.sub(run, GOLDEN.read_text())
    if t.options.rewrite:
        GOLDEN.write_text(text)


def test_no_command_is_left_out(t):
    text = GOLDEN.read_text()
    excused = re.split(r"[,:]\s+|\n", text.partition("Not counted")[2])
    examples = [row[5] + " " for row in ROW.finditer(text)]
    table = json.loads(subprocess.run([command.TOOL, "command-table"], stdout=subprocess.PIPE, check=True).stdout)
    t.eq([each["name"] for each in table["commands"] if not each["shellOnly"] and each["name"] not in excused
          and not any(example.startswith(each["name"] + " ") for example in examples)], [], "commands without a row")
