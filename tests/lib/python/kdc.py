"""A Kerberos realm for tests: MIT's KDC on a loopback port, with its files in one folder."""

import os
import shutil
import subprocess

import pandotest
import zkwire

REALM = "PANDO.TEST"
PATH = os.environ["PATH"] + ":/usr/sbin"

CONFIGURATION = """
[libdefaults]
    default_realm = {realm}
    dns_lookup_kdc = false
    dns_lookup_realm = false
    dns_uri_lookup = false
    dns_canonicalize_hostname = false
    rdns = false
    qualify_shortname = ""
    udp_preference_limit = 1
[realms]
    {realm} = {{
        kdc = 127.0.0.1:{port}
        kdc_listen = ""
        kdc_tcp_listen = 127.0.0.1:{port}
        database_name = {folder}/principals
        key_stash_file = {folder}/stash
    }}
[logging]
    kdc = STDERR
"""


def missing():
    """A program that has to be installed, or None."""
    return next((name for name in ("krb5kdc", "kdb5_util", "kadmin.local", "kinit")
                 if shutil.which(name, path=PATH) is None), None)


class Kdc:
    """Usable in `with`. Points this process's environment, and so its children's, at the realm. Each of the
    principals gets a keytab."""

    def __init__(self, folder, principals):
        self.folder = folder
        self.configuration = os.path.join(folder, "krb5.conf")
        with open(self.configuration, "w", encoding="utf-8") as out:
            out.write(CONFIGURATION.format(realm=REALM, port=pandotest.free_port(), folder=folder))
        os.environ.update(KRB5_CONFIG=self.configuration, KRB5_KDC_PROFILE=self.configuration,
                          KRB5RCACHEDIR=folder, KRB5CCNAME="FILE:" + os.path.join(folder, "no-tickets"),
                          KRB5_CLIENT_KTNAME=os.path.join(folder, "no-keytab"))
        self.run("kdb5_util", "create", "-s", "-P", "master")
        self.run("kadmin.local", text="".join("addprinc -randkey %s\nktadd -k %s %s\n" % (name, self.keytab(name), name)
                                              for name in principals))
        self.process = subprocess.Popen([shutil.which("krb5kdc", path=PATH), "-n"], stdin=subprocess.DEVNULL,
                                        stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        output = pandotest.Output(self.process.stderr)
        if output.wait_line(lambda line: "commencing operation" in line, zkwire.PATIENCE) is None:
            self.__exit__()
            raise RuntimeError("the KDC does not start:\n" + output.text())

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    @staticmethod
    def run(program, *args, text=""):
        done = subprocess.run([shutil.which(program, path=PATH), *args], input=text, text=True, capture_output=True,
                              timeout=zkwire.PATIENCE, check=False)
        if done.returncode != 0:
            raise RuntimeError("%s failed: %s" % (program, done.stderr))

    def keytab(self, principal):
        return os.path.join(self.folder, principal.replace("/", "_") + ".keytab")

    def kinit(self, principal):
        """The name of a ticket cache of that principal, for KRB5CCNAME."""
        cache = "FILE:" + self.keytab(principal) + ".tickets"
        self.run("kinit", "-k", "-t", self.keytab(principal), "-c", cache, principal)
        return cache

    def login_module(self, principal):
        """Its entry in a JAAS file."""
        return ('com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true '
                'useTicketCache=false keyTab="%s" principal="%s@%s";' % (self.keytab(principal), principal, REALM))
