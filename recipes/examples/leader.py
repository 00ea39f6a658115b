"""An election and a fenced write with kazoo. Exits when it loses its session, for a service manager to restart it.

Usage: python3 leader.py SERVERS CA_FILE USER PASSWORD_FILE PATH [CERT_FILE]
"""

import contextlib
import os
import pathlib
import signal
import socket
import ssl
import sys
import time

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import CancelledError, ConnectionLoss, NoNodeError, SessionExpiredError
from kazoo.handlers.threading import SequentialThreadingHandler
from kazoo.recipe.lock import Lock


class TlsHandler(SequentialThreadingHandler):  # type: ignore[misc]
    """Trusts one CA. With use_ssl=True, kazoo would send the password to anybody who has a public certificate."""

    def __init__(self, ca_file: str, cert_file: str) -> None:
        super().__init__()
        self.ca_file, self.cert_file = ca_file, cert_file
        self.read_files()  # to report a wrong name at once

    def read_files(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.ca_file)
        if self.cert_file:
            context.load_cert_chain(self.cert_file)
        return context

    def create_connection(self, address: tuple[str, int], hostname: str, timeout: float, **_: object) -> socket.socket:
        plain = super().create_connection(address, timeout=timeout)
        return self.read_files().wrap_socket(plain, server_hostname=hostname)


def lead(client: KazooClient, lock: Lock, state: str) -> None:
    node = f"{lock.path}/{lock.node}"
    stat = client.retry(client.exists, node)
    if stat is None:
        return
    # Every later leader has a higher token. Send it with each write to another store.
    token = stat.czxid
    while not lock.cancelled:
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
    if len(sys.argv) not in (6, 7):
        sys.exit(__doc__)
    servers, ca_file, user, password_file, path, cert_file = [*sys.argv, ""][1:7]
    password = user and pathlib.Path(password_file).read_text(encoding="utf-8").strip()
    client = KazooClient(servers, timeout=int(os.environ.get("SESSION_SECONDS", "10")),
                         handler=TlsHandler(ca_file, cert_file) if ca_file else None,
                         auth_data=[("digest", f"{user}:{password}")] if user else None,
                         connection_retry={"max_tries": -1, "max_delay": 1})
    lock = client.Lock(f"{path}/election", socket.gethostname())
    client.add_listener(lambda state: lock.cancel() if state == KazooState.LOST else None)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    try:
        client.start()
        client.ensure_path(f"{path}/state")
        with contextlib.suppress(CancelledError, NoNodeError):
            if lock.acquire():
                lead(client, lock, f"{path}/state")
    finally:
        # This resigns, by closing the session. Unlike lock.release(), it does not wait for the end of an outage.
        client.stop()
    sys.exit("no longer the leader or a standby")


if __name__ == "__main__":
    main()
