"""Findings from a store check, each with the setting to change."""

from typing import Any

import pytest

from builders.stores import storage
from holdfast.adapters.storage.probing import healthy_facts
from holdfast.backup.rules.store_findings import store_findings
from holdfast.models.run import ErrorInfo
from holdfast.models.storage import StorageSpec

AWS = StorageSpec()
DENIED = ErrorInfo(code="storage_access_denied", family="permanent", message="no", hint="grant it")
TLS_ERROR = ErrorInfo(code="storage_tls", family="permanent", message="no trust", hint="set ca")


def findings_for(spec: StorageSpec = AWS, *, locks: bool = False, **facts: Any) -> list[tuple[str, str, str]]:
    store = healthy_facts("snapshots").model_copy(update=facts)
    return [(each.level, each.code, each.hint) for each in store_findings(spec, store, require_lock=locks)]


def test_healthy_store_is_reported_as_working() -> None:
    assert [(level, code) for level, code, _ in findings_for()] == [("info", "store_works")]


def test_connection_error_is_the_only_finding() -> None:
    assert findings_for(error=TLS_ERROR, versioning="off") == [("refuse", "storage_tls", "set ca")]


@pytest.mark.parametrize(
    ("spec", "facts", "level", "code", "hint"),
    [
        (AWS, {"bucket_region": "eu-west-3"}, "refuse", "store_region_differs", "region: eu-west-3"),
        (storage(), {"bucket_region": "eu-west-3"}, "warn", "store_region_differs", "region: eu-west-3"),
        (AWS, {"clock_off_s": -61.0}, "warn", "store_clock_off", "NTP"),
        (AWS, {"clock_off_s": 901.0}, "refuse", "store_clock_off", "NTP"),
        (AWS, {"writing": DENIED}, "info", "store_not_tried", "their own roles"),
        (storage(), {"writing": DENIED}, "refuse", "storage_access_denied", "grant it"),
        (AWS, {"listing": TLS_ERROR}, "refuse", "storage_tls", "set ca"),
        (AWS, {"denied": ("s3:GetBucketVersioning",)}, "info", "store_not_tried", "their own roles"),
        (AWS, {"same_bytes": False}, "refuse", "store_changes_bytes", "gateways"),
        (AWS, {"checksums": "off"}, "refuse", "store_checksums_missing", "checksums: none"),
        (storage(checksums="none"), {}, "info", "store_checksums_unused", "checksums: sha256"),
        (AWS, {"conditions": "ignored"}, "warn", "store_conditions_ignored", "conditional_puts: false"),
        (AWS, {"conditions": "refused"}, "refuse", "store_conditions_refused", "conditional_puts: false"),
        (storage(conditional_puts=False), {}, "info", "store_conditions_unused", "conditional_puts: true"),
        (AWS, {"object_lock": "off"}, "info", "store_lock_off", "object_lock: false"),
        (AWS, {"default_lock": "governance for 7 days"}, "warn", "store_lock_default", "default retention"),
        (AWS, {"versioning": "off"}, "warn", "store_versioning_off", "versioning"),
        (AWS, {"encryption": ""}, "warn", "store_encryption_none", "encryption"),
        (AWS, {"key": "k", "key_state": "Disabled"}, "refuse", "store_key_unusable", "Enable the key"),
        (AWS, {"key": "k", "key_state": "PendingDeletion"}, "refuse", "store_key_unusable", "cancel its deletion"),
        (AWS, {"key": "k", "key_state": "missing"}, "refuse", "store_key_unusable", "backups"),
        (AWS, {"public": True}, "refuse", "store_public", "every Secret"),
        (AWS, {"public_blocked": "off"}, "warn", "store_public_possible", "Block Public Access"),
        (AWS, {"left": ("a/check/x",)}, "info", "store_probe_left", "manually"),
    ],
)
def test_each_problem_has_a_finding(spec: StorageSpec, facts: dict[str, Any], level: str, code: str, hint: str) -> None:
    (finding,) = findings_for(spec, **facts)
    assert finding[:2] == (level, code)
    assert hint in finding[2]


@pytest.mark.parametrize(
    ("spec", "facts"),
    [
        (storage(checksums="none"), {"checksums": "off"}),
        (storage(conditional_puts=False), {"conditions": "ignored"}),
        (storage(object_lock=False), {"object_lock": "off"}),
        (storage(encryption={"kind": "s3"}), {"encryption": ""}),
        (storage(), {"public_blocked": "off"}),
        (AWS, {"versioning": "unknown", "object_lock": "unknown", "encryption": None, "public_blocked": "unknown"}),
        (AWS, {"checksums": "unknown", "conditions": "unknown", "key_state": "", "clock_off_s": None}),
        (AWS, {"region": "", "bucket_region": "eu-west-3"}),
    ],
)
def test_declared_limitations_and_unknown_facts_are_not_findings(spec: StorageSpec, facts: dict[str, Any]) -> None:
    assert [code for _, code, _ in findings_for(spec, **facts)] == ["store_works"]


def test_required_lock_is_refused_without_object_lock() -> None:
    assert findings_for(object_lock="off", locks=True)[0][:2] == ("refuse", "store_lock_missing")
    assert [code for _, code, _ in findings_for(locks=True)] == ["store_works"]


def test_refusals_come_first() -> None:
    levels = [level for level, _, _ in findings_for(left=("x",), versioning="off", public=True)]
    assert levels == ["refuse", "warn", "info"]
