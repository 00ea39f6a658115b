"""The verdict of bad_days.py, on a day whose rounds are given."""

import pathlib
import sys
import tempfile
import unittest
from unittest import mock

import pytest

import bad_days

pytestmark = pytest.mark.no_asan


def status(key, ours, theirs, planned=None):
    """A round that is None times out, as do those after the last. By default, the day plans all of our rounds."""
    def measure(trial):
        value = next(rounds[trial.pandod == sys.executable], None)
        if value is None:
            raise TimeoutError
        return {key: value}

    rounds = iter(ours), iter(theirs)
    with (tempfile.TemporaryDirectory() as build, mock.patch("tempfile.tempdir"), mock.patch("wires.enter"),
          mock.patch("figures.file_system"), mock.patch("figures.machine", list),
          mock.patch("bad_days.DAYS", {"day": bad_days.Day("A day", measure, planned or len(ours))}),
          mock.patch("sys.argv", ["bad_days.py", "--build", build, sys.executable])):
        for program in "daemon/pandod", "tools/pando":
            pathlib.Path(build, program).mkdir(parents=True)
        try:
            bad_days.main()
        except SystemExit as end:
            return end.code


class Verdict(unittest.TestCase):
    def test_a_large_loss_fails_in_any_column(self):
        for key in "p99", "stop_s", "first_byte_s", "backup_s":
            self.assertEqual((status(key, [241] * 3, [4.7] * 3, 1), status(key, [4.7], [241])), (1, 0), key)
        self.assertEqual(status("per_second", [50, 55, 60], [90, 100, 110]), 1)

    def test_overlapping_rounds_pass(self):
        self.assertEqual(status("per_second", [50, 55, 95], [90, 100, 110]), 0)
        self.assertEqual(status("p99", [5, 50, 60], [4, 5, 6]), 0)

    def test_one_slow_round_is_judged_with_two_more(self):
        self.assertEqual(status("first_byte_s", [1.24, 0.52, 0.62], [0.34, 0.58, 1.08], 1), 0)

    def test_more_rounds_excuse_no_fault(self):
        self.assertEqual(status("failures", [1, 0, 0], [0, 0, 0], 1), 1)

    def test_a_multiple_of_a_short_time_passes(self):
        self.assertEqual(status("stop_s", [0.3], [0.1]), 0)

    def test_only_our_own_timeout_fails(self):
        self.assertEqual(status("p99", [5, 5], [5, None]), 0)
        self.assertEqual(status("p99", [5, 5], [None]), 0)
        self.assertEqual(status("p99", [5, None], [5, 5]), 1)

    def test_only_our_own_faults_fail(self):
        self.assertEqual(status("disconnections", [0, 0, 1], [9, 9, 9]), 1)
        self.assertEqual(status("disconnections", [0, 0, 0], [9, 9, 9]), 0)
