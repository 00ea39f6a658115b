"""A plugin for pytest: each variant of each file runs in a pytest process of its own, a worker.

Tests change their process for good: they unshare it, mount over directories, and set limits and signals. The workers
send their reports to the first process, so its summary, --lf and --junitxml cover them all.
"""

import contextlib
import dataclasses
import json
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import time

import pytest

import built
import variants

# How long a case may take before its worker is killed.
PATIENCE_S = 30 * 60
LONG_PATIENCE_S = 10 * 3600
POLL_S = 0.05
# As it was before the files of tests were imported, some of which add to it.
ENVIRONMENT = dict(os.environ)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Importing Patroni narrows the umask, which the build and every worker would inherit."""
    umask = os.umask(0o022)
    try:
        return (yield)
    finally:
        os.umask(umask)


def pytest_addoption(parser):
    group = parser.getgroup("pando")
    group.addoption("--jobs", type=int, default=2 * os.process_cpu_count() + 1, metavar="N",
                    help="workers at a time; most wait for servers, so the default is over twice the cores. With 0 or "
                         "--pdb, the tests run in this process, so select only one file")
    group.addoption("--no-build", action="store_true", help="use the programs as they are")
    group.addoption("--build-only", action="store_true", help="build what the selected tests need, and run none")
    group.addoption("--results", type=pathlib.Path, metavar="FILE",
                    help="add each worker's result to this log, and leave out those that have passed in it")
    group.addoption("--commit", default="unknown", help="for --results")
    group.addoption("--worker", type=pathlib.Path, metavar="DIRECTORY", help="internal")


@dataclasses.dataclass
class Job:
    """The selected cases of one variant of one file."""

    name: str
    items: list

    def has(self, *markers):
        return any(mark.name in markers for item in self.items for mark in item.iter_markers())


def jobs_of(items):
    jobs = {}
    for item in items:
        name = item.nodeid.partition("::")[0]
        if hasattr(item.module, "VARIANTS"):
            name += f"[{variants.run_of(item).name}]"
        jobs.setdefault(name, Job(name, [])).items.append(item)
    # Those that run alone go first, or each would wait for the others to drain. Long ones follow, so none ends last.
    return sorted(jobs.values(), key=lambda job: (not job.has("alone"), not job.has("no_asan", "interop")))


class Worker:
    """A running job. Its directory has the ids of the cases, the reports, and whatever else it prints."""

    def __init__(self, config, job, directory):
        self.config, self.job, self.directory = config, job, directory
        self.reports, self.shown, self.cpu_s, self.unread = [], 0, 0.0, b""
        self.began = self.last_heard = time.monotonic()
        directory.mkdir()
        (directory / "cases").write_text(json.dumps([item.nodeid for item in job.items]))
        self.stream = open(directory / "reports", "x+b")
        option = config.option
        command = [sys.executable, "-m", "pytest", job.items[0].path, f"--worker={directory}", "-p", "no:cacheprovider",
                   f"--capture={option.capture}", f"--tb={option.tbstyle}", f"--maxfail={option.maxfail or 0}",
                   f"--verbosity={option.verbose}", *["--showlocals"] * option.showlocals,
                   *variants.as_arguments(config)]
        if option.markexpr:  # which decides the variants
            command += ["-m", option.markexpr]
        # Freed memory changes at once, in every program that the tests start.
        env = {"MALLOC_PERTURB_": str(random.randint(1, 255)), **ENVIRONMENT}
        with open(directory / "output", "wb") as output:
            self.process = subprocess.Popen(command, cwd=config.rootpath, env=env, stdin=subprocess.DEVNULL,
                                            stdout=None if option.capture == "no" else output,
                                            stderr=subprocess.STDOUT, start_new_session=True)

    def signal(self, number):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def has_ended(self):
        """Also collects its reports."""
        pid, status, usage = os.wait4(self.process.pid, os.WNOHANG)
        *lines, self.unread = (self.unread + self.stream.read()).split(b"\n")
        for line in lines:
            self.last_heard = time.monotonic()
            report = self.config.hook.pytest_report_from_serializable(config=self.config, data=json.loads(line))
            if isinstance(report.longrepr, list):  # the reason for a skip, which has to be a tuple
                report.longrepr = tuple(report.longrepr)
            self.reports.append(report)
        patience = LONG_PATIENCE_S if self.job.has("long", "hosts", "apps") else PATIENCE_S
        if pid:
            self.process.returncode = os.waitstatus_to_exitcode(status)
            self.cpu_s = usage.ru_utime + usage.ru_stime
            self.signal(signal.SIGKILL)  # whatever it has left running
            self.stream.close()
            self.account_for_the_rest()
        elif time.monotonic() - self.last_heard > patience:
            with open(self.directory / "output", "a", encoding="utf-8") as output:
                output.write(f"\nNo case has ended for {patience} s.\n")
            self.signal(signal.SIGKILL)
        return bool(pid)

    def account_for_the_rest(self):
        """A worker that dies or hangs fails the cases that it has not finished, or else its last one."""
        status = self.process.returncode
        finished = {report.nodeid for report in self.reports if report.when == "teardown"}
        missing = [item for item in self.job.items if item.nodeid not in finished]
        has_failed = any(report.failed for report in self.reports)
        if status == int(has_failed) and (not missing or has_failed and self.config.option.maxfail):
            return
        output = (self.directory / "output").read_text(errors="replace")[-5000:]
        for item in missing or self.job.items[-1:]:
            self.reports.append(pytest.TestReport(item.nodeid, item.location, {}, "failed",
                                                  f"its process ended with status {status}\n{output}", "call"))
            output = ""

    def show(self):
        """Passes its new reports to this process's plugins."""
        for report in self.reports[self.shown:]:
            if report.when == "setup":
                self.config.hook.pytest_runtest_logstart(nodeid=report.nodeid, location=report.location)
            self.config.hook.pytest_runtest_logreport(report=report)
            if report.when == "teardown":
                self.config.hook.pytest_runtest_logfinish(nodeid=report.nodeid, location=report.location)
        self.shown = len(self.reports)

    def result(self):
        """In the form of meson's log, which tools/test_results.py reads."""
        def case(report):
            return report.nodeid.partition("::")[2]

        failures = [f"{report.capstdout[-5000:]}{report.longreprtext}\nFAILED {case(report)}"
                    for report in self.reports if report.failed]
        has_passed = any(report.passed and report.when == "call" for report in self.reports)
        return {"name": self.job.name, "result": "FAIL" if failures else "OK" if has_passed else "SKIP",
                "stdout": "\n".join(failures), "duration": time.monotonic() - self.began, "cpu": self.cpu_s,
                "skips": [[case(report), report.longrepr[2].removeprefix("Skipped: ")]
                          for report in self.reports if report.skipped]}


class Log:
    """The file of --results, if there is one. A job's last line counts."""

    def __init__(self, config):
        self.path, self.commit = config.option.results, config.option.commit

    def passed(self):
        lines = self.path.read_text().split("\n") if self.path and self.path.exists() else []
        # An interrupted run may have left half a line.
        results = {each["name"]: each["result"] for each in (json.loads(line) for line in lines if line.endswith("}"))}
        return {name for name, result in results.items() if result == "OK"}

    def add(self, result):
        if self.path:
            with self.path.open("a", encoding="utf-8") as log:
                log.write("\n" + json.dumps(result | {"commit": self.commit}))


def run_all(session, jobs, directory):
    config, log, running = session.config, Log(session.config), []
    passed = log.passed()
    waiting = [job for job in jobs if job.name not in passed]
    is_single = len(waiting) == 1
    # Each counts as failed until it has a result, in case this process ends early.
    for job in waiting:
        log.add({"name": job.name, "result": "NOT RUN"})

    def has_room():
        is_shared = not any(job.has("alone") for job in (waiting[0], *(worker.job for worker in running)))
        return not running or is_shared and len(running) < config.option.jobs

    try:
        while running or waiting and not session.shouldfail:
            while waiting and not session.shouldfail and has_room():
                running.append(Worker(config, waiting.pop(0), directory / str(len(waiting))))
            time.sleep(POLL_S)
            for worker in running[:]:
                if worker.has_ended():
                    running.remove(worker)
                    log.add(worker.result())
                # The reports of one file stay together.
                if is_single or worker not in running:
                    worker.show()
    finally:
        # They are in sessions of their own, so Ctrl-C has not reached them, and they have servers to stop.
        for worker in running:
            worker.signal(signal.SIGINT)
        for worker in running:
            with contextlib.suppress(subprocess.TimeoutExpired):
                worker.process.wait(30)
            worker.signal(signal.SIGKILL)


def build(items):
    targets = list(built.COMMON)
    for module in {item.module for item in items}:
        for value in vars(module).values():
            targets += [one for one in (value if isinstance(value, list) else [value]) if isinstance(one, built.Target)]
    if not (built.DIRECTORY / "build.ninja").exists():
        raise pytest.UsageError(f"there is no build in {built.DIRECTORY}; run tools/build, or name another in BUILD")
    if not built.make(targets):
        pytest.exit("the build failed", pytest.ExitCode.TESTS_FAILED)


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    option = session.config.option
    if option.worker or option.collectonly or option.setuponly or session.testsfailed or not session.items:
        return None
    if not option.no_build:
        build(session.items)
    if option.build_only:
        return True
    if option.jobs == 0 or option.usepdb:
        return None
    for number in signal.SIGTERM, signal.SIGHUP:
        if signal.getsignal(number) != signal.SIG_IGN:  # as by nohup
            signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="pando-workers-") as directory:
        run_all(session, jobs_of(session.items), pathlib.Path(directory))
    return True


class Reporter:
    """The worker's side."""

    def __init__(self, config):
        self.config = config
        self.cases = set(json.loads((config.option.worker / "cases").read_text()))
        # Opened now, since a test may mount something over it.
        self.stream = open(config.option.worker / "reports", "ab", buffering=0)
        # A shell's background job inherits these ignored, and so would the programs under test.
        signal.signal(signal.SIGINT, signal.default_int_handler)
        signal.signal(signal.SIGQUIT, signal.SIG_DFL)

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items):
        runs = {variants.run_of(item) for item in items if item.nodeid in self.cases}
        items[:] = [item for item in items if item.nodeid in self.cases
                    or item.get_closest_marker("first") and variants.run_of(item) in runs]

    def pytest_runtest_logreport(self, report):
        data = self.config.hook.pytest_report_to_serializable(config=self.config, report=report)
        self.stream.write(json.dumps(data, default=repr).encode() + b"\n")


def pytest_configure(config):
    if config.option.worker:
        config.pluginmanager.register(Reporter(config))


def run_again(launcher, **options):
    """The exit status of this worker's job in a new process, which the launcher starts. The caller has reported
    nothing yet, and must end with os._exit."""
    return subprocess.run([*launcher, *sys.orig_argv], check=False, **options).returncode
