"""to_html.py VERSION DIRECTORY: renders the README, the guides and the complete manual pages as linked HTML, with
cmark-gfm. The result is laid out like the source, and includes the other files that the pages link to."""

from __future__ import annotations

import collections
import html
import os
import pathlib
import re
import shutil
import subprocess
import sys

import manual

SOURCE = pathlib.Path(__file__).resolve().parents[1]
SECTIONS = {"1": "The command", "8": "The server", "5": "Settings", "7": "Protocols and references",
            "3": "The C libraries"}
LONG_PAGE_LINES = 200  # of HTML
PAGE = """<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{title}</title>
<style>
:root {{ color-scheme: light dark }}
body {{ font: 1rem/1.5 system-ui, sans-serif; max-width: 58rem; margin: 1rem auto; padding: 0 1rem }}
pre {{ background: #8882; padding: .75rem; overflow-x: auto; tab-size: 4 }}
table {{ border-collapse: collapse; display: block; overflow-x: auto; margin: 1rem 0 }}
th, td {{ border: 1px solid #8886; padding: .25rem .5rem; text-align: left; vertical-align: top }}
img {{ max-width: 100% }}
.contents {{ border-left: 3px solid #8886; padding-left: 1rem }}
.contents p {{ margin: .25rem 0 }}
.option {{ white-space: nowrap }}
</style>
<nav><a href="{top}/index.html">pando {version}</a> | <a href="{top}/man/index.html">Manual pages</a></nav>
<main>
{body}</main>
</html>
"""


def manual_index() -> str:
    """From each page's NAME, which for a library also lists its functions."""
    lines: dict[str, list[str]] = {section: [] for section in SECTIONS}
    for file, text in sorted(manual.pages().items(), key=lambda page: page[0].rsplit(".", 2)):
        names, summary = " ".join(text.split("## NAME")[1].split("\n#")[0].split()).split(" - ", 1)
        section = file.split(".")[-2]
        lines[section].append(f"- [{text.split()[1]}]({file}): {summary}")
        if functions := re.findall(r"\bpando_\w+", names):
            lines[section][-1] += "\\\n  " + ", ".join(f"`{name}`" for name in functions)
    return "# Manual pages\n" + "".join(f"## {SECTIONS[n]}\n" + "\n".join(lines[n]) + "\n" for n in SECTIONS)


def markdown_of(path: pathlib.Path) -> str:
    """A directory becomes a list, and a source file a code block, which a browser shows instead of saving it."""
    if path == SOURCE / "man":
        return manual_index()
    if path.is_dir():
        return f"# {path.name}\n" + "".join(f"- [`{name}`]({name})\n" for name in sorted(os.listdir(path)))
    if path.parent == SOURCE / "man" and path.suffix == ".md":
        return manual.pages()[path.name]
    text = path.read_text(encoding="utf-8")
    return text if path.suffix == ".md" else f"# `{path.name}`\n~~~~~~~~\n{text}\n~~~~~~~~\n"


def output_name(path: pathlib.Path) -> pathlib.Path:
    name = path.relative_to(SOURCE)
    if path.is_dir():
        return name / "index.html"
    if path.name == "README.md":
        return name.with_name("index.html")
    return name if path.suffix in (".png", ".svg") else name.with_name(name.name.removesuffix(".md") + ".html")


def without_tags(text: str) -> str:
    return re.sub(r"<[^>]*>", "", text)


def with_anchors(body: str) -> str:
    """Gives the headings the ids that GitHub does, for which the links are written."""
    seen: collections.Counter[str] = collections.Counter()

    def heading(match: re.Match[str]) -> str:
        name = re.sub(r"[^\w -]", "", html.unescape(without_tags(match[2])).lower()).replace(" ", "-")
        suffix = f"-{seen[name]}" if seen[name] else ""
        seen[name] += 1
        return f'<{match[1]} id="{name}{suffix}">{match[2]}'

    return re.sub(r"<(h[1-6])>(.*)", heading, body)


def with_setting_anchors(body: str) -> str:
    """An item begins with the names of its settings. The ids keep their case, and a prefix parts them from headings."""
    def link(name: re.Match[str]) -> str:
        return f'<a id="key-{name[1]}" href="#key-{name[1]}">{name[0]}</a>'

    return re.sub(r"<li>(\n<p>)?<code>.*(?=<br />)",
                  lambda term: re.sub(r"<code>([\w.]+)</code>(?![^(]*\))", link, term[0]), body)


def with_contents(body: str) -> str:
    """A line for each section, with its subsections."""
    lines: list[list[str]] = []
    for level, name, text in re.findall(r'<h([23]) id="(.*?)">(.*)', body):
        if level == "2" or not lines:
            lines.append([])
        lines[-1].append(f'<a href="#{name}">{without_tags(text)}</a>')
    contents = "".join(f"<p><b>{first}</b>{': ' * bool(rest)}{', '.join(rest)}</p>\n" for first, *rest in lines)
    return body.replace("<h2 ", f'<nav class="contents">\n{contents}</nav>\n<h2 ', 1)


def render(path: pathlib.Path, version: str) -> tuple[str, set[pathlib.Path]]:
    """The page, and the files that it links to."""
    here = output_name(path).parent
    targets = set()

    def relink(match: re.Match[str]) -> str:
        target = (SOURCE / here / match[2]).resolve()
        if not target.exists():
            sys.exit(f"{path}: there is no {match[2]}; correct the link")
        targets.add(target)
        return match[1] + os.path.relpath(output_name(target), here)

    body = subprocess.check_output(["cmark-gfm", "-e", "table"], input=markdown_of(path), encoding="utf-8")
    body = with_anchors(re.sub(r'(<a href="|<img src=")([^"#:]+)(?=["#])', relink, body))
    if path.name == "pando.conf.5.md":
        body = with_setting_anchors(body)
    if body.count("\n") > LONG_PAGE_LINES:
        body = with_contents(body)
    # A browser would break a line after any hyphen, even the one that begins an option.
    body = re.sub(r"<code>(?=-[^\s<]*</code>)", '<code class="option">', body)
    return PAGE.format(title=without_tags(body.partition("\n")[0]), top=os.path.relpath(".", here), version=version,
                       body=body), targets


def main() -> None:
    version, directory = sys.argv[1:]
    wanted = {SOURCE / "README.md", SOURCE / "man"}
    done: set[pathlib.Path] = set()
    while left := wanted - done:
        path = left.pop()
        done.add(path)
        output = directory / output_name(path)
        output.parent.mkdir(parents=True, exist_ok=True)
        if output.suffix == ".html":
            page, targets = render(path, version)
            output.write_text(page, encoding="utf-8")
            wanted |= targets
        else:
            shutil.copyfile(path, output)


if __name__ == "__main__":
    main()
