"""The programs of docs/use/recipes.md and cron.md, as a reader would install them on a host."""

import functools
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

import built
import command
import golang
import jvm
import pages
import pandotest
import pki

GUIDE = "docs/use/recipes.md"
EXAMPLES = pages.ROOT / "recipes/examples"
UNIT, CRONTAB = pages.block(GUIDE, "[Service]"), pages.block("docs/use/cron.md", "-- /opt/app/report")
RESTART_S = int(re.search(r"^Restart=always\nRestartSec=(\d+)$", UNIT, re.M)[1])
ONCE_WITHIN_S = int(re.search(r"--once-within (\d+)s", CRONTAB)[1])
# Stands for /opt/app/scheduler, and behaves like the other programs. It ends with its input.
SCHEDULER_JOB = r"""while :; do
    printf 'check %s\nset %s %s\n' "$PANDO_NODE" "${PANDO_NODE%/*}" "$PANDO_FENCE" | "$0" multi >/dev/null &&
        echo "wrote with token $PANDO_FENCE"
    read -t 1; [ $? -gt 128 ] || exit
done"""


def need():
    golang.need(EXAMPLES / "leader.go")
    if jvm.missing("curator", "netty"):
        pandotest.skip("the guide's programs need the package libcurator-recipes-java")


@functools.cache
def _compiled():
    return tempfile.TemporaryDirectory(prefix="pando-test-")


@functools.cache
def _go_program():
    return golang.build(EXAMPLES / "leader.go", _compiled().name)


@functools.cache
def _java_classes(source):
    jars = [jar for library in jvm.LIBRARIES for jar in jvm.jars(library)]
    subprocess.run(["javac", *("-J" + option for option in jvm.OPTIONS), "-nowarn", "-proc:none", "-cp", ":".join(jars),
                    "-d", _compiled().name, source], check=True)
    return _compiled().name


def java(source, *arguments, properties=None):
    """As jvm.command, but compiles only once."""
    return jvm.command(source.stem, *arguments, properties=properties, more_jars=[_java_classes(source)])


class Installation:
    """The credentials of an attached.Target as files in a directory. Each program is (words, environment)."""

    def __init__(self, target, directory):
        self.target = target
        self.user = target.login.split(":")[0] if target.login else ""
        self.password_file = pathlib.Path(directory, self.user + ".password") if target.login else ""
        self.cert_file = pathlib.Path(directory, "client.pem") if target.cert else ""
        self.copy_credentials()

    def copy_credentials(self):
        if self.password_file:
            pki.write(str(self.password_file), self.target.login.split(":", 1)[1].strip().encode() + b"\n")
        if self.cert_file:
            pki.write(str(self.cert_file), pki.read(self.target.key) + pki.read(self.target.cert))

    def _environment(self, text):
        """Sets those of pando's variables that the text sets, and a certificate if there is one."""
        target = self.target
        values = {"PANDO_SERVERS": target.servers, "PANDO_CA": target.ca, "PANDO_AUTH_FILE": self.password_file}
        given = {name: values[name] for name in re.findall(r"(PANDO_\w+)=", text)}
        given |= {"PANDO_CERT": self.cert_file, "PANDO_KEY": self.cert_file}
        return command.environment(**{name: str(value) for name, value in given.items() if value})

    def _pando(self, line, path, job):
        """The command line with another lock and job."""
        program, *options, _, dashes, _ = shlex.split(line)
        assert (program, dashes) == ("pando", "--"), line
        return [command.TOOL, *options, path, "--", *job]

    def unit(self, path):
        line = re.search(r"^ExecStart=(.*)", UNIT, re.M)[1]
        words = self._pando(line, path, ["bash", "-c", SCHEDULER_JOB, command.TOOL])
        words[words.index("--session") + 1] = f"{self.target.timeout_s}s"
        return words, self._environment(UNIT)

    def cron_line(self, path):
        """The job prints "report"."""
        line = CRONTAB.splitlines()[-1].split(maxsplit=6)[6]
        return self._pando(line, path, ["echo", "report"]), self._environment(CRONTAB)

    def scheduler(self, name):
        """Its election is app/scheduler/leader, below the target's root."""
        words = [built.SCHEDULER, self.target.servers + self.target.root, name]
        return words, self._environment(UNIT)

    def leader(self, language, path):
        """In "python", "java" or "go". Its election is the path's child "election"."""
        target = self.target
        arguments = [target.servers, target.ca or "", self.user, self.password_file, path]
        arguments += [self.cert_file] if self.cert_file else []
        if language == "java":
            words = java(EXAMPLES / "Leader.java", *arguments)
        elif language == "go":
            words = [_go_program(), *arguments]
        else:
            words = [sys.executable, "-B", EXAMPLES / "leader.py", *arguments]
        return words, command.environment(SESSION_SECONDS=str(target.timeout_s))
