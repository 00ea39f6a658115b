"""DIR/install applies edited server lines. tests/hosts/test_members.py has more, with systemd and applications."""

import base64
import hashlib
import re
import shutil

import pytest

from command import expect
from light_hosts import JudgedHosts
from variants import Variant

OPTIONS = {"adopted": False}  # the cases that restart the members instead
pytestmark = pytest.mark.usefixtures("own_network")
VARIANTS = [
    Variant("plain", pytest.mark.slow, pytest.mark.no_asan),
    Variant("adopted", pytest.mark.long, adopted=True),
]

INSTALL = "pando setup prod; prod/install"


def edit(d, pattern, replacement):
    conf = d.directory / "ensemble.conf"
    conf.write_text(re.sub(pattern, replacement, conf.read_text()))


def voters(d):
    return re.findall(r"^server\.(\d+)=([^:]*):.*:participant", d.run("pando --linearizable members"), re.M)


def runs(d, number):
    return d.on(number, "systemctl is-active pandod && echo yes || true") != ""


@pytest.mark.when(adopted=False)
def test_with_reconfig(t):
    """A name is corrected, a member moves, and another's change is respected."""
    with JudgedHosts(t.server_class, 4) as d:
        a, b, c, spare = (host.host for host in d)
        d.run(f"pando setup prod {a} {b} {spare}")
        (d.root(4) / "down").touch()
        expect(t, d.shell("prod/install"), 1, f"Not finished: {spare}.")
        (d.root(4) / "down").unlink()
        edit(d, re.escape(spare), c)
        with d.behind_a_bastion():
            d.run(INSTALL + "; prod/bootstrap")
            before = d.on(2, "cat /run/pid")
            edit(d, re.escape(a), spare)
            expect(t, d.shell(INSTALL), 1, "Nothing was done", "--yes")
            expect(t, d.shell("prod/install --yes"), 0, f"server 1: {spare} votes", f"{a}: is no longer a member")
        t.eq((voters(d), runs(d, 1)), ([("1", spare), ("2", b), ("3", c)], False), "a move")
        d.on(3, "systemctl stop pandod")
        (d.root(3) / "down").touch()
        edit(d, r"(server\.3=.*)", r"\1;2199")
        expect(t, d.shell(INSTALL), 1, f"server 3: {c} votes", "Not finished")
        (d.root(3) / "down").unlink()
        d.until("pando members --remove 3")
        expect(t, d.shell(f"echo server.4={a}:2888:3888 >>prod/ensemble.conf; prod/install"), 1,
               "Nothing was done", "server.3 has been removed")
        t.eq((len(voters(d)), d.on(2, "cat /run/pid")), (2, before), "the voters, and a member that stays")


def by_hand(d, settings):
    """Three members, adopted. The fourth host is spare."""
    lines = "".join(f"server.{n}={d[n].host}:2899:3899\n" for n in (1, 2, 3))
    for n in 1, 2, 3:
        d.on(n, f"mkdir /var/lib/pando/zk; echo {n} >/var/lib/pando/zk/myid")
        (d.root(n) / "etc/pando/pando.conf").write_text(
            f"dataDir = /var/lib/pando/zk\nclientPort=2191\n{settings}{lines}")
        d.on(n, "systemctl restart pandod")
    d.until(f"pando -s {','.join(d[n].host + ':2191' for n in (1, 2, 3))} status --strict")
    d.run(f"pando setup prod --pull {d[1].host}; prod/install")


@pytest.mark.when(adopted=True)
def test_adopted(t):
    """An adopted ensemble replaces a member by restarts.

    It has no TLS, super user or reconfig, and its own ports, data directory and myid files."""
    with JudgedHosts(t.server_class, 4) as d:
        _, b, c, spare = (host.host for host in d)
        by_hand(d, "")
        d.run(f"pando create /kept yes; pando setup prod {spare}")
        edit(d, r"server\.1=.*\n", "")
        for _ in range(2):
            expect(t, d.shell(INSTALL + " --yes"), 0)
            t.eq((voters(d), runs(d, 1)), ([("2", b), ("3", c), ("4", spare)], False), "the replacement")
        t.eq(d.run(f"pando -s {spare}:2191 get /kept").strip(), "yes", "the new member's tree")


@pytest.mark.when(adopted=True)
def test_a_refused_move(t):
    """A move whose reconfig is refused leaves the member running."""
    with JudgedHosts(t.server_class, 4) as d:
        a, b, c, spare = (host.host for host in d)
        digest = base64.b64encode(hashlib.sha1(b"super:secret").digest()).decode()
        by_hand(d, f"reconfigEnabled=true\nDigestAuthenticationProvider.superDigest=super:{digest}\n")
        # The first change restarts adopted members, which would then follow the new address by themselves.
        d.run("echo maxSessions=5000 >>prod/ensemble.conf; prod/install")
        install = "PANDO_AUTH=digest:super:secret prod/install "
        edit(d, re.escape(a), spare)
        before = d.pids(), d.files()
        expect(t, d.shell(INSTALL + " --yes"), 1, "Nothing was done", "super user")
        expect(t, d.shell(install + "--dry-run"), 0, "would ask", f"{a}: would stop", f"would become {spare}")
        t.eq((d.pids(), d.files()), before, "the hosts")

        # The password goes missing only for the reconfig itself.
        wrapper = d.machines / "forgetful/pando"
        wrapper.parent.mkdir()
        wrapper.write_text('#!/bin/sh\ncase $* in *--add*) unset PANDO_AUTH ;; esac\n'
                           'exec "${0%/*}/../bin/pando" "$@"\n')
        wrapper.chmod(0o755)
        unjudged = install.replace("prod/", "./prod/")
        text = expect(t, d.shell(f"PATH=$PWD/machines/forgetful:$PATH {unjudged} --yes"), 1, "stays as it was")
        t.eq(("Erase" in text, runs(d, 1), runs(d, 4)), (False, True, False), text)
        expect(t, d.shell(install + "--yes"), 0, "Erase it")
        t.eq((voters(d), runs(d, 1)), ([("1", spare), ("2", b), ("3", c)], False), "the move")


@pytest.mark.when(adopted=True)
@pytest.mark.parametrize("number, settings", [
    pytest.param(3, "", id="without reconfig, a dead host is replaced"),
    pytest.param(4, "4lw.commands.whitelist=srvr\n", id="likewise with a new id, and without mntr"),
])
def test_a_dead_host(t, number, settings):
    with JudgedHosts(t.server_class, 4) as d:
        a, b, c, spare = (host.host for host in d)
        by_hand(d, settings)
        d.run("pando create /kept yes")
        d.power_off(3)
        d.until("pando sync /")
        edit(d, re.escape(f"server.3={c}"), f"server.{number}={spare}")
        before = d.pids(), d.files()
        expect(t, d.shell(INSTALL), 1, "accept these outages", "add --yes")
        t.eq((d.pids(), d.files()), before, "the hosts")
        expect(t, d.shell("prod/install --yes"), 0, f"{spare} votes")
        t.eq(voters(d), [("1", a), ("2", b), (str(number), spare)], "the voters")
        t.eq(d.run(f"pando -s {spare}:2191 get /kept").strip(), "yes", "the new member's tree")


@pytest.mark.when(adopted=True)
@pytest.mark.parametrize("is_adopted", [
    pytest.param(False, id="--here restarts a member that can be spared, with TLS"),
    pytest.param(True, id="--here restarts a member that can be spared, without TLS"),
])
def test_on_the_hosts(t, is_adopted):
    def install(number, option="--restart"):
        shutil.copytree(d.directory / "hosts" / d[number].host, d.root(number) / "var/files", dirs_exist_ok=True)
        text = d.on(number, f"/var/files/install --here {option} || echo status $?")
        return int("".join(re.findall(r"status (\d+)$", text)) or 0), text

    with JudgedHosts(t.server_class, 3) as d:
        if is_adopted:
            d.configure_by_hand()
            d.run(f"pando setup prod --pull {d[1].host}; prod/install")
        else:
            d.install(3, "ssl.clientAuth=need\n")
            d.run("prod/bootstrap")
        d.run("echo maxSessions=5000 >>prod/ensemble.conf; pando setup prod")
        d.until("pando status")
        before = d.pids()
        expect(t, install(1, ""), 75, "--restart, on one host at a time")
        t.eq(d.pids(), before, "no restart unless it is asked for")
        d.power_off(3)
        d.until(f"pando -s {d[1].host}:{2191 if is_adopted else 2181} sync /")
        before = d.pids()
        expect(t, install(1), 75, "quorum")
        t.eq(d.pids(), before, "no restart while a member is down")
        d.power_on(3)
        for number in 1, 2, 3:
            d.until("pando status")
            expect(t, install(number), 0, "has started")
