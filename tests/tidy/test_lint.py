"""tools/lint in a small source tree of its own: each checker can fail, and only the list exempts a file."""
import os
import shutil
import subprocess
import tempfile
import unittest

import pytest

pytestmark = pytest.mark.long

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
CHECKERS = ["clang-format", "clang-tidy", "ruff", "mypy", "shellcheck", "eslint"]

CLEAN = {
    "meson.build": "project('sample', 'c')\nexecutable('main', 'daemon/main.c')\n",
    "daemon/main.c": "int main(void) { return 0; }\n",
    "tools/typed.py": "def twice(n: int) -> int:\n    return 2 * n\n",
    "tests/untyped.py": "def twice(n):\n    return 2 * n\n",
    "daemon/front/page.js": "export class Page { #body = document.body; get id() { return this.#body?.id; } }\n",
    "tools/lint-exempt.txt": "# a comment\n",
}
# For each checker a file that only it objects to, and what it reports.
FAULTY = {
    "clang-format": ("tests/layout.c", "int  answer = 42;\n", "clang-format-violations"),
    "clang-tidy": ("daemon/null.h", "int get(void)\n{\n\tint *p = 0;\n\treturn *p;\n}\n", "NullDereference"),
    "ruff": ("tests/unused.py", "import os\n", "F401"),
    "mypy": ("tools/untyped", "#!/usr/bin/env python3\ndef twice(n):\n    return 2 * n\n", "no-untyped-def"),
    "shellcheck": ("tests/unquoted", "#!/bin/sh\nls $1\n", "SC2086"),
    "eslint": ("daemon/typo.js", "documnet.title = 'pando';\n", "no-undef"),
}


class Lint(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = tempfile.mkdtemp(prefix="pando-lint-")
        cls.addClassCleanup(shutil.rmtree, cls.root)
        for path, text in CLEAN.items():
            cls.write(path, text)
        for path in (".clang-format", ".clang-tidy", "pyproject.toml", ".python-version", "tools/python.sh",
                     "tools/lint", "tools/lib.sh"):
            shutil.copy(os.path.join(ROOT, path), os.path.join(cls.root, path))
        shutil.copytree(os.path.join(ROOT, "tools/eslint"), os.path.join(cls.root, "tools/eslint"))
        for path, text, _ in FAULTY.values():
            cls.write(path, text)

    @classmethod
    def write(cls, path, text):
        path = os.path.join(cls.root, path)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)

    def lint(self, *files, exempt=(), cwd="."):
        self.write("tools/lint-exempt.txt", "".join(path + "\n" for path in exempt))
        done = subprocess.run([os.path.join(self.root, "tools/lint"), *files], cwd=os.path.join(self.root, cwd),
                              env=dict(os.environ, BUILD="build"), stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, check=False)
        return done.returncode, done.stdout

    def test_each_checker_fails_on_a_new_file(self):
        for checker, (path, _, finding) in FAULTY.items():
            with self.subTest(checker):
                status, output = self.lint(path)
                self.assertEqual(status, 1, output)
                self.assertIn(finding, output)
                self.assertEqual(output.splitlines()[-1], "lint: failed: " + checker)

    def test_without_arguments_new_files_are_found(self):
        status, output = self.lint()
        self.assertEqual((status, output.splitlines()[-1]), (1, "lint: failed: " + " ".join(CHECKERS)))

    def test_exempt_files_are_skipped(self):
        status, output = self.lint(exempt=[path for path, _, _ in FAULTY.values()])
        self.assertEqual((status, output), (0, "lint: no findings in 1 C, 2 Python, 3 shell and 2 JavaScript files\n"))

    def test_a_stale_exemption_fails(self):
        status, output = self.lint(exempt=["daemon/gone.c", *CLEAN, *(path for path, _, _ in FAULTY.values())])
        self.assertEqual(status, 1, output)
        self.assertIn("daemon/gone.c does not exist", output)

    def test_arguments_are_relative_to_the_working_directory(self):
        self.assertEqual(self.lint("unused.py", cwd="tests", exempt=["tests/unused.py"])[0], 0)
        self.assertIn("F401", self.lint("unused.py", cwd="tests")[1])
        self.assertIn("no such file", self.lint("unused.py")[1])
