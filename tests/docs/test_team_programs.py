#!/usr/bin/env python3
"""The C programs of docs/use/recipes.md, as the team of an ensemble from `pando setup`, with the unit's variables."""

import os
import pathlib
import re
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib/python"))

import ensemble  # noqa: E402
import pages  # noqa: E402
import pandotest  # noqa: E402
from command import PATIENCE, environment, expect  # noqa: E402
from deployment import Deployment  # noqa: E402
from programs import Service  # noqa: E402

BUILD = pathlib.Path(os.environ.get("PANDO_BUILD", pages.ROOT / "build"))
GUIDE = "docs/use/recipes.md"


class Team:
    def __init__(self, d):
        self.home, self.servers = pathlib.Path(d.home), ",".join(host.hosts for host in d)
        values = {"PANDO_SERVERS": self.servers, "PANDO_CA": "prod/ca.crt", "PANDO_AUTH_FILE": "app.password"}
        unit = {name: values[name] for name in re.findall(r"(PANDO_\w+)=", pages.block(GUIDE, "[Service]"))}
        self.env = environment(**unit, PKG_CONFIG_PATH=str(BUILD / "meson-uninstalled"),
                               LD_LIBRARY_PATH=f"{BUILD}/libclient:{BUILD}/recipes")
        (self.home / "report.c").write_text(pages.block(GUIDE, "usage: report"))
        for source in self.home / "report.c", *pages.ROOT.glob("recipes/examples/*.c"):
            subprocess.run(["sh", "-c", 'cc -o "$0" "$1" $(pkg-config --cflags --libs libpando-recipes)', source.stem,
                            source], cwd=self.home, env=self.env, check=True)

    def start(self, name, *words, **variables):
        return Service(["./" + name, self.servers, *words], cwd=self.home, env=self.env | variables)

    def run(self, *words, **variables):
        with self.start(*words, **variables) as program:
            program.output.thread.join(PATIENCE)
            return program.process.wait(PATIENCE), program.output.text()


def programs_work(t, d, team):
    expect(t, team.run("report"), 0, "UPDATE")
    expect(t, team.run("workers", "put", "four"), 0)
    pandotest.wait_until(lambda: "four: 4" in expect(t, team.run("workers", "work"), 0), "the result")
    with team.start("scheduler", "ann") as ann:
        t.ok("run 2" in ann.output.wait_line(lambda line: "run 2" in line or "scheduler:" in line, PATIENCE), "it runs")
    d.run(re.search(r"pando config set .*", pages.read(pages.ROOT / "recipes/examples/greeter.c"))[0])
    with team.start("greeter") as greeter:
        greeter.wait_until(lambda: "Hello, world" in greeter.output.lines, "the greeting")
        d.until("pando service list /app/services | grep greeter")


def failed_logins_are_explained(t, _, team):
    (team.home / "wrong").write_text("digest:app:wrong\n")
    for words in ["report"], ["workers", "work"], ["greeter"]:
        expect(t, team.run(*words, PANDO_AUTH_FILE="missing"), 1, "missing")
        expect(t, team.run(*words, PANDO_AUTH_FILE=""), 1, "/app/")
    expect(t, team.run("report", PANDO_AUTH_FILE="wrong"), 1, "refused the login")


def main():
    runner = pandotest.Runner(*pandotest.arguments(__doc__))
    ensemble.enter()
    if ensemble.uncuttable:
        pandotest.lacks_privilege(ensemble.uncuttable)
    with Deployment(runner.server_class, 3) as d:
        d.run("pando setup prod " + " ".join(host.host for host in d))
        d.bootstrap(list(d))
        d.run("umask 077; pando team add app >app.password; pando access close")
        pandotest.wait_until(lambda: all(host.metric("zk_pando_access_mode") == 2 for host in d), "the roles")
        team = Team(d)
        for test in programs_work, failed_logins_are_explained:
            runner.run(test.__name__.replace("_", " "), test, d, team)
    runner.finish()


if __name__ == "__main__":
    main()
