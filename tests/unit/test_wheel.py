"""Holdfast as pip installs it: from the wheel, into an environment without access to a clone.

The dependencies come from the current environment, so the tests download nothing.
"""

import json
import os
import re
import subprocess
import sys
import sysconfig
import tarfile
import zipfile
from io import BytesIO
from pathlib import Path

import pytest
from hatch_build import PROJECT_FILES

from holdfast.runtime.workstation.commands import uv
from holdfast.runtime.workstation.etcd_binaries import ENV_VAR
from holdfast.version import release

PROJECT = Path(__file__).resolve().parents[2]
SNAPSHOT = PROJECT / "tests" / "data" / "kubeadm-b.db.zst"
NEWEST_PYTHON = PROJECT / ".tools/newest-python/bin/python"

pytestmark = pytest.mark.builds


def run(*command: str | Path, cwd: Path, timeout_s: int = 120, **variables: str) -> str:
    environment = {"PATH": os.environ["PATH"], "HOME": str(cwd), "AWS_EC2_METADATA_DISABLED": "true", **variables}
    done = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True, timeout=timeout_s)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with the source distribution and the wheel built from it."""
    folder = tmp_path_factory.mktemp("dist")
    subprocess.run(
        [uv(), "build", "--quiet", "--offline", "--no-build-isolation", "--out-dir", str(folder), str(PROJECT)],
        check=True,
        env={**os.environ, "VIRTUAL_ENV": str(Path(sysconfig.get_path("scripts")).parent)},
    )
    return folder


def install(built: Path, environment: Path, base: Path) -> Path:
    """Return the bin/ folder of a new environment, which has the Python `base` and its packages."""
    python = environment / "bin" / "python"
    (wheel,) = built.glob("*.whl")
    home = environment.parent
    run(uv(), "venv", "--quiet", "--allow-existing", "--python", base, environment, cwd=home)
    run(uv(), "pip", "install", "--quiet", "--offline", "--no-deps", "--python", python, wheel, cwd=home)
    show_site = "import sysconfig; print(sysconfig.get_path('purelib'))"
    site = run(python, "-c", show_site, cwd=home).strip()
    # Python ignores .pth files in a folder that a .pth file adds, so the editable clone stays hidden.
    (Path(site) / "dependencies.pth").write_text(run(base, "-c", show_site, cwd=home))
    return environment / "bin"


@pytest.fixture(scope="module")
def installed(built: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install(built, tmp_path_factory.mktemp("environment"), Path(sys.executable))


@pytest.fixture(scope="module")
def on_newest_python(built: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    if not NEWEST_PYTHON.exists():
        pytest.skip("NOT TESTED on Python 3.15, which `make newest-python` installs")
    programs = install(built, tmp_path_factory.mktemp("newest"), NEWEST_PYTHON)
    assert run(programs / "python", "--version", cwd=programs).startswith("Python 3.15")
    return programs


def test_the_newest_python_backs_up_captures_and_drills_a_real_etcd(on_newest_python: Path, tmp_path: Path) -> None:
    path = os.pathsep.join((str(on_newest_python), os.environ[ENV_VAR], os.environ["PATH"]))
    assert "succeeded" in run(PROJECT / ".ci/own_etcd.sh", cwd=tmp_path, timeout_s=400, PATH=path)


def test_the_newest_python_builds_the_functions_for_lambdas_python(on_newest_python: Path, tmp_path: Path) -> None:
    """A release's archive has the files that `holdfast deploy` uploads."""
    variables = {name: value for name, value in os.environ.items() if name.startswith("UV_")} | {
        "PATH": os.pathsep.join((str(Path(sys.executable).parent), os.environ["PATH"])),
        "UV_CACHE_DIR": subprocess.check_output([uv(), "cache", "dir"], text=True).strip(),
    }
    build = (on_newest_python / "python", "-m", "holdfast.runtime.deploy.release", tmp_path)
    names = []
    with zipfile.ZipFile(run(*build, cwd=tmp_path, timeout_s=400, **variables).strip()) as archive:
        for name in (name for name in archive.namelist() if name.endswith(".zip")):
            with zipfile.ZipFile(BytesIO(archive.read(name))) as artifact:
                names += artifact.namelist()
    assert "python/holdfast/__pycache__/version.cpython-314.pyc" in names
    assert set(re.findall(r"\.cpython-(\d+)", " ".join(names))) == {"314"}


def test_the_command_line_works_in_an_empty_folder(installed: Path, tmp_path: Path) -> None:
    assert run(installed / "holdfast", "--version", cwd=tmp_path) == f"holdfast {release()}\n", "the clone's build"
    found = json.loads(run(installed / "holdfast", "snapshot", "inspect", SNAPSHOT, "-o", "json", cwd=tmp_path))
    assert found["verdict"] == "sound"
    page = run(installed / "holdfast", "explain", "cluster", cwd=tmp_path)
    assert page == (PROJECT / "docs" / "reference" / "cluster.md").read_text()
    topics = json.loads(run(installed / "holdfast", "explain", "-o", "json", cwd=tmp_path))["explained"]["pages"]
    pages = (*PROJECT.glob("docs/**/*.md"), *PROJECT.glob("contributing/*.md"))
    assert {each.stem for each in pages} <= set(topics)
    assert json.loads(run(installed / "holdfast", "local", "status", "-o", "json", cwd=tmp_path)) == {"stack": None}


def test_a_data_folder_runs_the_state_machines_and_functions_of_the_wheel(installed: Path, tmp_path: Path) -> None:
    code = """
from pathlib import Path
from holdfast.runtime.data_folder.folder import DataFolder
folder = DataFolder(Path("data").resolve(), lambda _: None)
folder.services.executions.start("run-1", '{"cluster": "prod-1"}')
folder.runner.wait()
print(folder.services.runs.get("prod-1", "run-1").outcome.error.code)
folder.close()
"""
    assert run(installed / "python", "-c", code, cwd=tmp_path) == "cluster_unknown\n"


def test_the_wheel_has_the_files_that_the_demo_needs(installed: Path, tmp_path: Path) -> None:
    """Covers only the preparation; tests/e2e/test_demo.py runs the whole demo in a clone."""
    code = """
from holdfast.runtime.workstation import template
from holdfast_emulator.demo.workspace import prepare
folder = prepare(print)
paths = list(template.local_paths(template.read(folder.home.template), folder.home.root))
print(folder.home.root, folder.sample_snapshot.stat().st_size, len(paths))
"""
    root, size, paths = run(
        installed / "python", "-c", code, cwd=tmp_path, HOLDFAST_LOCAL_ETCD=os.environ[ENV_VAR]
    ).split()
    assert Path(root).is_relative_to(tmp_path / ".cache" / "holdfast")
    assert {path.name for path in Path(root, ".ci").iterdir()} == {"debian.sh", "newest_etcd.sh"}
    assert int(size) == (PROJECT / "tests" / "data" / "kubeadm-a.db.zst").stat().st_size
    assert int(paths) > 20


def test_the_wheel_contains_unchanged_project_files(built: Path) -> None:
    (wheel,) = built.glob("*.whl")
    with zipfile.ZipFile(wheel) as packed:
        carried = {name: packed.read(name) for name in packed.namelist() if name.startswith("holdfast/project/")}
    assert {
        name for name in PROJECT_FILES if (PROJECT / name).is_file() and f"holdfast/project/{name}" not in carried
    } == set()
    for name, content in carried.items():
        assert content == (PROJECT / name.removeprefix("holdfast/project/")).read_bytes(), name
    assert not [name for name in carried if name.endswith(".pyc")]


def test_the_source_distribution_has_no_tests_but_the_demos_snapshot(built: Path) -> None:
    (packed,) = built.glob("*.tar.gz")
    with tarfile.open(packed) as archive:
        names = {name.partition("/")[2] for name in archive.getnames()}
    assert {name for name in names if name.startswith(("tests/", "bench/"))} == {"tests/data/kubeadm-a.db.zst"}
