"""The pando command releases what it holds although its connection breaks as its job ends."""

import os
import re
import signal
import subprocess

import pytest

import pandotest
from command import PATIENCE, TOOL, environment
from ensemble import Ensemble
from proxy import Proxy

pytestmark = pytest.mark.quick

# A node that is left behind stays for longer than the test runs.
SESSION = "20m"
SETTINGS = {"maxSessionTimeout": 3600000}
JOB = ["--", "sh", "-c", "echo $$; exec sleep 10000"]
COMMANDS = [(["lock", "/lock"], "/lock"), (["elect", "/elect"], "/elect"),
            (["semaphore", "/semaphore", "1"], "/semaphore/leases"),
            (["service", "register", "/services", "web", "80"], "/services/web"),
            (["queue", "take", "/queue"], "/queue/taken")]


def start(servers, *words):
    return subprocess.Popen([TOOL, "-s", servers.hosts, "--session", SESSION, *words], stdin=subprocess.DEVNULL,
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=environment())


def end_job(pid):
    os.kill(pid, signal.SIGKILL)
    pandotest.wait_until(lambda: not os.path.exists("/proc/%d" % pid), "the job's end", PATIENCE)


def children(server, path):
    with server.client() as client:
        client.must("sync", "/")
        return client.call("children", path).value or []


def finish(t, process, status):
    """What it has written to standard error."""
    errors = process.communicate(timeout=PATIENCE)[1]
    t.eq(process.returncode, status, "the status (%s)" % errors)
    return errors


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS) as server:
        yield server


def test_holders_reconnect(t, server):
    finish(t, start(server, "queue", "put", "/queue", "item"), 0)
    for words, directory in COMMANDS:
        with Proxy(server.address) as proxy:
            holder = start(proxy, *words, *JOB)
            job = int(holder.stdout.readline())
            t.eq(len(children(server, directory)), 1, directory + " while the job runs")
            proxy.shut()
            end_job(job)
            proxy.open.set()
            t.ok("confirmed" not in finish(t, holder, 128 + signal.SIGKILL), "no warning")
            t.eq(children(server, directory), [], directory + " afterwards")


def test_a_waiter_reconnects(t, server):
    with server.client() as client, Proxy(server.address) as proxy:
        client.must("create", "/busy")
        client.must("create", "/busy/other-lock-", flags=3)
        waiter = start(proxy, "lock", "/busy", "--", "true")
        pandotest.wait_until(lambda: len(children(server, "/busy")) == 2, "its node", PATIENCE)
        proxy.shut()
        waiter.terminate()
        t.ok("terminated" in waiter.stderr.readline(), "it gives up")
        proxy.open.set()
        warned = "confirmed" in finish(t, waiter, 128 + signal.SIGTERM)  # a slow machine may miss its short limit
        t.ok(warned or len(children(server, "/busy")) == 1, "its node is gone")


def test_warns_without_servers(t, server):
    with Proxy(server.address) as proxy:
        holder = start(proxy, "--timeout", "5s", "lock", "/stuck", *JOB)
        job = int(holder.stdout.readline())
        proxy.shut()
        end_job(job)
        t.ok("no server confirmed the release" in finish(t, holder, 128 + signal.SIGKILL), "a warning")


def test_its_member_dies(t):
    with Ensemble(t.server_class, settings=SETTINGS) as ensemble:
        holder = start(ensemble, "lock", "/lock", *JOB)
        job = int(holder.stdout.readline())
        member = next(one for one in ensemble if re.search(r"to=1200000\b", one.word("cons")))
        member.pause()
        end_job(job)
        member.kill9()
        errors = finish(t, holder, 128 + signal.SIGKILL)
        ensemble.wait_leader(ensemble.others(member))
        t.eq(children(ensemble.others(member)[0], "/lock"), [], "the lock is free (%s)" % errors)
