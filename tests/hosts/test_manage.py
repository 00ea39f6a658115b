"""The chart's script manage when the first try fails: a wrong argument, a closed terminal, a kill after any step, and
a cluster in which somebody else has a say. Each case has a real node of its own."""

import contextlib
import fcntl
import json
import os
import pathlib
import pty
import re
import shutil
import signal
import subprocess
import tempfile
import termios

import pytest

import image
import kubelet
import pages
from chart_cluster import (
    ADMIN,
    AT_ONCE,
    CHART,
    INSTALL,
    MANAGE,
    PATIENCE,
    RESTART,
    ROLLOUT,
    commands_in,
    guide,
    install,
    prepare_import,
    restore,
    run_case,
)
from command import expect
from machines import until
from variants import Variant

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]

# A restored ensemble waits for as long as a session may last.
NEW = INSTALL.strip() + ",bootstrap=true,settings.maxSessionTimeout=10000"
PANDO = "pando --timeout 60s -s pando"
# Stands in for kubectl and helm. At the call that matches $STEP, it waits until the test has removed its file.
PAUSING = """#!/bin/bash
here=${{0%/*}}
[[ $* =~ $STEP && $* != *--dry-run* && ! -e $here/passed ]] || exec {0} "$@"
touch "$here/passed" "$here/paused"
while [ -e "$here/paused" ]; do sleep 0.1; done
exec {0} "$@"
"""


@contextlib.contextmanager
def paused_at(k, script, step):
    """Runs it on a terminal, up to that call. Yields its process and the terminal's master."""
    folder = pathlib.Path(tempfile.mkdtemp(dir=k.folder))
    for name in "kubectl", "helm":
        kubelet.write(folder / name, PAUSING.format(shutil.which(name))).chmod(0o755)
    master, slave = pty.openpty()
    with open(master, "rb", 0) as terminal, subprocess.Popen(
            ["bash", "-c", f"PATH={folder}:$PATH STEP='{step}' exec {script}"], stdin=slave, stdout=slave,
            stderr=slave, start_new_session=True, preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY), **k.place
    ) as process:
        os.close(slave)
        try:
            until(step, lambda: (folder / "paused").exists() or process.poll() is not None)
            assert process.poll() is None, f"{script} has ended before {step}: {terminal.read(10000)}"
            yield process, terminal
            (folder / "paused").unlink()
            process.wait(PATIENCE)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
    print("# done:", script.strip(), "up to", step, flush=True)


def hang_up(k, script, *steps):
    for step in steps:
        with paused_at(k, script, step) as (process, terminal):
            terminal.close()
            os.killpg(process.pid, signal.SIGHUP)  # as an interactive shell does


def kill(k, script, *steps):
    for step in steps:
        with paused_at(k, script, step) as (process, _):
            os.killpg(process.pid, signal.SIGKILL)


@contextlib.contextmanager
def going_back(t, k, name):
    k.must(f"{PANDO} create /{name}\n{guide('manage backup')}{PANDO} create /later")
    yield
    t.eq({name, "later"} & set(k.must(f"{PANDO} ls /").split()), {name}, "the tree is that of the moment of the backup")


def limit_memory(k, **rule):
    k.kubectl("apply", "-f-", data={"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "pods"}, "spec": {
        "limits": [{"type": "Container"} | {key: {"memory": size} for key, size in rule.items()}]}})


def interrupted_restores(t, k):
    k.must(NEW + " --wait")
    with going_back(t, k, "hang-up"):
        k.changes_nothing(t, restore("--dry-run"), 0, "pando-2: would quarantine", "seconds old")
        hang_up(k, restore(), "auth can-i", " scale ")
        k.must(ROLLOUT)
    with going_back(t, k, "kill"):
        kill(k, restore(), " scale ", " create -f -$", "--check-data", "volume-1.*--set-aside")
        k.refuses(t, "members=3", "finish it with manage restore")
        expect(t, k.shell(f"{MANAGE} restore --yes pando-1:/mistyped"), 1, "cannot be restored")
        t.ok("mistyped" not in k.kubectl("get", "-oyaml", "configmap/pando-restore"), "the record is unchanged")
        with paused_at(k, restore(), " --restore ") as (overtaken, _):
            kill(k, restore(), "--replicas 3")
            expect(t, k.shell(restore()), 0, "only finishes it", "pando-0:/data/aside-2")
        t.eq(overtaken.returncode, 1, "the status of a run that another has overtaken")
    k.must("change replicas=0")


def strand(k, pod):
    """Leaves it as if it had been running on a second node, which was then powered off."""
    def set_status(name, **status):
        k.kubectl("patch", name, "--subresource=status", "-p", json.dumps({"status": status}))

    address, containers = "10.244.0.9", k.pods()[pod]["status"]["containerStatuses"]
    k.must(f"ip neigh add {address} lladdr 02:00:00:00:ff:ff dev cni0; kubectl cordon node; kubectl delete pod {pod}")
    k.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "dead"}})
    set_status("node/dead", addresses=[{"type": "InternalIP", "address": address}],
               conditions=[{"type": "Ready", "status": "Unknown"}])
    k.eventually(f"kubectl get pod {pod}")
    k.create({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": pod}, "target": {"name": "dead"}})
    set_status("pod/" + pod, phase="Running", containerStatuses=containers,
               conditions=[{"type": "Ready", "status": "False"}])
    k.must("kubectl uncordon node")


def dead_node(t, k):
    k.must(NEW + " --wait")
    with going_back(t, k, "dead"):
        strand(k, "pando-1")
        k.changes_nothing(t, restore(), 1, "does not answer", "--lost pando-1", "Nothing was changed")
        k.must(restore("--yes --lost pando-1"))
    taint = re.search("`(kubectl taint .*)`", (pages.ROOT / "docs/operate/containers.md").read_text())[1]
    k.must(taint.replace("NODE", "dead"))
    k.wait_for("readyReplicas", 3)
    k.wait_for_voters(3, PANDO)


def others_have_a_say(t, k):
    def set_quota(memory):
        k.must(f"kubectl delete quota --all; kubectl create quota memory --hard=limits.memory={memory}")
        k.eventually("kubectl get quota/memory -o jsonpath={.status.used} | grep 512Mi")

    limit_memory(k, min="100Mi")
    k.must(NEW + ",members=1,resources.requests.memory=100Mi --wait")
    k.must(f"kubectl set resources statefulset/pando --limits=memory=512Mi; {ROLLOUT}")
    k.changes_nothing(t, f"{MANAGE} resize 20Gi", 1, "without Helm")
    with going_back(t, k, "small"):
        k.must(f"{PANDO} bench set --root /large --nodes 1850 --size 100000 --keep --count 1 --connections 1")
        limit_memory(k, min="100Mi", max="256Mi")
        k.changes_nothing(t, restore(), 1, "would not admit", "maximum memory", "Nothing was changed")
        k.must("kubectl delete limitrange/pods")
        limit_memory(k, min="100Mi")
        set_quota("500Mi")
        k.changes_nothing(t, restore(), 1, "exceeded quota")
        set_quota("512Mi")
        way_back = k.must(restore()).splitlines()[-1]
    k.must(f"{way_back} --yes; {PANDO} stat /large; {PANDO} delete /later")
    # Beside the member, there is no memory to find this out.
    volume = k.volume("data-pando-0")
    shutil.rmtree(volume / "aside-1/log")
    expect(t, k.shell(way_back + " --again"), 1, "cannot be restored", "the members are starting again")
    k.must(f"{ROLLOUT}; {PANDO} stat /large; kubectl delete quota --all; change resources.limits.memory=512Mi")


def second_install(t, k):
    expect(t, k.shell(NEW + ",members=1,image.tag=mistyped --rollback-on-failure --timeout 20s"), 1)
    k.must("kubectl wait --for=delete --timeout=4m pod --all")
    corrected = NEW + ",members=1 --wait"
    (advice,) = commands_in(expect(t, k.shell(corrected), 1, "did not finish"))
    k.must(f"{advice}; {corrected}; {PANDO} create /kept; helm uninstall --wait pando; {corrected}; {PANDO} stat /kept")


def values(t, k):
    k.must(NEW + ",members=1 --wait")
    kubelet.load_pando("20261231", os.path.abspath(t.server_class.path))
    for words, status in (("set membres=1", 1), ("set members", 1), ("scale two", 2), ("scale 99", 1), ("resize 20", 2),
                          ("resize 1Gi", 1), ("backup nowhere/file", 1), ("--release other backup file", 1),
                          ("backup --key-file missing file", 1), ("restore pando-9:/data/aside-1", 1)):
        print("#", k.changes_nothing(t, f"{MANAGE} {words}", status).strip())
    k.changes_nothing(t, r"change 'image.tag=20261231,podAnnotations.a\.b/c=true,updateStrategy=OnDelete'", 0)
    k.changes_nothing(t, guide("manage backup") + restore(), 1, "no ready member has the latest change")
    hang_up(k, f"{MANAGE} set updateStrategy=RollingUpdate", " upgrade ", "rollout")
    k.must("change updateStrategy=RollingUpdate")
    pod = k.pods()["pando-0"]
    t.eq((pod["spec"]["containers"][0]["image"][-9:], pod["metadata"]["annotations"]["a.b/c"]), (":20261231", "true"),
         "the pod")
    with k.waiting("echo begun; change image.tag=mistyped", "begun"):
        k.eventually("helm status pando | grep pending-upgrade")
    with k.waiting("change members=1 | tee said; exit $PIPESTATUS", "delete secret") as process:
        k.must(*commands_in((k.folder / "said").read_text()))
        t.eq(process.wait(PATIENCE), 0, "the status, once the record of the killed Helm is gone")
    hang_up(k, f"{MANAGE} scale 2", " upgrade ", " wait ", "set replicas=2")
    k.must(f"{MANAGE} scale 2")
    k.wait_for_voters(2, PANDO)
    hang_up(k, guide("manage resize"), " patch ", "orphan")
    k.get("statefulset/pando")
    k.changes_nothing(t, guide("manage resize"), 0)
    hang_up(k, guide("manage backup"), "backup.request")
    t.ok("warning" not in k.must(guide("manage backup")), "the backup is fresh")


def revoking(t, k):
    renew = f"{MANAGE} certificates pki"
    install(k, "members=1" + AT_ONCE)
    k.must(f"cp -r pki first; {renew}; cp -r pki second; {ADMIN.replace('pki', 'first')} ls /")
    revoke, _ = guide("cert revoke").splitlines()
    k.must(revoke)
    hang_up(k, renew, " apply ", " exec ")
    k.must(renew)
    for old in "first", "second":
        expect(t, k.shell(f"{MANAGE} certificates {old}"), 1, "has no crl.pem")
        status, text = k.shell(f"{ADMIN.replace('pki', old)} --timeout 5s user add --file app.password {old}")
        t.ok(status and "revoked" in text, f"the {old} certificate: {text}")
    k.must(f"{ADMIN} user add --file app.password new")
    t.ok("warning" not in k.must(guide("manage backup")), "the backup is fresh")
    expect(t, k.shell("kubectl exec pando-0 -- pando backup -"), 7)


def second_import(t, k):
    k.must(INSTALL.strip() + ",members=1")
    k.wait_for("replicas", 1)
    # As if Flux had installed the release.
    service = k.get("statefulset/pando")["spec"]["serviceName"]
    k.must("kubectl apply --server-side --field-manager=helm-controller -f - <<<'apiVersion: apps/v1\n"
           f"kind: StatefulSet\nmetadata: {{name: pando}}\nspec: {{serviceName: {service}}}'")
    prepare_import(k, image.zookeeper_volume(k.folder / "zookeeper"))
    for mistake, says in (("s/zookeeper-0/mistyped/", "correct the claim"), ("/image:/s/$/-mistyped/", "-mistyped")):
        expect(t, k.shell(f"sed '{mistake}' kubernetes-import.yaml >wrong.yaml; {MANAGE} import wrong.yaml"), 1, says)
    hang_up(k, f"{MANAGE} import wrong.yaml", "job-name")
    k.must("change replicas=0")
    hang_up(k, guide("manage import"), " apply ", " logs ", "op: remove", " delete job")
    expect(t, k.shell(guide("manage import")), 0, "still say replicas=0")
    t.ok(len(k.must(f"{PANDO} ls /").split()) > 1, "the imported tree")
    k.must("change replicas=0")


def released_ensemble(t, k):
    k.must(INSTALL.replace(CHART, "released/" + CHART).strip() + ",members=1,settings.backupDir=/data/backups")
    k.eventually("kubectl exec pando-0 -- touch /data/initialize")
    k.eventually(guide("manage backup"))
    expect(t, k.shell(guide("manage backup")), 0, "old, and lacks the writes since")
    t.ok(re.match("This also changes pando's version from 0", k.must("change " + RESTART)), "it says so first")


CASES = {case.__name__.replace("_", " "): case for case in (
    interrupted_restores, values, others_have_a_say, second_import, revoking, second_install, released_ensemble,
    dead_node)}
OPTIONS = {"case": None}
VARIANTS = [Variant(name, case=name) for name in CASES]


def test_case(t, k):
    run_case(t, k, CASES[t.options.case])
