"""A ZooKeeper that is older than the server behind it.

Pandod, or a newer ZooKeeper, answers what that version knows. For the rest it does what ZooKeeper has always done with
an operation that it does not know: it says UNIMPLEMENTED, with zxid -1 and ahead of all that it has not answered yet,
and closes the connection. 3.4 cannot decode a multi that has such operations in it: that is an answer like any other.
"""

import socket
import struct
import threading

import proxy
import zkwire

# since which 3.N a ZooKeeper knows them; all others since 3.4
SINCE = {zkwire.OPS[name]: minor for minor, names in {
    5: ("create2", "reconfig", "check_watches", "remove_watches", "create_container", "create_ttl"),
    6: ("multi_read", "ephemerals", "all_children_number", "set_watches2", "add_watch"),
    7: ("who_am_i",),
}.items() for name in names}

CONFIG = b"/zookeeper/config"  # the node came with 3.5


class Older(proxy.Proxy):
    """ZooKeeper 3.`minor` at `hosts`, in front of the server at `address`."""

    def __init__(self, address, minor):
        self.minor = minor
        self.answering = threading.Lock()  # an answer is sent whole
        self.refused = []  # operations, in order
        super().__init__(address)

    @staticmethod
    def _frame(sock):
        """The next one with its length, or None at the end."""
        data = b""
        while len(data) < 4 or len(data) < 4 + struct.unpack(">i", data[:4])[0]:
            more = sock.recv((4 + struct.unpack(">i", data[:4])[0] if len(data) >= 4 else 4) - len(data))
            if not more:
                return None
            data += more
        return data

    def _to_client(self, server, client):
        try:
            while (frame := self._frame(server)) is not None:
                with self.answering:
                    client.sendall(frame)
        except OSError:
            pass
        self._end(client)

    def _to_server(self, client, server):
        try:
            hello = self._frame(client)
            if hello is not None:  # with protocol 0: pandod, too, takes it for a client that knows only ZooKeeper
                server.sendall(hello[:4] + bytes(4) + hello[8:])
                while (frame := self._frame(client)) is not None:
                    xid, op = struct.unpack(">ii", frame[4:12])
                    if SINCE.get(op, 4) > self.minor:
                        self._refuse(client, xid, op)
                        break
                    server.sendall(self._as_known(op, frame))
        except OSError:
            pass
        self._end(server)

    def _refuse(self, client, xid, op):
        self.refused.append(op)
        with self.answering:
            client.sendall(zkwire.frame(struct.pack(">iqi", xid, -1, zkwire.UNIMPLEMENTED)))
            client.shutdown(socket.SHUT_WR)
        while client.recv(65536):  # else the answer could be lost with what was not read
            pass

    def _as_known(self, op, frame):
        if self.minor >= 5:
            return frame
        if op == zkwire.OPS["multi"] and struct.unpack(">i", frame[12:16])[0] in SINCE:
            return zkwire.frame(frame[4:12])  # nobody can decode that
        if op == zkwire.OPS["get"]:
            return frame.replace(CONFIG, CONFIG.upper())  # a node that is not there
        return frame

    @staticmethod
    def _end(sock):
        try:
            sock.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
