"""Text about backups through the Kubernetes API."""

from collections.abc import Collection, Mapping, Sequence

from holdfast.common.text.name_lists import join_first, summarize
from holdfast.errors import RefusedError
from holdfast.models.database import ESSENTIAL
from holdfast.models.listing import ApiListing
from holdfast.models.plan import Finding, warn

GAPS_HINT = "Grant the missing permission, or fix the API service or webhook: see docs/distributions/managed.md."
_MAX_REASONS, _MAX_RESOURCES = 5, 8


def describe_gaps(gaps: Mapping[str, Sequence[str]]) -> str:
    """Format `ApiListing.gaps`: "secrets (permission denied), *.shop.example (the API is unavailable)"."""
    return join_first([f"{_by_importance(resources)} ({reason})" for reason, resources in gaps.items()], _MAX_REASONS)


def listing_warnings(listing: ApiListing) -> tuple[str, ...]:
    """Return the manifest's warnings."""
    warnings = []
    if listing.gaps:
        warnings.append(f"the backup is incomplete: could not list {describe_gaps(listing.gaps)}")
    if later := [
        f"{plural}.{api_version.rpartition('/')[0]}".rstrip(".")
        for api_version, plurals in listing.inconsistent.items()
        for plural in plurals
    ]:
        warnings.append(f"listed at a later moment than the other kinds: {summarize(later)}")
    return tuple(warnings)


def gap_warnings(cluster_id: str, resources: Collection[str]) -> tuple[Finding, ...]:
    """Return the warning for objects that are taken from a backup with these gaps."""
    text = f"the backup could not list {_by_importance(resources)}, so such objects may be missing"
    hint = f"Search the other backups: holdfast object find {cluster_id} '*' --kind KIND"
    return (warn("backup_incomplete", text, hint),) if resources else ()


def objects_only_error(subject: str, cluster_id: str, backup: str | None = None) -> RefusedError:
    """Return the refusal of a request that needs etcd. `subject` is a clause that ends in "only"."""
    return RefusedError(
        "objects_only",
        f"{subject} the objects that the Kubernetes API serves, not etcd or the control plane",
        hint=(
            f"Restore the objects: holdfast object restore {cluster_id} {backup or 'latest'} -A --decrypt. For a new "
            "cluster, add --into ID"
        ),
    )


def _by_importance(resources: Collection[str]) -> str:
    """Name the essential resources first, so that Secrets are never among the "46 more"."""
    return join_first(sorted(resources, key=lambda each: (each not in ESSENTIAL, each)), _MAX_RESOURCES)
