"""Consul's own commands and Traefik's provider on three members, whose leader is killed meanwhile, and the steps of
docs/start/consul.md that move keys in. With --consul the members are real ones."""

import contextlib
import json
import os
import re
import subprocess
import tempfile

import pytest

import apps
import consul_cluster
import drill
import pages
import pandotest
import web
from consul_cluster import PATIENCE, environment
from programs import Service

OPTIONS = {"outage": 20}  # without a quorum
pytestmark = [pytest.mark.apps, pytest.mark.gate(stage="apps")]


def consul(member, *words):
    """(exit status, standard output)"""
    done = subprocess.run([consul_cluster.program(), *words], env=environment(member), stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE,
                          text=True, timeout=PATIENCE, check=False)
    return done.returncode, done.stdout


class Running(Service):
    """A command of Consul's that keeps running."""

    def __init__(self, member, *words, **options):
        super().__init__([consul_cluster.program(), *words], env=environment(member), **options)

    def has_said(self, text):
        return any(text in line for line in self.output.lines)

    def wait_for(self, text):
        self.wait_until(lambda: self.has_said(text), repr(text))


class Locker(Running):
    """Holds its lock until its input is closed."""

    def __init__(self, member, *words):
        super().__init__(member, "lock", "-monitor-retry=60", "-pass-stdin", *words, "echo holding; cat",
                         stdin=subprocess.PIPE)

    def release(self):
        self.process.stdin.close()
        return self.process.wait(PATIENCE)


def contenders(member):
    return len(member.consul.must("GET", "session/list"))


def kv_commands(t, member):
    t.eq(consul(member, "kv", "put", "-flags=16210313421097356768", "app/db/host", "one")[0], 0, "a put")
    t.eq(consul(member, "kv", "put", "app/name", "two")[0], 0, "another")
    t.eq(consul(member, "kv", "get", "app/db/host"), (0, "one\n"), "a get")
    t.eq(consul(member, "kv", "get", "-recurse", "app"), (0, "app/db/host:one\napp/name:two\n"), "all below")
    t.eq(consul(member, "kv", "get", "-keys", "app/"), (0, "app/db/\napp/name\n"), "one level")
    lines = consul(member, "kv", "get", "-detailed", "app/db/host")[1].splitlines()
    details = dict(line.split(None, 1) for line in lines)
    t.eq(details["Flags"], "16210313421097356768", "its flags")
    swap = "kv", "put", "-cas", "-modify-index=" + details["ModifyIndex"], "app/db/host"
    t.eq([consul(member, *swap, value)[0] for value in ("a", "b")], [0, 1], "two changes of one version")
    t.eq(consul(member, "kv", "delete", "-recurse", "app/db")[0], 0, "a delete")
    t.eq(consul(member, "kv", "get", "app/db/host")[0], 1, "a missing key")


def route(member, name):
    member.consul.put("traefik/http/services/%s/loadbalancer/servers/0/url" % name, "http://" + member.consul.address)
    member.consul.put("traefik/http/routers/%s/service" % name, name)
    member.consul.put("traefik/http/routers/%s/rule" % name, "Path(`/v1/status/%s`)" % name)


def start_traefik(member, proxy, folder):
    return Service(
        [apps.program("traefik"), "--global.checknewversion=false", "--global.sendanonymoususage=false",
         "--entrypoints.web.address=" + proxy.address, "--providers.consul.endpoints=" + member.consul.address],
        cwd=folder, env={"HOME": folder})


def test_across_a_failover(t):
    with consul_cluster.start(t) as cluster, contextlib.ExitStack() as stack:
        member, proxy = cluster.follower(), web.Port()
        other = next(one for one in cluster if one not in (member, cluster.wait_leader()))
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-"))
        kv_commands(t, member)
        route(member, "leader")
        traefik = stack.enter_context(start_traefik(member, proxy, folder))
        watch = stack.enter_context(Running(member, "watch", "-type=keyprefix", "-prefix=app/", "cat"))
        watch.wait_for("app/name")
        first = stack.enter_context(Locker(member, "jobs/one"))
        first.wait_for("holding")
        second = stack.enter_context(Locker(other, "jobs/one"))
        pair = [stack.enter_context(Locker(one, "-n=2", "jobs/two")) for one in (member, other)]
        for holder in pair:
            holder.wait_for("holding")
        third = stack.enter_context(Locker(member, "-n=2", "jobs/two"))
        third.wait_until(lambda: contenders(member) == 5, "all contenders")
        traefik.wait_until(lambda: proxy.status("/v1/status/leader") == 200, "Traefik's first route")

        cluster.kill_leader()
        other.consul.put("app/deep/new", "x")
        watch.wait_for("app/deep/new")
        route(other, "peers")
        traefik.wait_until(lambda: proxy.status("/v1/status/peers") == 200, "a route that is added later")
        t.eq([one.process.poll() for one in (first, *pair)], [None] * 3, "the holders still run")
        t.eq([one.has_said("holding") for one in (second, third)], [False, False], "the others still wait")
        t.eq([first.release(), pair[0].release()], [0, 0], "two holders end")
        for waiter in second, third:
            waiter.wait_for("holding")
        t.eq([one.release() for one in (second, third, pair[1])], [0] * 3, "and then the rest")
        t.eq(member.consul.read("jobs/", keys="").status, 404, "no key is left")
        # `consul lock` ends its session in a goroutine that it does not wait for, so that may be left to the TTL.
        pandotest.wait_until(lambda: contenders(member) == 0, "the sessions to end", PATIENCE)


def test_moving_in(t):
    steps = next(block.text for block in pages.blocks(pages.ROOT / "docs/start/consul.md") if "kv export" in block.text)
    with consul_cluster.ConsulCluster(1) as real, consul_cluster.pandod() as server:
        old = real.wait_leader()
        for key, value, flags in ("a", b"\0\xff", 2 ** 64 - 1), ("a/b c", "é".encode(), 0), ("a/", b"", 1):
            old.consul.put(key, value, flags=flags)
        steps = steps.replace("consul1:8500", old.consul.address).replace("zk1:8500", server.consul.address)
        t.eq(re.findall(r"\w+:8500", steps), [], "other addresses in the guide")
        subprocess.run(["bash", "-ec", steps], cwd=server.folder, check=True, stdout=subprocess.DEVNULL,
                       env={**environment(server),
                            "PATH": "%s:%s" % (consul_cluster.program().parent, os.environ["PATH"])})
        exports = [json.loads(consul(one, "kv", "export")[1]) for one in (server, old)]
        t.eq((exports[0], len(exports[0])), (exports[1], 3), "the keys")


@pytest.fixture(scope="module")
def drilled(t):
    """`consul lock` gives up when its agent goes away, so its contenders start after each fault."""
    with drill.start(t) as site, tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        member, proxy = site.followers()[0], web.Port()
        route(member, "leader")
        traefik = stack.enter_context(start_traefik(member, proxy, folder))
        watch = stack.enter_context(Running(member, "watch", "-type=keyprefix", "-prefix=app/", "cat"))

        def sees_a_key(word):
            site.put("consul", "/app/" + word, "x")
            watch.wait_for("app/" + word)

        def takes_a_rule(word):
            site.put("consul", "/traefik/http/routers/leader/rule", "Query(`after`, `%s`)" % word)
            traefik.wait_until(lambda: proxy.status("/v1/status/peers?after=" + word) == 200, "the new rule")

        def passes_a_lock_on(word):
            with Locker(member, "job") as first:
                first.wait_for("holding")
                with Locker(member, "job") as second:
                    second.wait_until(lambda: contenders(member) == 2, "both contenders")
                    first.release()
                    second.wait_for("holding")
                    second.release()
        checks = {"consul watch": sees_a_key, "Traefik": takes_a_rule, "consul lock": passes_a_lock_on}
        yield drill.Drill(site, checks)


@pytest.mark.parametrize("fault", drill.FAULTS + drill.LOST_RIGHTS)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
