"""Backups to external stores, with access keys or an assumed role, by the deployed functions with IAM enforced."""

import io
import json
import zipfile
from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any

import pytest

from builders.fault_proxy import FaultProxy, HttpFault, fault_proxy
from builders.nodes_on_stack import ACCOUNT, Site
from builders.nodes_on_stack import STORE_ROLES as ROLES
from builders.product import Product, etcd_from_real_snapshot, now, product_on
from builders.s3_server import client_of, new_bucket, s3_server
from builders.stores import server_tls
from holdfast.adapters.etcd.client import GrpcEtcdCluster
from holdfast.backup.verification import load_report
from holdfast.catalogue.catalog import list_backups
from holdfast_emulator.pki import CertificateAuthority, issue_ca

pytestmark = pytest.mark.exhaustive
KMS = {"kind": "kms", "key": "the-key", "secrets_key": "the-other-key"}
_KMS_HEADER = ("x-amz-server-side-encryption-aws-kms-key-id", "the-key")
# Simulates a bucket policy that requires a KMS key header on requests that create an object. As in S3, part uploads and
# completions do not carry that header.
POLICY_FAULTS = [
    HttpFault("PUT", ".json", "answer", 999, 403, "AccessDenied", exempt_header=_KMS_HEADER),
    HttpFault("POST", "uploads", "answer", 999, 403, "AccessDenied", exempt_header=_KMS_HEADER),
]


@pytest.fixture(scope="module")
def product(site: Site, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Product]:
    with etcd_from_real_snapshot(tmp_path_factory.mktemp("source")) as etcd:
        yield product_on(site.info, etcd, site.home.iam_log)


@pytest.fixture(scope="module")
def authority() -> CertificateAuthority:
    return issue_ca("The authority of another store")


@pytest.fixture(scope="module")
def away(authority: CertificateAuthority, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[FaultProxy, Any]]:
    """Yield an external store with a private CA and required headers, and a client that bypasses its proxy."""
    tls = server_tls(authority, tmp_path_factory.mktemp("tls"))
    with s3_server() as url, fault_proxy(url, POLICY_FAULTS, tls=tls) as proxy:
        yield proxy, client_of(url)


def keys_below(client: Any, bucket: str, prefix: str) -> list[str]:
    return [each["Key"] for each in client.list_objects_v2(Bucket=bucket, Prefix=prefix).get("Contents", [])]


def test_backup_goes_to_an_external_store_with_access_keys_and_a_private_ca(
    product: Product, away: tuple[FaultProxy, Any], authority: CertificateAuthority
) -> None:
    proxy, direct = away
    bucket, other = new_bucket(direct, versioned=True), new_bucket(direct)
    for name in ("holdfast-store/away", "holdfast-store-secrets/away"):
        text = json.dumps({"access_key": "test", "secret_key": "test"})
        product.client("secretsmanager").create_secret(Name=name, SecretString=text)
    storage = {
        "endpoint": proxy.url,
        "region": "us-east-1",
        "ca": authority.certificate,
        "bucket": bucket,
        "secrets_bucket": other,
        "credentials": "holdfast-store/away",
        "secrets_credentials": "holdfast-store-secrets/away",
        "folder": "team/etcd",
        "encryption": KMS,
    }
    product.apply("away", storage=storage)
    result = product.run("away")
    assert result["status"] == "SUCCEEDED", result.get("cause")
    (entry,) = list_backups(product.services.reader, "away")
    assert entry.state == "verified"
    assert load_report(product.services.reader, "away", entry.backup_id).backup_id == entry.backup_id
    keys = keys_below(direct, bucket, "")
    assert all(key.startswith("team/etcd/away/") for key in keys)
    assert f"team/etcd/away/{entry.backup_id}/manifest.json" in keys
    assert keys_below(product.client("s3"), product.bucket, "away/") == []
    assert not [fault for fault in POLICY_FAULTS if fault.hits]


def create_store_role(product: Product, side: str, bucket: str, external_id: str) -> None:
    iam = product.client("iam")
    trust = {
        "Version": "2012-10-17",
        "Statement": [
            {
                "Effect": "Allow",
                "Principal": {"AWS": f"arn:aws:iam::{ACCOUNT}:root"},
                "Action": "sts:AssumeRole",
                "Condition": {"StringEquals": {"sts:ExternalId": external_id}},
            }
        ],
    }
    full_access = {
        "Version": "2012-10-17",
        "Statement": [
            {"Effect": "Allow", "Action": "s3:*", "Resource": [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]}
        ],
    }
    name = ROLES[side].rpartition("/")[2]
    iam.create_role(RoleName=name, AssumeRolePolicyDocument=json.dumps(trust))
    iam.put_role_policy(RoleName=name, PolicyName="store", PolicyDocument=json.dumps(full_access))


def test_backup_goes_to_another_bucket_through_an_assumed_role(product: Product) -> None:
    s3 = product.client("s3")
    buckets = {}
    for side in ROLES:
        buckets[side] = f"another-{side}"
        configuration = {"LocationConstraint": product.info.region}
        s3.create_bucket(Bucket=buckets[side], CreateBucketConfiguration=configuration)
        # LocalStack 4.14.0 returns 500 when deleting version "null", the only version in an unversioned bucket.
        s3.put_bucket_versioning(Bucket=buckets[side], VersioningConfiguration={"Status": "Enabled"})
        create_store_role(product, side, buckets[side], "lab-7")
    storage = {
        "region": product.info.region,
        "bucket": buckets["snapshots"],
        "secrets_bucket": buckets["secrets"],
        "role": {"arn": ROLES["snapshots"], "external_id": "lab-7"},
        "secrets_role": {"arn": ROLES["secrets"], "external_id": "lab-7"},
    }
    product.apply("by-role", storage=storage)
    result = product.run("by-role")
    assert result["status"] == "SUCCEEDED", result.get("cause")
    (entry,) = list_backups(product.services.reader, "by-role")
    assert entry.state == "verified"
    assert f"by-role/{entry.backup_id}/manifest.json" in keys_below(s3, buckets["snapshots"], "by-role/")
    assert keys_below(s3, product.bucket, "by-role/") == []


def fire_schedule(product: Product, cluster_id: str, moment: datetime) -> dict[str, Any]:
    """Send the event that the cluster's schedule would send, and return the finished execution."""
    group = product.client("scheduler").list_schedule_groups()["ScheduleGroups"][-1]["Name"]
    target = product.client("scheduler").get_schedule(GroupName=group, Name=cluster_id)["Target"]
    event = json.loads(target["Input"]) | {"scheduled_time": moment.isoformat()}
    response = product.client("lambda").invoke(FunctionName=target["Arn"], Payload=json.dumps(event))
    started = json.loads(response["Payload"].read())
    machine = product.info.outputs["StateMachineArn"].replace(":stateMachine:", ":execution:")
    return product.wait_for_end(f"{machine}:{started['run_id']}")


def test_schedule_adopts_snapshots_that_the_cluster_uploaded_to_its_own_store(
    product: Product, away: tuple[FaultProxy, Any], authority: CertificateAuthority
) -> None:
    proxy, direct = away
    bucket, taken_at = new_bucket(direct), now().replace(microsecond=0) - timedelta(hours=3)
    with GrpcEtcdCluster(product.etcd.endpoints, product.etcd.tls).snapshot(product.etcd.endpoints[0]) as blobs:
        body = b"".join(blobs)
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("etcd-snapshot", body)
    name = f"etcd-snapshot-s1-{int(taken_at.timestamp())}"
    direct.put_object(Bucket=bucket, Key=f"prod/{name}.zip", Body=packed.getvalue())
    keys = json.dumps({"access_key": "test", "secret_key": "test"})
    product.client("secretsmanager").create_secret(Name="holdfast-store/own", SecretString=keys)
    location = {"endpoint": proxy.url, "region": "us-east-1", "ca": authority.certificate, "folder": "prod"}
    location |= {"bucket": bucket, "credentials": "holdfast-store/own"}
    product.apply("adopting", own_snapshots=location, schedule={"cron": "0 0 1 1 *", "adopt": True})
    result = fire_schedule(product, "adopting", now())
    assert result["status"] == "SUCCEEDED", result.get("cause")
    (entry,) = list_backups(product.services.reader, "adopting")
    assert (entry.state, entry.taken_at, entry.raw_size) == ("verified", taken_at, len(body))
    again = fire_schedule(product, "adopting", now() + timedelta(hours=6))
    assert "the cluster has made no newer one" in json.loads(again["output"])["skipped"]
