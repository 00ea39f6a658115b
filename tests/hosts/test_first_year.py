"""Upgrades, settings, monitoring and changes of members: with a member down, as printed, and a second time.

Applications stay attached. The ensemble and its setup directory come from the last release."""

import json
import re

import pytest

import debian
import machines
import pages
import shared_lock
from administrator import (
    RELEASE,
    RELEASE_COMMIT,
    USER,
    blocks,
    complaints,
    drop_in,
    fresh_hosts,
    give_packages,
    home,
    in_sync,
    install,
    sudo_without_password,
)
from attached_site import APPLY, AT_ADMIN, VOTERS, AttachedEnsemble
from command import expect
from machines import until
from programs import Service

pytestmark = [pytest.mark.hosts, pytest.mark.gate(stage="hosts"), pytest.mark.needs("no instruments")]

# From that release's guide.
RELEASED_SETUP = f"""sudo apt-get install -y --allow-downgrades ./*.deb
pando setup prod --etcd {' '.join(VOTERS)}
for host in {' '.join(VOTERS)}; do
    scp -rp prod/hosts/$host $host:pando-setup
    scp *.deb $host:pando-setup/
    ssh $host 'sudo apt-get update && sudo apt-get install -y ./pando-setup/*.deb && rm pando-setup/*.deb &&
        sudo install -m 640 -g pando pando-setup/* /etc/pando/ && rm -r pando-setup &&
        sudo install -D -m 644 /dev/null /var/lib/pando/initialize &&
        sudo systemctl enable --now pandod'
done"""
RELEASED_SECURITY = """. prod/admin.env; umask 077
for team in shop billing search mail; do [ -s $team.password ] || pando team add $team > $team.password; done
pando access close"""


@pytest.fixture(scope="module")
def s(t, work):
    machines.need("prometheus")
    with fresh_hosts(work, 4) as (admin, hosts), AttachedEnsemble(t, admin, hosts) as s:
        give_packages(admin, debian.released_packages(RELEASE_COMMIT))
        with sudo_without_password(hosts):
            admin.must(RELEASED_SETUP, USER)
        in_sync(admin)
        s.must(RELEASED_SECURITY)
        s.attach()
        yield s


@pytest.mark.first
def test_upgrading(t, s):
    with shared_lock.shared(t, s.apps.target) as check_lock:
        upgrade_and_back(t, s, check_lock)


def upgrade_and_back(t, s, check_lock):
    (upgrade,) = blocks("upgrading", "Rolling upgrade or restart")
    s.must("mkdir old; mv *.deb old; cp /packages/*.deb .; sudo apt-get install -y ./*.deb")
    t.eq(complaints(s.admin), [], "the new doctor, with the old directory and servers")
    old_versions = s.metrics("zk_pando_entry_level")
    s.configure("entryLevel=" + old_versions[0])
    s.must(APPLY)
    s.thrice(upgrade, "the package needs a restart")
    t.eq(s.metrics("zk_pando_entry_level"), old_versions, "the way back is kept")
    check_lock("the upgrade")
    s.thrice("prod/install old/*.deb", "the package needs a restart")
    t.eq(s.must("pando status").count(RELEASE), 3, "all have gone back")
    check_lock("going back")
    s.configure("entryLevel")
    s.must(upgrade)
    newest = re.search(r"const LEVEL (\d+)", (pages.ROOT / "schema/disk.def").read_text())[1]
    until("the newest feature version", lambda: set(s.metrics("zk_pando_entry_level")) == {newest})
    if old_versions[0] == newest:
        s.must("prod/install old/*.deb")
        t.eq(s.must("pando status").count(RELEASE), 3, "all have gone back without entryLevel")
        s.must(upgrade)
    else:
        expect(t, s.run("prod/install old/*.deb"), 1, "Keeping a way back")
    t.ok(RELEASE not in s.must("pando status"), "all are upgraded")
    t.eq(s.must("pando admin list 2>/dev/null"), "", "the administrators")
    s.members[1].must("pando status", USER)
    s.check("the upgrade")
    check_lock("the upgrade without entryLevel")


def test_restarting(t, s):
    with s.one_down():
        expect(t, s.run("prod/install --restart"), 1, "needs a restart", "Not finished")
    for _ in range(2):
        before = s.pids()
        s.must("prod/install --restart")
        t.ok(all(old != new for old, new in zip(before, s.pids())), "all have restarted")
        s.check("a rolling restart")


def test_the_first_day_again(t, s):
    s.thrice(*blocks("deploying", "Three members with systemd"), "exists already")
    s.thrice(blocks("security", "Security")[0] + "set +e\n" + blocks("security", "Kafka")[0], "CN=kafka")
    s.must("pando --cert kafka.pem --key kafka.pem create /kafka/brokers")
    t.eq([host.must("find /var/lib/pando -name initialize") for host in s.members], [""] * 3, "files that bootstrap")


def test_changing_settings(t, s):
    """A monitoring port, a preferred leader, and the audit log in a directory outside the sandbox."""
    s.configure(blocks("monitoring", "Open a port", "ini")[0] + "audit.dir=/srv/audit")
    s.must(f"echo leaderPriority=1 >>prod/hosts/{VOTERS[1]}/pando.conf; pando setup prod")
    t.ok(any("7000" in text for text in complaints(s.admin)), "doctor sees that they are not installed")
    for host in *s.members, s.spare:
        drop_in(host.root, "pandod", "[Service]\nReadWritePaths=/srv/audit\n")
        if host is s.spare:
            install(host, "/packages/*.deb")
        host.must("install -d -o pando /srv/audit; systemctl daemon-reload")
    s.thrice(*blocks("security", "The audit log"), "needs a restart", "Not finished")
    head = s.must(f"pando -s {VOTERS[0]} audit head").split()[0]
    expect(t, s.members[0].run(f"pando audit verify --key-file /etc/pando/audit.key --head {head} /srv/audit"), 0)
    until("the preferred member leads", lambda: s.members[1].show("StatusText") == "leader")
    s.doctor_is_content()


def test_monitoring(t, s):
    def query(expression):
        status, text = s.run(f"curl -fs 127.0.0.1:9090/api/v1/query --data-urlencode 'query={expression}'")
        return sorted(one["metric"].get("instance", "").split(":")[0]
                      for one in json.loads(text)["data"]["result"]) if status == 0 else None

    (probe,) = blocks("monitoring", "Open a port")
    s.thrice(probe, "Failed to connect")
    s.must(f"curl -fsS http://{VOTERS[0]}:7000/metrics; cp /usr/share/doc/pando-server/examples/alerts.yml .")
    s.save("prometheus.yml", "global: {scrape_interval: 5s, evaluation_interval: 5s}\n" +
           blocks("monitoring", "Prometheus and Grafana", "yaml")[0])
    with Service([*AT_ADMIN, "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"],
                 cwd=home(s.admin), env={"PATH": machines.PATH}) as prometheus:
        prometheus.wait_until(lambda: query("up == 1") == VOTERS, "all members to be scraped")
        with s.one_down():
            prometheus.wait_until(lambda: VOTERS[0] in query("ALERTS and on (instance) up == 0"), "an alert")
            expect(t, s.run("pando doctor"), 11, VOTERS[0])


def test_changing_members(t, s):
    """With the commands of that release's guide."""
    s.thrice("pando setup prod zoo4.example.net; prod/install *.deb\n"
             "pando members --add server.4=zoo4.example.net:2888:3888", "zoo4: pandod has started")
    s.has_voters(1, 2, 3, 4)
    s.doctor_is_content()
    s.thrice("pando members --remove 4; sed -i '/^server\\.4=/d' prod/ensemble.conf\n" + APPLY, "Not finished")
    s.has_voters(1, 2, 3)
    s.spare.must("systemctl disable --now pandod")
    s.thrice("pando members --leader 3", "server.3")
    with s.one_down():
        expect(t, s.run("pando members --remove 2"), 1, "quorum")
    s.has_voters(1, 2, 3)


def test_replacing_a_member(t, s):
    """With a second member down there is no quorum, and the empty one must not make one."""
    (replace,) = blocks("membership", "Replace a member")
    s.members[2].must("apt-get purge -y pando-server; rm -r /etc/pando /var/lib/pando /srv/audit/*")
    s.twice(replace)
    s.has_voters(1, 2, 3)
    s.members[2].must("systemctl stop pandod; pandod --set-aside /var/lib/pando")
    s.members[0].must("systemctl stop pandod")
    s.must(replace)
    until("nobody serves", lambda: s.run("pando status")[0] == 8)
    s.members[0].must("systemctl start pandod")
    s.check("a replacement with a member down", sessions_end=True)
    s.has_voters(1, 2, 3)
    s.doctor_is_content()


def test_moving_to_another_address(t, s):
    """There and back. /etc/hosts stands for the DNS."""
    def move(old, new):
        machines.call("ip", "-n", "zoo1", "address", "delete", old + "/24", "dev", "eth0")
        machines.call("ip", "-n", "zoo1", "address", "add", new + "/24", "dev", "eth0")
        for host in s.admin, *s.members:
            names = host.root / "etc/hosts"
            names.write_text(names.read_text().replace(old + " ", new + " "))

    for old, new in (machines.address("zoo1"), "192.0.2.101"), ("192.0.2.101", machines.address("zoo1")):
        with s.one_down():
            move(old, new)
        s.check("a move to " + new)
