"""Quarantined data keeps its history, and pandod --inspect serves it, as docs/operate/incidents.md says."""

import contextlib
import functools
import os
import pathlib
import shutil
import subprocess
import tempfile
import time

import pandotest
from command import PATIENCE, expect, pando
from ensemble import Ensemble

EPHEMERAL = 1
NOT_ALLOWED = 7
SETTINGS = {"minSessionTimeout": 400, "logSegmentBytes": 1200000, "jute.maxbuffer": 100000}
# It goes into history.db-values, which has to move with history.db.
LARGE = "lost\n" + os.urandom(10000).hex()


def pandod(server, *words):
    done = subprocess.run([server.path, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=PATIENCE, check=False)
    return done.returncode, done.stdout


def contents(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@contextlib.contextmanager
def inspected(t, server, name="aside-1"):
    """Yields a function that runs pando on the copy, and the server's log."""
    directory, address = pathlib.Path(server.data, name), f"127.0.0.1:{pandotest.free_port()}"
    before = contents(directory)
    with tempfile.TemporaryDirectory(prefix="pando-test-") as scratch, \
            subprocess.Popen([server.path, "--inspect", directory, "--listen", address], stdout=subprocess.PIPE,
                             stderr=subprocess.PIPE, env={**os.environ, "TMPDIR": scratch}) as process:
        try:
            output = pandotest.Output(process.stderr)
            t.ok(output.wait_line(lambda line: "serving on" in line, PATIENCE), output.text())
            variable, login = process.stdout.readline().decode().split()[1].split("=", 1)
            yield functools.partial(pando, "-s", address, **{variable: login}), output
        finally:
            process.terminate()
        t.eq((process.wait(PATIENCE), os.listdir(scratch)), (0, []), "it stops, and removes its copy")
        output.thread.join()
    t.ok(contents(directory) == before, "the evidence is unchanged")


def accident(t, server):
    expect(t, pando(server, "create", "/app", "first"), 0)
    for words in ("create", "/app/gone", LARGE), ("set", "/app", "second"), ("delete", "/app/gone"):
        expect(t, pando(server, "--auth", "digest:ann:secret", *words), 0)


def test_set_aside(t):
    with t.server(SETTINGS) as server:
        accident(t, server)
        client = server.client(timeout=1000)
        client.must("create", "/held", flags=EPHEMERAL)
        expect(t, pandod(server, "--inspect", server.data), 1, "inspect a copy")
        server.terminate()
        client.drop()
        expect(t, pandod(server, "--set-aside", server.data), 0, "aside-1/history.db")
        server.start()
        with inspected(t, server) as (ask, _):
            expect(t, ask("why", "/app/gone"), 0, "does not exist", "deleted", "digest:ann")
            t.ok("gap" not in expect(t, ask("log", "-r", "-v", "/app"), 0, "first", "second", "lost"), "no gap")
            expect(t, ask("why", "/app/gone", PANDO_AUTH="digest:super:guess"), NOT_ALLOWED)
            status, text = ask("set", "/app", "third")
            t.ok(status != 0 and "read-only" in text, f"a write: {text}")
            time.sleep(2)  # twice the session's timeout
            expect(t, ask("why", "/held"), 0, "exists, as an ephemeral node")
        expect(t, pandod(server, "--inspect", server.folder), 1, "no readable history.db")
        expect(t, pandod(server, "--inspect", server.data, "--env"), 1, "neither -c nor --env")


def test_new_ensemble(t):
    """The survivor crashes, with an entry that it could not commit."""
    with Ensemble(t.server_class, settings=SETTINGS) as ensemble:
        survivor = ensemble.wait_leader()
        accident(t, survivor)
        with contextlib.ExitStack() as stack:
            client = survivor.client()
            stack.callback(client.drop)
            zxid = client.call("sync", "/").zxid
            pandotest.wait_until(lambda: pandotest.metric(survivor, "zk_pando_history_zxid") >= zxid,
                                 "a commit", PATIENCE)
            for member in ensemble.others(survivor):
                member.kill9()
            client.send("set", "/app", b"uncommitted")
            pandotest.wait_until(lambda: any(b"uncommitted" in path.read_bytes()
                                             for path in pathlib.Path(survivor.data, "log").iterdir()), "its entry")
        survivor.kill9()
        expect(t, pandod(survivor, "--no-wait", "--new-ensemble", survivor.data), 0, "aside-1/history.db")
        survivor.start()
        with inspected(t, survivor) as (ask, _):
            expect(t, ask("why", "/app/gone"), 0, "does not exist", "digest:ann")
            t.ok("gap" not in expect(t, ask("log", "-r", "-v", "/app"), 0, "first", "second", "lost"), "no gap")


def test_a_foreign_file(t):
    with t.server() as server, t.server() as stranger:
        accident(t, stranger)
        stranger.terminate()
        server.terminate()
        for name in "history.db", "history.db-values":
            shutil.copy(pathlib.Path(stranger.data, name), server.data)
        server.start()
        with inspected(t, server) as (ask, output):
            t.ok("rely on `pando log` alone" in output.text(), "a warning that it has no tree")
            expect(t, ask("log", "-r", "-v", "/app"), 0, "lost", "digest:ann")
