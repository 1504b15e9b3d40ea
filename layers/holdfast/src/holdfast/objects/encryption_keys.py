"""Load encryption keys from a backup's secrets bundles, from its Secrets or from a file. Keys stay in memory."""

import base64
import hashlib
import re
import tarfile
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.unpacking import buffered, decompress
from holdfast.errors import DamagedError, InvalidInputError, PermanentError, RefusedError
from holdfast.formats.kubernetes.encryption import MAX_CONFIG_BYTES, EncryptionKey, Keyring, parse_encryption_config
from holdfast.formats.kubernetes.etcd_key import parse_etcd_key
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.models.backup import Manifest, SecretsBundle

# OpenShift's own API servers have their own keys, which its operators keep in Secrets with this name and data key.
_CONFIG_SECRET = "encryption-config"  # noqa: S105 - a name
_MAX_FILE_BYTES = 32 * 1024 * 1024
_SECRET_VALUE = re.compile(rb": ((?:[A-Za-z0-9+/]{4}){25,}+(?:[A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?)$", re.MULTILINE)


def keyring_from_file(path: Path) -> Keyring:
    """Read an EncryptionConfiguration. Raises InvalidInputError `file_unreadable` or `encryption_config_invalid`."""
    try:
        with path.open("rb") as file:
            data = file.read(MAX_CONFIG_BYTES + 1)
    except OSError as error:
        hint = "Check the path after --encryption-config."
        raise InvalidInputError("file_unreadable", f"{path}: {error.strerror}", hint=hint) from error
    return parse_encryption_config(data, str(path))


def keyring_from_bundles(secrets: ObjectReader, manifest: Manifest) -> Keyring:
    """Return the encryption keys from all nodes' bundles, because nodes have different keys during a rotation.

    A backup without bundles has no keys. Raises RefusedError `encryption_keys_denied` if the caller may not read
    bundles, and DamagedError if a bundle was altered.
    """
    return merge_keyrings(keyrings_by_node(secrets, manifest).values(), manifest)


def keyrings_by_node(secrets: ObjectReader, manifest: Manifest) -> dict[str, Keyring]:
    """Return the keys of each node that has an EncryptionConfiguration. Raises as `keyring_from_bundles` does."""
    found: dict[str, Keyring] = {}
    for bundle in [each for each in manifest.bundles if each.encryption_keys] or manifest.bundles:
        try:
            data = secrets.read(bundle.key)
        except PermanentError as error:
            if error.code != "storage_access_denied":
                raise
            text = f"not allowed to read the encryption keys in {bundle.key}"
            hint = "Pass the keys with --encryption-config FILE. On AWS, the break-glass role may read them too."
            raise RefusedError("encryption_keys_denied", text, hint=hint) from error
        if configs := list(_configs_in_bundle(bundle, data)):
            found[bundle.node] = merge_keyrings(configs, manifest)
    return found


def holds_keys(etcd_key: bytes) -> bool:
    """Return whether this is a Secret with the keys of another API server, such as the one that stores Routes."""
    parsed = parse_etcd_key(etcd_key)
    return parsed is not None and parsed.resource == "secrets" and parsed.name.startswith(_CONFIG_SECRET)


def keyring_from_secrets(items: Iterable[tuple[bytes, bytes]], keyring: Keyring) -> Keyring:
    """Return the keys in those of etcd's keys and values that hold any. `keyring` has the keys of kube-apiserver."""
    keys: list[EncryptionKey] = []
    for key, value in (each for each in items if holds_keys(each[0])):
        with suppress(PermanentError):  # whatever needs an unreadable Secret's keys is reported as lacking them
            secret, _ = StoredObject(key, 0, keyring.decrypt(key, value)).decoded()
            config = base64.b64decode((secret.get("data") or {}).get(_CONFIG_SECRET, ""))
            keys += parse_encryption_config(config, _CONFIG_SECRET).keys
    return Keyring(keys, "the backup's Secrets")


def merge_keyrings(found: Collection[Keyring], manifest: Manifest) -> Keyring:
    """Return one keyring with all keys and configurations that were found in a backup's bundles."""
    backup = f"backup {manifest.backup_id}"
    origin = f"the secrets bundles of {backup}" if manifest.bundles else f"{backup} (no secrets bundle)"
    keys = [key for each in found for key in each.keys]
    return Keyring(keys, origin, (config for each in found for config in each.configs))


def _configs_in_bundle(bundle: SecretsBundle, data: bytes) -> Iterator[Keyring]:
    """Files are recognized by their content, because the path varies by distribution and by installation."""
    hint = "Pass the keys with --encryption-config FILE, or use another backup."
    if hashlib.sha256(data).hexdigest() != bundle.object_sha256:
        raise DamagedError("object_sha256_mismatch", f"{bundle.key} does not match the manifest's SHA-256", hint=hint)
    try:
        with tarfile.open(fileobj=buffered(decompress([data])), mode="r|") as archive:
            for member in archive:
                if member.isreg() and member.size <= _MAX_FILE_BYTES and (file := archive.extractfile(member)):
                    yield from _keys_in_file(file.read())
    except tarfile.TarError as error:
        raise DamagedError("object_damaged", f"{bundle.key} is not a tar archive: {error}", hint=hint) from error


def _keys_in_file(content: bytes) -> Iterator[Keyring]:
    """Yield the keys in a file.

    Exported Secrets are searched too, because a control plane that runs in pods keeps its keys in a Secret.
    """
    yield from _keys_in_config(content)
    if b"kind: Secret" in content:
        for value in _SECRET_VALUE.findall(content):
            yield from _keys_in_config(base64.b64decode(value))


def _keys_in_config(content: bytes) -> tuple[Keyring, ...]:
    if b"EncryptionConfig" not in content:
        return ()
    try:
        return (parse_encryption_config(content, "the bundle"),)
    except InvalidInputError:  # a script or template that only mentions the kind
        return ()
