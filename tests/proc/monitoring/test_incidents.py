#!/usr/bin/env python3
"""Real faults after a healthy past: the shell names the member and the cause, and forgets them after the cure."""

import json
import pathlib
import re
import shutil
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / "lib/python")]

import cgroups  # noqa: E402
import disks  # noqa: E402
import ensemble  # noqa: E402
import pandotest  # noqa: E402
import wires  # noqa: E402
from command import Tool, expect, pando  # noqa: E402


def await_finding(t, e, pattern, is_there=True, meanwhile=lambda: None):
    def holds():
        meanwhile()
        status, text = pando(e, "-o", "json", "doctor")
        assert text.startswith("{"), (status, text)
        findings = json.loads(text)["findings"]
        return is_there == any(re.search(pattern, f["message"]) for f in findings if f["verdict"] != "ok")

    t.checked(lambda: pandotest.wait_until(holds, f"{pattern} to {'come' if is_there else 'go'}", 240, pause=0.5))


def plan_restart(t, e, target):
    facts = "".join(f"host h{m.number}\napplied server.{m.number}={m.line()}\n{pando(m, 'setup-look')[1]}" for m in e)
    return Tool(t, target).must("setup-plan", data=f"goal restart\n{facts}host h{target.number}\ntarget\n".encode())


def a_link_is_down(t, e, _):
    if ensemble.uncuttable:
        return t.skip(ensemble.uncuttable)
    leader = e.wait_whole()
    a, b = e.others(leader)
    link = f"link between servers {a.number} and {b.number} is down"
    e.cut(a.number, b.number)
    await_finding(t, e, link)
    expect(t, pando(e, "status"), 0, link)
    expect(t, pando(e, "status", "--strict"), 11, link)
    t.ok(re.search(link + ".*--unsafe", plan_restart(t, e, leader), re.S), "the leader must stay")
    t.ok("--safe" in plan_restart(t, e, a), "a follower may restart")
    a.kill9()
    a.start()
    e.wait_whole()
    t.ok("--safe" not in plan_restart(t, e, leader), "also right after that")
    e.heal()
    return pandotest.wait_until(lambda: "--safe" in plan_restart(t, e, leader), "the link to come back")


def packets_are_lost(t, e, _):
    if ensemble.uncuttable or not shutil.which("nft"):
        return t.skip(ensemble.uncuttable or "there is no nft")
    number = e.wait_whole().number
    with wires.losing(e.wires.prefix(number), 10):
        await_finding(t, e, f"the links of server {number} lost")
    return await_finding(t, e, "packets", False)


def a_member_stalls(t, e, _):
    leader = e.wait_whole()
    with cgroups.throttled(leader.process.pid):
        await_finding(t, e, f"server {leader.number} stalls")
    await_finding(t, e, f"server {leader.number} stalls", False)


def syncs_become_slow(t, e, faults):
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


def run(t, case):
    with tempfile.TemporaryDirectory() as directory:
        faults = disks.Faults(t, directory)
        settings = {"electionTimeoutMs": 3000, "maxSessionTimeout": 40000}
        with ensemble.Ensemble(t.server_class, settings=settings, before=faults.prefix()) as e:
            case(t, e, faults)


if __name__ == "__main__":
    ensemble.enter()
    runner = pandotest.Runner(*pandotest.arguments(__doc__, disks.add_option))
    for test in a_link_is_down, packets_are_lost, a_member_stalls, syncs_become_slow:
        runner.run(test.__name__.replace("_", " "), run, test)
    runner.finish()
