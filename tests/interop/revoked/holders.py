"""Python's clients, and ZooKeeper's C client, as test_revoked.py describes them. The first argument names one."""

import ctypes
import functools
import logging
import os
import sys
import threading
import time


def renew_until_refused(say, renew, errors):
    say("HELD")
    try:
        while renew():
            time.sleep(1)
    except errors:
        pass
    say("LOST")


def use_kazoo(say, hosts, credential, path):
    from kazoo.client import KazooClient
    from kazoo.security import make_digest_acl
    client = KazooClient(hosts, timeout=10, auth_data=[("digest", credential)],
                         default_acl=[make_digest_acl(*credential.split(":"), all=True)])
    client.start(120)
    client.Lock(path).acquire()
    client.add_listener(say)
    say("HELD")


def use_c(say, hosts, credential, path):
    @ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_int, ctypes.c_int, ctypes.c_char_p, ctypes.c_void_p)
    def on_event(handle, kind, state, *_):
        say({3: "RECONNECTED", -112: "LOST"}.get(state, "SUSPENDED"))
    zk = ctypes.CDLL("libzookeeper_mt.so.2")
    zk.zoo_set_debug_level(0)
    zk.zookeeper_init.restype = ctypes.c_void_p
    handle = ctypes.c_void_p(zk.zookeeper_init(hosts.encode(), on_event, 10000, None, None, 0))
    zk.zoo_add_auth(handle, b"digest", credential.encode(), len(credential), None, None)
    assert zk.zoo_create(handle, path.encode(), b"", 0, zk.ZOO_OPEN_ACL_UNSAFE, 1, None, 0) == 0
    say("HELD")
    threading.Event().wait()


def use_etcd3(say, endpoint, credential, path):
    os.environ["PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION"] = "python"  # see python_etcd3.py
    import etcd3
    import grpc
    user, password = credential.split(":")
    client = etcd3.client(*endpoint.split(":"), user=user, password=password)
    client.call_credentials = None  # gRPC refuses these without TLS; the token is in the metadata too
    lock = client.lock(path[1:], ttl=10)
    assert lock.acquire()
    renew_until_refused(say, lock.refresh, (grpc.RpcError, etcd3.Etcd3Exception))


def use_consul(say, address, credential, path):
    import consul
    client = consul.Consul(*address.split(":"))
    client.http.session.headers["X-Consul-Token"] = credential  # the library sends none with calls about sessions
    session = client.session.create(ttl=10, checks=[])
    assert client.kv.put(path[1:], "", acquire=session)
    renew_until_refused(say, lambda: client.session.renew(session), (OSError, consul.ConsulException))


def report(path, state):
    os.write(1, ("%s %s\n" % (path, state)).encode())


if __name__ == "__main__":
    logging.disable()
    use = {"kazoo": use_kazoo, "c": use_c, "etcd3": use_etcd3, "consul": use_consul}[sys.argv[1]]
    for words in zip(*[iter(sys.argv[2:])] * 3):
        threading.Thread(target=use, args=(functools.partial(report, words[2]), *words)).start()
    threading.Event().wait()
