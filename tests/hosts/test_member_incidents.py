"""The incidents in which one member fails; see on_call.py."""

import os
import re
import signal
import time

import pytest

import datadir
import on_call
from administrator import USER
from command import DEGRADED, NO_SERVER, expect
from faulty_memory import flip
from on_call import DATA, Procedure, disk_fault, eventually, name_of, pid_of, systemctl, while_stopped

pytestmark = [pytest.mark.hosts, pytest.mark.gate(stage="hosts"), pytest.mark.needs("no instruments")]


def test_a_member_is_down(t, s):
    page = Procedure("A member is down")
    _, leader, victim = s.members
    s.lead(leader)
    with s.cut_off(victim):
        s.logs(leader, page.message("unreachable"))
        s.finds("not serving", "see its log, and docs/operate/incidents.md")
        s.alerts("PandoMemberAway", "PandoNotServing")
        t.eq([s.metric(victim, "zk_pando_serving"), s.metric(leader, "zk_synced_followers"),
              s.metric(leader, "zk_quorum_size")], [0, 1, 3], "what diag shows without Prometheus")
    s.recovered()

    def cause():
        systemctl("stop", victim)
        s.until(page["pando status"], status=DEGRADED)
        s.finds("refused", "check that the server runs")
        s.finds("server 3 is unreachable", "start that server, or wait for it")
        s.alerts("PandoServerDown", "PandoMemberAway")

    def steps():
        systemctl("start", victim)
        s.until(f"pando -s {name_of(victim)} sync /")

    s.works_thrice(cause, steps, quorum=False)


def test_no_quorum(t, s):
    page = Procedure("No quorum")
    first, survivor, third = s.members
    path = s.must(f"pando -s {name_of(survivor)} create -s /shop/setting kept")
    s.apps.expect_no_quorum()
    systemctl("stop", first, third)
    s.until(page["pando status"], status=NO_SERVER)
    s.logs(survivor, page.message("not serving"))
    s.finds("no leader reports round trips", "try again when all members serve")
    s.alerts("PandoNotServing")
    expect(t, s.run(f"curl -s --cacert prod/ca.crt https://{name_of(survivor)}:8443/readyz"), 0, "leader")
    s.edit(page["readonlymode"])
    s.must("pando setup prod")
    for _ in range(2):
        t.ok("warn" not in s.must(f"prod/hosts/{name_of(survivor)}/install"), "the setting causes no warning")
        read = page["--read-only"].replace("PATH", path)
        s.until(read, "kept")
        s.until("unset PANDO_CERT PANDO_KEY; PANDO_AUTH_FILE=shop.password " + read, "kept")
    systemctl("start", third)
    s.apps.check("the return of one member")
    systemctl("start", first)
    s.until("pando status")
    s.change("readonlymode.enabled")
    s.recovered()


def test_a_member_has_fallen_behind(t, s):
    page = Procedure("A member has fallen behind")
    _, leader, victim = s.members

    def cause():
        s.lead(leader)
        disk_fault(victim, "sync /log/ hang")
        with s.client(leader) as client:
            client.call("create", "/big")
            datadir.pour(client, 12, 500000, window=4)  # more than it can apply from memory
            client.must("delete", "/big")
        s.logs(victim, page.message("fallen behind"))
        s.finds("fallen behind", "see its log, and docs/operate/incidents.md")

    cause()
    s.apps.check("a disk that hangs")
    s.twice(lambda: disk_fault(victim, ""))
    cause()
    systemctl("stop", s.members[0])
    disk_fault(victim, "")
    s.apps.check("the repair, with a member down")
    systemctl("start", s.members[0])
    s.recovered()


def test_a_member_has_diverged(t, s):
    page = Procedure("A member has diverged")
    _, leader, victim = s.members

    def cause():
        s.lead(leader)
        value = os.urandom(16).hex()
        path = s.must(f"pando -s {name_of(victim)} create -s /flipped {value}")
        t.ok(flip(pid_of(victim), value.encode()) > 0, "the value is in its memory")
        s.must(f"pando -s {name_of(leader)} set {path} other")
        s.reports(leader, page["zk_pando_digest"], lambda server: server == 3)
        eventually("the marker", lambda: victim.run(f"test -e {DATA}/{page['state.differs']}")[0] == 0)
        systemctl("restart", victim)
        s.finds("digest mismatch", "see its log, and docs/operate/incidents.md")
        s.alerts("PandoDiverged")

    cause()
    with s.one_down():
        s.apps.check("the loss of another member")
    s.until(f"pando -s {name_of(s.members[0])} sync /")
    s.twice(lambda: while_stopped(victim, page["--set-aside"]))
    victim.must(f"test -s {page['aside-1']}/state.db; rm -r {DATA}/aside-*")


def test_reading_quarantined_data(t, s):
    page = Procedure("Read the history of quarantined data")
    host = s.members[2]
    s.must(f"export PANDO_SERVERS={name_of(host)}; pando create -p /app/config; pando delete /app/config")
    while_stopped(host, f"pandod --set-aside {DATA}")

    def steps():
        host.must(f"rm -f /printed; systemd-run -u inspect -p StandardOutput=file:/printed {page['--inspect']}")
        login = eventually("its login", lambda: re.search("export PANDO_AUTH=.*", host.run("cat /printed")[1]))[0]
        eventually("the answer", lambda: host.run(f"{login}\n{page['why /app/config']}", USER)[1],
                   lambda text: "deleted" in text and "CN=admin" in text)
        t.eq(host.must("systemctl stop inspect; find /var/tmp -name state.db"), "", "copies that are left")

    s.works_thrice(s.recovered, steps)
    host.must(f"rm -r {DATA}/aside-*")


def test_data_is_corrupt(t, s):
    page = Procedure("Data is corrupt")
    victim = s.members[2]

    def corrupt(name, files):
        value = os.urandom(16).hex()
        s.must(f"export PANDO_SERVERS={name_of(victim)}; pando create -s /corrupt {value}; pando create -s /later")
        if name == "the log":
            victim.must("systemctl kill -s KILL pandod")
        systemctl("stop", victim)
        checkpoint(victim)
        victim.must(f"LC_ALL=C sed -i s/{value}/{value[::-1]}/g {DATA}/{files}")
        expect(t, victim.run(f"{page['--check-data']} {DATA}"), 1, "DAMAGED")

    def start(name):
        systemctl("start", victim)
        s.logs(victim, page.message(name + " is corrupt"))

    def clean_up(quarantined):
        s.until("pando status --strict")
        s.finds("was corrupt", "check its disk")
        victim.must(f"rm -r {DATA}/{page[quarantined]}")
        systemctl("restart", victim)  # or the finding would last for five minutes
        s.recovered()

    # The log is read only from where the state file ends.
    s.change("stateIntervalMs=1h")
    for name, files, quarantined in (("the log", "log/log-*", "log/damaged"),
                                     ("the state file", "state.db", "state.damaged")):
        corrupt(name, files)
        start(name)
        clean_up(quarantined)
        corrupt(name, files)
        with s.one_down(quorum=False):
            start(name)
        clean_up(quarantined)
    s.change("stateIntervalMs")
    s.recovered()


def checkpoint(host):
    """Moves the rows in the state file's WAL into the file itself. The host has no sqlite3."""
    host.must(f"cp -p {DATA}/state.db* /opt")
    with datadir.database(host.root / "opt/state.db"):
        pass
    host.must(f"rm {DATA}/state.db*; mv /opt/state.db {DATA}")


def test_a_volume_is_not_mounted(t, s):
    page = Procedure("An empty member does not start serving")
    first, second, victim = s.members
    systemctl("stop", first, second)
    while_stopped(victim, f"mount -t tmpfs bare {DATA}")
    s.logs(victim, page.message("majority of the servers"))
    s.finds("no sync of the log has been measured", "try again after a write")
    expect(t, s.run(page["prod/bootstrap"]), 1, "Nothing was done", "the data directory is empty")
    systemctl("start", second)
    s.finds(page.message("no leader has contacted"), "see its log, and docs/operate/incidents.md")
    expect(t, s.run(page["prod/bootstrap"]), 1, "Nothing was done")
    while_stopped(victim, f"umount {DATA}")
    s.apps.check("the volume's return, with a member down")
    s.twice(lambda: systemctl("start", *s.members))


def test_a_clock_is_wrong(t, s):
    page = Procedure("A clock is wrong")
    _, leader, victim = s.members

    def cause():
        s.lead(leader)
        on_call.shift_clock(victim, 600)
        s.logs(victim, page.message("jumped"))
        s.reports(leader, page["zk_pando_clock"], lambda ms: ms > 500000)
        s.until(page["pando status"], "clock skew: server 3")
        s.finds("server 3 is .* ahead of", "run a time service")
        s.finds("two members are .* apart", "run a time service", "-s " + name_of(victim))
        s.alerts("PandoClockSkew")

    cause()
    s.logs(leader, page.message("clock skew"))
    s.works_thrice(cause, lambda: on_call.shift_clock(victim, 0))


def test_the_peer_port_is_unusable(t, s):
    page = Procedure("A port is unusable")
    victim = s.members[2]

    def cause():
        while_stopped(victim, "sed -i /^quorumListenOnAllIPs/d /etc/pando/pando.conf")
        s.finds("Peer port unusable", 'see "A port is unusable"')

    def steps():
        s.edit(page["quorumListenOnAllIPs"], host=victim)
        s.must(f"pando setup prod && prod/hosts/{name_of(victim)}/install")

    s.works_thrice(cause, steps, quorum=False)
    cause()
    while_stopped(victim, f"sed -i s/^127.0.1.1/192.0.2.3/ {page['/etc/hosts']}")
    s.gone()
    steps()
    s.recovered()


def test_a_member_never_catches_up(t, s):
    page = Procedure("A member never catches up")
    _, leader, victim = s.members

    def miss_writes():
        s.lead(leader)
        with s.cut_off(victim), s.client(leader) as client:
            s.reports(leader, "zk_pando_member_3_state_code", lambda code: code == 2)
            for _ in range(3):
                datadir.pour(client, 16, 500000, window=4)
                s.reports(leader, "zk_pando_state_index", lambda flushed: flushed >= client.zxid)

    s.must("pando create /big")
    s.change("logRetainBytes=0")
    with on_call.narrow_link(victim, "200kbit"):
        miss_writes()
        s.finds("server 3 is catching up", "start that server, or wait for it")
        s.alerts("PandoMemberLagging")
    s.recovered()
    miss_writes()
    s.logs(victim, page.message("recycles"))
    s.recovered()
    s.waits_for_all(lambda: s.change(page["logRetainBytes"] + "=64M"))
    miss_writes()
    s.until("pando status --strict")
    t.ok("installed a snapshot" not in s.log(victim), "it catches up from the log")
    s.recovered()


def test_members_stall(t, s):
    page = Procedure("Sessions expire")

    def stall_leader(wait):
        number = s.reports(s.members[0], "zk_pando_leader")
        leader, other = s.members[number - 1], s.members[number % 3]
        os.kill(pid_of(leader), signal.SIGSTOP)
        wait(other, number)
        os.kill(pid_of(leader), signal.SIGCONT)

    def until_replaced(other, number):
        s.reports(other, "zk_pando_leader", lambda new: new and new != number)

    s.alerts("PandoFrequentElections", meanwhile=lambda: stall_leader(until_replaced))
    t.ok(any(s.metric(host, page["zk_pando_stalled"]) for host in s.members), "the members notice their pauses")
    t.ok(s.metric(s.members[0], page["zk_pando_round"]) is not None, "the round trip is reported")
    s.until("pando status --strict")
    s.waits_for_all(lambda: s.change(page["electionTimeout"] + "=8s"))
    before = s.metric(s.members[0], page["zk_pando_elections"])
    stall_leader(lambda *_: time.sleep(2))
    s.recovered()
    t.eq(s.metric(s.members[0], page["zk_pando_elections"]), before, "elections after a pause of the leader")
    s.change("electionTimeoutMs")
