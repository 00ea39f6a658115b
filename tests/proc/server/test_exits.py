"""The harnesses fail a case in which a server exits unexpectedly, although the case never uses it again."""

import os
import resource
import select
import signal

import pytest

import ensemble
import exits
import pidfds
from light_hosts import QUICK, LightHosts


def end_behind_its_back(pid, how):
    process = pidfds.of(pid)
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


EXITED = "a server exited unexpectedly, with status %d"


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    ensemble.enter()
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


@pytest.mark.parametrize("scenario, how, wanted", [
    pytest.param(scenario, how, wanted, id=f"{scenario.__name__}-{how.name}") for scenario, how, wanted in [
        (follower, signal.SIGABRT, EXITED % -6),
        (restarted_server, signal.SIGKILL, EXITED % -9),
        (restarted_server, signal.SIGTERM, EXITED % 0),
        (awaited_server, signal.SIGABRT, EXITED % -6),
        (awaited_server, signal.SIGTERM, None),
        (host, signal.SIGABRT, "a host's pandod died of SIGABRT")]])
def test_what_is_found(t, scenario, how, wanted):
    """tests/tidy/test_verdicts.py shows that it then fails the case."""
    if scenario is host:
        ensemble.must_enter()
    scenario(t, how)
    found = exits.take()
    t.eq([failure.split("\n")[0] for failure in found], [wanted] if wanted else [], "\n".join(found))
