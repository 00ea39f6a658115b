"""What Spring applications get from /v1/config, on ordinary roots and on imported repositories.

spring_recorded.json has a repository, and 34 runs of the real client against the real Config Server on it (Spring Boot
3.5.16, Cloud 2025.0.0). They validate the model of the client, which then runs against pandod.
"""

import itertools
import json
import pathlib
import random
import subprocess
import tempfile

import pytest

import command
import logins
import pandotest
import web
from command import expect, pando
from spring_client import Application

pytestmark = pytest.mark.quick

RECORDED = json.loads(pathlib.Path(__file__).with_name("spring_recorded.json").read_text(encoding="utf-8"))
INEXPRESSIBLE = ("notp", "kube")
PROD = "--spring.profiles.active=prod"
SUPER, BASIC = "super:right", {"Authorization": "Basic c3VwZXI6cmlnaHQ="}
RULES = ["[/login]", "[/admin/**]", "[/**]"]


class Root:
    def __init__(self, t, server, path):
        self.t, self.server, self.path = t, server, path

    def run(self, *words):
        return pando(self.server, "config", *words, "--root", self.path, PANDO_KEYRING=self.server.ring)

    def must(self, *words):
        return expect(self.t, self.run(*words), 0)

    def load(self, files, *options, below=""):
        with tempfile.TemporaryDirectory() as directory:
            for name, text in files.items():
                pathlib.Path(directory, name).parent.mkdir(parents=True, exist_ok=True)
                pathlib.Path(directory, name).write_text(text, encoding="utf-8")
            return self.run("import", "--spring", directory + below, *options)

    def encrypt(self, layer, key, value):
        file = pathlib.Path(self.server.folder, "secret")
        file.write_text(value, encoding="utf-8")
        self.must("set", "--encrypt", "-f", file, layer, key)

    def get(self, target):
        return self.server.http.get(f"/v1/config{self.path}/-{target}", BASIC)

    def fetch(self, target):
        reply = self.get(target)
        assert reply.status in (200, 404), reply.body
        return [[one["name"], one["source"]] for one in reply.json["propertySources"]] if reply.status == 200 else None

    def start(self, *arguments):
        return Application(self.fetch, "mail", arguments)

    def render(self, *scope):
        return json.loads(self.must("render", "-f", "json", *scope))


def replay(t, run, fetch):
    """The application, or None if it does not start."""
    asked, what = [], f"{run['application']} {run['arguments']}"
    try:
        application = Application(lambda path: asked.append(path) or fetch(path), run["application"], run["arguments"])
    except LookupError:
        application = None
    t.eq((asked, application is None), ([request["path"] for request in run["requests"]], run["fails"]), what)
    t.eq(application.values() if application else {}, run["values"], what)
    return application


@pytest.fixture(scope="module")
def server(t):
    port = web.Port()
    with tempfile.TemporaryDirectory() as directory:
        ring = directory + "/ring"
        assert pando("key", "new", PANDO_KEYRING=ring)[0] == 0
        with t.server({"httpAddress": port.address, "httpKeyring": ring, "httpDecryptRoots": "/teams",
                       logins.SUPER_DIGEST: logins.digest_id(SUPER)}) as server:
            server.http = port
            server.ring = ring
            pandotest.wait_until(lambda: port.status("/v1/whoami") == 200, "the HTTP port")
            yield server


@pytest.fixture
def root(t, server, request):
    return Root(t, server, "/teams/" + request.function.__name__.removeprefix("test_"))


def test_the_model(t):
    for run in RECORDED["runs"]:
        replies = {request["path"]: request["sources"] for request in run["requests"] if request["status"] == 200}
        if application := replay(t, run, replies.get):
            t.eq(["configserver:" + name for name in application.sources], run["sources"], "the order of its sources")


def contents(sources):
    """With their order and types. pandod also sends empty sources, and an integer above 64 bits as text."""
    return [json.dumps({key: str(value) if key == "odd.w" else value for key, value in source.items()})
            for _, source in sources or [] if source]


def test_the_recorded_runs(t, root):
    expect(t, root.load(RECORDED["files"]), 1, "notp.yml:3: ", "kube.yml:3: ", "nothing was changed")
    t.eq(root.get("/mail/default").status, 404, "the root after that")
    files = {name: text for name, text in RECORDED["files"].items() if not name.startswith(INEXPRESSIBLE)}
    expect(t, root.load(files), 0, "mail-eu.properties:3: this UTF-8", "imp.yml:1: ", "change 1")
    for label, changed in RECORDED["branches"].items():
        expect(t, root.load(files | changed, "--label", label), 0)
    expect(t, root.load(files), 0, "no change")
    for run in (run for run in RECORDED["runs"] if run["application"] not in INEXPRESSIBLE):
        for request in run["requests"]:
            t.eq(contents(root.fetch(request["path"])), contents(request.get("sources")), request["path"])
        application = replay(t, run, root.fetch)
        if application and "cloud.config.profile" not in application.options:
            profiles = application.options.get("profiles.active", "")
            label = application.options.get("cloud.config.label", "main").split(",")[-1]
            target = f"/{application.name}/{profiles or 'default'}/{label.replace('/', '(_)')}?format=json"
            for values in root.render("-a", application.name, "-p", profiles, "-l", label), root.get(target).json:
                t.eq(list(values.items()), list(application.bound().items()), "other readers of " + target)
    expect(t, root.run("get", "a", "-l", "v9"), 3, "no branch v9")
    t.eq(root.must("get", "app.maxRows", "-a", "relax", "-p", "prod"), "2\n", "another spelling")


def test_ordinary_layers(t, root):
    """Each key is in a random set of layers, which changes before each refresh."""
    dice, applications = random.Random(1), {}
    layers = ["".join(parts) for parts in itertools.product(("mail", "application"), ("", ",default", ",prod", ",eu"),
                                                            ("", "@blue"))]
    for _ in range(8):
        for layer in layers:
            text = "".join(f"k{key}={layer}\n" for key in range(30) if dice.random() < 0.2)
            node = f"/v1/nodes{root.path}/layers/{layer}"
            root.server.http.request("PUT", node + "?parents", body=text)
            if dice.random() < 0.3:
                root.server.http.request("DELETE", node)
        for profiles in "default", "prod", "eu,prod", "prod,eu,prod":
            shown = root.render("-a", "mail", "-p", profiles, "-l", "blue")
            for option in ("cloud.config.profile", "profiles.active")[:1 if profiles.count(",") == 2 else 2]:
                fresh = root.start(f"--spring.{option}={profiles}", "--spring.cloud.config.label=blue")
                running = applications.setdefault((option, profiles), fresh)
                running.refresh()
                t.eq((fresh.bound(), running.bound()), (shown, shown), f"{option}={profiles}, started and refreshed")


def test_ordinary_secrets(t, root):
    root.must("set", "mail", "db.url=dev", "db.password=dev")
    root.must("set", "application,prod", "db.url=prod")
    root.encrypt("application,prod", "db.password", "prod")
    root.encrypt("mail", "token", "real")
    root.must("set", "mail,default", "token=dummy")
    t.eq(root.start(PROD).values(), {"db.url": "dev", "db.password": "dev", "token": "real"}, "the application's")
    expect(t, root.load({"mail.yml": "a: 1"}), 1, "ordinary layers")
    expect(t, root.run("set", "mail", "a$b=1"), 2, "cannot contain")
    expect(t, root.run("get", "token", "-a", "mail,common"), 2, "cannot contain")


def test_later_imports(t, root):
    def rules(order):
        return "rules:\n" + "".join(f'  "{rule}": x\n' for rule in order) + "z: {b: 1, a: 2}\n"

    def order():
        application.refresh()
        return [key[5:] for key in application.values() if key.startswith("rules")]
    padding = "".join(f"k{i}: {i}\n" for i in range(900, 0, -1))  # so that the layer is read in halves
    expect(t, root.load({"mail.yml": rules(RULES) + padding + "---\nspring.profiles: prod\nold: 1",
                         "mail-prod.yml": "gone: 1"}), 0)
    application = root.start(PROD)
    first = application.bound()
    t.eq(list(first)[:2] + list(first)[7:], ["gone", "old"] + [f"k{i}" for i in range(900, 0, -1)], "the keys")
    expect(t, root.load({"mail.yml": rules(RULES)}), 0, "mail-prod: 0 set, 1 removed")
    t.eq((order(), len(application.values())), (RULES, 5), "a file and a document are gone")
    t.eq(root.must("render", "-f", "yaml", "-a", "mail"),
         "".join(f'"rules{rule}": "x"\n' for rule in RULES) + 'z:\n  b: "1"\n  a: "2"\n', "YAML keeps the order")
    expect(t, root.load({"mail.yml": rules(RULES[::-1])}), 0, "change 3")
    t.eq(order(), RULES[::-1], "only the order changes")
    root.must("rollback", "2")
    root.must("set", "mail", "rules[/login]=y", "rules[/{id}]=y")
    t.eq(order(), RULES + ["[/{id}]"], "after a rollback and an edit")
    root.must("rollback", "--all", "1")
    t.eq(list(root.start(PROD).bound().items()), list(first.items()), "back at the first import")
    root.encrypt("mail", "pw", "1")
    root.encrypt("mail-prod", "pw", "2")
    t.eq([source["pw"] for _, source in root.fetch("/mail/prod") if "pw" in source], ["2", "1"], "secrets")
    t.eq((root.must("get", "pw", "-a", "mail"), root.render("-a", "mail", "-p", "prod")["pw"]), ("1\n", "2"), "others")
    encrypted = pando(root.server, "config", "get", "pw", "-a", "mail", "--root", root.path)[1].strip()
    expect(t, root.load({"mail.yml": f"pw: '{encrypted}'"}), 0)
    t.eq((encrypted[:8], root.start().values()), ("{cipher}", {"pw": "1"}), "a secret that was copied into its file")
    expect(t, root.run("set", "mail,prod", "a=1"), 2, "mail-prod")


def test_a_watcher(t, root):
    """It begins on an ordinary root, and follows to the layers that each import makes it need."""
    root.must("set", "application", "k=0")
    words = ["timeout", str(command.PATIENCE), command.TOOL, "config", "watch", "k", "-a", "order-service",
             "-p", "live", "--root", root.path]
    with subprocess.Popen(words, env=command.environment(root.server), stdout=subprocess.PIPE, text=True) as watch:
        try:
            t.eq(watch.stdout.readline(), "k=0\n", "the first value")
            root.must("unset", "application", "k")
            t.eq(watch.stdout.readline(), "k was removed\n", "none")
            files = {"order-service-eu-west.yml": "k: 2"}
            for number, more in enumerate((
                    {"order-service.yml": "k: 1"}, {"application.yml": "spring.profiles.group.live: eu-west"},
                    {"order-service-eu-west.properties": "k=${of.${where:here}}\nof.here=3"}), 1):
                files |= more
                assert root.load(files)[0] == 0
                t.eq(watch.stdout.readline(), f"k={number}\n", str(more))
        finally:
            watch.terminate()


def test_a_large_repository(t, root):
    expect(t, root.load({f"app{i}.yml": "k: " + str(i) * 200000 for i in range(6)}), 0, "did not fit")
    t.eq([root.get(f"/app{i}/default?format=json").json["k"][0] for i in range(6)], list("012345"), "all files")
    expect(t, root.load({"app0.yml": "k: " + "x" * 600000}), 10, "app0")


def test_refusals(t, root):
    good = {"mail.yml": "a: 1\n---\nb: 2"}
    for files, text in (({"sub/mail.yml": "a: 1"}, "sub: skipped"), ({"a,b.yml": "a: 1"}, "rename the file"),
                        ({"a.yml": "a: 1\nspring.config.import: more.yml"}, "a.yml:2: spring.config.import"),
                        ({"a.yml": "$pando.documents: 9"}, "pando's own"), ({"a.yml": "a: 1\n---\n" * 65}, "than 64"),
                        ({"a.properties": "a[]=b\\,c"}, "a.properties:1: ")):
        expect(t, root.load(files), 1, text)
    expect(t, root.load(good | {".git/HEAD": "ref: refs/heads/main\n"}, "--label", "develop"), 2, "main checked out")
    expect(t, root.load(good | {".git/HEAD": "ref: refs/heads/a/b\n"}, "--label", "a/b"), 0)
    t.eq(root.get("/mail/default").status, 404, "without a default branch")
    expect(t, root.load(good | {"many.yml": f"spring.profiles.include: {list(range(200))}"}), 0)
    t.eq(root.get("/many/default").error(), (422, "bad_config"), "too many profiles")
    file = pathlib.Path(root.server.folder, "application-prod.yml")
    file.write_text("a: 1", encoding="utf-8")
    expect(t, root.run("import", file), 2, "is a Spring root")
    expect(t, pando(root.server, "config", "import", file), 0, "--spring DIR")
    for reply, text in ((root.server.http.request("POST", "/v1/config/encrypt", body="x"), "config set --encrypt"),
                        (root.get("/mail/prod/main/nginx.conf"), "/v1/nodes"),
                        (root.get("/mail/prod/nginx.conf?useDefaultLabel"), "/v1/nodes"),
                        (root.get("/main/mail-prod.yml"), "?format="), (root.get("/mail-prod.yml"), "?format=")):
        t.ok(text in reply.json["error"]["remedy"], reply.body)
    expect(t, pando(root.server, "acl", "set", root.path + "/layers/mail#1", "world:anyone:a"), 0)
    t.eq((root.server.http.get(f"/v1/config/mail/default?root={root.path}").status,
          root.run("get", "a", "-a", "mail")[0]), (401, 7), "a document that may not be read")


def test_a_checkout_without_a_label(t, root):
    expect(t, root.load(checkout("master", "one")), 0)
    t.eq(by_label(root), ["one", "one", "one", 404], "with and without its label")
    expect(t, root.load(checkout(None, "two")), 0)
    feature = checkout("a/b", "new")
    worktree = {"w/mail.yml": "k: new", "w/.git": "gitdir: ../g\n", "g/HEAD": feature[".git/HEAD"]}
    for files, below in (feature, ""), (feature | {"sub/mail.yml": "k: new"}, "/sub"), (worktree, "/w"):
        expect(t, root.load(files, below=below), 2, "get master", "--label")
    expect(t, root.load(feature, "--label", "a/b"), 0)
    t.eq(by_label(root), ["two", "two", "two", "new"], "a feature branch beside it")
    t.eq(root.must("get", "k", "-a", "mail", "-l", "master"), "two\n", "the library")
    expect(t, root.load(checkout("main", "three"), "--label", "main"), 0, "replaces the branch master")
    expect(t, root.load(checkout("main", "three")), 0, "no change")
    root.must("unset", "application", "$pando.checkout")
    expect(t, root.load(feature), 0, "from now on", "with --label too")
    expect(t, root.load(feature, "--label", "a/b"), 0, "without --label too")


def test_master_by_its_label(t, root):
    expect(t, root.load(checkout("master", "old"), "--label", "master"), 0)
    expect(t, root.load(checkout("a/b", "new")), 2, "get master")
    t.eq(by_label(root), ["old", "old", "old", 404], "it stands in for main")
    t.eq(root.must("get", "k", "-a", "mail"), "old\n", "the library")
    expect(t, root.load(checkout("main", "new"), "--label", "main"), 0)
    t.eq(by_label(root), ["new", "new", "old", 404], "until there is one")


def checkout(branch, value):
    return {"mail.yml": f"k: {value}", ".git/HEAD": f"ref: refs/heads/{branch}\n" if branch else "1" * 40}


def by_label(root):
    replies = (root.get(f"/mail/default{label}?format=json") for label in ("", "/main", "/master", "/a(_)b"))
    return [reply.json.get("k", reply.status) for reply in replies]


def test_a_folder_for_each_service(t, root):
    files = {"application.yml": "k: shared", "mail/application.yml": "k: mail\n---\nsecond: 2",
             "mail/mail-prod.yml": "gone: 1", "shop/application.yml": "k: shop\nown: 1"}
    option = "--search-paths", "{application}"
    expect(t, root.load(files), 2, "mail/application.yml would not be served")
    for wrong, status in ("{app}", 2), ("../x", 2), ("x" * 2000, 2), ("typo", 1):
        expect(t, root.load(files, "--search-paths", wrong), status, "--search-paths")
    expect(t, root.load(files, *option), 0)
    application = root.start(PROD)
    t.eq(application.values(), {"k": "mail", "second": "2", "gone": "1"}, "its own folder")
    t.eq([root.render("-a", name)["k"] for name in ("shop", "other", "*")], ["shop", "shared", "shared"], "others")
    del files["mail/mail-prod.yml"]
    expect(t, root.load(files), 2, "--search-paths '{application}'")
    expect(t, root.load(files, *option), 0)
    expect(t, root.load(files, *option), 0, "no change")
    root.encrypt("mail(_)application", "k", "secret")
    application.refresh()
    t.eq(application.values(), {"k": "secret", "second": "2"}, "after a refresh")
    expect(t, root.load(files, "--search-paths", "/"), 0, "mail: skipped")
    t.eq(root.start().values(), {"k": "shared"}, "the top alone")


def test_the_order_of_folders(t, root):
    """The expected orders follow from Spring's source; they were not recorded."""
    names = ("mail", "application-prod", "mail/application", "mail/mail", "prod/mail", "eu/mail", "main/mail",
             "teams/a/mail/mail-prod", "teams/b/application")
    for paths, order in (
            (" /{profile}/, ./{application}", "application-prod mail/mail mail/application prod/mail eu/mail mail"),
            ("{label},e?", "application-prod eu/mail main/mail mail"),
            ("main,ma*", "application-prod mail/mail mail/application main/mail mail"),
            ("teams/**", "teams/a/mail/mail-prod application-prod teams/b/application mail"),
            ("**/{application}", "teams/a/mail/mail-prod application-prod mail/mail mail/application mail"),
            ("*", "application-prod prod/mail main/mail mail/mail mail/application eu/mail mail")):
        expect(t, root.load({name + ".yml": f"k: {name}\n{name}: 1" for name in names}, "--search-paths", paths), 0)
        t.eq([source["k"] for _, source in root.fetch("/mail/eu,prod") if source], order.split(), paths)
        t.eq(list(root.render("-a", "mail", "-p", "eu,prod").items()),
             list(root.start("--spring.profiles.active=eu,prod").bound().items()), "other readers, with " + paths)
    root.must("set", "application", "$pando.search-paths=" + "*a" * 30 + "b", "$pando.folders.mail=" + "a" * 200)
    t.eq(root.get("/mail/default").error(), (422, "bad_config"), "a pattern that would take too long")


def test_references_to_variables(t, root):
    expect(t, root.load({"application.yml": "HOST: far\nmyList: [1, 2]", "mail.properties": "\n".join((
        "port=${PORT:8080}", "user=ann", "login=${USER:app}", "host=${HOST:none}:25", "maxRows=5", "my-list[0]=3",
        "rows=${max-rows} ${maxRows} ${max_rows:no} ${MAXROWS}"))}), 0)
    values = {"port": "8080", "user": "ann", "login": "app", "host": "far:25", "maxRows": "5", "my-list[0]": "3",
              "rows": "5 5 no ${MAXROWS}"}
    t.eq(root.must("get", *values, "HOST", "-a", "mail").splitlines(), [*values.values(), "far:25"], "config get")
    t.eq((root.render("-a", "mail"), root.get("/mail/default?format=json").json), (values, values), "as files")
    expect(t, root.run("get", "myList[1]", "-a", "mail"), 3)


def test_blanks_in_lists(t, root):
    expect(t, root.load({"shop.yml": "db: development", "shop-prod.yml": "db: live", "mail.yml": "port: 25"}), 0)
    want = {"db": "live", "port": "25"}
    t.eq(root.render("-a", "shop, mail", "-p", "eu, prod"), root.get("/shop,mail/eu,prod?format=json").json, "render")
    got = root.get("/shop,%20mail/eu,%20prod?format=json").json
    t.eq({key: str(value) for key, value in got.items()}, want, "over HTTP")


def test_unserved_files(t, root):
    """A Config Server would give db=live in each refused case, where the shared default is localhost."""
    def load(text, other, *options, name="mail.yml"):
        return root.load({"application.yml": "db: localhost", name: text, other: "db: live"}, *options)

    for location, file in (("db.yml", "db.yml"), ("db.yml", "db-prod.yml"), ("no.yml, optional:db.yml ,", "db.yml"),
                           ("no.yml;optional:./.x/db.yml", ".x/db.yml"), (".env[.yml]", ".env"), ("x/", "x/mail.yml"),
                           ("resource:db.yml", "db.yml"), ("file:///srv/repo/x/db.yml", "x/db.yml"),
                           ("classpath:config/db.yml", "db.yml"), ("/srv/repo/db.yml", "db.yml")):
        expect(t, load(f"a: 1\nspring.config.import: 'optional:{location}'", file), 1, "mail.yml:2: ", file + ", but")
    for location in "${NAME:db}.yml", "*/db.yml":
        expect(t, load(f"spring.config.import: 'optional:{location}'", "db.yml"), 1, "cannot tell")
    expect(t, load("spring: {Config: {import: ['optional:../db.yml']}}", "db.yml", "--search-paths", "x",
                   name="x/mail.yml"), 1, "db.yml, but")
    expect(t, load("spring.config.import: " + "optional:a.yml," * 65, "db.yml"), 1, "too many")
    expect(t, load("a: 1", "src/main/resources/mail.yml"), 2, "would not be served")
    expect(t, root.load({"application.yml": "db: localhost", "mail.xml": (
        '<!DOCTYPE properties SYSTEM "http://java.sun.com/dtd/properties.dtd">'
        '<properties><entry key="db">live</entry></properties>')}), 1, "mail.xml: properties in XML")
    t.eq(root.get("/mail/default").status, 404, "nothing was changed")
    for other in "db2.yml", "db.properties", "pom.xml":
        expect(t, load("spring.config.import: optional:db.yml,optional:x/,optional:configserver:${URL}", other), 0)
    t.eq(root.start().values()["db"], "localhost", "with optional imports that find nothing")


def test_an_orderly_stop(t, server):
    t.eq(server.terminate(), 0, server.stderr()[-2000:])
