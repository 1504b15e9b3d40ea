"""Signatures and digests cover the stored bytes, so a model may gain or lose a field."""

import base64
import hashlib
import json
from typing import Any

import pytest

from builders.services import START, MemoryServices
from holdfast.common.log_keys import records_key
from holdfast.continuous.records import load_records
from holdfast.errors import DamagedError
from holdfast.models.restore import RestorePlan

TIMELINE = {"timeline": "20270102T030405Z-start-0a1b2c", "after": 7}
STEP = {"name": "swap", "phase": "Restore", "title": 'a  "quoted" \\ title, in Köln\n', "done_when": "done"}
PLAN = {
    "job": "restore",
    "cluster_id": "prod-1",
    "run_id": "run-1",
    "made_at": START.isoformat(),
    "driver": "kubeadm",
    "transport": "ssh",
    "steps": [STEP],
}
# The first lacks the fields that have a default today, and the second has one that the model lacks.
OTHER_FIELDS = pytest.mark.parametrize("fields", [{}, {"retired": "größer"}], ids=["added", "removed"])


def sha256_of(value: dict[str, Any]) -> bytes:
    return hashlib.sha256(json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()).digest()


def store_timelines(services: MemoryServices, signed: dict[str, Any], **changes: object) -> None:
    assert services.signing.key
    signature = base64.b64encode(services.signing.key.sign(sha256_of(signed))).decode()
    services.writer.put(records_key("prod-1"), json.dumps(signed | changes | {"signature": signature}).encode())


@OTHER_FIELDS
def test_signed_timelines_stay_valid_when_their_model_changes(fields: dict[str, str]) -> None:
    services = MemoryServices()
    store_timelines(services, {"cluster_id": "prod-1", "timelines": [TIMELINE | fields]})

    records = load_records(services.reader, services.signing, "prod-1")

    assert records
    assert [record.after for record in records.timelines] == [7]


@pytest.mark.parametrize("change", [{"after": 8}, {"unknown": 1}])
def test_any_edit_of_signed_timelines_is_damage(change: dict[str, int]) -> None:
    services = MemoryServices()
    store_timelines(services, {"cluster_id": "prod-1", "timelines": [TIMELINE]}, timelines=[TIMELINE | change])

    with pytest.raises(DamagedError, match="was modified"):
        load_records(services.reader, services.signing, "prod-1")


@OTHER_FIELDS
def test_a_stored_plan_keeps_its_digest_when_its_model_changes(fields: dict[str, str]) -> None:
    stored = PLAN | fields

    plan = RestorePlan.from_stored(json.dumps(stored, ensure_ascii=False, indent=2).encode())

    assert plan.digest == sha256_of(stored).hex()
    assert plan.model_copy(update={"revision": 9}).digest != plan.digest


def test_storing_a_plan_changes_neither_it_nor_its_digest() -> None:
    plan = RestorePlan.model_validate(PLAN)

    stored = RestorePlan.from_stored(plan.model_dump_json(indent=2).encode())

    assert (stored, stored.digest) == (plan, plan.digest)
