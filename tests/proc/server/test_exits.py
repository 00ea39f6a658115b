#!/usr/bin/env python3
"""The harnesses fail a case in which a server exits unexpectedly, although the case never uses it again."""

import contextlib
import io
import os
import pathlib
import resource
import select
import signal
import sys
import types

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib/python"))

import ensemble  # noqa: E402
import pandotest  # noqa: E402
from light_hosts import QUICK, LightHosts  # noqa: E402


def end_behind_its_back(pid, how):
    process = os.pidfd_open(pid)
    os.kill(pid, how)
    select.select([process], [], [])
    os.close(process)


def follower(t, how):
    with ensemble.Ensemble(t.server_class) as e:
        end_behind_its_back(e.others(e.leader())[0].process.pid, how)


def restarted_server(t, how):
    with t.server() as server:
        end_behind_its_back(server.process.pid, how)
        server.restart()


def awaited_server(t, how):
    with t.server() as server:
        server.signal(how)
        server.wait()


def host(t, how):
    with LightHosts(t.server_class, 1) as d:
        d.install(1, QUICK)
        end_behind_its_back(int(d.pids()[0]), how)
        d.on(1, "systemctl start pandod")


def verdict(t, scenario, how, wanted):
    if scenario is host and ensemble.uncuttable:
        pandotest.lacks_privilege(ensemble.uncuttable)
    inner = pandotest.Runner(types.SimpleNamespace(only=None), t.server_class)
    with contextlib.redirect_stdout(io.StringIO()) as out:
        inner.run("a case", lambda _: inner.checked(scenario, inner, how))
    t.eq([failure.split("\n")[0] for failure in inner.failures], [wanted] if wanted else [], out.getvalue())


def main():
    t = pandotest.Runner(*pandotest.arguments(__doc__))
    ensemble.enter()
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    exited = "a server exited unexpectedly, with status %d"
    for scenario, how, wanted in [(follower, signal.SIGABRT, exited % -6),
                                  (restarted_server, signal.SIGKILL, exited % -9),
                                  (restarted_server, signal.SIGTERM, exited % 0),
                                  (awaited_server, signal.SIGABRT, exited % -6),
                                  (awaited_server, signal.SIGTERM, None),
                                  (host, signal.SIGABRT, "a host's pandod died of SIGABRT")]:
        t.run(f"{scenario.__name__.replace('_', ' ')}, {how.name}", verdict, scenario, how, wanted)
    t.finish()


if __name__ == "__main__":
    main()
