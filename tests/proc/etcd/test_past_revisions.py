"""Past revisions outlive restarts and the window in memory. With --etcd, the first cases run against etcd."""

import os
import pathlib
import random

import pytest

import etcd_cluster
from command import expect, pando
from datadir import check
from etcd_keys import COMPACTED, UNAVAILABLE, Keys
from logins import digest_id
from pandotest import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.threads, pytest.mark.needs("etcd")]

SMALL = {"keyHistoryBytes": "1m", "keyArchiveBytes": "16m", "stateIntervalMs": 20, "history.enable": "no"}
SUPER = "super:secret"


def start(t, **settings):
    return etcd_cluster.Etcd() if t.options.etcd else etcd_cluster.pandod({**SMALL, **settings})


def restart(server, end="terminate"):
    getattr(server, end)()
    return Keys(etcd_cluster.wait_healthy(server.start()))


def files(server):
    return sorted(pathlib.Path(server.data, "revisions").glob("*-*"), key=lambda f: int(f.name.split("-")[0], 16))


def stored(server):
    paths = list(pathlib.Path(server.data, "revisions").iterdir())
    try:
        return b"".join(file.read_bytes() for file in paths)
    except FileNotFoundError:  # renamed or pruned meanwhile
        return stored(server)


def test_every_revision_is_as_it_was(t):
    draw, states, events, now = random.Random(1), {}, [], {}
    with start(t) as server:
        keys = Keys(server)
        for step in range(160):
            if step % 40 == 39:
                keys = restart(server, draw.choice(["terminate", "kill9"]))
            if step % 50 == 49:  # one revision of several pages
                revision = keys.delete(b"/a/", b"/a0")
                events += [(revision, key, None, now.pop(key)) for key in sorted(now) if key.startswith(b"/a/")]
            else:
                key, value = b"/%s/%d" % (draw.choice([b"a", b"b"]), draw.randrange(20)), draw.randbytes(40000)
                revision = keys.put(key, value)
                events.append((revision, key, value, now.get(key)))
                now[key] = value
            states[revision] = sorted(now.items())
        keys = restart(server)
        for revision in draw.sample(sorted(states), 8) + [min(states), max(states)]:
            state = states[revision]
            t.ok(keys.range(b"/", b"0", revision) == (state, len(state), False), f"all at {revision}")
            t.ok(keys.range(b"/", b"0", revision, 3) == (state[:3], len(state), len(state) > 3), "a page")
        for revision in min(states), draw.choice(sorted(states)), max(states):
            due = [event for event in events if event[0] >= revision]
            t.ok(keys.watch(b"/", b"0", revision, len(due)) == due, f"the events from {revision}")
        keys.compact(max(states))
        t.eq(keys.range(b"/", b"0", sorted(states)[-2]), COMPACTED, "after a compaction")
        if not t.options.etcd:
            wait_until(lambda: len(files(server)) == 1, "the compacted segments to go")


def test_an_idle_watcher_resumes_after_the_retention(t):
    with start(t, keyArchiveBytes="1m") as server:
        keys = Keys(server)
        since = keys.put(b"/idle", b"") + 1
        keys.put(b"/gone", b"")
        keys.delete(b"/gone")
        for batch in range(70):  # more names than the archive remembers one by one
            keys.put_all({b"/other-%d-%d" % (batch, n): b"x" * 200 for n in range(100)})
        spans = (b"/flag", b""), (b"/empty/", b"/empty0"), (b"/idle", b"/idlf")
        revisions = [keys.put(key, b"new") for key, _ in spans]
        keys = restart(server)
        for (key, end), revision in zip(spans, revisions):
            t.eq(keys.watch(key, end, since, 1)[0][:3], (revision, key, b"new"), "its next event")
        if not t.options.etcd:
            t.eq(keys.watch(b"/gone", b"", since, 1), COMPACTED, "one that has missed something")
            t.ok(sum(file.stat().st_size for file in files(server)) <= 1 << 20, "the bound")


@pytest.mark.when(etcd=False)
def test_a_purge_takes_precedence(t):
    with start(t, **{"DigestAuthenticationProvider.superDigest": digest_id(SUPER), "history.enable": "yes"}) as server:
        keys = Keys(server)
        first = keys.put(b"/db/NAME", b"SECRET")
        keys = restart(server)
        t.ok(b"SECRET" in stored(server), "it is archived")
        second = keys.put_all({b"/db/NAME": b"harmless", b"/dbs": b"kept"})
        expect(t, pando(server, "--auth", "digest:" + SUPER, "history", "purge", "/etcd/db"), 0)
        for _ in range(2):
            t.eq(keys.range(b"/db/NAME", b"", first), COMPACTED, "a read")
            t.eq(keys.watch(b"/db/NAME", b"", second, 1), COMPACTED, "the previous value")
            t.eq(keys.watch(b"/dbs", b"", first, 1), [(second, b"/dbs", b"kept", None)], "another key")
            keys = restart(server)
        t.ok(b"SECRET" not in stored(server) and b"NAME" not in stored(server), "the files")
        revision = keys.put(b"/flag", b"")
        t.eq(keys.watch(b"/flag", b"", first, 1)[0][0], revision, "an idle watcher")


@pytest.mark.when(etcd=False)
def test_encrypting_hides_the_clear_value(t):
    with start(t) as server:
        keys = Keys(server)
        first = keys.put_all({b"/password": b"SECRET", b"/other": b"old"})
        keys.put_all({b"/password": b"{cipher}pando:1:key:text", b"/other": b"new"})
        for _ in range(2):
            t.eq(keys.range(b"/password", b"", first), COMPACTED, "the clear value")
            t.ok("old" in str(keys.range(b"/other", b"", first)), "another key")
            keys = restart(server)


@pytest.mark.when(etcd=False)
def test_old_values_expire_on_an_idle_server(t):
    with start(t) as server:
        revisions = [Keys(server).put(b"/k", value) for value in (b"SECRET", b"previous", b"current")]
        server.terminate()
        for file in files(server):  # a name ends with the minute of its creation
            place, minute = file.name.rsplit("-", 1)
            file.rename(file.with_name("%s-%x" % (place, int(minute, 16) - 8 * 24 * 60)))
        keys = Keys(server.start())
        wait_until(lambda: keys.range(b"/k", b"", revisions[0]) == COMPACTED, "the first value to expire")
        keys = restart(server)
        t.ok(b"SECRET" not in stored(server), "the files")
        t.eq(keys.watch(b"/k", b"", revisions[2], 1), [(revisions[2], b"/k", b"current", b"previous")], "the last")


@pytest.mark.when(etcd=False)
def test_excluded_keys_stay_off_the_disk(t):
    with start(t) as server:
        Keys(server).put(b"/db/NAME", b"SECRET")
        server.settings["history.exclude"] = "/etcd/db"
        keys = restart(server)
        revision = keys.put_all({b"/a": b"1", b"/db/NAME": b"SECRET"})
        keys = restart(server)
        t.ok(b"SECRET" not in stored(server) and b"NAME" not in stored(server), "the files")
        t.eq(keys.watch(b"/a", b"", revision, 1), [(revision, b"/a", b"1", None)], "another key")
        t.eq(keys.watch(b"/", b"0", revision, 1), COMPACTED, "no part of a revision")
        server.settings["keyArchiveBytes"] = 0
        restart(server)
        t.eq(stored(server), b"", "an archive that is turned off")


@pytest.mark.when(etcd=False)
def test_damage_is_a_gap(t):
    for damage in os.unlink, lambda f: os.truncate(f, 70000), lambda f: f.write_bytes(f.read_bytes().swapcase()):
        with start(t, keyArchiveBytes="2m") as server:
            keys = Keys(server)
            revisions = [keys.put(b"/k", b"x" * 30000) for _ in range(12)]
            server.terminate()
            damage(files(server)[1])
            keys = Keys(server.start())
            t.eq(keys.watch(b"/k", b"", revisions[0], 9), COMPACTED, "across it")
            t.eq(keys.watch(b"/k", b"", revisions[-1], 1)[0][0], revisions[-1], "after it")


@pytest.mark.when(etcd=False)
def test_a_flipped_bit_is_reported(t):
    with start(t, keyArchiveBytes="2m") as server:
        revisions = [Keys(server).put(b"/k", b"x" * 30000) for _ in range(12)]
        server.terminate()
        first, *_, last = files(server)
        for file in first, last, first.with_name("summary"):
            sound = file.read_bytes()
            for at in 4, len(sound) // 2, len(sound) - 1:
                file.write_bytes(sound[:at] + bytes([sound[at] ^ 1]) + sound[at + 1:])
                check(t, server.data, 1, f"byte {at}", ["DAMAGED revisions/" + file.name, "the tree is intact"])
            file.write_bytes(sound)
        last.write_bytes(last.read_bytes() + first.read_bytes()[:1000])
        check(t, server.data, 0, "a torn write", ["all is well"])
        first.write_bytes(first.read_bytes().replace(b"xxx", b"xyx", 1))
        t.eq(Keys(server.start()).watch(b"/k", b"", revisions[0], 1), COMPACTED, "a watch")
        wait_until(lambda: first.name + " is corrupt" in server.stderr(), "the log to name the file")


@pytest.mark.when(etcd=False)
def test_a_refilled_member_sends_watchers_on(t):
    log = {"logSegmentBytes": "2m", "logRetainBytes": 0, "jute.maxbuffer": 400000}
    with etcd_cluster.PandoCluster({**SMALL, **log}) as cluster:
        keys = Keys(cluster[1])
        first = keys.put(b"/k", b"1")
        keys.put(b"/gone", b"")
        keys.delete(b"/gone")
        wait_until(lambda: keys.put(b"/k", b"x" * 200000) and all(m.metric("zk_pando_log_recycled") for m in cluster),
                   "shorter logs")
        cluster[3].kill9()
        cluster[3].wipe()
        cluster.mend()
        keys = Keys(cluster[3])
        t.eq((keys.range(b"/k", b"", first), keys.watch(b"/k", b"", first, 1)), (UNAVAILABLE,) * 2, "at first")
        revision = keys.put(b"/flag", b"up")
        wait_until(lambda: keys.watch(b"/flag", b"", first, 1) == [(revision, b"/flag", b"up", None)],
                   "an idle watcher to resume", pause=0.25)
        keys.put(b"/gone", b"back")
        t.ok(keys.watch(b"/gone", b"", first, 1) in (UNAVAILABLE, COMPACTED), "one that has missed something")
        wait_until(lambda: keys.watch(b"/k", b"", first, 1) == COMPACTED, "an answer for a client without another",
                   pause=0.25)
