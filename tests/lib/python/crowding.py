"""Hundreds of clients with large requests or replies at once."""

import pathlib
import selectors
import subprocess

PATIENCE = 600


def call_together(requests):
    """Sends each client's request, and returns the replies' errors. One loop serves the sockets in turn: among
    hundreds of Python threads, one can be starved for seconds, and then it is a stalled client."""
    with selectors.DefaultSelector() as selector:
        for client, request in requests.items():
            selector.register(client.sock, selectors.EVENT_WRITE, (client, memoryview(request)))
        while selector.get_map():
            ready = selector.select(PATIENCE)
            assert ready, "nobody is served"
            for key, _ in ready:
                client, unsent = key.data
                if unsent:
                    unsent = unsent[client.sock.send(unsent[:65536]):]
                    selector.modify(client.sock, key.events if unsent else selectors.EVENT_READ, (client, unsent))
                    continue
                data = client.sock.recv(65536)
                assert data, "a healthy client was closed"
                client.input += data
                if len(client.input) >= 4 + int.from_bytes(client.input[:4], "big"):
                    selector.unregister(client.sock)
    return {client.recv().err for client in requests}


def use_reno():
    """For new sockets in the current namespace of wires.py. BBR can mistake a narrow wire for a policer, and then
    sends a few kbit/s for minutes."""
    pathlib.Path("/proc/sys/net/ipv4/tcp_congestion_control").write_text("reno")


def narrow_wire(number, mbit):
    """The bridge of wires.py sends that namespace so much, and drops what would queue for more than 100 ms."""
    subprocess.run(["tc", "qdisc", "add", "dev", f"wire{number}", "root", "tbf", "rate", f"{mbit}mbit", "burst", "128k",
                    "latency", "100ms"], check=True, env={"PATH": "/usr/sbin:/sbin:/usr/bin"})
