#!/usr/bin/env python3
"""What commands, HTTP routes and the page's views cost on large trees, when their answer is the same and small.

The tree is /big, with a few nodes of interest in /big/app, and the rest wide (in one directory) or deep (ten children
to a node). A row whose figures grow with the tree does needless work, unless its answer depends on every node. Round
trips are counted in a second pass, through relays that delay the replies. Needs GNU time; the views need Chromium.
"""

import argparse
import base64
import contextlib
import functools
import itertools
import json
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

import yaml

import browser
import bulk
import command
import command_table
import figures
import pandotest
import proxy
import roles
import web
import zkwire
from webpage import Page

# Lines for sh, which runs them in order as the super user. $AT is a zxid before the last change, and $ID that change's.
COMMANDS = """
ls /big; tree /big/app; get /big/app/a; stat /big; check /big; count /big; sync /big; acl get /big; whoami
history /big; history /big/app; history status; why /big/app/a; log -r --from $AT /big; diff --from $AT /big
ls --at $AT /big; restore -n --at $AT /big; undo -n $ID; undo -n /big; undo -n --since $AT /big
locks; holders /big/app/lock; ephemerals; sessions; status; doctor; top -n 1; members; audit head
watch -r -n 1 --from $AT /big; set /big/app/a x; put /big/app/b x; edit /big/app/a; multi script; shell script
create /big/app/c; cp -r /big/app/c /big/app/d; mv /big/app/d /big/app/e; delete -r /big/app/e
acl set /big/app/c world:anyone:cdrwa; history purge /big/app/c
lock /big/app/l -- true; elect /big/app/l -- true; semaphore /big/app/s 1 -- true; revoke /big/app/lock
barrier set /big/app/g; barrier lift /big/app/g; barrier wait /big/app/g; barrier join /big/app/j 1
queue put /big/app/q x; queue take /big/app/q; service register /big/app/v web 80 -- true; service list /big/app/v
config set application k=v; config import application.properties; config get k; config explain; config render
config watch k; config history; config diff 1; config unset application k; config rollback --all 1; config protect
config prune --keep 1; key new ring; --keyring ring key rotate /big/app; --keyring ring key rebind --from /x /big/app
quota set -N 100000000 /big; quota get; quota delete /big
keyspace create /big/keys; keyspace import /big/keys keys; keyspace list; keyspace close /big/keys --acl role:any:cdrwa
dump /big/app >dump; load --replace dump; import --replace $PANDO_SERVERS /big/app; bench get --count 10 --warmup 0
user add --generate ann; user passwd --generate ann; user map ann $DIGEST; user unmap ann $DIGEST; user list; user mode
token new ann a; token import ann b <token; token revoke ann a; access grant app all /big; access bind app user:ann
access limit app sessions 9; access test user:ann /big; access list; access mode dry-run; access unbind app user:ann
access revoke app r /big; access delete app; user delete ann; team add shop; team list; team delete shop
access load roles; access close --force
find /big --name needle; du /big; dump /big; backup backup
"""
# The last line above reads every node by its nature. The other commands that ask a server run their examples.
FILES = {"script": "set /big/app/a y\n", "application.properties": "k=w\n", "roles": "mode off\n",
         "token": "0123456789abcdef" * 2,
         "keys": '{"header": {"revision": 2}, "kvs": [{"key": "aw==", "value": "dg=="}], "count": 1}'}
# Each request has the session that the first one opens. A stream is read up to its first event.
ROUTES = """
POST /v1/session {}; GET /v1/session; PUT /v1/session; GET /v1/whoami; GET /v1/limits; GET /v1/openapi.yaml
GET /v1/nodes/big; GET /v1/nodes/big?children; GET /v1/nodes/big?tree&limit=10; GET /v1/nodes/big?use
GET /v1/history; GET /v1/history/changes/big?scope=tree&from=$AT; GET /v1/history/nodes/big?at=$AT
GET /v1/history/diff/big?from=$AT; GET /v1/history/commands/big; GET /v1/history/locks/big/app/lock
GET /v1/history/sessions/$SESSION; GET /v1/history/events/big?recursive&index=$AT; GET /v1/events/big?recursive
POST /v1/history/restore/big?at=$AT&dry-run; POST /v1/history/undo/big?id=$ID&dry-run
PUT /v1/nodes/big/app/h x; DELETE /v1/nodes/big/app/h?recursive; POST /v1/txn {"ops":[{"op":"get","path":"/big"}]}
PUT /v1/locks/big/app/k; GET /v1/locks/big/app/k; DELETE /v1/locks/big/app/k
PUT /v1/elections/big/app/k; GET /v1/elections/big/app/k; DELETE /v1/elections/big/app/k
GET /v1/config/application/default; GET /v1/config/application/default/main
DELETE /v1/session; DELETE /v1/sessions/$SESSION; GET /metrics; GET /commands/sessions; GET /commands/dump
"""
# An address, and what shows that its view is complete.
VIEWS = {"tree/big": ".children td", "locks": ".page .card, .page .note", "sessions": "tbody tr", "members": "tbody tr",
         "metrics": ".tile", "history/big": ".commands"}
HEAD = ["Status", "Time", "Requests", "Client's CPU", "Client's peak", "Server's CPU", "Server's peak rise",
        "Round trips"]
DELAY_S = 0.01


class Distance(proxy.Proxy):
    """Finds the longest chain of requests that were each sent after the reply to the one before, on any connection."""

    def __init__(self, address: tuple[str, int]) -> None:
        self.asked = self.answered = 0
        super().__init__(address)

    def _to_server(self, client: socket.socket, server: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := client.recv(1 << 20):
                self.asked = self.answered + 1
                server.sendall(data)
            server.shutdown(socket.SHUT_WR)

    def _to_client(self, server: socket.socket, client: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while server.recv(1, socket.MSG_PEEK):
                asked = self.asked
                time.sleep(DELAY_S)
                data = server.recv(16 << 20)
                self.answered = max(self.answered, asked)
                client.sendall(data)
            client.shutdown(socket.SHUT_RDWR)


def lines_of(text: str) -> list[str]:
    return re.split(r"; |\n", text.strip())


def example_steps(tool: str) -> list[str]:
    """Those of the commands that COMMANDS leaves out."""
    lines = "".join(f"pando {line}\n" for line in lines_of(COMMANDS))
    return [step for row in command_table.left_out(lines, lacking=["local"], tool=tool) for step in row.steps]


def missing_rows() -> list[str]:
    """The operations of openapi.yaml that nothing here measures."""
    spec = yaml.safe_load(pathlib.Path(pandotest.ROOT, "daemon/front/v1/openapi.yaml").read_text())
    routes = [f"{method.upper()} {path}" for path, item in spec["paths"].items()
              for method in item.keys() - {"parameters"}]
    patterns = {route: re.sub(r"\{\w+\}", ".+", route) + r"($|[ ?])" for route in routes}
    return [route for route in routes if not any(re.match(patterns[route], line) for line in lines_of(ROUTES))]


def ballast(shape: str) -> Iterator[str]:
    """Parents first."""
    yield "/big/rest"
    if shape == "wide":
        yield from (f"/big/rest/{number}" for number in itertools.count())
    for depth in itertools.count(1):
        yield from ("/big/rest/" + "/".join(names) for names in itertools.product("0123456789", repeat=depth))


def plant(client: zkwire.Client, shape: str, nodes: int) -> dict[str, str]:
    """Returns the values of the rows' variables."""
    bulk.write(client, "create", ["/big", "/big/app", "/big/app/a", "/big/app/lock", "/demo"], b"old")
    start = client.call("create", "/demo/db", b"primary").zxid - 1
    paths = ballast(shape)
    for batch in bulk.batches(range(nodes), 100):
        assert bulk.write(client, "create", itertools.islice(paths, len(batch)), b"v" * 50), "the server is full"
    client.must("create", "/big/app/lock/lock-", b"me", zkwire.OPEN_ACL, zkwire.EPHEMERAL | zkwire.SEQUENTIAL)
    zxid = client.call("set", "/big/app/a", b"new").zxid
    return {"$START": hex(start), "$AT": hex(zxid - 1), "$ID": hex(zxid),
            "$DIGEST": "digest:ann:" + roles.ANN_HASH}


def cpu_ms(server: pandotest.Server) -> float:
    threads = pathlib.Path(f"/proc/{server.process.pid}/task").glob("*/schedstat")
    return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e6


def run_command(tool: str, hosts: str, folder: str, line: str) -> list[str]:
    env = command.environment(PANDO_SERVERS=hosts, PANDO_AUTH=roles.ROOT, VISUAL="sed -i s/x/z/")
    limit = "timeout 0.5" if line.startswith("config watch") else ""  # it never ends by itself
    said = subprocess.run(["sh", "-c", f'exec time -f "%U %S %M" {limit} "$0" {line}', tool], env=env, cwd=folder,
                          check=False,
                          stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    user, system, peak_kb = map(float, said.stderr.split()[-3:])
    return [str(said.returncode), f"{1000 * (user + system):,.0f} ms", f"{peak_kb / 1000:,.0f} MB"]


def run_route(port: web.Port, headers: dict[str, str], line: str) -> list[str]:
    method, path, *body = line.split()
    with contextlib.closing(port.connection()) as connection:
        connection.request(method, path, "".join(body) or None, headers)
        response = connection.getresponse()
        is_stream = response.headers.get_content_type() == "text/event-stream"
        text = response.readline() if is_stream else response.read()
    if (method, path) == ("POST", "/v1/session"):
        headers["Pando-Session"] = json.loads(text)["token"]
    elif (method, path) == ("DELETE", "/v1/session"):
        headers.pop("Pando-Session", None)
    return [str(response.status), "", ""]


def renderers(page: Page) -> Iterator[pathlib.Path]:
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if re.search(f"--type=renderer.*{re.escape(page.folder)}", (process / "cmdline").read_text()):
                yield process


def run_view(page: Page, port: web.Port, view: str) -> list[str]:
    """The client is the browser's process for the page."""
    for process in renderers(page):
        (process / "clear_refs").write_text("5")
    page.devtools("Performance.enable", timeDomain="threadTicks")
    page.load(port.number, view)
    page.find(VIEWS[view])
    metrics = {each["name"]: each["value"] for each in page.devtools("Performance.getMetrics")["metrics"]}
    peak_kb = max(int(re.findall(r"VmHWM:\s*(\d+)", (process / "status").read_text())[0])
                  for process in renderers(page))
    page.devtools("Performance.disable")
    page.open("about:blank")
    return ["", f"{1000 * metrics['TaskDuration']:,.0f} ms", f"{peak_kb / 1000:,.0f} MB"]


def measure(server: pandotest.Server, work: Callable[[], list[str]]) -> list[str]:
    pathlib.Path(f"/proc/{server.process.pid}/clear_refs").write_text("5")  # resets the peak
    resident, requests = figures.resident_mb(server), pandotest.metric(server, "zk_packets_received")
    cpu, began = cpu_ms(server), time.monotonic()
    status, *client = work()
    ms, cpu = 1000 * (time.monotonic() - began), cpu_ms(server) - cpu
    return [status, f"{ms:,.0f} ms", f"{pandotest.metric(server, 'zk_packets_received') - requests:,}", *client,
            f"{cpu:,.0f} ms", f"{max(figures.resident_mb(server, 'VmHWM') - resident, 0):,.0f} MB"]


def round_trips(relays: list[Distance], work: Callable[[], list[str]]) -> list[str]:
    before = sum(relay.answered for relay in relays)
    work()
    return [f"{sum(relay.answered for relay in relays) - before:,}"]


def columns(tool: str, only: str, page: Page | None, tree: tuple[str, int], is_far: bool) -> dict[str, list[str]]:
    """The rows change the tree, so each pass has its own. From afar it gives the round trips, and else the rest."""
    port = web.Port(patience=600)
    settings = {**roles.SETTINGS, "httpAddress": port.address, "maxSessionTimeout": 3600000}
    with (pandotest.Pandod(settings) as server, server.client(timeout=3600000) as client,
          server.client(timeout=3600000) as doomed, tempfile.TemporaryDirectory() as folder,
          Distance(server.address) as far, Distance(("127.0.0.1", port.number)) as far_http):
        points = plant(client, *tree) | {"$SESSION": hex(doomed.session.id)}
        headers = {"Authorization": "Basic " + base64.b64encode(roles.ROOT.split(":", 1)[1].encode()).decode()}
        for name, text in FILES.items():
            pathlib.Path(folder, name).write_text(text)
        figures.settle([server], patience_s=60)
        hosts = far.hosts if is_far else server.hosts
        port = web.Port(far_http.listener.getsockname()[1], patience=600) if is_far else port

        def filled(line: str) -> str:
            return re.sub(r"\$\w+", lambda name: points.get(name[0], name[0]), line)
        rows = {f"#/{view}": functools.partial(run_view, page, port, view) for view in VIEWS if page}
        rows |= {line: functools.partial(run_route, port, headers, filled(line)) for line in lines_of(ROUTES)}
        for line in ["pando " + line for line in lines_of(COMMANDS)] + example_steps(tool):
            if line.startswith("echo "):
                subprocess.run(["sh", "-c", line], cwd=folder, check=True)
            else:
                rows[line] = functools.partial(run_command, tool, hosts, folder, filled(line.removeprefix("pando ")))
        return {name: round_trips([far, far_http], work) if is_far else measure(server, work)
                for name, work in rows.items() if re.search(only, name)}


def table(run: figures.Run, options: argparse.Namespace, page: Page | None, shape: str, nodes: int) -> list[str]:
    near, far = (columns(run.built("tools/pando"), options.only, page, (shape, nodes), is_far)
                 for is_far in (False, True))
    return figures.markdown([f"{nodes:,} nodes, {shape}", *HEAD],
                            [[f"`{name}`", *near[name], *far[name]] for name in near])


def main() -> None:
    parser = figures.parser(__doc__, rounds=None)
    parser.add_argument("--nodes", type=int, nargs="+", default=[100000, 1000000], help="default: %(default)s")
    parser.add_argument("--shapes", nargs="+", choices=["wide", "deep"], default=["wide", "deep"])
    parser.add_argument("--only", default="", metavar="REGEX", help="measure the rows whose names match")
    options = parser.parse_args()
    run = figures.Run(options)
    if missing := missing_rows():
        sys.exit("add rows for " + ", ".join(missing))
    wants_page = not browser.missing() and any(re.search(options.only, "#/" + view) for view in VIEWS)
    with Page() if wants_page else contextlib.nullcontext() as page:
        run.finish([line for shape in options.shapes for nodes in options.nodes
                    for line in table(run, options, page, shape, nodes)])


if __name__ == "__main__":
    main()
