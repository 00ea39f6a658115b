"""pando backup, pandod --restore and periodic backups, with real servers."""

import base64
import contextlib
import glob
import hashlib
import json
import os
import pathlib
import pty
import random
import resource
import signal
import socket
import struct
import subprocess
import sys
import threading

import pytest

import ensemble
import pandotest
import zkwire
from command import TOOL, environment, expect
from pandotest import wait_until

pytestmark = [pytest.mark.quick, pytest.mark.threads, pytest.mark.gate(stage="address"),
              pytest.mark.gate(stage="thread"), pytest.mark.usefixtures("in_a_new_directory")]

OP_BACKUP = 1020
HEADER = struct.Struct(">8sII16sIQqiQ32s16sI")
HOUR = 3600000
KEY = "0123456789abcdef" * 2
# Nothing is flushed, and nothing times out, unless a test asks for it.
SETTINGS = {"backupFromLoopback": "true", "backupIdleTimeoutMs": HOUR, "stateIntervalMs": 600000,
            "maxSessionTimeout": 600000, "logSegmentBytes": 2 << 20, "4lw.commands.whitelist": "*",
            "extendedTypesEnabled": "true"}
SUPER = {"DigestAuthenticationProvider.superDigest":
         "super:" + base64.b64encode(hashlib.sha1(b"super:secret").digest()).decode()}
WAITING = "restored from a backup"
BIG = ["/big%d" % n for n in range(5)]


def run(*words, **kwargs):
    """The exit status, and all that the command printed."""
    kwargs.setdefault("stdout", subprocess.PIPE)
    done = subprocess.run(words, stderr=subprocess.PIPE, env=environment(), timeout=300, check=False, **kwargs)
    return done.returncode, ((done.stdout or b"") + done.stderr).decode("utf-8", "replace")


def backup(server, *words, **kwargs):
    return run(TOOL, "-s", server.hosts, "--timeout", "5m", "backup", *words, **kwargs)


def check(*words, **kwargs):
    return run(TOOL, "backup", "--check", *words, **kwargs)


def restore(data, *words, **kwargs):
    return run(pandotest.Pandod.path, "--data", data, "--set", "logSegmentBytes=2m", "--restore", *words, **kwargs)


def write_key(name, data=KEY.encode()):
    pathlib.Path(name).write_bytes(data)
    os.chmod(name, 0o600)
    return name


def metric(server, name):
    lines = (line.split("\t") for line in server.word("mntr").splitlines())
    return next((int(line[1]) for line in lines if line[0] == "zk_pando_" + name), None)


def open_copies(server):
    links = []
    for fd in glob.glob("/proc/%d/fd/*" % server.process.pid):
        with contextlib.suppress(FileNotFoundError):
            links.append(os.readlink(fd))
    return sum("state.copy" in link for link in links)


def connect(server):
    return server.client(timeout=600000)


def part(client, number):
    """The error, and the bytes of the part."""
    reply = client.call_raw(OP_BACKUP, zkwire.i64(number))
    return reply.err, reply.body[4:]


def fill(client, seed, call="set"):
    """Three chunks' worth, half of it compressible. Returns the data by path."""
    values = {path: random.Random(seed + path).randbytes(250000) + bytes(250000) for path in BIG}
    for path, data in values.items():
        client.must(call, path, data)
    return values


def tree(client, paths):
    return {path: (client.must("get", path), client.must("get_acl", path)) for path in paths}


@contextlib.contextmanager
def restored(t, *words, settings=None, **kwargs):
    """A client of a server that serves that backup."""
    with t.server({**SETTINGS, **(settings or {})}, start=False) as server:
        expect(t, restore(server.data, *words, "--no-wait", **kwargs), 0, "restored")
        with connect(server.start()) as client:
            yield client


def crc32c(data, crc=0):
    crc ^= 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return crc ^ 0xffffffff


def with_checksums(data):
    """A backup of one chunk, with both checksums made right."""
    header = data[:HEADER.size - 4]
    chunk = data[HEADER.size + 4:]
    return header + struct.pack(">II", crc32c(header), crc32c(chunk, crc32c(header))) + chunk


def flip(data, at):
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1:]


def sample(name):
    """Backups that the first release with this format wrote."""
    return pathlib.Path(pandotest.ROOT, "tests", "fuzz", "corpus", "backup", name).read_bytes()


def ensemble_of(t, settings, **kwargs):
    return ensemble.Ensemble(t.server_class, settings=settings, **kwargs)


@pytest.fixture(scope="module")
def server(t):
    with t.server(SETTINGS) as server:
        with connect(server) as client:
            fill(client, "", "create")
        yield server


def test_round_trip(t, server):
    """A restore has what the backup had, in every form."""
    with connect(server) as client:
        client.must("create", "/app", b"data", [(17, "world", "anyone"), (31, "ip", "127.0.0.1")])
        client.must("set", "/app", b"twice")
        issued = client.must("create", "/app/n-", b"", flags=2)
        client.must("create_container", "/box", b"", zkwire.OPEN_ACL, 4)
        client.must("create_ttl", "/ttl", b"", ttl=HOUR)
        client.must("create", "/lock", flags=1)
        paths = ["/app", issued, "/box", "/ttl"] + BIG
        before, key = tree(client, paths), write_key("key")
        forms = {"plain": [], "compressed": ["-z"], "encrypted": ["--key-file", key], "both": ["-z", "--key-file", key]}
        for name, options in forms.items():
            expect(t, backup(server, name, *options, umask=0), 0, name + ": saved; zxid 0x")
            t.eq(os.stat(name).st_mode & 0o777, 0o600, "mode")
        t.eq([b"twice" in pathlib.Path(name).read_bytes() for name in ("plain", "encrypted")], [True, False],
             "whether data can be read in the file")
        t.ok(os.path.getsize("both") < os.path.getsize("plain") * 0.6, "compression shrinks it")
        lost = client.call("create", "/later").zxid
        session = client.session
    for name, options in forms.items():
        options = [option for option in options if option != "-z"]
        said = json.loads(check(name, "-o", "json", *options)[1])
        t.eq((said["bytes"], said["compressed"], said["encrypted"]),
             (os.path.getsize(name), "-z" in forms[name], bool(options)), "what --check says of " + name)
        with restored(t, name, *options) as client:
            t.eq(tree(client, paths) == before, True, "data, Stats and ACLs from " + name)
            t.eq([client.err("get", path) for path in ("/lock", "/later")], [zkwire.NONODE] * 2, "what is gone")
            reply = client.call("create", "/app/n-", b"", flags=2)
            t.ok(reply.value > issued and max(lost, said["time"] * 1000) < reply.zxid < 1 << 53, "next: %r" % reply)
            with zkwire.Client(client.sock.getpeername(), session=session.id, password=session.password,
                               last_zxid=lost) as old:
                t.eq(old.session.timeout, 0, "an old session has expired")
    sealed = pathlib.Path("both").read_bytes()
    at = last = HEADER.size
    while at < len(sealed):
        last, at = at, at + 8 + struct.unpack_from(">I", sealed, at + 4)[0]
    pathlib.Path("moved").write_bytes(with_checksums(sealed[:HEADER.size] + sealed[last:]))
    expect(t, check("moved", "--key-file", key), 1, "fails authentication")  # the last chunk in the first one's place
    with open("piped", "wb") as out:
        expect(t, backup(server, "-", stdout=out), 0, "-: saved")
    with open("piped", "rb") as piped, restored(t, "-", "--after-zxid", "0x1000000000000000", stdin=piped) as client:
        t.ok(client.call("set", "/later", b"").zxid > 1 << 60, "--after-zxid")


def test_one_point_in_time(t, server):
    """A backup is of one point in time."""
    with connect(server) as reader, connect(server) as writer:
        values, done = fill(writer, "first"), metric(server, "backups")
        parts = [part(reader, 0)[1], part(reader, 1)[1]]
        fill(writer, "second")
        expect(t, backup(server, "second"), 0)  # its checkpoint overwrites the pages
        while parts[-1]:
            err, data = part(reader, len(parts))
            t.eq(err, 0, "part %d" % len(parts))
            parts.append(data)
        t.eq(metric(server, "backups"), done + 2, "completed backups")
        t.ok(metric(server, "backup_age_ms") >= 0, "there is an age")
        t.eq([part(reader, n)[0] for n in (len(parts), -1)], [zkwire.BADARGUMENTS] * 2, "parts that there are not")
        t.eq(reader.call_raw(OP_BACKUP, b"").err, zkwire.MARSHALLING, "a request without a body")
    pathlib.Path("first").write_bytes(b"".join(parts))
    with restored(t, "first") as client:
        t.eq({path: client.must("get", path)[0] for path in BIG} == values, True, "the data of when it began")


@contextlib.contextmanager
def relay(server, cut_after):
    """An address that leads to the server. Its first connection is cut after so many bytes from there."""
    def pump(source, target, left):
        with contextlib.suppress(OSError):
            while left > 0 and (data := source.recv(min(left, 1 << 16))):
                target.sendall(data)
                left -= len(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def accept(limit):
        with contextlib.suppress(OSError):
            while True:
                near, far = listener.accept()[0], socket.create_connection(server.address)
                for args in (near, far, sys.maxsize), (far, near, limit):
                    threading.Thread(target=pump, args=args, daemon=True).start()
                limit = sys.maxsize

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, args=(cut_after,), daemon=True).start()
        yield "127.0.0.1:%d" % listener.getsockname()[1]
        listener.shutdown(socket.SHUT_RDWR)


def test_failures(t, server):
    """A failure leaves the old file; a lost connection starts over."""
    def small_disk():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, 1 << 20))

    pathlib.Path("kept").write_bytes(b"an older one")
    failed = metric(server, "backup_failures")
    expect(t, backup(server, "kept", preexec_fn=small_disk), 1, "kept: cannot write")
    t.eq((os.listdir(), pathlib.Path("kept").read_bytes()), (["kept"], b"an older one"), "what a failure leaves")
    wait_until(lambda: metric(server, "backup_failures") == failed + 1, "the failure to be counted")
    expect(t, backup(server, "."), 1, "not a regular file")
    expect(t, backup(server, "none/x"), 1, "none/x: cannot create")
    expect(t, backup(server, write_key("key"), "--key-file", "key"), 2, "is the key file")
    expect(t, backup(server, "x", "--key-file", write_key("short", b"secret\n")), 1, "at least 32")
    os.symlink("kept", "link")
    with relay(server, 1500000) as address:
        expect(t, run(TOOL, "-s", address, "--timeout", "5m", "backup", "link"), 0, "starting over")
    expect(t, check("kept"), 0, "intact")


def test_progress_bar(t, server):
    """A terminal gets a progress bar."""
    ours, theirs = pty.openpty()
    words = [TOOL, "-s", server.hosts, "--timeout", "5m", "backup", "b"]
    with subprocess.Popen(words, stdout=theirs, stderr=theirs, env=environment()) as process:
        os.close(theirs)
        shown = b""
        with open(ours, "rb", buffering=0) as terminal, contextlib.suppress(OSError):
            while data := terminal.read(4096):
                shown += data
    t.ok(process.returncode == 0 and b"backup   0% [" in shown and b"\r\033[Kb: saved" in shown, repr(shown))


def test_who_may(t):
    """Who may take a backup."""
    with t.server({**SETTINGS, "backupFromLoopback": "false", "skipACL": "yes"}) as server:
        expect(t, backup(server, "b"), 7, "backupFromLoopback")
    with t.server({**SETTINGS, **SUPER}) as server:
        expect(t, backup(server, "b"), 7, "super user")
        expect(t, backup(server, "b", "--auth", "digest:super:guess"), 7)
        t.eq(os.listdir(), [], "files after refusals")
        with connect(server) as client, connect(server) as other:
            client.must("auth", "digest", b"super:secret")
            client.must("create", "/private")
            t.eq((part(client, 0)[0], part(other, 1)), (0, (zkwire.NOAUTH, b"")), "a part of somebody else's backup")
        expect(t, run(TOOL, "-s", server.hosts, "--timeout", "5m", "--auth", "digest:super:secret", "access", "mode",
                      "enforce"), 0)
        expect(t, backup(server, "b", "--auth", "digest:super:secret"), 0)
    with restored(t, "b", settings=SUPER) as client:
        t.eq(client.err("get", "/private"), zkwire.NOAUTH, "the access policy is restored")


def zeros(chunks, claimed_chunks):
    """A compressed backup of nothing but zeros, from Zstandard's run-length blocks."""
    chunk_bytes, block_bytes = 983040, 122880
    blocks = [(block_bytes << 3 | 2 | (i == 7)).to_bytes(3, "little") + b"\0" for i in range(8)]
    frame = bytes.fromhex("28b52ffda0") + chunk_bytes.to_bytes(4, "little") + b"".join(blocks)
    fields = list(HEADER.unpack_from(sample("compressed")))
    fields[8] = claimed_chunks * chunk_bytes
    data, chunk = HEADER.pack(*fields)[:-4], struct.pack(">I", len(frame)) + frame
    crc = crc32c(data)
    data += struct.pack(">I", crc)
    for _ in range(chunks):
        crc = crc32c(chunk, crc)
        data += struct.pack(">I", crc) + chunk
    return data


def test_bad_files(t):
    """Bad files, keys and options."""
    plain, sealed, key = sample("compressed"), sample("encrypted"), ["--key-file", write_key("key")]
    any_clock = ["--after-zxid", "0"]  # this machine's may be behind the samples
    future = plain[:44] + struct.pack(">q", 1 << 47) + plain[52:]
    cases = [(b"", [], "the file is empty"), (b'{"path":"/"}\n', [], "pando load"), (plain[:50], [], "truncated"),
             (plain[:HEADER.size], [], "ends too early, at byte %d" % HEADER.size), (plain[:-1], [], "ends too early"),
             (plain + b"\n", [], "after the end"), (flip(plain, 40), [], "header is damaged"),
             (flip(plain, 9), [], "newer release"), (with_checksums(flip(plain, 13)), [], "newer release"),
             (flip(plain, HEADER.size + 4), [], "length is impossible"),
             (flip(plain, len(plain) - 9), [], "chunk at byte %d is damaged" % HEADER.size),
             (with_checksums(flip(plain, 62)), [], "right size"),
             (plain, key, "is not encrypted"), (sealed, [], "give its key"),
             (sealed, ["--key-file", write_key("other", b"x" * 32)], "wrong key"),
             (with_checksums(flip(sealed, len(sealed) - 99)), key, "fails authentication"),
             (with_checksums(flip(sealed, 43)), key, "fails authentication")]
    for data, options, text in cases:
        pathlib.Path("b").write_bytes(data)
        expect(t, check("b", *options), 1, text)
        expect(t, restore("data", "b", *options, *any_clock), 1, text)
    pathlib.Path("b").write_bytes(with_checksums(flip(plain, 43)))
    expect(t, restore("data", "b", *any_clock), 1, "does not match")
    pathlib.Path("b").write_bytes(with_checksums(future))
    expect(t, restore("data", "b"), 1, "set the clock")
    t.eq(os.listdir("data"), ["lock"], "what the failures left")

    pathlib.Path("b").write_bytes(sealed)
    for text in KEY + "\n", "\ufeff" + KEY + "\r\n", " " + KEY + " \n\n":
        expect(t, check("b", "--key-file", write_key("key", text.encode())), 0, "intact")
    for options, text in (["--after-zxid", "-1"], "--after-zxid"), (["--check"], "combined"):
        expect(t, restore("data", "b", *options), 1, text)
    expect(t, run(pandotest.Pandod.path, "--no-wait"), 1, "needs --restore")
    key += any_clock
    expect(t, restore("data", "b", *key), 0)
    expect(t, restore("data", "b", *key), 1, "already holds pando data")
    os.rename("data/state.db", "data/state.anew")  # as a crash before the last step leaves it
    expect(t, run(pandotest.Pandod.path, "--data", "data", "--listen", "127.0.0.1:0"), 1, "run it again")
    expect(t, restore("data", "b", *key), 0)
    expect(t, run(pandotest.Pandod.path, "--check-data", "data"), 0)


def test_from_a_directory(t):
    """A data directory is restored like a backup."""
    def files(directory):
        return {path: path.read_bytes() for path in pathlib.Path(directory).rglob("*") if path.is_file()}

    with t.server(SETTINGS) as server:
        with connect(server) as client:
            zxid = client.call("create", "/only-in-the-log", b"kept").zxid
            client.must("create", "/ephemeral", b"", flags=zkwire.EPHEMERAL)
            expect(t, restore("data", server.data), 1, "is using this data directory")
            server.kill9()
        before = files(server.data)
        expect(t, restore("data", server.data, "--key-file", write_key("key")), 1, "leave out --key-file")
        expect(t, restore("data", server.folder), 1, "has no directory log")
        t.eq(os.listdir("data"), ["lock"], "what the refusals left")
        expect(t, restore("data", server.data), 0, "ephemeral nodes deleted: 1", "waits 600 s")
        t.ok(files(server.data) == before, "the source is unchanged")
    with restored(t, "data") as client:  # whose log is empty
        t.eq(client.must("get", "/only-in-the-log")[0], b"kept", "the last write")
        t.ok(client.call("create", "/new", b"").zxid > max(zxid, 1 << 50), "zxids follow the clock")
    state = pathlib.Path("data/state.db")
    state.write_bytes(state.read_bytes().replace(b"kept", b"rots"))
    expect(t, restore("other", "data"), 1, "data: cannot use these data")
    pathlib.Path("data/state.differs").touch()
    expect(t, restore("other", "data"), 1, "diverged")


def test_expansion(t):
    """A small file does not fill the disk."""
    pathlib.Path("bomb").write_bytes(zeros(300, 300))
    expect(t, check("bomb"), 1, "would expand to 281 MiB", "--allow-expansion")
    expect(t, check("-", input=zeros(300, 300)), 1, "would expand to 281 MiB")
    expect(t, restore("data", "bomb", "--after-zxid", "0"), 1, "would expand")
    expect(t, check("bomb", "--allow-expansion"), 0, "intact")
    pathlib.Path("huge").write_bytes(zeros(1, 1 << 40))
    expect(t, restore("data", "huge", "--after-zxid", "0", "--allow-expansion"), 1, "MiB free")
    t.eq(os.listdir("data"), ["lock"], "what the refusals left")


def test_silent_client(t):
    """A silent client is given up."""
    with t.server({**SETTINGS, "backupIdleTimeoutMs": 100}) as server, connect(server) as client:
        t.eq((metric(server, "backup_age_ms"), part(client, 0)[0]), (None, 0), "no age yet; the first part")
        wait_until(lambda: metric(server, "backup_failures") == 1 and open_copies(server) == 0, "its end")
        t.eq(part(client, 1)[0], zkwire.BADARGUMENTS, "the next part")


def test_full_disk(t):
    """A backup does not take a server's last disk space."""
    with t.server({**SETTINGS, "diskReserveBytes": "1024g"}) as server:
        if metric(server, "disk_free_bytes") < 1 << 39:  # else no setting makes this disk look full
            expect(t, backup(server, "b"), 10, "lack of disk space")


def test_members(t):
    """Members: from a follower, old ones refused, stalled clients."""
    with ensemble_of(t, {**SETTINGS, "logRetainBytes": 0}) as e:
        leader = e.wait_whole()
        behind, wiped = e.others(leader)
        with connect(behind) as reader, connect(leader) as writer:
            lines = writer.must("get", "/zookeeper/config")[0].decode().splitlines()
            behind.pause()
            values = fill(writer, "", "create")
            reader.send_raw(OP_BACKUP, zkwire.i64(0))
            behind.resume()
            t.ok(HEADER.unpack(reader.recv().body[4:])[5] >= writer.zxid, "a follower has every acknowledged write")
        expect(t, backup(behind, "b"), 0)

        # From a restored member the others can only get a snapshot.
        for server in e:
            server.kill9()
        leader.wipe()
        wiped.wipe()
        with open("stale.conf", "w") as file:
            print("serverId=1", *lines[:2], "server.4=127.0.0.1:2888:3888", sep="\n", file=file)
        stale = ("b", "-c", "stale.conf")
        expect(t, restore("stale", *stale), 1, "only in the backup: server.3=", "only in the configuration: server.4=")
        expect(t, restore("stale", *stale, "--new-members"), 0, "restored")
        expect(t, restore(leader.data, "b", "--no-wait"), 0)
        leader.start()
        wiped.start()
        wait_until(lambda: leader.diag("zk_pando_serving") == "1", "the restored member to serve", pause=0)
        t.ok("," in leader.diag("zk_pando_voters"), "it is not the only voter then")
        e.wait_whole([leader, wiped])
        t.eq(metric(leader, "elections"), 0, "a start is no election")
        behind.start()
        wait_until(lambda: "belong to different ensembles" in leader.stderr(), "the old member to be refused")
        t.eq(behind.mode(), None, "the old member's mode")
        behind.kill9()
        behind.wipe()
        stalled = [connect(server) for server in (leader, leader, wiped, wiped)]
        t.eq([part(client, 0)[0] for client in stalled], [0] * 4, "stalled backups")
        expect(t, backup(leader, "c"), 10, "busy with other backups")
        behind.start()
        e.wait_whole()
        wait_until(lambda: "installed a snapshot" in behind.stderr(), "a snapshot beside stalled backups")
        t.ok(min(open_copies(leader), open_copies(wiped)) >= 2, "they still have their copies")
        with connect(behind) as client:
            t.eq(client.must("get", BIG[-1])[0] == values[BIG[-1]], True, "what it got")
        for client in stalled:
            client.drop()
        wait_until(lambda: open_copies(leader) + open_copies(wiped) == 0, "vanished clients to be released")


def test_the_wait(t):
    """The wait holds on all members and across a restart."""
    def waits(server):
        wait_until(lambda: WAITING in server.words("diag"), "server %d to wait" % server.number)
        t.ok(not server.probe(), "server %d opens no session" % server.number)

    with t.server({**SETTINGS, "maxSessionTimeout": HOUR}) as source:
        expect(t, backup(source, "b"), 0)
    with ensemble_of(t, {"maxSessionTimeout": 400, "logSegmentBytes": 2 << 20}, start=False) as e:
        expect(t, restore(e[1].data, "b"), 0, "waits 3600 s")
        for _ in range(2):
            for server in e:
                server.start()
            for server in e:
                waits(server)
            for server in e:
                server.kill9()
        # A second recovery ends the session of the first one's wait, and opens it again.
        expect(t, run(e[1].path, "--new-ensemble", e[1].data), 0)
        expect(t, run(e[1].path, "--check-data", e[1].data), 0)


def test_periodic(t):
    """Periodic backups, their retention, and the end of the wait."""
    def series():
        return set(glob.glob("backups/pando-*.backup")) - strangers

    key = write_key("key")
    settings = {**SETTINGS, "backupDir": os.path.abspath("backups"), "backupIntervalMs": 1000, "backupRetainCount": 2,
                "backupKeyFile": os.path.abspath(key), "minSessionTimeout": 400, "maxSessionTimeout": 400}
    strangers = set()
    pathlib.Path("backups").touch()
    with t.server(settings) as server:
        wait_until(lambda: metric(server, "backup_failures"), "a failure")
        server.terminate()
        t.ok("periodic backup failed: " in server.stderr(), "the failure is logged")
        os.remove("backups")
        server.start()
        wait_until(lambda: metric(server, "backups"), "a backup")
        server.terminate()
        own = min(series())
        _, _, ensemble_id, server_id, _ = own.split("-")
        name = "backups/pando-%s0101T000000Z-%s-%s-0000000000000000.backup"
        old = [name % (year, ensemble_id, server_id) for year in (2001, 2002, 2999)]
        strangers = {name % (2001, ensemble_id, 9), name % (2001, "x" * 8, server_id), "backups/notes"}
        for path in old + [own + ".partial-abcdef", *strangers]:
            pathlib.Path(path).touch()
        server.start()
        wait_until(lambda: metric(server, "backups"), "another backup")
        t.eq(server.terminate(), 0, "exit status")
        kept = series()
        t.eq((len(kept), kept & set(old)), (2, set()), "the newest two by zxid are kept")
        t.eq(set(glob.glob("backups/*")), kept | strangers, "other files are kept, except for partial ones")
        t.eq((os.stat("backups").st_mode & 0o777, os.stat(max(kept)).st_mode & 0o777), (0o700, 0o600), "modes")
        server.settings["backupIntervalMs"] = 24 * HOUR
        server.start()
        wait_until(lambda: metric(server, "backup_age_ms") is not None, "the age to survive a restart")
        t.eq((metric(server, "backups"), series()), (0, kept), "a restart takes no extra backup")
        server.terminate()
        newest = max(kept, key=lambda path: path.split("-")[-1])
        pathlib.Path(newest + ".partial-abcdef").touch()
        server.settings.update(backupIntervalMs=1000, backupRetainCount=1, diskReserveBytes="1024g")
        server.start()
        wait_until(lambda: metric(server, "backup_failures") or metric(server, "backups"), "an attempt")
        if not metric(server, "backups"):  # else no setting makes this disk look full
            t.eq(set(glob.glob("backups/*")), {newest} | strangers, "a full disk is relieved of all but the retained")
    with ensemble_of(t, {"maxSessionTimeout": 400, "logSegmentBytes": 2 << 20}, start=False) as e:
        expect(t, restore(e[1].data, max(series()), "--key-file", key, "--set", "maxSessionTimeout=400", "--set",
                          "minSessionTimeout=400"), 0, "waits 1 s")
        for server in e:
            server.start()
        t.eq(e.wait_whole().metric("zk_global_sessions"), 0, "sessions once the wait is over")


def test_on_request(t):
    """A file in the data directory requests a backup."""
    def ask():
        request.touch()
        wait_until(lambda: not request.exists(), "the end of the requested backup")

    answer = pathlib.Path("backups/requested.backup").absolute()
    with t.server({**SETTINGS, "backupDir": answer.parent, "backupRetainCount": 1}) as server:
        request = pathlib.Path(server.data, "backup.request")
        wait_until(lambda: metric(server, "backups"), "the first periodic backup")
        series = glob.glob("backups/pando-*")
        with connect(server) as client:
            client.must("create", "/later", b"new")
        answer.mkdir()
        ask()
        wait_until(lambda: "requested backup failed" in server.stderr(), "the reason in the log")
        answer.rmdir()
        ask()
        t.eq(glob.glob("backups/pando-*"), series, "the periodic backups")
    with restored(t, answer) as client:
        t.eq(client.must("get", "/later")[0], b"new", "the write from just before the request")
