#!/usr/bin/env python3
"""The guides' own blocks, run by an administrator with ssh and sudo on three Debian hosts, from the packages."""

import contextlib
import os
import pathlib
import shutil
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("lib/python", "docs")]

import debian  # noqa: E402
import machines  # noqa: E402
import pages  # noqa: E402
import pandotest  # noqa: E402
from command import expect  # noqa: E402
from machines import until  # noqa: E402

RELEASE, RELEASE_COMMIT = "0.5.0", "ad922253"
USER = "ann"
CONF = "/etc/pando/pando.conf"
SERVERS = "zoo1:2181,zoo2:2181,zoo3:2181"
PLAIN = f"export PANDO_SERVERS={SERVERS}\n"
SECURED = ". prod/admin.env\n"
DEPLOYING, UPGRADING, RECIPES = "docs/operate/deploying.md", "docs/operate/upgrading.md", "docs/use/recipes.md"

# One session holds a lock throughout, while others write.
LOAD = """pando lock /load -- sh -ec 'until test -e /stop; do pando create -ps /writes/n >>/written; sleep 0.1; done'"""


def give_packages(host, directory):
    home = host.root / "home" / USER
    host.must("rm -f *.deb", USER)
    for package in directory.glob("*.deb"):
        shutil.copy(package, home)


@contextlib.contextmanager
def fresh_hosts(work):
    """(the administrator's host, the members). The former has this tree's packages, installed and at hand."""
    with contextlib.ExitStack() as stack:
        hosts = []
        for name in machines.NAMES:
            machines.overlay(debian.CACHE / "server", work / name, work / f"{name}.overlay")
            hosts.append(stack.enter_context(machines.Host(name, work / name)))
            hosts[-1].must(f"useradd -m -s /bin/bash {USER}; echo '{USER} ALL=NOPASSWD: ALL' >/etc/sudoers.d/{USER}")
        *members, admin = hosts
        key = admin.must("mkdir .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/*.pub\n"
                         "echo StrictHostKeyChecking accept-new >.ssh/config; chmod 600 .ssh/config", USER)
        for host in members:
            host.must(f"umask 077; mkdir .ssh; echo {key} >.ssh/authorized_keys", USER)
        admin.must("cp /packages/*.deb .; sudo apt-get install -y ./*.deb", USER)
        yield admin, members


def in_sync(admin, login):
    until("all members are in sync", lambda: admin.run(login + "pando status", USER)[0] == 0)


def setting_up(t, admin, members):
    report = admin.must(pages.block(DEPLOYING, "pando setup"), USER)
    t.ok("all 3 servers are serving and in sync" in report, report)
    until("systemd knows the roles",
          lambda: sorted(host.show("StatusText") for host in members) == ["follower", "follower", "leader"])
    for host in members:
        expect(t, host.run("sudo pandod --check; sudo systemctl reload pandod", USER), 0, "is good")
        until("a backup", lambda: host.run("ls /var/lib/pando/backups/*")[0] == 0)
        t.eq(host.must("journalctl -q -u pandod -p err"), "", "errors in the journal")
    t.ok(admin.run(PLAIN + "pando --timeout 2s ls /", USER)[0] != 0, "a client without TLS is refused")


def rebooting(t, admin, members, login):
    admin.must(login + "pando create /rebooted yes", USER)
    for host in members:
        host.reboot()
    in_sync(admin, login)
    t.eq(admin.must(login + "pando --linearizable get /rebooted", USER), "yes", "the tree")


def purging(t, host, remaining):
    settings = host.must(f"cat {CONF}")
    host.must("apt-get remove -y pando-server")
    t.eq(host.show("MainPID"), "0", "the server has stopped")
    host.must("apt-get install -y /packages/*.deb")
    t.eq(host.must(f"cat {CONF}"), settings, "a removal keeps the settings")
    expect(t, host.run("apt-get purge -y pando-server"), 0, "Keeping pando's data")
    t.eq(host.must("find /etc /usr -name 'pandod.service*' -o -name pandod -o -name pando.conf"), "", "leftovers")
    t.eq(host.must("find /etc /var/lib -name state.db -o -name backup.key").split(), remaining, "what is kept")


def deploying_the_release(t, admin, members):
    for number, host in enumerate(members, 1):
        give_packages(host, debian.released_packages(RELEASE_COMMIT))
        host.must("sudo apt-get install -y ./*.deb", USER)
        host.write("/lines", pages.block(DEPLOYING, "serverId=1").replace("serverId=1", f"serverId={number}"))
        host.must(f"cat /lines >>{CONF}; touch /var/lib/pando/initialize; systemctl enable --now pandod")
    in_sync(admin, PLAIN)
    t.ok(RELEASE in admin.run(PLAIN + "pando doctor")[1], f"the members run {RELEASE}")


def upgrading_under_load(t, admin, members):
    settings = [host.must(f"cat {CONF}; stat -c '%U %G %a' {CONF}") for host in members]
    admin.write("/load", PLAIN + LOAD)
    admin.must("systemd-run -u load -r sh /load")
    until("the load has begun", lambda: admin.run("test -s /written")[0] == 0)
    admin.must(PLAIN + pages.block(UPGRADING, "apt-get install"), USER)
    in_sync(admin, PLAIN)
    t.eq(admin.show("SubState", "load"), "running", "the load: " + admin.must("journalctl -u load"))
    admin.must("touch /stop")
    until("the load has ended", lambda: admin.show("SubState", "load") != "running")
    t.eq(admin.show("ExecMainStatus", "load"), "0", "no write has failed, and the lock was never lost")
    t.eq(admin.must(PLAIN + "pando --linearizable ls /writes").split(), admin.must("cut -d/ -f3 /written").split(),
         "every write is there, once")
    version = admin.must("pando --version").split()[1]
    for host, before in zip(members, settings):
        t.eq(host.must(f"cat {CONF}; stat -c '%U %G %a' {CONF}; dpkg --audit"), before, "the settings")
        t.ok(version in host.run("pando doctor")[1], f"{host.name} runs {version}")


def recipe(text):
    return pages.block(RECIPES, text).replace("a.example.com:2181,b.example.com:2181,c.example.com:2181", SERVERS)


def install_script(host, path, text):
    host.write(path, f"#!/bin/sh\n{text}\n")
    host.must(f"chmod +x {path}; id app || useradd -m app")


def the_cron_job(t, members):
    def having(path):
        return [host for host in members if host.run(f"test -s /home/app/{path}")[0] == 0]

    for host in members:
        install_script(host, "/usr/sbin/sendmail", "cat >>/home/app/mail")
        install_script(host, "/opt/app/report", "echo report | tee ran; until test -e /finish; do sleep 1; done")
        host.write("/etc/cron.d/report", recipe("/opt/app/report").replace("0 3 *", "* * *"))
    (winner,) = until("the job runs", lambda: having("ran"))
    for host in members:
        if host is not winner:
            host.logs("session closed for user app")
        host.must("rm /etc/cron.d/report")
    t.eq(having("ran"), [winner], "it runs on one host")
    t.eq(set(having("mail")) - {winner}, set(), "losers with mail")
    winner.must("touch /finish")
    until("the winner's output is mailed", lambda: winner in having("mail"))


def the_service_with_standbys(t, admin, members):
    first, second, third = members
    for count, host in enumerate(members, 1):
        install_script(host, "/opt/app/scheduler",
                       "trap 'echo got HUP' HUP; echo scheduling; while :; do sleep 1 & wait; done")
        host.write("/etc/systemd/system/scheduler.service", recipe("[Service]"))
        host.must("systemctl enable --now scheduler")
        host.logs("waiting for its turn", "-u scheduler")
        until("it is in the queue", lambda: admin.run(PLAIN + "pando holders /app/locks/scheduler")[1].count("zoo")
              == count)
    first.logs("scheduling", "-u scheduler")
    for host in members:
        host.must("systemctl reload scheduler")
    first.logs("got HUP", "-u scheduler")
    admin.must(PLAIN + recipe("pando revoke"), USER)
    second.logs("acquired", "-u scheduler")
    t.ok("acquired" not in third.must("journalctl -u scheduler"), "the third still waits")
    for host in reversed(members):
        host.must("systemctl stop scheduler")
        t.eq((host.show("Result", "scheduler"), host.show("NRestarts", "scheduler")), ("success", "0"), "a stop")


def a_new_ensemble(t, work):
    with fresh_hosts(work) as (admin, members):
        setting_up(t, admin, members)
        admin.must(SECURED + pages.block(UPGRADING, "apt-get install"), USER)
        rebooting(t, admin, members, SECURED)
        purging(t, members[0], ["/etc/pando/backup.key", "/var/lib/pando/state.db"])


def an_upgraded_ensemble(t, work):
    with fresh_hosts(work) as (admin, members):
        deploying_the_release(t, admin, members)
        upgrading_under_load(t, admin, members)
        the_cron_job(t, members)
        the_service_with_standbys(t, admin, members)
        rebooting(t, admin, members, PLAIN)
        purging(t, members[0], ["/var/lib/pando/state.db"])


def main():
    t = pandotest.Runner(*pandotest.arguments(__doc__, lambda parser: parser.add_argument(
        "--packages", metavar="DIR", help="use these packages instead of building them")))
    machines.need("systemd-nspawn", "debootstrap", "ip", "git")
    if machines.INSIDE not in os.environ:  # where there is a network
        debian.released_packages(RELEASE_COMMIT)
        debian.server_root(t.options.packages or debian.build_packages(pandotest.ROOT, debian.CACHE / "current"))
    work = machines.isolate()
    for case in (a_new_ensemble, an_upgraded_ensemble):
        t.run(case.__name__, case, work / case.__name__)
    t.finish()


if __name__ == "__main__":
    main()
