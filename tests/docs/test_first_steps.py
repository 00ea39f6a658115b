"""The pages for a first reader. test_sessions.py runs their shell sessions, and this runs the one with Maven."""

import shutil
import subprocess

import pytest

import pages
import pandotest
from command import PATIENCE, expect, pando
from programs import Service

PAGES = ["docs/use/election.md", "docs/use/cron.md", "docs/use/http-lock.md"]
WORDS_MAX = 700


@pytest.mark.parametrize("page", PAGES)
def test_short_and_linked(t, page):
    words = len(pages.read(pages.ROOT / page).split())
    t.ok(words < WORDS_MAX, f"it has {words} words")
    t.ok(f"]({page})" in pages.read(pages.ROOT / "README.md"), "the README links it")


@pytest.mark.apps
def test_java(t, tmp_path):
    if not shutil.which("mvn"):
        pandotest.skip("Maven is missing")
    fetch, run = pages.block(PAGES[0], "mvn -q").splitlines()
    with t.server({"maxSessionTimeout": 10000}) as server:
        for block in pages.blocks(pages.ROOT / PAGES[0]):
            if block.title:
                (tmp_path / block.title).write_text(block.text.replace("127.0.0.1:2181", server.hosts))
        subprocess.run(fetch, shell=True, cwd=tmp_path, check=True, timeout=PATIENCE)
        with Service(["sh", "-c", "exec " + run], cwd=tmp_path) as first:
            first.wait_until(lambda: "I lead" in first.output.text(), "the first to lead")
            with Service(["sh", "-c", "exec " + run], cwd=tmp_path) as second:
                t.eventually(lambda: pando(server, "count", "/app/indexer")[1] == "2\n", "the second to wait")
                expect(t, pando(server, "holders", "/app/indexer"), 0, "bob")
                t.ok("I lead" not in second.output.text(), "only one leads")
                first.kill()
                second.wait_until(lambda: "I lead" in second.output.text(), "the second to lead")
