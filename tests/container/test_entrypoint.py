"""The image's entry point, and pandod --env."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import pytest

import image
import jvm
import pandotest
import zkwire
from command import expect

DIGEST = "super:lK75jTNcA+U9vtVEw5vB51mj/w4="  # of super:secret
SERVERS = "server.1=zoo1:2888:3888;2181 server.2=0.0.0.0:2888:3888;2181\n server.3=zoo3:2888:3888;2181\n"

# What the official image sets by itself, without its paths.
OFFICIAL = {"ZOO_LOG_DIR": "/logs", "ZOO_TICK_TIME": "2000", "ZOO_INIT_LIMIT": "5", "ZOO_SYNC_LIMIT": "2",
            "ZOO_AUTOPURGE_PURGEINTERVAL": "0", "ZOO_AUTOPURGE_SNAPRETAINCOUNT": "3", "ZOO_MAX_CLIENT_CNXNS": "60",
            "ZOO_STANDALONE_ENABLED": "true", "ZOO_ADMINSERVER_ENABLED": "true"}

# (variables, exit status of --check, what it says)
CHECKS = [
    (OFFICIAL | {"ZOO_MY_ID": "2", "ZOO_SERVERS": SERVERS}, 0,
     "server.2=0.0.0.0:2888:3888:participant;0.0.0.0:2181 (this one)", "server.3=zoo3", "ZOO_LOG_DIR has no effect",
     "ZOO_INIT_LIMIT: initLimit has no effect"),
    ({"ZOO_SERVERS": SERVERS, "ZOO_MY_ID": ""}, 1, "has no server id"),
    ({"ZOO_SERVERS": SERVERS, "ZOO_MY_ID": "4"}, 1, "(ZOO_MY_ID), but there is no server.4 line"),
    ({"ZOO_SERVERS": "zoo1:2888:3888,zoo2:2888:3888"}, 1, "ZOO_SERVERS:1: expected KEY=VALUE"),
    ({"ZOO_CFG_EXTRA": '"maxCnxns=1 tickTime=3"'}, 1, "ZOO_CFG_EXTRA:1: expected KEY=VALUE"),
    ({"ZOO_CFG_EXTRA": "maxCnxns=1 forceSync=no"}, 1, "ZOO_CFG_EXTRA:2: forceSync is not supported"),
    ({"ZOO_CFG_EXTRA": "colour=blue"}, 0, "unknown key colour"),
    ({"ZOO_TICK_TIME": "soon"}, 1, "ZOO_TICK_TIME: tickTime=soon"),
    ({"ZOO_TICK_TIME": "1\nskipACL=yes"}, 1, "control character"),
    ({"ZOO_DATA_DIR": "x" * 100000}, 1, "ZOO_DATA_DIR: a value is longer"),
    ({"ZOO_ENABLE_AUTH": "yes"}, 1, "ZOO_ENABLE_AUTH: unknown variable"),
    ({"ZOO_PORT": "tcp://192.0.2.1:2181", "ZOO_1_SERVICE_HOST": "192.0.2.1", "ZOO_PORT_2181_TCP_PROTO": "tcp",
      "PANDO_SERVERS": "a", "PANDO_VERSION": "1"}, 0, "is good"),
    ({"PANDO_CFG_MAX_CLIENT_CNXN": "1"}, 1, "did you mean the key maxClientCnxns?"),
    ({"PANDO_CFG_DATA_DIR_FILE": "/x"}, 1, "no key has this name"),
    ({"PANDO_CFG_SSL_KEY_STORE_PASSWORD_FILE": "/no/such"}, 1, "PANDO_CFG_SSL_KEY_STORE_PASSWORD_FILE:", "/no/such"),
    ({"PANDO_CFG_SKIP_ACL": "true"}, 1, "is ambiguous"),
    ({"PANDO_CFG_MAX_CNXNS": ""}, 1, "has no value"),
    ({"PANDO_CFG_MAX_CNXNS": "1", "PANDO_CFG_MAXCNXNS": "2"}, 1, "both set maxCnxns"),
    ({"PANDO_CFG_DIGEST_AUTHENTICATION_PROVIDER_SUPER_DIGEST": DIGEST}, 0, "SUPER_DIGEST_FILE instead"),
    ({"PANDO_SSL_QUORUM": "true"}, 1, "did you mean PANDO_CFG_SSL_QUORUM?"),
    ({"JVMFLAGS": "-Xmx1g -Dzookeeper.forceSync=no"}, 1, "JVMFLAGS: forceSync is not supported"),
    ({"SERVER_JVMFLAGS": "-Xmx1g -Dzookeeper.log.dir=/logs"}, 0, "-Xmx1g has no effect", "log.dir has no effect"),
    ({"JVMFLAGS": '"-Dzookeeper.sslQuorum=true"'}, 1, "without quotes"),
    ({"JAVA_TOOL_OPTIONS": "-Dzookeeper.maxCnxns='1"}, 1, "JAVA_TOOL_OPTIONS: a quote is not closed"),
    ({"JDK_JAVA_OPTIONS": "@/conf/options"}, 1, "@files"),
    ({"JAVA_TOOL_OPTIONS": "-XX:VMOptionsFile=/conf/options"}, 1, "-XX:VMOptionsFile may restrict"),
    ({"JVMFLAGS": "-Djava.security.properties=/conf/java.security"}, 1, "may restrict"),
    ({"JAVA_TOOL_OPTIONS": "-javaagent:/agent.jar", "KAFKA_OPTS": "-Xmx1g", "ZOOKEEPER_HOME": "/opt",
      "ZOOKEEPER_PORT": "tcp://192.0.2.1:2181", "ZOOKEEPER_TICK_TIME": "2000"}, 0, "see the warnings"),
    ({"KAFKA_OPTS": "-Dzookeeper.enforce.auth.enabled=true"}, 1, "KAFKA_OPTS sets enforce.auth.enabled"),
    ({"ZOOKEEPER_SERVERS": "zoo1:2888:3888;zoo2:2888:3888"}, 1, "ZOOKEEPER_SERVERS: pandod does not read"),
    ({"ZOOKEEPER_SSL_CLIENT_AUTH": "need"}, 1, "does not read"),
    ({"ZOOCFG": "closed.cfg"}, 1, "closed.cfg: cannot open"),
    ({"ZOOCFGDIR": "/no/such"}, 1, "cannot enter /no/such"),
]

JAVA_VARIABLES = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "SERVER_JVMFLAGS", "JVMFLAGS", "_JAVA_OPTIONS"]
CLOSING = "-Dzookeeper.enforce.auth.enabled=true -Dzookeeper.enforce.auth.schemes=x509"
CLOSED = "enforce.auth.enabled=true\nenforce.auth.schemes=x509\ndataDir={folder}/data\n"
# (variables, files) with which ZooKeeper's image requires a login
WAYS_TO_CLOSE = [
    *(({name: CLOSING}, {}) for name in JAVA_VARIABLES),
    ({}, {"conf/java.env": f'SERVER_JVMFLAGS="$SERVER_JVMFLAGS {CLOSING}"\n[ -f /no/such ] && . /no/such\n'}),
    ({}, {"conf/java.env": f'export JVMFLAGS="{CLOSING}"\r\n'}),
    ({}, {"conf/java.env": 'source "$ZOOCFGDIR/more"\nset -eu -- --help', "conf/more": f"JVMFLAGS+=' {CLOSING}'"}),
    ({}, {"conf/zookeeper-env.sh": f"export JAVA_TOOL_OPTIONS='{CLOSING}'"}),
    ({}, {"conf/zookeeper-env.sh": "ZOOCFGDIR={folder}/other", "other/zoo.cfg": CLOSED}),
    ({}, {"conf/java.env": "ZOOCFG=$ZOOCFGDIR/closed.cfg", "conf/closed.cfg": CLOSED}),
    ({"ZOOCFG": "closed.cfg"}, {"conf/closed.cfg": CLOSED, "conf/zoo.cfg": ""}),
    ({}, {"conf/zoo.cfg": CLOSED, "conf/java.env": '[ -z "$AUDIT" ] || JVMFLAGS=-Dzookeeper.audit.enable=true'}),
    ({"ZOOCFGDIR": "{folder}/other"}, {"other/zoo.cfg": CLOSED}),
]
# (variables, files, why the start stops)
UNCLEAR = [
    ({}, {"conf/java.env": "\n. /no/such/secure.sh\nJVMFLAGS=-Xmx1g"}, "java.env:2: this command failed"),
    ({}, {"conf/java.env": 'export JVMFLAGS="$(cat /no/such)"'}, "this command failed"),
    ({}, {"conf/java.env": f'\ufeffJVMFLAGS="{CLOSING}"'}, "java.env:1: this command failed"),
    ({}, {"conf/java.env": f'JVMFLAGS="{CLOSING}'}, "cannot run"),
    ({}, {"conf/java.env": f'# logins\rJVMFLAGS="{CLOSING}"\r'}, "end in CR alone"),
    ({"JVMFLAGS": "-Xmx1g"}, {"conf/java.env": "JVMFLAGS+=-Dzookeeper.audit.enable=true"}, "part of the word before"),
    ({}, {"conf/java.env/file": ""}, "cannot run"),
    ({"ZOOCFGDIR": "{folder}/other"}, {"other/zoo.cfg": "", "conf/java.env": ""}, "java.env would be ignored"),
    ({"ZOOCFG": "closed.cfg"}, {"conf/closed.cfg": CLOSED, "conf/pando.conf": ""}, "has both"),
]


def volumes(folder):
    (folder / "conf").mkdir()
    return {"ZOO_CONF_DIR": str(folder / "conf"), "ZOO_DATA_DIR": str(folder / "data"),
            "ZOO_DATA_LOG_DIR": str(folder / "datalog")}


def on_loopback():
    address = ("127.0.0.1", pandotest.free_port())
    return address, {"PANDO_CFG_CLIENT_PORT_ADDRESS": address[0], "PANDO_CFG_CLIENT_PORT": str(address[1]),
                     "PANDO_CFG_ADMIN_ENABLE_SERVER": "false"}


def settings(address):
    return dict(line.partition("=")[::2] for line in zkwire.four_letters(address, "conf").splitlines())


@pytest.fixture
def work():
    with tempfile.TemporaryDirectory(prefix="pando-test-") as work:
        yield work


@pytest.fixture
def folder(work):
    return pathlib.Path(work)


def test_checks(t, folder):
    base = volumes(folder)
    for variables, status, *texts in CHECKS:
        expect(t, image.run(base | variables, "--check"), status, *texts)
    expect(t, image.run(base | {"ZOO_ENABLE_AUTH": "yes"}, "pandod", "--check"), 1, "unknown variable")
    expect(t, image.run(base | {"ZOO_ENABLE_AUTH": "yes"}, pandotest.Pandod.path, "--check"), 0, "is good")
    expect(t, image.run(base, "pando", "acl", "id", "super:secret"), 0, DIGEST)
    expect(t, image.run(base, "zkCli.sh"), 2, "use pando")
    expect(t, image.run(base | {"ZOO_CONF_DIR": str(folder / "missing")}, "--check"), 1, "cannot enter")
    (folder / "data").mkdir()
    (folder / "data" / "myid").write_text("3\n")
    expect(t, image.run(base | {"ZOO_SERVERS": SERVERS}, "--check"), 0, "zoo3:2888:3888:participant;0.0.0.0:2181 (this")
    expect(t, image.run(base | {"ZOO_SERVERS": SERVERS, "ZOO_MY_ID": "1"}, "--check"), 1, "myid says 3")


def test_serving(t, folder):
    address, loopback = on_loopback()
    (folder / "digest").write_text(DIGEST + "\n")
    variables = OFFICIAL | volumes(folder) | loopback | {
        "ZOO_TICK_TIME": "1500", "ZOO_4LW_COMMANDS_WHITELIST": "conf, srvr", "ZOO_CFG_EXTRA": "maxClientCnxns=7",
        "JVMFLAGS": "-Dzookeeper.minSessionTimeout=1234 -Dzookeeper.tickTime=1",
        "PANDO_CFG_DIGEST_AUTHENTICATION_PROVIDER_SUPER_DIGEST_FILE": str(folder / "digest")}
    with image.Container(variables, "zkServer.sh", "start-foreground") as container:
        container.logs("serving")
        shown = settings(address)
        t.eq([shown[key] for key in ("tickTime", "maxClientCnxns", "minSessionTimeout")], ["1500", "7", "1234"], "conf")
        t.ok("whitelist" in zkwire.four_letters(address, "ruok"), "ZOO_4LW_COMMANDS_WHITELIST")
        pando = ("pando", "-s", "%s:%d" % address)
        expect(t, image.run({}, *pando, "create", "/closed", "kept", "ip:192.0.2.1:r"), 0)
        expect(t, image.run({}, *pando, "get", "/closed"), 7)
        expect(t, image.run({"PANDO_AUTH": "digest:super:secret"}, *pando, "get", "/closed"), 0, "kept")
        container.stop()
        t.ok(DIGEST not in container.output.text(), "the secret is not logged")
    shutil.rmtree(folder / "datalog")
    expect(t, image.run(variables), 1, "datalog")


def test_mounted_file(t, folder):
    address, loopback = on_loopback()
    variables = volumes(folder) | loopback | {"ZOO_TICK_TIME": "1500", "PANDO_CFG_MAX_CLIENT_CNXNS": "9"}
    (folder / "conf" / "zoo.cfg").write_text(f"dataDir={folder}/own\ntickTime=1000\nmaxClientCnxns=8\n")
    with image.Container(variables) as container:
        container.logs("ZOO_TICK_TIME has no effect beside")
        container.logs("serving")
        t.eq([settings(address)[key] for key in ("tickTime", "maxClientCnxns")], ["1000", "9"], "conf")
        container.stop()
    t.eq(sorted(os.listdir(folder)), ["conf", "own"], "the file's dataDir holds the log too")
    (folder / "conf" / "pando.conf").write_text("tickTime=soon\n")
    expect(t, image.run(variables, "--check"), 1, "has both")
    expect(t, image.run(variables, "-c", str(folder / "conf" / "pando.conf"), "--check"), 1, "tickTime=soon")


def prepare(folder, variables, files):
    """A container's variables, with its files in place."""
    folder.mkdir()
    base = volumes(folder)
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_bytes(text.format(folder=folder).encode())
    return base | {name: value.format(folder=folder) for name, value in variables.items()}


def test_closed_in_every_way(t, folder):
    for number, way in enumerate(WAYS_TO_CLOSE):
        address, loopback = on_loopback()
        with image.Container(prepare(folder / str(number), *way) | loopback) as container:
            container.logs("serving")
            with zkwire.Client(address) as client:
                t.ok(client.err("get", "/") != 0, "a client without a login is served: %r" % (way,))
    for number, (variables, files, text) in enumerate(UNCLEAR):
        expect(t, image.run(prepare(folder / f"unclear{number}", variables, files), "--check"), 1, text)


@pytest.mark.interop
@pytest.mark.jars
def test_as_java_reads_them(t, folder):
    """Which variable wins, and what quotes mean, with Java's answer as the expected one."""
    if jvm.missing():
        t.skip("needs " + jvm.missing())
    for count in (1, 2, 4, 5):
        options = {name: "-Dzookeeper.ensembleAuthName=" + (name if "FLAGS" in name else f"'{name} \"a'\" b\"")
                   for name in JAVA_VARIABLES[:count]}
        line = [options[name] for name in ("SERVER_JVMFLAGS", "JVMFLAGS") if name in options]
        java = subprocess.run(jvm.command(*line, "-XshowSettings:properties", "-version"), capture_output=True,
                              text=True, env=image.environment(options), check=True)
        address, loopback = on_loopback()
        with image.Container(prepare(folder / str(count), options, {}) | loopback) as container:
            container.logs("serving")
            t.eq(settings(address)["ensembleAuthName"], re.search(r"ensembleAuthName = (.*)", java.stderr)[1], options)


def test_outside_the_image(t, folder):
    """pandod in place of zkServer.sh, with ZooKeeper's configuration directory and variables."""
    def check(variables, *options):
        return image.run(variables, pandotest.Pandod.path, "-c", str(folder / "zoo.cfg"), "--check", *options)

    (folder / "zoo.cfg").write_text(f"dataDir={folder}/data\n")
    for name in JAVA_VARIABLES + ["JAVA_OPTS"]:
        expect(t, check({name: CLOSING}), 1, name + " sets enforce.auth.enabled")
    expect(t, check({"JVMFLAGS": CLOSING}, "-Denforce.auth.enabled=false"), 0)
    expect(t, check({"JVMFLAGS": "-Dzookeeper.enforce.auth.enabled=false -Dzookeeper.forceSync=no"}), 0)
    expect(t, check({"KAFKA_OPTS": "-Djava.security.auth.login.config=/jaas"}), 0, "names a JAAS file")
    for name in ("java.env", "zookeeper-env.sh", "environment"):
        (folder / name).write_text(f'# logins\rJVMFLAGS="{CLOSING}"\n')
        expect(t, check({}), 1, name + " sets enforce.auth.enabled")
        expect(t, check({}, "--env"), 1, name + " sets enforce.auth.enabled")
        (folder / name).write_text(f' # JVMFLAGS="{CLOSING}"\nCLIENT_JVMFLAGS=-Dzookeeper.ssl.crl=true\n')
    expect(t, check({}), 0)
    (folder / "java.env").unlink()
    (folder / "java.env").mkdir()
    expect(t, check({}), 1, "java.env: cannot read", "move it away")


def test_zookeepers_volumes(t, folder):
    address, loopback = on_loopback()
    variables = volumes(folder) | loopback
    image.zookeeper_volume(folder / "archive").rename(folder / "data")
    (folder / "data" / "myid").write_text("1\n")
    (folder / "datalog" / "version-2").mkdir(parents=True)
    for log in (folder / "data" / "version-2").glob("log.*"):
        log.rename(folder / "datalog" / "version-2" / log.name)
    expect(t, image.run(variables), 1, "holds ZooKeeper's data")
    expect(t, image.run(variables, "--import-zookeeper", variables["ZOO_DATA_DIR"], "--zookeeper-log-dir",
                        variables["ZOO_DATA_LOG_DIR"]), 0)
    with image.Container(variables) as container:
        container.logs("serving")
        t.ok(len(image.run({}, "pando", "-s", "%s:%d" % address, "ls", "/")[1].split()) > 1, "the imported tree")
        container.stop()


def test_containerfile(t):
    for copy in image.instructions("COPY"):
        if not copy.startswith("--from"):
            t.eq([s for s in copy.split()[:-1] if not os.path.exists(os.path.join(pandotest.ROOT, s))], [], "missing")
    copied = {copy.split()[0] for copy in image.instructions("COPY")}
    needed = re.findall(r"^subdir\('(\w+)", pathlib.Path(pandotest.ROOT, "meson.build").read_text(), re.M)
    t.eq(set(needed) - copied, set(), "folders that the build lacks")
    t.ok(re.fullmatch(r"[1-9]\d*:[1-9]\d*", image.instructions("USER")[-1]), "a numeric user other than root")
    t.ok("tools/deploy/container/entrypoint.sh /docker-entrypoint.sh" in image.instructions("COPY") and
         "netcat-openbsd" in " ".join(image.instructions("RUN")), "what charts for ZooKeeper's image call")
