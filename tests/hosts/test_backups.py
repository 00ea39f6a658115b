"""The procedures of docs/operate/backup.md: with a member down, as printed, and a second time.

Applications stay attached."""

import pathlib
import re
import sys

import pytest

import machines
from administrator import blocks, home, install
from attached_site import APPLY, AT_ADMIN, VOTERS, deployed, printed_commands
from command import expect
from machines import until
from programs import Service

pytestmark = [pytest.mark.hosts, pytest.mark.gate(stage="hosts"), pytest.mark.needs("no instruments")]

TAKE, CHECK = blocks("backup", "Take a backup")
(RESTORE,) = blocks("backup", "Restore")
WITHOUT_ONE, REJOIN = blocks("backup", "If a host is down")
# Kills its caller after each step on a host that it has not seen before.
FRAGILE_SSH = r"""#!/bin/sh
/usr/bin/ssh "$@" || exit
step=$(echo "$*" | sed -n "s/.*'--on-member' '\([^.]*\)[^']*' '\([^']*\)'.*/\1 \2/p")
[ -z "$step" ] || grep -qsxF "$step" steps || { echo "$step" >>steps; pkill -KILL -f '^/bin/sh prod/restore'; }
"""


def has_upload(s, server_id, key):
    return s.run(f"pando backup --check --key-file {key} $(ls uploads/*-{server_id}-* | tail -n 1)")[0] == 0


@pytest.fixture(scope="module")
def s(t, work):
    with deployed(t, work, 4) as s:
        yield s


def test_uploading_and_changing_the_key(t, s):
    s.must("mkdir uploads; pando cert issue prod store --member backups.example.net --out .")
    s.save("prod/netrc", "machine backups.example.net login pando password secret\n")
    for host in *s.members, s.spare:
        install(host, "curl")
        host.write("/etc/ssl/certs/ca-certificates.crt", s.must("cat prod/ca.crt"))
        host.must(f"echo {machines.address('admin')} backups.example.net >>/etc/hosts")
    with Service([*AT_ADMIN, sys.executable, pathlib.Path(__file__).resolve().with_name("backup_store.py")],
                 cwd=home(s.admin)):
        s.configure(*blocks("backup", "Back up periodically", "ini"))
        s.thrice(APPLY, "needs a restart")
        until("all upload", lambda: all(has_upload(s, n, "prod/backup.key") for n in (1, 2, 3)))
        s.must(TAKE + CHECK + "cp -a prod stale")
        before = s.pids()
        s.thrice(*blocks("backup", "Change the key"), "zoo3: installed /etc/pando/backup.key", "Not finished")
        t.eq(s.pids()[1:], before[1:], "no restart")
        until("all use the new key", lambda: all(has_upload(s, n, "prod/backup.key") for n in (1, 2, 3)))
    t.ok(not has_upload(s, 1, "prod/backup-1.key"), "the old key opens no new backup")
    s.must("pando backup --check --key-file prod/backup-1.key monday.backup")
    expect(t, s.run(RESTORE), 1, "intact", "add --yes")
    expect(t, s.run("stale/install"), 1, "is outdated")
    s.doctor_is_content()


def test_recovering_a_subtree(t, s):
    (recover,) = blocks("backup", "Recover a subtree")
    s.must("pando create -p /billing/a/b old; pando create /billing/closed old x509:CN=other:r")
    before = s.must("pando dump --plain /billing")
    s.thrice(TAKE, "saved")
    for where in "here", "on a member":
        s.must("pando delete -r /billing/a; pando set /billing/closed new")
        s.thrice(recover, "2 nodes created")
        t.eq(s.must("pando dump --plain /billing"), before, f"the subtree, opened {where}")
        s.admin.must("rm -f /usr/sbin/pandod")
    for host in s.admin, *s.members:
        t.eq(host.must("find /tmp /var/tmp /dev/shm -name 'pando-*' -o -name result"), "", f"leftovers on {host.name}")


def test_refusing_to_restore(t, s):
    s.must(TAKE + "head -c -100 monday.backup >short.backup; (umask 077; openssl rand -hex 32 >other.key)\n"
           "pando backup --key-file other.key foreign.backup")
    before = s.pids()
    for name, says in ("short", "truncated"), ("foreign", "wrong key"), ("monday", "add --yes"):
        expect(t, s.run(RESTORE.replace("monday", name)), 1, says, "Nothing was changed")
    expect(t, s.answer(WITHOUT_ONE), 1, "is not lost")
    t.eq(s.pids(), before, "no member was stopped")
    with s.one_down():
        expect(t, s.answer(RESTORE), 1, "--lost " + VOTERS[0])
    s.check("the refusals")


def interrupted_at_each_step(t, s, script):
    """One host also reboots while the others have no data. Returns what the last run printed."""
    s.must("mkdir fragile; touch steps")
    s.save("fragile/ssh", FRAGILE_SSH)
    s.must("chmod +x fragile/ssh")
    steps = []
    while (result := s.run(f"PATH=$PWD/fragile:$PATH {script}"))[0] != 0:
        known, steps = steps, s.must("cat steps").splitlines()
        assert steps != known, result[1]
        if steps[-1] == "zoo2 quarantine":
            s.members[2].reboot()
            t.eq(s.members[2].show("ActiveState"), "inactive", "a host that boots does not serve the old tree")
    t.eq({step.split()[1] for step in steps}, {"check", "try", "stop", "quarantine", "restore", "start"}, "the steps")
    return result[1]


def test_restoring_and_rolling_back(t, s):
    saved = s.apps.mark()
    s.must(TAKE + "pando create /later")
    stopped = s.apps.mark()
    text = interrupted_at_each_step(t, s, RESTORE.strip() + " --yes")
    s.check("a restore", sessions_end=True, back_to=saved)
    t.ok("later" not in s.must("pando ls /"), "the tree is the backup's")
    t.eq([host.show("UnitFileState") for host in s.members], 3 * ["enabled"], "the members start at boot")
    expect(t, s.run(RESTORE), 1, "finished already")
    s.check("a second run")

    way_back = re.search(r"To go back .*\n  (.*)", text)[1]
    t.eq(re.sub(r"zoo\d", "zoo2", way_back), blocks("backup", "Roll a restore back")[0].strip(), "the way back")
    # The writes that the restore has lost must come back.
    s.apps.writer.rolled_back.clear()
    expect(t, s.answer(way_back), 0, "The ensemble serves")
    s.check("the way back", sessions_end=True, back_to=stopped)
    t.ok("later" in s.must("pando ls /"), "the tree is as it was before the restore")


def test_restoring_old_logins(t, s):
    s.must("pando team add moved >/dev/null; pando team add gone >/dev/null; pando admin add gone")
    saved = s.apps.mark()
    s.must(TAKE + "pando user passwd -g moved; pando admin remove gone; pando team delete gone; pando admin add moved")
    expect(t, s.run(RESTORE.strip() + " --yes"), 0, "pando user passwd --file PASSWORD_FILE moved",
           "pando user delete gone", "pando admin remove user:gone", "pando admin add user:moved")
    s.check("a restore", sessions_end=True, back_to=saved)


def test_restoring_without_a_host(t, s):
    saved = s.apps.mark()
    s.must(TAKE)
    s.members[0].must("systemctl stop pandod ssh")
    expect(t, s.answer(WITHOUT_ONE), 0, "The ensemble serves")
    s.apps.check("a restore with a member down", sessions_end=True, back_to=saved)
    expect(t, s.run(REJOIN), 1, "is not ready")
    s.members[0].must("systemctl start pandod ssh")
    s.twice(REJOIN)
    s.doctor_is_content()


def test_losing_a_site(t, s):
    promote, bring_back = blocks("backup", "Losing a site")
    rejoin, demote = bring_back.replace("far1", "zoo4").splitlines()
    advice = s.must("pando setup prod --observers zoo4.example.net")
    s.thrice(printed_commands(advice), "zoo4: pandod has started")
    s.attach([*VOTERS, "zoo4.example.net"])
    mark = s.apps.mark()
    s.must("pando -s zoo4.example.net sync /")
    for host in s.members:
        host.must("systemctl stop pandod ssh")
    s.must(promote)
    expect(t, s.run(promote), 1, "has not lost its majority")
    s.apps.check("a promotion", sessions_end=True, back_to=mark)
    s.has_voters(4)
    for host in s.members[1:]:
        host.must("systemctl start ssh")
    s.must(f"{rejoin} --lost {VOTERS[0]}")
    s.apps.check("the return of two members")
    s.members[0].must("systemctl start ssh")
    s.twice(rejoin)
    s.has_voters(1, 2, 3, 4)
    s.thrice(demote, "server.4")
    s.doctor_is_content()


def test_losing_the_majority(t, s):
    mark = s.apps.mark()
    down, survivor, *wiped = [*s.members, s.spare]
    s.must(f"pando -s {VOTERS[1]} sync /")
    down.must("systemctl stop pandod ssh")
    for host in wiped:
        host.must("systemctl stop pandod; rm -r /var/lib/pando/*")
    survivor.must("systemctl stop pandod")
    expect(t, s.run("prod/bootstrap"), 1, "Nothing was done")
    expect(t, s.run(*blocks("incidents", "The majority is lost for good")), 0, VOTERS[1] + " has the newest data")
    down.must("systemctl start ssh")
    s.must(REJOIN)
    s.check("a recovery from one survivor", sessions_end=True, back_to=mark)
    s.apps.hand_over()
