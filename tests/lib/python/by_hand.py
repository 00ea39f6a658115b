"""Gives a test script that is run by hand the built files that meson would have named for it."""

import json
import os
import pathlib
import subprocess
import sys


def complete(root):
    """Adds to the environment and to sys.argv, and builds what is missing. What the caller gave stays."""
    if "MALLOC_PERTURB_" in os.environ or "MESON_TEST_ITERATION" in os.environ:  # meson sets one of these
        return
    names = [os.environ["BUILD"]] if "BUILD" in os.environ else ["build", "build-gcc"]
    builds = (pathlib.Path(root, name).resolve() for name in names)
    build = next((path for path in builds if (path / "meson-info/intro-tests.json").exists()), None)
    if build is None:
        return
    tests, targets = (json.loads((build / f"meson-info/intro-{name}.json").read_text())
                      for name in ("tests", "targets"))
    script = pathlib.Path(sys.argv[0]).resolve()
    # The run with the fewest options is the plain one.
    test = min((test for test in tests if any((build / word).resolve() == script for word in test["cmd"][:2])),
               key=lambda test: sum(word.startswith("--") and word != "--module" for word in test["cmd"]), default=None)
    if test is None:
        return
    python = test["cmd"][0]
    if python == "/usr/bin/python3" and not os.path.samefile(python, sys.executable):  # it has the system's modules
        os.execv(python, [python, *sys.argv])
    missing = [os.path.relpath(target["filename"][0], build) for target in targets
               if target["id"] in test["depends"] and not os.path.exists(target["filename"][0])]
    if missing:
        subprocess.run(["ninja", "-C", build, *missing], check=True, stdout=sys.stderr)
    for name, value in test["env"].items():
        if name.startswith("PANDO_") and name != "PANDO_PART":
            os.environ.setdefault(name, value)

    if any(os.path.isfile(word) and before != "--pandod" for before, word in zip(sys.argv, sys.argv[1:])):
        return  # the caller names the files
    for before, word in zip(test["cmd"][1:], test["cmd"][2:]):
        if (build / word).is_file():
            sys.argv += [before] * before.startswith("--") + [str(build / word)]
