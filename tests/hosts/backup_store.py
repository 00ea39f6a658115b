"""An HTTPS server with store.crt, which saves in the directory uploads what the user pando puts."""

import base64
import http.server
import pathlib
import ssl


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        known = self.headers["Authorization"] == "Basic " + base64.b64encode(b"pando:secret").decode()
        if known:
            pathlib.Path("uploads", pathlib.PurePath(self.path).name).write_bytes(body)
        self.send_response(201 if known else 401)
        self.send_header("Content-Length", "0")
        self.end_headers()


if __name__ == "__main__":
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("store.crt", "store.key")
    server = http.server.ThreadingHTTPServer(("", 443), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()
