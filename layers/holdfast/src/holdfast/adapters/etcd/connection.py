"""A gRPC channel to one etcd member, with mutual TLS."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from urllib.parse import urlsplit

import grpc
from grpc.experimental import ChannelOptions

from holdfast.models.credentials import EtcdTls

# Maps an endpoint to the address to connect to, such as the local end of a port-forward. The address is valid only
# inside the `with` block.
type Dial = Callable[[str], AbstractContextManager[tuple[str, int]]]

# etcd's servers refuse clients that ping more often than every five seconds (--grpc-keepalive-min-time).
KEEPALIVE_MS = 10_000
# A Range response can be large; snapshot messages are only 32 KiB.
MAX_MESSAGE_BYTES = 64 * 1024 * 1024
# How far a member may send ahead of the reader. This allows 80 MB/s at 50 ms latency and keeps memory use constant.
WINDOW_BYTES = 4 * 1024 * 1024


def address(endpoint: str) -> tuple[str, int]:
    """Split https://HOST:PORT into host and port, removing the brackets of an IPv6 host."""
    parts = urlsplit(endpoint)
    if not parts.hostname or parts.port is None:
        raise ValueError(f"{endpoint!r} is not of the form https://HOST:PORT")
    return parts.hostname, parts.port


def resolve_address(endpoint: str, dial: Dial | None) -> AbstractContextManager[tuple[str, int]]:
    return dial(endpoint) if dial else nullcontext(address(endpoint))


def expected_server_name(endpoint: str, server_name: str | None) -> str:
    """Return the name expected in the member's certificate, regardless of any tunnel."""
    return server_name or address(endpoint)[0]


def channel_options(server_name: str | None) -> list[tuple[str, str | int]]:
    options: list[tuple[str, str | int]] = [
        ("grpc.max_receive_message_length", MAX_MESSAGE_BYTES),
        ("grpc.keepalive_time_ms", KEEPALIVE_MS),
        ("grpc.keepalive_timeout_ms", KEEPALIVE_MS),
        ("grpc.http2.max_pings_without_data", 0),
        # Use a fixed window: gRPC's estimator grew it to 60 MB on loopback and was no faster.
        ("grpc.http2.bdp_probe", 0),
        ("grpc.http2.lookahead_bytes", WINDOW_BYTES),
        # Always connect directly, ignoring proxies in the environment.
        ("grpc.enable_http_proxy", 0),
        # Do not inherit another channel's reconnect backoff.
        ("grpc.use_local_subchannel_pool", 1),
    ]
    if server_name:
        options.append(("grpc.ssl_target_name_override", server_name))
    return options


@contextmanager
def open_channel(
    endpoint: str, tls: EtcdTls, server_name: str | None, dial: Dial | None = None, *, for_snapshot: bool = False
) -> Iterator[grpc.Channel]:
    """Yield a channel that connects on its first call and always closes on exit."""
    credentials = grpc.ssl_channel_credentials(
        root_certificates=tls.ca.get_secret_value().encode(),
        private_key=tls.key.get_secret_value().encode(),
        certificate_chain=tls.cert.get_secret_value().encode(),
    )
    options = channel_options(expected_server_name(endpoint, server_name) if dial else server_name)
    if for_snapshot:
        # Reading on the caller's thread saves a quarter of the CPU time. But a stream that is cancelled, as every watch
        # is, would then keep its connection open after the channel has closed.
        options.append((ChannelOptions.SingleThreadedUnaryStream, 1))
    with resolve_address(endpoint, dial) as (host, port):
        target = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        channel = grpc.secure_channel(target, credentials, options=options)
        try:
            yield channel
        finally:
            channel.close()
