"""Two nodes of SolrCloud, with a replicated collection. Their overseer is killed."""

import json

import pytest

import application
import web
from variants import Variant

OPTIONS = {"site": "upgrade"}
pytestmark = pytest.mark.apps
VARIANTS = [
    Variant("upgrade", pytest.mark.gate(stage="apps")),
    Variant("move", site="move"),
    Variant("team", site="team"),
]

NODE = """<solr><solrcloud><str name="host">127.0.0.1</str><int name="hostPort">%d</int>
<int name="zkClientTimeout">30000</int></solrcloud></solr>"""
CONFIG = """<config><luceneMatchVersion>10.4</luceneMatchVersion><schemaFactory class="ClassicIndexSchemaFactory"/>
<updateHandler class="solr.DirectUpdateHandler2"><updateLog/></updateHandler>
<requestHandler name="/select" class="solr.SearchHandler"/></config>"""
SCHEMA = """<schema name="load" version="1.7"><uniqueKey>id</uniqueKey>
<fieldType name="string" class="solr.StrField"/><fieldType name="long" class="solr.LongPointField"/>
<field name="id" type="string"/><field name="_version_" type="long"/></schema>"""


class Solr(application.Application):
    name = "solr"

    def start(self):
        self.properties.update({"zkHost": self.hosts + self.root, "solr.install.dir": self.folder,
                                "solr.log.dir": self.folder})
        self.file("conf/solrconfig.xml", CONFIG)
        self.file("conf/schema.xml", SCHEMA)
        self.run(self.java("org.apache.solr.cli.SolrCLI", "zk", "upconfig", "-z", self.hosts + self.root, "-n", "load",
                           "-d", self.folder / "conf"))
        self.compile("SolrNode")
        self.nodes = {}
        for port in 8983, 8984:
            home = self.file("%d/solr.xml" % port, NODE % port).parent
            self.nodes[port] = self.serve(self.java("SolrNode", home, port))
            application.await_line(self.nodes[port], "Solr is up")
        self.call("admin/collections?action=CREATE&name=load&numShards=1&replicationFactor=2"
                  "&collection.configName=load")

    def call(self, path, body=None, port=None):
        reply = web.Port(port or max(self.nodes)).request(
            "POST" if body else "GET", "/solr/" + path, {"Content-Type": "application/json"}, body and json.dumps(body))
        if reply.status != 200:
            raise application.Refused(reply.body[:500])
        return reply.json

    def write(self, number):
        self.call("load/update", [{"id": number}])

    def read(self):
        """What every replica has. A collection can look healthy while one of them lacks documents."""
        self.call("load/update", {"commit": {}})
        replies = [self.call("load/select?q=*:*&rows=100000&distrib=false", port=port) for port in self.nodes]
        return set.intersection(*({int(doc["id"]) for doc in reply["response"]["docs"]} for reply in replies))

    def change(self, word):
        self.call("admin/collections?action=CREATEALIAS&collections=load&name=" + word)
        self.call("admin/collections?action=MODIFYCOLLECTION&collection=load&property.last=" + word)

    def fail_over(self):
        overseer = self.call("admin/collections?action=OVERSEERSTATUS")["leader"]
        self.kill(self.nodes.pop(next(port for port in self.nodes if ":%d_" % port in overseer)))


@pytest.fixture(scope="module")
def drilled(t):
    yield from application.drilled(t, Solr)


@pytest.mark.parametrize_by("fault", application.faults)
def test_drill(t, drilled, fault):
    drilled.survive(t, fault)
