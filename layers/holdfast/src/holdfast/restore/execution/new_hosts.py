"""Extracting files from the secrets bundles, so that a vendor's tool can restore a cluster onto new hosts."""

import os
import tarfile
from collections.abc import Iterable, Iterator, Mapping
from hashlib import sha256
from pathlib import Path

from holdfast.adapters.storage.base import ObjectReader
from holdfast.backup.unpacking import buffered, decompress
from holdfast.distributions import distribution_of
from holdfast.errors import DamagedError, PermanentError, RefusedError
from holdfast.models.backup import Manifest, SecretsBundle
from holdfast.runs.services import Services

_READ_BYTES = 8 << 20
# The maximum size of the state file. Its content comes from a Kubernetes object, which is at most 1.5 MB.
_MAX_FILE_BYTES = 16 << 20


def files_for_new_hosts(services: Services, manifest: Manifest) -> Mapping[str, bytes]:
    """Return the files that the vendor's tool needs, by file name.

    Raises RefusedError `mode_unsupported`, PermanentError `state_file_missing` or DamagedError
    `object_sha256_mismatch`.
    """
    driver = distribution_of(manifest.source.driver)
    if not driver.state_file:
        raise RefusedError(
            "mode_unsupported",
            f"{manifest.cluster_id} runs {manifest.source.driver}, which has no tool of its own for restoring onto "
            "new hosts",
            hint=f"Use Holdfast instead: holdfast restore plan {manifest.cluster_id} {manifest.backup_id} --new-hosts",
        )
    for bundle in manifest.bundles:
        content = _extract(services.secrets_reader, bundle, driver.state_file)
        if content is not None:
            return driver.new_host_files(content)
    raise PermanentError(
        "state_file_missing",
        f"no secrets bundle of {manifest.backup_id} contains {driver.state_file}",
        hint=f"Try an older backup, or check this one's warnings: holdfast backup show {manifest.cluster_id} "
        f"{manifest.backup_id}",
    )


def refuse_existing_files(directory: Path, names: Iterable[str]) -> None:
    """Raise RefusedError `file_exists` if any of the files exists."""
    existing = next((directory / name for name in names if (directory / name).exists()), None)
    if existing is not None:
        text = f"{existing} already exists"
        raise RefusedError("file_exists", text, hint="Choose an empty directory.")


def put_files(directory: Path, files: Mapping[str, bytes]) -> tuple[Path, ...]:
    """Write the files with mode 0600, without overwriting any."""
    refuse_existing_files(directory, files)
    for name, body in files.items():
        try:
            with os.fdopen(os.open(directory / name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
                file.write(body)
        except OSError as error:
            raise PermanentError("file_not_written", f"{directory / name}: {error.strerror}") from error
    return tuple(directory / name for name in files)


def next_commands(services: Services, manifest: Manifest, folder: str) -> tuple[str, ...]:
    """Return the commands that restore the cluster from the files in `folder`."""
    registered, _ = services.clusters.readable()
    spec = next((each for each in registered if each.id == manifest.cluster_id), None)
    return distribution_of(manifest.source.driver).new_host_commands(spec, folder)


def _extract(reader: ObjectReader, bundle: SecretsBundle, name: str) -> bytes | None:
    """Extract one file, reading the whole bundle to verify its hash."""
    digest, content = sha256(), None

    def chunks() -> Iterator[bytes]:
        for start in range(0, bundle.size, _READ_BYTES):
            data = reader.read(bundle.key, start=start, end=min(start + _READ_BYTES, bundle.size))
            digest.update(data)
            yield data

    body, tar_error = chunks(), ""
    try:
        with tarfile.open(fileobj=buffered(decompress(body)), mode="r|") as archive:
            for member in archive:
                if member.name == name and member.isfile() and member.size <= _MAX_FILE_BYTES:
                    file = archive.extractfile(member)
                    content = file.read() if file else None
    except (tarfile.TarError, DamagedError) as error:
        tar_error = str(error)
    for _ in body:  # hash the bytes after the end of the archive
        pass
    if digest.hexdigest() != bundle.object_sha256 or tar_error:
        text = f"{bundle.key} differs from what {bundle.node} uploaded" + (f": {tar_error}" if tar_error else "")
        raise DamagedError("object_sha256_mismatch", text, hint="Use another backup, and check the store.")
    return content
