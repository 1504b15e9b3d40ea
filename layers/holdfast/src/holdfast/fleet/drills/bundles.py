"""Turn the check of a backup's secrets bundles into a drill's check."""

from holdfast.catalogue.bundle_checks import BundleCheck
from holdfast.fleet.drills.rules.verdict import skipped
from holdfast.models.backup import Manifest
from holdfast.models.drill import DrillCheck

BUNDLES = "bundles"
_EXPECTED = "intact secrets bundles"


def drill_check(check: BundleCheck, manifest: Manifest) -> DrillCheck:
    if check.error:
        return DrillCheck(name=BUNDLES, status="failed", expected=_EXPECTED, found=check.error.message)
    if check.unread:
        codes = ", ".join(sorted({error.code for error in check.unread.values()}))
        return skipped(BUNDLES, f"cannot read the secrets bundle of {', '.join(check.unread)} ({codes})")
    nodes = ", ".join(bundle.node for bundle in manifest.bundles)
    return DrillCheck(name=BUNDLES, status="passed", expected=_EXPECTED, found=nodes)
