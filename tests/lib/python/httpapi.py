"""Calls the data API through web.py, and holds every exchange against daemon/front/v1/openapi.yaml.

A reply must have a documented status, headers, content type and body, without further members. A request that succeeds
may use only documented parameters and bodies. `unused` tells what the file describes and no exchange has shown.
"""

import base64
import json
import os
import re
import threading
import urllib.parse

import jsonschema
import yaml

import pandotest
import web

SPEC_PATH = os.path.join(pandotest.ROOT, "daemon", "front", "v1", "openapi.yaml")
with open(SPEC_PATH, encoding="utf-8") as spec_file:
    SPEC = yaml.safe_load(spec_file)
STATUSES = SPEC["components"]["schemas"]["Error"]["properties"]["code"]["x-statuses"]
METHODS = ("get", "put", "post", "delete")
OWN_HEADERS = ("ETag", "Pando-Index", "Idempotency-Replayed")
_seen = set()


def resolve(value):
    """A copy without references, whose objects allow only the members that they list."""
    if isinstance(value, list):
        return [resolve(item) for item in value]
    if not isinstance(value, dict):
        return value
    if "$ref" in value:
        target = SPEC
        for name in value["$ref"].split("/")[1:]:
            target = target[name]
        return resolve(target)
    closed = {"additionalProperties": False} if value.get("type") == "object" else {}
    return {**closed, **{key: resolve(item) for key, item in value.items()}}


OPERATIONS = {(method.upper(), route): resolve(item[method])
              for route, item in SPEC["paths"].items() for method in METHODS if method in item}


def operation_of(method, path):
    for (known, route), operation in OPERATIONS.items():
        pattern = re.sub(r"\{\w+\}", "[^/]*", route.replace("/{path}", "(/.*)?"))
        if known == method and re.fullmatch(pattern, path, re.S):
            return operation
    raise AssertionError("%s %s is not in the OpenAPI file" % (method, path))


def validate(value, schema):
    jsonschema.Draft202012Validator(schema).validate(value)


def unused():
    missing = []
    for operation in OPERATIONS.values():
        names = [parameter["name"] for parameter in operation.get("parameters", ())]
        missing += [(operation["operationId"], name) for name in names + list(operation["responses"])]
    return [pair for pair in missing if pair not in _seen and pair[1] != "default"]


def _check_request(operation, query, headers, body):
    """Of a request that the server has taken."""
    parameters = {parameter["name"]: parameter for parameter in operation.get("parameters", ())}
    for name in [*query, *headers]:
        assert name in parameters, "%s takes the undocumented %s" % (operation["operationId"], name)
        _seen.add((operation["operationId"], name))
    for name, parameter in parameters.items():
        assert not parameter.get("required") or name in headers, "%s is not required" % name
    if isinstance(body, dict):
        validate(body, operation["requestBody"]["content"]["application/json"]["schema"])


class Reply(web.Reply):
    def __init__(self, operation, response):
        kind = response.headers["Content-Type"]
        super().__init__(response, read=kind != "text/event-stream")
        self.etag = self.headers["ETag"]
        self.index = self.headers["Pando-Index"] and int(self.headers["Pando-Index"])
        self.code = None
        _seen.add((operation["operationId"], str(self.status)))
        responses = operation["responses"]
        assert str(self.status) in responses or self.status >= 400, "undocumented status %d" % self.status
        described = responses.get(str(self.status)) or responses["default"]
        for name in OWN_HEADERS:
            if name in self.headers:
                validate(self.index if name == "Pando-Index" else self.headers[name],
                         described["headers"][name]["schema"])
        self.content = described["content"][kind] if "content" in described else None
        assert self.content is not None or not self.body, "a body with status %d" % self.status
        if kind == "application/json":
            validate(self.json, self.content["schema"])
        else:
            self.json = None
        if self.status >= 400:
            self.code = self.json["error"]["code"]
            assert self.status in STATUSES[self.code] and self.json["error"]["remedy"], self.json

    def __getitem__(self, name):
        return self.json[name]

    @property
    def outcome(self):
        """The status; with its code for an error."""
        return (self.status, self.code) if self.code else self.status


class Pending:
    """A request that was sent. Each has a connection of its own."""

    def __init__(self, api, method, target, body=None, headers=None):
        headers = dict(headers or {})
        path, _, query = target.partition("?")
        self.operation = operation_of(method, "/v1" + path)
        self.request = (dict(urllib.parse.parse_qsl(query, keep_blank_values=True)), dict(headers), body)
        if api.login:
            headers["Authorization"] = "Basic " + base64.b64encode(api.login.encode()).decode()
        if isinstance(body, dict):
            body, headers["Content-Type"] = json.dumps(body).encode(), "application/json"
        self.connection = web.Port(api.port, api.context, source=api.source).connection()
        url = "/v1" + urllib.parse.quote(path) + ("?" + query if query else "")
        self.connection.request(method, url, body, headers)
        self.response = None

    def reply(self):
        self.response = self.connection.getresponse()
        reply = Reply(self.operation, self.response)
        if reply.status < 400:
            _check_request(self.operation, *self.request)
        if reply.body is not None:
            self.close()
        return reply

    def close(self):
        if self.response is not None:
            self.response.close()
        self.connection.close()


class Stream:
    """Server-sent events. Usable in `with`."""

    def __init__(self, api, target, last_id=None, route="/events"):
        def connect():
            self.pending = api.begin("GET", route + target, None, {"Last-Event-ID": last_id} if last_id else {})
            return self.pending.reply()
        self.reply = persist(connect)
        assert self.reply.status == 200, self.reply.body
        self.last_id, self.event = last_id, None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.pending.close()

    def next(self):
        """(type, path) of the next event; None at the end of the stream. `event` then has all of it."""
        fields = {}
        for line in self.pending.response:
            name, _, value = line.decode().rstrip("\n").partition(": ")
            if name:
                fields[name] = value
                continue
            self.last_id = fields.get("id", self.last_id)
            if "data" in fields:
                event = self.event = json.loads(fields["data"])
                validate(event, self.reply.content["x-event-data"])
                assert event["type"] == fields["event"], fields
                return event["type"], event["path"]
            fields = {}
        return None

    def take(self, count):
        return [self.next() for _ in range(count)]


class Api:
    """One caller at one server. Targets are without /v1; a body that is a dict goes as JSON."""

    def __init__(self, port, login=None, context=None, source="127.0.0.1"):
        self.port, self.login, self.context, self.source = port, login, context, source

    def as_caller(self, login=None, source="127.0.0.1"):
        return Api(self.port, login, self.context, source)

    def begin(self, method, target, body=None, headers=None):
        return Pending(self, method, target, body, headers)

    def get(self, target, headers=None):
        return self.begin("GET", target, None, headers).reply()

    def put(self, target, body=None, headers=None):
        return self.begin("PUT", target, body, headers).reply()

    def post(self, target, body=None, headers=None):
        return self.begin("POST", target, body, headers).reply()

    def delete(self, target, headers=None):
        return self.begin("DELETE", target, None, headers).reply()

    def txn(self, *ops, headers=None):
        return self.post("/txn", {"ops": list(ops)}, headers)

    def events(self, target, last_id=None, route="/events"):
        return Stream(self, target, last_id, route)

    def session(self, ttl="10m"):
        """The header that names a new session."""
        return {"Pando-Session": persist(lambda: self.post("/session", {"ttl": ttl}))["token"]}

    def wait_ready(self):
        """Until the API answers, which is a moment after the client port does."""
        pandotest.wait_until(lambda: web.Port(self.port).status("/v1/whoami") in (200, 401), "the data API")
        return self


def persist(request):
    """The reply to a request that may be repeated, once no election is in its way."""
    return pandotest.wait_until(lambda: (reply := request()).status not in (503, 504) and reply, "an answer")


def serve(t, settings=None, folder=None):
    """A pandod whose attribute `api` is an anonymous caller."""
    port = pandotest.free_port()
    server = t.server({"httpAddress": "127.0.0.1:%d" % port, "maxSessionTimeout": 600000,
                       "httpTimeoutMs": 600000, "4lw.commands.whitelist": "*", **(settings or {})}, folder=folder)
    server.api = Api(port).wait_ready()
    return server


def together(*work):
    """Runs functions beside each other, and returns their results."""
    results = [None] * len(work)

    def run(i):
        try:
            results[i] = work[i]()
        except Exception as error:  # pylint: disable=broad-except
            results[i] = error
    threads = [threading.Thread(target=run, args=(i,)) for i in range(len(work))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for result in results:
        if isinstance(result, Exception):
            raise result
    return results
