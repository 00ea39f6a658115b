#!/usr/bin/env python3
"""A change of accounts or roles has the effect that was asked for, or says what stands in its way."""

import pathlib
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / "lib/python")]

import pandotest  # noqa: E402
from accounts import client, password, store, token  # noqa: E402
from command import pando  # noqa: E402
from teams import Site  # noqa: E402
from zkwire import OK  # noqa: E402

ROOT = "root:secret"


def file_with(s, text):
    path = pathlib.Path(s.server.folder, "secret")
    path.write_text(text, encoding="utf-8")
    return path


def an_unchanged_password(t):
    s = Site(t)
    with s.server:
        store(s.server, "user ann 1", password("old"), password("new"), token("x" * 20, "ci"))
        old, new = client(s.server, "ann:old"), client(s.server, "ann:new")
        for secret in "new", "old", "new":
            s.run("user passwd --keep-old ann -f %s" % file_with(s, secret))
        t.eq([c.err("get", "/") for c in (old, new)], [OK, OK], "a repeated rotation")
        s.run("user passwd ann -f %s" % file_with(s, "new"))
        t.ok(old.silent_end(), "the other password is revoked")
        before = s.run("stat /zookeeper/accounts")
        for line in "passwd ann -f %s" % file_with(s, "\ufeffnew\r\n"), "passwd --drop-old ann", "mode required":
            t.eq(s.run("user " + line), "", line)
        t.eq(s.run("stat /zookeeper/accounts"), before, "nothing was written")
        t.eq(s.call("auth/user/changepw", ROOT, name="ann", password="new").status, 200, "through etcd's port")
        t.eq(new.err("create", "/still-here"), OK, "the session goes on")


def invisible_characters(t):
    s = Site(t)
    with s.server:
        store(s.server, "user ann 1", password("pw "))
        s.run("user passwd ann -f %s" % file_with(s, "pw "), "with a blank")
        for form in "%s \n", "\t%s", "%s\xa0":
            s.run("token import ann ci -f %s" % file_with(s, form % ("x" * 20)), "remove that", status=2)
        s.run("token import ann ci -f %s" % file_with(s, "\ufeff" + "x" * 20))
        s.run("whoami", "ann", who="token:" + "x" * 20)


def feature_version_7(t):
    s = Site(t, {"entryLevel": 7})
    with s.server, s.server.client(timeout=600000):
        s.run("user add -g ann", "below feature version 8", "pando user map")
        for line in "token new ann ci", "user passwd -g --keep-old ann":
            t.ok("warning" not in s.run(line), line)
        t.ok(b"entryLevel" in s.call("auth/user/delete", ROOT, name="ann").body, "etcd's port refuses")
        for line in "user passwd -g ann", "token revoke ann ci", "user delete ann", "access close -f":
            s.run(line, "stop such clients", "remove entryLevel")
        for line in "create /a", "set /a 1":
            s.run(line)
        s.run("mv /a /b", "resets versions", "remove entryLevel")
        s.run("undo -y /a /b", "lower versions", "remove entryLevel")
        t.ok("at feature version 7" in str(pando("-s", s.server.hosts, "doctor")), "the doctor")


def main():
    runner = pandotest.Runner(*pandotest.arguments(__doc__))
    for case in an_unchanged_password, invisible_characters, feature_version_7:
        runner.run(case.__name__.replace("_", " "), case)
    runner.finish()


if __name__ == "__main__":
    main()
