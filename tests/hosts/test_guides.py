#!/usr/bin/env python3
"""The guides' own blocks, run by an administrator with ssh and sudo on three Debian hosts, from the packages."""

import pathlib
import re
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("lib/python", "docs")]

import debian  # noqa: E402
import first_year  # noqa: E402
import pages  # noqa: E402
from administrator import (RELEASE, RELEASE_COMMIT, SECURED, USER, blocks, complaints, fresh_hosts,  # noqa: E402
                           give_packages, in_sync, start)
from command import expect  # noqa: E402
from machines import until  # noqa: E402

CONF = "/etc/pando/pando.conf"
SERVERS = "zoo1.example.net:2181,zoo2.example.net:2181,zoo3.example.net:2181"
PLAIN = f"export PANDO_SERVERS={SERVERS}\n"
DEPLOYING, UPGRADING, RECIPES = "docs/operate/deploying.md", "docs/operate/upgrading.md", "docs/use/recipes.md"

# One session holds a lock throughout, while others write.
LOAD = """pando lock /load -- sh -ec 'until test -e /stop; do pando create -ps /writes/n >>/written; sleep 0.1; done'"""


def setting_up(t, admin, members):
    """The first host's sudo asks for a password."""
    (script,) = blocks("deploying", "Three members with systemd")
    members[0].must(f"echo {USER}:secret | chpasswd; echo '{USER} ALL=PASSWD: ALL' >/etc/sudoers.d/zz")
    expect(t, admin.run(script, USER), 1, "a password is required")
    for says in "The ensemble serves", "exists already":
        t.eq(members[0].must("find /home /tmp /dev/shm -name '*.key'"), "", "private keys that are left behind")
        report = admin.run_at_terminal(script, USER, "secret")[1]
        expect(t, (0, report), 0, "[sudo] password", says, "all 3 servers are serving and in sync")
    members[0].must("rm /etc/sudoers.d/zz")
    t.eq(complaints(admin), [], "doctor")
    until("systemd knows the roles",
          lambda: sorted(host.show("StatusText") for host in members) == ["follower", "follower", "leader"])
    for host in members:
        expect(t, host.run("sudo pandod --check; sudo systemctl reload pandod", USER), 0, "is good")
        host.must("pando status; sudo test ! -e /var/lib/pando/initialize", USER)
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
    host.must(f"chmod +x {path}")


def giving_the_login(admin, members):
    admin.must(SECURED + "pando team add app >app.password", USER)
    for host in members:
        admin.must(f"scp prod/ca.crt app.password {host.name}:", USER)
        host.must("sudo useradd -m app\n" + recipe("sudo install"), USER)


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
        until("it is in the queue", lambda: admin.run(SECURED + "pando holders /app/locks/scheduler", USER)[1]
              .count("zoo") == count)
    first.logs("scheduling", "-u scheduler")
    for host in members:
        host.must("systemctl reload scheduler")
    first.logs("got HUP", "-u scheduler")
    admin.must(SECURED + recipe("pando revoke"), USER)
    second.logs("acquired", "-u scheduler")
    t.ok("acquired" not in third.must("journalctl -u scheduler"), "the third still waits")
    for host in reversed(members):
        host.must("systemctl stop scheduler")
        t.eq((host.show("Result", "scheduler"), host.show("NRestarts", "scheduler")), ("success", "0"), "a stop")


def a_new_ensemble(t, work):
    with fresh_hosts(work) as (admin, members):
        setting_up(t, admin, members)
        giving_the_login(admin, members)
        the_cron_job(t, members)
        the_service_with_standbys(t, admin, members)
        rebooting(t, admin, members, SECURED)
        purging(t, members[0], ["/etc/pando/backup.key", "/var/lib/pando/state.db"])


def one_host_grows_to_three(t, work):
    """By the commands that pando setup prints."""
    def follow(hosts):
        advice = admin.must(f"pando setup prod {hosts}", USER)
        admin.must(SECURED + "\n".join(re.findall(r"^  (?!pando doctor)(.*)", advice, re.M)), USER)

    with fresh_hosts(work) as (admin, _):
        follow("zoo1")
        admin.must(SECURED + "pando create /old yes; prod/install --restart", USER)
        follow("zoo2 zoo3")
        in_sync(admin)
        until("all vote", lambda: admin.must(SECURED + "pando members", USER).count(":participant") == 3)
        t.eq(admin.must(SECURED + "pando -s zoo3 get /old", USER), "yes", "the tree")
        t.eq(complaints(admin), [], "doctor")


def an_upgraded_ensemble(t, work):
    with fresh_hosts(work) as (admin, members):
        deploying_the_release(t, admin, members)
        upgrading_under_load(t, admin, members)
        rebooting(t, admin, members, PLAIN)
        purging(t, members[0], ["/var/lib/pando/state.db"])


def main():
    t, work = start(__doc__)
    for case in (a_new_ensemble, one_host_grows_to_three, an_upgraded_ensemble):
        t.run(case.__name__, case, work / case.__name__)
    first_year.run(t, work / "first_year")
    t.finish()


if __name__ == "__main__":
    main()
