#!/usr/bin/env python3
"""The Kubernetes procedures of docs/operate/containers.md and the chart's advice, on a real node.

Applications stay attached. Each case begins with an empty namespace at the Pod Security level "restricted"."""

import contextlib
import ipaddress
import json
import logging
import os
import pathlib
import re
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("lib/python", "docs", "container")]

import apps  # noqa: E402
import attached  # noqa: E402
import debian  # noqa: E402
import image  # noqa: E402
import kubelet  # noqa: E402
import pages  # noqa: E402
import pandotest  # noqa: E402
from command import expect, pando  # noqa: E402
from machines import call, until  # noqa: E402

RELEASE, RELEASE_COMMIT = "0.5.0", "ad922253"
CHART = "tools/deploy/container/chart"
RELEASED_CHART = "tools/container/chart"
SMALL = f"onePerNode=false,resources.requests.cpu=50m,resources.requests.memory=64Mi,image.repository={kubelet.IMAGE}"
ADMIN = "pando --ca pki/ca.crt --cert pki/admin.crt --key pki/admin.key --timeout 60s -s pando"
ROLLOUT = "kubectl rollout status statefulset/pando"
# As Argo CD works, except that nothing is pruned and no hook is waited for.
WITHOUT_RELEASE = f"""change() {{
    helm template pando {CHART} --set "$(cat values),$1" | kubectl apply -f - && printf ,%s "$1" >>values && {ROLLOUT}
}}\n"""


def guide(text):
    """The block with that text, for this test's namespace and its one node."""
    block = pages.block("docs/operate/containers.md", text).replace(".default.", ".shop.")
    return block.replace(f"install pando {CHART}", f"install pando {CHART} --set {SMALL}")


def members(count=3, port=2181):
    return ",".join(f"pando-member-{i}:{port}" for i in range(count))


def is_ready(pod):
    return "deletionTimestamp" not in pod["metadata"] and any(
        (one["type"], one["status"]) == ("Ready", "True") for one in pod["status"].get("conditions", ()))


class Cluster(kubelet.Node):
    def reset(self):
        self.kubectl("delete", "--ignore-not-found", "namespace/shop", "validatingadmissionpolicy/pando.shop")
        self.create({"apiVersion": "v1", "kind": "Namespace",
                     "metadata": {"name": "shop", "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.add_volumes(12)
        self.functions = guide("change() {")
        self.must("rm -rf pki")

    def shell(self, script):
        env = {name: self.env[name] for name in ("HOME", "KUBECONFIG")}
        done = subprocess.run(["bash", "-ec", f"exec 2>&1\n{self.functions}{script}"], env=image.environment(env),
                              cwd=self.folder, input="", stdout=subprocess.PIPE, text=True, timeout=1200, check=False)
        return done.returncode, done.stdout

    def must(self, script):
        status, text = self.shell(script)
        assert status == 0, f"{script}\n{text}"
        return text

    def eventually(self, script):
        until(script, lambda: self.shell(script)[0] == 0 or time.sleep(1))

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.get("pods", "-l", "app.kubernetes.io/name=pando")["items"]}

    def uids(self):
        return {pod["metadata"]["uid"] for pod in self.pods().values()}

    def wait_for(self, field, count):
        self.must(f"kubectl wait --timeout=4m --for=jsonpath='{{.status.{field}}}'={count} statefulset/pando")

    def bootstrap(self, notes):
        for line in re.findall(r"kubectl .*/data/initialize", notes):
            self.eventually(line)

    def volume(self, claim):
        return pathlib.Path("/var/lib/volumes", until(claim, lambda: self.get("pvc", claim)["spec"].get("volumeName")))

    @contextlib.contextmanager
    def down(self, pod):
        """Its volume cannot be mounted meanwhile."""
        volume = self.volume("data-" + pod)
        away = volume.rename(volume.with_suffix(".away"))
        self.kubectl("delete", "pod", pod)
        self.wait_for("readyReplicas", 2)
        yield
        away.rename(volume)

    def step(self, applications, script, ready=2):
        """Runs a script, during which so many pods must stay ready, and which must not harm the applications."""
        path = "/api/v1/namespaces/shop/pods?labelSelector=app.kubernetes.io/name=pando"
        before = json.loads(self.kubectl("get", "--raw", path))
        watch = self.watch(f"{path}&watch=1&resourceVersion={before['metadata']['resourceVersion']}")
        text = self.must(script)
        # Without any pod, sessions survive only if the kubelet is fast enough.
        applications.check(script, sessions_end=ready == 0)
        assert watch.process.poll() is None, "the watch of the pods has ended"
        events = list(watch.output.lines)
        watch.kill()
        state = {pod["metadata"]["name"]: is_ready(pod) for pod in before["items"]}
        for pod in (json.loads(line)["object"] for line in events):
            state[pod["metadata"]["name"]] = is_ready(pod)
            assert sum(state.values()) >= ready, f"too few pods were ready during {script}: {state}"
        print("# done:", script.splitlines()[0], flush=True)
        return text

    def refuses(self, t, values, *says):
        before = self.uids()
        text = expect(t, self.shell("change " + values), 1, *says)
        t.eq(self.uids(), before, f"the pods after the refusal of {values}")
        return text

    def wait_for_voters(self, count, client=ADMIN):
        self.eventually(f"[ $({client} members | grep -c :participant) = {count} ] && {client} status --strict")


def install_secure(k, adapt=str):
    """Returns how the applications reach it."""
    (k.folder / "secure.yaml").write_text(adapt(guide("superUser:")))
    (k.folder / "app.password").write_text("tulip")
    k.bootstrap(k.must(adapt(guide("cert issue"))))
    k.must(ROLLOUT)
    password = k.must(f"{ADMIN} team add shop 2>/dev/null").strip()
    k.must(f"{ADMIN} access close --force")
    return attached.Target(members(), etcd=members(port=2379), ca=k.folder / "pki/ca.crt", login="shop:" + password)


def login(password):
    return f"PANDO_AUTH=digest:app:{password} pando --ca pki/ca.crt -s pando whoami"


def changing_values(t, k):
    with attached.Applications(install_secure(k)) as applications:
        for url in "8443/readyz", "2379/version", "8500/v1/status/leader":
            k.must(f"curl -fsS --cacert pki/ca.crt https://pando:{url} https://pando-member-1:{url}")
        expect(t, k.shell("pando --ca pki/ca.crt -s pando ls /"), 7)
        k.refuses(t, "settings.maxClientCnxn=500", "MAX_CLIENT_CNXN")
        k.refuses(t, "memberNames=pods", "lacks the name pando-0.pando-peers")
        k.eventually(login("tulip"))
        with k.down("pando-0"):
            for values in "settings.maxClientCnxns=500", "members=5,replicas=3", "members=1,replicas=3":
                k.refuses(t, values, "updateStrategy=OnDelete")
            (k.folder / "app.password").write_text("daisy")
            k.step(applications, guide("kubectl replace") * 2)
            k.eventually(login("daisy"))
            expect(t, k.shell(login("tulip")), 7)
        k.step(applications, guide("updateStrategy=OnDelete,") * 2)
        k.step(applications, guide("--wait=false") + ROLLOUT)
        with k.down("pando-0"):
            k.step(applications, guide("--wait=false") + ROLLOUT)
        before = k.uids()
        k.step(applications, guide("--cascade=orphan") * 2, ready=3)
        t.eq(k.uids(), before, "the pods after their volumes grew")
        t.eq({one["spec"]["resources"]["requests"]["storage"] for one in k.get("pvc")["items"]}, {"20Gi"}, "claims")
        applications.hand_over()


def scaling(t, k):
    with attached.Applications(install_secure(k)) as applications:
        k.step(applications, guide("change replicas=5"))
        k.wait_for_voters(5)
        k.refuses(t, "members=5,replicas=3", "are voters")
        k.step(applications, guide("change members=3,replicas=5"))
        k.wait_for_voters(3)
        k.refuses(t, "members=3,replicas=5", "raise members first")


def one_member(t, k):
    with attached.Applications(install_secure(k)) as applications:
        advice = re.search(r"with (replicas=\d)", k.refuses(t, "members=1,replicas=1"))[1]
        notes = k.step(applications, f"change members=1,{advice}")
        k.must("\n".join(re.findall(r"kubectl -n .*", notes)))
        k.step(applications, "change " + re.search(r"then set (replicas=\d)", notes)[1], ready=0)
        k.wait_for_voters(1)
        k.step(applications, "change members=3,replicas=1; change replicas=3", ready=0)
        k.wait_for_voters(3)
        applications.hand_over()


def recovery(t, k):
    with attached.Applications(install_secure(k)) as applications:
        k.eventually(guide("backup --check"))
        report = k.shell(f"{ADMIN} -s {members()} doctor")[1]
        for check in "members", "configuration", "backups", "security":
            t.ok(re.search(rf"^ok +{check}", report, re.M), f"{check} in {report}")
        backed_up = applications.mark()
        k.must(f"rm pando.backup; {ADMIN} backup pando.backup")
        k.must(f"{ADMIN} create /later\n" + guide("--restore -"))
        applications.check("a restore", sessions_end=True, back_to=backed_up)
        t.ok("later" not in k.must(f"{ADMIN} ls /"), "the tree is that of the backup")
    k.must("helm uninstall pando; kubectl delete pvc --all\n" + guide("cert issue").splitlines()[-1])
    k.must(guide("--restore -"))
    expect(t, k.shell(f"{ADMIN} ls /"), 0, "shop")


def survivor(t, k):
    with attached.Applications(install_secure(k)) as applications:
        replicated = applications.mark()
        k.must(f"{ADMIN} create /later; {ADMIN}-member-2 --linearizable get /later")
        k.must(re.sub(r"\S+-0", lambda name: f"{name[0]} {name[0][:-1]}1", guide("--wait=false")))
        k.must(re.sub(r"(.*kubectl exec.*\n)+", guide("--new-ensemble"), guide("--restore -")))
        applications.check("the loss of two volumes", sessions_end=True, back_to=replicated)
        k.must(f"{ADMIN} get /later")
        k.wait_for_voters(3)


def without_a_release(t, k):
    k.functions = WITHOUT_RELEASE
    (k.folder / "values").write_text(SMALL)
    k.must(f"helm template pando {CHART} --set {SMALL},resources.requests.cpu=4000 | kubectl apply -f -")
    k.eventually("! kubectl set env --dry-run=server statefulset/pando POLICY=active")
    k.refuses(t, "resources.requests.cpu=50m", "with replicas=0, and then set replicas=3")
    k.must("change replicas=0")
    k.functions = WITHOUT_RELEASE.replace(ROLLOUT, "true")
    k.must("change replicas=3")
    k.bootstrap(guide("/data/initialize"))
    k.must(ROLLOUT)
    with attached.Applications(attached.Target(members())) as applications:
        k.must("change settings.maxClientCnxn=500")
        k.eventually("kubectl logs pando-2 | grep MAX_CLIENT_CNXN")
        k.shell("kubectl exec pando-0 -- bash -c 'kill 1'")
        k.must("kubectl wait --timeout=4m --for=jsonpath='{.status.containerStatuses[0].restartCount}'=1 pod/pando-0")
        applications.check("a typo, and the restart of another container")
        k.wait_for("readyReplicas", 2)
        k.functions = WITHOUT_RELEASE
        (k.folder / "values").write_text(SMALL)
        k.step(applications, "change members=3")
        k.refuses(t, "members=5", "with replicas=3")
        k.refuses(t, "tls.secret=pando-server", "with replicas=0")
        k.step(applications, guide("change replicas=5"))
        k.wait_for_voters(5, "pando -s pando")
        k.refuses(t, "members=3,replicas=3", "with replicas=5")
        k.step(applications, guide("change members=3,replicas=5"))
        k.wait_for_voters(3, "pando -s pando")
    (k.folder / "app.password").write_text("tulip")
    k.must(guide("cert issue").split("helm install")[0])
    k.must("change tls.secret=pando-server,memberNames=services,replicas=0; change replicas=3")
    k.wait_for_voters(3)
    expect(t, k.shell(f"{ADMIN} ls /"), 0, "shop")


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
    k.must(guide("/data/initialize"))
    with attached.Applications(attached.Target(members())) as applications:
        lose_a_node(t, k)
        applications.check("the loss of a node")
        k.eventually(f"pando -s {members()} status")
        began = time.monotonic()
        k.step(applications, "kubectl delete pod/pando-1\n" + ROLLOUT)
        print(f"# a pod was replaced in {time.monotonic() - began:.0f} s")
        install_neighbour(t, k)
        applications.check("a neighbour's install")


def released_neighbour(t, k):
    """Its members call the pods' addresses, so only pandod can tell that they mean somebody else."""
    k.must(guide("/data/initialize").replace(CHART, "released/" + RELEASED_CHART))
    install_neighbour(t, k)


def released_plain(t, k):
    k.must(guide("/data/initialize").replace(CHART, "released/" + RELEASED_CHART))
    with attached.Applications(attached.Target("pando:2181")) as applications:
        k.step(applications, guide("kill 1") * 2)
        k.wait_for_voters(3, "pando -s pando")
        expect(t, k.shell("pando -s pando members"), 0, "pando-member-0")
        applications.hand_over()


def released_secure(t, k):
    pod_names = ",*.pando-peers.shop.svc.cluster.local"
    target = install_secure(k, lambda text: text.replace(CHART, "released/" + RELEASED_CHART)
                            .replace("memberNames: services", "").replace("$members", pod_names))
    target.servers, target.etcd = "pando:2181", "pando:2379"
    with attached.Applications(target) as applications:
        k.step(applications, "change members=3")
        t.ok(RELEASE not in k.must(f"{ADMIN} status"), "the members are upgraded")
        k.refuses(t, "memberNames=services", "lacks the name pando-member-0")
        k.must("\n".join(guide("cert issue").splitlines()[1:3]).replace("pki server", "pki both") + f"""'{pod_names}'
            kubectl create secret generic pando-server --dry-run=client -o yaml \\
                --from-file=pki/ca.crt,tls.crt=pki/both.crt,tls.key=pki/both.key | kubectl replace -f -""")
        k.step(applications, "change memberNames=services")
        k.wait_for_voters(3)
        k.must(login("tulip"))
        applications.hand_over()


def importing(t, k):
    (k.folder / "secure.yaml").write_text(guide("superUser:"))
    (k.folder / "app.password").write_text("tulip")
    k.must(guide("cert issue"))
    k.create({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data-zookeeper-0"},
              "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}})
    volume = k.volume("data-zookeeper-0")
    call("cp", "-rT", image.zookeeper_volume(k.folder / "zookeeper"), volume)
    call("chown", "-R", "1000:1000", volume)
    job = (image.FOLDER / "kubernetes-import.yaml").read_text()
    (k.folder / "kubernetes-import.yaml").write_text(job.replace("image: pando", "image: " + kubelet.IMAGE))
    k.must(guide("job/pando-import"))
    imported = k.must(f"{ADMIN} ls /")
    t.ok(len(imported.split()) > 1, f"the imported tree: {imported}")


def run_case(t, k, case):
    k.reset()
    try:
        case(t, k)
    except (AssertionError, TimeoutError, subprocess.TimeoutExpired):
        print(k.shell("""kubectl get pods,pvc -o wide; kubectl events --types=Warning | tail
            for pod in $(kubectl get pods -o name); do kubectl logs --prefix --tail=8 $pod || true; done""")[1])
        raise


def main():
    t = pandotest.Runner(*pandotest.arguments(__doc__))
    attached.need()
    apps.prefer("kubernetes-helm")
    apps.prefer("kubernetes-client")
    packages = debian.released_packages(RELEASE_COMMIT)
    kubelet.isolate()
    with contextlib.ExitStack() as stack:
        k = Cluster(stack)
        (k.folder / "tools").symlink_to(pages.ROOT / "tools")
        released = k.folder / "released"
        for package in packages.glob("*.deb"):
            call("dpkg-deb", "--extract", package, released)
        call("tar", "-xC", released,
             input=subprocess.check_output(["git", "-C", pages.ROOT, "archive", RELEASE_COMMIT, RELEASED_CHART]))
        tag = re.search(r"^version: (.*)", (released / RELEASED_CHART / "Chart.yaml").read_text(), re.M)[1]
        kubelet.load_pando(tag, released / "usr/sbin/pandod")
        kubelet.load_pando(re.search(r"\d\S+", pando("version")[1])[0], os.path.abspath(t.server_class.path))
        for case in (changing_values, scaling, recovery, without_a_release, addresses, released_plain, released_secure,
                     released_neighbour, one_member, survivor, importing):
            t.run(case.__name__.replace("_", " "), run_case, k, case)
    t.finish()


if __name__ == "__main__":
    main()
