"""Files that are commonly mistaken for snapshots are identified."""

import base64

import pytest

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.messages import mentions
from holdfast.formats.snapshot.foreign import diagnose_file

MANIFEST = '{\n "schema_version": 1,\n "cluster_id": "prod-1",\n "backup_id": "20261120T154300Z-r-1a2b3c"\n}\n'
KNOWN = {
    ("SQLite", "K3s"): b"SQLite format 3\0\x10\0",
    ("web page",): b"\r\n<!DOCTYPE html>\r\n<html><title>Sign in</title>",
    ("S3", "AccessDenied"): (
        b'<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>AccessDenied</Code><Message>Access Denied</Message>'
    ),
    ("metadata", "manifest.json"): MANIFEST.encode(),
    ("JSON",): b'{"message": "Forbidden"}',
    ("certificates", "keys"): b"-----BEGIN CERTIFICATE-----\n",
    ("text file",): b"127.0.0.1 localhost\n",
    ("base64", "snapshot"): base64.encodebytes(with_checksum(etcd_database([put(2, b"a")]))),
    ("encrypted", "openssl"): b"Salted__\x01\x02",
    ("7-Zip", "not supported"): b"7z\xbc\xaf\x27\x1c\0\4",
    ("empty",): b"",
}


@pytest.mark.parametrize("facts", KNOWN, ids=" ".join)
def test_file_type_is_identified(facts: tuple[str, ...]) -> None:
    error = diagnose_file(KNOWN[facts])
    assert mentions(error.message, *facts)
    assert error.hint


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252", "cp850"])
def test_text_is_recognized_in_any_windows_encoding(encoding: str) -> None:
    text = MANIFEST.replace("\n", "\r\n").replace("}", ', "note": "Müller"}')
    assert diagnose_file(text.encode(encoding)).message == diagnose_file(MANIFEST.encode()).message


def test_snapshot_corrupted_by_powershell_is_not_reported_as_text() -> None:
    raw = with_checksum(etcd_database([put(2, b"a")]))
    assert "PowerShell" in diagnose_file(raw.decode("cp437").encode("utf-16")).message


def test_unrecognized_file_counts_as_a_damaged_snapshot() -> None:
    assert diagnose_file(bytes(4096)).code == "snapshot_meta_invalid"
