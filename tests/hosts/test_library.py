#!/usr/bin/env python3
"""The guide's first C program, compiled with its command on a host that has only pando's packages and a compiler."""

import pathlib
import re
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("lib/python", "docs")]

import pages  # noqa: E402
from administrator import USER, fresh_hosts, home, start  # noqa: E402
from command import expect  # noqa: E402
from machines import until  # noqa: E402


def compiling(t, host):
    host.must("sudo apt-get update; sudo apt-get install -y /packages/*.deb gcc libc6-dev pkgconf\n"
              "sudo systemctl start pandod", USER)
    t.eq(host.must("dpkg-query -W -f '${db:Status-Status} ${Package}\\n' | grep -E '^installed lib(ssl|sasl|krb|event)"
                   ".*-dev' || true"), "", "the development packages that pando was built with")
    (home(host) / "hello.c").write_text(pages.block("docs/use/linking.md", "pando_connect"))
    expect(t, host.run(re.search("Compile it with `(.*?)`",
           pages.read(pages.ROOT / "docs/use/linking.md"))[1], USER), 0)
    until("the server serves", lambda: host.run("pando status", USER)[0] == 0)
    t.eq(host.must("./a.out; pando get /greeting", USER), "hello", "what the program writes")


def main():
    t, work = start(__doc__)
    with fresh_hosts(work, 1) as (_, hosts):
        t.run("compiling", compiling, *hosts)
    t.finish()


if __name__ == "__main__":
    main()
