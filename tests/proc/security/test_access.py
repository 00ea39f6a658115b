"""Access by prefix with real processes: the pando command, four-letter commands, kazoo, and an ensemble."""

import json
import os
import re
import subprocess
import tempfile

import pytest

import pandotest
import pki
import zkwire
from command import TOOL, Tool, environment
from ensemble import Ensemble
from pandotest import wait_until
from roles import ANN, ANN_HASH, ROOT, SETTINGS, confine_ann, run_as
from zkwire import NOAUTH

pytestmark = pytest.mark.quick


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    if t.server_class.real:
        pandotest.skip("roles are pando's own")


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS) as server:
        yield server


@pytest.fixture
def new_server(t):
    with t.server(SETTINGS) as server:
        yield server


def test_commands(t, server):
    hosts = server.hosts
    t.eq(run_as(t, hosts, "access list"), "mode off\n", "off by default")
    t.ok("only the super user" in run_as(t, hosts, "access mode enforce", 7, ANN), "switching on needs the super user")
    confine_ann(t, hosts)
    run_as(t, hosts, "access list", 7, ANN)
    run_as(t, hosts, "access test sasl:a /t", 7, ANN)
    t.ok("no role grants it" in run_as(t, hosts, "access test world:anyone /"), "a verdict on the root")
    t.ok("hunter2" not in run_as(t, hosts, "access bind app digest:ann:hunter2", 2), "a password is not taken or shown")
    for line in ("grant app x /a", "grant app m /a", "grant a/b r /a", "grant app r /zookeeper/access", "mode on",
                 "bind app nobody", "test sasl:a /t --from host", "test ip:10.0.0.0/8 /t"):
        run_as(t, hosts, "access " + line, 2)
    run_as(t, hosts + "/t", "access grant app r /", 2)
    for line in ("revoke app r /t", "unbind app digest:an", "delete nobody", "list nobody"):
        run_as(t, hosts, "access " + line, 1)
    t.ok("/no does not exist" in run_as(t, hosts, "access grant gone c /no/app"), "a missing parent is pointed out")
    run_as(t, hosts, "access delete gone")
    run_as(t, hosts, "access grant app r /t/app/sub")
    t.ok("still has rwcda on /t/app" in run_as(t, hosts, "access revoke app all /t/app/sub"), "and so is a wider grant")
    t.eq(json.loads(run_as(t, hosts, "access list -o json")),
         {"mode": "enforce", "roles": [{"name": "app", "grants": [{"rights": "rwcda", "prefix": "/t/app"}],
                                        "identities": ["digest:ann:x"]}]}, "the list")
    t.ok(ANN_HASH not in run_as(t, hosts, "dump /"), "a dump leaves the policy out")


def test_keeper_probes(t, server):
    """What ClickHouse sends when it connects; it accepts only success and NO_NODE."""
    paths = ["/keeper/" + name for name in ("feature_flags", "api_version", "availability_zone", "max_request_size")]
    with server.client() as c:
        c.must("auth", "digest", ANN.partition(":")[2].encode())
        t.eq([c.err("get", path) for path in paths], [zkwire.NONODE] * 4, "the probes")
        run_as(t, server.hosts, "create -p /keeper/api_version secret")
        t.eq(c.err("get", paths[1]), zkwire.NONODE, "one that exists shows nothing either")
        t.eq([c.err("get", paths[0], watch=True), c.err("children", paths[0]), c.err("get", "/keeper/other")],
             [NOAUTH] * 3, "other reads")
    t.eq(run_as(t, server.hosts, "get /keeper/api_version").strip(), "secret", "who may read it does")
    run_as(t, server.hosts, "delete -r /keeper")


def test_files(t, server):
    before = run_as(t, server.hosts, "get /zookeeper/access")
    name = os.path.join(server.folder, "roles")

    def load(text, status):
        with open(name, "wb") as out:
            out.write(text.encode())
        return run_as(t, server.hosts, "access load " + name, status)

    load("\ufeff# roles\r\n mode\tdry-run \r\n  \r\ngrant  a\tr  /x  y \r\nbind a   x509:CN=a b", 0)
    typed = "mode dry-run\ngrant a r /x  y\nbind a x509:CN=a b\n"
    t.eq(run_as(t, server.hosts, "get /zookeeper/access"), typed, "a file as people type it")
    t.ok("line 3: a prefix" in load("mode off\n\ngrant a r x\n", 2), "an error names its line")
    t.ok("line 2: a comment" in load("mode off\ngrant a r /x # why\n", 2), "a comment does not join a prefix")
    t.ok("needs a mode" in load("", 2), "an empty file turns nothing off")
    t.eq(run_as(t, server.hosts, "get /zookeeper/access"), typed, "and nothing is changed")
    load(before, 0)


def test_warnings(t, server):
    before, name = run_as(t, server.hosts, "get /zookeeper/access"), os.path.join(server.folder, "doubtful")
    with open(name, "w", encoding="utf-8") as out:
        out.write("# roles\nmode enforce\n" + "".join(line + "\n" for line, _ in DOUBTFUL))
    said = dict(re.findall(r", line (\d+): (.*)", run_as(t, server.hosts, "access load " + name)))
    for number, (line, part) in enumerate(DOUBTFUL, 3):
        warning = said.get(str(number))
        t.ok(warning is None if part is None else part in (warning or ""), "%s: %s" % (line, warning))
    for line in ("access list", "access mode enforce"):
        text = run_as(t, server.hosts, line)
        t.ok("bind app x509:CN=app, O=Example: a subject has no blanks" in text and "hunter22" not in text, text)
    wait_until(lambda: "cannot mean what they seem to" in server.stderr(), "the server's log")
    t.eq([len(run_as(t, server.hosts, "access " + line).splitlines())
          for line in ("bind new x509:cn=a", "bind new x509:CN=a", "grant new r /x/*")], [1, 0, 1], "single changes")
    with open(name, "w", encoding="utf-8") as out:
        out.write(before)
    t.ok("digest:ann:x loses r on /t/apple" in run_as(t, server.hosts, "access load " + name), "who loses what")
    t.eq(run_as(t, server.hosts, "access load " + name), "", "a good policy")


# Lines for the role app, which has rwcda on /t/app, with a part of the warning; None where there must be none.
DOUBTFUL = [
    ("bind app x509:CN=app, O=Example", "no blanks"), ("bind app x509:CN = app", "no blanks"),
    ("bind app x509:CN=app ,O=x", "no blanks"), ("bind app x509:cn=app", "in capitals"),
    ("bind app x509:/CN=app/O=Example", "names only"), ("bind app x509:app", "NAME=VALUE"),
    ("bind app x509:CN=app,", "NAME=VALUE"), ("bind app x509:CN=a;O=b", "commas between"),
    ('bind app x509:O="Example, Inc."', "no quotes"), ("bind app x509:emailAddress=a@b,CN=a", "OID=#HEX"),
    ("bind app x509:2.5.4.3=#0c0161", "names only"), ("bind app x509:CN=Z\\C3\\BCrich", "UTF-8"),
    ("bind app x509:CN=*,O=Example", "no wildcards"), ("bind app x509:CN=a\\", "escapes only"),
    ("bind app x509:CN=*.example.com,O=Example\\, Inc.,L=Z\u00fcrich", None), ("bind app x509:CN=\\ a+UID=b\\=c", None),
    ("bind app x509:1.2.840.113549.1.9.1=#1603614062,CN=a b", None),
    ("bind app sasl:*@EXAMPLE.COM", "no wildcards"), ("bind app sasl: ann", "blank or quote"),
    ("bind app sasl:ann,bob", "one name"), ("bind app sasl:kafka/broker1@EXAMPLE.COM", None),
    ("bind app digest:bob:" + "hunter22" * 4, "no password has"), ("bind app digest:ann:" + ANN_HASH, None),
    ("bind app ip:10.1.2.3/8", "whole network"), ("bind app ip:0.0.0.0", "world:anyone"),
    ("bind app ip:10.0.0.0/8", None), ("bind app ip:fd00::1/64", "whole network"), ("bind app ip:::1", None),
    ("grant app r /x/*", "no wildcards"), ("grant app r /x /y", "one prefix"), ("grant app r /x\u00a0", "retype"),
    ("grant app r /t/app/secrets", "restricts nothing"), ("grant app rwcda /t/app/same", None),
    ("grant app r /t/apple", None), ("grant app rwcda /t/app", None),
    ("grant ap r /x", "bound to nobody"), ("bind App sasl:ann", "has no grant"),
    ("limit slow sessions 5", None), ("bind slow sasl:bob", None), ("limit apps sessions 5", "bound to nobody"),
    ("grant ops m /", None), ("bind ops sasl:ann", None),
]


def test_explanations(t, server):
    hosts = server.hosts
    run_as(t, hosts, "create -p /t/app/locked x world:anyone:r", auth=ANN)
    said = json.loads(run_as(t, hosts, "access test digest:ann /t/app/locked -o json"))
    t.eq((said["roles"], said["read"], said["write"]),
         (["app"], {"allowed": True, "role": "app", "prefix": "/t/app"},
          {"allowed": False, "role": "app", "prefix": "/t/app", "refusedByAclOf": "/t/app/locked"}), "both causes")
    for right, line, status in (("r", "get %s", 0), ("w", "set %s y", 7), ("d", "delete %s", 0)):
        for path, due in (("/other", 7), ("/t/app/locked", status)):
            run_as(t, hosts, "access test digest:ann %s -r %s" % (path, right), due)
            run_as(t, hosts, line % path, due, ANN)
    run_as(t, hosts, "--linearizable get /t/app", 0, ANN)
    run_as(t, hosts, "--linearizable get /t/app", 7, None)
    run_as(t, hosts + "/t/app", "lock /locks/a -- true", 0, ANN)
    wait_until(lambda: '"digest:ann:x": access refused: no role grants write on "/other"' in server.stderr()
               or run_as(t, hosts, "set /other y", 7, ANN) is None, "the refusal to be logged")
    t.ok(ANN_HASH not in server.stderr(), "no hash in the log")


def test_concurrent_changes(t, server):
    writers = [subprocess.Popen([TOOL, "access", "bind", "many", "sasl:u%d" % i],
                                env=environment(server, PANDO_AUTH=ROOT))
               for i in range(8)]
    t.eq([writer.wait() for writer in writers], [0] * 8, "all succeed")
    t.eq(run_as(t, server.hosts, "access list many").count("bound to"), 8, "none is lost")


def test_four_letters(t, server):
    with server.client(timeout=600000) as c:
        c.must("auth", "digest", b"ann:secret")
        c.must("create", "/t/app/mine", flags=1)
        c.must("get", "/t/app/mine", True)
        shown = {"cons": "sid=0x", "dump": "/t/app/mine", "wchc": "/t/app/mine", "wchp": "/t/app/mine",
                 "stat": "queued="}

        def revealing():
            return [word for word, text in shown.items() if text in server.word(word)]

        t.eq(revealing(), [], "nothing without the right")
        t.ok("Mode: standalone" in server.word("stat"), "stat still serves health checks")
        t.ok("zk_pando_access_mode\t2" in server.word("mntr"), "and so does mntr")
        t.ok("right m" in run_as(t, server.hosts, "sessions", 8, None), "the command says why")
        run_as(t, server.hosts, "access grant mon m /")
        run_as(t, server.hosts, "access bind mon ip:10.0.0.0/8")
        t.eq(revealing(), [], "nor from another address")
        run_as(t, server.hosts, "access mode dry-run")
        t.eq(revealing(), list(shown), "all in a dry run")
        t.ok("zk_pando_access_would_refuse\t5\n" in server.word("mntr"), "which counts them")
        run_as(t, server.hosts, "access mode enforce")
        run_as(t, server.hosts, "access bind mon ip:127.0.0.0/8")
        t.eq(revealing(), list(shown), "all with the right")


def test_kazoo_in_a_chroot(t, server):
    from kazoo.client import KazooClient  # pylint: disable=import-outside-toplevel
    run_as(t, server.hosts, "access grant app all /t/fresh")
    client = KazooClient(server.hosts + "/t/fresh", timeout=40, auth_data=[("digest", "ann:secret")])
    client.start(timeout=120)
    try:
        client.create("/a/b", b"data", makepath=True)
        with client.Lock("/locks/x"):
            t.eq(client.get("/a/b")[0], b"data", "it creates its chroot and parents, and takes a lock")
    finally:
        client.stop()
        client.close()


def test_pasted_files(t, new_server):
    """Files as people save them."""
    server = new_server
    tool = Tool(t, server)
    tool.fails(2, "line 2: the line has a no-break space", "--auth", ROOT, "access", "load", "-",
               data="mode off\ngrant\xa0app r /\n".encode())
    with tempfile.NamedTemporaryFile("w", buffering=1) as file:
        file.write(ROOT + "\r\n \t\r\n\n")
        t.ok("super:" in tool.must("--auth-file", file.name, "whoami"), "blank lines after a password")
    with tempfile.NamedTemporaryFile("w", buffering=1) as file:
        file.write(ROOT + " \n")
        tool.fails(0, "ends with a blank", "--auth-file", file.name, "whoami")


def test_certificates(t):
    """Roles of certificates."""
    with tempfile.TemporaryDirectory() as folder:
        ca, port = pki.CA(folder), pandotest.free_port()
        secure = {"secureClientPort": port, "secureClientPortAddress": "127.0.0.1", **ca.settings(ca.member("server"))}
        with t.server({**SETTINGS, **secure}) as server:
            for line in ("grant ops rm /", "bind ops x509:CN=olga", "mode enforce"):
                run_as(t, server.hosts, "access " + line)
            for name, allowed in (("olga", True), ("eve", False)):
                address = zkwire.TlsAddress(("127.0.0.1", port), ca.context(ca.client(name)))
                t.eq("queued=" in zkwire.four_letters(address, "cons"), allowed, "cons for " + name)
                with zkwire.Client(address) as c:
                    t.eq(c.err("get", "/"), 0 if allowed else NOAUTH, "a read by " + name)


def metric(server, name):
    """Asks again while a busy member is too slow to answer."""
    return wait_until(lambda: [value for value in [server.metric(name)] if value is not None], name)[0]


def is_confined(t, server, what):
    with server.client(timeout=600000) as c:
        c.must("auth", "digest", b"ann:secret")
        t.eq([c.err("add_watch", "/other", 1), c.err("get", "/other"), c.err("set", "/other"), c.err("set", "/t/app"),
              c.err("reconfig", None, "nonsense")], [NOAUTH, NOAUTH, NOAUTH, 0, NOAUTH],
             "server %d %s" % (server.number, what))


def test_ensemble(t):
    """Roles survive restarts and snapshots."""
    small_log = {"stateIntervalMs": 20, "logSegmentBytes": 1200000, "jute.maxbuffer": 100000, "logRetainBytes": 0}
    with Ensemble(t.server_class, settings={**SETTINGS, **small_log}, start=False) as e:
        for server in e:
            server.start()
        late = e.others(e.wait_whole())[0]
        late.terminate()
        leader = e.wait_whole()
        confine_ann(t, leader.hosts)
        with leader.client(timeout=600000) as c:
            c.must("auth", "digest", b"ann:secret")
            c.must("create", "/t/app")
            recycled = metric(leader, "zk_pando_log_recycled")
            wait_until(lambda: c.must("set", "/t/app", b"x" * 90000)
                       and metric(leader, "zk_pando_log_recycled") >= recycled + 2, "the policy to leave the log")
        for server in e.running():
            server.terminate()
        # The follower's log may reach back farther, so only the old leader may have what the late member lacks.
        leader.start()
        del e.settings["DigestAuthenticationProvider.superDigest"]
        late.start()
        e.wait_whole()
        wait_until(lambda: "installed a snapshot" in late.stderr(), "a snapshot")
        is_confined(t, late, "after a snapshot")
        is_confined(t, leader, "after a restart")
        t.eq(metric(late, "zk_pando_access_refused"), 4, "refusals are counted where the client is")
        wait_until(lambda: "no super user" in late.stderr(), "a warning of the missing super user")
        late.terminate()
        for option, text in (("--check-data", ""), ("--dump-data", "grant app rwcda /t/app")):
            done = subprocess.run([late.path, option, late.data], stdout=subprocess.PIPE, text=True, check=False)
            t.ok(done.returncode == 0 and text in done.stdout, option)
