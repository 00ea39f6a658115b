"""Edits the list of members and installs it, on hosts that nobody has prepared, with applications attached."""


import pytest

from administrator import USER, blocks, fresh_hosts, in_sync
from attached_site import APPLY, VOTERS, AttachedEnsemble
from command import expect
from machines import until

pytestmark = [pytest.mark.hosts, pytest.mark.needs("no instruments")]

FOURTH = "zoo4.example.net"
ERASE = "systemctl disable --now pandod; rm -rf /etc/pando/* /etc/pando/.installed* /var/lib/pando/*"
# The packages of these tests are built without one.
SYMBOLS = """mkdir -p symbols/DEBIAN
printf 'Package: pando-server-dbgsym\\nVersion: 1\\nArchitecture: all\\nMaintainer: none\\nDescription: none\\n' \\
    >symbols/DEBIAN/control
dpkg-deb --root-owner-group -b symbols pando-server-dbgsym_1_all.deb"""


def line(number, host, role=""):
    return f"server.{number}={host}:2888:3888{role}"


@pytest.fixture(scope="module")
def s(t, work):
    with fresh_hosts(work, 4) as (admin, hosts), AttachedEnsemble(t, admin, hosts) as s:
        yield s


@pytest.mark.first
def test_the_first_day(t, s):
    """A name is mistyped."""
    s.admin.must(f"{SYMBOLS}\npando setup prod --etcd {VOTERS[0]} {VOTERS[1]} zoo3.exampel.net", USER)
    expect(t, s.run("prod/install *.deb"), 1, "Not finished: zoo3.exampel.net.")
    s.must("sed -i s/exampel/example/ prod/ensemble.conf; pando setup prod")
    expect(t, s.run("prod/install *.deb"), 0, "zoo1: pandod has started")
    expect(t, s.run("prod/bootstrap"), 0, "The ensemble serves")
    for host in s.members:
        t.eq(host.must("dpkg-query -W -f '${Package} ' '*pando*'").split(),
             ["libpando-recipes0", "libpando0", "pando", "pando-server"], "what `*.deb` installs")
        host.must("pando status", USER)
    s.must(blocks("security", "Security")[0])
    s.attach()
    s.doctor_is_content()


def test_adding_and_removing(t, s):
    (add,), (remove,) = blocks("membership", "Add a member"), blocks("membership", "Remove a member")
    s.thrice(add, f"server 4: {FOURTH} votes", "Not finished: " + VOTERS[0])
    s.has_voters(1, 2, 3, 4)
    s.doctor_is_content()
    expect(t, s.run("set +e\n" + remove), 0, "Nothing was done", "--yes")
    expect(t, s.answer("prod/install", "n"), 1, f"server 4 at {FOURTH}", "Nothing was done")
    s.has_voters(1, 2, 3, 4)
    with s.one_down():
        expect(t, s.answer("set +e\n" + remove), 0, "server 4: removed", "pandod is stopped", "Not finished")
    s.twice(remove)
    s.has_voters(1, 2, 3)
    t.eq(s.spare.show("UnitFileState") + s.spare.show("MainPID"), "disabled0", "the removed host")
    s.doctor_is_content()


def test_changes_that_would_cost_the_quorum(t, s):
    with s.one_down():
        for edit in "server.2", line(2, FOURTH):
            s.configure(edit)
            expect(t, s.run("pando setup prod; prod/install --yes"), 1, "quorum", "Nothing was done")
        s.configure(line(2, VOTERS[1]))
        s.must("pando setup prod")
    s.twice(APPLY)
    s.has_voters(1, 2, 3)


def test_a_list_that_has_changed_otherwise(t, s):
    s.must(f"pando members --add {line(3, VOTERS[2], ':observer')}")
    s.has_voters(1, 2)
    expect(t, s.run(APPLY), 0, "is left as it is", "server.3=")
    s.has_voters(1, 2)
    expect(t, s.run(f"pando setup prod {FOURTH}; prod/install"), 1, "Nothing was done", "server.3=")
    t.eq(s.spare.show("MainPID"), "0", "the new host is left alone")
    s.configure("server.4\n" + line(3, VOTERS[2], ":observer"))
    s.twice(APPLY)
    s.configure(line(3, VOTERS[2]))
    s.twice(APPLY)
    s.has_voters(1, 2, 3)
    s.configure("server.3\n" + line(5, VOTERS[2]))
    expect(t, s.run("pando setup prod; prod/install --yes"), 1, "cannot become server 5")
    s.configure("server.5\n" + line(3, VOTERS[2]))
    s.must(APPLY)
    s.doctor_is_content()


def test_an_outdated_copy(t, s):
    """The first member has missed the change, and still gets nothing from the copy."""
    s.must("cp -a prod copy")
    with s.one_down():
        s.run("pando setup prod --renew; prod/install")
    before = s.members[0].must("cat /etc/pando/server.crt")
    s.must("pando setup copy --renew")
    for script in "copy/install", "copy/install --force", f"copy/hosts/{VOTERS[0]}/install":
        expect(t, s.run(script), 1, "is outdated", "copy --pull")
    t.eq(s.members[0].must("cat /etc/pando/server.crt"), before, "the certificate")
    expect(t, s.run(". copy/admin.env; pando doctor"), 11, "copy is outdated", "--pull")
    s.twice("prod/install")
    s.doctor_is_content()


def test_replacing_a_host(t, s, has_outage=False):
    """A dead host by one with another id. Then back, and there and back with one id, while all are up."""
    first = s.members[0]
    s.spare.must(ERASE)
    first.must("systemctl stop pandod ssh")
    s.configure("server.1\n" + line(4, FOURTH))
    if has_outage:
        expect(t, s.run("pando setup prod; prod/install"), 1, "accept these outages", "add --yes")
    install = "pando setup prod; prod/install --yes *.deb"
    expect(t, s.run(install), 0, "server 1: removed", "cannot be reached")
    s.has_voters(2, 3, 4)
    s.check("the replacement of a dead host", sessions_end=has_outage)
    first.must(ERASE + "; systemctl start ssh")
    for edit, gone in (("server.4\n" + line(1, VOTERS[0]), s.spare), (line(1, FOURTH), first),
                       (line(1, VOTERS[0]), s.spare)):
        s.configure(edit)
        s.twice("pando setup prod; prod/install --yes")
        s.has_voters(1, 2, 3)
        t.eq(gone.show("MainPID"), "0", "the old host, after " + edit)
        gone.must(ERASE)
    s.doctor_is_content()


def test_another_name_for_a_host(t, s):
    for name in "zoo3", VOTERS[2]:
        s.configure(line(3, name))
        s.twice("pando setup prod; prod/install --yes")
        t.ok(f"server.3={name}:" in s.must("pando members"), "the list has " + name)
    s.doctor_is_content()


def test_an_archive_under_red_hats_sudo(t, s):
    """It has the archive's layout, but the packages' programs, whose libraries stay on the host."""
    host = s.members[2]
    s.must("""top=pando-1-linux-$(dpkg --print-architecture); mkdir -p $top/{bin,sbin,lib/systemd/system,lib/sysusers.d}
        cp /usr/bin/pando $top/bin; cp /usr/sbin/pandod $top/sbin
        sed s,/usr/sbin,/usr/local/sbin, /lib/systemd/system/pandod.service >$top/lib/systemd/system/pandod.service
        echo 'u pando - - /var/lib/pando' >$top/lib/sysusers.d/pando.conf
        tar -czf $top.tar.gz $top
        mkdir pando-1-linux-other; tar -czf pando-1-linux-other.tar.gz pando-1-linux-other""")
    install = f"prod/hosts/{VOTERS[2]}/install"
    expect(t, s.run(install + " *.tar.gz"), 1, "would hide the package")
    host.must("dpkg --purge pando pando-server; rm -r /etc/pando /var/lib/pando; userdel pando\n"
              "echo Defaults secure_path=/sbin:/bin:/usr/sbin:/usr/bin >/etc/sudoers.d/path")
    expect(t, s.run(install + " *other.tar.gz"), 1, "name exactly one archive")
    s.twice(install + " *.tar.gz")
    s.twice("prod/install")
    host.must("pando status", USER)
    before = host.show("MainPID")
    s.must("top=$(echo pando-1-*64); echo >>$top/sbin/pandod; tar -czf $top.tar.gz $top")
    s.thrice(install + " *.tar.gz", "the archive needs a restart")
    t.ok(host.show("MainPID") != before, "another pandod restarts the member")


def test_without_reconfig(t, s):
    s.configure("reconfigEnabled")
    s.must(APPLY)
    s.configure("server.2\nserver.3")
    expect(t, s.run("pando setup prod; prod/install --yes"), 1, "a majority of the voters must stay")
    s.configure(line(2, VOTERS[1]) + "\n" + line(3, VOTERS[2]))
    test_replacing_a_host(t, s, has_outage=True)
    s.configure("reconfigEnabled=true")
    s.must(APPLY)


def test_a_promoted_standby(t, s):
    s.close()
    s.spare.must(ERASE)
    s.must(f"pando setup prod --observers {FOURTH}; prod/install *.deb")
    in_sync(s.admin)
    for host in s.members:
        host.must("systemctl stop pandod")
    s.spare.must("systemctl stop pandod; pandod -c /etc/pando/pando.conf --new-ensemble /var/lib/pando --no-wait\n"
                 "systemctl start pandod")
    until("the standby serves", lambda: s.run("pando sync /")[0] == 0)
    s.configure("server.1\nserver.2\nserver.3\n" + line(5, "zoo5"))
    expect(t, s.run("pando setup prod; prod/install --yes"), 1, "Nothing was done", "server.4 has been promoted")
    s.configure("server.5\n" + line(4, FOURTH))
    for _ in range(2):
        s.must("pando setup prod; prod/install --yes")
    t.eq(s.must("pando members").splitlines()[:-1], [line(4, FOURTH, ":participant")], "the members")
