"""An API server with scripted responses, for node scripts that query one with curl."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

Responder = Callable[[str, str], tuple[int, str]]


@contextmanager
def api_server(respond: Responder) -> Iterator[str]:
    """Yield the server's URL. It has no TLS, because curl's TLS options are tested on a real cluster."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length") or 0))
            status, body = respond(self.command, self.path)
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

        do_POST = do_PATCH = do_DELETE = do_GET  # noqa: N815 - names required by http.server

        def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - http.server's parameter name
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True)
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()  # otherwise its thread spins on a closed socket until the test session ends
