"""Kubernetes' control plane for tests, without kubelets. Call ensemble.must_enter() first."""

import functools
import json
import pathlib
import subprocess
import tempfile

import apps
import pki
import web
from programs import PATIENCE, Service

program = functools.partial(apps.program, "kubernetes-server")
kubectl = functools.partial(apps.program, "kubernetes-client", "kubectl")
SERVICES = "10.96.0.0/16"


def configmap(name, value="1"):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"value": value}}


def definition(kind):
    """Of a custom resource in example.com/v1."""
    plural = kind.lower() + "s"
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": plural + ".example.com"},
            "spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": plural, "kind": kind},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {
                         "type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}}


class ApiServer:
    """One with these options for its store, and a kubectl that knows only this one."""

    def __init__(self, stack, *store_options):
        self.stack, self.store_options, self.server = stack, store_options, None
        self.folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-")))
        self.ca = pki.CA(str(self.folder))
        self.serving = self.ca.member("apiserver", key="rsa:2048")
        admin = self.ca.client("admin", subject="/O=system:masters/CN=admin")
        self.port = web.Port(context=self.ca.context(admin), patience=PATIENCE)
        (self.folder / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": "https://" + self.port.address,
                                                      "certificate-authority": self.ca.cert}}],
            "users": [{"name": "admin", "user": {"client-certificate": admin.cert, "client-key": admin.key}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin", "namespace": "shop"}}]}))
        self.env = {"HOME": str(self.folder), "KUBECONFIG": str(self.folder / "kubeconfig")}

    def run(self, *command):
        return self.stack.enter_context(Service(command, env=self.env, cwd=self.folder))

    def start(self):
        self.server = self.run(
            program("kube-apiserver"), *self.store_options,
            "--bind-address", web.HOST, "--advertise-address", web.HOST, "--secure-port", str(self.port.number),
            "--endpoint-reconciler-type", "none", "--service-cluster-ip-range", SERVICES,
            "--tls-cert-file", self.serving.cert, "--tls-private-key-file", self.serving.key,
            "--client-ca-file", self.ca.cert, "--service-account-issuer", "https://" + self.port.address,
            "--service-account-key-file", self.serving.cert, "--service-account-signing-key-file", self.serving.key,
            "--cert-dir", self.folder)
        self.wait_ready()

    def wait_ready(self):
        self.server.wait_until(lambda: self.port.status("/readyz") == 200, "the API server")

    def try_kubectl(self, *words, data=None):
        return subprocess.run([kubectl(), *words], input=json.dumps(data), capture_output=True, text=True, env=self.env,
                              timeout=PATIENCE, check=False)

    def kubectl(self, *words, data=None):
        done = self.try_kubectl(*words, data=data)
        assert done.returncode == 0, "kubectl %s: %s" % (" ".join(words), done.stderr)
        return done.stdout

    def get(self, *words):
        return json.loads(self.kubectl("get", "-o", "json", *words))

    def create(self, *items):
        self.kubectl("create", "--validate=false", "-f", "-", data={"apiVersion": "v1", "kind": "List", "items": items})

    def watch(self, path):
        return self.run(kubectl(), "get", "--raw", path)
