"""Runs the pando command of this build, in an environment without the caller's PANDO_ variables."""

import contextlib
import json
import os
import subprocess

import built

TOOL = built.TOOL
PATIENCE = 300
INTERRUPTED, NO_SERVER, DEGRADED = 130, 8, 11
AHEAD = {"initialZxid": 1 << 40}  # for a destination, so that a copy into it lowers no fencing token


def environment(server=None, **variables):
    """With a server, or anything else that has `hosts`, it names that, and fixes the time zone and the terminal."""
    kept = {key: value for key, value in os.environ.items() if not key.startswith("PANDO_")}
    if server is not None:
        kept.update(PANDO_SERVERS=server.hosts, PANDO_HISTORY="", TZ="UTC", TERM="xterm")
    return {**kept, **variables}


def pando(*words, cwd=None, **variables):
    """(exit status, standard output and error as one text). A server, or an ensemble, as a word means -s HOSTS."""
    words = [text for word in words for text in (("-s", word.hosts) if hasattr(word, "hosts") else (str(word),))]
    done = subprocess.run([TOOL, *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          cwd=cwd, env=environment(**variables), timeout=PATIENCE, check=False)
    return done.returncode, done.stdout.decode(errors="replace")


def expect(t, result, status, *texts):
    """Checks a result of pando(), and returns its text."""
    t.ok(result[0] == status and all(text in result[1] for text in texts),
         "expected status %d and %r, got %r" % (status, texts, result))
    return result[1]


class Tool:
    """Runs commands on one server, for tests that give input or tell the two output streams apart."""

    def __init__(self, t, server):
        self.t, self.server = t, server

    def run(self, *args, data=None, **env):
        """(status, standard output, standard error), in bytes."""
        done = subprocess.run([TOOL] + list(args), input=data if data is not None else b"",
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=PATIENCE, check=False,
                              env=environment(self.server, **env), cwd=self.server.folder)
        return done.returncode, done.stdout, done.stderr

    def answering(self, answer, *args, meanwhile=lambda: None, choice=""):
        """As pando(), at a terminal, where it types the answer to a question, and its choice from a list."""
        ours, theirs = os.openpty()
        text = b""
        with subprocess.Popen([TOOL, *args], stdin=theirs, stdout=theirs, stderr=theirs,
                              env=environment(self.server, NO_COLOR="1")) as process:
            os.close(theirs)
            with contextlib.suppress(OSError):  # the end of a terminal's output
                while more := os.read(ours, 65536):
                    text += more
                    if text.endswith(b"for none] "):
                        os.write(ours, choice.encode() + b"\n")
                    if text.endswith(b"[y/N] "):
                        meanwhile()
                        os.write(ours, answer.encode() + b"\n")
        os.close(ours)
        return process.returncode, text.decode()

    def must(self, *args, **kwargs):
        """Standard output of what has to succeed."""
        status, out, err = self.run(*args, **kwargs)
        self.t.eq((status, err), (0, b""), "pando " + " ".join(args))
        return out.decode("utf-8", "surrogateescape")

    def json(self, *args, **kwargs):
        return json.loads(self.must("-o", "json", *args, **kwargs))

    def fails(self, status, says, *args, **kwargs):
        got, out, err = self.run(*args, **kwargs)
        what = "pando " + " ".join(args)
        self.t.eq(got, status, "%s: status (%s)" % (what, err.decode("utf-8", "replace")))
        self.t.ok(says in err.decode("utf-8", "replace"), "%s: says %r: %r" % (what, says, err))
        return out
