"""The store check over real HTTP: what it detects, and that it cleans up after itself even when requests fail."""

from pathlib import Path
from typing import Any

import pytest

from builders.fault_proxy import HttpFault, fault_proxy
from builders.s3_server import SESSION, client_of, new_bucket
from builders.stores import server_tls, storage, stores
from holdfast.adapters.storage.s3_probing import S3Probe
from holdfast.adapters.storage.s3_stores import S3Stores
from holdfast.backup.rules.store_findings import store_findings
from holdfast.errors import PermanentError
from holdfast.models.storage import StorageSpec, StoreKeys
from holdfast.models.store import StoreFacts
from holdfast_emulator.pki import issue_ca


def check(url: str, bucket: str, **changes: Any) -> StoreFacts:
    s3_stores = stores()
    probe = S3Probe(s3_stores, {"snapshots": "unused", "secrets": "unused"}, s3_stores.kms_client)
    return probe.inspect("lab", storage(endpoint=url, bucket=bucket, **changes), "snapshots", "check-1")


def codes(facts: StoreFacts, **changes: Any) -> list[str]:
    return [each.code for each in store_findings(storage(**changes), facts)]


def contents(client: Any, bucket: str) -> list[Any]:
    """Return all objects, versions, delete markers and unfinished uploads."""
    listing = client.list_object_versions(Bucket=bucket)
    uploads = client.list_multipart_uploads(Bucket=bucket).get("Uploads", [])
    return [*listing.get("Versions", []), *listing.get("DeleteMarkers", []), *uploads]


def error_response(method: str, target: str, status: int, code: str = "") -> HttpFault:
    return HttpFault(method, target, "answer", times=99, status=status, code=code or "SlowDown")


def denied(method: str, target: str) -> HttpFault:
    return error_response(method, target, 403, "AccessDenied")


@pytest.mark.parametrize("versioned", [False, True])
@pytest.mark.parametrize("folder", [None, "team/etcd"])
def test_healthy_store_passes_and_is_left_unchanged(
    s3_url: str, direct: Any, versioned: bool, folder: str | None
) -> None:
    bucket = new_bucket(direct, versioned=versioned)
    direct.put_object(Bucket=bucket, Key="lab/check/check-1-of-somebody-else", Body=b"x")
    before = contents(direct, bucket)
    # moto lacks these calls. S3 responds like this for a bucket without Object Lock.
    locks = [error_response("GET", query, 400, "InvalidRequest") for query in ("?retention", "?legal-hold")]
    with fault_proxy(s3_url, locks) as proxy:
        facts = check(proxy.url, bucket, folder=folder)
    assert (facts.error, facts.listing, facts.writing, facts.uploading, facts.reading) == (None,) * 5
    assert (facts.checksums, facts.conditions, facts.same_bytes, facts.left) == ("on", "honoured", True, ())
    assert facts.versioning == ("on" if versioned else "off")
    assert facts.clock_off_s is not None
    assert abs(facts.clock_off_s) < 5
    assert contents(direct, bucket) == before
    puts = [each.split(" ")[1].split("?")[0] for each in proxy.requests if each.startswith("PUT")]
    probe = f"/{bucket}/{'team/etcd/' if folder else ''}lab/check/check-1"
    assert set(puts) == {probe, f"{probe}.upload", f"{probe}.node"}


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        (denied("GET", "list-type=2"), "storage_access_denied"),
        (denied("PUT", "check-1"), "storage_access_denied"),
        (denied("POST", "uploads"), "storage_access_denied"),
        (denied("GET", "/lab/check/check-1"), "storage_access_denied"),
        (denied("HEAD", ""), "store_not_tried"),
        (denied("GET", "versioning"), "store_not_tried"),
        (error_response("HEAD", "", 404), "bucket_not_found"),
        (error_response("PUT", "check-1", 400, "KMS.DisabledException"), "storage_key_unusable"),
        (error_response("PUT", "check-1", 400, "ExpiredToken"), "storage_credentials"),
        (error_response("PUT", "check-1", 403, "RequestTimeTooSkewed"), "storage_clock_skew"),
        (error_response("GET", "/lab/check/check-1", 503), "storage_unavailable"),
        (denied("DELETE", "check-1"), "storage_access_denied"),
    ],
)
def test_failure_is_reported_and_the_probe_is_removed_if_possible(
    s3_url: str, direct: Any, bucket: str, fault: HttpFault, expected: str
) -> None:
    with fault_proxy(s3_url, [fault]) as proxy:
        facts = check(proxy.url, bucket, attempts=1)
    assert fault.hits
    assert expected in codes(facts)
    left = contents(direct, bucket)
    assert sorted(each["Key"] for each in left) == sorted(facts.left)
    assert bool(left) == (fault.method == "DELETE")


@pytest.mark.parametrize("status", [301, 307, 400])
def test_wrong_region_is_reported_with_the_buckets_region(s3_url: str, bucket: str, status: int) -> None:
    region = (("x-amz-bucket-region", "eu-west-3"),)
    with fault_proxy(s3_url, [HttpFault("HEAD", "", "answer", times=9, status=status, headers=region)]) as proxy:
        facts = check(proxy.url, bucket)
    assert codes(facts) == ["storage_wrong_region"]
    assert facts.error is not None
    assert "eu-west-3" in facts.error.message


def test_nothing_is_written_to_the_stacks_own_bucket(s3_url: str) -> None:
    client, s3_stores = client_of(s3_url), S3Stores(SESSION, lambda name: pytest.fail(name), endpoint_url=s3_url)
    bucket = new_bucket(client, versioned=True)
    facts = S3Probe(s3_stores, {"snapshots": bucket}, s3_stores.kms_client).inspect(
        "lab", StorageSpec(), "snapshots", "c"
    )
    assert (facts.tried, facts.versioning, facts.listing) == (False, "on", None)
    assert "Versions" not in client.list_object_versions(Bucket=bucket)


def test_redirect_without_a_region_is_reported_and_not_followed(s3_url: str, bucket: str) -> None:
    redirects = [
        HttpFault(m, "", "answer", times=99, status=301, code="PermanentRedirect")
        for m in ("HEAD", "GET", "PUT", "POST")
    ]
    with fault_proxy(s3_url, redirects) as proxy:
        assert codes(check(proxy.url, bucket)) == ["storage_wrong_region"]


def test_store_that_ignores_conditions_is_detected(s3_url: str, bucket: str, direct: Any) -> None:
    with fault_proxy(s3_url, drop=("if-none-match",)) as proxy:
        facts = check(proxy.url, bucket)
    assert facts.conditions == "ignored"
    assert contents(direct, bucket) == []


def test_store_that_rejects_conditions_is_detected(s3_url: str, bucket: str, direct: Any) -> None:
    refused = HttpFault(
        "PUT", "check-1", "answer", times=9, status=501, code="NotImplemented", required_header="if-none-match"
    )
    with fault_proxy(s3_url, [refused]) as proxy:
        facts = check(proxy.url, bucket)
    assert facts.conditions == "refused"
    assert contents(direct, bucket) == []


def test_store_without_checksums_is_detected(s3_url: str, bucket: str) -> None:
    with fault_proxy(s3_url, drop=("x-amz-checksum-algorithm",)) as proxy:
        assert check(proxy.url, bucket).checksums == "off"


def test_corruption_in_transit_is_detected(s3_url: str, bucket: str, direct: Any) -> None:
    flip = HttpFault("PUT", "check-1", "flip")
    with fault_proxy(s3_url, [flip]) as proxy:
        facts = check(proxy.url, bucket, checksums="none")
    assert not facts.same_bytes
    assert contents(direct, bucket) == []


def test_bucket_with_a_default_retention_gets_no_probe(s3_url: str, direct: Any) -> None:
    bucket = new_bucket(direct, locks=True)
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 7}}
    direct.put_object_lock_configuration(
        Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
    )
    facts = check(s3_url, bucket)
    assert (facts.object_lock, facts.default_lock, facts.tried) == ("on", "governance for 7 days", False)
    assert contents(direct, bucket) == []
    assert {"store_lock_default", "store_not_tried"} <= set(codes(facts))


def test_bucket_configuration_is_read(s3_url: str, direct: Any) -> None:
    bucket = new_bucket(direct, locks=True)
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "a-key"}
    rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": default}]}
    direct.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration=rules)
    names = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
    direct.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=dict.fromkeys(names, True))
    facts = check(s3_url, bucket)
    assert (facts.object_lock, facts.default_lock, facts.versioning) == ("on", "", "on")
    assert (facts.encryption, facts.key, facts.public_blocked) == ("aws:kms", "a-key", "on")


def test_unconfigured_bucket_reports_its_defaults(s3_url: str, bucket: str) -> None:
    facts = check(s3_url, bucket)
    assert (facts.object_lock, facts.encryption, facts.public_blocked) in (("off", "", "off"), ("off", "AES256", "off"))


@pytest.mark.parametrize("wrong", ["another authority", "none"])
def test_untrusted_certificate_is_a_finding(s3_url: str, bucket: str, tmp_path: Path, wrong: str) -> None:
    ca = issue_ca().certificate if wrong == "another authority" else None
    with fault_proxy(s3_url, tls=server_tls(issue_ca(), tmp_path)) as proxy:
        assert codes(check(proxy.url, bucket, ca=ca)) == ["storage_tls"]


def test_unreadable_secret_is_a_finding() -> None:
    def keys(name: str) -> StoreKeys:
        raise PermanentError("secret_access_denied", name)

    s3_stores = stores(keys)
    facts = S3Probe(s3_stores, {}, s3_stores.kms_client).inspect("lab", storage(), "secrets", "check-1")
    assert facts.error is not None
    assert (facts.error.code, facts.error.message) == ("secret_access_denied", "holdfast-store-secrets/lab")


@pytest.mark.parametrize(
    ("change", "state"),
    [("disable_key", "Disabled"), ("schedule_key_deletion", "PendingDeletion"), (None, "Enabled"), ("none", "missing")],
)
def test_state_of_the_buckets_kms_key_is_checked(s3_url: str, bucket: str, change: str | None, state: str) -> None:
    kms = SESSION.client("kms", endpoint_url=s3_url)
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    if change == "none":
        key = "0" * 8 + key[8:]
    elif change is not None:
        getattr(kms, change)(KeyId=key)
    keys = {"kind": "kms", "key": key, "secrets_key": "other"}
    spec = storage(endpoint=None, region="us-east-1", bucket=bucket, encryption=keys)
    s3_stores = S3Stores(
        SESSION, lambda _: StoreKeys.model_validate({"access_key": "a", "secret_key": "b"}), endpoint_url=s3_url
    )
    facts = S3Probe(s3_stores, {}, s3_stores.kms_client).inspect("lab", spec, "snapshots", "check-1")
    assert (facts.key, facts.key_state) == (key, state)
    assert ("store_key_unusable" in [each.code for each in store_findings(spec, facts)]) == (state != "Enabled")
