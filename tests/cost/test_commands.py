"""What an example of each command costs, compared with commands.txt. `--set rewrite=True` updates that file."""

import json
import pathlib
import re
import shlex
import string

import pytest

import command
import command_meter
import command_table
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


def measure(server, client, example, env):
    """Its exit status, and the figures of its row."""
    line, _, source = string.Template(example).safe_substitute(env).partition(" <")
    before = client.call("sync", "/").zxid
    with open(pathlib.Path(server.folder, source.strip()) if source else "/dev/null", "rb") as stdin:
        cost = command_meter.measure(server, shlex.split(line), stdin, PANDO_AUTH="digest:" + ROOT_USER,
                                     VISUAL="sed -i s/$/!/")
    trips = "-" if cost.has_threads or " -- " in line else cost.trips
    return cost.status, [trips, cost.requests, client.call("sync", "/").zxid - before, cost.bytes_read]


def with_every_command(text):
    """Adds a row of zeros with the example of each command that has none, and whose cost can be counted."""
    lines = "".join(f"pando {row[5]}\n" for row in ROW.finditer(text))
    return text + "".join(f"0 0 0 0  {row.example}\n"
                          for row in command_table.left_out(lines, lacking=["local", "varies"]))


def test_costs(t):
    def run(row):
        *earlier, last = row[5].split("; ")
        if earlier:
            command.expect(t, command_table.run("; ".join(earlier), env, server.folder), 0)
        status, found = measure(server, client, last.removeprefix("pando "), env)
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
        env = command_table.prepare(command_table.shell_environment(server, PANDO_AUTH="digest:" + ROOT_USER,
                                                                    SOURCE=source.hosts), server.folder)
        text = ROW.sub(run, with_every_command(GOLDEN.read_text()))
    if t.options.rewrite:
        GOLDEN.write_text(text)
