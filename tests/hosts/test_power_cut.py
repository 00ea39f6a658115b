"""A host loses power while its install script has apt and dpkg at work, on the first day and during an upgrade."""

import os
import pathlib
import shutil
import threading

import pytest

import built
import debian
import machines
import power_cut
from administrator import PACKAGES, RELEASE_COMMIT
from command import expect, pando

OPTIONS = {"every": 7}  # cut at every Nth of dpkg's states
pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]

# dpkg has hundreds of steps. With this one, it records that a package's state has changed.
NEW_STATE = "rename /var/lib/dpkg/updates/tmp.i"
NEVER = 1 << 30
INSTALL = "/files/install --here --force /new/*.deb"
AS_ADMIN = "pando --cert /prod/admin.crt --key /prod/admin.key "


class Machine:
    """What it writes to its root goes to the disk."""

    def __init__(self, disk, work):
        self.disk, self.root, self.saved = disk, work / "root", work / "saved"
        self.lower = debian.server_root(pathlib.Path(os.environ[PACKAGES]))

    def mount(self):
        machines.overlay(self.lower, self.root, self.disk.path)

    def unmount(self):
        machines.call("umount", self.root)

    def save(self):
        self.unmount()
        shutil.rmtree(self.saved, ignore_errors=True)
        machines.call("cp", "-aT", self.disk.path, self.saved)

    def reset(self):
        self.disk.clear()
        machines.call("cp", "-aT", self.saved, self.disk.path)
        self.mount()

    def cut(self, step, flushed):
        """From the saved state. Leaves the root mounted, with what has survived."""
        self.reset()
        with machines.Host("zoo1", self.root) as host:
            host.write("/run/steps", "")
            host.must("chmod 666 /run/steps")
            self.disk.sync()
            steps, results = pathlib.Path(f"/proc/{host.pid}/root/run/steps"), []
            script = f"LD_PRELOAD=/opt/power_cut.so PANDO_CUT_STEPS=/run/steps PANDO_CUT_AT={step} {INSTALL}"
            runner = threading.Thread(target=lambda: results.append(host.run(script)))
            runner.start()
            machines.until(f"step {step}", lambda: results or steps.read_text().count("\n") >= step)
            assert not results or results[0][0] == 0, results
            cut = power_cut.Cut([" ".join(line.split()) for line in steps.read_text().splitlines()], bool(results),
                                flushed)
            self.disk.power_off(flushed)
        runner.join()
        self.unmount()
        self.disk.power_on()
        self.mount()
        return cut


def cuts(t, m, has_tree):
    def check(cut):
        with machines.Host("zoo1", m.root) as host:
            if not cut.finished:
                status, text = host.run(INSTALL + " --restart")
                t.eq(status, 0, f"{cut}, and a repeat that said {text[-2000:]}")
            t.eq(host.run("dpkg --audit; dpkg --verify pando pando-server libpando0 | grep -v /usr/share/ || true"),
                 (0, ""), f"the packages, {cut}")
            t.eq(host.show("ActiveState") + " " + host.show("UnitFileState"), "active enabled", f"pandod, {cut}")
            t.eq(host.must("cmp /usr/sbin/pandod /proc/$(pgrep -x pandod)/exe 2>&1 || true"), "", f"what runs, {cut}")
            if has_tree:
                t.checked(machines.until, f"the tree, {cut}", lambda: host.run(AS_ADMIN + "ls /kept")[0] == 0)
        m.unmount()

    whole = m.cut(NEVER, power_cut.NOTHING)
    check(whole)
    states = [number for number, step in enumerate(whole.steps, 1) if step == NEW_STATE]
    print(f"# {len(whole.steps)} steps, {len(states)} states", flush=True)
    for number, step in enumerate([*states[::-t.options.every], *range(states[-1] + 5, len(whole.steps), 15)]):
        check(m.cut(step, (power_cut.NOTHING, power_cut.JOURNAL)[number % 2]))


@pytest.fixture(scope="module")
def m(t, work):
    with power_cut.Disk() as disk:
        m = Machine(disk, work)
        m.mount()
        debian.forget_lists(m.root)
        expect(t, pando("setup", m.root / "prod", "zoo1"), 0)
        shutil.copytree(m.root / "prod/hosts/zoo1", m.root / "files")
        shutil.copytree(os.environ[PACKAGES], m.root / "new")
        shutil.copytree(debian.released_packages(RELEASE_COMMIT), m.root / "old")
        shutil.copy(built.POWER_CUT, m.root / "opt")
        m.save()
        yield m


def test_the_first_day(t, m):
    cuts(t, m, has_tree=False)


def test_an_upgrade(t, m):
    m.reset()
    with machines.Host("zoo1", m.root) as host:
        host.must("/files/install --here /old/*.deb; touch /var/lib/pando/initialize")
        machines.until("the tree", lambda: host.run(AS_ADMIN + "create -p /kept")[0] == 0)
    m.save()
    cuts(t, m, has_tree=True)
