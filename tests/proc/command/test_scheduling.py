#!/usr/bin/env python3
"""`pando lock --once-within` and the health checks of `--check`."""

import json
import pathlib
import re
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib/python"))

import pandotest  # noqa: E402
from command import TOOL, Tool, environment  # noqa: E402
from jobs import SETTINGS, Command, alive, children, lose, until  # noqa: E402
from programs import Service  # noqa: E402

HOUR_MS = 3600000
ONCE = ["lock", "--once-within", "1h"]
HANGS = ["--", "sh", "-c", "echo on; exec sleep 10000"]
RAN, SKIPPED = (0, b"ran\n", b""), (10, b"", b"")


def fire(tool, path, window="1h"):
    return tool.run("lock", "-q", "-w", "0", "--once-within", window, path, "--", "echo", "ran")


def record(tool, path):
    return json.loads(tool.must("get", path + ".last-run"))


def once_for_each_firing(t, tool):
    t.eq([fire(tool, "/a/job") for _ in range(3)], [RAN, SKIPPED, SKIPPED], "three hosts")
    tool.fails(10, "has already run", *ONCE, "/a/job", "--", "true")
    for hours, wanted in (-0.5, SKIPPED), (1, SKIPPED), (-2, RAN), (-31 * 24, RAN), (24, RAN):
        last = record(tool, "/a/job")
        last["fired_ms"] += int(hours * HOUR_MS)
        tool.must("set", "/a/job.last-run", json.dumps(last, separators=",:"))
        t.eq(fire(tool, "/a/job"), wanted, f"after the last firing is moved by {hours} hours")
    t.eq(set(children(tool.server, "/a")) - {"job"}, {"job.last-run"}, "what stays")


def by_hand(t, tool):
    t.eq([fire(tool, "/hand", window) for window in ("0", "1h", "0", "1h")], [RAN, RAN, RAN, SKIPPED], "runs")
    before = record(tool, "/hand")
    tool.run("lock", "--once-within", "0", "/hand", "--", "false")
    after = record(tool, "/hand")
    t.ok(after["status"] == 1 and after["succeeded_ms"] == before["succeeded_ms"] > 0, f"the last success: {after}")


def any_exit_counts(t, tool):
    for script, status in ("exit 3", 3), ("kill -9 $$", 137), ("kill $PPID; exec sleep 10000", 143):
        path = f"/exit{status}"
        t.eq(tool.run(*ONCE, path, "--", "sh", "-c", script)[0], status, script)
        t.eq(record(tool, path)["status"], status, "the record")
        t.eq(tool.run(*ONCE, "-q", path, "--", "true"), SKIPPED, "a host that waits")


def only_a_waiter_repeats(t, tool):
    """The first holder is paused beyond the loss of its lock, and must not record its end afterwards."""
    first = Command(tool.server, *ONCE, "/dead", *HANGS)
    t.eq(first.line(), "on", "it runs")
    t.eq(fire(tool, "/dead", "0"), SKIPPED, "no overlap")
    first.process.send_signal(signal.SIGSTOP)
    lose(tool.server, "/dead")
    t.eq((fire(tool, "/dead"), record(tool, "/dead")["status"]), (SKIPPED, None), "a host that does not wait")
    t.eq(tool.run(*ONCE, "-w", "1h", "/dead", "--", "echo", "ran"), RAN, "one that does")
    first.end(signal.SIGCONT)
    t.eq(record(tool, "/dead")["status"], 0, "the record is the second holder's")


def bad_input(t, tool):
    tool.must("create", "/other.last-run")
    for data in "", "mine", '{"fired_ms":1,"succeeded_ms":1,"status":x}', '{"fired_ms":' + "9" * 99:
        tool.must("set", "/other.last-run", data)
        tool.fails(1, "not a record", *ONCE, "/other", "--", "true")
        t.eq(tool.must("get", "/other.last-run"), data, "it is left alone")
    for says, options in (("cannot be combined", "--once-within 1m -r"), ("a duration", "--once-within daily"),
                          ("need --check", "--check-start 1s"), ("at least", "--check true --check-interval 0")):
        tool.fails(2, says, "lock", *options.split(), "/bad", "--", "true")


def checked(script, start="0", interval="100ms", command=("elect",)):
    return [*command, "--check", script, "--check-interval", interval, "--check-start", start]


def a_check_that_hangs(t, tool):
    status, _, err = tool.run(*checked("sleep 10000 & echo pid $! >&2; wait"), "/hangs", *HANGS)
    t.ok(status == 1 and b"timed out after 0.1 s (3 of 3); stopping" in err, f"{status}: {err}")
    until("the checks' children are gone", lambda: not any(map(alive, re.findall(r"pid (\d+)", err.decode()))))


def only_failures_in_a_row(t, tool):
    """A pass also ends the time for starting, or this would take an hour."""
    script = 'echo >>count; case $(wc -l <count) in 1|3) test -n "$PANDO_FENCE";; *) exit 7;; esac'
    _, _, err = tool.run(*checked(script, "1h", "2s"), "/row", *HANGS)
    t.eq(re.findall(rb"\((\d) of 3", err), [b"1", b"1", b"2", b"3"], f"the counts in {err}")


def time_to_start(t, tool):
    job = "touch tries; until [ $(wc -l <tries) -gt 5 ]; do sleep 0.05; done"
    t.eq(tool.run(*checked("echo >>tries; false", "1h"), "/slow", "--", "sh", "-c", job), (0, b"", b""), "not stopped")


def gives_way(t, tool):
    leader = Command(tool.server, *checked("false"), "--again", "/way", "--", "sleep", "10000")
    until("it leads", lambda: children(tool.server, "/way"))
    t.eq(tool.must("elect", "/way", "--", "echo", "next"), "next\n", "the standby")
    leader.end(signal.SIGTERM)


def checks_of_other_commands(t, tool):
    for command, *operands in ((["lock"], "/sick-lock"), (["semaphore"], "/sick-lease", "1"), (ONCE, "/sick-once")):
        status, _, err = tool.run(*checked("false", command=command), *operands, *HANGS)
        t.ok(status == 1 and b"(3 of 3); stopping" in err, f"{command}: {status}: {err}")
    t.eq(tool.must("lock", "-w", "0", "/sick-lock", "--", "echo", "next"), "next\n", "the lock is free")
    t.eq(fire(tool, "/sick-once"), SKIPPED, "a run that was stopped counts")


def backs_off(t, tool):
    with Service([TOOL, *checked("false"), "--again", "/spin", *HANGS], env=environment(tool.server)) as leader:
        leader.wait_until(lambda: "again in 2 s" in leader.output.text(), "a second term to end")
        t.eq(re.findall(r"again in (\d)", leader.output.text())[:2], ["1", "2"], "the pauses")


def main():
    runner = pandotest.Runner(*pandotest.arguments(__doc__))
    with runner.server(SETTINGS) as server:
        for test in (once_for_each_firing, by_hand, any_exit_counts, only_a_waiter_repeats, bad_input,
                     a_check_that_hangs, only_failures_in_a_row, time_to_start, gives_way, backs_off,
                     checks_of_other_commands):
            runner.run(test.__name__.replace("_", " "), test, Tool(runner, server))
    runner.finish()


if __name__ == "__main__":
    main()
