"""Refusals of the operator's scripts, with shell functions in place of the host's and the cluster's tools."""

import itertools
import pathlib
import re
import shutil
import subprocess

import pytest

import pandotest
from command import expect

pytestmark = pytest.mark.quick

ROOT = pathlib.Path(pandotest.ROOT)


def call(file, script, *arguments):
    done = subprocess.run(["bash", "-ec", f'die() {{ echo "$*"; exit 1; }}; . "$0"; {script}', ROOT / file, *arguments],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout


def test_going_back_needs_the_same_features(t):
    file = "tools/pando/setup/scripts/install_software.sh"
    script = 'force=false etc=/nonexistent; check_downgrade "$@"'
    for versions in ("0.9.0", "0.8.0"), ("0.10.0~dev", "0.9.0-1"), ("0.10.0", "0.7.0"):
        expect(t, call(file, script, *versions), 0)
    for versions in ("0.7.0", "0.6.0"), ("0.10.0", "0.1.0"), ("99.0.0", "0.9.0"), ("0.8.0", "0.7.0~dev"):
        expect(t, call(file, script, *versions), 1, "from %s to %s" % versions)
    version = re.search(r"^  version: '(.*)'", (ROOT / "meson.build").read_text(), re.M)[1]
    level = re.search(r"const LEVEL (\d+)", (ROOT / "schema/disk.def").read_text())[1]
    t.eq(call(file, "features_of " + version), (0, level + "\n"), "this release in features_of, in " + file)


def test_versions_are_ordered_by_number(t):
    script = """installed=$1 offered=$2 dry_run=false
        apt-get() { :; }; has() { :; }; has_package() { :; }
        dpkg-query() { echo "$installed"; }; dpkg-deb() { echo "$offered"; }
        check_downgrade() { echo back; }
        check_package pando.deb"""
    if not shutil.which("dpkg"):
        t.skip("it needs dpkg")
    file = "tools/pando/setup/scripts/install_software.sh"
    for older, newer in itertools.combinations(("0.1.0", "0.9.0", "0.10.0~dev+20270101.120000", "0.10.0"), 2):
        t.eq(call(file, script, older, newer), (0, ""), f"from {older} to {newer}")
        t.eq(call(file, script, newer, older), (0, "back\n"), f"from {newer} to {older}")


def test_a_restore_asks_each_pod_first(t):
    script = """said=$1 members=pando-0 creates_pods=false
        kubectl() { [ "$1" != exec ] || [ -z "$said" ] || { echo "$said" >&2; return 1; }; }
        step_check pando-1"""
    for error, status in (("", 0), ('error: unable to upgrade connection: container not found ("pandod")', 0),
                          ('Error from server (NotFound): pods "pando-1" not found', 0),
                          ("Error from server: error dialing backend: dial tcp 192.0.2.1:10250: i/o timeout", 1)):
        expect(t, call("tools/deploy/container/manage_restore.sh", script, error), status, "--lost pando-1" * status)
