"""/v1/config. Layers are written as plain nodes, so that these cases need no other program."""

import re
import subprocess

import yaml

LAYERS = {
    "application": "domain=example.org\nhost=shared\nport=1\n",
    "application,prod": "host=shared-prod\nlevel=warn\n",
    "mail": "host=mail.${domain}\nhome=${HOME}\n",
    "mail,prod": "port=25\n",
    "mail,eu": "port=26\n",
    "mail,prod@blue": "port=2525\n",
    "other": "port=3\n",
}


def store(api, root, layers):
    for name, text in layers.items():
        assert api.put(f"/nodes{root}/layers/{name}?parents", text.encode()).status < 300


def sources(reply):
    return [source["name"] for source in reply["propertySources"]]


def test_springs_shape(t, server):
    api = server.api
    t.eq(sources(api.get("/config/mail/default")), ["mail,default", "mail", "application,default", "application"],
         "before there is any layer")
    store(api, "/config", LAYERS)
    reply = api.get("/config/mail/prod")
    t.eq([reply[key] for key in ("name", "profiles", "label")], ["mail", ["prod"], None], "the scope")
    t.eq(sources(reply), ["mail,prod", "mail", "application,prod", "application"], "the nearest layer first")
    t.eq(reply["propertySources"][1]["source"], {"host": "mail.${domain}", "home": "${HOME}"}, "values as stored")
    t.eq(sources(api.get("/config/mail/prod,eu/blue"))[1:4], ["mail,eu", "mail,prod@blue", "mail,prod"], "with a label")
    t.eq(sources(api.get("/config/application/default")), ["application,default", "application"], "each once")
    versions = [int(reply["version"])]
    for change in (api.put, api.delete):
        change("/nodes/config/layers/mail")
        versions.append(int(api.get("/config/mail/prod")["version"]))
    t.ok(versions[0] < versions[1] < versions[2], f"the version rises: {versions}")


def spring_order(reply, local, local_of_profile):
    """The sources as Spring Boot ranks them. ConfigServerConfigDataLoader marks the profile-specific ones by their
    names, and ConfigDataEnvironmentContributor moves those above the application's own profile-specific files."""
    def specific(source):
        return any(re.fullmatch(rf".*[-,]{profile}\b.*", source["name"]) for profile in reply["profiles"])
    remote = reply["propertySources"]
    return ([source["source"] for source in remote if specific(source)] + [local_of_profile] +
            [source["source"] for source in remote if not specific(source)] + [local])


def test_springs_ranking(t, server):
    api = server.api
    store(api, "/ranked", LAYERS)
    reply = api.get("/config/mail/prod?root=/ranked")
    own = dict.fromkeys(("port", "level", "domain", "host"), "own")

    def value(order, key):
        return next(source[key] for source in order if key in source)
    t.eq([value(spring_order(reply, {}, own), key) for key in own], ["25", "warn", "own", "own"],
         "application-prod.yml loses to the layers of its profile, and only to those")
    t.eq([value(spring_order(reply, own, {}), key) for key in own], ["25", "warn", "example.org", "mail.${domain}"],
         "without that file, each key has the value that other readers see")
    store(api, "/ranked", {"mail": "ports[0]=1\nmax-size=1\nerrors[404]=1\nrules[/a-b]=1",
                           "application,prod": "ports[0]=2\nports[1]=2\nmaxSize=2\nerrors[500]=2\nrules[/ab]=2"})
    t.eq(api.get("/config/mail/prod?root=/ranked")["propertySources"][2],
         {"name": "application,prod", "source": {"errors[500]": "2", "rules[/ab]": "2"}},
         "a list and another spelling are overridden, but not a mapping's other keys")


def test_formats(t, server):
    api = server.api
    store(api, "/formats", LAYERS | {"mail@odd": "a.b[0]=it's\\nü\na.b[1].c=no\na.d=1.10\n"})
    t.eq(api.get("/config/mail/prod?root=/formats&format=json&consistency=linearizable").json,
         {"domain": "example.org", "home": "${HOME}", "host": "mail.example.org", "level": "warn", "port": "25"},
         "json")

    def text(form):
        return api.get(f"/config/mail/prod/odd?root=/formats&consistency=linearizable&format={form}").body.decode()
    t.ok(text("properties").startswith("a.b[0]=it's\\n\\u00FC\na.b[1].c=no\n"), text("properties"))
    t.eq(yaml.safe_load(text("yaml"))["a"], {"b": ["it's\nü", {"c": "no"}], "d": "1.10"}, "yaml")
    shell = subprocess.run(["sh"], input=(text("env") + 'printf %s "$A_B_0_|$HOME|$HOST"').encode(),
                           capture_output=True, check=True)
    t.eq(shell.stdout.decode(), "it's\nü|${HOME}|mail.example.org", "env, as a shell reads it")


def test_a_layer_that_the_caller_may_not_read(t, server):
    owner, target = server.api.as_caller("owner:secret"), "/config/mail/prod?root=/closed"
    store(owner, "/closed", LAYERS)
    t.eq(owner.put("/nodes/closed/layers/mail,prod?acl", {"acl": ["auth::cdrwa"]}).status, 200, "the ACL")
    t.eq(owner.get(target + "&format=json")["port"], "25", "its owner")
    t.eq(server.api.get(target).outcome, (401, "forbidden"), "anonymous")
    refusal = server.api.as_caller("owner:wrong").get(target + "&format=env")
    t.eq((refusal.status, refusal["error"]["path"]), (403, "/closed/layers/mail,prod"), "another caller")
    t.eq(server.api.get("/config/mail/eu?root=/closed").status, 200, "a scope without that layer")


def test_waiting(t, server):
    api = server.api
    store(api, "/awaited", LAYERS)
    for scope, port in (("mail/prod", "1000"), ("mail/prod/green", "1001")):
        target = f"/config/{scope}?root=/awaited&format=json"
        pending = api.begin("GET", f"{target}&wait=10m&index={api.get(target).index}")
        store(api, "/awaited", {"mail,prod": f"port={port}"})
        t.eq(pending.reply()["port"], port, "the reply shows the change")


def test_refusals(t, server):
    api = server.api
    store(api, "/refused", {"clash": "a.b=1\na_b=2", "loop": "a=" + "${a}" * 8, "unclosed": "a=" + "${" * 100000,
                            "long": "a=1\n" * 20001})
    for target in ("mail/", "/prod", "a,b/prod", "mail/a@b", "mail/prod?format=xml", "mail/prod?root=/",
                   "mail/prod?root=x", "mail/\x01", "mail/" + ",".join("p" * 17)):
        t.eq(api.get("/config/" + target).outcome, (400, "bad_request"), target)
    for end in ("default", "default/blue"):
        t.eq(api.get(f"/config/mail/{end}?root=/mistyped").outcome, (404, "no_node"), "a root without layers")
        for name in ("clash", "loop", "unclosed", "long"):
            t.eq(api.get(f"/config/{name}/{end}?root=/refused&format=env").outcome, (422, "bad_config"), name)
    t.eq(api.get("/config/clash/default?root=/refused&format=yaml").status, 200, "a clash concerns env alone")
