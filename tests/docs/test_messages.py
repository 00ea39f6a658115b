"""Checks that every command, option, key, variable, metric and document that a message names exists, and
likewise the commands and options that the guides and manual pages quote."""

import itertools
import json
import re
import subprocess

import pytest

import command
import pages

pytestmark = pytest.mark.no_asan

ROOT = pages.ROOT
STRING = r'"(?:[^"\\\n]|\\.)*"'
C_SOURCES = [path for part in ("common", "daemon", "libclient", "recipes", "tools")
             for path in sorted(ROOT.glob(part + "/**/*.[ch]"))]
OPENAPI = ROOT / "daemon/front/v1/openapi.yaml"
KEY_TABLE = ROOT / "daemon/conf/conf_keys.c"

# Words that follow "pando" in a sentence, where it is no command line.
PROSE = set("command commands data does ensemble has is keeps peer serves socket state updates".split())
# What looks like a key, but is a name from a Stat, a certificate, a file or another program.
NOT_KEYS = set("""aclVersion attachedTo cZxid dataVersion mZxid pZxid serverAuth useKeyTab zkCli zkCli.sh state.claimed
    run_conf.set_at ssl.quorum mutualTLS encrypt.key encrypt.salt gRPC sessionId""".split())
FILE_SUFFIX = r"\.(md|conf|cfg|cnf|crt|pem|db|log|ya?ml|json|properties|env|com|net|org)$"


def literals(source):
    """The string literals of C source, with adjacent ones joined."""
    tokens = re.findall(rf"/\*.*?\*/|^#include[^\n]*|'(?:[^'\\]|\\.)'|((?:{STRING}\s*)+)", source, re.S | re.M)
    return ["".join(part[1:-1] for part in re.findall(STRING, token)) for token in tokens if token]


def messages():
    """(file, text) of whatever has more than one word."""
    for path in C_SOURCES:
        yield from ((path, re.sub(r"\\[nt]", " ", text)) for text in literals(pages.read(path)) if " " in text)
    for path in ROOT.glob("daemon/front/page/static/*.js"):
        yield from ((path, text) for text in re.findall(r"'((?:[^'\\\n]|\\.)*)'", pages.read(path)) if " " in text)
    for path in (OPENAPI, ROOT / "daemon/conf/pando.conf.sample"):
        yield from ((path, line) for line in pages.read(path).splitlines() if "operationId" not in line)


def quoted_commands():
    """(file, text) of the command lines that the documents quote. Other tests run those that follow a prompt."""
    for page in pages.all_pages() + pages.manual_pages():
        quotes = re.findall(r"`([^`]+)`", pages.prose(page))
        quotes += [line for block in pages.blocks(page) if block.language in ("sh", "")
                   for line in block.text.splitlines()]
        yield from ((page, " ".join(text.split())) for text in quotes if re.match(r"(sudo )?pandod?\s", text))


def key_names():
    """The keys and their aliases, as regular expressions. A pattern of refused keys names nothing."""
    rows = re.findall(rf"(?:(USED|IDLE|NOT)\(|(?:WORD|ENTRY)\(|\.name = )({STRING})(,\s*(?:{STRING}\s*)+)?",
                      pages.read(KEY_TABLE))
    for macro, name, aliases in rows:
        for key in " ".join(literals(name + (aliases if macro else ""))).split():
            if macro != "NOT" or not key.endswith("*"):
                # Messages shorten a key to its last part, and a pattern to its stem.
                yield from map(re.escape, (key.rpartition(".")[2], key.removesuffix(".*")))
                yield re.sub(r"\\\*$|(?<=\.)N$", ".+", re.escape(key))


def spellings(options):
    return {"--" + o["name"] for o in options} | {"-" + o["letter"] for o in options if o["letter"]}


class Names:
    """What exists, from the programs' own tables."""

    def __init__(self, pandod):
        table = json.loads(command.pando("command-table")[1])
        self.commands = {c["name"]: spellings(table["options"] + c["options"]) for c in table["commands"]}
        for name in re.findall(r'{ "(setup-\w+)"', pages.read(ROOT / "tools/pando/setup/cmd_setup.c")):
            self.commands[name] = spellings(table["options"])  # unlisted, for the scripts
        self.groups = {name.split()[0] for name in self.commands}
        usage = subprocess.check_output([pandod, "--help"], text=True)
        self.pandod = set(re.findall(r"(?<![\w-])--?[a-zA-Z][\w-]*", usage))
        self.options = self.pandod.union(*self.commands.values())
        for script in ROOT.glob("tools/pando/setup/scripts/*.sh"):  # the planner words their refusals
            usage = re.search(r"^# usage:.*(\n#  .*)*", pages.read(script), re.M)
            self.options.update(re.findall(r"--[a-z-]+", usage[0]) if usage else ())
        self.keys = re.compile(r"(zookeeper\.)?(%s)(Path)?" % "|".join(key_names()))
        self.not_keys = NOT_KEYS | set(re.findall(r"(\w+):\s", pages.read(OPENAPI)))  # members of JSON
        for name in re.findall(r"\b[A-Z]+(?:_[A-Z]+)+\b", pages.read(ROOT / "schema/wire.def").replace("PANDO_", "")):
            self.not_keys.add(re.sub(r"_(.)", lambda m: m[1].upper(), name.lower()))  # such as multiRead
        self.words = {text for path in C_SOURCES for text in literals(pages.read(path)) if " " not in text}
        self.functions = set(re.findall(r"(\w+)(?:,| -)\s", "".join(map(pages.installed, ROOT.glob("man/*.3.md")))))

    def wrong_in_command_line(self, program, words):
        allowed = self.pandod
        if program == "pando":
            name = next((name for name in (" ".join(words[:2]), words[0]) if name in self.commands), None)
            if name is None:
                is_group = words[0] in self.groups and (len(words) == 1 or not words[1].isalpha())
                if re.fullmatch(r"[a-z][a-z-]*", words[0]) and words[0] not in PROSE and not is_group:
                    yield " ".join([program, *words[:2]])
                return
            allowed, words = self.commands[name], words[len(name.split()):]
        for word in itertools.takewhile(lambda word: not re.fullmatch(r"[a-z]+", word), words):
            if re.fullmatch(r"--?[a-zA-Z][\w-]*", word) and word not in allowed:
                yield "%s ... %s" % (program, word)

    def wrong_commands(self, text):
        for clause in re.split(r"[.:;,](?:\s|$)", text):
            for program, rest in re.findall(r"(?<![\w./-])(pandod?)(?=((?: [\w%./=*:-]+)+))", clause):
                yield from self.wrong_in_command_line(program, rest.split())

    def wrong_keys(self, text):
        for word in re.findall(r"(?<![\w./%$-])(?:4lw|[a-zA-Z]\w+)(?:\.[a-zA-Z]\w*)*(?![\w(/%])", text):
            looks_like_one = re.search(r"^[a-z]+[A-Z]|[a-z]\.[a-z]", word) and not re.search(FILE_SUFFIX, word)
            if looks_like_one and not self.keys.fullmatch(word) and word not in self.not_keys:
                yield word

    def wrong(self, text):
        """The names in a message that do not exist."""
        text = re.sub(r"%[-+#0-9.*]*(?:ll|l|z)?[a-zA-Z]", "%", text)
        found = [*self.wrong_keys(text), *self.wrong_commands(text)]
        found += [option for option in re.findall(r"(?<![\w-])--[a-z][a-z-]*(?![\w%*-])", text)
                  if option not in self.options]
        found += [path for path in re.findall(r"\bdocs/[\w/-]+\.md", text) if not (ROOT / path).exists()]
        found += [name for name, section in re.findall(r"\b((?:lib)?pando[\w.-]*)\((\d)\)", text)
                  if not (ROOT / "man" / f"{name}.{section}.md").exists() and name not in self.functions]
        found += [name for name in re.findall(r"\b(?:zk|PANDO(?!_CFG))_\w+(?![\w%*])", text) if name not in self.words]
        return found


@pytest.fixture(scope="module")
def names(t):
    return Names(t.server_class.path)


def test_all_exist(t, names):
    """What messages name exists."""
    count = 0
    for path, text in messages():
        count += 1
        wrong = names.wrong(text)
        t.ok(not wrong, "%s: %s in %r; correct it, or list it in this test" % (path.relative_to(ROOT), wrong, text))
    t.ok(count > 2000, "only %d messages were found" % count)


def test_quoted_commands_exist(t, names):
    """The commands that the documents quote exist."""
    quoted = list(quoted_commands())
    for page, text in quoted:
        t.eq(list(names.wrong_commands(text)), [], "%s: unknown in %r" % (pages.name(page), text))
    t.ok(len(quoted) > 250, "only %d commands were found" % len(quoted))


def test_mistakes_are_caught(t, names):
    for text in ("use pando rm -r", "run `pando access remove x`", "try pando ls --ttl 3", "try pando delete -Z",
                 "use pandod --timeout 3", "add --no-such", "raise maxSession", "set ssl.keystore.location",
                 "set audit.directory", "see docs/nothing.md", "see pando.conf(8)", "watch zk_pando_nothing",
                 "set PANDO_SERVER"):
        t.ok(names.wrong(text), text)
    good = "use `pando delete -r PATH` or pandod --check, or raise maxSessions; see pando.conf(5)"
    t.eq(names.wrong(good), [], good)
