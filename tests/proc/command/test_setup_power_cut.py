"""The procedures of a setup directory, while the administrator's machine and all hosts lose power at each sync, rename
and unlink. What was reported as done stays done, nothing half-made is served, and another run finishes the job."""

import pathlib
import re
import subprocess

import pytest

import pandotest
import power_cut
import sweep
from command import expect
from light_hosts import QUICK, LightHosts
from variants import Variant

OPTIONS = {
    "all": False,  # cut at every step, and not at 2 of them
    "filesystem": "xfs",
    "flushed": False,  # flush the journal in the other half of the cuts
}
pytestmark = [pytest.mark.long, pytest.mark.gate(stage="long")]
VARIANTS = [
    Variant("all", parts=13, all=True),
]

SMALL = QUICK + "diskReserveBytes=0\n"
NEVER = 1 << 30
SAMPLES = 2


def changes_nothing(steps, number):
    """Whether that step only repeats a sync, which pando setup does for each file that is right already."""
    *earlier, step = steps[:number]
    while earlier and earlier[-1].startswith("sync "):
        if earlier.pop() == step:
            return True
    return False


def cuts(t, d, script, on_hosts=False, ready="pando status --strict"):
    """Yields a Cut for the script's exit, and then one for each step. Each starts from the present files, and the
    hosts have booted after it. The journal is flushed in one of two cuts, or with --flushed in the other."""
    def copy(sources, targets):
        for source, target in zip(sources, targets):
            subprocess.run(["cp", "-aT", source, target], check=True)

    def cut(step):
        d.kill_servers()
        for disk in d.disks:
            disk.clear()
        copy(saved, paths)
        for host in d:
            d.power_on(host.number)
        d.until(ready)
        flushed = (power_cut.NOTHING, power_cut.JOURNAL)[(step + t.options.flushed) % 2]
        return d.cut(script, step, flushed, on_hosts)

    paths = [disk.path for disk in d.disks]
    saved = [pathlib.Path(d.home, f"saved-{n}") for n in range(len(paths))]
    d.kill_servers()
    copy(paths, saved)
    whole = cut(NEVER)
    yield whole
    steps = [n for n in range(1, len(whole.steps) + 1) if on_hosts or n == 1 or not changes_nothing(whole.steps, n - 1)]
    print(f"# {len(whole.steps)} steps, before {len(steps)} of which the disks differ", flush=True)
    t.ok(steps, f"{script} writes")
    if not t.options.all:
        steps = [steps[len(steps) * n // (SAMPLES + 1)] for n in range(1, SAMPLES + 1)]
    for step in sweep.part(t.options, steps):
        yield cut(step)


def finish(t, d, cut, script):
    """Returns what the repeat printed."""
    status, text = d.shell(script)
    t.eq(status, 0, f"{cut}, and a repeat that said {text}")
    return text


def value(d, options=""):
    d.until(f"pando {options} sync /")
    return d.run(f"pando {options} --linearizable get /value").strip()


def settings(d):
    """What each member runs with."""
    return [sorted(re.findall(r"(?m)^[^#\n].*", (d.root(host.number) / "etc/pando/pando.conf").read_text()))
            for host in d]


def keys(d):
    return {path.read_bytes() for path in d.directory.rglob("*.key")}


def plain(d):
    """Options for the members that configure_by_hand has made. Any admin.env is ignored."""
    return "unset PANDO_CA PANDO_CERT PANDO_KEY; export PANDO_SERVERS=" + ",".join(f"{h.host}:2191" for h in d) + "; "


@pytest.fixture
def d(t, own_network, hosts):
    with LightHosts(t.server_class, hosts, t.options.filesystem) as d:
        yield d


@pytest.mark.parametrize("hosts", [3])
def test_bootstrap(t, d):
    d.install(3, SMALL)
    for cut in cuts(t, d, "prod/bootstrap", True, "[ $(pando status 2>&1 | grep -c 'directory is empty') -ge 3 ]"):
        if not cut.finished:
            finish(t, d, cut, "prod/bootstrap")
        d.until("pando status --strict")
        t.checked(pandotest.wait_until, lambda: not list(d.machines.glob("*/var/lib/pando/initialize")),
                  f"no file to be left that would bootstrap again, {cut}")


@pytest.mark.parametrize("hosts", [3])
def test_restore(t, d):
    d.install(3, SMALL)
    d.run("prod/bootstrap; pando create /value saved; pando backup --key-file prod/backup.key monday\n"
          "pando set /value old")
    for cut in cuts(t, d, "prod/restore --yes monday", True):
        progress = d.shell("cat prod/restore.progress")[1]
        phase = "".join(re.findall(r"phase=(\w+)", progress))
        running = sum(map(bool, d.pids()))
        t.ok(phase == "done" or not cut.finished, f"{cut}: {progress}")
        t.ok(phase != "replace" or not running, f"{cut}: a member runs while the data are replaced")
        expected = "saved"
        if running >= 2:
            t.eq(value(d), "saved" if phase in ("start", "serve", "done") else "old", f"what is served, {cut}")
            if phase in ("start", "serve", "done"):
                expected = "written since"
                d.until(f"pando set /value '{expected}'")
        if phase != "done":
            way_back = re.findall(r"To go back .*\n  (.*)", finish(t, d, cut, "prod/restore --yes monday"))[-1]
        else:
            way_back = "prod/restore " + re.search("back=(.*)", progress)[1]
        d.until("pando status --strict")
        t.eq(value(d), expected, f"the tree, {cut}")
        d.run(way_back + " --subtree /value")
        t.eq(value(d), "old", f"the way back, {cut}")
        t.eq([*d.machines.glob("*/var/tmp/*"), *d.machines.glob("*/var/lib/pando/restoring")], [], f"leftovers, {cut}")


def pulling(t, d, script, ready):
    """install comes first too, since the administrator may believe that the directory is complete."""
    before, own_keys, expected = d.files(), keys(d), None
    for cut in cuts(t, d, script, ready=ready):
        if not cut.finished:
            said = d.shell("prod/install")[1]
            t.eq(d.files(), before, f"{cut}, and an install that said {said}")
            finish(t, d, cut, script)
        d.until(ready)
        pids = d.pids()
        t.eq(finish(t, d, cut, "prod/install").count("up to date"), len(pids), f"hosts, {cut}")
        t.eq((d.files(), d.pids()), (before, pids), f"the hosts, {cut}")
        t.ok(own_keys <= keys(d), f"a key is lost, {cut}")
        expected = expected or (d.directory / "ensemble.conf").read_text()
        t.eq((d.directory / "ensemble.conf").read_text(), expected, f"the settings, {cut}")


@pytest.mark.parametrize("hosts", [2])
def test_adoption(t, d):
    d.configure_by_hand(settings=SMALL)
    pulling(t, d, f"pando setup prod --pull {d[1].host}", plain(d) + "pando status --strict")


@pytest.mark.parametrize("hosts", [2])
def test_an_outdated_directory(t, d):
    d.install(2, SMALL)
    d.run("prod/bootstrap; pando cert issue prod app; cp -a prod safe; pando cert revoke prod app\n"
          "pando setup prod --audit --new-backup-key; prod/install; rm -r prod; mv safe prod")
    pulling(t, d, "pando setup prod --pull", "pando status --strict")


def adopted(d):
    d.configure_by_hand(settings=SMALL)
    d.run(f"pando setup prod --pull {d[1].host}; prod/install; {plain(d)} pando create /value kept")


@pytest.mark.parametrize("hosts", [2])
def test_securing(t, d):
    """test_install_here.py cuts at the steps on a host."""
    adopted(d)
    expected = None
    for cut in cuts(t, d, "pando setup prod --secure"):
        t.checked(d.until, plain(d) + "pando status --strict")
        if not cut.finished:
            finish(t, d, cut, "pando setup prod --secure")
        expected = expected or settings(d)
        t.eq((settings(d), value(d)), (expected, "kept"), cut)
        expect(t, d.shell("pando whoami"), 0, "CN=admin")


@pytest.mark.parametrize("hosts", [2])
def test_closing_the_plain_ports(t, d):
    adopted(d)
    d.run("pando setup prod --secure")
    before, expected = settings(d), None
    for cut in cuts(t, d, "pando setup prod --tls-only"):
        d.until("pando status --strict")
        if not cut.finished:
            said = d.shell("prod/install")[1]
            t.ok(settings(d) in (before, expected), f"{cut}, and an install of a mixture: {said}")
            finish(t, d, cut, "pando setup prod --tls-only")
        finish(t, d, cut, "prod/install")
        expected = expected or settings(d)
        t.eq((settings(d), value(d)), (expected, "kept"), cut)
        t.ok(d.shell(plain(d) + "pando --timeout 300ms ls /")[0] != 0, f"a plain client, {cut}")
