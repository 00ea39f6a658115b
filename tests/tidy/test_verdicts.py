"""conftest.py and the plugins, on small files of tests: what passes, what fails, and what runs at all."""

import os
import re
import shutil
import subprocess
import sys
import textwrap

import pytest

import built

pytestmark = [pytest.mark.long, pytest.mark.no_asan]

HEAD = "import os, signal, pytest, pandotest\nfrom variants import Variant\n"
VARIED = """
    OPTIONS = {"size": 1}
    VARIANTS = [Variant("plain"), Variant("large", pytest.mark.long, size=9),
                Variant("sweep", pytest.mark.slow, parts=2)]
    @pytest.mark.first
    def test_founding(t): t.ok(True, "")
    def test_small(t): t.eq(t.options.size, 1, "its size")
    @pytest.mark.when(size=9)
    def test_large(t): t.ok(True, "")
"""


class Project:
    def __init__(self, root):
        self.root = root
        (root / "tests").mkdir()
        shutil.copy(built.ROOT / "pyproject.toml", root)
        shutil.copy(built.ROOT / "tests/conftest.py", root / "tests")

    def write(self, **files):
        for name, text in files.items():
            (self.root / f"tests/test_{name}.py").write_text(HEAD + textwrap.dedent(text))

    def run(self, *words, **variables):
        """The outcomes that each case has had, in the summary's words."""
        env = {**os.environ, "PYTHONPATH": str(built.ROOT / "tests/lib/python"), "PANDO_CI": "", **variables}
        done = subprocess.run([sys.executable, "-m", "pytest", "--no-build", "-v", *words], cwd=self.root, env=env,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        print(done.stdout)
        self.status, self.output, outcomes = done.returncode, done.stdout, {}
        progress = done.stdout.partition("= FAILURES =")[0]  # a failure may quote its worker's
        for name, outcome in re.findall(r"^tests/\w+\.py::test_(\S+) ([A-Z]+)", progress, re.M):
            outcomes[name] = f"{outcomes.get(name, '')} {outcome}".strip()
        return outcomes


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_a_case_passes_only_if_it_has_checked_something(project):
    project.write(a="""
        def test_nothing(t): pass
        def test_no_fixture(): pass
        def test_plain(): assert True
        def test_counted(t): pandotest.count_check()
        def test_goes_on(t): t.ok(False, "first"); t.eq(1, 2, "second")
        def test_skip(t): t.skip("not here")
        def test_late_skip(t): t.ok(False, "") or t.skip("too late")
        @pytest.fixture
        def wrong(t): t.ok(False, "in a fixture")
        def test_fixture(t, wrong): t.ok(True, "")
    """)
    assert project.run() == {"nothing": "FAILED", "no_fixture": "FAILED", "plain": "PASSED", "counted": "PASSED",
                             "goes_on": "FAILED", "skip": "SKIPPED", "late_skip": "FAILED", "fixture": "ERROR"}
    assert project.status == 1 and "first" in project.output and "second: expected 2, got 1" in project.output


def test_a_missing_privilege_fails_in_ci(project):
    project.write(a='def test_root(t): pandotest.lacks_privilege("not root")')
    assert (project.run(), project.status) == ({"root": "SKIPPED"}, 0)
    assert (project.run(PANDO_CI="1"), project.status) == ({"root": "FAILED"}, 1)


def test_a_server_that_exits_fails_the_case(project):
    project.write(a="""
        def crash(server):
            os.kill(server.process.pid, signal.SIGKILL)
            server.process.wait()
        def test_during(t):
            with t.server() as server: t.checked(crash, server)
        @pytest.fixture(scope="module")
        def server(t):
            with t.server() as server:
                yield server
                crash(server)
        def test_after_the_last(t, server): t.ok(True, "")
    """)
    assert project.run(BUILD=str(built.DIRECTORY)) == {"during": "FAILED", "after_the_last": "PASSED ERROR"}
    assert "a server exited unexpectedly" in project.output


def test_last_failed_adds_no_costly_case(project):
    project.write(a=VARIED)
    assert set(project.run("--lf")) == {"founding", "small"}


def test_a_failure_shows_what_a_fixtures_program_has_said(project):
    project.write(a="""
        import programs
        @pytest.fixture(scope="module")
        def app():
            with programs.Service(["sh", "-c", "echo $((6 * 7))nd clue; exec sleep 600"]) as app:
                yield app.output.wait_line(bool, 600)
        def test_fails(app): assert False
    """)
    assert project.run() == {"fails": "FAILED"} and "42nd clue" in project.output


def test_each_file_has_a_process_whose_death_fails_its_cases(project):
    project.write(a="""
        def test_before(): os.environ["LEFT"] = "1"; assert True
        def test_dies(): assert os._exit(0)
        def test_after(): assert True
    """, b="""
        os.environ["IMPORTED"] = os.environ.get("IMPORTED", "") + "once"
        def test_other(): assert "LEFT" not in os.environ and os.environ["IMPORTED"] == "once"
    """)
    assert project.run() == {"before": "PASSED", "dies": "FAILED", "after": "FAILED", "other": "PASSED"}
    assert set(project.run("--lf")) == {"dies", "after"}


def test_variants(project):
    project.write(a=VARIED)
    assert project.run() == {"founding": "PASSED", "small": "PASSED"}
    assert project.run("-m", "long") == {"founding[large]": "PASSED", "small[large]": "FAILED",
                                         "large[large]": "PASSED"}
    assert project.run("--lf") == {"founding[large]": "PASSED", "small[large]": "FAILED"}
    assert project.run("--set", "size=9") == {"founding": "PASSED", "small": "FAILED", "large": "PASSED"}
    assert set(project.run("-m", "slow", "--part=3")) == {"founding[sweep-1]", "small[sweep-1]"}
    assert not project.run("--set", "sise=9") and "no selected file has sise" in project.output


def test_a_case_that_no_variant_has_is_an_error(project):
    project.write(a=VARIED.replace("when(size=9)", "when(size=8)"))
    assert not project.run() and "no variant has this case" in project.output


def test_a_second_run_goes_on_with_what_has_not_passed(project):
    project.write(a="def test_good(): assert True", b="def test_bad(): assert os.path.exists('mended')",
                  c='def test_absent(t): t.skip("no Java")')
    log = project.root / "build/logs/all.json"
    log.parent.mkdir(parents=True)

    def totals():
        command = [built.ROOT / "tools/test_results.py", "totals", "unknown", log]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout.splitlines()

    assert set(project.run(f"--results={log}")) == {"good", "bad", "absent"}
    assert totals()[-1] == "1 passed, 1 failed, 1 skipped"
    assert any(line.endswith("test_absent: no Java") for line in totals())
    (project.root / "mended").touch()
    assert set(project.run(f"--results={log}")) == {"bad", "absent"}
    assert totals()[-1] == "2 passed, 0 failed, 1 skipped"
