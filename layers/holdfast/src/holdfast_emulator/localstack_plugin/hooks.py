"""LocalStack startup hooks: scheduler, IAM checks, bucket encryption, new-account limits and the stack id route."""

from functools import partial
from types import SimpleNamespace

from localstack.runtime import hooks

from holdfast_emulator.localstack_plugin import (
    code_cache,
    data_requests,
    iam_gate,
    lambda_limits,
    s3_defaults,
    s3_folder,
    scheduler,
    settings,
    sns_filters,
    stack_conditions,
    stack_updates,
    sts_presigned,
    tuning,
)


@hooks.on_runtime_create()  # type: ignore[untyped-decorator]
def listen_on_loopback_only() -> None:
    """LocalStack 4.14.0 ignores an IPv4 address in GATEWAY_LISTEN and listens on all interfaces."""
    from localstack.runtime.server import twisted as server

    loopback = partial(server.endpoints.TCP4ServerEndpoint, interface="127.0.0.1")
    server.endpoints = SimpleNamespace(TCP4ServerEndpoint=loopback)


@hooks.on_infra_start()  # type: ignore[untyped-decorator]
def install() -> None:
    tuning.install()
    config = settings.from_environment()
    code_cache.remove_unused(config.code_cache)
    scheduler.start()
    s3_defaults.install()
    s3_folder.install()
    if config.data:
        data_requests.install(config.data)
    lambda_limits.install()
    sns_filters.install()
    stack_conditions.install()
    stack_updates.install()
    sts_presigned.install()
    iam_gate.install(config.iam_mode, config.iam_log, config.nodes)
    _serve_stack_id(config.stack_id)


def _serve_stack_id(stack_id: str) -> None:
    """Serve the stack's id, so that `holdfast local` never mistakes another stack on the port for its own."""
    from localstack.services.edge import ROUTER
    from werkzeug import Response

    ROUTER.add("/_holdfast/stack", lambda _request: Response(stack_id))
