"""The procedures of docs/operate on an ensemble that came from ZooKeeper, has a company's CA, and is behind a bastion.

Its members have unusual ports, serve clients at one address only, and have no reconfig. The administrator has no route
to them. A lock's holder runs on the bastion, and must keep its lock through everything but a restore."""

import re
import shutil
import sys

import pytest

import debian
import pages
import pki
from administrator import RELEASE, RELEASE_COMMIT, USER, blocks, fresh_hosts, give_packages, home, in_sync, install
from attached_site import APPLY, VOTERS, AttachedEnsemble
from command import expect
from machines import address, call, until

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]

ZOOKEEPER_DATA = pages.ROOT / "tests/proc/zookeeper/recorded/3.9.3-ensemble.tar.xz"
ZOO_CFG = """dataDir=/var/lib/zookeeper
tickTime=2000
maxSessionTimeout=30000
quorumListenOnAllIPs=true
secureClientPort=2281
ssl.keyStore.location=/etc/pando/company.pem
ssl.trustStore.location=/etc/pando/company-ca.pem
X509AuthenticationProvider.superUser=CN=ann
"""
# The recorded sessions last an hour, and a restore would wait for as long.
CLOSE_SESSIONS = """import json, sys, tarfile, zkwire
for session, password in json.load(tarfile.open(sys.argv[1]).extractfile("expected.json"))["sessions"].items():
    zkwire.Client((sys.argv[2], 2181), session=int(session), password=bytes.fromhex(password)).close_session()"""
LOGIN = "export PANDO_CA=/srv/ca.crt PANDO_CERT=/srv/ann.crt PANDO_KEY=/srv/ann.key\n"


def name_of(host):
    return host.name + ".example.net"


def line(number, host):
    return f"server.{number}={name_of(host)}:3181:4181;{address(host.name)}:2181"


class Company(AttachedEnsemble):
    profile = LOGIN

    def __init__(self, t, admin, hosts, work):
        super().__init__(t, admin, hosts)
        self.bastion, self.ca, self.holder = hosts[4], pki.CA(work), None
        self.thief, ann = self.ca.client("thief"), self.ca.client("ann")
        for host in admin, self.bastion:
            shutil.copy(self.ca.cert, host.root / "srv/ca.crt")
            ann.copy_to(host.root / "srv/ann")
            self.thief.copy_to(host.root / "srv/thief")
            host.must(f"chown {USER} /srv/*.crt /srv/*.key")
        install(self.bastion, "/packages/pando_*.deb /packages/libpando*0_*.deb")
        for host in hosts[:4]:
            call("ip", "-n", admin.name, "route", "add", "prohibit", address(host.name))
        self.must(f"printf 'Host *.example.net\\nProxyJump {self.bastion.name}\\n' >>.ssh/config")

    def key_store(self, host):
        """The CA's certificates are for servers only, so they do not suit the peer port."""
        return pki.read(self.ca.member(host.name, [name_of(host)], usage="serverAuth").pem()).decode()

    def login(self):
        return LOGIN + f"export PANDO_SERVERS={','.join(name_of(host) + ':2281' for host in self.members)}\n"

    def client(self, script):
        return self.bastion.run(self.login() + script)

    def hold(self):
        self.bastion.must(self.login() + "systemctl stop holder || true; systemd-run -G -u holder -E PANDO_SERVERS "
                          "-E PANDO_CA -E PANDO_CERT -E PANDO_KEY pando --session 30s lock /held -- sleep infinity")
        self.holder = until("the lock is held", lambda: self.client("pando ls /held 2>/dev/null")[1])

    def check(self, step):
        in_sync(self.bastion, self.login())
        self.t.eq(self.client("pando --linearizable ls /held"), (0, self.holder), f"the holder, after {step}")

    def does(self, script, *says):
        expect(self.t, self.answer(script), 0, *says)
        self.check(script)

    def has_members(self):
        listed = re.findall(r"(?m)^server\.\d+=([^:]*):3181.*:participant", self.client("pando members")[1])
        self.t.eq(sorted(listed), sorted(map(name_of, self.members)), "the voters")

    def refuses_the_thief(self):
        for host in self.members:
            self.t.checked(until, f"{host.name} refuses the certificate", lambda: "revoked" in self.client(
                f"pando -s {name_of(host)}:2281 --cert /srv/thief.crt --key /srv/thief.key whoami")[1])


def listening(host):
    return sorted(row.split()[3] for row in host.must("ss -Hltnp").splitlines() if "pandod" in row)


@pytest.fixture(scope="module")
def s(t, work):
    with fresh_hosts(work, 5) as (admin, hosts), Company(t, admin, hosts, work) as s:
        yield s


@pytest.mark.first
def test_moving_and_adopting(t, s):
    """To the last release, as in docs/start/migrating.md."""
    lines = "".join(line(n, host) + "\n" for n, host in enumerate(s.members, 1))
    crl = s.ca.numbered_crl(1, {})
    for n, host in enumerate(s.members, 1):
        give_packages(host, debian.released_packages(RELEASE_COMMIT))
        install(host, f"/home/{USER}/*.deb")
        host.write("/etc/pando/company.pem", s.key_store(host))
        for name, file in ("company-ca.pem", s.ca.cert), ("company.crl", crl):
            host.write("/etc/pando/" + name, pki.read(file).decode())
        with open(host.root / "etc/pando/pando.conf", "a", encoding="utf-8") as conf:
            conf.write(f"{ZOO_CFG}{lines}secureClientPortAddress={address(host.name)}\n"
                       f"maxClientCnxns={300 if n == 2 else 60}\nssl.crlFile=/etc/pando/company.crl\n"
                       f"dataDir=/var/lib/pando\ndataLogDir=/var/lib/pando\nserverId={n}\ndb.autocreate=false\n")
    call("tar", "-xf", ZOOKEEPER_DATA, "-C", s.members[1].root / "var/lib", "--transform", "s/^2/zookeeper/", "2")
    s.members[1].must("pandod -c /etc/pando/pando.conf --import-zookeeper /var/lib/zookeeper")
    for host in s.members:
        host.must("systemctl enable --now pandod")
    in_sync(s.bastion, s.login())
    call("nsenter", f"--net=/run/netns/{s.bastion.name}", sys.executable, "-Bc", CLOSE_SESSIONS, ZOOKEEPER_DATA,
         address("zoo1"), cwd=pages.ROOT / "tests/lib/python")
    s.hold()
    t.ok(s.run(s.login() + "pando --timeout 1s status")[0] != 0, "the administrator has no route")
    before = s.pids()
    s.does(f"pando setup prod --pull {VOTERS[0]}; prod/install; prod/bootstrap", "up to date", "exists already")
    t.eq(s.pids(), before, "no restart")


def test_upgrading(t, s):
    s.does(*blocks("upgrading", "Rolling upgrade or restart"), ": updated")
    t.ok(RELEASE not in s.client("pando status")[1], "all are upgraded")


def test_a_setting_after_a_renewal(t, s):
    """The CA's agent has replaced the files on the hosts."""
    crl, stores = s.ca.numbered_crl(2, {s.thief: "keyCompromise"}), [s.key_store(host) for host in s.members]
    for host, store in zip(s.members, stores):
        (host.root / "etc/pando/company.pem").write_text(store)
        (host.root / "etc/pando/company.crl").write_bytes(pki.read(crl))
    s.configure("maxClientCnxns=2000")
    before = s.pids()
    s.does("prod/install --dry-run", "- maxClientCnxns=60", "+ maxClientCnxns=2000", f"{VOTERS[1]} keeps its own")
    t.eq(s.pids(), before, "a dry run restarts nobody")
    s.does(APPLY, "kept /etc/pando/company.crl")
    t.eq([old != new for old, new in zip(before, s.pids())], [True, False, True], "restarts")
    t.eq([(host.root / "etc/pando/company.pem").read_text() for host in s.members], stores, "the certificates")
    s.refuses_the_thief()


def test_securing(t, s):
    for step in blocks("security", "Securing a live ensemble"):
        s.does(step)
    t.eq(listening(s.members[0]), ["*:3181", address("zoo1") + ":2281"], "the ports")
    expect(t, s.run(*blocks("security", "Renew the certificates")), 1, "ca.key is missing")


def test_restarting(t, s):
    s.members[0].must("systemctl stop pandod ssh")
    before = s.pids()
    expect(t, s.run("prod/install --restart"), 1, "needs a restart")
    t.eq(s.pids(), before, "no restart while a member is down")
    s.members[0].must("systemctl start pandod ssh")
    s.check("its return")
    s.does("prod/install --restart")
    t.ok(not set(before) & set(s.pids()), "all have restarted")


def test_adding_and_removing(t, s):
    (add,), (remove,) = blocks("membership", "Add a member"), blocks("membership", "Remove a member")
    files = f"prod/hosts/{name_of(s.spare)}"
    expect(t, s.run(add), 1, "own secureClientPortAddress", files + "/pando.conf")
    s.must(f"echo secureClientPortAddress={address(s.spare.name)} >>{files}/pando.conf")
    s.save(files + "/company.pem", s.key_store(s.spare))
    expect(t, s.run(add), 1, "company.crl has changed", "--pull")
    s.members.append(s.spare)
    s.does("pando setup prod --pull\n" + add)
    s.has_members()
    t.eq(listening(s.spare), ["*:3181", address(s.spare.name) + ":2281"], "its ports")
    s.refuses_the_thief()
    s.members.pop()
    s.does(remove)
    s.has_members()


def test_replacing_a_dead_host(t, s):
    s.spare.must("rm -rf /etc/pando/* /etc/pando/.installed* /var/lib/pando/*")
    s.members[0].must("systemctl stop pandod ssh")
    s.members[0] = s.spare
    s.configure(f"server.1={name_of(s.spare)}:3181:4181")
    s.does(APPLY, "accept these outages?")
    s.has_members()
    s.refuses_the_thief()


def test_losing_the_directory(t, s):
    before = s.pids(), s.must("cat prod/ensemble.conf")
    shutil.rmtree(home(s.admin) / "prod")
    s.does(blocks("incidents", "The setup directory is lost")[0] + APPLY)
    t.eq((s.pids(), s.must("cat prod/ensemble.conf")), before, "the servers and the settings")


def test_backing_up_and_restoring(t, s):
    s.client("pando create /saved")
    s.does("pando setup prod --audit\n" + blocks("backup", "Change the key")[0], "will take backups")
    host = s.members[1]
    backup = until("a backup", lambda: host.run("ls /var/lib/pando/backups/*.backup 2>/dev/null")[1].split())[0]
    s.does(*blocks("backup", "Change the key"), "backup-1.key")
    expect(t, s.client("pando create /later"), 0)
    restore = f"prod/restore {name_of(host)}:{backup}"
    expect(t, s.run(restore), 1, "--yes")
    s.check("a restore that was not confirmed")
    expect(t, s.client("pando delete /saved"), 0)
    s.does(restore + " --subtree /saved")
    expect(t, s.client("pando --linearizable stat /saved"), 0)
    expect(t, s.answer(restore), 0, "The ensemble serves")
    t.eq([s.client("pando stat " + path)[0] for path in ("/saved", "/later")], [0, 3], "the tree is the backup's")
    s.refuses_the_thief()


def test_losing_the_majority(t, s):
    for host in s.members[1:]:
        host.must("systemctl stop pandod ssh")
    until("the survivor has no quorum", lambda: s.client("pando --timeout 2s sync /")[0] != 0)
    expect(t, s.answer(f"prod/restore --from-survivors --lost {','.join(map(name_of, s.members[1:]))}"), 0)
    for host in s.members[1:]:
        host.must("systemctl start ssh")
    expect(t, s.answer("prod/restore --rejoin"), 0)
    in_sync(s.bastion, s.login())
    expect(t, s.client("pando stat /saved"), 0)
