"""Unpacked function and layer archives, one folder per SHA-256, shared by all functions and kept across restarts.

LocalStack itself unpacks a layer again after every start; for 90 MB of dependencies, that dominates deployment time.
"""

import io
import os
import shutil
import tempfile
import threading
import time
import zipfile
from collections.abc import Callable
from pathlib import Path

MAX_AGE_S = 7 * 24 * 3600
_lock = threading.Lock()


def ensure_unpacked(cache: Path, sha256_hex: str, download: Callable[[], bytes]) -> Path:
    """Return the archive's folder, unpacking it atomically if needed."""
    folder = cache / sha256_hex
    with _lock:
        if not folder.exists():
            cache.mkdir(parents=True, exist_ok=True)
            temporary = Path(tempfile.mkdtemp(dir=cache, prefix=".unpacking-"))
            try:
                _unpack(download(), temporary)
                temporary.chmod(0o755)
                temporary.rename(folder)
            finally:
                shutil.rmtree(temporary, ignore_errors=True)
    os.utime(folder)
    return folder


def remove_unused(cache: Path) -> None:
    """Remove code that was unused for a week, including partial folders left by a killed LocalStack."""
    for folder in cache.iterdir() if cache.exists() else []:
        if time.time() - folder.stat().st_mtime > MAX_AGE_S:
            shutil.rmtree(folder, ignore_errors=True)


def _unpack(archive: bytes, target: Path) -> None:
    """Extract the archive with its permission bits, because layers may contain executables.

    `ZipFile.extractall` would drop these bits.
    """
    with zipfile.ZipFile(io.BytesIO(archive)) as content:
        for member in content.infolist():
            path = Path(content.extract(member, target))
            mode = member.external_attr >> 16
            if mode and not member.is_dir():
                path.chmod(mode & 0o777 | 0o400)
