"""A certificate authority for tests, made with the openssl command. Keys are P-256 unless asked otherwise.

    ca = pki.CA(folder)
    server, alice = ca.member("zk1"), ca.client("alice")
    settings = ca.settings(server)                       # ssl.certFile, ssl.keyFile, ssl.caFile
    sock = ca.context(alice).wrap_socket(sock, server_hostname="127.0.0.1")
"""

import ipaddress
import os
import ssl
import subprocess

LOOPBACK = ("127.0.0.1", "::1", "localhost")
VALID = ("20200101000000Z", "20991231000000Z")
EXPIRED = ("20200101000000Z", "20210101000000Z")
NOT_YET_VALID = ("20980101000000Z", "20991231000000Z")

_CA_EXTENSIONS = ["basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign,cRLSign"]
_CONFIG = """[ca]
default_ca = test
[test]
database = "{folder}/index.txt"
new_certs_dir = "{folder}"
rand_serial = yes
default_md = sha256
unique_subject = no
policy = any
[any]
"""


def openssl(*args):
    """Runs the command; its standard output."""
    done = subprocess.run(["openssl", *args], stdin=subprocess.DEVNULL, capture_output=True, check=False)
    if done.returncode != 0:
        raise RuntimeError("openssl %s: %s" % (" ".join(args), done.stderr.decode(errors="replace")))
    return done.stdout


def read(path):
    with open(path, "rb") as source:
        return source.read()


def write(path, data):
    """Replaces a file atomically, readable by its owner alone; the path."""
    with open(os.open(path + ".new", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as out:
        out.write(data)
    os.replace(path + ".new", path)
    return path


def _alt_name(host):
    try:
        return "IP:%s" % ipaddress.ip_address(host)
    except ValueError:
        return "DNS:" + host


class Identity:
    """The paths of a certificate (followed by any intermediate CAs) and of its key."""

    def __init__(self, stem):
        self.stem, self.cert, self.key = stem, stem + ".crt", stem + ".key"

    def copy_to(self, stem):
        """As STEM.crt and STEM.key."""
        write(f"{stem}.crt", read(self.cert))
        write(f"{stem}.key", read(self.key))

    def pem(self):
        """A PEM key store, as ZooKeeper reads it: key and certificates in one file."""
        return write(self.stem + ".pem", read(self.key) + read(self.cert))

    def pkcs12(self, password, *options):
        """A PKCS12 key store."""
        return write(self.stem + ".p12", openssl("pkcs12", "-export", "-in", self.cert, "-inkey", self.key,
                                                 "-passout", "pass:" + password, *options))

    def der(self):
        """The certificate as SSLSocket.getpeercert(True) returns it."""
        text = read(self.cert).decode()
        return ssl.PEM_cert_to_DER_cert(text[:text.index(ssl.PEM_FOOTER) + len(ssl.PEM_FOOTER)])


class CA:
    """A root CA in folder/name, or an intermediate one below `parent`. `cert` is the path of its certificate."""

    def __init__(self, folder, name="ca", parent=None, dates=VALID):
        self.folder = os.path.join(folder, name)
        os.makedirs(self.folder)
        write(os.path.join(self.folder, "index.txt"), b"")
        self.config = write(os.path.join(self.folder, "openssl.cnf"), _CONFIG.format(folder=self.folder).encode())
        own = Identity(os.path.join(self.folder, "ca"))
        self.cert, self.key, self.chain = own.cert, own.key, b""
        (parent or self)._sign(own, "/CN=Test " + name, dates, "ec", _CA_EXTENSIONS)
        if parent:
            self.chain = read(self.cert) + parent.chain

    def _ca(self, *args):
        return openssl("ca", "-batch", "-config", self.config, "-keyfile", self.key, *args)

    def _sign(self, who, subject, dates, key, extensions):
        kind = ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"] if key == "ec" else [key]
        openssl("req", "-new", "-config", os.devnull, "-utf8", "-multivalue-rdn", "-subj", subject, "-nodes",
                "-newkey", *kind, "-keyout", who.key, "-out", who.stem + ".csr")
        write(who.stem + ".ext", "\n".join(extensions).encode() + b"\n")
        issuer = ["-selfsign"] if who.key == self.key else ["-cert", self.cert]
        signed = self._ca(*issuer, "-in", who.stem + ".csr", "-preserveDN", "-notext", "-extfile", who.stem + ".ext",
                          "-startdate", dates[0], "-enddate", dates[1])
        write(who.cert, signed + self.chain)

    def issue(self, name, hosts=(), usage="serverAuth,clientAuth", subject=None, dates=VALID, key="ec"):
        """A new Identity. `usage` None leaves out the extended key usage; `subject` is like /O=Example/CN=x;
        `key` is ec or rsa:BITS."""
        who = Identity(os.path.join(self.folder, name))
        extensions = ["basicConstraints=CA:FALSE"]
        if usage:
            extensions.append("extendedKeyUsage=" + usage)
        if hosts:
            critical = "critical," if subject == "/" else ""  # RFC 5280 demands it without a subject
            extensions.append("subjectAltName=" + critical + ",".join(_alt_name(host) for host in hosts))
        self._sign(who, subject or "/CN=" + name, dates, key, extensions)
        return who

    def member(self, name, hosts=LOOPBACK, **options):
        """A server's certificate, good for the client port and between members."""
        return self.issue(name, hosts, **options)

    def client(self, name, **options):
        """A client's certificate; its x509 identity is CN=name."""
        return self.issue(name, usage="clientAuth", **options)

    def crl(self, *revoked, dates=VALID):
        """Revokes these identities in addition to earlier ones; the path of the CRL."""
        for who in revoked:
            self._ca("-cert", self.cert, "-revoke", who.cert)
        return write(os.path.join(self.folder, "crl.pem"), self._ca(
            "-cert", self.cert, "-gencrl", "-crl_lastupdate", dates[0], "-crl_nextupdate", dates[1]))

    def numbered_crl(self, number, reasons, base=None):
        """The path of a CRL that lists just these identities, each with its reason. Unlike crl() it names the
        key that signed it. A higher number is issued later. With the number of a base it is a delta CRL."""
        folder = os.path.join(self.folder, "crl%d" % number)
        os.mkdir(folder)
        serials = {who: openssl("x509", "-in", who.cert, "-noout", "-serial").decode().strip()[7:] for who in reasons}
        write(os.path.join(folder, "index.txt"), "".join(
            "R\t20991231000000Z\t200101000000Z,%s\t%s\tunknown\t/CN=any\n" % (reason, serials[who])
            for who, reason in reasons.items()).encode())
        extensions = "[crl]\nauthorityKeyIdentifier=keyid\n2.5.29.20=ASN1:INTEGER:%d\n" % number
        if base:
            extensions += "2.5.29.27=critical,ASN1:INTEGER:%d\n" % base
        config = write(os.path.join(folder, "openssl.cnf"), (_CONFIG.format(folder=folder) + extensions).encode())
        return write(os.path.join(folder, "crl.pem"), openssl(
            "ca", "-config", config, "-keyfile", self.key, "-cert", self.cert, "-gencrl", "-crlexts", "crl",
            "-crl_lastupdate", "202001%02d000000Z" % number, "-crl_nextupdate", VALID[1]))

    def reissue(self, ca):
        """The path of a new certificate for the name and key of this CA, or of one below it."""
        stem = os.path.join(ca.folder, "ca")
        issuer = ["-selfsign"] if ca is self else ["-cert", self.cert]
        return write(stem + "-new.crt", self._ca(*issuer, "-in", stem + ".csr", "-preserveDN", "-notext", "-extfile",
                                                 stem + ".ext", "-startdate", VALID[0], "-enddate", VALID[1]))

    def settings(self, who, prefix="ssl."):
        """pandod's keys for serving as `who` and trusting this CA; the peers' prefix is ssl.quorum."""
        return {prefix + "certFile": who.cert, prefix + "keyFile": who.key, prefix + "caFile": self.cert}

    def context(self, who=None):
        """A client's ssl.SSLContext that trusts this CA and presents `who`, if given."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.cert)
        if who:
            context.load_cert_chain(who.cert, who.key)
        return context


class Certificates:
    """What the cases of a TLS test share: a CA, a server's certificate from it, an unrelated CA, and files."""

    def __init__(self, folder):
        self.folder = folder
        self.ca, self.other_ca = CA(folder), CA(folder, "other")
        self.server = self.ca.member("server")

    def path(self, name):
        return os.path.join(self.folder, name)

    def file(self, name, data):
        """Writes it; the path."""
        return write(self.path(name), data)

    def joined(self, name, *parts):
        """Concatenates those files; the path."""
        return self.file(name, b"".join(map(read, parts)))
