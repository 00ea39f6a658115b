"""Instances that pando registers, as Spring Cloud ZooKeeper, Curator and nginx take them."""

import contextlib
import json
import os
import pathlib
import re
import subprocess

import pytest

import jobs
import jvm
import registries
from command import TOOL, environment

HERE = pathlib.Path(__file__).resolve().parent

pytestmark = pytest.mark.apps

PAYLOAD = {"@class": "org.springframework.cloud.zookeeper.discovery.ZookeeperInstance", "metadata": {"zone": "a"}}
INSTANCES = {"a": ["--address=10.0.0.7", "--payload", json.dumps(PAYLOAD)], "b": ["--address=::1"],
             "c": ["--address=10.0.0.8", "--tls-port=443"]}


@contextlib.contextmanager
def registered(server):
    with contextlib.ExitStack() as stack:
        for name, options in INSTANCES.items():
            stack.callback(jobs.Command(server, "service", "register", "--id", name, *options, "/services", "web",
                                        "80").end, 15)
        jobs.until("the instances", lambda: len(jobs.children(server, "/services/web")) == len(INSTANCES))
        yield


@pytest.fixture(scope="module")
def server(t):
    with t.server() as server:
        yield server


def test_in_java(t, server):
    words = jvm.command(HERE / "java/Discovery.java", server.hosts,
                        class_path=[str(registries.fetch("spring-discovery") / "*")])
    with registered(server):
        lines = re.findall(r"^(?:spring|curator) .*", subprocess.check_output(words, text=True), re.M)
    t.eq(lines, ["spring http://10.0.0.7:80 {zone=a}", "spring http://[::1]:80 {}", "spring https://10.0.0.8:443 {}",
                 "curator http://10.0.0.7:80", "curator http://[::1]:80", "curator https://10.0.0.8:443"], "the URIs")


def test_in_nginx(t, server):
    script = re.search(r"title=upstreams.sh\n(.*?)```", (HERE / "../../docs/use/discovery.md").read_text(), re.S)[1]
    folder = pathlib.Path(server.folder)
    (folder / "nginx.conf").write_text(
        "pid pid; events {} http { access_log off; upstream web { include upstreams.conf; } }")
    for instances, servers in (contextlib.nullcontext(), 1), (registered(server), len(INSTANCES)):
        with instances:
            subprocess.run(["sh", "-c", script], cwd=folder, check=True,
                           env=environment(server, PATH=os.path.dirname(TOOL) + ":" + os.environ["PATH"]))
        t.eq((folder / "upstreams.conf").read_text().count("server "), servers, "the servers")
        check = subprocess.run(["/usr/sbin/nginx", "-t", "-e", "stderr", "-p", folder, "-c", folder / "nginx.conf"],
                               capture_output=True, text=True, check=False)
        t.eq(check.returncode, 0, check.stderr)
