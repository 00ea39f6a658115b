"""What docs/start/etcd.md tells an operator of Kubernetes, with its own configuration and commands: kubeadm's
preflight, the cron jobs, a restore, and the move out to etcd 3.5 and in again."""

import base64
import contextlib
import json
import random
import shutil
import subprocess

import pytest

import ensemble
from kube_store import Store, guide_block

OPTIONS = {"megabytes": 200}
pytestmark = pytest.mark.apps

AS_API_SERVER = "ETCDCTL_CERT=$pki/../apiserver-etcd-client.crt ETCDCTL_KEY=$pki/../apiserver-etcd-client.key"
AS_STRANGER = "ETCDCTL_CERT=$pki/peer.crt ETCDCTL_KEY=$pki/peer.key"
SURVEY = "{0} get --prefix /registry | sha256sum; {0} get --prefix '' --keys-only -w json"
SERVE_SNAPSHOT = """etcdutl snapshot restore etcd.db --data-dir new; url=http://127.0.0.1:12379
etcd --data-dir new --listen-client-urls $url --advertise-client-urls $url --listen-peer-urls http://127.0.0.1:12380 &
export ETCDCTL_ENDPOINTS=$url; until curl -fs $url/health; do sleep 1; done; echo"""


class Keys:
    """The output of SURVEY."""

    def __init__(self, output):
        self.checksum, listing = output.splitlines()[-2:]
        listing = json.loads(listing)
        self.revision, self.count = listing["header"]["revision"], listing["count"]
        self.oldest = min(pair["mod_revision"] for pair in listing["kvs"])


def survey(store):
    return Keys(store.shell(AS_API_SERVER, SURVEY.format("etcdctl --command-timeout 5m")))


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    ensemble.must_enter()


@pytest.fixture(scope="module")
def store():
    with contextlib.ExitStack() as stack:
        store = Store(stack, real=False)
        yield store


def test_preflight(t, store):
    """This machine fails the checks for a kubelet and a container runtime, so all failures are made warnings."""
    def complaints():
        output = store.first.kubeadm("preflight", "--dry-run", "--ignore-preflight-errors", "all",
                                     cluster_settings=guide_block("external:"))
        return [line for line in output.splitlines() if "WARNING ExternalEtcd" in line]
    t.eq(complaints(), [], "kubeadm's complaints about the store")
    store.first.terminate()
    store.first.spawn(["--set", "etcdVersion=3.5.13"])
    store.mend()
    t.ok("3.5.13" in "".join(complaints()), "it does check the version")


def test_owner(t, store):
    """Neither a stranger nor the administrator gets the keys by writing first."""
    for words in "put /first 1", "snapshot save stolen.db":
        t.ok("permission denied" in store.shell(AS_STRANGER, "! etcdctl %s 2>&1" % words), "a stranger's " + words)
    values = random.Random(1)
    for number in range(2 * t.options.megabytes):
        pair = {"key": b"/registry/secrets/%d" % number, "value": values.randbytes(500000)}
        body = json.dumps({name: base64.b64encode(value).decode() for name, value in pair.items()})
        assert store.first.gateway.request("POST", "/v3/kv/put", body=body).status == 200
    store.shell(AS_API_SERVER, "etcdctl put /leased 1 --lease $(etcdctl lease grant 3600 | cut -d' ' -f2)")
    for words in "get /leased", "endpoint hashkv":
        t.ok("permission denied" in store.shell(AS_STRANGER, "! etcdctl %s 2>&1" % words), "a stranger's " + words)


def wipe(store):
    for member in store:
        member.kill9()
        shutil.rmtree(member.data)


def test_cron_jobs_and_restore(t, store):
    before = survey(store)
    store.shell(guide_block("today.db"), "pando backup other.db")
    hashes = [one["HashKV"]["hash"] for one in json.loads(store.shell("etcdctl endpoint hashkv --cluster -w json"))]
    t.eq(hashes, hashes[:1] * 3, "the members' hashes")
    members = json.loads(store.shell("etcdctl member list -w json"))["members"]
    t.eq([one["peerURLs"] for one in members], [["tcp://%s:2380" % member.host] for member in store], "peer URLs")
    wipe(store)
    subprocess.run([*store.first.command(), "--restore", "today.db", "--no-wait"], cwd=store.first.folder,
                   stdout=subprocess.DEVNULL, check=True)
    store.mend()
    after = survey(store)
    t.eq((after.checksum, after.count), (before.checksum, before.count), "the restored keys")
    t.ok(after.revision > before.revision, "the revision has not gone back")


def test_out_and_in(t, store):
    first = survey(store)
    store.shell(guide_block("export etcd.db"))
    t.eq(survey(store).count, first.count, "pando keeps its leased key")
    moved = Keys(store.shell(SERVE_SNAPSHOT, SURVEY.format("etcdctl --command-timeout 5m"), "kill $!; wait || true"))
    t.ok("pando-etcd-snapshot" in store.shell("! pando backup --check etcd.db 2>&1"), "etcd's snapshot is recognised")
    wipe(store)
    store.mend()
    store.shell(guide_block("import etcd.db"))
    for where, old, new in ("in etcd", first, moved), ("back in pando", moved, survey(store)):
        t.eq((new.checksum, new.count), (first.checksum, first.count - 1), "the keys without a lease, " + where)
        t.ok(new.oldest > old.revision, "%s, the oldest key has %d after %d" % (where, new.oldest, old.revision))
    t.ok("permission denied" in store.shell(AS_STRANGER, "! etcdctl get /registry/secrets/0 2>&1"), "a stranger's get")
