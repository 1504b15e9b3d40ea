"""Start the embedded stack from a data folder, whose layout is in plugin/data_files.py.

The plugin serves the buckets from the folder. A new stack is therefore an installation that has lost only its table,
which is rebuilt as by `holdfast recover`.
"""

import base64
import os
import shlex
import uuid
from collections.abc import Callable, Mapping
from pathlib import Path
from urllib.parse import unquote

import boto3
from botocore.exceptions import BotoCoreError, ClientError
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from pydantic import ValidationError

from holdfast.errors import InvalidInputError, PermanentError, RefusedError
from holdfast.models.continuous import CaptureState
from holdfast.runs.services import Services
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast.runtime.workstation.data_files import (
    CAPTURES,
    CREDENTIALS,
    SECRETS_BUCKET,
    SNAPSHOTS_BUCKET,
    DataFiles,
    create_folder,
)
from holdfast.runtime.workstation.folder_checks import (
    ensure_signing_key,
    make_private,
    read_signing_key,
    rebuild_table,
    refuse_other_files,
    unusable_folder,
)
from holdfast.runtime.workstation.home import Home
from holdfast_emulator import deploy


def prepare(folder: Path, home: Home, progress: Callable[[str], None] = lambda _: None) -> None:
    """Create or check the folder, and make it private.

    Raises `input_invalid`, `directory_not_empty`, `stack_busy`, `signing_key_unusable` or `file_failed`.
    """
    if folder.is_relative_to(home.path) or home.path.is_relative_to(folder):
        text = f"{folder} overlaps {home.path}, where the stack keeps its temporary files"
        raise InvalidInputError("input_invalid", text, hint="Pass another folder as --data.")
    files = DataFiles(folder)
    try:
        _refuse_vanished(folder, home)
        create_folder(folder)
        refuse_other_files(folder)
        make_private(folder)
        claim = files.claim()
        try:
            ensure_signing_key(files, progress)
            read_signing_key(folder)
            _remember(folder, home)
        finally:
            os.close(claim)
    except BlockingIOError as error:
        hint = "Stop that stack, in its own clone or with its HOLDFAST_LOCAL_HOME: holdfast local down"
        raise RefusedError("stack_busy", f"another stack is using {folder}", hint=hint) from error
    except OSError as error:
        raise unusable_folder(folder, error) from error


def _was_used_last(folder: Path, home: Home) -> bool:
    return home.last_data.exists() and home.last_data.read_bytes() == bytes(folder)


def _remember(folder: Path, home: Home) -> None:
    if not _was_used_last(folder, home):
        home.path.mkdir(parents=True, exist_ok=True)
        home.last_data.write_bytes(bytes(folder))


def _refuse_vanished(folder: Path, home: Home) -> None:
    """Backups in a new folder would be hidden as soon as the right disk is mounted over it."""
    if _was_used_last(folder, home) and not (folder.is_dir() and any(folder.iterdir())):
        hint = f"Mount its disk. To start again without those backups: rm {shlex.quote(str(home.last_data))}"
        raise PermanentError("file_failed", f"the last stack used {folder}, which is now missing or empty", hint=hint)


def stack_parameters(folder: Path, endpoint: str) -> dict[str, str]:
    """Import the signing key into LocalStack, and return the parameters that make the stack use the folder."""
    key = read_signing_key(folder)
    material = key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
    key_id = uuid.uuid5(uuid.NAMESPACE_OID, str(key.public_key().public_numbers().x))  # the same ARN at every start
    tags = {"_custom_key_material_": base64.b64encode(material).decode(), "_custom_id_": str(key_id)}
    created = deploy.client("kms", endpoint).create_key(
        KeySpec="ECC_NIST_P256",
        KeyUsage="SIGN_VERIFY",
        Tags=[{"TagKey": name, "TagValue": value} for name, value in tags.items()],
    )
    return {
        "SigningKeyArn": created["KeyMetadata"]["Arn"],
        "SnapshotsBucketName": SNAPSHOTS_BUCKET,
        "SecretsBucketName": SECRETS_BUCKET,
    }


def load(folder: Path, endpoint: str, outputs: Mapping[str, str], progress: Callable[[str], None]) -> None:
    """Give a new stack the folder's credentials, capture states, access file, clusters and schedules."""
    _load_credentials(DataFiles(folder), endpoint, outputs["SecretsKeyArn"], progress)
    session = boto3.Session(
        aws_access_key_id="test",
        aws_secret_access_key="test",  # noqa: S106 - LocalStack accepts any
        region_name=deploy.REGION,
    )
    services = AwsServices(Settings.from_outputs(outputs), session, endpoint)
    _load_captures(DataFiles(folder), services, progress)  # before the schedules start a capture
    rebuild_table(services, progress)


def _load_captures(files: DataFiles, services: Services, progress: Callable[[str], None]) -> None:
    for name in (each for each in files.names(CAPTURES) if not each.startswith(".")):
        path = files.path(f"{CAPTURES}/{name}")
        try:
            state = CaptureState.model_validate_json(path.read_bytes())
        except OSError, ValidationError:
            progress(f"warning: could not load {path}, so that log's newest points need --allow log_unsigned")
            continue
        services.captures.advance(state.model_copy(update={"serial": 1}))


def _load_credentials(files: DataFiles, endpoint: str, key: str, progress: Callable[[str], None]) -> None:
    client = deploy.client("secretsmanager", endpoint)
    for name in files.names(CREDENTIALS):
        path = files.path(f"{CREDENTIALS}/{name}")
        try:
            client.create_secret(Name=unquote(name), KmsKeyId=key, **_secret_fields(path.read_bytes()))
        except (OSError, BotoCoreError, ClientError) as error:  # its text could quote the value
            progress(f"warning: could not load {path} ({type(error).__name__})")


def _secret_fields(value: bytes) -> dict[str, str | bytes]:
    try:
        return {"SecretString": value.decode()}
    except UnicodeDecodeError:
        return {"SecretBinary": value}
