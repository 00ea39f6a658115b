"""Chromium's EventSource on the API's streams, through a loss of quorum and a restart of its member."""


import pytest

import browser
import httpapi
import pandotest
from ensemble import Ensemble
from httpapi import persist

pytestmark = pytest.mark.interop

LISTEN = """
    window.streams = arguments[0].map(url => {
        const stream = { source: new EventSource(url), created: [], errors: 0, ready: 0, resets: 0 };
        stream.source.addEventListener('created', event => stream.created.push(JSON.parse(event.data).path));
        stream.source.addEventListener('ready', () => stream.ready++);
        stream.source.addEventListener('reset', () => stream.resets++);
        stream.source.onerror = () => stream.errors++;
        return stream;
    })"""
GAVE_UP = "s.source.readyState === EventSource.CLOSED"


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if browser.missing():
        pandotest.skip("chromium and chromium-driver")


def test_resumes(t):
    """An EventSource resumes."""
    with Ensemble(t.server_class, start=False) as ensemble, browser.Browser() as page:
        for member in ensemble:
            member.api = httpapi.Api(pandotest.free_port())
            member.own = {"httpAddress": f"127.0.0.1:{member.api.port}"}
            member.start()
        ensemble.wait_whole()
        own, other, third = ensemble
        persist(lambda: own.api.wait_ready().put("/nodes/app"))
        page.call("/url", {"url": f"http://127.0.0.1:{own.api.port}/"})
        page.run(LISTEN, ["/v1/events/app?recursive", "/v1/history/events/app?recursive"])
        page.until("live streams", "return streams.every(s => s.ready > 0)")
        persist(lambda: own.api.put("/nodes/app/before"))
        page.until("the first event", "return streams.every(s => s.created.length > 0)")

        other.kill9()
        third.kill9()
        pandotest.wait_until(lambda: own.api.get("/events/app").status == 503, "503 for other clients")
        page.run("streams.forEach(s => s.errors = 0)")
        page.until("two more attempts", f"return streams.every(s => s.errors >= 2 || {GAVE_UP})")
        t.eq(page.run(f"return streams.map(s => {GAVE_UP})"), [False, False], "they keep trying")

        own.terminate()
        other.start()
        third.start()
        persist(lambda: other.api.wait_ready().put("/nodes/app/meanwhile"))
        own.start()
        persist(lambda: own.api.wait_ready().put("/nodes/app/after"))
        page.until("the last event",
                   f"return streams.every(s => s.created.includes('/app/after') || s.resets || {GAVE_UP})")
        t.eq(page.run("return streams[1].created"), ["/app/before", "/app/meanwhile", "/app/after"], "each change once")
        t.eq(page.run("return streams[0].created.length === 3 || streams[0].resets > 0"), True,
             "a watch misses nothing, or says so")
