"""Every recipe, in C and in the shell, against every misfortune of its path, access and space.

A misfortune prepares a directory, and names the one result that all recipes must give in it. Where kazoo has the
recipe, it is the control. test_matrix_sessions.py has the misfortunes of a session, and test_matrix_size.py the sizes.
"""

import itertools
import re
import subprocess

import pytest
from kazoo import exceptions
from kazoo.security import make_digest_acl_credential

import built
import bulk
import disks
import roles
from command import PATIENCE, expect, pando
from cycles import IN_C, IN_KAZOO, IN_THE_SHELL, REQUESTS_MAX, kazoo_client, nodes_below
from jobs import until
from variants import Variant
from zkwire import ADMIN, ALL, CREATE, DELETE, NOAUTH, READ, WRITE, acl_world

VARIANTS = [
    Variant("plain"),
    Variant("zookeeper", pytest.mark.interop, zookeeper=True),
]
CYCLE = built.target("tests/recipes/recipes_cycle")

ANN, BOB = "ann:secret", "bob:secret"
NUMBERS = itertools.count()
STATUSES = {0: "OK", 3: "NO_NODE", 4: "NODE_EXISTS", 6: "NOT_EMPTY", 7: "NO_AUTH", 10: "QUOTA_EXCEEDED"}
MESSAGES = {"parent's ACL": "UNUSABLE_ACL", "bad arguments": "BAD_ARGUMENTS"}


def only(*logins):
    return [(ALL, "digest", make_digest_acl_credential(*login.split(":"))) for login in logins]


def in_c(cell, recipe, path, login):
    words = [CYCLE, cell.hosts, recipe, path, *filter(None, [login])]
    return subprocess.run(words, capture_output=True, text=True, timeout=PATIENCE, check=True).stdout.strip()


def in_the_shell(cell, recipe, path, login):
    for line in IN_THE_SHELL[recipe]:
        words = [path if word == "%" else word for word in line.split()]
        status, text = pando("-s", cell.hosts, *(["--auth", "digest:" + login] if login else []), *words)
        if status != 0:
            return next((result for words, result in MESSAGES.items() if words in text), STATUSES.get(status, text))
    return "OK"


def in_kazoo(cell, recipe, path, login):
    try:
        with kazoo_client(cell.hosts, login) as zk:
            IN_KAZOO[recipe](zk, path)
        return "OK"
    except exceptions.ZookeeperError as error:
        return {exceptions.NoAuthError: "NO_AUTH", exceptions.NoNodeError: "NO_NODE",
                exceptions.SystemZookeeperError: "SYSTEM_ERROR"}.get(type(error), repr(error))


class Cell:
    """One recipe in one form, with a directory of its own."""

    def __init__(self, t, server, admin, form, recipe):
        self.t, self.server, self.admin, self.form, self.recipe = t, server, admin, form, recipe
        self.hosts, self.top = server.hosts, "/cell%d" % next(NUMBERS)

    def gives(self, result, login=None, path=None):
        before = received(self.server)
        name = "%s %s" % (self.recipe, self.form.__name__)
        self.t.eq(self.form(self, self.recipe, path or self.top + "/it", login), result, name)
        self.t.ok(received(self.server) - before <= REQUESTS_MAX, "the requests of " + name)

    def below(self, path):
        return nodes_below(self.admin, path)


def received(server):
    return int(re.search(r"Received: (\d+)", server.word("srvr"))[1])


def missing_parents(cell):
    cell.gives("OK", path=cell.top + "/a/b/it")


def a_chroot(cell):
    cell.admin.must("create", cell.top)
    cell.hosts += cell.top
    cell.gives("OK", path="/it")


def a_missing_chroot(cell):
    cell.hosts += cell.top
    cell.gives("NO_NODE", path="/it")
    cell.gives("NO_NODE", path="/a/it")


def a_path_made_by_hand(cell):
    cell.admin.must("create", cell.top)
    cell.admin.must("create", cell.top + "/it", b"" if cell.form is in_kazoo else None)
    cell.gives("OK")


def deleted_between_uses(cell):
    cell.gives("OK")
    for path in reversed([cell.top, *cell.below(cell.top)]):
        cell.admin.call("delete", path)
    cell.gives("OK")


def a_closed_parent(cell):
    cell.admin.must("create", cell.top, acl=only(ANN, BOB))
    cell.gives("NO_AUTH")
    cell.gives("OK", ANN)
    cell.gives("OK", BOB)
    if cell.form is not in_kazoo and not cell.t.real:
        with cell.server.client() as stranger:
            cell.t.eq([path for path in cell.below(cell.top) if stranger.err("get", path) != NOAUTH], [],
                      "what a stranger reads of " + cell.recipe)


def a_read_only_parent(cell):
    cell.admin.must("create", cell.top, acl=acl_world(READ))
    cell.gives("NO_AUTH")


def a_parent_that_only_lets_one_create(cell):
    cell.t.only_pandod("on ZooKeeper, new nodes are open")
    cell.admin.must("create", cell.top, acl=acl_world(CREATE | READ))
    cell.gives("UNUSABLE_ACL")
    cell.t.eq(cell.below(cell.top), [], "nothing is left that nobody could remove")


def a_reached_quota(cell):
    cell.admin.must("create", cell.top)
    expect(cell.t, pando(cell.server, "quota", "set", "--hard-nodes", 1, cell.top), 0)
    cell.gives("QUOTA_EXCEEDED")


def a_lowered_quota(cell):
    cell.admin.must("create", cell.top)
    for name in "abc":
        cell.admin.must("create", cell.top + "/" + name)
    cell.gives("OK", path=cell.top + "/before")
    expect(cell.t, pando(cell.server, "quota", "set", "--hard-nodes", 2, cell.top), 0)
    cell.gives("QUOTA_EXCEEDED")


def unrelated_nodes_beside_it(cell):
    for path in "", "/notes", "/it-0000000001":
        cell.admin.must("create", cell.top + path, b"text")
    cell.gives("OK")
    cell.t.eq(cell.admin.must("get", cell.top + "/notes")[0], b"text", "an unrelated node")


def unrelated_nodes_in_it(cell):
    for path in "", "/it", "/it/notes":
        cell.admin.must("create", cell.top + path, b"text" if path == "/it/notes" else b"")
    cell.gives("OK" if cell.recipe != "barrier" else "NODE_EXISTS" if cell.t.real else "NOT_EMPTY")
    cell.t.eq(cell.admin.must("get", cell.top + "/it/notes")[0], b"text", "an unrelated node")


def a_name_that_cannot_have_been_meant(cell):
    for name in "//it", "/../it", "/a\x01b":
        cell.gives("BAD_ARGUMENTS", path=cell.top + name)


def each_permission_missing(cell):
    """What a recipe needs differs, but it either works or says so at once."""
    for missing in READ, WRITE, CREATE, DELETE, ADMIN:
        top = "%s-%d" % (cell.top, missing)
        cell.admin.must("create", top, acl=acl_world(ALL & ~missing))
        result = cell.form(cell, cell.recipe, top + "/it", None)
        wanted = {"NO_AUTH"} if missing == CREATE else {"OK"} if missing == ADMIN else {"OK", "NO_AUTH", "UNUSABLE_ACL"}
        cell.t.ok(result in wanted, "%s %s without %d: %s" % (cell.recipe, cell.form.__name__, missing, result))


def confined_by_a_role(cell):
    cell.gives("OK", ANN, "/t/app" + cell.top)
    cell.gives("NO_AUTH", None, "/t/app" + cell.top)
    cell.gives("NO_AUTH", ANN, "/other" + cell.top)
    cell.hosts += "/t/app"
    cell.gives("OK", ANN, cell.top + "-in-a-chroot")


@pytest.fixture(scope="module")
def server(t):
    with t.server({"enforceQuota": "true", "maxClientCnxns": 0}) as server:
        yield server


def requests_per_add(t, server, path, clients):
    before = received(server)
    adders = [subprocess.Popen([CYCLE, server.hosts, "many-adds", path], stdout=subprocess.PIPE)
              for _ in range(clients)]
    t.eq({adder.communicate(timeout=PATIENCE)[0] for adder in adders}, {b"OK\n"}, "their results")
    with server.client() as c:
        t.eq(int(c.must("get", path)[0]), 300 * clients, "the sum")
    return (received(server) - before) / (300 * clients)


def test_many_adds(t, server):
    t.ok(requests_per_add(t, server, "/adds1", 1) < 2.1, "one client takes two requests for an add")
    requests_per_add(t, server, "/adds10", 10)


@pytest.mark.long
def test_adders_back_off(t, server):
    """It needs a machine that is not busy: a pause is at most 50 ms, however long an attempt takes."""
    t.ok(requests_per_add(t, server, "/backoff", 10) < 8, "ten clients take few more requests than one")


def on_a_full_server(cell):
    """What adds only ephemeral nodes and containers may use the reserve."""
    is_light = cell.recipe in ("lock", "leader", "service", "shards")
    is_light |= (cell.recipe, cell.form) == ("semaphore", in_the_shell)
    if cell.form is in_kazoo and is_light:  # its directories are persistent
        cell.top = "/made"
    cell.gives("OK" if is_light else STATUSES[10] if cell.form is in_the_shell else "SYSTEM_ERROR")


def test_many_changes(t, server):
    before = received(server)
    t.eq(subprocess.check_output([CYCLE, server.hosts, "many-changes", "/changes"]), b"OK\n", "their results")
    t.ok(received(server) - before < 300 * 6, "a change takes a few requests")
    t.eq(pando(server, "config", "get", "--root", "/changes", "a"), (0, "299\n"), "the last one prevails")


def test_with_roles(t):
    t.only_pandod("ZooKeeper has no roles")
    with t.server(roles.SETTINGS) as server:
        roles.confine_ann(t, server.hosts)
        roles.run_as(t, server.hosts, "create /t/app")
        column(t, server, confined_by_a_role)


CONTROLLED = (missing_parents, a_chroot, a_path_made_by_hand, deleted_between_uses, unrelated_nodes_beside_it,
              a_closed_parent, a_read_only_parent)
# kazoo makes its chroot, tidies up names, counts any child as a participant, and does not know the error of a quota.
OTHERS = (a_missing_chroot, unrelated_nodes_in_it, a_name_that_cannot_have_been_meant,
          a_parent_that_only_lets_one_create, each_permission_missing, a_reached_quota, a_lowered_quota)


def column(t, server, misfortune):
    forms = (in_c, IN_C), (in_the_shell, IN_THE_SHELL), (in_kazoo, IN_KAZOO if misfortune not in OTHERS else ())
    with server.client() as admin:
        admin.must("auth", "digest", ANN.encode())
        for form, recipes in forms:
            for recipe in recipes:
                misfortune(Cell(t, server, admin, form, recipe))


def test_with_full_memory(t):
    t.only_pandod("ZooKeeper stops")
    with t.server({"memoryBudgetBytes": "64M"}) as server, server.client() as client:
        expect(t, pando(server, "create", "-p", "/made/it"), 0)
        bulk.exhaust(client)
        column(t, server, on_a_full_server)


def test_with_a_full_disk(t):
    t.only_pandod("ZooKeeper stops")
    settings = {"diskReserveBytes": "64M", "logSegmentBytes": "8M"}
    with disks.small_disk(300) as folder, t.server(settings, folder=folder) as server:
        expect(t, pando(server, "create", "-p", "/made/it"), 0)
        disks.take_room(folder, 32 << 20)
        until("the refusal", lambda: pando(server, "create", "-s", "/probe")[0] == 10)
        column(t, server, on_a_full_server)


@pytest.mark.parametrize("misfortune", CONTROLLED + OTHERS)
def test_every_recipe(t, server, misfortune):
    column(t, server, misfortune)
