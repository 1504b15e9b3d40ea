"""The program in the lab's pods. It starts slowly, answers with $ANSWER and, given a certificate, admits every pod.

The answer continues with $SETTING, and with the file `label` on its disk.
"""

import json
import os
import ssl
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        labels = (each.read_text() for each in Path("/data").glob("label"))
        self._reply(" ".join(filter(None, (os.environ["ANSWER"], os.environ.get("SETTING"), *labels))))

    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": True}
        self._reply(json.dumps(review))

    def _reply(self, text: str) -> None:
        self.send_response_only(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())


def _serve() -> None:
    time.sleep(int(os.environ["START_S"]))
    server = ThreadingHTTPServer(("", int(os.environ.get("PORT", "8080"))), _Handler)
    if Path("/tls").exists():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("/tls/tls.crt", "/tls/tls.key")
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.serve_forever()


if __name__ == "__main__":
    _serve()
