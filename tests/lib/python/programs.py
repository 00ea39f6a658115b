"""Programs that run beside a test, whose output can be waited for."""

import signal
import subprocess
import threading

import pandotest

PATIENCE = 300


class Member:
    def __init__(self, program, hosts, recipe, members=1):
        self.recipe = recipe
        self.process = subprocess.Popen([program, hosts, recipe, str(members)], stdout=subprocess.PIPE,
                                        stdin=subprocess.DEVNULL)
        self.output = pandotest.Output(self.process.stdout)

    def rounds(self):
        return sum(line == "ok" for line in self.output.lines)

    def signal(self, which):
        self.process.send_signal(which)

    def wait(self):
        """No SIGCONT to one that ends: the leak sanitizer stops it then, and would wait for that for ever."""
        self.process.wait(PATIENCE)
        self.output.thread.join(PATIENCE)

    def kill(self):
        self.signal(signal.SIGKILL)
        self.wait()


class Program:
    """One that runs, and whose lines can be waited for."""

    def __init__(self, *command):
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stdin=subprocess.DEVNULL)
        self.output = pandotest.Output(self.process.stdout)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def line(self, text):
        return self.output.wait_line(lambda line: text in line, PATIENCE)

    def end(self):
        self.process.wait(PATIENCE)
        self.output.thread.join(PATIENCE)
        return self.process.returncode


def runs(*programs):
    """The numbers of the runs that were written, by all of them."""
    return sorted(int(line.rsplit(" ", 1)[1]) for p in programs for line in p.output.lines if ": run " in line)


class Service:
    """Somebody else's server. Usable in `with`, which kills it, and shows its last lines if the test has failed."""

    def __init__(self, command, stdin=subprocess.DEVNULL, **options):
        self.process = subprocess.Popen(command, stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                        **options)
        self.output = pandotest.Output(self.process.stdout)

    def __enter__(self):
        pandotest.IN_USE.add(self)
        return self

    def note_failure(self):
        print("\n#   ".join(["# %s said last:" % type(self).__name__, *self.output.lines[-30:]]), flush=True)

    def __exit__(self, kind, *_):
        pandotest.IN_USE.discard(self)
        self.kill()
        if kind is not None:
            self.note_failure()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def wait_until(self, condition, what):
        """The condition's value. Fails at once if the process ends."""
        def holds():
            assert self.process.poll() is None, "status %d while waiting for %s" % (self.process.returncode, what)
            return condition()
        return pandotest.wait_until(holds, what, PATIENCE, pause=0.2)


class Supervisor:
    """Keeps a Service running, as systemd does with Restart=always. `runs` has all that start() has returned."""

    def __init__(self, start, pause_s):
        self.runs, self.closed, self.hurry = [start()], False, threading.Event()
        self.changed = threading.Condition()
        threading.Thread(target=self._keep_running, args=(start, pause_s), daemon=True).start()

    def _keep_running(self, start, pause_s):
        while True:
            self.runs[-1].process.wait()
            self.hurry.wait(pause_s)
            with self.changed:
                if self.closed:
                    return
                self.hurry.clear()
                self.runs.append(start())
                self.changed.notify_all()

    def restart(self, stop_signal):
        """Without the pause. Returns when the next run has started."""
        with self.changed:
            last = self.runs[-1]
            self.hurry.set()
            last.process.send_signal(stop_signal)
            assert self.changed.wait_for(lambda: self.runs[-1] is not last, PATIENCE), "it ignores the signal"

    def close(self):
        with self.changed:
            self.closed = True
            self.hurry.set()
            self.runs[-1].kill()
