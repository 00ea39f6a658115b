"""Provokes the advice of `pando setup` and its scripts, and follows it with applications attached.

Advice on keys, CAs and older packages leads to procedures of the guides, and is followed where those are tested."""

import re

import pytest

from administrator import USER, blocks, fresh_hosts, in_sync, sudo_without_password
from attached_site import APPLY, VOTERS, AttachedEnsemble, printed_commands
from command import expect
from machines import until

pytestmark = [pytest.mark.hosts, pytest.mark.gate(stage="hosts"), pytest.mark.needs("no instruments")]

FIRST = f"prod/hosts/{VOTERS[0]}"


@pytest.fixture(scope="module")
def s(t, work):
    with fresh_hosts(work) as (admin, hosts), AttachedEnsemble(t, admin, hosts) as s:
        yield s


@pytest.mark.first
def test_one_host_grows_to_three(t, s):
    install, *rest = printed_commands(s.admin.must(f"pando setup prod --etcd {VOTERS[0]}", USER)).splitlines()
    expect(t, s.run("prod/install"), 1, "name its packages as arguments")
    expect(t, s.run("prod/bootstrap"), 1, "every member must be running")
    s.must(install)
    s.must("\n".join(["pando setup prod", *rest, *blocks("security", "Security")]))
    s.attach(VOTERS[:1])
    s.must("prod/install --restart")
    s.check("the restart of the only member")
    for name, says in (VOTERS[1], "use an odd number"), (VOTERS[2], "server 3, new"):
        s.twice(printed_commands(expect(t, s.run(f"pando setup prod {name}"), 0, says)))
    s.has_voters(1, 2, 3)
    s.attach()
    s.doctor_is_content()
    in_sync(s.admin)


def test_wrong_settings(t, s):
    before = s.pids()
    for key, value in ("maxClientCnxn", "500"), ("dataLogDir", "/srv"):
        s.configure(f"{key}={value}")
        expect(t, s.run(APPLY), 1, "Correct ensemble.conf", key)
        s.members[0].must("pandod --check")
        s.configure(key)
    s.twice(printed_commands(s.must("pando setup prod")))
    t.eq(s.pids(), before, "no restart for settings that are refused")


def test_settings_made_on_a_host(t, s):
    for line, advice in ("logLevel=debug", "prod/install --force"), ("maxClientCnxns=500", APPLY):
        s.members[0].must(f"echo {line} >>/etc/pando/pando.conf")
        expect(t, s.run(APPLY), 1, "would be lost: " + line.split("=")[0], "Copy them to ensemble.conf", "--force")
        if advice == APPLY:
            s.configure(line)
        s.twice(advice)
        t.eq(line in s.members[0].must("cat /etc/pando/pando.conf"), advice == APPLY, "whether it is kept")
        s.doctor_is_content()


def test_a_server_that_does_not_start(t, s):
    """Only a start shows that a port is taken."""
    s.members[0].must("systemd-run -u squatter --socket-property=ListenStream=7000 sleep infinity")
    before = s.pids()
    s.configure("clientPort=7000")
    for _ in range(2):
        advice = re.search("`(journalctl.*?)`", expect(t, s.run(APPLY), 1, "journalctl"))[1]
        expect(t, s.members[0].run(advice), 0, "7000", "in use")
    t.eq(s.pids()[1:], before[1:], "the others are left alone")
    s.configure("clientPort")
    s.twice(APPLY)


def test_a_stopped_member(t, s):
    s.members[0].must("systemctl stop pandod")
    expect(t, s.run("prod/install"), 0, "--restart starts it")
    restart = f"prod/hosts/{VOTERS[1]}/install --restart"
    expect(t, s.run(restart), 75, "accept an outage with --force")
    s.must(restart + " --force")
    s.must(FIRST + "/install --restart")
    s.check("a forced restart")


def test_installing_on_the_host(t, s):
    host = s.members[0]
    expect(t, s.run("prod/install --here"), 1, "one host's script")
    s.must(f"echo leaderPriority=0 >>{FIRST}/pando.conf; scp -rp {FIRST} {VOTERS[0]}:files")
    expect(t, host.run("files/install", USER), 1, "use --here")
    expect(t, host.run("files/install --here", USER), 1, "needs root")
    s.members[1].must("systemctl stop pandod")
    until("it serves", lambda: s.run(f"pando -s {VOTERS[0]} sync /")[0] == 0)
    expect(t, host.run("sudo files/install --here --restart", USER), 75, "quorum", "--force")
    s.members[1].must("systemctl start pandod")
    in_sync(s.admin)
    expect(t, host.run("sudo files/install --here", USER), 75, "--restart")
    expect(t, host.run("sudo files/install --here --restart", USER), 0, "has started")
    expect(t, host.run("sudo files/install --here; rm -r files", USER), 0, "up to date")
    s.check("an installation on the host")


def test_a_host_without_the_command(t, s):
    s.members[0].must("apt-get remove -y pando")
    expect(t, s.run("prod/install"), 1, "install it, or use --force")
    s.twice(FIRST + "/install --force *.deb")
    s.must("prod/install")


def test_an_interrupted_installation(t, s):
    """The host goes down once it has the files."""
    host = s.members[0]
    host.write("/usr/local/bin/tar", '#!/bin/sh\n/bin/tar "$@"; sudo systemctl stop ssh\n')
    host.must("chmod +x /usr/local/bin/tar")
    with sudo_without_password([host]):
        stage = re.search(r"remove (\S+) on ", expect(t, s.run("prod/install"), 1, "Run this again later"))[1]
    host.must(f"rm -rf {stage}; sudo rm /usr/local/bin/tar; sudo systemctl start ssh", USER)
    s.twice("prod/install")
    t.eq(host.must("find /dev/shm -name '*.key'"), "", "private keys that are left behind")


def test_damaged_files(t, s):
    s.must("cp -a prod copy")
    for damage, says, remedy in (
            ("rm prod/backup.key", "restore it from a copy", "cp copy/backup.key prod"),
            ("echo >prod/admin.crt", "restore it from a copy", "cp copy/admin.crt prod"),
            (f"rm {FIRST}/server.key", "remove the other", f"rm {FIRST}/server.crt"),
            (f"echo mine >{FIRST}/backup.key", "move it away", f"mv {FIRST}/backup.key away"),
            (f"echo mine >{FIRST}/pando.conf", "move it away", f"mv {FIRST}/pando.conf away"),
            ("echo mine >prod/install", "move it away", "mv prod/install away"),
            ("echo serverId=1 >>prod/ensemble.conf", "remove it", "sed -i /^serverId/d prod/ensemble.conf"),
            ("pando cert issue prod old --lifetime 1", "delete it if it is unused", "rm prod/old.crt")):
        expect(t, (0, s.run(damage + "; pando setup prod")[1]), 0, says)
        t.ok(says not in s.must(remedy + "; pando setup prod"), "the remedy for " + damage)
    s.twice("prod/install")
    s.doctor_is_content()


def test_expired_before_installation(t, s):
    s.run("pando setup prod --renew --lifetime 1s")
    until("they have expired", lambda: s.run(f"pando cert check --ca prod/ca.crt {FIRST}/server.crt")[0] != 0)
    expect(t, s.run("prod/install"), 1, "--renew")
    s.twice(printed_commands(s.must("pando setup prod --renew")))


def test_changing_a_role(t, s):
    for option, role, voters in ("--observers", ":observer", (1, 2)), ("", "", (1, 2, 3)):
        expect(t, s.run(f"pando setup prod {option} {VOTERS[2]}"), 2, "edit server.3", "and install")
        line = f"server.3={VOTERS[2]}:2888:3888{role}"
        s.configure(line)
        s.twice("pando setup prod; prod/install --yes")
        s.has_voters(*voters)
        s.doctor_is_content()
