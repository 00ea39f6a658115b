"""What the Helm chart renders and refuses, on a real API server. tests/hosts/test_chart.py runs its pods."""

import contextlib
import json
import pathlib
import re
import subprocess

import pytest

import apps
import ensemble
import image
import kube
import pandotest
import releases
import roles
import web
from command import TOOL, expect

pytestmark = [pytest.mark.apps, pytest.mark.gate(stage="apps")]

CHART = "tools/deploy/container/chart"
MANAGE = "tools/deploy/container/manage"
# Nothing then waits for a pod.
IDLE = "replicas=0,updateStrategy=OnDelete"
RESTART = "settings.maxClientCnxns=500"
DOWN = {"readyReplicas": 2, "availableReplicas": 2}
NONE_READY = {"readyReplicas": 0, "availableReplicas": 0}
ROLLING = {"updateRevision": "new", "updatedReplicas": 1, "currentReplicas": 2}
# The installed values, how the status differs from a healthy one, and {change: a part of its refusal, or None}.
CHANGES = [
    ("members=3", {}, {
        RESTART: None, "members=5": "members=5,replicas=3", "members=1": "members=1,replicas=3",
        "members=5,replicas=3": None, "members=1,replicas=3": None, "replicas=1": "members=1,replicas=3",
        "replicas=1,updateStrategy=OnDelete": "members=1,replicas=3", "replicas=5": "members=5,replicas=3",
        "tls.secret=x": "replicas=0", "tls.secret=x,replicas=0": None, "clusterDomain=x": "replicas=0",
        "members=1,replicas=0": "members=1,replicas=3", "maintenance=true": None}),
    ("tls.secret=x", {}, {"tls.secret=": "replicas=0", "tls.secret=y": None}),
    ("members=3", DOWN, {RESTART: "not ready", RESTART + ",updateStrategy=OnDelete": None, "members=3": None}),
    ("members=3", {"updatedReplicas": 2, "currentReplicas": 2}, {RESTART: "not ready"}),
    ("members=3", DOWN | ROLLING, {RESTART: None}),
    ("members=3", DOWN | ROLLING | {"currentReplicas": 1}, {RESTART: "not ready"}),
    ("updateStrategy=OnDelete", DOWN | ROLLING, {"updateStrategy=RollingUpdate": "not ready"}),
    ("updateStrategy=OnDelete", ROLLING, {"updateStrategy=RollingUpdate": None}),
    ("members=5", {"readyReplicas": 4}, {RESTART: None}),
    ("members=5", {"readyReplicas": 3}, {RESTART: "set replicas=3,", "replicas=3,updateStrategy=OnDelete": None}),
    ("members=3", {"readyReplicas": 1}, {"replicas=1,updateStrategy=OnDelete": None}),
    ("members=3", NONE_READY, {RESTART: "no pod is ready", RESTART + ",replicas=0": None, "members=1": None,
                               "replicas=1": "members=1,replicas=3"}),
    ("members=1", NONE_READY, {RESTART: None, "members=3": "set replicas=3", "members=3,replicas=0": None}),
    ("replicas=0", {}, {"members=1": "set members=3", "replicas=3,tls.secret=x": None}),
    ("members=1,replicas=3", {}, {"replicas=1": None}),
    ("members=1,replicas=3", ROLLING, {"replicas=1": "has finished"}),
    ("members=1,replicas=3", {"availableReplicas": 2}, {"replicas=1": "has finished"}),
    ("members=5,replicas=3", ROLLING, {"replicas=5": "has finished"}),
    ("members=1,replicas=3,settings.reconfigEnabled=true", {}, {"replicas=1": "pando members --remove"}),
]


class Cluster(kube.ApiServer):
    def __init__(self, t, stack):
        store = f"127.0.0.1:{pandotest.free_port()}"
        stack.enter_context(t.server({"etcdAddress": store}))
        super().__init__(stack, "--etcd-servers", "http://" + store, "--authorization-mode", "RBAC")
        (self.folder / "tools").symlink_to(pathlib.Path(pandotest.ROOT, "tools"))
        self.start()
        for name in "shop", "plain":
            self.create({"apiVersion": "v1", "kind": "Namespace",
                         "metadata": {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})

    def shell(self, script):
        return image.run(self.env | {"HERE": str(self.folder)}, "bash", "-ec", 'cd "$HERE"\n' + script)

    def must(self, script):
        status, text = self.shell(script)
        assert status == 0, f"{script}\n{text}"
        return text

    def pretend(self, values, status):
        """Makes a StatefulSet with that status. No controller runs yet."""
        self.must(f"""kubectl delete --ignore-not-found statefulset/pando
            helm template pando {CHART} --set {values} -s templates/members.yaml | kubectl apply -f -""")
        counts = dict.fromkeys(("replicas", "readyReplicas", "availableReplicas", "updatedReplicas", "currentReplicas"),
                               self.get("statefulset/pando")["spec"]["replicas"])
        status = {"observedGeneration": 1, "currentRevision": "old", "updateRevision": "old"} | counts | status
        status["availableReplicas"] = min(status["availableReplicas"], status["readyReplicas"])
        self.kubectl("patch", "statefulset/pando", "--subresource=status", "-p", json.dumps({"status": status}))


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    apps.prefer("kubernetes-helm")
    apps.prefer("kubernetes-client")
    ensemble.must_enter()


@pytest.fixture(scope="module")
def k(t):
    with contextlib.ExitStack() as stack:
        cluster = Cluster(t, stack)
        yield cluster


def test_refusals(t, k):
    render = f"helm template pando {CHART} -s templates/members.yaml --set "
    by_chart, by_policy = " --dry-run=server --take-ownership", " | kubectl apply --dry-run=server -f -"
    k.must(f"helm template pando {CHART} -s templates/guard.yaml | kubectl apply -f -")
    k.pretend("members=3", {})
    k.server.wait_until(lambda: k.shell(render + "members=5" + by_policy)[0], "the admission policy")
    for values, status, changes in CHANGES:
        k.pretend(values, status)
        for change, refusal in changes.items():
            for way in by_chart, by_policy:
                code, text = k.shell(f"{render}{values},{change}{way}")
                t.ok(code == 1 and refusal in text if refusal else code == 0,
                     f"{change} after {values}, {status},{way}: {text[-400:]}")
    t.ok("AdmissionPolicy" not in k.must(f"helm install third {CHART} --dry-run=server"), "Helm needs no policy")


def test_plain_manifests(t, k):
    t.eq(k.must("tools/deploy/container/render"), (image.FOLDER / "kubernetes.yaml").read_text(), "the manifests")
    t.eq(k.must(f"helm show chart {CHART}").split()[-1], re.search(r"\d\S+", k.must("pando version"))[0], "the version")
    k.must("kubectl -n plain apply --validate=strict --warnings-as-errors -f tools/deploy/container/")
    controllers = k.run(kube.program("kube-controller-manager"), "--kubeconfig", k.env["KUBECONFIG"], "--secure-port",
                        "0", "--leader-elect=false", "--controllers", "statefulset,job,serviceaccount")
    controllers.wait_until(lambda: len(k.get("-n", "plain", "pods")["items"]) == 4, "three members and the import")


def test_values(t, k):
    expect(t, k.shell(f"helm lint --strict {CHART}"), 0)
    for value, says in (("members=0", "members"), ("tls.secretName=x", "secretName"),
                        ("accounts.required=true", "need TLS"),
                        ("tls.secret=x,accounts.passwordSecret=x", "super user")):
        expect(t, k.shell(f"helm template {CHART} --set {value}"), 1, says)
    (k.folder / "other.json").write_text(json.dumps({
        "members": 1, "replicas": 0, "onePerNode": False, "storage": {"size": "3Gi", "className": "fast"},
        "nodeSelector": {"disk": "ssd"}, "tolerations": [{"operator": "Exists"}], "etcd": True,
        "image": {"tag": "1", "pullSecrets": [{"name": "registry"}]},
        "settings": {"jute.maxbuffer": 4000000, "logFormat": "text", "quorumListenOnAllIPs": False,
                     "backupDir": "", "backupCommand": "echo $$"}}))
    k.must(f"helm -n plain install other {CHART} -f other.json")
    spec = k.get("-n", "plain", "statefulset/other-pando")["spec"]
    claim = spec["volumeClaimTemplates"][0]["spec"]
    t.eq((spec["replicas"], claim["storageClassName"], claim["resources"]["requests"]), (0, "fast", {"storage": "3Gi"}),
         "pods and storage")
    settings = {one["name"]: one.get("value") for one in spec["template"]["spec"]["containers"][0]["env"]}
    t.eq({name: value for name, value in settings.items() if "BACKUP" in name},
         {"PANDO_CFG_BACKUP_COMMAND": "echo $$$$"}, "backups are off, and dollar signs are escaped")
    t.eq([value for name, value in settings.items() if re.search("JUTE|FORMAT|LISTEN", name)],
         ["4000000", "text", "false"], "settings replace the chart's own")


def test_platforms(t, k):
    render = f"helm template pando {CHART} --set tls.secret=x,accounts.superUser=x,accounts.superUserSecret=x," \
        "accounts.passwordSecret=x,priorityClassName=high,podAnnotations.team=shop,userId=auto,global.storageClass=all"
    for more in "", ",maintenance=true":
        text = k.must(render + more)
        t.eq(re.findall("runAsUser|runAsGroup|fsGroup:", text), [], "the ids that OpenShift would reject")
        t.eq(text.count('priorityClassName: "high"'), text.count("runAsNonRoot"), "pods with the priority class")
    k.must(render.replace("pando", "fourth", 1) + " | kubectl apply --dry-run=server --warnings-as-errors -f -")
    expect(t, k.shell(render), 0, "team: shop", 'storageClassName: "all"')
    expect(t, k.shell(render + ",storage.className=own"), 0, 'storageClassName: "own"')
    text = k.must(f"helm package {CHART} --version 1.2.3+0123abc; helm template pando-1.2.3*.tgz")
    t.eq(set(re.findall("image: (.*)", text)), {'"pando:1.2.3"'}, "the images of a chart that Flux has packaged")


def test_previous_chart(t, k):
    """An upgrade that reuses its values, which lack the newer keys."""
    if k.shell(f"git -C {pandotest.ROOT} cat-file -e {releases.LAST_COMMIT}")[0]:
        t.skip("this checkout lacks the history")
    k.must(f"""mkdir previous; git -C {pandotest.ROOT} archive {releases.LAST_COMMIT}:{CHART} | tar -xC previous
        helm install old ./previous --set replicas=0,image.tag=same""")
    expected = k.get("statefulset/old-pando")["spec"]
    expected["template"]["spec"]["containers"][0].update(
        resizePolicy=[{"resourceName": "memory", "restartPolicy": "RestartContainer"}])
    k.must(f"helm upgrade old {CHART} --reuse-values")
    t.eq(k.get("statefulset/old-pando")["spec"], expected, "the StatefulSet, which gains only the policy")
    # Its volumes have no class, as do those of charts that ignored global.storageClass.
    k.must(f"helm upgrade old {CHART} --reuse-values --set global.storageClass=all")
    t.eq(k.get("statefulset/old-pando")["spec"], expected, "the StatefulSet, after a global class is set")
    apply = f"helm template old {CHART} -s templates/members.yaml --set replicas=0,global.storageClass=all%s | " \
        "kubectl apply --dry-run=server -f -"
    expect(t, k.shell(apply % ""), 1, "Forbidden")
    k.must(apply % ",storage.ignoreGlobalClass=true")


def test_bootstrap_permit(t, k):
    def permits(script):
        k.must(script)
        return k.try_kubectl("get", "configmap/new-pando-bootstrap").returncode == 0

    install, upgrade = (f"helm {verb} new {CHART} --set replicas=0,bootstrap=true" for verb in ("install", "upgrade"))
    t.ok("deadline:" not in k.must(f"helm template {CHART} --set bootstrap=true"), "no permit without a cluster")
    t.eq([permits(script) for script in (install, upgrade, "helm uninstall new")], [True, True, False], "its life")
    t.ok(not permits(f"{install}; {upgrade},maintenance=true"), "maintenance withdraws it")
    t.ok(not permits(f"{upgrade}; helm rollback new 1"), "neither an upgrade nor a rollback brings it back")
    t.ok(not permits(f"helm uninstall new; {install}; helm uninstall --no-hooks new; {install},bootstrap=false"),
         "an install for an import withdraws one that was left behind")


def test_closing(t, k):
    """The script of the accounts' pod, up to its first pause."""
    text = k.must(f"""helm template pando {CHART} -s templates/accounts.yaml \\
        --set tls.secret=x,accounts.required=true,accounts.superUser=x,accounts.superUserSecret=x |
        kubectl create --dry-run=client -o json -f -""")
    script = json.loads(text)["spec"]["template"]["spec"]["containers"][0]["args"][-1]

    ports = {}

    def member(settings, is_first=False):
        """With the chart's settings for the tree's origin."""
        port = web.Port()
        server = t.server({**roles.SETTINGS, "maxSessionTimeout": 10000,  # which a restored tree waits for
                           "httpAddress": port.address, "enforce.auth.schemes": "user", **settings}, start=False)
        ports[server] = port.address.split(":")
        if is_first:
            pathlib.Path(server.data).mkdir()
            pathlib.Path(server.data, "initialize").touch()
        return server

    def mode_afterwards(server):
        host, port = ports[server]
        local, count = re.subn(r"for host in [^;]*;", f"for host in {host};", script.replace("/8080 ", f"/{port} "))
        assert count == 1
        k.must(f"PATH={pathlib.Path(TOOL).parent}:$PATH; export PANDO_SERVERS={server.hosts} PANDO_AUTH={roles.ROOT}\n"
               "sleep() { exit; }\n" + local)
        return roles.run_as(t, server.hosts, "access mode").strip()

    required = {"db.autocreate": "false", "enforce.auth.enabled": "true"}
    with member(required, True) as new, member(required) as restored, member({"db.autocreate": "false"}, True) as old:
        for server in new, old:
            server.start()
            roles.run_as(t, server.hosts, "create /early")
        roles.run_as(t, new.hosts, f"backup {k.folder}/backup")
        old.settings.update(required)
        old.restart()
        t.eq(mode_afterwards(old), "off", "a tree that was in use before logins were required")
        t.eq(mode_afterwards(new), "enforce", "a new tree whose first client was quicker")
        subprocess.run([restored.path, "--data", restored.data, "--set", "maxSessionTimeout=10000", "--restore",
                        k.folder / "backup"], check=True)
        restored.start()
        t.eq(mode_afterwards(restored), "off", "a tree with data from elsewhere")


def test_manage_in_a_pod(t, k):
    """Its service account has the parts of the role `edit`, and the release has another version of the chart."""
    k.must(f"""helm package {CHART} --version 0.7.0; helm install inside pando-0.7.0.tgz --set {IDLE}
        kubectl create serviceaccount editor
        for part in edit view; do
            kubectl create rolebinding $part --clusterrole system:aggregate-to-$part --serviceaccount shop:editor
        done
        account=run/secrets/kubernetes.io/serviceaccount; mkdir -p $account
        kubectl create token editor >$account/token; printf shop >$account/namespace; cp {k.ca.cert} $account/ca.crt""")
    host, port = k.port.address.split(":")
    in_pod = f"env -u KUBECONFIG KUBERNETES_SERVICE_HOST={host} KUBERNETES_SERVICE_PORT={port} " \
        """unshare --mount sh -ec 'mount -n --bind run /var/run; exec "$@"' sh """
    k.server.wait_until(lambda: k.shell(in_pod + "kubectl get secrets,pods")[0] == 0, "the roles")
    expect(t, k.shell(f"{in_pod}{MANAGE} --release inside set {RESTART}"), 0, "changes pando's version from 0.7.0")
    expect(t, k.shell(f"{in_pod}{MANAGE} --release inside backup file"), 1, "cannot copy a backup from a pod")


def test_manage_after_kubectl(t, k):
    k.must(f"""helm install edited {CHART} --set {IDLE}
        kubectl set resources statefulset/edited-pando --limits=memory=3Gi --requests=memory=2Gi""")
    change = f"{MANAGE} --release edited set resources.limits.memory="
    *_, refusal, advice = expect(t, k.shell(change + "4Gi,podAnnotations.a=1"), 1, "without Helm").splitlines()
    t.ok("resources.limits.memory" in refusal and "resources.requests.memory" in refusal, refusal)
    expect(t, k.shell(f"{advice}; {change}5Gi; kubectl get statefulset/edited-pando -o yaml"), 0, "memory: 5Gi")


def test_manage_after_argo(t, k):
    k.must(f"""helm install taken {CHART} --set {IDLE}
        helm get manifest taken | kubectl apply --field-manager=argocd-controller -f -""")
    expect(t, k.shell(f"{MANAGE} --release taken import job.yaml"), 1, "manage: argocd-controller manages")
