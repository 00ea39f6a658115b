"""pando config import: what each format becomes, what is refused, and what an import does to the layers."""

import json
import pathlib
import tempfile

import pytest

from command import expect, pando

SPRING = """\
base: &base {timeout: 30s, pool: {size: 1, idle: 2}}
db:
  <<: *base
  pool: {size: 010}
  hosts: [a, {name: b}, [c]]
  none: []
errors: {404: gone, "500": failed, "[x.y]": z, on: no}
version: 1.10
blank:
text: |
  two
  lines
---
spring.config.activate.on-profile: prod, eu
version: 2.0
"""

# (file, content, its keys, words of its warnings)
READ = [
    ("a.yml", SPRING.partition("---")[0],
     {"base.timeout": "30s", "base.pool.size": "1", "base.pool.idle": "2", "db.timeout": "30s", "db.pool.size": "010",
      "db.hosts[0]": "a", "db.hosts[1].name": "b", "db.hosts[2][0]": "c", "db.none": "", "errors[404]": "gone",
      "errors.500": "failed", "errors[x.y]": "z", "errors.on": "no", "version": "1.10", "blank": "",
      "text": "two\nlines\n"}, []),
    ("a.yml", "a: {-1: b, +2: c, 0.95: d, '-3': e, -x: f, 1.2.3: g}",
     {"a[-1]": "b", "a[2]": "c", "a[0.95]": "d", "a.-3": "e", "a.-x": "f", "a.1.2.3": "g"}, []),
    ("a.yaml", "a: ~\nb: {}\nc: 'null'\n---\n", {"a": "", "c": "null"}, ["a.yaml:1: a: null", "a.yaml:2: b: an empty"]),
    ("a.yml", "a: &x 1\nb: *x\nc: &x {d: &x 2}\ne: *x\n", {"a": "1", "b": "1", "c.d": "2", "e": "2"}, []),
    ("a.yml", "a: !!str null\nb: !!str ~\nc: {!!str 1: x, !!int '2': y, !!str <<: z, !!merge <<: {m: n}}\n"
     "d: !!null 'null'",
     {"a": "null", "b": "~", "c.1": "x", "c[2]": "y", "c.<<": "z", "c.m": "n", "d": ""}, ["a.yml:4: d: null"]),
    ("a.json", '{"n": [1.10, 12345678901234567890123, true],\n\t"s": {"\\u00fc": "\\ud83d\\ude00\\"", "z": null}}',
     {"n[0]": "1.10", "n[1]": "12345678901234567890123", "n[2]": "true", "s.ü": '😀"', "s.z": ""}, ["a.json:2: s.z"]),
    ("a.properties", "# c\na = 1\\\n  2\nb:\\ x \nc\na=12\nd='x'", {"a": "12", "b": " x ", "c": "", "d": "'x'"},
     [":4: b: the value ends", ":7: d: the quotes"]),
    ("a.properties", "a=grüß\r\n".encode("latin-1"), {"a": "grüß"}, ["ISO 8859-1"]),
    ("a.env", "\ufeffA=ü\r\nB='x'\r\n".encode("utf-16-le"), {"A": "ü", "B": "x"}, []),
    ("a.env", "\ufeff# c\nexport A = 'it'\\''s' # c\nB=\"x\\n\\\"y\nz\"\nC=a#b c # d\nD=\nE=$HOME\nF=${A:-x}\nG=${A}",
     {"A": "it's", "B": 'x\n"y\nz', "C": "a#b c", "D": "", "E": "$HOME", "F": "${A:-x}", "G": "${A}"},
     ["a.env:7: E:", "a.env:8: F:"]),
]

BOMB = "a0: &a0 [x, x]\n" + "".join(f"a{i}: &a{i} [*a{i - 1}, *a{i - 1}]\n" for i in range(1, 28))

REFUSED = [
    ("a.yml", "a: 1\nb: [\n", "a.yml:3: invalid YAML"),
    ("a.yml", "a:\n\tb: 1\n", "a.yml:2: invalid YAML: a tab"),
    ("a.yml", "a:\n  b:\u00a01\n  c: 2\n", "a.yml:2: invalid YAML: a no-break space"),
    ("a.yml", "a: 1\nb: \x01\n", "a.yml:2: invalid YAML"),
    ("a.yml", "a: {x: 1}\na: {y: 2}\n", "a.yml:2: a appears twice"),
    ("a.yml", "a.b: 1\na:\n  b: 2\n", "a.yml:3: a.b was given another value"),
    ("a.yml", "a: 1\nb: !vault x\n", "a.yml:2: the tag !vault"),
    ("a.yml", "a: &a 1\n---\nb: *a\n", "a.yml:3: invalid YAML: *a has no anchor"),
    ("a.yml", "a: &a [*a]\n", "within itself"),
    ("a.yml", "a: &a {<<: *a}\n", "within itself"),
    ("a.yml", "a: " + "[" * 100000, "a.yml:1: nested more than 32"),
    ("a.yml", BOMB, "more than 10000 keys"),
    ("a.yml", BOMB.replace("x", "{}"), "more than 50000 nodes"),
    ("a.yml", "".join(f"a{i}: &a{i} x\n" for i in range(1001)), "a.yml:1001: more than 1000 anchors"),
    ("a.yml", "a: {{b}}\n", "a key must be text"),
    ("a.yml", "- a\n", "at the top level"),
    ("a.yml", "a: 1\nspring.config.activate.on-profile: '!prod'\n", "a.yml:2: spring.config.activate.on-profile"),
    ("a.yml", "a: 1\nspring.config.activate.on-cloud-platform: kubernetes\n", "no such condition"),
    ("a.json", '{"a": 1,\n"a": 2}', "a.json:2: invalid JSON: duplicate"),
    ("a.json", '{"a":\n"\\u0000"}', "a.json:2: a: a value cannot contain a NUL"),
    ("a.json", '{"a": ' + "[" * 40 + "]" * 40 + "}", "nested more than 32"),
    ("a.json", '{"": 1}', "a key is empty"),
    ("a.json", "[1]", "at the top level"),
    ("a.properties", "a=1\n#---\nb=c:\\users\n", "a.properties:3: invalid \\u escape"),
    ("a.properties", "a=1\na=2\n", "a.properties:2: a was given another value"),
    ("a.properties", "a$b=1\n", "a key cannot contain"),
    ("a.properties", "k" * 1025 + "=1\n", "longer than 1024"),
    ("a.properties", "a=" + "x" * (4 << 20), "larger than 4 MiB"),
    ("a.properties", "# nothing\n", "has no keys"),
    ("a.env", "A=1\nB='x\nC=2\n", "a.env:2: the quote ' is never closed"),
    ("a.env", "A=1\nB\n", "a.env:2: expected NAME=VALUE"),
    ("a.env", 'A="x" y\n', "text follows the closing quote"),
    ("a.env", b"A=1\nB=\xfc\n", "a.env:2: this is not UTF-8"),
]


def importing(folder, name, content, *options, **variables):
    (folder / name).write_bytes(content if isinstance(content, bytes) else content.encode())
    return pando("config", "import", name, *options, cwd=folder, **variables)


@pytest.fixture(scope="module")
def directory():
    with tempfile.TemporaryDirectory(prefix="pando-test-") as directory:
        yield directory


@pytest.fixture
def folder(directory):
    return pathlib.Path(directory)


def test_formats(t, folder):
    for name, content, keys, warnings in READ:
        status, text = importing(folder, name, content, "--dry-run", "-o", "json")
        rows = [json.loads(line) for line in text.splitlines() if line.startswith('{"key"')]
        t.eq({row["key"]: row["value"] for row in rows}, keys, name)
        expect(t, (status, text), 0, *warnings)
        t.eq(len(text.splitlines()) - len(rows), len(warnings), f"warnings in {text}")


def test_refusals(t, folder):
    for name, content, message in REFUSED:
        expect(t, importing(folder, name, content, "--dry-run"), 1, message)


def test_names(t, folder):
    expect(t, importing(folder, "application-eu-west.properties", "a=1", "-n"), 0, "(application,eu-west)")
    expect(t, importing(folder, "order-service.properties", "a=1", "-n"), 2, "--layer")
    expect(t, importing(folder, ".env", "a=1", "-n"), 2, "--layer")
    expect(t, importing(folder, ".env.local", "a=1", "-n", "--layer", "web"), 0, "a=1  (web)")
    expect(t, importing(folder, "web.conf", "a=1", "-n"), 2, "add -f")
    expect(t, importing(folder, "web.conf", "a: 1\n#---\nspring.profiles=p\nb=2", "-n", "-f", "properties", "--layer",
                        "web@blue"), 0, "a=1  (web@blue)", "b=2  (web,p@blue)")
    expect(t, importing(folder, "web.yml", SPRING, "-n", "--layer", "web,test"), 1, "web.yml:14:", "layer without")


def test_layers(t, folder):
    with t.server() as server:
        at = {"PANDO_SERVERS": server.hosts}

        def values(*scope):
            return json.loads(pando("config", "render", "-f", "json", *scope, **at)[1])
        expect(t, importing(folder, "mail.yml", SPRING, **at), 0, "mail: 16 set", "mail,eu: 1 set", "change 1")
        t.eq(values("-a", "mail", "-p", "eu"), READ[0][2] | {"version": "2.0"}, "a profile's document")
        for form in ("yaml", "properties", "json"):
            text = pando("config", "render", "-f", form, "-a", "mail", **at)[1]
            expect(t, importing(folder, f"{form}.{form}", text, "--root", "/copies", **at), 0)
            t.eq(values("-a", form, "--root", "/copies"), READ[0][2], f"there and back as {form}")
        expect(t, importing(folder, "mail.json", '{"db": {"hosts": ["z"]}}', **at), 0, "1 set, 2 removed")
        t.eq([key for key in values("-a", "mail") if key.startswith("db.")],
             ["db.hosts[0]", "db.none", "db.pool.size", "db.timeout"], "a list is replaced whole, and the rest stays")
        expect(t, importing(folder, "mail.env", "A=1\nB='", "--replace", **at), 1, "never closed")
        expect(t, importing(folder, "mail.env", "A=1", "--replace", **at), 0, "change 3")
        t.eq(values("-a", "mail"), {"A": "1"}, "--replace")
        expect(t, pando("config", "history", **at), 0, ": import mail.json")
        expect(t, importing(folder, "mail.env", "A=" + "x" * 600000, **at), 10)
        expect(t, pando("config", "rollback", "1", **at), 0, "change 4")
        t.eq(values("-a", "mail"), READ[0][2], "after a rollback")


def test_costly_layers(t, folder):
    with t.server() as server:
        at = {"PANDO_SERVERS": server.hosts}
        expect(t, pando("config", "set", "loop", "a=" + "${a}" * 50, "b=fine", **at), 0)
        for words in ("get", "a"), ("render",):
            expect(t, pando("config", *words, "-a", "loop", **at), 1, "a: its ${references} expand to more than 8 MiB")
        expect(t, pando("config", "get", "b", "-a", "loop", **at), 0, "fine")
        expect(t, pando("config", "set", "many", "a=" + "${a}" * 2, *(f"k{i}=${{a}}" for i in range(200)), **at), 0)
        expect(t, pando("config", "render", "-a", "many", **at), 1, "64 MiB with all other values")

        pairs = [(f"k{i % 30000}", str(i)) for i in range(50000, 0, -1)]
        (folder / "unsorted").write_text("".join(f"{key}={value}\r\n" for key, value in pairs))
        expect(t, pando("create", "/config/layers/unsorted", "-f", str(folder / "unsorted"), **at), 0)
        rendered = pando("config", "render", "-f", "json", "-a", "unsorted", **at)[1]
        t.ok(json.loads(rendered) == dict(pairs), "of two lines with one key the later one counts")
