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
from logins import JAAS, write  # noqa: E402
from roles import ROOT, SETTINGS, run_as  # noqa: E402

SERVICE = "zookeeper/127.0.0.1"
# Lines for sh -e, which the team app may run with the right m.
TEAM = """
pando create /app/a 1; pando set /app/a 2; pando put /app/b 1; VISUAL='sed -i s/2/3/' pando edit /app/a
pando ls /app; pando tree /app; pando find /app; pando count /app; pando sync /app; pando ephemerals /app
pando du /app
pando get /app/a; pando stat /app/a; pando check /app/a; pando whoami; pando acl get /app
pando cp /app/a /app/c; pando mv /app/c /app/d; echo 'delete /app/d' | pando multi; echo 'ls /app' | pando shell
pando delete /app/b; pando undo -y /app/b; pando acl set /app/b world:anyone:cdrwa
pando history /app; pando history status; pando why /app/a; pando log /app/a; pando diff --from $START /app
pando watch -n 1 --from $START /app/a; pando restore -f --at $START /app/b
pando lock /app/l -- pando holders /app/l; pando elect /app/e -- pando locks /app; pando semaphore /app/s 2 -- true
pando create -p -e -s /app/r/lock- -- pando revoke /app/r
pando barrier set /app/g; pando barrier lift /app/g; pando barrier wait /app/g; pando barrier join /app/j 1 -- true
pando queue put /app/q one; pando queue take /app/q
pando service register /app/v web 80 -- pando service list /app/v
pando key new ring; pando key rotate /app; pando key rebind --from /old /app
pando config set $C application a=1 b=2; pando config unset $C application b; pando config rollback $C 1
echo c=3 >application.properties; pando config import $C application.properties; pando config diff $C 1
pando config get $C a; pando config explain $C; pando config render $C; pando config history $C
pando config prune $C --keep 1
mkfifo seen; pando config watch $C >seen & read line <seen; kill $!
pando dump /app/a >dump; pando load --replace dump; pando import --replace $PANDO_SERVERS /app/a
pando status; pando doctor || [ $? = 11 ]; pando top -n 1 -d 100ms; pando audit head
pando lock /app/l -- pando sessions | grep ^0x
for load in get set mixed create fill watch lock; do pando bench $B --count 5 --nodes 5 $load; done
for load in sessions idle reconnect; do pando bench $B --seconds 0.01 --threads 2 $load; done
pando bench --root /app/deep --seconds 0.01 probe
"""
SUPER_USER = """
pando quota set -N 999 /app; pando quota get; pando quota delete /app; pando members; pando history purge /app/a
pando access grant x rw /x; pando access revoke x w /x; pando access bind x sasl:x; pando access test sasl:x /x
pando access limit x sessions 9; pando access unbind x sasl:x; pando access delete x; pando access list
pando get /zookeeper/access | pando access load -; pando access mode dry-run; pando access close --force
pando team add t; pando team list; pando team delete t
pando user add -g u; pando user passwd -g u; pando user list; pando user mode
id=digest:$(pando acl id a:b); pando user map u $id; pando user unmap u $id
pando token new u a; echo 0123456789abcdefghijklm | pando token import u b; pando token revoke u a; pando user delete u
pando keyspace create /k; pando keyspace close /k; pando keyspace list
echo '{"header":{"revision":1}}' | pando keyspace import /k -
pando backup whole; pando config protect $C
"""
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
