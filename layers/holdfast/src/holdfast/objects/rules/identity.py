"""Check that an API server belongs to the intended cluster. The uid of its namespace kube-system identifies it."""

from collections.abc import Iterator

from holdfast.errors import RefusedError
from holdfast.models.object_restore import ObjectPlan
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.text import sanitize

IDENTITY_NAMESPACE = "kube-system"


def check_identity(cluster_id: str, route: str, uid: str, expected_uid: str, source_uid: str = "") -> Iterator[Finding]:
    """Compare the live `uid` with the one in the cluster's backup. `source_uid` is that of another cluster's backup."""
    hint = (
        f"Store the right kubeconfig: holdfast credentials kubeconfig {cluster_id}. "
        "If the cluster was rebuilt, add --allow cluster_mismatch."
    )
    if uid and expected_uid and uid != expected_uid:
        text = f"{route} is not {cluster_id}: its {IDENTITY_NAMESPACE} has uid {uid}, not {expected_uid}"
        yield refuse("cluster_mismatch", sanitize(text), hint)
    elif uid and uid == source_uid and not expected_uid:
        yield refuse("cluster_mismatch", sanitize(f"{route} is the backup's own cluster, not {cluster_id}"), hint)
    elif not (uid and expected_uid):
        reason = "no backup of it has a readable" if uid else "the kubeconfig's user cannot get"
        text = f"cannot confirm that {route} is {cluster_id}: {reason} namespace {IDENTITY_NAMESPACE}"
        yield warn("cluster_unconfirmed", sanitize(text), "Check the address before you approve.")


def require_planned_cluster(cluster_id: str, plan: ObjectPlan, uid: str, route: str, server: str) -> None:
    """Raise RefusedError `cluster_mismatch` unless this is the cluster that the plan was made for.

    A cluster that was cloned from a snapshot has its original's uid, so the server's address is compared too.
    """
    is_same = uid == plan.cluster_uid if plan.cluster_uid else route == plan.route
    if not is_same or (server and plan.server and server != plan.server):
        raise RefusedError(
            "cluster_mismatch",
            sanitize(f"{route} is not the cluster that the plan was made for ({plan.route})"),
            hint=f"Check the stored kubeconfig: holdfast cluster check {cluster_id}.",
        )
