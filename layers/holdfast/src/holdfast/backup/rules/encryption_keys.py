"""Which encryption keys a backup has, and which it needs. Keys are named "provider:name"."""

from collections.abc import Iterable

from holdfast.formats.kubernetes.key_names import is_plain_name, key_name, missing_keys
from holdfast.models.backup import Manifest, SecretsBundle, VerificationReport
from holdfast.models.database import DatabaseSummary


def needed_keys(verified: VerificationReport | None) -> set[str]:
    """Return the keys that kube-apiserver needs. Only a verification finds them."""
    return set(map(key_name, kubernetes_labels(verified.database))) if verified else set()


def kubernetes_labels(database: DatabaseSummary) -> list[str]:
    """Return the labels of kube-apiserver's values. A key belongs to the server that uses it."""
    return [each for each in database.encryption_keys if each not in database.aggregated_keys]


def bundled_keys(manifest: Manifest) -> set[str]:
    return {key for bundle in manifest.bundles for key in bundle.encryption_keys}


def unbundled_keys(manifest: Manifest, labels: Iterable[str]) -> list[str]:
    """Return the keys of these values that no bundle lists."""
    return missing_keys(map(key_name, labels), bundled_keys(manifest))


def unconfirmed_keys(bundle: SecretsBundle, missing: Iterable[str]) -> set[str]:
    """Return the `missing` keys that the bundle may have all the same, because its release did not list such names."""
    return set() if bundle.lists_all_keys else {name for name in missing if not is_plain_name(name)}
