#!/usr/bin/env python3
"""The guide's programs live through the events of a year: new passwords and certificates, a deployment, a long outage,
a restore and a promotion.

After each, one of them must lead within a minute, the cron line must run once, and the standby must be able to take
over. Only their supervisors restart them."""

import pathlib
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib/python"))

import attached  # noqa: E402
import ensemble  # noqa: E402
import pandotest  # noqa: E402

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


WITH_PASSWORD = [("a new password", new_password, 0),
                 ("a new password that reaches the hosts late", new_password, OUTLASTS_S),
                 ("a new password with --keep-old", gradual_password),
                 ("a deployment", deployment),
                 ("an outage that outlasts all sessions", outage),
                 ("a restore", new_ensemble, "$pandod --set-aside $data; $pandod --restore saved"),
                 ("a promotion", new_ensemble, "$pandod --new-ensemble $data")]
WITH_CERTIFICATE = [("a renewed certificate", renewed_certificate), ("a revoked certificate", revoked_certificate)]


def main():
    t = pandotest.Runner(*pandotest.arguments(__doc__))
    attached.need()
    ensemble.enter()
    if ensemble.uncuttable:
        pandotest.lacks_privilege(ensemble.uncuttable)
    # etcdctl takes its credentials only once, and is not one of the guide's programs.
    target = {"scheduler": True, "etcd": None}
    attached.run_in_turn(t, WITH_PASSWORD, **target)
    attached.run_in_turn(t, WITH_CERTIFICATE, certificate=True, **target)
    t.finish()


if __name__ == "__main__":
    main()
