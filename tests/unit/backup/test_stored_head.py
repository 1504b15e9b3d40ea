"""Reading the head of a stored snapshot with a few ranged reads, in either compression."""

from dataclasses import replace

import pytest

from builders.single_backup import CLUSTER, convert_to_gzip, one_backup, only_backup
from holdfast.backup.stored_head import read_stored_head
from holdfast.catalogue.catalog import load_manifest
from holdfast.errors import DamagedError
from holdfast.models.backup import Compression


@pytest.mark.parametrize("compression", ["zstd", "gzip"])
def test_the_head_is_read_in_either_compression(compression: Compression) -> None:
    services = one_backup()
    backup = only_backup(services)
    if compression == "gzip":
        convert_to_gzip(services, backup)
    manifest, _ = load_manifest(services.bucket, CLUSTER, backup)
    assert manifest.snapshot.compression == compression
    assert read_stored_head(services.bucket, manifest.snapshot) == manifest.database


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"size": 5}, "object_size_mismatch"),
        ({"checksum": "sha256:other"}, "object_checksum_mismatch"),
        ({"raw_size": 5}, "snapshot_size_mismatch"),
        ({"compression": "zstd"}, "snapshot_seek_table_invalid"),
    ],
)
def test_the_stored_object_is_compared_with_the_upload(changes: dict[str, object], code: str) -> None:
    services = one_backup()
    sent = convert_to_gzip(services, only_backup(services)).snapshot
    with pytest.raises(DamagedError) as error:
        read_stored_head(services.bucket, sent.model_copy(update=changes))
    assert error.value.code == code


def test_a_corrupted_gzip_member_is_refused() -> None:
    services = one_backup()
    sent = convert_to_gzip(services, only_backup(services)).snapshot
    stored = services.bucket.objects[sent.key]
    services.bucket.objects[sent.key] = replace(stored, body=stored.body[:30] + b"\0\0\0\0" + stored.body[34:])
    with pytest.raises(DamagedError, match="snapshot_compression_invalid"):
        read_stored_head(services.bucket, sent)
