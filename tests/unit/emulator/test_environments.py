"""The embedded stack's Python environments follow the functions' Python."""

import hashlib
from pathlib import Path

from holdfast.runtime.workstation.commands import FUNCTIONS_PYTHON
from holdfast.runtime.workstation.home import Home
from holdfast_emulator.environments import REQUIREMENTS_STAMP, _ensure_installed


def test_an_environment_of_an_older_python_is_recreated_once_although_its_packages_are_current(tmp_path: Path) -> None:
    home = Home(tmp_path, tmp_path / "home", tmp_path / "template.yaml", tmp_path / "environments")
    (tmp_path / "requirements").mkdir()
    (tmp_path / "requirements/lambda.txt").touch()
    environment = home.environments / "lambda"
    (environment / "lib/python3.13").mkdir(parents=True)
    (environment / REQUIREMENTS_STAMP).write_text(hashlib.sha256(b"").hexdigest())
    progress: list[str] = []

    for _ in range(2):
        _ensure_installed(home, "lambda", "lambda.txt", progress.append)

    assert [folder.name for folder in (environment / "lib").iterdir()] == [f"python{FUNCTIONS_PYTHON}"]
    assert len(progress) == 1
