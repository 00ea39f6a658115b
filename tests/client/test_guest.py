#!/usr/bin/env python3
"""test_guest.py GUEST: both libraries in a program that forks, changes its directory, its locale and so on."""

import os
import pathlib
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib/python")]

import cipher  # noqa: E402
import pandotest  # noqa: E402
import pki  # noqa: E402
from command import environment  # noqa: E402
from pandotest import Runner  # noqa: E402
from proxy import Proxy  # noqa: E402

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


def run_case(t: Runner, case: str, home: str, ca: pki.CA, settings: dict) -> None:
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
            guest = subprocess.Popen([os.path.abspath(t.options.guest), proxy.hosts, case], cwd=home, env=env,
                                     stdin=subprocess.DEVNULL)
            try:
                pandotest.wait_until(lambda: guest.poll() is not None, "the guest's exit")
            finally:
                guest.kill()
        t.eq(guest.returncode, 0, "status")


def main() -> None:
    options, server_class = pandotest.arguments(__doc__, lambda parser: parser.add_argument("guest"))
    runner = Runner(options, server_class)
    with tempfile.TemporaryDirectory(prefix="pando-guest-") as home, tempfile.TemporaryDirectory() as authority:
        ca = pki.CA(authority)
        prepare(pathlib.Path(home), ca)
        settings = ca.settings(ca.member("zk"))
        for case in CASES:
            runner.run(case, run_case, case, home, ca, settings)
    runner.finish()


if __name__ == "__main__":
    main()
