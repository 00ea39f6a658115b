"""The command's own table of its subcommands. A test that must meet every command reads it here, and runs the example
of each one for which it has no line of its own. tools/pando/cli/cmd.h says what a row and its example promise."""

import dataclasses
import functools
import json
import os
import re
import subprocess

from command import PATIENCE, TOOL, environment

# A line for sh that makes what the examples need. It prints the value of $START.
PREPARE = ("pando create /demo >/dev/null; pando stat /demo | sed -n 's/^cZxid = //p'; "
           "pando create /demo/db primary >/dev/null")


@dataclasses.dataclass(frozen=True)
class Row:
    name: str
    traits: frozenset[str]
    example: str
    is_shell_only: bool

    @property
    def steps(self):
        """Those of the example. The last one runs the command."""
        return self.example.split("; ")


@functools.cache
def table(tool=TOOL):
    return json.loads(subprocess.run([tool, "command-table"], stdout=subprocess.PIPE, check=True).stdout)


def rows(having=(), lacking=(), in_shell=False, tool=TOOL):
    """Those with all of some traits and none of others; with `in_shell`, also the shell's own commands."""
    every = [Row(each["name"], frozenset(each["traits"]), each["example"], each["shellOnly"])
             for each in table(tool)["commands"]]
    return [row for row in every if row.traits >= set(having) and row.traits.isdisjoint(lacking)
            and (in_shell or not row.is_shell_only)]


def left_out(script, having=(), lacking=(), tool=TOOL):
    """Those of rows() that no `pando ...` in the text runs."""
    # The longest name wins, so that `history status` does not count for `history`.
    names = sorted((row.name for row in rows(tool=tool)), key=len, reverse=True)
    used = re.findall(rf"pando (?:--\S+ \S+ )?({'|'.join(names)})\b", script)
    return [row for row in rows(having, lacking, tool=tool) if row.name not in used]


def shell_environment(server, **variables):
    """That in which sh finds this build's pando."""
    path = os.path.dirname(TOOL) + ":" + os.environ["PATH"]
    return environment(server, **{"PATH": path, "VISUAL": "sed -i s/$/!/", **variables})


def run(script, env, directory):
    """(exit status, standard output and error as one text) of sh -e."""
    done = subprocess.run(["sh", "-ec", script], env=env, cwd=directory, stdin=subprocess.DEVNULL, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=PATIENCE, check=False)
    return done.returncode, done.stdout


def prepare(env, directory):
    """Runs PREPARE, and returns the environment with $START."""
    status, start = run(PREPARE, env, directory)
    assert status == 0, start
    return {**env, "START": start.strip()}
