"""Check that the keys in a backup's secrets bundles decrypt the Secrets in that backup."""

import base64
import json
from collections import Counter
from dataclasses import dataclass
from itertools import chain, islice

from holdfast.engine.objects.encryption_keys import keyring_from_bundles
from holdfast.errors import PermanentError, none_on
from holdfast.models.backup import Manifest
from holdfast.models.database import DatabaseSummary
from holdfast.models.drill import DrillCheck
from holdfast.objects.encryption import Keyring
from holdfast.objects.stored import encryption_of
from holdfast.planning.drills.tools import version_order
from holdfast.planning.drills.verdict import skipped
from holdfast.storage.base import ObjectReader
from holdfast.testbed.base import RestoredEtcd

_CHECK_NAME, _EXPECTED = "decryption", "readable Secrets"
_KMS_PREFIX = "kms:"
_SAMPLED_SECRETS = 5000
_WILDCARDS_SINCE = (1, 27)


@dataclass(frozen=True)
class KeyCheck:
    check: DrillCheck
    keyring: Keyring | None = None  # set if an API server can read the data with these keys alone
    denied: bool = False  # the check was skipped only because this caller lacks permission


def check_encryption_keys(
    secrets: ObjectReader, manifest: Manifest, database: DatabaseSummary, etcd: RestoredEtcd
) -> KeyCheck:
    """Decrypt a sample of the Secrets in an encrypted database. The check is skipped if the keys are unavailable."""
    uses_kms = [label.startswith(_KMS_PREFIX) for label in database.encryption_keys]
    if all(uses_kms):
        return KeyCheck(skipped(_CHECK_NAME, "a KMS plugin holds the keys"))
    keyring = none_on("encryption_keys_denied", lambda: keyring_from_bundles(secrets, manifest))
    if keyring is None:
        return KeyCheck(skipped(_CHECK_NAME, "not allowed to read the secrets bundle"), denied=True)
    if not keyring.keys:
        return KeyCheck(skipped(_CHECK_NAME, "the backup has no EncryptionConfiguration"))
    return KeyCheck(_decrypt_secrets(keyring, database, etcd), None if any(uses_kms) else keyring)


def _decrypt_secrets(keyring: Keyring, database: DatabaseSummary, etcd: RestoredEtcd) -> DrillCheck:
    stored = chain.from_iterable(etcd.items(f"{prefix}/secrets/".encode()) for prefix in database.prefixes)
    decrypted: Counter[str] = Counter()
    for key, value in islice(stored, _SAMPLED_SECRETS):
        label = encryption_of(value)
        if label is None or label.startswith(_KMS_PREFIX):
            continue
        try:
            keyring.decrypt(key, value)
        except PermanentError as error:
            problem = "is missing from" if error.code == "object_key_missing" else "has a different value in"
            found = f"a Secret whose encryption key {label} {problem} the secrets bundle"
            return DrillCheck(name=_CHECK_NAME, status="failed", expected=_EXPECTED, found=found)
        decrypted[label] += 1
    if not decrypted:
        return skipped(_CHECK_NAME, "found no Secret that is encrypted with a stored key")
    found = ", ".join(f"{count} with {label}" for label, count in sorted(decrypted.items()))
    return DrillCheck(name=_CHECK_NAME, status="passed", expected=_EXPECTED, found=found)


def encryption_config(keyring: Keyring, kubernetes_version: str) -> bytes:
    """Return an EncryptionConfiguration with these keys.

    The cluster's own configuration is not used, because it might refer to the socket of a KMS plugin.
    """
    providers = [
        {key.provider: {"keys": [{"name": key.name, "secret": base64.b64encode(key.secret).decode()}]}}
        for key in keyring.keys
    ]
    resources = ["*.*"] if version_order(kubernetes_version) >= _WILDCARDS_SINCE else ["secrets", "configmaps"]
    config = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": resources, "providers": [*providers, {"identity": {}}]}],
    }
    return json.dumps(config).encode()
