"""The history: changes, old states, tenures, restores and the stream with values. The server is restarted."""

import base64
import contextlib
import datetime

import consul_cluster
import httpapi
from cases.nodes import BAD, create
from cases.security import digest
from history_load import SMALL_HISTORY, flood
from pandotest import wait_until

OPEN = ["world:anyone:cdrwa"]


@contextlib.contextmanager
def fixture(t):
    with httpapi.serve(t, {"minSessionTimeout": 200, "extendedTypesEnabled": "true"}) as server:
        yield server


def restart(server, settings=()):
    server.terminate()
    server.settings.update(settings)
    server.start()
    server.api.wait_ready()


def now(api):
    return api.get("/history")["newestZxid"]


def pages(api, target, key):
    found, after = [], ""
    while after is not None:
        reply = api.get("%s&after=%s" % (target, after))
        found, after = found + reply[key], reply.json.get("next")
    return found


def brief(change):
    return change["event"], change["path"], *(change.get(side, {}).get("data") for side in ("before", "after"))


def test_changes_in_pages(t, server):
    api, start = server.api, now(server.api)
    api.txn(create("/c", data="1"), create("/c/a"), create("/c/a/b"))
    middle = api.put("/nodes/c", b"2").index
    api.delete("/nodes/c?recursive")
    made = [("created", "/c", None, "1"), ("created", "/c/a", None, ""), ("created", "/c/a/b", None, ""),
            ("changed", "/c", "1", "2"),
            ("deleted", "/c/a/b", "", None), ("deleted", "/c/a", "", None), ("deleted", "/c", "2", None)]

    def listed(query):
        return [brief(change) for change in pages(api, "/history/changes/c?limit=2&" + query, "changes")]
    t.eq(listed("scope=tree"), made, "pages that end inside a transaction")
    t.eq(listed("scope=tree&order=newest&consistency=linearizable"), made[::-1], "newest first")
    t.eq(listed("scope=children&from=%d&to=%d" % (start, middle)), [made[0], made[1], made[3]], "a range")
    t.eq(listed("from=%d&data=false" % middle), [("deleted", "/c", None, None)], "one node, without data")
    last = api.get("/history/changes/c?order=newest")["changes"][0]
    t.ok(last["http"] and last["address"].startswith("127.0.0.1") and last["before"]["acl"] == OPEN, repr(last))


def test_states_and_their_differences(t, server):
    api = server.api
    then = api.txn(create("/s", data="old"), create("/s/a", data64="/w=="), create("/s/b"), create("/s/b/c")).index
    made_at = api.get("/nodes/s")["stat"]["ctime"]
    wait_until(lambda: api.put("/nodes/tick", b"")["stat"]["mtime"] > made_at, "the clock to move")
    api.txn({"op": "set", "path": "/s", "data": "new"}, {"op": "delete", "path": "/s/a"}, create("/s/z"))
    nodes = pages(api, "/history/nodes/s?scope=tree&limit=1&consistency=local&at=%d" % then, "nodes")
    t.eq([(node["path"], node.get("data"), node.get("data64")) for node in nodes],
         [("/s", "old", None), ("/s/a", None, "/w=="), ("/s/b", "", None), ("/s/b/c", "", None)], "the old subtree")
    time = datetime.datetime.fromtimestamp(made_at / 1000, datetime.timezone.utc).isoformat(timespec="milliseconds")
    t.eq(api.get("/history/nodes/s?at=" + time.replace("+00:00", "Z"))["nodes"][0]["data"], "old", "by time")
    t.ok(api.get("/history?at=" + time.replace("+", "%2B"))["at"] >= then, "the zxid of that time")
    t.ok("data" not in api.get("/history/nodes/s?at=now&data=false")["nodes"][0], "without data")
    t.eq(api.get("/history/nodes/s/z?at=%d" % then).outcome, (404, "no_node"), "a later node")
    found = api.get("/history/diff/s?from=%d&consistency=local" % then)["differences"]
    t.eq([(each["path"], each["change"]) for each in found],
         [("/s", "changed"), ("/s/a", "deleted"), ("/s/z", "created")], "the differences")
    t.eq((found[0]["before"]["data"], found[0]["after"]["data"]), ("old", "new"), "their values")
    t.eq(api.get("/history/diff/s?from=%d&to=%d&data=false" % (then, then))["differences"], [], "one state twice")
    t.eq(api.get("/history/diff/never?from=%d" % then).outcome, (404, "no_node"), "a mistyped path")


def test_restore(t, server):
    api, session = server.api, server.api.session()
    api.txn(create("/r", data="old"), create("/r/q"), create("/r/q/n-", sequential=True), create("/r/p"),
            create("/r/p/n-", sequential=True), create("/r/ttl", ttl="1h"), create("/r/null", data=None))
    then = api.put("/nodes/r/gone?ephemeral", b"", session).index

    def tree():
        return [(node["path"], node["data"], node["acl"], node["stat"].get("ttlMs"))
                for node in api.get("/history/nodes/r?at=now&scope=tree")["nodes"]]
    before = [node for node in tree() if node[0] != "/r/gone"]
    api.txn(*({"op": "delete", "path": "/r/" + name, "recursive": True} for name in ("q", "p", "ttl", "null", "gone")),
            {"op": "set", "path": "/r", "data": "new"}, create("/r/extra"))
    api.put("/nodes/r?acl", {"acl": OPEN + ["ip:127.0.0.1:r"]})
    target = "/history/restore/r?at=%d" % then
    for write in (lambda: api.put("/nodes/r/extra", b"x"), lambda: api.put("/nodes/r/extra/child"),
                  lambda: api.put("/nodes/r/late"), lambda: api.put("/nodes/r/late?acl", {"acl": OPEN})):
        plan = api.post(target + "&dry-run")
        write()
        for query in target, target + "&dry-run", "/history/restore/r?at=%d" % plan["base"]:
            t.eq(api.post(query + "&if-unchanged-since=%d" % plan["base"]).outcome, (412, "changed"), query)
    t.eq(api.get("/nodes/r")["data"], "new", "nothing was written so far")
    base = api.post(target + "&dry-run")["base"]
    api.put("/nodes/r/visitor?ephemeral", b"", session)  # is no writer
    api.delete("/nodes/r/visitor")
    done = api.post(target + "&if-unchanged-since=%d" % base)
    t.eq(tree(), before, "the subtree")
    t.ok({"path": "/r/gone", "action": "skip-ephemeral"} in done["steps"], "the ephemeral node stays away")
    t.eq(api.get("/nodes/r/q")["stat"]["czxid"], done["zxid"], "one transaction")
    t.eq([api.put("/nodes/r/%s/n-?sequential" % name)["path"][-2:] for name in "pq"], ["01", "01"], "counters")
    t.eq(api.post("/history/restore/r?at=now")["writes"], 0, "nothing to do")
    api.delete("/nodes/r?recursive")
    t.eq(api.post("/history/restore/r/q?at=%d" % then).outcome, (404, "no_node"), "without its parent")
    then = max(api.put("/nodes/large/%d?parents" % i, b"x" * 600000).index for i in range(2))
    api.delete("/nodes/large?recursive")
    t.eq(api.post("/history/restore/large?at=%d" % then).outcome, (413, "too_large"), "more than one write holds")


def test_undo(t, server):
    api = server.api
    api.txn(create("/uc"), headers={"Pando-Command": "deploy"})
    api.put("/nodes/uc/child", b"v", {"Pando-Command": "create"})
    t.eq(api.delete("/nodes/uc/child", {"Pando-Command": "rm /uc"}).outcome, BAD, "a verb with a path")
    api.delete("/nodes/uc/child", {"Pando-Command": "delete"})
    for beat in range(9):
        zxid = api.put("/nodes/uc", b"%d" % beat).index
    listed = api.get("/history/commands/uc?limit=4&consistency=linearizable")["commands"]
    t.eq([one["text"] for one in listed[:2]], ["changed /uc; 8 more like it", "delete: deleted /uc/child"], "the list")
    target = "/history/undo/uc?id="
    t.eq(api.post(target + listed[1]["id"] + "&dry-run")["writes"], 1, "the plan")
    api.post(target + listed[1]["id"])
    t.eq([api.get("/nodes" + path)["data"] for path in ("/uc", "/uc/child")], ["8", "v"], "only that is undone")
    t.eq(api.post(target + hex(zxid - 1)).outcome, (412, "changed"), "a conflict")
    t.eq(api.post(target + hex(zxid - 1) + "&skip-conflicts")["writes"], 0, "and the rest")
    t.eq([api.post(target + wrong).outcome for wrong in ("x", "0xfffffff")], [BAD, (404, "no_node")], "wrong ids")


def test_a_restore_reopens_only_if_told_to(t, server):
    api = server.api
    target = "/history/restore/reopened?at=%d" % api.put("/nodes/reopened", b"v").index
    api.put("/nodes/reopened?acl", {"acl": ["ip:127.0.0.1:cdrwa"]})
    t.eq([step["action"] for step in api.post(target + "&dry-run")["steps"]], ["skip-reopen"], "the plan")
    t.eq([api.post(target + option).status for option in ("", "&reopen")], [412, 200], "a conflict")
    t.eq(api.get("/nodes/reopened?acl")["acl"], ["world:anyone:cdrwa"], "the old ACL")
    api.put("/nodes/reopened/child", b"v")
    zxid = api.delete("/nodes/reopened/child").index
    api.put("/nodes/reopened?acl", {"acl": ["ip:127.0.0.1:cdrwa"]})
    api.post("/history/undo/reopened?reopen&id=0x%x" % zxid)
    t.eq(api.get("/nodes/reopened/child?acl")["acl"], ["world:anyone:cdrwa"], "the same for an undo")


def test_a_restore_leaves_a_locked_key(t, _):
    consul = consul_cluster.Client()
    with httpapi.serve(t, {"consulAddress": consul.address}) as server:
        server.consul = consul
        consul_cluster.wait_serving([server])
        consul.put("app/locked", b"old")
        consul.put("app/plain", b"old")
        target = "/history/restore/consul/app?at=%d" % server.api.put("/nodes/mark").index
        consul.put("app/locked", b"new", acquire=consul.session())
        consul.put("app/plain", b"new")
        t.eq(server.api.post(target).code, "changed", "the conflict")
        t.eq(server.api.post(target + "&skip-conflicts")["conflicts"], 1, "conflicts that were skipped")
        t.eq([base64.b64decode(consul.entry("app/" + key)["Value"]) for key in ("locked", "plain")],
             [b"new", b"old"], "the values")


def test_a_consul_holder_keeps_its_token(t, _):
    for history in "true", "false":
        consul = consul_cluster.Client()
        with httpapi.serve(t, {"consulAddress": consul.address, "history.enable": history}) as server:
            server.consul = consul
            consul_cluster.wait_serving([server])
            first, second, tokens = consul.session(), consul.session(), []
            for query in ({"acquire": first}, {"release": first}, {"acquire": second}, {"release": second},
                          {"acquire": first}, {"acquire": first}, {}):
                assert consul.put("job", b"%d" % len(tokens), **query)
                tokens.append(consul.entry("job")["ModifyIndex"])
            valid = [token for token in range(tokens[0] - 1, tokens[-1] + 2)
                     if server.api.get("/locks/consul/job=?fence=%d" % token).status == 200]
            t.eq(valid, list(range(tokens[4 if history == "true" else -1], tokens[-1] + 1)), "history: " + history)


def test_a_sweeping_restore_needs_force(t, server):
    api, start = server.api, now(server.api)
    api.put("/nodes/young/a?parents")
    for path in "/young", "/":
        target = "/history/restore%s?at=%d" % (path, start)
        t.eq((api.post(target + "&dry-run")["needsForce"], api.post(target).outcome), (True, BAD), path)
    t.eq(api.post("/history/restore/young?force&at=%d" % start)["writes"], 2, "with ?force")
    t.eq(api.post("/history/restore/zookeeper/quota?force&at=%d" % start).outcome, BAD, "the system's nodes")


def test_a_queue_is_restored_without_the_admin_permission(t, server):
    api = server.api
    then = api.txn(create("/plain", acl=["world:anyone:cdrw"]), create("/plain/n-", sequential=True)).index
    api.delete("/nodes/plain?recursive")
    t.eq(api.post("/history/restore/plain?at=%d" % then).json.get("writes"), 2, "only its counter needs that")


def test_tenures_and_sessions(t, server):
    api = server.api
    ann, bob, eve = api.session(), api.session(), api.session()
    api.put("/locks/l", b"ann", ann)
    for name, session in (b"bob", bob), (b"eve", eve):
        api.put("/locks/l?stay", name, session)
    api.delete("/locks/l", ann)
    bobs = api.get("/session", bob)["id"]
    before = now(api)
    api.delete("/session", bob)

    def tenures(query):
        return [(each["id"], each["state"], each.get("ended", {}).get("ending"))
                for each in api.get("/history/locks/l?" + query)["tenures"]]
    t.eq(tenures("consistency=local"),
         [("ann", "ended", "released"), ("bob", "ended", "session-closed"), ("eve", "holding", None)], "the tenures")
    t.eq(tenures("to=%d&limit=1" % before),
         [("ann", "ended", "released"), ("bob", "holding", None), ("eve", "waiting", None)], "earlier, from one change")
    waiter = api.put("/nodes/l/lock-?sequential", b"waiter")["path"]
    api.txn(*({"op": "delete", "path": path} for path in (api.get("/history/locks/l")["tenures"][2]["node"], waiter)))
    t.eq(tenures("limit=1"), [], "half of a transaction would make the waiter a holder")
    story = pages(api, "/history/sessions/%s?limit=1&from=0&to=now&data=false&consistency=local" % bobs, "changes")
    t.eq([(change["event"], change["cause"]) for change in story],
         [("session-opened", "request"), ("session-ended", "session-closed")], "a session")
    t.eq([change["event"] for change in api.get("/history/sessions/%s?scope=all&order=newest" % bobs)["changes"]],
         ["session-ended", "deleted", "created", "session-opened"], "with its nodes")
    silent = "/history/sessions/" + api.post("/session", {"ttl": "200ms"})["id"]
    ended = wait_until(lambda: api.get(silent)["changes"][1:], "an expiry")[0]
    t.ok(ended["cause"] == "session-expired" and ended["silenceMs"] >= 200, repr(ended))


def test_callers_see_only_what_they_may_read(t, server):
    anyone, owner = server.api, server.api.as_caller("ann:secret")
    own = "digest:%s:cdrwa" % digest("ann:secret")
    owner.put("/nodes/p?json", {"data": "public", "acl": [own, "world:anyone:r"]})
    then = owner.put("/nodes/p/secret?json", {"data": "hunter2", "acl": [own]}).index
    owner.delete("/nodes/p/secret")
    replies = [anyone.get("/history/" + target) for target in (
        "changes/p?scope=tree", "changes/p/secret", "nodes/p?scope=tree&at=%d" % then, "nodes/p/secret?at=%d" % then,
        "diff/p?from=%d" % then)] + [anyone.post("/history/restore/p?dry-run&at=%d" % then)]
    for text in b"hunter2", digest("ann:secret").encode(), b"127.0.0.1":
        t.eq([reply.body for reply in replies if text in reply.body], [], "replies with %r" % text)
    t.eq((replies[0]["hidden"], replies[0]["changes"][0]["redacted"]), (2, True), "what is left out is said")
    t.eq(replies[4]["differences"][0]["before"], {"error": "forbidden"}, "an unreadable node is not a missing one")
    t.eq(replies[-1].outcome, (401, "forbidden"), "a restore")
    change = owner.get("/history/changes/p/secret")["changes"][1]
    t.ok(change["before"]["data"] == "hunter2" and {"scheme": "digest", "id": "ann"} in change["identities"],
         "the owner's view: %r" % change)


def test_refusals(t, server):
    api = server.api
    for target in ("changes?scope=all", "changes?order=up", "changes?from=yesterday", "changes?after=x",
                   "changes?from=2026-12-26T10:00", "changes?from=2&to=1", "changes?limit=1001", "nodes",
                   "nodes?at=999999999", "nodes?at=1&after=1-0", "nodes?at=1&after=1-00ff&scope=tree", "diff",
                   "sessions/12", "sessions/0x", "sessions/0x1?scope=tree", "events?index=x"):
        t.eq(api.get("/history/" + target).outcome, BAD, target)
    t.eq(api.post("/history/restore/r").outcome, BAD, "a restore without ?at")


def test_the_stream_resumes_after_a_restart(t, server):
    api = server.api
    with api.events("/e?recursive", route="/history/events") as stream:
        t.eq(stream.next(), ("ready", "/e"), "at once")
        start = api.txn(create("/e", data="1"), create("/e/a")).index - 1
        t.eq(stream.next(), ("created", "/e"), "the first change of two")
    api.put("/nodes/e", b"2")
    restart(server)
    with api.events("/e?recursive", stream.last_id, route="/history/events") as stream:
        t.eq(stream.take(2), [("created", "/e/a"), ("changed", "/e")], "what was missed")
        t.eq(brief(stream.event), ("changed", "/e", "1", "2"), "with values")
        api.delete("/nodes/e/a")
        t.eq(sorted(stream.take(2)), [("deleted", "/e/a"), ("ready", "/e")], "then the present")
    for _ in range(8):
        api.put("/nodes/e", b"x" * 500000)
    with api.events("/e?index=%d" % start, route="/history/events") as stream:
        t.eq(stream.take(11), [("created", "/e")] + [("changed", "/e")] * 9 + [("ready", "/e")], "a large backlog")
    with api.events("/e?index=999999999", route="/history/events") as stream:
        t.eq(stream.take(2), [("reset", "/e"), ("ready", "/e")], "an id of another tree")


def test_nothing_is_answered_across_a_gap(t, server):
    api = server.api
    then = api.put("/nodes/g", b"1").index
    restart(server, {"history.enable": "false"})
    api.put("/nodes/g", b"2")
    t.eq({api.get("/history" + target).outcome for target in ("", "/changes/g", "/events/g")},
         {(501, "history_off")}, "switched off")
    restart(server, {"history.enable": "true"})
    api.put("/nodes/g", b"3")
    newest = api.get("/history/changes/g?order=newest")
    t.eq([brief(change) for change in newest["changes"]], [("changed", "/g", "2", "3")], "changes since")
    t.eq((newest["gap"], newest["gap"]["reason"]), (api.get("/history")["gaps"][-1], "off"), "the gap")
    t.eq({api.get("/history/nodes/g?at=%d" % then).outcome, api.post("/history/restore/g?at=%d" % then).outcome},
         {(409, "history_gap")}, "states before it")
    with api.events("/g?index=%d" % then, route="/history/events") as stream:
        t.eq(stream.take(2), [("reset", "/g"), ("ready", "/g")], "a stream")


def test_one_author_is_undone(t, server):
    api, ann = server.api, server.api.as_caller("ann:secret")
    target = "/history/restore/u?at=%d" % api.txn(create("/u"), create("/u/a", data="old"), create("/u/b")).index
    ann.txn({"op": "set", "path": "/u/a", "data": "bad"}, {"op": "set", "path": "/u/b", "data": "bad"})
    api.put("/nodes/u/b", b"mended")
    t.eq([(one["identities"], one["changes"]) for one in api.post(target + "&dry-run")["authors"]],
         [([], 1), ([{"scheme": "digest", "id": "ann"}], 2)], "the authors of a whole restore")
    t.eq([api.post(target + "&dry-run&by=ip:127.0.0.%d" % i)["writes"] for i in (1, 2)], [2, 0], "by address")
    t.eq(api.post(target + "&by=digest:ann")["steps"],
         [{"path": "/u/a", "action": "set"},
          {"path": "/u/b", "action": "skip-changed",
           "reason": "somebody else has changed it since, or deleted its parent"}], "the steps")
    t.eq([api.get("/nodes/u/" + name)["data"] for name in "ab"], ["old", "mended"], "the data")
    t.eq({api.post(target + "&by=" + by).outcome for by in ("", "ann", "0x", "0x0", "digest:", "0x" + "1" * 17)},
         {BAD}, "no author")


def test_lost_detail_is_marked(t, _):
    with httpapi.serve(t, {**SMALL_HISTORY, "history.exclude": "/app/secrets"}) as server:
        api = server.api
        then = api.txn(*(create(path, data="old") for path in ("/app", "/app/beat", "/app/db", "/app/secrets"))).index
        within = flood(server, "/app/beat")
        api.put("/nodes/app/db", b"new")
        t.eq([(gap["path"], gap["reason"], "lastZxid" in gap) for gap in api.get("/history")["subtreeGaps"]],
             [("/app/secrets", "excluded", False)], "the status")
        t.eq(api.get("/history/changes/app/secrets?order=newest").outcome, (409, "history_gap"), "its changes")
        listed = pages(api, "/history/changes/app/beat?order=newest&data=false", "changes")
        t.eq([change["fold"]["ofSiblings"] for change in listed
              if change["zxid"] <= within < change.get("fold", {}).get("lastZxid", 0)], [False], "the fold")
        t.eq(api.get("/history/changes/app/beat?from=%d" % then)["gap"]["reason"], "folded", "oldest first")
        t.eq({api.get("/history/nodes/app/%s?at=%d" % (name, within)).outcome for name in ("beat", "secrets")},
             {(409, "history_gap")}, "one node")
        tree, after, marked = [], "", False
        while after is not None:
            page = api.get("/history/nodes/app?scope=tree&at=%d&after=%s" % (within, after)).json
            tree, after, marked = tree + page["nodes"], page.get("next"), marked or page.get("incomplete")
        t.eq(([node.get("data", node.get("unknown")) for node in tree], marked),
             (["old", ["data"], "old", ["subtree"]], True), "the tree")
        diff = api.get("/history/diff/app?from=%d" % within)
        t.eq(([each["change"] for each in diff["differences"]], diff["incomplete"]),
             (["unknown", "changed", "unknown"], True), "the differences")
        t.eq(api.post("/history/restore/app?by=ip:127.0.0.1&at=%d" % then).outcome, (409, "history_gap"), "an undo")
        t.eq(api.post("/history/restore/app/beat?dry-run&at=%d" % then)["authors"][0]["changes"],
             api.get("/nodes/app/beat")["stat"]["version"], "folded changes count for their author")
        t.eq(api.post("/history/restore/app?dry-run&at=%d" % within)["unknown"], 2, "a dry run")
        done = api.post("/history/restore/app?at=%d" % within)
        t.eq((done.outcome, [step["action"] for step in done["error"]["restored"]["steps"]]),
             ((409, "incomplete"), ["set", "skip-unknown", "skip-unknown"]), "the restore")
        t.eq([api.get("/nodes/app/" + name)["data"] for name in ("db", "beat")], ["old", "last"], "the rest is done")
