"""py-consul and Patroni's Consul store (without a PostgreSQL) on three members, whose leader is killed meanwhile.
With --consul the members are real ones."""

import concurrent.futures
import contextlib
import logging
import time

import consul
import pytest
from patroni.dcs import get_dcs

import consul_cluster
import web
from consul_cluster import PATIENCE
from pandotest import wait_until

pytestmark = pytest.mark.interop


def client_of(member):
    client = consul.Consul(web.HOST, member.consul.number)
    client.http.session.trust_env = False
    return client


def patroni(member, name, ttl):
    return get_dcs({"scope": "db", "namespace": "/service/", "name": name, "ttl": ttl, "loop_wait": 1,
                    "retry_timeout": PATIENCE, "consul": {"host": member.consul.address}})


def leader_for(store):
    leader = store.get_cluster().leader
    return leader and leader.name


def keys(t, c):
    t.ok(c.kv.put("app/a", b"\0\xff", flags=2 ** 64 - 1), "a put")
    index, entry = c.kv.get("app/a")
    t.eq((entry["Value"], entry["Flags"], entry["ModifyIndex"]), (b"\0\xff", 2 ** 64 - 1, int(index)), "its entry")
    t.eq([c.kv.put("app/a", value, cas=index) for value in "xy"], [True, False], "two changes of one version")
    t.eq([c.kv.put("app/b/c", "z", cas=0) for _ in range(2)], [True, False], "two creations")
    t.eq(c.kv.get("app/", keys=True, separator="/")[1], ["app/a", "app/b/"], "one level")
    t.eq([entry["Value"] for entry in c.kv.get("app", recurse=True)[1]], [b"x", b"z"], "all below")
    stored = False
    with contextlib.suppress(consul.exceptions.ClientError, OSError):  # it may come before the value is sent
        stored = c.kv.put("large", bytes(5 << 20))
    t.eq(stored, False, "a value that is too large")
    t.ok(c.status.leader() in c.status.peers() and len(c.status.peers()) == 3, "the leader is one of three")


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    logging.disable()  # Patroni logs each lock that it does not get


def test_across_a_failover(t):
    """py-consul and Patroni."""
    with consul_cluster.start(t) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        first, second = (member for member in cluster if member is not cluster.wait_leader())
        c, other = client_of(first), client_of(second)
        keys(t, c)
        holder, waiter = (client.session.create(ttl=600, lock_delay=60) for client in (c, other))
        t.eq([c.kv.put("lock", "", acquire=holder), other.kv.put("lock", "", acquire=waiter)], [True, False], "a lock")
        one, two = patroni(first, "one", 1200), patroni(second, "two", 1200)
        t.eq([bool(store.initialize(sysid="42")) for store in (one, two)], [True, False], "one Patroni bootstraps")
        t.ok(one.touch_member({"state": "running"}) and two.touch_member({"state": "running"}), "the members' keys")
        t.eq([bool(store.attempt_to_acquire_leader()) for store in (one, two)], [True, False], "one of them leads")
        index = c.kv.get("app", recurse=True)[0]

        cluster.kill_leader()
        t.eq(other.session.renew(holder)["ID"], holder, "a renewal at another member")
        t.eq(other.kv.get("lock")[1]["Session"], holder, "the lock is still held")
        waiting = pool.submit(client_of(first).kv.get, "app", recurse=True, index=index, wait="%ds" % PATIENCE)
        other.kv.delete("app/b", recurse=True)
        t.eq([entry["Key"] for entry in waiting.result()[1]], ["app/a"], "a blocking query")
        t.ok(c.session.destroy(holder), "the holder's session ends")
        t.eq((other.kv.get("lock")[1].get("Session"), other.kv.put("lock", "", acquire=waiter)), (None, False),
             "its lock is free, and delayed")

        t.eq([leader_for(one), leader_for(two)], ["one", "one"], "Patroni's leader")
        t.ok(one.update_leader(one.get_cluster(), 1000) and not two.attempt_to_acquire_leader(), "it still leads")
        waiting = pool.submit(two.watch, two.cluster.leader.version, PATIENCE)
        t.ok(leader_for(one) == "one" and one.delete_leader(one.cluster.leader), "the leader steps down")
        t.ok(waiting.result(), "the other notices")
        # Patroni asks for half its TTL, and relies on getting all of it.
        two.set_ttl(20)
        began = time.monotonic()
        t.ok(two.attempt_to_acquire_leader(), "a switchover")
        wait_until(one.attempt_to_acquire_leader, "a failover when the new leader stops renewing", PATIENCE, pause=0.2)
        t.ok(time.monotonic() - began >= 20, "the key is not lost early")
        t.ok(one.delete_cluster() and c.kv.get("service/", recurse=True)[1] is None, "the cluster is removed")
