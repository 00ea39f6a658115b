"""Which queries the real resolver sends for pando and pandod, in a network of the test's own."""

import contextlib
import os
import socket
import struct
import subprocess
import sys
import tempfile
import threading

import pytest

import ensemble
import wires
from command import expect, pando

pytestmark = pytest.mark.usefixtures("own_network")

A, AAAA = 1, 28
queries = []
# Runs a program that may open no netlink socket, as RestrictAddressFamilies in pandod's unit has it.
WITHOUT_NETLINK = [sys.executable, "-c", """
import ctypes, errno, os, socket, struct, sys
ALLOW, FAIL, EQUAL = 0x7fff0000, 0x50000, 4
lib = ctypes.CDLL("libseccomp.so.2")
lib.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(lib.seccomp_init(ALLOW))
assert lib.seccomp_rule_add_array(rules, FAIL | errno.EAFNOSUPPORT, lib.seccomp_syscall_resolve_name(b"socket"), 1,
                                  struct.pack("IIQQ", 0, EQUAL, socket.AF_NETLINK, 0)) == 0 == lib.seccomp_load(rules)
os.execv(sys.argv[1], sys.argv[1:])"""]


def serve_names(sock):
    """nN.test is the host N, which has no IPv6 address."""
    while True:
        query, sender = sock.recvfrom(512)
        question = query[12:query.index(0, 12) + 5]
        kind = int.from_bytes(question[-4:-2], "big")
        answer = b""
        if question[:2] == b"\x02n":
            queries.append(kind)
            if kind == A:
                answer = struct.pack(">HHHIH", 0xc00c, A, 1, 0, 4) + socket.inet_aton(wires.host(int(question[2:3])))
        sock.sendto(query[:2] + struct.pack(">5H", 0x8180, 1, bool(answer), 0, 0) + question + answer, sender)


def add_address(prefix, address, device):
    subprocess.run([*prefix, "ip", "addr", "add", address, "dev", device, "nodad"], check=True)


def test_link_local(t):
    """A host without IPv6 sends no AAAA query."""
    if not os.path.exists("/proc/net/if_inet6"):
        t.skip("this kernel has no IPv6")
    with ensemble.Ensemble(t.server_class, start=False) as members, tempfile.NamedTemporaryFile("w") as conf:
        sock = socket.socket(type=socket.SOCK_DGRAM)
        sock.bind((wires.host(wires.HERE), 53))
        threading.Thread(target=serve_names, args=(sock,), daemon=True).start()
        print("nameserver", wires.host(wires.HERE), file=conf, flush=True)
        subprocess.run(["mount", "--bind", conf.name, "/etc/resolv.conf"], check=True)
        for member in members:
            add_address(members.prefix(member.number), "fe80::%d/64" % member.number, "wire")
            member.own = {"server.%d" % n: "n%d.test:2888:3888;%s:2181" % (n, wires.host(n)) for n in (1, 2, 3)}
            member.start()
        members.wait_whole()
        t.eq(set(queries), {A}, "the members' queries")

        for address, kinds in ("fe80::9/64", {A}), ("2001:db8::9/64", {A, AAAA}):
            add_address([], address, wires.BRIDGE)
            for command in ["ls", "/"], ["status"]:
                queries.clear()
                expect(t, pando("-s", "n1.test:2181", *command), 0)
                t.eq(set(queries), kinds, "the queries of %s, beside %s" % (command[0], address))

        for member in members:
            member.kill9()
            subprocess.run([*members.prefix(member.number), "sh", "-c",
                            "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6"], check=True)
        members.before = WITHOUT_NETLINK
        queries.clear()
        for member in members:
            member.start()
        members.wait_whole()
        t.eq(set(queries), {A}, "the members' queries, with IPv6 disabled")


def test_hosts_file(t):
    """A name for ::1 in /etc/hosts keeps that address."""
    if not os.path.exists("/proc/net/if_inet6"):
        t.skip("this kernel has no IPv6")
    with contextlib.closing(wires.Wires()), tempfile.NamedTemporaryFile("w") as hosts, t.server(start=False) as server:
        add_address([], "fe80::9/64", wires.BRIDGE)
        print("::1 other\tonly6 # loopback\n 0:0:0:0:0:0:0:1 long6", file=hosts, flush=True)
        subprocess.run(["mount", "--bind", hosts.name, "/etc/hosts"], check=True)
        server.host = "[::1]"
        server.start()
        for name in "only6", "long6":
            expect(t, pando("-s", "%s:%d" % (name, server.port), "ls", "/"), 0)
