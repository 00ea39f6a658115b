"""Hosts for a setup directory's scripts that cost almost nothing: each has a network, and its own /etc, /run and
/var. ssh, sudo and systemctl are stand-ins, and pandod is real. tests/hosts has real hosts. After ensemble.enter()."""

import contextlib
import os
import pathlib
import re
import select
import shlex
import signal
import subprocess
from collections.abc import Iterator

import command
import exits
import pandotest
import pidfds
import power_cut
from deployment import Deployment

SSH = """#!/bin/sh
[ "$1" != -G ] || exec echo controlpath unused
while :; do case $1 in -o) shift 2 ;; -n) exec </dev/null; shift ;; -*) shift ;; *) break ;; esac; done
root=${0%/bin/ssh}/$1
[ -d "$root" ] && [ ! -e "$root/down" ] || { echo "ssh: $1: No route to host" >&2; exit 255; }
[ ! -e "$root/greeting" ] || cat "$root/greeting"
exec sh "$root/enter" "$2" 9<&-
"""
# Of the environment, only what the sanitizer and power_cut need gets to the host.
ENTER = """exec env -i PATH=/usr/local/sbin:/usr/sbin:/usr/bin ASAN_OPTIONS="$ASAN_OPTIONS" LD_PRELOAD="$LD_PRELOAD" \\
PANDO_CUT_AT="$PANDO_CUT_AT" PANDO_CUT_STEPS="$PANDO_CUT_STEPS" PANDO_CUT_DEVICES="$PANDO_CUT_DEVICES" {prefix} \\
unshare --mount sh -ec '
for name in etc run var dev/shm; do mount -n --bind "$0/$name" /$name; done
mount -n --bind "$0/../sbin" /usr/local/sbin
cd /; exec sh -c "$1"' {root} "$1"
"""
# Each call passes two points. At the one that the file `countdown` counts down to, the script dies without a trace.
SUDO = """#!/bin/sh
point() {
    [ -s /usr/local/sbin/countdown ] || return 0
    left=$(($(cat /usr/local/sbin/countdown) - 1))
    echo $left >/usr/local/sbin/countdown
    [ $left != 0 ] || kill -9 0
}
[ "$1" != -n ] || exit 0
point; "$@" || exit; point
"""
SYSTEMCTL = """#!/bin/sh
enabled=/etc/systemd/system/enabled
runs() { [ -s /run/pid ] && grep -qs '^State:.[^Z]' "/proc/$(cat /run/pid)/status"; }
stop() { ! runs || kill "$(cat /run/pid)"; while runs; do sleep 0.05; done; rm -f /run/pid; }
start() {
    cd /var/lib/pando && : >/run/log
    rm -f /run/pid
    LD_PRELOAD= setsid sh -c 'pandod -c /etc/pando/pando.conf --set bootstrapWaitMs=0 &
        cd /; echo $! >/run/pid; wait $!; echo $? >>/usr/local/sbin/statuses' </dev/null >/run/log 2>&1 9<&- &
    until [ -s /run/pid ]; do sleep 0.01; done
    until grep -qi 'listening\\|serving' /run/log; do runs || { cat /run/log; exit 1; }; sleep 0.05; done
}
case $* in
*is-active*) runs || exit 3 ;;
*is-enabled*) [ -e $enabled ] ;;
*ActiveState*) echo inactive ;;
*disable*) rm -f $enabled; stop ;;
*enable*) touch $enabled ;;
*stop*) stop ;;
*reload*) kill -HUP "$(cat /run/pid)" ;;
*restart*) stop; start ;;
*start*) runs || start ;;
esac
"""
# Runs a script after its dry run, and notes in `misjudged` what that has changed or has not foreseen.
JUDGE = """#!/bin/sh
case $* in *--dry-run*) exec "$@" ;; esac
machines=${0%/bin/judge}
pids() { cat "$machines"/*/run/pid 2>/dev/null; }
state() { pids; find "${1%%/*}" "$machines"/*/etc -type f -exec cksum {} + | sort; }
wrong() { printf '%s\\n' "$call: $1" "$said" >>"$machines/misjudged"; }
call=$* before=$(state "$1") old=$(pids)
said=$("$@" --dry-run 2>&1)
foreseen=$?
[ "$before" = "$(state "$1")" ] || wrong "the dry run has changed something"
"$@"
status=$?
case $status,$said in 1,*"would ask"*) exit 1 ;; esac
[ $status = $foreseen ] || wrong "status $status, but $foreseen in the dry run"
starts=$(pids | grep -cvxF "$old")
case $1 in *install)
    [ "$starts" = "$(echo "$said" | grep -cE 'would (re)?start pandod')" ] || wrong "$starts servers have started"
esac
exit $status
"""
# For tests that start members many times.
QUICK = ("minSessionTimeout=400\nmaxSessionTimeout=1000\nlogSegmentBytes=2m\nelectionTimeoutMs=500\n"
         "heartbeatIntervalMs=100\n")


class LightHosts(Deployment):
    """The administrator's shell finds the stand-in for ssh, which knows only these hosts, by their addresses.

    With a `filesystem`, the administrator and then each host have one of `disks`, whose power `cut` can fail."""

    def __init__(self, server_class: type, count: int, filesystem: str | None = None) -> None:
        self._stack = contextlib.ExitStack()
        self.disks = [self._stack.enter_context(power_cut.Disk(filesystem)) for _ in range(count + 1) if filesystem]
        super().__init__(server_class, count)
        self.machines = pathlib.Path(self.home, "machines")
        if self.disks:
            self.directory = self.disks[0].path / "prod"
        for name, text in ("bin/ssh", SSH), ("bin/judge", JUDGE), ("sbin/systemctl", SYSTEMCTL), ("sbin/sudo", SUDO):
            (self.machines / name).parent.mkdir(parents=True, exist_ok=True)
            (self.machines / name).write_text(text)
            (self.machines / name).chmod(0o755)
        for program, places in (server_class.path, ["sbin"]), (command.TOOL, ["bin", "sbin"]):
            for place in places:
                (self.machines / place / os.path.basename(program)).symlink_to(os.path.abspath(program))
        for number in range(1, count + 1):
            self._create(number)

    def _create(self, number: int) -> None:
        root = self.root(number)
        for name in "run", "dev/shm":
            (root / name).mkdir(parents=True)
        for name in ("etc", "var") if self.disks else ():
            (self.disks[number].path / name).mkdir()
            (root / name).symlink_to(self.disks[number].path / name)
        for name in "etc/pando", "etc/systemd/system", "etc/alternatives", "var/lib/pando", "var/tmp":
            (root / name).mkdir(parents=True)
        (root / "etc/alternatives/awk").symlink_to(os.path.realpath("/usr/bin/awk"))
        (root / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\n")
        (root / "etc/machine-id").write_text(f"{number:032x}\n")
        (root / "etc/group").write_text("pando:x:0:\n")
        (root / "enter").write_text(ENTER.format(prefix=shlex.join(map(str, self.prefix(number))),
                                                 root=shlex.quote(str(root))))

    def close(self) -> None:
        self.kill_servers(signal.SIGTERM if pandotest.stops_in_order() else signal.SIGKILL)
        with contextlib.suppress(FileNotFoundError):
            exits.supervised("a host's pandod", map(int, (self.machines / "sbin/statuses").read_text().split()),
                             "".join(log.read_text() for log in self.machines.glob("*/run/log")))
        super().close()
        self._stack.close()

    def root(self, number: int) -> pathlib.Path:
        return self.machines / self[number].host

    def on(self, number: int, script: str) -> str:
        done = subprocess.run(["sh", self.root(number) / "enter", script], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False)
        assert done.returncode == 0, script + "\n" + done.stdout
        return done.stdout

    def environment(self) -> dict[str, str]:
        """The administrator has the pando command, but not pandod."""
        return command.environment() | {"PATH": f"{self.machines}/bin:/usr/bin:/bin", "TMPDIR": self.home}

    def pids(self) -> list[str | None]:
        files = [self.root(host.number) / "run/pid" for host in self]
        return [file.read_text() if file.exists() else None for file in files]

    def files(self) -> dict[pathlib.Path, bytes]:
        """Those in each /etc/pando, without the install script's hidden records."""
        return {path: path.read_bytes() for host in self for path in self.root(host.number).glob("etc/pando/[!.]*")
                if path.exists()}

    def install(self, voters: int, settings: str) -> None:
        """From a new setup directory. The hosts after the voters are observers."""
        names = [host.host for host in self]
        self.run("pando setup prod " + " --observers ".join([" ".join(names[:voters]), *names[voters:]]))
        self.run(f"printf %s {shlex.quote(settings)} >>prod/ensemble.conf; pando setup prod; prod/install")

    def configure_by_hand(self, reconfig: bool = False, settings: str = "maxSessionTimeout=600000\n") -> None:
        """As after a move from ZooKeeper: myid, 0.0.0.0 in the own line, another port, and one setting that differs."""
        for host in self:
            root, n = self.root(host.number), host.number
            lines = "".join(f"server.{other.number}={'0.0.0.0' if other is host else other.host}:2888:3888;2191\n"
                            for other in self)
            if reconfig:
                (root / "var/lib/pando/dynamic").write_text(lines)
                lines = "reconfigEnabled=true\ndynamicConfigFile=/var/lib/pando/dynamic\n"
            (root / "var/lib/pando/myid").write_text(f"{n}\n")
            (root / "etc/pando/pando.conf").write_text(
                f"# ours\ndataDir = /var/lib/pando\n{settings}consulAddress=*:8500\n{lines}"
                f"httpAddress=127.0.0.1:8181\nmaxClientCnxns={100 + n}")
            self.on(n, "systemctl enable pandod; systemctl start pandod")
        self.until(f"pando -s {','.join(host.host + ':2191' for host in self)} status --strict")

    @contextlib.contextmanager
    def behind_a_bastion(self) -> Iterator[None]:
        """The administrator reaches the hosts only with ssh."""
        def rules(verb: str) -> None:
            for host in self:
                subprocess.run(["ip", "rule", verb, "iif", "lo", "to", host.host, "prohibit"], check=True)

        rules("add")
        try:
            assert self.shell("pando status")[0] == command.NO_SERVER
            yield
        finally:
            rules("delete")

    def power_off(self, number: int) -> None:
        self.on(number, "systemctl stop pandod")
        (self.root(number) / "down").touch()

    def power_on(self, number: int, boot: bool = True) -> None:
        """The host answers ssh again. If it boots, it starts a pandod that is enabled."""
        (self.root(number) / "down").unlink(missing_ok=True)
        if boot:
            self.on(number, "rm -rf /run/* /dev/shm/*; ! systemctl is-enabled pandod || systemctl start pandod")

    def kill_servers(self, how: int = signal.SIGKILL) -> None:
        """Waits for each one's parent, which records the status, and keeps the host's disk mounted until then."""
        for host, pid in zip(self, self.pids()):
            if pid:
                with contextlib.suppress(ProcessLookupError):
                    parent = pidfds.of(os.getsid(int(pid)))
                    os.kill(int(pid), how)
                    select.select([parent], [], [])
                    os.close(parent)
                (self.root(host.number) / "run/pid").unlink()

    def interrupted(self, script: str, point: int) -> bool:
        """Kills the script before or after a command on a host. False if it ended before that point."""
        (self.machines / "sbin/countdown").write_text(str(point))
        status, text = self.shell(script)
        (self.machines / "sbin/countdown").unlink()
        assert status in (0, -9), text
        return status != 0

    def cut(self, script: str, step: int, flushed: int, on_hosts: bool) -> power_cut.Cut:
        """All machines lose power at once, and boot. The hosts' steps count only `on_hosts`."""
        made = power_cut.cut(self.disks, self.command(script), step, flushed, self.environment(),
                             None if on_hosts else self.disks[:1], self.kill_servers, cwd=self.directory.parent)
        for host in self:
            self.power_on(host.number)
        return made


class JudgedHosts(LightHosts):
    """A dry run precedes each run of a script in prod, unless that is called as ./prod/SCRIPT."""

    def shell(self, script: str, stdin: int = subprocess.DEVNULL) -> tuple[int, str]:
        judged = re.sub(r"(?<!\S)prod/(hosts/\S+/)?(install|bootstrap|restore)(?![^\s;])", r"judge \g<0>", script)
        status, text = super().shell(judged, stdin)
        verdict = self.machines / "misjudged"
        assert not verdict.exists(), f"{verdict.read_text()}The real run:\n{text}"
        return status, text
