"""The procedures of docs/operate for an ensemble without a setup directory, with applications attached.

It begins without TLS on the last release, and ends up adopted and secured."""

import re

import pytest

import attached
import debian
from administrator import (
    RELEASE,
    RELEASE_COMMIT,
    SECURED,
    USER,
    blocks,
    edited,
    fresh_hosts,
    give_packages,
    home,
    in_sync,
    install,
    sudo_without_password,
)
from attached_site import APPLY, AT_ADMIN, VOTERS, AttachedEnsemble, addresses
from command import expect
from machines import ASKS_FOR_PASSWORD, until

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]

(PLAIN,) = blocks("deploying", "Without TLS", "ini")
# From the guide of 0.6.0.
UPGRADE = """for host in zoo1 zoo2 zoo3; do
    until pando status >/dev/null; do echo "$host waits until pando status succeeds" >&2; sleep 1; done
    scp *.deb $host: && ssh -t $host "sudo apt-get install -y $(echo ./*.deb)" || break
done
"""
RESTART = re.sub(r'scp .*"', "ssh $host sudo systemctl restart pandod", UPGRADE)
APIS = "etcdAddress=*:2379\nconsulAddress=*:8500\n"
FOURTH = "server.4=zoo4.example.net:2888:3888;2181"
ERASE = "systemctl stop pandod; pandod --set-aside /var/lib/pando"


def edit(hosts, settings):
    for host in hosts:
        conf = host.root / "etc/pando/pando.conf"
        conf.write_text(edited(conf.read_text(), settings.splitlines()))


def list_members(host):
    edit([host], APIS + PLAIN.replace("serverId=1", "serverId=" + host.name[-1]))


class HandMade(AttachedEnsemble):
    profile = f"export PANDO_SERVERS={addresses(VOTERS, 2181)}\n"

    def attach(self, names=VOTERS, **tls):
        self.close()
        self.rounds += 1
        self.apps = self.enter_context(attached.Applications(attached.Target(
            addresses(names, 2181), addresses(names, 2379), root=f"/app/{self.rounds}", prefix=AT_ADMIN, **tls)))

    def roll_out(self, settings):
        edit(self.members, settings)
        self.must(RESTART)
        self.check("a restart with " + settings)


@pytest.fixture(scope="module")
def all_hosts(work):
    with fresh_hosts(work, 4) as (admin, hosts):
        for host in hosts:
            install(host, "/packages/*.deb")
        yield admin, hosts


@pytest.fixture(scope="module")
def s(t, all_hosts):
    with HandMade(t, *all_hosts) as s:
        yield s


@pytest.fixture
def no_password(all_hosts):
    with sudo_without_password(all_hosts[1]):
        yield


@pytest.mark.usefixtures("no_password")
def test_growing_a_standalone_server(t, s):
    first, second, third = s.members
    edit([first], APIS + "clientPortAddress=0.0.0.0")
    first.must("systemctl start pandod")
    s.attach(VOTERS[:1])
    edit([first], "clientPortAddress")
    for host, voters in (first, [1]), (first, [1]), (second, [1, 2]), (third, [1, 2, 3]):
        list_members(host)
        host.must("systemctl restart pandod")
        s.has_voters(*voters)
        s.apps.check(f"the start of {host.name}")


@pytest.mark.first
@pytest.mark.usefixtures("no_password")
def test_deploying_the_release(t, s):
    """The third host comes late, and the first is started twice."""
    s.close()
    for host in s.members:
        give_packages(host, debian.released_packages(RELEASE_COMMIT))
        host.must("sudo apt-get purge -y pando-server; sudo rm -rf /var/lib/pando\n"
                  "sudo apt-get install -y --allow-downgrades ./*.deb; rm *.deb", USER)
    for host in *s.members, s.members[0]:
        if host is s.members[2]:
            s.must("pando create /early")
        list_members(host)
        host.must("sudo touch /var/lib/pando/initialize; sudo systemctl enable --now pandod", USER)
    in_sync(s.admin, s.profile)
    s.attach()
    t.eq(s.must("pando status").count(RELEASE), 3, "the versions")


@pytest.mark.first
@pytest.mark.usefixtures("no_password")
def test_upgrading(t, s):
    def settings():
        return [host.must("cd /etc/pando; cat pando.conf; stat -c '%U %G %a' pando.conf; dpkg --audit")
                for host in s.members]

    before = settings()
    with s.one_down():
        # The administrator interrupts it as soon as it waits.
        expect(t, s.run("sleep() { exit 130; }\n" + UPGRADE), 130, "waits until")
    s.twice(UPGRADE)
    t.eq(s.must("pando status").count(s.must("pando --version").split()[1]), 3, "the versions")
    t.eq(settings(), before, "the settings")
    t.eq([host.must("find /var/lib/pando -name initialize") for host in s.members], [""] * 3, "files that bootstrap")


@pytest.mark.usefixtures("no_password")
def test_replacing_a_member(t, s):
    for _ in range(2):
        s.members[2].must(ERASE + "; systemctl start pandod")
        s.check("a replacement")
        s.has_voters(1, 2, 3)


def restart_the_other_two(s):
    for host in s.members[1:]:
        host.must("systemctl restart pandod")
        until("it has caught up", lambda: s.run("pando -o json status")[1].count('"lag":0') == 2)


@pytest.mark.usefixtures("no_password")
def test_editing_the_server_lines(t, s):
    """The fourth host takes the place of the first, which has died. Then they change back while all are up."""
    first, *staying = s.members
    first.must(ERASE)
    list_members(s.spare)
    edit([*staying, s.spare], "server.1\n" + FOURTH)
    restart_the_other_two(s)
    s.spare.must("systemctl start pandod")
    s.has_voters(2, 3, 4)
    s.apps.check("a change with a member down")
    for host in staying:
        list_members(host)
    edit(staying, "server.4")
    s.must("PANDO_SERVERS=zoo2,zoo3,zoo4\n" + RESTART.replace("zoo1 ", ""))
    first.must("systemctl start pandod")
    s.spare.must(ERASE)
    s.has_voters(1, 2, 3)
    s.check("the change back")


@pytest.mark.usefixtures("no_password")
def test_changing_addresses(t, s):
    """A member moves while it is up, and back while it is down."""
    def is_recorded(port):
        until("the address is recorded", lambda: VOTERS[0] + port in s.must("pando members"))
        s.check("a change of address")

    line = re.search("server.1=.*", PLAIN)[0]
    edit(s.members, line.replace(":2888", ":2889"))
    s.must(RESTART.replace("zoo1 zoo2 zoo3", "zoo2 zoo3 zoo1"))
    is_recorded(":2889")
    s.members[0].must("systemctl stop pandod")
    edit(s.members, line)
    restart_the_other_two(s)
    s.members[0].must("systemctl start pandod")
    is_recorded(":2888")


@pytest.mark.usefixtures("no_password")
def test_reconfiguring(t, s):
    settings = "reconfigEnabled=true\nDigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\n"
    s.roll_out(settings)
    list_members(s.spare)
    edit([s.spare], settings + FOURTH)
    s.spare.must("systemctl start pandod")
    members = "PANDO_AUTH=digest:super:secret pando members "
    s.thrice(members + f"--add '{FOURTH}'", "server.4")
    s.has_voters(1, 2, 3, 4)
    s.thrice(members + "--remove 4", "server.3")
    s.has_voters(1, 2, 3)
    s.spare.must(ERASE)


@pytest.mark.usefixtures("no_password")
def test_a_shared_secret(t, s):
    """It is turned on, replaced while a member is down, and turned off for the certificates."""
    def give(*secrets):
        for host in s.members:
            host.must(f"printf '%s\\n' {' '.join(secrets)} | install -m 640 -g pando /dev/stdin /etc/pando/secret\n"
                      "systemctl try-reload-or-restart pandod")

    old, new = (s.must("openssl rand -hex 32") for _ in range(2))
    give(old)
    for settings in ("portUnification=true\nssl.quorum.secretFile=/etc/pando/secret", "sslQuorum=true",
                     "portUnification"):
        s.roll_out(settings)
    with s.one_down():
        for secrets in (old, new), (new, old), (new,):
            give(*secrets)
    for settings in "portUnification=true", "sslQuorum", "portUnification\nssl.quorum.secretFile":
        s.roll_out(settings)


def test_adopting(t, s):
    def state():
        return s.pids(), [host.must("tail -n +1 /etc/pando/*") for host in s.members]

    before = state()
    s.twice(f"pando setup prod --pull {VOTERS[1]}; prod/install")
    t.eq(state(), before, "nothing has changed or restarted")
    s.thrice(f"pando setup prod --pull {VOTERS[1]}", VOTERS[0] + " is down")
    s.profile = SECURED


def test_securing(t, s):
    add_tls, close_ports = blocks("security", "Securing a live ensemble")
    s.thrice(add_tls, "run this again")
    s.must("pando cert issue prod app; pando access grant app all /app; pando access grant app all /etcd\n"
           "pando access grant app r /zookeeper/keyspaces; pando access bind app x509:CN=app\n"
           f"curl -fsS -X PUT http://{VOTERS[0]}:8500/v1/kv/k\n"
           f"echo etcdTls=true >>prod/hosts/{VOTERS[1]}/pando.conf\n" + APPLY)
    s.check("TLS on one member's etcd port")
    prod = home(s.admin) / "prod"
    s.attach(ca=prod / "ca.crt", cert=prod / "app.crt", key=prod / "app.key")
    s.must("pando access mode dry-run")
    s.check("a dry run")
    t.eq(s.metrics("zk_pando_access_would_refuse"), ["0"] * 3, "what the dry run would refuse")
    s.thrice("pando access close --force")
    s.thrice(close_ports, "Not finished")
    s.thrice(*blocks("security", "etcd's and Consul's ports"))
    s.configure(*blocks("security", "Securing a live ensemble", "ini"))
    s.twice(APPLY)
    report = s.run("pando doctor")[1]
    t.ok(re.search("^ok +security", report, re.M), report)
    s.apps.hand_over()


def test_restoring(t, s):
    """The adopted directory has no backup key."""
    saved = s.apps.mark()
    s.must("pando backup adopted.backup; pando create /later")
    expect(t, s.answer("prod/restore adopted.backup"), 0, "The ensemble serves")
    t.eq(s.admin.typed[ASKS_FOR_PASSWORD], 1, "passwords typed")
    s.check("a restore", sessions_end=True, back_to=saved)
    t.ok("later" not in s.must("pando ls /"), "the tree is the backup's")
