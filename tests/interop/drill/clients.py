"""Python's clients in the drill; test_drill.py describes their input and output. The first argument names one.

python-etcd3 and py-consul know one member and never reconnect, so these do what their users must."""

import os
import sys
import threading
import time

LOGIN = os.environ["LOGIN"]


def say(*words):
    sys.stdout.write(" ".join(words) + "\n")
    sys.stdout.flush()


def contend(acquire, release):
    while sys.stdin.readline():
        acquire()
        say("holding")
        sys.stdin.readline()
        release()


def use_etcd3(endpoint, key):
    os.environ["PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION"] = "python"  # see python_etcd3.py
    import etcd3
    import grpc
    login, revision = dict(zip(("user", "password"), LOGIN.split(":"))) if LOGIN else {}, None
    while True:
        try:
            with etcd3.client(*endpoint.split(":"), timeout=10, **login) as client:
                # gRPC refuses these without TLS; the token is in the metadata too
                client.call_credentials = client.watcher._credentials = None
                if revision is None:
                    first = client.get_response(key)
                    revision = first.header.revision
                    say("saw", *(pair.value.decode() for pair in first.kvs))
                for event in client.watch(key, start_revision=revision + 1)[0]:
                    revision = event.mod_revision
                    say("saw", event.value.decode())
        except (etcd3.exceptions.ConnectionFailedError, etcd3.exceptions.WatchTimedOut, grpc.RpcError) as error:
            if isinstance(error, grpc.Call) and error.code() == grpc.StatusCode.PERMISSION_DENIED:
                revision = None  # what it may not read is never replayed
            time.sleep(0.5)


def use_consul(address, key, path):
    import consul

    def persist(call, *arguments, **options):
        while True:
            try:
                return call(*arguments, **options)
            except (OSError, consul.ConsulException):
                time.sleep(0.5)

    def connect():
        return consul.Consul(*address.split(":"), token=LOGIN or None)

    def entries(name):
        reader, index = connect(), None
        while True:
            index, entry = persist(reader.kv.get, name, index=index, wait="10m")
            yield entry

    def watch():
        for entry in entries(key[1:]):
            say("saw", entry["Value"].decode())

    threading.Thread(target=watch, daemon=True).start()
    client, lock = connect(), path[1:]
    session = client.session.create(ttl=600, checks=[])
    contend(lambda: any(persist(client.kv.put, lock, "", acquire=session) for _ in entries(lock)),
            lambda: persist(client.kv.put, lock, "", release=session))


if __name__ == "__main__":
    {"etcd3": use_etcd3, "consul": use_consul}[sys.argv[1]](*sys.argv[2:])
