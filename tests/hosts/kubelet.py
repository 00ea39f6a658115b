"""A Kubernetes cluster of one real node: containerd, the kubelet, kube-proxy, CoreDNS and the control plane.

It lives in namespaces and cgroups that isolate() makes and removes, and has no default route."""

import contextlib
import hashlib
import io
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tarfile
import tempfile
import uuid

import apps
import command
import image
import kube
import machines
import pandotest
import workers
from machines import INSIDE, call, until

ADDRESS, DNS, PODS = "10.244.0.1", "10.244.0.2", "10.244.0.0/16"
IMAGE = "registry.example.net/pando"
# The kubelet insists on these. They are the whole machine's, so it is shown plain files.
SYSCTLS = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
           "kernel/keys/root_maxkeys": 1000000, "kernel/keys/root_maxbytes": 25000000}
CONTAINERD = """version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.example.net/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/run/cni.d"}
"""
# The longest cache in common use.
COREFILE = """.:53 {
    bind %s
    kubernetes cluster.local in-addr.arpa {
        kubeconfig %s test
        ttl 30
    }
    cache 30
}
"""


def write(path, text):
    path = pathlib.Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text if isinstance(text, str) else json.dumps(text))
    return path


def hierarchies():
    """(controllers, mount point, this process's directory) of each cgroup hierarchy; version 2 has no controllers."""
    for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, own = line.split(":", 2)
        point = pathlib.Path("/sys/fs/cgroup", controllers.removeprefix("name=") or "unified")
        if point.exists():
            yield controllers, point, point / own.lstrip("/")


def remove_cgroup(top):
    with contextlib.suppress(OSError):
        for directory, _, _ in os.walk(top, topdown=False):
            os.rmdir(directory)
    return not top.exists()


def run_inside():
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.ExitStack() as stack:
        work = stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-"))
        cgroups = [own / os.path.basename(work) for _, _, own in hierarchies()]
        for cgroup in cgroups:
            cgroup.mkdir()
            stack.callback(until, f"the removal of {cgroup}", lambda top=cgroup: remove_cgroup(top))
            for name in "cpuset.cpus", "cpuset.mems":
                if (cgroup / name).exists():
                    write(cgroup / name, (cgroup.parent / name).read_text())
            # By default, the node's thirty processes together would get the CPU time of one on a busy machine.
            if (cgroup / "cpu.shares").exists():
                write(cgroup / "cpu.shares", "4096")
        env = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        # The shell reaps orphans, and everything ends with it.
        return workers.run_again(
            ["unshare", "--net", "--mount", "--pid", "--ipc", "--uts", "--cgroup", "--fork", "--kill-child",
             "--mount-proc", "sh", "-c", '"$@"; exit', "sh"],
            preexec_fn=lambda: [write(cgroup / "cgroup.procs", "0") for cgroup in cgroups],
            env=env | {INSIDE: work, "TMPDIR": work})


def need():
    """Skips the test unless a node can run here."""
    machines.need("containerd", "runc", "iptables", "conntrack", "nft", "etcd")
    if not any(controllers == "memory" for controllers, _, _ in hierarchies()):
        pandotest.skip("the kubelet's test needs cgroup v1")


def isolate():
    """Runs this process's cases again in new namespaces and cgroups, and returns only there."""
    mounted = list(hierarchies())
    if INSIDE not in os.environ:
        os._exit(run_inside())
    work = pathlib.Path(os.environ[INSIDE])
    call("mount", "-t", "sysfs", "-o", "ro", "sysfs", "/sys")
    call("mount", "-t", "tmpfs", "cgroups", "/sys/fs/cgroup")
    for controllers, point, _ in mounted:
        point.mkdir()
        call("mount", "-t", *(["cgroup", "-o", controllers] if controllers else ["cgroup2"]), "cgroup", point)
    for directory in "/proc/sys", "/proc/sys/net":
        call("mount", "--bind", directory, directory)
    call("mount", "-o", "remount,bind,ro", "/proc/sys")
    files = {"/proc/sys/" + name: f"{value}\n" for name, value in SYSCTLS.items()} | {
        "/etc/hosts": f"127.0.0.1 localhost\n{ADDRESS} node\n",
        "/etc/resolv.conf": f"nameserver {DNS}\nsearch shop.svc.cluster.local svc.cluster.local cluster.local\n"}
    for path, text in files.items():
        call("mount", "--bind", write(work / os.path.basename(path), text), path)
    for directory in "/run", "/var/lib", "/var/log":
        call("mount", "-t", "tmpfs", "node", directory)
    # On tmpfs, a member's files would count towards its memory.
    (work / "volumes").mkdir()
    call("mount", "--mkdir", "--bind", work / "volumes", "/var/lib/volumes")
    call("mount", "--make-rshared", "/")
    call("hostname", "node")
    call("ip", "-batch", "-", text=True, input=f"""link set lo up
        link add cni0 address 02:00:00:00:00:01 up type bridge
        addr add {ADDRESS}/16 dev cni0
        addr add {DNS}/16 dev cni0
        route add {kube.SERVICES} dev cni0\n""")


def archive(files):
    """A tar file of {name: bytes}."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, data in files.items():
            entry = tarfile.TarInfo(name.lstrip("/"))
            entry.size, entry.mode = len(data), 0o755
            tar.addfile(entry, io.BytesIO(data))
    return out.getvalue()


def load_image(name, programs, entry_point):
    """Gives containerd an image of these programs and their libraries, and the Containerfile's entry point."""
    libraries = re.findall(r"(?:(\S+) => )?(/\S+) \(0x", subprocess.check_output(["ldd", *programs], text=True))
    sources = {"/bin/" + os.path.basename(path): path for path in programs}
    sources |= {"/lib/" + library if library else path: path for library, path in libraries}
    sources["/bin/pando-entrypoint"] = image.entry_point()
    layer = archive({target: pathlib.Path(path).read_bytes() for target, path in sources.items()})
    config = {"os": "linux", "architecture": subprocess.getoutput("dpkg --print-architecture"),
              "config": {"Entrypoint": entry_point, "Env": ["PATH=/bin"], "User": image.instructions("USER")[0]},
              "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    call("ctr", "-n", "k8s.io", "images", "import", "-", stdout=subprocess.DEVNULL, input=archive(
        {"layer.tar": layer, "config.json": json.dumps(config).encode(),
         "manifest.json": json.dumps(manifest).encode()}))


def load_pando(tag, pandod):
    tools = map(shutil.which, ("bash", "sh", "cat", "grep", "ls", "rm", "sleep", "tail", "touch"))
    load_image(f"{IMAGE}:{tag}", [pandod, command.TOOL, *tools], ["pando-entrypoint"])


class Node(kube.ApiServer):
    def __init__(self, stack):
        super().__init__(stack, "--etcd-servers", "http://127.0.0.1:2379",
                         "--kubelet-preferred-address-types", "InternalIP")
        self.env["PATH"] = os.environ["PATH"]
        self.run("etcd", "--data-dir", "/var/lib/etcd")
        write("/run/cni.d/pods.conflist", {"cniVersion": "0.4.0", "name": "pods", "plugins": [{
            "type": "bridge", "bridge": "cni0", "isGateway": True, "hairpinMode": True,
            "ipam": {"type": "host-local", "routes": [{"dst": kube.SERVICES}],
                     "ranges": [[{"subnet": PODS, "rangeStart": "10.244.1.1", "gateway": ADDRESS}]]}}]})
        self.run("containerd", "-c", write("/run/containerd.toml", CONTAINERD))
        self.start()
        load_image("registry.example.net/pause:1", [shutil.which("sleep")], ["sleep", "infinity"])
        login = "--kubeconfig", self.env["KUBECONFIG"]
        alone = *login, "--secure-port", "0", "--leader-elect=false"
        # A busy scheduler can miss that a pod's claim was bound, and by default tries again only after five minutes.
        self.run(kube.program("kube-scheduler"), *alone, "--pod-max-in-unschedulable-pods-duration", "10s")
        self.run(kube.program("kube-controller-manager"), *alone, "--flex-volume-plugin-dir", "/run/plugins",
                 "--node-monitor-grace-period", "1h", "--pvclaimbinder-sync-period", "3s")
        self.kubelet = self.run(kube.program("kubelet"), *login, "--node-ip", ADDRESS, "--config", write(
            "/run/kubelet.json", {
                "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
                "protectKernelDefaults": True, "failCgroupV1": False, "failSwapOn": False, "oomScoreAdj": 0,
                "resolvConf": "", "clusterDNS": [DNS], "clusterDomain": "cluster.local", "syncFrequency": "10s",
                "volumePluginDir": "/run/plugins", "evictionHard": {"memory.available": "1Mi"},
                "imageGCHighThresholdPercent": 100, "authorization": {"mode": "AlwaysAllow"},
                "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}}))
        self.kubelet.wait_until(lambda: " Ready" in self.kubectl("get", "nodes"), "the node")
        self.run(kube.program("kube-proxy"), *login, "--cluster-cidr", PODS, "--conntrack-max-per-core", "0",
                 "--oom-score-adj", "0")
        self.run(apps.directory("coredns") / "bin/coredns", "-conf",
                 write("/run/Corefile", COREFILE % (DNS, self.env["KUBECONFIG"])))
        self.create({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "allowVolumeExpansion": True,
                     "provisioner": "kubernetes.io/no-provisioner", "metadata": {"name": "local", "annotations": {
                         "storageclass.kubernetes.io/is-default-class": "true"}}})

    def add_volumes(self, count):
        paths = [pathlib.Path("/var/lib/volumes", uuid.uuid4().hex) for _ in range(count)]
        for path in paths:
            path.mkdir(parents=True)
        anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        self.create(*({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": path.name}, "spec": {
            "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": str(path)},
            "storageClassName": "local", "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}}}}
            for path in paths))

    @contextlib.contextmanager
    def silenced(self, address):
        """As if that pod's node had died: its packets vanish, and nobody reports it."""
        rules = "".join(f"chain {hook} {{ type filter hook {hook} priority 0; ip saddr {address} drop; "
                        f"ip daddr {address} drop; }}\n" for hook in ("input", "forward", "output"))
        self.kubelet.process.send_signal(signal.SIGSTOP)
        try:
            call("nft", "-f", "-", text=True, input=f"table bridge dead {{\n{rules}}}\n")
            yield
        finally:
            self.kubelet.process.send_signal(signal.SIGCONT)
            call("nft", "delete", "table", "bridge", "dead")
