#!/usr/bin/env python3
"""The example elections in Python, Java and Go, on a server with TLS and closed access: an outage, a paused leader."""

import pathlib
import signal
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "tests/lib/python"))

import attached  # noqa: E402
import ensemble  # noqa: E402
import golang  # noqa: E402
import jvm  # noqa: E402
import pandotest  # noqa: E402
from deployment import Deployment  # noqa: E402
from programs import Service  # noqa: E402

EXAMPLES = ROOT / "recipes/examples"


def tokens(program):
    return [int(line.split()[-1]) for line in list(program.output.lines) if line.startswith("wrote with token ")]


def gives_up(t, program):
    t.eq(program.process.wait(attached.PATIENCE), 1, "its exit status")
    t.ok(program.output.wait_line(lambda line: "no longer the leader" in line, attached.PATIENCE),
         program.output.text())


def outage(d, leader):
    d[1].kill9()
    leader.wait_until(lambda: "disconnected; waiting" in leader.output.text(), "the leader to stop working")
    d[1].start()


def paused_leader(t, d, words, path):
    words = [*words, d[1].hosts, "prod/ca.crt", "app", "app.password", path]
    with Service(words, cwd=d.home) as old:
        old.wait_until(lambda: tokens(old), "the first to lead")
        with Service(words, cwd=d.home) as new:
            d.until(f"test $(pando ls {path}/election | wc -l) = 2")
            outage(d, old)
            writes = len(tokens(old))
            old.wait_until(lambda: len(tokens(old)) > writes + 1, "two more writes")
            t.eq(tokens(new), [], "the standby's writes")
            old.process.send_signal(signal.SIGSTOP)
            token = new.wait_until(lambda: tokens(new), "the second to lead")[0]
            t.ok(token > tokens(old)[0], "the token grows")
            # Its session lives on, so only the fence can stop it. It then cannot cover up a late write of the first.
            d.run(f"pando delete {path}/election/$(pando ls {path}/election)")
            gives_up(t, new)
        old.process.send_signal(signal.SIGCONT)
        gives_up(t, old)
    t.eq(int(d.run(f"pando get {path}/state")), token, "the last write")


def main():
    t = pandotest.Runner(*pandotest.arguments(__doc__))
    attached.need()
    golang.need("github.com/samuel/go-zookeeper/zk", "golang-github-samuel-go-zookeeper-dev")
    ensemble.enter()
    if ensemble.uncuttable:
        pandotest.skip(ensemble.uncuttable)
    with Deployment(t.server_class, 1) as d:
        d.run("pando setup prod " + d[1].host)
        d.bootstrap(d)
        d.run("umask 077; pando team add app >app.password; pando access close")
        for name, words in (("python", [sys.executable, EXAMPLES / "leader.py"]),
                            ("java", jvm.command(EXAMPLES / "Leader.java")),
                            ("go", [golang.build(EXAMPLES / "leader.go", d.home)])):
            t.run(name, paused_leader, d, words, "/app/" + name)
    t.finish()


if __name__ == "__main__":
    main()
