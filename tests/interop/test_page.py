"""The web page in Chromium. All cases share one browser, and most one server, whose tree is imported from ZooKeeper's
files so that its zxids are above 2^53. No case may leave an error, such as a violation of the page's policy, in the
console."""

import base64
import json
import os
import urllib.parse

import pytest

import browser
import consul_cluster
import httpapi
import pandotest
import web
import zkfiles
from browser import CONTROL, DELETE, DOWN, END, ENTER, ESCAPE, LEFT, RIGHT
from command import Tool
from ensemble import Ensemble
from history_load import SMALL_HISTORY, flood
from pandotest import wait_until
from variants import Variant
from webpage import SCRIPT, Page, digest

OPTIONS = {
    "children": 450,  # size of the large directory
    "screenshots": None,  # save the views at a phone's width there
}
VARIANTS = [Variant("plain"), Variant("million", pytest.mark.long, children=1000000)]
pytestmark = [pytest.mark.interop, pytest.mark.usefixtures("clean_console")]
usual_size = pytest.mark.when(children=OPTIONS["children"])

STATIC = os.path.join(pandotest.ROOT, "daemon", "front", "page", "static")
OLD_SESSION = -0x0123456789abcdef
SKIP = "⋯ skipping to another page"


def fetch(port, path, headers=None):
    reply = web.Port(port).get(path, headers)
    return reply.status, reply.headers, reply.body


def put(server, path, data=b""):
    with server.client() as client:
        if client.err("create", path, data) != 0:
            client.must("set", path, data)
        client.close_session()


def data_of(server, path):
    return server.api.get("/nodes%s?raw" % path).body


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if browser.missing():
        pandotest.skip("chromium and chromium-driver")


@pytest.fixture(scope="module")
def page():
    with Page() as page:
        yield page


@pytest.fixture(scope="module")
def server(t, page):
    with imported_server(t) as server:
        server.start()
        page.load(server.api.wait_ready().port)
        yield server


@usual_size
def test_files(t, page, server):
    for name in os.listdir(STATIC):
        with open(os.path.join(STATIC, name), "rb") as source:
            t.eq(fetch(server.api.port, "/page/" + name)[::2], (200, source.read()), name)
    t.eq([fetch(server.api.port, path)[0] for path in ("/page", "/page/none.js", "/page/../page.c")], [404] * 3,
         "others")
    t.eq([fetch(server.admin_port, path)[0] for path in ("/livez", "/", "/page/main.js")], [200, 404, 404],
         "admin.serverPort")
    page.row("/zookeeper")
    loaded = page.run("return performance.getEntriesByType('resource').map(entry => entry.name)")
    t.ok(loaded and all(url.startswith(page.base) for url in loaded), "requests: %r" % loaded)


@usual_size
def test_markup_stays_text(t, page, server):
    name = "<script>window.hacked=1<img src=x onerror=window.hacked=1>"
    path, session = "/" + name, server.api.session()
    put(server, path, SCRIPT.encode())
    server.api.put("/locks" + path, SCRIPT.encode(), session)
    page.node(path)
    page.find(".row", name)
    t.eq(page.text("pre.data"), SCRIPT, "data")
    put(server, path, ('{"%s":"%s"}' % (SCRIPT, SCRIPT)).encode())
    page.find("pre.data .key", SCRIPT)
    page.find(".line", SCRIPT)
    injected = "return [window.hacked, document.querySelectorAll('main script, main img').length]"
    t.eq(page.run(injected), [None, 0], "in the tree")
    for view, text in ("locks", SCRIPT), ("sessions", name), ("sessions/" + urllib.parse.quote(name), "no session <"):
        page.go(view)
        page.find(".page", text)
        t.eq(page.run(injected), [None, 0], "in " + view)
    server.api.delete("/session", session)


@usual_size
def test_policy_is_enforced(t, page, server):
    violated = page.run("""
        const seen = new Set();
        return new Promise(resolve => {
            document.addEventListener('securitypolicyviolation', event => {
                if (seen.add(event.effectiveDirective).size === 3) resolve([...seen].sort());
            });
            try { document.createElement('p').innerHTML = '<b>'; } catch {}
            document.head.append(Object.assign(document.createElement('style'), { textContent: 'p {}' }));
            fetch(arguments[0]).catch(() => {});
        })""", "http://127.0.0.1:%d/livez" % server.admin_port)
    t.eq(violated, ["connect-src", "require-trusted-types-for", "style-src-elem"], "what the browser refuses")
    put(server, "/code.js", b"window.hacked = 1")
    t.eq(page.run("return import('/v1/nodes/code.js?raw').then(() => 'run', () => 'refused')"), "refused",
         "a node as code")
    page.load(server.api.port)
    page.errors()


@usual_size
def test_odd_names(t, page, server):
    names = ["100%", "%2e%2e", "a?b=c&d", "a#b", " a  b ", "a+b", "a\\b", "größe 木", "__proto__", "x\u202etxt"]
    put(server, "/odd")
    for name in names:
        put(server, "/odd/" + name, b"of " + name.encode().hex().encode())
    page.node("/odd")
    for name in names:
        page.click(".row[aria-level='3']", name.replace("\u202e", "\\u202e"))
        page.find("pre.data", "of " + name.encode().hex())
    page.press("/a+")
    page.find(".results", "1 match under /odd")
    page.press(ESCAPE)
    with server.client() as client:
        t.eq(client.err("create", b"/odd/\xff"), -8, "no node's name is anything but UTF-8")
    page.go("tree/odd/%ff")
    page.find("[data-code=no_node]")
    page.go("tree/odd/../zookeeper")
    page.find("[data-code=bad_path]")


@usual_size
def test_formats(t, page, server):
    put(server, "/json", b'{"b":12345678901234567890,"2":[],"b":[1.0,"\\"}"]}')
    page.node("/json")
    t.eq(page.text("pre.data"), '{\n  "b": 12345678901234567890,\n  "2": [],\n  "b": [\n    1.0,\n    "\\"}"\n  ]\n}',
         "JSON is indented and nothing else")
    put(server, "/binary", b"\xff\x00AB")
    page.node("/binary")
    t.eq(page.text("pre.data").split(), ["00000000", "ff", "00", "41", "42", "..AB"], "a dump")
    page.edit("fe 0")
    page.click("button", "Save")
    page.find(".editor .problem", "not hexadecimal")
    page.type(".editor textarea", "fe 00")
    page.save()
    t.eq(data_of(server, "/binary"), b"\xfe\x00", "edited in hexadecimal")
    for i, data in enumerate([b"\xef\xbb\xbfa\r\nb\r\n", b"a\r\nb\nc\r", "\n\u00e9\U0001f332 ".encode()]):
        put(server, "/text%d" % i, data)
        page.node("/text%d" % i)
        page.click("button", "Edit")
        page.save()
        t.eq((data_of(server, "/text%d" % i), server.api.get("/nodes/text%d" % i)["stat"]["version"]), (data, 1),
             "saved untouched")
    put(server, "/null", None)
    page.node("/null")
    page.click("button", "Edit")
    page.save()
    t.eq(server.api.get("/nodes/null")["data"], None, "null, saved untouched")


@usual_size
def test_secrets(t, page, server):
    stored = "user=ann\npw={cipher}pando:1:prod:AAAAAAlabel1" + "A" * 74 + "==\nspring={cipher}00ff"
    put(server, "/secrets", stored.encode())
    page.node("/secrets")
    t.eq(page.text("pre.data"), "user=ann\npw=(secret label1, key prod)\nspring={cipher}00ff", "a label")
    page.click("button", "Edit")
    t.eq(page.draft(), stored, "the editor keeps the encrypted text")
    page.save()
    whole = stored.split("\n")[1][3:].encode()
    put(server, "/password", whole)
    page.node("/password")
    page.click("button", "Edit")
    for altered in whole.decode().replace("label1", "label2"), whole.decode() + "\n":
        page.run("arguments[0].value = arguments[1]; arguments[0].oninput()", page.find("textarea"), altered)
        page.click("button", "Save")
        page.find(".editor .primary")
        t.eq(("set --encrypt" in page.text(".editor .problem"), data_of(server, "/password")), (True, whole), altered)
    page.type("textarea", "hunter2")
    page.click("button", "Save")
    page.find("[data-code=encrypted]", "set --encrypt")
    t.eq(server.api.get("/nodes/password")["data"], whole.decode(), "a plain value does not replace a secret")
    page.click("button", "Save as plain text")
    page.find("pre.data", "hunter2")
    for before, after, is_saved in ("<pw>%s</pw><port>1</port>", "<pw>%s</pw><port>2</port>", True), (
            "pw=%s", "pw=%s # rotated", False):
        path = "/inside%d" % is_saved
        put(server, path, before.encode() % whole)
        page.node(path)
        page.click("button", "Edit")
        page.run("arguments[0].value = arguments[1]; arguments[0].oninput()", page.find("textarea"),
                 after % whole.decode())
        page.click("button", "Save")
        page.find("pre.data" if is_saved else ".editor .problem")
        t.eq(data_of(server, path), (after if is_saved else before).encode() % whole, after)
    page.click("button", "Cancel")
    page.click("dialog button", "Discard")


@usual_size
def test_large_numbers(t, page, server):
    stat = server.api.get("/nodes/old")["stat"]
    t.ok(int(float(stat["czxid"])) != stat["czxid"], "a double cannot hold this zxid")
    page.node("/old")
    page.find("dl", "zxid 0x%x" % stat["czxid"])
    page.click("dl a", "0x%x" % (OLD_SESSION % 2**64))
    page.find(".card", "1 ephemeral node")
    page.click(".card a", "/old")
    page.selected("/old")


@usual_size
def test_live(t, page, server):
    page.node("/live")
    page.find("[data-code=no_node]")
    page.find(".live .dot")
    put(server, "/live", b"first")
    page.find("pre.data", "first")
    put(server, "/live", b"second")
    page.find("pre.data", "second")
    put(server, "/live/child")
    page.row("/live/child")
    put(server, "/elsewhere")
    page.row("/elsewhere")
    t.eq(server.api.delete("/nodes/live?recursive").status, 204, "deleted")
    page.gone("[data-path^='/live']")
    page.gone("pre.data")


@usual_size
def test_conflict(t, page, server):
    put(server, "/shared", b"base")
    page.node("/shared")
    page.edit("mine")
    page.node("/")
    put(server, "/shared", b"theirs")
    page.node("/shared")
    page.find(".conflict pre", "theirs")
    page.type(".editor textarea", page.draft() + " too" + CONTROL + ENTER)
    t.eq((page.draft(), data_of(server, "/shared")), ("mine too", b"theirs"), "both texts, and no save")
    page.click("button", "Replace it with mine")
    t.ok("theirs" in page.text(".card", "which you replaced"), "their text stays on the screen")
    t.eq(data_of(server, "/shared"), b"mine too", "replaced on request")

    # The other write comes when the page can no longer hear of it, and leaves the version number the same.
    put(server, "/raced", b"base")
    page.node("/raced")
    page.edit("mine")
    page.run("""
        for (const [method, body] of [['DELETE'], ['PUT', 'quicker']]) {
            const request = new XMLHttpRequest();
            request.open(method, 'v1/nodes/raced', false);
            request.send(body);
        }
        document.querySelector('.editor .primary').click()""")
    page.find(".conflict pre", "quicker")
    t.eq((page.draft(), data_of(server, "/raced")), ("mine", b"quicker"), "the server has refused the save")
    server.api.delete("/nodes/raced")
    page.click("button", "Create it")
    page.gone(".editor")
    t.eq(data_of(server, "/raced"), b"mine", "after a deletion")


@usual_size
def test_keyboard(t, page, server):
    for path in "/keys", "/keys/a", "/keys/a/deep", "/keys/b":
        put(server, path)
    page.go("members")
    page.find("h1", "Members")
    page.press("1")
    page.find(".outline")
    page.press("//keys" + ENTER)
    page.selected("/keys")
    page.find("[data-path='/keys/a'][aria-expanded]")
    page.press(DOWN + RIGHT)
    page.row("/keys/a/deep")
    page.press("j")
    page.selected("/keys/a/deep")
    page.press(LEFT + LEFT + DOWN)
    page.selected("/keys/b")
    page.find("button", "Edit")
    page.press("etyped")
    page.press(ENTER, held=CONTROL)
    page.gone(".editor")
    t.eq(data_of(server, "/keys/b"), b"typed", "edited")
    page.press("n.." + ENTER)
    page.find("dialog [data-code=bad_path]")
    page.type("[name=name]", "new #1" + ENTER)
    page.selected("/keys/b/new #1")
    page.find("button", "Edit")
    page.press(DELETE)
    page.click("dialog button", "Delete")
    page.selected("/keys/b")
    t.eq(server.api.get("/nodes/keys/b?children")["children"], [], "created and deleted")
    page.node("/keys")
    page.find("button", "Edit")
    page.press("/dee")
    page.find(".results", "1 match under /keys")
    page.press(DOWN + ENTER)
    page.selected("/keys/a/deep")


@usual_size
def test_themes(t, page, server):
    def brightness():
        return page.run("return Number(getComputedStyle(document.body).backgroundColor.match(/\\d+/)[0])")
    for scheme in "light", "dark":
        page.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        t.eq(brightness() < 128, scheme == "dark", "follows the system to " + scheme)
    page.press("t")
    page.load(server.api.port)
    t.ok(brightness() > 128, "a choice outlasts a reload")


def test_many_children(t, page, server):
    total = t.options.children
    names = ["/many/%07d" % i for i in range(total)]
    with server.client() as client:
        client.must("create", "/many")
        for at in range(0, total, 5000):
            client.must("multi", [("create", name) for name in names[at:at + 5000]])
    page.node("/many")
    page.find("[data-path='/many']", format(total, ","))
    page.click(".children button", "Next")
    page.find(".children a", names[50][6:])
    t.eq(page.texts(".children a"), [name[6:] for name in names[50:100]], "the table's second page")
    page.click(".children button", "Previous")
    page.find(".children a", names[0][6:])
    page.click(".row", "Next 200")
    page.selected(names[200])
    t.eq(page.texts("[data-path^='/many/'] .name"), [name[6:] for name in names[200:400]], "the second page")
    page.press("/" + names[-1][6:])
    page.click(".match", names[-1])
    page.selected(names[-1])
    page.row(names[-1])
    listed = "[aria-level='3']"
    t.eq(page.texts(listed)[-4:], [names[399][6:], SKIP, names[-1][6:], "Next 200"], "a node after the page")
    page.node(names[3])
    page.row(names[3])
    t.eq(page.texts(listed)[:4], ["Previous 200", names[3][6:], SKIP, names[200][6:]], "a node before the page")
    page.node(names[300])
    t.ok(SKIP not in page.texts(listed), "a node on the page")
    page.click(".row", "Previous 200")
    page.selected(names[199])
    page.click("[data-path='/many'] .twisty")
    page.press(END)
    page.selected("/zookeeper")
    with server.client() as client:
        for at in range(0, total, 5000):
            client.must("multi", [("delete", name) for name in names[at:at + 5000]])


@usual_size
def test_locks_and_sessions(t, page, server):
    api = server.api
    ann, bob = api.session(), api.session()
    fence = api.put("/locks/jobs/nightly", b"ann", ann)["fence"]
    api.put("/locks/jobs/nightly?stay", b"bob", bob)
    page.go("locks")
    page.find(".card", "1 waiting")
    rows = [row.split("\t") for row in page.texts(".line tbody tr")]
    t.eq([row[:2] for row in rows], [["holds", "ann"], ["waits #1", "bob"]], "the line")
    t.eq(rows[0][2:4], [api.get("/session", ann)["id"], str(fence)], "the holder's session and token")
    api.delete("/session", ann)
    page.find(".line tbody tr", "holdsbob")
    with server.client(timeout=600000) as client:
        client.must("create", "/worker", flags=1)
        page.go("sessions")
        row = page.text("tbody tr", "/worker")
        owner = api.get("/nodes/worker")["stat"]["ephemeralOwner"]
        t.ok(row.startswith("%s127.0.0.1:%d" % (owner, client.sock.getsockname()[1])), "its id and client: " + row)
        client.close_session()
    page.gone("a[href$='/worker']")


@usual_size
def test_history(t, page, server):
    api, session = server.api, server.api.session()
    api.put("/nodes/past/a?parents", SCRIPT.encode())
    api.put("/nodes/past/a", b"second")
    api.put("/locks/past", b"ann", session)
    holder = api.get("/session", session)["id"]
    api.delete("/session", session)
    api.delete("/nodes/past?recursive")
    page.node("/past")
    page.click("button", "History")
    page.find(".card", "closed")
    page.find("tr", "ann")
    in_row = ("[...document.querySelectorAll('tr')].find(row => row.querySelector('.badge')?.textContent === "
              "arguments[0]).querySelectorAll('button')[arguments[1]].click()")
    page.run(in_row, "changed", 0)
    page.find("dialog pre.data", SCRIPT)
    t.eq(page.run("return [window.hacked, document.querySelectorAll('dialog img').length]"), [None, 0], "old markup")
    page.click("dialog button", "Close")
    page.gone("dialog")
    page.run(in_row, "changed", 1)
    page.click("button", "Restore")
    page.find("dialog tr", "/past/a")
    page.find("dialog tr", "an HTTP request (from 127.0.0.1)")
    page.click("dialog button", "Restore")
    page.gone("dialog")
    t.eq(data_of(server, "/past/a"), SCRIPT.encode(), "the state before that change")
    page.go("sessions/" + holder)
    page.find("tr", "ended")


@usual_size
def test_history_filter(t, page, server):
    api = server.api
    api.put("/nodes/busy/config?parents", b"old")
    first = api.as_caller("ann:secret").put("/nodes/busy/config", b"new")["stat"]["mtime"]
    wait_until(lambda: api.put("/nodes/tick", b"")["stat"]["mtime"] // 1000 > first // 1000, "the next second",
               pause=0.1)
    beats = ["/busy/beat%d" % i for i in range(4)]
    with server.client() as client:
        session = "0x%x" % (client.session.id % 2**64)
        client.must("multi", [("create", path) for path in beats])
        for i in range(3):
            client.must("multi", [("set", path, b"%d" % (100 * i + k)) for k in range(100) for path in beats])
        page.go("history/busy")
        config = [("changed", "/busy/config", 1), ("created", "/busy/config", 1), ("created", "/busy", 1)]
        born, beating = [("created", path, 1) for path in beats[::-1]], [("changed", path, 300) for path in beats[::-1]]
        t.eq(page.changes(), beating + born + config, "heartbeats take a row each")
        t.eq(page.text(".changes tbody tr").count(session), 1, "the session in a row")
        page.find(".changes a[href='#/sessions/%s']" % session)
        page.click(".changes button", "Values")
        page.find("dialog pre.data", "299")
        t.ok("Empty" in page.text("dialog .card", "Before the first"), "the values span the repeats")
        page.click("dialog button", "Close")
        page.click(".repeats")
        page.find(".changes tr", "and 200 more")
        client.must("set", beats[0], b"")
        page.find(".repeats", "301 times")
        client.close_session()
    beating = [("changed", beats[0], 301)] + beating[:3]
    for fields, want in [({"kind": "created"}, born + config[1:]), ({"author": "digest:ANN"}, config[:1]),
                         ({"author": session}, beating + born), ({"author": "nobody"}, []),
                         ({"until": first}, config), ({"since": first + 1000}, beating + born),
                         ({"since": 1000, "scope": "node"}, config[2:])]:
        page.filter(**{"kind": "", "author": "", "since": "", "until": "", **fields})
        t.eq(page.changes(), want, "filtered by %s" % fields)
    page.filter(scope="tree", fold=False)
    t.eq(len(page.changes()), 50, "without folding")
    page.click("button", "Show older")
    page.find(".changes tr:nth-child(100)")
    api.put("/nodes/busy/config?acl", {"acl": ["world:anyone:rw"]})
    page.filter(author="ann")
    page.find(".note", "leaves out 3 changes whose author you may not see")


@usual_size
def test_undo_beside_a_writer(t, page, server):
    server.api.put("/nodes/undo/child?parents", b"v")
    page.node("/undo/child")
    page.click("button", "Delete")
    page.click("dialog button", "Delete")
    page.gone("dialog")
    page.go("history/undo")
    page.find(".commands tr", "delete: deleted /undo/child")
    page.click(".commands button", "Undo")
    page.find("dialog tr", "/undo/child")
    server.api.put("/nodes/undo", b"beat")
    page.click("dialog button", "Undo")
    page.find(".commands tr", "undo: created /undo/child")
    t.eq([data_of(server, path) for path in ("/undo", "/undo/child")], [b"beat", b"v"], "only the delete is undone")


@usual_size
def test_locks_in_a_large_tree(t, page, server):
    with server.client() as client:
        client.must("multi", [("create", "/wide")] + [("create", "/wide/%d" % i) for i in range(5001)])
        page.load(server.api.port, "locks")
        said = page.text(".note", "to search")
        t.ok(said.startswith("Scheduled jobs") and "may be missing below /wide," in said, said)
        page.type("[aria-label=Filter]", "/wide/")
        page.gone(".note a")
        t.eq([text for text in page.texts(".note") if "to search" in text], [], "after following its advice")
        client.must("multi", [("create", "/wide/%d" % i) for i in range(5001, 10000)])
        salt = ["/a-salt", "/a-salt-__lock__", "/a-salt/" + "4" * 32]
        client.must("multi", [("create", path) for path in salt])
        page.load(server.api.port, "locks")
        t.ok("no session owns" in page.text(".card", "/a-salt"), "a lock that the server's own search leaves out")
        for paths in salt[::-1], *(["/wide/%d" % i for i in range(first, first + 5000)] for first in (0, 5000)):
            client.must("multi", [("delete", path) for path in paths])
        client.must("delete", "/wide")


@usual_size
def test_a_gap_without_times(t, page, server):
    page.run("""import(new URL('changes.js', document.querySelector('script[type=module]').src)).then(module =>
        window.said = module.omissions({ gap: { afterTime: 0, lastTime: 0, lastZxid: 15, text: 'of a snapshot' } })
            .flat().filter(Boolean)[0].textContent)""")
    page.until("the note", "return window.said")
    t.ok(page.run("return window.said").startswith("Changes before zxid 0x10 are missing"), "no date")


@usual_size
def test_acl_editor(t, page, server):
    root = server.api.as_caller("super:right")

    def acl():
        return root.get("/nodes/guarded?acl")["acl"]
    put(server, "/guarded")
    page.node("/guarded")
    page.click(".card button", "Change")
    page.click(".entry [value=d]")
    page.click("dialog button", "Add an entry")
    page.press("ip:nonsense" + ENTER)
    page.find("dialog [data-code=bad_acl]")
    page.type(".entry:last-child > input", "ip:10.0.0.0/8")
    root.put("/nodes/guarded?acl", {"acl": ["world:anyone:ra", "x509:CN=%s:r" % SCRIPT]})
    page.click("dialog button", "Save")
    page.find("dialog tr", SCRIPT)
    t.eq(acl()[0], "world:anyone:ra", "an ACL that was not seen stays")
    page.click("dialog button", "Save")
    page.find(".pane tr", "10.0.0.0/8")
    t.eq(acl(), ["world:anyone:crwa", "ip:10.0.0.0/8:r"], "saved once it was seen")

    root.put("/nodes/guarded?acl", {"acl": ["world:anyone:r", digest("ann:secret") + ":a"]})
    page.node("/")
    page.node("/guarded")
    page.click(".card button", "Change")
    page.click("dialog button", "Save")
    page.find("dialog .problem", "a hash that you may not see")
    page.click(".entry:last-child button", "Remove")
    page.click("dialog button", "Save")
    page.find("dialog [data-code=forbidden]")
    page.click("dialog button", "Cancel")
    t.eq(len(acl()), 2, "nothing is saved without admin")


@usual_size
def test_export(t, page, server):
    tool, root, saved = Tool(t, server), server.api.as_caller("super:right"), os.path.join(page.folder, "out.jsonl")
    with server.client(timeout=600000) as client:
        client.must("multi", [("create", "/out", '"12"\n木\0'.encode()), ("create", "/out/binary", b"\xff\x00"),
                              ("create", "/out/null", None)] + [("create", "/out/n%d" % i) for i in range(510)])
        client.must("create", "/out/ephemeral", flags=1)
        root.put("/nodes/out/box?container", b"")
        root.put("/nodes/out/box/n-?json&sequential", {"acl": ["world:anyone:ra", digest("ann:secret") + ":w"]})
        page.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=page.folder)
        page.node("/out")
        page.click(".heading button", "Export")
        page.click("dialog button", "Export")
        wait_until(lambda: os.path.exists(saved) and os.path.getsize(saved), "the download", 600)  # a request per node
        dumped = [json.loads(line) for line in tool.must("dump", "/out").splitlines()]
    with open(saved, encoding="utf-8") as file:
        lines = [json.loads(line) for line in file]
    for line in lines + dumped:
        line["stat"] = [line["stat"][key] for key in ("mzxid", "pzxid", "cversion", "numChildren", "ephemeralOwner")]
    t.eq(lines, dumped, "the same as pando dump")
    t.eq(tool.run("load", "--as", "/in", saved)[0], 0, "pando load reads it")
    t.eq(tool.must("dump", "-p", "/in"), tool.must("dump", "-p", "/out").replace('"/out', '"/in'), "the copy")
    for acl, says in ([], "may not read /out/n1"), (["world:anyone:r"], "whole ACL of /out/n1"):
        root.put("/nodes/out/n1?acl", {"acl": acl + [digest("ann:secret") + ":a"]})
        page.click(".heading button", "Export")
        page.click("dialog button", "Export")
        page.find("dialog .problem", says)
        page.click("dialog button", "Cancel")
        page.gone("dialog")
    t.eq([name for name in os.listdir(page.folder) if ".jsonl" in name], ["out.jsonl"], "no incomplete file")


@usual_size
def test_phone(t, page, server):
    def fits(what):
        if t.options.screenshots:
            page.screenshot(os.path.join(t.options.screenshots, what + ".png"))
        t.eq(page.run("""
            return [...document.querySelectorAll('body *')].filter(e => {
                const box = e.getBoundingClientRect(), card = e.closest('.card, dialog')?.getBoundingClientRect();
                return box.width > 0 && (box.left < 0 || box.right > (card?.right ?? 390) + 1);
            }).map(e => e.outerHTML.slice(0, 80)).slice(0, 3)"""), [], "what is cut off in " + what)
    path, session = "/phone/a-service-with-a-name-that-is-much-too-long-for-one-line", server.api.session()
    for data in b"", b"1", b'{"replicas": 3}':
        server.api.as_caller("ann:secret").put("/nodes%s?parents" % path, data)
    server.api.put("/locks" + path, b"worker-1.example.org", session)
    page.devtools("Emulation.setDeviceMetricsOverride", width=390, height=844, deviceScaleFactor=1, mobile=False)
    try:
        for view, shown in [("locks", ".line"), ("sessions", "td"), ("members", "td"), ("metrics", ".chart"),
                            ("history" + path, ".repeats"), ("tree" + path, ".pane .line")]:
            page.go(view)
            page.find("[aria-current]", view.partition("/")[0].title())
            page.find(shown)
            fits(view.partition("/")[0])
        page.click(".card button", "Change")
        page.find(".entry")
        fits("acl")
        page.click("dialog button", "Cancel")
    finally:
        page.devtools("Emulation.clearDeviceMetricsOverride")
        server.api.delete("/session", session)


@usual_size
def test_charts(t, page, server):
    page.go("metrics")

    def plotted():
        put(server, "/load")
        legends = page.texts(".legend")
        return len(legends) > 2 and not legends[0].endswith(("writes 0", "–")) and "–" not in legends[2]
    wait_until(plotted, "a rate and a latency of writes", pause=0.2)
    page.until("a line", "return document.querySelector('.chart .s1').getAttribute('d').includes('L')")
    t.eq(page.run("""
        const histogram = (a, b, count) => ({ count, buckets: [{ le: 1, count: a }, { le: 3, count: b }] });
        return import('/page/metrics.js').then(({ quantile }) =>
            [0.125, 0.5, 0.99].map(share => quantile(histogram(5, 5, 5), histogram(7, 11, 13), share)))"""),
         [0.5, 2, 3], "quantiles of what was added")


@usual_size
def test_lost_connection(t, page, server):
    put(server, "/steady", b"before")
    page.node("/steady")
    page.edit("typed meanwhile")
    server.kill9()
    page.find("#banner", "Connection lost")
    page.click("button", "Save")
    page.find(".editor [data-code=outcome_unknown]")
    page.row("/steady")
    server.start()
    server.api.wait_ready()
    page.gone("#banner div")
    page.find(".live .dot")
    page.save()
    t.eq(data_of(server, "/steady"), b"typed meanwhile", "saved after the restart")


@usual_size
def test_logins(t, page, server):
    root, alice = server.api.as_caller("super:right"), "alice:p\u00e4ss:word"
    root.put("/nodes/private?json", {"data": "secret", "acl": [digest(alice) + ":rw"]})
    status, headers, _ = fetch(server.api.port, "/v1/nodes/private", {"X-Requested-With": "pando"})
    t.eq((status, headers["WWW-Authenticate"]), (401, None), "no challenge for the browser")
    page.node("/private")
    page.log_in("alice", "wrong")
    page.find(".pane [data-code=forbidden]")
    page.log_in(*alice.split(":", 1))
    page.find("pre.data", "secret")
    page.find(".live .dot")
    stored = page.run("return JSON.stringify([localStorage, sessionStorage, document.cookie, location.href])")
    t.ok("alice" not in stored and base64.b64encode(b"ali").decode() not in stored, "kept nowhere: " + stored)
    page.click("#login", "Log out alice")
    page.selected("/")
    page.node("/private")
    page.find(".pane [data-code=forbidden]")
    t.eq(page.texts("pre.data"), [], "after logging out")

    policy = "mode enforce\ngrant dev r /jobs\nbind dev %s\n" % digest(alice)
    root.put("/locks/jobs/guarded", b"carol", root.session())
    t.eq(root.put("/nodes/zookeeper/access?json", {"data": policy, "acl": ["super::cdrwa"]}).status, 201, "roles")
    page.node("/")
    page.log_in(*alice.split(":", 1))
    page.row("/jobs/guarded")
    page.find(".pane h1", "jobs")
    page.node("/")
    page.row("/jobs")
    page.go("sessions")
    page.find(".note", "monitor right")
    page.find("tr", "/jobs/guarded")
    page.go("locks")
    page.find(".line", "carol")


@usual_size
def test_role_limits(t, page):
    with httpapi.serve(t, {"DigestAuthenticationProvider.superDigest": digest("super:right").partition(":")[2]}) as s:
        policy = b"mode enforce\ngrant all rwm /\nbind all world:anyone\nlimit all write-bytes 1\nlimit all sessions 9"
        Tool(t, s).must("--auth", "digest:super:right", "access", "load", "-", data=policy)
        with s.client(timeout=600000) as client:
            for _ in range(50):
                client.send("set", "/", b"x" * 1000)
            page.load(s.api.port, "metrics")
            t.ok("1 of 9" in page.text("tbody tr", "1 connection held back"), "a role's sessions")
            page.go("sessions")
            page.find(".badge.warn", "all, held back")
        page.open("about:blank")


@usual_size
def test_locks_of_all_protocols(t, page):
    consul, etcd = consul_cluster.Client(), web.Port()
    with httpapi.serve(t, {"consulAddress": consul.address, "etcdAddress": etcd.address}) as server, \
            server.client(timeout=600000) as client:
        wait_until(consul.serves, "Consul's port")
        ann, bob = consul.session(), consul.session()
        for key, session in [("leader", ann), ("pool/" + ann, ann), ("pool/" + bob, bob)]:
            consul.put(key, b"ann" if session == ann else b"bob", acquire=session)
        consul.put("pool/.lock", json.dumps({"Limit": 1, "Holders": {bob: True}}))
        for lease, key in [(1 << 29, b"vote/20000000"), (1 << 28, b"vote/10000000"), (3, b"members/1"), (4, b"/s/4")]:
            text = consul_cluster.b64(key)
            etcd.request("POST", "/v3/lease/grant", None, json.dumps({"ID": lease, "TTL": 600}))
            etcd.request("POST", "/v3/kv/put", None, json.dumps({"key": text, "value": text, "lease": lease}))
        for path in ("/two", "/two/leases", "/two/locks", "/foreign"):
            client.must("create", path)
        for name in ("leases/a-lease-", "leases/b-lease-", "locks/c-lock-", "leases/c-lease-"):
            client.must("create", "/two/" + name, b"__REVOKE__", flags=3)
        client.must("create", "/foreign/n_", b"zoe", flags=3)
        client.must("create", "/two/d-lock-", b"behind", flags=3)
        for path in "/kazoo", "/kazoo-__lock__", "/lasting", "/salt", "/salt-__lock__", "/services":
            client.must("create", path)
        for path, flags in ("/kazoo/" + "4" * 32, 1), ("/kazoo-__lock__/a__lock__", 3), ("/lasting/a__lock__", 2), (
                "/salt/" + "4" * 32, 0), ("/services/" + "4" * 32, 1):
            client.must("create", path, path[1:8].encode(), flags=flags)
        want = [["/consul/leader=", 1, 0, "ann"], ["/consul/pool", 1, 1, "bob"], ["/etcd/s", 1, 0, "/s/4"],
                ["/etcd/~/vote", 1, 1, "vote/20000000"], ["/foreign", 1, 0, "zoe"],
                ["/kazoo", 1, 1, "kazoo/4"], ["/lasting", 1, 0, "lasting"], ["/salt", 1, 0, "salt/44"],
                ["/two", 2, 2, "(asked to release)"]]
        rows = map(json.loads, Tool(t, server).must("-o", "json", "locks").splitlines())
        t.eq([[row[key] for key in ("path", "holders", "waiters", "id")] for row in rows], want, "the command")
        page.load(server.api.port, "locks")
        page.find(".card", "/two")
        t.eq(page.run("""return [...document.querySelectorAll('.card')].map(card => [
            card.querySelector('h2').textContent, card.querySelectorAll('.badge.good').length,
            parseInt(card.querySelector('header .dim').textContent), card.querySelector('td .name').textContent])"""),
             want, "the page")
        t.eq([text.startswith("/foreign") for text in page.texts(".card") if "is a guess" in text], [True], "guesses")
        t.eq([text[:5] for text in page.texts(".card") if "no session owns" in text], ["/last", "/salt"], "remedies")
        if t.options.screenshots:
            page.screenshot(os.path.join(t.options.screenshots, "all-locks.png"))
        page.node("/etcd/s/4=")
        page.find("pre.data")
        page.click("button", "Edit")
        page.find(".editor .warning", "part of a lock")
        page.click(".editor button", "Cancel")
        for path, holders in [("/consul/leader=", 1), ("/two/leases", 2)]:
            page.node(path)
            page.find(".line")
            t.eq(len(page.texts(".line .badge.good")), holders, "the holders in the pane of " + path)
        for path, want in [("/consul/leader=", [1, 0]), ("/etcd/~/vote/10000000=", [1, 0]), ("/two/leases", [0, 1]),
                           ("/two/locks/c-lock-0000000000", [1, 0]), ("/etcd/~/members/1=", [0, 0]),
                           ("/etcd/~/members", [0, 0]), ("/salt", [0, 1]), ("/foreign", [1, 0]),
                           ("/etcd/~", [0, 1])]:
            page.node(path)
            page.click("button", "Delete")
            page.find("dialog")
            t.eq([len(page.texts("dialog " + kind)) for kind in (".warning", ".problem")], want,
                 "warnings and refusals before deleting " + path)
            page.click("dialog footer button")
            page.gone("dialog")
        page.click("button", "New child")
        page.type("[name=name]", "typed")
        page.type("[name=data]", "value")
        page.click("dialog button", "Create")
        page.selected("/etcd/~/typed=")
        for spelling, path in ("/consul/leader", "/consul/leader="), ("/etcd/members/1", "/etcd/~/members/1="):
            page.run("location.hash = '#/tree%s'" % spelling)
            page.selected(path)
            page.gone("dialog")
        page.open("about:blank")


@usual_size
def test_ending_a_session(t, page):
    with httpapi.serve(t, {"DigestAuthenticationProvider.superDigest": digest("super:right")[7:]}) as server, \
            server.client(timeout=600000) as client:
        client.must("create", "/worker", flags=1)
        page.load(server.api.port, "sessions/" + hex(client.session.id))
        page.click("button", "End session")
        page.find("dialog", "two holders")
        page.click("dialog button", "End session")
        page.click(".problem button", "Log in")
        page.type("[name=user]", "super")
        page.type("[name=password]", "right" + ENTER)
        page.gone("[name=password]")
        t.eq(client.err("exists", "/worker"), 0, "nothing happens without the super user")
        page.click("dialog button", "End session")
        page.find(".badge", "ending")
        t.ok(client.silent_end() and server.api.get("/nodes/worker").status == 200, "disconnected, with its node")
        page.click("button", "End session")
        page.click("dialog input")
        page.click("dialog button", "End session")
        page.find(".card", "without waiting for its timeout")
        t.eq(server.api.get("/nodes/worker").status, 404, "the node after ending it at once")
        page.open("about:blank")


@usual_size
def test_an_old_mistake(t, page):
    with httpapi.serve(t, {"unsafeNoFsync": "yes"}) as server, server.client() as client:
        client.must("multi", [("create", path, b"v") for path in ("/app", "/app/beat", "/app/db")])
        client.must("delete", "/app/db")
        for _ in range(22):
            client.must("multi", [("set", "/app/beat", b"")] * 1000)
            server.api.get("/history")  # waits for the recorder, which would fold a backlog
        page.load(server.api.port, "history/app")
        page.find(".commands tr", "deleted /app/db")
        page.click("button", "Show older")
        page.find(".changes .badge", "deleted")
        page.find(".repeats", "22,000 times")
        page.filter(kind="deleted")
        page.find(".changes .badge", "deleted")
        t.eq(page.changes(), [("deleted", "/app/db", 1)], "a filter searches on by itself")


@usual_size
def test_lost_detail(t, page):
    with httpapi.serve(t, {**SMALL_HISTORY, "history.exclude": "/app/secrets"}) as server:
        for path in "/app", "/app/beat", "/app/db", "/app/secrets":
            put(server, path, b"old")
        flood(server, "/app/beat")
        put(server, "/app/db", b"new")
        page.load(server.api.port, "history/app")
        page.find(".changes .badge", "thinned")
        page.find(".note", "Changes in /app/secrets are not recorded")
        page.click(".changes button", "Compare")
        page.find(".note", "The comparison is incomplete")
        page.click("button", "Restore")
        page.find("dialog .warning", "The restore is incomplete")
        page.click("dialog button", "Restore the rest")
        page.gone("dialog")
        t.eq(data_of(server, "/app/db"), b"old", "what is known")
        page.go("history/app/secrets/below")
        page.find(".note", "None found")
        page.find(".note", "Changes in /app/secrets are not recorded")
        page.open("about:blank")


@usual_size
def test_members(t, page):
    with Ensemble(t.server_class, start=False) as ensemble:
        for member in ensemble:
            member.api = httpapi.Api(pandotest.free_port())
            member.own = {"httpAddress": "127.0.0.1:%d" % member.api.port}
            member.start()
        ensemble.wait_whole()
        page.load(ensemble[1].api.port, "tree/")

        def shown_by_leader():
            leader = ensemble.wait_leader()
            if str(leader.api.port) not in page.base or not page.texts("h1")[0].startswith("Members"):
                page.load(leader.api.port, "members")
            rows = [row.split("\t")[1:4] for row in page.texts("tbody tr")]
            wanted = [["follower", "synced", "0 entries"]] * 2 + [["leader", "up", "0 entries"]]
            return sorted(rows) == wanted and leader

        def saved():
            page.run("document.querySelector('.editor .primary')?.click()")
            return data_of(ensemble[1], "/") == b"saved"
        page.edit("saved")
        wait_until(saved, "a save", pause=0.1)
        leader = wait_until(shown_by_leader, "roles and lag", pause=0.1)
        page.find("#standing .good")
        one, other = ensemble.others(leader)
        one.kill9()
        page.find("#standing .warn", "1 unreachable")
        other.kill9()
        page.find("#banner", "no leader")
        wait_until(lambda: page.texts(".dot.bad") == ["unreachable"] * 2, "the others", pause=0.1)
        page.go("tree")
        t.ok("no leader" in page.text(".pane [data-code=unavailable]"), "the tree says why it is empty")


def imported_server(t):
    history = zkfiles.History(epoch=1 << 22)
    empty = history.snapshot()
    history.open(OLD_SESSION)
    history.commit(history.create("/old", owner=OLD_SESSION), session=OLD_SESSION)
    ports = pandotest.free_port(), pandotest.free_port()
    server = t.server({"httpAddress": "127.0.0.1:%d" % ports[0], "admin.serverAddress": "127.0.0.1",
                       "admin.serverPort": ports[1], "maxSessionTimeout": 3600000,
                       "DigestAuthenticationProvider.superDigest": digest("super:right").partition(":")[2]},
                      start=False)
    source = zkfiles.write(os.path.join(server.folder, "zookeeper"), empty, history.log())
    said = zkfiles.pandod(server.path, "--data", server.data, "--import-zookeeper", source)
    assert said.returncode == 0, said.stderr
    server.api, server.admin_port = httpapi.Api(ports[0]), ports[1]
    return server
