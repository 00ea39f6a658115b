"""The incidents that endanger a whole ensemble; see on_call.py."""

import os
import signal

import pytest

import on_call
from administrator import blocks
from command import DEGRADED, NO_SERVER, expect
from on_call import DATA, Procedure, name_of, pid_of, systemctl, while_stopped

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]

WIPE = f"rm -rf {DATA}/*"
TIMEOUT_S = 30


@pytest.fixture(scope="module")
def deploy():
    return lambda site: site.deploy(timeout_s=TIMEOUT_S)


@on_call.deploys_its_own(hosts=3)
def test_the_first_bootstrap_fails(t, s):
    page = Procedure("An empty member does not start serving")
    first, second, third = s.members
    # Nobody is elected before the crash.
    s.install("electionTimeoutMs=1m")
    s.until("pando status", page.messages[0], status=NO_SERVER)
    with s.one_down(quorum=False):
        expect(t, s.run(page["prod/bootstrap"]), 1, "Nothing was done")
    systemctl("stop", first, second)
    third.must(f"touch {DATA}/{page['initialize']}")
    s.logs(third, page.message("majority of the servers"))
    while_stopped(third, r"sed -i '/^server\.[12]/s/$/:observer/' /etc/pando/pando.conf; "
                         "echo bootstrapWaitMs=1h >>/etc/pando/pando.conf")
    while_stopped(second, f"touch {DATA}/initialize")
    s.logs(second, page.message("different server.N lines"))
    s.must(f"prod/hosts/{name_of(third)}/install --force")
    systemctl("start", first)
    for host in s.members:
        s.reports(host, "zk_pando_ensemble_id")
    for host in s.members:
        os.kill(pid_of(host), signal.SIGKILL)
        systemctl("stop", host)
    second.must(f"{WIPE}; touch {DATA}/initialize")
    third.must(f"touch {DATA}/initialize")
    systemctl("start", second, third)
    s.logs(third, page.message("earlier bootstrap"))
    systemctl("stop", *s.members)
    for host in 2 * s.members:
        host.must(page["--set-aside"])
    s.change("electionTimeoutMs")
    s.must(page["prod/bootstrap"])
    s.open(TIMEOUT_S)
    s.twice(lambda: s.must(page["prod/bootstrap"]))


def restart_clients(t, s, back_to=None):
    written = set(map(str, s.apps.writer.acknowledged()[:back_to]))
    stored = s.until(f"pando --linearizable ls {s.apps.target.root}/data").split()
    t.eq(written - set(stored), set(), "acknowledged writes that are missing")
    s.attach(timeout_s=TIMEOUT_S)


def start_second_ensemble(s, page):
    """The volumes of the first two members are not mounted, and a script bootstraps them."""
    *empty, keeper = s.members
    systemctl("stop", *s.members)
    for host in empty:
        while_stopped(host, f"mount -t tmpfs bare {DATA}; touch {DATA}/initialize")
    s.until("pando create /second")
    systemctl("start", keeper)
    s.logs(keeper, page.message("different ensembles"))
    s.finds("belong to different ensembles", "stop the writers")
    s.alerts("PandoTwoEnsembles")
    expect(s.t, s.run(page["pando dump"]), 0, "/second")
    systemctl("stop", *s.members)
    for host in 2 * empty:
        host.must(page["--set-aside"])


@on_call.deploys_its_own(hosts=1)
def test_a_single_host_is_corrupt(t, s):
    page = Procedure("Data is corrupt")
    (host,) = s.members
    s.deploy(timeout_s=TIMEOUT_S)
    mark = s.apps.mark()
    s.must(f"pando create /value intact-value\n{blocks('backup', 'Take a backup')[0]}")
    host.must("systemctl stop pandod; LC_ALL=C sed -i s/intact-value/rotten-value/g "
              f"{DATA}/state.db {DATA}/log/log-*")
    t.ok(host.run("systemctl start pandod")[0] != 0, "it refuses to start")
    s.finds("members: ", "check that the server runs")
    s.logs(host, f"error {DATA}/(log/log-|state.db)")
    for _ in range(2):
        expect(t, host.run(f"cp -aT {DATA} /copy; {page['--check-data']} /copy"), 1, "DAMAGED")
    s.must(*blocks("backup", "Restore"))
    s.recovered(sessions_end=True, back_to=mark)


def test_a_wiped_server_started_a_tree(t, s):
    page = Procedure("A wiped server started its own tree")
    victim = s.members[2]

    def cause():
        while_stopped(victim, WIPE + r"; sed -i '/^server\.[12]/d; /^db.autocreate/d' /etc/pando/pando.conf")
        s.until(f"pando -s {name_of(victim)} create /second")
        s.logs(victim, page.message("rejected"))
        s.finds("the tree is not that of", 'stop the writers, and see "A wiped server')
        s.alerts("PandoMemberAway")

    def steps():
        systemctl("stop", victim)
        victim.must(page["--set-aside"])
        s.must(page["/install"].replace("HOST", name_of(victim)))

    cause()
    steps()
    restart_clients(t, s)
    s.recovered()
    steps()
    s.recovered()
    cause()
    with s.one_down(quorum=False):
        steps()
    restart_clients(t, s)
    s.recovered()

    # A server that admits any host of its CA hears the claim. This time its own tree is the one to keep.
    cause()
    while_stopped(victim, "echo ssl.quorum.hostnameVerification=false >>/etc/pando/pando.conf")
    s.logs(victim, page.message("second one"))
    s.reports(victim, page["foreign_claim"])
    s.finds("claimed by two", "stop the writers", "-s " + name_of(victim))
    s.alerts("PandoForeignClaim")
    s.must(f"pando -s {name_of(s.members[0])} members --remove 3")
    while_stopped(victim, f"rm {DATA}/{page['state.claimed']}")
    s.until(f"pando -s {name_of(victim)} get /second")
    victim.must("sed -i /hostnameVerification/d /etc/pando/pando.conf")
    steps()
    s.until("pando status", "not a member yet", status=DEGRADED)
    s.must(f"pando members --add server.3={name_of(victim)}:2888:3888")
    restart_clients(t, s)
    s.recovered()


def test_the_majority_is_lost(t, s):
    """One of the lost members has been replaced too early, and the other stays down at first."""
    page = Procedure("The majority is lost for good")
    down, survivor, replaced = s.members
    mark = s.apps.mark()
    s.must(f"pando -s {name_of(survivor)} sync /")
    down.must("systemctl stop pandod ssh; " + WIPE)
    while_stopped(replaced, WIPE)
    s.until("pando status", "no leader has contacted it", status=NO_SERVER)
    s.must(page["--from-survivors"])
    expect(t, s.run(page["--from-survivors"]), 1, "has not lost its majority")
    s.apps.check("the recovery, with a member down", sessions_end=True, back_to=mark)
    down.must("systemctl start ssh")
    s.twice(lambda: s.must(page["--rejoin"]))
    s.apps.hand_over()


def test_empty_members_started_an_ensemble(t, s):
    page = Procedure("Empty members started a new ensemble")
    first, second, keeper = s.members
    start_second_ensemble(s, page)
    for host in first, second:
        host.must(f"umount {DATA}")
    systemctl("start", second, keeper)
    restart_clients(t, s)
    s.twice(lambda: systemctl("start", *s.members))

    mark = s.apps.mark()
    s.must(f"pando -s {name_of(keeper)} sync /")
    start_second_ensemble(s, page)
    s.must(page["--from-survivors"])
    restart_clients(t, s, mark)
    s.recovered()
