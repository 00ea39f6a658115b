"""Nodes and transactions, compared with what a client of the ZooKeeper protocol sees."""

import base64
import random

import httpapi
import web
import zkwire
from pandotest import metric

BAD = (400, "bad_request")


def create(path, **more):
    return {"op": "create", "path": path, **more}


def fill(server, paths):
    with server.client() as c:
        for at in range(0, len(paths), 1000):
            c.must("multi", [("create", path) for path in paths[at:at + 1000]])


def test_the_limit_of_a_transaction_is_the_stated_one(t, server):
    most = server.api.get("/limits")["maxTxnItems"]
    t.eq([server.api.txn(*[{"op": "get", "path": "/"}] * count).status for count in (most, most + 1)], [200, 400],
         "at the limit and above it")


def test_reads_open_no_session(t, server):
    api = server.api
    before = api.get("/nodes/?tree").index
    for target in "/nodes", "/nodes/?children", "/nodes/zookeeper?consistency=linearizable", "/whoami", "/locks/x":
        t.eq(api.get(target).status, 200, target)
    t.eq(api.get("/nodes/?tree").index, before, "nothing has entered the log")
    t.eq(metric(server, "zk_global_sessions"), 0, "sessions")


def test_bodies(t, server):
    api = server.api
    t.eq(api.put("/nodes/body", b"one").status, 201, "a new node")
    t.eq(api.put("/nodes/body/", b"two").status, 200, "the same node")
    with server.client() as c:
        data, stat = c.must("get", "/body")
        got = api.get("/nodes/body")
        t.eq((data, got["data"], got.etag), (b"two", "two", '"%d"' % stat.mzxid), "data and ETag")
        t.eq([got["stat"][key] for key in "czxid mzxid ctime mtime version cversion aversion".split()],
             list(stat[:7]), "the Stat")
        t.eq(api.get("/nodes/body?stat").json, {"path": "/body", "stat": got["stat"]}, "the Stat alone")
        for data in b"", "\0é\U0001f600\n".encode(), b"\xff", b"\xff\xfe", bytes(range(256)) * 4000:
            api.put("/nodes/body", data)
            t.ok(c.must("get", "/body")[0] == api.get("/nodes/body?raw").body == data, "raw bytes")
            shown = {key: value for key, value in api.get("/nodes/body").json.items() if key.startswith("data")}
            coded = {"data64": base64.b64encode(data).decode()}
            t.ok(shown == (coded if b"\xff" in data else {"data": data.decode()}), "as JSON")
            for body in shown, coded:
                c.must("set", "/body", b"other")
                api.put("/nodes/body?json", body)
                t.ok(c.must("get", "/body")[0] == data, "from JSON")
        api.put("/nodes/body?json", {"data": None})
        t.eq((c.must("get", "/body")[0], api.get("/nodes/body")["data"]), (None, None), "null data")
        api.put("/nodes/body", {"data": "x"})
        t.eq(c.must("get", "/body")[0], b'{"data": "x"}', "a JSON document is data like any other")
        t.eq(api.put("/nodes/body/a b?c", b"").outcome, BAD, "a question mark ends the path")
        t.eq(api.put("/nodes/body/é %+#", b"")["path"], "/body/é %+#", "an escaped name")
        t.eq(c.must("children", "/body"), ["é %+#"], "as others see it")
    t.eq(api.put("/nodes/body", b"x" * (1 << 20)).outcome, (413, "too_large"), "above jute.maxbuffer")


def test_head_has_the_headers_of_get(t, server):
    etag = server.api.put("/nodes/head", b"12345").etag
    connection = web.Port(server.api.port).connection()
    for target, wanted in ("/nodes/head?raw", [etag, "5"]), ("/events/head", [None, None]):
        connection.request("HEAD", "/v1" + target)
        response = connection.getresponse()
        t.eq([response.status, response.read(), response.headers["ETag"], response.headers["Content-Length"]],
             [200, b""] + wanted, target)
    connection.close()


def test_conditions(t, server):
    api = server.api
    first = api.put("/nodes/cas", b"1", {"If-None-Match": "*"})
    t.eq(api.put("/nodes/cas", b"", {"If-None-Match": "*"}).outcome, (412, "node_exists"), "create only")
    t.eq(api.put("/nodes/cas?create").outcome, (409, "node_exists"), "likewise")
    t.eq(api.get("/nodes/cas?raw", {"If-None-Match": first.etag}).status, 304, "unchanged")
    second = api.put("/nodes/cas", b"2", {"If-Match": first.etag})
    t.eq(api.get("/nodes/cas?raw", {"If-None-Match": first.etag}).body, b"2", "changed")
    t.eq(api.put("/nodes/cas", b"3", {"If-Match": first.etag}).outcome, (412, "changed"), "an old ETag")
    t.eq(api.put("/nodes/cas?version=0", b"3").outcome, (412, "changed"), "an old version")
    t.eq(api.delete("/nodes/cas", {"If-Match": first.etag}).outcome, (412, "changed"), "delete, with an old ETag")
    t.eq(api.delete("/nodes/cas", {"If-Match": second.etag}).status, 204, "and with the new one")
    t.eq(api.put("/nodes/cas", b"", {"If-Match": "*"}).outcome, (412, "no_node"), "set only")
    t.eq(api.put("/nodes/cas?version=0", b"").outcome, (404, "no_node"), "likewise")
    t.eq(api.put("/nodes/cas?create", b"anew")["stat"]["version"], first["stat"]["version"], "the same version again")
    for tag in first.etag, '"0"':
        t.eq(api.put("/nodes/cas", b"4", {"If-Match": tag}).outcome, (412, "changed"), "an earlier node's ETag")
    t.eq(api.put("/nodes/cas?version=0", b"5").status, 200, "the right version")
    t.eq(api.delete("/nodes/cas?version=1").status, 204, "likewise")
    t.eq(api.delete("/nodes/cas").outcome, (404, "no_node"), "gone")


def test_no_update_is_lost(t, server):
    api = server.api

    def count():
        api.put("/nodes/counter/made?parents", b"")
        done = 0
        while done < 10:
            old = api.get("/nodes/counter?raw")
            done += api.put("/nodes/counter", b"%d" % (int(old.body or 0) + 1), {"If-Match": old.etag}).status == 200
    httpapi.together(*[count] * 4)
    t.eq(api.get("/nodes/counter")["data"], "40", "the sum")


def test_kinds_of_node(t, server):
    api = server.api
    missing = api.put("/nodes/kinds/a/b", b"")
    t.eq((missing.outcome, missing["error"]["path"]), ((404, "no_node"), "/kinds/a/b"), "without parents")
    t.eq([api.put("/nodes/kinds/a/%s?sequential&parents" % name)["path"] for name in ("n-", "")],
         ["/kinds/a/n-0000000000", "/kinds/a/0000000001"], "sequential")
    api.put("/nodes/kinds/box?container")
    api.put("/nodes/kinds/brief?ttl=1h")
    t.eq(api.get("/nodes/kinds/box")["stat"].get("container"), True, "a container")
    t.eq([api.get("/nodes/kinds/brief")["stat"][key] for key in ("ttlMs", "ephemeralOwner")], [3600000, "0x0"], "a TTL")
    t.eq(api.put("/nodes/kinds/brief?ttl=1h").outcome, (409, "node_exists"), "a kind is never ignored")
    api.put("/nodes/zookeeper/quota/kinds/zookeeper_limits?parents", b"count=-1,bytes=-1=;byteHardLimit=5")
    api.put("/nodes/zookeeper/quota/kinds/zookeeper_stats", b"count=0,bytes=0")
    t.eq(api.put("/nodes/kinds", b"123456").outcome, (507, "quota_exceeded"), "a quota")


def test_acls(t, server):
    api, alice = server.api, server.api.as_caller("alice:secret")
    t.eq(alice.put("/nodes/acl?json", {"data": "mine", "acl": ["auth::cdrwa"]}).status, 201, "a private node")
    denied = api.get("/nodes/acl")
    t.eq((denied.outcome, denied.headers["WWW-Authenticate"][:6]), ((401, "forbidden"), "Basic "), "anonymous")
    for other in "alice:wrong", "bob:secret":
        caller = api.as_caller(other)
        for reply in caller.get("/nodes/acl"), caller.put("/nodes/acl", b"", {"If-Match": '"1"'}):
            t.eq(reply.outcome, (403, "forbidden"), other)
    with server.client() as c:
        c.must("auth", "digest", b"alice:secret")
        t.eq(c.must("get", "/acl")[0], b"mine", "the same identity on the client port")
        digest = c.must("get_acl", "/acl")[0][0][2]
    got = alice.get("/nodes/acl?acl")
    t.eq(got["acl"], ["digest:%s:cdrwa" % digest], "the ACL")
    wider = {"acl": got["acl"] + ["ip:127.0.0.2:r"]}
    t.eq(alice.put("/nodes/acl?acl", wider, {"If-Match": got.etag}).status, 200, "replaced")
    t.eq(alice.put("/nodes/acl?acl", wider, {"If-Match": got.etag}).outcome, (412, "changed"), "an old ETag")
    t.eq([api.as_caller(source=source).get("/nodes/acl").status for source in ("127.0.0.1", "127.0.0.2")], [401, 200],
         "by the caller's address")
    t.eq(alice.put("/nodes/acl?acl", {"acl": ["nobody:x:r"]}).outcome, (400, "bad_acl"), "an unknown scheme")
    t.eq(alice.put("/nodes/acl/a/b?parents").status, 201, "parents below a protected node")
    t.eq(api.put("/nodes/acl/a/c/d?parents").status, 401, "they inherit its ACL")
    t.eq(alice.put("/nodes/acl/a?acl", {"acl": ["world:anyone:cdrwa"]}).status, 200, "one is opened")
    t.eq(api.put("/nodes/acl/a/c/d?parents").status, 201, "only missing parents are created")
    t.ok({"path": "/acl", "error": "forbidden"} in api.get("/nodes?tree&depth=1")["nodes"], "within a subtree")


def pages(api, target, member):
    found, after = [], ""
    while after is not None:
        page = api.get("%s&after=%s" % (target, after))
        found += page[member]
        after = page.json.get("next")
    return found


def test_children_in_pages(t, server):
    api = server.api
    names = ["%x" % n for n in range(3000)]
    random.Random(1).shuffle(names)
    fill(server, ["/many"] + ["/many/" + name for name in names])
    t.ok(pages(api, "/nodes/many?children&limit=700", "children") == sorted(names), "all, in order")
    t.eq(pages(api, "/nodes/many?children&limit=3&prefix=ab&contains=b1", "children"), ["ab1"], "both filters")
    t.eq(pages(api, "/nodes/many?children&limit=7&contains=ff", "children"),
         sorted(name for name in names if "ff" in name), "a search")
    t.eq(len(api.get("/nodes/many?children")["children"]), 1000, "the default limit")
    examined = metric(server, "zk_pando_children_examined")
    t.ok("next" not in api.get("/nodes/many?children&limit=3000").json, "a full last page")
    t.eq(metric(server, "zk_pando_children_examined") - examined, 3000, "read in one step, as a snapshot")
    t.eq(api.get("/nodes/many/0?children")["children"], [], "none")


def test_subtrees(t, server):
    api = server.api
    paths = ["/t", "/t/a", "/t/a/x", "/t/a/x/y", "/t/a/z", "/t/a-b", "/t/b", "/t/b/x", "/t/c"]
    api.txn(*[create(path, data=path) for path in paths])
    for limit in 1, 2, 4, 100:
        found = pages(api, "/nodes/t?tree&limit=%d" % limit, "nodes")
        t.eq([(node["path"], node["data"]) for node in found], list(zip(paths, paths)), "pages of %d" % limit)
    found = pages(api, "/nodes/t?tree&depth=1&limit=2&data=false", "nodes")
    t.eq([(node["path"], "data" in node) for node in found], [(p, False) for p in paths if p.count("/") < 3], "depth")
    t.eq([node["path"] for node in api.get("/nodes/t?tree&contains=x")["nodes"]], ["/t/a/x", "/t/b/x"], "a search")
    t.eq(api.get("/nodes/t?tree&after=/t/a/gone/too&limit=1")["nodes"][0]["path"], "/t/a/x", "after a deleted node")
    t.eq(api.get("/nodes?tree&after=/s&limit=1")["nodes"][0]["path"], "/t", "from the root")
    for n in range(6):
        api.put("/nodes/t/c/%d" % n, b"x" * 1000000)
    t.eq(api.get("/nodes/t/c?tree")["next"], "/t/c/4", "a page ends when it is large")
    t.eq(api.txn(*[{"op": "get", "path": "/t/c/%d" % n} for n in range(6)]).outcome, (413, "too_large"), "too much")

    with server.client() as c:
        t.eq(api.get("/nodes/t/c?count")["descendants"], len(c.must("children", "/t/c")), "the count")
    t.eq(api.delete("/nodes/t").outcome, (409, "not_empty"), "a plain delete")
    api.put("/nodes/t/b?acl", {"acl": ["world:anyone:ra"]})
    t.eq(api.delete("/nodes/t?recursive").outcome, (401, "forbidden"), "one node may not go")
    t.eq(api.get("/nodes/t/c/5?stat").status, 200, "so none has gone")
    api.put("/nodes/t/b?acl", {"acl": ["world:anyone:cdrwa"]})
    t.eq(api.delete("/nodes/t?recursive", {"If-Match": '"1"'}).outcome, (412, "changed"), "with an old ETag")
    t.eq(api.delete("/nodes/t?recursive", {"If-Match": api.get("/nodes/t").etag}).status, 204, "the whole subtree")
    t.eq(api.get("/nodes/t?tree").outcome, (404, "no_node"), "gone")
    fill(server, ["/wide"])
    for name in "abcdefghijk":
        api.txn(create("/wide/" + name * 400000))
    t.eq(api.delete("/nodes/wide?recursive").outcome, (413, "too_large"), "more than a transaction holds")
    api.txn({"op": "delete", "path": "/wide/" + "a" * 400000})
    t.eq(api.delete("/nodes/wide?recursive").status, 204, "more than a request could name")


def test_pages_in_progress_share_a_budget(t, _):
    with httpapi.serve(t, {"httpMaxBufferBytes": "1m", "httpMaxBodyBytes": "256k"}) as small:
        api = small.api
        for i in range(8):
            api.put("/nodes/big/lock-%010d?parents" % i, b"x" * 200000)
        t.eq(len(api.get("/nodes/big?tree")["nodes"]), 9, "a subtree is streamed, and needs none of it")
        t.eq(api.get("/nodes/big?tree&contains=none")["nodes"], [], "a page without nodes")
        t.eq(api.get("/locks/big").outcome, (413, "too_large"), "a reply without pages")
        for target in "/nodes/big?tree", "/locks/big?limit=1":
            t.eq([api.get(target).status for _ in range(8)], [200] * 8, "each gives its share back")


def test_transactions(t, server):
    api = server.api
    done = api.txn(create("/x", data="1"), create("/x/n-", sequential=True, data64="/w=="),
                   create("/x/c", container=True), create("/x/t", ttl="1h", acl=["world:anyone:r"]),
                   {"op": "set", "path": "/x", "data": "2", "version": 0},
                   {"op": "check", "path": "/x", "version": 1}, {"op": "delete", "path": "/x/c"})
    t.eq([result["path"] for result in done["results"]], ["/x", "/x/n-0000000000", "/x/c", "/x/t", "/x", "/x", "/x/c"],
         "results")
    t.eq({result["stat"]["mzxid"] for result in done["results"][:5]}, {done["zxid"]}, "one zxid")
    for op, outcome in (({"op": "check", "path": "/x", "version": 0}, (412, "changed")),
                        (create("/x"), (409, "node_exists")), ({"op": "delete", "path": "/x/c"}, (404, "no_node"))):
        failed = api.txn(create("/x/never"), op, create("/x/nor"))
        t.eq((failed.outcome, failed["error"]["operation"], failed["error"]["path"]), (outcome, 1, op["path"]), "fails")
    got = api.post("/txn?consistency=linearizable",
                   {"ops": [{"op": "get", "path": path} for path in ("/x", "/x/never", "/x/n-0000000000")]})["results"]
    t.eq([got[0]["data"], got[1]["error"], got[2]["data64"]], ["2", "no_node", "/w=="], "reads")


def test_conditional_transactions(t, server):
    api = server.api
    made = api.txn({"op": "check", "path": "/if", "absent": True}, create("/if/a/b", data="1", parents=True))
    t.eq(api.get("/nodes/if")["stat"]["czxid"], made["zxid"], "parents in the same write")
    put = api.put("/nodes/if/c/d/e?parents")
    t.eq(api.get("/nodes/if/c")["stat"]["czxid"], put["stat"]["czxid"], "also those of a PUT")

    def run(*conditions, ops=(), otherwise=()):
        return api.post("/txn", {"if": list(conditions), "ops": list(ops), "else": list(otherwise)})
    node = {"path": "/if/a/b"}
    for more, branch in (({"exists": True}, "then"), ({"exists": False}, "else"), ({"data": "1"}, "then"),
                         ({"data64": "Mg==", "is": "<"}, "then"), ({"version": 0, "is": "!="}, "else"),
                         ({"mzxid": made["zxid"]}, "then"), ({"numChildren": 0, "is": ">"}, "else")):
        t.eq(run({**node, **more})["branch"], branch, repr(more))
    got = run({**node, "version": 7}, ops=[create("/if/never")],
              otherwise=[{"op": "get", "path": "/if/never"}, {"op": "get", **node}])["results"]
    t.eq([got[0]["error"], got[1]["data"]], ["no_node", "1"], "the else branch reads")
    failed = run({**node, "version": 7}, ops=[create("/if/never")],
                 otherwise=[{"op": "get", "path": "/if/never"}, create("/if/a")])
    t.eq((failed.outcome, *map(failed["error"].get, ("branch", "operation", "path"))),
         ((409, "node_exists"), "else", 1, "/if/a"), "a branch that fails")
    api.txn(create("/if/secret", acl=["world:anyone:a"]))
    failed = run({**node, "version": 0}, {"path": "/if/secret", "data": ""})
    t.eq((failed.outcome, failed["error"]["path"]), ((401, "forbidden"), "/if/secret"), "a condition needs read")
    for bad in node, {**node, "version": 0, "mzxid": 1}, {**node, "version": "0"}, {**node, "data": "", "is": "~"}:
        t.eq(run(bad).outcome, BAD, repr(bad))
    t.eq(api.post("/txn", {"ops": [create("/if/x")], "else": []}).outcome, BAD, "else without if")
    t.eq(api.txn(create("/if" + "/p" * 3000, parents=True)).outcome, (413, "too_large"), "too many parents")
    t.eq(api.txn({"op": "delete", "path": "/if", "recursive": True}).status, 200, "a recursive delete")
    t.eq(api.get("/nodes/if").status, 404, "gone")


def test_bad_requests_change_nothing(t, server):
    api = server.api
    for target in "/nodes//a", "/nodes/a//b", "/nodes/a/./b", "/nodes/a/..", "/nodes/\x01", "/nodes/\U0001f600":
        t.eq(api.put(target + "?parents").outcome, (400, "bad_path"), repr(target))
    for query in ("rwa", "raw&stat", "raw=yes", "limit=5", "children&limit=0", "children&limit=10001",
                  "children&depth=1", "tree&after=/zookeeperx", "acl&index=1", "index=-1", "index=99999999999999999999",
                  "index=1&wait=30", "index=1&wait=11m", "consistency=strong"):
        t.eq(api.get("/nodes/zookeeper?" + query).outcome, BAD, query)
    for query, headers in (("versoin=1", {}), ("create&version=1", {}), ("container&sequential", {}), ("ttl=0", {}),
                           ("ttl=20000d", {}), ("", {"If-Match": "5"}), ("", {"If-Match": 'W/"5"'}),
                           ("", {"If-None-Match": '"5"'}), ("version=1", {"If-Match": "*"}),
                           ("", {"Idempotency-Key": ""}), ("", {"Idempotency-Key": "k" * 256})):
        t.eq(api.put("/nodes/bad?" + query, b"", headers).outcome, BAD, "%s %s" % (query, headers))
    for body in (b"", b"[]", b"{", b'"\xff"', b'{"data":"a","data":"b"}', b"[" * 5000, {"date": "x"}, {"": 1},
                 {"data": 5}, {"data": "", "data64": ""}, {"data64": "abc"}, {"data64": "a=bc"}, {"acl": []},
                 {}, {"acl": ["world:r"]}, {"acl": ["world:anyone:x"]}, {"acl": [5]}):
        t.eq(api.put("/nodes/bad?json", body).outcome, BAD, repr(body)[:40])
    for op in (5, {}, {"op": "make", "path": "/y"}, create("y"), create("/y\0"), create("/y", version=1),
               create("/y", sequential=1), {"op": "get", "path": "/"}, {"op": "set", "path": "/"},
               {"op": "delete", "path": "/y", "version": 1 << 32}, {"op": "delete", "path": "/y", "version": "1"}):
        refused = api.txn(create("/bad"), op)
        t.eq((refused.outcome, refused["error"]["message"][:7]), (BAD, "ops[1]:"), repr(op))
    t.eq([api.txn(*[create("/bad")] * n).outcome for n in (0, 1001)], [BAD, BAD], "too few or too many")
    t.eq(api.delete("/nodes/?recursive").outcome, BAD, "the root")
    t.eq(api.get("/nodes/bad").status, 404, "nothing was made")


def test_sockets_cannot_use_the_channels_operations(t, server):
    delegation = zkwire.i64(0) + zkwire.buf(b"") + zkwire.i64(-1) + zkwire.buf(b"") * 2 + zkwire.i32(1)
    with server.client() as c:
        body = zkwire.i64(c.session.id) + delegation + zkwire.body_create("/smuggled")
        t.eq([c.call_raw(1030, body).err, c.call_raw(1031, b"").err], [-6, -6], "UNIMPLEMENTED")
        t.eq(c.err("exists", "/smuggled"), zkwire.NONODE, "nothing was made")


def test_an_etag_matches_no_later_node(t, server):
    api, owner = server.api, server.api.as_caller("owner:secret")
    opened, closed = {"acl": ["world:anyone:cdrwa"]}, {"data": "private", "acl": ["auth::cdrwa"]}
    api.put("/nodes/reborn")
    stale = {"If-Match": api.get("/nodes/reborn?acl").etag}
    api.delete("/nodes/reborn")
    t.eq(api.put("/nodes/reborn?acl", opened, stale).outcome, (412, "no_node"), "while there is none")
    of_data = owner.put("/nodes/reborn?json", closed).etag
    for tag in stale["If-Match"], '"0"', of_data:
        t.eq(owner.put("/nodes/reborn?acl", opened, {"If-Match": tag}).outcome, (412, "changed"), tag)
    t.eq(api.get("/nodes/reborn").status, 401, "the node stays private")
    fresh = {"If-Match": owner.get("/nodes/reborn?acl").etag, "Idempotency-Key": "reborn"}
    done = owner.put("/nodes/reborn?acl", opened, fresh)
    t.eq((done.status, done.etag), (200, api.get("/nodes/reborn?acl").etag), "its own ETag")
    api.delete("/nodes/reborn")
    t.eq(owner.put("/nodes/reborn?acl", opened, fresh).body, done.body, "a retry gets the first reply")


def test_a_condition_is_never_ignored(t, server):
    api = server.api
    for headers in {"If-Match": '"1"'}, {"If-None-Match": "*"}:
        for reply in (api.txn(create("/ignored"), headers=headers), api.post("/session", None, headers),
                      api.post("/history/restore/ignored?at=1", None, headers)):
            t.eq((reply.outcome, "apply only" in reply["error"]["message"]), ((400, "bad_request"), True),
                 repr(headers))


def test_values_in_a_subtree(t, server):
    def found(query):
        return [(node["path"], node.get("data")) for node in server.api.get("/nodes/v?tree&" + query)["nodes"]]
    server.api.txn(create("/v", data=None), create("/v/a", data="a木x"), create("/v/x", data="b"))
    t.eq(found("truncate=3"), [("/v", None), ("/v/a", "a"), ("/v/x", "b")], "cut between characters")
    t.eq(found("contains=x&in-data&data=false"), [("/v/a", None), ("/v/x", None)], "by value or name")
    t.eq(server.api.get("/nodes/v?children&in-data").outcome, (400, "bad_request"), "a listing has no values")


def test_counters_in_a_transaction(t, server):
    api = server.api
    amend, lift = {"op": "amend", "path": "/k", "version": 4}, {"op": "raise", "path": "/k", "sequence": 7}
    for ops in [lift, lift], [lift, amend], [{**lift, "sequence": -1}], [{**amend, "aversion": 1 << 31}]:
        t.eq(api.txn(create("/k"), *ops).outcome, (400, "bad_request"), repr(ops))
    t.eq(api.txn(create("/k"), amend, lift)["results"][2]["stat"]["version"], 4, "the version")
    t.eq(api.put("/nodes/k/n?sequential", b"")["path"], "/k/n0000000007", "the next number")


def test_a_large_delete_is_undone_in_parts(t, server):
    api, limits = server.api, "/nodes/zookeeper/quota/parts/zookeeper_limits"
    for name in "abc":
        api.put("/nodes/parts/big/%s?parents" % name, name.encode() * 600000)
    zxid = int(api.delete("/nodes/parts/big?recursive").headers["Pando-Index"])
    undo = "/history/undo/parts?id=0x%x" % zxid
    t.eq(api.post(undo).outcome, (413, "too_large"), "without split")
    plan = api.post(undo + "&split&dry-run&data")
    t.eq((plan["transactions"], [step.get("after", {"data": "-"})["data"][:1] for step in plan["steps"]]),
         (3, ["", "a", "b", "-"]), "the plan, with the first values")
    api.txn(create(limits[6:], data="count=-1,bytes=-1=;byteHardLimit=1300000", parents=True),
            create("/zookeeper/quota/parts/zookeeper_stats", data="count=0,bytes=0"))
    stopped = api.post(undo + "&split")
    t.eq((stopped.status, b"repeat the request" in stopped.body), (507, True), "stopped halfway by a quota")
    api.put(limits, b"count=-1,bytes=-1")
    t.eq(api.post(undo + "&split")["complete"], True, "continued")
    t.eq([node["data"] for node in api.get("/nodes/parts/big?tree&truncate=1")["nodes"]], ["", *"abc"], "the nodes")
    steps = api.post("/history/restore/parts?at=%d&dry-run&data" % zxid)["steps"]
    t.eq((len(steps[0]["before"]["data"]), "after" in steps[0]), (600000, False), "the values of a restore")


def test_a_written_container_becomes_persistent(t, server):
    api = server.api
    for path, query, body in ("/by-data", "", b"kept"), ("/by-acl", "?acl", {"acl": ["ip:127.0.0.1:cdrwa"]}):
        api.put("/nodes%s?container" % path, b"kept")
        tag = api.get("/nodes" + path + query).etag
        t.eq(api.put("/nodes" + path + query, body, {"If-Match": tag}).status, 200, path)
        node = api.get("/nodes" + path)
        t.eq((node["data"], node["stat"].get("container")), ("kept", None), "it is persistent")
        t.eq(api.put("/nodes" + path + query, body, {"If-Match": tag}).status, 412, "a stale condition")
    api.put("/nodes/foreign?container&json", {"data": "old", "acl": ["world:anyone:cdrw"]})
    t.eq((api.put("/nodes/foreign", b"new").status, api.get("/nodes/foreign")["data"]), (401, "old"), "without admin")


def test_a_plain_value_does_not_replace_a_secret(t, server):
    api, stored = server.api, b"{cipher}pando:1:key:" + b"A" * 88
    tag = api.put("/nodes/password", stored).etag
    t.eq([api.put("/nodes/password", b"v", headers).outcome for headers in (None, {"If-Match": tag})],
         [(409, "encrypted")] * 2, "refused")
    failed = api.txn({"op": "check", "path": "/"}, {"op": "set", "path": "/password", "data": "v"})
    t.eq((failed.code, failed["error"]["operation"]), ("encrypted", 1), "in a transaction")
    t.eq(api.put("/nodes/password", stored).status, 200, "another secret")
    t.eq((api.put("/nodes/password?plaintext", b"v").status, api.get("/nodes/password")["data"]), (200, "v"), "told to")


def test_a_transaction_makes_a_container_persistent(t, server):
    api = server.api
    sets = [{"op": "set", "path": "/in-txn-" + name, "data": "kept"} for name in "abc"]
    for op in sets:
        api.put("/nodes%s?container" % op["path"], b"")
    failed = api.txn(*sets, {"op": "delete", "path": "/in-txn-none"})
    t.eq((failed["error"]["operation"], failed["error"]["path"]), (3, "/in-txn-none"), "the index of a failure")
    ops = [sets[0], sets[1], {"op": "amend", "path": sets[1]["path"], "version": 9}, sets[2]]
    done = api.post("/txn", {"if": [{"path": "/", "exists": True}], "ops": ops, "else": [sets[0]]})
    t.eq([result["path"] for result in done["results"]], [op["path"] for op in ops], "one result for each")
    nodes = [api.get("/nodes" + op["path"]) for op in sets]
    t.eq([(node["data"], node["stat"].get("container")) for node in nodes], [("kept", None)] * 3, "the nodes")
