"""gRPC frame by frame, for what a real client would not send. Messages are lists of (field number, value)."""

import gzip
import struct
import types

import h2.config
import h2.connection
import h2.events

import web


def varint(number):
    number &= (1 << 64) - 1
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(fields):
    """A value is a number, bytes, or the fields of a nested message."""
    parts = []
    for number, value in fields:
        if isinstance(value, int):
            parts.append(varint(number << 3) + varint(value))
        else:
            value = value if isinstance(value, bytes) else encode(value)
            parts.append(varint(number << 3 | 2) + varint(len(value)) + value)
    return b"".join(parts)


def decode(data):
    """The values of each field number, as numbers or bytes."""
    fields, at = {}, 0

    def number():
        nonlocal at
        value = shift = 0
        while True:
            value, shift, at = value | (data[at] & 127) << shift, shift + 7, at + 1
            if data[at - 1] < 128:
                return value
    while at < len(data):
        tag, value = number(), number()
        if tag & 7 == 2:
            value, at = data[at:at + value], at + value
        fields.setdefault(tag >> 3, []).append(value)
    return fields


def framed(message, compressed=0):
    message = message if isinstance(message, bytes) else encode(message)
    return struct.pack(">BI", compressed, len(message)) + message


class Stream:
    """What has come: `messages`, `headers` with the trailers, and after a RST_STREAM its code in `reset`."""

    def __init__(self, number, reads):
        self.number, self.reads = number, reads
        self.headers, self.messages, self.reset, self.ended = {}, [], None, False
        self.unsent, self.ends, self.partial, self.unread = memoryview(b""), False, bytearray(), 0

    @property
    def status(self):
        return int(self.headers.get("grpc-status", -1)), self.headers.get("grpc-message", "")

    def take(self, data):
        self.partial += data
        while len(self.partial) >= 5 and len(self.partial) >= (end := 5 + int.from_bytes(self.partial[1:5], "big")):
            message = bytes(self.partial[5:end])
            self.messages.append(decode(gzip.decompress(message) if self.partial[0] else message))
            del self.partial[:end]


class H2Connection(h2.connection.H2Connection):
    """h2 takes any GOAWAY for the end, but after one without an error the open streams go on."""

    def _receive_goaway_frame(self, frame):
        if frame.error_code != 0:
            return super()._receive_goaway_frame(frame)
        event = h2.events.ConnectionTerminated()
        event.error_code = 0
        return [], [event]


class Connection:
    """To a web.Port. It obeys flow control, and sends its streams' data in turn, as Go's client does."""

    def __init__(self, port):
        self.sock, self.authority = port.socket(), port.address
        self.h2 = H2Connection(h2.config.H2Configuration(
            header_encoding="latin-1", validate_outbound_headers=False))
        self.h2.initiate_connection()
        self.h2.increment_flow_control_window(1 << 30)
        self.streams, self.goaway, self.closed = {}, None, False

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.sock.close()

    def open(self, path, body=b"", headers=None, end=True, reads=True):
        """A stream that does not read leaves its window as it is, until read() is called."""
        stream = Stream(self.h2.get_next_available_stream_id(), reads)
        fields = {":method": "POST", ":scheme": "http", ":path": path, ":authority": self.authority,
                  "content-type": "application/grpc", "te": "trailers", **(headers or {})}
        self.h2.send_headers(stream.number, list(fields.items()), end_stream=end and not body)
        self.streams[stream.number] = stream
        self.send(stream, body, end)
        return stream

    def send(self, stream, body, end=False):
        stream.unsent, stream.ends = memoryview(bytes(stream.unsent) + body), end

    def read(self, stream):
        stream.reads = True
        if stream.unread and not stream.ended:
            self.h2.increment_flow_control_window(stream.unread, stream.number)
        stream.unread = 0

    def cancel(self, stream):
        self.h2.reset_stream(stream.number, 8)
        stream.ended = True
        self.flush()

    def flush(self):
        more = True
        while more:
            more = False
            for stream in (one for one in self.streams.values() if one.unsent and not one.ended):
                room = min(self.h2.local_flow_control_window(stream.number), 1 << 14)
                if room > 0:
                    piece, stream.unsent, more = stream.unsent[:room], stream.unsent[room:], True
                    self.h2.send_data(stream.number, bytes(piece), end_stream=stream.ends and not stream.unsent)
        self.sock.sendall(self.h2.data_to_send())

    def _take(self, event):
        stream = self.streams.get(getattr(event, "stream_id", None))
        if isinstance(event, (h2.events.InformationalResponseReceived, h2.events.ResponseReceived,
                              h2.events.TrailersReceived)):
            stream.headers.update(event.headers)
        elif isinstance(event, h2.events.DataReceived):
            stream.take(event.data)
            stream.unread += event.flow_controlled_length
        elif isinstance(event, h2.events.StreamEnded):
            stream.ended = True
        elif isinstance(event, h2.events.StreamReset):
            stream.ended, stream.reset = True, event.error_code
        elif isinstance(event, h2.events.ConnectionTerminated):
            self.goaway, self.closed = event.error_code, event.error_code != 0

    def until(self, condition):
        """Exchanges frames until the condition holds or the connection ends; whether it holds."""
        while not condition() and not self.closed:
            try:
                self.flush()
                data = self.sock.recv(1 << 20)
            except ConnectionError:
                data = b""
            self.closed = not data
            for event in self.h2.receive_data(data):
                self._take(event)
            if self.h2.inbound_flow_control_window < 1 << 29 and not self.closed:
                self.h2.increment_flow_control_window(1 << 29)
            for stream in self.streams.values():
                if stream.reads and not self.closed:
                    self.read(stream)
        return bool(condition())

    def finish(self, stream):
        self.until(lambda: stream.ended)
        return stream

    def call(self, path, message=(), headers=None):
        """The stream of a unary call, once it has ended."""
        return self.finish(self.open(path, framed(message), headers))

    def next(self, stream):
        assert self.until(lambda: stream.messages or stream.ended) and stream.messages, stream.status
        return stream.messages.pop(0)


class Http2Port(web.Port):
    """Makes its requests over HTTP/2. Like Java's client, it waits for a 100 that it has asked for, sends the whole
    body whatever the reply, and fails on a reset."""

    def request(self, method, path, headers=None, body=None):
        fields = {name.lower(): value for name, value in (headers or {}).items()}
        fields[":authority"] = fields.pop("host", self.address)
        body = b"".join(body) if isinstance(body, list) else body.encode() if isinstance(body, str) else body or b""
        with Connection(self) as c:
            stream = c.open(path, headers={":method": method, "content-type": "text/plain", **fields}, end=not body)
            if "expect" in fields:
                c.until(lambda: stream.headers)
            for at in range(0, len(body), 1 << 14):
                piece = body[at:at + (1 << 14)]
                c.until(lambda: stream.reset is not None or c.h2.local_flow_control_window(stream.number) >= len(piece))
                assert stream.reset is None, "the stream was reset"
                c.h2.send_data(stream.number, piece, end_stream=at + len(piece) == len(body))
            assert c.finish(stream).reset is None, "the stream was reset"
        return web.Reply(types.SimpleNamespace(status=int(stream.headers[":status"]), headers=stream.headers,
                                               read=lambda: bytes(stream.partial)))

    offer = request
