"""A file that pando or pandod would write may be a device, a pipe or a link. None of those is replaced or changed."""

import os
import pathlib
import stat

import pandotest
from command import expect, pando
from datadir import USER
from logins import SUPER_DIGEST, digest_id

SETTINGS = {SUPER_DIGEST: digest_id(USER), "logSegmentBytes": "4m"}
SUPER = ("--auth", "digest:" + USER)


def special_files(t, path):
    """Makes the path each kind of file in turn, and checks afterwards that it is as it was."""
    path.parent.mkdir(parents=True, exist_ok=True)
    for kind in stat.S_IFIFO, stat.S_IFCHR:
        for target in path, path.with_name("target"):
            try:
                os.mknod(target, kind | 0o644, os.makedev(1, 3))
            except PermissionError:
                continue
            if target != path:
                path.symlink_to(target)
            before = path.lstat()[:2], target.lstat()[:2]
            yield
            t.eq((path.lstat()[:2], target.lstat()[:2]), before, f"{path.name}: type, mode and inode")
            for made in {path, target}:
                made.unlink()


def test_the_server_names_the_file(t):
    for name in ("lock", "state.db", "state.db-wal", "audit/audit.log", "audit/checkpoint", "history.db",
                 "history.db-wal", "history.db-values"):
        with t.server(SETTINGS, port=pandotest.free_port(), start=False) as server:
            key = pathlib.Path(server.folder, "key")
            key.touch(0o600)
            key.write_text("0123456789abcdef" * 4)
            server.settings.update({"audit.enable": "true", "audit.keyFile": key})
            for _ in special_files(t, pathlib.Path(server.data, name)):
                if name.startswith("history"):
                    t.eq(server.start().terminate(), 0, name + ": it serves without a history")
                else:
                    server.spawn()
                    t.eq(server.wait(), 1, name + ": exit status")
                t.ok("is not a regular file" in server.history[-1].text(), f"{name}: {server.last_words()}")


def test_the_command_refuses(t):
    with t.server(SETTINGS) as server:
        path = pathlib.Path(server.folder, "out")
        commands = ("backup", path), ("key", "new", path)
        for _ in special_files(t, path):
            for words in commands:
                status, text = pando(server, *SUPER, *words)
                t.ok(status != 0 and "is not a regular file" in text, f"{words}: {text}")
        path.symlink_to("unmounted/file")
        for words in commands:
            t.ok(pando(server, *SUPER, *words)[0] != 0 and path.is_symlink(), f"{words} keeps a link to nothing")


def test_a_purge_reaches_the_target_of_a_link(t):
    with t.server(SETTINGS) as server:
        secret = os.urandom(20000)
        with server.client() as client:
            client.must("create", "/secret", secret)
        server.terminate()
        link, elsewhere = pathlib.Path(server.data, "history.db"), pathlib.Path(server.folder, "elsewhere")
        elsewhere.mkdir()
        for file in list(link.parent.glob("history.db*")):
            file.rename(elsewhere / file.name)
        link.symlink_to(elsewhere / link.name)

        def has_secret():
            stored = b"".join(file.read_bytes() for file in elsewhere.iterdir())
            return secret[1000:1016] in stored or secret[2000:2016] in stored
        t.ok(has_secret(), "before the purge")
        expect(t, pando(server.start(), *SUPER, "history", "purge", "/secret"), 0)
        server.terminate()
        t.eq((link.is_symlink(), has_secret()), (True, False), "the link, and the secret")
