"""A folder that looks like a Holdfast clone: it has a template and the package's source directory."""

from pathlib import Path

from holdfast.runtime.workstation.project import SOURCE, TEMPLATE


def clone_in(folder: Path, template: str = "Resources: {}\n") -> Path:
    (folder / SOURCE).mkdir(parents=True)
    (folder / SOURCE / "__init__.py").touch()
    (folder / TEMPLATE).write_text(template)
    return folder
