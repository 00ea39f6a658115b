"""A setup directory's scripts with mistakes, interruptions, and hosts or directories that are not as usual."""

import os
import pty
import shutil
import sys

import pytest

from command import expect
from light_hosts import QUICK, JudgedHosts

pytestmark = [pytest.mark.slow, pytest.mark.no_asan]

# With a terminal, Ctrl-C reaches only the host's processes, and ssh exits with 255 if a signal has ended the command.
TERMINAL_SSH = """#!{python}
import os, subprocess, sys
if {asks} and sys.argv[-1].startswith("sudo -n"):
    sys.exit(1)
words = [os.path.dirname(sys.argv[0]) + "/../bin/ssh", *sys.argv[1:]]
if "-qt" not in words:
    os.execv(words[0], words)
words[-1] = words[-1].replace("sudo", "exec", 1)
status = subprocess.call(words, start_new_session=True)
sys.exit(status if status >= 0 else 255)
"""
LATE_PANDO = """#!/bin/sh
"$(PATH=${PATH#*:} command -v pando)" "$@" || exit
while [ "$1" = setup-look ] && pgrep -P $PPID | grep -qvx $$; do sleep 0.01; done
"""
OLD_BASH = """#!/bin/bash
wait() { [ "$1" != -n ] && builtin wait "$@"; }
export -f wait
exec /bin/bash "$@"
"""


def program(path, text):
    path.parent.mkdir(exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


def contents(directory):
    return {path.relative_to(directory): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.fixture
def d(t, own_network, hosts):
    with JudgedHosts(t.server_class, hosts) as d:
        yield d


@pytest.mark.parametrize("hosts", [2])
def test_ctrl_c_ends_the_run(t, d):
    d.run(f"pando setup prod {d[1].host} {d[2].host}")
    (d.root(1) / "run/interrupt").touch()
    program(d.machines / "sbin/flock", "#!/bin/sh\n[ ! -e /run/interrupt ] || kill -INT 0\n")
    terminal = pty.openpty()
    for asks in False, True:
        program(d.machines / "terminal/ssh", TERMINAL_SSH.format(python=sys.executable + " -S", asks=asks))
        status, text = d.shell('PATH="$PWD/machines/terminal:$PATH" exec env --default-signal ./prod/install',
                               terminal[1])
        t.eq((status, "cannot be reached" in text, d.pids()), (1 if asks else 130, False, [None, None]), text)
    for end in terminal:
        os.close(end)


@pytest.mark.parametrize("hosts", [3])
def test_dry_runs_foresee_refusals(t, d):
    d.install(3, "")
    d.run("prod/bootstrap; cp prod/ensemble.conf saved")
    before = contents(d.directory)
    expect(t, d.shell("sed -i /^server.3=/d prod/ensemble.conf; prod/install --dry-run; cp saved prod/ensemble.conf"),
           0, "server 3: would be removed")
    t.ok(contents(d.directory) == before, "the directory is as it was")
    expect(t, d.shell("echo tickTime=abc >>prod/ensemble.conf; prod/install"), 1, "tickTime")
    d.power_off(3)
    for number in 1, 2:
        d.until(f"pando -s {d[number].host} sync /")
    expect(t, d.shell(f"sed -i s/=abc/=1500/ prod/ensemble.conf; prod/hosts/{d[1].host}/install"), 75, "quorum")
    expect(t, d.shell("prod/install"), 1, "Not finished")


@pytest.mark.parametrize("hosts", [1])
def test_a_login_script_prints_something(t, d):
    (d.root(1) / "greeting").write_text("Welcome\nno newline")
    d.install(1, QUICK)
    d.run("prod/bootstrap; pando create /kept; pando backup --key-file prod/backup.key monday")
    for option in "--subtree /kept", "--yes":
        d.run("pando delete /kept")
        expect(t, d.shell(f"prod/restore monday {option}; pando stat /kept"), 0)
    expect(t, d.shell("pando setup prod --pull; prod/install"), 0, "up to date")


@pytest.mark.parametrize("hosts", [1])
def test_a_host_has_an_old_bash(t, d):
    program(d.machines / "sbin/bash", OLD_BASH)
    d.install(1, "")
    expect(t, d.shell("prod/bootstrap"), 0, "The ensemble serves", "enforces roles")
    t.eq(d.run("pando access mode; pando user mode").split(), ["enforce", "required"], "it starts closed")


@pytest.mark.parametrize("hosts", [1])
def test_the_directory_is_a_copy_or_read_only(t, d):
    d.run(f"pando setup prod {d[1].host} gone; sed -i /^server.2=/d prod/ensemble.conf prod/.members.applied")
    d.run("pando setup prod")
    before, copy = contents(d.directory), d.directory.rename(d.directory.with_name("copy"))
    expect(t, d.shell("unshare --mount sh -ec 'mount -n --bind -o ro copy copy; judge copy/install; copy/bootstrap'"),
           0, "The ensemble serves")
    expect(t, d.shell("copy/install"), 0, "up to date")
    t.ok(contents(copy) == before, "the copy is as it was")


@pytest.mark.parametrize("hosts", [3])
def test_an_adopted_host_loses_its_disk(t, d):
    d.configure_by_hand(reconfig=True)
    pull = "pando setup prod --pull " + " ".join(host.host for host in d)
    d.run(pull + "; prod/install")
    others = d.pids()[:2]
    d.on(3, "systemctl stop pandod; rm -r /var/lib/pando/* /etc/pando")
    expect(t, d.shell("prod/install"), 0, "has started")
    d.until("pando status")
    t.ok("maxClientCnxns=103" in d.on(3, "cat /etc/pando/pando.conf"), "its own setting")
    third = d.pids()[2]
    d.run(f"prod/install; {pull}; prod/install")
    t.eq(d.pids(), [*others, third], "no other restart")


@pytest.mark.parametrize("hosts", [2])
def test_a_new_host_is_a_clone(t, d):
    d.run(f"pando setup prod {d[1].host}; prod/install; prod/bootstrap; pando setup prod --observers {d[2].host}")
    shutil.copytree(d.root(1) / "etc/pando", d.root(2) / "etc/pando", dirs_exist_ok=True)
    expect(t, d.shell("prod/install"), 1, f"{d[2].host} has the files of {d[1].host}", "remove its /etc/pando")
    d.on(2, "rm -r /etc/pando")
    expect(t, d.shell("prod/install"), 0, "is an observer")


@pytest.mark.parametrize("hosts", [1])
def test_a_command_leaves_the_last_bytes_unread(t, d):
    """The relay's cat then fails to write them. Here it always does, and before the command has ended."""
    program(d.machines / "late/pando", LATE_PANDO)
    program(d.machines / "late/cat", '#!/bin/sh\n/bin/cat "$@" && [ ! -S /dev/stdout ]\n')
    d.install(1, "")
    expect(t, d.shell('PATH="$PWD/machines/late:$PATH" ./prod/bootstrap'), 0, "The ensemble serves")
