#!/usr/bin/env python3
"""The site of tools/manual has every page, the text that the build takes from the source, and no dead link or anchor.
Opened from its files, it can be searched, and leaves no error in the browser's console."""

import html.parser
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.parse

SOURCE = pathlib.Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.insert(0, str(SOURCE / "tests/lib/python"))

import browser  # noqa: E402
import pandotest  # noqa: E402


class Page(html.parser.HTMLParser):
    def __init__(self, path):
        super().__init__()
        self.anchors, self.links = set(), set()
        self.feed(path.read_text())

    def handle_starttag(self, tag, attrs):
        self.anchors |= {value for name, value in attrs if name == "id"}
        self.links |= {value for name, value in attrs if name in ("href", "src") and "://" not in value}


def check(root):
    pages = {path: Page(path) for path in root.rglob("*.html")}
    for source in [*SOURCE.glob("man/*.md"), *SOURCE.glob("docs/*/*.md")]:
        text = (root / source.relative_to(SOURCE).with_suffix(".html")).read_text()
        assert "<p>Described in <a" not in text, f"{source} still points to the source"
    assert "int pando_mutex_lock(" in re.sub("<.*?>", "", (root / "man/pando_mutex.3.html").read_text())
    index = (root / "man/index.html").read_text()
    for name in re.findall(r"\b(pando_\w+);", "".join(path.read_text() for path in SOURCE.glob("*/libpando*.map"))):
        assert f">{name}<" in index or name.startswith("pando_guard_"), f"the index lacks {name}"
    settings = pages[root / "man/pando.conf.5.html"]
    assert {"#key-dataDir", "#key-server.N", "#see-also"} <= settings.links, "anchors, and a table of contents"
    for path, page in pages.items():
        for link in page.links:
            _, _, name, _, anchor = urllib.parse.urlsplit(link)
            target = (path.parent / name).resolve() if name else path
            assert target.is_file() and (not anchor or anchor in pages[target].anchors), f"{path}: dead link {link}"


def browse(root):
    with browser.Browser(size=(1400, 900)) as b:
        b.open((root / "index.html").as_uri())
        assert b.texts(".sidebar-tree a")[:2] == ["Concepts", "Getting started"], "the sidebar is in reading order"
        b.open((root / "search.html").as_uri() + "?q=pando_mutex_grant")
        b.find("#search-results a", "pando_mutex(3)")
        console = b.call("/se/log", {"type": "browser"})
        assert not console, console


if __name__ == "__main__":
    if shutil.which("sphinx-build") is None or browser.missing():
        pandotest.skip("Sphinx or Chromium is not installed")
    with tempfile.TemporaryDirectory(prefix="pando-test-") as directory:
        subprocess.run([SOURCE / "tools/manual"], env={**os.environ, "BUILD": directory}, check=True)
        site = pathlib.Path(directory, "html").resolve()
        check(site)
        browse(site)
