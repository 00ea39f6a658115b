#!/usr/bin/env python3
"""What commands, HTTP routes and the page's views cost on large trees, when their answer is the same and small.

The tree is /big, with a few nodes of interest in /big/app, and the rest wide (in one directory) or deep (ten children
to a node). A row whose figures grow with the tree does needless work, unless its answer depends on every node. Needs
GNU time; the views need Chromium.
"""

import argparse
import contextlib
import functools
import itertools
import pathlib
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib/python"))

import browser  # noqa: E402
import bulk  # noqa: E402
import command  # noqa: E402
import figures  # noqa: E402
import pandotest  # noqa: E402
import web  # noqa: E402
import zkwire  # noqa: E402
from webpage import Page  # noqa: E402

# $AT is a zxid before the last change, and $ID that change's. Those in the last line read every node by their nature.
COMMANDS = """
ls /big; tree /big/app; get /big/app/a; stat /big; check /big; count /big; sync /big; acl get /big; whoami
history /big; history status; why /big/app/a; log -r --from $AT /big; diff --from $AT /big; ls --at $AT /big
restore -n --at $AT /big; undo -n $ID; undo -n /big; undo -n --since $AT /big
locks; holders /big/app/lock; ephemerals; sessions; status; doctor; top -n 1; members
quota get; access list; user list; team list; keyspace list; config render; config history; service list /big/app
set /big/app/a x; put /big/app/b x; create /big/app/c; cp -r /big/app/c /big/app/d; mv /big/app/d /big/app/e
delete -r /big/app/e; acl set /big/app/c world:anyone:cdrwa; lock /big/app/l -- true; elect /big/app/l -- true
semaphore /big/app/s 1 -- true; barrier set /big/app/g; barrier lift /big/app/g; barrier wait /big/app/g
queue put /big/app/q x; queue take /big/app/q; config set application k=v; config get k; config unset application k
quota set -N 100000000 /big; quota delete /big
find /big --name needle; du /big; dump /big
"""
ROUTES = """
GET /v1/nodes/big; GET /v1/nodes/big?children; GET /v1/nodes/big?tree&limit=10; GET /v1/nodes/big?use
GET /v1/history; GET /v1/history/changes/big?scope=tree&from=$AT; GET /v1/history/nodes/big?at=$AT
GET /v1/history/diff/big?from=$AT; GET /v1/history/commands/big; GET /v1/history/locks/big/app/lock
POST /v1/history/restore/big?at=$AT&dry-run; POST /v1/history/undo/big?id=$ID&dry-run; GET /v1/locks/big/app/lock
GET /v1/config/application/default; GET /v1/whoami; GET /metrics; GET /commands/sessions; GET /commands/dump
"""
# An address, and what shows that its view is complete.
VIEWS = {"tree/big": ".children td", "locks": ".page .card, .page .note", "sessions": "tbody tr", "members": "tbody tr",
         "metrics": ".tile", "history/big": ".commands"}
HEAD = ["Status", "Time", "Requests", "Client's CPU", "Client's peak", "Server's CPU", "Server's peak rise"]


def lines_of(text: str) -> list[str]:
    return re.split(r"; |\n", text.strip())


def ballast(shape: str) -> Iterator[str]:
    """Parents first."""
    yield "/big/rest"
    if shape == "wide":
        yield from (f"/big/rest/{number}" for number in itertools.count())
    for depth in itertools.count(1):
        yield from ("/big/rest/" + "/".join(names) for names in itertools.product("0123456789", repeat=depth))


def plant(client: zkwire.Client, shape: str, nodes: int) -> dict[str, str]:
    """Returns the values of $AT and $ID."""
    bulk.write(client, "create", ["/big", "/big/app", "/big/app/a", "/big/app/lock"], b"old")
    paths = ballast(shape)
    for batch in bulk.batches(range(nodes), 100):
        assert bulk.write(client, "create", itertools.islice(paths, len(batch)), b"v" * 50), "the server is full"
    client.must("create", "/big/app/lock/lock-", b"me", zkwire.OPEN_ACL, zkwire.EPHEMERAL | zkwire.SEQUENTIAL)
    zxid = client.call("set", "/big/app/a", b"new").zxid
    return {"$AT": hex(zxid - 1), "$ID": hex(zxid)}


def cpu_ms(server: pandotest.Server) -> float:
    threads = pathlib.Path(f"/proc/{server.process.pid}/task").glob("*/schedstat")
    return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e6


def run_command(tool: str, server: pandotest.Server, line: str) -> list[str]:
    said = subprocess.run(["time", "-f", "%U %S %M", tool, *line.split()], env=command.environment(server), check=False,
                          stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    user, system, peak_kb = map(float, said.stderr.split()[-3:])
    return [str(said.returncode), f"{1000 * (user + system):,.0f} ms", f"{peak_kb / 1000:,.0f} MB"]


def run_route(port: web.Port, line: str) -> list[str]:
    return [str(port.request(*line.split()).status), "", ""]


def run_view(page: Page, port: web.Port, view: str) -> list[str]:
    page.load(port.number, view)
    page.find(VIEWS[view])
    page.open("about:blank")
    return ["", "", ""]


def measure(server: pandotest.Server, work: Callable[[], list[str]]) -> list[str]:
    pathlib.Path(f"/proc/{server.process.pid}/clear_refs").write_text("5")  # resets the peak
    resident, requests = figures.resident_mb(server), pandotest.metric(server, "zk_packets_received")
    cpu, began = cpu_ms(server), time.monotonic()
    status, *client = work()
    ms, cpu = 1000 * (time.monotonic() - began), cpu_ms(server) - cpu
    return [status, f"{ms:,.0f} ms", f"{pandotest.metric(server, 'zk_packets_received') - requests:,}", *client,
            f"{cpu:,.0f} ms", f"{max(figures.resident_mb(server, 'VmHWM') - resident, 0):,.0f} MB"]


def table(run: figures.Run, options: argparse.Namespace, page: Page | None, shape: str, nodes: int) -> list[str]:
    port = web.Port(patience=600)
    settings = {"httpAddress": port.address, "maxSessionTimeout": 3600000, "4lw.commands.whitelist": "*"}
    with pandotest.Pandod(settings) as server, server.client(timeout=3600000) as client:
        points = plant(client, shape, nodes)
        figures.settle([server], patience_s=60)

        def filled(line: str) -> str:
            return re.sub(r"\$\w+", lambda name: points[name[0]], line)
        rows = {f"#/{view}": functools.partial(run_view, page, port, view) for view in VIEWS if page}
        rows |= {line: functools.partial(run_route, port, filled(line)) for line in lines_of(ROUTES)}
        rows |= {"pando " + line: functools.partial(run_command, run.built("tools/pando"), server, filled(line))
                 for line in lines_of(COMMANDS)}
        body = [[f"`{name}`", *measure(server, work)] for name, work in rows.items() if re.search(options.only, name)]
    return figures.markdown([f"{nodes:,} nodes, {shape}", *HEAD], body)


def main() -> None:
    parser = figures.parser(__doc__, rounds=None)
    parser.add_argument("--nodes", type=int, nargs="+", default=[100000, 1000000], help="default: %(default)s")
    parser.add_argument("--shapes", nargs="+", choices=["wide", "deep"], default=["wide", "deep"])
    parser.add_argument("--only", default="", metavar="REGEX", help="measure the rows whose names match")
    options = parser.parse_args()
    run = figures.Run(options)
    wants_page = not browser.missing() and any(re.search(options.only, "#/" + view) for view in VIEWS)
    with Page() if wants_page else contextlib.nullcontext() as page:
        run.finish([line for shape in options.shapes for nodes in options.nodes
                    for line in table(run, options, page, shape, nodes)])


if __name__ == "__main__":
    main()
