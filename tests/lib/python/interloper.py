"""A proxy for races that must not depend on luck."""

import contextlib

import proxy
import zkwire


class Interloper(proxy.Proxy):
    """Runs `act` just before the client's nth request of this kind reaches the server. With op=None, every frame
    counts but those that keep or close the session."""

    def __init__(self, server, act, nth=1, op="multi"):
        self.act, self.left, self.op = act, nth, op
        super().__init__(server.address)

    def matches(self, frame):
        kind = frame[4:8]
        return kind not in proxy.UNCOUNTED if self.op is None else kind == zkwire.i32(zkwire.OPS[self.op])

    def is_due(self, frame):
        self.left -= self.matches(frame)
        return self.left == 0 and self.matches(frame)

    def _to_server(self, client, server):
        with contextlib.suppress(OSError):
            for frame in proxy.frames(client):
                if self.is_due(frame):
                    self.act()
                server.sendall(zkwire.frame(frame))
        with contextlib.suppress(OSError):
            server.shutdown(2)
