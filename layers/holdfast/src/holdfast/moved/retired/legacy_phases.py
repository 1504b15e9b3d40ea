"""Step descriptions that older backup plans stored. Kept only because `backup_phases` is public API."""

from holdfast.models.cluster import ClusterSpec, LockSpec
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import MemberChoice, Phase, Step
from holdfast.planning.lifecycle.retention import describe_retention
from holdfast.planning.naming import MANIFEST, SNAPSHOT, VERIFIED, backup_key, bundle_key
from holdfast.planning.timeouts import snapshot_timeout_s


def backup_phases(
    spec: ClusterSpec,
    backup: str,
    member: MemberChoice,
    size: int,
    surveys: tuple[NodeSurvey, ...] = (),
    *,
    pair: bool = False,
) -> tuple[Phase, ...]:
    """Describe the steps of a backup. `pair` is `BackupPlan.pair`."""
    on_node = bool(member.node)
    snapshot = backup_key(spec.id, backup, SNAPSHOT)
    snapshot_step = _node_snapshot(spec, member, size) if on_node else _stream(member, snapshot, size)
    bundles = tuple(_bundle(spec, survey, backup) for survey in surveys if survey.bundle_paths)
    if pair:
        snapshot_step, bundles = _pair(spec, member, size), (_kept_bundle(spec, member, backup),)
    phases = (
        Phase(name="Started", steps=(_survey(surveys), _choose(member)) if on_node else (_choose(member),)),
        Phase(name="Snapshot", steps=(snapshot_step,)),
        Phase(name="Secrets", steps=bundles),
        Phase(name="Seal", steps=(_seal(snapshot, backup_key(spec.id, backup, MANIFEST)),)),
        Phase(name="Verify", steps=(_verify(snapshot, backup_key(spec.id, backup, VERIFIED)),)),
        Phase(name="Lock", steps=(_lock(spec.lock),) if spec.lock else ()),
        Phase(name="Retain", steps=(_retain(spec),)),
        Phase(name="Finished", steps=(_finish(),)),
    )
    return tuple(phase for phase in phases if phase.steps)


def _survey(surveys: tuple[NodeSurvey, ...]) -> Step:
    return Step(
        name="survey nodes",
        where=", ".join(survey.node for survey in surveys),
        action="read manifests, flags, tools, disk and clock; change nothing",
        done_when="every node has responded or timed out",
        timeout_s=600,
        idempotent=True,
    )


def _node_snapshot(spec: ClusterSpec, member: MemberChoice, size: int) -> Step:
    return Step(
        name="snapshot by node",
        where=member.node,
        action=f"etcdctl snapshot save from {member.endpoint} (about {size} bytes) over {spec.transport.kind}; check, "
        "compress, send to presigned URLs",
        done_when="the node's report matches the store's list of parts, and the upload is complete",
        timeout_s=snapshot_timeout_s(size),
        idempotent=True,
        undo="stop the step, which removes its files; abort the multipart upload",
    )


def _bundle(spec: ClusterSpec, survey: NodeSurvey, backup: str) -> Step:
    return Step(
        name="bundle secrets",
        where=survey.node,
        action=f"tar of {', '.join(survey.bundle_paths)} to {bundle_key(spec.id, backup, survey.node)}",
        done_when="the secrets bucket has the object with the size that the node sent",
        timeout_s=300,
        idempotent=True,
        undo="remove the object",
    )


def _pair(spec: ClusterSpec, member: MemberChoice, size: int) -> Step:
    return Step(
        name="snapshot by script",
        where=member.node,
        action=f"the vendor's script saves the database of {member.endpoint} (about {size} bytes) and the static "
        f"resources over {spec.transport.kind}; check both, compress and upload the database to presigned URLs, "
        "keep the static resources on the node",
        done_when="the script succeeded, it wrote exactly one matching pair, and the database was uploaded intact",
        timeout_s=snapshot_timeout_s(size),
        idempotent=True,
        undo="stop the step, which removes the pair; abort the multipart upload",
    )


def _kept_bundle(spec: ClusterSpec, member: MemberChoice, backup: str) -> Step:
    return Step(
        name="send static resources",
        where=member.node,
        action=f"upload the matching archive unchanged to {bundle_key(spec.id, backup, member.node)}",
        done_when="the secrets bucket has the object with the size that the node sent; the node's copy is removed",
        timeout_s=300,
        idempotent=True,
        undo="remove the object, and the copy on the node",
    )


def _choose(member: MemberChoice) -> Step:
    return Step(
        name="choose member",
        where="every endpoint",
        action=f"Maintenance.Status, Alarm and Cluster.MemberList; {member.reason}",
        done_when="one healthy voting member is chosen",
        timeout_s=120,
        idempotent=True,
    )


def _stream(member: MemberChoice, key: str, size: int) -> Step:
    return Step(
        name="stream snapshot",
        where=member.endpoint,
        action=f"Maintenance.Snapshot of about {size} bytes, compressed, to {key}",
        done_when="the stream matches its SHA-256 trailer, and the store confirmed the parts' checksums",
        timeout_s=900,
        idempotent=True,
        undo="abort the multipart upload, remove the object",
    )


def _seal(snapshot: str, manifest: str) -> Step:
    return Step(
        name="seal",
        where="snapshots bucket",
        action=f"read size, checksum, bbolt metas and revision of {snapshot}; put {manifest} if absent",
        done_when="the manifest exists",
        timeout_s=300,
        idempotent=True,
    )


def _verify(snapshot: str, report: str) -> Step:
    return Step(
        name="verify",
        where="snapshots bucket",
        action=f"download all of {snapshot}, recompute its hash, read every page; put {report}",
        done_when="the results match the manifest",
        timeout_s=900,
        idempotent=True,
    )


def _lock(lock: LockSpec) -> Step:
    return Step(
        name="lock",
        where="both buckets",
        action=f"Object Lock in {lock.mode} mode on every object of the backup, {lock.days} days from the run's start",
        done_when="each object is locked until then, or longer",
        timeout_s=300,
        idempotent=True,
        undo="none: a lock can only be extended",
    )


def _retain(spec: ClusterSpec) -> Step:
    return Step(
        name="retain",
        where="snapshots bucket",
        action=f"keep {describe_retention(spec.retention)}; remove the others and leftovers",
        done_when="every expired backup has been removed",
        timeout_s=300,
        idempotent=True,
    )


def _finish() -> Step:
    return Step(
        name="finish",
        where="control path",
        action="store the report, publish the outcome, release the lease",
        done_when="the outcome is published",
        timeout_s=60,
        idempotent=True,
    )
