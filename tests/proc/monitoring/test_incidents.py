"""Real faults after a healthy past: the shell names the member and the cause, and forgets them after the cure."""

import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time

import pytest

import built
import cgroups
import datadir
import disks
import ensemble
import pandotest
import proxy
import wires
from command import TOOL, Tool, expect, pando
from faulty_memory import flip
from programs import Program
from shifted_clocks import ShiftedClocks
from slow_links import SMALL_LOG, SlowEnsemble, outgrow_log

pytestmark = pytest.mark.no_asan

LINK_DOWN = 2
# These depend on the machine's speed, except the gap in the history that a snapshot leaves.
INCIDENTAL = "log-sync|stalls|round-trips|history: .* gap"


def findings(e):
    status, text = pando(e, "-o", "json", "doctor")
    assert text.startswith("{"), (status, text)
    return [f"{f['check']}: {' '.join(f['servers'])}: {f['message']}" for f in json.loads(text)["findings"]
            if f["verdict"] != "ok" and f["check"] not in ("backups", "security")]


def await_finding(t, e, pattern, is_there=True, meanwhile=lambda: None):
    def holds():
        meanwhile()
        seen[:] = findings(e)
        return is_there == any(re.search(pattern, text) for text in seen)

    began, seen = time.monotonic(), []
    try:
        t.checked(lambda: pandotest.wait_until(holds, f"{pattern} to {'come' if is_there else 'go'}", 240, pause=0.5))
    finally:
        print(f"# after {time.monotonic() - began:.0f} s:", *seen, sep="\n#   ", flush=True)


def await_content(t, e):
    await_finding(t, e, f"^(?!{INCIDENTAL})", False)


def follower_of(e):
    return e.others(e.wait_whole())[0]


def pour(server, count, size):
    with server.client(timeout=40000) as client:
        datadir.pour(client, count, size, ("/",), window=16)


def plan_edit(t, e, target, new_host):
    """To remove that member, or to move it to the new host."""
    facts = "goal install\nyes\nreconfig\nright granted\nhas-list\nversion 1\n"
    facts += "".join(f"listed server.{m.number}={m.line()}\n" for m in e)
    for m in e:
        line = f"server.{m.number}={m.line()}\n"
        facts += f"host h{m.number}\napplied {line}{pando(m, 'setup-look')[1]}" + f"wanted {line}" * (m is not target)
    if new_host:
        facts += f"host new\nstate stopped\nwanted server.{target.number}={new_host}:2888:3888\n"
    return b"".join(Tool(t, target).run("setup-plan", data=facts.encode())[1:]).decode()


def plan_restart(t, e, target):
    facts = "".join(f"host h{m.number}\napplied server.{m.number}={m.line()}\n{pando(m, 'setup-look')[1]}" for m in e)
    return Tool(t, target).must("setup-plan", data=f"goal restart\n{facts}host h{target.number}\ntarget\n".encode())


class Balancer(proxy.Proxy):
    """Each connection goes to the next member."""

    def __init__(self, e):
        self.addresses = itertools.cycle([member.address for member in e])
        super().__init__(None)

    def _serve(self, client):
        self.address = next(self.addresses)
        super()._serve(client)


@pytest.fixture(scope="module")
def network():
    """The cases that come before it need the loopback address."""
    ensemble.enter()


@pytest.fixture
def faults(t):
    with tempfile.TemporaryDirectory() as directory:
        yield disks.Faults(t, directory)


@pytest.fixture
def e(t, network, faults):
    settings = {"electionTimeoutMs": 3000, "maxSessionTimeout": 40000, "maxPendingLogBytes": "32M"}
    with ensemble.Ensemble(t.server_class, settings=settings, before=faults.prefix()) as e:
        pour(e.wait_whole(), 2000, 10)
        yield e


@pytest.mark.slow
def test_distance_is_no_fault(t):
    with SlowEnsemble(t.server_class, built.DETOUR, 0.1) as e:
        pour(e.mend(), 500, 20000)
        restart_in_turn(t, e)
        await_content(t, e)


@pytest.mark.slow
def test_a_member_never_catches_up(t):
    with SlowEnsemble(t.server_class, built.DETOUR, 0, SMALL_LOG) as e:
        outgrow_log(e, e[3], 4)
        e.slow[3] = 0, 10000
        e[3].start()
        await_finding(t, e, "server 3 is (catching up|receiving)")
        e.slow.clear()
        await_content(t, e)


@pytest.mark.slow
def test_a_clock_is_wrong(t):
    with ShiftedClocks(t) as e:
        victim = follower_of(e)
        e.shift(victim, 600)
        await_finding(t, e, f"server {victim.number} is .* ahead of")
        e.shift(victim, 0)
        await_content(t, e)


@pytest.mark.slow
@pytest.mark.usefixtures("network")
def test_a_disk_is_full(t):
    with disks.small_disk(400) as folder, \
            ensemble.Ensemble(t.server_class, settings={"diskReserveBytes": "32M"}, folders={2: folder}) as e:
        ballast = disks.take_room(folder, 16 << 20)
        await_finding(t, e, f"{e[2].hosts}: the disk is full")
        os.remove(ballast)
        await_finding(t, e, "the disk ", False)


@pytest.mark.slow
@pytest.mark.usefixtures("network")
def test_data_is_corrupt(t):
    """test_doctor.py shows that the finding also ends without a restart."""
    with ensemble.Ensemble(t.server_class, settings={"stateIntervalMs": "1h"}) as e:
        victim = follower_of(e)
        for stop, files in (victim.kill9, "log/log-*"), (victim.terminate, "state.db"):
            value = os.urandom(16).hex()
            for text in value, "later", "last":
                Tool(t, victim).must("create", "-s", "/corrupt", text)
            stop()
            with datadir.database(pathlib.Path(victim.data, "state.db")):
                pass  # closing it makes a checkpoint
            for file in pathlib.Path(victim.data).glob(files):
                file.write_bytes(file.read_bytes().replace(value.encode(), value[::-1].encode()))
            victim.start()
            await_finding(t, e, f"members: {victim.hosts}: its data was corrupt")
            e.wait_whole()
            victim.terminate()
            victim.start()
            await_content(t, e)

        victim.terminate()
        subprocess.run([victim.path, "--set-aside", victim.data], check=True, capture_output=True)
        victim.start()
        e.wait_whole()
        t.eq([text for text in findings(e) if "corrupt" in text], [], "an old quarantine, beside no data")

        victim.terminate()
        shutil.rmtree(pathlib.Path(victim.data, "log"))
        with datadir.database(state := pathlib.Path(victim.data, "state.db")):
            pass
        state.write_bytes(state.read_bytes()[:100].ljust(state.stat().st_size, b"x"))
        victim.start()
        e.wait_whole()
        t.eq(victim.metric("zk_pando_corrupt_files"), 1, "a corrupt state file, beside no log")


def test_a_link_is_down(t, e):
    if ensemble.uncuttable:
        return t.skip(ensemble.uncuttable)
    leader = e.wait_whole()
    a, b = e.others(leader)
    with Balancer(e) as balancer:
        for _ in range(4):
            expect(t, pando("-s", balancer.hosts, "status", "--strict"), 0)
    link = f"link between servers {a.number} and {b.number} is down"
    e.cut(a.number, b.number)
    await_finding(t, e, link)
    expect(t, pando(e, "status"), 0, link)
    expect(t, pando(e, "status", "--strict"), 11, link)
    expect(t, pando("-s", a.hosts, "status", "--strict"), 11, link)
    t.ok(re.search(link + ".*--unsafe", plan_restart(t, e, leader), re.S), "the leader must stay")
    t.ok("--safe" in plan_restart(t, e, a), "a follower may restart")
    for new_host in None, wires.host(9):
        t.ok(re.search("Nothing was done: the " + link, plan_edit(t, e, leader, new_host)), "the leader must not leave")
        t.ok("reconfig" in plan_edit(t, e, a, new_host), "a follower may leave")
    a.kill9()
    a.start()
    e.wait_whole()
    t.ok("--safe" not in plan_restart(t, e, leader), "also right after that")
    expect(t, pando(e, "status", "--strict"), 11, f"servers {a.number} and {b.number}")
    e.heal()
    return pandotest.wait_until(lambda: "--safe" in plan_restart(t, e, leader), "the link to come back")


@pytest.mark.slow
def test_packets_pass_one_way(t, e):
    if ensemble.uncuttable:
        return t.skip(ensemble.uncuttable)
    leader = e.wait_whole()
    victim = e.others(leader)[0]
    e.cut(leader.number, victim.number)
    await_finding(t, e, "link between servers %d and %d is down" % tuple(sorted((leader.number, victim.number))))
    e.heal()
    return await_content(t, e)


def hold_up_state_files(t, e, faults, fault):
    faults.set(fault)
    with Program(TOOL, "-s", e.hosts, "bench", "set", "--size", "500000", "--nodes", "100", "--connections", "1",
                 "--count", "20000"):
        await_finding(t, e, "the state file is slow or hangs")
    faults.set("")
    await_finding(t, e, "hangs|^members", False)


@pytest.mark.slow
def test_packets_are_lost(t, e):
    if ensemble.uncuttable or not shutil.which("nft"):
        return t.skip(ensemble.uncuttable or "there is no nft")
    number = e.wait_whole().number
    with wires.losing(e.wires.prefix(number), 10):
        await_finding(t, e, f"the links of server {number} lost")
    return await_finding(t, e, "packets", False)


@pytest.mark.slow
def test_a_member_stalls(t, e):
    leader = e.wait_whole()
    with cgroups.throttled(leader.process.pid):
        await_finding(t, e, f"server {leader.number} stalls")
    await_finding(t, e, f"server {leader.number} stalls", False)


@pytest.mark.slow
def test_syncs_become_slow(t, e, faults):
    leader = e.wait_whole()
    log = e.others(leader)[0].folder
    slow = r"\d{3}\.\d+ ms on average"
    with leader.client(timeout=40000) as client:
        def write():
            client.must("set", "/", b"")

        for _ in range(12000):
            write()
        faults.set(f"sync {log} +1000")
        await_finding(t, e, slow + ".* in the last minute", meanwhile=write)
        faults.set(f"sync {log} hang")
        await_finding(t, e, "the disk hangs", meanwhile=write)
        faults.set("")
        await_finding(t, e, slow + "|hangs", False, write)


@pytest.mark.slow
def test_members_are_down(t, e):
    victim = follower_of(e)
    for fault in victim.kill9, victim.pause:
        fault()
        await_finding(t, e, f"server {victim.number} is unreachable")
        e.mend()
        await_content(t, e)
    for other in e.others(victim):
        other.kill9()
    await_finding(t, e, f"{victim.hosts}: not serving: .*(quorum|leader)")
    e.mend()
    await_content(t, e)


@pytest.mark.slow
def test_a_member_falls_behind(t, e, faults):
    victim = follower_of(e)
    faults.set(f"sync {victim.folder} hang")
    pour(e.wait_leader(), 20, 500000)
    await_finding(t, e, f"{victim.hosts}: not serving: .*fallen behind")
    await_finding(t, e, f"{victim.hosts}: the disk hangs")
    faults.set("")
    await_content(t, e)


@pytest.mark.slow
def test_state_files_hang(t, e, faults):
    hold_up_state_files(t, e, faults, "write state.db hang")


@pytest.mark.slow
def test_state_files_are_slow(t, e, faults):
    hold_up_state_files(t, e, faults, "sync state.db +1000")


@pytest.mark.slow
def test_a_volume_is_empty(t, e):
    for member in e:
        member.terminate()
    e[1].wipe()
    e[1].start()
    await_finding(t, e, f"{e[1].hosts}: not serving: the data directory is empty")
    e.mend()
    await_content(t, e)


def restart_in_turn(t, e):
    """Each is away for so long that the others take their links to it for down."""
    for member in e:
        def named_links(member=member):
            others = ",".join(other.hosts for other in e.others(member))
            return re.findall(".*link.*", pando(e, "status")[1] + pando("-s", others, "status")[1])

        def states(member=member):
            return {other.metric(f"zk_pando_link_{member.number}_state") for other in e.others(member)}

        member.terminate()
        pandotest.wait_until(lambda: named_links() or states() == {LINK_DOWN}, "the others to miss it")
        member.start()
        seen = pandotest.wait_until(lambda: named_links() or LINK_DOWN not in states(), "its return")
        e.wait_whole()
        t.eq((seen, [text for text in findings(e) if text.startswith("links")]), (True, []), "what the shell says")


@pytest.mark.slow
def test_a_member_diverges(t, e):
    victim, value = follower_of(e), os.urandom(16).hex()
    Tool(t, victim).must("create", "/flipped", value)
    t.ok(flip(victim.process.pid, value.encode()) > 0, "the value is in its memory")
    Tool(t, e.wait_leader()).must("set", "/flipped", "other")
    await_finding(t, e, f"{victim.hosts}: not serving: .*digest")
    victim.kill9()
    victim.wipe()
    victim.start()
    await_content(t, e)


@pytest.mark.slow
def test_load_and_restarts_are_no_fault(t, e):
    pour(e.wait_whole(), 2000, 50000)
    restart_in_turn(t, e)
