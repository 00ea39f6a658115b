"""An ensemble whose members reach each other through proxies that delay every byte."""

import os
import queue
import socket
import threading
import time

from ensemble import Ensemble


class Delayer:
    """Forwards connections from a port of 127.0.0.2 to the same port of 127.0.0.1,
    `links.delay` seconds later in each direction."""

    def __init__(self, links, port):
        self.links, self.address = links, ("127.0.0.1", port)
        self.listener = socket.create_server(("127.0.0.2", port))
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def _accept(self):
        while True:
            try:
                near = self.listener.accept()[0]
            except OSError:
                return
            threading.Thread(target=self._serve, args=(near,), daemon=True).start()

    def _serve(self, near):
        with near:
            try:
                far = socket.create_connection(self.address)
            except OSError:
                return
            with far:
                back = threading.Thread(target=self._pump, args=(far, near), daemon=True)
                back.start()
                self._pump(near, far)
                back.join()

    def _pump(self, source, target):
        chunks = queue.Queue()
        sender = threading.Thread(target=self._send, args=(chunks, target), daemon=True)
        sender.start()
        data = True
        while data:
            try:
                data = source.recv(1 << 16)
            except OSError:
                data = b""
            chunks.put((time.monotonic() + self.links.delay, data))
        sender.join()

    @staticmethod
    def _send(chunks, target):
        try:
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for due, data in iter(chunks.get, None):
                time.sleep(max(0, due - time.monotonic()))
                if not data:
                    target.shutdown(socket.SHUT_RDWR)
                    return
                target.sendall(data)
        except OSError:
            return


class SlowEnsemble(Ensemble):
    """Not started. `delay` is the one-way latency in seconds, and may be changed at any time.

    `module` is tests/proc/detour.c, built: it sends the members' connections to the proxies.
    """

    def __init__(self, server_class, module, delay, settings=None):
        self.delay = delay
        self.delayers = []
        super().__init__(server_class, settings=settings, start=False, before=preloaded(module))
        self.delayers = [Delayer(self, server.ports[1]) for server in self]

    def close(self):
        super().close()
        for delayer in self.delayers:
            delayer.close()


def preloaded(module, **variables):
    """The words before a command that load a module into it."""
    asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    return ["env", "LD_PRELOAD=" + module, "ASAN_OPTIONS=" + asan] + ["%s=%s" % pair for pair in variables.items()]
