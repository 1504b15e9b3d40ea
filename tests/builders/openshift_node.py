"""OpenShift control-plane hosts (doubles.openshift), with one representative release per generation."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from builders.node import require_nodes
from builders.ssh_keys import CLIENT
from doubles.openshift.cluster import OpenShiftCluster, openshift_machines
from doubles.openshift.layout import LOCALHOST_KUBECONFIG
from doubles.openshift.machine import OpenShiftMachine as OpenShiftNode
from doubles.openshift.operators import Operators, run_operators

__all__ = [
    "GENERATIONS",
    "RELEASES",
    "OpenShiftCluster",
    "OpenShiftNode",
    "Operators",
    "oc",
    "openshift_cluster",
    "run_operators",
]

# One release for each generation of the vendor's scripts.
RELEASES = {"4.4": "4.4.33", "4.6": "4.6.58", "4.9": "4.10.67", "4.11": "4.16.30", "4.18": "4.18.12"}
# Fixture parameters: `make test` boots a host of the oldest and the newest generation, and `make test-all` of each.
GENERATIONS = ("4.4", "4.18", *(pytest.param(each, marks=pytest.mark.exhaustive) for each in ("4.6", "4.9", "4.11")))


@contextmanager
def openshift_cluster(
    folder: Path, version: str = RELEASES["4.18"], members: int = 3, **options: Any
) -> Iterator[OpenShiftCluster]:
    """Start hosts master-0, master-1, ... and pass `options` to openshift_machines and OpenShiftMachine."""
    require_nodes()
    with openshift_machines(folder, CLIENT.public, version, members, **options) as cluster:
        yield cluster


def oc(node: OpenShiftNode, *arguments: str, text: str = "") -> str:
    """Run `oc` on a host as the vendor's scripts do, and return its output. Raises PermanentError on failure."""
    return node.run("oc", f"--kubeconfig={LOCALHOST_KUBECONFIG}", *arguments, text=text)
