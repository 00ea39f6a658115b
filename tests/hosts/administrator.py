"""An administrator with ssh and sudo on Debian hosts, who runs the guides' blocks."""

import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil

import attached
import debian
import machines
import pages
import releases
from machines import until

USER = "ann"
SECURED = ". prod/admin.env\n"
RELEASE, RELEASE_COMMIT = releases.LAST, releases.LAST_COMMIT
PACKAGES = "PANDO_TEST_PACKAGES"


def start():
    """A work directory, in namespaces of its own, so that several tests can run at once. The packages are built, unless
    PANDO_TEST_PACKAGES names a directory of them."""
    machines.need("systemd-nspawn", "debootstrap", "ip", "git", "curl")
    attached.need()
    # Only outside is there a network.
    if machines.INSIDE not in os.environ:
        packages = pathlib.Path(os.environ.get(PACKAGES) or debian.current_packages()).resolve()
        debian.server_root(packages)
        debian.released_packages(RELEASE_COMMIT)
        os.environ[PACKAGES] = str(packages)
    return machines.isolate()


def blocks(guide, title, language="sh"):
    """The texts of the blocks under that heading of a page in docs/operate."""
    section = re.split(r"\n##+ ", pages.read(pages.ROOT / f"docs/operate/{guide}.md").split(f"# {title}\n")[1])[0]
    return [block.text for block in map(pages.block_of, pages.FENCE.finditer(section)) if block.language == language]


def home(host):
    return host.root / "home" / USER


def drop_in(root, service, text):
    """Writes the file that `systemctl edit` would."""
    directory = root / f"etc/systemd/system/{service}.service.d"
    directory.mkdir(exist_ok=True)
    (directory / "override.conf").write_text(text)


def give_packages(host, directory):
    host.must("rm -f *.deb", USER)
    for package in directory.glob("*.deb"):
        shutil.copy(package, home(host))


def set_sudo(hosts, asks):
    for host in hosts:
        host.write(f"/etc/sudoers.d/{USER}", f"{USER} ALL={'PASSWD' if asks else 'NOPASSWD'}: ALL\n")


@contextlib.contextmanager
def sudo_without_password(hosts):
    """For the released guides, whose `ssh HOST sudo` has no terminal."""
    set_sudo(hosts, asks=False)
    yield
    set_sudo(hosts, asks=True)


def install(host, packages):
    host.must(f"apt-get update; DEBIAN_FRONTEND=noninteractive apt-get install -y {packages}")


@contextlib.contextmanager
def fresh_hosts(work, count=3):
    """(the administrator's host, the members). The former has this tree's packages, installed and at hand.

    The members are as a cloud delivers them, or worse: nobody has run `apt-get update`, there is no curl, openssl or
    cron, and sudo asks for a password and has a strict umask. ssh has its default settings, but for a cheaper key
    exchange."""
    packages = pathlib.Path(os.environ[PACKAGES])
    root = debian.server_root(packages)
    with contextlib.ExitStack() as stack:
        hosts = []
        for name in [f"zoo{n}" for n in range(1, count + 1)] + ["admin"]:
            machines.overlay(root, work / name, work / f"{name}.overlay")
            shutil.copytree(packages, work / name / "packages")
            debian.forget_lists(work / name)
            (work / name / "etc/sudoers.d/umask").write_text("Defaults umask=077\n")
            # The test's own way in is no login.
            (work / name / "etc/pam.d/runuser-l").write_text("auth include runuser\nsession include runuser\n")
            # Stopping ssh stands for a host that is down, so it ends the connections too.
            drop_in(work / name, "ssh", "[Service]\nExecStopPost=-pkill -KILL -x sshd\n")
            hosts.append(stack.enter_context(machines.Host(name, work / name)))
            hosts[-1].must(f"useradd -m -s /bin/bash {USER}; chpasswd <<<{shlex.quote(f'{USER}:{machines.PASSWORD}')}")
        *members, admin = hosts
        set_sudo(hosts, asks=True)
        key = admin.must("umask 077; mkdir .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/*.pub\n"
                         "echo StrictHostKeyChecking accept-new >.ssh/config\n"
                         "echo KexAlgorithms ecdh-sha2-nistp256 >>.ssh/config", USER)
        for host in members:
            host.must(f"umask 077; mkdir .ssh; echo {key} >.ssh/authorized_keys", USER)
        admin.must("cp /packages/*.deb .", USER)
        install(admin, "/packages/*.deb curl openssl")
        yield admin, members


def in_sync(admin, login=SECURED):
    try:
        until("all members are in sync", lambda: admin.run(login + "pando status --strict", USER)[0] == 0)
    except TimeoutError as error:
        raise TimeoutError(f"{error}\n{admin.run(login + 'pando status', USER)[1]}") from None


def complaints(admin):
    """What `pando doctor` finds, apart from what depends on the machine's speed."""
    findings = json.loads(admin.run(SECURED + "pando -o json doctor 2>/dev/null", USER)[1])["findings"]
    return [f"{f['message']}; {f['remedy']}" for f in findings
            if f["check"] in ("setup", "configuration", "security") and f["verdict"] != "ok"]


def edited(text, settings):
    """The configuration with each KEY=VALUE of that list set, and each bare KEY removed."""
    keys = {line.split("=")[0] for line in settings if line}
    kept = [line for line in text.splitlines() if line.split("=")[0] not in keys]
    return "\n".join(kept + [line for line in settings if "=" in line]) + "\n"


class Shell(contextlib.ExitStack):
    """The base of fixtures that run the administrator's scripts on their host `admin`."""

    # What the administrator's shell has run before each script.
    profile = SECURED

    def run(self, script):
        return self.admin.run(self.profile + script, USER)

    def must(self, script):
        return self.admin.must(self.profile + script, USER)
