"""Members that come and go, and versions that do, while the ensemble serves."""

import os
import re
import shutil
import socket
import struct
import subprocess

from behaviour.once import Once
from command import pando
from trials import rule
from pandotest import wait_until
from roaming import Load
from zkwire import BADVERSION

NEWCONFIGNOQUORUM = -13
SUPER = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="  # super:test
SETTINGS = {"reconfigEnabled": "yes", "DigestAuthenticationProvider.superDigest": SUPER}


def reconfig(server, *args):
    with server.client() as client:
        client.must("auth", "digest", b"super:test")
        return client.must("reconfig", *args)[0].decode()


@rule("members: a server joins under load and gets a vote, and a leader leaves; nothing is lost", own=True)
def join_and_leave(t):
    t.only_pandod("ZooKeeper wants the new server's configuration to be another one")
    with t.ensemble(SETTINGS) as e, Load(e) as load:
        fourth = e.add(4).start()
        text = reconfig(e[1], "server.4=" + fourth.line())
        t.ok("server.4=" in text, "the answer names it: %r" % text)
        e.wait_whole()
        wait_until(lambda: "zk_quorum_size\t4" in e[1].words("mntr"), "the fourth vote")
        with e[2].client() as client:
            client.must("auth", "digest", b"super:test")
            t.eq(client.err("reconfig", None, "4", None, 1), BADVERSION, "an old version")
        load.moves_on()
        leader = e.wait_whole()
        rest = e.others(leader)
        text = reconfig(rest[0], None, str(leader.number))
        t.ok("server.%d=" % leader.number not in text, "it is gone: %r" % text)
        wait_until(lambda: "was removed" in leader.words("diag"), "the old leader to say why it does not serve")
        e.wait_whole(rest)
        leader.terminate()
        load.moves_on()
    load.judge(t)


@rule("members: the command changes them too, for who may, and on condition of the version that it shows", own=True)
def by_command(t):
    t.only_pandod()
    with t.ensemble(SETTINGS) as e:
        third = "server.3=" + e[3].line()

        def members(server, *args):
            return pando(server, "--auth", "digest:super:test", "members", *args)

        t.ok(pando(e[1], "members", "--remove", "3")[0] != 0, "not for everybody")
        wait_until(lambda: "server.3=" in members(e[1])[1], "a new ensemble's first list")
        version = re.search(r"^version=(\w+)", members(e[1])[1], re.M)[1]
        status, text = members(e[1], "--remove", "3", "--version", version)
        t.eq((status, "server.3=" in text), (0, False), "without the third: %r" % text)
        t.ok(members(e[2], "--add", third, "--version", version)[0] != 0, "a version that is over")
        t.ok(members(e[2], "--all", third, "--remove", "1")[0] != 0, "both ways at once")
        t.eq(members(e[2])[1], text, "refused changes change nothing")
        status, text = members(e[2], "--add", third)
        t.eq((status, "server.3=" in text), (0, True), "with it again: %r" % text)
        e.wait_whole()


@rule("members: a change whose answer was lost is answered when it is asked for again, and not made again", own=True)
def asked_again(t):
    t.only_pandod()
    with t.ensemble(SETTINGS) as e:
        with Once(e[1].address) as client:
            client.must("auth", "digest", b"super:test")
            number = client.number
            client.send("reconfig", None, "3")
            client.drop()
        with e[2].client() as other:
            def changed():
                text = other.must("get", "/zookeeper/config")[0]  # empty before the ensemble has its first list
                return b"server.2=" in text and b"server.3=" not in text
            wait_until(changed, "the change")
        reconfig(e[2], "server.3=" + e[3].line())
        with Once(e[2].address, session=client.session.id, password=client.session.password) as again:
            again.must("auth", "digest", b"super:test")
            again.number = number
            t.ok(b"server.3=" in again.must("reconfig", None, "3")[0], "what was wanted since then holds")
            t.ok(b"server.3=" not in again.must("reconfig", None, "3")[0], "a new wish is another one")


@rule("members: a server that has run alone, without a number, gets one, and two others while it serves", own=True)
def grow(t):
    t.only_pandod()
    with t.server() as alone:
        with alone.client() as client:
            client.must("create", "/kept")
        alone.terminate()
        with t.ensemble({**SETTINGS, "standaloneEnabled": "no"}, count=1, start=False, folders={1: alone.folder}) as e:
            e[1].start()
            wait_until(lambda: e[1].mode(), "the first to serve")
            with e[1].client() as client:
                lines = ["server.%d=%s" % (n, e.add(n).start().line()) for n in (2, 3)]
                client.must("auth", "digest", b"super:test")
                client.must("reconfig", ",".join(lines))
                e.wait_whole()
                client.must("set", "/kept", b"by the same session")
            with e[3].client() as client:
                client.must("sync", "/")
                t.eq(client.must("get", "/kept")[0], b"by the same session", "at the newest server")


@rule("members: a server that has run alone serves with a configuration that names others, and fills them", own=True)
def company(t):
    t.only_pandod()
    with t.server() as alone:
        with alone.client() as client:
            client.must("create", "/kept", b"since the beginning")
        alone.terminate()
        with t.ensemble(start=False, folders={1: alone.folder}) as e:
            e[1].start()
            wait_until(lambda: e[1].mode() == "leader", "the first to serve by itself")
            for server in e.others(e[1]):
                server.start()
            wait_until(lambda: "zk_quorum_size\t3" in e[1].words("mntr"), "three votes")
            e.wait_whole()
            e[1].kill9()
            e.wait_leader(e.others(e[1]))
            with e[3].client() as client:
                t.eq(client.must("get", "/kept")[0], b"since the beginning", "without the first")


@rule("members: empty servers begin nothing while another one reads its data", own=True)
def patience(t):
    t.only_pandod()
    with t.ensemble(start=False) as e:
        # as a server does that reads a large tree: it listens, and says nothing yet
        with socket.create_server((e[1].host, e[1].ports[1])):
            for server in e.others(e[1]):
                server.start()
            for server in e.others(e[1]):
                wait_until(lambda server=server: "not heard from: 1" in server.stderr(), "it to say whom it waits for")
                t.ok("serving on" not in server.stderr(), "it waits")
        e.wait_leader(e.others(e[1]))


@rule("members: who has other data than those that began without it is refused, and told how to join them", own=True)
def apart(t):
    t.only_pandod()
    with t.ensemble() as e:
        late = e[3]
        for server in e:
            server.terminate()
        for server in e.others(late):
            server.wipe()
            server.start()
        e.wait_whole(e.others(late))
        late.start()
        for server in e:
            t.eventually(lambda server=server: "belong to different ensembles" in server.stderr(), "it to say so")
        late.terminate()
        subprocess.run([late.path, "--set-aside", late.data], stdout=subprocess.PIPE, check=True)
        late.start()
        e.wait_whole()


@rule("members: of two servers become three and an observer, and three again; no majority is given away", own=True)
def two(t):
    t.only_pandod()
    with t.ensemble(SETTINGS, count=2) as e:
        with Load(e) as load:
            third = e.add(3).start()
            reconfig(e[1], "server.3=" + third.line())
            wait_until(lambda: "zk_quorum_size\t3" in e[1].words("mntr"), "the third vote")
            observer = e.add(4)
            line = observer.line().replace(";", ":observer;")
            observer.own = {"server.4": line}
            observer.start()
            reconfig(e[2], "server.4=" + line)
            wait_until(lambda: observer.mode() == "observer", "it to observe")
            with observer.client() as c:
                c.must("create", "/by-an-observer")
            load.moves_on()
            t.ok("zk_quorum_size\t3" in e[1].words("mntr"), "it has no vote")
        load.judge(t)
        text = reconfig(third, None, None, ",".join("server.%d=%s" % (n, e[n].line()) for n in (1, 2, 3)))
        t.ok("server.4=" not in text and "server.3=" in text, "by a whole list: %r" % text)
        wait_until(lambda: "was removed" in observer.words("diag"), "it to say why it does not serve")
        observer.terminate()
        e.wait_whole([e[1], e[2], third])
        third.kill9()
        with e[1].client() as c:
            c.must("auth", "digest", b"super:test")
            t.eq(c.err("reconfig", None, "2"), NEWCONFIGNOQUORUM, "the last one that is there beside it")
            c.must("reconfig", None, "3")


def renewed(server, **who):
    """Status and words of pandod --new-ensemble."""
    done = subprocess.run([server.path, "--no-wait", "--new-ensemble", server.data], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, check=False, **who)
    return done.returncode, done.stdout.decode()


def let_out(server, user):
    """Its data are another user's, but in a folder that is not, as on a volume with a group. How to be that user."""
    for folder, _, names in os.walk(server.data):
        for name in ["."] + names:
            os.chown(os.path.join(folder, name), user, user)
    os.chown(server.data, 0, 0)
    os.chmod(server.data, 0o777)
    os.chmod(server.folder, 0o755)
    return {"user": user, "group": user, "extra_groups": [], "executable": shutil.copy(server.path, server.folder)}


def unmade(data):
    """A folder whose server was killed while it made its first state file: an empty one, and SQLite's journal of that,
    which takes back whatever stands in the file's place."""
    for name in os.listdir(data):
        if name.startswith("state.db"):
            os.remove(os.path.join(data, name))
    with open(os.path.join(data, "state.db"), "wb"), open(os.path.join(data, "state.db-journal"), "wb") as journal:
        magic, records, nonce, pages, sector, page = 0xd9d505f920a163d7, 0, 1, 0, 4096, 4096
        journal.write(struct.pack(">QIIIII", magic, records, nonce, pages, sector, page).ljust(sector, b"\0"))


def interrupt(data, log_too):
    """A folder as a crash leaves it before the new state file, and the old log, have their places."""
    os.rename(os.path.join(data, "state.db"), os.path.join(data, "state.anew"))
    aside = os.path.join(data, "aside-1")
    if log_too:
        shutil.rmtree(os.path.join(data, "log"))
    for name in os.listdir(aside):
        if log_too or name != "log":
            os.rename(os.path.join(aside, name), os.path.join(data, name))
    if log_too:
        os.rmdir(aside)


@rule("members: when a majority has burnt, a new ensemble begins from what one server has, and grows", own=True)
def begin_anew(t):
    t.only_pandod()
    with t.ensemble() as e:
        left, late = e.others(e.wait_whole())
        burnt = next(server for server in e if server not in (left, late))
        client = burnt.client(timeout=600000)
        client.must("create", "/kept", b"on all")
        client.must("create", "/owned", flags=1)
        session = client.session
        with left.client() as c:
            c.must("sync", "/")
        t.ok(renewed(left)[0] != 0, "not while it runs")
        left.kill9()
        lost = client.call("set", "/kept", b"on the others").zxid
        client.drop()
        burnt.kill9()
        late.kill9()
        burnt.wipe()
        owner = 1234 if os.geteuid() == 0 else os.geteuid()  # root may do it for a server that runs as somebody else
        os.chown(left.data, owner, -1)
        os.remove(os.path.join(left.data, "lock"))  # as in a folder that was copied
        status, text = renewed(left)
        t.eq(status, 0, text)
        segment = "log/" + os.listdir(os.path.join(left.data, "log"))[0]
        owners = {os.stat(os.path.join(left.data, name)).st_uid for name in ("lock", "state.db", "log", segment)}
        t.eq(owners, {owner}, "whose the new files are")
        t.ok("LOST" in text, "it says what is lost: %r" % text)
        for log_too in True, False:
            interrupt(left.data, log_too)
            if log_too:
                unmade(left.data)
            left.start()
            t.ok(left.wait() != 0, "it refuses the folder")
            wait_until(lambda: "was interrupted here: run it again" in left.stderr(), "what it says of that")
            status, text = renewed(left, **(let_out(left, owner) if owner != os.geteuid() else {}))
            t.eq(status, 0, text)
        status, text = renewed(left)
        t.ok(status != 0 and "quorum by itself" in text, "once is enough: %r" % text)
        left.start()
        wait_until(lambda: left.mode() == "leader", "the one that is left to serve by itself")
        with left.client(session=session.id, password=session.password, last_zxid=lost) as c:
            t.eq(c.session.timeout, 0, "a client that has seen lost writes is told that its session has expired")
        with left.client(last_zxid=lost) as c:
            t.ok(c.err("get", "/owned") != 0, "its ephemeral node is gone")
            t.eq(c.must("get", "/kept")[0], b"on all", "what this server had")
            late.start()
            wait_until(lambda: "belong to different ensembles" in left.stderr(), "the late one to be refused")
            late.terminate()
            late.wipe()
            for server in burnt, late:
                server.start()
            wait_until(lambda: "zk_quorum_size\t3" in left.words("mntr"), "three votes")
            e.wait_whole()
            c.must("set", "/kept", b"on all again")
        left.kill9()
        e.wait_leader([burnt, late])
        with late.client() as c:
            c.must("sync", "/")
            t.eq(c.must("get", "/kept")[0], b"on all again", "without the one that it began with")


@rule("members: when the only one with a vote has burnt, a new ensemble begins from an observer", own=True)
def begin_from_observer(t):
    t.only_pandod()
    with t.ensemble(count=2, start=False) as e:
        voter, observer = e
        for server in e:
            server.own = {"server.2": observer.line().replace(";", ":observer;")}
            server.start()
        wait_until(lambda: observer.mode() == "observer", "it to observe")
        with observer.client() as c:
            wait_until(lambda: c.must("get", "/zookeeper/config")[0], "the members to be in the log")
            c.must("create", "/kept", b"here too")
        voter.kill9()
        observer.kill9()
        status, text = renewed(voter)
        t.ok(status != 0 and "quorum by itself" in text, "who has the vote needs nothing: %r" % text)
        status, text = renewed(observer)
        t.eq(status, 0, text)
        observer.start()
        wait_until(lambda: observer.mode() == "leader", "it to serve by itself")
        with observer.client() as c:
            t.eq(c.must("get", "/kept")[0], b"here too", "what it had")


def level(server):
    found = re.search(r"^zk_pando_entry_level\t(\d+)", server.words("diag"), re.M)
    return found and int(found[1])


@rule("members: servers of two versions serve together, upwards and back, and then all use the new rules", own=True)
def versions(t):
    t.only_pandod()
    with t.ensemble(start=False) as e:
        for server in e:
            server.own = {"entryLevel": "11"}
            server.start()
        e.wait_whole()

        def roll(servers, to):
            for server in servers:
                server.terminate()
                server.own = {"entryLevel": to}
                server.start()
                e.wait_whole()
                load.moves_on()
        with Load(e) as load:
            roll(list(e)[:2], "13")
            t.eq({level(server) for server in e}, {11}, "one does not know the new rules")
            roll(list(e)[:2], "11")
            t.eq({level(server) for server in e}, {11}, "and all the way back")
            roll(e, "13")
            wait_until(lambda: {level(server) for server in e} == {13}, "the new rules everywhere")
            load.moves_on()
        load.judge(t)
