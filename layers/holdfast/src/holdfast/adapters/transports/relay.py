"""Carry the requests of a node's steps through Holdfast's own connection, so that the node needs no route to a store.

A step that is given presigned URLs runs with node_scripts/relay_client.sh in place of curl. A thread opens a connection
of its own, and answers the step's requests until it ends, also between polls. If that connection breaks or the process
dies, the request fails as it would with curl, the step repeats it, and the next poll starts another thread.

Guarantees and limits:

- No port is opened or forwarded, so `restrict` keys and `DisableForwarding` work.
- A step can use only the signed requests that it was given, for its own cluster. They pass through the step's
  directory, which only root can enter.
- If the connection breaks, the node repeats the request once Holdfast is back. Otherwise the step fails after about
  seven minutes, with `upload_unreachable` or `download_unreachable`.
"""

import logging
import threading
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, closing
from dataclasses import replace
from typing import Any, Protocol, cast

from holdfast.adapters.storage.relayed import RelayedRequests
from holdfast.adapters.transports.base import Duplex, Running, Transport
from holdfast.adapters.transports.relay_scope import StepScope
from holdfast.adapters.transports.relay_session import RelaySession
from holdfast.common import node_scripts as scripts
from holdfast.errors import HoldfastError
from holdfast.models.command import Command, CommandResult

_LOG = logging.getLogger(__name__)
# Longer than the node waits (relay_stall_s), and than a store may take to answer.
_SILENCE_S = 90.0

type _StepId = tuple[str, str, frozenset[str]]


class Attachable(Protocol):
    def attach(self, node: str, key: str, script: str, timeout_s: float) -> AbstractContextManager[Duplex]:
        """Run a script as root beside a step, with the step's directory as its argument.

        `timeout_s` limits each call to the Duplex. The script is visible in the process list.
        """


class Relay:
    """The threads that serve this process's steps."""

    def __init__(self, requests: RelayedRequests) -> None:
        self._requests = requests
        self._threads: dict[_StepId, _StepThread] = {}
        self._lock = threading.Lock()

    def transport(self, open_transport: Callable[[], Transport]) -> Transport:
        """Open a transport whose steps use the relay. The transports of `open_transport` must be `Attachable`."""
        return _RelayedTransport(self, open_transport)

    def thread_of(self, step: _StepId) -> "_StepThread | None":
        with self._lock:
            return self._threads.get(step)

    def serve(self, step: _StepId, scope: StepScope, timeout_s: int, open_transport: Callable[[], Transport]) -> None:
        with self._lock:
            self._threads = {each: thread for each, thread in self._threads.items() if thread.is_needed()}
            if step not in self._threads:
                session = RelaySession(self._requests, scope)
                self._threads[step] = _StepThread(step[0], step[1], session, timeout_s, open_transport)
                self._threads[step].start()


class _StepThread(threading.Thread):
    def __init__(
        self, node: str, key: str, session: RelaySession, timeout_s: int, open_transport: Callable[[], Transport]
    ) -> None:
        super().__init__(name=f"relay-{node}", daemon=True)
        self._node, self._key, self._open_transport = node, key, open_transport
        self._deadline = time.monotonic() + timeout_s + _SILENCE_S
        self.session = session

    def is_needed(self) -> bool:
        """Return whether it is running, or has an error that a poll may still ask for."""
        return self.is_alive() or (self.session.error is not None and time.monotonic() < self._deadline)

    def run(self) -> None:
        server = scripts.relay_script("server")
        try:
            with (
                closing(self._open_transport()) as transport,
                cast("Attachable", transport).attach(self._node, self._key, server, _SILENCE_S) as duplex,
            ):
                self.session.serve(duplex, self._deadline)
        except HoldfastError as error:
            _LOG.debug("the relay to %s ended, and the next poll restarts it: %s", self._node, error)


class _RelayedTransport:
    """Changes `run`, and forwards everything else, including the optional methods in adapters/transports/base.py."""

    def __init__(self, relay: Relay, open_transport: Callable[[], Transport]) -> None:
        self._relay, self._open_transport = relay, open_transport
        self._inner = open_transport()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
        scope = StepScope.of(command)
        if not scope.objects:
            return self._inner.run(node, key, command, handle)
        command = replace(command, script=scripts.relay_script("client") + command.script)
        step = (node, key, scope.objects)  # two clusters may use the same names for their nodes and steps
        thread = self._relay.thread_of(step)
        is_served = thread is not None and thread.is_needed()
        # A step that nobody serves cannot finish, so do not wait for it yet.
        outcome = self._inner.run(node, key, command if is_served else replace(command, poll_wait_s=0), handle)
        if isinstance(outcome, Running) and not is_served:
            self._relay.serve(step, scope, command.timeout_s, self._open_transport)
            if command.poll_wait_s:
                outcome = self._inner.run(node, key, command, outcome.handle)
        thread = self._relay.thread_of(step)
        if isinstance(outcome, CommandResult) and outcome.exit_code and thread and thread.session.error:
            raise thread.session.error  # the node knows only that its request was refused
        return outcome
