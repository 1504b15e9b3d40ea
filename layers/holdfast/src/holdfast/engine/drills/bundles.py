"""Check that a backup's secrets bundles exist and match its manifest."""

import hashlib

from holdfast.errors import DamagedError, PermanentError
from holdfast.models.backup import Manifest
from holdfast.models.drill import DrillCheck
from holdfast.planning.drills.verdict import skipped
from holdfast.storage.base import ObjectReader

BUNDLES = "bundles"
_EXPECTED = "intact secrets bundles"


def check_bundles(secrets: ObjectReader, manifest: Manifest) -> tuple[DrillCheck, PermanentError | None]:
    """Return the check `bundles` and, if it failed, the error that ends the drill."""
    unread: dict[str, str] = {}
    for bundle in manifest.bundles:
        subject = f"the secrets bundle of {bundle.node}"
        try:
            digest = hashlib.sha256(secrets.read(bundle.key)).hexdigest()
        except PermanentError as error:
            if error.code == "object_not_found":
                return _failed(PermanentError(error.code, f"{subject} is gone"))
            unread[bundle.node] = error.code
            continue
        if digest != bundle.object_sha256:
            return _failed(DamagedError("object_sha256_mismatch", f"{subject} does not match the manifest's SHA-256"))
    if unread:
        codes = ", ".join(sorted(set(unread.values())))
        return skipped(BUNDLES, f"cannot read the secrets bundle of {', '.join(unread)} ({codes})"), None
    nodes = ", ".join(bundle.node for bundle in manifest.bundles)
    return DrillCheck(name=BUNDLES, status="passed", expected=_EXPECTED, found=nodes), None


def _failed(error: PermanentError) -> tuple[DrillCheck, PermanentError]:
    return DrillCheck(name=BUNDLES, status="failed", expected=_EXPECTED, found=error.message), error
