"""Seven kinds of caller against every command, HTTP route, and call of etcd and Consul, with roles enforced.

A row names those who are admitted: S a stranger, T the team whose data it is, O another team, M a monitor, B a backup
host, A an administrator, and R one who has just been removed. A row's caller is refused unless it is named."""

import base64
import contextlib
import hashlib
import json
import pathlib
import re
import subprocess
import tempfile

import pytest

import pandotest
import pki
import web
import zkwire
from accounts import basic, client, password, store
from command import PATIENCE, TOOL, environment, expect, pando
from command_lines import TEAM, for_super_user
from command_table import PREPARE
from ensemble import Ensemble
from fake_server import Words
from grpc_wire import Connection, decode, framed
from logins import SUPER_DIGEST
from proxy import Proxy
from roles import SETTINGS
from teams import TeamServer

pytestmark = pytest.mark.needs("etcd")

# Those who are refused come first, so that they meet what the admitted then change.
CALLERS = {"S": None, "O": "other:pw", "M": "monitor:pw", "B": "backup:pw", "R": "removed:pw", "T": "app:pw",
           "A": "ann:pw"}
ALL, NAMED = "".join(CALLERS), "OMBRTA"
SOURCE = pathlib.Path(pandotest.ROOT, "daemon")


@contextlib.contextmanager
def ensemble(t, more=None):
    s = TeamServer(t, {"unsafeNoFsync": "yes", "loginFailureDelayMs": 0, **(more or {})})
    with s.server:
        store(s.server, *(line for number, login in enumerate(filter(None, CALLERS.values())) for line in
                          (f"user {login[:-3]} 1", password("pw", salt=f"{number:032}"))))
        policy = ["mode off", "grant monitor m /", "grant backup b /"]
        policy += [f"grant {team} rwcda {root}/{team}" for team in ("app", "other")
                   for root in ("", "/etcd", "/consul")]
        policy += [f"bind {name} user:{name}" for name in ("app", "other", "monitor", "backup")]
        path = pathlib.Path(s.server.folder, "policy")
        path.write_text("\n".join(policy))
        for line in f"access load -a {path}", "create /app", "create /other", "admin add ann", "admin add removed":
            s.run(line)
        s.run("access close --force")
        t.ok("user:ann: no role" not in s.run("user list", who=CALLERS["R"]), "an administrator needs no other role")
        s.run("admin remove removed", who=CALLERS["A"])
        yield s


def judge(t, what, row, is_admitted):
    t.eq("".join(letter for letter, login in CALLERS.items() if is_admitted(login)),
         "".join(letter for letter in CALLERS if letter in row), what)


def in_source(file, pattern):
    return set(re.findall(pattern, (SOURCE / file).read_text(), re.M))


# ---- Commands

def shell(s, line, login, **more):
    env = environment(s.server, PATH=f"{pathlib.Path(TOOL).parent}:/usr/bin:/bin", PANDO_KEYRING="ring",
                      C="--root /app/config", B="--root /app --connections 2",
                      **({"PANDO_AUTH": "digest:" + login} if login else {}), **more)
    return subprocess.run(["sh", "-ec", line], env=env, cwd=s.server.folder, stdin=subprocess.DEVNULL, text=True,
                          capture_output=True, timeout=PATIENCE, check=False)


# The first pattern that a command's line matches gives its row. The team's other lines are TA, and the rest A.
COMMANDS = [(r"pando (whoami|status|key new|history status)\b|id=", ALL), (r"pando sync ", ALL),
            (r"pando config protect \$C", "TA"),
            (r"pando (members|keyspace list)", "OTA"), (r"pando backup", "BA"), (r"pando quota get$", "A")]
# These serve anybody with what he may see, which other tests check; or they are no single request.
PARTIAL = (r"pando (doctor|top|audit|sessions|watchers|bench|shell|config watch)"
           r"|^for |^done|^kill|^read|^mkfifo|^echo c=")