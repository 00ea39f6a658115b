#!/usr/bin/env python3
"""Every command takes every kind of login, on a server that refuses anonymous clients."""

import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "lib/python")]

import kdc  # noqa: E402
import pandotest  # noqa: E402
import pki  # noqa: E402
from command import PATIENCE, TOOL, environment, expect, pando  # noqa: E402
from command_lines import SUPER_USER, TEAM  # noqa: E402
from logins import JAAS, write  # noqa: E402
from roles import ROOT, SETTINGS, run_as  # noqa: E402

SERVICE = "zookeeper/127.0.0.1"
WITHOUT_SESSION = ("audit verify, cert check, cert init, cert issue, cert revoke, help, key list, key remove, key use, "
                   "setup, sim, version")


def no_command_is_left_out(t):
    names = re.findall(r"^  ([a-z]\S*(?: [a-z]\S*)?)", expect(t, pando("help", "all"), 0), re.M)
    used = re.findall(rf"pando ({'|'.join(sorted(names, key=len, reverse=True))})\b", TEAM + SUPER_USER)
    t.eq(", ".join(sorted(set(names) - set(used))), WITHOUT_SESSION, "commands without a line")


def all_commands(t, settings, login, lines):
    with t.server(settings) as server:
        password = run_as(t, server.hosts, "team add app").split()[-1]
        write("app.password", password)
        write("token", "digest:token:" + run_as(t, server.hosts, "token new app ci"))
        run_as(t, server.hosts, "access grant app m /")
        run_as(t, server.hosts, "access close --force")
        start = re.search(r"cZxid = (\w+)", run_as(t, server.hosts, "stat /app"))[1]
        for line in "ls /app", "sessions":
            t.ok(pando(server, *line.split())[0] != 0, line + " without a login")
        env = environment(server, PATH=os.path.dirname(TOOL) + ":" + os.environ["PATH"], START=start,
                          PANDO_KEYRING="ring", C="--root /app/config", B="--root /app --connections 2", **login)
        for line in filter(None, lines.splitlines()):
            done = subprocess.run(["sh", "-ec", line], env=env, cwd=server.folder, stdin=subprocess.DEVNULL, text=True,
                                  capture_output=True, timeout=PATIENCE, check=False)
            t.ok(done.returncode == 0 and not re.search("right m|permission denied", done.stdout + done.stderr),
                 f"{line}: status {done.returncode}: {done.stderr}")


def main():
    runner = pandotest.Runner(*pandotest.arguments(__doc__))
    if kdc.missing():
        pandotest.skip(kdc.missing() + " is not installed")
    runner.run("no command is left out", no_command_is_left_out)
    os.umask(0o077)
    with tempfile.TemporaryDirectory() as folder, kdc.Kdc(folder, [SERVICE, "admin"]) as realm:
        os.chdir(folder)
        ca = pki.CA(folder)
        modules = realm.login_module(SERVICE)
        modules += ' org.apache.zookeeper.server.auth.DigestLoginModule required user_admin="hush";'
        settings = {**SETTINGS, **ca.settings(ca.member("zk")), JAAS: write("jaas.conf", "Server { %s };" % modules),
                    "client.portUnification": "true", "ssl.clientAuth": "want", "superUser": "admin",
                    "X509AuthenticationProvider.superUser": "CN=admin", "kerberos.removeRealmFromPrincipal": "true",
                    "audit.enable": "true", "audit.keyFile": write("audit.key", "5a" * 32), "unsafeNoFsync": "yes"}
        for name, login in {
                "a password": {"PANDO_AUTH": ROOT},
                "a password file over TLS": {"PANDO_AUTH_FILE": write("root", ROOT), "PANDO_CA": ca.cert},
                "a certificate": {"PANDO_CERT": ca.client("admin").pem(), "PANDO_CA": ca.cert},
                "SASL": {"PANDO_SASL_USER": "admin", "PANDO_SASL_PASSWORD_FILE": write("sasl", "hush")},
                "Kerberos": {"PANDO_KERBEROS": "1", "KRB5CCNAME": realm.kinit("admin")}}.items():
            runner.run("the super user with " + name, all_commands, settings, login, TEAM + SUPER_USER)
        for name in "app.password", "token":
            runner.run("a team with " + name, all_commands, settings, {"PANDO_AUTH_FILE": os.path.abspath(name)}, TEAM)
    runner.finish()


if __name__ == "__main__":
    main()
