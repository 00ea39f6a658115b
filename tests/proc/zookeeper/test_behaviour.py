"""What people's ZooKeeper clients rely on, checked on a bare socket: see the files in behaviour/.

With --zookeeper the same checks run against Debian's ZooKeeper: where both agree, the expectation
is real.
"""


import pytest

import behaviour
from variants import Variant

# In the order in which their cases run.
# isort: off
import behaviour.handshake  # noqa: F401
import behaviour.auth  # noqa: F401
import behaviour.frames  # noqa: F401
import behaviour.watches  # noqa: F401
import behaviour.newer  # noqa: F401
import behaviour.paths  # noqa: F401
import behaviour.operations  # noqa: F401
import behaviour.multi  # noqa: F401
import behaviour.extended  # noqa: F401
import behaviour.quotas  # noqa: F401
import behaviour.limits  # noqa: F401
import behaviour.once  # noqa: F401
import behaviour.transactions  # noqa: F401
import behaviour.sessions  # noqa: F401
import behaviour.monitors  # noqa: F401
import behaviour.words  # noqa: F401

VARIANTS = [
    Variant("plain", pytest.mark.quick, pytest.mark.asan),
    Variant("zookeeper", pytest.mark.apps, zookeeper=True),
]


@pytest.fixture(scope="module")
def server(t):
    with t.server({"maxClientCnxns": 0, "4lw.commands.whitelist": "*"}) as server:
        yield server


@pytest.mark.parametrize("rule, own_server", [pytest.param(*rest, id=name) for name, *rest in behaviour.RULES])
def test_rule(t, server, rule, own_server):
    if server.process.poll() is not None:
        server.restart()
    rule(t, *([] if own_server else [server]))
