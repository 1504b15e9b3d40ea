"""Read a backup's secrets bundles back, and record the result in `bundle-damaged.json`.

A damaged bundle leaves the snapshot usable: a restore then takes the nodes' files from another backup.
"""

import hashlib
import logging
from dataclasses import dataclass, field

from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import file_sizes
from holdfast.catalogue.damage import report_bundle_damage
from holdfast.catalogue.evidence import withdraw_evidence
from holdfast.common.naming import BUNDLE_DAMAGED, MANIFEST, bundle_owner
from holdfast.errors import DamagedError, HoldfastError, PermanentError
from holdfast.models.backup import DamageFinder, Manifest
from holdfast.runs.services import Services

_LOG = logging.getLogger(__name__)


@dataclass(frozen=True)
class BundleCheck:
    """By node: the error of each bundle that is `damaged` or gone, and of each that is `unread`."""

    damaged: dict[str, PermanentError] = field(default_factory=dict)
    unread: dict[str, PermanentError] = field(default_factory=dict)

    @property
    def error(self) -> PermanentError | None:
        return next(iter(self.damaged.values()), None)


def read_bundles(secrets: ObjectReader, manifest: Manifest) -> BundleCheck:
    """Compare each bundle with its hash in the manifest. Raises TransientError."""
    check = BundleCheck()
    hint = f"Take a backup with sound bundles: holdfast backup run {manifest.cluster_id} --wait"
    for bundle in manifest.bundles:
        subject = f"the secrets bundle of {bundle.node}"
        try:
            is_intact = hashlib.sha256(secrets.read(bundle.key)).hexdigest() == bundle.object_sha256
        except DamagedError:  # it is encrypted, and fails its authentication
            is_intact = False
        except PermanentError as error:
            if error.code == "object_not_found":
                check.damaged[bundle.node] = PermanentError(error.code, f"{subject} is gone", hint=hint)
            else:
                check.unread[bundle.node] = error
            continue
        if not is_intact:
            text = f"{subject} does not match the manifest's SHA-256"
            check.damaged[bundle.node] = DamagedError("object_sha256_mismatch", text, hint=hint)
    return check


def check_bundles(services: Services, manifest: Manifest, by: DamageFinder) -> BundleCheck:
    """Read the bundles, and report their damage or withdraw an earlier report. Raises TransientError.

    If the caller may not store the result, a warning says how to.
    """
    check, cluster_id, owner = (
        read_bundles(services.secrets_reader, manifest),
        manifest.cluster_id,
        bundle_owner(manifest),
    )
    if not manifest.bundles or (check.unread and not check.damaged):
        return check
    try:
        files = file_sizes(services.reader, cluster_id, owner)
        if check.error and MANIFEST in files:  # otherwise retention is removing the backup
            report_bundle_damage(services, cluster_id, owner, check.error, by)
        elif not check.error and files.get(BUNDLE_DAMAGED):
            withdraw_evidence(services.writer, cluster_id, owner, BUNDLE_DAMAGED)
    except HoldfastError as failure:
        command = f"holdfast drill run {cluster_id} {owner} --wait"
        _LOG.warning(
            "warning: the check of %s's bundles was not stored (%s). To store it: %s", owner, failure.code, command
        )
    return check
