"""The Markdown pages of the project, and their fenced code blocks."""

import collections
import pathlib
import re
import textwrap

import manual

ROOT = pathlib.Path(__file__).resolve().parents[2]

FENCE = re.compile(r"^( *)```(\w*)(?: title=(\S+))?\n(.*?)^\1```$", re.M | re.S)

Block = collections.namedtuple("Block", "language title text")


def all_pages():
    return sorted(ROOT.glob("*.md")) + sorted(ROOT.glob("docs/*/*.md"))


def manual_pages():
    return sorted(ROOT.glob("man/*.[1-8].md"))


def name(page):
    return str(page.relative_to(ROOT))


def read(page):
    return page.read_text(encoding="utf-8")


def installed(page):
    """The page with its generated parts."""
    return manual.pages()[page.name] if page.parent.name == "man" else read(page)


def block_of(fence):
    return Block(fence[2], fence[3], textwrap.dedent(fence[4]))


def blocks(page):
    return [block_of(m) for m in FENCE.finditer(read(page))]


def block(path, text):
    """The text of the one block of a page that contains this text, whatever its language."""
    (found,) = [block.text for block in blocks(ROOT / path) if text in block.text]
    return found


def prose(page):
    """The page without its code blocks."""
    return FENCE.sub("", read(page))


def packaged_configuration(data, http_port):
    """/etc/pando/pando.conf as the package installs it, with another data directory and HTTP port."""
    sample = read(ROOT / "daemon/conf/pando.conf.sample")
    return sample.replace("#dataDir=pando-data", f"dataDir={data}").replace(":8181", f":{http_port}")
