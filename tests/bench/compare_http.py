"""For `compare`: keep-alive reads over HTTP, measured by wrk, from pando and from an nginx with a constant reply."""

import contextlib
import math
import os
import re
import subprocess
from collections.abc import Callable
from typing import Any

import pandotest
import zkwire

VALUE = "x" * 128


class Nginx(pandotest.Server):
    """One worker, no access log."""

    def command(self) -> list[str]:
        config = os.path.join(self.folder, "nginx.conf")
        temporary = "".join(f"{kind}_temp_path {self.folder}/{kind}; "
                            for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        with open(config, "w", encoding="utf-8") as out:
            out.write(f"daemon off; master_process off; pid {self.folder}/pid; events {{}}\n"
                      f"http {{ access_log off; keepalive_requests 100000000; {temporary}\n"
                      f"server {{ listen {self.hosts}; return 200 {VALUE}; }} }}\n")
        return ["nginx", "-e", "stderr", "-p", self.folder, "-c", config]

    def ready(self) -> bool:
        pandotest.wait_until(lambda: self.process.poll() is not None or self.probe(), "nginx")
        return self.process.poll() is None

    def probe(self) -> bool:
        with contextlib.suppress(ConnectionError), zkwire.connect(self.address):
            return True
        return False


def wrk(url: str, seconds: float) -> float:
    """Requests a second on 64 connections."""
    text = subprocess.run(["wrk", "-t1", "-c64", f"-d{math.ceil(seconds)}s", url], capture_output=True, text=True,
                          check=True).stdout
    rate = re.search(r"Requests/sec:\s*([\d.]+)", text)
    if rate is None or "Non-2xx" in text or "Socket errors" in text:
        raise RuntimeError("wrk has met errors:\n" + text)
    return float(rate[1])


def reads(query: str) -> Callable[[Any], dict[str, float]]:
    """A measurement, as compare_rows has them."""
    def measure(group: Any) -> dict[str, float]:
        server = group.servers[0]
        if group.kind != "nginx":
            with server.client() as client:
                client.call("create", "/read", VALUE.encode())
        address = server.settings.get("httpAddress", server.hosts)
        return {"per_second": wrk(f"http://{address}/v1/nodes/read{query}", group.scale.seconds)}
    return measure
