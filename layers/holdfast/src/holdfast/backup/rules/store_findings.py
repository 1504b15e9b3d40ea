"""Turn the results of a store check into findings, each with the setting to change."""

from collections.abc import Iterator

from holdfast.backup.rules.node_findings import sort_findings
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.run import ErrorInfo
from holdfast.models.storage import StorageSpec, is_unencrypted
from holdfast.models.store import StoreFacts

# S3 rejects signatures at a clock skew of 15 minutes. A skew of one minute shows that the clock is drifting.
CLOCK_WARN_S, CLOCK_REFUSE_S = 60.0, 900.0
_DOCS_PAGE = "docs/reference/storage.md"


def store_findings(spec: StorageSpec, facts: StoreFacts, *, require_lock: bool = False) -> tuple[Finding, ...]:
    """Return the findings in the order refuse, warn, info. `require_lock` means that backups must be locked.

    The check writes, reads and removes a test object, the probe. If the spec names a role or keys, the check has the
    same access as the Lambda functions. Otherwise it uses the user's permissions, so a denied request does not mean
    that the functions are denied too.
    """
    if facts.error is not None:
        return (_from_error(facts, facts.error, "refuse"),)
    checks = (
        _region,
        _clock,
        _operations,
        _round_trip,
        _checksums,
        _conditions,
        _locks,
        _versioning,
        _encryption,
        _public,
        _plain_http,
        _leftovers,
    )
    findings = [finding for check in checks for finding in check(spec, facts)]
    if any(finding.code == "storage_credentials" for finding in findings):
        # A rejected HEAD request has no body that would name the keys as the cause.
        findings = [finding for finding in findings if finding.code != "storage_access_denied"]
    if require_lock:
        findings += _required_locks(facts)
    return sort_findings(findings) or (_success(facts),)


def _from_error(facts: StoreFacts, error: ErrorInfo, level: str) -> Finding:
    return Finding.model_validate(
        {"level": level, "code": error.code, "text": f"{facts.bucket_kind}: {error.message}", "hint": error.hint}
    )


def _success(facts: StoreFacts) -> Finding:
    if not facts.tried:
        return info("store_works", f"{_location(facts)}: its settings are right; a backup tests the functions' writes")
    text = f"{_location(facts)}: a probe was written, read back and removed"
    return info("store_works", text)


def _location(facts: StoreFacts) -> str:
    return f"{facts.bucket_kind} in {facts.bucket}"


def _region(spec: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    if facts.bucket_region and facts.region and facts.bucket_region != facts.region:
        yield Finding(
            # The SDK follows region redirects, but curl on a node cannot: the signature would not match.
            level="warn" if spec.endpoint else "refuse",
            code="store_region_differs",
            text=(
                f"{_location(facts)} is in {facts.bucket_region}, but requests are signed for {facts.region}; nodes "
                "cannot upload to it"
            ),
            hint=f"Under storage, set `region: {facts.bucket_region}`.",
        )


def _clock(_: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    offset = facts.clock_off_s
    if offset is not None and abs(offset) > CLOCK_WARN_S:
        yield Finding(
            level="refuse" if abs(offset) > CLOCK_REFUSE_S else "warn",
            code="store_clock_off",
            text=f"{_location(facts)}: this machine's clock differs from the store's by {offset:+.0f} s",
            hint="Sync the clock (NTP): stores reject requests at a skew of 15 minutes.",
        )


def _operations(spec: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    """Report failed operations. With the user's own credentials, a denied operation is merely counted as untested."""
    has_store_identity = spec.bucket is not None or spec.role is not None or spec.credentials is not None
    operations = {
        "list": facts.listing,
        "write": facts.writing,
        "upload": facts.uploading,
        "read": facts.reading,
        "delete": facts.removing,
    }
    untested = list(facts.denied)
    for operation, error in operations.items():
        if error is None:
            continue
        if error.code == "storage_access_denied" and not has_store_identity:
            untested.append(operation)
        else:
            yield _from_error(facts, error, "refuse")
    if not facts.tried and facts.default_lock:
        untested.append("write (the bucket would lock the probe)")
    if untested:
        yield info(
            "store_not_tried",
            f"{_location(facts)}: not tested (skipped, or you lack permission): {', '.join(dict.fromkeys(untested))}",
            "" if has_store_identity else "The functions use their own roles: run a backup to test those.",
        )


def _round_trip(_: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    if not facts.same_bytes:
        yield refuse(
            "store_changes_bytes",
            f"{_location(facts)}: the probe object changed between writing and reading",
            "Check proxies and gateways: something between this machine and the store modifies objects.",
        )


def _checksums(spec: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    if spec.checksums == "sha256" and facts.checksums == "off" and spec.endpoint is None:
        yield refuse(
            "store_checksums_missing",
            f"{_location(facts)} does not support SHA-256 checksums",
            "Under storage, set `checksums: none`. MD5 sums, size checks and verification still apply.",
        )
    if spec.checksums == "none" and facts.checksums == "on":
        yield info(
            "store_checksums_unused",
            f"{_location(facts)} supports SHA-256 checksums, but they are turned off",
            "Under storage, set `checksums: sha256`.",
        )


def _conditions(spec: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    # With its own endpoint and access keys, a store is asked first whether the object exists.
    is_guarded = spec.endpoint is not None and (facts.conditions == "refused" or bool(spec.secret_names))
    if spec.conditional_puts and facts.conditions in ("ignored", "refused") and not is_guarded:
        ignored = facts.conditions == "ignored"
        yield Finding(
            level="warn" if ignored else "refuse",
            code="store_conditions_ignored" if ignored else "store_conditions_refused",
            text=f"{_location(facts)} {'ignores' if ignored else 'refuses'} If-None-Match"
            + (": a manifest could be silently overwritten" if ignored else ": manifests cannot be written"),
            hint="Under storage, set `conditional_puts: false`. Holdfast then checks for an existing manifest first.",
        )
    if not spec.conditional_puts and facts.conditions == "honoured":
        yield info(
            "store_conditions_unused",
            f"{_location(facts)} honours If-None-Match, but conditional_puts is turned off",
            "Under storage, set `conditional_puts: true`.",
        )


def _locks(spec: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    if spec.object_lock and facts.object_lock == "off":
        yield info(
            "store_lock_off",
            f"{_location(facts)} has no Object Lock: anyone with delete permission can delete backups",
            "If the store has Object Lock, create a bucket with it. To hide this note, set `object_lock: false`.",
        )
    if facts.default_lock:
        yield warn(
            "store_lock_default",
            f"{_location(facts)} locks every object by default ({facts.default_lock}), including incomplete backups",
            "Remove the bucket's default retention: Holdfast locks backups itself.",
        )


def _required_locks(facts: StoreFacts) -> Iterator[Finding]:
    if facts.object_lock == "off":
        yield refuse(
            "store_lock_missing",
            f"{_location(facts)} has no Object Lock, which the cluster file requires",
            "Create a bucket with Object Lock enabled, or remove `lock` from the cluster file.",
        )


def _versioning(_: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    if facts.versioning == "off":
        yield warn(
            "store_versioning_off",
            f"{_location(facts)} has versioning off: deleted or overwritten objects cannot be recovered",
            "Enable versioning on the bucket, with a lifecycle rule that expires old versions.",
        )


def _encryption(spec: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    if spec.encryption.kind == "bucket" and facts.encryption == "":
        yield warn(
            "store_encryption_none",
            f"{_location(facts)} has no default encryption, and uploads do not request encryption",
            f"Enable default encryption on the bucket, or set `encryption` under storage ({_DOCS_PAGE}).",
        )
    if facts.key_state not in ("", "Enabled"):
        yield refuse(
            "store_key_unusable",
            f"{_location(facts)}: the key {facts.key} is {facts.key_state}: objects encrypted with it cannot be read",
            "Enable the key or cancel its deletion immediately: without it, the backups are lost.",
        )


def _public(spec: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    if facts.public:
        yield refuse(
            "store_public",
            f"{_location(facts)} has a public bucket policy",
            "Remove the public statement from the bucket policy: a snapshot contains every Secret.",
        )
    elif facts.public_blocked == "off" and spec.endpoint is None:
        yield warn(
            "store_public_possible",
            f"{_location(facts)} does not block public access",
            "Enable all four Block Public Access settings.",
        )


def _leftovers(_: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    if facts.left:
        yield info(
            "store_probe_left",
            f"{_location(facts)}: could not remove all versions of the probe: {', '.join(facts.left)}",
            "Remove it manually. It contains no secrets.",
        )
    if not facts.cleans_uploads:
        yield info(
            "store_uploads_unlisted",
            f"{_location(facts)}: unfinished uploads cannot be listed, so an interrupted backup leaves its parts there",
            "Allow s3:ListBucketMultipartUploads and s3:AbortMultipartUpload, or let a lifecycle rule abort them.",
        )


def _plain_http(spec: StorageSpec, facts: StoreFacts) -> Iterator[Finding]:
    if is_unencrypted(spec.endpoint) and facts.bucket_kind == "snapshots":
        yield plain_http_warning(str(spec.endpoint))


def plain_http_warning(endpoint: str) -> Finding:
    text = f"{endpoint} is plain http: anyone on the network path can read the cluster's keys and Secrets"
    return warn("store_plain_http", text, "Use it only on a network that you trust, or put a TLS proxy in front of it.")
