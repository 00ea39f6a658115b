"""What queues, barriers, services and settings meet in a day of ordinary use."""

import contextlib
import json
import signal
import subprocess

import pytest

import built
import disks
import httpapi
import roles
from command import PATIENCE, TOOL, Tool, environment, expect, pando
from jobs import alive, children, default_signals, lose, until
from zkwire import ALL, NOAUTH, OPEN_ACL

CYCLE = built.target("tests/recipes/recipes_cycle")

HERE = "ip:127.0.0.1:cdrwa"


@contextlib.contextmanager
def started(server, *words):
    with subprocess.Popen([TOOL, *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, env=environment(server), preexec_fn=default_signals) as process:
        try:
            yield process
        finally:
            process.kill()


def does(t, server, line, status=0, *texts):
    return expect(t, pando(server, *(line.split() if isinstance(line, str) else line)), status, *texts)


def cycle(t, server, recipe, path):
    return subprocess.check_output([CYCLE, server.hosts, recipe, path], text=True).splitlines()


def acl_of(server, path):
    with server.client() as c:
        return [tuple(entry) for entry in c.must("get_acl", path)[0]]


@pytest.fixture(scope="module")
def server(t):
    with httpapi.serve(t, roles.SETTINGS) as server:
        yield server


def test_who_inherits(t, server):
    closed, opened = [(ALL, "ip", "127.0.0.1")], [tuple(entry) for entry in OPEN_ACL]
    does(t, server, "create /in x " + HERE)
    does(t, server, "create -p /in/shell/a")
    server.api.put("/nodes/in/http/a?parents", b"x")
    server.api.txn({"op": "create", "path": "/in/txn"})
    held = server.api.put("/locks/in/lock", None, server.api.session())["node"]
    for path in "/in/shell", "/in/shell/a", "/in/http", "/in/http/a", "/in/txn", "/in/lock", held:
        t.eq(acl_of(server, path), closed, path)
    does(t, server, "create /in/named x world:anyone:cdrwa")
    does(t, server, "cp -r /in/named /in/copy")
    does(t, server, "mv /in/named /in/moved")
    Tool(t, server).must("load", data=b'{"path": "/in/loaded"}\n')
    does(t, server, "delete /in/copy")
    does(t, server, "undo --yes /in/copy")
    with server.client() as c:
        c.must("create", "/in/plain")
        c.must("create", "/in/twice", acl=list(OPEN_ACL) * 2)
    for name in "copy", "moved", "loaded", "plain", "twice":
        t.eq(acl_of(server, "/in/" + name), opened, name)


def test_a_lock_that_could_not_be_released(t, server):
    does(t, server, "create /stuck x world:anyone:crwa")
    does(t, server, "lock /stuck -- echo ran", 7, "parent's ACL")
    t.eq(server.api.put("/locks/stuck", None, server.api.session()).status, 403, "over HTTP")


def test_a_producer_needs_only_to_create(t, server):
    does(t, server, "create -p /drop/entries x world:anyone:c,ip:192.0.2.1:cdrwa")
    does(t, server, "queue put /drop job")


def test_undo_names_the_heirs(t, server):
    does(t, server, "create /heirs")
    does(t, server, "acl set /heirs " + HERE)
    zxid = max(json.loads(line)["zxid"] for line in does(t, server, "-o json log /heirs").splitlines())
    does(t, server, "create /heirs/a")
    does(t, server, ["undo", "-n", hex(zxid)], 0, "/heirs/a", "inherited")


def test_a_record_respects_a_new_layers_acl(t, server):
    does(t, server, "create /half")
    does(t, server, "create /half/history")
    does(t, server, "create /half/layers x auth::cdrwa --auth digest:ann:x")
    does(t, server, "config set --root /half mail password=hush --auth digest:ann:x")
    with server.client() as stranger:
        paths = ["/half/history/" + name for name in stranger.must("children", "/half/history")]
        t.eq([stranger.err("get", path) for path in ["/half/layers/mail", *paths]], [NOAUTH] * 2, "for a stranger")


def test_a_hard_quota(t, server):
    does(t, server, "queue put /limited a")
    does(t, server, "quota set --hard-nodes 6 /limited")
    does(t, server, "queue take /limited", 10, "/limited/entries")
    does(t, server, "quota delete /limited")
    does(t, server, "quota set --hard-nodes 2 /limited/entries")
    does(t, server, "queue put /limited b", 10)
    does(t, server, "queue take /limited", 0, "a")


def test_a_job_that_always_fails(t, server):
    job = ["--", "sh", "-c", 'item=$(cat); echo "did $item"; test $item != bad || exit 3']
    does(t, server, "queue put --priority 0 /poison bad")
    does(t, server, "queue put /poison a b")
    does(t, server, ["queue", "take", "-n", "3", "/poison", *job], 3, "/poison/entries/entry-000-", "--requeue")
    text = does(t, server, ["queue", "take", "-n", "4", "--requeue", "/poison", *job], 3)
    t.eq([line[4:] for line in text.splitlines() if line.startswith("did")], ["bad", "a", "b", "bad"], "the order")
    t.eq(len(children(server, "/poison/entries")), 1, "the item stays")
    does(t, server, "queue put /private a")
    does(t, server, "create -s /private/entries/entry-000- bad " + HERE)
    does(t, server, ["queue", "take", "--requeue", "/private", *job], 3)
    t.eq(acl_of(server, "/private/entries/" + max(children(server, "/private/entries"))), [(ALL, "ip", "127.0.0.1")],
         "it keeps its ACL")
    does(t, server, "queue put /masked a")
    does(t, server, f"create -s /masked/entries/entry-000- bad world:anyone:cdrw,digest:ann:{roles.ANN_HASH}:a")
    does(t, server, ["queue", "take", "--requeue", "/masked", *job], 7, "needs the admin permission")
    t.eq(len(children(server, "/masked/entries")), 2, "an item whose ACL is masked stays where it is")


def test_a_worker_loses_its_item(t, server):
    def end_session():
        with server.client() as c:
            owner = c.must("exists", "/lost/taken/" + children(server, "/lost/taken")[0]).owner
        roles.run_as(t, server.hosts, "sessions --end %#x" % owner)

    does(t, server, "queue put /lost a")
    for misfortune in lambda: lose(server, "/lost/taken"), end_session:
        with started(server, "--session", "6s", "queue", "take", "/lost", "--", "sh", "-c",
                     "echo $$; exec sleep 10000") as worker:
            job = int(worker.stdout.readline())
            misfortune()
            t.eq((worker.wait(PATIENCE), alive(job)), (8, False), "the status, and the job")
    does(t, server, "queue take /lost", 0, "a")


def test_a_slow_peer_at_a_barrier(t, server):
    with started(server, "barrier", "join", "/slow", "2", "--", "sleep", "4") as slow:
        until("the first", lambda: children(server, "/slow"))
        does(t, server, "barrier join -w 3s /slow 2")
        t.eq(slow.wait(PATIENCE), 0, "the slow one")


def test_counters_as_people_write_them(t, server):
    with server.client() as c:
        for i, data in enumerate((b"5\n", b" 5\r\n", b"five", b"5 6")):
            c.must("create", "/count%d" % i, data)
            t.eq((cycle(t, server, "counter", "/count%d" % i), c.must("get", "/count%d" % i)[0]),
                 (["OK"], b"6") if i < 2 else (["BAD_ANSWER"], data), "after %r" % data)


def test_registrations(t, server):
    for option in "--id=eu/1", "--id=..", "--address=10.0.0.7:80", "--address=", "--payload=\udcff":
        does(t, server, ["service", "register", option, "/svc", "web", "80", "--", "true"], 2)
    job = f"trap '{TOOL} service list /svc web; echo stopped; kill $!; exit' TERM; sleep 10000 & echo up; wait"
    with started(server, "service", "register", "--id=a", "--address=::1", "/svc", "web", "80", "--", "sh", "-c",
                 job) as first:
        t.eq(first.stdout.readline(), "up\n", "it runs")
        t.eq(does(t, server, "service list /svc"), "web [::1]:80 a\n", "the list")
        with started(server, "service", "register", "--id=a", "/svc", "web", "81") as second:
            t.ok("choose another --id" in second.stdout.readline(), "a second with that id says why it waits")
        first.send_signal(signal.SIGTERM)
        t.eq(first.communicate(timeout=PATIENCE)[0], "stopped\n", "it is unlisted when it gets the signal")


def test_records_of_other_libraries(t, server):
    with server.client() as c:
        for path in "/theirs", "/theirs/web":
            c.must("create", path)
        for name, enabled in ("\U0001f600", True), ("off", False):
            record = {"name": "web", "id": name, "address": "h", "port": 80, "payload": None, "enabled": enabled}
            c.must("create", "/theirs/web/%s" % enabled, json.dumps(record, indent=2).encode())
    listed = json.loads(does(t, server, "-o json service list /theirs"))
    t.eq((listed["id"], listed["payload"]), ("\U0001f600", None), "the enabled one")


def test_one_reload_for_a_transaction(t, server):
    with server.client() as c:
        c.must("create", "/burst")
        zxid = c.call("multi", [("create", "/burst/%d" % i) for i in range(60)]).zxid
        last = ["-n", "1", "/burst", "--", "printenv", "PANDO_PATH"]
        does(t, server, ["watch", "-r", "--coalesce", "--from", str(zxid - 1), *last], 0, "/burst/59")
        with started(server, "watch", "-r", "--coalesce", *last[2:]) as watch:
            until("its watch", lambda: "/burst" in server.word("wchp"))
            c.must("multi", [("set", "/burst/%d" % i) for i in range(60)])
            runs = list(iter(watch.stdout.readline, "/burst/59\n"))
            t.ok(len(runs) < 5, "few runs before the last: %s" % runs)


def test_a_list_comes_from_one_layer(t, server):
    does(t, server, "config set mail hosts[0]=dev hosts[1]=* errors[404]=a second=${hosts[1]:none}")
    does(t, server, "config set mail,prod hosts[0]=prod errors[500]=b", 0, "hides hosts[1]")
    wanted = {"hosts[0]": "prod", "errors[404]": "a", "errors[500]": "b", "second": "none"}
    t.eq(json.loads(does(t, server, "config render -a mail -p prod -f json")), wanted, "rendered")
    t.eq(server.api.get("/config/mail/prod?format=json").json, wanted, "over HTTP")
    does(t, server, "config get -a mail -p prod hosts[1]", 3)
    does(t, server, "config explain -a mail -p prod", 0, "  hosts[1]=*")
    does(t, server, "config get -a mail hosts[1]", 0, "*")
    does(t, server, ["config", "get", "-a", "mail", "-p", "eu, prod", "hosts[0]"], 0, "prod")
    for layer, pair in ("mail, prod", "a=1"), ("mail,prod,eu", "a=1"), ("mail,", "a=1"), ("mail", "a =1"):
        does(t, server, ["config", "set", layer, pair], 2)


def test_values_as_people_type_them(t, server):
    wanted = {"010": "10 10 0", "08": "8 8 0", "30 ": "30 30 0", "true ": "-1 -1 1", "9" * 20: "-1 1e+20 0",
              "0x10": "16 16 0", "1e999": "-1 -1 0"}
    does(t, server, ["config", "set", "--root", "/typed", "application", *map("=".join, zip("abcdefg", wanted))])
    t.eq(cycle(t, server, "values", "/typed"), [*wanted.values(), "OK"], "numbers, reals and truth values")


def test_other_nodes_at_a_barrier(t, server):
    for line in "create -p /mixed/notes", "create /mixed/closed x ip:192.0.2.1:cdrwa":
        does(t, server, line)
    t.ok("ran" not in does(t, server, "barrier join -w 1s /mixed 2 -- echo ran", 10), "they are no participants")
    does(t, server, "barrier join /mixed 1")


def test_a_full_server(t):
    with disks.small_disk(300) as folder, t.server({"diskReserveBytes": "64M", "logSegmentBytes": "8M"},
                                                   folder=folder) as server:
        does(t, server, ["queue", "put", "/q", *map(str, range(1500))])
        does(t, server, "queue put --delay 1ms /q late")
        disks.take_room(folder, 32 << 20)
        until("the refusal", lambda: pando(server, "queue", "put", "/other", "x")[0] == 10)
        for line in "lock /l -- true", "elect /e -- true", "service register /s web 80 -- true":
            does(t, server, line)
        with contextlib.ExitStack() as stack:
            workers = [stack.enter_context(started(server, "queue", "take", "-n", "300", "/q")) for _ in range(5)]
            taken = [line for worker in workers for line in worker.communicate(timeout=PATIENCE)[0].splitlines()]
        t.eq(sorted(taken), sorted(map(str, range(1500))), "the queue was drained")
