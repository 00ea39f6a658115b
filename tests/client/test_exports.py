"""What the headers declare, what the map lists and what the library exports is the same."""

import re
import subprocess

import pytest

import built

LIBRARIES = [built.library("libclient", "pando"), built.library("recipes", "pando-recipes")]


@pytest.mark.parametrize("library, version_map, headers", [
    pytest.param(LIBRARIES[0], built.ROOT / "libclient/libpando.map",
                 [built.ROOT / "libclient" / name for name in
                  ("sync/sy_guard.h", "include/pando/pando.h", "include/pando/history.h")],
                 id="libpando"),
    pytest.param(LIBRARIES[1], built.ROOT / "recipes/libpando-recipes.map",
                 list(built.ROOT.glob("recipes/include/pando/*.h")), id="libpando-recipes"),
])
def test_exports(library, version_map, headers):
    declared = set()
    for header in headers:
        with open(header, encoding="utf-8") as file:
            text = re.sub(r"/\*.*?\*/", "", file.read(), flags=re.S)
        declared |= {m for m in re.findall(r"\b(pando_\w+)\(", text) if not m.endswith("_fn")}
    with open(version_map, encoding="utf-8") as file:
        text = re.sub(r"/\*.*?\*/", "", file.read(), flags=re.S)
    versions = dict.fromkeys(re.findall(r"^(PANDO_[\d.]+) \{", text, re.M))
    listed = re.findall(r"^\t(pando_\w+);$", text, re.M)
    done = subprocess.run(["nm", "-D", "--defined-only", library], capture_output=True, text=True, check=True)
    exported = {line.split()[2] for line in done.stdout.splitlines()}
    functions = {name.split("@")[0] for name in exported} - set(versions)
    findings = ["%s is in the map twice" % name for name in sorted(set(listed)) if listed.count(name) > 1]
    for what, names in (("the map", set(listed)), ("the library's exports", functions)):
        findings += ["%s is in %s, but not in a header" % (name, what) for name in sorted(names - declared)]
        findings += ["%s is in a header, but not in %s" % (name, what) for name in sorted(declared - names)]
    findings += ["%s has no version" % name for name in sorted(exported) if "@" not in name and name not in versions]
    assert declared and not findings
