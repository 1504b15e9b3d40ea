"""The checks that apply to every test: roles' permissions, `model_copy`, and the list of skips."""

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from builders.embedded import PROJECT
from builders.role_checks import Request, RoleServices
from builders.services import services_with
from builders.skips import VARIABLE, Skips
from builders.specs import cluster_spec

SKIPPING = """
import pytest

@pytest.mark.parametrize("number", range(2))
def test_root(number):
    pytest.skip("mounting needs root")

@pytest.mark.xfail
def test_known():
    raise AssertionError
"""


def test_the_developers_own_data_folder_and_profile_are_out_of_reach(tmp_path: Path) -> None:
    script = (
        "from builders.command_line import holdfast; from builders.services import services_with; "
        "from builders.specs import cluster_spec; import builders.s3_server; "
        "print(holdfast('cluster', 'list', services=services_with(cluster_spec())).stdout)"
    )
    own = {"HOLDFAST_DATA": str(tmp_path / "real"), "AWS_PROFILE": "gone"}
    environment = own | {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "PYTHONPATH": str(PROJECT / "tests")}

    result = subprocess.run([sys.executable, "-c", script], env=environment, capture_output=True, text=True)

    assert "prod-1" in result.stdout, result.stderr
    assert not (tmp_path / "real").exists()


def test_the_developers_own_etcd_and_aws_endpoints_are_out_of_reach(tmp_path: Path) -> None:
    script = (
        "import builders, boto3, subprocess; subprocess.run('env'); "
        "print(boto3.client('dynamodb', 'eu-west-1').meta.endpoint_url)"
    )
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws/config").write_text("[default]\nendpoint_url = http://own.example\n")
    own = dict.fromkeys(("ETCD_WAL_DIR", "ETCDCTL_ENDPOINTS", "AWS_ENDPOINT_URL_DYNAMODB"), "http://own.example")
    environment = own | {
        "HOME": str(tmp_path),
        "PYTHONPATH": str(PROJECT / "tests"),
        "AWS_EC2_METADATA_DISABLED": "true",
    }

    assert "own.example" not in subprocess.check_output([sys.executable, "-c", script], env=environment, text=True)


def test_a_request_that_the_role_does_not_allow_is_recorded() -> None:
    services: Any = RoleServices(services_with(), "BackupRetainFunction")
    services.writer.put("prod-1/trimmed.json", b"{}")
    services.remover.remove(key for key in ("prod-1/b/manifest.json", "prod-1/notes.txt"))
    services.leases.release("prod-1", "run")
    services.clusters.remove("prod-1")
    assert services.denied == {
        Request("s3:DeleteObjectVersion", "${SnapshotsBucket.Arn}/prod-1/notes.txt"),
        Request("dynamodb:DeleteItem", "Table.Arn", "CLUSTERS"),
    }


@pytest.mark.parametrize(("function", "is_allowed"), [("RestorePhaseFunction", True), ("BackupVerifyFunction", False)])
def test_only_some_roles_may_sign(function: str, is_allowed: bool) -> None:
    services: Any = RoleServices(services_with(), function)
    services.signing.key.sign(bytes(32))
    assert services.denied == (set() if is_allowed else {Request("kms:Sign", "SigningKey.Arn")})


def test_a_copy_with_an_unknown_field_is_rejected() -> None:
    assert cluster_spec().model_copy(update={"id": "other"}).id == "other"
    with pytest.raises(AssertionError, match="ClusterSpec has no field shedule"):
        cluster_spec().model_copy(update={"shedule": None})


@pytest.mark.parametrize(
    ("expected", "exit_code"), [(None, 0), ("cgroup v1\n needs root\n", 0), ("cgroup v1\n\n", 1), ("", 1)]
)
def test_a_run_ends_with_its_skips_and_fails_on_an_unlisted_one(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch, expected: str | None, exit_code: int
) -> None:
    monkeypatch.delenv(VARIABLE, raising=False)
    if expected is not None:
        monkeypatch.setenv(VARIABLE, expected)
    pytester.makepyfile(test_disks=SKIPPING)
    result = pytester.runpytest_inprocess("-p", "no:timeout", plugins=[Skips()])
    result.stdout.fnmatch_lines(["Skipped:", "    2  mounting needs root", "       in test_disks.py"], consecutive=True)
    assert result.ret == exit_code
    assert ("does not list this skip: mounting needs root" in result.stdout.str()) == bool(exit_code)
