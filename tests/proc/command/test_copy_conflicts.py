"""What load and import do if the destination has another ACL or kind of node, or a lock; and a dry run of delete."""

import signal
import subprocess

import pytest

import command
from command import Tool, expect, pando
from zkwire import ALL, CONTAINER, EPHEMERAL, OK, OPEN_ACL

FAILED, EXISTS, CONFLICT = 1, 4, 5
CLOSED = [(ALL, "ip", "127.0.0.1")]


def state(client, path):
    return client.must("get", path)[0], [tuple(entry) for entry in client.must("get_acl", path)[0]]


@pytest.fixture
def old(t):
    with t.server() as server:
        yield server


@pytest.fixture
def new(t):
    with t.server(command.AHEAD) as server:
        yield server


@pytest.fixture
def source(old):
    with old.client(timeout=600000) as client:
        yield client


@pytest.fixture
def copy(new):
    with new.client(timeout=600000) as client:
        yield client


def test_another_acl_is_a_conflict(t, old, new, source, copy):
    """Whether or not the data differ too."""
    def load(*words):
        status, _, said = Tool(t, new).run("load", *words, data=Tool(t, old).must("dump", top).encode())
        return status, said.decode()

    for name, run in ("loaded", load), ("imported", lambda *words: pando(new, "import", *words, old.hosts, top)):
        for data in b"same", b"other":
            top = f"/{name}-{data.decode()}"
            source.must("create", top, b"same", CLOSED)
            source.must("create", top + "/new", b"", CLOSED)
            copy.must("create", top, data)
            expect(t, run("--resume"), EXISTS, top, "a different ACL" if data == b"same" else "different data")
            t.eq(state(copy, top), (data, OPEN_ACL), "after a refusal")
            expect(t, run("--replace"), 0)
            t.eq([state(copy, path) for path in (top, top + "/new")], [(b"same", CLOSED), (b"", CLOSED)], top)


def test_a_lock_that_the_source_lacks_stays(t, old, new, source, copy):
    source.must("create", "/app")
    for path in "/app", "/app/before", "/app/lock":
        copy.must("create", path)
    holder = copy.must("create", "/app/lock/lock-", b"", OPEN_ACL, EPHEMERAL | 2)
    words = new, "import", "--replace", "--delete", old.hosts, "/app"
    expect(t, pando(*words), CONFLICT, "nothing was deleted")
    t.eq([copy.err("exists", path) for path in ("/app/before", holder)], [OK, OK], "after the refusal")
    copy.must("delete", holder)
    expect(t, pando(*words), 0)
    t.eq(copy.must("children", "/app"), [], "once the lock is free")


def test_a_follower_takes_a_new_kind_of_node(t, old, new, source, copy):
    def is_container():
        return b'"container"' in Tool(t, new).run("dump", "/app/kind")[1]

    for path in "/app", "/app/kind", "/app/kind/child":
        source.must("create", path, b"old")
    with subprocess.Popen([command.TOOL, "import", "--follow", old.hosts, "/app"], stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL, env=command.environment(new)) as follow:
        try:
            t.eventually(lambda: copy.err("exists", "/app/kind/child") == OK, "the first copy")
            source.must("set", "/app", b"followed")
            t.eventually(lambda: state(copy, "/app")[0] == b"followed", "the first change")
            source.must("multi", [("delete", "/app/kind/child"), ("delete", "/app/kind"),
                                  ("create_container", "/app/kind", b"", OPEN_ACL, CONTAINER),
                                  ("create", "/app/kind/child", b"new")])
            t.eventually(is_container, "the container", pause=0.1)
            t.eventually(lambda: copy.err("exists", "/app/kind/child") == OK, "its child")
            t.eq(state(copy, "/app/kind/child")[0], b"new", "the child's data")
        finally:
            follow.send_signal(signal.SIGTERM)


def test_a_chroot_has_no_other_applications(t, old, new, source, copy):
    for path in "/jobs", "/jobs/open":
        source.must("create", path)
    for path in "/jobs", "/jobs/done":
        copy.must("create", path)
    words = "-s", new.hosts + "/jobs", "import", old.hosts + "/jobs"
    expect(t, pando(*words, "--replace"), FAILED, "the trees differ")
    expect(t, pando(*words, "--final"), 0, "verified")
    t.eq(copy.must("children", "/jobs"), ["open"], "a job that the source has finished")


def test_a_dry_delete_foretells_the_real_one(t, old, source):
    for path in "/parent", "/parent/child":
        source.must("create", path)
    for path in "/parent", "/missing", "/parent/child":
        before = source.err("exists", path)
        foretold = pando(old, "delete", "--dry-run", path)[0]
        t.eq(source.err("exists", path), before, path + " after the dry run")
        t.eq(pando(old, "delete", path)[0], foretold, path)
