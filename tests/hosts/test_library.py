"""The guide's first C program, compiled with its command on a host that has only pando's packages and a compiler."""

import re

import pytest

import pages
from administrator import USER, fresh_hosts, home
from command import expect
from machines import until

pytestmark = [pytest.mark.hosts, pytest.mark.gate(stage="hosts"), pytest.mark.needs("no instruments")]


@pytest.fixture(scope="module")
def host(work):
    with fresh_hosts(work, 1) as (_, (host,)):
        yield host


def test_compiling(t, host):
    host.must("sudo apt-get update; sudo apt-get install -y /packages/*.deb gcc libc6-dev pkgconf\n"
              "sudo systemctl start pandod", USER)
    t.eq(host.must("dpkg-query -W -f '${db:Status-Status} ${Package}\\n' | grep -E '^installed lib(ssl|sasl|krb|event)"
                   ".*-dev' || true"), "", "the development packages that pando was built with")
    (home(host) / "hello.c").write_text(pages.block("docs/use/linking.md", "pando_connect"))
    expect(t, host.run(re.search("Compile it with `(.*?)`",
           pages.read(pages.ROOT / "docs/use/linking.md"))[1], USER), 0)
    until("the server serves", lambda: host.run("pando status", USER)[0] == 0)
    t.eq(host.must("./a.out; pando get /greeting", USER), "hello", "what the program writes")
