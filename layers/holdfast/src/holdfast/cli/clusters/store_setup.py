"""Test a cluster's store before `cluster apply` uses it on a data folder, and keep the access keys that work."""

import json
import os
import secrets
from collections.abc import Sequence

from pydantic import SecretStr

from holdfast.adapters.storage.probing import StoreProbe
from holdfast.backup.preflight.check import probe_store
from holdfast.cli.context import Session
from holdfast.cli.output.render import print_note
from holdfast.common.text.name_lists import join_all
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding
from holdfast.models.storage import StorageSpec, StoreKeys
from holdfast.runtime.wiring.account import configured_keys

_KEY_ERRORS = ("storage_credentials", "storage_access_denied")
# `cluster check` shows the other warnings, which are advice on the bucket's settings.
_SHOWN_WARNINGS = ("store_plain_http", "store_region_differs", "store_clock_off", "store_lock_default")


def set_up_stores(session: Session, specs: Sequence[ClusterSpec], *, dry_run: bool) -> None:
    """Raise RefusedError with all problems of the first new store that has any.

    A store that is already in use only gets warnings, so that its outage blocks no other change to the file.
    """
    for spec in specs:
        if not (spec.storage and spec.storage.bucket):
            continue
        findings = _probe_and_keep_keys(session, spec, spec.storage, dry_run=dry_run)
        problems = _problems(findings)
        if problems and _is_new(session, spec):
            raise _refusal(spec, problems)
        for finding in (*problems, *(finding for finding in findings if finding.code in _SHOWN_WARNINGS)):
            print_note(f"warning: {spec.id}: {finding.text}")
            print_note(f"hint: {finding.hint}")


def _probe_and_keep_keys(
    session: Session, spec: ClusterSpec, storage: StorageSpec, *, dry_run: bool
) -> Sequence[Finding]:
    """Use the stored keys. If they are missing or rejected, try those of the AWS profile or variables."""
    services = session.folder.services
    if missing := [name for name in storage.secret_names if not services.secret_writer.exists(name)]:
        return _store_first_keys(session, spec, storage, missing, dry_run=dry_run)
    findings = _probe(services.store_probe, spec, storage)
    is_rejected = any(finding.code in _KEY_ERRORS for finding in findings)
    # The default profile may have an administrator's keys, so it replaces none.
    has_chosen_keys = session.options.profile or any(map(os.environ.get, ("AWS_PROFILE", "AWS_ACCESS_KEY_ID")))
    if dry_run or not (storage.secret_names and is_rejected and has_chosen_keys):
        return findings
    keys, origin = configured_keys(session.options.profile)
    if keys is None:
        return findings
    with_new_keys = _probe(services.probe_with(keys), spec, storage)
    if _problems(with_new_keys):
        return findings
    _keep(session, storage.secret_names, keys, origin)
    return with_new_keys


def _store_first_keys(
    session: Session, spec: ClusterSpec, storage: StorageSpec, names: Sequence[str], *, dry_run: bool
) -> Sequence[Finding]:
    services = session.folder.services
    keys, origin = configured_keys(session.options.profile)
    if keys is None:
        raise PermanentError(
            "secret_not_found",
            f"there are no permanent access keys for the bucket {storage.bucket}",
            hint="Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or pass --profile NAME, and repeat the command.",
        )
    findings = _probe(services.probe_with(keys), spec, storage)
    if problems := _problems(findings):
        raise _refusal(spec, problems, origin)
    if dry_run:
        services.credentials.assume(names, _secret(keys))
        print_note(f"would store the access keys from {origin} as {join_all(names)}")
    else:
        _keep(session, names, keys, origin)
    return findings


def _keep(session: Session, names: Sequence[str], keys: StoreKeys, origin: str) -> None:
    for name in names:
        session.secret_writer().put(name, _secret(keys), replace=True)
    print_note(f"stored the access keys from {origin} as {join_all(names)}")


def _problems(findings: Sequence[Finding]) -> list[Finding]:
    return [finding for finding in findings if finding.level == "refuse"]


def _probe(probe: StoreProbe, spec: ClusterSpec, storage: StorageSpec) -> tuple[Finding, ...]:
    return probe_store(probe, spec, storage, f"check-{secrets.token_hex(6)}")


def _is_new(session: Session, spec: ClusterSpec) -> bool:
    registered = session.services.clusters.readable()[0]
    return all((other.id, other.storage, other.lock) != (spec.id, spec.storage, spec.lock) for other in registered)


def _refusal(spec: ClusterSpec, problems: Sequence[Finding], origin: str = "") -> RefusedError:
    keys = f" with the access keys from {origin}" if origin else ""
    lines = [f"the store of {spec.id} does not work{keys}, so nothing was changed:"]
    lines += [f"  {problem.text} [{problem.code}]" for problem in problems]
    hints = dict.fromkeys(problem.hint for problem in problems if problem.hint)
    return RefusedError("store_unusable", "\n".join(lines), hint="\n".join(hints))


def _secret(keys: StoreKeys) -> SecretStr:
    return SecretStr(json.dumps({"access_key": keys.access_key, "secret_key": keys.secret_key.get_secret_value()}))
