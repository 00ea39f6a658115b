"""Runs the shell sessions of the README, the guides and the files *_session.md, and compares what they print.

Each page gets an empty directory and one bash process. A code block with "title=NAME" is saved under that name, and
the example programs that the page links to are copied there. In a "console" block, a line that starts with "$ " is a
command, and the lines after it are its whole output, in which "..." matches anything. The ports that the pages use are
replaced by free ones. A page that starts no pandod is given one.

What only the test needs goes into comments, each on a line of its own between the blocks:

    <!-- $ COMMAND -->      runs the command, which must succeed, and ignores its output
    <!-- retry -->          in the next block, repeats each command until it prints what is shown
    <!-- varies: WORDS -->  in the next block's output, lets any of the words stand for any other, such as "leader
                            follower". The word "numbers" does the same for numbers, and thus for ids and times.
                            Several such comments add up."""

import collections
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import pytest

import built
import exits
import pages
import pandotest
from transcript import matches
from variants import Variant

OPTIONS = {"etcdctl": False}  # the pages that run it
pytestmark = pytest.mark.needs("no sanitizer")
VARIANTS = [
    Variant("plain"),
    Variant("etcdctl", pytest.mark.interop, etcdctl=True),
]
LIBRARIES = [built.library("libclient", "pando"), built.library("recipes", "pando-recipes")]

PATIENCE = 120
BUILD = built.DIRECTORY
PORT = re.compile(r"(?:(?<=127\.0\.0\.1[:/])|(?<=secureClientPort=))[1-9]\d*")
PROMPT = "\x1eready"
STEP = re.compile(pages.FENCE.pattern + r"|^ *<!-- (?P<kind>\$|retry|varies:) (?P<text>[^\n]*?) ?-->$", re.M | re.S)

Command = collections.namedtuple("Command", "line expected retry varying")


class Ports(dict):
    """Maps each port of a page to a free one."""

    def __missing__(self, port):
        self[port] = str(pandotest.free_port())
        return self[port]

    def replace(self, text):
        return PORT.sub(lambda m: self[m[0]], text)


class Shell:
    """A bash process that keeps its variables and background jobs from one command to the next."""

    def __init__(self, directory, servers):
        def paths(*names):
            return ":".join(str(BUILD / name) for name in names)

        env = {key: value for key, value in os.environ.items() if not key.startswith("PANDO_")}
        env.update(PANDO_SERVERS=servers, HOME=directory, LC_ALL="C.UTF-8", TERM="dumb",
                   PATH=":".join([paths("tools", "daemon"), os.path.dirname(sys.executable), env["PATH"]]),
                   PKG_CONFIG_PATH=paths("meson-uninstalled"), LD_LIBRARY_PATH=paths("libclient", "recipes"))
        self.process = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, cwd=directory, env=env, start_new_session=True)
        self.output = pandotest.Output(self.process.stdout)
        self.directory, self.count = pathlib.Path(directory), 0

    def run(self, command):
        """The output of the command, or None if it does not finish. Each command writes to a file of its own, so that
        what a background job prints later is not taken for another command's output."""
        self.count += 1
        prompt, file = f"{PROMPT} {self.count}", self.directory / f".output{self.count}"
        self.process.stdin.write(f"{{ {command}\n}} </dev/null &>>'{file}'\necho '{prompt}'\n".encode())
        self.process.stdin.flush()
        if self.output.wait_line(lambda line: line == prompt, PATIENCE) is None:
            return None
        return file.read_text(encoding="utf-8").rstrip("\n")

    def close(self):
        # bash announces the death of a background job by a signal, at the latest when it is asked.
        self.run("jobs")
        said = self.output.text() + "".join(one.read_text(errors="replace") for one in self.directory.glob(".output*"))
        crashes = [128 + one for one in exits.CRASHES if re.search(signal.strsignal(one) + r" .*\bpandod ", said)]
        exits.supervised("the page's pandod", crashes, server_logs(self.directory))
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.stdin.close()
        self.process.wait()


def commands(text):
    """Each command of a console block, with its expected output."""
    for part in re.split(r"^\$ ", text, flags=re.M)[1:]:
        command, _, output = part.partition("\n")
        yield command, output.rstrip("\n")


def server_logs(directory):
    return "".join(f"\n{log.name}:\n{log.read_text()[-2000:]}" for log in sorted(directory.glob("*.log")))


def steps(text):
    """The Commands of a page and the Blocks to be saved, in order."""
    retry, varying = False, []
    for found in STEP.finditer(text):
        if found["kind"] == "$":
            yield Command(found["text"] + '\necho "exit status $?"', "...exit status 0", False, [])
        elif found["kind"] == "retry":
            retry = True
        elif found["kind"]:
            varying += found["text"].split()
        else:
            block = pages.block_of(found)
            if block.title:
                yield block
            if block.language == "console":
                yield from (Command(line, expected, retry, varying) for line, expected in commands(block.text))
            retry, varying = False, []


def attempt(shell, command):
    """Whether the command prints what it should, and what it printed last."""
    deadline = time.monotonic() + (PATIENCE if command.retry else 0)
    while (output := shell.run(command.line)) is not None:
        if matches(command.expected, output, command.varying):
            return True, output
        if time.monotonic() >= deadline:
            break
        time.sleep(0.2)
    return False, output


def script(page):
    return "\n".join(step.line for step in steps(pages.read(page)) if isinstance(step, Command))


def pages_with_sessions(options):
    return {pages.name(page): page for page in [*pages.all_pages(), *sorted(pages.ROOT.glob("tests/docs/*_session.md"))]
            if (sessions := script(page)) and ("etcdctl" in sessions) == options.etcdctl}


@pytest.mark.parametrize_by("page", pages_with_sessions)
def test_page(t, page):
    ports = Ports()
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-docs-")))
        for example in re.findall(r"\]\((\S+/examples/\w+\.c)\)", pages.read(page)):
            shutil.copy(page.parent / example, directory)
        if not re.search(r"\bpandod .*&", script(page)):
            ports["2181"] = str(stack.enter_context(t.server()).port)
        shell = stack.enter_context(contextlib.closing(Shell(str(directory), ports.replace("127.0.0.1:2181"))))
        for step in steps(ports.replace(pages.read(page))):
            if isinstance(step, pages.Block):
                (directory / step.title).write_text(step.text, encoding="utf-8")
                continue
            passed, output = attempt(shell, step)
            if not t.ok(passed, f"$ {step.line}\nexpected:\n{step.expected}\ngot:\n{output}{server_logs(directory)}"):
                return  # later commands depend on this one
