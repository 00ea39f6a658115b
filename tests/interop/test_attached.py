"""Administers an ensemble from `pando setup` while the applications of tests/lib/python/attached.py use it.

It runs each line of commands.txt twice, and the example of each command that has no line."""

import pathlib
import re
import shlex
import time

import pytest

import attached
import command_table
import ensemble
import pandotest
from command import expect
from variants import Variant

HERE = pathlib.Path(__file__).resolve().parent

OPTIONS = {"long": False}  # also the cases that wait
pytestmark = [pytest.mark.long, pytest.mark.interop, pytest.mark.needs("etcd")]
VARIANTS = [
    Variant("plain"),
    Variant("long", long=True),
]


def read_steps():
    """Pairs of a script and its exit statuses, by section."""
    sections = {}
    for line in (HERE / "commands.txt").read_text().splitlines():
        if line.startswith("["):
            steps = sections[line.strip("[]")] = []
        elif line and not line.startswith("#"):
            *statuses, script = re.fullmatch(r"(?:(\d+) (\d+) )?(.*)", line).groups("0")
            steps.append((script, [int(status) for status in statuses]))
    return sections


@pytest.fixture(scope="module")
def shared(t):
    attached.need()
    ensemble.must_enter()
    settings = ["audit.enable=true", "audit.keyFile=/etc/pando/backup.key"]
    with pandotest.Shared(t, lambda: attached.deployed(t, hosts=4, settings=settings, scheduler=True)) as shared:
        yield shared


@pytest.fixture
def d(shared):
    return shared.get()[0]


@pytest.fixture
def apps(shared):
    return shared.get()[1]


@pytest.mark.parametrize_by("steps", lambda _: read_steps())
def test_commands_twice(t, d, apps, steps):
    with d[1].client() as client:
        start = client.call("set", "/", b"").zxid
        client.close_session()
    variables = (f"START={start} DATA={shlex.quote(d[1].data)}\nexport no_proxy='*' NO_PROXY='*' "
                 f"ETCDCTL_ENDPOINTS=https://{d[1].host}:2379 ETCDCTL_DIAL_TIMEOUT=60s ETCDCTL_COMMAND_TIMEOUT=60s "
                 "ETCDCTL_CACERT=prod/ca.crt ETCDCTL_CERT=prod/admin.crt ETCDCTL_KEY=prod/admin.key\n")
    for script, statuses in steps:
        for run, wanted in enumerate(statuses, 1):
            status, text = d.shell(variables + script)
            t.eq(status, wanted, f"run {run} of `{script}`, which said {text[-400:]!r}")
            apps.glance(f"run {run} of `{script}`")


def test_examples_of_the_other_commands(t, d, apps):
    start = d.run(command_table.PREPARE).strip()
    for row in command_table.left_out("\n".join(script for steps in read_steps().values() for script, _ in steps)):
        expect(t, d.shell(f"set -e; START={start}; {row.example}"), 0)
        apps.glance(row.example)


def test_warns_of_a_latch(t, d, apps):
    """Nobody watches the last node in line, so this write is harmless."""
    curator, kazoo = (apps.elections[name].queue() for name in ("curator", "kazoo"))
    for verb in "set", "put":
        expect(t, d.shell(f"pando {verb} /shop/curator/election/{curator[-1]} x"), 0, "LeaderLatch")
    t.eq(d.run(f"pando set /shop/kazoo/election/{kazoo[0]} x"), "", "kazoo watches again")


def test_standbys_take_over(t, d, apps):
    if t.options.long:  # a lease that can no longer be renewed still lasts for its TTL
        time.sleep(apps.target.timeout_s)
    apps.check("all commands")
    t.eq(apps.watch_restarts(), 0, "restarts of etcdctl watch")
    apps.hand_over()


def test_add_with_a_client_port(t, d, apps):
    servers = apps.curators_servers()
    d.run(f"pando setup prod {d[4].host}")
    d[4].install().start()
    for _ in range(2):
        d.until(f"pando members --add 'server.4={d[4].host}:2888:3888;2181'")
        apps.glance("members --add")
    t.eq(apps.curators_servers(), servers, "Curator's servers")
    d[4].kill9()
    apps.check("the loss of the new member")
    for _ in range(2):
        d.until("pando members --remove 4")
        apps.glance("members --remove")


@pytest.mark.when(long=True)
def test_notices_harm(t, d, apps):
    """The fixture's own test."""
    for script, complaint in (
            ("pando revoke /shop/elect; while pando check $node; do sleep 0.1; done", "elect: "),
            ("pando sessions --now --end $(pando ephemerals /shop/curator | grep $latch | grep -o '0x[0-9a-f]*')",
             "curator: "),
            (f"pando delete /shop/data/{apps.writer.acknowledged()[0]}", "1 acknowledged writes are missing")):
        d.run("node=/shop/elect/$(pando ls --by-sequence --limit 1 /shop/elect)\n"
              f"latch={apps.elections['curator'].queue()[0]}\n{script}")
        try:
            apps.check("the harm")
            t.fail(f"`{script}` went unnoticed")
        except AssertionError as error:
            t.ok(complaint in str(error), str(error))
        apps.check(script, sessions_end=True, back_to=0)
