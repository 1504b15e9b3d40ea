"""Enforce a new AWS account's Lambda memory limit, the tightest quota for a first deployment.

LocalStack 4.14.0 applies only Lambda's general maximum.
"""

from typing import Any

MAX_MEMORY_MB = 3008


def install() -> None:
    from localstack.services.lambda_.resource_providers.aws_lambda_function import LambdaFunctionProvider

    original = LambdaFunctionProvider.create

    def create(self: Any, request: Any) -> Any:
        if int(request.desired_state.get("MemorySize") or 0) > MAX_MEMORY_MB:
            raise ValueError(
                "'MemorySize' value failed to satisfy constraint: "
                f"Member must have value less than or equal to {MAX_MEMORY_MB}"
            )
        return original(self, request)

    LambdaFunctionProvider.create = create
