#!/usr/bin/env python3
"""Measures what share of random one-line defects the fast tests and the simulator catch, and lists the survivors.

It draws lines uniformly from the subjects that you name, or else from all pure modules and recipes. In each it swaps an
operator or a constant, drops an operand, disables a condition or deletes the statement. Assertions are not mutated, and
mutants that do not compile or leave the object code unchanged are skipped. One survey with probes then finds out which
tests and which seeds reach each mutated line. Only those run on that mutant, until one fails or the budget is spent. A
test with a real server must fail twice, and pass without the mutant.

The subject `command` is judged by single cases of the command's Python tests. They run in a PID namespace of their
own, and if you are root, as the user nobody, who must be able to read the build.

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
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, replace
from pathlib import Path
from typing import Iterator

from mutants import Mutant, draw, relocate, with_probes
from runs import COMMAND, Test, fast_tests, run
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
    "command": [f"tools/pando/{part}/*.c"
                for part in ("tree", "lib/tree", "history", "config", "lib/copy", "lib/job", "lib/job/core")],
}
SIMULATOR = "tests/sim/sim"
SERVER = "daemon/pandod"
LINK_SECONDS = 0.1
SCRIPT_SECONDS = 1  # to start a script and its server
CASE = re.compile(r"(.*::.*) (PASSED|FAILED) ")


def say(text: str) -> None:
    print(text, flush=True)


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


def survey_test(variant: Variant, lines: list[tuple[str, int]], test: Test) -> list[Test]:
    """The test with its cost and the lines that it reaches; for a test of the command, each of its cases."""
    with tempfile.NamedTemporaryFile(dir=variant.directory) as counters:
        counters.truncate(8 * len(lines))
        os.chmod(counters.name, 0o666)
        seen: Counter[tuple[str, int]] = Counter()
        cases: list[Test] = []

        def new_hits() -> Counter[tuple[str, int]]:
            hits = Counter(dict(zip(lines, array.array("Q", Path(counters.name).read_bytes())))) - seen
            seen.update(hits)
            return hits

        def note_cases(output: Iterator[str]) -> None:
            began = time.monotonic()
            for match in filter(None, map(CASE.match, output)):
                case = replace(test, name=f"{test.name}, {match[1].partition('::')[2]}", arguments=[match[1]],
                               seconds=time.monotonic() - began + SCRIPT_SECONDS, hits=new_hits())
                began = time.monotonic()
                if match[2] == "PASSED":
                    cases.append(case)
                else:
                    say(f"left out, since it fails without a mutant: {case.name}")

        environment = {"MUTATION_PROBES": counters.name}
        if test.program == COMMAND:
            outcome = run(variant, test, 900, environment, note_cases)
        elif (outcome := run(variant, test, 600, environment)).failure is None:
            cases.append(replace(test, seconds=outcome.seconds, hits=new_hits()))
        if not cases:
            say(f"left out, since it does not pass without a mutant: {test.name}: {outcome.failure}")
        return cases


def survey(build: Build, work: Path, mutants: list[Mutant], tests: list[Test], pool: ThreadPoolExecutor) -> list[Test]:
    """Runs each test once on the sound code."""
    lines = sorted({(mutant.file, mutant.line) for mutant in mutants})
    texts = {file: with_probes((build.root / file).read_text(),
                               {line: number for number, (other, line) in enumerate(lines) if other == file})
             for file in {file for file, _ in lines}}
    probe = work / "probe.o"
    build.compile(build.objects_of(lines[0][0])[0], Path(__file__).resolve().with_name("probe.c"), probe)
    variant = Variant(build, work / "survey", texts, (str(probe),))
    tests = [test for test in tests if not build.sources_of(test.program).isdisjoint(variant.texts)]
    for test in tests:
        variant.program(test.program)  # before the threads share the variant
    tests = [case for cases in pool.map(lambda test: survey_test(variant, lines, test), tests) for case in cases]
    shutil.rmtree(variant.directory, ignore_errors=True)
    say(f"surveyed {len(tests)} tests and seeds in {sum(test.seconds for test in tests):.0f} s")
    return tests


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


def failure_of(test: Test, variant: Variant, sound: Variant) -> str | None:
    """Only a failure that the mutant has caused."""
    limit = math.ceil(3 * test.seconds) + (20 if test.program == COMMAND else 2)
    failure = run(variant, test, limit, {}).failure
    # Load can fail a test that has real timeouts, and a case may need the cases before it.
    if failure is not None and test.is_pytest:
        return run(variant, test, limit, {}).failure if run(sound, test, limit, {}).failure is None else None
    return failure


def hunt(mutant: Mutant, variant: Variant, tests: list[Test], budget: float) -> tuple[str, str]:
    """The verdict, and its details."""
    chosen = schedule(mutant, tests, budget)
    sound = Variant(variant.build, variant.directory / "sound", {})
    try:
        for test in chosen:
            if (failure := failure_of(test, variant, sound)) is not None:
                return "caught", f"{test.name}: {failure[:200]}"
    finally:
        shutil.rmtree(variant.directory, ignore_errors=True)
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
        help="for each mutant: of CPU time, once for the tests and once for the simulator, or by the clock for the "
             "command's tests; default: 10")
    add("--jobs", type=int, default=1, metavar="N", help="tests that run at once; default: 1")
    add("--report", type=Path, default=Path(os.devnull), metavar="FILE", help="gets a line of JSON for each mutant")
    add("--retry", type=Path, metavar="FILE", help="take the survivors of this report instead of a sample")
    arguments = parser.parse_args()
    if not (arguments.build / "meson-info").is_dir():
        parser.error(f"{arguments.build} is not a build directory; run tools/build, or name one with --build")
    return arguments


def measure(arguments: argparse.Namespace, work: Path, pool: ThreadPoolExecutor) -> None:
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
    # The command also links the recipes, but its tests are no fast tests of those.
    if not any(mutant.file.startswith(f"{COMMAND}/") for mutant in chosen):
        tests = [test for test in tests if test.program != COMMAND]
    originals = {build.objects_of(file)[0] for file in {mutant.file for mutant in chosen}}
    if files := [test.arguments[0] for test in tests if test.program == COMMAND]:
        subprocess.run([sys.executable, "-m", "pytest", "--build-only", "-qq", *files], check=True,
                       env={**os.environ, "BUILD": str(build.path)})
    build.run(["ninja", SERVER] + sorted(originals | {test.program for test in tests}))
    sample = compile_sample(build, work, chosen, arguments.count)
    if not sample:
        return
    tests = survey(build, work, list(sample), tests, pool)
    verdicts: Counter[str] = Counter()
    with arguments.report.open("w") as report:
        results = pool.map(lambda mutant: hunt(mutant, sample[mutant], tests, arguments.budget), sample)
        for mutant, (verdict, details) in zip(sample, results):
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
    with tempfile.TemporaryDirectory(prefix="pando-mutate-") as work, ThreadPoolExecutor(arguments.jobs) as pool:
        os.chmod(work, 0o755)  # for the unprivileged tests
        try:
            measure(arguments, Path(work), pool)
        except subprocess.CalledProcessError as error:
            sys.exit(f"mutate.py: {' '.join(error.cmd)} failed:\n{error.stdout}{error.stderr}")


if __name__ == "__main__":
    main()
