"""kube-apiserver --FLAG=VALUE...: serve until killed."""

import ssl
import sys
from http.server import ThreadingHTTPServer
from urllib.parse import urlsplit

from holdfast_emulator.machines.apiserver.handler import Handler
from holdfast_emulator.machines.apiserver.resources import Resources
from holdfast_emulator.machines.apiserver.store import Store

# The lease age at which a node becomes Unknown. In Kubernetes, this is a flag of the node controller. There is no node
# controller here, so the API server computes the condition itself.
DEFAULT_GRACE_PERIOD = "40s"


class Server(ThreadingHTTPServer):
    """Leaves the TLS handshake to the handler's thread, so that a slow client does not block others."""

    daemon_threads = True
    allow_reuse_address = True
    request_queue_size = 64


def main() -> None:
    flags = dict(each.removeprefix("--").split("=", 1) for each in sys.argv[1:])
    members = [urlsplit(each) for each in flags["etcd-servers"].split(",")]
    store = Store(
        [(each.hostname or "", each.port or 2379) for each in members],
        flags["etcd-cafile"],
        flags["etcd-certfile"],
        flags["etcd-keyfile"],
    )
    grace_s = float(flags.get("node-monitor-grace-period", DEFAULT_GRACE_PERIOD).removesuffix("s"))
    # Keys begin with a slash even if --etcd-prefix does not.
    prefix = "/" + flags.get("etcd-prefix", "/registry").strip("/")
    resources = Resources(store, prefix, grace_s)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(flags["tls-cert-file"], flags["tls-private-key-file"])
    context.load_verify_locations(flags["client-ca-file"])
    context.verify_mode = ssl.CERT_OPTIONAL
    handler = type("BoundHandler", (Handler,), {"resources": resources})
    # A real server listens on all addresses, but these nodes share one loopback.
    server = Server((flags["advertise-address"], int(flags["secure-port"])), handler)
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.serve_forever()


if __name__ == "__main__":
    main()
