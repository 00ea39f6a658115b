"""doctor's advice on settings, versions and the member list; see on_call.py."""


import pytest

import debian
import on_call
from administrator import RELEASE_COMMIT, blocks, give_packages
from command import expect
from on_call import OWN_ADDRESS, name_of, systemctl, while_stopped
from proxy import Proxy

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]


@on_call.deploys_its_own(hosts=3)
def test_an_upgrade_is_unfinished(t, s):
    setting = "entryLevel"
    give_packages(s.admin, debian.released_packages(RELEASE_COMMIT))
    s.install(setting + "=11")
    s.must("prod/bootstrap; pando cert issue prod shop; pando access grant shop all /shop; pando create /shop\n"
           "pando access bind shop x509:CN=shop; pando access mode enforce")
    s.attach(cert=s.directory / "shop.crt", key=s.directory / "shop.key")
    s.must(f"rm *.deb; cp /packages/*.deb .; prod/hosts/{name_of(s.members[0])}/install *.deb")
    s.finds("versions: they differ", "finish the upgrade")
    s.must(blocks("upgrading", "Rolling upgrade or restart")[0])
    s.gone()
    s.edit(setting)
    s.must(f"pando setup prod; prod/hosts/{name_of(s.members[0])}/install")
    s.finds("uses feature version 11, although", "upgrade all members, and give them the same entryLevel")
    s.waits_for_all(s.apply)


def test_the_options_are_wrong(t, s):
    _, leader, follower = s.members
    s.lead(leader)
    for finding in "only 1 of 3 voters", "no leader reports round trips", "no leader reports the members' clocks":
        s.finds(finding, "name all members with -s", "-s " + name_of(follower))
    s.must("pando cert init stranger")
    s.finds("members: .*certificate", "check that the server runs, and that -s and the TLS", "--ca stranger/ca.crt")
    s.recovered()


def test_a_reply_is_lost(t, s):
    class Flaky(Proxy):
        connections = 0

        def _serve(self, client):
            self.connections += 1
            return client.close() if self.connections == 3 else super()._serve(client)

    name = name_of(s.members[0])
    with Flaky((name, 2181), OWN_ADDRESS) as proxy:
        options = f"-s {proxy.hosts} --tls-name {name}"
        s.finds("no reply to conf", "try again", options)
        t.eq([text for text in s.findings(options) if "no reply" in text], [], "the second time")
    s.recovered()


def test_settings_are_unsafe(t, s):
    """All at once, since each change takes a rolling restart."""
    s.edit("maxClientCnxns=900", host=s.members[1])
    s.change("unsafeNoFsync=yes", "skipACL=yes", "clientPort=2182", "portUnification=true", "httpAddress=*:8181",
             "consulTls", "enforce.auth.enabled", "4lw.commands.whitelist=*")
    s.must("pando access mode dry-run; pando user mode optional")
    s.finds("roles are in a dry run", "grant roles")
    s.must("pando access mode off")
    s.finds("anybody can run hash", "leave hash and * out of 4lw.commands.whitelist, or enforce roles")
    s.must("\n".join(s.finds("roles are off", "grant roles") + s.finds("any password is accepted", "add accounts")))
    s.gone()
    s.finds("the log is not synced", "remove unsafeNoFsync")
    s.finds("ACLs are not checked", "remove skipACL")
    s.finds("clients may connect without TLS", "use secureClientPort instead of clientPort")
    s.finds("whoever reaches the peer port", "set portUnification, then")
    s.finds("the data API is served without TLS", "use httpsAddress instead of httpAddress")
    s.finds("Consul's API is served without TLS", "set consulTls")
    s.finds("clients need not log in", "set enforce.auth.enabled")
    s.finds("maxClientCnxns is", "use one value everywhere")
    s.change("unsafeNoFsync", "skipACL", "clientPort", "portUnification", "httpAddress", "consulTls=true",
             "enforce.auth.enabled=true", "4lw.commands.whitelist", "maxClientCnxns=900")
    s.recovered()

    # On one member, so that etcd's clients can use the others.
    s.change("etcdTls=false", host=s.members[2])
    s.finds("etcd's API is served without TLS", "set etcdTls")
    s.change("etcdTls=true", host=s.members[2])
    s.recovered()


def test_the_directory_differs(t, s):
    s.edit("maxSessions=5000")
    s.must("\n".join(s.finds("ensemble.conf has changed", "run `pando setup DIR`, and then DIR/install")[:1]))
    s.must("\n".join(s.finds("maxSessions is .* but 5000", "run `pando setup DIR`, and then DIR/install")))
    s.recovered()

    s.must(f"rm prod/hosts/{name_of(s.members[0])}/pando.conf")
    s.must("\n".join(s.finds("setup: .*pando.conf", "run `pando setup DIR`, and then DIR/install")))
    s.recovered()

    # The file is right, but the server has not read it.
    victim = s.members[2]
    while_stopped(victim, "echo maxSessions=6000 >>/etc/pando/pando.conf")
    victim.must("sed -i /^maxSessions=6000/d /etc/pando/pando.conf")
    s.must("\n".join(s.finds("maxSessions is 6000, but", "run `pando setup DIR`, and then DIR/install")))
    systemctl("restart", victim)
    s.recovered()

    s.edit("server.x=nowhere")
    expect(t, s.run(*s.finds("ensemble.conf cannot be used", "`pando setup DIR` names the fault")), 2, "ensemble.conf:")
    s.edit("server.x")
    s.recovered()


def test_the_directory_is_outdated(t, s):
    s.must("cp -a prod copy")
    s.change("maxSessions=7000")
    s.must("rm -r prod; mv copy prod")
    expect(t, s.run(on_call.APPLY), 1, "is outdated", "--pull")
    s.must("\n".join(s.finds("prod is outdated", "use the newer copy")))
    s.must("prod/install; grep maxSessions=7000 prod/ensemble.conf")
    s.recovered()


def test_the_member_list_differs(t, s):
    third = s.members[2]
    line = f"server.3={name_of(third)}:2888:3888"
    s.must("cp prod/ensemble.conf .")
    s.edit("server.3")
    (remove,) = s.finds("server 3 is a member, but not in ensemble.conf", "remove it with `pando members --remove`")
    s.must(remove + " 3")
    s.gone()
    s.apps.check("the removal")
    s.must("cp ensemble.conf prod")
    s.finds("2 voters survive no more failures", "use an odd number of voters")
    (add,) = s.finds("the member list lacks " + line, "pass that line to `pando members --add`")
    s.must(f"{add} {line}")
    s.recovered()


def test_server_lines_differ(t, s):
    """Where the members follow their files, one has an observer that the others lack."""
    victim = s.members[2]
    s.change("reconfigEnabled")
    s.change("server.4=zoo4.example.net:2888:3888:observer", host=victim)
    (members,) = s.finds("the server lines of 3 differ", "restart those members with the lines from `pando members`")
    s.edit("server.4", host=victim)
    s.change(*(line for line in s.must(members).splitlines() if line.startswith("server.")))
    s.recovered()


def test_commands_are_not_allowed(t, s):
    s.change("4lw.commands.whitelist=srvr")
    for word in "mntr", "conf", "cons":
        s.finds(f"the command {word} is not allowed", "add it to 4lw.commands.whitelist")
    s.finds("no server reports its backups", "allow mntr in 4lw.commands.whitelist")
    s.change("4lw.commands.whitelist=srvr,mntr,conf,cons")
    s.recovered()

    victim = s.members[2]
    while_stopped(victim, "sed -i 's/^4lw.*/4lw.commands.whitelist=/' /etc/pando/pando.conf /etc/pando/.installed.conf")
    s.finds("the command srvr is not allowed", "add it to 4lw.commands.whitelist")
    # It cannot say whether it serves, so it is restarted only if the others have a quorum.
    install = f"prod/hosts/{name_of(victim)}/install"
    systemctl("stop", s.members[0])
    expect(t, s.run(install), 75, "--force")
    systemctl("start", s.members[0])
    s.until(install)
    s.recovered()


def test_members_lack_tls(t, s):
    s.edit("sslQuorum")
    s.must("pando setup prod")
    systemctl("stop", *s.members)
    s.must("prod/install --restart; until pando status; do sleep 1; done")
    s.finds("whoever reaches the peer port", "set portUnification, then sslQuorum, then remove portUnification")
    for setting in "portUnification=true", "sslQuorum=true", "portUnification":
        s.change(setting)
    s.recovered()
