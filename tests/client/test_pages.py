#!/usr/bin/env python3
"""The manual pages of libpando: each function is in the NAME of one page, each result is explained, and each example
compiles and prints what the page says. An example is a block with a main; what it prints stands behind "It prints".
Servers that it names are replaced by the test's own."""

import os
import re
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path[:0] = [os.path.join(os.path.dirname(HERE), "lib/python")]

import pandotest  # noqa: E402

MAN = os.path.join(pandotest.ROOT, "man")
INCLUDES = [os.path.join(pandotest.ROOT, library, "include") for library in ("common", "libclient", "recipes")]
PATIENCE = 300
PRINTS = re.compile(r"\n\nIt prints:?\n\n```\w*\n(.*?)^```", re.M | re.S)
BLOCK = re.compile(r"^```c\n(.*?)^```$", re.M | re.S)


def pages():
    """Name and text of each page of section 3."""
    for name in sorted(os.listdir(MAN)):
        if name.endswith(".3.md"):
            with open(os.path.join(MAN, name), encoding="utf-8") as page:
                yield name, page.read()


def headers():
    text = ""
    for folder in INCLUDES:
        # libevent.h is a binding, all of it inline
        for name in sorted(set(os.listdir(os.path.join(folder, "pando"))) - {"libevent.h"}):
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


def names(t):
    declared = {m for m in re.findall(r"\b(pando_\w+)\(", headers()) if not m.endswith("_fn")}
    where = {}
    for name, text in pages():
        for function in re.findall(r"pando_\w+", text[text.index("## NAME") : text.index(" -")]):
            where.setdefault(function, []).append(name)
    for function in sorted(declared | set(where)):
        t.eq(len(where.get(function, [])), 1 if function in declared else 0,
             "%s: pages that have it in their NAME (%s)" % (function, where.get(function)))


def parameters(text):
    """The parameters of each function that the text declares."""
    return {name: [" ".join(one.split()) for one in listed.split(",")]
            for name, listed in re.findall(r"\bint (pando_\w+)\(([^)]*)\);", text)}


def asynchronous_forms(t):
    """One whose prototype is left out must follow the rule in libpando(3)."""
    declared = parameters(headers())
    for name, text in pages():
        for function in set(re.findall(r"pando_\w+_async", text[:text.index(" -")])) - set(parameters(text)):
            *same, callback, _ = declared[function]
            t.eq(same, [one for one in declared[function.removesuffix("_async")] if "*ret_" not in one], function)
            t.ok("`%s`" % callback.split()[0] in text, "%s names the callback of %s" % (name, function))


def definitions(text):
    """Each struct and callback type, without white space."""
    found = re.findall(r"^typedef [^;{]*\([^;]*;|^struct pando_\w+ \{.*?^\};", text, re.M | re.S)
    return {"".join(one.split()) for one in found}


def declarations(t):
    source, manual = headers(), "".join(text for _, text in pages())
    t.ok(len(definitions(source)) > 40, "types found in the headers")
    t.eq(definitions(manual) ^ definitions(source), set(), "types that only the pages or only the headers have")
    for prototype in re.findall(r"^\w[\w *]*\bpando_\w+\([^;{`]*\);", manual, re.M):
        if not prototype.startswith("pando_"):
            t.ok("".join(prototype.split()) in "".join(source.split()), "no header declares " + prototype)


def results(t):
    page = " ".join(dict(pages())["pando_text.3.md"].split())
    declared = re.findall(r"\bPANDO_(\w+) = (?:0|-\d+)\b", headers().split("enum pando_result")[1].split("}")[0])
    t.ok(len(declared) > 30, "results found in the header")
    with open(os.path.join(pandotest.ROOT, "schema", "errors.def"), encoding="utf-8") as file:
        texts = dict(re.findall(r"^  -?\d+\s+([A-Z0-9_]+): (.*)$", file.read().split("codes pando:")[0], re.M))
    for name in declared:
        text = texts.get(name, "not in errors.def")
        t.ok("- `PANDO_%s`\\ %s." % (name, text[0].upper() + text[1:]) in page, "PANDO_%s: %s" % (name, text))


def example(t, server, where, program, prints):
    if not t.ok(prints is not None, "%s: the page does not say what its example prints" % where):
        return
    with tempfile.TemporaryDirectory(prefix="pando-test-") as own:
        source, binary = os.path.join(own, "example.c"), os.path.join(own, "example")
        with open(source, "w", encoding="utf-8") as file:
            # a busy machine gets more time than the page's reader
            file.write(program.replace("127.0.0.1:2181", server.hosts).replace("10000", "100000"))
        library = os.environ["PANDO_LIBRARY"]
        command = ["cc", "-Wall", "-Wextra", "-Wno-unused-parameter", "-Werror",
                   *("-I" + folder for folder in INCLUDES), "-o", binary, source]
        done = subprocess.run(command + [library, "-Wl,-rpath," + os.path.dirname(library)], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, check=False)
        if not t.eq(done.returncode, 0, "%s compiles: %s" % (where, done.stdout.decode())):
            return
        done = subprocess.run([binary], stdout=subprocess.PIPE, timeout=PATIENCE, check=False)
        t.eq(done.returncode, 0, "%s: status" % where)
        t.eq(done.stdout.decode(), prints, "%s prints" % where)


def run_examples(t):
    with t.server() as server:
        count = 0
        for name, text in pages():
            for program, prints in examples(text):
                example(t, server, name, program, prints)
                count += 1
        t.ok(count >= 9, "there are examples")


def main():
    options, server_class = pandotest.arguments(__doc__)
    runner = pandotest.Runner(options, server_class)
    runner.run("every function has a page", names)
    runner.run("asynchronous forms follow the rule", asynchronous_forms)
    runner.run("types and prototypes are those of the headers", declarations)
    runner.run("every result is explained", results)
    runner.run("the examples do what they say", run_examples)
    runner.finish()


if __name__ == "__main__":
    main()
