"""Check that the secrets bundles are still stored. On AWS, a run's Started state may not list their bucket."""

from holdfast.common.naming import backup_prefix, bundle_owner
from holdfast.errors import HoldfastError
from holdfast.models.backup import Manifest
from holdfast.models.plan import Finding, refuse, warn
from holdfast.runs.services import Services


def check_stored_bundles(services: Services, manifest: Manifest, nodes: tuple[str, ...]) -> tuple[Finding, ...]:
    """Refuse if the bundle of one of these nodes was deleted or has changed in size. Makes at most one LIST call."""
    bundles = [each for each in manifest.bundles if each.node in nodes]
    prefix = backup_prefix(manifest.cluster_id, bundle_owner(manifest))
    try:
        sizes = {info.key: info.size for info in services.secrets_reader.list(prefix)} if bundles else {}
    except HoldfastError as error:
        text = f"the secrets bundles of {manifest.backup_id} could not be checked: {error.code}: {error.message}"
        return (warn("backups_unchecked", text, error.hint),)
    lost = [each.node for each in bundles if sizes.get(each.key) != each.size]
    if not lost:
        return ()
    text = f"the secrets bundle of {', '.join(lost)} was deleted or changed after the backup"
    hint = (
        "Put it back from a copy or an earlier version, or choose another backup. If the nodes still have their "
        "files, use `--mode etcd` instead."
    )
    return (refuse("bundle_missing", text, hint),)
