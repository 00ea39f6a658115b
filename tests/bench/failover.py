#!/usr/bin/env python3
"""Idle clients with watches and old zxids lose one member of three, on pando and on ZooKeeper.

Each has a recursive watch on a subtree and a watch on a missing node. Then others write elsewhere. Like Java's client,
each pings after a third of its timeout, leaves after two thirds, and takes no zxid from a ping. Unlike it, it does not
pause before it reconnects. It is current when its watches are set again and it has read its node."""

import concurrent.futures
import contextlib
import functools
import random
import resource
import select
import socket
import struct
import time

import figures
import pandotest
import zkwire
from ensemble import Ensemble
from load import Group

TIMEOUT_S, RETRY_S, PATIENCE_S = 6, 0.1, 60
SUBTREES, HANDSHAKES = 100, 200
EXISTS, GET, PING, SET_WATCHES2, ADD_WATCH = 3, 4, 11, 105, 106
LAST_XID = 3
FAULTS = {"stopped": "terminate", "killed": "kill9", "frozen": "pause"}


def request(xid, op, body=b""):
    return zkwire.frame(struct.pack(">ii", xid, op) + body)


class Client:
    def __init__(self, crowd, number):
        self.crowd, self.path = crowd, f"/app{number % SUBTREES}"
        self.addresses = random.Random(number).sample(crowd.addresses, len(crowd.addresses))
        self.session, self.password, self.zxid = 0, bytes(16), 0
        self.connect()

    def connect(self):
        self.addresses.append(self.addresses.pop(0))
        self.sock = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # frees the port
        self.sock.connect_ex(self.addresses[0])
        self.crowd.by_fd[self.sock.fileno()] = self
        self.crowd.poll.register(self.sock, select.EPOLLOUT)
        self.crowd.stale.add(self)
        self.input, self.attached, self.pinged, self.heard = b"", False, False, time.monotonic()

    def drop(self):
        self.sock.close()
        self.sock = None
        if self.attached:
            self.crowd.left.setdefault(self, time.monotonic())
            self.connect()

    def take_handshake(self, frame):
        timeout_ms, session, password = struct.unpack_from(">4xiq4x16s", frame)
        if timeout_ms <= 0:
            self.crowd.lost += 1
            self.session = 0
            raise ConnectionResetError
        missing = self.path + "-lock"
        if self.session:
            watches = request(-8, SET_WATCHES2, zkwire.body_set_watches2(self.zxid, (), [self.path], exist=[missing]))
        else:
            watches = request(1, ADD_WATCH, zkwire.body_path_number(self.path, 1))
            watches += request(2, EXISTS, zkwire.body_watch(missing, True))
        self.session, self.password, self.attached = session, password, True
        self.sock.send(watches + request(LAST_XID, GET, zkwire.body_watch(self.path + "/leaf")))

    def serve(self, events):
        if events & select.EPOLLOUT:
            self.crowd.poll.modify(self.sock, select.EPOLLIN)
            self.sock.send(zkwire.frame(
                zkwire.connect_request(1000 * TIMEOUT_S, self.session, self.password, self.zxid)))
            return
        if not (data := self.sock.recv(4096)):
            raise ConnectionResetError
        self.input, self.pinged, self.heard = self.input + data, False, time.monotonic()
        while len(self.input) >= (end := 4 + int.from_bytes(self.input[:4], "big")):
            frame, self.input = self.input[4:end], self.input[end:]
            xid, zxid = struct.unpack_from(">iq", frame)
            if not self.attached:
                self.take_handshake(frame)
            elif xid == LAST_XID:
                self.zxid, self.current = zxid, self.heard
                self.crowd.stale.discard(self)

    def tend(self, now):
        if self.sock is None:
            self.connect()
        elif now - self.heard > TIMEOUT_S * (2 if self.attached else 1) / 3:
            self.drop()
        elif self.attached and not self.pinged and now - self.heard > TIMEOUT_S / 3:
            self.pinged = True
            with contextlib.suppress(OSError):  # the next poll reports it
                self.sock.send(request(-2, PING))


class Crowd:
    def __init__(self, addresses):
        self.addresses, self.poll = addresses, select.epoll()
        self.clients, self.by_fd, self.stale, self.left = [], {}, set(), {}
        self.lost = self.tended = 0

    def close(self):
        for client in self.clients:
            if client.sock:
                client.sock.close()
        self.poll.close()

    def run_until(self, condition):
        began = time.monotonic()
        while not condition():
            now = time.monotonic()
            if now - began > PATIENCE_S:
                raise TimeoutError(f"{len(self.stale)} clients are not current after {PATIENCE_S} s")
            for fd, events in self.poll.poll(0.01, len(self.clients)):
                try:
                    self.by_fd[fd].serve(events)
                except OSError:
                    self.by_fd[fd].drop()
            if now - self.tended > RETRY_S:
                self.tended = now
                for client in self.clients:
                    client.tend(now)


def measure(options, role, fault, group):
    members = group.ensemble
    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.closing(Crowd(members.addresses)) as crowd:
        for number in range(options.clients):
            crowd.clients.append(Client(crowd, number))
            crowd.run_until(lambda: len(crowd.stale) < HANDSHAKES)
        crowd.run_until(lambda: not crowd.stale)
        # ZooKeeper would need minutes for them all, and replays none.
        count = options.writes // (40 if members.real else 1)
        writes = pool.submit(group.bench, "set", "--count", count, "--connections", 4, "--in-flight", 200)
        crowd.run_until(lambda: writes.done() and not crowd.stale)
        writes.result()
        leader = members.wait_leader()
        victim = leader if role == "leader" else members.others(leader)[0]
        crowd.left, crowd.lost, began = {}, 0, time.monotonic()
        pool.submit(getattr(victim, FAULTS[fault]))
        try:
            crowd.run_until(lambda: time.monotonic() - began > 1.5 * TIMEOUT_S and not crowd.stale)
        finally:
            members.mend()
        return {"lost": crowd.lost, "seconds": max(client.current - left for client, left in crowd.left.items())}


def start(stack, run, kind, server_class):
    members = stack.enter_context(Ensemble(server_class, 3, {**figures.USUAL, "maxClientCnxns": 0}))
    with members.wait_leader().client() as client:
        client.must("multi", [("create", f"/app{n}{leaf}") for n in range(SUBTREES) for leaf in ("", "/leaf")])
    return Group(kind, members, members, None, run.built("tools/pando"))


def main():
    parser = figures.parser(__doc__, rounds=1)
    parser.add_argument("--clients", type=int, default=10000, help="default: %(default)s")
    parser.add_argument("--writes", type=int, default=400000, help="to other nodes (default: %(default)s)")
    run = figures.Run(parser.parse_args())
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    body = []
    with contextlib.ExitStack() as stack:
        groups = {kind: start(stack, run, kind, server_class)
                  for kind, server_class in (("pando", pandotest.Pandod), ("zookeeper", pandotest.ZooKeeper))}
        for role in "follower", "leader":
            for fault in FAULTS:
                name = f"A {role} is {fault}"
                sides = run.alternate(name, functools.partial(measure, run.options, role, fault), groups)
                lost = " and ".join(f"{sum(counts):,}" for counts in figures.values(sides, "lost"))
                body.append([*figures.row(name, "s", *figures.values(sides, "seconds")), lost])
    run.finish(figures.markdown(["", "pando", "ZooKeeper", "vs.", "Sessions lost"], body))


if __name__ == "__main__":
    main()
