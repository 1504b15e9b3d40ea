"""Decrypting what a real API server encrypted."""

import gzip
import json
import random
from contextlib import suppress
from dataclasses import replace
from functools import cache

import pytest
import yaml

from builders.object_backups import ENCRYPTION_CONFIG
from builders.stored_objects import DATA
from holdfast.backup.inspect import open_file
from holdfast.errors import InvalidInputError, PermanentError
from holdfast.formats.kubernetes.encryption import Keyring, parse_encryption_config
from holdfast.formats.kubernetes.stored import StoredObject, encryption_of
from holdfast.formats.snapshot.live import LiveKey, live_keys

CONFIG = ENCRYPTION_CONFIG.read_text()
KEYRING = parse_encryption_config(CONFIG.encode(), "the file")


@cache
def encrypted() -> list[LiveKey]:
    with open_file(DATA / "kubeadm-134-d.db.zst") as snapshot:
        return [each for each in live_keys(snapshot.source) if encryption_of(each.value)]


def test_every_provider_decrypts_to_what_the_api_server_returned() -> None:
    with gzip.open(DATA / "kubeadm-134-d.objects.jsonl.gz") as lines:
        truth = {int(each["metadata"]["resourceVersion"]): each for each in map(json.loads, lines)}
    labels = {encryption_of(each.value) for each in encrypted()}
    assert labels == {"aescbc:anchor-1", "aesgcm:chain-1", "secretbox:buoy-1"}
    for key, revision, value, _ in encrypted():
        assert StoredObject(key, revision, KEYRING.decrypt(key, value)).decoded() == (truth[revision], [])


def test_missing_keys_wrong_keys_and_truncated_values_are_reported() -> None:
    wrong = [replace(key, secret=bytes(32)) for key in KEYRING.keys]
    for key, _, value, _ in encrypted():
        with pytest.raises(PermanentError, match="object_key_missing"):
            Keyring([], "").decrypt(key, value)
        for keyring, stored in ((Keyring(wrong, ""), value), (KEYRING, value[:-1]), (KEYRING, value[:30])):
            with pytest.raises(PermanentError, match="object_not_decrypted"):
                keyring.decrypt(key, stored)
        assert Keyring([*wrong, *KEYRING.keys], "").decrypt(key, value) == KEYRING.decrypt(key, value)


def test_a_kms_value_needs_an_api_server() -> None:
    with pytest.raises(PermanentError, match=r"object_encrypted.*kms:vault"):
        KEYRING.decrypt(b"/registry/secrets/a/b", b"k8s:enc:kms:v2:vault:\x0a\x01")


@pytest.mark.parametrize("name", ["1", "aescbckey-2026-12-24T10:29:10Z", "aescbckey-2026-12-24T10:29:10+01:00"])
def test_a_key_may_be_named_by_a_number_or_a_timestamp(name: str) -> None:
    key, _, value, _ = next(each for each in encrypted() if b"anchor-1" in each.value)
    renamed = value.replace(b"anchor-1", name.encode())
    keyring = parse_encryption_config(CONFIG.replace("anchor-1", name).encode(), "")
    assert keyring.decrypt(key, renamed) == KEYRING.decrypt(key, value)
    assert encryption_of(renamed) == f"aescbc:{name}"


def test_configuration_is_parsed_in_common_encodings_and_layouts() -> None:
    for data in (
        CONFIG.replace("\n", "\r\n").encode("utf-8-sig"),
        CONFIG.encode("utf-16"),
        f"---\n{CONFIG}\n---\n".encode(),
        (CONFIG.replace("providers:", "providers: &all") + "- {resources: [configmaps], providers: *all}\n").encode(),
        json.dumps(yaml.safe_load(CONFIG), indent="\t").encode(),
    ):
        assert parse_encryption_config(data, "").keys == KEYRING.keys


def test_an_invalid_configuration_is_refused_without_quoting_a_key() -> None:
    for text in ("", "kind: Pod", "[" * 600, "#" * 300_000, CONFIG.replace("=}", "=]"), CONFIG.replace("=}", "!}")):
        with pytest.raises(InvalidInputError, match="encryption_config_invalid") as raised:
            parse_encryption_config(text.encode(), "the file")
        assert "aW52" not in str(raised.value)


def test_a_mutated_configuration_is_parsed_or_refused() -> None:
    rng, parsed = random.Random(28), 0
    for _ in range(150):
        data = bytearray(CONFIG.encode())
        for _ in range(2):
            data[rng.randrange(len(data))] = rng.choice(b"[]{}:,-&*!?\"'\n \xffa")
        with suppress(InvalidInputError):
            parsed += bool(parse_encryption_config(bytes(data), "").keys)
    assert 0 < parsed < 150
