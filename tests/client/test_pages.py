"""The manual pages of libpando: each public name is on one, and each example compiles and prints what the page says.
An example is a block with a main; what it prints stands behind "It prints". Servers that it names are replaced by the
test's own."""

import os
import re
import subprocess
import tempfile

import pytest

import built
import manual
import pandotest

pytestmark = pytest.mark.no_asan
LIBRARY = built.library("libclient", "pando")

INCLUDES = [os.path.join(pandotest.ROOT, library, "include") for library in ("common", "libclient", "recipes")]
PATIENCE = 300
PRINTS = re.compile(r"\n\nIt prints:?\n\n```\w*\n(.*?)^```", re.M | re.S)
BLOCK = re.compile(r"^```c\n(.*?)^```$", re.M | re.S)


def pages():
    """Name and text of each page of section 3."""
    return [(name, text) for name, text in manual.pages().items() if name.endswith(".3.md")]


def headers():
    text = ""
    for folder in INCLUDES:
        for name in sorted(os.listdir(os.path.join(folder, "pando"))):
            with open(os.path.join(folder, "pando", name), encoding="utf-8") as file:
                text += re.sub(r"/\*.*?\*/", "", file.read(), flags=re.S)
    return text


def examples(text):
    """Each program, and what it is said to print."""
    for m in BLOCK.finditer(text):
        if "int main(" not in m[1]:
            continue
        after = PRINTS.match(text, m.end())
        yield m[1], after[1] if after else None


def test_names(t):
    """Every public name is on a page.

    Catches a declaration that the parser of man/from_headers.py overlooks."""
    name = re.compile(r"\b(?:pando|PANDO)_\w+\b(?<!_)(?<!_H)")
    declared = set(name.findall(headers()))
    t.ok(len(declared) > 400, "names found in the headers")
    t.eq(declared - set(name.findall("".join(text for _, text in pages()))), set(), "names that are on no page")


def example(t, server, where, program, prints):
    if not t.ok(prints is not None, "%s: the page does not say what its example prints" % where):
        return
    with tempfile.TemporaryDirectory(prefix="pando-test-") as own:
        source, binary = os.path.join(own, "example.c"), os.path.join(own, "example")
        with open(source, "w", encoding="utf-8") as file:
            # a busy machine gets more time than the page's reader
            file.write(program.replace("127.0.0.1:2181", server.hosts).replace("10000", "100000"))
        library = LIBRARY
        command = ["cc", "-Wall", "-Wextra", "-Wno-unused-parameter", "-Werror",
                   *("-I" + folder for folder in INCLUDES), "-o", binary, source]
        done = subprocess.run(command + [library, "-Wl,-rpath," + os.path.dirname(library)], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, check=False)
        if not t.eq(done.returncode, 0, "%s compiles: %s" % (where, done.stdout.decode())):
            return
        done = subprocess.run([binary], stdout=subprocess.PIPE, timeout=PATIENCE, check=False)
        t.eq(done.returncode, 0, "%s: status" % where)
        t.eq(done.stdout.decode(), prints, "%s prints" % where)


def test_run_examples(t):
    """The examples do what they say."""
    with t.server() as server:
        count = 0
        for name, text in pages():
            for program, prints in examples(text):
                example(t, server, name, program, prints)
                count += 1
        t.ok(count >= 9, "there are examples")
