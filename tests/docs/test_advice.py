"""Each of doctor's remedies, each alert and each incident has a case in tests/hosts that provokes and follows it."""

import ast
import re

import pytest

import pages

pytestmark = pytest.mark.no_asan

LITERAL = r'"(?:[^"\\\n]|\\.)*"'
# Any other phrase in doctor's source counts as advice, unless it is a format or part of a finding's message.
NOT_ADVICE = ("the memory for", "the session limit", "the open file limit", "the backup key", "has expired",
              "Peer port", "etcd port", "Consul port", "to a majority", "Zookeeper version", "trusted CA",
              "revoking a password", "role:any admits", "fail unless")
NOT_FOLLOWED = {
    "check its configuration file": "it is only given for a ZooKeeper",
    "upgrade it to ZooKeeper 3.9.4": "it is only given for a ZooKeeper",
    "follow the remedy for the members": "it needs a server that answers, but not with its version",
}
CALLS = [node for file in pages.ROOT.glob("tests/hosts/*.py") for node in ast.walk(ast.parse(pages.read(file)))
         if isinstance(node, ast.Call)]


def arguments_of(function, position=slice(None)):
    """The strings that the cases pass to it."""
    return {argument.value for call in CALLS if ast.unparse(call.func) == function
            for argument in call.args[position] if isinstance(argument, ast.Constant)}


def remedies():
    source = "".join(map(pages.read, pages.ROOT.glob("tools/pando/admin/doctor*.[ch]")))
    certificates = pages.read(pages.ROOT / "tools/pando/lib/setup/setup_certs.c")
    source += "".join(certificates.split(name)[1].split("\n}")[0]
                      for name in ("*setup_cert_remedy", "setup_cert_advise"))
    source = re.sub(r"/\*.*?\*/|#define SEE_[^\n]*", "", source.replace("\\\n", ""), flags=re.S)
    source = re.sub(r'SEE_INCIDENT\(\s*"(.*?)"\)', r'"see \\"\1\\""', source, flags=re.S)
    # For each open parenthesis: what it follows, and the number of the present argument.
    calls = []
    for token in re.findall(rf"(?:{LITERAL}\s*)+|'.'|\w*\(|[),]", source):
        if token.endswith("("):
            calls.append([token, 0])
        elif token == ")":
            calls.pop()
        elif token == "," and calls:
            calls[-1][1] += 1
        elif token[0] == '"' and not any(name == "doctor_note(" and number > 3 for name, number in calls):
            text = ast.literal_eval(f"({token})")
            if re.fullmatch(r"[\w`][^%]* [^%]+", text) and not text.startswith(NOT_ADVICE):
                yield text


def test_each_remedy_is_followed(t):
    given, followed = set(remedies()), arguments_of("s.finds", slice(1, 2)) | set(NOT_FOLLOWED)
    t.eq({text for text in given if not text.startswith(tuple(followed))}, set(), "remedies that no case follows")
    t.eq({start for start in followed if not any(text.startswith(start) for text in given)}, set(),
         "remedies that doctor no longer gives")


def test_each_alert_is_raised(t):
    alerts = re.findall(r"alert: (\w+)", pages.read(pages.ROOT / "tools/deploy/monitoring/alerts.yml"))
    t.eq(set(alerts) ^ arguments_of("s.alerts"), set(), "alerts without a case, or without a rule")


def test_each_incident_is_rehearsed(t):
    titles = set(re.findall(r"^## (.*)", pages.read(pages.ROOT / "docs/operate/incidents.md"), re.M))
    t.eq(titles - arguments_of("Procedure") - arguments_of("blocks"), set(), "incidents without a case")
    t.eq(arguments_of("Procedure") - titles, set(), "cases without a section")
