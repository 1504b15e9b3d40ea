"""Deploy the template unchanged: upload its local artifacts, create the stack and wait.

Always creates a new stack, because LocalStack 4.14.0 silently ignores updates to a role's policies.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config

from holdfast.adapters.aws import outputs_of
from holdfast.errors import PermanentError
from holdfast.runtime.workstation import template
from holdfast.runtime.workstation.stack_build import CAPABILITIES, artifact_keys, failure_reasons

REGION = "eu-west-1"
ARTIFACTS_BUCKET = "holdfast-artifacts"
STACK = "holdfast"
POLL_S = 1.5
DEADLINE_S = 600.0  # a busy machine needs several minutes


def client(service: str, endpoint: str) -> Any:
    """Return a client with test credentials, which cannot reach a real account even if the endpoint is wrong."""
    return boto3.client(
        service,
        endpoint_url=endpoint,
        region_name=REGION,
        aws_access_key_id="test",
        aws_secret_access_key="test",  # noqa: S106 - LocalStack accepts any
        config=Config(retries={"max_attempts": 2}, max_pool_connections=8),
    )


def deploy(
    endpoint: str,
    content: Mapping[str, Any],
    files: Mapping[str, Path],
    parameters: Mapping[str, str],
    progress: Callable[[str], None],
) -> dict[str, str]:
    """Create the stack and return its outputs. Raises `deploy_failed` with each failed resource's reason."""
    s3 = client("s3", endpoint)
    s3.create_bucket(Bucket=ARTIFACTS_BUCKET, CreateBucketConfiguration={"LocationConstraint": REGION})
    progress(f"uploading {len(files)} artifacts")

    keys = artifact_keys(files)
    with ThreadPoolExecutor(max_workers=4) as pool:
        list(pool.map(lambda name: s3.upload_file(str(files[name]), ARTIFACTS_BUCKET, keys[name]), files))
    parameters = {**parameters, template.BUCKET_PARAMETER: ARTIFACTS_BUCKET}
    # Go through S3, as `sam deploy` does: inline templates are limited to 51,200 bytes.
    s3.put_object(Bucket=ARTIFACTS_BUCKET, Key="template.json", Body=template.packaged(content, keys))
    cloudformation = client("cloudformation", endpoint)
    cloudformation.create_stack(
        StackName=STACK,
        TemplateURL=f"{endpoint}/{ARTIFACTS_BUCKET}/template.json",
        Capabilities=CAPABILITIES,
        Parameters=[{"ParameterKey": key, "ParameterValue": value} for key, value in parameters.items()],
        DisableRollback=True,
    )
    return _wait(cloudformation, len(content["Resources"]), progress)


def _wait(cloudformation: Any, resource_count: int, progress: Callable[[str], None]) -> dict[str, str]:
    deadline = time.monotonic() + DEADLINE_S
    reported = 0
    while time.monotonic() < deadline:
        # Make only one call per poll, since each call slows down LocalStack's resource creation.
        events = cloudformation.describe_stack_events(StackName=STACK)["StackEvents"]
        states = {event["LogicalResourceId"]: event["ResourceStatus"] for event in reversed(events)}
        status = states.pop(STACK, "CREATE_IN_PROGRESS")
        if not status.endswith("_IN_PROGRESS"):
            return _outputs(cloudformation, events)
        created = sum(state == "CREATE_COMPLETE" for state in states.values())
        if created > reported:
            progress(
                f"creating resources: {created} done ({resource_count} in the template; SAM adds roles and permissions)"
            )
            reported = created
        time.sleep(POLL_S)
    raise PermanentError("deploy_failed", f"the stack was not created within {DEADLINE_S:.0f} s")


def _outputs(cloudformation: Any, events: Sequence[Mapping[str, Any]]) -> dict[str, str]:
    stack = cloudformation.describe_stacks(StackName=STACK)["Stacks"][0]
    if stack["StackStatus"] != "CREATE_COMPLETE":
        raise PermanentError("deploy_failed", f"the stack is {stack['StackStatus']}:\n{failure_reasons(stack, events)}")
    return outputs_of(stack)
