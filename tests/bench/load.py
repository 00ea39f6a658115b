"""Runs pando bench against a group of servers."""

import contextlib
import json
import subprocess


class Group:
    """Servers of one kind that run together: one, or an ensemble. `pando` is the command's path, and `login` its
    options for TLS."""

    def __init__(self, kind, servers, ensemble, scale, pando, login=()):
        self.kind, self.servers, self.ensemble = kind, list(servers), ensemble
        self.scale, self.pando, self.login = scale, pando, login

    def command(self, load, *options, among=None):
        """among: the servers that get the load, if not all."""
        hosts = ",".join(server.hosts for server in among or self.servers)
        return [self.pando, "-s", hosts, *self.login, "-o", "json", "bench", *map(str, options), load]

    def bench(self, load, *options, among=None):
        """The result, with the CPU time of all servers. A wrong reply raises an exception."""
        pids = ",".join(str(server.process.pid) for server in self.servers)
        return json.loads(subprocess.check_output(self.command(load, "--pid", pids, *options, among=among)))

    @contextlib.contextmanager
    def running(self, load, *options, among=None):
        """The process of a load that lasts until its input ends."""
        with subprocess.Popen(self.command(load, *options, among=among), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              bufsize=0) as process:
            try:
                yield process
                if process.returncode is None:
                    process.communicate()
            finally:
                process.kill()


def in_ms(found: dict) -> dict:
    """A result, with its percentiles in milliseconds under keys such as "p99"."""
    return {**found, **{share: us / 1000 for share, us in found["latency_us"].items()}}


def period(probe):
    """The result of a running probe since the last one."""
    probe.stdin.write(b"\n")
    return json.loads(probe.stdout.readline())
