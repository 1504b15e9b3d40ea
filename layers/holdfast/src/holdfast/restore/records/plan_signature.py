"""The signature of a restore's plan, which vouches for the plan if its hash in the table is lost.

`plan.sig` is an ECDSA signature (DER) by the key that signs manifests. The signed text starts with a fixed line, so
that neither kind of signature can pass for the other.
"""

import hashlib
import logging

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.signing.public_keys import is_trusted
from holdfast.adapters.storage.base import ObjectReader, read_or_none
from holdfast.common.naming import run_key
from holdfast.errors import HoldfastError
from holdfast.models.signature import SignatureState
from holdfast.runs.services import Services

_SIGNATURE = "plan.sig"
_LOG = logging.getLogger(__name__)


def sign_plan(services: Services, cluster_id: str, run_id: str, plan: bytes) -> None:
    """Sign a plan, if the installation has a key. A failure is only logged: it must not block a restore."""
    try:
        if (key := services.signing.key) is not None:
            signature = key.sign(_digest(plan))
            object_key = run_key(cluster_id, run_id, _SIGNATURE)
            services.writer.put(object_key, signature, content_type="application/octet-stream")
    except HoldfastError as error:
        _LOG.warning("warning: the plan of %s is not signed: %s", run_id, error.message)


def plan_signature(
    reader: ObjectReader, signing: Signing, cluster_id: str, run_id: str, plan: bytes
) -> SignatureState | None:
    """Return the state of a plan's signature, or None if there is one that no trusted key made for this plan."""
    if not signing.is_required:
        return "unchecked"
    signature = read_or_none(reader, run_key(cluster_id, run_id, _SIGNATURE))
    if signature is None:
        return "missing"
    return "valid" if is_trusted(signing, _digest(plan), signature) else None


def _digest(plan: bytes) -> bytes:
    return hashlib.sha256(b"holdfast-plan-1\n" + plan).digest()
