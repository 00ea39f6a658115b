#!/usr/bin/env python3
"""The manual as HTML has every page, the text that the build takes from the source, and no dead link or anchor."""

import html.parser
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

SOURCE = pathlib.Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.insert(0, str(SOURCE / "tests/lib/python"))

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
    assert "int pando_mutex_lock(" in (root / "man/pando_mutex.3.html").read_text()
    index = (root / "man/index.html").read_text()
    for name in re.findall(r"\b(pando_\w+);", "".join(path.read_text() for path in SOURCE.glob("*/libpando*.map"))):
        assert f"<code>{name}</code>" in index or name.startswith("pando_guard_"), f"the index lacks {name}"
    settings = pages[root / "man/pando.conf.5.html"]
    assert {"#key-dataDir", "#key-server.N", "#see-also"} <= settings.links, "anchors, and a table of contents"
    for path, page in pages.items():
        for link in page.links:
            name, _, anchor = link.partition("#")
            target = (path.parent / name).resolve() if name else path
            assert target.is_file() and (not anchor or anchor in pages[target].anchors), f"{path}: dead link {link}"


if __name__ == "__main__":
    if shutil.which("cmark-gfm") is None:
        pandotest.skip("cmark-gfm is not installed")
    with tempfile.TemporaryDirectory(prefix="pando-test-") as directory:
        subprocess.run([sys.executable, "-B", SOURCE / "man/to_html.py", "1.2.3", directory], check=True)
        check(pathlib.Path(directory).resolve())
