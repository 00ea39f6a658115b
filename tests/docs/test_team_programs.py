"""The C programs of docs/use/recipes.md, as the team of an ensemble from `pando setup`, with the unit's variables."""

import pathlib
import re
import subprocess

import pytest

import built
import pages
import pandotest
from command import PATIENCE, environment, expect
from deployment import Deployment
from programs import Service

pytestmark = [pytest.mark.needs("no sanitizer"), pytest.mark.usefixtures("own_network")]
LIBRARIES = [built.library("libclient", "pando"), built.library("recipes", "pando-recipes")]

BUILD = built.DIRECTORY
GUIDE = "docs/use/recipes.md"


class Team:
    def __init__(self, d):
        self.home, self.servers = pathlib.Path(d.home), ",".join(host.hosts for host in d)
        values = {"PANDO_SERVERS": self.servers, "PANDO_CA": "prod/ca.crt", "PANDO_AUTH_FILE": "app.password"}
        unit = {name: values[name] for name in re.findall(r"(PANDO_\w+)=", pages.block(GUIDE, "[Service]"))}
        self.env = environment(**unit, PKG_CONFIG_PATH=str(BUILD / "meson-uninstalled"),
                               LD_LIBRARY_PATH=f"{BUILD}/libclient:{BUILD}/recipes")
        for name in "report", "mailboxes":
            (self.home / f"{name}.c").write_text(pages.block(GUIDE, "usage: " + name))
        for source in *self.home.glob("*.c"), *pages.ROOT.glob("recipes/examples/*.c"):
            subprocess.run(["sh", "-c", 'cc -o "$0" "$1" $(pkg-config --cflags --libs libpando-recipes)', source.stem,
                            source], cwd=self.home, env=self.env, check=True)

    def start(self, name, *words, **variables):
        return Service(["./" + name, self.servers, *words], cwd=self.home, env=self.env | variables)

    def run(self, *words, **variables):
        with self.start(*words, **variables) as program:
            program.output.thread.join(PATIENCE)
            return program.process.wait(PATIENCE), program.output.text()


@pytest.fixture(scope="module")
def d(t):
    with Deployment(t.server_class, 3) as d:
        d.run("pando setup prod " + " ".join(host.host for host in d))
        d.bootstrap(list(d))
        d.run("umask 077; pando team add app >app.password; pando access close")
        pandotest.wait_until(lambda: all(host.metric("zk_pando_access_mode") == 2 for host in d), "the roles")
        yield d


@pytest.fixture(scope="module")
def team(d):
    return Team(d)


def test_programs_work(t, d, team):
    expect(t, team.run("report"), 0, "UPDATE")
    expect(t, team.run("workers", "put", "four"), 0)
    pandotest.wait_until(lambda: "four: 4" in expect(t, team.run("workers", "work"), 0), "the result")
    with team.start("scheduler", "ann") as ann:
        t.ok("run 2" in ann.output.wait_line(lambda line: "run 2" in line or "scheduler:" in line, PATIENCE), "it runs")
    d.run(re.search(r"pando config set .*", pages.read(pages.ROOT / "recipes/examples/greeter.c"))[0])
    with team.start("greeter") as greeter:
        greeter.wait_until(lambda: "Hello, world" in greeter.output.lines, "the greeting")
        d.until("pando service list /app/services | grep greeter")


def test_mailboxes_are_shared_and_handed_over(t, team):
    def polls(program, count):
        program.wait_until(lambda: len({line.split()[1] for line in program.output.lines}) == count, f"{count} shards")

    with team.start("mailboxes") as ann:
        polls(ann, 64)
        with team.start("mailboxes") as bob:
            polls(bob, 32)
            ann.process.terminate()
            t.eq(ann.process.wait(PATIENCE), 0, "the status after SIGTERM")
            polls(bob, 64)


def test_failed_logins_are_explained(t, team):
    (team.home / "wrong").write_text("digest:app:wrong\n")
    for words in ["report"], ["workers", "work"], ["greeter"]:
        expect(t, team.run(*words, PANDO_AUTH_FILE="missing"), 1, "missing")
        expect(t, team.run(*words, PANDO_AUTH_FILE=""), 1, "/app/")
    expect(t, team.run("report", PANDO_AUTH_FILE="wrong"), 1, "refused the login")
