"""The tests' HTTP client. httpapi.py adds the checks against the OpenAPI file."""

import contextlib
import functools
import http.client
import json
import re
import socket

import jvm
import pandotest
import zkwire

HOST = "127.0.0.1"
# What ZooKeeper needs for its own /commands.
ADMIN_SERVER_JARS = jvm.other("jetty", "jakarta.servlet", "jackson") or jvm.debian(
    *("jetty9-" + part for part in ("server", "servlet", "util", "http", "io", "security")),
    "jackson-core", "jackson-databind", "jackson-annotations", "servlet-api")


class Reply:
    def __init__(self, response, read=True):
        self.status, self.headers = response.status, response.headers
        self.body = response.read() if read else None

    @functools.cached_property
    def json(self):
        return json.loads(self.body)

    def error(self):
        """(status, code) of an error, which must be complete."""
        error = self.json["error"]
        assert error["message"] and error["remedy"] and "path" in error, error
        return self.status, error["code"]


class Port:
    """A free port for one of the server's HTTP keys. With an ssl.SSLContext it speaks HTTPS."""

    def __init__(self, number=None, context=None, host=HOST, source=None, patience=zkwire.PATIENCE):
        self.number, self.context, self.host = number or pandotest.free_port(), context, host
        self.address = "%s:%d" % (host, self.number)
        self.options = {"timeout": patience, "source_address": source and (source, 0)}

    def connection(self):
        if self.context:
            return http.client.HTTPSConnection(self.host, self.number, context=self.context, **self.options)
        return http.client.HTTPConnection(self.host, self.number, **self.options)

    def request(self, method, path, headers=None, body=None):
        connection = self.connection()
        try:
            connection.request(method, path, body, headers or {})
            return Reply(connection.getresponse())
        finally:
            connection.close()

    def offer(self, method, path, headers, body):
        """As request, for a server that may answer and close before it has read the body."""
        with contextlib.closing(self.connection()) as connection:
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method, path, body, headers)
            return Reply(connection.getresponse())

    def get(self, path, headers=None):
        return self.request("GET", path, headers)

    def status(self, path):
        """Of a GET; None if nothing listens yet."""
        try:
            return self.get(path).status
        except ConnectionError:
            return None

    def command(self, name):
        return self.get("/commands/" + name).json

    def metrics(self):
        """The samples of /metrics, by name with labels."""
        return {name: float(value) for name, value in
                re.findall(r"^([a-z].*) (\S+)$", self.get("/metrics").body.decode(), re.M)}

    def socket(self, receive_buffer=None):
        sock = socket.socket()
        if receive_buffer:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        sock.settimeout(zkwire.PATIENCE)
        sock.connect((self.host, self.number))
        return self.context.wrap_socket(sock, server_hostname=self.host) if self.context else sock

    def raw(self, request):
        """The first reply to these bytes."""
        with self.socket() as sock:
            sock.sendall(request)
            return read_reply(sock)


def read_reply(sock):
    response = http.client.HTTPResponse(sock)
    response.begin()
    return Reply(response)


def read_all(sock):
    """What comes until the server closes or resets the connection."""
    parts = []
    try:
        while part := sock.recv(1 << 16):
            parts.append(part)
    except ConnectionResetError:
        pass
    return b"".join(parts)
