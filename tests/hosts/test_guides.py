"""The guides' own blocks, run by an administrator with ssh and sudo on three Debian hosts, from the packages."""

import shlex

import pytest

import pages
from administrator import (
    SECURED,
    USER,
    blocks,
    complaints,
    fresh_hosts,
    home,
    in_sync,
    install,
    set_sudo,
    sudo_without_password,
)
from attached_site import VOTERS, AttachedEnsemble, printed_commands
from command import expect
from machines import ASKS_FOR_PASSWORD, call, until

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]

CONF = "/etc/pando/pando.conf"
SERVERS = ",".join(name + ":2181" for name in VOTERS)


@pytest.fixture(scope="module")
def all_hosts(work):
    with fresh_hosts(work, 4) as admin_and_hosts:
        yield admin_and_hosts


@pytest.fixture(scope="module")
def admin(all_hosts):
    return all_hosts[0]


@pytest.fixture(scope="module")
def hosts(all_hosts):
    return all_hosts[1]


@pytest.fixture(scope="module")
def members(hosts):
    return hosts[:3]


@pytest.fixture(scope="module")
def host(members):
    return members[0]


@pytest.fixture(scope="module")
def given_login(admin, members):
    giving_the_login(admin, members)


@pytest.mark.first
def test_setting_up(t, admin, members):
    """logind's delay is 0 on the first host, which stands for a pause between two logins, as for a touch of a key."""
    (script,) = blocks("deploying", "Three members with systemd")
    members[0].write("/etc/systemd/logind.conf.d/delay.conf", "[Login]\nUserStopDelaySec=0\n")
    members[0].must("systemctl restart systemd-logind")
    expect(t, admin.run("setsid -w bash -ec " + shlex.quote(script), USER), 1, "run this at a terminal")
    for says, scripts_that_ask in ("The ensemble serves", 2), ("exists already", 1):
        report = admin.run(script, USER, reply="n")[1]
        expect(t, (0, report), 0, says, "all 3 servers are serving and in sync")
        t.eq(admin.typed[ASKS_FOR_PASSWORD], scripts_that_ask, "passwords typed")
        t.eq(members[0].must("find /home /tmp /dev/shm -name '*.key'"), "", "private keys that are left behind")
    t.eq(admin.must("find /tmp -name 'pando-*'; pgrep -ax ssh || true"), "", "connections that are left open")
    t.eq(complaints(admin), [], "doctor")
    until("systemd knows the roles",
          lambda: sorted(host.show("StatusText") for host in members) == ["follower", "follower", "leader"])
    for host in members:
        expect(t, host.run("sudo pandod --check; sudo systemctl reload pandod", USER), 0, "is good")
        host.must("pando status; sudo test ! -e /var/lib/pando/initialize", USER)
        until("a backup", lambda: host.run("ls /var/lib/pando/backups/*")[0] == 0)
        t.eq(host.must("journalctl -q -u pandod -p err"), "", "errors in the journal")
    t.ok(admin.run(f"pando -s {SERVERS} --timeout 2s ls /", USER)[0] != 0, "a client without TLS is refused")


@pytest.mark.usefixtures("given_login")
def test_other_kinds_of_sudo(t, admin, members):
    def passwords_for_an_install():
        logins = [host.must("journalctl -q -u ssh").count("Accepted") for host in members]
        t.eq(expect(t, admin.run("prod/install", USER, reply="n"), 0).count("up to date"), 3, "hosts")
        t.eq([host.must("journalctl -q -u ssh").count("Accepted") - 1 for host in members], logins, "one login each")
        return admin.typed[ASKS_FOR_PASSWORD]

    with sudo_without_password(members):
        t.eq(passwords_for_an_install(), 0, "passwords for a cloud's first user")
        set_sudo(members[1:], asks=True)
        t.eq(passwords_for_an_install(), 1, "passwords if only the first host needs none")
    members[2].write("/etc/sudoers.d/tty", "Defaults requiretty\n")
    t.eq(passwords_for_an_install(), 2, "passwords if one sudo insists on a terminal")
    members[2].must("rm /etc/sudoers.d/tty")


@pytest.mark.usefixtures("given_login")
def test_the_cron_job(t, members):
    def having(path):
        return [host for host in members if host.run(f"test -s /home/app/{path}")[0] == 0]

    for host in members:
        install(host, "--no-install-recommends cron")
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


@pytest.mark.usefixtures("given_login")
def test_the_service_with_standbys(t, admin, members):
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
    admin.must(SECURED + recipe("pando revoke /app/locks"), USER)
    second.logs("acquired", "-u scheduler")
    t.ok("acquired" not in third.must("journalctl -u scheduler"), "the third still waits")
    for host in reversed(members):
        host.must("systemctl stop scheduler")
        t.eq((host.show("Result", "scheduler"), host.show("NRestarts", "scheduler")), ("success", "0"), "a stop")


def recipe(text):
    (found,) = [block.text for name in ("recipes", "cron") for block in pages.blocks(pages.ROOT / f"docs/use/{name}.md")
                if text in block.text]
    return found.replace("a.example.com:2181,b.example.com:2181,c.example.com:2181", SERVERS)


def install_script(host, path, text):
    host.write(path, f"#!/bin/sh\n{text}\n")
    host.must(f"chmod +x {path}")


def giving_the_login(admin, members):
    admin.must(SECURED + "pando team add app >app.password", USER)
    for host in members:
        admin.must(f"scp prod/ca.crt app.password {host.name}:", USER)
        host.must("sudo useradd -m app\n" + recipe("sudo install"), USER)


@pytest.mark.usefixtures("given_login")
def test_rebooting(t, admin, members):
    admin.must(SECURED + "pando create /rebooted yes", USER)
    for host in members:
        host.reboot()
    in_sync(admin)
    t.eq(admin.must(SECURED + "pando --linearizable get /rebooted", USER), "yes", "the tree")


@pytest.mark.usefixtures("given_login")
def test_adding_a_member_from_source(t, admin, hosts):
    """Without optimisation, which would take most of the time."""
    (from_source,) = blocks("deploying", "Installing from source")
    with AttachedEnsemble(t, admin, hosts) as s:
        call("sh", "-c", 'git ls-files -co --exclude-standard | tar -cT - | tar -xC "$0"', home(s.spare),
             cwd=pages.ROOT)
        s.spare.must(f"chown -R {USER} ~{USER}; echo 'APT::Get::Assume-Yes true;' >/etc/apt/apt.conf.d/yes")
        expect(t, s.spare.run("export CFLAGS=-O0\n" + from_source, USER, timeout=None), 0)
        s.must(*blocks("security", "Security"))
        s.attach(etcd=False)
        s.twice(printed_commands(s.must("pando setup prod zoo4.example.net")).replace(" *.deb", ""))
        s.has_voters(1, 2, 3, 4)
        s.spare.must(from_source + "sudo systemctl restart pandod", USER)
        s.check("a second installation from source")
        s.doctor_is_content()


@pytest.mark.usefixtures("given_login")
def test_purging(t, host):
    settings = host.must(f"cat {CONF}")
    host.must("apt-get remove -y pando-server")
    t.eq(host.show("MainPID"), "0", "the server has stopped")
    host.must("apt-get install -y /packages/*.deb")
    t.eq(host.must(f"cat {CONF}"), settings, "a removal keeps the settings")
    expect(t, host.run("apt-get purge -y pando-server"), 0, "Keeping pando's data")
    t.eq(host.must("find /etc /usr -name 'pandod.service*' -o -name pandod -o -name pando.conf"), "", "leftovers")
    t.eq(host.must("find /etc /var/lib -name state.db -o -name backup.key").split(),
         ["/etc/pando/backup.key", "/var/lib/pando/state.db"], "what is kept")
