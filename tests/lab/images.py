"""Build single-layer container images from this machine's programs, without a registry."""

import io
import json
import platform
import re
import subprocess
import tarfile
from collections.abc import Mapping
from hashlib import file_digest, sha256
from pathlib import Path

_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
_FOLDERS = ("etc", "tmp", "var")
# Go programs that collect garbage less often start in less CPU time.
_ENVIRONMENT = ("PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin", "GOGC=300")
_USERS = "root:x:0:0:root:/root:/sbin/nologin\n"


def write_image(archive: Path, name: str, programs: Mapping[str, Path], command: tuple[str, ...] = ()) -> None:
    """Write an image in `docker save` format. `programs` maps image paths to files; their libraries are included."""
    layer = archive.with_suffix(".layer")
    with tarfile.open(layer, "w") as files:
        libraries = {path: file for program in programs.values() for path, file in _libraries(program)}
        for path, file in sorted({**libraries, **programs}.items()):
            files.add(file.resolve(), path.lstrip("/"))
        for folder in _FOLDERS:
            entry = tarfile.TarInfo(folder)
            entry.type, entry.mode = tarfile.DIRTYPE, 0o1777 if folder == "tmp" else 0o755
            files.addfile(entry)
        _add(files, "etc/passwd", _USERS.encode())
    with layer.open("rb") as opened:
        digest = file_digest(opened, "sha256").hexdigest()
    config = {
        "architecture": _ARCHITECTURES[platform.machine()],
        "os": "linux",
        "config": {"Env": _ENVIRONMENT, "Cmd": command or None},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
    }
    text = json.dumps(config).encode()
    config_name = f"{sha256(text).hexdigest()}.json"
    manifest = [{"Config": config_name, "RepoTags": [name], "Layers": [f"{digest}/layer.tar"]}]
    with tarfile.open(archive, "w") as image:
        _add(image, config_name, text)
        image.add(layer, f"{digest}/layer.tar")
        _add(image, "manifest.json", json.dumps(manifest).encode())
    layer.unlink()


def _add(archive: tarfile.TarFile, name: str, text: bytes) -> None:
    entry = tarfile.TarInfo(name)
    entry.size, entry.mode = len(text), 0o644
    archive.addfile(entry, io.BytesIO(text))


def _libraries(program: Path) -> set[tuple[str, Path]]:
    """Return the program's libraries and the loader, which a Go program may need even if ldd reports it as static."""
    output = "".join(
        subprocess.run(["ldd", str(each)], capture_output=True, text=True, check=False, timeout=20).stdout
        for each in (program, Path("/bin/sh"))
    )
    return {(path, Path(path)) for path in re.findall(r"(/[^ ]+\.so[^ ]*) \(", output)}
