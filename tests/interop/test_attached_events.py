"""The guide's programs live through the events of a year: new passwords and certificates, a deployment, a long outage,
a restore and a promotion.

After each, one of them must lead within a minute, the cron line must run once, and the standby must be able to take
over. Only their supervisors restart them."""

import time

import pytest

import attached
import ensemble
import pandotest

pytestmark = [pytest.mark.long, pytest.mark.interop, pytest.mark.needs("etcd")]

# Longer than every session, and than the ten seconds for which pando bears a refusal.
OUTLASTS_S = attached.Target.timeout_s + 5


def recovers(t, d, apps, event, **expected):
    apps.cron.wait_until_due()
    t.checked(apps.check, event, sessions_end=True, **expected)
    apps.hand_over(event)


def change_password(d, *options):
    return f"{attached.TEAM}:" + d.run(f"pando user passwd --generate {' '.join(options)} shop 2>/dev/null").strip()


def new_password(t, d, apps, delay_s):
    apps.target.login = change_password(d)
    time.sleep(delay_s)
    apps.hand_out_credentials()
    recovers(t, d, apps, "a new password")


def gradual_password(t, d, apps):
    apps.target.login = change_password(d, "--keep-old")
    apps.hand_out_credentials()
    apps.check("a second password", sessions_end=True)
    d.run("pando user passwd --drop-old shop")
    recovers(t, d, apps, "the end of the old password")


def restart_hosts(apps):
    for election in apps.elections.values():
        for host in election.hosts:
            host.restart(election.stop_signal)


def deployment(t, d, apps):
    restart_hosts(apps)
    recovers(t, d, apps, "a deployment")


def outage(t, d, apps):
    for host in d:
        host.kill9()
    time.sleep(OUTLASTS_S)
    for host in d:
        host.start()
    d.until("pando status --strict")
    recovers(t, d, apps, "an outage")


def new_ensemble(t, d, apps, recovery):
    """The deployment draws sequence numbers that a restore hands out again."""
    saved = apps.mark()
    d.run(f"rm -f saved; pando -s {d[1].host} sync /; pando -s {d[1].host} backup saved")
    restart_hosts(apps)
    apps.check("a deployment", sessions_end=True)
    for host in d:
        host.kill9()
    for host in d:
        d.run(f"data={host.data} pandod='pandod -c {host.folder}/pando.conf'\n" +
              (recovery if host is d[1] else "$pandod --set-aside $data"))
    for host in d:
        host.start()
    pandotest.wait_until(d[1].mode, "the end of the wait", 300, pause=0.5)
    recovers(t, d, apps, recovery, back_to=saved)


def install_and_restart(d):
    """So that all clients connect again."""
    for host in d:
        host.terminate()
        host.install().start()
        d.until("pando status --strict")


def renewed_certificate(t, d, apps):
    old = apps.target.cert.read_bytes()
    d.run("pando setup prod --renew")
    t.ok(apps.target.cert.read_bytes() != old, "it is renewed")
    apps.hand_out_credentials()
    install_and_restart(d)
    recovers(t, d, apps, "a renewal")


def revoked_certificate(t, d, apps):
    """The hosts keep the revoked one until all their sessions have ended."""
    d.run("pando cert revoke prod shop")
    install_and_restart(d)
    d.until('nodes=$(pando ephemerals /shop); test -z "$nodes"')
    d.run("pando cert issue prod shop")
    apps.hand_out_credentials()
    recovers(t, d, apps, "a revocation")


@pytest.fixture(scope="module")
def shared(t):
    attached.need()
    ensemble.must_enter()
    # etcdctl takes its credentials only once, and is not one of the guide's programs.
    with pandotest.Shared(t, lambda **login: attached.deployed(t, scheduler=True, etcd=None, **login)) as shared:
        yield shared


@pytest.mark.parametrize("event, arguments", [
    pytest.param(new_password, [0], id="a new password"),
    pytest.param(new_password, [OUTLASTS_S], id="a new password that reaches the hosts late"),
    pytest.param(gradual_password, [], id="a new password with --keep-old"),
    pytest.param(deployment, [], id="a deployment"),
    pytest.param(outage, [], id="an outage that outlasts all sessions"),
    pytest.param(new_ensemble, ["$pandod --set-aside $data; $pandod --restore saved"], id="a restore"),
    pytest.param(new_ensemble, ["$pandod --new-ensemble $data"], id="a promotion"),
])
def test_with_a_password(t, shared, event, arguments):
    event(t, *shared.get(), *arguments)


@pytest.mark.parametrize("event", [renewed_certificate, revoked_certificate])
def test_with_a_certificate(t, shared, event):
    event(t, *shared.get(certificate=True))
