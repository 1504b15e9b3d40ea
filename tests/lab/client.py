"""A client on one of the lab's machines that keeps calling Services."""

import socket
import threading
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from lab.node import KubernetesNode

PORT = 8080
# The machines share their cores with each other, so a slow answer is no failure.
_TIMEOUT_S = 3
_MAX_WATCH_S = 1800


def call(node: KubernetesNode, address: str) -> str:
    """Return the answer, or "" if there is none."""
    with node.network.entered():
        connection = socket.socket()
    try:
        with connection:
            connection.settimeout(_TIMEOUT_S)
            connection.connect((address, PORT))
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return connection.makefile().read().rpartition("\n")[2]
    except OSError:
        return ""


@contextmanager
def failed_seconds(node: KubernetesNode, addresses: Mapping[str, str]) -> Iterator[dict[str, int]]:
    """Call each Service once a second. After the block, the result has the seconds in which each gave no answer."""
    failed, has_ended = dict[str, int](), threading.Event()

    def watch(name: str) -> int:
        seconds, until = 0.0, time.monotonic() + _MAX_WATCH_S
        while not has_ended.is_set() and (since := time.monotonic()) < until:
            is_answered = call(node, addresses[name]).startswith(name)
            has_ended.wait(since + 1 - time.monotonic())
            seconds += 0 if is_answered else max(time.monotonic() - since, 1)
        return round(seconds)

    with ThreadPoolExecutor(len(addresses)) as pool:
        results = pool.map(watch, list(addresses))
        try:
            yield failed
        finally:
            has_ended.set()
        failed.update(zip(addresses, results, strict=True))
