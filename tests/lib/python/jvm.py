"""Runs Java programs with ZooKeeper and Curator on their class path.

The jars are Debian's. PANDO_ZOOKEEPER_JARS names a directory with other releases, such as the lib/ of an unpacked
ZooKeeper; Debian's then supply only the libraries that it lacks.
"""

import functools
import glob
import os
import re
import shutil
import subprocess

DEBIAN = "/usr/share/java"
OTHER = os.environ.get("PANDO_ZOOKEEPER_JARS")
# Small, and quick to start.
OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
# Netty and snappy-java need both, and Java would print warnings.
PERMISSIONS = ["--enable-native-access=ALL-UNNAMED", "--sun-misc-unsafe-memory-access=allow"]
# Each library: what its jars' names begin with, and Debian's jars. The manifest of Debian's zookeeper.jar names more.
LIBRARIES = {
    "zookeeper": ["zookeeper-jute", "zookeeper"],
    "curator": ["curator-recipes", "curator-framework", "curator-client"],
    "guava": ["guava"],
    "failureaccess": [],
    "netty": ["netty-buffer", "netty-codec", "netty-common", "netty-handler", "netty-resolver", "netty-transport",
              "netty-transport-native-epoll", "netty-transport-native-unix-common"],
    "metrics-core": ["metrics-core"],
    "snappy-java": ["snappy-java"],
    "commons-cli": ["commons-cli"],
    "commons-io": ["commons-io"],
    "dnsjava": [],
}
# The properties that logins with a password need, in the client from 3.9.4 on, and in the server of 3.10.
DIGEST_MD5 = {"zookeeper.fips-mode": "false"}
# Always Debian's, so that logging is set up in one way.
LOGGING = ["slf4j-api", "slf4j-simple", "log4j-1.2"]


def debian(*names):
    return [os.path.join(DEBIAN, name + ".jar") for name in names]


def other(*libraries):
    """Their jars in PANDO_ZOOKEEPER_JARS."""
    return [jar for name in libraries if OTHER for jar in sorted(glob.glob(f"{glob.escape(OTHER)}/{name}*.jar"))]


def jars(library):
    """The paths of a library's jars, which need not exist."""
    found = other(library)
    # Never test Debian's ZooKeeper in place of one that was asked for.
    if OTHER and not found and library == "zookeeper":
        return [os.path.join(OTHER, "zookeeper.jar")]
    return found or debian(*LIBRARIES[library])


@functools.cache
def _release():
    """Of the Java in the PATH, or 0."""
    said = shutil.which("java") and subprocess.run(["java", "--full-version"], capture_output=True, text=True).stdout
    return int(found[0]) if (found := re.search(r"\d+", said or "")) else 0


def missing(*libraries):
    """What has to be installed to run a program that uses ZooKeeper and the libraries, or None."""
    if _release() < 25:
        return "Java 25"
    needed = [jar for library in ("zookeeper", *libraries) for jar in jars(library)] + debian("slf4j-simple")
    return next((jar for jar in needed if not os.path.exists(jar)), None)


def command(*arguments, properties=None, memory="128m", more_jars=(), class_path=None):
    """The command line that runs a class or a source file. It logs only errors, unless properties say otherwise.

    more_jars adds to the usual class path, and class_path replaces it."""
    properties = {"org.slf4j.simpleLogger.defaultLogLevel": "error", **(properties or {})}
    if class_path is None:
        class_path = debian(*LOGGING) + [jar for library in LIBRARIES for jar in jars(library)] + list(more_jars)
    return ["java", *(["-Xmx" + memory] if memory else []), *OPTIONS, *PERMISSIONS, "-cp", ":".join(class_path),
            *("-D%s=%s" % pair for pair in properties.items()), *map(str, arguments)]


def zkcli(*arguments):
    """The command line of ZooKeeper's shell, as zkCli.sh runs it."""
    return command("org.apache.zookeeper.ZooKeeperMain", *arguments)
