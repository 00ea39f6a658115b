"""A network of the test's own, whose wires it can cut: each server in a network namespace with an
address of its own, joined by a bridge; the test itself sits at the bridge.

`enter()` takes the calling process into a namespace that nobody else sees, with private mounts; so
nothing has to be cleaned up, however the test ends. It needs root, or a kernel that lets everybody
have namespaces. Call it before any thread is started.

A wire that is cut swallows packets silently, each direction by itself, as a broken switch does:
the sender's table of neighbours sends them to a hardware address that nobody has.
"""

import contextlib
import ctypes
import os
import shutil
import subprocess

NEW_MOUNTS, NEW_USER, NEW_NET = 0x00020000, 0x10000000, 0x40000000
RECURSIVE, PRIVATE = 1 << 14, 1 << 18

HERE = 0  # the test's own number at the wires
BRIDGE = "wires"


class NotPermitted(Exception):
    """No network of our own here; the text says why."""


def _ip(*lines):
    tool = shutil.which("ip") or shutil.which("ip", path="/usr/sbin:/sbin")
    if tool is None:
        raise NotPermitted("there is no ip command (package iproute2)")
    done = subprocess.run([tool, "-batch", "-"], input="\n".join(lines).encode(),
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=False)
    if done.returncode != 0:
        raise NotPermitted("ip says: %s" % done.stderr.decode().strip())


def _write(path, text):
    with open(path, "w", encoding="ascii") as out:
        out.write(text)


def enter():
    """From now on this process and its children have a network and mounts of their own."""
    libc = ctypes.CDLL(None, use_errno=True)
    user, group = os.geteuid(), os.getegid()
    if libc.unshare(NEW_MOUNTS | NEW_NET | (NEW_USER if user else 0)) != 0:
        raise NotPermitted("no namespaces: %s" % os.strerror(ctypes.get_errno()))
    if user:
        _write("/proc/self/setgroups", "deny")
        _write("/proc/self/uid_map", "0 %d 1" % user)
        _write("/proc/self/gid_map", "0 %d 1" % group)
    if libc.mount(b"none", b"/", None, RECURSIVE | PRIVATE, None) != 0:
        raise NotPermitted("no private mounts: %s" % os.strerror(ctypes.get_errno()))
    _ip("link set lo up")


def host(number):
    """The address at the wires, of a range that is kept for examples."""
    return "192.0.2.%d" % (number or 254)


def add_loopback_address(address):
    """After enter() only."""
    _ip("addr replace %s/32 dev lo" % address)


@contextlib.contextmanager
def filtering(prefix, rule):
    """Applies that rule of nft(8) to what arrives in the namespace that these words enter."""
    chain = "type filter hook input priority 0; %s;" % rule
    subprocess.run([*prefix, "nft", "table inet loss { chain input { %s }; }" % chain], check=True)
    yield
    subprocess.run([*prefix, "nft", "delete table inet loss"], check=True)


def losing(prefix, percent):
    """Drops that share of what arrives there."""
    return filtering(prefix, "iif != lo numgen random mod 100 < %d drop" % percent)


@contextlib.contextmanager
def thin(number, bytes_per_second):
    """The wire to that namespace carries no more."""
    tbf = "tbf rate %dbps burst 4k latency 300ms" % bytes_per_second
    subprocess.run(("tc qdisc add dev wire%d root %s" % (number, tbf)).split(), check=True)
    yield
    subprocess.run(("tc qdisc del dev wire%d root" % number).split(), check=True)


def _hardware(number):
    return "02:00:00:00:00:%02x" % (number or 254)


class Wires:
    """A bridge, and a namespace for each number that is asked for. After enter() only."""

    def __init__(self):
        self.holders = {}
        _ip("link add %s type bridge" % BRIDGE,
            "link set %s address %s up" % (BRIDGE, _hardware(HERE)),
            "addr add %s/24 dev %s" % (host(HERE), BRIDGE))

    def close(self):
        # a namespace takes a while to go, and its wire would still be there
        _ip(*("link del wire%d" % number for number in self.holders), "link del %s" % BRIDGE)
        for holder in self.holders.values():
            holder.stdin.close()
            holder.wait()
            holder.stdout.close()
        self.holders = {}

    def join(self, number):
        """Makes the namespace `number`."""
        # A namespace lives as long as somebody is in it; cat ends with this process.
        holder = subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE,
                                  stdout=subprocess.PIPE)
        holder.stdin.write(b"there\n")
        holder.stdin.flush()
        if not holder.stdout.readline():
            raise NotPermitted("no namespace for a server")
        known = [HERE, *self.holders]
        self.holders[number] = holder
        _ip("link add wire%d type veth peer name wire netns %d" % (number, holder.pid),
            "link set wire%d master %s up" % (number, BRIDGE))
        self._within(number, "link set lo up",
                     "link set wire address %s up" % _hardware(number),
                     "addr add %s/24 dev wire" % host(number))
        for other in known:
            self._lead(number, other, True)
            self._lead(other, number, True)

    def lose(self, number):
        """The machine has ended without a word, whatever still runs there."""
        _ip("link del wire%d" % number)

    def replace(self, number):
        """One that was lost is back, and knows nothing of its connections."""
        holder = self.holders.pop(number)
        holder.stdin.close()
        holder.wait()
        holder.stdout.close()
        self.join(number)

    def prefix(self, number):
        """What stands before a command that is to run there; the process is the command itself."""
        return ["nsenter", "--net=/proc/%d/ns/net" % self.holders[number].pid, "--"]

    @contextlib.contextmanager
    def inside(self, number):
        """The sockets that this thread makes meanwhile belong to that namespace."""
        setns = ctypes.CDLL(None).setns
        with open("/proc/thread-self/ns/net", "rb") as here, \
                open("/proc/%d/ns/net" % self.holders[number].pid, "rb") as there:
            if setns(there.fileno(), NEW_NET) != 0:
                raise NotPermitted("cannot enter a server's namespace")
            try:
                yield
            finally:
                setns(here.fileno(), NEW_NET)

    @contextlib.contextmanager
    def delay(self, delay_line, ends, round_trip_us, rate=""):
        """Routes the packets between two hosts through tests/bench/delay_line, which has that path."""
        devices = {f"line{own}to{other}": (own, other) for own, other in (ends, ends[::-1])}
        with subprocess.Popen([delay_line, *devices, str(round_trip_us // 2)], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as line:
            line.stdout.readline()
            for device, (own, other) in devices.items():
                if own != HERE:
                    subprocess.run(["ip", "link", "set", device, "netns", str(self.holders[own].pid)], check=True)
                limit = [f"tc qdisc add dev {device} root tbf rate {rate} burst 256k latency 500ms"] if rate else []
                for words in (f"ip link set {device} txqueuelen 10000 up",
                              f"ip address add {host(own)} peer {host(other)} dev {device}", *limit):
                    subprocess.run((self.prefix(own) if own != HERE else []) + words.split(), check=True)
            yield

    def _within(self, number, *lines):
        if number == HERE:
            _ip(*lines)
            return
        tool = shutil.which("ip") or "/usr/sbin/ip"
        subprocess.run([*self.prefix(number), tool, "-batch", "-"], check=True,
                       input="\n".join(lines).encode())

    def _lead(self, source, target, there):
        self._within(source, "neigh replace %s lladdr %s nud permanent dev %s"
                     % (host(target), _hardware(target) if there else "02:00:00:00:ff:ff",
                        "wire" if source != HERE else BRIDGE))

    def cut(self, source, target):
        """Nothing that `source` sends reaches `target` any more; what `target` sends does."""
        self._lead(source, target, False)

    def mend(self, source, target):
        self._lead(source, target, True)

    def divert(self, source, target, other):
        """Until it is mended, `source` finds the address of `target` in the namespace `other`."""
        self._within(other, "addr replace %s/32 dev wire" % host(target))
        self._within(source, "neigh replace %s lladdr %s nud permanent dev wire" % (host(target), _hardware(other)))
