"""An administrator's work in the web page: three members with enforced roles, a tree like Kafka's, and a client that
keeps writing. The pando command is the judge of what the page copies, moves, imports and undoes."""

import contextlib
import json
import os
import subprocess
import threading

import pytest

import browser
import command
import httpapi
import pandotest
from browser import ENTER, ESCAPE
from ensemble import Ensemble
from variants import Variant
from webpage import SCRIPT, Page, digest

OPTIONS = {
    "screenshots": None,  # save the views there, in both themes
    "long": False,  # also refused copies, and an undo of 20 MB
}
pytestmark = [pytest.mark.interop, pytest.mark.usefixtures("clean_console")]
VARIANTS = [
    Variant("plain"),
    Variant("long", pytest.mark.long, long=True),
]

SUPER = "super:right"
YAML = """# The shop
server:
  port: 8080  # behind the proxy
  url: "http://shop/#top"
hosts:
  - name: a
  - http://b:1
banner: |
  not: a key
markup: %s
""" % SCRIPT
PROPERTIES = "# Logs\nlog.dirs = /a,\\\n  not=a key\nlog.retention.hours=168\n"


class PageEnsemble:
    """The ensemble, whose first member serves the page and the commands."""

    def __init__(self, t, page, ensemble):
        self.t, self.page, self.ensemble = t, page, ensemble
        self.tool, self.api = command.Tool(t, ensemble[1]), ensemble[1].api.as_caller(SUPER)
        self.team = "kafka:" + self.must("team", "add", "kafka").strip()

    def must(self, *words):
        status, out, err = self.tool.run(*words, PANDO_AUTH="digest:" + SUPER)
        assert status == 0, (words, err)
        return out.decode()

    def put(self, path, text=""):
        assert self.api.put("/nodes%s?parents" % path, text.encode()).status < 300, path

    def client(self, member=1):
        client = self.ensemble[member].client(timeout=600000)
        client.must("auth", "digest", self.team.encode())
        return client

    def visit(self, login):
        self.page.load(self.api.port)
        self.page.log_in(*login.split(":", 1))

    def state(self, top):
        """All that clients can tell of a subtree but its place, times and zxids."""
        nodes = [json.loads(line) for line in self.must("dump", top).splitlines()]
        return [{**node, "path": node["path"][len(top):],
                 "stat": [node["stat"][key] for key in ("version", "aversion", "cversion")]} for node in nodes]

    def exists(self, path):
        return self.api.get("/nodes%s?stat" % path).status == 200

    def look(self, name):
        """Checks that no value has become markup, and takes the screenshots."""
        injected = "return [window.hacked, document.querySelectorAll('body script, body img:not(#top *)').length]"
        self.t.eq(self.page.run(injected), [None, 0], "markup in " + name)
        for theme in ("dark", "light") if self.t.options.screenshots else ():
            self.page.run("document.documentElement.dataset.theme = arguments[0]", theme)
            self.page.screenshot(os.path.join(self.t.options.screenshots, "%s-%s.png" % (name, theme)))


def rows(page, selector):
    return page.run("return [...document.querySelectorAll(arguments[0] + ' tbody tr')]"
                    ".map(row => [...row.cells].map(cell => cell.textContent))", selector)


def undo(page):
    page.click("#notice button", "Undo")
    page.click("dialog button", "Undo")
    page.find("#notice", "Undid")
    page.gone("dialog")


def cancel(page):
    page.click("dialog button", "Cancel")
    page.gone("dialog")


def delete_subtree(page, path):
    page.node(path)
    page.click("button", "Delete")
    page.click("dialog input")
    page.click("dialog button", "Delete")
    page.find("#notice", "Deleted")


@pytest.fixture(scope="module")
def page():
    if browser.missing():
        pandotest.skip("chromium and chromium-driver")
    with Page(size=(1200, 860)) as page:
        yield page


@pytest.fixture(scope="module")
def site(t, page):
    settings = {"DigestAuthenticationProvider.superDigest": digest(SUPER)[7:], "maxSessionTimeout": 600000,
                "initialZxid": 1 << 54}
    with Ensemble(t.server_class, settings=settings, start=False) as ensemble:
        for member in ensemble:
            member.api = httpapi.Api(pandotest.free_port())
            member.own = {"httpAddress": "127.0.0.1:%d" % member.api.port}
            member.start()
        ensemble.wait_whole()
        site = PageEnsemble(t, page, ensemble)
        plant(site)
        with brokers(site):
            site.visit(site.team)
            page.selected("/kafka")
            yield site


@pytest.fixture(autouse=True)
def closed_dialogs(page, site):
    page.run("document.querySelectorAll('dialog').forEach(dialog => dialog.close())")


def test_children(t, page, site):
    for name, text in ("large", "木" * 300000), ("markup", SCRIPT), ("raw", "\0\1"):
        site.put("/kafka/config/" + name, text)
    site.api.put("/nodes/kafka/config/users?json", {"data": "hidden", "acl": ["ip:10.0.0.1:r"]})
    page.node("/kafka/config")
    page.find(".children tr", "users")
    t.eq([row[:3] for row in rows(page, ".children")[1:]],
         [["large", "木" * 85 + "…", "879 KiB"], ["markup", SCRIPT, "67 B"], ["raw", "00 01", "2 B"],
          ["server", PROPERTIES, "%d B" % len(PROPERTIES)], ["users", "No permission", ""]], "the rows")
    t.ok("Data" not in page.texts(".pane h2"), "no card for the data that a directory does not have")
    site.look("children")
    site.put("/kafka/config/raw", "changed")
    page.find(".children tr", "changed")
    site.must("delete", "/kafka/config/users")


def test_highlighting(t, page, site):
    for name, text, keys, comments in [
            ("app.yml", YAML, ["server", "port", "url", "hosts", "name", "banner", "markup"], 2),
            ("server", PROPERTIES, ["log.dirs", "log.retention.hours"], 1)]:
        page.node("/kafka/config/" + name)
        t.eq((page.text("pre.data"), page.texts("pre .key"), len(page.texts("pre .comment"))), (text, keys, comments),
             name)
        site.look(name)
    t.eq(page.run("""
        const letters = [...'a1:-#|"\\'\\\\= \\n\\r\\u2028'];
        const texts = n => n === 0 ? [''] : texts(n - 1).flatMap(text => letters.map(letter => text + letter));
        return import('/page/highlight.js').then(({ tokensOf }) => ['YAML', 'Properties'].flatMap(language =>
            texts(4).filter(text => tokensOf(language, text).map(token => token[1]).join('') !== text)))"""), [],
         "short texts that the colours change")


def test_search(t, page, site):
    page.node("/")
    page.find(".card", "Your subtrees")
    page.press("/broker-2")
    page.find(".results", "2 matches under /")
    t.eq([text.split("\n")[0] for text in page.texts(".match")], ["/kafka/brokers/ids/2", "/solr/live"],
         "values in both of the team's subtrees")
    t.eq(page.texts(".match mark"), ["broker-2"] * 2, "the marks")
    site.look("search")
    page.press(ESCAPE)
    page.run("""const input = document.querySelector('[type=search]');
        input.focus();
        input.value = 'broker-';
        input.dispatchEvent(new Event('input'));
        input.dispatchEvent(new KeyboardEvent('keydown', {key: 'Enter', bubbles: true}));""")
    page.find(".results", "matches under /")
    page.press(ESCAPE)
    t.ok(page.run("""const input = document.querySelector('[type=search]'), before = location.hash;
        input.dispatchEvent(new KeyboardEvent('keydown', {key: 'Enter', bubbles: true}));
        return location.hash === before;"""), "Enter in the empty box opens no result of an earlier search")


def test_undo_on_the_spot(t, page, site):
    path = "/kafka/brokers/topics/orders"
    before = site.must("dump", "-p", path)
    page.node(path)
    page.edit('{"version":3,"partitions":{"0":[3]},"note":"<img src=x>"}')
    page.save()
    page.click("#notice button", "Undo")
    page.find(".steps")
    now, afterwards = rows(page, ".steps")[0][2:4]
    t.ok('"0":[3]' in now and '"0":[1,2]' in afterwards, "the values: %s and %s" % (now, afterwards))
    site.look("undo-edit")
    cancel(page)
    undo(page)
    page.click(".card button", "Change")
    page.click(".entry [value=w]")
    page.click("dialog button", "Save")
    undo(page)
    page.click("button", "New child")
    page.type("[name=name]", "stray" + ENTER)
    page.selected(path + "/stray")
    undo(page)
    page.selected(path)
    delete_subtree(page, path)
    page.find(".children")
    t.ok(not site.exists(path), "deleted")
    site.look("deleted")
    undo(page)
    page.selected(path)
    t.eq(site.must("dump", "-p", path), before, "after undoing an edit, an ACL, a create and a delete")
    site.api.put("/nodes/solr/shared?json", {"data": "old", "acl": ["user:kafka:rw"]})
    page.node("/solr/shared")
    page.edit("new")
    page.save()
    undo(page)
    t.eq(site.must("get", "/solr/shared"), "old", "without the admin permission")


def test_copy_move_import(t, page, site):
    with site.client() as client:
        client.must("multi", [("create", "/solr/a", None), ("create", "/solr/a/q"), ("create", "/solr/a/ids"),
                              ("create", "/solr/a/raw"), ("set", "/solr/a/raw", b"\xff\0")])
        for parent in "q", "q", "ids":
            client.must("delete", client.must("create", "/solr/a/%s/n-" % parent, flags=2))
        client.must("create", "/solr/a/q/n-", b'"mzxid":"1"', flags=2)
        client.close_session()
    site.api.put("/nodes/solr/a/box?container", b"")
    site.must("acl", "set", "/solr/a/raw", "user:kafka:ra")
    original = site.state("/solr/a")
    site.must("cp", "-r", "/solr/a", "/solr/judge")
    page.relocate("Copy", "/solr/a", "/solr/copy")
    page.selected("/solr/copy")
    t.eq(site.state("/solr/copy"), site.state("/solr/judge"), "as pando cp")
    page.relocate("Move", "/solr/a", "/solr/b")
    page.selected("/solr/b")
    t.eq((site.state("/solr/b"), site.exists("/solr/a")), (original, False), "moved with versions and counters")
    for name, options in ("full", []), ("plain", ["-p"]):
        page.node("/solr")
        page.click(".heading button", "Import")
        file = page.choose_file(site.must("dump", *options, "/solr/b").replace("\n", "\r\n").encode("utf-8-sig"))
        page.find("dialog .note", "6 nodes from /solr/b")
        site.look("import")
        page.type("[name=to]", "/solr/" + name + ENTER)
        page.selected("/solr/" + name)
        site.must("load", "--as", "/solr/judge-" + name, file)
        t.eq(site.state("/solr/" + name), site.state("/solr/judge-" + name), "as pando load of a %s dump" % name)
    before = site.must("dump", "-p", "/solr")
    page.relocate("Move", "/solr/b", "/kafka/c")
    page.selected("/kafka/c")
    undo(page)
    t.eq((site.must("dump", "-p", "/solr"), site.exists("/kafka/c")), (before, False), "a move is undone")


def test_move_beside_a_writer(t, page, site):
    site.put("/solr/raced", "old")
    page.run("""
        const real = window.fetch;
        window.fetch = async (url, options) => {
            if (options.headers['Pando-Command'] === 'mv') {
                window.fetch = real;
                await real('v1/nodes/solr/raced', { method: 'PUT', body: 'new',
                    headers: { Authorization: options.headers.Authorization } });
            }
            return real(url, options);
        }""")
    page.relocate("Move", "/solr/raced", "/solr/lost")
    page.find("dialog [data-code=changed]")
    cancel(page)
    t.eq((site.must("get", "/solr/raced"), site.exists("/solr/lost")), ("new", False), "the write is not lost")


def test_jobs(t, page, site):
    for path, program in ("/kafka/jobs/compact", "true"), ("/kafka/jobs/report", "false"), ("/payroll/pay", "true"):
        site.tool.run("lock", "--once-within", "1m", path, "--", program, PANDO_AUTH="digest:" + SUPER)
    site.put("/kafka/jobs/other.last-run", "null")
    page.go("locks")
    page.find(".jobs")
    t.eq([(row[0], row[1], row[5] == "never") for row in rows(page, ".jobs")],
         [("/kafka/jobs/compact", "succeeded", False), ("/kafka/jobs/report", "failed with status 1", True)],
         "the team's jobs, whose locks are free")


def test_revoking(t, page, site):
    def revoke():
        page.click(".line button", "Revoke")
        page.click("dialog button", "Revoke")
    env = command.environment(site.ensemble[1], PANDO_AUTH="digest:" + site.team)
    words = [command.TOOL, "lock", "--id", SCRIPT, "--once-within", "1m", "/kafka/jobs/sync", "--", "cat"]
    with subprocess.Popen(words, env=env, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as job:
        pandotest.wait_until(lambda: site.exists("/kafka/jobs/sync.last-run"), "the job's start")
        page.node("/kafka")
        page.go("locks")
        page.find(".jobs", "running")
        site.look("locks")
        revoke()
        t.ok(job.wait(command.PATIENCE) != 0, "the job is stopped")
    page.gone("dialog")
    latch = "/kafka/controller/_c_00000000-0000-4000-8000-000000000000-latch-"
    with site.client() as client:
        client.must("create", "/kafka/controller")
        leader = client.must("create", latch.replace("-4000-", "-8000-"), b"broker-1", flags=3)
        page.node("/kafka/controller")
        revoke()
        page.find("#notice", "broker-1 still holds")
        page.gone("dialog")
        page.click(".line button", "Revoke")
        client.must("create", latch, b"broker-2", flags=3)
        page.click("dialog button", "Revoke")
        page.find("dialog .problem", "LeaderLatch")
        site.look("revoke")
        node = site.api.get("/nodes" + leader)
        t.eq((node["data"], node["stat"]["version"]), ("broker-1", 2), "the id is put back, and then left alone")
        client.close_session()


def test_every_tab(t, page, site):
    for view, shown, text in [("history", ".changes", "/kafka/"), ("members", "td", "leader"),
                              ("metrics", ".tile", "Nodes"), ("sessions", "td", "/kafka/brokers/ids/3")]:
        page.click("#tabs a", view.title())
        page.find(shown, text)
        t.eq((page.texts(".problem"), "payroll" in page.text("main")), ([], False), view)
        site.look("team-" + view)
    t.eq([(row[1][:9], row[2]) for row in rows(page, "main") if "/ids/" in row[-1]], [("127.0.0.1", "user:kafka")] * 3,
         "who owns the team's nodes")
    page.go("history")
    page.click(".choices button", "/solr")
    page.find(".changes", "/solr/")


@pytest.mark.when(long=True)
def test_refused_copies(t, page, site):
    large = "/solr/it's $(large)"
    with site.client() as client:
        client.must("multi", [("create", large)] + [("create", "%s/%d" % (large, i)) for i in range(1000)])
        client.close_session()
    before = site.must("dump", "/solr")
    for action, source, target, says in [("Move", "/kafka/brokers/ids", "/solr/new", "ids/1 is ephemeral"),
                                         ("Copy", "/kafka/brokers/ids", "/solr/live", "exists already"),
                                         ("Move", "/solr/live", "/solr/no/new", "/solr/no does not exist"),
                                         ("Move", "/solr/live", "/payroll/new", "No permission")]:
        page.relocate(action, source, target)
        page.find("dialog .problem", says)
        cancel(page)
    page.click(".heading button", "Import")
    for content, says in [(b'{"path":"/a"}\n{"path":"/a/b","alc":[]}', 'Line 2: "alc"'), (b'{"path":', "Line 1"),
                          (b'{"path":"/a"}\n\n{"path":"/b/c"}', "Line 3"), ("{}".encode("utf-16"), "UTF-8")]:
        page.choose_file(content)
        page.find("dialog .problem", says)
    cancel(page)
    page.relocate("Move", large, "/solr/new")
    line = page.text("dialog code")
    site.look("too-large")
    cancel(page)
    t.ok(site.must("dump", "/solr") == before, "nothing was written")
    env = command.environment(site.ensemble[1], PANDO_AUTH="digest:" + site.team, PATH=os.path.dirname(command.TOOL))
    subprocess.run(line, shell=True, env=env, check=True, stdout=subprocess.DEVNULL)
    t.eq(site.must("count", "/solr/new"), "1000\n", "the command that it shows")


@pytest.mark.when(long=True)
def test_large_undo(t, page, site):
    total, value = 998, b"v" * 20000
    with site.client() as client:
        client.must("create", "/kafka/big")
        for at in range(0, total, 20):
            client.must("multi", [("create", "/kafka/big/%d" % i, value) for i in range(at, min(at + 20, total))])
        client.close_session()
    before = site.state("/kafka/big")
    delete_subtree(page, "/kafka/big")
    page.click("#notice button", "Undo")
    page.find("dialog", "transactions")
    site.look("undo-large")
    page.click("dialog button", "Undo")
    page.selected("/kafka/big")
    t.ok(site.state("/kafka/big") == before, "all nodes are back")
    for i in range(site.api.get("/history")["maxUndoBytes"] // 10**6 + 1):
        site.put("/kafka/big/%d" % i, "v" * 10**6)
    page.click("button", "Delete")
    t.eq((page.text("dialog code"), page.texts("dialog button")), ("pando delete -r /kafka/big", ["Close"]),
         "what the page could not undo, it does not delete")
    site.must("delete", "-r", "/kafka/big")


def test_sessions(t, page, site):
    site.must("access", "grant", "monitor", "m", "/")
    site.must("access", "bind", "monitor", "ip:127.0.0.1")
    with site.client(2) as reader:
        site.visit(SUPER)
        page.go("sessions")
        page.find("td", hex(reader.session.id))
        pandotest.wait_until(lambda: site.put("/payroll") or "HTTP writes" in page.text("main"), "a member's own",
                             pause=0.5)
        shown = {row[0]: [row[1][:9], *row[2:4]] for row in rows(page, "main")}
        for member, client in [*enumerate(site.brokers, 1), (2, reader)]:
            t.eq(shown[hex(client.session.id)], ["127.0.0.1", "user:kafka", str(member)],
                 "a client of member %d" % member)
        site.look("sessions")


def plant(site):
    site.must("access", "grant", "kafka", "rwcda", "/solr")
    site.must("access", "close", "--force")
    for topic in "orders", "payments", "shipments":
        site.put("/kafka/brokers/topics/" + topic, '{"version":3,"partitions":{"0":[1,2]}}')
        site.put("/kafka/brokers/topics/%s/partitions/0/state" % topic, '{"leader":1,"isr":[1,2]}')
    for path, text in [("/kafka/brokers/ids", ""), ("/kafka/config/app.yml", YAML), ("/solr/live", "broker-2"),
                       ("/kafka/config/server", PROPERTIES), ("/payroll/host", "broker-2")]:
        site.put(path, text)


@contextlib.contextmanager
def brokers(site):
    """One is connected to each member, and the last keeps writing."""
    stop = threading.Event()

    def write():
        while not stop.wait(0.25):
            three.must("set", "/kafka/brokers/topics/payments/partitions/0/state", b'{"leader":3,"isr":[3]}')
    with site.client(1) as one, site.client(2) as two, site.client(3) as three:
        site.brokers = [one, two, three]
        for i, client in enumerate(site.brokers, 1):
            client.must("create", "/kafka/brokers/ids/%d" % i,
                        b'{"version":5,"endpoints":["SSL://broker-%d:9093"]}' % i, flags=1)
        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            stop.set()
            writer.join()
