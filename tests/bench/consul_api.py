#!/usr/bin/env python3
"""consul_api.py: Consul's KV API on three pandods and on three Consul servers, all durable. Figures are medians of
alternating rounds, while the other system idles. It needs wrk, and the Consul that tools/test --apps installs.

It prints a Markdown table. The last column says how many times better pando is."""

import contextlib
import pathlib
import re
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib/python"))

import consul_cluster  # noqa: E402
import pandotest  # noqa: E402

CONNECTIONS, QUERIES = 64, 1000
SETTLE_S = 0.5  # for the queries to begin waiting
# Each value is new, since neither server stores one that is not.
PUTS = """local n = 0
function request()
  n = n + 1
  return wrk.format("PUT", "/v1/kv/bench/" .. n % 1000, nil, string.format("%064d%064d", n, os.time()))
end"""


def writes_per_second(client, seconds):
    with tempfile.NamedTemporaryFile("w") as script:
        print(PUTS, file=script, flush=True)
        report = subprocess.check_output(["wrk", "-t1", "-c%d" % CONNECTIONS, "-d%ds" % seconds, "-s", script.name,
                                          "http://" + client.address], text=True)
    assert "Non-2xx" not in report and "errors" not in report, report
    return float(re.search(r"Requests/sec:\s*(\S+)", report)[1])


def wake_ms(client, _):
    """From sending a write until all queries on its key have their answers."""
    client.put("watched", "before")
    index = client.entry("watched")["ModifyIndex"]
    query = b"GET /v1/kv/watched?raw&index=%d HTTP/1.1\r\nHost: localhost\r\n\r\n" % index
    with contextlib.ExitStack() as stack:
        waiting = [stack.enter_context(client.socket()) for _ in range(QUERIES)]
        for sock in waiting:
            sock.sendall(query)
        writer = stack.enter_context(client.socket())
        time.sleep(SETTLE_S)
        began = time.perf_counter()
        writer.sendall(b"PUT /v1/kv/watched HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\nafter")
        answers = [sock.recv(4096) for sock in waiting]
        ms = 1000 * (time.perf_counter() - began)
    assert all(answer.endswith(b"after") for answer in answers), set(answers)
    return ms


def more_options(parser):
    parser.add_argument("--seconds", type=int, default=2, help="of each round of writes")
    parser.add_argument("--rounds", type=int, default=5)


def main():
    options, _ = pandotest.arguments(__doc__, more_options)
    if shutil.which("wrk") is None:
        sys.exit("wrk is missing; install the package wrk")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    rows = (("%s blocking queries answered" % f"{QUERIES:,}", wake_ms, "{:.1f} ms"),
            ("PUT of 128 B, %d connections" % CONNECTIONS, writes_per_second, "{:,.0f}/s"))
    print("| Three members, at the leader | pando | Consul | vs. Consul |\n| --- | --- | --- | --- |")
    with consul_cluster.PandoCluster({"tickTime": 2000}) as pando, consul_cluster.ConsulCluster() as consul:
        for name, measure, form in rows:
            rounds = [[measure(cluster.wait_leader().consul, options.seconds) for cluster in (pando, consul)]
                      for _ in range(options.rounds)]
            ours, theirs = (float("%.3g" % statistics.median(column)) for column in zip(*rounds))
            ratio = ours / theirs if form.endswith("/s") else theirs / ours
            cells = name, form.format(ours), form.format(theirs), "%.2gx" % ratio
            print("| %s |" % " | ".join(cells), flush=True)


if __name__ == "__main__":
    main()
