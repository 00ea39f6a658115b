#!/usr/bin/env python3
"""Measures what share of random one-line defects the fast tests and the simulator catch, and lists the survivors.

It draws lines uniformly from the subjects that you name, or else from all pure modules and recipes. In each it swaps an
operator or a constant, drops an operand, disables a condition or deletes the statement. Assertions are not mutated, and
mutants that do not compile or leave the object code unchanged are skipped. One survey with probes then finds out which
tests and which seeds reach each mutated line. Only those run on that mutant, until one fails or the budget is spent.

It needs an optimised build, and is not part of CI. Neither the source nor the build is changed, and neither may change
meanwhile. docs/internals/testing.md has the latest result.

    mutate.py --files daemon/core/raft --report sample.jsonl    one module
    mutate.py --retry sample.jsonl                              only the survivors, after the tests have been improved

Close a gap with a workload or an invariant, and not with a case for that mutant.
"""
import argparse
import array
import json
import math
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections import Counter
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Iterator

from mutants import Mutant, draw, relocate, with_probes
from variant import Build, Variant

SOURCES = ["common/policy/*.c", "common/locks/*.c", "common/history/*.c", "common/text/*.c", "daemon/base/*.c",
           "daemon/core/**/*.c", "libclient/core/*.c",
           "recipes/*.c", "recipes/settings/*.c", "schema/runtime/*.c"]
# The code on which safety depends most.
SUBJECTS = {
    "raft": ["daemon/core/raft/*.c"],
    "sessions": ["daemon/core/node/node_clock.c", "daemon/core/**/*_session*.c", "daemon/core/**/*_grace.c",
                 "daemon/core/server/srv_handshake.c", "daemon/core/server/srv_contact.c",
                 "libclient/core/cl_session.c", "libclient/core/cl_dial.c", "libclient/core/cl_lease.c"],
    "access": ["common/policy/access.c", "common/policy/policy.c", "daemon/core/**/*_access.c",
               "daemon/core/state/state_acl.c", "daemon/core/server/srv_auth.c"],
    "locks": ["common/locks/*.c", "recipes/grant*.c", "recipes/mutex.c", "recipes/rc_claim.c"],
}
SIMULATOR = "tests/sim/sim"
SERVER = "daemon/pandod"
LIBRARY_TESTS = ("recipes", "recipes-memory", "client-calls")
LOADER_FAILED = 127
LINK_SECONDS = 0.1
MEMORY_BYTES = 8 << 30
# These two go by the clock. All other limits count CPU time, so that load does not matter.
DEADLOCK_SECONDS = 1200
LIBRARY_DEADLOCK_SECONDS = 60
# Freed memory changes at once, and Check's timeouts, which go by the clock, never strike.
ENVIRONMENT = {"MALLOC_PERTURB_": "165", "CK_TIMEOUT_MULTIPLIER": "1000"}


@dataclass
class Test:
    name: str
    program: str
    arguments: list[str]
    environment: dict[str, str] = field(default_factory=dict)
    launcher: list[str] = field(default_factory=list)  # starts a server, and then the program
    seconds: float = 0  # of CPU time, in the survey
    hits: Counter[tuple[str, int]] = field(default_factory=Counter)  # by file and line


@dataclass
class Outcome:
    seconds: float
    failure: str | None


def say(text: str) -> None:
    print(text, flush=True)


def fast_tests(build: Build) -> Iterator[Test]:
    """The compiled tests that take seconds at most, the simulator's scenarios, and the libraries' test programs. The
    last run against a real server, which is not mutated."""
    for test in json.loads((build.path / "meson-info/intro-tests.json").read_text()):
        command = [word.removeprefix(f"{build.path}/") for word in test["cmd"]]
        is_compiled = command[0] != test["cmd"][0]
        if test["name"] in LIBRARY_TESTS:
            for program in command[2:]:
                yield Test(Path(program).name, program, [], test["env"], launcher=command[:2])
        elif test["name"] == "sim table":  # as a whole, it would fit no budget
            build.run(["ninja", command[0]])
            for part in build.run([test["cmd"][0], "--list"]).splitlines():
                yield Test(f"sim table {part}", command[0], [part])
        elif is_compiled and "--scenario" in command:
            yield Test(test["name"], command[0], command[1:] + ["--count", "1"])
        elif is_compiled and set(test["suite"]) <= {"pando", "pando:quick"}:
            yield Test(test["name"], command[0], command[1:], test["env"])


def run(variant: Variant, test: Test, cpu_seconds: int, environment: dict[str, str]) -> Outcome:
    """Stops at the first case that fails."""
    def set_limits() -> None:
        resource.setrlimit(resource.RLIMIT_CPU, (cpu_seconds, cpu_seconds + 1))
        resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES, MEMORY_BYTES))
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))

    command = test.launcher + [variant.program(test.program)] + test.arguments
    with subprocess.Popen(
            command, cwd=variant.build.path, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            env={**os.environ, **ENVIRONMENT, **test.environment, **environment, "TMPDIR": str(variant.directory)},
            text=True, errors="replace", preexec_fn=set_limits, process_group=0) as process:
        assert process.stdout is not None
        patience = LIBRARY_DEADLOCK_SECONDS if test.launcher else DEADLOCK_SECONDS
        deadline = threading.Timer(patience, os.killpg, (process.pid, signal.SIGKILL))
        deadline.daemon = True
        deadline.start()
        failure = next((line.strip() for line in process.stdout if re.match(r"not ok|seed \d+ .*failed", line)), None)
        deadline.cancel()
        if failure is not None:
            os.killpg(process.pid, signal.SIGKILL)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode == LOADER_FAILED:
        sys.exit(f"mutate.py: {test.program} cannot be loaded, which is no verdict; build with another linker")
    if failure is None and process.returncode != 0:
        failure = signal.Signals(-process.returncode).name if process.returncode < 0 else f"status {process.returncode}"
    return Outcome(usage.ru_utime + usage.ru_stime, failure)


def compile_sample(build: Build, work: Path, candidates: list[Mutant], count: int) -> dict[Mutant, Variant]:
    sample: dict[Mutant, Variant] = {}
    invalid = unchanged = 0
    for number, mutant in enumerate(candidates):
        if len(sample) == count:
            break
        text = mutant.applied_to((build.root / mutant.file).read_text())
        variant = Variant(build, work / str(number), {mutant.file: text})
        original = build.objects_of(mutant.file)[0]
        try:
            changed = variant.input(original)
        except subprocess.CalledProcessError:
            invalid += 1
            continue
        if build.code_of(Path(changed), work / "code") == build.code_of(build.path / original, work / "code"):
            unchanged += 1
        else:
            sample[mutant] = variant
    say(f"{len(sample)} mutants; skipped {invalid} that do not compile and {unchanged} with unchanged object code")
    return sample


def survey(build: Build, work: Path, mutants: list[Mutant], tests: list[Test]) -> None:
    """Runs each test once on the sound code, and notes its cost and the lines that it reaches."""
    lines = sorted({(mutant.file, mutant.line) for mutant in mutants})
    texts = {file: with_probes((build.root / file).read_text(),
                               {line: number for number, (other, line) in enumerate(lines) if other == file})
             for file in {file for file, _ in lines}}
    probe, counters = work / "probe.o", work / "counters"
    build.compile(build.objects_of(lines[0][0])[0], Path(__file__).resolve().with_name("probe.c"), probe)
    variant = Variant(build, work / "survey", texts, (str(probe),))
    for test in tests:
        if build.sources_of(test.program).isdisjoint(variant.texts):
            continue
        counters.write_bytes(bytes(8 * len(lines)))
        outcome = run(variant, test, 600, {"PANDO_PROBES": str(counters)})
        if outcome.failure is not None:
            say(f"left out, since it fails without a mutant: {test.name}: {outcome.failure}")
            continue
        test.seconds = outcome.seconds
        test.hits = Counter(dict(zip(lines, array.array("Q", counters.read_bytes()))))
    shutil.rmtree(variant.directory, ignore_errors=True)
    say(f"surveyed {len(tests)} tests and seeds in {sum(test.seconds for test in tests):.0f} s")


def schedule(mutant: Mutant, tests: list[Test], budget: float) -> list[Test]:
    """The tests that reach the mutant and fit the budget, the most promising first. Seeds and other tests each have
    the budget to themselves, and take turns."""
    line = (mutant.file, mutant.line)
    subject = Path(mutant.file).stem.split("_")[-1]

    def promise(test: Test) -> float:
        if test.program == SIMULATOR:
            return math.sqrt(test.hits[line]) / test.seconds
        return (10 if subject in test.name else 1) * math.log(2 + test.hits[line]) / (test.seconds + LINK_SECONDS)

    spent = {True: 0.0, False: 0.0}
    timed = []
    for test in sorted((test for test in tests if test.hits[line] > 0), key=promise, reverse=True):
        is_seed = test.program == SIMULATOR
        if spent[is_seed] + test.seconds <= budget:
            spent[is_seed] += test.seconds
            timed.append((spent[is_seed], test))
    return [test for _, test in sorted(timed, key=lambda pair: pair[0])]


def hunt(mutant: Mutant, variant: Variant, tests: list[Test], budget: float) -> tuple[str, str]:
    """The verdict, and its details."""
    chosen = schedule(mutant, tests, budget)
    for test in chosen:
        outcome = run(variant, test, math.ceil(3 * test.seconds) + 2, {})
        if outcome.failure is not None:
            return "caught", f"{test.name}: {outcome.failure[:200]}"
    reaching = [test for test in tests if test.hits[mutant.file, mutant.line] > 0]
    if not reaching:
        return "unreached", "no test or seed reaches the line"
    seeds, all_seeds = (sum(test.program == SIMULATOR for test in some) for some in (chosen, reaching))
    return "survived", (f"{len(chosen) - seeds} of the {len(reaching) - all_seeds} tests and {seeds} of the "
                        f"{all_seeds} seeds that reach the line have run")


def wilson_interval(successes: int, trials: int) -> tuple[float, float]:
    """At a confidence of 95 %."""
    z = 1.96
    centre = (successes + z * z / 2) / (trials + z * z)
    spread = z * math.sqrt(successes * (trials - successes) / trials + z * z / 4) / (trials + z * z)
    return centre - spread, centre + spread


def survivors_of(report: Path, root: Path) -> Iterator[Mutant]:
    for record in map(json.loads, report.read_text().splitlines()):
        if record["verdict"] == "caught":
            continue
        mutant = relocate(root, Mutant(**record["mutant"]))
        if mutant is not None:
            yield mutant
        else:
            say(f"skipped, since its line is gone: {Mutant(**record['mutant'])}")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--build", type=Path, default=Path("build"), metavar="DIR", help="an optimised build; default: build")
    add("--seed", type=int, default=1, help="of the sample; default: 1")
    add("--count", type=int, default=100, help="of mutants; default: 100")
    add("--subjects", nargs="+", choices=SUBJECTS, default=[], help="mutate only the sources of these subjects")
    add("--files", default="", metavar="REGEX", help="mutate only these sources")
    add("--tests", default="", metavar="REGEX", help="run only these tests; a seed's name is 'sim seed N'")
    add("--seeds", type=int, default=100, metavar="N", help="the simulator's seeds 1 to N are surveyed; default: 100")
    add("--budget", type=float, default=10, metavar="SECONDS",
        help="of CPU time for each mutant, once for the tests and once for the simulator; default: 10")
    add("--report", type=Path, default=Path(os.devnull), metavar="FILE", help="gets a line of JSON for each mutant")
    add("--retry", type=Path, metavar="FILE", help="take the survivors of this report instead of a sample")
    arguments = parser.parse_args()
    if not (arguments.build / "meson-info").is_dir():
        parser.error(f"{arguments.build} is not a build directory; run tools/build, or name one with --build")
    return arguments


def measure(arguments: argparse.Namespace, work: Path) -> None:
    build = Build(arguments.build.resolve())
    tests = list(fast_tests(build))
    tests += [Test(f"sim seed {seed}", SIMULATOR, ["--seed", str(seed)]) for seed in range(1, arguments.seeds + 1)]
    tests = [test for test in tests if re.search(arguments.tests, test.name)]
    patterns = [pattern for subject in arguments.subjects for pattern in SUBJECTS[subject]] or SOURCES
    files = [str(path.relative_to(build.root)) for pattern in patterns for path in build.root.glob(pattern)]
    retry = arguments.retry
    candidates = survivors_of(retry, build.root) if retry else draw(build.root, files, arguments.seed)
    chosen = [mutant for mutant in candidates if re.search(arguments.files, mutant.file)]
    if not chosen or not tests:
        sys.exit("mutate.py: nothing to do; check --files, --tests and --retry")
    originals = {build.objects_of(file)[0] for file in {mutant.file for mutant in chosen}}
    build.run(["ninja", SERVER] + sorted(originals | {test.program for test in tests}))
    sample = compile_sample(build, work, chosen, arguments.count)
    if not sample:
        return
    survey(build, work, list(sample), tests)
    verdicts: Counter[str] = Counter()
    with arguments.report.open("w") as report:
        for mutant, variant in sample.items():
            verdict, details = hunt(mutant, variant, tests, arguments.budget)
            shutil.rmtree(variant.directory, ignore_errors=True)
            verdicts[verdict] += 1
            record = {"mutant": asdict(mutant), "verdict": verdict, "details": details}
            print(json.dumps(record), file=report, flush=True)
            if verdict != "caught":
                say(f"{mutant}\n  {verdict}: {details}")
    low, high = wilson_interval(verdicts["caught"], len(sample))
    say(f"caught {verdicts['caught']} of {len(sample)} (95 % interval: {100 * low:.0f} to {100 * high:.0f} %); "
        f"{verdicts['survived']} survived, and {verdicts['unreached']} were not reached")


def main() -> None:
    arguments = parse_arguments()
    with tempfile.TemporaryDirectory(prefix="pando-mutate-") as work:
        try:
            measure(arguments, Path(work))
        except subprocess.CalledProcessError as error:
            sys.exit(f"mutate.py: {' '.join(error.cmd)} failed:\n{error.stdout}{error.stderr}")


if __name__ == "__main__":
    main()
