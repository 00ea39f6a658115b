"""Both libraries in a program that forks, changes its directory, its locale and so on."""

import os
import pathlib
import signal
import subprocess
import tempfile

import pytest

import built
import cipher
import pandotest
import pki
from command import environment
from pandotest import Checks
from proxy import Proxy

GUEST = built.target("tests/client/client_guest")

CASES = ["idle-worker", "tidy-worker", "exec", "closed-stdin", "no-descriptors", "signals", "cancellation",
         "directory", "locale", "suspend"]
LAYER = "/config/layers/application"
KEYS = {"old": bytes(32), "new": bytes(range(32))}


def prepare(home: pathlib.Path, ca: pki.CA) -> None:
    for name, file in (("old", "client.pem"), ("new", "new.pem")):
        who = ca.client(name)
        (home / file).write_bytes(pathlib.Path(who.cert).read_bytes() + pathlib.Path(who.key).read_bytes())
    cipher.write_ring(home / "ring", {"old": KEYS["old"]})
    cipher.write_ring(home / "new.ring", KEYS)
    # It warns of the missing categories, with status 1. The guest checks that the locale works.
    subprocess.run(["localedef", "-c", home / "comma"], capture_output=True, check=False,
                   input=b'LC_NUMERIC\ndecimal_point ","\nthousands_sep ""\ngrouping -1\nEND LC_NUMERIC\n')


@pytest.fixture(scope="module")
def home():
    with tempfile.TemporaryDirectory(prefix="pando-guest-") as home:
        yield home


@pytest.fixture(scope="module")
def ca(home):
    with tempfile.TemporaryDirectory() as authority:
        ca = pki.CA(authority)
        prepare(pathlib.Path(home), ca)
        yield ca


@pytest.fixture(scope="module")
def settings(ca):
    return ca.settings(ca.member("zk"))


@pytest.mark.parametrize("case", CASES)
def test_guest(t: Checks, case: str, home: str, ca: pki.CA, settings: dict) -> None:
    port = pandotest.free_port()
    with t.server({**settings, "secureClientPort": port, "secureClientPortAddress": "127.0.0.1"}) as server:
        with server.client() as client:
            client.must("create", "/config")
            client.must("create", "/config/layers")
            secret = cipher.encrypt(KEYS, "new", b"42", LAYER, "secret")
            client.must("create", LAYER, ("ratio=1.5\nsecret=%s\n" % secret).encode())
        env = environment(PANDO_CA=ca.cert, PANDO_CERT="client.pem", PANDO_KEYRING="ring")
        if case == "locale":
            env["LOCPATH"] = home
        with Proxy(("127.0.0.1", port)) as proxy:
            signal.signal(signal.SIGUSR1, lambda *_: proxy.cut())
            guest = subprocess.Popen([os.path.abspath(GUEST), proxy.hosts, case], cwd=home, env=env,
                                     stdin=subprocess.DEVNULL)
            try:
                pandotest.wait_until(lambda: guest.poll() is not None, "the guest's exit")
            finally:
                guest.kill()
        t.eq(guest.returncode, 0, "status")
