"""Every list of /v1 and /commands is streamed. Those of /v1 are longer, as JSON, than a reply may be in memory."""

import contextlib
import json

import pytest

import pandotest
import web
import zkwire

pytestmark = pytest.mark.asan

BUFFER_BYTES = 1 << 20
DATA = "\x01" * 2000  # six times as long in JSON
NAMES = [f"{i:04}" + '"' * 2000 for i in range(600)]  # twice as long; more than one of the server's pages
COUNT = 100


def open_session(http):
    return {"Pando-Session": http.request("POST", "/v1/session", body='{"ttl": "1h"}').json["token"]}


def create(http, path, session=None, data=""):
    reply = http.request("PUT", "/v1/nodes" + path.replace('"', "%22"), session, data)
    assert reply.status == 201, reply.body
    return reply.json


def sized_body(http, method, path, headers=None):
    """Over HTTP/1.0. It is empty unless the reply has announced exactly its length."""
    lines = "".join(f"{name}: {value}\r\n" for name, value in (headers or {}).items())
    with http.socket() as sock:
        sock.sendall(f"{method} {path} HTTP/1.0\r\n{lines}\r\n".encode())
        head, _, body = web.read_all(sock).partition(b"\r\n\r\n")
    return body if b"Content-Length: %d" % len(body) in head.split(b"\r\n") else b""


@pytest.fixture(scope="module")
def http():
    return web.Port()


@pytest.fixture(scope="module")
def server(http):
    with pandotest.Pandod({"httpAddress": http.address, "httpMaxBufferBytes": BUFFER_BYTES, "httpMaxBodyBytes": "512k",
                           "maxSessionTimeout": 3600000, "unsafeNoFsync": "yes", "maxClientCnxns": 0,
                           "history.exclude": "/r/secret", "4lw.commands.whitelist": "*"}) as server:
        pandotest.wait_until(lambda: http.status("/readyz") == 200, "the start")
        yield server


def test_commands(t, http, server):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(server.client(timeout=600000 + i % 3)) for i in range(2 * COUNT)]
        ids = {client.session.id for client in clients}
        owned = {client.session.id: [f"/{i}-{name}" for name in NAMES[:20]] for i, client in enumerate(clients[:2])}
        watched = [f"/{i:02}{DATA}" for i in range(25)]
        for client in clients[:2]:
            for path in owned[client.session.id]:
                client.must("create", path, flags=zkwire.EPHEMERAL)
            for path in watched:
                client.err("exists", path, watch=True)

        t.ok(ids <= {one["session_id"] for one in listing(t, http, "cons")["connections"]}, "connections")
        t.ok(len(listing(t, http, "stats")["connections"]) >= len(ids), "the same in brief")
        dump = listing(t, http, "dump")
        t.ok(ids <= {one for some in dump["expiry_time_to_session_ids"].values() for one in some}, "deadlines")
        t.ok({int(one): sorted(paths) for one, paths in dump["session_id_to_ephemeral_paths"].items()} == owned, "dump")
        t.ok(ids <= {int(one["id"], 16) for one in listing(t, http, "sessions")["sessions"]}, "sessions")
        page = listing(t, http, f"sessions?limit=1&from={min(owned):x}")
        t.ok(sorted(page["sessions"][0]["ephemerals"]) == owned[min(owned)], "one session")
        t.ok(listing(t, http, "wchp")["path_to_session_ids"] == dict.fromkeys(watched, sorted(owned)), "by path")
        by_session = listing(t, http, "wchc").get("session_id_to_watched_paths")
        t.ok(by_session == {str(one): watched for one in owned}, "watches")


def long_reply(t, http, path, method="GET", headers=None):
    """Another client leaves in the middle of the same reply."""
    leaving = http.connection()
    leaving.sock = http.socket(receive_buffer=1 << 14)
    leaving.request(method, "/v1/" + path, headers=headers or {})
    leaving.getresponse().close()
    leaving.close()
    reply = http.request(method, "/v1/" + path, headers)
    t.ok(reply.status == 200 and len(reply.body) > BUFFER_BYTES, f"{path}: {reply.body[:200]}")
    if "?children" not in path:
        t.ok(sized_body(http, method, "/v1/" + path, headers).endswith(b"}\n"), path + " has a length for HTTP/1.0")
    return reply.json


@pytest.mark.usefixtures("server")
def test_large_values(t, http):
    for name, data in ("text", '\u00e4"\1'.encode() * 100000), ("binary", b"\xff" * 400000):
        create(http, f"/v/{name}?parents", data=data)
        t.ok(sized_body(http, "GET", "/v1/nodes/v/" + name) == http.get("/v1/nodes/v/" + name).body, name)
    t.ok(sized_body(http, "GET", "/v1/nodes/v?tree").endswith(b"}\n"), "a page of the tree")


@pytest.mark.usefixtures("server")
def test_names(t, http):
    session = open_session(http)
    paths = [create(http, f"/n/{name}?ephemeral&parents", session)["path"] for name in NAMES]
    t.ok(long_reply(t, http, "nodes/n?children").get("children") == NAMES, "children")
    t.ok(long_reply(t, http, "nodes/n?children&limit=599").get("next") == NAMES[598], "a page of them")
    t.ok(long_reply(t, http, "session", headers=session).get("ephemerals") == paths, "a session's nodes")


@pytest.mark.usefixtures("server")
def test_history(t, http):
    empty = create(http, "/h")["stat"]["czxid"]
    full = [create(http, f"/h/{i}", data=DATA) for i in range(COUNT)][-1]["stat"]["czxid"]
    for method, path, key, version in (("GET", f"changes/h?scope=tree&from={empty}", "changes", "after"),
                                       ("GET", f"nodes/h?scope=tree&at={full}", "nodes", None),
                                       ("GET", f"diff/h?from={empty}", "differences", "after"),
                                       ("POST", f"restore/h?at={empty}&dry-run&data", "steps", "before")):
        items = long_reply(t, http, "history/" + path, method).get(key, [])
        t.eq([item.get(version, item).get("data") for item in items].count(DATA), COUNT, key)


@pytest.mark.usefixtures("server")
def test_locks(t, http):
    session = open_session(http)
    nodes = [create(http, "/l/x__lock__?ephemeral&sequential&parents", session, DATA)["path"] for _ in range(COUNT)]
    line = long_reply(t, http, "locks/l")
    t.eq([[one["node"] for one in line[key]] for key in ("holders", "waiters")], [nodes[:1], nodes[1:]], "the line")
    t.eq([one["node"] for one in long_reply(t, http, "history/locks/l")["tenures"]], nodes, "its history")


@pytest.mark.usefixtures("server")
def test_incomplete_restore(t, http):
    """The history leaves out /r/secret, so the plan comes inside an error."""
    empty = create(http, "/r/secret?parents")["stat"]["czxid"]
    for i in range(COUNT):
        create(http, f"/r/{i}", data=DATA)
    reply = http.request("POST", f"/v1/history/restore/r?at={empty}&data")
    t.eq((reply.error(), len(reply.body) > BUFFER_BYTES), ((409, "incomplete"), True), "the error")
    steps = reply.json["error"]["restored"]["steps"]
    t.eq([step["before"]["data"] for step in steps if step["action"] == "delete"], [DATA] * COUNT, "its plan")


def as_zookeeper_prints(value, indent="\n"):
    if isinstance(value, list):
        return "[" + ",".join(" " + as_zookeeper_prints(item, indent) for item in value) + " ]"
    if isinstance(value, dict):
        lines = [f"{indent}  {json.dumps(key)} : {as_zookeeper_prints(value[key], indent + '  ')}" for key in value]
        return "{" + ",".join(lines) + (indent if value else " ") + "}"
    return json.dumps(value)


def listing(t, http, command):
    """Requests that come together share a reply. All but the last of these clients leave in the middle of it."""
    connections = [http.connection() for _ in range(5)]
    for connection, method in zip(connections, ("GET", "GET", "HEAD", "GET", "GET")):
        connection.sock = http.socket(receive_buffer=1 << 12)
        connection.request(method, "/commands/" + command)
    for connection in connections:
        with contextlib.closing(connection), connection.getresponse() as reply:
            text = reply.read(None if connection is connections[-1] else 1).decode()
    t.eq((reply.status, reply.chunked), (200, True), command + " is streamed")
    t.ok(text == as_zookeeper_prints(json.loads(text)) + "\n", command + " has ZooKeeper's layout")
    t.ok(sized_body(http, "GET", "/commands/" + command), command + " has a length for HTTP/1.0")
    return json.loads(text)


@pytest.mark.usefixtures("server")
def test_configuration(t, http):
    values = {f"key{i}": DATA for i in range(COUNT)}
    create(http, "/config/layers/shop?parents", data="".join(f"{key}={value}\n" for key, value in values.items()))
    sources = long_reply(t, http, "config/shop/default").get("propertySources", [])
    t.ok([source for source in sources if source["source"]] == [{"name": "shop", "source": values}], "for Spring")
    t.ok(long_reply(t, http, "config/shop/default?format=json") == values, "resolved")
    create(http, "/config/layers/vast", data=f"a={DATA}\n" + "".join(f"key{i}=${{a}}\n" for i in range(3000)))
    t.eq(http.get("/v1/config/vast/default?format=json").error(), (413, "too_large"), "too long even as pairs")
