"""Every driver that a cluster file accepts can be backed up."""

from typing import get_args

import pytest

from builders.listed_cluster import back_up, listed_services, listing_server
from builders.machine import BackupMachine
from builders.services import START, services_with
from builders.specs import cluster_spec
from holdfast.catalogue.catalog import list_backups
from holdfast.distributions import distribution_of, planner_of
from holdfast.errors import RefusedError
from holdfast.models.cluster import Driver

# These need an admin workstation: test_gke_advanced.py and test_gke_kubeception.py back them up.
NEED_A_WORKSTATION = ("gke-onprem-advanced", "gke-onprem-kubeception")
# Their backups count as verified only with the server token, which this etcd's secret lacks.
NEED_A_TOKEN = ("k3s", "rke2")


@pytest.mark.parametrize("driver", sorted(set(get_args(Driver)) - {*NEED_A_WORKSTATION, "kubernetes"}))
def test_driver_is_backed_up_over_transport_etcd(driver: str) -> None:
    services = services_with(cluster_spec(driver=driver))
    outcome = BackupMachine(services).execute("prod-1", START)
    (backup,) = list_backups(services.bucket, "prod-1")
    assert backup.state == ("sealed" if driver in NEED_A_TOKEN else "verified"), outcome.error


def test_driver_kubernetes_is_backed_up_over_transport_api() -> None:
    services = listed_services(listing_server())
    outcome = back_up(services)
    (backup,) = list_backups(services.bucket, "prod-1")
    assert backup.state == "verified", outcome.error


@pytest.mark.parametrize("driver", ["kubernetes", "rancher", "other"])
def test_driver_without_node_access_refuses_surveys_and_restores(driver: str) -> None:
    with pytest.raises(RefusedError, match="driver_unsupported"):
        distribution_of(driver).survey()
    with pytest.raises(RefusedError, match="cannot restore"):
        planner_of(driver)
