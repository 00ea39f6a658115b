"""etcd's calls, over gRPC and over the JSON gateway. The messages are python-etcd3's, and owe nothing to pandod's.

    with Grpc(server) as api:                            or Gateway(server)
        api.call("Put", key=b"/a", value=b"1").header.revision
        stream = api.watch(key=b"/a")
        stream.next().created
"""

import contextlib
import json
import queue
import socket
import threading

import grpc

import web
import zkwire
from python_etcd3 import auth_pb2, descriptor_pb2, descriptor_pool, json_format, kv_pb2, message_factory, rpc_pb2

ROUTES = {"Range": "kv/range", "Put": "kv/put", "DeleteRange": "kv/deleterange", "Txn": "kv/txn",
          "Compact": "kv/compaction", "LeaseGrant": "lease/grant", "LeaseRevoke": "lease/revoke",
          "LeaseKeepAlive": "lease/keepalive", "LeaseTimeToLive": "lease/timetolive", "LeaseLeases": "lease/leases",
          "Watch": "watch", "Authenticate": "auth/authenticate"}


def _load():
    """python-etcd3 has the messages of etcd 3.3. This adds what 3.4 has added to watches."""
    pool, field = descriptor_pool.DescriptorPool(), descriptor_pb2.FieldDescriptorProto
    rpc = descriptor_pb2.FileDescriptorProto.FromString(rpc_pb2.DESCRIPTOR.serialized_pb)
    messages = {message.name: message for message in rpc.message_type}
    rpc.message_type.add(name="WatchProgressRequest")
    for message, name, number, kind, more in (
            ("WatchCreateRequest", "watch_id", 7, field.TYPE_INT64, {}),
            ("WatchCreateRequest", "fragment", 8, field.TYPE_BOOL, {}),
            ("WatchResponse", "fragment", 7, field.TYPE_BOOL, {}),
            ("WatchRequest", "progress_request", 3, field.TYPE_MESSAGE,
             {"type_name": ".etcdserverpb.WatchProgressRequest", "oneof_index": 0})):
        if all(known.name != name for known in messages[message].field):
            messages[message].field.add(name=name, number=number, type=kind, label=field.LABEL_OPTIONAL, **more)
    for file in kv_pb2.DESCRIPTOR.serialized_pb, auth_pb2.DESCRIPTOR.serialized_pb, rpc.SerializeToString():
        pool.AddSerializedFile(file)
    return pool.FindFileByName(rpc.name)


_FILE = _load()
_METHODS = {method.name: method for service in _FILE.services_by_name.values() for method in service.methods}


def request(name, /, **fields):
    """The request of that call. Nested messages are dicts, and enums are names."""
    return message_factory.GetMessageClass(_METHODS[name].input_type)(**fields)


def _response_class(name):
    return message_factory.GetMessageClass(_METHODS[name].output_type)


def as_json(message):
    return json_format.MessageToDict(message, preserving_proto_field_name=True)


def prefix_end(prefix):
    """The range_end that selects all keys with a prefix."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else b"\0"


class Refused(Exception):
    """An error reply. `args` has gRPC's code and the text, and from the gateway also its HTTP status and JSON keys."""


class Stream:
    """The responses of a streaming call, which a thread collects."""

    def __init__(self, responses, send, close):
        self.send, self.close, self.received = send, close, queue.Queue()
        threading.Thread(target=self._read, args=(responses,), daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def _read(self, responses):
        try:
            for response in responses:
                self.received.put(response)
            self.received.put(EOFError("the stream has ended"))
        except grpc.RpcError as error:
            self.received.put(Refused(error.code().value[0], error.details()))
        except Exception as error:  # raised again by next()
            self.received.put(error)

    def next(self):
        try:
            response = self.received.get(timeout=zkwire.PATIENCE)
        except queue.Empty:
            raise TimeoutError("nothing arrives on the stream") from None
        if isinstance(response, Exception):
            raise response
        return response

    def events(self, count):
        """The events of the next responses, until there are so many."""
        events = []
        while len(events) < count:
            response = self.next()
            assert not response.canceled, response
            events += response.events
        return events


class Api:
    token = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        pass

    def call(self, method, /, **fields):
        """The response, or Refused."""
        return self.exchange(method, request(method, **fields))

    def refusal(self, method, /, **fields):
        """(code, text); None if the call succeeds."""
        try:
            self.call(method, **fields)
        except Refused as error:
            return error.args[:2]
        return None

    def log_in(self, name, password):
        self.token = self.call("Authenticate", name=name, password=password).token
        return self

    def get(self, key, **options):
        """The key's pair, or None."""
        return next(iter(self.call("Range", key=key, **options).kvs), None)

    def watch(self, **create):
        """A stream with one watch, whose creation is its first response."""
        return self.stream("Watch", request("Watch", create_request=create))


class Grpc(Api):
    def __init__(self, server):
        self.channel = grpc.insecure_channel(server.endpoint, [
            ("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0),
            ("grpc.use_local_subchannel_pool", 1), ("grpc.max_reconnect_backoff_ms", 200)])

    def close(self):
        self.channel.close()

    def _call(self, kind, name, argument, **options):
        path = "/%s/%s" % (_METHODS[name].containing_service.full_name, name)
        stub = kind(path, lambda message: message.SerializeToString(), _response_class(name).FromString)
        return stub(argument, wait_for_ready=True, metadata=[("token", self.token)] if self.token else [], **options)

    def exchange(self, name, message):
        if name == "LeaseKeepAlive":
            with self.stream(name, message) as stream:
                return stream.next()
        try:
            return self._call(self.channel.unary_unary, name, message, timeout=zkwire.PATIENCE)
        except grpc.RpcError as error:
            raise Refused(error.code().value[0], error.details()) from None

    def stream(self, name, first):
        """Its send() takes further requests, and None to half-close it."""
        requests = queue.Queue()
        requests.put(first)
        call = self._call(self.channel.stream_stream, name, iter(requests.get, None))
        return Stream(call, requests.put, lambda: (call.cancel(), requests.put(None)))


class Gateway(Api):
    def __init__(self, server):
        self.port = server.gateway

    def _post(self, connection, name, message):
        headers = {"Content-Type": "application/json", **({"Authorization": self.token} if self.token else {})}
        connection.request("POST", "/v3/" + ROUTES[name], json.dumps(as_json(message)), headers)
        response = connection.getresponse()
        if response.status != 200:
            error = web.Reply(response).json
            raise Refused(error.get("code"), error.get("message"), response.status, sorted(error), error.get("error"))
        return response

    @staticmethod
    def _parse(name, value):
        """Clients read the JSON as it is, so it must have etcd's form: its names, 64 bits as text, no defaults."""
        message = json_format.ParseDict(value, _response_class(name)())
        assert as_json(message) == value, "the gateway sent %.500r, not %.500r" % (value, as_json(message))
        return message

    def exchange(self, name, message):
        connection = self.port.connection()
        try:
            value = json.load(self._post(connection, name, message))
        finally:
            connection.close()
        return self._parse(name, value["result"] if name == "LeaseKeepAlive" else value)

    def stream(self, name, first):
        connection = self.port.connection()
        connection.connect()
        sock = connection.sock
        response = self._post(connection, name, first)
        sock.settimeout(None)

        def responses():
            with sock, response:
                for line in response:
                    yield self._parse(name, json.loads(line)["result"])

        def close():
            with contextlib.suppress(OSError):  # the stream may have ended
                sock.shutdown(socket.SHUT_RDWR)
        return Stream(responses(), None, close)
