"""Fetches the programs of tests/apps/registries.txt, from Maven Central, PyPI, Go's modules and crates.io.

    registries.py NAME                          prints the directory of one

Where that fails, the test is skipped with the reason. With PANDO_REQUIRE_REGISTRIES=1 it fails instead.
"""

import fcntl
import hashlib
import os
import pathlib
import subprocess
import sys
import tempfile

import apps
import golang
import pandotest

TABLE = apps.TABLE.with_name("registries.txt")
# name: [registry, package...]
PROGRAMS = {words[0]: words[1:] for line in TABLE.read_text().replace("\n ", " ").splitlines()
            if (words := line.split("#")[0].split())}
POM = """<project><modelVersion>4.0.0</modelVersion>
<groupId>test</groupId><artifactId>test</artifactId><version>1</version>
<dependencyManagement><dependencies>%s</dependencies></dependencyManagement>
<dependencies>%s</dependencies></project>"""


def _run(work, *command, **variables):
    subprocess.run(command, cwd=work, env={**os.environ, **variables}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                   text=True, check=True)


def _maven(work, packages):
    def dependency(package, more=""):
        fields = zip(("groupId", "artifactId", "version", "classifier"), package.split(":"))
        return "<dependency>%s%s</dependency>" % ("".join(f"<{key}>{value}</{key}>" for key, value in fields), more)

    exclusions = "<exclusions>%s</exclusions>" % "".join(
        "<exclusion><groupId>%s</groupId><artifactId>*</artifactId></exclusion>" % p[1:]
        for p in packages if p.startswith("-"))
    boms = [p for p in packages if "-bom:" in p or "-dependencies:" in p]
    (work / "pom.xml").write_text(POM % (
        "".join(dependency(p, "<type>pom</type><scope>import</scope>") for p in boms),
        "".join(dependency(p, exclusions) for p in packages if p not in boms and not p.startswith("-"))))
    _run(work, "mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DincludeScope=runtime",
         "-DoutputDirectory=out", MAVEN_OPTS=os.environ.get("MAVEN_OPTS", "") + " -XX:TieredStopAtLevel=1")


def _pypi(work, packages):
    _run(work, sys.executable, "-m", "pip", "install", "--quiet", "--only-binary=:all:", "--target=out", *packages)


def _go(work, files):
    modfile, *sources = (TABLE.parent / word for word in files)
    for source in sources:
        golang.build(source, work / "out", modfile)


def _cargo(work, packages):
    *crates, source = packages
    _run(work, "cargo", "init", "--vcs=none", "--name", pathlib.Path(source).stem)
    (work / "src/main.rs").write_text((TABLE.parent / source).read_text())
    _run(work, "cargo", "add", *crates)
    # zookeeper 0.8 leaves the type of two replies open, which Rust 1.100 no longer takes for ().
    _run(work, "cargo", "vendor")
    library = work / "vendor/zookeeper/src/zookeeper.rs"
    library.write_text(library.read_text().replace("  try!(self.request(", "  let () = try!(self.request("))
    _run(work, "cargo", "add", "--path=vendor/zookeeper")
    _run(work, "cargo", "install", "--quiet", "--debug", "--path=.", "--root=.",
         RUSTFLAGS="--cap-lints=allow -Cdebuginfo=0")
    (work / "bin").rename(work / "out")


def fetch(name):
    """The directory with its jars, modules or programs. Call it before entering a network of the test's own."""
    registry, *packages = PROGRAMS[name]
    recipe = repr([(TABLE.parent / word).read_text() if word.endswith((".go", ".mod", ".rs")) else word
                   for word in packages])
    home = apps.HOME / ("%s-%s" % (name, hashlib.sha256(recipe.encode()).hexdigest()[:8]))
    apps.HOME.mkdir(parents=True, exist_ok=True)
    with open(apps.HOME / (registry + ".lock"), "wb") as lock, tempfile.TemporaryDirectory(dir=apps.HOME) as work:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if home.exists():
            return home
        try:
            {"maven": _maven, "pypi": _pypi, "go": _go, "cargo": _cargo}[registry](pathlib.Path(work), packages)
        except (FileNotFoundError, subprocess.CalledProcessError) as error:
            said = " ".join(getattr(error, "output", str(error)).split())[:600]
            pandotest.skip("%s could not be fetched with %s: %s" % (name, registry, said), "PANDO_REQUIRE_REGISTRIES")
        return pathlib.Path(work, "out").rename(home)


def prefer(name):
    """From now on its programs come first in the PATH."""
    os.environ["PATH"] = "%s:%s" % (fetch(name), os.environ["PATH"])


if __name__ == "__main__":
    print(fetch(sys.argv[1]))
