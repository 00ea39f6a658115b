"""Checks that what the documents refer to exists: links, files, metrics, keys and log messages."""

import pathlib
import re
import subprocess
import tempfile

import pytest

import pages
import pki

pytestmark = pytest.mark.quick

ROOT = pages.ROOT
PLACEHOLDER = r"\b(?:N|T|ADDR|ADDRESS|DIR|KEY|IDENTITIES|PATH|PEER|PORT|RIGHT|WORD)\b|\.\.\."
# From libc and SQLite.
FOREIGN_TEXT = {"Too many open files", "database disk image is malformed", "file is not a database"}
STRING = r'"(?:[^"\\\n]|\\.)*"'


def anchors(page):
    """The anchors that GitHub gives to the page's headings."""
    headings = re.findall(r"^#+ (.*)", pages.prose(page), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def test_links(t):
    """Links lead somewhere."""
    linked = set()
    for page in pages.all_pages() + pages.manual_pages():
        prose = pages.FENCE.sub("", pages.read(page) + pages.installed(page))
        for link in set(re.findall(r"\]\(([^)\s]+)\)", prose)):
            if "://" in link:
                continue
            path, _, anchor = link.partition("#")
            target = (page.parent / path).resolve() if path else page
            if t.ok(target.exists(), f"{pages.name(page)}: broken link {link}") and anchor:
                t.ok(anchor in anchors(target), f"{pages.name(page)}: no heading for {link}")
            if page.name in ("README.md", "CONTRIBUTING.md"):
                linked.add(target)
    for page in ROOT.glob("docs/*/*.md"):
        t.ok(page in linked, f"neither README.md nor CONTRIBUTING.md links to {pages.name(page)}")
    rules = pages.read(ROOT / "tools/deploy/monitoring/alerts.yml")
    for path, anchor in re.findall(r'runbook: "([^#"]*)#?(.*)"', rules):
        t.ok(anchor in anchors(ROOT / path) | {""}, f"alerts.yml: {path} has no heading {anchor}")


def test_source_paths(t):
    """Source paths exist."""
    for page in pages.all_pages():
        for path in re.findall(r"`((?:daemon|libclient|man|recipes|schema|tests|tools)/[\w./-]*)[` ]",
                               pages.prose(page)):
            t.ok((ROOT / path).exists() or (ROOT / "tests" / path).exists(), f"{pages.name(page)}: there is no {path}")


def test_source_names(t):
    """The architecture's functions and files exist.

    A function that is named with a file must be defined there."""
    text = pages.prose(ROOT / "docs/internals/architecture.md")
    sources = {path: pages.read(path) for top in ("daemon", "common", "libclient", "recipes")
               for path in (ROOT / top).rglob("*.[ch]")}
    for name in re.findall(r"`(\w+\.[ch])`", text):
        t.ok(any(path.name == name for path in sources), f"architecture.md: there is no {name}")
    functions = re.findall(r"`([a-z]+(?:_[a-z]+)+)`(?:\s+\(`([\w/]+\.c)`)?", text)
    t.ok(functions, "architecture.md names functions")
    for name, file in functions:
        t.ok(any(re.search(rf"^\w.*\b{name}\(", source, re.M) for path, source in sources.items()
                 if name in source and path.match(file or "*.c")),
             f"architecture.md: {file or 'the source'} does not define {name}")


def test_shell_syntax(t):
    """Shell snippets parse.

    These blocks need root or several hosts, so they are only parsed."""
    for page in pages.all_pages():
        for block in pages.blocks(page):
            if block.language == "sh":
                done = subprocess.run(["bash", "-n"], input=block.text, capture_output=True, text=True, check=False)
                t.eq(done.returncode, 0, f"{pages.name(page)}: {done.stderr}")


def with_tls_files(text, directory):
    """The configuration with real files in place of those that it names."""
    if "secureClientPort=" in text and "ssl." not in text:  # an earlier step has named the files
        text += "ssl.certFile=\nssl.keyFile=\nssl.caFile=\n"
    text = re.sub(r"^audit\.keyFile=.*",
                  lambda _: "audit.keyFile=" + pki.write(directory + "/audit.key", pki.openssl("rand", "-hex", "32")),
                  text, flags=re.M)
    key = re.compile(r"^(ssl\.(?:quorum\.)?(certFile|keyFile|caFile|secretFile)=).*", re.M)
    if not key.search(text):
        return text
    ca = pki.CA(directory)
    member = ca.member("member")
    files = {"certFile": member.cert, "keyFile": member.key, "caFile": ca.cert,
             "secretFile": pki.write(directory + "/secret", pki.openssl("rand", "-hex", "32"))}
    return key.sub(lambda m: m[1] + files[m[2]], text)


def with_jaas_file(text, page, directory):
    """The configuration with the page's first JAAS file in place of the one that it names."""
    key = re.compile(r"^(java\.security\.auth\.login\.config=).*", re.M)
    if not key.search(text):
        return text
    jaas = next(block.text for block in pages.blocks(page) if block.text.startswith("Server {"))
    return key.sub(lambda m: m[1] + pki.write(directory + "/jaas.conf", jaas.encode()), text)


def test_configurations(t):
    """pandod accepts the configurations."""
    for page in pages.all_pages():
        for block in pages.blocks(page):
            if block.language != "ini":
                continue
            with tempfile.TemporaryDirectory(prefix="pando-docs-") as directory:
                text = re.sub(r"zoo(\d)\.example\.net", r"127.0.0.\1", with_tls_files(block.text, directory))
                text = with_jaas_file(text, page, directory)
                pathlib.Path(directory, "pando.conf").write_text(text, encoding="utf-8")
                command = [t.server_class.path, "-c", "pando.conf", "--data", directory, "--check"]
                done = subprocess.run(command + ["--id", "1"] * ("server.1=" in text), cwd=directory,
                                      capture_output=True, text=True, check=False)
                t.ok(done.returncode == 0 and "unknown key" not in done.stderr, f"{pages.name(page)}: {done.stderr}")


def daemon_strings():
    """The daemon's string literals, one a line, with adjacent ones joined."""
    source = "".join(pages.read(path) for kind in ("[ch]", "def") for path in sorted(ROOT.glob("daemon/**/*." + kind)))
    tokens = re.findall(rf"/\*.*?\*/|'(?:[^'\\]|\\.)'|((?:{STRING}\s*)+)", source, re.S)
    return "\n".join("".join(part[1:-1] for part in re.findall(STRING, token)) for token in tokens if token)


def test_metrics(t):
    """Metrics exist."""
    strings = daemon_strings()
    for page in pages.all_pages():
        for name in re.findall(r"`(zk_\w+)`", pages.prose(page)):
            t.ok(re.search(rf"\b{name}\b", strings), f"{pages.name(page)}: pandod has no metric {name}")


def quoted_messages():
    """Each log message that a guide or a manual page quotes, with the name of the page."""
    for page in pages.all_pages():
        for block in pages.blocks(page):
            if block.language == "log":
                yield from ((pages.name(page), line) for line in block.text.splitlines())
    name = "man/pandod-messages.7.md"
    section = pages.read(ROOT / name).partition("\n## DIAGNOSTICS\n")[2]
    for term in re.findall(r"^- (.*?)\\$", section, re.M | re.S):
        yield from ((name, line) for line in " ".join(term.replace('"', '\\"').split()).split(" **or** "))


def test_messages(t):
    """Quoted messages exist.

    Messages are assembled from parts, so the text between placeholders and colons is looked up piece by piece."""
    strings = daemon_strings()
    quoted = list(quoted_messages())
    t.eq(len({name for name, _ in quoted}), 2, "pages that quote messages")
    for name, message in quoted:
        pieces = [piece.strip(" /") for piece in re.split(rf"{PLACEHOLDER}|[:;] ", message)]
        missing = [piece for piece in pieces if piece not in strings and piece not in FOREIGN_TEXT]
        t.ok(not missing, f"{name}: pandod does not log {missing} of {message!r}")


def test_headline_figures(t):
    """The README's figures are those of the benchmarks."""
    def figures(text):
        return set(re.findall(r"\| ([\d,.]+(?:/s| [a-zA-Zµ]+))(?= )", text))

    headline = figures(pages.read(ROOT / "README.md"))
    t.ok(headline, "README.md has headline figures")
    t.eq(headline - figures(pages.read(ROOT / "docs/internals/benchmarks.md")), set(),
         "figures that only README.md has")


def test_scheduler(t):
    """The excerpts are those of the example program.

    tests/recipes/test_examples.py kills and pauses the original."""
    excerpts = [b.text for b in pages.blocks(ROOT / "docs/use/recipes.md") if b.language == "c" and not b.title]
    source = pages.read(ROOT / "recipes/examples/scheduler.c")
    t.ok(excerpts, "docs/use/recipes.md has excerpts")
    for excerpt in excerpts:
        t.ok(" ".join(excerpt.split()) in " ".join(source.split()), f"scheduler.c does not contain:\n{excerpt}")
