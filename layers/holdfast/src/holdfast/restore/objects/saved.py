"""The saved copies of the objects that a run overwrites.

They are stored with the run, as `overwritten/N.objects` in the snapshots bucket. The API server returns objects
decrypted, so Secrets and whatever the backup holds encrypted go into the secrets bucket instead, under the same key.
"""

import hashlib
import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, Literal

from holdfast.common.naming import run_key
from holdfast.errors import RefusedError, none_on
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.masking import holds_secrets
from holdfast.formats.kubernetes.stored import StoredObject
from holdfast.models.base import StoredModel
from holdfast.models.restore import ChangeRun
from holdfast.models.run import RunRecord
from holdfast.objects.live.cluster import Object
from holdfast.objects.rules.candidates import Candidate, candidate_of, restore_order
from holdfast.restore.objects.selection import Selection
from holdfast.restore.records.run_state import load_and_check_hash, put_with_hash, run_of
from holdfast.runs.services import Services

_FOLDER = "overwritten/"


class _Copy(StoredModel):
    key: tuple[str, str, str]
    kind: str
    api_version: str
    with_status: bool  # the status is an ordinary field, which the run overwrites too
    content: dict[str, Any] | None  # None if it is in the secrets bucket


class _Copies(StoredModel):
    schema_version: Literal[1] = 1
    objects: tuple[_Copy, ...]
    secrets_sha256: str = ""  # of the file in the secrets bucket, if there is one


def file_name(number: int) -> str:
    return f"{_FOLDER}{number}.objects"  # not *.json, which auditors may read


def save_copies(services: Services, run: ChangeRun, number: int, objects: Sequence[tuple[Candidate, Object]]) -> None:
    """Store the live objects that these candidates are about to overwrite."""
    name = file_name(number)
    plain: list[_Copy] = []
    secret: list[_Copy] = []
    for candidate, live in objects:
        with_status = "status" in candidate.manifest
        copy = _Copy(
            key=candidate.key, kind=live["kind"], api_version=live["apiVersion"], with_status=with_status, content=live
        )
        if candidate.encryption or holds_secrets(live):
            secret.append(copy)
            copy = copy.model_copy(update={"content": None})
        plain.append(copy)
    sha256 = ""
    if secret:
        body = _Copies(objects=tuple(secret)).model_dump_json().encode()
        services.secrets_writer.put(run_key(run.cluster_id, run.run_id, name), body)
        sha256 = hashlib.sha256(body).hexdigest()
    put_with_hash(services, run, name, _Copies(objects=tuple(plain), secrets_sha256=sha256).model_dump_json().encode())


def select_copies(services: Services, record: RunRecord, *, with_secrets: bool) -> Selection:
    """Return a run's saved copies. Without `with_secrets`, those in the secrets bucket count as encrypted.

    Raises RefusedError `nothing_to_restore` if there are none, and `plan_changed` if one was modified.
    """
    copies: dict[tuple[str, str, str], _Copy] = {}
    digest = hashlib.sha256()
    for name, body in _files(services, record):
        digest.update(hashlib.sha256(body).digest())
        stored = _Copies.model_validate_json(body)
        copies |= {each.key: each for each in stored.objects}
        if with_secrets and stored.secrets_sha256:
            copies |= {each.key: each for each in _secrets(services, record, name, stored.secrets_sha256)}
    if not copies:
        hint = f"To see what it did: holdfast restore status {record.run_id}"
        raise RefusedError("nothing_to_restore", f"the run {record.run_id} has saved no overwritten objects", hint=hint)
    return Selection(tuple(sorted(map(_candidate, copies.values()), key=restore_order)), digest.hexdigest(), 0)


def _files(services: Services, record: RunRecord) -> Iterator[tuple[str, bytes]]:
    """Yield the files whose hashes the run's record has. One is missing if the function died while storing it."""
    for name in sorted(each for each in record.bound if each.startswith(_FOLDER)):
        body = none_on("object_not_found", lambda: load_and_check_hash(services, run_of(record), name, record))  # noqa: B023
        if body:
            yield name, body


def _secrets(services: Services, record: RunRecord, name: str, sha256: str) -> tuple[_Copy, ...]:
    key = run_key(record.cluster_id, record.run_id, name)
    body = services.secrets_reader.read(key)
    if hashlib.sha256(body).hexdigest() != sha256:
        text = f"{key} in the secrets bucket was modified after Holdfast stored it"
        raise RefusedError(
            "plan_changed", text, hint="Check who wrote to the backups, and restore the original version."
        )
    return _Copies.model_validate_json(body).objects


def _candidate(copy: _Copy) -> Candidate:
    key = ParsedKey(*copy.key)
    if copy.content is None:
        return Candidate(key, copy.kind, copy.api_version, encryption="secrets bucket", requested_by_name=True)
    candidate = candidate_of(StoredObject(b"", 0, json.dumps(copy.content).encode()), key)
    status = {"status": copy.content.get("status") or {}} if copy.with_status else {}
    return replace(candidate, manifest=candidate.manifest | status, requested_by_name=True)
