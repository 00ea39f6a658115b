#!/usr/bin/env python3
"""The procedures of docs/operate/backup.md: with a member down, as printed, and a second time.

Applications stay attached."""

import pathlib
import re
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("lib/python", "docs")]

import machines  # noqa: E402
from administrator import USER, blocks, home, start  # noqa: E402
from attached_site import APPLY, AT_ADMIN, VOTERS, deployed, printed_commands  # noqa: E402
from command import expect  # noqa: E402
from machines import until  # noqa: E402
from programs import Service  # noqa: E402

(TAKE,) = blocks("backup", "Take a backup")
SET_ASIDE, RESTORE = blocks("backup", "Restore")


def has_upload(s, server_id, key):
    return s.run(f"pando backup --check --key-file {key} $(ls uploads/*-{server_id}-* | tail -n 1)")[0] == 0


def uploading_and_changing_the_key(t, s):
    s.must("mkdir uploads; pando cert issue prod store --member backups.example.net --out .")
    s.save("prod/netrc", "machine backups.example.net login pando password secret\n")
    for host in *s.members, s.spare:
        host.write("/etc/ssl/certs/ca-certificates.crt", s.must("cat prod/ca.crt"))
        host.must(f"echo {machines.address('admin')} backups.example.net >>/etc/hosts")
    with Service([*AT_ADMIN, sys.executable, pathlib.Path(__file__).resolve().with_name("backup_store.py")],
                 cwd=home(s.admin)):
        s.configure(*blocks("backup", "Back up periodically", "ini"))
        s.thrice(APPLY, "needs a restart")
        until("all upload", lambda: all(has_upload(s, n, "prod/backup.key") for n in (1, 2, 3)))
        s.must(TAKE + "cp -a prod stale")
        before = s.pids()
        s.thrice(*blocks("backup", "Change the key"), "zoo3: installed /etc/pando/backup.key", "Not finished")
        t.eq(s.pids()[1:], before[1:], "no restart")
        until("all use the new key", lambda: all(has_upload(s, n, "prod/backup.key") for n in (1, 2, 3)))
    t.ok(not has_upload(s, 1, "prod/backup-2026.key"), "the old key opens no new backup")
    s.must("pando backup --check --key-file prod/backup-2026.key monday.backup")
    expect(t, s.run("stale/install"), 1, "backup.key is another key")
    s.doctor_is_content()


def recovering_a_subtree(t, s):
    (recover,) = blocks("backup", "Recover a subtree")
    s.must("pando create -p /billing/a/b old; pando create /billing/closed old x509:CN=other:r")
    before = s.must("pando dump --plain /billing")
    s.thrice(TAKE, "saved")
    s.must("pando delete -r /billing/a; pando set /billing/closed new")
    s.thrice(recover, "2 nodes created")
    t.eq(s.must("pando dump --plain /billing"), before, "the subtree")
    t.eq(s.admin.must("pgrep pandod || find /var/tmp -name state.db"), "", "what is left of the scratch server")


def start_the_others(t, s, **expected):
    """First while one of them is down."""
    s.members[0].must("systemctl stop ssh")
    expect(t, s.run("prod/install"), 1, "pandod has started", "Not finished")
    s.members[0].must("systemctl start ssh")
    s.apps.check("a start with a member down", **expected)
    s.twice("prod/install")


def restore(t, s, host, name, mark):
    """Returns how many writes had been acknowledged when the old ensemble stopped."""
    for member in 2 * s.members:
        member.must(SET_ASIDE, USER)
    stopped_at, script = s.apps.mark(), RESTORE.replace("monday.backup", name)
    host.must(script, USER)
    t.ok(host.run(script, USER)[0] != 0, "a second restore does not overwrite the first")
    start_the_others(t, s, sessions_end=True, back_to=mark)
    return stopped_at


def restoring_and_rolling_back(t, s):
    def position(host):
        report = host.must("sudo pandod --check-data /var/lib/pando/aside-1", USER)
        index, term = re.search(r"up to index (\w+) of term (\d+)", report).groups()
        return int(term), int(index, 16)

    mark = s.apps.mark()
    s.must(TAKE + f"scp monday.backup {VOTERS[1]}:; pando create /later")
    mark = restore(t, s, s.members[1], "monday.backup", mark)
    t.ok("later" not in s.must("pando ls /"), "the tree is the backup's")
    (from_copy,) = blocks("backup", "Copies of a data directory")
    with s.one_down():
        newest = max(s.members[1:], key=position)
        newest.must(2 * from_copy, USER)
    # The writes that the restore has lost must come back.
    s.apps.writer.rolled_back.clear()
    restore(t, s, newest, "before.backup", mark)
    t.ok("later" in s.must("pando ls /"), "the tree is as it was before the restore")


def losing_a_site(t, s):
    promote, bring_back = blocks("backup", "Losing a site")
    set_aside, demote = bring_back.replace("far1", "zoo4").splitlines()
    advice = s.must("pando setup prod --observers zoo4.example.net")
    s.thrice(printed_commands(advice), "zoo4: pandod has started")
    s.attach([*VOTERS, "zoo4.example.net"])
    mark = s.apps.mark()
    s.must("pando -s zoo4.example.net sync /")
    for host in s.members:
        host.must("systemctl stop pandod")
    s.spare.must(promote, USER)
    expect(t, s.spare.run("set +e\n" + promote, USER), 0, "already a quorum")
    s.apps.check("a promotion", sessions_end=True, back_to=mark)
    s.has_voters(4)
    expect(t, s.run("prod/install"), 0, "zoo1: up to date, but pandod is stopped")
    for host in 2 * s.members:
        host.must(set_aside, USER)
    start_the_others(t, s)
    s.has_voters(1, 2, 3, 4)
    s.thrice(demote, "server.4")
    s.doctor_is_content()


def losing_the_majority(t, s):
    mark = s.apps.mark()
    survivor, *others = [*s.members, s.spare]
    s.must(f"pando -s {VOTERS[0]} sync /")
    for host in others:
        host.must(SET_ASIDE, USER)
    survivor.must("systemctl stop pandod; pandod --check-data /var/lib/pando")
    expect(t, s.run("prod/bootstrap"), 1, "Nothing was done")
    survivor.must(*blocks("incidents", "The majority is lost for good"), USER)
    s.must("prod/install")
    s.check("a recovery from one survivor", sessions_end=True, back_to=mark)
    s.apps.hand_over()


def main():
    t, work = start(__doc__)
    with deployed(t, work, 4) as s:
        s.go_through(uploading_and_changing_the_key, recovering_a_subtree, restoring_and_rolling_back, losing_a_site,
                     losing_the_majority)
    t.finish()


if __name__ == "__main__":
    main()
