"""The build under test: the directory that BUILD names, or else build/ or build-gcc/. PANDO_PANDOD and PANDO_TOOL
name other programs, such as those of a release."""

import functools
import json
import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
_CANDIDATES = [ROOT / name for name in ([os.environ["BUILD"]] if "BUILD" in os.environ else ["build", "build-gcc"])]
DIRECTORY = next((path for path in _CANDIDATES if (path / "build.ninja").exists()), _CANDIDATES[0]).resolve()


class Target(str):
    """The path of a file that ninja makes. pytest builds those that a selected file of tests has among its globals,
    alone or in a list, and those in COMMON."""


def target(name):
    return Target(DIRECTORY / name)


def library(directory, name):
    """Its file is named after the version."""
    return target(f"{directory}/lib{name}.so.{_introspect('projectinfo').get('version', '').partition('-')[0]}")


@functools.cache
def _introspect(subject):
    """Empty before the build is set up, so that the tests can be listed without one."""
    path = DIRECTORY / f"meson-info/intro-{subject}.json"
    return json.loads(path.read_bytes()) if path.exists() else {}


def option(name):
    """None without a build."""
    return next((each["value"] for each in _introspect("buildoptions") if each["name"] == name), None)


@functools.cache
def _files():
    return {file for each in _introspect("targets") for file in each["filename"]}


@functools.cache
def features():
    """What a test may need of the build, by whether it has that."""
    is_sanitized = option("b_sanitize") != "none"
    return {"etcd": target("tests/fuzz/replay_etcd") in _files(),
            "sasl": SLOW_EXIT in _files(),
            "no sanitizer": not is_sanitized,
            "no coverage": not option("b_coverage"),
            "no instruments": not (is_sanitized or option("b_coverage") or option("fuzz")),
            "the usual prefix": option("prefix") == "/usr/local"}


def make(targets):
    """Whether ninja has brought them up to date. It leaves out those that this configuration lacks."""
    names = sorted(os.path.relpath(path, DIRECTORY) for path in set(targets) & _files())
    return subprocess.run(["ninja", "-C", DIRECTORY, "--quiet", *names], stdout=sys.stderr, check=False).returncode == 0


PANDOD = os.path.abspath(os.environ.get("PANDO_PANDOD") or target("daemon/pandod"))
TOOL = os.path.abspath(os.environ.get("PANDO_TOOL") or target("tools/pando"))
SCHEDULER = target("recipes/examples/example_scheduler")

# Faults that are loaded into a server, or put between servers.
DELAY_LINE = target("tests/bench/delay_line")
DETOUR = target("tests/proc/detour.so")
FAULTY_DISK = target("tests/proc/faulty_disk.so")
FULL_SOCKET = target("tests/proc/full_socket.so")
HEAP_COUNTER = target("tests/proc/heap_counter.so")
NO_RANDOM = target("tests/proc/no_random")
OLD_KERNEL = target("tests/proc/old_kernel.so")
POWER_CUT = target("tests/proc/power_cut.so")
SHIFTED_CLOCK = target("tests/proc/shifted_clock.so")
SLOW_EXIT = target("tests/interop/slow_exit.so")

COMMON = [PANDOD, TOOL, SCHEDULER, DELAY_LINE, DETOUR, FAULTY_DISK, FULL_SOCKET, HEAP_COUNTER, NO_RANDOM, OLD_KERNEL,
          POWER_CUT, SHIFTED_CLOCK, SLOW_EXIT]
