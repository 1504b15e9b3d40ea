"""Check that a restore would accept the signature of a cluster's newest backup.

Only a data folder needs this: its key is lost with its machine, while a store keeps the backups.
"""

from holdfast.catalogue.catalog import UNUSABLE_MANIFEST
from holdfast.catalogue.signing import load_signed
from holdfast.errors import HoldfastError, RefusedError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.freshness import Freshness
from holdfast.models.plan import Finding, refuse
from holdfast.runs.services import Services


def with_refused_signature(services: Services, spec: ClusterSpec, freshness: Freshness) -> Freshness:
    """Such a backup may have been forged, so the age of the last genuine one is unknown."""
    finding = freshness.backup_id and _finding(services, spec, freshness.backup_id)
    if not finding:
        return freshness
    state = "unknown" if freshness.state == "fresh" else freshness.state
    return freshness.model_copy(update={"state": state, "findings": (finding, *freshness.findings)})


def _finding(services: Services, spec: ClusterSpec, backup: str) -> Finding | None:
    try:
        state = load_signed(services, spec.id, backup).signature
    except RefusedError as error:
        return refuse(error.code, f"a restore would refuse {backup}: {error.message}", _hint(spec) or error.hint)
    except HoldfastError as error:
        if error.code not in UNUSABLE_MANIFEST:  # other checks report those
            raise
        return None
    if state == "missing":
        text = f"{backup} has no signature, so a restore needs an override"
        return refuse("manifest_unsigned", text, f"Back up again: holdfast backup run {spec.id} --wait")
    return None


def _hint(spec: ClusterSpec) -> str:
    store = spec.storage
    if store is None or store.bucket is None:
        return ""
    source = "/".join(filter(None, (store.bucket, store.folder)))
    return f"If an earlier data folder signed it, check and trust that folder's key: holdfast recover --from {source}"
