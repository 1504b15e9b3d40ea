"""Have the distribution describe the machines in an imported snapshot, and build their secrets bundles."""

import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime

from holdfast.backup.issued_keys import NewKeys
from holdfast.distributions.base import Distribution
from holdfast.distributions.imports import Files, ImportedFiles, LooseFiles, MachineBundles
from holdfast.errors import InvalidInputError, PermanentError
from holdfast.formats.kubernetes.encryption import Keyring, parse_encryption_config
from holdfast.formats.kubernetes.stored import StoredObject, encryption_of
from holdfast.formats.snapshot.live import LiveKey, live_keys
from holdfast.formats.snapshot.source import PageSource
from holdfast.models.text import sanitize


def imported_machines(
    driver: Distribution, source: PageSource, given: Files, loose: LooseFiles, now: datetime, *, new_keys: bool = False
) -> MachineBundles:
    """`given` are the companion's files. Raises InvalidInputError `companion_invalid`."""
    if new_keys and given:
        text = "the cluster's own keys are among these files, so it needs no new ones"
        raise InvalidInputError("companion_invalid", text, hint="Omit --new-keys.")
    contents = (*given.items(), *((name, read()) for name, read in loose.items() if read and _may_be_settings(name)))
    configs, keyrings = {}, {}
    for name, content in contents:
        if found := _keyring(content):
            configs[name], keyrings[name] = content, found
    keyring = Keyring((key for each in keyrings.values() for key in each.keys), "the companion")

    def objects(keys: re.Pattern[bytes]) -> Iterator[StoredObject]:
        for each in (each for each in live_keys(source) if keys.fullmatch(each.key)):
            with suppress(PermanentError):  # it is encrypted with a key that is not here
                yield StoredObject(each.key, each.revision, keyring.decrypt(each.key, each.value))

    samples = _encrypted_samples(source) if configs else []
    key_maker = NewKeys(are_kept=bool(given) or new_keys)
    imported = ImportedFiles(objects, given, loose, configs, key_maker, now, new_keys, is_encrypted=bool(samples))
    machines = driver.imported_machines(imported)
    named = (each.apiserver.encryption_config for each in machines.surveys if each.apiserver and machines.bundles)
    for name in configs.keys() & {*named, *machines.used}:
        _require_right_keys(name, keyrings[name], samples)
    if new_keys and not machines.bundles:
        text = "--new-keys needs a snapshot of a kubeadm cluster whose etcd ran in static pods"
        hint = "Omit --new-keys, set up an empty cluster as you did the lost one, and restore onto that."
        raise InvalidInputError("companion_invalid", text, hint=hint)
    return machines


def _encrypted_samples(source: PageSource) -> list[LiveKey]:
    """Return one value for each encryption key."""
    return list({label: each for each in live_keys(source) if (label := encryption_of(each.value))}.values())


def _require_right_keys(name: str, keyring: Keyring, samples: list[LiveKey]) -> None:
    """A restore compares only the keys' names, which a newly written configuration is likely to repeat."""
    for sample in samples:
        candidates = [key for key in keyring.keys if sample.value.startswith(key.prefix)]
        if candidates and not any(key.decrypt(sample.key, sample.value) for key in candidates):
            raise InvalidInputError(
                "companion_invalid",
                sanitize(f"the key {candidates[0].label} in {name} does not decrypt the snapshot's Secrets", 500),
                hint="Use the file that the API server had at the time. If that key is lost, so are the Secrets: give "
                "the new key another name, and restore with --allow encryption_key_missing.",
            )


def _may_be_settings(name: str) -> bool:
    """A folder of backups may also hold large logs and archives, which need not be read."""
    return re.search(r"(?i)\.(ya?ml|json|conf|txt)$|encrypt", name) is not None


def _keyring(text: bytes) -> Keyring | None:
    with suppress(InvalidInputError):  # a file that only mentions the kind
        return parse_encryption_config(text, "the companion") if b"EncryptionConfig" in text else None
    return None
