"""tools/quickstart --secure plays its tour, failover included, and the README's session works as shown."""

import os
import re
import signal
import subprocess
import tempfile

import pages
import pandotest
import pki
from command import PATIENCE, TOOL, environment, expect, pando
from terminal import Terminal

# It needs six ports at fixed distances, so it gets a loopback address of its own, and ports that no test binds.
HOST = "127.%d.%d.%d" % (128 + (os.getpid() >> 16), os.getpid() >> 8 & 255, os.getpid() & 255)
PORT = 21810


def quickstart(data):
    return [os.path.join(pandotest.ROOT, "tools", "quickstart"), "--data", data, "--listen", "%s:%d" % (HOST, PORT),
            "--build", os.path.dirname(os.path.dirname(TOOL))]


def test_tour(t):
    """The secure tour."""
    with tempfile.TemporaryDirectory(prefix="pando quickstart ") as data:
        folder = os.path.join(data, "pki")
        # As an earlier run on another address leaves them.
        for words in (("init", folder), ("issue", folder, "admin"), ("issue", folder, "member1", "--member", "::1")):
            expect(t, pando("cert", *words), 0)
        admin = pki.read(os.path.join(folder, "admin.key"))
        words = quickstart(data) + ["--secure"]
        with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env=environment(), text=True) as process:
            try:
                output = process.communicate(timeout=PATIENCE)[0]
            finally:
                process.send_signal(signal.SIGTERM)
        expect(t, (process.returncode, output), 0, "CN=admin", "super", "requires a client certificate",
               "written after failover", "has restarted and caught up")
        t.eq(pki.read(os.path.join(folder, "admin.key")), admin, "a key that is still good")
        has_etcd = b"nghttp2_" in pki.read(pandotest.Pandod.path)
        for n in (1, 2, 3):
            log = pki.read(os.path.join(data, "%d.log" % n)).decode()
            t.ok("serving on %s:%d (TLS)," % (HOST, PORT + n - 1) in log, "only a secure port:\n" + log)
            t.ok("listening for HTTPS on %s:%d" % (HOST, PORT + 6000 + n - 1) in log, "HTTPS:\n" + log)
            t.eq("etcd's API" in log and "%s:%d" % (HOST, PORT + 198 + n - 1) in log, has_etcd, "etcd's port:\n" + log)


def test_readme(t):
    """The README's session."""
    _, *steps, last = pages.block("README.md", "$ tools/quickstart").split("127.0.0.1:2181> ")
    t.ok(steps, "the session has commands")
    with tempfile.TemporaryDirectory(prefix="pando-readme-") as data:
        terminal = Terminal(quickstart(data), environment(PANDO_HISTORY="", TERM="xterm"))
        try:
            terminal.prompt()
            for step in steps:
                line, _, output = step.partition("\n")
                terminal.type(line + "\n")
                t.eq(terminal.expect(r"(?s)\n(.*?)%s:\d+(?=> )" % re.escape(HOST))[1], output, line)
                terminal.prompt()
            terminal.type(last)
        except (TimeoutError, EOFError):
            os.killpg(terminal.pid, signal.SIGTERM)
            raise
        finally:
            t.eq(terminal.wait(), 0, "the exit status")
