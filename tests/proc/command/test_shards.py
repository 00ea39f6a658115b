"""pando shards: its jobs, when they are stopped and started again, and how the other commands show its shards."""

import contextlib
import json
import os
import signal
import subprocess

import pytest

import pandotest
import proxy
import web
from command import PATIENCE, TOOL, Tool, environment, expect, pando
from jobs import alive, children, default_signals, descendants, parent, until
from variants import Variant

VARIANTS = [
    Variant("plain"),
    Variant("zookeeper", pytest.mark.long, pytest.mark.interop, zookeeper=True),
]
# flock(1) fails if the job of that shard still runs elsewhere.
JOB = 'flock -n -E 99 "$0/$PANDO_SHARD" sh -c "$1"; status=$?; [ $status != 99 ] || echo overlap; exit $status'
REPORT = "echo on $PANDO_SHARD $$ $PANDO_FENCE $PANDO_NODE; "
SERVICE = REPORT + "exec sleep 10000"


@pytest.fixture(scope="module")
def server(t):
    http = web.Port()
    with t.server({"tickTime": 200, "maxSessionTimeout": 600000, "httpAddress": http.address}) as server:
        server.http = http
        yield server


class Worker:
    def __init__(self, hosts, words):
        self.process = subprocess.Popen([TOOL, "-s", hosts, "shards", *words], stdin=subprocess.DEVNULL,
                                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=environment(),
                                        preexec_fn=default_signals, process_group=0)
        self.output = pandotest.Output(self.process.stdout)

    def starts(self):
        return [line.split()[1:] for line in self.output.lines if line.startswith("on ")]

    def jobs(self):
        """The process of each shard that runs."""
        return {int(shard): int(pid) for shard, pid, *_ in self.starts() if alive(pid)}

    def runs(self, count):
        return until(f"{count} jobs", lambda: len(jobs := self.jobs()) == count and jobs)

    def says(self, text):
        return self.output.wait_line(lambda line: text in line, PATIENCE)

    def end(self, sig=None):
        if sig is not None:
            self.process.send_signal(sig)
        status = self.process.wait(PATIENCE)
        self.output.thread.join(PATIENCE)
        return status


@pytest.fixture
def start(t, server, tmp_path):
    workers = []

    def start_one(path, count, script=SERVICE, *options, hosts=server.hosts):
        workers.append(Worker(hosts, [*options, path, str(count), "--", "sh", "-c", JOB, tmp_path, script]))
        return workers[-1]

    yield start_one
    for worker in workers:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(worker.process.pid, signal.SIGKILL)
        worker.end()
        assert "overlap" not in worker.output.lines


def test_jobs_that_do_not_move_are_not_disturbed(t, server, start):
    ann = start("/move", 6)
    first = ann.runs(6)
    bob = start("/move", 6)
    moved = bob.runs(3)
    t.eq(ann.runs(3), {shard: pid for shard, pid in first.items() if shard not in moved}, "the jobs that stay")
    t.eq(ann.end(signal.SIGTERM), 0, "the status after SIGTERM")
    t.ok(moved.items() <= bob.runs(6).items(), "the jobs of the other go on")
    t.eq(bob.end(signal.SIGINT), -signal.SIGINT, "the status after SIGINT")
    t.eq([name for name in children(server, "/move") if name != "workers"] + children(server, "/move/workers"), [],
         "the nodes that are left")


def test_the_node_fences_its_tenure_and_revoke_restarts_one_job(t, server, start):
    tool, ann = Tool(t, server), start("/fence", 2, SERVICE, "--id", "ann")
    first = ann.runs(2)
    _, _, fence, node = min(ann.starts())
    rows = [json.loads(line) for line in pando(server, "-o", "json", "holders", "/fence")[1].splitlines()]
    t.eq([(row["shard"], row["held"], row["id"]) for row in rows], [(0, True, "ann"), (1, True, "ann")], "holders")
    t.eq((rows[0]["fence"], rows[0]["node"], "guess" in rows[0]), (int(fence), node, False), "the first of them")
    rows = [json.loads(line) for line in pando(server, "-o", "json", "locks", "/fence")[1].splitlines()]
    t.eq([(row["path"], row["holders"], "guess" in row) for row in rows], [("/fence", 2, False)], "locks")
    expect(t, pando(server, "locks", "--held-longer", "0", "/fence"), 0)
    tool.must("multi", data=f"check {node}\n".encode())
    tool.must("revoke", node)
    until("the next tenure", lambda: len(ann.starts()) == 3)
    t.ok(ann.starts()[2][0] == "0" and int(ann.starts()[2][2]) > int(fence), "its token is higher")
    t.eq(ann.jobs()[1], first[1], "the other job")
    tool.fails(3, "no such node", "multi", data=f"check {node}\n".encode())
    if not t.real:
        line = server.http.get("/v1/locks/fence").json
        t.eq([(one["shard"], one["shared"]) for one in line["holders"]], [(0, False), (1, False)], "over HTTP")
        expect(t, pando(server, "why", "/fence"), 0, "As shards", "held shard 0 for", "holds shard 0", "holds shard 1")


def test_refusals(t, server, start):
    tool = Tool(t, server)
    start("/taken", 2).runs(2)
    tool.fails(1, "in use with N = 2, not 3; to change the number, stop all", "shards", "/taken", "3", "--", "true")
    for words in ["semaphore", "/pool", "2"], ["lock", "/lock"]:
        expect(t, pando(server, *words, "--", TOOL, "shards", words[1], "2", "--", "true"), 1, "a lock or a semaphore")
    expect(t, pando(server, "lock", "-w", "0", "/taken", "--", "true"), 10)
    for count in "0", "4097", "two":
        tool.fails(2, "from 1 to 4096", "shards", "/any", count, "--", "true")
    tool.fails(127, "No such file", "shards", "/any", "2", "--", "/no/such/program")
    tool.fails(2, "add -- COMMAND", "shards", "/any", "2")
    tool.fails(2, "invalid path", "shards", "/", "2", "--", "true")


def test_a_worker_whose_jobs_keep_failing_leaves(t, start):
    broken = start("/broken", 2, "exit 3")
    until("the third failures", lambda: sum("again in 4 s" in line for line in broken.output.lines) == 2)
    t.eq([line for line in broken.output.lines if "keep exiting" in line], [], "it stays while it is alone")
    healthy = start("/broken", 2)
    t.ok(broken.says("the jobs keep exiting"), "it leaves")
    healthy.runs(2)


def test_a_job_that_signals_its_group_stops_only_itself(t, start):
    script = "trap 'trap - TERM; kill 0' TERM; " + REPORT + "sleep 10000 & wait"
    ann = start("/group", 4, script)
    first = ann.runs(4)
    start("/group", 4).runs(2)
    t.ok(ann.runs(2).items() <= first.items(), "the jobs that stay")
    t.eq(ann.end(signal.SIGHUP), 128 + signal.SIGHUP, "only SIGTERM gives the status 0")


def test_one_bad_shard_does_not_drive_its_worker_out(t, start):
    ann = start("/poison", 2, "[ $PANDO_SHARD = 0 ] && exit 3; " + SERVICE)
    first = ann.runs(1)
    t.ok(ann.says("shard 0 has exited with status 3; starting it again in 4 s"), "the third failure")
    t.eq(ann.end(signal.SIGTERM), 0, "its status")
    t.eq((len(ann.starts()), list(first)), (1, [1]), "the other job was started once")
    t.eq([line for line in ann.output.lines if "keep exiting" in line], [], "it has not left")


def test_a_health_check_restarts_its_own_job(t, start):
    ann = start("/sick", 2, SERVICE, "--check", "[ $PANDO_SHARD = 1 ]", "--check-interval", "300ms",
                "--check-start", "0")
    t.ok(ann.says("shards: shard 0: warning: the health check failed"), "the check names its shard")
    t.ok(ann.says("the job of shard 0 was unhealthy"), "the job is stopped")


def test_each_job_gets_a_signal(t, server):
    script = "trap 'echo got HUP' HUP; trap 'echo got TERM; exit' TERM; " + REPORT + "while :; do sleep 0.1; done"
    ann = Worker(server.hosts, ["--forward", "HUP", "/signals", "2", "--", "sh", "-c", script])
    try:
        ann.runs(2)
        ann.process.send_signal(signal.SIGHUP)
        until("both reloads", lambda: ann.output.lines.count("got HUP") == 2)
    finally:
        os.killpg(ann.process.pid, signal.SIGTERM)
    t.eq((ann.end(), ann.output.lines.count("got TERM"), len(ann.starts())), (0, 2, 2), "its status, stops and starts")


def test_a_shard_stays_until_the_job_of_a_killed_supervisor_is_gone(t, server, start):
    ann = start("/orphan", 1, "trap '' TERM; " + SERVICE, "--grace", "2s")
    job = supervisor = ann.runs(1)[0]
    while parent(supervisor) != ann.process.pid:
        supervisor = parent(supervisor)
    os.kill(supervisor, signal.SIGKILL)
    until("the release", lambda: ann.starts()[0][3].split("/")[-1] not in children(server, "/orphan"))
    t.ok(not alive(job), "the job is gone by then")
    until("the next job", lambda: len(ann.starts()) == 2)


@pytest.mark.parametrize("fault", ["killed", "suspended", "cut off"])
def test_the_jobs_are_gone_before_their_shards_pass_on(t, server, start, fault):
    """They ignore SIGTERM, and their grace period is longer than the session."""
    path = "/" + fault.replace(" ", "-")
    with proxy.Proxy(server.address) as relay:
        ann = start(path, 2, "trap '' TERM; " + SERVICE, "--session", "2s", "--grace", "1h", hosts=relay.hosts)
        ann.runs(2)
        processes = descendants(ann.process.pid)
        if fault == "cut off":
            relay.shut()
            relay.cut()
        else:
            ann.process.send_signal(signal.SIGKILL if fault == "killed" else signal.SIGSTOP)
        until("the expiry", lambda: not children(server, path + "/workers"))
        t.eq(ann.jobs(), {}, "the old jobs")
        start(path, 2).runs(2)
        until("the end of the supervisors", lambda: not any(map(alive, processes)))


def test_a_worker_comes_back_after_an_expiry(t, server, start):
    ann = start("/back", 2, SERVICE, "--session", "2s")
    first = ann.runs(2)
    ann.process.send_signal(signal.SIGSTOP)
    until("the expiry", lambda: not children(server, "/back/workers"))
    ann.process.send_signal(signal.SIGCONT)
    t.ok(not {*first.values()} & {*ann.runs(2).values()}, "the jobs are new")
    t.ok(any("shard 0 was" in line for line in ann.output.lines), "it says what became of the old ones")
