"""The commands of the last release and of this build take turns at one lock, while a test upgrades the ensemble."""

import collections
import contextlib
import subprocess
import tempfile
import threading

import attached
import command
import pandotest
import releases

OVERLAP = 99


@contextlib.contextmanager
def shared(t, target):
    """Yields a function that takes a step's name, and checks that both still get turns and never had one together."""
    tools = releases.tool(t), command.TOOL
    statuses, is_over = {tool: collections.Counter() for tool in tools}, threading.Event()

    def take_turns(tool, witness):
        job = "flock", "--nonblock", "--conflict-exit-code", str(OVERLAP), witness, "sleep", "0.2"
        while not is_over.is_set():
            done = subprocess.run([*target.prefix, tool, "lock", "-w", "60s", target.root + "/shared", "--", *job],
                                  env=target.environment(), capture_output=True, check=False)
            statuses[tool][done.returncode] += 1

    def check(step):
        for counts in statuses.values():
            turns = counts[0]
            pandotest.wait_until(lambda: counts[0] > turns + 2, f"turns after {step}", attached.PATIENCE)
            t.eq(counts[OVERLAP], 0, f"turns beside another holder, until after {step}")

    with tempfile.NamedTemporaryFile() as witness:
        threads = [threading.Thread(target=take_turns, args=(tool, witness.name)) for tool in tools]
        for thread in threads:
            thread.start()
        try:
            yield check
        finally:
            is_over.set()
            for thread in threads:
                thread.join()
            print("# the exit statuses of the old and the new command:", *map(dict, statuses.values()), flush=True)
