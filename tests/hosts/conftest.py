"""Fixtures for tests with hosts. The cases of a file follow each other, and each starts where the one before ended."""

import pytest

import administrator
import chart_cluster
import machines
import on_call
import pandotest


@pytest.fixture(scope="module")
def work():
    return administrator.start()


@pytest.fixture(scope="module")
def k(options):
    with chart_cluster.cluster_for(options.case) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def deploy():
    return on_call.MonitoredEnsemble.deploy


@pytest.fixture(scope="module")
def shared_site(t, work, deploy):
    machines.need("prometheus", "tc")
    with pandotest.Shared(t, lambda: on_call.booted(t, work, 3, deploy)) as shared:
        yield shared


@pytest.fixture
def own_hosts():
    """See on_call.deploys_its_own."""
    return None


@pytest.fixture
def s(t, work, shared_site, own_hosts):
    """Unless the file has another, a monitored ensemble that its cases share until one fails."""
    if own_hosts is None:
        yield shared_site.get()
        return
    shared_site.close()
    with on_call.booted(t, work, own_hosts, None) as site:
        yield site
