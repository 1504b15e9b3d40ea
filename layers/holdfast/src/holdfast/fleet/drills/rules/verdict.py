"""Derive a drill's result and next step from its checks and errors.

A drill that is killed or runs out of disk, memory or time three times is `inconclusive`.
"""

from collections.abc import Mapping

from holdfast.common.text.name_lists import join_first
from holdfast.common.times import target_options
from holdfast.errors import DamagedError
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.drill import DrillCheck, DrillResult
from holdfast.models.run import ErrorInfo

# These errors do not mean that the data is damaged. The drill still counts as failed, because a real restore would
# refuse the backup.
_UNUSABLE = ("manifest_signature_invalid", "backup_of_other_cluster", "backup_plan_changed", "server_token_missing")
_OUT_OF_RESOURCES = ("drill_too_large", "drill_disk_full", "drill_killed", "drill_timeout")
_DELETE_KEYS = "If the cluster cannot list these objects either, delete their keys with etcdctl."
# Failed checks whose cause lies in the cluster, so that a new backup alone would fail too. By name and cause.
_ADVICE = {
    ("health", "no_space"): (
        "Free up space in etcd, and disarm the alarm: etcdctl alarm disarm. A cluster restored from this backup "
        "also needs that."
    ),
    ("decryption", ""): "Add the key to the cluster's EncryptionConfiguration, or replace the objects that need it.",
    ("values", "no_objects"): (
        "Check that the cluster file names the right etcd. For an etcd without Kubernetes, set `driver: other`."
    ),
    ("values", "unknown_version"): (
        "Add that version to the CustomResourceDefinition, if there is one, or delete the key with etcdctl."
    ),
    ("values", ""): _DELETE_KEYS,
    ("lists", ""): _DELETE_KEYS,
}


def compare(name: str, expected: object, actual: object) -> DrillCheck:
    status = "passed" if expected == actual else "failed"
    return DrillCheck.model_validate({"name": name, "status": status, "expected": str(expected), "found": str(actual)})


def skipped(name: str, reason: str) -> DrillCheck:
    return DrillCheck(name=name, status="skipped", found=reason)


def compare_counts(expected: Mapping[str, int], actual: Mapping[str, int]) -> DrillCheck:
    """Compare object counts by resource. A failed check names the resources that differ."""
    differing = [name for name, count in expected.items() if actual[name] != count]

    def describe(counts: Mapping[str, int]) -> str:
        if differing:
            return join_first([f"{counts[name]} {name}" for name in differing], 5)
        return f"{sum(expected.values())} in {len(expected)} resources"

    return compare("objects", describe(expected), describe(actual))


def result_of(error: ErrorInfo | None) -> DrillResult:
    if error is None:
        return "passed"
    return "failed" if error.family == DamagedError.family or error.code in _UNUSABLE else "inconclusive"


def next_step(
    error: ErrorInfo,
    cluster_id: str,
    drill_id: str,
    backup_id: str | None,
    *,
    target: RecoveryTarget | None = None,
    check: DrillCheck | None = None,
) -> str:
    """Return the hint for the error that ended a drill. `check` is the check that failed, if any."""
    rerun = f"holdfast drill run {cluster_id} {target_options(target) if target else backup_id or 'latest'}"
    if error.code in _OUT_OF_RESOURCES:
        return f"Run the drill on a Linux machine with more disk, memory or time: {rerun} --here"
    if error.code in ("drill_apiserver_failed", "drill_restore_failed"):
        return f"Read the log: holdfast drill show {cluster_id} {drill_id} --log"
    if target and error.family == DamagedError.family:
        return (
            f"To see whether the backups are affected too: holdfast drill run {cluster_id} --wait. "
            f"Then take a new one, and test a later point: holdfast backup run {cluster_id} --wait"
        )
    if error.code == "drill_check_failed" and check and (advice := _ADVICE.get((check.name, check.cause))):
        return f"{advice} Then take a new backup: holdfast backup run {cluster_id} --wait"
    if error.family == DamagedError.family:
        return (
            f"Take a new backup and test it: holdfast backup run {cluster_id} --wait && holdfast drill run {cluster_id}"
        )
    return error.hint or f"Run the drill again: {rerun}"
