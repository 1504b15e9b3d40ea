"""Apply a bucket's default encryption from the template, which LocalStack 4.14.0 ignores.

As a result, objects report their KMS key, a disabled key blocks reads, and iam_gate.py knows which key a call needs.
"""

from typing import Any


def install() -> None:
    from localstack.services.s3.resource_providers.aws_s3_bucket import S3BucketProvider

    original = S3BucketProvider.create

    def create(self: Any, request: Any) -> Any:
        event = original(self, request)
        if rules := rules_of(request.desired_state):
            request.aws_client_factory.s3.put_bucket_encryption(
                Bucket=request.desired_state["BucketName"], ServerSideEncryptionConfiguration={"Rules": rules}
            )
        return event

    S3BucketProvider.create = create


def rules_of(model: dict[str, Any]) -> list[dict[str, Any]]:
    """Convert CloudFormation's encryption rules to the S3 API's field names."""
    declared = (model.get("BucketEncryption") or {}).get("ServerSideEncryptionConfiguration") or []
    return [
        {
            "ApplyServerSideEncryptionByDefault": dict(rule["ServerSideEncryptionByDefault"]),
            "BucketKeyEnabled": str(rule.get("BucketKeyEnabled", False)).lower() == "true",
        }
        for rule in declared
        if rule.get("ServerSideEncryptionByDefault")
    ]
