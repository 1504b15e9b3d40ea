"""Connect S3, Secrets Manager and the table's capture states to the data folder.

A request to the first two fails unless its change is on disk.
"""

import errno
import logging
import os
import threading
from collections.abc import Callable
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import Any
from urllib.parse import quote

from holdfast.runtime.workstation.data_files import BUCKET_FOLDERS, CAPTURES, CREDENTIALS, DataFiles

_LOG = logging.getLogger(__name__)
_LOCK_CHANGES = ("PutObjectRetention", "PutObjectLegalHold")
_SECRET_CHANGES = (
    "CreateSecret",
    "DeleteSecret",
    "PutSecretValue",
    "RestoreSecret",
    "UpdateSecret",
    "UpdateSecretVersionStage",
)


def install(folder: Path) -> None:
    """Call this after the other S3 hooks. The folder stays locked until the process exits."""
    from localstack.aws.skeleton import Skeleton
    from localstack.constants import DEFAULT_AWS_ACCOUNT_ID

    files = DataFiles(folder)
    claim = files.claim()
    backend = _serve_buckets(files)
    original, secrets_lock, captures_lock = Skeleton.dispatch_request, threading.Lock(), threading.Lock()

    def dispatch_request(self: Any, serializer: Any, context: Any, instance: Any) -> Any:
        dispatch = partial(original, self, serializer, context, instance)
        is_own = (context.account_id, context.region) == (DEFAULT_AWS_ACCOUNT_ID, os.environ["AWS_DEFAULT_REGION"])
        if is_own and context.operation.name == "PutItem" and instance["Item"].get("pk") == {"S": "CAPTURES"}:
            with captures_lock:
                response = dispatch()
                _save_capture(files, claim, instance["Item"])
            return response
        is_secret = is_own and context.operation.name in _SECRET_CHANGES
        if not is_secret and (instance or {}).get("Bucket") not in BUCKET_FOLDERS:
            return dispatch()
        try:
            files.require_claimed(claim)
            if is_secret:
                with secrets_lock:
                    return _change_secret(files, context, dispatch)
            response = dispatch()
            if context.operation.name in _LOCK_CHANGES:
                backend.save_lock(instance["Bucket"], instance["Key"])
        except OSError as error:
            raise _service_error(folder, error) from error
        return response

    Skeleton.dispatch_request = dispatch_request


def _serve_buckets(files: DataFiles) -> Any:
    from localstack.services.s3 import provider
    from localstack.services.s3.models import s3_stores
    from localstack.services.s3.resource_providers.aws_s3_bucket import S3BucketProvider

    from holdfast_emulator.localstack_plugin.data_buckets import FolderBackend

    backend = FolderBackend(provider.DEFAULT_S3_TMP_DIR, files)
    provider.EphemeralS3ObjectStore = lambda _temporary: backend
    original = S3BucketProvider.create

    def create(self: Any, request: Any) -> Any:
        event = original(self, request)
        if (name := request.desired_state["BucketName"]) in BUCKET_FOLDERS:
            backend.attach(s3_stores[request.account_id][request.region_name].buckets[name])
        return event

    S3BucketProvider.create = create
    return backend


def _save_capture(files: DataFiles, claim: int, item: Any) -> None:
    """Only log a failure: a stack must start on a full disk, and an older state merely vouches for less."""
    try:
        files.require_claimed(claim)
        files.write(f"{CAPTURES}/{item['sk']['S']}", item["state"]["S"].encode())
    except OSError as error:
        _LOG.warning("could not save the capture state of %s: %s", item["sk"]["S"], error)


def _change_secret(files: DataFiles, context: Any, dispatch: Callable[[], Any]) -> Any:
    from localstack.aws.connect import connect_to

    request = context.service_request
    value = _secret_value(request)
    if "Name" in request and files.read(_secret_file(request["Name"])) == value:
        return dispatch()  # the stack is starting, which must work on a full disk too
    # Reserve the space first: backups must not come to depend on a secret that the next stack would lack.
    with files.stage(BytesIO(value or b"")) as staged:
        response = dispatch()
        name = context.service_response["Name"]
        if context.operation.name == "DeleteSecret":
            files.remove(_secret_file(name))
        elif value is not None and "AWSCURRENT" in (request.get("VersionStages") or ["AWSCURRENT"]):
            files.commit(staged, _secret_file(name))
        elif context.operation.name in ("RestoreSecret", "UpdateSecretVersionStage"):
            current = connect_to(region_name=context.region).secretsmanager.get_secret_value(SecretId=name)
            files.write(_secret_file(name), _secret_value(current) or b"")
    return response


def _secret_value(fields: Any) -> bytes | None:
    text: str | None = fields.get("SecretString")
    return fields.get("SecretBinary") if text is None else text.encode()


def _secret_file(name: str) -> str:
    return f"{CREDENTIALS}/{quote(name, safe='')}"


def _service_error(folder: Path, error: OSError) -> Exception:
    from localstack.aws.api import CommonServiceException

    is_full = error.errno in (errno.ENOSPC, errno.EDQUOT)
    code, status = ("InsufficientStorage", 507) if is_full else ("DataFolderError", 400)
    failure: Exception = CommonServiceException(code, f"{folder}: {error.strerror or error}", status_code=status)
    return failure
