"""The fixtures that every test has, and the verdict on a case: it fails if one of its checks has, if a server has
exited unexpectedly, or if it has checked nothing."""

import contextlib
import inspect
import re
import tempfile

import pytest

import ensemble
import exits
import pandotest


@pytest.fixture(scope="module")
def t(options):
    """The checks and the servers. A file has one, so that its fixtures can keep it."""
    pandotest.Checks.current = pandotest.Checks(options)
    return pandotest.Checks.current


@pytest.fixture(scope="module")
def own_network():
    """Takes the process into a network of its own, for good. Name it before any fixture that starts a thread."""
    ensemble.must_enter()


@pytest.fixture
def in_a_new_directory():
    with tempfile.TemporaryDirectory(prefix="pando-test-") as directory, contextlib.chdir(directory):
        yield


@contextlib.contextmanager
def judged():
    """A failure outweighs a skip that follows it."""
    t, error = pandotest.Checks.current, None
    try:
        yield
    except (Exception, pytest.skip.Exception, pytest.fail.Exception) as raised:
        error = raised
    found = "\n".join((t.take_failures() if t else []) + exits.take())
    is_failure = error is not None and not isinstance(error, pytest.skip.Exception)
    if t and (found or is_failure):
        t.failed_tests += 1
    if found or is_failure:
        for program in pandotest.IN_USE:
            program.note_failure()
    if is_failure and found:
        error.add_note("It also found:\n" + found)
    elif found:
        pytest.fail(found, pytrace=False)
    if error is not None:
        raise error


def asserts_by_itself(item):
    """A case without `t` uses plain assertions, which nothing counts."""
    has_t = "t" in inspect.signature(item.obj).parameters
    return not has_t and re.search(r"\bassert|\.fail\(", inspect.getsource(item.obj))


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_call(item):
    t = pandotest.Checks.current
    if t:
        t.name, t.checks = item.name, 0
        t.tests += 1
    with judged():
        yield
        if not (t and (t.checks or t.failures)) and not asserts_by_itself(item):
            pytest.fail("the case made no check; add one, or call t.skip with the reason", pytrace=False)


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_setup():
    with judged():
        yield


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_teardown():
    with judged():
        yield
