"""Package a release for CloudFormation: `python -m holdfast.runtime.deploy.release FOLDER`.

The archive has `template.json`, and the files that `holdfast deploy` uploads, under the same keys.
"""

import sys
import zipfile
from collections.abc import Callable
from pathlib import Path

from holdfast.runtime.workstation import artifacts, project, stack_build, template
from holdfast.runtime.workstation.home import Home, find
from holdfast.version import __version__

TEMPLATE = "template.json"


def package(home: Home, folder: Path, progress: Callable[[str], None]) -> Path:
    """Write the archive into the folder, and return its path."""
    project.ensure_copied(home.root)
    content, files = stack_build.build(home.template, home.builds, progress)
    keys = stack_build.artifact_keys(files)
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / f"holdfast-{__version__}-aws.zip"
    with zipfile.ZipFile(path, "w") as archive:

        def add(name: str, body: bytes) -> None:
            entry = zipfile.ZipInfo(name, artifacts.EPOCH)
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, body)

        add(TEMPLATE, template.packaged(content, keys))
        for logical_id, key in keys.items():
            add(key, files[logical_id].read_bytes())
    return path


if __name__ == "__main__":
    sys.stdout.write(f"{package(find(), Path(sys.argv[1]), lambda _: None)}\n")
