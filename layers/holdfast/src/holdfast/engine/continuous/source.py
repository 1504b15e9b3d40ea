"""The connection from which a cluster's events are read. If a member fails, the next one takes over."""

import time
from collections.abc import Callable
from contextlib import ExitStack

from holdfast.engine.nodes.observe import etcd_of
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError, combine_errors
from holdfast.etcd.base import Changes, EtcdCluster, Watch
from holdfast.models.cluster import ClusterSpec
from holdfast.models.continuous import CaptureRoute


class Source:
    """Connects on the first poll, and again after `close`. Credentials are read once, and again after a failure."""

    def __init__(self, services: Services, spec: ClusterSpec, sleep: Callable[[float], None] = time.sleep) -> None:
        self.spec = spec
        self.route: CaptureRoute | None = None
        self._services = services
        self._sleep = sleep
        self._etcd: EtcdCluster | None = None
        self._watch: Watch | None = None
        self._open = ExitStack()

    def poll(self, first: int, route: CaptureRoute | None) -> Changes:
        """Poll as `Watch` does. `route` is the one that worked last. Raises an error only if every member fails."""
        route = self.route or route
        errors: dict[str, HoldfastError] = {}
        was_cached = self._etcd is not None
        if route is not None:
            try:
                return self._poll(route, first)
            except HoldfastError as error:
                errors[route.member] = error
        self._etcd = None
        for member in sorted(self._cluster().endpoints, key=errors.__contains__):
            if was_cached or member not in errors:
                try:
                    return self._poll(CaptureRoute(member=member), first)
                except HoldfastError as error:
                    errors[member] = error
        failures = [(error.code, error.message) for error in errors.values()]
        hint = f"Fix the error shown for each member, then run holdfast cluster check {self.spec.id}."
        raise combine_errors("etcd_no_endpoint_answers", failures, list(errors.values()), hint=hint)

    def close(self) -> None:
        self._watch = None
        self._open.close()

    def _poll(self, route: CaptureRoute, first: int) -> Changes:
        watch, self._watch = self._watch, None
        # A port-forward replaces an error that passes through it with the cause.
        with self._open:
            watch = watch or self._open.enter_context(self._cluster().watch(route.member))
            changes = watch.poll(first, self._services.clock)
            kept = self._open.pop_all()
        self.route, self._watch, self._open = route, watch, kept
        return changes

    def _cluster(self) -> EtcdCluster:
        self._etcd = self._etcd or etcd_of(self._services, self.spec)
        return self._etcd
