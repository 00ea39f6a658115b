"""Searches all states of chart_model.py that accepted changes and failing nodes lead to, with the chart's own guard
under helm template. From each, the advice must lead to any values that the cluster can run."""

import collections
import functools
import itertools
import json
import pathlib
import re
import shutil
import subprocess
import tempfile

import pytest

import apps
import chart_model as model
import pandotest
from chart_model import BROKEN, TLS, State, Values

OPTIONS = {
    "sizes": [1, 3, 5],  # of members and replicas
    "variants": ["plain", "other", "tls", "broken"],  # of the other values
}
pytestmark = pytest.mark.apps

CHART = pathlib.Path(pandotest.ROOT, "tools/deploy/container/chart")
QUESTIONS = """{{- $rules := include "pando.rules" . | fromYamlArray }}
answers:
{{- range .Files.Get "questions.json" | fromJsonArray }}
- {{ include "pando.refusal" (set . "rules" $rules) | toJson }}
{{- end }}
"""
BATCH = 5000  # Helm limits the size of a chart's files
# The pods without a node: on clusters of five nodes down to one, and of four where the last pod took the last node.
CLUSTERS = [frozenset(range(nodes, 5)) for nodes in range(5, 0, -1)] + [frozenset({3})]
FAILURES = [frozenset(pods) for pods in ([0], [2], [4], [1, 2], [3, 4])]
STEP = re.compile(r"(set|make this change with) (\w+=\w+(?:,\w+=\w+)*)|(delete that pod|delete the pods|--remove)")


def down(s):
    return [i for i in range(len(s.pods)) if i not in model.ready(s)]


# What a reader can tell from kubectl get pods.
CONDITIONS = {
    "one stays down": lambda s: True,
    "it needs the new values": lambda s: any(s.pods[i].variant == BROKEN for i in down(s)),
    "the last pods were added and have never run":
        lambda s: min(down(s), default=0) == len(model.ready(s)) and s.voters.isdisjoint(down(s)),
    "it is gone for good": lambda s: True,
}


def stateful_set(members, replicas, rolls, reconfig=False, template=False, tls=False):
    return {"metadata": {"generation": 1, "annotations": {
                "pando/members": str(members), "pando/domain": "", "pando/reconfig": json.dumps(reconfig),
                "pando/template": str(template)}},
            "spec": {"replicas": replicas, "updateStrategy": {"type": "RollingUpdate" if rolls else "OnDelete"},
                     "template": {"spec": {"volumes": [{"name": "tls"}] * tls}}}}


class Guard:
    """Helm is slow to start, so questions are collected, and answered together."""

    def __init__(self, folder):
        self.chart = shutil.copytree(CHART, pathlib.Path(folder, "chart"))
        (self.chart / "templates/questions.yaml").write_text(QUESTIONS)
        self.answers, self.open = {}, set()

    def refusal(self, s, new):
        """Empty if the change is accepted, and None until answer() has run."""
        old = s.values
        question = ((old.members, old.replicas, old.rolls, s.reconfig), model.status(s),
                    (new.members, new.replicas, new.rolls, s.reconfig, new.template != old.template,
                     (new.variant == TLS) != (old.variant == TLS)))
        if question not in self.answers:
            self.open.add(question)
        return self.answers.get(question)

    def answer(self):
        while batch := list(itertools.islice(self.open, BATCH)):
            (self.chart / "questions.json").write_text(json.dumps([
                {"next": stateful_set(*new), "current": stateful_set(*old) | {"status": {
                    "observedGeneration": 1, "readyReplicas": ready, "availableReplicas": ready,
                    "updatedReplicas": updated, "currentReplicas": current, "currentRevision": "a",
                    "updateRevision": "a" if same else "b"}}} for old, (ready, updated, current, same), new in batch]))
            text = subprocess.check_output(["helm", "template", self.chart, "-s", "templates/questions.yaml"],
                                           text=True)
            self.answers.update(zip(batch, map(json.loads, re.findall(r"^- (.*)", text, re.M)), strict=True))
            self.open.difference_update(batch)


def with_settings(values, text):
    given = dict(one.split("=") for one in text.split(","))
    if strategy := given.pop("updateStrategy", None):
        values = values._replace(rolls=strategy == "RollingUpdate")
    return values._replace(**{key: int(number) for key, number in given.items()})


@functools.cache
def ways(message):
    """(condition, steps, whether it warns of an interruption) for each sentence that says what to do."""
    return [(CONDITIONS[sentence[3:].split(",")[0]] if sentence.startswith("If ") else lambda s: True,
             STEP.findall(sentence), "interrupts service" in sentence)
            for sentence in message.split(". ") if STEP.search(sentence)]


class Unanswered(Exception):
    pass


class Reader:
    """Asks for values until they run. After a refusal, it follows the first advice that applies."""

    def __init__(self, guard, state):
        self.guard, self.state, self.log, self.surprised = guard, state, [], False

    def move(self, result, warned):
        self.state = result[0]
        self.surprised |= result[1] and not warned

    def ask(self, values, warned):
        refusal = self.guard.refusal(self.state, values)
        if refusal is None:
            raise Unanswered
        self.log.append((values, refusal))
        if not refusal:
            self.move(model.apply(self.state, values), warned)
        return refusal

    def follow(self, refused, refusal):
        """Returns the values and the refusal of a step that is refused in turn."""
        steps, warned = next((way[1:] for way in ways(refusal) if way[0](self.state)), ((), False))
        for verb, settings, action in steps:
            s = self.state
            if action == "--remove":
                self.state = model.remove_members(s, refused.replicas)
            elif action:
                others = sorted(model.ready(s), reverse=True) if action == "delete the pods" else []
                self.move(model.restart_all(s, down(s) + others), warned)
            else:
                values = with_settings(s.values if verb == "set" else refused, settings)
                if refusal := self.ask(values, warned):
                    return values, refusal
        return refused, ""

    def reaches(self, wanted):
        seen, values, refusal = set(), wanted, ""
        while not model.has_arrived(self.state, wanted):
            if (self.state, values, refusal) in seen:
                return False
            seen.add((self.state, values, refusal))
            values, refusal = self.follow(values, refusal) if refusal else (wanted, self.ask(wanted, False))
        return True


def events(s):
    """The states after the missing nodes have come, or after one or two nodes of a healthy ensemble have failed."""
    options = [frozenset()] if s.blocked else FAILURES if model.has_arrived(s, s.values) else []
    return [model.apply(s._replace(blocked=blocked), s.values)[0] for blocked in options]


class Search:
    def __init__(self, guard, sizes, variants):
        self.guard, self.sizes, self.origins = guard, sizes, {}
        self.findings = collections.defaultdict(list)
        self.changes = [Values(*one) for one in itertools.product(sizes, [0, *sizes], variants)]

    def story(self, s):
        before, event = self.origins[s]
        return f"{self.story(before) if before else ''}\n#   {event}"

    def note(self, kind, s, log):
        self.findings[kind].append((s, log))

    def explore(self):
        layer = {model.apply(State(values, blocked, reconfig), values)[0]: (None, (values, set(blocked), reconfig))
                 for values in self.changes if values.members == values.replicas
                 for blocked in CLUSTERS for reconfig in (False, True)}
        while layer:
            self.origins |= layer
            pairs = list(itertools.product(layer, self.changes))
            layer = {after: (s, f"pods without a node: {set(after.blocked)}") for s in layer for after in events(s)
                     if after not in self.origins}
            for s, values in pairs:
                self.guard.refusal(s, values)
            self.guard.answer()
            for s, values in pairs:
                if self.guard.refusal(s, values):
                    continue
                after, interrupted = model.apply(s, values)
                if interrupted and values.replicas:
                    self.note("an accepted change interrupts service", s, [(values, "")])
                if after not in self.origins:
                    layer.setdefault(after, (s, values))

    def advise(self):
        tasks = [(s, Values(size, size)) for s in self.origins for size in self.sizes
                 if not s.blocked & set(range(size))]
        while tasks:
            postponed = []
            for s, wanted in tasks:
                try:
                    self.judge(s, wanted)
                except Unanswered:
                    postponed.append((s, wanted))
            self.guard.answer()
            tasks = postponed

    def judge(self, s, wanted):
        reader = Reader(self.guard, s)
        if not reader.reaches(wanted):
            # Without a majority of its voters, an ensemble needs their nodes, and has to go back before it drops them.
            voters = reader.state.voters
            if not voters or model.ready(reader.state) or model.is_majority(set(range(wanted.members)), voters):
                return self.note("the advice leads nowhere", s, reader.log)
            if not model.is_majority(voters - s.blocked, voters):
                reader.state = events(reader.state)[0]
            reader.reaches(Values(max(voters) + 1, max(voters) + 1))
            if not reader.reaches(wanted):
                return self.note("going back leads nowhere", s, reader.log)
        if reader.surprised:
            self.note("the advice interrupts service without saying so", s, reader.log)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    apps.prefer("kubernetes-helm")


@pytest.fixture(scope="module")
def folder():
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        yield folder


@pytest.fixture
def guard(folder):
    return Guard(folder)


def test_every_state(t, guard):
    search = Search(guard, t.options.sizes, t.options.variants)
    search.explore()
    search.advise()
    print(f"# {len(search.origins)} states, {len(guard.answers)} decisions of the guard")
    for kind, found in search.findings.items():
        for s, log in found[:3]:
            steps = "".join(f"\n#   {values} {refusal[:50]}" for values, refusal in log)
            t.fail(f"{kind}, {len(found)} times. After{search.story(s)}\n# then{steps}")
    refusals = {re.sub(r"\d", "", text) for text in guard.answers.values() if text}
    rules = (CHART / "templates/guard.yaml").read_text().count("- when:")
    t.eq(len(refusals), rules - (TLS not in t.options.variants), "the rules that have refused something")
