"""An ensemble on hosts, its administrator, and the applications that stay attached while a procedure runs.

    t, work = administrator.start(__doc__)
    with attached_site.deployed(t, work) as s:
        s.thrice(*blocks("deploying", "Change a setting"), "Not finished")
"""

import contextlib
import re
import shlex

import attached
import machines
from administrator import USER, Shell, blocks, complaints, edited, fresh_hosts, home, in_sync
from command import expect
from machines import until

VOTERS = [f"zoo{n}.example.net" for n in (1, 2, 3)]
AT_ADMIN = ["nsenter", "--net=/run/netns/admin"]
(APPLY,) = blocks("deploying", "Change a setting")


def addresses(names, port):
    return ",".join(f"{name}:{port}" for name in names)


def printed_commands(advice):
    """The next steps in the output of `pando setup`. doctor's status would depend on the machine's speed."""
    return "\n".join(re.findall(r"^  (?!pando doctor)(.*)", advice, re.M))


class AttachedEnsemble(Shell):
    def __init__(self, t, admin, hosts):
        super().__init__()
        self.t, self.admin, self.apps, self.rounds = t, admin, None, 0
        self.members, self.spare = hosts[:3], hosts[3] if hosts[3:] else None
        machines.call("mount", "--bind", admin.root / "etc/hosts", "/etc/hosts")

    def answer(self, script, reply="y"):
        """Runs it at a terminal, where install asks before it removes a voter."""
        return self.admin.run(self.profile + script, USER, reply=reply)

    def save(self, path, text):
        self.must(f"printf %s {shlex.quote(text)} >{path}")

    def configure(self, settings):
        """Puts these lines into ensemble.conf, in place of those with the same keys. A bare key is only removed."""
        conf = home(self.admin) / "prod/ensemble.conf"
        conf.write_text(edited(conf.read_text(), settings.splitlines()))

    def metrics(self, name):
        """Its value on each member."""
        ask = 'echo mntr | openssl s_client -quiet -cert "$PANDO_CERT" -key "$PANDO_KEY" {}:2181'
        return [re.search(rf"^{name}\t(\S+)", self.run(ask.format(host))[1], re.M)[1] for host in VOTERS]

    def has_voters(self, *ids):
        self.t.checked(until, f"the voters are {ids}", lambda: ids == tuple(
            map(int, re.findall(r"^server\.(\d+)=.*:participant", self.run("pando members")[1], re.M))))

    def attach(self, names=VOTERS, etcd=True):
        """Restarts the applications, with the present ca.crt."""
        self.close()
        self.must("cp prod/ca.crt .")
        self.rounds += 1
        self.apps = self.enter_context(attached.Applications(attached.Target(
            addresses(names, 2181), addresses(names, 2379) if etcd else None, ca=home(self.admin) / "ca.crt",
            login="shop:" + self.must("cat shop.password"), root=f"/shop/{self.rounds}", prefix=AT_ADMIN,
            long_outages=True)))

    def pids(self):
        return [host.show("MainPID") for host in self.members]

    def check(self, step, **expected):
        in_sync(self.admin, self.profile)
        self.t.checked(self.apps.check, step, **expected)

    def doctor_is_content(self):
        with contextlib.suppress(TimeoutError):
            until("the members have reloaded their files", lambda: not complaints(self.admin))
        self.t.eq(complaints(self.admin), [], "doctor")

    @contextlib.contextmanager
    def one_down(self):
        """The first, so that a script has to go on after it."""
        self.members[0].must("systemctl stop pandod ssh")
        try:
            until("the others serve", lambda: self.run("pando sync /")[0] == 0)
            before = self.pids()
            yield
            self.t.eq(self.pids(), before, "no restart while a member is down")
            self.apps.check("a run with a member down")
        finally:
            self.members[0].must("systemctl start pandod ssh")
        in_sync(self.admin, self.profile)

    def thrice(self, script, *says_when_down):
        """As in a terminal, the first run goes on after an error."""
        with self.one_down():
            expect(self.t, (0, self.run("set +e\n" + script)[1]), 0, *says_when_down)
        self.twice(script)

    def twice(self, script):
        self.must(script)
        self.check(script)
        before = self.pids()
        self.must(script)
        self.check("a second run of " + script)
        self.t.eq(self.pids(), before, "a second run restarts nobody")


@contextlib.contextmanager
def deployed(t, work, hosts=3, options="--etcd", settings=()):
    """Three voters and the guide's teams. A fourth host is its spare. `settings` go into ensemble.conf."""
    with fresh_hosts(work, hosts) as (admin, members), AttachedEnsemble(t, admin, members) as s:
        admin.must(f"pando setup prod {options} {' '.join(VOTERS)}", USER)
        with open(home(admin) / "prod/ensemble.conf", "a", encoding="utf-8") as conf:
            conf.writelines(line + "\n" for line in settings)
        admin.must("pando setup prod; prod/install *.deb; prod/bootstrap", USER)
        in_sync(admin)
        s.must(blocks("security", "Security")[0])
        s.attach()
        yield s
