"""What the servers do when a site is lost: three voters, and an observer as their standby."""

import re

import pytest

import pages
from command import expect
from deployment import Deployment
from pandotest import wait_until

pytestmark = [pytest.mark.no_asan, pytest.mark.usefixtures("own_network")]

GUIDE = pages.read(pages.ROOT / "docs/operate/backup.md").split("## Losing a site")[1]
VOTERS, STANDBY = [1, 2, 3], 4
WAITING = "so that the old sessions' locks lapse"
AS_APP = "unset PANDO_CERT PANDO_KEY; PANDO_AUTH=digest:token:$(cat token) "


def offline(host, option):
    return host.localise(f"pandod -c /etc/pando/pando.conf {option} /var/lib/pando")


def promote(d, settings=""):
    d[STANDBY].terminate()
    text = d.run(offline(d[STANDBY], "--new-ensemble") + settings)
    d[STANDBY].start()
    return text


@pytest.fixture(scope="module")
def d(t):
    with Deployment(t.server_class, STANDBY) as d:
        yield d


def test_lose_site(t, d):
    """The promoted standby serves what it had."""
    standby, at_standby = d[STANDBY], f"pando -s {d[STANDBY].host} "
    d.run(f"pando setup prod {' '.join(d[n].host for n in VOTERS)} --observers {standby.host}\n"
          "printf '%s\\n' minSessionTimeout=3000 maxSessionTimeout=3000 >>prod/ensemble.conf; pando setup prod")
    d.bootstrap(d)
    d.run("pando create /value kept; pando user add --no-password app; pando token new app test >token")
    d.run(at_standby + "sync /")
    d.part(VOTERS, [STANDBY])
    d.run(f"pando -s {d[1].host} token revoke app test")
    with d[1].client() as client:
        lost_zxid = client.call("set", "/value", b"lost").zxid
    wait_until(lambda: standby.mode() is None, "the observer to stop serving, and not to take over")
    for number in VOTERS:
        d[number].kill9()
    expect(t, (0, promote(d)), 0, "LOST", "revoked", "waits 3 s")
    wait_until(lambda: standby.mode() == "leader", "the standby to serve")
    t.eq(d.run(at_standby + "get /value").strip(), "kept", "what it had")
    members = d.run(at_standby + "members")
    t.eq(re.findall(r"^server\.(\d).*:participant", members, re.M), [str(STANDBY)], "who votes now")
    expect(t, (0, members), 0, "server 4 is configured as an observer", "server 1 is configured as a participant")
    with standby.client(last_zxid=lost_zxid) as client:
        t.ok(client.call("set", "/value", b"new").zxid > lost_zxid, "fencing tokens rise")
    expect(t, d.shell(AS_APP + at_standby + "whoami"), 0, "app")  # the guide warns of this


def test_old_site_wakes(t, d):
    """The old site can neither stop nor overwrite it."""
    d.heal()
    for number in VOTERS:
        d[number].start()
    d.wait_leader([d[number] for number in VOTERS])
    d[STANDBY].terminate()  # so that it hears from an ensemble that has its quorum
    d[STANDBY].start()
    wait_until(lambda: d[STANDBY].metric("zk_pando_foreign_claim") == 1, "the standby to report it")
    t.eq(d.run(f"pando -s {d[STANDBY].host} --linearizable get /value").strip(), "new", "the standby's tree")


def test_old_site_rejoins(t, d):
    """The old site rejoins, and the standby observes again."""
    for number in VOTERS:
        d[number].terminate()
        d.run(offline(d[number], "--set-aside"))
    for number in VOTERS:
        d[number].start()
    wait_until(lambda: all(d[number].mode() in ("leader", "follower") for number in VOTERS), "their votes")
    d.until(re.search("pando members --add.*", GUIDE)[0].replace("far1.example.net", d[STANDBY].host))
    wait_until(lambda: d[STANDBY].mode() == "observer", "the standby to observe again")
    d.until("pando status --strict")
    t.eq(d.run(f"pando -s {d[1].host} --linearizable get /value").strip(), "new", "the old site has the new tree")


def test_waits(t, d):
    """A promoted standby waits out the old lock holders."""
    for number in VOTERS:
        d[number].kill9()
    expect(t, (0, promote(d, " --set maxSessionTimeout=3600000")), 0, "waits 3600 s")
    for when in "at first", "after a restart":
        wait_until(lambda: WAITING in d[STANDBY].words("diag") or d[STANDBY].mode(), "its election")
        t.ok(not d[STANDBY].probe(), f"no session {when}")
        d[STANDBY].restart()
