"""The incidents in which something runs out or is too slow; see on_call.py."""

import contextlib
import itertools
import os
import resource
import socket
import threading

import pytest

import cgroups
import datadir
import machines
import on_call
import wires
from administrator import USER, blocks, drop_in
from command import expect
from on_call import DATA, Procedure, disk_fault, fill_disk, name_of, systemctl, while_stopped

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]


def fill_tree(s):
    """Until the ensemble refuses."""
    with s.client(s.members[1]) as client:
        client.err("create", "/junk")
        while not any(client.err("create", "/junk/", os.urandom(100000), flags=2) for _ in range(5)):
            pass


def shrink_tree(t, s):
    page = Procedure("The disk is full")
    s.must(page["pando top"] + " -n 1 -d 100ms")
    if s.run(page["pando du"].replace("PATH", "/junk"))[0] == 0:
        s.must(page["delete -r"].replace("PATH", "/junk"))
    expect(t, s.run(page["delete -r"].replace("PATH", "/junk")), 3, "/junk")
    s.until("head -c 100000 /dev/zero | tr '\\0' x | xargs pando create /fits; pando delete /fits")


@pytest.fixture(scope="module", name="deploy")
def deploy_fixture():
    return deploy


def test_the_log_fills_the_disks(t, s):
    with s.client(s.members[0]) as client:
        client.err("create", "/big")
        datadir.pour(client, 120, 500000, window=4)
    for host in s.members:
        fill_disk(host, 30)
    s.finds("the tree stops growing at", "free up space, or lower logRetainBytes")
    s.alerts("PandoDiskFilling")
    s.waits_for_all(lambda: s.change("logRetainBytes=8M"))
    for host in s.members:
        host.must(f"rm {DATA}/ballast")


def test_the_disks_are_full(t, s):
    page = Procedure("The disk is full")
    for host in s.members:
        fill_disk(host, 50)

    def has_space(host):
        return s.metric(host, "zk_pando_disk_free_bytes") >= 6 << 20

    def stays_full():
        """A member gains space with its next flushes, and by shortening its log and history. Only on a full disk does
        every flush advance the state file's index."""
        for host in s.members:
            fill_disk(host, 5, DATA + "/more")
        for _ in range(2):
            for host, applied in [(host, s.metric(host, "zk_pando_applied_index")) for host in s.members]:
                s.reports(host, "zk_pando_state_index", lambda flushed: flushed >= applied or has_space(host))
                if has_space(host):
                    return False
        return not any(map(has_space, s.members))

    def cause():
        fill_tree(s)
        on_call.eventually("full disks", stays_full)
        s.logs(s.members[1], page.message("nearly full"))
        for metric in page["disk_full"], page["refuse_growth"]:
            s.reports(s.members[1], metric)
        s.finds("the disk is full", "free up space")
        s.finds("writes that grow the tree are refused", "see its log, and docs/operate/incidents.md")
        s.alerts("PandoDiskFull")

    def steps():
        shrink_tree(t, s)
        for host in s.members:
            host.must(f"rm -f {DATA}/more")

    s.works_thrice(cause, steps)
    s.must(f"pando create /junk; {page['quota set']} --hard-bytes 1000000 /junk")
    fill_tree(s)
    s.recovered()
    s.must("pando quota delete /junk; pando delete -r /junk")
    for host in s.members:
        host.must(f"rm {DATA}/ballast")


def test_the_memory_budget_is_used_up(t, s):
    page = Procedure("The memory budget is used up")
    host = s.members[1]
    s.change("memoryBudgetBytes=160M")

    def cause():
        fill_tree(s)
        s.logs(host, page.message("used up"))
        s.reports(host, page["memory_full"])
        s.finds("the memory for the tree", "delete nodes (see `pando du`), or raise memoryBudgetBytes")
        s.alerts("PandoMemoryFilling", "PandoMemoryFull")

    s.works_thrice(cause, lambda: shrink_tree(t, s))
    cause()
    s.waits_for_all(lambda: s.change(page["memoryBudgetBytes"] + "=1G"))
    host.may_lack_memory = True
    edit_unit(host, "LimitDATA=24M")
    host.run("systemctl restart pandod")
    s.finds("members: .*refused", "check that the server runs")
    s.logs(host, "out of memory")
    edit_unit(host, "LimitDATA=600M")
    systemctl("stop", host)
    s.edit("memoryBudgetBytes=500M", host=host)
    s.must(f"pando setup prod; prod/hosts/{name_of(host)}/install --restart")
    s.recovered()
    shrink_tree(t, s)


def test_another_program_fills_a_disk(t, s):
    _, leader, victim = s.members

    def cause():
        s.lead(leader)
        fill_disk(victim, 0)
        s.alerts("PandoHistoryStopped", "PandoDiskFull", meanwhile=lambda: fill_disk(victim, 0))
        s.finds("has lost its history", "free disk space")

    s.works_thrice(cause, lambda: victim.must(f"rm -f {DATA}/ballast"))


def edit_unit(host, line):
    drop_in(host.root, "pandod", f"[Service]\n{line}\n")
    host.must("systemctl daemon-reload")


def test_the_history_has_a_gap(t, s):
    _, leader, victim = s.members
    s.change("history.enable=false", host=victim)
    s.finds("keeps no history", "set history.enable")
    s.must("pando create /unrecorded kept; pando set /unrecorded oops")
    s.waits_for_all(lambda: s.change("history.enable", host=victim))
    (status,) = s.finds("what a gap hides", "see `pando history status`")
    s.alerts("PandoHistoryGap")
    for _ in range(2):
        expect(t, s.run(f"PANDO_SERVERS={name_of(victim)} {status}"), 0, "gap")
    with s.one_down():
        t.eq(s.must(f"export PANDO_SERVERS={name_of(leader)}; pando undo -y /unrecorded >/dev/null 2>&1; "
                    "pando get /unrecorded"), "kept", "what another member undoes")
    # Only time ends this one.
    for host in s.members:
        on_call.shift_clock(host, 3700)
    s.recovered()


def test_the_state_files_are_slow(t, s):
    page = Procedure("Writes are slow")
    host = s.members[1]
    s.change("maxPendingLogBytes=1M")
    s.run("pando create /big")

    def cause():
        for member in s.members:
            disk_fault(member, "sync state.db +1500")
        s.admin.write("/flood", ". prod/admin.env; while :; do pando set -f /value /big; done")
        s.admin.must("head -c 900000 /dev/zero >/value")
        s.admin.must(f"systemd-run -u flood --working-directory /home/{USER} sh /flood")
        s.logs(host, page.message("write stall"))
        s.reports(host, page["writes_held"])
        s.finds("the state file is slow", "check the disk of dataDir")
        s.alerts("PandoWritesStalled")

    def steps():
        s.must(page["pando top"] + " -n 1 -d 100ms")
        s.admin.run("systemctl stop flood")
        for member in s.members:
            disk_fault(member, "")

    s.works_thrice(cause, steps)
    s.change("maxPendingLogBytes")


@contextlib.contextmanager
def congested(host):
    """The sender's buffer bounds the queue, and so the delay, to a few hundred milliseconds."""
    done = threading.Event()

    def send():
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            sender.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 30000)
            while not done.is_set():
                sender.sendto(bytes(1400), (name_of(host), 9))

    with on_call.narrow_link(host, "1500kbit"), contextlib.ExitStack() as stack:
        thread = threading.Thread(target=send)
        thread.start()
        stack.callback(thread.join)
        stack.callback(done.set)
        yield


def test_a_link_is_congested(t, s):
    near, _, far = s.members
    s.change("leaderPriority=1", host=far)
    s.reports(near, "zk_pando_leader", lambda leader: leader == 3)
    with congested(far):
        s.finds("to server 2", "look for loss or load on that link, or keep the leader near a majority")
        s.change("leaderPriority=2", host=near)
        s.gone()
        s.finds("to server 3", "look for loss or load on that link")
    s.recovered()
    for host in near, far:
        s.change("leaderPriority", host=host)


def test_links_are_faulty(t, s):
    page = Procedure("A link is down or loses packets")
    leader, second, third = s.members
    restart = page["--restart"].replace("HOST", name_of(leader))
    route = "blackhole " + machines.address(third.name)
    s.lead(leader)
    second.must("ip route add " + route)
    s.finds("between servers 2 and 3 is down", "open the peer port in both directions")
    s.alerts("PandoLinkDown")
    expect(t, s.run(page["--strict"]), 11, "between servers 2 and 3")
    before = s.pids()
    t.ok("between servers 2 and 3" in s.run(restart)[1] and s.pids() == before, "the leader is not restarted")
    second.must("ip route delete " + route)
    s.recovered()
    with wires.losing(["nsenter", f"--net=/proc/{on_call.pid_of(leader)}/ns/net"], 10):
        s.finds("the links of server 1 lost", "check the network there")
        s.alerts("PandoPacketLoss")
        s.lead(leader)
        s.finds("server 1 leads", "restart it, without any leaderPriority")
    s.must(restart)
    s.recovered()


def test_a_member_stalls(t, s):
    with cgroups.throttled(on_call.pid_of(s.members[2])):
        s.finds("server 3 stalls", "check its CPU limit")
        s.alerts("PandoStalling")
    s.recovered()


def test_open_files_run_out(t, s):
    victim = s.members[2]
    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
    edit_unit(victim, "LimitNOFILE=1500")
    s.change("handshakeTimeoutMs=10m")
    with contextlib.ExitStack() as leaked:
        for _ in range(1220 - s.metric(victim, "zk_open_file_descriptor_count")):
            leaked.enter_context(socket.create_connection((name_of(victim), 2181)))
        s.alerts("PandoFileDescriptors")
        s.finds("the open file limit", "raise it")
        edit_unit(victim, "LimitNOFILE=4096")
        s.waits_for_all(lambda: s.apply(f"prod/hosts/{name_of(victim)}/install --restart"))
        t.eq(s.metric(victim, "zk_max_file_descriptor_count"), 4096, "the limit")


def test_the_audit_log_is_blocked(t, s):
    _, leader, victim = s.members
    s.edit("audit.bufferBytes=64K")
    s.must(blocks("security", "The audit log")[0])
    numbers = itertools.count()

    def cause():
        s.lead(leader)
        disk_fault(victim, "write /audit/ 28")
        path = f"/audited{next(numbers)}"
        with s.client(leader) as client:
            client.must("create", path)
            datadir.pour(client, 2000, 10, [path], window=4)
        s.finds("refused: .*audit", "see its log, and docs/operate/incidents.md")
        s.alerts("PandoAuditBlocked", "PandoAuditDropped")
        t.eq(leader.must(f"grep -c {path} {DATA}/audit/audit.log"), "2001", "lines on another member")

    s.works_thrice(cause, lambda: disk_fault(victim, ""))


def test_a_log_is_slow(t, s):
    page = Procedure("Writes are slow")
    victim = s.members[2]
    systemctl("restart", victim)
    s.lead(victim)
    disk_fault(victim, f"sync {DATA}/log/ +1100")
    s.logs(victim, page.message("slow fsync"))
    s.logs(victim, page["transferring"].removesuffix("N"))
    s.reports(victim, page["slow_fsyncs"])
    s.finds(r"log-sync: .* at most 1\d\d\d ms", "give the log an SSD")
    s.alerts("PandoSlowLogSync")
    s.must(page["pando top"] + " -n 1 -d 100ms")
    victim.must("mkdir /srv/pando; mount -t tmpfs ssd /srv/pando; install -d -o pando -m 700 /srv/pando")
    edit_unit(victim, "ReadWritePaths=/srv/pando")

    def steps():
        if s.run(page["pando status"])[0] == 0:
            systemctl("stop", victim)
            victim.run(page["mv "])
        s.edit(page["dataLogDir="], host=victim)
        s.apply(page["--restart"].replace("HOST", name_of(victim)))

    disk_fault(victim, f"sync {DATA}/log/ +50")
    s.waits_for_all(steps)
    t.ok("resync" not in s.log(victim) and victim.must("ls /srv/pando/log"), "the log has moved")
    disk_fault(victim, "")

    # The page's other commands, with a log directory.
    inspect = Procedure("Read the history of quarantined data")
    while_stopped(victim, f"pandod -c /etc/pando/pando.conf --set-aside {DATA}")
    option = inspect["LOG_DIR"].replace("LOG_DIR", "/srv/pando")
    victim.must(f"systemd-run -u inspect {inspect['--inspect'].strip()} {option}")
    login = victim.logs("export PANDO_AUTH", "-u inspect")
    victim.logs("serving on", "-u inspect")
    victim.must(f"{login}; pando -s 127.0.0.1:2190 ls /shop; sudo systemctl stop inspect", USER)
    s.recovered()


def deploy(site):
    site.deploy("history.maxBytes=16M")
    site.apps.expect_refusals()
