"""Check that the EncryptionConfiguration in a backup's secrets bundles can read every value in that backup."""

import base64
import json
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from functools import cached_property

from holdfast.adapters.drill_sandbox.base import RestoredEtcd
from holdfast.adapters.storage.base import ObjectReader
from holdfast.errors import none_on
from holdfast.fleet.drills.checks import kubernetes_prefix
from holdfast.fleet.drills.rules.tools import version_order
from holdfast.fleet.drills.rules.verdict import skipped
from holdfast.fleet.drills.values import KMS, Problems, ValueScan, describe_labels
from holdfast.formats.kubernetes.encryption import Keyring
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.models.backup import Manifest
from holdfast.models.database import DatabaseSummary
from holdfast.models.drill import DrillCheck
from holdfast.objects.encryption_keys import keyring_from_secrets, keyrings_by_node, merge_keyrings

_CHECK_NAME, _EXPECTED = "decryption", "readable values"
_WILDCARDS_SINCE = (1, 27)


@dataclass(frozen=True)
class KeyCheck:
    check: DrillCheck | None  # None if no value is encrypted
    keyring: Keyring | None = None  # set if an API server can read the data with these keys alone
    denied: bool = False  # the check was skipped only because this caller lacks permission
    values: DrillCheck | None = None  # whether the plaintexts are well-formed
    lacks_keys: bool = False  # values were left encrypted for another reason than a KMS plugin
    resources: tuple[str, ...] = ()  # the encrypted ones, as an EncryptionConfiguration names them
    nodes_without_keys: tuple[str, ...] = ()  # their own configuration cannot read what the other nodes' can


def check_encryption_keys(
    secrets: ObjectReader,
    manifest: Manifest,
    database: DatabaseSummary,
    etcd: RestoredEtcd,
    values: Iterable[tuple[bytes, bytes]] | None = None,
) -> KeyCheck:
    """Decrypt and check every value. `values` is a faster source of the keys and values that `etcd` holds.

    The secrets bundles are read only if a value is encrypted. If they have no keys, decryption is skipped.
    """
    keys = _BackupKeys(secrets, manifest, etcd, kubernetes_prefix(etcd, database))
    scan = ValueScan(etcd, database.prefixes, keys.of_prefix)
    scan.read(etcd.items(b"") if values is None else values)
    values_check = scan.check(may_be_empty=manifest.source.driver == "other")
    if not (scan.decrypted or scan.undecrypted or scan.undecryptable.count):
        return KeyCheck(None, values=values_check)
    nodes: tuple[str, ...] = ()
    if keys.bundled and keys.bundled.keys:
        _check_rules(scan, keys, keys.bundled, scan.undecryptable)
        by_node = (keys.by_node or {}).items()
        nodes = tuple(node for node, keyring in by_node if _check_rules(scan, keys, keyring, Problems()).count)
    lacks_keys = not all(label.startswith(KMS) for label in scan.undecrypted)
    if scan.undecryptable.count:
        check = DrillCheck(name=_CHECK_NAME, status="failed", expected=_EXPECTED, found=str(scan.undecryptable))
    elif scan.undecrypted:
        reason = keys.unavailable_reason if lacks_keys else "a KMS plugin holds the keys"
        check = skipped(_CHECK_NAME, f"{reason}: {describe_labels(scan.undecrypted)}")
    else:
        found = describe_labels(scan.decrypted) + (f"; not with the keys of {', '.join(nodes)}" if nodes else "")
        check = DrillCheck(name=_CHECK_NAME, status="passed", expected=_EXPECTED, found=found)
    encrypted = {f"{name.partition('.')[0]}.{group}".rstrip(".") for _, name, group, key in scan.usage if key}
    return KeyCheck(
        check,
        keys.bundled if check.status == "passed" else None,
        denied=lacks_keys and keys.bundled is None,
        values=values_check,
        lacks_keys=lacks_keys,
        resources=tuple(sorted(encrypted)),
        nodes_without_keys=nodes,
    )


class _BackupKeys:
    """The keys in a backup. `prefix` is that of kube-apiserver; any other prefix belongs to another API server."""

    def __init__(self, secrets: ObjectReader, manifest: Manifest, etcd: RestoredEtcd, prefix: str | None) -> None:
        self._secrets, self._manifest, self._etcd, self._prefix = secrets, manifest, etcd, prefix

    @cached_property
    def by_node(self) -> dict[str, Keyring] | None:
        """The keys in each node's secrets bundle, or None if the caller may not read them."""
        return none_on("encryption_keys_denied", lambda: keyrings_by_node(self._secrets, self._manifest))

    @cached_property
    def bundled(self) -> Keyring | None:
        return None if self.by_node is None else merge_keyrings(self.by_node.values(), self._manifest)

    @property
    def unavailable_reason(self) -> str:
        if self.bundled is None:
            return "not allowed to read the secrets bundle"
        return "the backup has no EncryptionConfiguration"

    def is_own(self, prefix: str) -> bool:
        return self._prefix in (None, prefix)

    def of_prefix(self, prefix: str) -> Keyring | None:
        keyring = self.bundled if self.is_own(prefix) else self._in_secrets
        return keyring if keyring and keyring.keys else None

    @cached_property
    def _in_secrets(self) -> Keyring | None:
        if self.bundled is None:
            return None
        return keyring_from_secrets(self._etcd.items(f"{self._prefix}/secrets/".encode()), self.bundled)


def _check_rules(scan: ValueScan, keys: _BackupKeys, keyring: Keyring, problems: Problems) -> Problems:
    """Add the values that an API server with `keyring` cannot read, because their resource's entry lacks their key."""
    for (prefix, resource, group, key), example in scan.usage.items():
        # Allocation ranges go by other names, and older API servers store custom resources in plaintext regardless.
        is_exempt = ("." in resource and key is None) or ("." not in resource and kind_of(resource) == resource)
        is_checked = keys.is_own(prefix) and not is_exempt
        if is_checked and not keyring.can_read(resource.partition(".")[0], group, key):
            provider = f"the key {key.label}" if key else "the provider identity"
            problems.add(example, f"the EncryptionConfiguration does not list {provider} for {resource}")
    return problems


def encryption_config(
    keyring: Keyring, kubernetes_version: str, resources: Collection[str] = ("secrets", "configmaps")
) -> bytes:
    """Return an EncryptionConfiguration with these keys. `resources` is for versions that have no wildcards.

    The cluster's own configuration is not used, because it might refer to the socket of a KMS plugin.
    """
    providers = [
        {key.provider: {"keys": [{"name": key.name, "secret": base64.b64encode(key.secret).decode()}]}}
        for key in keyring.keys
    ]
    names = ["*.*"] if version_order(kubernetes_version) >= _WILDCARDS_SINCE else list(resources)
    config = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": names, "providers": [*providers, {"identity": {}}]}],
    }
    return json.dumps(config).encode()
