"""pando setup: its files, and the ensemble that runs from them."""

import json
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile

import pytest

import built
import ensemble
import pandotest
import pki
from command import expect, pando
from deployment import Deployment

pytestmark = pytest.mark.quick


def contents(directory, pattern="*"):
    return {path: path.read_bytes() for path in directory.rglob(pattern) if path.is_file()}


def append(path, text):
    path.write_bytes(path.read_bytes() + text.encode())


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    ensemble.enter()


@pytest.fixture
def prod():
    with tempfile.TemporaryDirectory(prefix="pando-test-") as directory:
        yield pathlib.Path(directory, "prod")


@pytest.fixture(scope="module")
def d(t, own_network):
    with Deployment(t.server_class, 3) as d:
        yield d


def test_keys(t, prod):
    """Each host gets its own key, and none of the administrator's."""
    expect(t, pando("setup", prod, "admin", "ca.key", "[2001:db8::1]"), 0, "server 3, new")
    for host, check in ("admin", "-verify_hostname"), ("ca.key", "-verify_hostname"), ("2001:db8::1", "-verify_ip"):
        files = prod / "hosts" / host
        t.eq(sorted(path.name for path in files.iterdir()),
             [".installed.revisions", ".versions", "backup.key", "ca.crt", "install", "pando.conf", "pandod-trust.pem",
              "server.crt", "server.key", "servers"], "what a host gets")
        verified = subprocess.run(["openssl", "verify", "-show_chain", "-CAfile", "ca.crt", check, host, "server.crt"],
                                  cwd=files, capture_output=True, text=True, check=True)
        t.ok(re.search("depth=0: CN ?= ?server", verified.stdout), "no host is the super user: " + verified.stdout)
    t.eq({path.stat().st_mode & 0o077 for path in [prod, *contents(prod, "*.key")]}, {0}, "others' permissions")
    t.eq(len(set(contents(prod, "server.key").values())), 3, "the hosts' keys differ")
    t.ok("server.3=[2001:db8::1]:2888" in (prod / "ensemble.conf").read_text(), "an IPv6 address")


def test_again(t, prod):
    """Another run keeps keys and edits."""
    expect(t, pando("setup", prod, "a", "b", "c", "--consul"), 0)
    before, old_keys = contents(prod), contents(prod, "*.key")
    expect(t, pando("setup", prod, "c", "A", "b", "--consul"), 0, "server 1, unchanged")
    t.eq(contents(prod), before, "the same command changes nothing")
    append(prod / "ensemble.conf", "tickTime=500\\")
    append(prod / "hosts/b/pando.conf", "leaderPriority=1\n")
    text = expect(t, pando("setup", prod, "d"), 0, "server 4, new", "4 voters")
    t.eq([(prod / name).read_text().count("server.") for name in (".members.applied", ".members")], [3, 4], "the edit")
    t.ok("bootstrap" not in text, "a later host must not bootstrap")
    t.ok(old_keys.items() < contents(prod).items(), "the keys stay")
    for host in "abcd":
        conf = (prod / "hosts" / host / "pando.conf").read_text()
        t.eq([word in conf for word in ("tickTime=500", "server.4=d", "leaderPriority")],
             [True, True, host == "b"], host)
    (prod / "hosts/c/server.crt").unlink()
    expect(t, pando("setup", prod), 1, "c/server.key is missing")
    (prod / "hosts/c/server.key").unlink()
    hosts = json.loads(expect(t, pando("-o", "json", "setup", prod, "--lifetime", "900"), 0))["hosts"]
    t.eq([host["files"] for host in hosts], ["unchanged", "unchanged", "changed", "unchanged"], "a renewal")
    expect(t, pando("cert", "check", prod / "hosts/c/server.crt", "--ca", prod / "ca.crt", "--valid-for", "800"), 0)


def test_renewal(t, prod):
    """Certificates that expire are named, and one command renews them."""
    expect(t, pando("setup", prod, "a", "--lifetime", "29"), 0, "admin.crt expires at", "a/server.crt expires at")
    for name in "server.crt", "server.key":
        (prod / "hosts/a" / name).unlink()
    other = prod.parent / "other"
    for words in (["issue", prod, "kafka", "--lifetime", "1s"], ["init", other], ["issue", other, "x", "--out", prod],
                  ["issue", prod, "server", "--member", "a,alias", "--out", prod / "hosts/a", "--lifetime", "1s"]):
        expect(t, pando("cert", *words), 0)
    pandotest.wait_until(lambda: pando("setup", prod)[0] != 0, "the expiry", pause=0.2)
    expect(t, pando("setup", prod), 1, "a/server.crt expired at", "kafka.crt expired at", "--renew")
    kept = contents(prod, "*.key") | contents(prod, "ca.crt") | contents(prod, "x.crt")
    text = expect(t, pando("setup", prod, "--renew"), 0, "1, changed", "kafka.crt; give it", "x.crt is not renewed")
    t.ok("expire" not in text and kept.items() < contents(prod).items(), "only our own certificates change: " + text)
    for name, *more in ["admin"], ["kafka"], ["hosts/a/server", "--member", "a,alias"]:
        expect(t, pando("cert", "check", prod / f"{name}.crt", "--key", prod / f"{name}.key", "--ca", prod / "ca.crt",
                        "--valid-for", "360", *more), 0)


def openssl_accepts(prod, certificate):
    return subprocess.run(["openssl", "verify", "-crl_check", "-CAfile", prod / "hosts/a/pandod-trust.pem",
                           certificate], capture_output=True, check=False).returncode == 0


def test_revocation(t, prod):
    """A revoked key is retired, and no renewal brings it back."""
    expect(t, pando("setup", prod, "a", "b"), 0)
    for name in "kafka", "web":
        expect(t, pando("cert", "issue", prod, name), 0)
    old = shutil.copytree(prod, prod.parent / "old")
    for name, says in ("kafak", "has neither kafak.crt"), ("ca", "is a CA"), ("./none", "./none"):
        expect(t, pando("cert", "revoke", prod, name), 1, says)
    for name, says in ("kafka", "now revokes"), ("kafka", "already revokes"), ("b", "/install"), ("admin", "retired"):
        expect(t, pando("cert", "revoke", prod, name), 0, says)
    for name in "server.crt", "server.key":
        (prod / "hosts/b" / name).unlink()
    expect(t, pando("cert", "revoke", prod, "b"), 0, "already revokes")  # as after an interruption
    t.ok(set(contents(old, "*.key").values()) < set(contents(prod, "*.key").values()), "no key is lost")
    for name in "admin.crt", "hosts/b/server.crt":
        t.eq([openssl_accepts(prod, folder / name) for folder in (old, prod)], [False, True], f"old and new {name}")
    # The files come back from a copy, where they have been renewed, and the list is lost.
    expect(t, pando("setup", old, "--renew"), 0)
    for name in "kafka.crt", "kafka.key":
        shutil.copy(old / name, prod)
    (prod / "crl.pem").unlink()
    expect(t, pando("setup", prod, "--renew"), 0, "kafka.crt is revoked", "web.crt; give it")
    t.eq([(prod / name).exists() for name in ("kafka.crt", "kafka.key", "crl.pem")], [False, False, True], "the files")
    t.ok("Dec 31 23:59:59 9999" in subprocess.check_output(["openssl", "crl", "-in", prod / "crl.pem", "-nextupdate"],
                                                           text=True), "the list does not expire")
    append(prod / "hosts/b/pando.conf", "ssl.caFile=/etc/ssl/ours.pem\n")
    expect(t, pando("cert", "revoke", prod, "web"), 1, "b would not read the revocation list", "ssl.crlFile=")


def test_revoked_with_openssl(t, prod):
    """Nor does one that was revoked with openssl come back.

    As the guide of release 0.6.0 did, but a copy of the directory has renewed the certificate meanwhile."""
    expect(t, pando("setup", prod, "a"), 0)
    expect(t, pando("cert", "issue", prod, "kafka"), 0)
    old = shutil.copytree(prod, prod.parent / "old")
    ca = "openssl ca -config conf -name ca -md sha256 -cert ca.crt -keyfile ca.key"
    subprocess.run(f"touch revoked; printf '[ca]\\ndatabase=revoked\\n' >conf; {ca} -revoke kafka.crt && "
                   f"{ca} -gencrl -crldays 36500 >crl.pem", shell=True, cwd=old, check=True, capture_output=True)
    expect(t, pando("setup", prod, "--renew"), 0)
    shutil.copy(old / "crl.pem", prod)
    expect(t, pando("setup", prod, "--renew"), 0, "kafka.crt is revoked")
    t.ok(not openssl_accepts(prod, old / "kafka.crt"), "the old entry stays")


def test_moved(t, prod):
    """admin.env follows its directory."""
    expect(t, pando("setup", prod, "a"), 0)
    new = prod.rename(prod.parent / "it's $new").resolve()
    for shell in "sh", "bash":
        said = subprocess.check_output([shell, "-euc", '(. ./admin.env; cd /; printenv PANDO_KEY); :'], cwd=new)
        t.eq(said.decode(), f"{new}/admin.key\n", shell)


def test_scripts(t, prod):
    """A removed host has no script, and a foreign script stays."""
    expect(t, pando("setup", prod, "a", "b", "c"), 0)
    (prod / "install").write_text("mine")
    (prod / "ensemble.conf").write_text((prod / "ensemble.conf").read_text().replace("server.2=", "#"))
    expect(t, pando("setup", prod), 0, "install was not written by")
    t.eq((prod / "install").read_text(), "mine", "the administrator's own script")
    t.eq(sorted(path.parent.name for path in prod.glob("hosts/*/install")), ["a", "c"], "who is still installed")
    (prod / "netrc").write_text("machine")
    append(prod / "ensemble.conf", 'backupCommand=send "/etc/pando/netrc" /etc/pando/ca.key /etc/pando/../x\n')
    expect(t, pando("setup", prod), 0)
    t.eq([(prod / "hosts/c" / name).exists() for name in ("netrc", "ca.key")], [True, False], "files of settings")


def test_released_directory(t, prod):
    """An edit of a released directory is known as one.

    It has no record, so the lines before an edit are those in the hosts' files."""
    expect(t, pando("setup", prod, "a", "b", "c"), 0)
    lines = (prod / ".members").read_text()
    for record in [*prod.glob(".members*"), *prod.glob("hosts/*/.installed*")]:
        record.unlink()
    (prod / "ensemble.conf").write_text((prod / "ensemble.conf").read_text().replace("server.1=a", "server.4=d"))
    for _ in range(2):
        expect(t, pando("setup", prod), 0)
        t.eq((prod / ".members.applied").read_text(), lines, "the lines in effect")


def test_renamed_host(t, prod):
    """A host with another name keeps its revisions."""
    expect(t, pando("setup", prod, "a"), 0)
    for old, new in ("a", "b"), ("b", "a"):
        (prod / "ensemble.conf").write_text((prod / "ensemble.conf").read_text().replace(f"={old}:", f"={new}:"))
        expect(t, pando("setup", prod), 0)
        installed, known = ((prod / f"hosts/{name}/.installed.revisions").read_text().splitlines()
                            for name in (old, new))
        t.ok(installed[-1] in known[:-1], f"{new} knows what was installed as {old}")
        expect(t, pando("setup", prod), 0, "unchanged")


def test_lost_files(t, prod):
    """Shared keys are never made twice, and foreign files stay."""
    expect(t, pando("setup", prod, "a"), 0)
    confs = contents(prod, "*.conf")
    for name in "ca.crt", "backup.key", "ca.key":
        (prod / name).rename(prod / "away")
        expect(t, pando("setup", prod, "b", "c"), 1, name)
        t.ok(not (prod / name).exists() and contents(prod, "*.conf") == confs, f"no new {name}, and no new member")
        (prod / "away").rename(prod / name)
    (prod / "hosts/a/ca.crt").unlink()  # so that a file is written before the failure
    for name, says in ("backup.key", "differs from"), ("pando.conf", "was not written by"):
        (prod / "hosts/a" / name).write_text("mine")
        expect(t, pando("setup", prod, "b", "c"), 1, says)
        t.eq((prod / "hosts/a" / name).read_text(), "mine", name)
        (prod / "hosts/a" / name).unlink()
    t.ok((prod / ".unfinished").exists(), "install would refuse what the failures have left")
    expect(t, pando("setup", prod, "b", "c"), 0, "b: server 2, new", "c: server 3, new")
    t.ok(not (prod / ".unfinished").exists(), "install would accept it now")


def test_a_ca_without_its_key(t, prod):
    """Without the CA's key, it says which certificates to supply."""
    ca = pki.CA(prod.parent)
    prod.mkdir()
    shutil.copy(ca.cert, prod / "ca.crt")
    expect(t, pando("setup", prod, "a", "b"), 1, "a/server.crt and server.key: serverAuth and clientAuth, for a\n",
           "b/server.crt", "admin.crt and admin.key: clientAuth, for CN=admin")
    ca.member("a", ["a"]).copy_to(prod / "hosts/a/server")
    ca.member("b", ["b"], dates=pki.EXPIRED).copy_to(prod / "hosts/b/server")
    ca.client("admin").copy_to(prod / "admin")
    expect(t, pando("setup", prod, "a", "b"), 0, "bootstrap", "b/server.crt expired", "if that is done on the host")
    t.ok("ssl.caFile=/etc/pando/ca.crt" in (prod / "ensemble.conf").read_text(), "the file that the CA's agent updates")
    t.eq(expect(t, pando("setup", prod, "c"), 1, "c/server.crt").count("supply"), 1, "certificates for a new host")
    expect(t, pando("cert", "issue", prod, "app"), 1, "whoever runs that CA")
    append(prod / "ensemble.conf", "ssl.crlFile=/etc/pando/ours.crl\n")
    lists = [ca.numbered_crl(1, {}), ca.numbered_crl(2, {ca.client("x"): "superseded"}), ca.numbered_crl(3, {})]
    for given, kept in (1, 1), (0, 1), (2, 2):
        shutil.copy(lists[given], prod / "ours.crl")
        t.eq("lacks revocations" in expect(t, pando("setup", prod), 0), given != kept, "a warning")
        t.eq(pki.read(prod / "hosts/a/ours.crl"), pki.read(lists[kept]), "the CA's latest list")


def test_a_new_line(t, prod):
    """A new server line is like the others, or is asked for."""
    for first, second, status, third in (
            ("3181:4181;2191", "3181:4181:observer;0.0.0.0:2191", 0, "3181:4181;2191"),
            ("3181;a:2181;[::1]:2281", "3181:participant;B:2181;[::1]:2281", 0, "3181;c:2181;[::1]:2281"),
            ("1:2;;2281", "1:3;;2281", 0, "1:2;;2281"), ("1:2", "3:2", 2, "1:2"), ("1;2", "1;192.0.2.2:2", 2, "1;2"),
            ("3181:4181;192.0.2.1:2181", "3181:4181;192.0.2.2:2181", 2, "3181:4181;ADDRESS:2181")):
        shutil.rmtree(prod, ignore_errors=True)
        prod.mkdir()
        (prod / "ensemble.conf").write_text(f"server.1=a:{first}\nserver.2=b:{second}\n")
        text = expect(t, pando("setup", prod, "c"), status) + (prod / "ensemble.conf").read_text()
        t.ok(f"server.3=c:{third}\n" in text, text)


def test_own_settings(t, prod):
    """So are a new host's own settings, and an edit that reaches no host fails."""
    expect(t, pando("setup", prod, "a", "b"), 0)
    for n, host in enumerate("ab", 1):
        append(prod / f"hosts/{host}/pando.conf",
               f"secureClientPortAddress=192.0.2.{n}\nhttpsAddress={host}:8443\nmaxClientCnxns={n}\n")
    good = (prod / "ensemble.conf").read_text()
    append(prod / "ensemble.conf", "maxClientCnxns=2000\n")
    expect(t, pando("setup", prod), 1, "would have no effect", "a/pando.conf", "b/pando.conf")
    (prod / "ensemble.conf").write_text(good)
    expect(t, pando("setup", prod, "c"), 1, "own secureClientPortAddress; add that of c", "maxClientCnxns; c has none")
    t.ok(not (prod / ".unfinished").exists(), "the others can still be installed")
    append(prod / "hosts/c/pando.conf", "secureClientPortAddress=192.0.2.3\n")
    expect(t, pando("setup", prod, "c"), 0, "server 3, new")
    t.eq((prod / "hosts/c/pando.conf").read_text().splitlines()[-2:],
         ["httpsAddress=c:8443", "secureClientPortAddress=192.0.2.3"], "its own settings")
    expect(t, pando("cert", "check", prod / "hosts/c/server.crt", "--ca", prod / "ca.crt", "--member", "192.0.2.3"), 0)


def test_bad_input(t, prod):
    """Bad hosts and lines are named."""
    for words, says in (([], "no host votes"), (["--observers", "a"], "no host votes"), (["a", "A"], "twice"),
                        (["a:2181"], "without a port"), (["../a"], "not a host"), (["*.a"], "not one host"),
                        (["0.0.0.0"], "not one host"), ([f"h{i}" for i in range(65)], "up to 64")):
        expect(t, pando("setup", prod, *words), 2, says)
        t.ok(not prod.exists(), f"nothing is written for {words}")
    expect(t, pando("setup", prod, "a"), 0)
    expect(t, pando("setup", prod, "--observers", "a"), 2, "a voter already")
    good = (prod / "ensemble.conf").read_text()
    for line in ("server.x=b:1", "server.2=", "server.2=[::1", "server.2=../b:1", "server.1=b:1", "server.2=a:1",
                 "serverId=1", "secureClientPort=x", "a=\\u12"):
        (prod / "ensemble.conf").write_text(good + line)
        expect(t, pando("setup", prod), 2, "ensemble.conf:%d: " % (good.count("\n") + 1))


def check_doctor(t, d):
    findings = json.loads(d.shell("pando -o json doctor")[1])["findings"]
    t.eq([f["message"] for f in findings
          if f["check"] in ("setup", "configuration", "security", "backups") and f["verdict"] != "ok"], [], "doctor")


def check_ports(t, d, etcd):
    requests = [":8443/v1/nodes/?children", ":8500/v1/kv/k -X PUT"] + [""":2379/v3/kv/put -d '{"key":"L2s="}'"""] * etcd
    for request in requests:
        curl = f"curl -sS --fail-with-body --noproxy '*' --cacert prod/ca.crt https://{d[1].host}{request}"
        expect(t, d.shell(curl + " --cert prod/admin.crt --key prod/admin.key"), 0)
        expect(t, d.shell(curl), 22, "error: 40")
    stranger = "unset PANDO_CERT PANDO_KEY; "
    expect(t, d.shell(stranger + "pando ls /"), 7)
    expect(t, d.shell(stranger + "PANDO_AUTH=digest:any:body pando ls /"), 7)
    d.run("pando team add app >app.password")
    d.until(stranger + "pando --auth-file app.password create -p /app/a")
    expect(t, d.shell("cp app.password secret; pando --auth-file secret ls /app"), 2, "USER.password")


def add(host):
    return f"pando members --add server.{host.number}={host.host}:2888:3888"


def reinstall(d, hosts):
    for host in hosts:
        host.install().process.send_signal(signal.SIGHUP)
    d.until("! pando doctor | grep 'not installed yet'")


@pytest.mark.usefixtures("own_network")
def test_serves(t):
    """The ensemble is secure, takes backups, and grows."""
    etcd = built.features()["etcd"]
    with Deployment(t.server_class, 4) as d:
        first = [d[1], d[2], d[3]]
        d.run("pando setup prod --consul " + "--etcd " * etcd + " ".join(host.host for host in first))
        d.bootstrap(first)
        d.until(f"pando backup --check --key-file prod/backup.key {d[2].data}/backups/*.backup | grep encrypted")
        d.run("pando access close")
        pandotest.wait_until(lambda: all(host.metric("zk_pando_access_mode") == 2 for host in first), "the roles")
        check_ports(t, d, etcd)
        check_doctor(t, d)
        d.run(f"pando setup prod {d[4].host}")
        d[4].install().start()
        d.until(add(d[4]))
        pandotest.wait_until(lambda: d[4].mode() == "follower", "the vote of the host that was added")
        expect(t, (0, d.shell("pando doctor")[1]), 0, "has files that are not installed yet")
        reinstall(d, first)
        d.until("pando status --strict")
        check_doctor(t, d)


def test_rejected_newcomers(t, d):
    """Newcomers that a member rejects wait, and then join.

    They have the files `initialize` that the guide of release 0.5.0 created on every host."""
    newcomers = d[2], d[3]
    d.run(f"pando setup prod {d[1].host}")
    d.bootstrap([d[1]])
    d.run(f"pando create /old yes; pando setup prod {d[2].host} {d[3].host}")
    for host in newcomers:
        pathlib.Path(host.data).mkdir()
        pathlib.Path(host.data, "initialize").touch()
        host.install().start()
    pandotest.wait_until(lambda: all("forbids a bootstrap" in host.output.text() for host in newcomers), "their logs")
    t.eq([host.mode() for host in newcomers], [None, None], "nobody serves a second tree")
    expect(t, d.shell("pando doctor"), 11, "a listed server rejects this one", "the member list lacks server.3=")
    for host in newcomers:
        d.run(add(host))
    d.until("pando status --strict")
    t.eq(d.run(f"pando -s {d[3].host} get /old").strip(), "yes", "they have joined")


def test_another_backup_key(t, d):
    """Backups use the key in its file, or doctor says otherwise."""
    def newest_opens(key):
        d.until(f"pando backup --check --key-file {key} $(ls -t {d[1].data}/backups/*.backup | head -n 1)")

    key = pathlib.Path(d[1].folder, "backup.key")
    newest_opens(key)
    key.unlink()
    d.until("pando doctor | grep 'failed.*backups use a key that is no longer in'")
    key.write_text("a" * 64)
    newest_opens(key)
    expect(t, d.shell("pando doctor"), 11, "prod/backup.key does not open the backups")
    t.ok("keep the previous key" in d[1].output.text(), "the log")
    d[1].terminate()
    shutil.copy(d.directory / "backup.key", key)
    d[1].start()
    newest_opens("prod/backup.key")


def test_revoked_keys(t, d):
    """A member refuses all certificates of a revoked key, without a restart."""
    as_holder = f"pando -s {d[1].host} --cert %s.crt --key old.key whoami"
    d.run("pando cert issue prod app; cp prod/app.crt first.crt; cp prod/app.key old.key\n"
          "pando setup prod --renew; cp prod/app.crt second.crt\n" + as_holder % "first")
    d.run("pando cert revoke prod app")
    d[1].install()
    for name in "first", "second":
        d.until(as_holder % name + " 2>&1 | grep revoked")
    d.run(f"pando -s {d[1].host} whoami")
    t.ok("expiry is not checked" not in d[1].output.text(), "pandod knows that the list does not expire")


def test_outdated(t, d):
    """doctor knows an outdated copy of the directory."""
    d.run("cp -a prod copy; pando setup prod --renew")
    reinstall(d, [d[1], d[2], d[3]])
    text = expect(t, d.shell(". copy/admin.env; pando doctor"), 11, "copy is outdated", "use the newer copy")
    t.ok("DIR/install" not in text, "no advice to install it: " + text)
    t.ok("outdated" not in d.shell("pando doctor")[1], "the directory that was installed")


def test_not_installed(t, d):
    """doctor compares the directory with what runs."""
    d.until("pando status")
    append(d.directory / "ensemble.conf", "maxClientCnxns=7\nmaxClientCnxns=500\n")
    expect(t, (0, d.shell("pando doctor")[1]), 0, "ensemble.conf has changed")
    text = d.shell("pando setup prod --consul --renew --lifetime 20; pando doctor")[1]
    expect(t, (0, text), 0, "maxClientCnxns is 0, but 500", "consulAddress is unset", "consulTls is no",
           "the certificate in use is not", "admin.crt expires at")
    t.ok("but 7" not in text, "the last line counts")
    d.shell("pando setup prod --renew --lifetime 1s")
    d.until("pando doctor | grep -F 'see \"A certificate has expired\"'")
    expect(t, d.shell("pando doctor"), 8, "admin.crt expired at", "--renew")
