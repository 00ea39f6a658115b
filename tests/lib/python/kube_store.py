"""Three members with kubeadm's certificates, in a private network: pandod as docs/start/etcd.md configures it, or etcd
3.5 as kubeadm does. Each has one of the guide's addresses, on the loopback interface."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import ssl
import subprocess

import apps
import command
import etcd_cluster
import kube
import pages
import pandotest
import web
import wires

PKI = "/etc/kubernetes/pki"
GUIDE = pages.blocks(pages.ROOT / "docs" / "start" / "etcd.md")
NUMBERS = (1, 2, 3)


def guide_block(text):
    """The one code block of the guide that has this text."""
    block, = (one.text for one in GUIDE if text in one.text)
    return block


class Member(pandotest.Server):
    def __init__(self, number, first):
        super().__init__(port=2281, start=False)
        self.number, self.host = number, wires.host(number)
        self.endpoint = self.endpoints = "https://%s:2379" % self.host
        self.pki = pathlib.Path(self.folder, "pki")
        wires.add_loopback_address(self.host)
        if first:
            shutil.copytree(first.pki, self.pki, ignore=shutil.ignore_patterns("server.*", "peer.*"))
        for name in [] if first else ["etcd-ca", "etcd-healthcheck-client", "apiserver-etcd-client"]:
            self.kubeadm("certs", name)
        for name in "etcd-server", "etcd-peer":
            self.kubeadm("certs", name)
        context = ssl.create_default_context(cafile=self.pki / "etcd/ca.crt")
        context.load_cert_chain(self.pki / "etcd/healthcheck-client.crt", self.pki / "etcd/healthcheck-client.key")
        self.gateway = web.Port(2379, context, self.host, patience=kube.PATIENCE)

    def localise(self, text):
        return text.replace(PKI, str(self.pki))

    def kubeadm(self, *phase, cluster_settings=""):
        """Its output. It gets no container runtime and no programs, and writes only below this member's directory."""
        version = "apiVersion: kubeadm.k8s.io/v1beta4\n"
        node = {"name": "node%d" % self.number, "criSocket": "unix://%s/no-runtime" % self.folder}
        config = pathlib.Path(self.folder, "kubeadm.yaml")
        config.write_text(
            "%skind: InitConfiguration\nlocalAPIEndpoint: {advertiseAddress: %s}\nnodeRegistration: %s\n---\n"
            "%skind: ClusterConfiguration\nkubernetesVersion: v1.34.3\ncertificatesDir: %s\n%s\n"
            % (version, self.host, json.dumps(node), version, self.pki, self.localise(cluster_settings)))
        done = subprocess.run([kube.program("kubeadm"), "init", "phase", *phase, "--config", config], text=True,
                              env={"PATH": self.folder, "HOME": self.folder, "KUBEADM_INIT_DRYRUN_DIR": self.folder},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        assert done.returncode == 0, done.stdout
        return done.stdout

    def is_healthy(self):
        assert self.process.poll() is None, self.output.text()
        try:
            return self.gateway.status("/health") == 200
        except OSError:
            return False

    def leads(self):
        return self.gateway.metrics().get("etcd_server_is_leader") == 1


class PandoMember(Member):
    def command(self):
        lines = self.localise(guide_block("sslQuorum")).replace("/var/lib/pando", self.data).splitlines()
        config = pathlib.Path(self.folder, "pando.conf")
        own = [line.replace(wires.host(1), self.host).replace("Id=1", "Id=%d" % self.number) for line in lines[:3]]
        config.write_text("\n".join(own + lines[3:]) + "\n")
        return [pandotest.Pandod.path, "-c", config]


class EtcdMember(Member):
    real = True

    def command(self):
        peers = {number: "https://%s:2380" % wires.host(number) for number in NUMBERS}
        options = {"name": "m%d" % self.number, "data-dir": self.data, "log-level": "error", "snapshot-count": 10000,
                   "listen-client-urls": self.endpoint, "advertise-client-urls": self.endpoint,
                   "listen-peer-urls": peers[self.number], "initial-advertise-peer-urls": peers[self.number],
                   "initial-cluster": ",".join("m%d=%s" % peer for peer in peers.items()),
                   "experimental-watch-progress-notify-interval": "5s",
                   "experimental-peer-skip-client-san-verification": "true"}  # on loopback, the source is the target
        for prefix, name in ("", "server"), ("peer-", "peer"):
            options.update({prefix + "client-cert-auth": "true", prefix + "trusted-ca-file": self.pki / "etcd/ca.crt",
                            prefix + "cert-file": "%s/etcd/%s.crt" % (self.pki, name),
                            prefix + "key-file": "%s/etcd/%s.key" % (self.pki, name)})
        return ["etcd", *("--%s=%s" % option for option in options.items())]


class Store(etcd_cluster.Cluster):
    def __init__(self, stack, real):
        apps.prefer("etcd")
        self.real, self.members = real, []
        for number in NUMBERS:
            member = (EtcdMember if real else PandoMember)(number, self.members[0] if self.members else None)
            self.members.append(member)
            stack.callback(member.close)
        self.first = self.members[0]
        self.mend()

    def __iter__(self):
        return iter(self.members)

    def running(self):
        return [member for member in self if member.process is not None]

    def mend(self):
        """With more patience than usual, since a thousand connections want a handshake with a member that starts."""
        for member in self:
            if member.process is None:
                member.spawn()
        for member in self:
            pandotest.wait_until(member.is_healthy, "/health of " + member.endpoint, kube.PATIENCE, pause=0.5)

    def wait_leader(self):
        return pandotest.wait_until(lambda: next(filter(Member.leads, self.running()), None), "a leader", pause=0.2)

    def shell(self, *scripts, **variables):
        """Runs them in the guide's shell of the administrator, in the first member's directory; their output."""
        script = self.first.localise("\n".join([guide_block("export PANDO_SERVERS"), *scripts]))
        path = ":".join(map(str, (kube.kubectl().parent, pathlib.Path(command.TOOL).parent,
                                  pages.ROOT / "tools/deploy/etcd", os.environ["PATH"])))
        out, err = (pathlib.Path(self.first.folder, name) for name in ("shell.out", "shell.err"))
        with out.open("w") as stdout, err.open("w") as stderr:
            shell = subprocess.Popen(["bash", "-euo", "pipefail", "-c", script], cwd=self.first.folder,
                                     env={"PATH": path, **variables}, stdin=subprocess.DEVNULL, stdout=stdout,
                                     stderr=stderr, start_new_session=True)
        try:
            assert shell.wait(kube.PATIENCE) == 0, out.read_text()[-3000:] + err.read_text()[-3000:]
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
        return out.read_text()

    def api_server_options(self):
        pki = self.first.pki
        return ["--etcd-servers", self.endpoints, "--etcd-cafile", pki / "etcd/ca.crt",
                "--etcd-certfile", pki / "apiserver-etcd-client.crt",
                "--etcd-keyfile", pki / "apiserver-etcd-client.key"]
