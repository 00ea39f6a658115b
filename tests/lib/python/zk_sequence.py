"""A random sequence of requests, the same for the same seed: all kinds, by several sessions, on few nodes, so that
they meet. What makes it worth more than noise: versions that are right half of the time, paths that mostly exist,
lists of access that shut somebody out.

A request is a tuple: its name in zkwire.BODIES, its arguments, and a dict of named ones.
"""

import random

from zkwire import (ADMIN, ALL, CONTAINER, CREATE, DELETE, EPHEMERAL, OPEN_ACL, READ, SEQUENTIAL, TTL,
                    TTL_SEQUENTIAL, WRITE)

# Below the second not everybody may read. Below the third watches are persistent, and nowhere else: in ZooKeeper 3.8
# those of both kinds on one path, or of both modes, get in each other's way.
# Below the fourth some paths have quotas.
ROOT, SECRET, LASTING, SCARCE = ROOTS = "/d", "/s", "/p", "/q"
QUOTA = "/zookeeper/quota" + SCARCE
# What has to be there before the rest makes sense: requests, as ZooKeeper's shell sends them for setquota.
SETUP = [("create", (path,), {}) for path in ROOTS + (QUOTA,)]
for _path, _limits in ((QUOTA + "/a", b"count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=7"),
                       (QUOTA + "/b", b"count=-1,bytes=-1=;byteHardLimit=500;countHardLimit=-1"),
                       (QUOTA + "/c", b"count=3,bytes=200")):
    SETUP += [("create", (_path,), {}), ("create", (_path + "/zookeeper_limits", _limits), {}),
              ("create", (_path + "/zookeeper_stats", b"count=0,bytes=0"), {})]
NAMES = ("a", "b", "c", "d", "e")
# al's and bo's, as ZooKeeper hashes them: user:base64(sha1(user:password))
USERS = (b"al:one", b"bo:two")
HASHES = ("al:FG+MxlIEVF7X3KTMtKXVY4wVt7o=", "bo:t1XjkRV71uYxrXPMij/74l8/C7c=")
ODD_PATHS = ("", "a", "/d/", "/d//a", "/d/.", "/d/./a", "/d/../d", "/d/a\x01", "/d/a/..", "/d/\x7f", "/d/\ue000",
             "/d/\ufff5", "/d/...", "/d/.a", "/d/ ", "/d/a:b", "/none/a", "/none//a", b"/d/\xff", "/d/\U0001f333")
RESERVED = ("/", "/zookeeper", "/zookeeper/config", "/zookeeper/quota")

ACLS = (
    [(ALL, "auth", "")],
    [(READ, "world", "anyone")],
    [(READ | CREATE, "world", "anyone"), (ALL, "auth", "")],
    [(ALL & ~DELETE, "world", "anyone")],
    [(ALL & ~READ, "world", "anyone")],
    [(ALL & ~WRITE, "world", "anyone"), (WRITE, "digest", HASHES[0])],
    [(ALL, "digest", HASHES[0]), (READ, "digest", HASHES[1])],
    [(ADMIN, "world", "anyone"), (READ, "ip", "127.0.0.1")],
    [(ALL, "ip", "127.0.0.0/8")],
    [(ALL, "ip", "10.0.0.0/8"), (READ, "world", "anyone")],
    [(ALL, "world", "anyone"), (ALL, "world", "anyone"), (READ, "world", "anyone")],
    [(0, "world", "anyone")],
    [(255, "world", "anyone")],
)
BAD_ACLS = (
    [], None, [(ALL, "world", "al")], [(ALL, "nobody", "x")], [(ALL, "digest", "al")], [(ALL, "ip", "here")],
    [(ALL, "ip", "10.0.0.0/33")], [(ALL, "", "")], [(ALL, "world", "anyone"), (ALL, "digest", "a:b:c")],
)


def is_lasting(path):
    return isinstance(path, str) and path.startswith(LASTING)


def needs_answer(request):
    """ZooKeeper judges what is on its way behind such a request by what was before it: by the old list, or without what
    it adds to a quota."""
    name, args = request[:2]
    return name == "set_acl" or bool(args and isinstance(args[0], str) and args[0].startswith(SCARCE))


class Sequence:
    """versions: what the reference's Stats said last, for each path; fill it while the sequence runs."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.versions = {}

    def path(self):
        """Of a node that may well be there."""
        r = self.random
        depth = r.choice((1, 1, 2, 2, 2, 3, 3, 4))
        return r.choices(ROOTS, (10, 4, 5, 3))[0] + "".join("/" + r.choice(NAMES) for _ in range(depth))

    def any_path(self):
        r = self.random.random()
        if r < 0.03:
            return self.random.choice(ODD_PATHS)
        if r < 0.04:
            return self.random.choice(RESERVED)
        if r < 0.07 and self.versions:
            return self.random.choice(list(self.versions))  # sequential names, too
        return self.path()

    def version(self, path, which):
        r = self.random.random()
        if r < 0.5:
            return -1
        if r < 0.85 and path in self.versions:
            return self.versions[path][which]
        return self.random.choice((-2, 0, 0, 1, 2, 7))

    def data(self):
        r = self.random.random()
        if r < 0.1:
            return None
        return b"" if r < 0.2 else self.random.randbytes(self.random.choice((1, 10, 10, 100, 1000)))

    def acl(self, path):
        r = self.random.random()
        if r < 0.80:
            return OPEN_ACL
        if r > 0.97:
            return self.random.choice(BAD_ACLS)
        acl = self.random.choice(ACLS)
        return acl if isinstance(path, str) and path.startswith(SECRET) else acl + [(READ, "world", "anyone")]

    def flags(self):
        return self.random.choice((0,) * 12 + (EPHEMERAL,) * 3 + (SEQUENTIAL,) * 3 + (EPHEMERAL | SEQUENTIAL,))

    def create(self):
        flags = self.flags() if self.random.random() < 0.995 else self.random.choice((-1, 5, 6, 7, 99))
        path = self.any_path()
        return (path, self.data()), {"acl": self.acl(path), "flags": flags}

    def delete(self):
        path = self.any_path()
        return (path, self.version(path, 0)), {}

    def set(self):
        path = self.any_path()
        return (path, self.data(), self.version(path, 0)), {}

    def set_acl(self):
        path = self.any_path()
        acl = OPEN_ACL if self.random.random() < 0.6 else self.acl(path)
        return (path, acl, self.version(path, 1)), {}

    def watching(self):
        path = self.any_path()
        if self.random.random() < 0.02:
            path = "%s/%s/zookeeper_%s" % (QUOTA, self.random.choice("abc"), self.random.choice(("stats", "limits")))
        return (path, self.random.random() < 0.4 and not is_lasting(path)), {}

    def just_path(self):
        return (self.any_path(),), {}

    def echo(self):
        """A path that ZooKeeper gives back as it was: not so what no string of Java's can hold in two bytes."""
        path = self.any_path()
        return (self.path() if isinstance(path, bytes) or "\U0001f333" in path else path,), {}

    def multi(self):
        """Half of them of operations that probably succeed together."""
        likely = self.random.random() < 0.5
        ops = []
        for _ in range(self.random.choice((0, 1, 2, 2, 3, 3, 4, 8))):
            name = self.random.choice(("create", "create", "create2", "delete", "set", "set", "check",
                                       "create_container", "create_ttl"))
            args, named = getattr(self, {"create2": "create", "check": "delete"}.get(name, name))()
            if name == "create_container":
                named["flags"] = CONTAINER  # of others it makes what they say
            elif name == "create_ttl":
                named["flags"] = self.random.choice((TTL, TTL_SEQUENTIAL))
            elif named and named["flags"] not in (0, 1, 2, 3):
                named["flags"] = 0  # of these ZooKeeper says that it cannot decode the whole
            if likely and self.versions:
                args = (self.random.choice(list(self.versions)),) + args[1:]
                if name == "create_ttl":
                    named = {"acl": OPEN_ACL, "flags": TTL_SEQUENTIAL, "ttl": (1 << 40) - 1}
                elif named:
                    named = {"acl": OPEN_ACL, "flags": SEQUENTIAL if name != "create_container" else CONTAINER}
                elif name != "delete":
                    args = args[:-1] + (-1,)
            if isinstance(args[0], str) and args[0].startswith(SCARCE):
                continue  # they would count together here, and one by one in ZooKeeper, which so goes beyond a quota
            ops.append((name,) + args + ((named,) if named else ()))
        return (ops,), {}

    def create_container(self):
        args, named = self.create()
        named["flags"] = self.random.choice((CONTAINER,) * 9 + (SEQUENTIAL, EPHEMERAL, 0, TTL, 7))
        return args, named

    def create_ttl(self):
        """One that lives for long, or not at all. With other flags a negative time would end ZooKeeper."""
        args, named = self.create()
        named["flags"] = self.random.choice((TTL, TTL, TTL_SEQUENTIAL) * 4 + (0, CONTAINER, 7))
        named["ttl"] = (1 << 40) - 1 if self.random.random() < 0.9 else self.random.choice((0, 1 << 40))
        return args, named

    def multi_read(self):
        return ([(self.random.choice(("get", "children")), self.any_path(), self.random.random() < 0.5)
                 for _ in range(self.random.choice((0, 1, 2, 5)))],), {}

    def nothing(self):
        return (), {}

    def watch_mode(self):
        path = LASTING + self.path()[2:]
        mode = 7 if self.random.random() < 0.1 else (len(path) // 2 + ord(path[-1])) % 2
        return (path, mode), {}

    def watch_kind(self):
        path = self.path()
        return (path, 3 if is_lasting(path) else self.random.choice((1, 2, 3, 1, 2, 3, 9))), {}

    MAKERS = {
        "create_container": (2, "create_container"), "create_ttl": (3, "create_ttl"),
        "multi_read": (3, "multi_read"), "ephemerals": (1, "just_path"), "all_children_number": (2, "just_path"),
        "who_am_i": (1, "nothing"), "reconfig": (1, "nothing"),
        "add_watch": (2, "watch_mode"), "check_watches": (3, "watch_kind"),
        "remove_watches": (3, "watch_kind"),
        "create": (14, "create"), "create2": (6, "create"), "delete": (12, "delete"), "set": (14, "set"),
        "set_acl": (3, "set_acl"), "multi": (8, "multi"), "exists": (8, "watching"), "get": (10, "watching"),
        "children": (6, "watching"), "children2": (5, "watching"), "get_acl": (4, "just_path"),
        "sync": (1, "echo"),
    }

    def request(self):
        names = list(self.MAKERS)
        name = self.random.choices(names, [self.MAKERS[n][0] for n in names])[0]
        args, named = getattr(self, self.MAKERS[name][1])()
        return name, args, named
