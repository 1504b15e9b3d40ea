"""Registering and removing clusters. A cluster's spec and schedules change together or not at all."""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import nullcontext, suppress
from typing import Literal

from pydantic import Field

from holdfast.adapters.state.failures import NotRegisteredError
from holdfast.catalogue.catalog import UNUSABLE_MANIFEST, load_manifest, newest_verified
from holdfast.catalogue.last_plan import shared_nodes, with_known_machines
from holdfast.common.schedules.groups import is_group_leader, refuse_second_group_schedule, skipped_member_warnings
from holdfast.common.schedules.schedule import continuous_requests, schedule_request, watch_request
from holdfast.continuous.pauses import note_resume
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError, RefusedError, TransientError
from holdfast.fleet.registry.lookup import look_up_clusters, recorded_spec
from holdfast.fleet.registry.rules.own_ssh import own_ssh_refusal
from holdfast.fleet.registry.rules.protections import Weakening, weakened_protections
from holdfast.fleet.registry.rules.quote import quote
from holdfast.fleet.registry.unfinished import refuse_unfinished, registration_lease
from holdfast.fleet.status.rules.schedule_warnings import schedule_warnings
from holdfast.formats.kubernetes.difference import changed_fields
from holdfast.models.base import Model
from holdfast.models.cluster import ClusterSpec
from holdfast.models.schedule import CONTINUOUS_PURPOSES, Purpose, ScheduleRequest
from holdfast.runs.audit.recording import record_configuration, record_if_unrecorded
from holdfast.runs.rules.cluster_target import same_target
from holdfast.runs.rules.storage_locations import overlap_candidates, overlapping_cluster, storage_locations
from holdfast.runs.services import Services


class ApplyResult(Model):
    """The result of applying a spec. `watch` is the version watch's schedule; `warnings` are likely mistakes."""

    cluster_id: str
    change: Literal["created", "updated", "unchanged"]
    schedule: ScheduleRequest | None
    watch: ScheduleRequest | None = None
    warnings: tuple[str, ...] = ()
    # The protections that the spec turns off or shortens.
    weakened: tuple[Weakening, ...] = ()
    # The estimated cost of continuous backup, in US dollars.
    monthly_cost: float | None = Field(default=None, exclude_if=lambda value: value is None)
    # What that estimate leaves out, and the charges for commands on hybrid nodes.
    cost_notes: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # How the schedules in EventBridge differ from those of the stored spec. Applying a spec repairs them.
    drift: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)


def apply_cluster(
    services: Services,
    spec: ClusterSpec,
    *,
    replace: bool = False,
    abandon: str = "",
    check_credentials: bool = True,
    recovering: bool = False,
    together: Sequence[ClusterSpec] = (),
) -> ApplyResult:
    """Store a spec and update its schedules. `check_credentials` reads its secrets, to catch a wrong secret name.

    Unless `replace` is set, raises RefusedError `cluster_exists` if the id belongs to a different cluster, and
    `storage_moved` if the storage location has changed. Also raises `storage_shared` if two clusters' objects would
    overlap, and `cluster_at_work` if nodes or storage change during an unfinished run. `abandon` names a failed run to
    ignore. Unless `replace` or `recovering` is set, raises RefusedError `cluster_lost` if the table has lost the
    cluster, and the spec is weaker than its recorded one or describes another cluster. `together` are the specs that
    the same command applies: they are checked against in place of their stored versions.
    """
    before, spec, result = _check_spec(
        services, spec, replace=replace, check_credentials=check_credentials, recovering=recovering, together=together
    )
    # Registering a new id takes no lease, so that a removed cluster can be registered again even if it has an
    # unfinished run. That run may need the spec in order to finish.
    target_changed = before is not None and not same_target(before, spec)
    with registration_lease(services, spec.id, abandon=abandon) if target_changed else nullcontext():
        note_resume(services, before, spec)
        if recovering:  # pause first: after an interruption, the next recovery skips a cluster that is registered
            _apply_schedules(services, before, spec, result)
        instances = with_known_machines(services, spec).transport.instances if spec.transport.open_tags else {}
        # If the same id is registered concurrently, the first spec wins.
        services.clusters.put(spec, replace=replace or before is not None, instances=instances or None)
        try:
            if not recovering:
                _apply_schedules(services, before, spec, result)
        except HoldfastError:
            _roll_back(services, spec.id, before)
            with suppress(HoldfastError):  # report the first error
                _apply_continuous(services, spec, before)
            raise
    if before != spec:
        record_configuration(services, spec.id, spec, created=before is None, recovered=recovering)
    else:
        record_if_unrecorded(services, spec.id, spec)
    if services.folder and not recovering:
        services.folder.note_applied_file(spec.id)
    return result


def preview_apply(
    services: Services,
    spec: ClusterSpec,
    *,
    replace: bool = False,
    abandon: str = "",
    together: Sequence[ClusterSpec] = (),
) -> tuple[ApplyResult, tuple[str, ...]]:
    """Return what `apply_cluster` would return, and the fields that would change, without storing anything.

    Raises the same errors, except for a running backup: only taking the lease would reveal one.
    """
    before, spec, result = _check_spec(services, spec, replace=replace, check_credentials=True, together=together)
    if before is None:
        return result, ()
    if not same_target(before, spec):
        refuse_unfinished(services, spec.id, abandon=abandon)
    return result, tuple(changed_fields(before.model_dump(mode="json"), spec.model_dump(mode="json")))


def _check_spec(
    services: Services,
    spec: ClusterSpec,
    *,
    replace: bool,
    check_credentials: bool,
    recovering: bool = False,
    together: Sequence[ClusterSpec] = (),
) -> tuple[ClusterSpec | None, ClusterSpec, ApplyResult]:
    """Return the stored spec, if any, the spec to store in its place, and the result of doing so."""
    if spec.transport.uses_own_ssh and services.folder is None:
        raise own_ssh_refusal()
    if services.folder is None:
        check_storage_for_aws(spec)
    before = _stored_spec(services, spec.id, replace=replace)
    spec = _keep_window(before, spec)
    request, watch = schedule_request(spec), watch_request(spec)
    unchecked = _check_secrets(services, spec) if check_credentials else ()
    if before is not None and not replace:
        _refuse_different_cluster(before, spec)
        _refuse_moved_storage(before, spec)
    if before is not None and before.continuous is None and spec.continuous is not None:
        _refuse_sqlite(services, spec.id)
    # Another cluster's unreadable spec must not block this one.
    others, unreadable = services.clusters.readable()
    fleet = list({each.id: each for each in (*others, *together)}.values())
    _refuse_conflicts(fleet, spec)
    change, with_machines = _change(before, spec), with_known_machines(services, spec)
    warnings = (
        *schedule_warnings(spec),
        *skipped_member_warnings(fleet, spec),
        *shared_nodes(services, fleet).warnings(with_machines),
        *unchecked,
    )
    weakened = weakened_protections(before, spec, fleet, now=services.clock(), former=others) if before else ()
    if before is None and not recovering:
        weakened, notes = _compare_with_trail(services, spec, others, unreadable, replace=replace)
        warnings += notes
    cost = quote(with_machines)
    result = ApplyResult(
        cluster_id=spec.id,
        change=change,
        schedule=request,
        watch=watch,
        warnings=warnings,
        weakened=weakened,
        monthly_cost=cost.continuous,
        cost_notes=cost.notes,
        drift=tuple(_drift(services, before)) if before else (),
    )
    return before, spec, result


def check_storage_for_aws(spec: ClusterSpec) -> None:
    """Raise InvalidInputError `cluster_spec_invalid` for storage settings that only a data folder accepts."""
    hint = "Correct the file (docs/reference/storage.md), or use a data folder: --data FOLDER"
    if spec.own_snapshots and spec.own_snapshots.allow_http:
        text = f"{spec.id}: own_snapshots: allow_http needs a data folder"
        raise InvalidInputError("cluster_spec_invalid", text, hint=hint)
    if spec.storage and spec.storage.problem_on_aws:
        raise InvalidInputError("cluster_spec_invalid", f"{spec.id}: storage: {spec.storage.problem_on_aws}", hint=hint)


def check_together(specs: Sequence[ClusterSpec]) -> None:
    """Check files against each other, without AWS. Raises RefusedError `storage_shared` or `group_scheduled`."""
    overlapping = overlap_candidates(specs)
    leaders = Counter(spec.group for spec in specs if is_group_leader(spec))
    for spec in specs:
        if spec.id in overlapping or (is_group_leader(spec) and leaders[spec.group] > 1):
            _refuse_conflicts(specs, spec)


def _refuse_conflicts(fleet: Sequence[ClusterSpec], spec: ClusterSpec) -> None:
    _refuse_overlap(fleet, spec)
    refuse_second_group_schedule(fleet, spec)


def _check_secrets(services: Services, spec: ClusterSpec) -> tuple[str, ...]:
    """Read the cluster's secrets. A pipeline should not be able to, so a denial is only a warning."""
    for name, read in secret_readers(services, spec):
        try:
            read(name)
        except PermanentError as error:
            if error.code != "secret_access_denied" or services.folder is not None:
                raise
            return (
                "the secrets were not checked, because you may not read them. To see if they exist: holdfast doctor",
            )
    return ()


def _drift(services: Services, stored: ClusterSpec) -> Iterator[str]:
    try:
        wanted: dict[Purpose, ScheduleRequest | None] = {
            "backup": schedule_request(stored),
            "version-watch": watch_request(stored),
        }
    except InvalidInputError:  # an earlier release accepted this schedule, and the new file replaces it
        return
    for purpose, request in (wanted | {each.purpose: each for each in continuous_requests(stored)}).items():
        actual = services.schedules.get(stored.id, purpose)
        if actual == request:
            continue
        if actual is None:
            yield f"the {purpose} schedule is missing from EventBridge, or starts another function"
        elif request is None:
            yield f"EventBridge has a {purpose} schedule that the registered file lacks"
        else:
            fields = ", ".join(changed_fields(request.model_dump(), actual.model_dump()))
            yield f"the {purpose} schedule was changed in EventBridge: {fields}"


def _compare_with_trail(
    services: Services, spec: ClusterSpec, others: Sequence[ClusterSpec], unreadable: Collection[str], *, replace: bool
) -> tuple[tuple[Weakening, ...], tuple[str, ...]]:
    """Compare a spec that is not in the table with the one that was recorded for its id, whose backups it inherits.

    Return the weakened protections and warnings.
    """
    try:
        registration = look_up_clusters(services, {*(each.id for each in others), *unreadable}, spec.id)[spec.id]
    except HoldfastError as error:
        if isinstance(error, TransientError) and not replace:
            raise
        return (), (f"could not check whether the table has lost {spec.id}: {error.message}",)
    recorded = recorded_spec(services, registration)
    weakened = weakened_protections(recorded, spec, others, now=services.clock()) if recorded else ()
    if registration.state != "lost":
        # Everything else ended with the removal.
        return tuple(each for each in weakened if each.field.startswith("retention")), ()
    differences = [f"{each.field}: {each.text}" for each in weakened]
    if recorded and (field := _changed_identity(recorded, spec)):
        differences.insert(0, f"the {field} changed")
    if differences and not replace:
        raise RefusedError(
            "cluster_lost",
            f"the table has lost {spec.id}, and this file differs from the one that `holdfast recover` would register: "
            + "; ".join(differences),
            hint="Bring it back: holdfast recover --save-files clusters. To use this file anyway, pass --replace.",
        )
    compared = "" if recorded else ", and its recorded file is unreadable, so this one was not compared with it"
    return weakened, (f"the table had lost {spec.id}{compared}. To bring back whatever else it lost: holdfast recover",)


def _refuse_sqlite(services: Services, cluster_id: str) -> None:
    """Refuse continuous backup if the newest backup shows that the cluster has no etcd."""
    backup = newest_verified(services.reader, cluster_id)
    try:
        is_sqlite = backup is not None and load_manifest(services.reader, cluster_id, backup)[0].snapshot.sqlite
    except HoldfastError as error:
        if error.code not in UNUSABLE_MANIFEST:
            raise
        return  # a damaged backup must not block the file that resumes the backups
    if is_sqlite:
        raise RefusedError(
            "continuous_needs_etcd",
            f"continuous backup watches etcd, but the newest backup of {cluster_id} is of an SQLite database",
            hint="Use a more frequent schedule. If the server now runs etcd, first take a backup: "
            f"holdfast backup run {cluster_id} --wait",
        )


def _refuse_overlap(others: Sequence[ClusterSpec], spec: ClusterSpec) -> None:
    """Refuse a storage folder that overlaps another cluster's objects."""
    other = overlapping_cluster(spec, others)
    if other is not None:
        raise RefusedError(
            "storage_shared",
            f"the objects of {spec.id} and {other.id} would overlap in the bucket",
            hint="Choose a different storage.folder for one of them.",
        )


def secret_readers(services: Services, spec: ClusterSpec) -> Iterator[tuple[str, Callable[[str], object]]]:
    """Yield the name of each secret that a cluster needs, with the function that reads it."""
    credentials, transport = services.credentials, spec.transport
    for name in transport.ssh_secrets:
        yield name, credentials.ssh_key
    if transport.api_secret:
        yield transport.api_secret, credentials.kubernetes
    if transport.own_api_secret not in (None, transport.api_secret):
        yield str(transport.own_api_secret), credentials.kubernetes
    if transport.etcd_secret:
        yield transport.etcd_secret, credentials.etcd_tls
    if spec.capture_transport is not None:
        yield str(spec.capture_transport.etcd_secret), credentials.etcd_tls
        if spec.capture_transport.api_secret:
            yield spec.capture_transport.api_secret, credentials.kubernetes
    for name in spec.storage.secret_names if spec.storage else ():
        yield name, credentials.store_keys
    if spec.own_snapshots is not None and spec.own_snapshots.credentials:
        yield spec.own_snapshots.credentials, credentials.store_keys


def _stored_spec(services: Services, cluster_id: str, *, replace: bool) -> ClusterSpec | None:
    """Return the stored spec, or None. With `replace`, an unreadable spec is treated as missing."""
    absent = {"cluster_unknown", "cluster_unreadable"} if replace else {"cluster_unknown"}
    try:
        return services.clusters.get(cluster_id)
    except PermanentError as error:
        if error.code not in absent:
            raise
        return None


def _keep_window(before: ClusterSpec | None, spec: ClusterSpec) -> ClusterSpec:
    """Keep a registered schedule's flexible window from widening, unless the file sets `flexible_minutes`.

    That field defaulted to 0 in the first release, and now has a default that depends on the schedule. Reapplying an
    old file would otherwise widen the window and delay the backups.
    """
    current, wanted = before.schedule if before else None, spec.schedule
    if current is None or wanted is None or "flexible_minutes" in wanted.model_fields_set:
        return spec
    minutes = min(current.flexible_minutes, wanted.flexible_minutes)
    return spec.model_copy(update={"schedule": wanted.model_copy(update={"flexible_minutes": minutes})})


def _changed_identity(before: ClusterSpec, spec: ClusterSpec) -> str:
    """Return the field which shows that `spec` describes another cluster, or ""."""
    if before.driver != spec.driver:
        return "driver"
    if spec.transport.open_tags and before.transport.aws_place != spec.transport.aws_place:
        return "region or account"
    return "" if set(before.transport.addresses) & set(spec.transport.addresses) else "endpoints"


def _refuse_different_cluster(before: ClusterSpec, spec: ClusterSpec) -> None:
    if not (changed_field := _changed_identity(before, spec)):
        return
    raise RefusedError(
        "cluster_exists",
        f"id {spec.id} belongs to a different cluster ({changed_field} changed); sharing an id would mix their backups",
        hint="Choose another id, or pass --replace if the same cluster has moved.",
    )


def _refuse_moved_storage(before: ClusterSpec, spec: ClusterSpec) -> None:
    """Refuse a new storage location, because existing backups would no longer be found."""
    if storage_locations(before) == storage_locations(spec):
        return
    raise RefusedError(
        "storage_moved",
        f"the storage location of {spec.id} has changed, so its existing backups would no longer be found",
        hint="Copy them to the new location, then pass --replace.",
    )


def _apply_schedules(services: Services, before: ClusterSpec | None, spec: ClusterSpec, result: ApplyResult) -> None:
    _apply_schedule(services, spec.id, "version-watch", result.watch)
    _apply_continuous(services, before, spec)
    _apply_schedule(services, spec.id, "backup", result.schedule)


def _apply_schedule(services: Services, cluster_id: str, purpose: Purpose, request: ScheduleRequest | None) -> None:
    """Update a schedule only if it differs, because an update may restart the interval of a rate schedule."""
    if request is None:
        services.schedules.remove(cluster_id, purpose)
    elif services.schedules.get(cluster_id, purpose) != request:
        services.schedules.apply(request)


def _apply_continuous(services: Services, before: ClusterSpec | None, spec: ClusterSpec | None) -> None:
    """Change the schedules of continuous backup. Makes no request if neither spec has any."""
    wanted = {each.purpose: each for each in (continuous_requests(spec) if spec else ())}
    for request in continuous_requests(before) if before else ():
        if request.purpose not in wanted:
            services.schedules.remove(request.cluster_id, request.purpose)
    for request in wanted.values():
        _apply_schedule(services, request.cluster_id, request.purpose, request)


def _roll_back(services: Services, cluster_id: str, before: ClusterSpec | None) -> None:
    if before is None:
        services.clusters.remove(cluster_id)
        with suppress(HoldfastError):  # a version watch without a spec does nothing
            services.schedules.remove(cluster_id, "version-watch")
    else:
        services.clusters.put(before, replace=True)
        with suppress(HoldfastError):  # report the first error; applying the file again repairs the schedule
            _apply_schedule(services, cluster_id, "version-watch", watch_request(before))


def _change(before: ClusterSpec | None, spec: ClusterSpec) -> Literal["created", "updated", "unchanged"]:
    if before is None:
        return "created"
    return "unchanged" if before == spec else "updated"


def remove_cluster(services: Services, cluster_id: str, *, abandon: str = "") -> None:
    """Remove a cluster's schedules, then its spec. Its backups are kept. Removing a lost cluster clears its finding.

    Raises PermanentError `cluster_unknown` or RefusedError `cluster_at_work`.
    """
    with registration_lease(services, cluster_id, abandon=abandon):
        spec = _stored_spec(services, cluster_id, replace=True)
        if spec is None or spec.continuous is not None:
            for purpose in CONTINUOUS_PURPOSES:
                services.schedules.remove(cluster_id, purpose)
        services.schedules.remove(cluster_id, "version-watch")
        services.schedules.remove(cluster_id)
        if not services.clusters.remove(cluster_id) and not _is_lost(services, cluster_id):
            raise _not_registered(cluster_id)
    record_configuration(services, cluster_id, None)


def removal_warnings(services: Services, cluster_id: str) -> tuple[str, ...]:
    """Name the clusters whose backups this cluster's schedule starts."""
    specs = services.clusters.readable()[0]
    spec = next((each for each in specs if each.id == cluster_id and is_group_leader(each)), None)
    if spec is None:
        return ()
    others = [each for each in specs if each.id != cluster_id]
    weakened = weakened_protections(spec, spec.model_copy(update={"schedule": None}), others, now=services.clock())
    return tuple(each.text for each in weakened if each.field == "schedule.group")


def check_removal(services: Services, cluster_id: str, *, abandon: str = "") -> None:
    """Raise the errors of `remove_cluster`, except for a running backup, without removing anything."""
    refuse_unfinished(services, cluster_id, abandon=abandon)
    specs, unreadable = services.clusters.readable()
    is_stored = cluster_id in (*(spec.id for spec in specs), *unreadable)
    if not is_stored and not _is_lost(services, cluster_id):
        raise _not_registered(cluster_id)


def _is_lost(services: Services, cluster_id: str) -> bool:
    """Return whether a cluster that is not in the table is lost."""
    return bool(cluster_id) and look_up_clusters(services, set(), cluster_id)[cluster_id].state == "lost"


def _not_registered(cluster_id: str) -> PermanentError:
    text, hint = f"no cluster {cluster_id} is registered", "List the clusters: holdfast cluster list"
    return NotRegisteredError("cluster_unknown", text, hint=hint, cluster_ids=[cluster_id])
