"""The deployed layers are built by their own Makefiles, fit Lambda's size limit and satisfy every function's imports.

Building them needs `make packages`. Builds are cached in .build by the digest of their sources.
"""

import json
import os
import subprocess
import sys
import zipfile
from importlib.util import MAGIC_NUMBER, cache_from_source
from pathlib import Path

import pytest

from holdfast.runtime.workstation import artifacts
from holdfast.version import release
from template.stack import ROOT, functions, resources

pytestmark = pytest.mark.builds

# Lambda allows 250 MB for a function and its layers, unpacked. The margin is for future features.
BUDGET_MB = 135
_TRANSPORT_TESTS = (
    "etcd.py::test_every_member_gives_a_complete_snapshot",
    "etcd.py::test_exec_in_the_etcd_container_returns_output_and_exit_code",
    "nodes.py::test_step_runs_as_root_and_its_pod_is_removed",
    "nodes.py::test_missing_permission_is_named_with_its_rbac_rule",
)


@pytest.fixture(scope="session")
def unpacked(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Unpack both layers into one folder, as Lambda does in /opt. A failed build fails the tests."""
    target = tmp_path_factory.mktemp("opt")
    for name, layer in resources("AWS::Serverless::LayerVersion").items():
        source = artifacts.Source(name, ROOT / layer["ContentUri"], f"build-{name}")
        with zipfile.ZipFile(artifacts.archive(source, ROOT / ".build", print).path) as packed:
            packed.extractall(target)
    return target


def test_the_layers_stay_within_their_budget(unpacked: Path) -> None:
    size = sum(path.stat().st_size for path in unpacked.rglob("*") if path.is_file()) / 1e6
    assert 10 < size < BUDGET_MB, f"{size:.0f} MB"


def test_layers_contain_no_workstation_tools(unpacked: Path) -> None:
    assert {path.name for path in unpacked.iterdir()} == {"python"}
    holdfast = {path.name for path in (unpacked / "python" / "holdfast").iterdir()}
    assert "runtime" in holdfast
    assert not {"cli", "project"} & holdfast
    assert not {"holdfast_emulator", "pyrage", "rich", "typer", "uv"} & {
        path.name for path in (unpacked / "python").iterdir()
    }


def test_bytecode_is_valid_regardless_of_file_times(unpacked: Path) -> None:
    """A .pyc header has Python's magic number, followed by 1 for an unchecked hash-based file."""
    heads = {path: Path(cache_from_source(str(path))).read_bytes()[:8] for path in unpacked.rglob("*.py")}
    assert len(heads) > 500
    assert {path for path, head in heads.items() if head != MAGIC_NUMBER + b"\1\0\0\0"} == set()


@pytest.mark.exhaustive
def test_layer_build_is_reproducible(tmp_path: Path) -> None:
    """Otherwise every deployment would upload the layer again and update all functions."""
    source = artifacts.Source("HoldfastLayer", ROOT / "layers" / "holdfast", "build-HoldfastLayer")
    first, second = (artifacts.archive(source, tmp_path / name, print).path for name in ("first", "second"))
    assert first.read_bytes() == second.read_bytes()


def test_layer_has_all_of_the_package_that_runs_on_aws(unpacked: Path) -> None:
    package, layer = ROOT / "layers/holdfast/src/holdfast", unpacked / "python" / "holdfast"
    ours = {path.relative_to(package) for path in package.rglob("*.py")}
    never_on_aws = ("cli", "runtime/data_folder", "runtime/deploy", "runtime/encrypted_copy", "runtime/workstation")
    ours = {path for path in ours if not any(map(path.is_relative_to, never_on_aws))}
    assert ours - {path.relative_to(layer) for path in layer.rglob("*.py")} == {
        Path("__main__.py"),
        Path("adapters/faults.py"),
        Path("adapters/storage/memory.py"),
        Path("adapters/storage/encrypted.py"),
        Path("runtime/wiring/folder.py"),
        Path("runtime/wiring/without_stack.py"),
    }


def run_isolated(unpacked: Path, code: str, timeout_s: int = 60) -> str:
    """Run the code with only the layers and the standard library, and return its output."""
    path = [str(unpacked / "python")]
    # -I ignores PYTHON* variables and the current folder; -S ignores the installed packages.
    result = subprocess.run(
        [sys.executable, "-I", "-S", "-c", f"import sys, json; sys.path[:0] = {path!r}\n{code}"],
        check=False,
        capture_output=True,
        text=True,
        timeout=timeout_s,
        env={"PATH": os.environ["PATH"], "AWS_DEFAULT_REGION": "eu-central-1", "AWS_EC2_METADATA_DISABLED": "true"},
    )
    assert result.returncode == 0, result.stderr
    return result.stdout


def test_the_layer_reports_the_build_of_its_source(unpacked: Path) -> None:
    assert run_isolated(unpacked, "from holdfast.version import release; print(release())").strip() == release()


# Imports each function in a child process. Most of them load holdfast.runtime.handler, so the parent loads it once for
# those.
_IMPORT_EACH = """
import os
def report(folder):
    if not (child := os.fork()):
        sys.path.insert(0, folder)
        import app
        assert callable(app.handler)
        print(json.dumps([os.path.basename(folder), sorted(sys.modules)]), flush=True)
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0, folder
for folder in standalone:
    report(folder)
import holdfast.runtime.handler
for folder in others:
    report(folder)
"""


@pytest.fixture(scope="module")
def imported(unpacked: Path) -> dict[str, set[str]]:
    """Return the modules that importing each function's handler loads."""
    folders = [ROOT / "functions" / name for name in functions()]
    others = [str(each) for each in folders if "holdfast.runtime.handler" in (each / "app.py").read_text()]
    standalone = [str(each) for each in folders if str(each) not in others]
    output = run_isolated(unpacked, f"standalone, others = {standalone}, {others}{_IMPORT_EACH}", timeout_s=240)
    return {name: set(modules) for name, modules in map(json.loads, output.splitlines())}


def test_every_adapter_can_be_created_with_only_the_layers(unpacked: Path) -> None:
    """This includes the AWS clients: a package missing from a layer would otherwise fail in the middle of a backup."""
    code = """
from functools import cached_property
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
choices = {"four_eyes", "notify_routine", "scheduled_drills"}
text_fields = set(Settings.model_fields) - choices - {"storage", "trusted_keys"}
role = {"eks_role_arn": "arn:aws:iam::123456789012:role/eks"}
services = AwsServices(Settings(**dict.fromkeys(text_fields, "x") | role))
names = [name for name, value in vars(AwsServices).items() if isinstance(value, cached_property | property)]
for name in names:
    assert getattr(services, name) is not None
print(json.dumps(names))
"""
    assert {"reader", "credentials", "clusters", "executions", "schedules", "notifier", "nodes"} <= set(
        json.loads(run_isolated(unpacked, code))
    )


def test_lazily_imported_modules_need_only_the_layers(unpacked: Path) -> None:
    code = """
import importlib, pkgutil, holdfast
for found in pkgutil.walk_packages(holdfast.__path__, "holdfast."):
    print(importlib.import_module(found.name).__name__)
"""
    names = run_isolated(unpacked, code).split()
    assert {
        "holdfast.adapters.etcd.client",
        "holdfast.adapters.transports.ssh.transport",
        "holdfast.adapters.storage.s3",
    } <= set(names)


def test_the_kubernetes_transports_work_without_the_models_of_every_resource(unpacked: Path) -> None:
    """Run contract tests of a port-forward, an exec, a pod and a refusal, on the layers' code."""
    tests = [f"{ROOT}/tests/contract/test_kubernetes_{each}" for each in _TRANSPORT_TESTS]
    code = f"""
import sys, holdfast, kubernetes, pytest
assert all(each.__file__.startswith({str(unpacked)!r}) for each in (holdfast, kubernetes))
import holdfast.adapters.transports.kubernetes.transport, holdfast.adapters.transports.kubernetes.etcd
del sys.path[sys.path.index({str(unpacked / "python")!r})]
# The tests also use modules that are in no layer.
source = {str(ROOT / "layers/holdfast/src")!r}
import importlib
for name in [f"holdfast{{each}}" for each in ("", ".adapters", ".adapters.storage", ".runtime", ".runtime.wiring")]:
    importlib.import_module(name).__path__.append(f"{{source}}/{{name.replace('.', '/')}}")
sys.exit(pytest.main(["-q", "-m", "", "-p", "no:cacheprovider", *{tests}]))
"""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment["PYTHONPATH"] = str(unpacked / "python")
    result = subprocess.run([sys.executable, "-c", code], env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    assert [each.name for each in unpacked.glob("python/kubernetes/client/models/*.py")] == ["__init__.py"]


@pytest.mark.parametrize("name", sorted(functions()))
def test_a_handler_imports_with_the_layers_alone(imported: dict[str, set[str]], name: str) -> None:
    assert not [module for module in imported[name] if module.startswith(("holdfast.cli", "holdfast_emulator"))]


# Modules that slow down a cold start, and are therefore imported only when they are needed.
LATE = ("boto3", "grpc", "kubernetes", "paramiko", "holdfast.distributions.kubeadm", "holdfast.distributions.openshift")


@pytest.mark.parametrize("name", sorted(functions()))
def test_function_starts_without_the_slow_optional_modules(imported: dict[str, set[str]], name: str) -> None:
    assert imported[name].isdisjoint(LATE)


@pytest.mark.parametrize("name", ["start_backup", "backup_lock", "notify_slack", "notify_webhook", "restore_approval"])
def test_function_that_reads_no_node_or_database_does_not_import_their_parsers(
    imported: dict[str, set[str]], name: str
) -> None:
    assert imported[name].isdisjoint({"cryptography", "google_crc32c", "yaml", "zstandard"})
