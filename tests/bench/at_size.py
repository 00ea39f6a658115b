#!/usr/bin/env python3
"""Three members with a tree of 3 GB and 100,000 sessions go through a backup, the leader's death, and the resync of an
empty member in its place. One client writes all the while. It needs about 15 GB of memory and 40 GB of disk.

Sessions that two members cannot hold within the open file limit (ulimit -Hn) stay without a connection. They get a
timeout of an hour, and are resumed at the end to see that they have lasted."""

import contextlib
import json
import os
import resource
import socket
import struct
import subprocess
import sys
import time

import figures
import pandotest
import zkwire
from ensemble import Ensemble
from load import Group, period

VALUE_BYTES = 3000
HOUR_MS = 3600000
HANDSHAKES = 500  # at once
HOLDERS = 2  # processes: each then has as many connections as a member may get
PATIENCE_S = 600
HEAD = ["Phase", "Duration", "Median write", "p99", "Longest"]


def handshakes(addresses, requests):
    """Yields the session that each request gets, and leaves it without a connection."""
    for first in range(0, len(requests), HANDSHAKES):
        with contextlib.ExitStack() as stack:
            clients = []
            for number, request in enumerate(requests[first:first + HANDSHAKES]):
                client = stack.enter_context(zkwire.Client(addresses[number % len(addresses)], shake=False))
                client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # frees the port
                client.send_frame(request)
                clients.append(client)
            for client in clients:
                session = client.recv_session()
                if session is None:
                    raise RuntimeError("a member has closed a connection without answering its handshake")
                yield session


class Trial:
    def __init__(self, run, members):
        self.run, self.options, self.members = run, run.options, members
        self.group = Group("pando", members, members, None, run.built("tools/pando"))
        files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        self.connected = HOLDERS * min(self.options.sessions // HOLDERS, files * 9 // 10)
        self.victim = None
        self.body, self.notes = [], []

    def record(self, name, measure):
        found = self.run.host.once(measure)
        self.run.add(name, "pando", found)
        return found

    def rest(self):
        time.sleep(self.options.seconds)

    def backup(self):
        source = self.members.others(self.members.wait_leader())[-1]
        subprocess.run([self.group.pando, "-s", source.hosts, "backup", os.path.join(source.folder, "backup")],
                       stdout=sys.stderr, check=True, timeout=PATIENCE_S)

    def failover(self):
        self.victim = self.members.wait_leader()
        self.victim.kill9()
        self.members.wait_leader()
        pandotest.wait_until(lambda: sum(member.metric("zk_num_alive_connections") or 0
                                         for member in self.members.running()) > self.connected,
                             "the sessions to reconnect", pause=0.2)

    def resync(self):
        # Deleting gigabytes would stall the disk that the others write to.
        os.rename(self.victim.data, self.victim.data + ".old")
        self.victim.start()
        pandotest.wait_until(self.victim.mode, "the empty member to serve", PATIENCE_S, pause=0.5)
        self.members.wait_whole()

    def phase(self, name, action, probe):
        def measure():
            action()
            return period(probe)
        found = self.record(name, measure)
        self.body.append([name, figures.amount(found["seconds"], "s"),
                          *(figures.amount(found["latency_us"][key] / 1000, "ms") for key in ("p50", "p99", "max"))])
        if found["errors"] or found["sessions_lost"]:
            raise RuntimeError(f"the writer has had errors or lost its session: {found}")

    def phases(self):
        with self.group.running("probe", among=self.members.others(self.members.wait_whole())) as probe:
            for name, action in (("At rest", self.rest), ("A backup from a follower", self.backup),
                                 ("The leader is killed, until its clients have reconnected", self.failover),
                                 ("At rest, with two members", self.rest), ("An empty member resyncs", self.resync),
                                 ("At rest again", self.rest)):
                with self.run.surviving(name):
                    period(probe)
                    self.phase(name, action, probe)

    def count_losses(self, holders, detached):
        ends = [json.loads(holder.communicate()[0]) for holder in holders]
        requests = [zkwire.connect_request(HOUR_MS, session.id, session.password) for session in detached]
        serving = [member.address for member in self.members.running() if member.mode()]
        expired = sum(session.timeout == 0 for session in handshakes(serving, requests))
        return {"lost": expired + sum(end["sessions_lost"] for end in ends),
                "disconnections": sum(end["disconnections"] for end in ends)}

    def go(self):
        nodes, sessions = self.options.nodes, self.options.sessions
        filled = self.record("fill", lambda: self.group.bench("fill", "--count", nodes, "--size", VALUE_BYTES, "--keep",
                                                              "--session-timeout", 1000 * PATIENCE_S))
        self.notes.append(f"The tree has {nodes:,} nodes of {VALUE_BYTES:,} bytes, "
                          f"which took {filled['seconds']:.0f} s to write.")
        detached = list(handshakes(self.members.addresses,
                                   [zkwire.connect_request(HOUR_MS)] * (sessions - self.connected)))
        if detached:
            self.notes += [f"The open file limit let **only {self.connected:,} of the sessions stay connected**.",
                           "The others had a timeout of an hour, and were resumed at the end."]
        figures.settle(self.members, 60)
        with contextlib.ExitStack() as stack:
            holders = [stack.enter_context(self.group.running("idle", "--resume", "--in-flight", HANDSHAKES,
                                                              "--connections", self.connected // HOLDERS))
                       for _ in range(HOLDERS)]
            if not all(holder.stdout.readline() for holder in holders):
                raise RuntimeError("pando bench could not open the sessions")
            self.phases()
            peak_mb = max(figures.resident_mb(member, "VmHWM") for member in self.members.running())
            self.notes.append(f"A member's resident memory peaked at {figures.amount(peak_mb, 'MB')}.")
            found = self.record("sessions", lambda: self.count_losses(holders, detached))
        self.notes.insert(0, f"Sessions lost: {found['lost']:,} of {sessions:,}, "
                             f"after {found['disconnections']:,} disconnections.")


def main():
    parser = figures.parser(__doc__, rounds=None, seconds=10)
    parser.add_argument("--nodes", type=int, default=1000000, help=f"of {VALUE_BYTES} bytes (default: %(default)s)")
    parser.add_argument("--sessions", type=int, default=100000, help="default: %(default)s")
    run = figures.Run(parser.parse_args())
    settings = {**figures.USUAL, "maxSessionTimeout": HOUR_MS, "backupFromLoopback": "true"}
    with Ensemble(pandotest.Pandod, 3, settings) as members:
        trial = Trial(run, members)
        with run.surviving("the run as a whole"):
            trial.go()
        if run.failed:
            print(*(member.stderr()[-4000:] for member in members), sep="\n\n", file=sys.stderr)
        run.finish(figures.markdown(HEAD, trial.body) + trial.notes)


if __name__ == "__main__":
    main()
