"""For the tests of the chart: a cluster, the guide's commands, and a node for each case."""

import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import time

import apps
import attached
import built
import debian
import exits
import image
import kubelet
import pages
import pandotest
import releases
from command import expect, pando
from machines import call, until
from programs import Service

RELEASE = releases.LAST
RELEASE_COMMIT = releases.COMMITS[RELEASE]
CHART = "tools/deploy/container/chart"
SMALL = f"onePerNode=false,resources.requests.cpu=50m,resources.requests.memory=64Mi,image.repository={kubelet.IMAGE}"
ADMIN = "pando --ca pki/ca.crt --cert pki/admin.crt --key pki/admin.key --timeout 60s -s pando"
INSTALL = f"helm install pando {CHART} --set {SMALL}\n"
AT_ONCE = " --set bootstrap=true --wait"
ROLLOUT = "kubectl rollout status statefulset/pando"
PATIENCE = 900
RESTART = "settings.maxClientCnxns=500"
ONE_IS_MISSING = "Waiting for 1 pods to be ready"
MANAGE = "tools/deploy/container/manage"
# `apply` is `change` without the wait.
WITH_RELEASE = f'apply() {{ helm upgrade pando {CHART} --reuse-values --set "$1"; }}\n'
# As Argo CD works, except that nothing is pruned and no hook is waited for.
WITHOUT_RELEASE = f"""apply() {{
    helm template pando {CHART} -f secure.yaml --set "$(cat values),$1" |
        kubectl apply --field-manager=argocd-controller -f - && printf ,%s "$1" >>values
}}
change() {{ apply "$1" && {ROLLOUT}; }}\n"""


def guide(text):
    """The block with that text, for this test's namespace and its one node."""
    block = pages.block("docs/operate/containers.md", text).replace(".default.", ".shop.")
    return block.replace(f"install pando {CHART}", f"install pando {CHART} --set {SMALL}")


def members(port=2181):
    return ",".join(f"pando-member-{i}:{port}" for i in range(3))


def advised(text, case=None):
    """The values that a refusal or the notes name, step by step; with a case, only in the sentence about that."""
    if case:
        text = text.split(case)[1].split(". ")[0]
    return re.findall(r"\b(?:members|replicas|updateStrategy|maintenance)=\w+(?:,\w+=\w+)*", text)


def commands_in(notes):
    found = re.findall(r"kubectl -n .*", notes)
    assert found, notes
    return found


def is_ready(pod):
    return "deletionTimestamp" not in pod["metadata"] and any(
        (one["type"], one["status"]) == ("Ready", "True") for one in pod["status"].get("conditions", ()))


def report_crashes(watch):
    """The kubelet restarts a container, so nothing else would show them."""
    exits.supervised("a container", set(map(int, re.findall(r'"exitCode":(\d+)', watch.output.text()))))


class Cluster(kubelet.Node):
    def __init__(self, stack):
        super().__init__(stack)
        (self.folder / "tools").symlink_to(pages.ROOT / "tools")
        self.create({"apiVersion": "v1", "kind": "Namespace",
                     "metadata": {"name": "shop", "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        stack.callback(report_crashes, self.watch("/api/v1/pods?watch=1&timeoutSeconds=86400"))
        self.add_volumes(12)
        change = guide("manage set").replace("image.tag=VERSION", '"$1"')
        self.functions = f"change() {{ {change} }}\n{WITH_RELEASE}"
        self.has_release = True
        self.place = {"cwd": self.folder,
                      "env": image.environment({name: self.env[name] for name in ("HOME", "KUBECONFIG")})}

    def shell(self, script):
        """As if it were pasted: a command that fails does not stop the next."""
        done = subprocess.run(["bash", "-c", f"exec 2>&1\n{self.functions}{script}"], input="", stdout=subprocess.PIPE,
                              text=True, timeout=PATIENCE, check=False, **self.place)
        return done.returncode, done.stdout

    def must(self, script):
        status, text = self.shell("set -e\n" + script)
        pandotest.count_check()
        assert status == 0, f"{script}\n{text}"
        return text

    @contextlib.contextmanager
    def waiting(self, script, says):
        """Pastes a script that cannot finish yet, and yields its process once it says so. Leaving interrupts it."""
        with Service(["bash", "-c", self.functions + script], start_new_session=True, **self.place) as shell:
            assert shell.output.wait_line(lambda line: says in line, PATIENCE), f"no {says!r} from {script}"
            yield shell.process
            if shell.process.poll() is None:
                os.killpg(shell.process.pid, signal.SIGKILL)

    def interrupt(self, script, says):
        with self.waiting(script, says) as process:
            assert process.poll() is None, f"{script} has ended"

    def eventually(self, script):
        until(script, lambda: self.shell(script)[0] == 0 or time.sleep(1))

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.get("pods", "-l", "app.kubernetes.io/name=pando")["items"]}

    def uids(self):
        return {pod["metadata"]["uid"] for pod in self.pods().values()}

    def wait_for(self, field, count):
        self.must(f"kubectl wait --timeout=4m --for=jsonpath='{{.status.{field}}}'={count} statefulset/pando")

    def bootstrap(self, notes=None):
        """As the notes say, or else the guide."""
        for line in commands_in(notes) if notes else guide("/data/initialize").splitlines():
            if "initialize" in line:
                self.eventually(line)
        if not notes:
            self.must(ROLLOUT)

    def claim(self, name):
        self.create({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
                     "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}})
        return self.volume(name)

    def volume(self, claim):
        return pathlib.Path("/var/lib/volumes", until(claim, lambda: self.get("pvc", claim)["spec"].get("volumeName")))

    def remove_spare_volumes(self):
        spare = [one["metadata"]["name"] for one in self.get("pv")["items"] if "claimRef" not in one["spec"]]
        self.kubectl("delete", "--wait=false", "pv", *spare)

    @contextlib.contextmanager
    def down(self, pod):
        """Meanwhile its volume cannot be mounted, and there is no other to be had. It need not exist yet."""
        pods = self.pods()
        volume = self.volume("data-" + pod) if pods else self.claim("data-" + pod)
        away = volume.rename(volume.with_suffix(".away"))
        if pods:
            self.remove_spare_volumes()
            self.kubectl("delete", "pod", pod)
            self.wait_for("readyReplicas", len(pods) - 1)
        yield
        away.rename(volume)
        self.add_volumes(6)

    @contextlib.contextmanager
    def harmless(self, applications, what, ready=2):
        """Meanwhile so many pods must stay ready, and the applications must come to no harm."""
        path = "/api/v1/namespaces/shop/pods?labelSelector=app.kubernetes.io/name=pando"
        before = json.loads(self.kubectl("get", "--raw", path))
        watch = self.watch(f"{path}&watch=1&resourceVersion={before['metadata']['resourceVersion']}")
        yield
        # Without any pod, sessions survive only if the kubelet is fast enough.
        (applications.check if ready else applications.check_after_stop)(what)
        assert watch.process.poll() is None, "the watch of the pods has ended"
        events = list(watch.output.lines)
        watch.kill()
        state = {pod["metadata"]["name"]: is_ready(pod) for pod in before["items"]}
        for pod in (json.loads(line)["object"] for line in events):
            state[pod["metadata"]["name"]] = is_ready(pod)
            assert sum(state.values()) >= ready, f"too few pods were ready during {what}: {state}"
        print("# done:", what.splitlines()[0], flush=True)

    def step(self, applications, script, ready=2):
        with self.harmless(applications, script, ready):
            return self.must(script)

    def changes_nothing(self, t, script, status, *says):
        """No pod is replaced, and no claim deleted."""
        before = self.uids()
        text = expect(t, self.shell(script), status, *says)
        t.eq(self.uids(), before, f"the pods after {script}")
        t.ok("Terminating" not in self.kubectl("get", "pvc"), f"the claims after {script}")
        return text

    def refuses(self, t, values, *says):
        return self.changes_nothing(t, "apply " + values, 1, *says)

    def wait_for_voters(self, count, client=ADMIN):
        self.eventually(f"[ $({client} members | grep -c :participant) = {count} ] && {client} status --strict")


def install(k, values="members=3", adapt=str):
    """With TLS and accounts, but no bootstrap. Returns the notes."""
    (k.folder / "secure.yaml").write_text(adapt(guide("superUser:")))
    (k.folder / "app.password").write_text("tulip")
    script = adapt(guide("-f secure.yaml")).rstrip().removesuffix(AT_ONCE)
    if k.has_release:
        return k.must(f"{script} --set {values}")
    k.must(script.split("helm install")[0] + "apply " + values)
    k.eventually("kubectl patch --dry-run=server statefulset/pando -p 'spec: {replicas: 1}' 2>&1 | grep members=1")
    return None


def add_team(k):
    """Returns how the applications reach the ensemble."""
    password = k.must(f"{ADMIN} team add shop 2>/dev/null").strip()
    k.must(f"{ADMIN} access close --force")
    return attached.Target(members(), etcd=members(port=2379), ca=k.folder / "pki/ca.crt", login="shop:" + password,
                           long_outages=True)


def install_secure(k, **options):
    install(k, **options)
    k.bootstrap()
    return add_team(k)


def login(password):
    return f"PANDO_AUTH=digest:app:{password} pando --ca pki/ca.crt -s pando whoami"


def replace_certificate(k, more_names):
    k.must(f"{MANAGE} certificates pki '{more_names}'")


def new_volume(*pods):
    return re.sub(r"(\S+-)0", lambda name: " ".join(f"{name[1]}{n}" for n in pods), guide("--wait=false"))


def without_release(case, t, k):
    """The admission policy refuses in place of the chart."""
    k.has_release = False
    k.functions += WITHOUT_RELEASE
    (k.folder / "values").write_text(SMALL)
    case(t, k)


def restore(options="--yes"):
    return f"{guide('restore pando.backup').strip()} {options}"


def prepare_import(k, data, member=0):
    volume = k.claim("data-zookeeper-0")
    call("cp", "-rT", data, volume)
    call("chown", "-R", "1000:1000", volume)
    job = (image.FOLDER / "kubernetes-import.yaml").read_text().replace("image: pando", "image: " + kubelet.IMAGE)
    (k.folder / "kubernetes-import.yaml").write_text(re.sub(r'(data-pando-|value: ")0', rf"\g<1>{member}", job))


def load_release(k, packages):
    released = k.folder / "released"
    for package in packages.glob("*.deb"):
        call("dpkg-deb", "--extract", package, released)
    call("tar", "-xC", released,
         input=subprocess.check_output(["git", "-C", pages.ROOT, "archive", RELEASE_COMMIT, CHART]))
    tag = re.search(r"^version: (.*)", (released / CHART / "Chart.yaml").read_text(), re.M)[1]
    kubelet.load_pando(tag, released / "usr/sbin/pandod")


def run_case(t, k, case):
    try:
        case(t, k)
    except (AssertionError, TimeoutError, subprocess.TimeoutExpired) as error:
        print(getattr(error, "output", ""), k.shell("""kubectl get pods,pvc; kubectl events --types=Warning | tail
            for pod in $(kubectl get pods -o name); do kubectl logs --prefix --tail=8 $pod; done""")[1])
        raise


@contextlib.contextmanager
def cluster_for(name):
    """Takes this process into a node of its own, for the case of that name. It takes up to half a core and 1 GiB."""
    attached.need()
    kubelet.need()
    apps.prefer("kubernetes-helm")
    apps.prefer("kubernetes-client")
    packages = name.startswith("released") and debian.released_packages(RELEASE_COMMIT)
    kubelet.isolate()
    with contextlib.ExitStack() as stack:
        k = Cluster(stack)
        if packages:
            load_release(k, packages)
        kubelet.load_pando(re.search(r"\d\S+", pando("version")[1])[0], built.PANDOD)
        yield k
