"""Counts what a run of the command costs, by a proxy that holds all requests back until the command can do nothing
without replies. So the round trips do not depend on the machine's speed."""

import contextlib
import dataclasses
import pathlib
import select
import socket
import subprocess
import threading

import command

EVENT_XID = b"\xff" * 4


@dataclasses.dataclass
class Cost:
    status: int = 0
    trips: int = 0
    requests: int = 0
    has_threads: bool = False  # whose requests may or may not share a trip
    bytes_read: int = 0  # without the answers to four-letter words, which are mostly figures of the moment


def is_waiting(pid):
    """Whether all threads of the process and of its descendants are."""
    try:
        return all((task / "stat").read_text().rpartition(") ")[2][0] in "SZ"
                   and all(map(is_waiting, (task / "children").read_text().split()))
                   for task in pathlib.Path(f"/proc/{pid}/task").iterdir())
    except OSError:
        return False


def read_frame(sock):
    """With its length. A four-letter word is a frame too. Empty at the end of the connection."""
    with contextlib.suppress(ConnectionError):
        head = sock.recv(4, socket.MSG_WAITALL)
        if not head or head.isalpha():
            return head
        body = bytearray()
        while len(body) < (size := int.from_bytes(head, "big")) and (more := sock.recv(size - len(body))):
            body += more
        return head + body
    return b""


class Meter:
    def __init__(self, listener, address, process):
        self.listener, self.address, self.process = listener, address, process
        self.far_of, self.held, self.cost = {}, {}, Cost()

    def accept(self):
        near, far = self.listener.accept()[0], socket.create_connection(self.address)
        for end in near, far:
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.far_of[near] = far

    def close(self, near):
        if frames := self.held.pop(near, None):  # it has not waited for these
            self.exchange(near, frames)
        self.far_of.pop(near).close()
        near.close()

    def give(self, near, data):
        with contextlib.suppress(ConnectionError):
            near.sendall(data)

    def collect(self):
        """Takes requests, and passes on events. False if nothing came."""
        near_of = {far: near for near, far in self.far_of.items()}
        ready = select.select([self.listener, *self.far_of, *near_of], [], [], 0.002)[0]
        for sock in ready:
            near = near_of.get(sock, sock)
            if sock is self.listener:
                self.accept()
            elif near not in self.far_of:
                continue
            elif not (frame := read_frame(sock)):
                self.close(near)
            elif sock is near:
                self.held.setdefault(near, []).append(frame)
            else:
                self.cost.bytes_read += len(frame)
                self.give(near, frame)
        return bool(ready)

    def exchange(self, near, frames):
        far = self.far_of[near]
        threading.Thread(target=far.sendall, args=(b"".join(frames),), daemon=True).start()
        self.cost.requests += len(frames)
        if frames[0].isalpha():
            return b"".join(iter(lambda: far.recv(1 << 16), b""))
        replies, missing = [], len(frames)
        while missing > 0 and (reply := read_frame(far)):
            replies.append(reply)
            missing -= reply[4:8] != EVENT_XID
        self.cost.bytes_read += sum(map(len, replies))
        return b"".join(replies)

    def run(self):
        while self.process.poll() is None:
            if self.collect() or not self.held or not is_waiting(self.process.pid) or self.collect():
                continue
            held, self.held = self.held, {}
            self.cost.has_threads |= len(list(pathlib.Path(f"/proc/{self.process.pid}/task").iterdir())) > 1
            for near, replies in [(near, self.exchange(near, frames)) for near, frames in held.items()]:
                self.give(near, replies)
            self.cost.trips += bool(held)
        while self.far_of:
            self.collect()
        self.cost.status = self.process.returncode
        return self.cost


def measure(server, words, stdin=subprocess.DEVNULL, **variables):
    """Runs pando with those words, in the server's folder."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        hosts = "127.0.0.1:%d" % listener.getsockname()[1]
        line = [command.TOOL, "-s", hosts, "--session", "10m", "--timeout", "10m", *words]
        with subprocess.Popen(line, env=command.environment(**variables), cwd=server.folder, stdin=stdin,
                              stdout=subprocess.DEVNULL) as process:
            try:
                return Meter(listener, server.address, process).run()
            finally:
                process.kill()
