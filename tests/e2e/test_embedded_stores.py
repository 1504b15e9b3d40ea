"""The S3, DynamoDB and IAM behaviour that Holdfast needs from the embedded stack."""

import json
import urllib.error
import urllib.request

import pytest
from botocore.exceptions import ClientError

from builders.probe import Probe

pytestmark = pytest.mark.exhaustive


def test_conditional_put_of_an_existing_key_is_refused(probe: Probe) -> None:
    s3, bucket = probe.client("s3"), probe.info.outputs["Bucket"]
    s3.put_object(Bucket=bucket, Key="once", Body=b"1", IfNoneMatch="*")

    with pytest.raises(ClientError) as caught:
        s3.put_object(Bucket=bucket, Key="once", Body=b"2", IfNoneMatch="*")

    assert caught.value.response["ResponseMetadata"]["HTTPStatusCode"] == 412


def test_part_with_a_wrong_checksum_is_refused(probe: Probe) -> None:
    s3, bucket = probe.client("s3"), probe.info.outputs["Bucket"]
    upload = s3.create_multipart_upload(Bucket=bucket, Key="parts", ChecksumAlgorithm="SHA256")["UploadId"]

    with pytest.raises(ClientError) as caught:
        s3.upload_part(
            Bucket=bucket, Key="parts", UploadId=upload, PartNumber=1, Body=b"x", ChecksumSHA256="A" * 43 + "="
        )

    assert caught.value.response["Error"]["Code"] == "BadDigest"


def test_versioning_and_object_lock_come_from_the_template(probe: Probe) -> None:
    s3, bucket = probe.client("s3"), probe.info.outputs["Bucket"]

    assert s3.get_bucket_versioning(Bucket=bucket)["Status"] == "Enabled"
    lock = s3.get_object_lock_configuration(Bucket=bucket)["ObjectLockConfiguration"]
    assert lock["ObjectLockEnabled"] == "Enabled"


@pytest.mark.usefixtures("lenient_signer")
def test_an_expired_presigned_url_is_refused(probe: Probe) -> None:
    s3, location = probe.client("s3"), {"Bucket": probe.info.outputs["Bucket"], "Key": "presigned"}
    s3.put_object(**location, Body=b"1")
    good = s3.generate_presigned_url("get_object", Params=location, ExpiresIn=60)
    expired = s3.generate_presigned_url("get_object", Params=location, ExpiresIn=-1)

    with urllib.request.urlopen(good) as response:  # noqa: S310 - the stack's own URL
        assert response.read() == b"1"
    with pytest.raises(urllib.error.HTTPError) as caught:
        urllib.request.urlopen(expired)  # noqa: S310
    assert caught.value.code == 403


def test_call_outside_the_role_is_denied_and_recorded(probe: Probe) -> None:
    allowed, _ = probe.invoke(do="put", key="allowed/a")
    refused, response = probe.invoke(do="put", key="elsewhere/a")

    assert allowed is None
    assert refused == "Unhandled"
    assert "AccessDenied" in response["errorMessage"]
    records = [json.loads(line) for line in probe.home.iam_log.read_text().splitlines()]
    # Other stacks share the log, and their scheduled functions may run at any time.
    (role,) = {record["role"] for record in records if record["resource"].endswith("/elsewhere/a")}
    records = [record for record in records if record["role"] == role]
    decisions = {record["resource"].rpartition(":")[2]: record["decision"] for record in records}
    bucket = probe.info.outputs["Bucket"]
    assert decisions[f"{bucket}/allowed/a"] == "allowed"
    assert decisions[f"{bucket}/elsewhere/a"] == "implicitDeny"
    (key,) = {record["resource"] for record in records if record["action"] == "kms:GenerateDataKey"}
    assert key == probe.info.outputs["Key"], "the bucket's KMS key should be used on behalf of the caller"


def test_object_is_encrypted_with_the_key_from_the_template(probe: Probe) -> None:
    s3, location = probe.client("s3"), {"Bucket": probe.info.outputs["Bucket"], "Key": "encrypted"}
    s3.put_object(**location, Body=b"1")
    head = s3.head_object(**location)

    assert (head["ServerSideEncryption"], head["SSEKMSKeyId"]) == ("aws:kms", probe.info.outputs["Key"])


def test_a_conditional_write_to_the_table_fails_the_second_time(probe: Probe) -> None:
    table, item = probe.client("dynamodb"), {"pk": {"S": "lease"}, "sk": {"S": "lease"}}
    conditional_put = {
        "TableName": probe.info.outputs["Table"],
        "ConditionExpression": "attribute_not_exists(pk)",
        "Item": item,
    }
    table.put_item(**conditional_put)

    with pytest.raises(ClientError) as caught:
        table.put_item(**conditional_put)

    assert caught.value.response["Error"]["Code"] == "ConditionalCheckFailedException"
