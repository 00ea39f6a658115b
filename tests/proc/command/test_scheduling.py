"""`pando lock --once-within` and the health checks of `--check`."""

import ctypes
import json
import os
import re
import signal
import subprocess
import tempfile
import time

import pytest

from command import PATIENCE, TOOL, Tool, environment
from jobs import SETTINGS, Command, alive, children, lose, until
from programs import Service
from variants import Variant

VARIANTS = [
    Variant("plain"),
    Variant("zookeeper", pytest.mark.slow, pytest.mark.interop, pytest.mark.jars, zookeeper=True),
]

HOUR_MS = 3600000
ONCE = ["lock", "--once-within", "1h"]
HANGS = ["--", "sh", "-c", "echo on; exec sleep 10000"]
RAN, SKIPPED = (0, b"ran\n", b""), (10, b"", b"")
PTRACE_SEIZE = 0x4206


def fire(tool, path, window="1h"):
    return tool.run("lock", "-q", "-w", "0", "--once-within", window, path, "--", "echo", "ran")


def record(tool, path):
    return json.loads(tool.must("get", path + ".last-run"))


def amend(tool, path, later_ms=0, **keys):
    last = record(tool, path) | keys
    last["fired_ms"] += int(later_ms)
    tool.must("set", path + ".last-run", json.dumps(last, separators=",:"))


def is_reported(outcome, says):
    return outcome[:2] == SKIPPED[:2] and says.encode() in outcome[2]


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS | {"enforceQuota": "true"}) as server:
        yield server


@pytest.fixture
def tool(t, server):
    return Tool(t, server)


def test_once_for_each_firing(t, tool):
    t.eq([fire(tool, "/a/job") for _ in range(3)], [RAN, SKIPPED, SKIPPED], "three hosts")
    tool.fails(10, "has already run", *ONCE, "/a/job", "--", "true")
    for hours, wanted in (-0.5, SKIPPED), (1, SKIPPED), (-2, RAN), (-31 * 24, RAN), (24, RAN):
        amend(tool, "/a/job", hours * HOUR_MS, host="other")
        t.eq(fire(tool, "/a/job"), wanted, f"after the last firing is moved by {hours} hours")
    t.eq(set(children(tool.server, "/a")) - {"job"}, {"job.last-run"}, "what stays")


def test_by_hand(t, tool):
    t.eq([fire(tool, "/hand", window) for window in ("0", "1h", "0", "1h")], [RAN, RAN, RAN, SKIPPED], "runs")
    before = record(tool, "/hand")
    tool.run("lock", "--once-within", "0", "/hand", "--", "false")
    after = record(tool, "/hand")
    t.ok(after["status"] == 1 and after["succeeded_ms"] == before["succeeded_ms"] > 0, f"the last success: {after}")
    amend(tool, "/hand", -HOUR_MS / 10)
    t.eq(fire(tool, "/hand"), SKIPPED, "a late host, on which another command was run by hand")


def test_any_exit_counts(t, tool):
    for script, status in ("exit 3", 3), ("kill -9 $$", 137), ("kill $PPID; exec sleep 10000", 143):
        path = f"/exit{status}"
        t.eq(tool.run(*ONCE, path, "--", "sh", "-c", script)[0], status, script)
        t.eq(record(tool, path)["status"], status, "the record")
        amend(tool, path, host="other")
        t.eq(tool.run(*ONCE, "-q", path, "--", "sh", "-c", script), SKIPPED, "a host that waits")


def test_only_a_waiter_repeats(t, tool):
    """The first holder is paused beyond the loss of its lock, and must not record its end afterwards."""
    first = Command(tool.server, *ONCE, "/dead", *HANGS)
    t.eq(first.line(), "on", "it runs")
    t.ok(is_reported(fire(tool, "/dead", "0"), "holds the lock"), "no overlap")
    first.process.send_signal(signal.SIGSTOP)
    lose(tool.server, "/dead")
    t.ok(is_reported(fire(tool, "/dead"), "may be incomplete"), "a host that does not wait")
    t.eq(record(tool, "/dead")["status"], None, "the record")
    status, out, err = tool.run(*ONCE, "-w", "1h", "/dead", "--", "echo", "ran")
    t.eq((status, out, b"running the job again" in err), (0, b"ran\n", True), "one that does")
    first.end(signal.SIGCONT)
    t.eq(record(tool, "/dead")["status"], 0, "the record is the second holder's")


def test_bad_input(t, tool):
    tool.must("create", "/other.last-run")
    for data in "", "mine", '{"fired_ms":1,"succeeded_ms":1,"status":x}', '{"fired_ms":' + "9" * 99:
        tool.must("set", "/other.last-run", data)
        tool.fails(1, "not a record", *ONCE, "/other", "--", "true")
        t.eq(tool.must("get", "/other.last-run"), data, "it is left alone")
    for says, options in (("cannot be combined", "--once-within 1m -r"), ("a duration", "--once-within daily"),
                          ("0 to 255", "-E 256"),
                          ("need --check", "--check-start 1s"), ("at least", "--check true --check-interval 0")):
        tool.fails(2, says, "lock", *options.split(), "/bad", "--", "true")


def test_a_check_that_hangs(t, tool):
    status, _, err = tool.run(*checked("sleep 10000 & echo pid $! >&2; wait"), "/hangs", *HANGS)
    t.ok(status == 1 and b"timed out after 0.1 s (3 of 3); stopping" in err, f"{status}: {err}")
    until("the checks' children are gone", lambda: not any(map(alive, re.findall(r"pid (\d+)", err.decode()))))


def test_only_failures_in_a_row(t, tool):
    """A pass also ends the time for starting, or this would take an hour."""
    script = 'echo >>count; case $(wc -l <count) in 1|3) test -n "$PANDO_FENCE";; *) exit 7;; esac'
    _, _, err = tool.run(*checked(script, "1h", "2s"), "/row", *HANGS)
    t.eq(re.findall(rb"\((\d) of 3", err), [b"1", b"1", b"2", b"3"], f"the counts in {err}")


def test_time_to_start(t, tool):
    job = "touch tries; until [ $(wc -l <tries) -gt 5 ]; do sleep 0.05; done"
    t.eq(tool.run(*checked("echo >>tries; false", "1h"), "/slow", "--", "sh", "-c", job), (0, b"", b""), "not stopped")


def test_gives_way(t, tool):
    leader = Command(tool.server, *checked("false"), "--again", "/way", "--", "sleep", "10000")
    until("it leads", lambda: children(tool.server, "/way"))
    t.eq(tool.must("elect", "/way", "--", "echo", "next"), "next\n", "the standby")
    leader.end(signal.SIGTERM)


def checked(script, start="0", interval="100ms", command=("elect",)):
    return [*command, "--check", script, "--check-interval", interval, "--check-start", start]


def test_backs_off(t, tool):
    with Service([TOOL, *checked("false"), "--again", "/spin", *HANGS], env=environment(tool.server)) as leader:
        leader.wait_until(lambda: "again in 2 s" in leader.output.text(), "a second term to end")
        t.eq(re.findall(r"again in (\d)", leader.output.text())[:2], ["1", "2"], "the pauses")


def test_checks_of_other_commands(t, tool):
    for command, *operands in ((["lock"], "/sick-lock"), (["semaphore"], "/sick-lease", "1"), (ONCE, "/sick-once")):
        status, _, err = tool.run(*checked("false", command=command), *operands, *HANGS)
        t.ok(status == 1 and b"(3 of 3); stopping" in err, f"{command}: {status}: {err}")
    t.eq(tool.must("lock", "-w", "0", "/sick-lock", "--", "echo", "next"), "next\n", "the lock is free")
    t.ok(is_reported(fire(tool, "/sick-once"), "has already run"), "a run that was stopped counts")


def test_quiet_only_about_an_ordinary_skip(t, tool):
    other = {"host": "other"}
    for i, (window, hours_ago, keys, says) in enumerate([
            ("12h", 11, other, None), ("1h", 0, other | {"checksum": "its own"}, None),
            ("1d", 23.9, other, "half"), ("6h", 5.8, other, "half"), ("2d", 24, other, "half"), ("3h", 1, {}, "half"),
            ("12h", 1, other | {"status": 3}, "and failed"), ("12h", 1, {"status": 3}, "use --once-within 0"),
            ("1h", 0, {"checksum": "x"}, "another command"),
            ("1h", 0, other | {"checksum": "x", "program": "backup"}, "another command")]):
        path = f"/quiet{i}"
        fire(tool, path)
        amend(tool, path, -hours_ago * HOUR_MS, **keys)
        outcome = fire(tool, path, window)
        t.ok(is_reported(outcome, says) if says else outcome == SKIPPED, f"case {i}: {outcome}")
    old = {key: value for key, value in record(tool, path).items() if key not in ("program", "checksum")}
    tool.must("set", path + ".last-run", json.dumps(old, separators=",:"))
    t.eq(fire(tool, path), SKIPPED, "after a run by release 0.6")


def test_while_it_runs(t, tool):
    first = Command(tool.server, *ONCE, "/busy", *HANGS)
    t.eq(first.line(), "on", "it runs")
    amend(tool, "/busy", host="other")
    for words in [*ONCE, "-w", "0"], [*ONCE, "-w", "1s"], ["elect", "-w", "0"]:
        t.eq(tool.run(*words, "-q", "-E", "0", "/busy", *HANGS)[:2], (0, b""), f"-E for {words}")
    t.eq(tool.run(*ONCE, "-qw", "0", "/busy", *HANGS), SKIPPED, "the same firing")
    amend(tool, "/busy", -24 * HOUR_MS)
    t.ok(is_reported(tool.run(*ONCE, "-qw", "0", "/busy", *HANGS), "an earlier run"), "the next firing")
    first.end(signal.SIGTERM)


def test_skip_status_is_only_for_skips(t, tool):
    t.eq([tool.run(*ONCE, "-E", "77", "/status", "--", "sh", "-c", "exit 10")[0] for _ in range(2)], [10, 77], "a job")
    for nodes in 1, 3:  # too few for the lock, and for the record
        tool.must("create", f"/quota{nodes}")
        tool.must("setquota", "-N", str(nodes), f"/quota{nodes}")
        tool.fails(10, "quota", *ONCE, "-qw", "0", "-E", "0", f"/quota{nodes}/job", "--", "true")


def test_a_job_that_outlasts_sigkill(t, tool):
    """As its tracer, this test keeps the job from being reaped, which is what a hung disk does."""
    job = ["--grace", "0", "/stuck", "--", "sh", "-c", "echo $$ | tee pid; exec sleep 10000"]
    check = checked('! grep -qs "TracerPid:.[1-9]" /proc/$(cat pid)/status', interval="1s")
    with tempfile.TemporaryDirectory() as directory, \
            Service([TOOL, *check, *job], env=environment(tool.server), cwd=directory) as leader:
        pid = int(leader.output.wait_line(str.isdigit, PATIENCE))
        t.eq(ctypes.CDLL(None).ptrace(PTRACE_SEIZE, pid, None, None), 0, "it is traced")
        leader.wait_until(lambda: len(re.findall(f"process {pid} .*stays held", leader.output.text())) > 1, "reports")
        tool.fails(10, "held by another", "elect", "-w", "0", "/stuck", "--", "true")
        os.waitpid(pid, 0)
        tool.must("elect", "/stuck", "--", "true")


def test_pods_of_a_cronjob(t, tool):
    def fire_on(host, path):
        done = subprocess.run([*unshare, "sh", "-c", 'hostname "$0" && exec "$@"', host, TOOL, *ONCE, "-q", path, "--",
                               "echo", "ran"], env=environment(tool.server), capture_output=True, check=False)
        return done.returncode, done.stdout, done.stderr
    unshare, minute = ["unshare", "--uts"], int(time.time()) // 60
    if subprocess.run([*unshare, "true"], check=False).returncode != 0:
        t.skip("needs the right to create a UTS namespace")
    t.eq([fire_on(f"report-{minute - 5}-{pod}", "/pods") for pod in ("x7k2p", "b9q4z")], [RAN, SKIPPED], "one firing")
    t.ok(is_reported(fire_on(f"report-{minute}-m5w8c", "/pods"), "half"), "the next firing")
    t.eq([fire_on(f"web-{n}-x7k2p", "/web") for n in (55667788, 66778899)], [RAN, SKIPPED], "a Deployment's pods")
