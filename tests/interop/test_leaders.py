#!/usr/bin/env python3
"""The example elections in Python, Java and Go, without a supervisor, on a server with TLS and closed access."""

import contextlib
import pathlib
import signal
import socket
import ssl
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib/python"))

import attached  # noqa: E402
import ensemble  # noqa: E402
import guide_programs  # noqa: E402
import pandotest  # noqa: E402
import pki  # noqa: E402
from deployment import Deployment  # noqa: E402

# No session expires by itself, so a node that goes was given up.
SESSION_S = 3600


def tokens(program):
    return [int(token) for token in program.said("wrote with token ")]


def gives_up(t, program):
    t.eq(program.process.wait(attached.PATIENCE), 1, "its exit status")
    t.ok(program.output.wait_line(lambda line: "no longer the leader" in line, attached.PATIENCE),
         program.output.text())


class Election(contextlib.ExitStack):
    def __init__(self, d, installation, language, name):
        super().__init__()
        self.d, self.target, self.path = d, installation.target, f"/app/{language}-{name}"
        self.line = self.path + "/election"
        self.words, self.environment = installation.leader(language, self.path)

    def start(self):
        return self.enter_context(attached.Program(self.target, self.words, self.environment))

    def leader(self):
        program = self.start()
        program.wait_until(lambda: tokens(program), "it to lead")
        return program

    def standby(self):
        program = self.start()
        self.wait_for_nodes(2)
        return program

    def wait_for_nodes(self, count):
        self.d.until(f"test $(pando ls {self.line} | wc -l) = {count}")


def outage(d, leader):
    d[1].kill9()
    leader.wait_until(lambda: "disconnected; waiting" in leader.output.text(), "the leader to stop working")
    d[1].start()


def outage_and_sigterm(t, e):
    old, new = e.leader(), e.standby()
    outage(e.d, old)
    writes = len(tokens(old))
    old.wait_until(lambda: len(tokens(old)) > writes + 1, "two more writes")
    t.eq(tokens(new), [], "the standby's writes")
    old.process.terminate()
    t.ok(old.process.wait(attached.PATIENCE) in (0, 128 + signal.SIGTERM), "its exit status")
    t.ok(new.wait_until(lambda: tokens(new), "the standby to lead")[0] > tokens(old)[0], "the token grows")


def counter_goes_back(t, e):
    """As in a restore. The sessions live on, so only the fence can stop the old leader."""
    old = e.leader()
    old.process.send_signal(signal.SIGSTOP)
    e.d.run(f"pando delete {e.line}/$(pando ls {e.line}); pando delete {e.line} || [ $? = 3 ]")
    new = e.leader()
    new.process.send_signal(signal.SIGSTOP)  # so that it cannot cover up a late write
    old.process.send_signal(signal.SIGCONT)
    gives_up(t, old)
    t.eq(int(e.d.run(f"pando get {e.path}/state")), tokens(new)[0], "the last write")


def sessions_expire(t, e):
    both = e.leader(), e.standby()
    for program in both:
        program.process.send_signal(signal.SIGSTOP)
    e.d.run(f"for id in $(pando ephemerals {e.line} | grep -o '0x[0-9a-f]*'); do pando sessions --now --end $id; done")
    e.d.until(f"pando delete {e.line} || [ $? = 3 ]")
    for program in both:
        program.process.send_signal(signal.SIGCONT)
    for program in both:
        gives_up(t, program)


def reverse_name(t, e):
    """ZooKeeper's client has this fault from 3.9 on."""
    hosts = pathlib.Path(e.d.home, "hosts")
    hosts.write_text(f"{e.d[1].host} ip-1.internal\n127.0.0.1 localhost {socket.gethostname()}\n")
    e.words.insert(1, f"-Djdk.net.hosts.file={hosts}")
    t.ok(tokens(e.leader()), "it leads")


def public_certificate(t, e):
    public = pki.CA(e.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-")))
    other = public.member("other", hosts=["other.example.com"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(other.cert, other.key)
    e.environment["SSL_CERT_FILE"] = public.cert
    words = e.words[:]

    def refusal(ca):
        with socket.create_server(("127.0.0.1", 0)) as server:
            swaps = {e.target.servers: "127.0.0.1:%d" % server.getsockname()[1], e.target.ca: ca}
            e.words = [swaps.get(word, word) for word in words]
            program = e.start()
            server.settimeout(attached.PATIENCE)
            try:
                context.wrap_socket(server.accept()[0], server_side=True).close()
            except ssl.SSLError as error:
                return error.reason
            finally:
                program.kill()

    t.eq(refusal(e.target.ca), "TLSV1_ALERT_UNKNOWN_CA", "a certificate from one of the system's CAs")
    t.ok("ALERT_BAD_CERTIFICATE" in str(refusal(public.cert)), "one from its own CA, for another name")


def main():
    t = pandotest.Runner(*pandotest.arguments(__doc__))
    guide_programs.need()
    ensemble.enter()
    if ensemble.uncuttable:
        pandotest.lacks_privilege(ensemble.uncuttable)
    cases = [(language, case) for language in attached.LEADERS
             for case in (outage_and_sigterm, counter_goes_back, sessions_expire)]
    with Deployment(t.server_class, 1) as d:
        d.run(f"pando setup prod {d[1].host}; echo maxSessionTimeout={SESSION_S}000 >>prod/ensemble.conf\n"
              "pando setup prod")
        d.bootstrap(d)
        password = d.run("pando team add app 2>/dev/null; pando access close >/dev/null 2>&1")
        target = attached.Target(d[1].hosts, ca=d.directory / "ca.crt", login="app:" + password, timeout_s=SESSION_S)
        installation = guide_programs.Installation(target, d.home)

        def run(t, language, case):
            with Election(d, installation, language, case.__name__) as election:
                case(t, election)

        for language, case in *cases, ("java", reverse_name), ("python", public_certificate):
            t.run(f"{language}: {case.__name__.replace('_', ' ')}", run, language, case)
    t.finish()


if __name__ == "__main__":
    main()
