"""Builds the image from its Containerfile with podman, and runs the blocks of docs/operate/containers.md.

Applications stay attached. The base image comes from debootstrap, so no registry is needed."""

import os
import pathlib
import re
import shlex
import subprocess

import pytest

import attached
import debian
import exits
import machines
import pages
import pandotest
import wires
from command import TOOL, expect, pando
from machines import call, until

OPTIONS = {
    "buildtype": None,  # meson's; plain is the fastest to compile
    "archive": None,  # load the image from this file, or else save it there
}
pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]

GUIDE = "docs/operate/containers.md"
BUILD, RUN, STATUS = pages.block(GUIDE, "podman build").splitlines()
IMAGE = RUN.split()[-1]
VOLUMES = " ".join(re.findall(r"-v \S+", RUN))
# In podman's default network.
ADDRESSES = {n: f"10.88.1.{n}" for n in (1, 2, 3)}
ADMIN = "--ca pki/ca.crt --cert pki/admin.crt --key pki/admin.key -s zoo1:2281,zoo2:2281,zoo3:2281".split()
SECURE = """PANDO_CFG_ETCD_ADDRESS='*:2379' PANDO_CFG_ETCD_TLS=true PANDO_CFG_SSL_CLIENT_AUTH=want
PANDO_CFG_X509_AUTHENTICATION_PROVIDER_SUPER_USER=CN=admin\n"""
# A mistake in the mounted files or in the variables, the entry point's advice, and how to follow it.
ADVICE = [
    ("chmod 700 conf", "check its permissions", "chmod 755 conf"),
    ("echo false >conf/java.env", "this command failed", "echo true >conf/java.env"),
    ("echo if >conf/zookeeper-env.sh", "correct or remove it", "rm conf/zookeeper-env.sh"),
    (r"printf '#\rtrue\r' >conf/java.env", "convert them to LF", r"sed -i 's/\r/\n/g' conf/java.env"),
    ("mkdir conf/new; echo ZOO_CONF_DIR=/conf/new >more.env", "move it there", "mv conf/java.env conf/new"),
    ("printf '%s\\n' $ZOO_SERVERS dataLogDir=/datalog | tee conf/new/zoo.cfg conf/new/pando.conf",
     "remove one of them", "rm conf/new/zoo.cfg"),
]

# For a machine that is itself a container, without systemd and with low limits.
SETTINGS = """
[containers]
cgroups = "disabled"
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
tmp_dir = "{work}/engine"
[network]
network_config_dir = "{work}/networks"
"""
STORAGE = '[storage]\ndriver = "overlay"\ngraphroot = "{work}/storage"\nrunroot = "{work}/run"\n'


def run(script):
    done = subprocess.run(["sh", "-ec", script], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=machines.PATIENCE, check=False)
    return done.returncode, done.stdout.decode(errors="replace")


def start(t, command, name):
    """Returns the log of the container, once it serves."""
    status, text = run(command)
    assert status == 0, text
    until(f"{name} has started or ended", lambda: "serving on" in run(f"podman logs {name}")[1]
          or not run(f"podman ps -q -f name=^{name}$")[1])
    return expect(t, run(f"podman logs {name}"), 0, "serving on")


def build(options):
    if options.archive and os.path.exists(options.archive):
        call("podman", "load", "-qi", options.archive)
        return
    call("sh", "-c", 'tar -cC "$0" --exclude=*.deb . | podman import -q - base', debian.minimal_root())
    *words, context = shlex.split(BUILD)
    if options.buildtype:
        words.append(f"--build-arg=BUILDTYPE={options.buildtype}")
    call(*words, "--isolation=chroot", "--pull-never", "--build-arg=BASE=localhost/base", context, cwd=pandotest.ROOT)
    if options.archive:
        call("podman", "save", "-qo", options.archive, IMAGE)


@pytest.fixture(scope="module")
def podman(t):
    machines.need("podman", "crun", "debootstrap", "ip")
    attached.need()
    work = machines.isolate(network=False)
    for variable, text in (("CONTAINERS_CONF", SETTINGS), ("CONTAINERS_STORAGE_CONF", STORAGE)):
        (work / variable).write_text(text.format(work=work))
        os.environ[variable] = str(work / variable)
    build(t.options)
    for directory in ("/run", "/var/lib"):  # the network's state
        call("mount", "-t", "tmpfs", "state", directory)
    wires.enter()
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    (work / "hosts").write_text("127.0.0.1 localhost\n" + "".join(f"{ip} zoo{n}\n" for n, ip in ADDRESSES.items()))
    call("mount", "--bind", work / "hosts", "/etc/hosts")
    os.chdir(work)
    yield
    statuses = run("podman events --stream=false --filter event=died --format '{{.ContainerExitCode}}'")[1].split()
    assert statuses, "podman has recorded no exit"
    exits.supervised("a container", map(int, statuses))


@pytest.fixture(autouse=True)
def no_containers_stay(podman):
    yield
    run("podman rm -af -t 0; podman volume rm -a")


def test_the_first_steps(t):
    start(t, RUN, "pando")
    expect(t, run(STATUS), 0, "standalone")
    expect(t, run("podman exec pando id -u"), 0, "1000")
    for recipe in "lock", "elect":
        expect(t, run(f"podman exec pando pando {recipe} /{recipe} -- id -u"), 0, "1000")
    expect(t, run("podman exec pando /docker-entrypoint.sh sh -c 'echo ruok | nc localhost 2181'"), 0, "imok")
    expect(t, run("bash -c 'exec 3<>/dev/tcp/127.0.0.1/2181; echo ruok >&3; cat <&3'"), 0, "imok")
    with attached.Applications(attached.Target("127.0.0.1:2181")) as applications:
        expect(t, run(RUN), 125, "already in use")
        expect(t, run(f"podman run --rm {VOLUMES} {IMAGE}"), 1, "another pandod")
        applications.check("a second run")
        expect(t, run("podman exec pando pando create /kept yes; podman stop -t 60 pando; podman logs pando"),
               0, "stopped")
        locked = "--name locked --read-only --cap-drop=all -e PANDO_CFG_BACKUP_FROM_LOOPBACK=true"
        start(t, RUN.replace("--name pando", locked), "locked")
        applications.check_after_stop("a new container")
        backed_up = applications.mark()
        expect(t, run("podman exec locked pando backup - >pando.backup"), 0)
        restore = f"podman run --rm -i {VOLUMES} {IMAGE} --restore - --no-wait <pando.backup"
        expect(t, run(f"podman stop -t 60 locked; podman run --rm {VOLUMES} {IMAGE} --set-aside /data; {restore}"), 0)
        expect(t, run(restore), 1, "already")
        expect(t, run("podman start locked"), 0)
        applications.check("a restore", sessions_end=True, back_to=backed_up)
    expect(t, run("podman exec locked pando get /kept; podman stop -t 60 locked"), 0, "yes")
    expect(t, run(f"podman run --rm -e ZOO_TICK_TIME=abc {IMAGE} --check"), 1, "ZOO_TICK_TIME")
    log = start(t, f"podman run -d --name copy {VOLUMES} {IMAGE} --inspect /data --set dataLogDir=/datalog", "copy")
    login = re.search(r"PANDO_AUTH=\S+", log)[0]
    expect(t, run(f"podman exec -e {login} copy pando get /kept"), 0, "yes")


def members(port):
    return ",".join(f"zoo{n}:{port}" for n in ADDRESSES)


def variables(n):
    return "set -a\n" + pages.block(GUIDE, "ZOO_MY_ID=1").replace("ID=1", f"ID={n}")


def member(n, options):
    """The command that runs it, with the shell's variables."""
    return (f"podman run --name zoo{n} --ip {ADDRESSES[n]} -v zoo{n}-data:/data -v zoo{n}-log:/datalog "
            f"-e 'ZOO_*' -e 'PANDO_CFG_*' {options} {IMAGE}")


def wait_for_all(*options):
    until("all are in sync", lambda: pando(*options, "status", "--strict")[0] == 0)


def test_replacing_zookeeper(t):
    def start_member(n):
        expect(t, run(variables(n) + member(n, "-d -e PANDO_CFG_DB_AUTOCREATE=false")), 0)

    block = pages.block(GUIDE, "--env-file zoo1.env")
    pathlib.Path("zoo1.env").write_text(pages.block(GUIDE, "ZOO_MY_ID=1").replace("'", ""))
    with pandotest.ZooKeeper() as old, attached.Applications(attached.Target(f"{old.hosts},{members(2181)}")) as moving:
        old.terminate()
        for volume, without in (("zoo1-data", "log.*"), ("zoo1-log", "snapshot.*")):
            expect(t, run(f"""podman volume create {volume}
                tar -cC {old.data} --owner=1000 --exclude='{without}' . | podman volume import {volume} -"""), 0)
        expect(t, run(variables(1) + member(1, "--rm")), 1, "--import-zookeeper")
        expect(t, run(block), 0)
        expect(t, run(block), 1, "already")
        start_member(1)
        start_member(2)
        moving.check_after_stop("an import while a member is down")
        start_member(3)
        wait_for_all("-s", members(2181))
        expect(t, run(block), 1, "another pandod")
        moving.check("the last member's start, and another import")
        moving.hand_over()


def secure(n, options):
    return (variables(n).replace(";2181", "") + pages.block(GUIDE, "server.p12") + SECURE
            + member(n, "-v ./secrets:/run/secrets " + options))


def follow_the_entry_points_advice(t):
    """On the third member, which runs afterwards."""
    mounted = "-v ./conf:/conf --env-file more.env"
    expect(t, run("mkdir conf; touch more.env"), 0)
    once = secure(3, mounted + " --rm")
    for mistake, advice, remedy in ADVICE:
        expect(t, run(f"{variables(3).replace(';2181', '')}{mistake}\n{once}"), 1, advice)
        expect(t, run(f"{remedy}\n{once} --check"), 0,
               "ZOO_SERVERS has no effect" if "zoo.cfg" in remedy else "is good")
    expect(t, run(once + " zkServer.sh status"), 2, "give no command to serve, or use pando")
    expect(t, run(secure(3, mounted + " -d")), 0)
    wait_for_all(*ADMIN)
    expect(t, run("podman exec zoo3 pando --ca /run/secrets/ca.pem -s zoo3:2281 status"), 0)


def test_an_ensemble(t):
    for words in "init pki", "issue pki admin", "issue pki server --member zoo1,zoo2,zoo3":
        expect(t, pando("cert", *words.split()), 0)
    expect(t, run("""mkdir secrets; cd secrets; echo tulip >password; cp ../pki/ca.crt ca.pem
        openssl pkcs12 -export -in ../pki/server.crt -inkey ../pki/server.key -passout file:password -out server.p12
        chown 1000 *; chmod 600 *"""), 0)
    for n in ADDRESSES:
        expect(t, run(secure(n, "-d")), 0)
    wait_for_all(*ADMIN)
    password = subprocess.check_output([TOOL, *ADMIN, "team", "add", "shop"], stderr=subprocess.DEVNULL, text=True)
    expect(t, pando(*ADMIN, "access", "close", "--force"), 0)
    target = attached.Target(members(2281), etcd=members(2379), ca="pki/ca.crt", login="shop:" + password.strip())
    with attached.Applications(target) as applications:
        expect(t, run("podman rm -f -t 60 zoo3"), 0)
        follow_the_entry_points_advice(t)
        for n in ADDRESSES:
            wait_for_all(*ADMIN)
            expect(t, run(f"podman rm -f -t 60 zoo{n}\n" + secure(n, "-d")), 0)
            applications.check(f"a new container for zoo{n}")
        expect(t, run("curl -fsS --noproxy '*' --cacert pki/ca.crt https://zoo1:8443/readyz"), 0)
        applications.hand_over()
