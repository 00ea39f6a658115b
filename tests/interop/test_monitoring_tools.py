"""The metrics, alert rules and dashboard against promtool, and /commands against ZooKeeper's AdminServer."""

import json
import pathlib
import re
import shutil
import subprocess
import tempfile

import pytest

import command
import pandotest
import pki
import web
import zkwire
from ensemble import Ensemble
from pandotest import wait_until

pytestmark = [pytest.mark.interop, pytest.mark.jars]

ROOT = pathlib.Path(pandotest.ROOT)
RULES, RULE_TESTS = ROOT / "tools/deploy/monitoring/alerts.yml", ROOT / "tests/interop/alerts_test.yml"
DASHBOARD = ROOT / "tools/deploy/monitoring/grafana-dashboard.json"
COMMANDS = """configuration connections dirs dump get_trace_mask is_read_only last_snapshot leader observers ruok
    server_stats stats voting_view watch_summary watches watches_by_path zabstate nonsense""".split()
NOT_KEPT = {"non_mtlsremote_conn_count", "non_mtlslocal_conn_count"}


def promtool(t, *words, text=None):
    done = subprocess.run(["promtool", *map(str, words)], input=text, capture_output=True, timeout=command.PATIENCE,
                          check=False)
    t.eq(done.returncode, 0, "promtool %s: %s" % (words, (done.stdout + done.stderr).decode()))


def queries():
    return [target["expr"] for panel in json.loads(DASHBOARD.read_text())["panels"]
            for target in panel.get("targets", ())]


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if shutil.which("promtool") is None or pandotest.ZooKeeper.missing():
        pandotest.skip("needs the packages prometheus and zookeeper")


def test_metrics(t):
    """A leader with TLS, a CRL, a backup, an audit log and a gap in its history has every metric."""
    with tempfile.TemporaryDirectory() as folder, Ensemble(t.server_class, count=2, start=False) as e:
        ca, ports = pki.CA(folder), {member.number: web.Port() for member in e}
        e.settings.update(ca.settings(ca.member("server")), **{"ssl.crlFile": ca.crl(), "backupFromLoopback": "yes",
                                                               "client.portUnification": "true"})
        e.settings.update({"audit.enable": "true", "audit.keyFile": pki.write(folder + "/audit.key", b"k" * 32)})
        for member in e:
            member.own["httpAddress"] = ports[member.number].address
            member.own["backupDir"] = tempfile.mkdtemp(dir=folder)
            member.start()
        e.wait_whole()
        for recording in "false", "true":
            e[1].terminate()
            e[1].own["history.enable"] = recording
            e[1].start()
            e.wait_whole()
            with e[1].client() as client:
                t.eq(client.err("create", "/" + recording), 0, "a write with history.enable=" + recording)
        for member in e:
            command.expect(t, command.pando("-s", member.hosts, "backup", "%s/%d" % (folder, member.number)), 0)
        wanted = set(re.findall(r"\b(?:pando|process)_\w+", RULES.read_text() + " ".join(queries())))

        def missing():
            return wanted - {name.split("{")[0] for port in ports.values() for name in port.metrics()}

        try:
            wait_until(lambda: not missing(), "the metrics of the rules and the dashboard", pause=0.1)
        except TimeoutError:
            t.fail("no such metrics: %s" % missing())
        for port in ports.values():
            promtool(t, "check", "metrics", text=port.get("/metrics").body)


def test_rules(t):
    promtool(t, "check", "rules", RULES)
    promtool(t, "test", "rules", RULE_TESTS)
    alerts = re.findall(r"- alert: (\w+)", RULES.read_text())
    t.eq(re.findall(r'alertname="(\w+)"', RULE_TESTS.read_text()), alerts, "each alert is tested")
    t.eq(RULES.read_text().count("description:"), len(alerts), "and has a remedy")


def test_dashboard(t):
    as_rules = [{"record": "panel%d" % i, "expr": query.replace("$__rate_interval", "1m")}
                for i, query in enumerate(queries())]
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"groups": [{"name": "dashboard", "rules": as_rules}]}, file)
        file.flush()
        promtool(t, "check", "rules", file.name)


def shape(value):
    """The names and types. Keys that are data, such as ids and paths, count as one."""
    if isinstance(value, dict):
        return {key if re.fullmatch(r"[a-z_]+", key) else "*": shape(member)
                for key, member in value.items() if key not in NOT_KEPT and (member != [] or key[0].isalpha())}
    if isinstance(value, list):
        return [shape(element) for element in value[:1]]
    return type(value).__name__


def answers(server, port):
    with server.client() as client:
        client.must("create", "/a", flags=zkwire.EPHEMERAL)
        client.must("exists", "/a", watch=True)
        return {name: port.command(name) for name in COMMANDS + ["monitor"]}


def test_commands(t):
    class AdminServer(pandotest.ZooKeeper):
        more_jars = web.ADMIN_SERVER_JARS

    said = []
    for kind in (AdminServer, t.server_class):
        port = web.Port()
        with kind({"admin.enableServer": "true", "admin.serverPort": port.number, "admin.serverAddress": web.HOST,
                   "4lw.commands.whitelist": "*"}) as server:
            wait_until(lambda: port.command("srvr")["error"] is None, "serving")
            said.append(answers(server, port))
    theirs, ours = said
    for name in COMMANDS:
        t.eq(shape(ours[name]), shape(theirs[name]), name)
        t.eq(ours[name]["error"], theirs[name]["error"], name + "'s error")
    common = set(ours["monitor"]) & set(theirs["monitor"])
    t.ok({"version", "avg_latency", "server_state", "znode_count", "watch_count", "uptime"} <= common, str(common))
