"""What pandod prints about a configuration, and where it listens."""

import os
import pathlib
import re
import socket
import subprocess
import tempfile

import pytest

import ensemble
import pandotest
import zkwire


def check(t, text):
    with tempfile.TemporaryDirectory() as directory:
        with open(os.path.join(directory, "zoo.cfg"), "w", encoding="utf-8") as out:
            out.write(text)
        return subprocess.run([t.server_class.path, "-c", "zoo.cfg", "--check"], cwd=directory, text=True,
                              capture_output=True, check=False)


@pytest.fixture(scope="module", autouse=True)
def prerequisites(t):
    ensemble.enter()  # listening on all addresses must not expose a server
    if t.server_class.real:
        pandotest.skip("these are pandod's own messages")


@pytest.fixture
def ipv6(t):
    if not has_ipv6():
        t.skip("this machine has no IPv6")


def test_warnings(t):
    """Unknown keys are logged at warning level."""
    done = check(t, "logLevel=warn\nadminPort=9990\nautopurge.purgeInteval=12\nsnapCount=1\n")
    t.eq(done.returncode, 0, "status")
    lines = done.stderr.splitlines()
    t.eq(len(lines), 2, "two warnings and no notice: %r" % lines)
    t.ok("zoo.cfg:2: unknown key adminPort" in lines[0], lines[0])
    t.ok("did you mean autopurge.purgeInterval?" in lines[1], lines[1])


def test_all_problems(t):
    """--check lists all problems."""
    done = check(t, "skipACL=true\nadminPort=9990\ndataDri=x\nclientPort=70000\nsnapCount=1\n")
    t.eq((done.returncode, done.stdout), (1, ""), "status and standard output")
    t.eq([line.split("zoo.cfg:")[1][0] for line in done.stderr.splitlines()], list("1234"), "each problem once")


@pytest.mark.usefixtures("own_network", "ipv6")
def test_wildcards(t):
    """Either wildcard address serves IPv4 and IPv6."""
    for address in ("0.0.0.0", "::", "[0:0:0:0:0:0:0:0]"):
        with t.server({"clientPortAddress": address}) as server:
            for host in ("127.0.0.1", "::1"):
                t.eq(zkwire.four_letters((host, server.port), "ruok"), "imok", "%s through %s" % (address, host))


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def test_sample_marks_keys_that_act_by_presence(t):
    """The sample marks keys that act by their presence.

    test_conf.c compares the configuration that each line gives. It cannot see what the server makes of that."""
    daemon = pathlib.Path(pandotest.ROOT, "daemon")
    asked = {key for path in daemon.rglob("*.c") if path.parent.name != "conf"
             for key in re.findall(r'run_conf_given_at\([^,]+,\s*"(.*?)"\)\s*[!=]=', path.read_text())}
    marked = re.findall(r"^# Unless set.*\n#(.*?)=", (daemon / "conf/pando.conf.sample").read_text(), re.M)
    t.ok("stateIntervalMs" in asked, "the search finds such keys")
    t.eq(asked - set(marked), set(), "keys that the sample presents as defaults")
