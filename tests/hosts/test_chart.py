"""The Kubernetes procedures of docs/operate/containers.md and the chart's advice, on a real node.

Applications stay attached while each procedure runs as printed, a second time, and with a member down. The cases mostly
wait, so they run side by side. Each has a cluster of its own, at the Pod Security level "restricted"."""

import contextlib
import functools
import ipaddress
import logging
import os
import re
import shutil
import socket
import time

import pytest

import attached
import image
import kubelet
import pages
import pandotest
import shared_lock
from chart_cluster import (
    ADMIN,
    AT_ONCE,
    CHART,
    INSTALL,
    MANAGE,
    ONE_IS_MISSING,
    PATIENCE,
    RELEASE,
    RESTART,
    ROLLOUT,
    SMALL,
    add_team,
    advised,
    commands_in,
    guide,
    install,
    install_secure,
    is_ready,
    login,
    members,
    new_volume,
    prepare_import,
    replace_certificate,
    restore,
    run_case,
    without_release,
)
from command import expect
from machines import until
from variants import Variant

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]


def installing(t, k):
    with k.down("pando-0"):
        notes = install(k)
        k.bootstrap(notes.replace("exec pando-0", "exec pando-2"))
        k.must(f"{ADMIN} create /early")
        expect(t, k.shell(f"{ADMIN} team add shop"), 1, "start any that is down")
    k.must(ROLLOUT)
    k.eventually(login("tulip"))
    target = add_team(k)
    target.servers = re.search(r"\S+:2181", notes)[0]
    target.etcd = re.search(r"only one can use (\S+)\.", notes)[1] + ":2379"
    with attached.Applications(target) as applications:
        with k.harmless(applications, "a second install", ready=3):
            k.changes_nothing(t, guide("-f secure.yaml") + guide("/data/initialize"), 0, "still in use")
            k.changes_nothing(t, f"{MANAGE} certificates mistyped", 1, "another CA")
        k.wait_for_voters(3)
        for url in "8443/readyz", "2379/version", "8500/v1/status/leader":
            k.must(f"curl -fsS --cacert pki/ca.crt https://pando:{url} https://pando-member-1:{url}")
        expect(t, k.shell("pando --ca pki/ca.crt -s pando ls /"), 7)
        with k.down("pando-0"), k.harmless(applications, "changed secrets"):
            change_secrets(t, k)
        applications.hand_over()


def stays_empty(t, k):
    for n in range(3):
        k.eventually(f"kubectl logs pando-{n} | grep 'directory is empty'")
        t.eq({"initialize", "log"} & set(os.listdir(k.volume(f"data-pando-{n}"))), set(), f"on the volume of pando-{n}")


def one_command(t, k):
    """With a user id such as OpenShift chooses. Volumes that are lost right afterwards start no second tree."""
    notes = install(k, "userId=1000680000" + AT_ONCE + " --rollback-on-failure")
    t.ok("initialize" not in notes, notes)
    k.must(f"{ADMIN} create /first")
    k.eventually("kubectl exec pando-1 -- pando status --strict")
    k.changes_nothing(t, "change members=3 && helm rollback pando 1", 0)
    k.must(new_volume(0, 1, 2))
    stays_empty(t, k)
    k.must("helm uninstall pando; kubectl wait --for=delete --timeout=4m pod --all")
    expect(t, k.shell(INSTALL.strip() + ",bootstrap=true"), 0, "had no effect", "touch /data/initialize")
    stays_empty(t, k)


def one_node(t, k):
    for values in "members=1", "onePerNode=false":
        expect(t, k.shell(guide(",bootstrap=true").strip() + " --set onePerNode=true --timeout 10s"), 1)
        k.eventually("kubectl get pods | grep Running")
        status, text = k.shell("change " + values)
        t.eq(status, int(values != "members=1"), text)
        for step in advised(text) if status else ():
            k.must(f"change {values},{step}")
        k.must("pando -s pando --timeout 60s create /first")
        expect(t, k.shell("kubectl get configmap/pando-bootstrap"), 1, "NotFound")
        k.must("helm uninstall pando; kubectl delete pvc --all")


def no_room_to_grow(t, k):
    """The new pods get no volumes, so they cannot be scheduled."""
    k.must(guide(",bootstrap=true"))
    k.remove_spare_volumes()
    with attached.Applications(attached.Target(members())) as applications:
        with k.harmless(applications, "growing, and the way back"):
            k.interrupt(guide("manage scale"), "Waiting for 2 pods to be ready")
            (first,) = advised(k.refuses(t, "members=3,replicas=3"))
            remove, restart = advised(k.refuses(t, first), "have never run")
            k.must("apply " + remove)
            k.wait_for("replicas", 3)
            k.must(f"change {first},{restart}")
        k.wait_for_voters(3, "pando -s pando")
        applications.hand_over()


def failed_checks(t, k):
    def set_quota(memory):
        k.must(f"kubectl delete quota --all; kubectl create quota memory --hard=limits.memory={memory}")
        k.eventually("kubectl get quota/memory -o jsonpath={.status.used} | grep 1Gi")

    # Argo CD runs the hooks first, when the application has not made its Secret yet.
    k.must(f"""helm template first {CHART} --set {SMALL},tls.secret=later -s templates/preflight.yaml |
        kubectl apply -f -; kubectl wait --for=condition=Complete --timeout=4m job --all""")
    k.must(INSTALL.strip() + ",members=1,bootstrap=true")
    k.refuses(t, "image.tag=mistyped", "pull-image-pando-mistyped failed")
    set_quota("1Gi")
    k.refuses(t, RESTART, "exceeded quota")
    set_quota("1100Mi")
    k.must(f"change {RESTART}; change replicas=0; kubectl wait --for=delete --timeout=4m pod/pando-0")
    k.refuses(t, "replicas=1,tls.secret=mistyped", "Secret that does not exist")


def change_secrets(t, k):
    def wait_until_set(count):
        k.eventually(f"[ $(kubectl logs deploy/pando-accounts | grep -c 'app has the password') = {count} ]")

    wait_until_set(1)
    replace_certificate(k, "renewed")
    replace_certificate(k, "second")
    k.must("printf daisy >app.password\n" + guide("kubectl replace") * 2)
    wait_until_set(2)
    expect(t, k.shell(login("tulip")), 7)
    k.must(f"printf lily >app.password; {ADMIN} user passwd --keep-old --file app.password app")
    k.eventually(f"{login('daisy')} && {login('lily')}")
    k.must(guide("kubectl replace"))
    wait_until_set(3)
    k.must(login("lily"))
    expect(t, k.shell(login("daisy")), 7)
    k.must(guide("kubectl replace").replace("=app=", "=other="))
    k.eventually("kubectl logs deploy/pando-accounts | grep 'other has'")
    k.must(f"{login('lily')}; {ADMIN} user delete app")
    expect(t, k.shell(login("lily")), 7)
    for n in 1, 2:
        k.eventually(f"PANDO_TLS_NAME=renewed {ADMIN}-member-{n} --timeout 5s ls /")


def changing_values(t, k):
    with attached.Applications(install_secure(k, values="admissionPolicy=true")) as applications:
        key = re.search(r"did you mean the key (\w+)", k.refuses(t, "settings.maxClientCnxn=500"))[1]
        k.step(applications, f"change settings.{key}=400")
        k.changes_nothing(t, f"change settings.{key}=400", 0)
        k.refuses(t, "memberNames=pods", "lacks the name pando-0.pando-peers", "change memberNames")
        k.refuses(t, "tls.secret=,replicas=0", "set tls.secret")
        k.refuses(t, "accounts.superUserSecret=", "set accounts.superUser and accounts.superUserSecret")
        k.changes_nothing(t, "change memberNames=services,tls.secret=pando-server,accounts.superUser=CN=admin,"
                          "accounts.superUserSecret=pando-admin", 0)
        with k.harmless(applications, "new values for a pod that is down"):
            with k.down("pando-0"):
                for script in (f"change {RESTART}", "change image.tag=next", "change members=1,replicas=3",
                               "kubectl rollout restart statefulset/pando", "helm rollback pando 1"):
                    k.changes_nothing(t, script, 1, "updateStrategy=OnDelete")
                first, last = advised(k.refuses(t, RESTART), "needs the new values")
                k.must(f"apply resources.limits.memory=2Gi,{first}; kubectl delete pod/pando-0")
            k.wait_for("readyReplicas", 3)
            k.must("change " + last)
        t.eq({pod["spec"]["containers"][0]["resources"]["limits"]["memory"] for pod in k.pods().values()}, {"2Gi"},
             "the limits")
        applications.hand_over()


def mistakes(t, k):
    """No hook is waited for, so a typo reaches the last pod."""
    with attached.Applications(install_secure(k)) as applications:
        k.must("apply settings.maxClientCnxn=500")
        k.eventually("kubectl logs pando-2 -c check | grep 'did you mean the key maxClientCnxns'")
        k.shell("kubectl exec pando-0 -- bash -c 'kill 1'")
        k.must("kubectl wait --timeout=4m --for=jsonpath='{.status.containerStatuses[0].restartCount}'=1 pod/pando-0")
        applications.check("a typo, and the restart of another container")
        k.wait_for("readyReplicas", 2)
        (k.folder / "values").write_text(SMALL)
        k.step(applications, "change members=3")
        with k.harmless(applications, "new values for a pod that is down"):
            with k.down("pando-0"):
                first, last = advised(k.refuses(t, RESTART, "delete that pod"), "needs the new values")
                k.must(f"apply {RESTART},{first}; kubectl delete pod/pando-0")
                k.refuses(t, last, "wait for it")
            k.wait_for("readyReplicas", 3)
            k.must("change " + last)
        applications.hand_over()


def stopping(t, k):
    """The changes that need a stop, beginning with a mistake in the first install."""
    install(k, "resources.requests.cpu=4000")
    k.wait_for("replicas", 3)
    stop, start = advised(k.refuses(t, "resources.requests.cpu=50m", "no pod is ready"))
    notes = k.must(f"change resources.requests.cpu=50m,{stop}")
    t.eq(advised(notes), [start] * k.has_release, "the advice in the notes")
    (voters,) = advised(k.refuses(t, "members=1", "cannot drop voters"))
    k.must(f"apply {voters},{start}")
    k.bootstrap()

    def follow_advice(values):
        stop, start = advised(k.refuses(t, values, "cannot work together"))
        return f"change {values},{stop}; change {start}"

    with attached.Applications(add_team(k)) as applications:
        k.must(follow_advice("tls.secret=,accounts.required=false,accounts.superUser=,accounts.passwordSecret="))
        k.eventually(f"pando -s {members()} status")
        k.step(applications, follow_advice("tls.secret=pando-server,accounts.required=true,accounts.superUser=CN=admin,"
                                           "accounts.passwordSecret=pando-passwords"), ready=0)
        with k.down("pando-0"), k.harmless(applications, "a stop while a member is down", ready=0):
            k.interrupt(follow_advice("clusterDomain="), ONE_IS_MISSING)
        k.step(applications, ROLLOUT)
        k.wait_for_voters(3)
        applications.hand_over()


def volumes(t, k):
    def sizes():
        return {one["spec"]["resources"]["requests"]["storage"] for one in k.get("pvc")["items"]}

    with attached.Applications(install_secure(k)) as applications:
        for _ in range(2):
            k.step(applications, new_volume(0) + ROLLOUT)
        with k.down("pando-0"):
            k.add_volumes(3)
            k.step(applications, new_volume(0) + ROLLOUT)
        k.wait_for_voters(3)
        with k.harmless(applications, "a lost volume while another member is down", ready=0):
            with k.down("pando-2"):
                k.add_volumes(1)
                k.must(new_volume(0))
                k.eventually("kubectl logs pando-0 | grep 'found its ensemble'")
                t.ok(k.shell(f"{ADMIN} -s {members()} --timeout 5s create /early")[0], "one volume is no quorum")
            k.must(ROLLOUT)
        k.wait_for_voters(3)
        with k.harmless(applications, "larger volumes", ready=3):
            for _ in range(2):
                k.changes_nothing(t, guide("manage resize"), 0)
        t.eq(sizes(), {"20Gi"}, "the claims")
        with k.harmless(applications, "larger volumes while a member is down"):
            with k.down("pando-0"):
                before = k.uids()
                k.interrupt(guide("manage resize").replace("20Gi", "30Gi"), ONE_IS_MISSING)
            k.must(ROLLOUT)
        t.eq((sizes(), k.uids()), ({"30Gi"}, before), "the claims and the pods")
        applications.hand_over()


def scaling(t, k):
    grow, shrink = guide("manage scale"), guide("manage scale").replace("5", "3")
    if not k.has_release:
        expect(t, k.shell(grow), 1, "no release pando")
        grow = "change members=5,replicas=3 && change replicas=5"
        shrink = """change members=3,replicas=5 &&
            kubectl wait --for=jsonpath='{.status.availableReplicas}'=5 --timeout=10m statefulset/pando &&
            change replicas=3"""
    with attached.Applications(install_secure(k)) as applications:
        k.refuses(t, "members=5", "members=5,replicas=3")
        k.refuses(t, "replicas=5", "members=5,replicas=3")
        with k.down("pando-0"):
            k.changes_nothing(t, grow, 1, "wait for it")
        k.step(applications, f"{ROLLOUT}\n{grow}")
        k.wait_for_voters(5)
        k.changes_nothing(t, grow, *([0] if k.has_release else [1, "members=3,replicas=5"]))
        k.refuses(t, "members=3,replicas=3", "members=3,replicas=5")
        with k.down("pando-3"), k.harmless(applications, "shrinking while a member is down", ready=3):
            with k.waiting(shrink, "Waiting for"):
                k.wait_for("updatedReplicas", 2)
            k.refuses(t, "replicas=3", "when the rollout has finished")
        k.step(applications, shrink)
        k.wait_for_voters(3)
        k.changes_nothing(t, shrink, *([0] if k.has_release else [1, "members must change before"]))
        t.eq(len(k.get("pvc")["items"]), 3 if k.has_release else 5, "the claims")
        applications.hand_over()


def reconfig(t, k):
    with attached.Applications(install_secure(k, values="settings.reconfigEnabled=true")) as applications:
        with k.harmless(applications, "a fourth member"):
            k.must("change members=4,replicas=3; apply replicas=4")
            line = k.get("configmap/pando")["data"]["ZOO_SERVERS"].split()[-1]
            k.must(f"{ADMIN} members --add {line}\n{ROLLOUT}")
        k.wait_for_voters(4)
        k.step(applications, "change members=3,replicas=4", ready=3)
        (strategy,) = advised(k.refuses(t, "replicas=3", "run pando members --remove"))
        notes = k.step(applications, f"{ADMIN} members --remove 3; apply replicas=3,{strategy}", ready=3)
        k.wait_for("replicas", 3)
        k.step(applications, "change " + advised(notes)[0])
        k.wait_for_voters(3)
        applications.hand_over()


def one_member(t, k):
    with attached.Applications(install_secure(k)) as applications:
        (first,) = advised(k.refuses(t, "members=1,replicas=1"))
        notes = k.step(applications, "change " + first)
        k.must("\n".join(commands_in(notes)))
        k.step(applications, "change " + advised(notes)[0], ready=0)
        k.wait_for_voters(1)
        k.step(applications, "change members=3,replicas=1; change replicas=3", ready=0)
        k.wait_for_voters(3)
        applications.hand_over()


@contextlib.contextmanager
def going_back(t, k, applications, what):
    """Makes pando.backup, which is to be restored meanwhile. The hourly ones are older than the team's account."""
    backed_up = applications.mark()
    k.must(f"rm -f pando.backup; {ADMIN} backup pando.backup; {ADMIN} create /later")
    yield
    applications.check(what, sessions_end=True, back_to=backed_up)
    t.ok("later" not in k.must(f"{ADMIN} ls /"), f"the tree is that of the backup after {what}")
    print("# done:", what, flush=True)


def restoring(t, k):
    with attached.Applications(install_secure(k)) as applications:
        k.changes_nothing(t, restore(), 1, "pando.backup: no such file")
        with going_back(t, k, applications, "a restore that is interrupted"):
            k.must(f"""printf '\\0\\n\\\\ %s' $(openssl rand -hex 32) >right.key; openssl rand -hex 32 >wrong.key
                {ADMIN} delete /later; {ADMIN} backup --key-file right.key pando.backup; {ADMIN} create /later
                head -c -1 pando.backup >cut.backup""")
            command = restore("--yes --key-file right.key")
            for mistake, says in ((command.replace("right", "wrong"), "wrong key"),
                                  (command.replace("pando.backup", "cut.backup"), "truncated"),
                                  (command.replace("--yes", ""), "add --yes"),
                                  (command + " --lost pando-1", "is not lost"),
                                  (restore().replace("pando.backup", "pando-1:/data/aside-9"), "cannot be restored"),
                                  (guide("--from-survivors"), "has not lost its majority")):
                k.changes_nothing(t, mistake, 1, says, "Nothing was changed")
            for says in "Waiting for the members to stop", "restored ", "Waiting for the members to serve":
                with k.waiting(command, says):
                    pass
            text = k.must(command)
            t.ok("only finishes it" in text and "restored " not in text, f"the last run only waits: {text}")
        k.changes_nothing(t, command, 1, "add --again")
        with going_back(t, k, applications, "a second restore"):
            text = k.must(restore())
            t.ok("waits" in text, f"the wait for old holders: {text}")
        k.eventually(f"{ADMIN} -s {members()} doctor | grep -E '^ok +backups'")
        report = k.shell(f"{ADMIN} -s {members()} doctor")[1]
        for check in "members", "configuration", "security":
            t.ok(re.search(rf"^ok +{check}", report, re.M), f"{check} in {report}")
        applications.hand_over()


def undoing_a_restore(t, k):
    k.must(guide(",bootstrap=true"))
    k.eventually(guide("manage backup"))
    k.must("pando -s pando create /later")
    # The connection is lost when all data have been quarantined.
    broken = f'#!/bin/bash\n[[ $* != *" --restore "* ]] && exec {shutil.which("kubectl")} "$@"\n'
    kubelet.write(k.folder / "broken/kubectl", broken).chmod(0o755)
    way_back = expect(t, k.shell("PATH=$PWD/broken:$PATH " + restore()), 1, "Not finished").splitlines()[-1]
    t.eq(k.must(restore("")).splitlines()[-1], way_back, "the way back, after the restore has been continued")
    t.ok("later" not in k.must("pando -s pando ls /"), "the tree is that of the backup")
    k.must(way_back + " --yes")
    t.ok("later" in k.must("pando -s pando ls /"), "the tree is that from before the restore")


def restoring_with_a_member_down(t, k):
    copy = guide("manage backup")
    with attached.Applications(install_secure(k)) as applications:
        for n in range(3):
            k.eventually(f"kubectl exec pando-{n} -- sh -c 'ls /data/backups/*.backup'")
        for _ in range(2):
            k.step(applications, copy, ready=3)
        with k.down("pando-0"):
            k.step(applications, copy)
            expect(t, k.shell(copy), 0, "only 2 of 3 members could be asked")
            with going_back(t, k, applications, "a restore while a member is down"):
                k.changes_nothing(t, restore(), 1, "--lost pando-0")
                k.must(restore("--yes --lost pando-0"))
        k.step(applications, ROLLOUT)
        k.wait_for_voters(3)
        applications.hand_over()


def restoring_on_a_new_install(t, k):
    """That has no release, so nothing prunes."""
    def restore_by_hand(t, k):
        k.must("apply members=3")
        with k.waiting(restore(), "Set maintenance=true"):
            k.must("apply maintenance=true")
        # No pod runs, so this fails. It must leave the earlier copy alone.
        expect(t, k.shell(guide("manage backup")), 1, "unchanged")
        with k.waiting(restore(), "Set maintenance=false") as process:
            k.must("apply maintenance=false")
            t.eq(process.wait(PATIENCE), 0, "the restore's exit status")

    with attached.Applications(install_secure(k)) as applications:
        with going_back(t, k, applications, "a restore on a new install"):
            notes = k.must("change maintenance=true")
            t.eq(advised(notes), ["maintenance=false"], "the advice in the notes")
            k.eventually(*commands_in(notes))
            k.must("helm uninstall pando; kubectl delete pvc --all")
            without_release(restore_by_hand, t, k)
            applications.restart_kazoo()
        k.wait_for_voters(3)
        applications.hand_over()


@contextlib.contextmanager
def surviving(k, applications, what):
    """What pando-2 has now must outlast the recovery."""
    replicated = applications.mark()
    k.must(f"{ADMIN} create '/{what}'; {ADMIN}-member-2 --linearizable get '/{what}'")
    yield
    applications.check(what, sessions_end=True, back_to=replicated)
    k.must(f"{ADMIN} get '/{what}'")
    print("# done:", what, flush=True)


def recover(options=""):
    return f"{guide('--from-survivors').strip()} --yes {options}"


def lose_quorum(k):
    until("the loss of the quorum", lambda: not any(map(is_ready, k.pods().values())))


def survivor(t, k):
    with attached.Applications(install_secure(k)) as applications:
        with surviving(k, applications, "the loss of two volumes"):
            k.must(new_volume(0, 1))
            lose_quorum(k)
            expect(t, k.shell(recover()), 0, "pando-2 has the newest data")
        k.wait_for_voters(3)
        k.changes_nothing(t, recover(), 1, "has not lost its majority")
        k.bootstrap()
        with surviving(k, applications, "a second bootstrap and recovery"):
            k.must("change replicas=0; kubectl wait --for=delete --timeout=4m pod -l app.kubernetes.io/name=pando")
            k.must("apply maintenance=true,replicas=3")
            with k.waiting(recover(), "has the newest data"):
                pass
            k.must(recover())
        k.wait_for_voters(3)
        applications.hand_over()


def survivor_with_a_member_down(t, k):
    with attached.Applications(install_secure(k)) as applications:
        with k.down("pando-1"), surviving(k, applications, "the loss of two volumes"):
            k.add_volumes(1)
            k.must(new_volume(0))
            k.eventually("kubectl logs pando-0 | grep 'found its ensemble'")
            k.must(new_volume(1))
            lose_quorum(k)
            k.must(recover("--lost pando-1"))
        k.step(applications, ROLLOUT)
        k.wait_for_voters(3)
        applications.hand_over()


def lose_a_node(t, k):
    from kazoo.client import KazooClient
    logging.getLogger("kazoo").setLevel(logging.ERROR)
    follower = next(i for i in range(3) if "follower" in k.must(f"pando -s pando-member-{i} status"))
    with contextlib.ExitStack() as stack:
        clients = [KazooClient(members()) for _ in range(60)]
        for client in clients:
            client.start(attached.PATIENCE)
            stack.callback(client.stop)
        sessions = [client.client_id for client in clients]
        with k.silenced(k.pods()[f"pando-{follower}"]["status"]["podIP"]):
            for reply in [client.exists_async("/") for client in clients]:
                reply.wait(attached.PATIENCE)
            until("the clients", lambda: all(client.connected for client in clients))
            t.eq(sum(client.client_id not in sessions for client in clients), 0, "expired sessions")


def install_neighbour(t, k):
    """Its pod gets the address of a pod that is down."""
    address = k.pods()["pando-0"]["status"]["podIP"]
    with k.down("pando-0"):
        k.add_volumes(3)
        kubelet.write("/var/lib/cni/networks/pods/last_reserved_ip.0", str(ipaddress.ip_address(address) - 1))
        notes = k.must(f"helm install other {CHART} --set {SMALL},replicas=1")
        k.eventually("kubectl logs other-pando-0 | grep 'directory is empty'")
        t.eq(k.get("pod/other-pando-0")["status"]["podIP"], address, "the neighbour's address")
        k.must(f"helm upgrade other {CHART} --reuse-values --set replicas=3")
        k.bootstrap(notes)
        k.must("kubectl rollout status --timeout=2m statefulset/other-pando")
        t.eq(k.must("pando -s other-pando ls /").split(), ["zookeeper"], "the neighbour's tree")
        k.must("helm uninstall other; kubectl delete pvc -l app.kubernetes.io/name=other-pando")
    k.must("kubectl delete pod/pando-0\n" + ROLLOUT)


def addresses(t, k):
    k.must(guide(",bootstrap=true"))
    with attached.Applications(attached.Target(members())) as applications:
        lose_a_node(t, k)
        applications.check("the loss of a node")
        k.eventually(f"pando -s {members()} status")
        began = time.monotonic()
        k.step(applications, "kubectl delete pod/pando-1\n" + ROLLOUT)
        print(f"# a pod was replaced in {time.monotonic() - began:.0f} s")
        install_neighbour(t, k)
        applications.check("a neighbour's install")


def leaving_the_service(t, k):
    """kube-proxy learns of a deletion no sooner than the kubelet. Until then, it sends new connections to that pod."""
    k.must(guide(",bootstrap=true"))
    address = k.pods()["pando-1"]["status"]["podIP"], 2181
    began = time.monotonic()
    k.must("kubectl delete --wait=false pod/pando-1")
    with contextlib.suppress(OSError):
        while time.monotonic() < began + PATIENCE:
            socket.create_connection(address, attached.PATIENCE).close()
            time.sleep(0.1)
    t.ok(time.monotonic() - began >= 5, "the pod takes connections until the hook has ended")
    k.must(ROLLOUT)


def a_neighbour_of_pod_names(t, k):
    """Its members call the pods' addresses, so only pandod can tell that they mean somebody else."""
    k.must(INSTALL.strip() + ",memberNames=pods")
    k.bootstrap()
    install_neighbour(t, k)


def released_and_back(t, k):
    """With entryLevel to this release and back, and then without it. Old and new commands share a lock."""
    def has(step, release, level):
        check_lock(step)
        t.eq(k.must(f"{ADMIN.removesuffix('pando')}{members()} status").count(release), 3, "the members after " + step)
        for pod in k.pods().values():
            k.eventually(f"curl -fs {pod['status']['podIP']}:8080/metrics | grep -x 'pando_feature_version {level}'")

    version = re.search(r"^version: (.*)", (pages.ROOT / CHART / "Chart.yaml").read_text(), re.M)[1]
    newest = int(re.search(r"const LEVEL (\d+)", (pages.ROOT / "schema/disk.def").read_text())[1])
    target = install_secure(k, adapt=lambda text: text.replace(CHART, "released/" + CHART))
    with attached.Applications(target) as applications, shared_lock.shared(t, target) as check_lock:
        old = k.must(f"curl -fs {k.pods()['pando-0']['status']['podIP']}:8080/metrics | "
                     "sed -n 's/^pando_feature_version //p'").strip()
        k.step(applications, f"helm upgrade pando released/{CHART} --reuse-values --set settings.entryLevel={old}"
                             f"; {ROLLOUT}")
        k.step(applications, "change image.tag=" + version)
        has("the upgrade", version, old)
        k.step(applications, "change image.tag=" + RELEASE)
        has("going back", RELEASE, old)
        k.step(applications, f"change image.tag={version},settings.entryLevel=")
        has("the upgrade without entryLevel", version, newest)
        k.must(login("tulip"))
        t.eq(k.must(f"{ADMIN} admin list 2>/dev/null"), "", "the administrators")
        applications.hand_over()


def released_open(t, k):
    """An open tree with data gets this release and the guide's accounts in one step."""
    install(k, adapt=lambda text: re.sub("accounts: .*", "accounts: {superUser: CN=admin}", text)
            .replace(CHART, "released/" + CHART))
    k.bootstrap()
    anybody = "pando --ca pki/ca.crt --timeout 60s -s pando"
    k.must(f"{anybody} create /data before")
    (k.folder / "secure.yaml").write_text(guide("superUser:"))
    k.must(f"helm upgrade pando {CHART} --reuse-values -f secure.yaml; {ROLLOUT}")
    k.eventually(f"{ADMIN} user list | grep user:app")
    t.ok(RELEASE not in k.must(f"{ADMIN} status"), "the members are upgraded")
    t.ok("enforce" not in k.must(f"{ADMIN} access mode"), "the tree is open")
    k.must(f"PANDO_AUTH=digest:app:tulip {anybody} set /data after")
    t.eq(k.must(f"{ADMIN} admin list 2>/dev/null"), "", "the administrators")


def released_secure(t, k):
    """Its certificate has only the pods' names."""
    certificates = """pando cert init pki; pando cert issue pki admin
        pando cert issue pki server --member 'pando,pando.shop.svc,*.pando-peers.shop.svc.cluster.local'
        for name in server admin; do
            kubectl create secret generic pando-$name --from-file=pki/ca.crt,tls.crt=pki/$name.crt,tls.key=pki/$name.key
        done"""
    target = install_secure(k, adapt=lambda text: text.replace(CHART, "released/" + CHART)
                            .replace("memberNames: services", "").replace(f"{MANAGE} certificates pki", certificates))
    target.servers, target.etcd = "pando:2181", "pando:2379"
    with attached.Applications(target) as applications:
        k.step(applications, f"helm upgrade pando {CHART} --reuse-values; {ROLLOUT}")
        k.changes_nothing(t, "change members=3", 0)
        t.ok(RELEASE not in k.must(f"{ADMIN} status"), "the members are upgraded")
        k.refuses(t, "memberNames=services", "lacks the name pando-member-0")
        k.must(f"{MANAGE} certificates pki")
        with k.down("pando-0"):
            k.refuses(t, "memberNames=services", "wait for it")
        k.step(applications, f"{ROLLOUT}; change memberNames=services")
        k.changes_nothing(t, "change memberNames=services", 0)
        k.wait_for_voters(3)
        k.must(login("tulip"))
        applications.hand_over()


def importing(t, k):
    """The applications come along from a real ZooKeeper."""
    k.must(INSTALL)
    with pandotest.ZooKeeper() as old, attached.Applications(attached.Target(f"{old.hosts},{members()}")) as moving:
        old.terminate()
        prepare_import(k, old.data)
        k.step(moving, guide("manage import"), ready=0)
        k.changes_nothing(t, guide("manage import"), 1, "already")
        moving.hand_over()


def importing_with_a_member_down(t, k):
    with contextlib.ExitStack() as stack:
        with k.down("pando-0"):
            install(k)
            k.wait_for("replicas", 3)
            prepare_import(k, image.zookeeper_volume(k.folder / "zookeeper"), member=1)
            k.must(r"sed 's|/zookeeper\]|/zookeeper/mistyped]|' kubernetes-import.yaml >mistyped.yaml")
            expect(t, k.shell(f"{MANAGE} import mistyped.yaml"), 1, "/zookeeper/mistyped", "nothing was imported")
            k.interrupt(guide("manage import"), ONE_IS_MISSING)
            imported = k.must(f"{ADMIN} ls /").split()
            t.ok(len(imported) > 1, f"the imported tree: {imported}")
            expect(t, k.shell(f"{ADMIN} team add shop"), 1, "start any that is down")
            pki = k.folder / "pki"
            applications = stack.enter_context(attached.Applications(
                attached.Target(members(), ca=pki / "ca.crt", cert=pki / "admin.crt", key=pki / "admin.key")))
        k.step(applications, ROLLOUT)
        k.eventually(login("tulip"))
        t.ok(set(imported) < set(k.must(f"{ADMIN}-member-0 ls /").split()), "the late member has that tree")
        applications.hand_over()


# The longest first.
CASES = {case.__name__ + " without a release": functools.partial(without_release, case)
         for case in (scaling, stopping, mistakes)} | {
    case.__name__.replace("_", " "): case
    for case in (scaling, restoring, survivor, reconfig, restoring_with_a_member_down, survivor_with_a_member_down,
                 volumes, stopping, changing_values, released_secure, restoring_on_a_new_install, released_and_back,
                 released_open, one_member, installing, importing, importing_with_a_member_down, addresses,
                 a_neighbour_of_pod_names, undoing_a_restore, no_room_to_grow, one_command, one_node, failed_checks,
                 leaving_the_service)}


OPTIONS = {"case": None}
# The gate has as many as two cores run at a time.
IN_THE_GATE = "scaling", "restoring", "changing values", "leaving the service"
VARIANTS = [Variant(name, *[pytest.mark.gate(stage="hosts")] * (name in IN_THE_GATE), case=name) for name in CASES]


def test_case(t, k):
    run_case(t, k, CASES[t.options.case])
