"""Everything that is installed compiles with musl and for aarch64, and needs no
glibc function newer than the oldest supported release."""
import glob
import json
import os
import re
import shlex
import shutil
import subprocess
import tempfile

import pytest

import built
import pandotest

pytestmark = [pytest.mark.slow, pytest.mark.install, pytest.mark.needs("no instruments")]
INSTALLED = [built.library("libclient", "pando"), built.library("recipes", "pando-recipes"),
             built.target("tests/sim/sim")]

# clang's name for each platform, and the headers of its C library.
PLATFORMS = {"x86_64-linux-musl": "/usr/include/x86_64-linux-musl",
             "aarch64-linux-gnu": "/usr/aarch64-linux-gnu/include"}
# What the other platforms borrow from this system. The rest of /usr/include is glibc's.
THIRD_PARTY = ["event2", "openssl", "sqlite3.h", "jansson.h", "jansson_config.h", "histedit.h", "editline", "yaml.h",
               "sasl", "gssapi", "krb5", "krb5.h", "et", "com_err.h", "zstd.h", "zlib.h", "zconf.h", "snappy-c.h",
               "nghttp2", "protobuf-c", "linux", "asm", "asm-generic"]
OLDEST_GLIBC = (2, 28)
# Old functions that received a new symbol version: libpthread and libdl were merged into libc in 2.32 to 2.34,
# stat became a real function in 2.33, and 2.38 added C23 variants of the number parsers.
REVERSIONED = re.compile(r"__libc_start_main|[fl]?stat(at)?(64)?|pthread_(?!.*clock(wait|..lock|join))\w+|"
                         r"sem_(?!clock)\w+|dl\w+|__isoc23_\w+|exp2?|log2?|pow|fmod")


def installed_targets(build):
    with open(os.path.join(build, "meson-info", "intro-targets.json"), encoding="utf-8") as file:
        return [t["filename"][0] for t in json.load(file)
                if t["installed"] and t["type"] in ("executable", "shared library")]


def sources_by_flags(build, targets):
    """The C files that the targets are made from, grouped by their preprocessor and warning flags."""
    relative = [os.path.relpath(target, build) for target in targets]
    commands = subprocess.check_output(["ninja", "-C", build, "-t", "commands", *relative], text=True)
    groups, seen = {}, set()
    for command in commands.splitlines():
        words = shlex.split(command)
        if words[-2:-1] == ["-c"] and words[-1] not in seen:
            seen.add(words[-1])
            flags = tuple(w for w in words if w.startswith(("-I", "-D", "-W", "-std=", "--embed-dir=")))
            groups.setdefault(flags, []).append(words[-1])
    return groups


def link_third_party_headers(include):
    for name in THIRD_PARTY:
        for path in glob.glob("/usr/include/" + name) + glob.glob("/usr/include/*-linux-gnu/" + name):
            links = {os.path.join(name, entry): os.path.join(path, entry) for entry in os.listdir(path)} \
                if os.path.isdir(path) else {name: path}
            for link, target in links.items():
                link = os.path.join(include, link)
                os.makedirs(os.path.dirname(link), exist_ok=True)
                if not os.path.lexists(link):
                    os.symlink(target, link)


def compile_errors(build, groups, platform, include):
    compiler = ["clang-22", "--target=" + platform, "-nostdlibinc", "-isystem", PLATFORMS[platform]]
    for flags, files in groups.items():
        # musl's IN6_IS_ADDR macros cast const away.
        done = subprocess.run([*compiler, "-fsyntax-only", *flags, "-Wno-cast-qual", "-Werror", "-idirafter", include,
                               *files], cwd=build, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            yield "%s:\n%s" % (platform, done.stderr)


def new_glibc_symbols(target):
    symbols = subprocess.check_output(["nm", "-D", "--undefined-only", target], text=True)
    for name, major, minor in re.findall(r"(\w+)@GLIBC_(\d+)\.(\d+)", symbols):
        if (int(major), int(minor)) > OLDEST_GLIBC and not REVERSIONED.fullmatch(name):
            yield "%s calls %s, which needs glibc %s.%s" % (os.path.basename(target), name, major, minor)


def test_portable():
    build = str(built.DIRECTORY)
    if shutil.which("clang-22") is None or not all(map(os.path.isdir, PLATFORMS.values())):
        pandotest.skip("clang-22, musl-dev or libc6-dev-arm64-cross is not installed")
    targets = installed_targets(build)
    groups = sources_by_flags(build, targets)
    assert any(file.endswith("rt_crc32c.c") for files in groups.values() for file in files), "no sources found"
    problems = [problem for target in targets for problem in new_glibc_symbols(target)]
    with tempfile.TemporaryDirectory(prefix="pando-include-") as include:
        link_third_party_headers(include)
        for platform in PLATFORMS:
            problems += compile_errors(build, groups, platform, include)
    assert not problems, "\n".join(problems)
