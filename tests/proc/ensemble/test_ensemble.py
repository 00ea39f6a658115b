#!/usr/bin/env python3
"""Ensembles of three real servers, hurt under load in every way that a test can: see the files in
trials/. Nothing that was acknowledged may be lost or doubled, and every history has to be
linearizable.

What cuts wires or fills disks runs in namespaces of its own, with --spaces; where that is not
permitted, it is skipped. With --zookeeper the same trials run on an ensemble of ZooKeeper's.
"""

import os
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path[:0] = [HERE, os.path.join(HERE, "../..", "lib/python"), os.path.join(HERE, "../zookeeper")]

import ensemble  # noqa: E402
import pandotest  # noqa: E402
import sweep  # noqa: E402
import trials  # noqa: E402
import trials.crashes  # noqa: E402,F401
import trials.partitions  # noqa: E402,F401
import trials.sessions  # noqa: E402,F401
import trials.standing  # noqa: E402,F401
import trials.storm  # noqa: E402,F401
import trials.disks  # noqa: E402,F401
import trials.members  # noqa: E402,F401
import trials.one_tree  # noqa: E402,F401
import trials.edits  # noqa: E402,F401
import trials.bootstrap  # noqa: E402,F401
import trials.care  # noqa: E402,F401

# Logs that are short, so that whoever was away needs the state; and that is written all the time.
SETTINGS = {"stateIntervalMs": 50, "logSegmentBytes": 2 << 20, "logRetainBytes": 0,
            "jute.maxbuffer": 200000}


class Runner(pandotest.Runner):
    """Keeps an ensemble for the trials that share one."""

    shared = None

    @property
    def rounds(self):
        return self.options.rounds

    def ensemble(self, settings=None, **kwargs):
        return ensemble.Ensemble(self.server_class,
                                 settings={**({} if self.real else SETTINGS), **(settings or {})},
                                 **kwargs)

    def close(self):
        if self.shared:
            self.shared.close()
        self.shared = None

    def trial(self, rule):
        """Runs one; what it broke is mended, or thrown away."""
        if rule.own:
            self.close()
            self.run(rule.name, rule.function)
            return

        def whole(t):
            if not self.shared:
                self.shared = self.ensemble()
            rule.function(t, self.shared)
            self.shared.mend()
        before = self.failed_tests
        self.run(rule.name, whole)
        if self.failed_tests > before and self.shared:
            for server in self.shared:
                print("# server %d said:\n%s" % (server.number, server.stderr()[-3000:]), flush=True)
                server.keep = bool(os.environ.get("PANDO_KEEP"))
            self.close()


def more(parser):
    parser.add_argument("--spaces", action="store_true",
                        help="the trials that need namespaces; else the others")
    parser.add_argument("--module", help="faulty_disk.so, for disks that are slow")
    parser.add_argument("--rounds", type=int, default=1, help="how often each trial hurts; default 1")
    parser.add_argument("--seed", type=int, help="of the storm, to throw the same dice again")
    parser.add_argument("--seconds", type=float, default=0,
                        help="begin again with all trials until so much time has passed")


def main():
    options, server_class = pandotest.arguments(__doc__, more)
    if options.spaces:
        ensemble.enter()
        if ensemble.uncuttable:
            pandotest.lacks_privilege(ensemble.uncuttable)
    runner = Runner(options, server_class)
    deadline = time.monotonic() + options.seconds
    rules = sorted((rule for rule in trials.RULES if rule.spaces == options.spaces), key=lambda rule: rule.own)
    try:
        while True:
            for rule in sweep.part(rules):
                runner.trial(rule)
            if time.monotonic() >= deadline or runner.failed_tests:
                break
    finally:
        runner.close()
    runner.finish()


if __name__ == "__main__":
    main()
