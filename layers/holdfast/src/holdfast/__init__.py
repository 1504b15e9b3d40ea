"""Holdfast: backup and restore of Kubernetes control planes, from outside the clusters.

The public names (docs/reference/python.md) are loaded on first use, because every function and command imports this.
"""

import importlib
import os
from typing import TYPE_CHECKING

from holdfast.version import __version__

if TYPE_CHECKING:
    from holdfast.backup.download import download
    from holdfast.backup.inspect import inspect_file
    from holdfast.backup.verification import verify_backup
    from holdfast.catalogue.catalog import list_backups
    from holdfast.errors import DamagedError, HoldfastError
    from holdfast.models.cluster import ClusterSpec
    from holdfast.runs.services import Services
    from holdfast.runtime.settings import Settings
    from holdfast.runtime.wiring import AwsServices

__all__ = [
    "AwsServices",
    "ClusterSpec",
    "DamagedError",
    "HoldfastError",
    "Settings",
    "__version__",
    "connect",
    "download",
    "inspect_file",
    "list_backups",
    "verify_backup",
]

_MODULE_OF = {
    "AwsServices": "holdfast.runtime.wiring",
    "ClusterSpec": "holdfast.models.cluster",
    "DamagedError": "holdfast.errors",
    "HoldfastError": "holdfast.errors",
    "Settings": "holdfast.runtime.settings",
    "download": "holdfast.backup.download",
    "inspect_file": "holdfast.backup.inspect",
    "list_backups": "holdfast.catalogue.catalog",
    "verify_backup": "holdfast.backup.verification",
}


def connect(
    stack: str | None = None,
    *,
    profile: str | None = None,
    region: str | None = None,
    endpoint_url: str | None = None,
    data: str | os.PathLike[str] | None = None,
    context: str | None = None,
) -> "Services":
    """Connect to a data folder, to what a stored context names, or else to a CloudFormation stack.

    The default stack is $HOLDFAST_STACK, or else "holdfast". `profile`, `region` and `endpoint_url` default to the AWS
    configuration. Raises the same HoldfastErrors as the command line, such as `aws_credentials_missing`,
    `stack_missing`, and `file_failed` for a missing folder.
    """
    from holdfast.cli.library import connect_program
    from holdfast.cli.options import DEFAULT_STACK, GlobalOptions

    given = {"stack": stack, "profile": profile, "region": region, "endpoint_url": endpoint_url}
    options = GlobalOptions(
        stack=stack or os.environ.get("HOLDFAST_STACK") or DEFAULT_STACK,
        profile=profile,
        region=region or os.environ.get("AWS_REGION") or None,  # botocore reads only AWS_DEFAULT_REGION
        endpoint_url=endpoint_url,
        data=None if data is None else os.fspath(data),
        context=context,
        explicit=frozenset(name for name, value in (given | {"data": data, "named": context}).items() if value),
    )
    return connect_program(options)


if not TYPE_CHECKING:  # otherwise type checkers would accept any name

    def __getattr__(name: str) -> object:
        if name not in _MODULE_OF:
            message = f"module {__name__!r} has no attribute {name!r}"
            raise AttributeError(message)
        return getattr(importlib.import_module(_MODULE_OF[name]), name)


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
