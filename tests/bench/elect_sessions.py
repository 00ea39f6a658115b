#!/usr/bin/env python3
"""Measures which session timeouts of `pando elect` survive a frozen member, and how long a takeover takes.

Three members run with TLS, each in a network namespace. Each round starts six leaders per timeout, at different
moments, and then strikes one member: in turn the ensemble's leader and a follower."""

import collections
import contextlib
import signal
import time

import command
import command_line
import ensemble
from deployment import Deployment
from programs import Service

JOB = 'date "+leads %s.%N"; exec sleep 1000'


def elect(stack, d, hosts, session, path):
    env = command.environment(PANDO_SERVERS=",".join(host.hosts for host in hosts),
                              PANDO_CA=str(d.directory / "ca.crt"), PANDO_AUTH_FILE=d.home + "/app.password")
    words = [command.TOOL, "--session", f"{session}s", "elect", "-v", path, "--", "sh", "-c", JOB]
    return stack.enter_context(Service(words, env=env))


def leads_at(contender):
    return float(contender.output.wait_line(lambda line: line.startswith("leads "), 90).split()[1])


def start_leaders(stack, d, hosts, sessions):
    leaders = []
    for session in sessions * 6:
        path = f"/app/{time.monotonic_ns()}"
        leaders.append((session, path, elect(stack, d, hosts, session, path)))
        leads_at(leaders[-1][2])
        time.sleep(0.3 / len(sessions))
    return leaders


def frozen_member(stack, d, member, sessions):
    leaders = start_leaders(stack, d, d, sessions)
    member.pause()
    time.sleep(max(sessions) * 1.5)
    member.resume()
    for session, _, leader in leaders:
        said = leader.output.text()
        yield session, "stopped" if "stopping" in said else "moved" if "reconnected" in said else "undisturbed"


def silent_host(stack, d, member, sessions, with_member=False):
    leaders = start_leaders(stack, d, [member], sessions)
    standbys = [(session, elect(stack, d, d if with_member else d.others(member), session, path))
                for session, path, _ in leaders]
    for _, standby in standbys:
        standby.output.wait_line(lambda line: "waiting" in line, 90)
    began = time.time()
    for _, _, leader in leaders:
        leader.process.send_signal(signal.SIGSTOP)
    if with_member:
        member.pause()
        stack.callback(member.resume)
    return [(session, round(leads_at(standby) - began, 1)) for session, standby in standbys]


def silent_host_and_member(*args):
    return silent_host(*args, with_member=True)


def add_options(parser):
    parser.add_argument("--sessions", type=int, nargs="+", default=[4, 5, 6], help="timeouts in seconds")
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--only", metavar="TEXT", help="only the faults whose name has this text")


def main():
    options, server_class = command_line.parse(__doc__, add_options)
    ensemble.enter()
    with Deployment(server_class, 3) as d:
        d.run("pando setup prod " + " ".join(host.host for host in d))
        d.bootstrap(d)
        d.run("umask 077; pando team add app >app.password")
        for fault in frozen_member, silent_host, silent_host_and_member:
            results = collections.defaultdict(collections.Counter)
            for number in range(options.rounds if (options.only or "") in fault.__name__ else 0):
                d.until("pando status --strict")
                leader = d.wait_leader()
                role, member = ("follower", d.others(leader)[0]) if number % 2 else ("leader", leader)
                with contextlib.ExitStack() as stack:
                    for session, result in fault(stack, d, member, options.sessions):
                        results[session, role][result] += 1
            for (session, role), counts in sorted(results.items()):
                print(f"{fault.__name__}, {session} s, {role}: {dict(sorted(counts.items()))}", flush=True)


if __name__ == "__main__":
    main()
