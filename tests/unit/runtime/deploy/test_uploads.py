"""Creating the artifact bucket. Requests are validated against botocore's model; moto ignores a new bucket's tags."""

from typing import Any

from botocore.stub import Stubber

from builders.moto_aws import ACCOUNT, REGION, SESSION
from holdfast.runtime.deploy.target import Target
from holdfast.runtime.deploy.uploads import Uploads


def test_artifact_bucket_is_created_with_its_tags() -> None:
    s3 = SESSION.client("s3")

    class Stubbed(Target):
        def client(self, _service: str) -> Any:
            return s3

    uploads = Uploads(Stubbed(SESSION, None, "holdfast", ACCOUNT, f"arn:aws:iam::{ACCOUNT}:user/me"))
    settings = {"LocationConstraint": REGION, "Tags": [{"Key": "team", "Value": "ops"}]}
    with Stubber(s3) as stubber:
        stubber.add_client_error("head_bucket", "404", http_status_code=404)
        stubber.add_response("create_bucket", {}, {"Bucket": uploads.bucket, "CreateBucketConfiguration": settings})
        uploads.prepare({"team": "ops"})
        stubber.assert_no_pending_responses()
