"""Load that makes the history of a server from httpapi.serve lose detail."""

import random

SMALL_HISTORY = {"history.maxBytes": "16m", "unsafeNoFsync": "yes"}


def flood(server, path):
    """Sets the node until a SMALL_HISTORY has thinned its changes, and returns a zxid at which its data are unknown.
    Its last value is "last"."""
    rand = random.Random(1)
    with server.client() as client:
        zxids = [client.call("set", path, rand.randbytes(50000)).zxid for _ in range(600)]
        client.must("set", path, b"last")
    return next(zxid for zxid in zxids if server.api.get("/history/nodes%s?at=%d" % (path, zxid)).status == 409)
