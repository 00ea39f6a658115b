"""A small client of etcd's keys over gRPC, for tests of past revisions. A refusal is returned as its gRPC code."""

from grpc_wire import Connection, decode, framed

DENIED, COMPACTED, UNAVAILABLE = 7, 11, 14


def one(message, field, default=None):
    return message.get(field, [default])[0]


class Keys:
    def __init__(self, server, login=None):
        self.connection, self.headers = Connection(server.gateway), {}
        if login:
            name, password = login.encode().split(b":")
            self.headers = {"token": one(self.call("Auth/Authenticate", [(1, name), (2, password)]), 2).decode()}

    def call(self, method, request):
        stream = self.connection.call("/etcdserverpb." + method, request, self.headers)
        return stream.status[0] or stream.messages[0]

    def write(self, method, request):
        """The revision afterwards."""
        return one(decode(one(self.call(method, request), 1)), 3)

    def put(self, key, value):
        return self.write("KV/Put", [(1, key), (2, value)])

    def put_all(self, pairs):
        return self.write("KV/Txn", [(2, [(2, [(1, key), (2, value)])]) for key, value in pairs.items()])

    def delete(self, key, end=b""):
        return self.write("KV/DeleteRange", [(1, key), (2, end)])

    def compact(self, revision):
        return self.write("KV/Compact", [(1, revision)])

    def range(self, key, end=b"", revision=0, limit=0):
        """([(key, value)], count, more)"""
        reply = self.call("KV/Range", [(1, key), (2, end), (3, limit), (4, revision)])
        if isinstance(reply, int):
            return reply
        pairs = [(one(pair, 1), one(pair, 5, b"")) for pair in map(decode, reply.get(2, []))]
        return pairs, one(reply, 4, 0), 3 in reply

    def watch(self, key, end, revision, count, events=None):
        """At least so many of (revision, key, value, previous value), which `events` gets even before a refusal."""
        events = [] if events is None else events
        stream = self.connection.open("/etcdserverpb.Watch/Watch",
                                      framed([(1, [(1, key), (2, end), (3, revision), (6, 1)])]), self.headers, False)
        refusal = 0
        while len(events) < count and not refusal:
            self.connection.until(lambda: stream.messages or stream.ended)
            if not stream.messages:
                return stream.status[0]
            reply = stream.messages.pop(0)
            refusal = COMPACTED if 5 in reply else DENIED if 4 in reply else 0
            for event in map(decode, reply.get(11, [])):
                pair = decode(one(event, 2))
                events.append((one(pair, 3), one(pair, 1), None if 1 in event else one(pair, 5, b""),
                               one(decode(one(event, 3)), 5, b"") if 3 in event else None))
        self.connection.cancel(stream)
        return refusal or events
