"""What accompanies an imported snapshot: a PKI folder, a server token, rke's state, or OpenShift's static resources.

The command line checks it against the snapshot, and uploads it as a gzipped tar. The Secrets state then stores that as
the backup's secrets bundle.
"""

import base64
import gzip
import hashlib
import io
import json
import os
import re
import tarfile
import zlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from holdfast.adapters.credentials.decoding import decode_text
from holdfast.backup.named_files import NamedFiles, named_files
from holdfast.backup.rules.imports import changed_upload_error
from holdfast.backup.secrets import MAX_CERTIFICATES
from holdfast.common.naming import TOKEN_BUNDLE, bundle_key, upload_key
from holdfast.distributions import distribution_of
from holdfast.distributions.base import Distribution
from holdfast.errors import DamagedError, InvalidInputError, RefusedError
from holdfast.formats.kubernetes.cluster_uid import ROOT_CA_SUFFIX
from holdfast.formats.kubernetes.encryption import parse_encryption_config
from holdfast.formats.node_output.certificates import read_certificates
from holdfast.formats.snapshot.live import live_keys
from holdfast.formats.snapshot.source import PageSource
from holdfast.models.backup import SecretsBundle
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import BackupPlan
from holdfast.models.run import BackupState
from holdfast.runs.services import Services

# Takes the place of a node's name. A file from a disk does not say which node it is from.
IMPORTED_BUNDLE = "imported"
# For the files before and after compression. A function holds them in memory.
_MAX_BYTES, _MAX_FILES = 64 << 20, 10_000
_ROOT = "etc/kubernetes"
_PEM = re.compile(rb"-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]+)-----END")
_EMBEDDED = re.compile(rb"client-certificate-data[\"']?: *[\"']?((?:[A-Za-z0-9+/]{4})+(?:[A-Za-z0-9+/=]{4}))")
_STAMP = re.compile(r"\d{4}-\d\d-\d\d_\d{6}")
# How the last part of a companion's name looks. A PKI folder is found by its CA key.
_NAMES = {
    "token": re.compile(r"(?i).*token.*"),
    "archive": re.compile(r"static_kuberesources.*"),
    "state": re.compile(r".*\.rkestate"),
    "pki": re.compile(r"ca\.key"),
}
_PKI_HINT = "Pass a copy of a control-plane node's /etc/kubernetes/pki, or of /etc/kubernetes."

type _Files = Mapping[str, Callable[[], bytes] | None]


class Companion(NamedTuple):
    """`packed` is a gzipped tar of the files that `names` lists."""

    packed: bytes
    names: tuple[str, ...]
    left_out: tuple[str, ...] = ()


def archive_beside(snapshot: Path) -> Path | None:
    """Return the archive that OpenShift's cluster-backup.sh wrote along with a snapshot, if it is still there."""
    stamp = _STAMP.search(snapshot.name)
    return min(snapshot.parent.glob(f"static_kuberesources_{stamp[0]}*.tar.gz"), default=None) if stamp else None


def read_companion(driver: Distribution, path: Path, snapshot: Path, source: PageSource) -> Companion:
    """Check that `path` belongs to the snapshot. Return it as a gzipped tar, and name the files kept and left out.

    Raises InvalidInputError `companion_invalid`, or RefusedError `server_token_unfit`.
    """
    if driver.companion is None:
        raise _invalid(f"a snapshot of {driver.name} has no companion", "Omit --with.")
    try:
        if driver.companion == "pki":
            path.stat()
            return _pack_pki_below(path, source)
        return Companion(_pack_file(driver, str(path), _read(path), snapshot.name, source), (str(path),))
    except OSError as error:
        # On any distribution, the user may have passed a secret instead of a path. Only a path that exists is shown.
        subject = (error.filename or path) if os.path.lexists(path) else "the path given to --with"
        raise _invalid(f"{subject} cannot be read: {error.strerror}", "Check the path and its permissions.") from None


def find_companion(driver: Distribution, files: NamedFiles, snapshot: str, source: PageSource) -> Companion | None:
    """Return the first companion among the files that fits the snapshot, or None if there is no candidate.

    If none of the candidates fits, raises the first one's error, which is one of those of `read_companion`.
    """
    errors: list[InvalidInputError | RefusedError] = []
    pattern = _NAMES.get(driver.companion or "")
    for name, read in sorted(files.others.items(), key=lambda each: _preference(each[0])):
        if read is None or pattern is None or not pattern.fullmatch(PurePosixPath(name).name):
            continue
        try:
            if driver.companion == "pki":
                return _pack_pki(files.others, PurePosixPath(name).parent, source)
            return Companion(_pack_file(driver, name, read(), snapshot, source), (name,))
        except (InvalidInputError, RefusedError) as error:
            errors.append(error)
    if errors:
        raise errors[0]
    return None


def _preference(name: str) -> tuple[bool, int, str]:
    """Sort the folder `pki` before copies such as `pki.old` or `backup`, and otherwise shallow names first."""
    return PurePosixPath(name).parent.name not in ("pki", ""), name.count("/"), name


def _pack_file(driver: Distribution, name: str, body: bytes, snapshot: str, source: PageSource) -> bytes:
    if driver.companion == "token":
        return _pack_token(driver, name, body, source)
    if driver.companion == "state":
        return _pack_state(driver, name, body, source)
    return _check_archive(name, body, snapshot)


def _pack_token(driver: Distribution, name: str, body: bytes, source: PageSource) -> bytes:
    hint = f"Pass the file /var/lib/rancher/{driver.name}/server/token, from the time of the snapshot."
    words = (decode_text(body) or "").split()
    if len(words) != 1:
        raise _invalid(f"{name} must contain the server token and nothing else", hint)
    # Releases from before July 2021 encrypt the cluster's keys with an empty token.
    expected = {driver.token_key(token).encode() for token in (words[0], "")}
    if not any(each.key in expected for each in live_keys(source)):
        text = f"the token in {name} is not the one that the snapshot was encrypted with"
        raise RefusedError("server_token_unfit", text, hint=hint)
    return driver.token_bundle(words[0])


def _pack_state(driver: Distribution, name: str, body: bytes, source: PageSource) -> bytes:
    hint = "Pass this cluster's cluster.rkestate."
    state = (decode_text(body) or "").encode()
    if b'"desiredState"' not in state:
        raise _invalid(f"{name} is not a state file of rke", hint)
    try:
        json.loads(state)
    except ValueError, RecursionError:
        raise _invalid(f"{name} is cut off or damaged: it is not valid JSON", hint) from None
    if (authorities := _certificates(state)) and not _has_ca_of(source, authorities):
        raise _invalid(f"{name} does not have the CA of the cluster in the snapshot", hint)
    return _tar({driver.state_file: state})


def _pack_pki_below(path: Path, source: PageSource) -> Companion:
    """`path` is a folder or an archive."""
    try:
        files = named_files(path).others
    except (DamagedError, InvalidInputError) as error:
        raise _invalid(f"{path}: {error.message}", _PKI_HINT) from error
    found = _pack_fitting_pki(files, source, within=path)
    left_out = tuple(str(path / name) for name in files if name not in found.names)
    return Companion(found.packed, tuple(str(path / name) for name in found.names), left_out)


def _pack_fitting_pki(files: _Files, source: PageSource, within: Path) -> Companion:
    """Try each folder that has a CA's key. If none fits, raise the error of the likeliest."""
    keys = sorted((name for name in files if PurePosixPath(name).name == "ca.key"), key=_preference)
    folders = [PurePosixPath(name).parent for name in keys or [""]]
    errors = []
    for folder in sorted(folders, key=lambda each: str(each / "sa.key") not in files):
        try:
            return _pack_pki(files, folder, source, within)
        except InvalidInputError as error:
            errors.append(error)
    raise errors[0]


def _pack_pki(files: _Files, pki: PurePosixPath, source: PageSource, within: Path = Path()) -> Companion:
    """Pack the folder `pki` or, if that is in a copy of /etc/kubernetes, that whole copy."""
    if missing := [name for name in ("ca.crt", "ca.key", "sa.key") if not files.get(str(pki / name))]:
        raise _invalid(f"{within / pki} has no {', '.join(missing)}", _PKI_HINT)
    beside = (PurePosixPath(name) for name in files if PurePosixPath(name).is_relative_to(pki.parent))
    has_manifests = any(each.parent == pki.parent / "manifests" or each == pki.parent / "admin.conf" for each in beside)
    is_named = pki.parent.name == "kubernetes" or (pki.parent == PurePosixPath() and within != Path())
    is_whole = pki.name == "pki" and (has_manifests or is_named)
    folder, root = (pki.parent, _ROOT) if is_whole else (pki, f"{_ROOT}/pki")
    contents = dict(_files_in(files, folder, str(within / folder)))
    authorities = _certificates(contents[str(pki / "ca.crt")])
    if not authorities:
        raise _invalid(f"{within / pki / 'ca.crt'} contains no certificate", _PKI_HINT)
    if not _has_ca_of(source, authorities):
        raise _invalid(f"{within / pki / 'ca.crt'} is not the CA of the cluster in the snapshot", _PKI_HINT)
    places = {name: f"{root}/{PurePosixPath(name).relative_to(folder)}" for name in contents}
    etcd = pki.parent / "etcd"
    if pki != pki.parent and not files.get(str(pki / "etcd/ca.crt")) and files.get(str(etcd / "ca.crt")):
        keys = dict(_files_in(files, etcd, str(within / etcd)))  # some tools keep etcd's keys beside the cluster's
        places |= {name: f"{_ROOT}/pki/etcd/{PurePosixPath(name).relative_to(etcd)}" for name in keys}
        contents |= keys
    return Companion(_tar({places[name]: each for name, each in contents.items()}), tuple(contents))


def _has_ca_of(source: PageSource, authorities: set[bytes]) -> bool:
    published = next(
        (_certificates(each.value) for each in live_keys(source) if each.key.endswith(ROOT_CA_SUFFIX)), None
    )
    return not published or bool(published & authorities)


def _certificates(data: bytes) -> set[bytes]:
    return {b"".join(body.split()) for body in _PEM.findall(data.replace(rb"\n", b"\n"))}


def _files_in(files: _Files, folder: PurePosixPath, subject: str) -> Iterator[tuple[str, bytes]]:
    size = count = 0
    for name, read in files.items():
        parts = PurePosixPath(name).relative_to(folder).parts if PurePosixPath(name).is_relative_to(folder) else ()
        # `kubeadm upgrade` keeps copies of etcd's data in tmp.
        if read and parts and not {"tmp", ".."} & set(parts[:-1]):
            content = read()
            size, count = size + len(content), count + 1
            _check_size(subject, size, count)
            yield name, content


def files_of(companion: Companion) -> dict[str, bytes]:
    """Return the files by their place on a node."""
    return {f"/{name}": content for name, content in _unpack("the companion", companion.packed).items()}


def pack_bundles(bundles: Mapping[str, bytes]) -> bytes:
    """Return one upload with the bundles of several nodes."""
    return _tar(bundles)


def _tar(files: Mapping[str, bytes]) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, content in sorted(files.items()):
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o600
            archive.addfile(entry, io.BytesIO(content))
    return gzip.compress(packed.getvalue(), mtime=0)


def _check_archive(name: str, body: bytes, snapshot: str) -> bytes:
    hint = "Pass the static_kuberesources_*.tar.gz that cluster-backup.sh wrote along with the snapshot."
    if body.startswith(b"ustar", 257):  # some browsers decompress what they download
        body = gzip.compress(body, mtime=0)
    if not any(each.startswith("static-pod-resources/") for each in _unpack(name, body)):
        raise _invalid(f"{name} has no folder static-pod-resources", hint)
    pair = [PurePosixPath(each).name for each in (name, snapshot)]
    if len({stamp[0] for each in pair if (stamp := _STAMP.search(each))}) > 1:
        raise _invalid(f"{' and '.join(pair)} are from different runs of cluster-backup.sh", hint)
    return body


def _unpack(subject: str, body: bytes) -> dict[str, bytes]:
    """Return the regular files of a gzipped tar. It is read to its end, where gzip keeps its checksum."""
    try:
        with gzip.GzipFile(fileobj=io.BytesIO(body)) as stream:
            packed = stream.read(_MAX_BYTES + 1)
        _check_size(subject, len(packed))
        with tarfile.open(fileobj=io.BytesIO(packed), mode="r:") as archive:
            entries = [each for each in archive if each.isreg() and not each.issparse()]
            return {
                each.name.removeprefix("./"): packed[each.offset_data : each.offset_data + each.size]
                for each in entries
            }
    except (tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError) as error:
        raise _invalid(f"{subject} is not an intact tar.gz archive: {error}", "Copy the file again.") from error


def _read(path: Path) -> bytes:
    with path.open("rb") as file:
        content = file.read(_MAX_BYTES + 1)
    _check_size(str(path), len(content))
    return content


def _check_size(subject: str, size: int, count: int = 1) -> None:
    if size > _MAX_BYTES or count > _MAX_FILES:
        limit = f"{_MAX_BYTES >> 20} MiB" if size > _MAX_BYTES else f"{_MAX_FILES:,} files"
        raise _invalid(f"{subject} holds more than {limit}", "Pass only the snapshot's companion to --with.")


def _invalid(text: str, hint: str) -> InvalidInputError:
    return InvalidInputError("companion_invalid", text, hint=hint)


def bundle_companion(services: Services, plan: BackupPlan, state: BackupState) -> BackupState:
    """Run the Secrets state of an import. Raises DamagedError `object_sha256_mismatch` if the upload has changed."""
    uploaded = upload_key(plan.cluster_id, plan.run_id)
    body = services.secrets_reader.read(uploaded)
    sha256 = hashlib.sha256(body).hexdigest()
    if plan.upload is None or sha256 != plan.upload.companion_sha256:
        raise changed_upload_error(uploaded)
    if plan.surveys:
        bodies = _unpack(uploaded, body)
        bundles = [_store_bundle(services, plan, each.node, bodies.get(each.node, b""), each) for each in plan.surveys]
    else:
        node = TOKEN_BUNDLE if distribution_of(plan.driver).companion == "token" else IMPORTED_BUNDLE
        bundles = [_store_bundle(services, plan, node, body)]
    return state.model_copy(update={"bundles": tuple(bundles)})


def _store_bundle(
    services: Services, plan: BackupPlan, node: str, body: bytes, survey: NodeSurvey | None = None
) -> SecretsBundle:
    key = bundle_key(plan.cluster_id, plan.backup_id, node)
    files = _unpack(key, body)
    services.secrets_writer.put(key, body, content_type="application/x-tar")
    configs = list(files.values())
    if survey and survey.apiserver:  # the API server reads no other
        configs = [files.get((survey.apiserver.encryption_config or "").lstrip("/"), b"")]
    return SecretsBundle(
        node=node,
        key=key,
        size=len(body),
        object_sha256=hashlib.sha256(body).hexdigest(),
        compression="gzip",
        files=len(files),
        certificates=read_certificates("".join(_certificate_sections(files, survey)))[:MAX_CERTIFICATES],
        encryption_keys=tuple(dict.fromkeys(label for content in configs for label in _key_labels(content))),
        lists_all_keys=True,
        is_as_surveyed=survey is not None,
        has_new_keys=bool(plan.upload and plan.upload.has_new_keys),
    )


def _certificate_sections(files: Mapping[str, bytes], survey: NodeSurvey | None) -> Iterator[str]:
    """Yield what node_scripts/certificates.sh would print."""
    for name, content in files.items():
        path = f"/{name}" if survey else f"/{_ROOT}/{name.removeprefix(f'{_ROOT}/')}"
        if name.endswith(".crt") or (survey and name.endswith(".pem")):
            yield f"# {path}\n{content.decode(errors='replace')}\n"
        elif survey and name.endswith(".conf") and (embedded := _EMBEDDED.search(content)):
            with suppress(ValueError):  # the file is kept as it is
                yield f"# {path}\n{base64.b64decode(embedded[1]).decode(errors='replace')}\n"


def _key_labels(content: bytes) -> list[str]:
    if b"EncryptionConfig" in content:
        with suppress(InvalidInputError):  # a file that only mentions the kind
            return [key.label for key in parse_encryption_config(content, "the companion").keys]
    return []
