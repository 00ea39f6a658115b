"""Stands in for the image: the Containerfile's entry point, with the programs of this build on its path."""

import json
import os
import pathlib
import subprocess
import tarfile

import command
import pandotest
import zkwire

FOLDER = pathlib.Path(pandotest.ROOT, "tools", "deploy", "container")


def instructions(keyword):
    """The arguments of those instructions of the Containerfile."""
    lines = (FOLDER / "Containerfile").read_text().replace("\\\n", " ").splitlines()
    return [line.split(None, 1)[1] for line in lines if line.startswith(keyword + " ")]


def entry_point():
    sources = {copy.split()[-1]: copy.split()[-2] for copy in instructions("COPY")}
    (installed,) = json.loads(instructions("ENTRYPOINT")[0])
    return os.path.join(pandotest.ROOT, sources[installed])


def environment(variables):
    programs = [os.path.dirname(os.path.abspath(path)) for path in (pandotest.Pandod.path, command.TOOL)]
    sanitizers = {name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}
    return {"PATH": os.pathsep.join([*programs, os.environ["PATH"]]), **sanitizers, **variables}


def run(variables, *arguments):
    """(exit status, standard output and error as one text)"""
    done = subprocess.run([entry_point(), *arguments], env=environment(variables), stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=command.PATIENCE, check=False)
    return done.returncode, done.stdout.decode(errors="replace")


class Container:
    """One that keeps running. Usable in `with`."""

    def __init__(self, variables, *arguments, prefix=()):
        self.process, self.output = pandotest.spawn_server([*prefix, entry_point(), *arguments],
                                                           env=environment(variables))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if pandotest.stops_in_order():
            self.process.stop_in_order()
        self.process.kill()
        self.process.wait()

    def logs(self, text):
        assert self.output.wait_line(lambda line: text in line, zkwire.PATIENCE), f"no {text!r} in {self.output.text()}"

    def stop(self):
        self.process.terminate()
        assert self.process.wait(zkwire.PATIENCE) == 0, self.output.text()


def zookeeper_volume(folder):
    """A data directory that ZooKeeper wrote."""
    with tarfile.open(pathlib.Path(pandotest.ROOT, "tests/proc/zookeeper/recorded/3.8.0-gzip.tar.xz")) as archive:
        archive.extractall(folder)
    return folder / "1"
