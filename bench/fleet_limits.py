"""The AWS quotas that the simulation of a night of backups uses, and the prices that the product's quotes lack.

The quotas are the lower ones that apply in smaller regions. Most can be raised.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Quota:
    """A token bucket: `burst` calls at once, then `per_second`."""

    burst: float
    per_second: float


# Lambda developer guide, "Lambda quotas": 1,000 concurrent executions per region, and "new AWS accounts have reduced
# concurrency". Users report a limit of 10 (aws-samples/one-observability-demo#278, awslabs/fhir-works-on-aws#691).
DEFAULT_CONCURRENCY, NEW_ACCOUNT_CONCURRENCY = 1_000, 10
# The same guide, "Lambda scaling behavior": per function, refilled continuously.
NEW_ENVIRONMENTS = Quota(1_000, 100)
# The same guide, "How Lambda handles errors and retries with asynchronous invocation": a throttled event is retried for
# six hours, at intervals from one second to five minutes. A failed event is retried after one minute, then after two.
ASYNC_FIRST_WAIT_S, ASYNC_MAX_WAIT_S, ASYNC_MAX_AGE_S = 1, 300, 6 * 3600
ASYNC_ERROR_WAITS_S = (60, 120)

# EventBridge Scheduler user guide, "Quotas": the invocations throttle limit. Excess invocations are delayed, not lost.
SCHEDULER = Quota(1_000, 1_000)

# Step Functions developer guide, "Quotas" (2023), for all regions but three. Excess state transitions are delayed.
TRANSITIONS = Quota(800, 500)
# KMS developer guide, "Request quotas" (2023): operations with elliptic curve keys.
API_CALLS = {
    "StartExecution": Quota(800, 150),
    "DescribeExecution": Quota(250, 10),
    "Sign": Quota(300, 300),
}

# US dollars in us-east-1. Sources: "How AWS pricing works" for Lambda (x86), and the other services' pricing pages.
LAMBDA_GB_SECOND = 0.0000166667
LAMBDA_REQUEST = 0.20 / 1e6
TRANSITION = 0.025 / 1e3
SCHEDULER_INVOCATION = 1.00 / 1e6
# CloudWatch prorates a custom metric by the hours in which it has data.
METRIC_HOUR = 0.30 / 720
LAMBDA_DISK_GB_SECOND = 0.0000000309
