"""Direct access to the etcd members on a cluster's machines."""

from typing import Any

from holdfast.adapters.etcd.base import EtcdDeadlines
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.errors import HoldfastError
from holdfast.models.credentials import EtcdTls
from holdfast.models.etcd import EtcdFacts
from holdfast_emulator.etcd_writer import EtcdWriter
from holdfast_emulator.machines.waiting import wait_for


class EtcdAccessMixin:
    """A mixin for clusters whose `nodes` each have an `endpoint`. `tls` is a client certificate from etcd's CA."""

    nodes: tuple[Any, ...]
    tls: EtcdTls

    @property
    def endpoints(self) -> tuple[str, ...]:
        return tuple(node.endpoint for node in self.nodes)

    def client(self) -> GrpcEtcdCluster:
        return GrpcEtcdCluster(self.endpoints, self.tls, deadlines=EtcdDeadlines(call_s=3.0))

    def writer(self) -> EtcdWriter:
        return EtcdWriter(self.endpoints[0], self.tls)

    def wait_until_healthy(self, within_s: float = 40) -> None:
        wait_for(self._check_health, "a healthy etcd on every node", within_s)

    def is_healthy(self, facts: EtcdFacts) -> bool:
        """Return whether all members respond and agree on a leader."""
        leaders = {status.leader_id for status in facts.statuses}
        return len(facts.statuses) == len(self.nodes) and len(leaders) == 1 and leaders != {"0"}

    def _check_health(self) -> bool:
        try:
            return self.is_healthy(self.client().facts())
        except HoldfastError:
            return False
