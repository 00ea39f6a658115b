"""to_sphinx.py DIRECTORY manual|internals: writes the input of Sphinx for one book of tools/manual, laid out like the
source. The users' manual begins at the README, and the contributors' book at CONTRIBUTING.md.

The pages are written to be read in the repository, so they hold no syntax of Sphinx's. This adds what a site needs: the
generated parts of the manual pages, the sidebar, an anchor for each setting, and a page for each source file that the
others link to."""

from __future__ import annotations

import os
import pathlib
import re
import shutil
import sys
from typing import Iterable

import manual

SOURCE = pathlib.Path(__file__).resolve().parents[1]
SECTIONS = {"1": "The command", "8": "The server", "5": "Settings", "7": "Protocols and references",
            "3": "The C libraries"}
LEXERS = {".c": "c", ".h": "c", ".go": "go", ".java": "java", ".py": "python", ".yaml": "yaml", ".yml": "yaml",
          ".service": "ini", ".timer": "ini"}
# Code is matched too, so that nothing in it is taken for a link.
LINK = re.compile(r"(`+).+?\1|(?<=\]\()(?P<file>[^\s#:)]+)(?=[#)])", re.S)
FRONTS = {"manual": SOURCE / "README.md", "internals": SOURCE / "CONTRIBUTING.md"}
# Manual pages that are installed, but that only the authors of pando or of a client read.
FOR_CONTRIBUTORS = {"pando-extensions.7.md", "pando-history.7.md", "pando-sim.1.md"}
BOOK = sys.argv[-1]
# Makes Sphinx take a relative link for an external one. tools/manual removes it from the pages.
OTHER_BOOK = "https://other-book/"
UNLISTED = "---\norphan: true\nnosearch: true\n---\n"


def book_of(path: pathlib.Path) -> str:
    """Source files and images are in every book that links to them."""
    if (path == FRONTS["internals"] or path.name in FOR_CONTRIBUTORS
            or (path.suffix == ".md" and path.parent == SOURCE / "docs/internals")):
        return "internals"
    return "manual" if path.suffix == ".md" or path == SOURCE / "man" else BOOK


def place_of(book: str) -> pathlib.Path:
    return pathlib.Path("internals" if book == "internals" else "")


def staged_name(path: pathlib.Path) -> pathlib.Path:
    name = path.relative_to(SOURCE)
    if path.is_dir():
        return name / "index.md"
    if path.name == "README.md" or path == FRONTS["internals"]:
        return name.with_name("index.md")
    return name if path.suffix in (".md", ".png", ".svg") else name.with_name(name.name + ".md")


def sidebar_part(caption: str, entries: Iterable[str]) -> str:
    return "\n".join(["", "```{toctree}", ":hidden:", f":caption: {caption}", "", *entries, "```", ""])


def sidebar(readme: str) -> str:
    """Follows the front page's table of documents. The manual pages are listed below their index."""
    parts = []
    for caption, links in re.findall(r"^\| (.*?) \| (.*\]\(.*)", readme.partition("\n## Documentation\n")[2], re.M):
        files = [m["file"] for m in LINK.finditer(links) if m["file"] and book_of(SOURCE / m["file"]) == BOOK
                 and (BOOK == "internals" or not m["file"].startswith("man/"))]
        if files:
            parts.append(sidebar_part(caption, dict.fromkeys(str(staged_name(SOURCE / file)) for file in files)))
    return "".join(parts)


def manual_index() -> str:
    """From each page's NAME, which for a library also lists its functions."""
    lines = ["# Manual pages"]
    for section, title in SECTIONS.items():
        files = sorted((file for file in manual.pages() if file.endswith(f".{section}.md")
                        and file not in FOR_CONTRIBUTORS),
                       key=lambda file: file.split("."))
        lines.append(f"## {title}")
        for file in files:
            text = manual.pages()[file]
            names, summary = " ".join(text.split("## NAME")[1].split("\n#")[0].split()).split(" - ", 1)
            lines.append(f"- [{text.split()[1]}]({file}): {summary}")
            if functions := re.findall(r"\bpando_\w+", names):
                lines[-1] += "\\\n  " + ", ".join(f"`{name}`" for name in functions)
        lines.append(sidebar_part(title, files))
    return "\n".join(lines)


def with_setting_anchors(text: str) -> str:
    """An item begins with the names of its settings. The ids keep their case, and a prefix parts them from headings."""
    def link_names(term: re.Match[str]) -> str:
        return re.sub(r"`([\w.]+)`(?![^(]*\))", r'<a id="key-\1" href="#key-\1">\g<0></a>', term[0])

    return re.sub(r"^- `.*?(?:\n  .*?)*?\\$", link_names, text, flags=re.M)


def markdown_of(path: pathlib.Path) -> str:
    """A directory becomes a list, and a source file a code block, which a browser shows instead of saving it."""
    if path == SOURCE / "man":
        return manual_index()
    if path.is_dir():
        return f"{UNLISTED}# {path.name}\n" + "".join(f"- [`{name}`]({name})\n" for name in sorted(os.listdir(path)))
    text = path.read_text(encoding="utf-8")
    if path.suffix != ".md":
        return f"{UNLISTED}# `{path.name}`\n````````{LEXERS.get(path.suffix, '')}\n{text}\n````````\n"
    if path.parent == SOURCE / "man":
        text = manual.pages()[path.name]
    if path.name == "pando.conf.5.md":
        text = with_setting_anchors(text)
    if path == FRONTS[BOOK]:
        text += sidebar(text)
    # Pygments does not know these two languages.
    return text.replace("```systemd\n", "```ini\n").replace("```log\n", "```text\n")


def stage(path: pathlib.Path, directory: pathlib.Path) -> set[pathlib.Path]:
    """Writes one page or image, and returns the files that it links to."""
    name = staged_name(path)
    targets = set()

    def relink(match: re.Match[str]) -> str:
        if not match["file"]:
            return match[0]
        target = (SOURCE / name.parent / match["file"]).resolve()
        if not target.exists():
            sys.exit(f"{path}: there is no {match['file']}; correct the link")
        if book_of(target) != BOOK:
            page = os.path.relpath(place_of(book_of(target)) / staged_name(target), place_of(BOOK) / name.parent)
            return OTHER_BOOK + page.removesuffix(".md") + ".html"
        targets.add(target)
        return os.path.relpath(staged_name(target), name.parent)

    (directory / name).parent.mkdir(parents=True, exist_ok=True)
    if name.suffix == ".md":
        (directory / name).write_text(LINK.sub(relink, markdown_of(path)), encoding="utf-8")
    else:
        shutil.copyfile(path, directory / name)
    return targets


def main() -> None:
    wanted = {FRONTS[BOOK]}
    done: set[pathlib.Path] = set()
    while left := wanted - done:
        path = left.pop()
        done.add(path)
        wanted |= stage(path, pathlib.Path(sys.argv[1]))


if __name__ == "__main__":
    main()
