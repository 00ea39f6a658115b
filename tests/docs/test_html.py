"""The site of tools/manual has every page, the text that the build takes from the source, and no dead link or anchor.
Opened from its files, it can be searched, and leaves no error in the browser's console."""

import html.parser
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import urllib.parse

import pytest

import browser
import pandotest

SOURCE = pathlib.Path(__file__).resolve().parents[2]

pytestmark = pytest.mark.interop


# What users ask or paste, and the pages that answer it.
QUESTIONS = {
    "How many servers do I need for a quorum?": "concepts limits deploying questions",
    "how to add a new server to a running cluster": "membership by-hand",
    "rolling restart without downtime": "upgrading by-hand",
    "replace a failed disk on one member": "membership incidents by-hand",
    "ephemeral node not deleted after client crashed": "questions limits guarantees concepts incidents",
    "why do my sessions keep expiring": "incidents questions errors",
    "maximum size of a znode value": "limits errors",
    "how much memory does the server need": "deploying pandod.8",
    "disk is full, how to purge old snapshots and logs": "incidents pando-disk.7 pandod.8",
    "how do I back up and restore the data": "backup by-hand",
    "enable TLS between clients and servers": "security",
    "set up Kerberos authentication": "security",
    "who deleted my znode": "history pando-history.1",
    "recover a node that was deleted by mistake": "history backup pando-history.1",
    "stale read after another client wrote": "questions guarantees",
    "two clients hold the same lock": "questions recipes",
    "do clients have to connect to the leader": "questions",
    "migrate from ZooKeeper without losing data": "migrating",
    "monitor with Prometheus and Grafana": "monitoring",
    "run on Kubernetes with Helm": "containers",
    "KeeperErrorCode = ConnectionLoss for /hbase": "errors",
    "KeeperErrorCode = Session expired": "errors",
    "KeeperErrorCode = NoAuth for /brokers": "errors",
    "java.io.IOException: Packet len 4807928 is out of range!": "errors",
    "Unable to read additional data from server sessionid 0x0, likely server has closed socket": "errors",
    "Client session timed out, have not heard from server in 26667ms": "errors",
    "maxClientCnxns": "pando.conf.5",
    "jute.maxbuffer": "pando.conf.5",
}


class Page(html.parser.HTMLParser):
    def __init__(self, path):
        super().__init__()
        self.anchors, self.links = set(), set()
        self.feed(path.read_text())

    def handle_starttag(self, tag, attrs):
        self.anchors |= {value for name, value in attrs if name == "id"}
        self.links |= {value for name, value in attrs if name in ("href", "src") and "://" not in value}


def test_pages_and_links(root):
    pages = {path: Page(path) for path in root.rglob("*.html")}
    for source in [*SOURCE.glob("man/*.md"), *SOURCE.glob("docs/*/*.md")]:
        name = source.relative_to(SOURCE).with_suffix(".html")
        page, = {root / name, root / "internals" / name} & set(pages)
        text = page.read_text()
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


def first_hits(b, book, question):
    b.open((book / "search.html").as_uri() + "?q=" + urllib.parse.quote(question))
    b.find("#search-results li:nth-child(3) a")
    return b.run("return [...document.querySelectorAll('#search-results li > a')].slice(0, 3).map(a => a.href)")


def search(b, root):
    missed = {}
    for question, pages in QUESTIONS.items():
        hits = [pathlib.Path(urllib.parse.urlsplit(hit).path).stem for hit in first_hits(b, root, question)]
        if not set(hits) & set(pages.split()):
            missed[question] = hits
    assert not missed, missed
    assert first_hits(b, root, "tickTime")[0].endswith("#key-tickTime"), "a setting is a hit of its own"
    assert "/internals/" in first_hits(b, root / "internals", "simulator")[0], "the contributors' book has a search"


def test_in_a_browser(root):
    with browser.Browser(size=(1400, 900)) as b:
        b.open((root / "index.html").as_uri())
        assert b.texts(".sidebar-tree a")[:2] == ["Concepts", "Getting started"], "the sidebar is in reading order"
        b.open((root / "search.html").as_uri() + "?q=pando_mutex_grant")
        b.find("#search-results a", "pando_mutex(3)")
        search(b, root)
        console = b.call("/se/log", {"type": "browser"})
        assert not console, console


@pytest.fixture(scope="module")
def root():
    if shutil.which("sphinx-build") is None or browser.missing():
        pandotest.skip("Sphinx or Chromium is not installed")
    with tempfile.TemporaryDirectory(prefix="pando-test-") as directory:
        subprocess.run([SOURCE / "tools/manual"], env={**os.environ, "BUILD": directory}, check=True)
        yield pathlib.Path(directory, "html").resolve()
