"""The manual pages of the pando command: every command and option of its table is in its page and the other way
round, and every example prints what the page says. In an example, a line that begins with "$ " is given to bash as
it stands; the lines after it are the whole output, where ... is anything. In a block that follows the line
<!-- varies: numbers -->, any number stands for any other."""

import json
import os
import re
import subprocess
import tempfile

import pytest

import built
import pandotest
import transcript
from command import TOOL

pytestmark = [pytest.mark.quick, pytest.mark.no_asan]
SIMULATOR = built.target("tests/sim/sim")
# The pages of the commands. The one that is left out is of another program.
PAGES = sorted({path.name.removesuffix(".1.md") for path in built.ROOT.glob("man/pando-*.1.md")}
               - {"pando-etcd-snapshot"})

PATIENCE = 300
MAN = os.path.join(pandotest.ROOT, "man")
EXAMPLE = re.compile(r"^(?:<!-- varies: ([^\n]*) -->\n)?```console\n(.*?)^```", re.M | re.S)


def read_page(name):
    with open(os.path.join(MAN, name + ".1.md"), encoding="utf-8") as page:
        return page.read()


def check_options(t, where, options, section):
    names = {o["name"] for o in options}
    terms = " ".join(re.findall(r"^- (`-.*(?:(?<!\\)\n  .*)*)", section, re.M))
    t.eq(set(re.findall(r"`--([\w-]+)", terms)), names, "%s: the options with an item" % where)
    for option in options:
        if option["letter"]:
            t.ok(re.search(r"`-%s`[^`]*`--%s\b" % (option["letter"], option["name"]), terms),
                 "%s: `-%s`, `--%s`" % (where, option["letter"], option["name"]))


def command_table():
    return json.loads(subprocess.run([TOOL, "command-table"], stdout=subprocess.PIPE, check=True).stdout)


def test_table(t):
    """The table of commands and the pages.

    The table of commands against the pages."""
    said = command_table()
    main = read_page("pando")
    check_options(t, "pando(1)", said["options"], main[:main.index("\n### ")])
    pages = {c["page"] for c in said["commands"]}
    for name in pages:
        sections = dict(re.findall(r"^### ([^\n]+)\n(.*?)(?=^###? |\Z)", read_page(name), re.M | re.S))
        commands = {c["name"]: c for c in said["commands"] if c["page"] == name}
        t.eq(sorted(sections), sorted(commands), "%s(1): a subsection for each command" % name)
        for command in commands.values():
            section = sections.get(command["name"], "")
            usage = "%s%s%s%s" % ("" if command["shellOnly"] else "pando ", command["name"],
                                  " [OPTION]..." if command["options"] else "",
                                  " " + command["args"] if command["args"] else "")
            t.ok("\n`%s`\n" % usage in section, "%s(1): `%s`" % (name, usage))
            check_options(t, "%s(1), %s" % (name, command["name"]), command["options"], section)
        if name != "pando":
            t.ok("[%s(1)]" % name in main, "pando(1) links to %s" % name)


def examples(name):
    """(command line, its output, what varies in that) of a page, in order."""
    for varying, block in EXAMPLE.findall(read_page(name)):
        for part in re.split(r"^\$ ", block, flags=re.M)[1:]:
            lines = part.split("\n")
            command = [lines.pop(0)]
            while lines and lines[0].startswith("> "):
                command.append(lines.pop(0)[2:])
            yield "\n".join(command), "\n".join(lines).rstrip("\n"), varying.split()


def test_no_page_is_left_out(t):
    t.eq(PAGES, sorted({command["page"] for command in command_table()["commands"]} - {"pando"}), "the pages")


@pytest.mark.parametrize("name", PAGES)
def test_examples(t, name):
    settings = dict(re.findall(r"`(DigestAuthenticationProvider\.superDigest)=(\S+)`", read_page(name)))
    settings["backupFromLoopback"] = "true"
    with t.server(settings) as server, tempfile.TemporaryDirectory(prefix="pando-manual-") as folder:
        env = dict(os.environ, PANDO_SERVERS=server.hosts, TZ="UTC", TERM="dumb",
                   PATH=os.path.dirname(TOOL) + ":" + os.environ["PATH"])
        count = 0
        for command, output, varying in examples(name):
            done = subprocess.run(["bash", "-c", command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, cwd=folder, env=env, timeout=PATIENCE, check=False)
            got = done.stdout.decode("utf-8", "replace").rstrip("\n")
            t.ok(transcript.matches(output, got, varying), "%s(1): $ %s\nexpected:\n%s\ngot (status %d):\n%s"
                 % (name, command, output, done.returncode, got))
            t.eq(got.count(" 0 errors"), output.count(" 0 errors"), "a count of errors never varies")
            count += 1
        t.ok(count > 0, "%s(1) has examples" % name)
