"""Every recipe, in C and in the shell, against every misfortune of its session.

A relay counts the requests of one cycle, and lets the misfortune strike at each of them in turn. The result must be
one that the misfortune allows, the tree must agree with it, and the next cycle must succeed.
"""

import concurrent.futures
import contextlib
import itertools
import signal
import subprocess
import threading

import pytest
from kazoo.exceptions import ConnectionLoss

import accounts
import built
import proxy
import roles
import zkwire
from command import PATIENCE, TOOL, environment, pando
from cycles import IN_C, IN_KAZOO, IN_THE_SHELL, REQUESTS_MAX, kazoo_client, nodes_below
from variants import Variant

VARIANTS = [
    Variant("plain"),
    Variant("zookeeper", pytest.mark.long, pytest.mark.interop, zookeeper=True),
]
CYCLE = built.target("tests/recipes/recipes_cycle")

STATUSES = {0: "OK", 3: "NO_NODE", 7: "NO_AUTH", 8: "SESSION_EXPIRED", 9: "UNKNOWN", -signal.SIGTERM: "ended",
            128 + signal.SIGTERM: "ended", -signal.SIGKILL: "killed", 128 + signal.SIGKILL: "job stopped"}
NUMBERS = itertools.count()
PASSWORDS, PASSWORDS_LOCK, REVOKED = {}, threading.Lock(), []


class Run(proxy.Proxy):
    """One cycle through a relay, which calls the misfortune before it passes on the nth request."""

    def __init__(self, server, path, lines, misfortune, nth):
        super().__init__(server.address)
        self.server, self.path, self.lines, self.misfortune, self.nth = server, path, lines, misfortune, nth
        self.requests, self.session, self.process, self.doomed_xid = 0, None, None, None
        self.starting, self.striking, self.before_reply = threading.Lock(), threading.Lock(), {}

    def _to_server(self, client, server):
        with contextlib.suppress(OSError):
            for number, frame in enumerate(proxy.frames(client)):
                if number > 0 and frame[4:8] not in proxy.UNCOUNTED:
                    with self.starting:
                        self.requests += 1
                    if self.requests == self.nth:
                        with self.striking:
                            self.misfortune(self, frame[:4])
                server.sendall(zkwire.frame(frame))
            server.shutdown(2)

    def _to_client(self, server, client):
        with contextlib.suppress(OSError):
            is_greeted = False
            for frame in proxy.frames(server):
                if not is_greeted and len(frame) > 8:  # a shorter frame is the receipt for the handshake
                    is_greeted, reader = True, zkwire.Reader(frame[8:])
                    self.session = {"session": reader.i64(), "password": reader.buf()}
                elif frame[:4] == self.doomed_xid:
                    self.doomed_xid = None
                    self.cut()
                elif frame[:4] in self.before_reply:
                    self.before_reply.pop(frame[:4])()
                client.sendall(zkwire.frame(frame))
            client.shutdown(2)

    def end_session(self, session):
        """Whether it could still be resumed."""
        with contextlib.suppress(zkwire.Closed), zkwire.Client(self.server.address, **session) as thief:
            if thief.session.timeout > 0:
                thief.close_session()
                return True
        return False

    def result(self):
        for line in self.lines(self.hosts, self.path):
            with self.starting:
                self.process = subprocess.Popen(line, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                                                stderr=subprocess.STDOUT, env=environment())
            text = self.process.communicate(timeout=PATIENCE)[0]
            status = self.process.returncode
            if status != 0:
                return STATUSES.get(status, f"status {status}: {text}")
            if line[0] != TOOL:
                return text.strip()
        return "OK"


def a_lost_reply(run, xid):
    run.doomed_xid = xid


def a_lost_request(run, _):
    run.cut()


def an_expiry(run, _):
    run.end_session(run.session)
    run.cut()  # an idle ZooKeeper takes its time to close the connection


def an_expiry_while_stopped(run, xid):
    run.process.send_signal(signal.SIGSTOP)
    an_expiry(run, xid)
    run.process.send_signal(signal.SIGCONT)


def sigterm(run, _):
    run.process.terminate()


def a_restart_under_the_same_name(run, _):
    run.process.kill()


def a_deletion_during_use(run, _):
    """A queue gets its item again, or its consumer would wait for ever."""
    with run.server.client() as vandal:
        had_item = bool(vandal.call("children", run.path + "/entries").value)
        for path in reversed([run.path, *nodes_below(vandal, run.path)]):
            vandal.call("delete", path)
    if had_item:
        pando(run.server, "queue", "put", run.path, "again")


def a_role_unbound_and_bound_again(run, xid):
    """The cell's role is back before the reply arrives."""
    def change(verb):
        assert pando(run.server, "--auth", roles.ROOT, "access", verb, run.path.split("/")[1], "world:anyone")[0] == 0

    change("unbind")
    run.before_reply[xid] = lambda: change("bind")


def acls_closed_and_opened_again(run, xid):
    def set_all(permissions):
        with accounts.client(run.server, "root:secret") as root:
            top = run.path.rpartition("/")[0]
            for path in [top, *nodes_below(root, top)]:
                root.call("set_acl", path, zkwire.acl_world(permissions))

    set_all(zkwire.ADMIN)
    run.before_reply[xid] = lambda: set_all(zkwire.ALL)


def store_passwords(server, name, password):
    """Without the command, whose hashes take a good part of a second each."""
    with PASSWORDS_LOCK:
        PASSWORDS[name] = password
        accounts.store(server, *(line for user, secret in sorted(PASSWORDS.items())
                                 for line in (f"user {user} 1", accounts.password(user + secret))))


def a_password_revoked_and_set_again(run, _):
    session = run.session
    for password in "other", "right":
        store_passwords(run.server, run.path.split("/")[1], password)
    if not run.end_session(session):  # this saves the wait for its timeout
        REVOKED.append(pando(run.server, "--auth", roles.ROOT, "sessions", "--now", "--end", hex(session["session"])))


LOST_RIGHTS = a_role_unbound_and_bound_again, acls_closed_and_opened_again, a_password_revoked_and_set_again


def allowed(misfortune, is_zookeeper):
    if misfortune in (a_lost_reply, a_lost_request):
        return {"OK", "UNKNOWN"} if is_zookeeper else {"OK"}  # pandod tells what became of a write
    if misfortune is a_password_revoked_and_set_again:
        return allowed(an_expiry, is_zookeeper) | {"NO_AUTH", "AUTH_FAILED"}
    if misfortune in (an_expiry, an_expiry_while_stopped):
        return {"OK", "UNKNOWN", "SESSION_EXPIRED", "job stopped"}
    if misfortune in LOST_RIGHTS:
        return {"OK", "NO_AUTH"}
    if misfortune is a_deletion_during_use:
        # A command that loses its grant has status 8, or that of the job which it stops.
        return {"OK", "NO_NODE", "SESSION_EXPIRED", "ended", "job stopped"}
    return {"OK", "ended"} if misfortune is sigterm else {"OK", "killed"}


def effects(client, recipe, path):
    """How often the cycle's write took effect, where the tree keeps that."""
    if recipe == "counter":
        reply = client.call("get", path)
        return int(reply.value[0] or 0) if reply.value else 0
    return len(client.call("children", path + "/history").value or ()) if recipe == "settings" else None


def logged_in(lines, login):
    return lambda hosts, path: [[TOOL, "--auth", "digest:" + login, *line[1:]] if line[0] == TOOL else [*line, login]
                                for line in lines(hosts, path)]


def cell(t, server, recipe, lines, misfortune, nth):
    """Whether the cycle had that many requests."""
    path = "/cell%d/it" % next(NUMBERS)
    if misfortune in LOST_RIGHTS:
        role = path.split("/")[1]
        for line in f"create /{role}", f"access grant {role} all /{role}", f"access bind {role} world:anyone":
            roles.run_as(t, server.hosts, line)
    if misfortune is a_password_revoked_and_set_again:
        store_passwords(server, role, "right")
        lines = logged_in(lines, f"{role}:{role}right")
    name = f"{recipe}: {lines(server.hosts, path)[0][0].split('/')[-1]}, request {nth}"
    with Run(server, path, lines, misfortune, nth) as run, server.client() as judge:
        result = run.result()
        with run.striking:  # the client may have given up before the misfortune is over
            t.ok(result in allowed(misfortune, t.real), f"{name}: {result}")
        t.ok(run.requests <= REQUESTS_MAX, f"{name}: {run.requests} requests")
        is_command = run.process.args[0] == TOOL
        # Freeing a registration does not wait, so a client that then has no connection leaves it to the timeout.
        if misfortune is sigterm and is_command or result == "OK" and (is_command or recipe != "service"):
            stats = [judge.call("exists", node).value for node in nodes_below(judge, path)]
            t.eq([stat for stat in stats if stat and stat.owner > 0], [], name + ": the ephemeral nodes that stay")
        is_vandalized = misfortune is a_deletion_during_use
        wanted = {0, 1} if is_vandalized else {"OK": {1}, "SESSION_EXPIRED": {0}}.get(result, {0, 1})
        t.ok(effects(judge, recipe, path) in wanted | {None}, f"{name}: the effects of {result}")
        if recipe == "queue":
            items = len(judge.call("children", path + "/entries").value or ())
            t.ok(items <= (result != "OK"), f"{name}: {items} items after {result}")
        # The next cycle begins while the session of a killed one lasts, and ends that with its first request.
        with Run(server, path, lines, lambda again, _: again.end_session(run.session), 1) as again:
            t.eq(again.result(), "OK", name + ": the next cycle")
        return run.requests >= nth


@pytest.fixture(scope="module")
def server(t):
    with t.server({"maxClientCnxns": 0}) as server:
        yield server


@pytest.mark.parametrize("misfortune", [a_lost_reply, a_lost_request, an_expiry, an_expiry_while_stopped, sigterm,
                                        a_restart_under_the_same_name, a_deletion_during_use])
def test_every_recipe(t, server, misfortune):
    column(t, server, misfortune)


@pytest.mark.slow
@pytest.mark.parametrize("misfortune", LOST_RIGHTS)
def test_a_right_that_comes_back(t, misfortune):
    t.only_pandod("ZooKeeper has no roles")
    with t.server({**roles.SETTINGS, "maxClientCnxns": 0}) as server:
        roles.confine_ann(t, server.hosts)
        column(t, server, misfortune)
    if misfortune is a_password_revoked_and_set_again:
        t.ok(sum(status == 0 for status, _ in REVOKED) >= len(IN_C), "the revocations have hit sessions")


def column(t, server, misfortune):
    def in_c(recipe):
        return lambda hosts, path: [[CYCLE, hosts, recipe, path]]

    def in_the_shell(recipe):
        return lambda hosts, path: [[TOOL, "-s", hosts, *line.replace("%", path).split()]
                                    for line in IN_THE_SHELL[recipe]]

    def row(recipe, lines):
        strikes = itertools.takewhile(lambda nth: cell(t, server, recipe, lines, misfortune, nth), itertools.count(1))
        t.ok(len(list(strikes)) > 0, recipe + " was struck")

    rows = [(recipe, in_c(recipe)) for recipe in IN_C] + [(recipe, in_the_shell(recipe)) for recipe in IN_THE_SHELL]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        errors = [future.exception() for future in [pool.submit(row, *each) for each in rows]]
    t.eq([str(error) for error in errors if error is not None], [], "the rows that failed")


@pytest.mark.parametrize("misfortune", [a_lost_reply, a_lost_request])
def test_kazoo_as_the_control(t, server, misfortune):
    """kazoo gets through the same relay, or says that it cannot know. Its counter can add twice."""
    def is_struck(recipe, nth):
        with Run(server, "/cell%d/it" % next(NUMBERS), None, misfortune, nth) as run:
            with kazoo_client(run.hosts) as zk, contextlib.suppress(ConnectionLoss):
                IN_KAZOO[recipe](zk, run.path)
            t.ok(run.requests <= REQUESTS_MAX, f"{recipe}, request {nth}: {run.requests} requests")
            return run.requests >= nth

    def row(recipe):
        return len(list(itertools.takewhile(lambda nth: is_struck(recipe, nth), itertools.count(1))))

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        t.ok(all(pool.map(row, IN_KAZOO)), "each recipe was struck")
