"""`holdfast.handler.tracer` of earlier releases. It needs aws-xray-sdk, which Holdfast no longer installs."""

from functools import cache

from aws_lambda_powertools import Tracer


@cache
def __getattr__(name: str) -> Tracer:
    if name != "tracer":
        message = f"module {__name__!r} has no attribute {name!r}"
        raise AttributeError(message)
    # Trace only AWS calls: traces record URLs, and webhook and presigned URLs are secret.
    return Tracer(service="holdfast", patch_modules=("botocore",))
