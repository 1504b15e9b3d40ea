"""A cluster's operators, run by one thread outside the hosts that uses the API and writes the hosts' files.

Like real operators, they do nothing while no API server is reachable. Steps that normally take minutes take a second.
"""

import threading
import time
import traceback
from collections.abc import Iterator
from contextlib import contextmanager

from doubles.oc.failures import OcError
from doubles.openshift.certificates import CertificateSigner
from doubles.openshift.cluster import OpenShiftCluster
from doubles.openshift.etcd_operator import EtcdOperator
from doubles.openshift.machine_api import MachineApi
from doubles.openshift.operator_support import FailoverApi, Knobs
from doubles.openshift.pods import COMPONENTS
from doubles.openshift.static_pods import StaticPodOperator

# Pauses between rounds. Polling every BUSY_S costs a fifth of a core, so that happens only during a rollout.
BUSY_S, IDLE_S = 0.4, 1.0


class Operators(threading.Thread):
    """The operators' thread. `failures` holds unexpected exceptions, which indicate a bug in these doubles."""

    def __init__(self, cluster: OpenShiftCluster) -> None:
        super().__init__(daemon=True)
        self.cluster, self.knobs = cluster, Knobs()
        self.api = FailoverApi(cluster)
        self.failures: list[str] = []
        self._stop_requested = threading.Event()
        self._static_pods = [
            EtcdOperator(cluster, self.knobs),
            *(StaticPodOperator(each, cluster, self.knobs) for each in COMPONENTS[1:]),
        ]
        self._controllers: list[StaticPodOperator | CertificateSigner | MachineApi] = [
            *self._static_pods,
            CertificateSigner(cluster.signers, self.knobs),
            MachineApi(cluster, self.knobs, cluster.add_host),
        ]

    def run(self) -> None:
        while not self._stop_requested.wait(BUSY_S if any(each.busy for each in self._static_pods) else IDLE_S):
            api = None
            for each in self._controllers:
                try:
                    api = api or self.api.ready_client()
                    each.sync(api)
                except OcError:  # unreachable, or a write conflict: the next sync retries
                    api = None
                    time.sleep(BUSY_S / len(self._controllers))
                except Exception:  # noqa: BLE001 - a bug in one operator must not stop the others
                    self.failures.append(traceback.format_exc())

    def stop(self) -> None:
        self._stop_requested.set()
        self.join(20)


@contextmanager
def run_operators(cluster: OpenShiftCluster) -> Iterator[Operators]:
    """Run the operators for the duration of the block."""
    operators = Operators(cluster)
    operators.start()
    try:
        yield operators
    finally:
        operators.stop()
