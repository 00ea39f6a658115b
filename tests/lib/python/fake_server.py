"""A stand-in for a server, which answers four-letter commands as a test tells it to."""

import socket
import threading


class Words:
    """A server that knows nothing but answers to srvr and mntr."""

    def __init__(self, mode, more="", trouble=None, silent=0):
        self.silent = silent  # so many words it does not answer at first
        srvr = "Zookeeper version: 3.8.0-x, built\n%sNode count: 5\n" % ("Mode: %s\n" % mode if trouble is None else "")
        if trouble is not None:
            srvr = "This ZooKeeper instance is not currently serving requests\nReason: %s\n%s" % (trouble, srvr)
        self.answers = {b"srvr": srvr, b"mntr": "zk_server_state\t%s\n%s" % (mode, more)}
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.host = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            try:
                link, _ = self.listener.accept()
            except OSError:
                return
            with link:
                word = link.recv(4)
                if self.silent == 0:
                    link.sendall(self.answers.get(word, "").encode())
                else:
                    self.silent -= 1

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
