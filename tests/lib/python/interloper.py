"""A proxy for races that must not depend on luck."""

import contextlib

import proxy
import zkwire


class Interloper(proxy.Proxy):
    """Runs `act` just before the client's nth request of this kind reaches the server."""

    def __init__(self, server, act, nth=1, op="multi"):
        self.act, self.left, self.op = act, nth, op
        super().__init__(server.address)

    def _to_server(self, client, server):
        with contextlib.suppress(OSError):
            for frame in proxy.frames(client):
                self.left -= frame[4:8] == zkwire.i32(zkwire.OPS[self.op])
                if self.left == 0:
                    self.left = -1
                    self.act()
                server.sendall(zkwire.frame(frame))
        with contextlib.suppress(OSError):
            server.shutdown(2)
