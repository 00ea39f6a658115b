#!/usr/bin/env python3
"""The pando command releases what it holds although its connection breaks as its job ends."""

import os
import re
import signal
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..", "lib/python")]

import pandotest  # noqa: E402
from command import PATIENCE, TOOL, environment  # noqa: E402
from ensemble import Ensemble  # noqa: E402
from proxy import Proxy  # noqa: E402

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


def holders_reconnect(t, server):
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


def a_waiter_reconnects(t, server):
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


def warns_without_servers(t, server):
    with Proxy(server.address) as proxy:
        holder = start(proxy, "--timeout", "5s", "lock", "/stuck", *JOB)
        job = int(holder.stdout.readline())
        proxy.shut()
        end_job(job)
        t.ok("no server confirmed the release" in finish(t, holder, 128 + signal.SIGKILL), "a warning")


def its_member_dies(t):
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


def main():
    options, server_class = pandotest.arguments(__doc__)
    runner = pandotest.Runner(options, server_class)
    with runner.server(SETTINGS) as server:
        for test in holders_reconnect, a_waiter_reconnects, warns_without_servers:
            runner.run(test.__name__.replace("_", " "), test, server)
    runner.run("its member dies", its_member_dies)
    runner.finish()


if __name__ == "__main__":
    main()
