"""Ensembles of three real servers, hurt under load in every way that a test can: see the files in
trials/. Nothing that was acknowledged may be lost or doubled, and every history has to be
linearizable.

What cuts wires or fills disks runs in namespaces of its own, in the variant spaces; where that is not
permitted, it is skipped. With --zookeeper the same trials run on an ensemble of ZooKeeper's.
"""

import contextlib
import itertools
import os
import time

import pytest

import ensemble
import pandotest
import sweep
import trials
from variants import Variant

# In the order in which their cases run.
# isort: off
import trials.crashes  # noqa: F401
import trials.partitions  # noqa: F401
import trials.sessions  # noqa: F401
import trials.standing  # noqa: F401
import trials.storm  # noqa: F401
import trials.disks  # noqa: F401
import trials.members  # noqa: F401
import trials.one_tree  # noqa: F401
import trials.edits  # noqa: F401
import trials.bootstrap  # noqa: F401
import trials.care  # noqa: F401

OPTIONS = {
    "spaces": False,  # the trials that need namespaces; else the others
    "rounds": 1,  # how often each trial hurts
    "seed": None,  # of the storm, to throw the same dice again
    "seconds": 0,  # begin again with all trials until so much time has passed
}
VARIANTS = [
    Variant("plain", parts=3),
    Variant("spaces", pytest.mark.gate(stage="address"), spaces=True),
    Variant("long", pytest.mark.long, pytest.mark.alone, rounds=5, seconds=3600.0),
    Variant("spaces-long", pytest.mark.long, pytest.mark.alone, spaces=True, rounds=5, seconds=3600.0),
]

# Logs that are short, so that whoever was away needs the state; and that is written all the time.
SETTINGS = {"stateIntervalMs": 50, "logSegmentBytes": 2 << 20, "logRetainBytes": 0,
            "jute.maxbuffer": 200000}


@pytest.fixture(scope="module")
def t(t):
    """With what the trials need of it."""
    def make_ensemble(settings=None, **kwargs):
        return ensemble.Ensemble(t.server_class, settings={**({} if t.real else SETTINGS), **(settings or {})},
                                 **kwargs)

    if t.options.spaces:
        ensemble.must_enter()
    t.ensemble, t.rounds = make_ensemble, t.options.rounds
    return t


@pytest.fixture(scope="module")
def shared(t):
    with pandotest.Shared(t, t.ensemble) as shared:
        yield shared


def rules(options):
    return sorted((rule for rule in trials.RULES if rule.spaces == options.spaces), key=lambda rule: rule.own)


def try_rule(t, shared, rule):
    """What it broke is mended, or thrown away."""
    if rule.own:
        shared.close()
        rule.function(t)
        return
    e, has_passed = shared.get(), False
    try:
        rule.function(t, e)
        e.mend()
        has_passed = not t.failures
    finally:
        for server in () if has_passed else e:
            print("# server %d said:\n%s" % (server.number, server.stderr()[-3000:]), flush=True)
            server.keep = bool(os.environ.get("PANDO_KEEP"))


@pytest.mark.parametrize_by("rule", lambda options: {rule.name: rule for rule in sweep.part(options, rules(options))})
def test_trial(t, shared, rule):
    try_rule(t, shared, rule)


@pytest.mark.parametrize_by("seconds", lambda options: {"timed": options.seconds} if options.seconds else {})
def test_all_trials_again_and_again(t, shared, seconds):
    deadline = time.monotonic() + seconds
    for rule in itertools.cycle(sweep.part(t.options, rules(t.options))):
        print(rule.name, flush=True)
        with contextlib.suppress(pytest.skip.Exception):  # test_trial has reported it
            try_rule(t, shared, rule)
        if t.failures or time.monotonic() >= deadline:
            break
