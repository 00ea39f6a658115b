"""The tests that may catch a mutant, and how one is run on a variant of the build."""
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from dataclasses import dataclass, field
from typing import Callable, Iterator

from variant import Build, Variant

COMMAND = "tools/pando"
LIBRARY_PROGRAMS = re.compile(r"tests/client/client_(transactions|calls|memory)|tests/recipes/recipes"
                              r"(_(trouble|mutex|refused|secrets|semaphore|candidate|mistakes|obvious|memory))?")
# One process, so that a line for each case comes as soon as it has ended.
PYTEST = [sys.executable, "-m", "pytest", "--no-build", "--jobs=0", "-v", "-p", "no:cacheprovider"]
# The Python tests of the command, without those that install servers.
COMMAND_SCRIPTS = re.compile(r"/proc/(command|history)/test_(?!setup|install)|/test_(secrets|spring|keyspace_commands|"
                             r"real_jobs|key_safety|undo_model|keyspace_owner|keyspace_records)\.py")
LOADER_FAILED = 127
MEMORY_BYTES = 8 << 30
# These go by the clock, as do the limits of the command's tests. All others count CPU time, so that load does not
# matter.
DEADLOCK_SECONDS = 1200
LIBRARY_DEADLOCK_SECONDS = 60
# Freed memory changes at once, and Check's timeouts, which go by the clock, never strike.
ENVIRONMENT = {"MALLOC_PERTURB_": "165", "CK_TIMEOUT_MULTIPLIER": "1000"}
# A mutant of the command may signal any process that it can see. The shell is the namespace's init: it reaps orphans,
# and all processes there end with it.
USER = 65534 if os.geteuid() == 0 else None
CONFINED = ["unshare", "--map-current-user", "--pid", "--fork", "--mount-proc", "--kill-child",
            "env", "--default-signal", "sh", "-c", '"$@"; exit $?', "init"]


@dataclass
class Test:
    name: str
    program: str
    arguments: list[str]
    environment: dict[str, str] = field(default_factory=dict)
    is_pytest: bool = False  # then the arguments are pytest's
    seconds: float = 0  # in the survey
    hits: Counter[tuple[str, int]] = field(default_factory=Counter)  # by file and line


@dataclass
class Outcome:
    seconds: float  # of CPU time, but for the command by the clock
    failure: str | None


def fast_tests(build: Build) -> Iterator[Test]:
    """The compiled tests that take seconds at most, the simulator's scenarios, the libraries' test programs, and the
    command's tests in CI. The last two run against a real server, which is not mutated."""
    for test in json.loads((build.path / "meson-info/intro-tests.json").read_text()):
        command = [word.removeprefix(f"{build.path}/") for word in test["cmd"]]
        is_compiled = command[0] != test["cmd"][0]
        if test["name"] == "sim table":  # as a whole, it would fit no budget
            build.run(["ninja", command[0]])
            for part in build.run([test["cmd"][0], "--list"]).splitlines():
                yield Test(f"sim table {part}", command[0], [part])
        elif is_compiled and "--scenario" in command:
            yield Test(test["name"], command[0], command[1:] + ["--count", "1"])
        elif is_compiled and set(test["suite"]) <= {"pando", "pando:quick"}:
            yield Test(test["name"], command[0], command[1:], test["env"])
    environment = {"BUILD": str(build.path)}
    for target in json.loads((build.path / "meson-info/intro-targets.json").read_text()):
        if LIBRARY_PROGRAMS.fullmatch(program := os.path.relpath(target["filename"][0], build.path)):
            case = f"{build.root}/tests/client/test_calls.py::test_program[client-{target['name']}]"
            yield Test(target["name"], program, [case], environment, is_pytest=True)
    for file in sorted(build.root.glob("tests/**/test_*.py")):
        if COMMAND_SCRIPTS.search(str(file)):
            yield Test(file.stem, COMMAND, [str(file), "-m", "not (slow or long or apps)"], environment, is_pytest=True)


def first_failure(lines: Iterator[str]) -> str | None:
    failure = r"not ok|seed \d+ .*failed|.*::.* (FAILED|ERROR)"
    return next((line.strip() for line in lines if re.match(failure, line)), None)


def run(variant: Variant, test: Test, seconds: int, environment: dict[str, str],
        judge: Callable[[Iterator[str]], str | None] = first_failure) -> Outcome:
    """Stops as soon as `judge`, which reads the output, returns a failure."""
    program = variant.program(test.program)
    # A process that has just been killed may still write there; what is left goes with the variant.
    with tempfile.TemporaryDirectory(dir=variant.directory, ignore_cleanup_errors=True) as scratch:
        environment = {**os.environ, **ENVIRONMENT, **test.environment, **environment, "TMPDIR": scratch}
        command, user, patience = [program, *test.arguments], None, DEADLOCK_SECONDS
        if test.is_pytest and test.program != COMMAND:
            command, patience = [*PYTEST, *test.arguments, f"--set=programs={[program]}"], LIBRARY_DEADLOCK_SECONDS
        if test.program == COMMAND:
            command, user, patience = CONFINED + PYTEST + test.arguments, USER, seconds
            environment |= {"PANDO_TOOL": program, "HOME": scratch}
        if user is not None:
            shutil.chown(scratch, user, user)
        began = time.monotonic()
        with subprocess.Popen(
                ["prlimit", f"--cpu={seconds}:{seconds + 1}", f"--as={MEMORY_BYTES}", "--core=0", *command],
                cwd=variant.build.path, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                env=environment, text=True, errors="replace", start_new_session=True,
                user=user, group=user, extra_groups=None if user is None else []) as process:
            assert process.stdout is not None
            deadline = threading.Timer(patience, os.killpg, (process.pid, signal.SIGKILL))
            deadline.daemon = True
            deadline.start()
            failure = judge(process.stdout)
            deadline.cancel()
            if failure is not None:
                os.killpg(process.pid, signal.SIGKILL)
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode == LOADER_FAILED:
        sys.exit(f"mutate.py: {test.program} cannot be loaded, which is no verdict; build with another linker")
    if failure is None and process.returncode != 0:
        failure = signal.Signals(-process.returncode).name if process.returncode < 0 else f"status {process.returncode}"
    return Outcome(time.monotonic() - began if test.program == COMMAND else usage.ru_utime + usage.ru_stime, failure)
