#!/usr/bin/env python3
"""test_once.py [--zookeeper] [--operations N] [--kills N] [--expire N]: exactly once, shown with libpando (once.c).

Writes go through a proxy that loses answers and cuts connections, while the server is killed and started again; what
was acknowledged must be what was applied. ZooKeeper leaves some outcomes unknown, and then that is what must be said.
"""

import os
import re
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib/python")]

import pandotest  # noqa: E402


def more(parser):
    parser.add_argument("--program", default=os.environ.get("PANDO_CLIENT_ONCE"), help="the built client_once")
    parser.add_argument("--operations", type=int, default=400, help="of each of the four clients")
    parser.add_argument("--kills", type=int, default=3, help="kill -9 of the server so many times")
    parser.add_argument("--expire", type=int, default=0, help="let all sessions expire so many times")


def main():
    options, server_class = pandotest.arguments(__doc__, more)
    runner = pandotest.Runner(options, server_class)

    def run(t, kills, *args):
        with t.server({"maxClientCnxns": 0}) as server:
            command = [options.program, server.hosts, "--operations", str(options.operations), *args]
            if server.real:
                command.append("--zookeeper")
            with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
                output = pandotest.Output(process.stdout)
                killed = 0
                for kill in range(kills):
                    # At some progress of the writes, whatever time that takes; in the end there are about as many
                    # nodes as operations of one client.
                    enough = options.operations * (kill + 1) // (kills + 1)
                    pandotest.wait_until(lambda: process.poll() is not None or progress(server) > enough,
                                         "progress", 3600)
                    if process.poll() is None:
                        server.restart()
                        killed += 1
                status = process.wait(3600)
                output.thread.join()
            print("".join("# %s\n" % line for line in output.lines) + "# killed %d times" % killed, flush=True)
            t.eq(status, 0, "status")
            total = re.search(r"acknowledged (\d+), applied (\d+), unknown (\d+)", output.text())
            if t.ok(total is not None, "a sum"):
                known, applied, unknown = map(int, total.groups())
                if server.real:
                    t.ok(unknown > 0 and known <= applied <= known + 2 * unknown, "outcomes stay unknown")
                else:
                    t.ok(known == applied and unknown == 0, "acknowledged is applied")

    def progress(server):
        """Nodes that are there."""
        text = server.word("srvr")
        return int(re.search(r"Node count: (\d+)", text).group(1))

    if server_class.real:
        runner.run("ZooKeeper: outcomes stay unknown when answers are lost", run, 0)
    else:
        runner.run("lost answers and broken connections: all is applied once, events come once", run, 0, "--watch")
        if options.kills:
            runner.run("the same while the server is killed", run, options.kills)
        if options.expire:
            runner.run("the same while sessions expire", run, 0, "--expire", str(options.expire))
    runner.finish()


if __name__ == "__main__":
    main()
