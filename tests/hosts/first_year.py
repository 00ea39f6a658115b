"""The procedures of docs/operate, with applications attached: with a member down, as printed, and a second time.

The ensemble and its setup directory come from the last release. Each procedure starts where the one before ended."""

import re
import subprocess

import debian
import machines
from administrator import (RELEASE, RELEASE_COMMIT, SECURED, USER, blocks, complaints, fresh_hosts, give_packages, home,
                           in_sync)
from attached_site import AT_ADMIN, VOTERS, Site
from command import expect
from machines import until

(APPLY,) = blocks("deploying", "Change a setting")
(RENEW,) = blocks("security", "Renew the certificates")
TRUST_BOTH, DROP_OLD_CA = blocks("security", "Replace the CA")
SET_ASIDE, RESTORE = blocks("backup", "Restore")

# From that release's guide.
RELEASED_SETUP = f"""sudo apt-get install -y --allow-downgrades ./*.deb
pando setup prod --etcd {' '.join(VOTERS)}
for host in {' '.join(VOTERS)}; do
    scp -rp prod/hosts/$host $host:pando-setup
    scp *.deb $host:pando-setup/
    ssh $host 'sudo apt-get install -y ./pando-setup/*.deb && rm pando-setup/*.deb &&
        sudo install -m 640 -g pando pando-setup/* /etc/pando/ && rm -r pando-setup &&
        sudo install -D -m 644 /dev/null /var/lib/pando/initialize &&
        sudo systemctl enable --now pandod'
done"""


def upgrading(t, s):
    s.must("rm *.deb; cp /packages/*.deb .; sudo apt-get install -y ./*.deb")
    t.eq(complaints(s.admin), [], "the new doctor, with the old directory and servers")
    s.thrice(*blocks("upgrading", "Rolling upgrade or restart"), "the package needs a restart")
    t.ok(RELEASE not in s.must("pando status"), "all are upgraded")
    s.members[1].must("pando status", USER)
    before = s.pids()
    s.must("prod/install --restart")
    t.ok(all(old != new for old, new in zip(before, s.pids())), "all have restarted")
    s.check("a rolling restart")


def the_first_day_again(t, s):
    s.thrice(*blocks("deploying", "Three members with systemd"), "exists already")
    s.thrice(blocks("security", "Security")[0] + blocks("security", "Kafka")[0], "closed")
    s.must("pando --cert kafka.pem --key kafka.pem create /kafka/brokers")
    t.eq([host.must("find /var/lib/pando -name initialize") for host in s.members], [""] * 3, "files that bootstrap")


def changing_settings(t, s):
    before = s.pids()
    for key, value in ("maxClientCnxn", "500"), ("dataLogDir", "/srv"):
        s.must(f"cp prod/ensemble.conf good; echo {key}={value} >>prod/ensemble.conf")
        expect(t, s.run(APPLY), 1, "previous settings are back", key)
        s.members[0].must("pandod --check")
        s.must("mv good prod/ensemble.conf")
    s.members[0].must("echo logLevel=debug >>/etc/pando/pando.conf")
    expect(t, s.run(APPLY), 1, "would be lost: logLevel")
    s.members[0].must("sed -i /^logLevel/d /etc/pando/pando.conf")
    t.eq(s.pids(), before, "no restart for settings that are refused")
    s.must(f"printf %s '{blocks('monitoring', 'Open a port', 'ini')[0]}' >>prod/ensemble.conf; pando setup prod")
    t.ok(any("7000" in text for text in complaints(s.admin)), "doctor sees that they are not installed")
    s.thrice(*blocks("security", "The audit log"), "needs a restart", "Not finished")
    s.must("pando audit head")
    s.doctor_is_content()
    target = re.search(r'"(zoo1.*?)"', *blocks("monitoring", "Prometheus and Grafana", "yaml"))[1]
    for line in (*blocks("monitoring", "Open a port"), f"curl -fsS --cacert prod/ca.crt https://{target}/metrics",
                 f"curl -fsS http://{VOTERS[0]}:7000/metrics"):
        machines.call(*AT_ADMIN, "sh", "-c", line, cwd=home(s.admin), env={"PATH": machines.PATH},
                      stdout=subprocess.DEVNULL)


def renewing(t, s):
    before = s.pids()
    s.must("pando setup prod --renew --lifetime 20; prod/install")
    t.ok(any("kafka.crt expires" in text for text in complaints(s.admin)), "doctor's warning")
    # pandod would keep its old certificate if the new one had expired already.
    for host, name in zip(s.members, VOTERS):
        s.must("pando setup prod --renew --lifetime 15s")
        host.write("/etc/pando/server.crt", s.must(f"cat prod/hosts/{name}/server.crt"))
    until("they have expired", lambda: "admin.crt expired" in s.run("pando doctor")[1])
    s.must(RENEW)
    s.check("a renewal after the expiry")
    t.eq(s.pids(), before, "no restart")
    s.thrice(RENEW, "zoo3: installed /etc/pando/server.crt")
    s.doctor_is_content()


def changing_members(t, s):
    s.thrice(*blocks("membership", "Add a member"), "zoo4: pandod has started")
    until("four vote", lambda: s.must("pando members").count(":participant") == 4)
    s.doctor_is_content()
    s.thrice(*blocks("membership", "Remove a member"), "Not finished")
    s.spare.must(SET_ASIDE, USER)
    s.thrice("pando members --leader 2", "server.2")
    s.members[2].must("apt-get purge -y pando-server; rm -r /etc/pando /var/lib/pando")
    s.twice(*blocks("membership", "Replace a member"))
    s.doctor_is_content()


def losing_the_directory(t, s):
    s.must("pando backup --key-file prod/backup.key old.backup; rm -r prod")
    s.admin.must(f"pando setup prod {' '.join(VOTERS)}", USER)
    for options in "", "--force":
        expect(t, s.run("prod/install " + options), 1, "backup.key is another key")
    s.must(f"rm prod/hosts/*/backup.key; ssh {VOTERS[0]} sudo cat /etc/pando/backup.key >prod/backup.key")
    expect(t, s.run(APPLY), 1, "would cut the member off")
    s.must("rm -r prod")
    (fetch,) = blocks("incidents", "The setup directory is lost")
    before = s.pids()
    s.admin.must(2 * fetch + TRUST_BOTH, USER)
    t.eq(s.pids(), before, "no restart")
    s.check("the recovery")
    s.thrice(TRUST_BOTH, "Not finished")
    s.attach()
    s.thrice(RENEW, "Not finished")
    s.thrice(DROP_OLD_CA, "Not finished")
    s.must("prod/install --restart; pando backup --check --key-file prod/backup.key old.backup")
    s.check("a restart with the new CA")
    s.doctor_is_content()


def restoring(t, s):
    mark = s.apps.mark()
    s.thrice(*blocks("backup", "Take a backup"), "saved")
    s.must(f"scp monday.backup {VOTERS[1]}:; pando create /later")
    for host in 2 * s.members:
        host.must(SET_ASIDE, USER)
    s.members[1].must(RESTORE, USER)
    t.ok(s.members[1].run(RESTORE, USER)[0] != 0, "a second restore does not overwrite the first")
    s.members[0].must("systemctl stop ssh")
    expect(t, s.run("prod/install"), 1, "zoo3: pandod has started")
    s.members[0].must("systemctl start ssh")
    s.apps.check("a restore with a member down", sessions_end=True, back_to=mark)
    s.twice("prod/install")
    t.ok("later" not in s.must("pando ls /"), "the tree is the backup's")


def losing_a_site(t, s):
    promote, bring_back = blocks("backup", "Losing a site")
    set_aside, demote = bring_back.replace("far1", "zoo4").splitlines()
    s.spare.must("rm -f /etc/pando/server.*")
    advice = s.must("pando setup prod --observers zoo4.example.net")
    s.twice("\n".join(re.findall(r"^  (.*)", advice, re.M)))
    s.attach([*VOTERS, "zoo4.example.net"])
    mark = s.apps.mark()
    s.must("pando -s zoo4.example.net sync /")
    for host in s.members:
        host.must("systemctl stop pandod")
    s.spare.must(promote, USER)
    expect(t, s.spare.run("set +e\n" + promote, USER), 0, "already a quorum")
    s.apps.check("a promotion", sessions_end=True, back_to=mark)
    t.eq(re.findall(r"server\.(\d).*:participant", s.must("pando members")), ["4"], "who votes")
    expect(t, s.run("prod/install"), 0, "zoo1: up to date, but pandod is stopped")
    for host in s.members:
        host.must(set_aside, USER)
    s.must("prod/install")
    until("all vote", lambda: s.must("pando members").count(":participant") == 4)
    s.thrice(demote, "server.4")
    s.doctor_is_content()


def losing_the_majority(t, s):
    mark = s.apps.mark()
    survivor, *others = [*s.members, s.spare]
    s.must(f"pando -s {VOTERS[0]} sync /")
    for host in others:
        host.must(SET_ASIDE, USER)
    survivor.must("systemctl stop pandod; pandod --check-data /var/lib/pando")
    expect(t, s.run("prod/bootstrap"), 1, "Nothing was done")
    survivor.must(*blocks("incidents", "The majority is lost for good"), USER)
    s.must("prod/install")
    s.check("a recovery from one survivor", sessions_end=True, back_to=mark)
    s.apps.hand_over()


PROCEDURES = (the_first_day_again, changing_settings, renewing, changing_members, losing_the_directory, restoring,
              losing_a_site, losing_the_majority)


def run(t, work):
    names = {f"the first year: {step.__name__}": step for step in PROCEDURES}
    if not any((t.options.only or "") in name for name in names):
        return
    with fresh_hosts(work, 4) as (admin, hosts), Site(t, admin, hosts) as s:
        give_packages(admin, debian.released_packages(RELEASE_COMMIT))
        admin.must(RELEASED_SETUP, USER)
        in_sync(admin)
        s.must(blocks("security", "Security")[0])
        s.attach()
        t.run(f"upgrading, before {t.options.only or 'the first year'}", upgrading, s)
        for name, step in names.items():
            t.run(name, step, s)
