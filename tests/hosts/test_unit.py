"""pandod.service of a source installation, under a real systemd."""

import json
import os
import pathlib
import re
import shutil

import pytest

import built
import machines
import pandotest
from command import expect
from machines import until

pytestmark = [pytest.mark.install, pytest.mark.needs("no instruments", "the usual prefix")]
INSTALLED = [built.library("libclient", "pando"), built.library("recipes", "pando-recipes"),
             built.target("tests/sim/sim")]

ROOT = pathlib.Path(pandotest.ROOT)
BUILD = built.DIRECTORY
SAMPLE = (ROOT / "daemon/conf/pando.conf.sample").read_text()
CONF = os.path.join(built.option("prefix") or "", built.option("sysconfdir") or "", "pando/pando.conf")
CHECK = f"pandod -c {CONF} --check"
ZOOKEEPERS_DIR = "/tmp/zookeeper"
MEMBERS = [f"server.{n}=zoo{n}:2888:3888;2181" for n in (1, 2, 3)]
TLS = ["clientPort=2181", "secureClientPort=2281", "ssl.certFile=/etc/pando/server.crt",
       "ssl.keyFile=/etc/pando/server.key", "ssl.caFile=/etc/pando/ca.crt"]

KEYS = r"""
mkdir -p /etc/pando && cd /etc/pando
export OPENSSL_CONF=/dev/null
new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365"
$new -subj /CN=ca -addext basicConstraints=CA:true -keyout ca.key -out ca.crt
$new -subj /CN=zoo1 -addext subjectAltName=DNS:zoo1 -CA ca.crt -CAkey ca.key -keyout server.key -out server.crt
cat server.crt server.key >dialling.pem
touch index && printf '[ca]\ndatabase=index\n' >ca.conf
openssl ca -config ca.conf -name ca -gencrl -md sha256 -crldays 365 -cert ca.crt -keyfile ca.key -out crl.pem
for key in peers.secret backup.key audit.key password; do openssl rand -hex 32 >$key; done
echo 'Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_ann="secret"; };' >jaas.conf
pando key new keyring
touch /etc/krb5.conf
chgrp pando * && chmod 640 *
"""


def install(host):
    """What `meson install` does for the service. That itself would replace the log of a real installation."""
    for source, target in json.loads((BUILD / "meson-info/intro-installed.json").read_text()).items():
        if re.search(r"bin/pandod?$|\.so\.\d+\.|/systemd/|/sysusers.d/", target):
            copy = host.root / target.lstrip("/")
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, copy)
    shutil.copy(ROOT / "tools/deploy/install/install_user.sh", host.root)
    host.must("ldconfig $(find /usr/local/lib* -type d); /install_user.sh /usr/local; systemctl daemon-reload")
    host.must(KEYS)


def configure(host, *lines):
    host.must("systemctl stop pandod; systemctl reset-failed; journalctl -q --rotate --vacuum-time=1us")
    host.write(CONF, SAMPLE + "\n".join(["dataDir=/var/lib/pando", "logSegmentBytes=4m", *lines, ""]))


def drop_in(host, *lines):
    host.write("/etc/systemd/system/pandod.service.d/override.conf", "\n".join(["[Service]", *lines, ""]))
    host.must("systemctl daemon-reload")


def shows(host, text):
    until(f"the status has {text!r}", lambda: text in host.show("StatusText"))


def keeps_the_tree(t, host):
    expect(t, host.run(CHECK), 0, "is good")
    host.must("systemctl start pandod; pando create /kept yes; systemctl restart pandod")
    t.eq(host.must("pando get /kept; pando delete /kept"), "yes", "after a restart")


def is_refused(t, host, text):
    expect(t, host.run(CHECK), 1, text)
    if t.eq(host.run("systemctl start pandod")[0], 1, "the start"):
        host.logs(text, "-p err")


@pytest.fixture(scope="module")
def installed_host():
    machines.need("systemd-nspawn", "dbus-daemon", "ip", "openssl")
    with machines.Host("zoo1", machines.borrowed_root(machines.isolate() / "root")) as host:
        install(host)
        yield host


@pytest.fixture
def host(installed_host):
    installed_host.must("systemctl stop pandod; rm -rf /var/lib/pando\n"
                        "if rm -r /etc/systemd/system/pandod.service.d; then systemctl daemon-reload; fi")
    return installed_host


def test_an_invalid_file_fails_the_start_for_good(t, host):
    configure(host, "tickTime=abc")
    is_refused(t, host, "tickTime")
    t.eq(host.show("SubState"), "failed", "no restart is due")
    expect(t, host.run("pandod --check"), 1, "tickTime")


def test_a_crash_is_followed_by_a_restart(t, host):
    configure(host, "unsafeNoFsync=yes", "logFormat=json")
    host.must("systemctl start pandod; pando status")
    shows(host, "standalone")
    t.eq(json.loads(host.logs("unsafeNoFsync", "-p warning..warning"))["level"], "warn", "a warning")
    host.logs("serving on", "-p info..info")
    host.must("systemctl kill -s KILL pandod")
    until("it is back", lambda: host.show("NRestarts") == "1" and host.show("SubState") == "running")


def test_a_reload_tells_how_it_ended(t, host):
    configure(host, *TLS, "ssl.keyFile=/etc/pando/next.key")
    host.must("cp -p /etc/pando/{server,next}.key; systemctl start pandod; echo torn >/etc/pando/next.key")
    t.eq(host.run("systemctl reload pandod")[0], 1, "with a bad key")
    shows(host, "standalone; TLS reload failed")
    host.must("pando status; cp /etc/pando/{server,next}.key; systemctl reload pandod")
    shows(host, "standalone; TLS files reloaded")


def test_a_name_on_loopback_is_reported(t, host):
    said = "zoo1 resolves to 127.0.1.1", "quorumListenOnAllIPs"
    configure(host, "serverId=1", *MEMBERS, "httpAddress=zoo1:8181")
    expect(t, host.run(CHECK), 1, *said, "httpAddress: zoo1")
    expect(t, host.run(CHECK + " --id 1"), 1, *said)  # outside the unit
    host.must("systemctl start pandod")  # which does not wait for the others
    shows(host, "not serving: ")
    t.ok(said[1] in host.logs(said[0], "-p err"), "the remedy in the log")
    t.ok("lost its history" not in expect(t, host.run("pando doctor"), 8, *said), "no false alarm")
    t.eq(host.must("ss -Hltn sport 2888").split()[3::5], ["127.0.1.1:2888"], "it listens no more widely")
    for lines in ([*MEMBERS, "quorumListenOnAllIPs=true"], [f"server.{n}=zoo1:288{n};218{n}" for n in (1, 2, 3)]):
        configure(host, "serverId=1", *lines)
        expect(t, host.run(CHECK), 0, "is good")


def test_directories_that_the_sandbox_forbids_are_refused(t, host):
    host.must("ln -s /var/tmp /srv/link; install -d -o pando /srv/pando-log /home/pando")
    for key, path, why in (("dataDir", ZOOKEEPERS_DIR, "systemd deletes"),
                           ("dataLogDir", "/var/tmp/log", "systemd deletes"),
                           ("audit.dir", "/srv/link/audit", "systemd deletes"),
                           ("dataDir", "/home/pando", "the service cannot enter /home"),
                           ("dataLogDir", "/srv/pando-log", "read-only for the service"),
                           ("audit.dir", "/var/log/pando", "read-only for the service")):
        configure(host, "audit.enable=yes", "audit.keyFile=/etc/pando/audit.key", f"{key}={path}")
        is_refused(t, host, f"{key} {path}: {why}")


def test_drop_ins_count(t, host):
    configure(host, f"dataDir={ZOOKEEPERS_DIR}", "dataLogDir=/srv/log")
    drop_in(host, "PrivateTmp=no", "ReadWritePaths=/tmp /srv/log")
    expect(t, host.run(CHECK), 1, "cannot set the service up")
    host.must("mkdir /srv/log")
    is_refused(t, host, "chown the directory")
    host.must("systemctl stop pandod; systemctl reset-failed; chown pando /srv/log")
    keeps_the_tree(t, host)
    configure(host, f"dataDir={ZOOKEEPERS_DIR}")
    host.must("install -d -o pando /srv/bound '/srv/c d'")
    drop_in(host, f"BindPaths=/srv/bound:{ZOOKEEPERS_DIR}", 'ReadWritePaths="/srv/c d" -/missing', "LogsDirectory=a",
            "TemporaryFileSystem=/var/cache:ro", "AmbientCapabilities=CAP_NET_BIND_SERVICE",
            "CapabilityBoundingSet=CAP_NET_BIND_SERVICE", "SupplementaryGroups=messagebus", "ProtectHome=tmpfs")
    keeps_the_tree(t, host)
    configure(host)
    host.write("/etc/default/pandod", "PANDO_CFG_AUDIT_ENABLE=yes\n")
    drop_in(host, "EnvironmentFile=-/etc/default/pandod", 'Environment="PANDO_CFG_AUDIT_DIR=/srv/a b"', "ExecStart=",
            f'ExecStart=/usr/local/sbin/pandod -c {CONF} --env --set "audit.keyFile = /etc/pando/audit.key"')
    is_refused(t, host, "audit.dir /srv/a b: read-only")


def test_a_check_says_whose_view_it_has(t, host):
    configure(host, f"dataDir={ZOOKEEPERS_DIR}")
    expect(t, host.run(f"setpriv --reuid pando {CHECK}"), 0, "needs root")
    expect(t, host.run(f"install -D /usr/local/sbin/pandod '/home/a b/pandod'; '/home/a b'/{CHECK}"), 1, "PrivateTmp")
    expect(t, host.run(f"cp {CONF} /other.conf; pandod -c /other.conf --check"), 0, "is good")
    expect(t, host.run(f"systemd-run -qP -p PrivateTmp=yes sh -c '{CHECK} --id 1 || exit'"), 0, "is good")


def test_a_bad_backup_directory_fails_only_the_backup(t, host):
    for path, why in (("/var/tmp/backups", "PrivateTmp"), ("/var/backups/pando", "ReadWritePaths")):
        configure(host, f"backupDir={path}")
        expect(t, host.run(CHECK), 0, "backups will fail", why, "see the warnings")
        host.must("systemctl start pandod")
        t.ok(why in host.logs(f"backup failed: backupDir {path}", "-p err"), "the reason")


def test_volumes_keep_the_tree(t, host):
    configure(host)
    host.must("mkdir -p /var/lib/pando /srv/volume/lost+found; mount --bind /srv/volume /var/lib/pando")
    keeps_the_tree(t, host)
    configure(host, "dataDir=/dev/shm/pando")
    host.must("umount /var/lib/pando")
    keeps_the_tree(t, host)


def test_every_path_of_the_sample_works_and_is_checked(t, host):
    paths = dict(re.findall(r"^#([\w.]+)=(pando-data|/(?:etc|srv|var)/\S+)$", SAMPLE, re.M))
    keys = re.findall(r'USED\("([\w.]+)", [^,]+,\s+PATH,', (ROOT / "daemon/conf/conf_keys.c").read_text())
    t.eq(set(paths), set(keys), "the keys that name a path")
    paths["SASLAuthenticationProvider.superPasswordPath"] = "/etc/pando/password"
    host.write(paths["dynamicConfigFile"], MEMBERS[0] + "\n")
    host.must(f"install -d -o pando {paths['dataLogDir']}")
    drop_in(host, f"ReadWritePaths={paths['dataLogDir']}")
    features = ["serverId=1", "standaloneEnabled=no", "reconfigEnabled=yes", "bootstrapWaitMs=0", "sslQuorum=true",
                "secureClientPort=2281", "audit.enable=yes", "httpDecryptRoots=/config"]
    with_certificates = [key for key in paths if key not in ("ssl.quorum.secretFile", "ssl.server.trustStore.location")]
    with_secret = [key for key in paths if key not in with_certificates or "quorum" not in key]
    untried = {key for key, path in paths.items() if path.startswith("/etc/pando/")}
    for chosen in (with_certificates, with_secret):
        configure(host, *features, *(f"{key}={paths[key]}" for key in chosen))
        expect(t, host.run(CHECK), 0, "is good")
        host.must("systemctl start pandod")
        until("a backup", lambda: host.run(f"ls {paths['backupDir']}/* {paths['audit.dir']}/*")[0] == 0)
        host.must(f"systemctl stop pandod; cp {CONF} /good.conf")
        for key in untried.intersection(chosen):
            for copy, mode in (("/etc/pando/for-root", 600), ("/home/file", 644)):
                status, text = host.run(f"install -m {mode} {paths[key]} {copy}\n"
                                        f"sed 's|^{key}=.*|{key}={copy}|' /good.conf >{CONF}; {CHECK}")
                t.ok(status == 1 and copy in text and "keep keys in /etc/pando" in text, f"{key}={copy}: {text}")
        untried -= set(chosen)
    host.write("/etc/pando/servers.conf", MEMBERS[0] + "\n")
    configure(host, "serverId=1", "reconfigEnabled=yes", "dynamicConfigFile=/etc/pando/servers.conf",
              "java.security.krb5.conf=/home/file")
    expect(t, host.run(CHECK), 0, "cannot rewrite it", "cannot read it")


def test_the_data_of_a_dynamic_user_are_taken_over(t, host):
    configure(host)
    host.must("sed -i /^pando:/d /etc/{passwd,group,shadow,gshadow}")
    drop_in(host, "DynamicUser=yes")
    host.must("systemctl start pandod; pando create /old yes; test -L /var/lib/pando; /install_user.sh /usr/local")
    drop_in(host)
    t.eq(host.must("systemctl restart pandod; pando get /old"), "yes", "the tree")
