"""The archive of tools/package runs in an empty root. Another architecture's runs there under qemu-user."""

import contextlib
import os
import pathlib
import platform
import re
import shutil
import socket
import struct
import subprocess
import tempfile
import threading

import pytest

import ensemble
import pandotest
import shipped
from command import PATIENCE, expect
from terminal import Terminal
from variants import Variant

OPTIONS = {
    "arch": "amd64",
    "archive": None,  # test this file instead of that in build-package/
}
pytestmark = [pytest.mark.long, pytest.mark.install, pytest.mark.needs("no instruments")]
VARIANTS = [
    Variant("amd64", arch="amd64"),
    Variant("arm64", arch="arm64"),
]

CPUS = {"amd64": "x86_64", "arm64": "aarch64"}
HOSTS = {number: f"zoo{number}.test" for number in (1, 2, 3)}
ADMIN = ["--cert", "/prod/admin.crt", "--key", "/prod/admin.key"]
SECURE = [*ADMIN, "--ca", "/prod/ca.crt", "-s", ",".join(HOSTS.values())]


class Root:
    def __init__(self, path, archive, cpu):
        self.path, self.prefix = path, [shutil.which("unshare"), f"--root={path}"]
        path.mkdir()
        subprocess.run(["tar", "-xf", archive, "-C", path, "--strip-components=1"], check=True)
        if cpu != platform.machine():
            qemu = shutil.which("qemu-" + cpu) or pandotest.skip("qemu-user")
            self.prefix.append(qemu)
            shutil.copy(qemu, self.file(qemu))
            # The root has no ld.so.cache, so libraries go where the loader looks without one.
            for name, file in re.findall(r"(?:(\S+) => )?(/\S+)", subprocess.check_output(["ldd", qemu], text=True)):
                shutil.copy(file, self.file("/lib/" + name if name else file))

    def file(self, name):
        path = self.path / name.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def run(self, *words, program="/bin/pando", has_proc=False):
        prefix = self.prefix
        if has_proc:
            self.file("/proc").mkdir(exist_ok=True)
            prefix = [prefix[0], "--pid", "--fork", "--mount-proc", *prefix[1:]]
        done = subprocess.run([*prefix, program, *words], env={}, input="", stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=PATIENCE, check=False)
        return done.returncode, done.stdout


class Server(pandotest.Pandod):
    def __init__(self, root, *words):
        super().__init__(port=2181, start=False)
        self.words = [*root.prefix, "/sbin/pandod", *words]
        self.spawn()

    def command(self):
        return self.words


def serve_dns(sock):
    """zooN.test is 127.0.0.N."""
    while True:
        query, peer = sock.recvfrom(512)
        found = re.fullmatch(rb"\x04zoo(\d)\x04test\0\0\x01\0\x01", query[12:])
        record = struct.pack(">HHHIH4B", 0xc00c, 1, 1, 60, 4, 127, 0, 0, int(found[1])) if found else b""
        sock.sendto(query[:2] + struct.pack(">5H", 0x8180, 1, bool(found), 0, 0) + query[12:] + record, peer)


@pytest.fixture(scope="module")
def root(t):
    with tempfile.TemporaryDirectory(prefix="pando-test-") as work:
        archive = t.options.archive
        if not archive:
            archive, = shipped.build(t.options.arch).glob(f"pando-*-linux-{t.options.arch}.tar.gz")
            assert subprocess.check_output(["sha256sum", archive.name], cwd=archive.parent) in (
                archive.parent / "SHA256SUMS").read_bytes()
        ensemble.must_enter()
        root = Root(pathlib.Path(work, "root"), archive, CPUS[t.options.arch])
        with socket.socket(type=socket.SOCK_DGRAM) as dns:
            dns.bind(("127.0.0.1", 53))
            threading.Thread(target=serve_dns, args=(dns,), daemon=True).start()
            yield root


def test_standalone(t, root):
    with Server(root, "--data", "/data", "--set", "etcdAddress=127.0.0.1:2379") as server:
        assert server.ready(), server.stderr()
        expect(t, root.run("create", "/kept", "yes"), 0)
        t.eq(server.terminate(), 0, "exit status")
        expect(t, root.run("--check-data", "/data", program="/sbin/pandod"), 0)
        t.eq(subprocess.run([server.path, "--check-data", root.file("/data")], capture_output=True).returncode, 0,
             "an ordinary build reads its data")
        server.start()
        shell = Terminal([*root.prefix, "/bin/pando", "shell"], {"TERM": "dumb", "PANDO_HISTORY": ""})
        shell.prompt()
        shell.type("delete /kepté\r")  # without a locale, it must not lose the last letter
        shell.expect("delete")
        shell.prompt()
        shell.type("exit\r")
        shell.wait()
        expect(t, root.run("get", "/kept"), 0, "yes")
        job = [*root.prefix[2:], "/bin/pando", "get", "/kept"]
        for recipe in "lock", "elect":
            expect(t, root.run(recipe, f"/{recipe}", "--", *job, has_proc=True), 0, "yes")
        root.file("/application.properties").write_text("word=grüß\n", encoding="latin-1")
        expect(t, root.run("config", "import", "/application.properties"), 0)
        expect(t, root.run("config", "get", "word"), 0, "grüß")
        expect(t, root.run("--kerberos", "get", "/kept"), 2, "SASL")


def test_readme(t, root):
    text, program = root.file("/share/doc/pando/README").read_text(), root.file("/sbin/pandod").read_bytes()
    versions = dict(re.findall(r"^    (\S+) +(?:\d:)?(\d[\d.]*)", text, re.M))
    for name in "openssl", "sqlite3", "libevent":
        t.ok(versions[name].encode() in program, f"pandod has {name} {versions[name]}")
    t.eq([name for name in versions if not root.file("/share/doc/pando/licenses/" + name).exists()], [], "licences")
    t.ok("/usr/local/sbin/pandod -c /etc/pando/" in root.file("/lib/systemd/system/pandod.service").read_text(), "unit")


def imitate_rhel(root):
    """Whoever tries to load one of its name services blocks on a FIFO."""
    root.file("/etc/nsswitch.conf").write_text("hosts: files myhostname resolve [!UNAVAIL=return] dns\n")
    os.mkfifo(root.file("/lib/libnss_myhostname.so.2"))
    root.file("/etc/hosts").write_text("127.0.0.1 local.test\n")
    root.file("/etc/resolv.conf").write_text("nameserver 127.0.0.1\n")
    shutil.copy(root.file("/prod/ca.crt"), root.file("/etc/pki/tls/certs/ca-bundle.crt"))


def member(root, number):
    files, address = "/prod/hosts/" + HOSTS[number], f"127.0.0.{number}"
    conf = root.file(files + "/pando.conf")
    text = conf.read_text().replace("/etc/pando", files).replace("/var/lib/pando", f"/data{number}")
    conf.write_text(text.replace("*", address).replace("AllIPs=true", "AllIPs=false"))
    root.file(f"/data{number}/initialize").touch()
    return Server(root, "-c", files + "/pando.conf", "--set", "secureClientPortAddress=" + address)


def is_healthy(root, members):
    """A member that loses a race to bootstrap executes itself again, which qemu-user cannot do."""
    for server in members:
        if server.process.poll() is not None:
            server.wait()
            assert "start pandod again" in server.output.text(), server.stderr()
            server.spawn()
    return root.run(*SECURE, "status")[0] == 0


def test_secure_ensemble(t, root):
    expect(t, root.run("setup", "/prod", *HOSTS.values()), 0)
    imitate_rhel(root)
    with contextlib.ExitStack() as stack:
        members = [stack.enter_context(member(root, number)) for number in HOSTS]
        pandotest.wait_until(lambda: is_healthy(root, members), "the ensemble", PATIENCE, pause=1)
        expect(t, root.run(*SECURE, "create", "/a", "replicated"), 0)
        expect(t, root.run(*SECURE, "backup", "--compress", "--key-file", "/prod/backup.key", "/saved"), 0)
        # By the hosts file, and with the system's CAs.
        expect(t, root.run(*ADMIN, "-s", "local.test", "--tls-name", HOSTS[1], "--linearizable", "get", "/a"), 0,
               "replicated")
