"""The examples of docs/reference/python.md run on AWS. scenario/test_shared_pages.py runs them on a data folder."""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

import holdfast
from builders.moto_aws import TABLE, create_table, moto_aws
from builders.real_etcd import real_snapshot
from builders.stored_v1 import BACKUP, STORED, body_of

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs/reference/python.md"
EXAMPLES = re.findall(r"^```python\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL)


def installation(client: Any) -> None:
    """A stack named holdfast, with a backup that the first release made."""
    client("s3").create_bucket(Bucket="snapshots", CreateBucketConfiguration={"LocationConstraint": "eu-central-1"})
    for key in STORED["objects"]:
        client("s3").put_object(Bucket="snapshots", Key=key, Body=body_of(key))
    create_table(client("dynamodb"))
    for item in STORED["items"]:
        client("dynamodb").put_item(TableName=TABLE, Item=item)
    trusted = f"-----BEGIN PUBLIC KEY-----{STORED['public_key']}-----END PUBLIC KEY-----"
    outputs = {"SnapshotsBucket": "snapshots", "Table": TABLE, "TrustedKeys": trusted}
    template = {
        "Resources": {"Topic": {"Type": "AWS::SNS::Topic"}},
        "Outputs": {name: {"Value": value} for name, value in outputs.items()},
    }
    client("cloudformation").create_stack(StackName="holdfast", TemplateBody=json.dumps(template))


@pytest.mark.parametrize("path_type", ["Path", "str"])
def test_every_example_runs(
    path_type: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    for name, value in {"ACCESS_KEY_ID": "test", "SECRET_ACCESS_KEY": "test", "DEFAULT_REGION": "eu-central-1"}.items():
        monkeypatch.setenv(f"AWS_{name}", value)
    Path("snapshot.db").write_bytes(real_snapshot("a"))
    Path("cluster.yaml").write_text((ROOT / "docs/examples/cluster.yaml").read_text())
    with moto_aws() as client:
        installation(client)
        for example in EXAMPLES:
            code = re.sub(r"(?<!file = )\bPath\(", f"{path_type}(", example)
            code = code.replace('data="~/holdfast-data"', 'stack="holdfast"')
            exec(compile(code, str(PAGE), "exec"), {})  # noqa: S102 - our own page
        services = holdfast.connect()
        with pytest.raises(holdfast.HoldfastError, match=r"file_failed: cluster\.yaml"):
            holdfast.download(services, "prod-1", BACKUP, "cluster.yaml")
        with pytest.raises(holdfast.HoldfastError, match="file_failed: missing is not a directory"):
            holdfast.verify_backup(
                services.reader, "prod-1", BACKUP, signing=services.signing, work_dir="missing", clock=services.clock
            )
        monkeypatch.setenv("HOLDFAST_STACK", "other")
        with pytest.raises(holdfast.HoldfastError, match=r"no stack other in .* region us-west-2"):
            holdfast.connect(region="us-west-2")

    printed = capsys.readouterr().out
    assert "configmaps" in printed
    assert f"{BACKUP} verified" in printed
    assert "snapshot.db valid" in printed
    assert "file_unreadable" in printed
    assert Path("restored/snapshot.db").stat().st_size > 0
    assert "description: Frankfurt, rack 7" in Path("cluster.yaml").read_text()


def test_the_package_exports_exactly_the_documented_names() -> None:
    names = "".join(re.findall(r"^\| (`.*?) \|", PAGE.read_text(), re.MULTILINE))
    assert set(re.findall(r"`(\w+)[^`]*`", names)) == set(holdfast.__all__) <= set(dir(holdfast))
    assert all(getattr(holdfast, name) for name in holdfast.__all__)


def test_importing_the_package_loads_no_library() -> None:
    code = "import sys, holdfast; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert {"pydantic", "botocore", "hashlib", "holdfast.errors"}.isdisjoint(loaded)
