"""The incidents that clients cause or suffer; see on_call.py."""

import contextlib
import json
import re
import signal
import ssl

import pytest

import attached
import command
import zkwire
from command import expect
from on_call import OWN_ADDRESS, Procedure, eventually, name_of

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]


def consul(s, method, path, data=""):
    """(exit status, body), as the super user."""
    return s.run(f"curl -sS --fail-with-body --cacert $PANDO_CA --cert $PANDO_CERT --key $PANDO_KEY -X {method} "
                 f"-d '{data}' 'https://{name_of(s.members[1])}:8500{path}'")


def etcdctl(s, *words):
    with attached.Program(s.apps.target, s.apps.target.etcdctl(*words)) as program:
        program.output.thread.join()
        return program.process.wait(), program.output.text()


def test_a_role_has_too_many_watches(t, s):
    def watch(client):
        return {client.err("add_watch", f"/mail/{n}", 0) for n in range(10)}

    s.must("umask 077; pando team add mail >mail.password; pando access limit mail watches 5")
    s.must(f"pando -s {name_of(s.members[1])} sync /")
    with team_client(s) as client:
        t.eq(watch(client), {0, -1}, "some watches are refused")
        top, limit = s.finds(f"a client at {OWN_ADDRESS} lacks a watch", "find the role with `pando top`")
        role = re.search(r"^(\w+) .* 5/5 ", s.must(top + " -n 1"), re.M)[1]
        s.must(f"PANDO_SERVERS={name_of(s.members[1])} " + limit.replace("ROLE", role).replace("N", "100"))
        client.close_session()
    with team_client(s) as client:
        t.eq(watch(client), {0}, "none is refused")
        s.recovered()


@contextlib.contextmanager
def contenders(s, path, words):
    """A holder and a waiter, each of which prints the path once it has the lock."""
    with attached.Program(s.apps.target, words) as holder:
        holder.wait_until(lambda: holder.said(path), "the lock")
        with attached.Program(s.apps.target, words) as waiter:
            yield holder, waiter
            waiter.process.terminate()
            waiter.process.wait()


def locking(path, timeout):
    return [command.TOOL, "--session", timeout, "lock", path, "--", "sh", "-c", f"echo {path}; exec sleep 600"]


def test_a_node_was_deleted(t, s):
    page = Procedure("A node was deleted or overwritten")
    for key, down in ("/shop/first", contextlib.nullcontext()), ("/shop/second", s.one_down()):
        paths = key, "/etcd" + key, "/consul" + key
        s.must(f"pando create {key} right; pando delete {key}")
        for value in "right", "wrong":
            expect(t, etcdctl(s, "put", key, value), 0)
        for method in "PUT", "DELETE":
            expect(t, consul(s, method, "/v1/kv" + key, "right"), 0)
        with down:
            for path, author in zip(paths, ("CN=admin", "user:shop", "CN=admin")):
                s.until(page["pando why"].replace("PATH", path), author)
                expect(t, s.run(page["pando undo"].replace("PATH", "--yes " + path)), 0)
                again = s.run(page["pando undo"].replace("PATH", path))
                t.eq(s.run("pando --linearizable get " + path)[1].strip(), "right", f"after a second run, {again}")
        s.recovered()


def test_a_client_is_stuck(t, s):
    page = Procedure("A client is stuck with a lock")

    def end_session(path):
        with contenders(s, path, locking(path, "10s")) as (holder, waiter):
            held = s.until(page["holders LOCK"].replace("LOCK", path), "waits").splitlines()[0].split()[-1]
            nodes = s.must(page["ephemerals"].replace("LOCK", path))
            session = re.search(rf"(0x\w+) +{held}", nodes)[1]
            s.must(2 * (page["--end"].replace("ID", session) + "\n"))
            waiter.wait_until(lambda: waiter.said(path), "the lock to pass on")
            t.ok(holder.ended, "the holder has stopped by then")

    def revoke_lease(path):
        with contenders(s, path, s.apps.target.etcdctl("lock", "--ttl", 3600, path)) as (holder, waiter):
            lease = re.search(r"lease (\w+)", s.until("pando holders /etcd" + path, "wait"))[1]
            holder.kill()
            for says in (0, "revoked"), (1, "not found"):
                expect(t, etcdctl(s, *page["lease revoke"].replace("ID", lease).split()[1:]), *says)
            waiter.wait_until(lambda: waiter.said(path), "the lock to pass on")

    def destroy_session(path):
        holder, waiter = (json.loads(consul(s, "PUT", "/v1/session/create", '{"LockDelay": "1s"}')[1])["ID"]
                          for _ in range(2))
        expect(t, consul(s, "PUT", f"/v1/kv{path}?acquire={holder}"), 0, "true")
        s.until("pando holders /consul" + path, holder)
        for _ in range(2):
            expect(t, consul(s, *page["destroy"].replace("ID", holder).split()), 0, "true")
        eventually("the lock passes on", lambda: "true" in consul(s, "PUT", f"/v1/kv{path}?acquire={waiter}")[1])

    for path, down in ("/shop/stuck", contextlib.nullcontext()), ("/shop/again", s.one_down()):
        with down:
            for steps in end_session, revoke_lease, destroy_session:
                steps(path)
        s.recovered()


def team_client(s):
    context = ssl.create_default_context(cafile=s.apps.target.ca)
    client = zkwire.Client(zkwire.TlsAddress((name_of(s.members[1]), 2181), context), timeout=90000)
    client.must("auth", "digest", ("mail:" + s.must("cat mail.password")).encode())
    return client


def test_a_client_pauses(t, s):
    page = Procedure("Sessions expire")
    path = "/shop/paused"
    with attached.Program(s.apps.target, locking(path + "-patient", "60s")) as patient:
        patient.wait_until(lambda: patient.said(path), "the lock")
        with contenders(s, path, locking(path, "8s")) as (holder, waiter):
            for program in patient, holder:
                program.process.send_signal(signal.SIGSTOP)
            waiter.wait_until(lambda: waiter.said(path), "the lock to pass on")
            patient.process.send_signal(signal.SIGCONT)
            s.works_thrice(lambda: None, lambda: s.until(page["pando why"].replace("LOCK", path), "expired", "shop"))
        t.ok(not patient.ended, "a client with a longer timeout keeps its lock")
        patient.process.terminate()
        patient.process.wait()


def test_clients_are_refused(t, s):
    page = Procedure("Clients are refused")
    host = s.members[1]
    requests = {"jute.maxbuffer": lambda client: client.must("set", "/large", bytes(1500000)),
                "maxReplyBytes": lambda client: client.must("children", "/large"),
                "maxWatchBytesPerConnection": lambda client: [client.must("add_watch", f"/{n:020000}", 0)
                                                              for n in range(150)]}
    s.change("maxReplyBytes=2M", "maxWatchBytesPerConnection=2M", "maxClientCnxns=40")
    with s.client(host) as client:
        for path in "", *(f"/{n:020000}" for n in range(150)):
            client.must("create", "/large" + path)

    def connect():
        with contextlib.ExitStack() as stack:
            for _ in range(41):
                stack.enter_context(zkwire.connect(s.address(host)))

    def refused(setting, request):
        """The log leaves out messages that follow each other closely, so the client keeps trying."""
        def attempt():
            with s.client(host) as client, contextlib.suppress(AssertionError, OSError, zkwire.Closed):
                request(client)
            return s.log(host)

        eventually("the log names " + setting, attempt, re.compile(f"{OWN_ADDRESS}.*{setting}").search)

    for setting, request in requests.items():
        refused(setting, request)
        s.finds(f"a client at {OWN_ADDRESS} has exceeded {setting}", "raise that setting on every member")
    s.alerts("PandoClientsRefused", meanwhile=lambda: refused("maxClientCnxns", lambda _: connect()))
    s.reports(host, page["connection_rejected"])
    s.waits_for_all(lambda: s.change("jute.maxbuffer=2M", "maxReplyBytes=4M", "maxWatchBytesPerConnection=32M",
                                     "maxClientCnxns=500"))
    connect()
    with s.client(host) as client:
        for request in requests.values():
            request(client)
    s.must("pando delete -r /large")


def test_a_client_leaks_watches(t, s):
    s.change("maxWatchBytesPerConnection=1M")
    with s.client(s.members[1]) as client:
        client.must("set_watches2", 0, persistent=[f"/{n:0900}" for n in range(600)])
        s.finds(f"the client at {OWN_ADDRESS}", "it may be leaking watches")
    s.gone()
    s.change("maxWatchBytesPerConnection=32M")


def test_sessions_and_client_memory_run_out(t, s):
    host = s.members[1]
    s.change("maxSessions=100", "maxReplyBytes=4M", "maxClientBytes=16M", "maxWatchBytesPerConnection=32M")

    def watch(client):
        for n in range(700):
            client.must("add_watch", f"/{n:020000}", 0)

    with s.client(host) as client:
        watch(client)
        s.finds("the memory for clients", "raise maxClientBytes")
    s.gone()
    while s.metric(host, "zk_global_sessions") < 90:
        zkwire.Client(s.address(host), timeout=90000).drop()
    s.finds("the session limit", "look for clients that leak sessions, or raise maxSessions")
    s.change("maxSessions=1000", "maxClientBytes=64M")
    with s.client(host) as client:
        watch(client)
        s.recovered()


def test_a_keyspace_is_unusable(t, s):
    page = Procedure("A port is unusable")

    def unusable(why):
        s.finds("Consul port unusable: .*" + why, 'see "A port is unusable"')
        t.ok(put()[0] != 0, "a put fails")

    def put():
        return consul(s, "PUT", "/v1/kv/key")

    def usable():
        eventually("a put", put, lambda result: result[0] == 0)

    def without_parent():
        s.run("pando delete -r /keys")
        unusable("has no parent")

    def with_znode():
        s.must("pando delete -r /keys; pando create -p /keys/consul")
        unusable("ordinary znode")

    def open_to_all():
        s.must("pando acl set /keys/consul world:anyone:cdrwa")
        unusable("everybody may read")

    # The first put makes the root for good, so it comes last.
    s.change(page["consulRoot"] + "=/keys/consul")
    s.works_thrice(without_parent, lambda: s.run("pando create /keys"))
    s.works_thrice(with_znode, lambda: s.run("pando mv /keys/consul /keys/moved"))
    s.must("pando access mode off")
    s.reports(s.members[1], "zk_pando_access_mode", lambda mode: mode == 0)
    t.ok(put()[0] != 0, "the first put fails without roles or an owner")
    s.change(page["consulOwner"] + "=x509:CN=admin")
    usable()
    s.must("pando access mode enforce")
    close = page["keyspace close"].replace("ROOT", "/keys/consul").replace("ACL", "role:any:cdrwa")
    s.works_thrice(open_to_all, lambda: (s.must(close), usable()))
    s.change("consulRoot=/keys/consul/inner")
    unusable("overlaps")
    s.waits_for_all(lambda: s.change("consulRoot=/consul"))
    usable()
