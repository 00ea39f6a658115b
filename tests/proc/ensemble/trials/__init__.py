"""What an ensemble promises, tried on real processes: one file per kind of misfortune.

A trial is a function (t, e): the checks and an ensemble of three, whole, that it shares with the
others; whatever it breaks is mended behind it. It is registered with `@rule("...")` under the name
of the rule that it checks. A trial that cuts wires or fills disks needs namespaces and says
`spaces=True`; one that makes its ensemble itself says `own=True`, and is called with the checks only.
"""

import collections

Rule = collections.namedtuple("Rule", "name function spaces own")
RULES = []


def rule(name, spaces=False, own=False):
    """Registers a trial."""
    def register(function):
        RULES.append(Rule(name, function, spaces, own))
        return function
    return register
