"""An election and a fenced write with kazoo. Exits when it no longer leads, for a service manager to restart it.

Usage: python3 leader.py SERVERS CA_FILE USER PASSWORD_FILE PATH
"""

import pathlib
import socket
import sys
import time

from kazoo.client import KazooClient  # type: ignore[import]
from kazoo.exceptions import ConnectionLoss, SessionExpiredError  # type: ignore[import]


def lead(client: KazooClient, node: str, state: str) -> None:
    stat = client.retry(client.exists, node)
    if stat is None:
        return
    # Every later leader has a higher token. Send it with each write to another store.
    token = stat.czxid
    while True:
        time.sleep(1)
        # While disconnected, start no work: another process may lead by now.
        if not client.connected:
            print("disconnected; waiting", file=sys.stderr)
            continue
        # The server applies the write only if our node still exists.
        write = client.transaction()
        write.check(node, -1)
        write.set_data(state, str(token).encode())
        try:
            results = write.commit()
        except ConnectionLoss:
            # It may or may not have been applied. This one is safe to repeat.
            continue
        except SessionExpiredError:
            return
        # kazoo returns a transaction's errors instead of raising them.
        if any(isinstance(result, Exception) for result in results):
            print("the write was refused:", results, file=sys.stderr)
            return
        print("wrote with token", token, flush=True)


def main() -> None:
    if len(sys.argv) != 6:
        sys.exit(__doc__)
    servers, ca, user, password_file, path = sys.argv[1:]
    password = pathlib.Path(password_file).read_text(encoding="utf-8").strip()
    client = KazooClient(servers, timeout=10, use_ssl=True, ca=ca, auth_data=[("digest", f"{user}:{password}")],
                         connection_retry={"max_tries": -1, "max_delay": 1})
    client.start()
    try:
        client.ensure_path(f"{path}/state")
        election = client.Election(f"{path}/election", socket.gethostname())
        election.run(lambda: lead(client, f"{path}/election/{election.lock.node}", f"{path}/state"))
    finally:
        client.stop()
    sys.exit("no longer the leader")


if __name__ == "__main__":
    main()
