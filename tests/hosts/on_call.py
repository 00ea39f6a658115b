"""An ensemble from `pando setup`, with applications and Prometheus attached, in which a test can cause incidents.

A case causes a fault, and names what the operator then sees: `finds` for doctor's advice, and `alerts` for Prometheus.
It takes the steps from a `Procedure`. `recovered` requires that all this is gone and the applications are unharmed.
tests/docs/test_advice.py fails if a remedy, an alert or a procedure is in no such call."""

import contextlib
import json
import re
import shutil
import ssl
import struct
import time
import urllib.request

import pytest

import administrator
import attached
import built
import machines
import pages
import zkwire
from administrator import USER, Shell, blocks, edited, home
from command import DEGRADED, NO_SERVER, expect
from programs import Service

DATA = "/var/lib/pando"
DISK = "256m"
OWN_ADDRESS = "192.0.2.254"
PROMETHEUS = "127.0.0.1:9090"
(APPLY,) = blocks("deploying", "Change a setting")
FAULTS = """[Service]
Environment=LD_PRELOAD=/opt/faulty_disk.so:/opt/shifted_clock.so PANDO_FAULTS=/opt/faults PANDO_CLOCK_SHIFT=/opt/clock
"""
# These depend on the machine's speed, or outlast their cause. They count only in the cases that cause them.
INCIDENTAL = re.compile("^(log-sync|stalls|links|round-trips|clocks|clients): |what a gap hides")


def name_of(host):
    return host.name + ".example.net"


def quoted(text):
    """The code in backticks."""
    return re.findall(r"`([^`]+)`", " ".join(text.split()))


def eventually(what, look, holds=bool):
    """Returns what `look` does, once `holds` accepts it. A timeout shows the last value."""
    seen = []
    try:
        machines.until(what, lambda: seen.append(look()) or holds(seen[-1]) or time.sleep(0.5))
    except TimeoutError as error:
        raise TimeoutError(f"{error}: {str(seen[-1])[-2000:]}") from None
    return seen[-1]


class Procedure:
    """A section of incidents.md."""

    def __init__(self, title):
        text = pages.read(pages.ROOT / "docs/operate/incidents.md").split(f"# {title}\n")[1].split("\n## ")[0]
        self.code = blocks("incidents", title) + quoted(pages.FENCE.sub("", text))
        self.messages = "".join(blocks("incidents", title, "log")).splitlines()

    def __getitem__(self, part):
        """The first block, or else inline code, that contains this text."""
        return next(code for code in self.code if part in code)

    def message(self, part):
        """A pattern for the log message that contains this text."""
        line = next(line for line in self.messages if part in line)
        return ".*".join(map(re.escape, re.split(r"\bN\b|ADDRESS|\.\.\.", line)))


class MonitoredEnsemble(Shell):
    """Fresh hosts, each with a small disk of its own. The first member is the one that `one_down` stops."""

    def __init__(self, t, work, count=3):
        super().__init__()
        self.t, self.work, self.count = t, work, count
        self.admin = self.members = self.directory = self.apps = self.down = self.context = None
        self.found, self.alerted, self.since = set(), set(), time.time()

    def boot(self):
        self.admin, self.members = self.enter_context(administrator.fresh_hosts(self.work, self.count))
        self.directory = home(self.admin) / "prod"
        machines.call("mount", "--bind", self.admin.root / "etc/hosts", "/etc/hosts")
        machines.call("ip", "address", "replace", OWN_ADDRESS + "/24", "dev", "switch")
        machines.call("ip", "link", "set", "lo", "up")
        for host in self.members:
            for module in built.FAULTY_DISK, built.SHIFTED_CLOCK:
                shutil.copy(module, host.root / "opt")
            (host.root / "opt/clock").write_bytes(bytes(16))
            host.write("/etc/systemd/system/pandod.service.d/faults.conf", FAULTS)
            host.must(f"mkdir {DATA}; mount -t tmpfs -o size={DISK},mode=700 disk {DATA}")

    def install(self, *settings):
        self.admin.must("pando setup prod --etcd --consul " + " ".join(map(name_of, self.members)), USER)
        self.edit("logSegmentBytes=4M", *settings)
        self.must("pando setup prod; prod/install *.deb; cp prod/ca.crt .")
        self.log_in()

    def deploy(self, *settings, timeout_s=90):
        """The default timeout lets sessions outlast a case without a quorum."""
        self.install(f"maxSessionTimeout={timeout_s}s", *settings)
        self.must("prod/bootstrap")
        self.open(timeout_s)

    def open(self, timeout_s):
        administrator.in_sync(self.admin)
        self.must("umask 077; pando team add shop >shop.password; pando access close")
        self.attach(timeout_s=timeout_s)
        self.monitor()

    def addresses(self, port):
        return ",".join(f"{name_of(host)}:{port}" for host in self.members)

    def attach(self, **target):
        """Starts the applications, or restarts them with the present ca.crt."""
        if self.apps:
            self.apps.close()
        self.must("cp prod/ca.crt .")
        if "cert" not in target:
            target |= {"login": "shop:" + self.must("cat shop.password"), "etcd": self.addresses(2379)}
        self.apps = self.enter_context(attached.Applications(attached.Target(
            self.addresses(2181), ca=home(self.admin) / "ca.crt", root=f"/shop/{time.time_ns()}", long_outages=True,
            **target)))

    def monitor(self):
        """With the guide's job and the packaged rules, which are made to look back for seconds instead of hours."""
        rules = pages.read(pages.ROOT / "tools/deploy/monitoring/alerts.yml")
        directory = home(self.admin)
        (directory / "alerts.yml").write_text(re.sub(r"\[\d+[mh]]", "[20s]", rules))
        (directory / "prometheus.yml").write_text("global: {scrape_interval: 3s, evaluation_interval: 3s}\n" +
                                                  blocks("monitoring", "Prometheus and Grafana", "yaml")[0])
        server = self.enter_context(Service(
            ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=samples",
             "--web.listen-address=" + PROMETHEUS], cwd=directory))
        server.wait_until(lambda: "Server is ready" in server.output.text(), "Prometheus")

    # The administrator's actions

    def until(self, script, *texts, status=0):
        return eventually(script, lambda: self.run(script),
                          lambda result: result[0] == status and all(text in result[1] for text in texts))[1]

    def edit(self, *settings, host=None):
        """Sets each KEY=VALUE and removes each KEY, in ensemble.conf or among that host's own settings."""
        path = self.directory / (f"hosts/{name_of(host)}/pando.conf" if host else "ensemble.conf")
        path.write_text(edited(path.read_text(), settings))

    def change(self, *settings, host=None):
        self.edit(*settings, host=host)
        self.apply(f"pando setup prod && prod/hosts/{name_of(host)}/install" if host else APPLY)

    def apply(self, script=APPLY):
        """While a member is down, the script has to say that it is not done, and restart nobody."""
        if self.down:
            before = self.pids()
            status, text = self.run(script)
            self.t.ok(status != 0 and re.search("Not finished|needs a restart", text), f"a refusal: {text}")
            self.t.eq(self.pids(), before, "no restart while a member is down")
        else:
            self.must(script)

    def lead(self, host):
        self.until(f"pando members --leader {self.members.index(host) + 1}")

    def log_in(self):
        self.context = ssl.create_default_context(cafile=self.directory / "ca.crt")
        self.context.load_cert_chain(self.directory / "admin.crt", self.directory / "admin.key")

    def address(self, host):
        return zkwire.TlsAddress((name_of(host), 2181), self.context)

    @contextlib.contextmanager
    def client(self, host):
        """A session of the super user."""
        self.until(f"pando -s {name_of(host)} sync /")
        with zkwire.Client(self.address(host), timeout=90000) as client:
            yield client
            with contextlib.suppress(OSError, zkwire.Closed):
                client.close_session()

    # What the administrator sees

    def pids(self):
        return [pid_of(host) for host in self.members]

    def metric(self, host, name):
        """None while there is none."""
        with contextlib.suppress(OSError):
            found = re.search(rf"^{name}\t(\d+)", zkwire.four_letters(self.address(host), "diag"), re.M)
            return found and int(found[1])
        return None

    def reports(self, host, name, holds=bool):
        return eventually(f"{name} on {host.name}", lambda: self.metric(host, name), holds)

    def log(self, host):
        """Since the last recovery."""
        return host.must(f"journalctl -q -o cat -u pandod --since @{self.since:.6f}")

    def logs(self, host, pattern):
        return re.search(pattern, eventually(f"{host.name} logs {pattern}", lambda: self.log(host),
                                             re.compile(pattern).search))

    def findings(self, options="", variables=""):
        """Those that are not ok, as {"CHECK: MESSAGE": REMEDY}."""
        report = json.loads(self.run(f"{variables} pando {options} -o json doctor 2>/dev/null")[1])
        return {f"{f['check']}: {f['message']}": f["remedy"] for f in report["findings"] if f["verdict"] != "ok"}

    def finds(self, pattern, remedy, options="", variables=""):
        """Waits for such a finding, whose remedy starts so. Returns the commands in the remedy."""
        def matching(findings):
            return [given for text, given in findings.items() if re.search(pattern, text) and given.startswith(remedy)]

        given = matching(self.t.checked(eventually, f"doctor finds {pattern}",
                                        lambda: self.findings(options, variables), matching))[0]
        self.found.add(pattern)
        return [code.replace("DIR", "prod") for code in quoted(given) + re.findall("DIR/install", given)]

    def active_alerts(self):
        """Both pending and firing ones."""
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://{PROMETHEUS}/api/v1/alerts") as reply:
            return {alert["labels"]["alertname"] for alert in json.load(reply)["data"]["alerts"]}

    def alerts(self, *names, meanwhile=lambda: None):
        eventually(f"the alerts {names}", lambda: (meanwhile(), self.active_alerts())[1], set(names).issubset)
        self.alerted.update(names)

    def gone(self, all_others=False):
        """Waits until doctor and Prometheus have dropped what the case has seen."""
        def remaining():
            return {text: remedy for text, remedy in self.findings().items()
                    if any(re.search(pattern, text) for pattern in self.found)
                    or all_others and not INCIDENTAL.search(text)}

        eventually("the findings are gone", remaining, lambda left: not left)
        if self.alerted:
            eventually("the alerts are gone", self.active_alerts, self.alerted.isdisjoint)
        self.found, self.alerted = set(), set()

    def recovered(self, **expected):
        self.gone(all_others=True)
        self.until("pando status --strict")
        self.t.checked(self.apps.check, self.t.name, **expected)
        self.since = time.time()

    # The three runs of a procedure

    @contextlib.contextmanager
    def one_down(self, quorum=True):
        """Without `quorum`, the incident has taken a second member, and `pando status` has to show the outage."""
        self.down = self.members[0]
        self.down.must("systemctl stop pandod ssh")
        if quorum:
            self.until("pando status", "leader", "follower", status=DEGRADED)
        else:
            self.apps.expect_no_quorum()
            self.until(f"pando -s {name_of(self.members[1])} status", status=NO_SERVER)
        yield
        if quorum:
            expect(self.t, self.run("pando status"), DEGRADED)
        self.down.run("systemctl reset-failed; systemctl start pandod ssh")
        self.down = None

    def twice(self, steps):
        for _ in range(2):
            steps()
            self.recovered()

    def works_thrice(self, cause, steps, quorum=True):
        """The steps end the incident, do no harm when repeated, and end it again while a member is down."""
        cause()
        self.twice(steps)
        cause()
        with self.one_down(quorum):
            steps()
            if quorum:
                self.gone()
                self.apps.check("the steps, with a member down")
        self.recovered()

    def waits_for_all(self, steps):
        """Steps that need restarts are refused while a member is down. Afterwards they work, and can be repeated."""
        with self.one_down():
            steps()
        self.until(f"pando -s {name_of(self.members[0])} sync /")
        self.twice(steps)

    @contextlib.contextmanager
    def cut_off(self, host):
        """From the other members, as by a firewall."""
        others = [machines.address(other.name) for other in self.members if other is not host]
        host.must("; ".join(f"ip route add blackhole {other}" for other in others))
        yield
        host.must("ip route flush type blackhole")


def pid_of(host):
    """pandod's, as this process sees it; None if it is stopped."""
    with contextlib.suppress(OSError, ValueError):
        return min(map(int, (host.cgroup / "payload/system.slice/pandod.service/cgroup.procs").read_text().split()))
    return None


def systemctl(verb, *hosts):
    """A test starts a unit more often than systemd allows."""
    for host in hosts:
        host.must(f"systemctl reset-failed; systemctl {verb} pandod")


def while_stopped(host, script):
    systemctl("stop", host)
    text = host.must(script)
    systemctl("start", host)
    return text


def disk_fault(host, line):
    """See faulty_disk.c. An empty line repairs the disk."""
    (host.root / "opt/faults").write_text(line)


def shift_clock(host, seconds):
    with open(host.root / "opt/clock", "r+b") as clock:
        clock.write(struct.pack("=q", seconds))


def fill_disk(host, leave_mb, file=DATA + "/ballast"):
    """As another program would."""
    host.must(f"touch {file}; free=$(df -B1 --output=avail {file} | tail -n 1)\n"
              f"more=$((free - {leave_mb << 20})); [ $more -le 0 ] || head -c $more /dev/zero >>{file} || true")


@contextlib.contextmanager
def narrow_link(host, rate):
    """Limits what the host receives."""
    machines.call("tc", "qdisc", "add", "dev", host.name, "root", "tbf", "rate", rate, "burst", "16k", "limit", "8m")
    yield
    machines.call("tc", "qdisc", "delete", "dev", host.name, "root")


def deploys_its_own(hosts):
    """Marks a case whose `s` has that many hosts, and no ensemble yet."""
    return pytest.mark.parametrize("own_hosts", [hosts])


@contextlib.contextmanager
def booted(t, work, hosts, deploy):
    """The ensemble. If a case fails meanwhile, it shows what the members said last."""
    failed = t.failed_tests
    with contextlib.closing(MonitoredEnsemble(t, work / f"site{t.tests}", hosts)) as site:
        site.boot()
        if deploy:
            deploy(site)
        yield site
        for host in site.members if t.failed_tests > failed and site.members else ():
            print(f"# {host.name} said last:", *site.log(host).splitlines()[-8:], sep="\n#   ", flush=True)
