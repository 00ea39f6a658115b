#!/usr/bin/env python3
"""Follows the procedures of docs/operate/security.md that need several hosts, each a directory with free ports.

Commands and keys are taken from the guide as they stand. The servers begin with the packaged configuration."""

import contextlib
import json
import os
import pathlib
import re
import ssl
import subprocess
import sys
import tempfile
import textwrap
import urllib.error
import urllib.request

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib/python"))

import ensemble  # noqa: E402
import pages  # noqa: E402
import pandotest  # noqa: E402
import zkwire  # noqa: E402

GUIDE = pages.read(pages.ROOT / "docs/operate/security.md")
BUILD = pathlib.Path(os.environ.get("PANDO_BUILD", pages.ROOT / "build"))


def section(title):
    return re.search(rf"^#+ {title}\n(.*?)^#+ ", GUIDE, re.M | re.S)[1]


def block(text, language):
    return next(textwrap.dedent(m[4]) for m in pages.FENCE.finditer(text) if m[2] == language)


STEPS = dict(enumerate(re.split(r"^\d+\. ", section("Securing a live ensemble"), flags=re.M)))


class Host(ensemble.PandodMember):
    """Its directory stands for /etc/pando."""

    def __init__(self, *args):
        super().__init__(*args)
        self.http, self.https = pandotest.free_port(), pandotest.free_port()
        self.api_ports = {"etcd": pandotest.free_port(), "consul": pandotest.free_port()}
        self.conf = pathlib.Path(self.folder, "pando.conf")

    def command(self):
        return [self.path, "-c", self.conf]

    def localise(self, text):
        places = {"/etc/pando": self.folder, "zoo1": f"zoo{self.number}", "*:8443": f"127.0.0.1:{self.https}",
                  "secureClientPort=2181": f"secureClientPort={self.port}\nsecureClientPortAddress=127.0.0.1",
                  "sudo ": "", "-g pando": ""}
        return re.sub("|".join(map(re.escape, places)), lambda m: places[m[0]], text)

    def add(self, text):
        self.conf.write_text(self.conf.read_text() + self.localise(text) + "\n")

    def remove(self, pattern):
        self.conf.write_text(re.sub(pattern, "", self.conf.read_text(), flags=re.M))


class Site:
    """The members, and the administrator's shell on another machine."""

    def __init__(self, t, stack, count):
        self.directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-docs-")))
        self.hosts = stack.enter_context(ensemble.Ensemble(t.server_class, count=0, start=False))
        self.hosts.kind = Host
        for number in range(1, count + 1):
            self.hosts.add(number)
        for host in self.hosts:
            host.conf.write_text(pages.packaged_configuration(host.data, host.http))
            host.add(f"serverId={host.number}\nbootstrapWaitMs=0\nmaxSessionTimeout=600000")
            for other in self.hosts:
                host.add(f"server.{other.number}={other.line()}")
        self.profile = ""

    def shell(self, script):
        env = {key: value for key, value in os.environ.items() if not key.startswith("PANDO_")}
        env.update(PANDO_SERVERS=self.hosts.hosts, PATH=f"{BUILD}/tools:{env['PATH']}")
        return subprocess.run(["bash", "-e"], input=self.profile + script, cwd=self.directory, env=env, text=True,
                              capture_output=True, check=False)

    def run(self, script):
        done = self.shell(script)
        assert done.returncode == 0, script + done.stdout + done.stderr
        return done.stdout

    def install_certificates(self):
        self.run(block(STEPS[1], "sh").replace("$host.example.net", "127.0.0.1"))
        for host in self.hosts:
            self.run(host.localise(block(STEPS[2], "sh")))

    def wait_healthy(self):
        pandotest.wait_until(lambda: self.shell("pando status").returncode == 0, "pando status", pause=0.05)

    def start(self):
        for host in self.hosts:
            host.start()
        self.wait_healthy()

    def context(self, name=None):
        context = ssl.create_default_context(cafile=self.directory / "pki/ca.crt")
        if name:
            context.load_cert_chain(self.directory / f"pki/{name}.crt", self.directory / f"pki/{name}.key")
        return context


def get(url, context=None):
    """The status and the body; the status is None if there is no reply."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        with opener.open(url, timeout=zkwire.PATIENCE) as reply:
            return reply.status, reply.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()
    except OSError:
        return None, b""


def check_https(t, site, host):
    base = f"https://127.0.0.1:{host.https}"
    for path in ("/", "/v1/nodes/?children"):
        t.eq(get(base + path, site.context("admin"))[0], 200, f"{path} with the super user's certificate")
    t.eq(get(base + "/v1/nodes/?children", site.context())[0], None, "the API without a certificate")


class Application:
    """Holds an ephemeral node, and never changes its connection string."""

    def __init__(self, t, host):
        self.t, self.address = t, host.address
        with host.client(timeout=600000) as c:
            c.must("create", "/app")
            c.must("create", "/app/alive", flags=zkwire.EPHEMERAL)
            self.session = c.session

    def check(self, when):
        with zkwire.Client(self.address, timeout=600000, session=self.session.id, password=self.session.password) as c:
            self.t.eq(c.session.id, self.session.id, f"the session {when}")
            self.t.eq(c.err("set", "/app/alive", when.encode()), 0, f"a write {when}")


def put_key(host, api, context=None):
    """The status of a write on etcd's or Consul's port."""
    method, path = ("POST", "/v3/kv/put") if api == "etcd" else ("PUT", "/v1/kv/k")
    url = f"{'https' if context else 'http'}://127.0.0.1:{host.api_ports[api]}{path}"
    return get(urllib.request.Request(url, b'{"key": "L2s="}', method=method), context)[0]


def live_ensemble(t, apis):
    def for_apis(language):
        lines = block(section("etcd's and Consul's ports"), language).splitlines()
        return "\n".join(line for line in lines if any(api in line for api in apis))

    with contextlib.ExitStack() as stack:
        site = Site(t, stack, 3)
        for host in site.hosts:
            host.add("\n".join(f"{api}Address=127.0.0.1:{host.api_ports[api]}" for api in apis))
        site.start()
        pandotest.wait_until(lambda: all(put_key(site.hosts[1], api) == 200 for api in apis), "the first keys")
        app = Application(t, site.hosts[1])

        def restart(step, edit):
            for host in site.hosts:
                edit(host)
                host.terminate()
                host.start()
                site.wait_healthy()
                app.check(f"after restarting member {host.number} in step {step}")

        def close_plain_ports(host):
            host.remove(r"^(client\.portUnification|httpAddress)=.*|;[\d.:]+$")
            host.add(block(STEPS[9], "ini"))

        site.install_certificates()
        restart(3, lambda host: host.add(block(STEPS[3], "ini")))
        restart(4, lambda host: host.add(re.search(r"Add `(.*?)`", STEPS[4])[1]))
        restart(5, lambda host: host.remove("^" + re.search(r"Remove `(.*?)`", STEPS[5])[1]))
        site.profile = block(STEPS[6], "sh")
        restart(6, lambda host: host.add(for_apis("ini")))
        site.run(for_apis("sh"))
        site.run(block(STEPS[7], "sh"))
        site.run("echo set /app/alive x | pando --cert pki/app.crt --key pki/app.key multi")
        t.eq([host.metric("zk_pando_access_would_refuse") for host in site.hosts], [0] * 3, "the role is enough")
        app.check("in the dry run")
        t.ok(site.hosts[1].metric("zk_pando_access_would_refuse"), "the dry run reveals a client without a certificate")
        app.address = zkwire.TlsAddress(app.address, site.context("app"))
        site.run(block(STEPS[8], "sh"))
        app.check("with roles enforced")
        restart(9, close_plain_ports)

        pandotest.wait_until(lambda: site.shell("pando status --strict").returncode == 0, "the members to agree")
        findings = json.loads(site.shell("pando -o json doctor").stdout)["findings"]
        t.eq([f["message"] for f in findings if f["check"] == "security" and f["verdict"] != "ok"], [], "pando doctor")
        t.ok(site.shell("PANDO_TLS=0 pando --timeout 1s ls /").returncode != 0, "a client without TLS is refused")
        t.eq(site.shell("pando --cert pki/app.crt --key pki/app.key ls /").returncode, 7, "the application is confined")
        t.ok(site.run("pando audit head"), "the audit log is on")
        check_https(t, site, site.hosts[1])
        for api in apis:
            host, probe = site.hosts[1], "/health" if api == "etcd" else "/v1/status/leader"
            t.eq(put_key(host, api, site.context("app")), 200, f"{api} with the application's certificate")
            t.eq(put_key(host, api, site.context()), 400 if api == "etcd" else 403, f"{api} without a certificate")
            t.ok(put_key(host, api) != 200, f"{api} without TLS")
            t.eq(get(f"https://127.0.0.1:{host.api_ports[api]}{probe}", site.context())[0], 200, f"{api}'s probe")


def passwords(t):
    recipe = section("Passwords")
    with contextlib.ExitStack() as stack:
        site = Site(t, stack, 1)
        host, jaas = site.hosts[1], block(recipe, "text")
        site.install_certificates()
        pathlib.Path(host.folder, "jaas.conf").write_text(jaas)
        (site.directory / "admin.password").write_text(re.search(r'user_admin="(.*)"', jaas)[1])
        host.add(block(STEPS[3], "ini") + block(recipe, "ini") + "enforce.auth.enabled=true")
        site.start()
        site.run("pando --sasl-user admin --sasl-password-file admin.password create /kafka")
        t.ok(site.shell("pando --timeout 1s ls /").returncode != 0, "a client without a login is refused")
        t.eq(get(f"http://127.0.0.1:{host.http}/v1/nodes/?children")[0], 401, "and so is a caller of the plain API")
        check_https(t, site, host)


def add_options(parser):
    parser.add_argument("--no-sasl", action="store_true", help="the build has no SASL")
    parser.add_argument("--no-etcd", action="store_true", help="the build does not serve etcd's API")


def main():
    options, server_class = pandotest.arguments(__doc__, add_options)
    runner = pandotest.Runner(options, server_class)
    runner.run("the checklist secures a live ensemble, and a session survives it", live_ensemble,
               ["consul"] if options.no_etcd else ["etcd", "consul"])
    if not options.no_sasl:
        runner.run("the password recipe leaves a way into the page and the API", passwords)
    runner.finish()


if __name__ == "__main__":
    main()
