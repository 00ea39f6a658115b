"""Every dialog of the web page that writes, while a second client creates, changes or deletes the node, a child or the
parent. The confirmation must then do exactly what the dialog said, or write nothing and say why."""

import itertools
import os

import pytest

import browser
import httpapi
import pandotest
import web
from variants import Variant
from webpage import Page, digest

OPTIONS = {"long": False}  # every write for every dialog, not only the worst
pytestmark = [pytest.mark.interop, pytest.mark.usefixtures("clean_console")]
VARIANTS = [
    Variant("plain"),
    Variant("long", pytest.mark.long, long=True),
]

SUPER = "super:right"
OPEN = ["world:anyone:cdrwa"]
PARENT, NODE, CHILD = "/p", "/p/n", "/p/n/lock-0000000000"
NUMBERS = itertools.count()


class Scene:
    """A subtree of its own, and the second client. Paths are relative to the subtree."""

    def __init__(self, page, server, client):
        page.run("document.querySelectorAll('dialog').forEach(dialog => dialog.close())")
        page.gone("dialog")
        self.page, self.client, self.port = page, client, web.Port(server.api.port)
        self.top = "/scene%d." % next(NUMBERS)
        client.must("multi", [("create", self.top + path, b"old") for path in ("", PARENT, NODE, CHILD)])

    def put(self, path, data):
        assert self.port.request("PUT", "/v1/nodes%s%s?parents" % (self.top, path), None, data).status < 300

    def delete(self, path):
        self.port.request("DELETE", "/v1/nodes%s%s?recursive&protect=false" % (self.top, path))

    def replace(self, path):
        self.delete(path)
        self.put(path, "theirs")

    def close(self, path):
        self.client.err("set_acl", self.top + path, [(31, "ip", "127.0.0.1")])

    def nodes(self):
        return {node["path"][len(self.top):]: node
                for node in self.port.get("/v1/nodes%s?tree" % self.top).json["nodes"]}

    def values(self):
        """(data, ACL) by path."""
        return {path: (node["data"], self.port.get("/v1/nodes%s?acl" % node["path"]).json["acl"])
                for path, node in self.nodes().items()}

    def press(self, label):
        self.page.node(self.top + NODE)
        self.page.click(".pane button", label)

    def press_in_history(self, label, row=1):
        """The latest change is in row 1."""
        self.page.go("history" + self.top + NODE)
        self.page.find("a.name", self.top)
        self.page.filter(fold=False)
        self.page.click(".changes tr:nth-child(%d) button" % row, label)

    def own_child(self):
        self.delete(CHILD)
        self.client.must("create", self.top + CHILD, b"holder", flags=1)


WRITES = {
    "node created": lambda scene: scene.replace(NODE),
    "node changed": lambda scene: scene.put(NODE, "theirs"),
    "node closed": lambda scene: scene.close(NODE),
    "node deleted": lambda scene: scene.delete(NODE),
    "child created": lambda scene: scene.put(NODE + "/new", "theirs"),
    "child changed": lambda scene: scene.put(CHILD, "theirs"),
    "child deleted": lambda scene: scene.delete(CHILD),
    "parent created": lambda scene: scene.replace(PARENT),
    "parent changed": lambda scene: scene.put(PARENT, "theirs"),
    "parent deleted": lambda scene: scene.delete(PARENT),
}
GONE = "node deleted", "parent created", "parent deleted"
BELOW = "child created", "child changed", "child deleted"
REPLANNED = "this is the plan now"


def saying(text, *writes):
    return dict.fromkeys(writes, text)


def without(values, top):
    return {path: value for path, value in values.items() if not (path + "/").startswith(top + "/")}


def with_data(values, path, data):
    """A new node has its parent's ACL."""
    return {**values, path: (data, values.get(path, values[os.path.dirname(path)])[1])}


class Dialog:
    """`open` leads up to the confirmation. `refusals` has what the page says after the writes that stop it, and
    `effect` what it makes of the values after the others. A quick run tries only the `worst`."""

    refusals = {}
    worst = ("node created",)

    def confirm(self, scene):
        """Returns the refusal, or "" if there is none."""
        scene.page.click("dialog footer button:nth-child(2)")
        return scene.page.until("the outcome", """
            const problem = document.querySelector('dialog .problem');
            return problem ? [problem.innerText] : !document.querySelector('dialog') && ['']""")[0]


class Edit(Dialog):
    label = "Save"
    refusals = {"node created": "deleted and created again", "node changed": "someone else saved",
                **saying("was deleted while", *GONE)}
    shown = ".conflict .warning"

    def open(self, scene):
        scene.page.node(scene.top + NODE)
        scene.page.edit("mine")

    def confirm(self, scene):
        """The editor may have heard of the write already, and then has no such button to press."""
        scene.page.run("[...document.querySelectorAll('.editor button')]"
                       ".find(each => each.textContent === arguments[0])?.click()", self.label)
        return scene.page.until("the outcome", """
            const editor = document.querySelector('.editor');
            return editor ? editor.querySelector(arguments[0]) && [editor.innerText] : ['']""", self.shown)[0]

    def effect(self, values):
        return with_data(values, NODE, "mine")


class CreateAgain(Edit):
    label = "Create it"
    refusals = {**saying("deleted and created again", "node created", "node changed", "child created", "child changed"),
                "parent deleted": "has been deleted too"}
    worst = ("parent created",)
    shown = ".problem, .conflict pre, .conflict .note"

    def open(self, scene):
        scene.close(PARENT)
        super().open(scene)
        scene.delete(NODE)
        scene.page.run("document.querySelector('.editor .primary').click()")
        scene.page.find(".conflict", "gets the ACL of its parent")


class NewChild(Dialog):
    refusals = {"node created": "deleted and created again", "node closed": "another ACL",
                **saying("n has been deleted", *GONE)}
    worst = "node created", "parent deleted"

    def open(self, scene):
        scene.press("New child")
        scene.page.find("dialog td", "world:anyone")
        scene.page.fill(name="deep/mine", data="mine")

    def effect(self, values):
        return with_data(with_data(values, NODE + "/deep", ""), NODE + "/deep/mine", "mine")


class ChangeAcl(Dialog):
    refusals = {"node created": "deleted and created again", "node closed": "someone else has saved",
                **saying("n has been deleted", *GONE)}
    worst = ("node deleted",)

    def open(self, scene):
        scene.press("Change")
        scene.page.click(".entry [value=w]")

    def effect(self, values):
        return {**values, NODE: (values[NODE][0], ["world:anyone:cdra"])}


class DeleteSubtree(Dialog):
    refusals = {**saying("n has been changed", "node created", "node changed"), **saying("n has been deleted", *GONE),
                "child created": "new has been created", "child changed": "0 has been changed",
                "child deleted": "0 has been deleted"}
    worst = "child changed", "parent changed"

    def open(self, scene):
        scene.press("Delete")
        scene.page.click("dialog input")

    def effect(self, values):
        return without(values, NODE)


class DeleteLeaf(DeleteSubtree):
    refusals = {**DeleteSubtree.refusals, "child changed": "0 has been created", "child deleted": ""}
    worst = ("child created",)

    def open(self, scene):
        scene.delete(CHILD)
        scene.press("Delete")
        scene.page.find("dialog")


class Copy(Dialog):
    refusals = saying("n has been deleted", *GONE)
    worst = ("node deleted",)

    def open(self, scene):
        scene.press(type(self).__name__)
        scene.page.fill(to=scene.top + "/to")

    def effect(self, values):
        return {**values, **{"/to" + path[len(NODE):]: values[path] for path in values if path.startswith(NODE)}}


class Move(Copy):
    worst = ("child changed",)

    def effect(self, values):
        return without(super().effect(values), NODE)


class Import(Dialog):
    refusals = {"child created": "exists already", **saying("n does not exist", *GONE)}
    worst = ("child created",)

    def open(self, scene):
        scene.press("Import")
        scene.page.choose_file(b'{"path":"/new","data":"mine"}')
        scene.page.find("dialog .note", "1 node")

    def effect(self, values):
        return {**values, NODE + "/new": ("mine", OPEN)}


class UndoEdit(Dialog):
    refusals = saying(REPLANNED, "node created", "node changed", "node closed", *GONE)

    def write(self, scene):
        scene.put(NODE, "mine")

    def open(self, scene):
        self.write(scene)
        scene.press_in_history("Undo")
        scene.page.find("dialog .steps")

    def effect(self, values):
        return with_data(values, NODE, "old")


class UndoCreate(UndoEdit):
    refusals = saying(REPLANNED, "node created", "node changed", "node closed", "child created", "child changed")

    def write(self, scene):
        scene.delete(NODE)
        scene.put(NODE, "mine")

    def effect(self, values):
        return without(values, NODE)


class UndoDelete(UndoEdit):
    refusals = saying(REPLANNED, "node created", "node changed", "child changed", "parent deleted")

    def write(self, scene):
        scene.delete(NODE)

    def effect(self, values):
        return {**values, NODE: ("old", OPEN), CHILD: ("old", OPEN)}


class UndoTheRest(UndoEdit):
    """The plan skips the child, which somebody has created again."""

    def open(self, scene):
        scene.client.must("multi", [("delete", scene.top + CHILD), ("set", scene.top + NODE, b"mine")])
        scene.created = scene.client.call("create", scene.top + CHILD, b"back").zxid
        scene.press_in_history("Undo", row=2)
        scene.page.find("dialog button", "Undo the rest")


class Restore(Dialog):
    refusals = {**saying("has changed", "node created", "node changed", "node closed", *BELOW, *GONE),
                "parent deleted": "parent does not exist"}

    def open(self, scene):
        scene.put(NODE, "mine")
        scene.press_in_history("Compare")
        scene.page.click("button", "Restore")
        scene.page.find("dialog .steps")

    def effect(self, values):
        return with_data(values, NODE, "old")


class Revoke(Dialog):
    def open(self, scene):
        scene.own_child()
        scene.press("Revoke")

    def confirm(self, scene):
        scene.page.click("dialog button", "Revoke")
        pandotest.wait_until(lambda: scene.nodes().get(CHILD, {"data": "__REVOKE__"})["data"] == "__REVOKE__",
                             "the request")
        scene.delete(CHILD)
        scene.page.find("#notice", "holder no longer holds " + scene.top)
        return ""

    def effect(self, values):
        return without(values, CHILD)


class EndSession(Dialog):
    def open(self, scene):
        scene.own_child()
        scene.page.go("sessions/" + hex(scene.client.session.id))
        scene.page.find(".card a", scene.top)
        scene.page.click("button", "End session")
        scene.page.click("dialog input")

    def effect(self, values):
        return without(values, CHILD)


DIALOGS = (Edit, CreateAgain, NewChild, ChangeAcl, DeleteSubtree, DeleteLeaf, Copy, Move, Import, UndoEdit, UndoCreate,
           UndoDelete, UndoTheRest, Restore, Revoke, EndSession)


def race(t, scene, dialog, write):
    dialog.open(scene)
    WRITES[write](scene)
    nodes, values = scene.nodes(), scene.values()
    said, expected = dialog.confirm(scene), dialog.refusals.get(write)
    if expected:
        t.ok(expected.lower() in said.lower() and "?" not in said, "%s: it says %r" % (write, said))
        t.eq(scene.nodes(), nodes, write + ": nothing is written")
    else:
        t.eq((said, scene.values()), ("", dialog.effect(values)), write)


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
    with httpapi.serve(t, {"DigestAuthenticationProvider.superDigest": digest(SUPER)[7:]}) as server:
        page.load(server.api.port)
        page.click("#login")
        page.fill(user="super", password="right")
        page.click("dialog .primary")
        page.gone("dialog")
        yield server


@pytest.mark.parametrize("dialog", [kind() for kind in DIALOGS], ids=lambda dialog: type(dialog).__name__)
def test_races(t, page, server, dialog):
    for write in WRITES if t.options.long else dialog.worst:
        with server.client(timeout=600000) as client:
            scene = Scene(page, server, client)
            race(t, scene, dialog, write)
            scene.delete("")


def test_going_on(t, page, server):
    """After a refusal, the user goes on with what the page has shown or advised."""
    with server.client(timeout=600000) as client:
        for dialog, write, label in ((NewChild(), "node closed", None), (ChangeAcl(), "node created", None),
                                     (CreateAgain(), "parent deleted", "Create it with empty parents")):
            scene = Scene(page, server, client)
            race(t, scene, dialog, write)
            values = scene.values()
            page.click(".editor button" if label else "dialog .primary", label or "")
            page.gone("dialog, .editor")
            t.eq(scene.values(), dialog.effect({PARENT: ("", OPEN), **values}), type(dialog).__name__)


def test_a_conflict_that_goes(t, page, server):
    with server.client(timeout=600000) as client:
        scene, dialog = Scene(page, server, client), UndoTheRest()
        dialog.open(scene)
        t.eq(server.api.post("/history/undo/?id=%#x" % scene.created).status, 200, "the conflict is undone")
        nodes = scene.nodes()
        said = dialog.confirm(scene)
        t.eq((REPLANNED in said.lower(), scene.nodes()), (True, nodes), "a skipped node does not come back unseen")


def test_a_parent_that_cannot_be_read(t, page, server):
    for permissions in "cw", "cwa":
        server.api.put(f"/nodes/{permissions}?json", {"acl": ["world:anyone:" + permissions]})
        page.load(server.api.port, "tree/" + permissions)
        page.click("button", "New child")
        page.fill(name="mine")
        page.click("dialog .primary")
        t.eq(page.text("#notice .text"), f"Created /{permissions}/mine.", "without a login")
