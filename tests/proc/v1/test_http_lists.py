#!/usr/bin/env python3
"""Every list of /v1 is streamed. Each one here is longer, as JSON, than a reply may be in memory."""

import os
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..", "lib/python")]

import pandotest  # noqa: E402
import web  # noqa: E402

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


def long_reply(t, http, path, method="GET", headers=None):
    """Another client leaves in the middle of the same reply."""
    leaving = http.connection()
    leaving.sock = http.socket(receive_buffer=1 << 14)
    leaving.request(method, "/v1/" + path, headers=headers or {})
    leaving.getresponse().close()
    leaving.close()
    reply = http.request(method, "/v1/" + path, headers)
    t.ok(reply.status == 200 and len(reply.body) > BUFFER_BYTES, f"{path}: {reply.body[:200]}")
    return reply.json


def names(t, http):
    session = open_session(http)
    paths = [create(http, f"/n/{name}?ephemeral&parents", session)["path"] for name in NAMES]
    t.ok(long_reply(t, http, "nodes/n?children").get("children") == NAMES, "children")
    t.ok(long_reply(t, http, "nodes/n?children&limit=599").get("next") == NAMES[598], "a page of them")
    t.ok(long_reply(t, http, "session", headers=session).get("ephemerals") == paths, "a session's nodes")


def history(t, http):
    empty = create(http, "/h")["stat"]["czxid"]
    full = [create(http, f"/h/{i}", data=DATA) for i in range(COUNT)][-1]["stat"]["czxid"]
    for method, path, key, version in (("GET", f"changes/h?scope=tree&from={empty}", "changes", "after"),
                                       ("GET", f"nodes/h?scope=tree&at={full}", "nodes", None),
                                       ("GET", f"diff/h?from={empty}", "differences", "after"),
                                       ("POST", f"restore/h?at={empty}&dry-run&data", "steps", "before")):
        items = long_reply(t, http, "history/" + path, method).get(key, [])
        t.eq([item.get(version, item).get("data") for item in items].count(DATA), COUNT, key)


def locks(t, http):
    session = open_session(http)
    nodes = [create(http, "/l/x__lock__?ephemeral&sequential&parents", session, DATA)["path"] for _ in range(COUNT)]
    line = long_reply(t, http, "locks/l")
    t.eq([[one["node"] for one in line[key]] for key in ("holders", "waiters")], [nodes[:1], nodes[1:]], "the line")
    t.eq([one["node"] for one in long_reply(t, http, "history/locks/l")["tenures"]], nodes, "its history")


def main():
    t, http = pandotest.Runner(*pandotest.arguments(__doc__)), web.Port()
    with pandotest.Pandod({"httpAddress": http.address, "httpMaxBufferBytes": BUFFER_BYTES, "httpMaxBodyBytes": "512k",
                           "maxSessionTimeout": 3600000, "unsafeNoFsync": "yes"}):
        pandotest.wait_until(lambda: http.status("/readyz") == 200, "the start")
        for case in names, history, locks:
            t.run(case.__name__, case, http)
    t.finish()


if __name__ == "__main__":
    main()
