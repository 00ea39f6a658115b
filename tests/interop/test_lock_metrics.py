"""The metrics of locks as the guide collects them, and their alert rules, with promtool as the judge."""

import json
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import urllib.parse

import pytest
import yaml

import httpapi
import pages
import pandotest
from command import TOOL, environment, expect, pando
from jobs import SETTINGS, Command
from zkwire import EPHEMERAL

pytestmark = [pytest.mark.interop, pytest.mark.jars]

RULES = pages.ROOT / "recipes/examples/lock-alerts.yml"
NO_LEADER, NO_RUN, STUCK = "SchedulerHasNoLeader", "ReportHasNotRun", "LockIsStuck"


def promtool(t, what, *words, text=None):
    done = subprocess.run(["promtool", *words], input=text, capture_output=True, text=True, check=False)
    t.eq(done.returncode, 0, f"{what}: {done.stdout}{done.stderr}")


def collect(server):
    line = pages.block("docs/use/recipes.md", "--metrics").split(" app pando")[1]
    with tempfile.TemporaryDirectory() as directory:
        file = pathlib.Path(directory, "locks.prom")
        subprocess.run(TOOL + line, shell=True, env=environment(server) | {"PROM": str(file)}, check=True)
        return file.read_text() + scrape(server)


def scrape(server):
    job, = yaml.safe_load(pages.block("docs/use/recipes.md", "metrics_path"))
    query = urllib.parse.urlencode(job["params"], doseq=True)
    return server.api.get(job["metrics_path"].removeprefix("/v1") + "?" + query).body.decode()


def fires(t, what, text, wanted, after="10m", is_refreshed=True):
    """promtool's clock starts at 0, so the times are shifted."""
    values = {name: int(float(value)) for name, value in (line.split() for line in text.splitlines() if line[0] != "#")}
    now = max(values.values(), default=0)
    series = [{"series": name, "values": "%d+%dx1600" % (value - now * ("timestamp" in name),
                                                         60 * ("_read_" in name and is_refreshed))}
              for name, value in values.items()]
    check = {"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": after,
             "exp_samples": [{"labels": '{alertname="%s"}' % name, "value": 1} for name in wanted]}
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"rule_files": [str(RULES)],
                   "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [check]}]}, file)
        file.flush()
        promtool(t, what, "test", "rules", file.name)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if shutil.which("promtool") is None:
        pandotest.skip("needs the package prometheus")


@pytest.fixture(scope="module")
def server(t):
    with httpapi.serve(t, SETTINGS) as server:
        yield server


def test_alerts(t, server):
    job = "lock", "--once-within", "0", "/app/locks/report", "--"
    fires(t, "no collector", "", [NO_LEADER, NO_RUN, STUCK])
    expect(t, pando(server, *job, "false"), 1)
    fires(t, "nobody leads, and the job fails", collect(server), [NO_LEADER, NO_RUN])
    expect(t, pando(server, *job, "true"), 0)
    leader = Command(server, "elect", "/app/locks/scheduler", "--", "sh", "-c", "echo on; exec sleep 10000")
    t.eq(leader.line(), "on", "it leads")
    well = collect(server)
    leader.end(signal.SIGTERM)
    fires(t, "all is well", well, [], "24h")
    fires(t, "a run is missed", well, [NO_RUN], "26h")
    fires(t, "the file is stale", well, [NO_LEADER, STUCK], is_refreshed=False)
    fires(t, "a holder is stuck", re.sub(r"(oldest_hold_seconds{.*}) .*", r"\1 601", well), [STUCK])


def test_odd_paths(t, server):
    path = '/a"b\\c'
    with server.client() as client:
        client.must("create", path, flags=EPHEMERAL)
        text = expect(t, pando(server, "holders", "-m", path, path), 0, r'pando_lock_holders{path="/a\"b\\c"} 1')
        t.eq(text.count("pando_lock_holders{"), 1, "series for a repeated path")
        promtool(t, "the format", "check", "metrics", text=text)
        scraped = server.api.get(f"/locks{path}?metrics").body.decode()
        for text in expect(t, pando(server, "locks", "-m", path), 0), scraped:
            promtool(t, "the format of a summary", "check", "metrics", text=text)
        client.must("create", "/closed", acl=[(16, "world", "anyone")])
        t.ok("pando_lock" not in expect(t, pando(server, "holders", "-m", path, "/closed"), 7), "nothing or all")
        client.must("create", "/granted.last-run", acl=[(16, "world", "anyone")])
        text = expect(t, pando(server, "holders", "-m", "/granted"), 0, 'holders{path="/granted"} 0')
        t.ok("success_timestamp_seconds{" not in text, "no value for a record that it may not read")
    expect(t, pando(server, "holders", "/a", "/b"), 2, "only --metrics")
