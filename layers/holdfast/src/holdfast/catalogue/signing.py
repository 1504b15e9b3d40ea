"""Creating and checking the signatures of manifests.

A manifest has the hashes of the snapshot and all bundles, so its signature covers those files too. Only the
installation's keys are trusted; the key named in a signature is informational.

The signature is a separate file, which openssl can check. It is written before the manifest, so a crash cannot leave a
sealed backup unsigned. KMS signs, so no function holds a private key. Signatures are verified locally, which works with
a trusted key even while KMS is unavailable.

An attacker who can write to the bucket but cannot sign can overwrite these objects, with this effect and this
protection:

- `snapshot.db.*`, bundles, a backup's `plan.json`: the backup is refused. Protection: hashes in the manifest.
- a restore's `plan.json`, `emergency.json`, `approval.json`: the run stops. Protection: hashes in DynamoDB; without
  them, the plan's signature and a new approval.
- `verified.json`: An unverified backup looks verified: it counts as fresh, may cause retention to remove another
  backup, and needs no `--allow backup_not_verified`. Forged counts or key names can make a restore's checks fail, or
  hide a missing encryption key. Protection: the restored data itself is still checked. Run
  `holdfast backup verify ID BACKUP --no-record`.
- `damaged.json`, `catalog/`: a backup is hidden, its sizes and counts are wrong, or `latest` passes over the wrong
  backups. Protection: `holdfast backup list ID --objects`, and the `verify` command above.
- `drills/`: an unsigned record can claim that a drill passed, and resume retention. Protection: `drill show` and
  evidence mark it as unsigned, and reject a signed record that was changed.
- `log/`: points are refused, or a time resolves to the wrong revision. Protection: signed roll-ups and a chain.
- `upload.txt`: a snapshot upload fails. Protection: nodes upload only to the cluster's own folder
  (`upload_plan_invalid`).
- `steps/` of a restore: steps are skipped or repeated; on OpenShift, a pending certificate request is approved
  unchecked. Protection: nodes check hashes and members before they replace data.
- `_evidence/configuration/`: `holdfast recover` offers the attacker's cluster file or access file. Protection: its plan
  shows both in full.
- `runbook.md`: you may run the attacker's commands as root. Protection: none. Read each block first, or use the generic
  steps.
- `manifest.json` with its signature: an older signed version is accepted. Protection: none.

Verification, `backup show`, `backup download` and restores refuse an invalid signature, with no override. That is not
recorded as damage, so a misconfigured key cannot make retention remove a backup.

A restore's plan contains the manifest's hashes, so nodes reject a snapshot or bundle that changes after planning.
On AWS, freshness checks ignore signatures. On a data folder, they check the newest backup's.

`manifest.sig` is a JSON file. Its `signature` is a base64-encoded ECDSA signature (P-256, DER) over the manifest's
SHA-256, `manifest_sha256`.
"""

import base64
import binascii
import hashlib
from dataclasses import dataclass

from pydantic import ValidationError

from holdfast.adapters.signing.base import Signing
from holdfast.adapters.signing.public_keys import is_trusted, pem
from holdfast.adapters.storage.base import ObjectReader
from holdfast.catalogue.catalog import load_manifest
from holdfast.common.naming import SIGNATURE, backup_key
from holdfast.errors import HoldfastError, PermanentError, RefusedError, none_on
from holdfast.models.backup import Manifest
from holdfast.models.plan import Finding, info
from holdfast.models.signature import ManifestSignature, PublicKeyInfo, SignatureState
from holdfast.runs.services import Services

# A genuine signature file is smaller than 600 bytes plus the length of an ARN.
MAX_SIGNATURE_BYTES = 8192


@dataclass(frozen=True)
class SignedManifest:
    """A manifest with the exact bytes that were signed."""

    manifest: Manifest
    body: bytes
    signature: SignatureState

    @property
    def sha256(self) -> str:
        return hashlib.sha256(self.body).hexdigest()


def put_signature(services: Services, cluster_id: str, backup: str, body: bytes) -> None:
    """Sign a manifest, if the installation has a key. A retry may overwrite the signature with an equivalent one."""
    key = services.signing.key
    if key is None:
        return
    digest = hashlib.sha256(body)
    signature = ManifestSignature(
        key=key.name,
        manifest_sha256=digest.hexdigest(),
        signature=base64.b64encode(key.sign(digest.digest())).decode(),
    )
    services.writer.put(backup_key(cluster_id, backup, SIGNATURE), signature.model_dump_json(indent=2).encode())


def load_signed(services: Services, cluster_id: str, backup: str) -> SignedManifest:
    """Load a manifest and check its signature. Raises the same errors as `load_manifest` and `signature_state`."""
    manifest, body = load_manifest(services.reader, cluster_id, backup)
    state = signature_state(services.reader, services.signing, cluster_id, backup, body)
    return SignedManifest(manifest, body, state)


def signature_state(
    reader: ObjectReader, signing: Signing, cluster_id: str, backup: str, body: bytes
) -> SignatureState:
    """Check a manifest's signature. Raises RefusedError `manifest_signature_invalid`.

    If none of the trusted public keys matches and the installation's own key is unavailable, raises an error listed in
    adapters/signing/base.py.
    """
    if not signing.is_required:
        return "unchecked"
    object_key = backup_key(cluster_id, backup, SIGNATURE)
    stored = _read_signature(reader, object_key)
    if stored is None:
        return "missing"
    digest, signature = hashlib.sha256(body), _parse_signature(object_key, stored)
    if signature.manifest_sha256 != digest.hexdigest():
        raise _invalid(object_key, "it belongs to another manifest")
    if not is_trusted(signing, digest.digest(), _decode_signature(object_key, signature.signature)):
        raise _invalid(object_key, f"it was not made with a trusted key; it names the key {signature.key[:200]!r}")
    return "valid"


def _read_signature(reader: ObjectReader, object_key: str) -> bytes | None:
    stored = none_on("object_not_found", lambda: reader.head(object_key))
    if stored is None:
        return None
    if stored.size > MAX_SIGNATURE_BYTES:
        raise _invalid(object_key, f"it is too large ({stored.size} bytes)")
    return none_on("object_not_found", lambda: reader.read(object_key))


def _parse_signature(object_key: str, stored: bytes) -> ManifestSignature:
    try:
        return ManifestSignature.model_validate_json(stored)
    except ValidationError as error:
        first = error.errors(include_input=False, include_url=False)[0]
        field = ".".join(map(str, first["loc"])) or "document"
        raise _invalid(object_key, f"it cannot be read: {field}: {first['msg']}") from error


def _decode_signature(object_key: str, text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error as error:
        raise _invalid(object_key, "it is not valid base64") from error


def _invalid(object_key: str, reason: str) -> RefusedError:
    return RefusedError(
        "manifest_signature_invalid",
        f"{object_key} is not a valid signature of its manifest: {reason}",
        hint="If the signing key has changed, trust the old one (docs/reference/signing.md). "
        "Otherwise use another backup, and find out who wrote to the backups.",
    )


def public_key_info(signing: Signing) -> PublicKeyInfo:
    """Return the public key. Raises PermanentError `signing_key_missing`, and the errors in signing/base.py."""
    if signing.key is None:
        raise PermanentError(
            "signing_key_missing",
            "this installation has no signing key: its manifests are not signed",
            hint="Deploy the stack with SigningKeyArn=stack, or with the ARN of a key (docs/reference/signing.md).",
        )
    der = signing.key.public_key()
    return PublicKeyInfo(key=signing.key.name, public_key=pem(der), sha256=hashlib.sha256(der).hexdigest())


def signing_findings(signing: Signing) -> tuple[Finding, ...]:
    """Check that new backups can be signed."""
    if signing.key is None:
        text = "this installation has no signing key, so tampering with manifests cannot be detected"
        return (info("signing_key_missing", text),)
    try:
        signing.key.refuse_unusable()
    except HoldfastError as error:
        # An unusable key would make the Seal state fail. Other errors are only warnings, because the Seal state may
        # have a permission that this caller lacks.
        level = "refuse" if error.code == "signing_key_unusable" else "warn"
        return (
            Finding.model_validate({"level": level, "code": error.code, "text": error.message, "hint": error.hint}),
        )
    return ()
