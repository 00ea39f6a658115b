"""Ensembles that run from what `pando setup` writes, each host with a network of its own. After ensemble.enter()."""

import pathlib
import shutil
import ssl
import subprocess
import tempfile

import command
import ensemble
import pandotest
import zkwire


class Host(ensemble.PandodMember):
    """Its directory stands for /etc/pando."""

    @property
    def address(self):
        return zkwire.TlsAddress((self.host, self.port), self.ensemble.context("admin"))

    def install(self):
        shutil.copytree(self.ensemble.directory / "hosts" / self.host, self.folder, dirs_exist_ok=True)
        conf = pathlib.Path(self.folder, "pando.conf")
        conf.write_text(self.localise(conf.read_text()))
        return self

    def localise(self, text):
        return text.replace("/etc/pando", self.folder).replace("/var/lib/pando", self.data)

    def command(self):
        return [*self.ensemble.prefix(self.number), self.path, "-c", "pando.conf", "--set", "bootstrapWaitMs=0"]

    def start(self):
        pandotest.Server.spawn(self)  # without the file myid
        return self


class Deployment(ensemble.Ensemble):
    """Hosts on which nothing is installed yet, and the administrator's shell."""

    def __init__(self, server_class, count):
        super().__init__(server_class, count=0, start=False)
        self.home = tempfile.mkdtemp(prefix="pando's $test ")
        self.directory = pathlib.Path(self.home, "prod")
        self.kind = Host
        for number in range(1, count + 1):
            self.add(number)

    def close(self):
        super().close()
        shutil.rmtree(self.home)

    def environment(self):
        env = command.environment()
        env["PATH"] = ":".join([*(str(pathlib.Path(p).parent) for p in (command.TOOL, Host.path)), env["PATH"]])
        return env

    def command(self, script):
        return ["sh", "-ec", "[ ! -e prod/admin.env ] || . prod/admin.env\n" + script]

    def shell(self, script, stdin=subprocess.DEVNULL):
        """(exit status, output) as the super user."""
        done = subprocess.run(self.command(script), cwd=self.directory.parent, env=self.environment(), stdin=stdin,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False,
                              start_new_session=True)
        return done.returncode, done.stdout

    def run(self, script):
        status, text = self.shell(script)
        assert status == 0, f"{script}\n{text}"
        return text

    def until(self, script):
        try:
            pandotest.wait_until(lambda: self.shell(script)[0] == 0, script, pause=0.3)
        except TimeoutError as error:
            raise TimeoutError(f"{error}\n{self.shell(script)[1]}{self.state()}") from None

    def context(self, name=None):
        context = ssl.create_default_context(cafile=self.directory / "ca.crt")
        if name:
            context.load_cert_chain(self.directory / f"{name}.crt", self.directory / f"{name}.key")
        return context

    def bootstrap(self, hosts):
        for host in hosts:
            pathlib.Path(host.data).mkdir()
            pathlib.Path(host.data, "initialize").touch()
            host.install().start()
        self.until("pando status --strict")
