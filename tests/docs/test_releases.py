"""The list of releases, the changelog, and each file that names the version agree."""

import pathlib
import re

import pytest

import releases

ROOT = pathlib.Path(__file__).resolve().parents[2]

pytestmark = pytest.mark.no_asan


def test_the_version_is_the_same_everywhere():
    version = re.search(r"^  version: '(.*)',", (ROOT / "meson.build").read_text(), re.M)[1]
    sections = re.findall(r"^## (.*)", (ROOT / "CHANGELOG.md").read_text(), re.M)
    wanted = ["Unreleased" if version.endswith("-dev") else version, *reversed(releases.COMMITS)]
    wanted = wanted[:max(len(sections), 3)]  # the oldest may be left out
    assert sections == wanted, f"CHANGELOG.md has {sections}, but meson.build and releases.txt call for {wanted}"
    container = ROOT / "tools/deploy/container"
    for path in [ROOT / "docs/operate/containers.md", container / "chart/Chart.yaml", *container.glob("*.yaml")]:
        named = set(re.findall(r"(?:^version: |pando:)(\d+\.\d+\.[-\w]+)", path.read_text(), re.M))
        assert named == {version}, f"{path} names the versions {named}, and meson.build {version}"
