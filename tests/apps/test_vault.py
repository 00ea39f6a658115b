"""Two Vault servers keep their secrets and their lock in the ensemble: as ZooKeeper's clients, behind a digest ACL, as
etcd's and as Consul's. They then go through tests/lib/python/drill.py. With --zookeeper, --etcd or --consul the
members are real ones."""

import contextlib
import tempfile

import pytest

import consul_cluster
import drill
import etcd_cluster
import pandotest
from ensemble import Ensemble
from logins import digest_id
from vault_server import ACTIVE, STANDBY, Vault
from zkwire import NOAUTH

OPTIONS = {"outage": 20}  # without a quorum
pytestmark = [pytest.mark.apps, pytest.mark.gate(stage="apps")]

LOGIN = "vault:hush"
# Vault asks for one second, which a busy machine cannot keep.
SETTINGS = {"minSessionTimeout": 15000, "maxSessionTimeout": 15000}


def failover(t, e, storage):
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="pando-test-"))
        first = stack.enter_context(Vault(folder, storage))
        first.wait_until(first.health, "Vault's port")
        keys = first.call("PUT", "sys/init", secret_shares=1, secret_threshold=1)
        first.unseal(keys, ACTIVE)
        second = stack.enter_context(Vault(folder, storage))
        second.unseal(keys, STANDBY)
        first.call("POST", "sys/mounts/kv", type="kv")
        first.call("PUT", "kv/before", value="one")

        first.kill()
        e.wait_leader().kill9()
        second.wait_until(lambda: second.health() == ACTIVE, "the standby to take over")
        t.eq(second.call("GET", "kv/before")["data"], {"value": "one"}, "the secret")
        second.call("PUT", "kv/after", value="two")

        third = stack.enter_context(Vault(folder, storage))
        third.unseal(keys, STANDBY)
        second.process.terminate()
        third.wait_until(lambda: third.health() == ACTIVE, "a takeover after an orderly stop")
        t.eq(third.call("LIST", "kv")["data"]["keys"], ["after", "before"], "both secrets")


@pytest.mark.when(etcd=False, consul=False)
def test_zookeeper_storage(t):
    with Ensemble(t.server_class, settings=SETTINGS) as e:
        failover(t, e, {"zookeeper": {"address": e.hosts, "path": "vault/", "auth_info": "digest:" + LOGIN,
                                      "znode_owner": "digest:" + digest_id(LOGIN)}})
        with e.wait_leader().client() as client:
            t.eq(client.err("children", "/vault/core"), NOAUTH, "Vault's nodes are closed to others")


@pytest.mark.when(zookeeper=False, consul=False)
def test_etcd_storage(t):
    with etcd_cluster.start(t) as e:
        failover(t, e, {"etcd": {"address": ",".join("http://" + member.endpoint for member in e),
                                 "ha_enabled": "true", "request_timeout": "60s"}})


@pytest.mark.when(zookeeper=False, etcd=False)
def test_consul_storage(t):
    with consul_cluster.start(t) as e:
        failover(t, e, {"consul": {"address": e.follower().consul.address, "token": LOGIN,
                                   "disable_registration": "true", "consistency_mode": "strong"}})


def drilled_pair(stack, folder, storage):
    """Returns their check: the active one stores a secret and steps down, and the other one then reads it."""
    pair = [stack.enter_context(Vault(folder, storage)) for _ in range(2)]
    pair[0].wait_until(pair[0].health, "Vault's port")
    keys = pair[0].call("PUT", "sys/init", secret_shares=1, secret_threshold=1)
    pair[0].unseal(keys, ACTIVE)
    pair[1].unseal(keys, STANDBY)
    pair[0].call("POST", "sys/mounts/kv", type="kv")

    def hand_over(word):
        """It may lose its lock at any step, since it notices an outage late."""
        active, standby = pair if pair[0].health() == ACTIVE else pair[::-1]
        with contextlib.suppress(AssertionError, TimeoutError):
            active.call("PUT", "kv/" + word, value=word)
            active.call("PUT", "sys/step-down")
            pandotest.wait_until(lambda: standby.health() == ACTIVE, "the standby", 30, pause=0.2)
            return standby.call("GET", "kv/" + word)["data"] == {"value": word}
    return lambda word: drill.persist(lambda: hand_over(word), "a handover")


def storage_at(cluster, protocol):
    if protocol == "consul":
        return {"address": next(iter(cluster)).consul.address, "disable_registration": "true"}
    if protocol == "etcd":
        return {"address": ",".join("http://" + member.endpoint for member in cluster), "ha_enabled": "true"}
    return {"address": cluster.hosts}


@pytest.fixture(scope="module")
def drilled(t):
    with drill.start(t, SETTINGS) as site, tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        yield drill.Drill(site, {"Vault on " + name: drilled_pair(stack, folder, {name: storage_at(site.cluster, name)})
                            for name in site.protocols})


@pytest.mark.parametrize("fault", drill.FAULTS + drill.LOST_RIGHTS)
def test_drill(t, drilled, fault):
    if fault is drill.acls_that_lose_a_right:
        # If go-zookeeper may create its contender but not list the others, it leaves it there, and waits behind it.
        drilled.checks.pop("Vault on zookeeper", None)
    drilled.survive(t, fault)
