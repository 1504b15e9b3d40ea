"""`holdfast cluster check` on real stores: it detects unsupported features and leaves nothing behind."""

import pytest

from builders.s3_server import new_bucket, unfinished_uploads
from builders.sites import Site
from holdfast.adapters.storage.s3_probing import S3Probe
from holdfast.adapters.storage.s3_stores import S3Stores
from holdfast.backup.rules.store_findings import store_findings
from holdfast.models.storage import StorageSpec, StoreKeys
from holdfast.models.store import StoreFacts


def spec_of(site: Site, bucket: str, **changes: object) -> StorageSpec:
    fields: dict[str, object] = {
        "endpoint": site.url,
        "region": "us-east-1",
        "bucket": bucket,
        "secrets_bucket": f"{bucket}-secrets",
        "credentials": "holdfast-store/lab",
        "secrets_credentials": "holdfast-store-secrets/lab",
        "ca": site.ca_file.read_text() if site.ca_file else None,
    }
    return StorageSpec.model_validate(fields | changes)


def probe(site: Site, spec: StorageSpec) -> StoreFacts:
    frozen = site.session.get_credentials().get_frozen_credentials()
    keys = StoreKeys.model_validate({"access_key": frozen.access_key, "secret_key": frozen.secret_key})
    stores = S3Stores(site.session, lambda _: keys)
    return S3Probe(stores, {}, stores.kms_client).inspect("lab", spec, "snapshots", "check-1")


def finding_codes(spec: StorageSpec, facts: StoreFacts) -> set[str]:
    return {item.code for item in store_findings(spec, facts)}


@pytest.mark.parametrize("locks", [False, True])
def test_probe_leaves_nothing_behind(site: Site, locks: bool) -> None:
    client = site.client()
    bucket = new_bucket(client, locks=locks)
    facts = probe(site, spec_of(site, bucket))
    assert (facts.error, facts.writing, facts.uploading, facts.reading, facts.left) == (None, None, None, None, ())
    versions = client.list_object_versions(Bucket=bucket)
    assert not versions.get("Versions")
    assert not versions.get("DeleteMarkers")
    assert unfinished_uploads(client, bucket) == []
    assert (facts.object_lock, facts.versioning) == (("on", "on") if locks else ("off", "off"))


def test_features_that_ceph_lacks_are_detected_and_need_no_setting(ceph: Site) -> None:
    spec = spec_of(ceph, new_bucket(ceph.client(), locks=True))
    facts = probe(ceph, spec)
    assert (facts.checksums, facts.conditions) == ("off", "ignored")
    assert not {"store_checksums_missing", "store_conditions_ignored"} & finding_codes(spec, facts)


def test_features_that_localstack_supports_are_detected(localstack: Site) -> None:
    spec = spec_of(localstack, new_bucket(localstack.client(), locks=True))
    facts = probe(localstack, spec)
    assert (facts.checksums, facts.conditions, facts.encryption) == ("on", "honoured", "AES256")
    assert not [item for item in store_findings(spec, facts) if item.level == "refuse"]


def test_missing_bucket_is_reported(site: Site) -> None:
    spec = spec_of(site, "nobody-made-this")
    assert finding_codes(spec, probe(site, spec)) <= {"bucket_not_found", "storage_access_denied"}


def test_wrong_keys_are_reported(ceph: Site) -> None:
    wrong = StoreKeys.model_validate({"access_key": "NOBODY", "secret_key": "wrong"})
    stores = S3Stores(ceph.session, lambda _: wrong)
    spec = spec_of(ceph, new_bucket(ceph.client()))
    facts = S3Probe(stores, {}, stores.kms_client).inspect("lab", spec, "snapshots", "check-1")
    refused = {item.code for item in store_findings(spec, facts) if item.level == "refuse"}
    assert refused == {"storage_credentials"}
