"""Follows the procedures of docs/operate/security.md that need hosts. Commands and keys are taken from the guide as
they stand."""

import json
import re
import textwrap

import pytest

import built
import pages
from command import expect
from deployment import Deployment
from light_hosts import LightHosts

pytestmark = [pytest.mark.no_asan, pytest.mark.usefixtures("own_network")]

GUIDE = pages.read(pages.ROOT / "docs/operate/security.md")
CURL = "curl -sS --fail-with-body --noproxy '*' "
AS_STRANGER = "unset PANDO_CERT PANDO_KEY; "


def blocks(title, language):
    section = re.search(rf"^#+ {title}\n(.*?)(^#+ |\Z)", GUIDE, re.M | re.S)[1]
    return [textwrap.dedent(m[4]) for m in pages.FENCE.finditer(section) if m[2] == language]


def configure(d, settings):
    with open(d.directory / "ensemble.conf", "a", encoding="utf-8") as conf:
        conf.write(settings)
    d.run("pando setup prod")


def test_live_ensemble(t):
    """One server; tests/proc/command/test_setup_pull.py has the steps between members."""
    apis = ["etcd", "consul"] if built.features()["etcd"] else ["consul"]
    add_tls, close_ports = blocks("Securing a live ensemble", "sh")
    (close_keyspaces,) = blocks("etcd's and Consul's ports", "sh")
    writes = {"etcd": """:2379/v3/kv/put -d '{"key": "L2s="}'""", "consul": ":8500/v1/kv/k -X PUT"}
    with LightHosts(t.server_class, 1) as d:
        host = d[1].host
        (d.root(1) / "etc/pando/pando.conf").write_text(
            pages.packaged_configuration("/var/lib/pando", 8181) + "clientPort=2181\n" +
            "".join(f"{api}Address=*{writes[api][:5]}\n" for api in apis))
        d.on(1, "systemctl restart pandod")
        for api in apis:
            d.until(f"{CURL} http://{host}{writes[api]}")
        d.run(f"pando setup prod --pull {host}\n" + add_tls)
        d.run("pando cert issue prod app\n" +
              "".join(f"pando access grant app all /{api}\n" for api in apis) +
              "pando access bind app x509:CN=app; pando access close --force\n" + close_ports)
        d.until("\n".join(line for line in close_keyspaces.splitlines() if any(api in line for api in apis)))
        configure(d, *blocks("Securing a live ensemble", "ini"))
        d.run(*blocks("The audit log", "sh"))
        findings = json.loads(d.shell("pando -o json doctor 2>/dev/null")[1])["findings"]
        t.eq([f["message"] for f in findings if f["check"] == "security" and f["verdict"] != "ok"], [], "pando doctor")
        t.ok(d.shell("PANDO_TLS=0 pando --timeout 1s ls /")[0] != 0, "a client without TLS is refused")
        expect(t, d.shell("pando --cert prod/app.crt --key prod/app.key ls /"), 7)
        for api in apis:
            request = f"{CURL} --cacert prod/ca.crt https://{host}{writes[api]}"
            expect(t, d.shell(request + " --cert prod/app.crt --key prod/app.key"), 0)
            expect(t, d.shell(request), 22)
            t.ok(d.shell(f"{CURL} http://{host}{writes[api]}")[0] != 0, f"{api} without TLS")
        check_audit_log(t, d)


def check_audit_log(t, d):
    log = f"machines/{d[1].host}/var/lib/pando/audit/audit.log"
    verify = 'pando audit verify --key-file prod/audit.key --head "$(cat head)" '
    d.run("pando create /payroll")
    d.until(f"grep payroll {log}")
    d.run("pando audit head >head")
    d.until(verify + log)
    expect(t, d.shell(f"sed /payroll/s/admin/ann/ {log} >forged.log; {verify} forged.log"), 1, "is not as the server")


@pytest.mark.needs("sasl")
def test_passwords(t):
    (jaas,) = blocks("Passwords", "text")
    with Deployment(t.server_class, 1) as d:
        d.run(f"pando setup prod {d[1].host}")
        (d.directory / "jaas.conf").write_text(jaas)
        (d.directory.parent / "admin.sasl").write_text(re.search(r'user_admin="(.*)"', jaas)[1])
        configure(d, *blocks("Passwords", "ini"))
        d.bootstrap([d[1]])
        expect(t, d.shell(AS_STRANGER + "pando --sasl-user admin --sasl-password-file admin.sasl create /kafka"), 0)
        expect(t, d.shell(AS_STRANGER + "pando ls /"), 7)
        for path in "/", "/v1/nodes/?children":
            request = f"{CURL} --cacert prod/ca.crt 'https://{d[1].host}:8443{path}'"
            expect(t, d.shell(request + " --cert prod/admin.crt --key prod/admin.key -o /dev/null"), 0)
        expect(t, d.shell(request), 22, "error: 401")
