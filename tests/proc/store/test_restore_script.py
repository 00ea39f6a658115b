"""The script `restore` of a setup directory, with real servers. tests/hosts runs it with real ssh and systemd."""

import contextlib
import json
import os
import pty
import re
import shutil
import signal
import subprocess

import pytest

import pandotest
import releases
import sweep
from command import expect
from light_hosts import QUICK, LightHosts
from variants import Variant

OPTIONS = {"all": False}  # every point of interruption, and other layouts
VARIANTS = [
    Variant("plain", pytest.mark.slow, pytest.mark.no_asan),
    Variant("all", pytest.mark.long, pytest.mark.gate(stage="long"), parts=5, all=True),
]

TAKE = "pando backup --key-file prod/backup.key "
RESTORE = "prod/restore monday "


def value(s):
    s.until("pando sync /")
    return s.run("pando --linearizable get /value").strip()


def value_on(s, number):
    return s.run(f"pando -s {s[number].host} --linearizable get /value").strip()


def write(s, text):
    """Returns the write's zxid."""
    s.until(f"pando set /value {text}")
    return max(int(server.get("zxid", "0"), 16) for server in json.loads(s.shell("pando -o json status 2>&-")[1]))


def way_back(text):
    return re.findall(r"To go back .*\n  (.*)", text)[-1]


def leftovers(s):
    patterns = "../tmp.*", "*/dev/shm/*", "*/var/tmp/*", "*/var/lib/pando/restoring"
    return sorted(str(path) for pattern in patterns for path in s.machines.glob(pattern))


def refusals(t, s):
    s.run("head -c 2000 monday >short; pando backup plain; (umask 077; openssl rand -hex 32 >other.key)\n"
          "pando backup --key-file other.key foreign")
    before, (one, two, _) = s.pids(), (host.host for host in s)
    shutil.copy(s.directory.parent / "short", s.root(1) / "var")
    for words, says in (("short", "truncated"), ("foreign", "wrong key"), ("plain", "add --no-key"),
                        ("monday --key-file other.key", "wrong key"), ("monday", "add --yes"),
                        (f"monday --yes --lost {two}", "is not lost"), (f"--yes {one}:/nowhere", "no such file"),
                        (f"--yes {one}:/var/short", "truncated"),
                        (f"--yes {one}:/var/lib/pando", "own data directory"),
                        ("--from-survivors", "has not lost its majority"), ("--rejoin", "nothing to rejoin")):
        expect(t, s.shell("prod/restore " + words), 1, says, "Nothing was changed")
    for words, says in (("", "name a backup"), ("tuesday", "no such file"), ("monday --lost zoo9", "no such host"),
                        ("monday --after-zxid 010", "expected a zxid"), ("monday --rejoin", "either")):
        expect(t, s.shell("prod/restore " + words), 1, says)
    (s.root(3) / "down").touch()
    expect(t, s.shell(RESTORE + "--yes"), 1, f"--lost {s[3].host}", "Nothing was changed")
    s.power_on(3, boot=False)
    s.run(f"mv prod/hosts/{s[3].host} unknown")
    expect(t, s.shell(RESTORE + "--yes"), 1, "server 3 is a member", "Nothing was changed")
    s.run(f"mv unknown prod/hosts/{s[3].host}")
    t.eq((s.pids(), leftovers(s)), (before, []), "no member was stopped, and nothing is left")


def no_route_to_the_client_port(t, s):
    before = s.pids()
    with s.behind_a_bastion():
        expect(t, s.shell(RESTORE), 1, "The ensemble is serving", "add --yes", "Nothing was changed")
        expect(t, s.shell(RESTORE + "--dry-run"), 0, "would ask", f"{s[3].host}: would quarantine")
    t.eq((s.pids(), leftovers(s), list(s.directory.glob("restore.*"))), (before, [], []), "nothing has happened")


def behind_a_bastion(t, s):
    for words in "--subtree /value", "--again":
        write(s, "unsaved")
        with s.behind_a_bastion():
            expect(t, s.shell(RESTORE + words), 0)
        t.eq(value(s), "monday", words)


def members_that_do_not_answer(t, s):
    pids = list(map(int, s.pids()))
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    expect(t, s.shell("prod/restore --from-survivors"), 1, "may be serving", "add --yes", "Nothing was changed")
    for pid in pids:
        os.kill(pid, signal.SIGCONT)
    s.until("pando status")


def begun_by_the_last_release(t, s):
    def released(path):
        shown = subprocess.run(["git", "-C", pandotest.ROOT, "show", f"{releases.LAST_COMMIT}:{path}"],
                               capture_output=True, text=True, check=False)
        if shown.returncode != 0:
            t.skip(f"the script of {releases.LAST} is not in git's history")
        return re.sub(r"(?m)^\. (tools/\S+)\n", lambda line: released(line[1]), shown.stdout)

    (s.directory / "older").write_text(released("tools/pando/setup/scripts/restore.sh"))
    for point, phase in (12, "stop"), (18, "replace"), (24, "start"):
        write(s, phase)
        t.ok(s.interrupted("sh prod/older monday --again", point), "an interruption")
        t.ok(f"phase={phase}" in s.run("cat prod/restore.progress"), phase)
        text = expect(t, s.shell(RESTORE + "--yes"), 0, "The ensemble serves")
        t.eq(value(s), "monday", "the backup's tree")
        s.run(way_back(text) + " --subtree /value")
        t.eq(value(s), phase, "the way back")


def a_new_key(t, s):
    """The cases after this one restore a backup that has the first key."""
    keys = [(s.directory / "backup.key").read_text()]
    for number in 1, 2:
        expect(t, s.shell("pando setup prod --new-backup-key"), 0, f"backup-{number}.key", "prod/install")
        keys.append((s.directory / "backup.key").read_text())
    t.eq(len(set(keys)), 3, "different keys")
    for place in s.directory, *s.directory.glob("hosts/*"):
        t.eq([(place / name).read_text() for name in ("backup-1.key", "backup-2.key", "backup.key")], keys, place)
    expect(t, s.shell("pando setup other zoo1 --new-backup-key"), 1, "needs the present key")
    s.run("prod/install")


def restore_and_go_back(t, s):
    old = write(s, "tuesday")
    status, text = s.shell(RESTORE + f"--yes --after-zxid {1 << 60:#x}")
    expect(t, (status, text), 0, "intact", "waits 1 s", "The ensemble serves")
    t.eq((value(s), s.shell("pando status")[0], leftovers(s)), ("monday", 0, []), "the backup's tree, on all members")
    restored = write(s, "wednesday")
    t.ok(restored > 1 << 60 > old, "--after-zxid counts")
    expect(t, s.shell(RESTORE + "--yes"), 1, "finished already", "--again")
    t.eq(value(s), "wednesday", "a repeat changes nothing")
    expect(t, s.shell(way_back(text) + " --yes"), 0, "The ensemble serves")
    t.eq(value(s), "tuesday", "the tree from before")
    t.ok(write(s, "thursday") > restored, "zxids keep rising, though the option was not given again")


def changed_logins(t, s):
    s.run("pando team add moved >/dev/null; pando team add gone >/dev/null; pando admin add gone\n" + TAKE + "logins\n"
          "(umask 077; pando user passwd -g moved >moved.password)\n"
          "pando admin remove gone; pando team delete gone; pando admin add moved")
    before = s.run("pando admin list; pando user list")
    text = expect(t, s.shell("prod/restore logins --yes"), 0, "The logins are those of the backup")
    repairs = re.findall(r"^  .*: (pando .*)", text, re.M)
    t.eq(sorted(repairs), ["pando admin add user:moved", "pando admin remove user:gone", "pando user delete gone",
                           "pando user passwd --file PASSWORD_FILE moved"], "the repairs")
    s.run("\n".join(repairs).replace("PASSWORD_FILE", "moved.password"))
    t.eq(s.run("pando admin list; pando user list"), before, "after them")
    t.ok("moved" in s.run("pando --auth-file moved.password whoami"), "the current password works again")


def subtree(t, s):
    before = s.pids()
    for path in "", "PATH=$PATH:$PWD/machines/sbin ":
        write(s, "changed")
        expect(t, s.shell(path + RESTORE + "--subtree /value"), 0)
        t.eq(value(s), "monday", f"the subtree, {path or 'by a member'}")
    expect(t, s.shell(RESTORE + "--subtree /missing"), 3, "/missing", "Nothing was changed")
    t.eq((s.pids(), leftovers(s)), (before, []), "no member was stopped, and nothing is left")


def a_lost_host(t, s):
    write(s, "before")
    s.power_off(1)
    expect(t, s.shell(RESTORE + f"--again --lost {s[1].host}"), 0, "The ensemble serves", "--rejoin")
    write(s, "after")
    expect(t, s.shell("prod/restore --rejoin"), 1, "Nothing was changed")
    s.power_on(1)
    expect(t, s.shell("prod/restore --rejoin"), 0, "have joined")
    before = s.pids()
    expect(t, s.shell("prod/restore --rejoin"), 0, "have joined")
    t.eq((value_on(s, 1), s.pids()), ("after", before), "it has joined")


def at_a_terminal(t, s):
    for answer, status, tree in ("n", 1, "typed"), ("y", 0, "monday"):
        write(s, "typed")
        keyboard, terminal = pty.openpty()
        os.write(keyboard, answer.encode() + b"\n")
        expect(t, s.shell(RESTORE, stdin=terminal), status, "[y/N]")
        os.close(keyboard)
        os.close(terminal)
        t.eq(value(s), tree, f"the answer {answer}")


def reboot_all(s):
    for host in s:
        s.power_off(host.number)
    for host in s:
        s.power_on(host.number)


def interruptions(t, s, points):
    """After each, all hosts boot, and a client writes if it can."""
    for point in points:
        write(s, f"before-{point}")
        s.run(f"pando create -p /points/{point}; pando set /value saved-{point}; {TAKE} {point}.backup")
        write(s, f"old-{point}")
        if not s.interrupted(f"prod/restore --yes {point}.backup", point):
            return
        reboot_all(s)
        phase = s.shell("cat prod/restore.progress")[1]
        running = sum(map(bool, s.pids()))
        expected = f"saved-{point}"
        if re.search("phase=(start|serve)", phase) and running >= 2:
            expected = "new"
            write(s, expected)
        status, text = s.shell(f"prod/restore --yes {point}.backup")
        expect(t, (status, text), 0, "The ensemble serves")
        t.eq((value(s), s.shell("pando status")[0]), (expected, 0), f"after point {point}")
        s.run(way_back(text) + " --subtree /value")
        t.eq(value(s), f"old-{point}", f"the way back after point {point}")


def the_majority_is_lost(t, s):
    s.power_off(2)
    write(s, "newest")
    s.run(f"pando -s {s[3].host} sync /")
    s.power_off(1)
    s.power_off(3)
    s.power_on(2)
    s.power_on(3, boot=False)
    recover = f"prod/restore --from-survivors --lost {s[1].host}"
    # Every run gets one point further than the one before.
    for point in range(1, 100):
        if not s.interrupted(recover, point):
            break
    t.eq(value(s), "newest", "the survivor with the newest data")
    expect(t, s.shell(recover), 1, "has not lost its majority")
    s.power_on(1)
    s.run("prod/restore --rejoin")
    s.until("pando status")


def a_restore_without_a_majority(t, s):
    for n in 1, 3:
        s.power_off(n)
    expect(t, s.shell(RESTORE + f"--again --lost {s[1].host},{s[3].host}"), 0, "The ensemble serves")
    t.eq(value(s), "monday", "one member serves")
    write(s, "alone")
    for n in 1, 3:
        s.power_on(n)
    s.run("prod/restore --rejoin")
    s.until("pando status")
    t.eq(value_on(s, 3), "alone", "the old majority has joined")


def a_backup_on_a_member(t, s):
    write(s, "unsaved")
    shutil.copy(s.directory.parent / "monday", s.root(2) / "var/on a member")
    expect(t, s.shell(f"prod/restore --yes '{s[2].host}:/var/on a member'"), 0, "The ensemble serves")
    t.eq(value(s), "monday", "the backup's tree")


def a_lost_site(t, s):
    write(s, "standby")
    s.run(f"pando -s {s[4].host} sync /")
    expect(t, s.shell(f"prod/restore --yes {s[4].host}:/var/monday"), 1, "is an observer", "Nothing was changed")
    for n in 1, 2, 3:
        s.power_off(n)
    expect(t, s.shell("prod/restore --from-survivors --lost " + ",".join(s[n].host for n in (1, 2, 3))), 0, "LOST")
    t.eq(value(s), "standby", "the observer's tree")
    write(s, "promoted")
    for n in 1, 2, 3:
        s.power_on(n)
    s.run("prod/restore --rejoin")
    t.eq(value_on(s, 1), "promoted", "the old site has joined")


def unknown_members(t, s):
    """They reject the certificate of a CA that has not been installed."""
    before = s.pids()
    s.run("cp prod/ca.key first.key; pando setup prod --new-ca; pando setup prod --renew")
    expect(t, s.shell(RESTORE + f"--lost {s[1].host},{s[2].host}"), 1, "is unknown", "Nothing was changed")
    s.power_off(3)
    expect(t, s.shell(RESTORE + f"--lost {s[1].host},{s[2].host}"), 1, "is not lost", "Nothing was changed")
    s.power_on(3)
    t.eq(s.pids()[:2], before[:2], "no member was stopped")
    s.run("pando setup prod --pull; cmp prod/ca.key first.key; prod/install")
    s.until("pando status")


def an_outdated_directory(t, s):
    s.run("cp -a prod safe; pando setup prod --renew; prod/install")
    for words in "--yes monday", "--rejoin":
        expect(t, s.shell("safe/restore " + words), 1, "is outdated", "Nothing was changed")


def changes_that_a_lost_host_has_missed(t, s):
    """Another restore is begun and given up meanwhile."""
    restore = RESTORE + f"--again --lost {s[3].host}"
    s.run("pando cert issue prod app; cp prod/app.crt old.crt; cp prod/app.key old.key")
    s.power_off(3)
    t.ok("does not enforce roles" not in expect(t, s.shell(restore), 0), "a backup of a new ensemble is closed")
    t.ok(s.interrupted(restore, 10), "an interruption")
    t.ok("phase=stop" in s.run("cat prod/restore.progress"), "before any data have moved")
    expect(t, s.shell("pando cert revoke prod app; prod/install --restart"), 1, "Not finished")
    s.until("pando sync /")
    s.shell("pando setup prod --pull")
    t.ok(":observer" not in s.run("cat prod/ensemble.conf"), "the lost host is still meant to vote")
    s.power_on(3)
    expect(t, s.shell("prod/restore --rejoin"), 0, "have joined")
    expect(t, s.shell(f"pando -s {s[3].host} --cert old.crt --key old.key whoami"), 7, "revoked")


def other_scripts_in_between(t, s):
    for point, phase in (20, "replace"), (24, "start"):
        write(s, "unsaved")
        t.ok(s.interrupted(RESTORE + "--again", point), "an interruption")
        t.ok(f"phase={phase}" in s.run("cat prod/restore.progress"), phase)
        for script in "install", "install --restart", f"hosts/{s[2].host}/install", "bootstrap":
            expect(t, s.shell("prod/" + script), 1, "is not finished")
        expect(t, s.shell(RESTORE + "--again"), 0, *["only finishes it"] * (phase == "start"))
        t.eq(value(s), "monday", "the backup's tree")
    write(s, "unsaved")
    s.run("sed -i s/phase=done/phase=serve/ prod/restore.progress; " + RESTORE + "--again")
    t.eq(value(s), "monday", "--again, if only the last record was missing")


ORDINARY = [("three hosts", [[a_new_key], [refusals], [no_route_to_the_client_port], [subtree], [interruptions, [18]],
                             [changed_logins]], 3)]
ALL_LAYOUTS = [
    # Empty members of this one would bootstrap a tree if they were started too early.
    ("by hand", [[restore_and_go_back], [a_backup_on_a_member], [interruptions, range(1, 100)],
                 [a_lost_host], [the_majority_is_lost], [a_restore_without_a_majority], [at_a_terminal]],
     3, 0, "dataLogDir=logs\ndb.autocreate=true\n"),
    ("mistakes", [[unknown_members], [an_outdated_directory], [changes_that_a_lost_host_has_missed],
                  [other_scripts_in_between]], 3),
    ("obstacles", [[members_that_do_not_answer], [behind_a_bastion], [begun_by_the_last_release]], 3),
    ("a standby", [[restore_and_go_back], [a_lost_site]], 3, 1),
    ("one host", [[restore_and_go_back]], 1),
]


def cases(options):
    """A part has one layout, whose cases follow each other on the same hosts."""
    (name, steps, *layout), = sweep.part(options, ALL_LAYOUTS if options.all else ORDINARY)
    return {f"{name}-{case.__name__}": (layout, case, arguments) for case, *arguments in steps}


@pytest.fixture(scope="module")
def hosts(t, own_network):
    @contextlib.contextmanager
    def make(voters, observers=0, settings=""):
        with LightHosts(t.server_class, voters + observers) as s:
            s.install(voters, QUICK + settings)
            s.run("prod/bootstrap")
            s.run("pando create /value monday; " + TAKE + "monday")
            yield s

    with pandotest.Shared(t, make) as shared:
        yield shared


@pytest.mark.parametrize_by("layout, case, arguments", cases)
def test_restore(t, hosts, layout, case, arguments):
    case(t, hosts.get(*layout), *arguments)
