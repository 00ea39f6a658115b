"""Runs Java programs with ZooKeeper and Curator on their class path.

The jars are Debian's. PANDO_ZOOKEEPER_JARS names a directory with other releases, such as the lib/ of an unpacked
ZooKeeper; Debian's then supply only the libraries that it lacks.
"""

import glob
import os
import shutil

DEBIAN = "/usr/share/java"
OTHER = os.environ.get("PANDO_ZOOKEEPER_JARS")
# Small, and quick to start.
OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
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
}
# The properties that a client needs to log in with a password: that of 3.9.4 refuses to by default.
DIGEST_MD5 = {"zookeeper.fips-mode": "false"}
# Always Debian's, so that logging is set up in one way.
LOGGING = ["slf4j-api", "slf4j-simple", "log4j-1.2"]


def debian(*names):
    return [os.path.join(DEBIAN, name + ".jar") for name in names]


def jars(library):
    """The paths of a library's jars, which need not exist."""
    found = sorted(glob.glob(os.path.join(glob.escape(OTHER), library + "*.jar"))) if OTHER else []
    # Never test Debian's ZooKeeper in place of one that was asked for.
    if OTHER and not found and library == "zookeeper":
        return [os.path.join(OTHER, "zookeeper.jar")]
    return found or debian(*LIBRARIES[library])


def missing(*libraries):
    """What has to be installed to run a program that uses ZooKeeper and the libraries, or None."""
    if shutil.which("java") is None:
        return "java"
    needed = [jar for library in ("zookeeper", *libraries) for jar in jars(library)] + debian("slf4j-simple")
    return next((jar for jar in needed if not os.path.exists(jar)), None)


def command(*arguments, properties=None, memory="128m", more_jars=(), class_path=None):
    """The command line that runs a class or a source file. It logs only errors, unless properties say otherwise.

    more_jars adds to the usual class path, and class_path replaces it."""
    properties = {"org.slf4j.simpleLogger.defaultLogLevel": "error", **(properties or {})}
    if class_path is None:
        class_path = debian(*LOGGING) + [jar for library in LIBRARIES for jar in jars(library)] + list(more_jars)
    return ["java", *(["-Xmx" + memory] if memory else []), *OPTIONS, "-cp", ":".join(class_path),
            *("-D%s=%s" % pair for pair in properties.items()), *map(str, arguments)]


def zkcli(*arguments):
    """The command line of ZooKeeper's shell, as zkCli.sh runs it."""
    return command("org.apache.zookeeper.ZooKeeperMain", *arguments)
