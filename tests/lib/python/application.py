"""The drill of a real deployment: it runs under load on three members, and must lose no acknowledged write.

A test subclasses Application, and gives it to drilled(). Applications and members keep their default timeouts. The
option `site` says where the application runs:

    upgrade   on the last release, which is upgraded; then pando's leader is killed, and then the application's own
    move      on ZooKeeper, as the control, through the same faults; then it moves to pando while it runs
    team      as a team of an ensemble from `pando setup`, with TLS and roles, whose leader is killed
"""

import contextlib
import http.client
import itertools
import pathlib
import platform
import socket
import subprocess
import tempfile
import threading
import zipfile

import drill
import ensemble
import jvm
import pandotest
import registries
import releases
from deployment import Deployment
from programs import PATIENCE, Service

SOURCES = pathlib.Path(pandotest.ROOT, "tests/apps/java")
DEFAULTS = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5, "minSessionTimeout": 4000, "maxSessionTimeout": 40000}
PLAIN_PORT = 2182  # of a team's ensemble, for an application that has no TLS
LOG4J = {"log4j.rootLogger": "INFO, out", "log4j.appender.out": "org.apache.log4j.ConsoleAppender",
         "log4j.appender.out.layout": "org.apache.log4j.SimpleLayout"}


class Refused(OSError):
    """The application has not acknowledged a request, which may or may not have taken effect."""


class Driver(Service):
    """A program that uses the application's client. See Driver.java for the lines that it reads and writes."""

    def __init__(self, command, **options):
        super().__init__(command, stdin=subprocess.PIPE, **options)
        self.numbers, self.turn = itertools.count(), threading.Lock()

    def ask(self, line):
        """The words of the answer."""
        with self.turn:
            tag = "#%d " % next(self.numbers)
            self.process.stdin.write((tag + line + "\n").encode())
            self.process.stdin.flush()
            answer = self.output.wait_line(lambda said: said.startswith(tag), PATIENCE)
        if not answer or answer.split()[1] != "ok":
            raise Refused(answer or "no answer to " + line)
        return answer.split()[2:]


class Programs(contextlib.ExitStack):
    """Runs the programs of one entry of registries.txt, in a temporary directory."""

    opens = ""  # the packages of java.base that they reach into

    def __init__(self, home):
        super().__init__()
        self.home, self.services = home, []
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-")))
        hosts = self.file("hosts", "127.0.0.1 localhost %s\n" % socket.gethostname())
        self.file("log4j.properties", LOG4J)
        self.properties = {"jdk.net.hosts.file": hosts, "java.net.preferIPv4Stack": "true",
                           "java.io.tmpdir": self.folder, "org.slf4j.simpleLogger.defaultLogLevel": "info"}
        # snappy-java takes a host on which musl is merely installed for one that runs on it.
        for jar in home.glob("snappy-java-*.jar") if home else ():
            native = "org/xerial/snappy/native/Linux/%s" % platform.machine()
            zipfile.ZipFile(jar).extract(native + "/libsnappyjava.so", self.folder)
            self.properties["org.xerial.snappy.lib.path"] = self.folder / native

    def file(self, name, content):
        """Returns its path. A dict becomes Java's properties, or Hadoop's XML."""
        if isinstance(content, dict) and name.endswith(".xml"):
            content = "<configuration>%s</configuration>" % "".join(
                "<property><name>%s</name><value>%s</value></property>" % pair for pair in content.items())
        elif isinstance(content, dict):
            content = "".join("%s=%s\n" % pair for pair in content.items())
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content)
        return path

    def compile(self, *classes):
        subprocess.run(["javac", *("-J" + option for option in jvm.OPTIONS), "-proc:none", "-parameters", "-nowarn",
                        "-cp", self.home / "*", "-d", self.folder, *(SOURCES / (name + ".java") for name in classes)],
                       check=True)

    def java(self, *arguments, **properties):
        opens = ["--add-opens=java.base/%s=ALL-UNNAMED" % package for package in self.opens.split()]
        return jvm.command(*opens, *arguments, properties={**self.properties, **properties}, memory="512m",
                           class_path=[str(self.folder), str(self.home / "*")])

    def run(self, command):
        """A step that must succeed."""
        with Service(command, cwd=self.folder) as step:
            assert step.process.wait(PATIENCE) == 0, command

    def serve(self, command, kind=Service):
        """A program that must keep running until kill()."""
        self.services.append(self.enter_context(kind(command, cwd=self.folder)))
        return self.services[-1]

    def kill(self, service):
        self.services.remove(service)
        service.kill()

    def drive(self, name, *arguments, **properties):
        """Starts a subclass of Driver.java."""
        self.compile("Driver", name)
        return self.serve(self.java(name, *arguments, **properties), Driver)


def await_line(service, text):
    service.wait_until(lambda: text in service.output.text(), text)


class Application(Programs):
    """It keeps its nodes below `root`, at `hosts`. As a team it has a `login`, USER:PASSWORD, and the file `ca`.
    Java programs log in with a certificate instead, which java() passes to them."""

    name = None  # in registries.txt, unless Debian has it
    has_tls = True
    login = ca = driver = None

    def start(self):
        raise NotImplementedError

    def fail_over(self):
        """Kills the process that leads or owns something, for good."""
        raise NotImplementedError

    def write(self, number):
        """Returns if the application has acknowledged it. Like the next two, it may raise an OSError for a while."""
        self.driver.ask("write %d" % number)

    def read(self):
        """The numbers that are stored."""
        return map(int, self.driver.ask("read all"))

    def change(self, word):
        """Does what only works with the ensemble, such as creating a table of that name."""
        self.driver.ask("change " + word)


class Load(contextlib.AbstractContextManager):
    def __init__(self, app):
        self.app, self.acknowledged, self.error = app, [], None
        self.over, self.names = threading.Event(), itertools.count()
        threading.Thread(target=self._write, daemon=True).start()

    def __exit__(self, *_):
        self.over.set()

    def _try(self, call):
        try:
            return call() is not False
        except (OSError, http.client.HTTPException) as error:
            self.error = error
            return False

    def _write(self):
        for number in itertools.count():
            if self.over.wait(0.1):
                return
            if self._try(lambda: self.app.write(number)):
                self.acknowledged.append(number)

    def _await(self, call, what):
        def holds():
            ended = [service for service in self.app.services if service.process.poll() is not None]
            assert not ended, "a program has exited:\n" + "\n".join(ended[0].output.lines[-30:])
            return self._try(call)
        try:
            pandotest.wait_until(holds, what, PATIENCE, pause=0.5)
        except TimeoutError as error:
            raise TimeoutError("%s; the last error: %r" % (error, self.error)) from None

    def check(self, word):
        self._await(lambda: self.app.change("n%d" % next(self.names)), "a change")
        before = len(self.acknowledged)
        self._await(lambda: len(self.acknowledged) >= before + 25, "more writes")
        written = set(self.acknowledged)
        self._await(lambda: written <= set(self.app.read()), "all acknowledged writes")
        print("# all %d acknowledged writes of %d are there" % (len(written), max(written) + 1), flush=True)


@contextlib.contextmanager
def on_last_release(settings=None):
    release = releases.build(releases.LAST) or pandotest.skip("the last release needs the git history")
    with ensemble.Ensemble(pandotest.Pandod, settings={**DEFAULTS, **(settings or {})}, start=False) as cluster:
        for member in cluster:
            member.path = release
        cluster.mend()
        yield cluster


def _start_open(t, stack, app):
    cluster = stack.enter_context(
        ensemble.Ensemble(pandotest.ZooKeeper, settings=DEFAULTS) if t.options.site == "move" else on_last_release())
    app.hosts = cluster.hosts
    site = Members(cluster)
    site.put("zookeeper", app.root, "")
    return site


def _start_team(t, stack, app):
    """As in docs/operate/security.md."""
    cluster = stack.enter_context(Deployment(pandotest.Pandod, 3))
    cluster.run("pando setup prod " + " ".join(member.host for member in cluster))
    if not app.has_tls:
        cluster.run("echo clientPort=%d >>prod/ensemble.conf; pando setup prod" % PLAIN_PORT)
    cluster.bootstrap(cluster)
    cluster.run("pando access close; pando team add {0} >password; pando cert issue prod {0};"
                "pando access bind {0} x509:CN={0}".format(app.name))
    app.login = "%s:%s" % (app.name, cluster.run("cat password").strip())
    pem = app.file("team.pem", cluster.run("cat prod/{0}.key prod/{0}.crt".format(app.name)))
    app.ca = app.file("ca.pem", cluster.run("cat prod/ca.crt"))
    app.hosts = ",".join("%s:%d" % (member.host, member.port if app.has_tls else PLAIN_PORT) for member in cluster)
    app.properties.update({"zookeeper.client.secure": "true", "zookeeper.sasl.client": "false",
                           "zookeeper.clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty",
                           "zookeeper.ssl.keyStore.location": pem, "zookeeper.ssl.trustStore.location": app.ca})
    return Members(cluster)


class Members(drill.Servers):
    """Of either kind, on ZooKeeper's port alone."""

    protocols = ("zookeeper",)


def its_own_failover(t, site):
    site.app.fail_over()


FAULTS = {"upgrade": [drill.a_rolling_upgrade, drill.a_killed_leader, its_own_failover],
          "move": [drill.a_rolling_restart, drill.a_killed_leader, its_own_failover, drill.a_move_from_zookeeper],
          "team": [drill.a_killed_leader]}


def faults(options):
    """For parametrize_by."""
    return {fault.__name__: fault for fault in [drill.no_fault, *FAULTS[options.site]]}


def drilled(t, kind):
    """The body of a fixture: the Drill of an application of that class, under load."""
    home = registries.fetch(kind.name) if kind.name in registries.PROGRAMS else None
    ensemble.must_enter()
    with contextlib.ExitStack() as stack, kind(home) as app:
        app.root = "/" + app.name
        app.site = (_start_team if t.options.site == "team" else _start_open)(t, stack, app)
        app.site.app = app
        app.start()
        with Load(app) as load:
            yield drill.Drill(app.site, {app.name: load.check})
