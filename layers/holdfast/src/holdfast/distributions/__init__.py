"""What differs between distributions, and their registry. Start with base.py.

To add one, see contributing/add-a-distribution.md.

Other modules never refer to a specific distribution: they call `distribution_of`. Each distribution is imported on
first use, because most Lambda functions need at most one, and start faster without the rest.
"""

from collections.abc import Callable
from functools import cache
from typing import TYPE_CHECKING, Any

from holdfast.errors import RefusedError

if TYPE_CHECKING:
    from holdfast.distributions.base import Distribution
    from holdfast.models.base import StoredModel
    from holdfast.restore.plan.rules.planner import Planner
    from holdfast.runs.rules.node_failures import FailureInfo

    # Built on first access (`__getattr__`).
    ALL: tuple[Distribution, ...]
    # The error codes of all node scripts. A code means the same in every distribution.
    FAILURES: dict[str, FailureInfo]
    # For each step script, the model of the JSON report that it prints.
    REPORTS: dict[str, type[StoredModel]]


@cache
def _kubeadm() -> "Distribution":
    from holdfast.distributions.kubeadm.distribution import Kubeadm

    return Kubeadm()


@cache
def _openshift() -> "Distribution":
    from holdfast.distributions.openshift.distribution import OpenShift

    return OpenShift()


@cache
def _k3s() -> "Distribution":
    from holdfast.distributions.k3s.distribution import K3s

    return K3s()


@cache
def _rke2() -> "Distribution":
    from holdfast.distributions.rke2.distribution import Rke2

    return Rke2()


@cache
def _rke1() -> "Distribution":
    from holdfast.distributions.rke1.distribution import Rke1

    return Rke1()


@cache
def _gke_admin() -> "Distribution":
    from holdfast.distributions.gke.distribution import GkeAdmin

    return GkeAdmin()


@cache
def _gke_user() -> "Distribution":
    from holdfast.distributions.gke.distribution import GkeUser

    return GkeUser()


@cache
def _gke_advanced() -> "Distribution":
    from holdfast.distributions.gke.advanced import GkeAdvanced

    return GkeAdvanced()


@cache
def _gke_kubeception() -> "Distribution":
    from holdfast.distributions.gke.kubeception import GkeKubeception

    return GkeKubeception()


_BY_NAME: dict[str, Callable[[], "Distribution"]] = {
    "kubeadm": _kubeadm,
    "openshift": _openshift,
    "k3s": _k3s,
    "rke2": _rke2,
    "rke1": _rke1,
    "gke-onprem-admin": _gke_admin,
    "gke-onprem-user": _gke_user,
    "gke-onprem-advanced": _gke_advanced,
    "gke-onprem-kubeception": _gke_kubeception,
}
# The drivers that back up only the database, each with a hint on how to restore it.
_DATABASE_ONLY = {
    "kubernetes": "Restore its objects, into the same or a new cluster: holdfast object restore ID BACKUP -A --decrypt",
    "rancher": "Set the driver to rke1, rke2 or k3s, or restore it through Rancher: holdfast rancher restore ID",
    "other": "Download the snapshot (holdfast backup download), and restore it with etcdutl or the cluster's own tool.",
}


# For each distribution, a path (a shell pattern) that only its control-plane hosts have. The first match wins.
# GKE on-prem hosts are detected as kubeadm.
MARKER_PATHS = (
    ("openshift", "/etc/kubernetes/static-pod-resources/etcd-certs"),
    ("rke2", "/etc/rancher/rke2/rke2.yaml"),
    ("k3s", "/etc/rancher/k3s/k3s.yaml"),
    ("rke1", "/etc/kubernetes/ssl/kube-etcd-*.pem"),
    ("kubeadm", "/etc/kubernetes/manifests/etcd.yaml"),
    ("kubeadm", "/etc/kubernetes/manifests/kube-apiserver.yaml"),
    ("kubeadm", "/etc/etcd.env"),  # Kubespray
    ("kubeadm", "/etc/etcd/etcd.env"),  # etcdadm
)
# What a damaged control-plane host may still have.
REMNANT_PATHS = (
    ("openshift", "/etc/kubernetes/static-pod-resources/etcd-*"),
    ("rke2", "/var/lib/rancher/rke2/server"),
    ("k3s", "/var/lib/rancher/k3s/server"),
    ("rke1", "/opt/rke"),
    ("kubeadm", "/etc/kubernetes/pki/apiserver.crt"),
    ("kubeadm", "/var/lib/etcd/member"),
)
# What a machine has on which a distribution is only installed. It is a blank machine, unless it has joined as a worker.
PROGRAM_PATHS = tuple(
    (name, f"{folder}/{program}")
    for name, program in (("rke2", "rke2"), ("k3s", "k3s"), ("kubeadm", "kubeadm"), ("kubeadm", "kubelet"))
    for folder in ("/usr/bin", "/usr/local/bin", "/opt/bin", "/opt/rke2/bin")
)
WORKER = "worker"
WORKER_PATHS = (
    (WORKER, "/etc/kubernetes/kubelet.conf"),
    (WORKER, "/etc/kubernetes/kubeconfig"),
    (WORKER, "/var/lib/rancher/*/agent/kubelet.kubeconfig"),
)


def distribution_of(driver: str) -> "Distribution":
    """Return the distribution for a cluster file's `driver`. Raises RefusedError `driver_unsupported`."""
    if driver in _DATABASE_ONLY:
        from holdfast.distributions.database_only import DatabaseOnly

        return DatabaseOnly(driver, _DATABASE_ONLY[driver])
    factory = _BY_NAME.get(driver)
    if factory is None:
        raise RefusedError(
            "driver_unsupported",
            f"unknown driver {driver}; supported drivers: {', '.join(sorted(_BY_NAME | _DATABASE_ONLY))}",
            hint="Use driver other with transport etcd, which backs up the database of any distribution.",
        )
    return factory()


def planner_of(driver: str) -> "Planner":
    """Return the distribution's planner. Raises RefusedError `driver_unsupported`."""
    return distribution_of(driver).planner


def _all() -> "tuple[Distribution, ...]":
    return tuple(make() for make in _BY_NAME.values())


def _failures() -> "dict[str, FailureInfo]":
    from holdfast.restore.execution.rules import restore_failures
    from holdfast.runs.rules import node_failures

    failures = node_failures.FAILURES | restore_failures.FAILURES
    for distribution in _all():
        failures |= distribution.failures
    return failures


def _reports() -> "dict[str, type[StoredModel]]":
    from holdfast.models.restore_reports import SHARED_REPORTS

    reports = dict(SHARED_REPORTS)
    for distribution in _all():
        reports |= distribution.reports
    return reports


_LAZY_ATTRIBUTES: dict[str, Callable[[], Any]] = {"ALL": _all, "FAILURES": _failures, "REPORTS": _reports}


def __getattr__(name: str) -> Any:
    if name not in _LAZY_ATTRIBUTES:
        message = f"module {__name__!r} has no attribute {name!r}"
        raise AttributeError(message)
    value = globals()[name] = _LAZY_ATTRIBUTES[name]()
    return value
