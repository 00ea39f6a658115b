"""Writes a secret in each way, reads each back, and then searches all that the server has stored or logged for them.
A clear value that goes the same way shows that the search would find one."""

import base64
import contextlib
import ctypes
import json
import os
import pathlib
import sqlite3
import tempfile

import pytest

import cipher
import httpapi
import logins
import pki
from command import TOOL, Tool, environment
from terminal import Terminal

pytestmark = pytest.mark.no_asan

WAYS = ("property-stdin", "property-file", "property-prompt", "node-stdin", "node-file", "node-prompt", "spring")
# Each repeats itself, so a compressed block never has one in a piece.
SECRETS = {way: f"{way}-{os.urandom(4).hex()}" * 8 for way in WAYS}
CLEAR = f"clear-{os.urandom(4).hex()}" * 8
SPRING_KEY = os.urandom(8).hex()
ZSTD = ctypes.CDLL("libzstd.so.1")
ZSTD.ZSTD_findFrameCompressedSize.restype = ZSTD.ZSTD_decompress.restype = ctypes.c_ssize_t


def decompressed(data):
    """All Zstandard frames in the data."""
    out, found, at = ctypes.create_string_buffer(8 << 20), [], -1
    while (at := data.find(b"\x28\xb5\x2f\xfd", at + 1)) >= 0:
        size = ZSTD.ZSTD_findFrameCompressedSize(data[at:], ctypes.c_size_t(len(data) - at))
        got = ZSTD.ZSTD_decompress(out, ctypes.c_size_t(len(out)), data[at:], ctypes.c_size_t(size)) if size > 0 else -1
        found.append(ctypes.string_at(out, max(got, 0)))
    return b"".join(found)


def blobs(path):
    """The values of an SQLite file, whose pages cut long ones into pieces."""
    with contextlib.closing(sqlite3.connect(path)) as db:
        tables = [name for name, in db.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
        return b"".join(value for table in tables for row in db.execute(f'SELECT * FROM "{table}"') for value in row
                        if isinstance(value, bytes))


def forms(text):
    """As it is, in hexadecimal, and in base64 at each alignment."""
    return [text, text.hex().encode(), *(base64.b64encode(text[skip:])[:-4] for skip in range(3))]


def contents(folders):
    """{(path, how it was read): bytes}"""
    found = {(path, "raw"): path.read_bytes() for folder in folders for path in pathlib.Path(folder).rglob("*")
             if path.is_file()}
    for (path, _), data in list(found.items()):
        values = blobs(path) if data.startswith(b"SQLite format 3") else b""
        found[path, "values"] = values
        found[path, "decompressed"] = decompressed(data) + decompressed(values)
    return found


def places(found, text):
    return {(path.name, how) for (path, how), data in found.items() if any(form in data for form in forms(text))}


def write_in_each_way(t, tool, private):
    def typed(secret, *words):
        terminal = Terminal([TOOL, *words], environment(tool.server, PANDO_KEYRING=str(private / "ring")))
        for question in ("Secret for .*: ", "Repeat .*: "):
            terminal.expect(question)
            terminal.type(secret + "\n")
        t.eq(terminal.wait(), 0, "a prompt")
    ring = ("--keyring", str(private / "ring"))
    for way, secret in SECRETS.items():
        kind, _, source = way.partition("-")
        file = pki.write(str(private / "input"), secret.encode())
        words = ("set", "--encrypt", "/" + way) if kind == "node" else ("config", "set", "--encrypt", "mail", way)
        if kind == "node":
            tool.must("create", "/" + way)
        if kind == "spring":
            tool.must(*ring, "config", "import", "-", "-f", "properties", "--layer", "mail", "--spring-key-file",
                      pki.write(file, SPRING_KEY.encode()),
                      data=f"spring={{cipher}}{cipher.spring_encrypt(SPRING_KEY, secret.encode())}".encode())
        elif source == "prompt":
            typed(secret, *words)
        else:
            tool.must(*ring, *words, *(("-f", file) if source == "file" else ()), data=secret.encode())
    tool.must("config", "set", "mail", "clear=" + CLEAR)
    tool.must(*ring, "key", "new", "--name", "second")
    tool.must(*ring, "key", "use", "second")
    tool.must(*ring, "key", "rotate", "/")
    tool.must("create", "/config/layers/copy", tool.must("get", "/config/layers/mail"))
    tool.must(*ring, "key", "rebind", "/config/layers/copy", "--from", "/config/layers/mail")


def read_in_each_way(t, tool, private):
    ring = ("--keyring", str(private / "ring"))
    values = {**tool.json(*ring, "config", "render", "-a", "copy"),
              **{way: tool.must(*ring, "get", "--decrypt", "/" + way) for way in WAYS if way.startswith("node")}}
    t.eq(values, {**SECRETS, "clear": CLEAR}, "the command")
    tool.must("--auth", "digest:ann:pw", "acl", "set", "/config/layers/mail", "auth::cdrwa")
    reply = tool.server.api.as_caller("ann:pw").get("/config/mail/default")
    t.ok(SECRETS["spring"].encode() in reply.body, f"the server has had the clear text: {reply.body}")
    tool.must("--auth", "digest:ann:pw", "acl", "set", "/config/layers/mail", "world:anyone:cdrwa")


def audited(t, folder):
    lines = [json.loads(line) for path in pathlib.Path(folder).rglob("audit.log") for line in path.open()]

    def marks(path):
        return [(line["operation"], line.get("detail")) for line in lines
                if line.get("znode") == path and line["event"] == "write" and line["result"] == "success"]
    secret = ("setData", "secret")
    t.eq(marks("/node-file"), [("create", None), secret, secret], "the audit log of a node")
    t.eq(marks("/config/layers/mail"),
         [("create", "secret"), *[secret] * 3, ("setData", None), secret, *[("setAcl", None)] * 2], "and of a layer")


def test_nothing_has_a_secret(t):
    with tempfile.TemporaryDirectory(prefix="pando-test-") as folder:
        private, out = pathlib.Path(folder, "private"), pathlib.Path(folder, "out")
        private.mkdir()
        out.mkdir()
        ring = cipher.write_ring(private / "ring", {"first": os.urandom(32)}, "first")
        settings = {"httpKeyring": ring, "httpDecryptRoots": "/config", "logLevel": "debug", "audit.enable": "true",
                    "audit.keyFile": pki.write(str(private / "audit"), os.urandom(32)),
                    logins.SUPER_DIGEST: logins.digest_id("ann:pw")}
        with httpapi.serve(t, settings) as server:
            tool = Tool(t, server)
            write_in_each_way(t, tool, private)
            read_in_each_way(t, tool, private)
            tool.must("--auth", "digest:ann:pw", "backup", str(out / "plain-backup"))
            tool.must("--auth", "digest:ann:pw", "backup", "--compress", str(out / "backup"))
            (out / "dump").write_text(tool.must("--auth", "digest:ann:pw", "dump", "/"))
            (out / "changes").write_bytes(tool.run("-o", "json", "log", "-rv", "/")[1])
            t.eq(server.terminate(), 0, "an orderly stop")
            (out / "stderr").write_text(server.stderr())
            audited(t, server.folder)
            found = contents([server.folder, out])
        seen = places(found, CLEAR.encode())
        t.ok({("backup", "decompressed"), ("history.db", "decompressed"), ("state.db", "values"), ("dump", "raw"),
              ("plain-backup", "raw"), ("changes", "raw"), ("log-0000000000000001", "raw")} <= seen,
             f"a clear value is found: {seen}")
        t.ok(("backup", "raw") not in seen, "in a compressed backup only by decompressing it")
        for name, text in {**{way: secret[:24].encode() for way, secret in SECRETS.items()}, **cipher.read_ring(ring),
                           "Spring's key": SPRING_KEY.encode()}.items():
            t.eq(places(found, text), set(), f"the places that have {name}")
