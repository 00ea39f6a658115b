"""A TCP proxy between clients and a server, whose connections a test can cut."""

import contextlib
import socket
import threading

import zkwire

UNCOUNTED = {zkwire.i32(zkwire.OPS[op]) for op in ("ping", "close")}


def frames(sock):
    """The frames of ZooKeeper's protocol that arrive, without their lengths."""
    with contextlib.suppress(OSError), sock.makefile("rb") as stream:
        while len(head := stream.read(4)) == 4:
            yield stream.read(int.from_bytes(head, "big"))


class Proxy:
    """Usable in `with`. Clients connect to `hosts`; while the gate is shut they wait at it."""

    def __init__(self, address, host="127.0.0.1"):
        self.address = address
        self.lock = threading.Lock()
        self.pairs = set()
        self.open = threading.Event()
        self.open.set()
        self.ended = False
        self.listener = socket.create_server((host, 0))
        self.hosts = "%s:%d" % self.listener.getsockname()
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.ended = True
        self.cut()
        self.open.set()
        self.listener.close()

    def _accept(self):
        while True:
            try:
                client = self.listener.accept()[0]
            except OSError:
                return
            threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        while True:
            self.open.wait()
            with self.lock:
                if not self.open.is_set() and not self.ended:
                    continue  # it was shut again
                if self.ended:
                    client.close()
                    return
                try:
                    server = socket.create_connection(self.address)
                except OSError:
                    client.close()
                    return
                pair = (client, server)
                self.pairs.add(pair)
                break
        for end in pair:
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        back = threading.Thread(target=self._to_client, args=(server, client), daemon=True)
        back.start()
        self._to_server(client, server)
        back.join()
        with self.lock:
            self.pairs.discard(pair)
        for end in pair:
            end.close()

    def _to_client(self, server, client):
        self._pump(server, client)

    def _to_server(self, client, server):
        self._pump(client, server)

    @staticmethod
    def _pump(source, to):
        try:
            while True:
                data = source.recv(65536)
                if not data:
                    break
                to.sendall(data)
        except OSError:
            pass
        for end in (source, to):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def shut(self):
        """Cuts all connections; new ones wait until `open.set()`."""
        with self.lock:
            self.open.clear()
        self.cut()

    def cut(self):
        """Cuts all connections, with whatever is on its way."""
        with self.lock:
            for pair in self.pairs:
                for end in pair:
                    try:
                        end.shutdown(socket.SHUT_RDWR)
                    except OSError:
                        pass


class Counter(Proxy):
    """Counts connections, requests other than those that keep or close a session, and notifications."""

    connections = requests = notifications = 0

    def _relay(self, source, to, count):
        with contextlib.suppress(OSError):
            for number, frame in enumerate(frames(source)):
                with self.lock:
                    count(number, frame)
                to.sendall(zkwire.frame(frame))
            to.shutdown(socket.SHUT_RDWR)

    def _to_server(self, client, server):
        def count(number, frame):
            self.connections += number == 0
            self.requests += number > 0 and frame[4:8] not in UNCOUNTED
        self._relay(client, server, count)

    def _to_client(self, server, client):
        def count(number, frame):
            self.notifications += number > 0 and frame[:4] == zkwire.i32(-1)
        self._relay(server, client, count)
