"""Spring Cloud Config's client and Archaius follow a Git repository that is imported into pando, through a rolling
upgrade and a killed leader. The control is a second client, which gets the same repository from a real Config Server.
"""


import pytest

import application
import drill
import ensemble
import registries
import web
from application import Programs, await_line
from command import expect, pando

pytestmark = pytest.mark.apps

FILES = {
    "application.yml": "shop: {db: shared, pool: 5, audit: yes, greeting: 'Grüße from ${shop.db}', zones: [a, b]}\n",
    "application-prod.yml": "shop.db: prod\n",
    "orders.yml": "shop: {db: own, ratio: 1.50}\n---\nspring.config.activate.on-profile: prod\nshop.pool: 50\n"
                  "---\nspring.config.activate.on-profile: dev\nshop.pool: 1\n",
}
ON_PANDO, ON_SPRING = web.Port(8001), web.Port(8002)


def push(t, server, cluster, word):
    for name, text in {**FILES, "orders-prod.properties": "shop.word=%s\n" % word}.items():
        repository = server.file("repo/" + name, text).parent
    for words in ["init", "-b", "main"], ["add", "."], ["commit", "-m", word]:
        server.run(["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.org", *words])
    expect(t, pando(cluster, "config", "import", "--spring", repository, "--root", "/shop"), 0)


def start_client(client, port, urls):
    await_line(client.serve(client.java(
        "test.SpringClient", "--server.port=%d" % port.number, "--spring.application.name=orders",
        "--spring.profiles.active=prod", "--management.endpoints.web.exposure.include=refresh",
        "--spring.config.import=configserver:", "--spring.cloud.config.uri=" + ",".join(urls))), "Started SpringClient")


def refreshed(port, word):
    def settings():
        port.request("POST", "/actuator/refresh", {"Content-Type": "application/json"})
        found = port.get("/").json
        return found.get("word") == word and found
    return drill.persist(settings, "the new value")


@pytest.fixture(scope="module")
def drilled(t):
    homes = [registries.fetch(name) for name in ("spring-server", "spring-client", "archaius")]
    ensemble.must_enter()
    with application.on_last_release({"httpAddress": "*:8181"}) as cluster, \
            Programs(homes[0]) as server, Programs(homes[1]) as client, Programs(homes[2]) as archaius:
        for programs, name in (server, "SpringServer"), (client, "SpringClient"), (archaius, "ArchaiusClient"):
            programs.compile(name)
        push(t, server, cluster, "first")
        await_line(server.serve(server.java(
            "test.SpringServer", "--server.port=8888",
            "--spring.cloud.config.server.git.uri=" + (server.folder / "repo").as_uri())), "Started SpringServer")
        urls = ["http://%s:8181/v1/config/shop/-" % member.host for member in cluster]
        start_client(client, ON_PANDO, urls)
        start_client(client, ON_SPRING, ["http://127.0.0.1:8888"])
        poller = archaius.serve(archaius.java("ArchaiusClient", "shop.word", **{
            "archaius.configurationSource.additionalUrls": urls[0] + "/orders/prod?format=properties",
            "archaius.fixedDelayPollingScheduler.delayMills": 1000,
            "archaius.fixedDelayPollingScheduler.initialDelayMills": 1000}))

        def check(word):
            push(t, server, cluster, word)
            control = refreshed(ON_SPRING, word)
            t.eq((control["greeting"], control["pool"]), ("Grüße from prod", "50"), "what the Config Server gives")
            t.eq(refreshed(ON_PANDO, word), control, "the settings from pando")
            await_line(poller, "value %s." % word)

        yield drill.Drill(application.Members(cluster), {"the clients": check})


@pytest.mark.parametrize("fault", [drill.no_fault, drill.a_rolling_upgrade, drill.a_killed_leader])
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
