"""What a data folder keeps in a cluster's store for `holdfast recover`."""

from unittest.mock import create_autospec

from builders.services import MemoryServices
from builders.specs import cluster_spec
from holdfast.catalogue.recovery_files import keep_recovery_files, stored_configuration
from holdfast.models.cluster import ClusterSpec
from holdfast.runs.services import DataFolder

STORAGE = {"endpoint": "https://s3.example", "bucket": "backups", "credentials": "holdfast-store/lab"}


def test_the_store_gets_the_cluster_file_again_after_an_edit() -> None:
    services = MemoryServices(folder=create_autospec(DataFolder, instance=True))
    for keep_last in (5, 50):
        spec = cluster_spec(storage=STORAGE, retention={"keep_last": keep_last})
        services.clusters.put(spec, replace=True)

        keep_recovery_files(services, spec.id)

        stored = stored_configuration(services.reader, spec.id)
        assert stored
        assert ClusterSpec.model_validate(stored.settings) == spec
