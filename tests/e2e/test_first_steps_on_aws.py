"""The README's lines for AWS, and the theft of the account, typed by an administrator who has assumed a role.

IAM is enforced, so the buckets' policies bind that role. The embedded stack's S3 does not replicate; `replicate` does.
"""

import json
import re
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from builders import embedded
from builders.kubeadm_node import kubeadm_cluster
from builders.moving_cluster import MovingCluster
from builders.product import DEADLINE_S
from builders.sessions import new_session
from builders.stack_roles import make_role
from builders.stolen_account import next_second
from builders.stranger import PROGRAMS
from builders.terminal_user import TerminalUser, commands_in
from builders.waiting import wait_for
from holdfast.runtime.deploy.release import package
from holdfast.runtime.workstation.home import Home
from holdfast.version import __version__
from holdfast_emulator import nodes
from holdfast_emulator.deploy import REGION
from lab.cluster import Site, why_no_kubernetes

pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1800)]
README = (embedded.PROJECT / "README.md").read_text()
LINES = re.findall(r"^    (holdfast .*)$", README.partition("**On AWS,**")[2].partition("**")[0], re.MULTILINE)
INSTANCES = re.findall(r"i-[0-9a-f]{17}", "\n".join(LINES))
# `deploy` builds the layers from the packages that `make packages` has downloaded, with this Python.
OFFLINE_BUILD = {"UV_OFFLINE": "1", "UV_CACHE_DIR": str(Path.home() / ".cache/uv"), "UV_PYTHON": sys.executable}
AWS = embedded.PROJECT / ".tools/awscli/bin/aws"
FIRST, SECOND = "000000000000", "444455556666"


@dataclass
class Cloud:
    home: Home
    endpoint: str

    def client(self, service: str, account: str = FIRST) -> Any:
        session = new_session(account, "test", region=REGION)
        return session.client(service, endpoint_url=self.endpoint)

    def administrator(self, folder: Path, account: str = FIRST) -> TerminalUser:
        everything = [{"Effect": "Allow", "Action": "*", "Resource": "*"}]
        role = make_role(self.client("iam", account), "admin", statements=everything)
        user = TerminalUser(folder, (), PROGRAMS, {"AWS_ENDPOINT_URL": self.endpoint, **OFFLINE_BUILD})
        (folder / ".aws").mkdir()
        (folder / ".aws/config").write_text(
            f"[default]\nregion = {REGION}\nrole_arn = arn:aws:iam::{account}:role/{role}\n"
            f"source_profile = me\n[profile me]\naws_access_key_id = {account}\naws_secret_access_key = test\n"
        )
        return user

    def versions(self, bucket: str) -> list[dict[str, Any]]:
        pages = self.client("s3").get_paginator("list_object_versions").paginate(Bucket=bucket)
        return [version for page in pages for version in page.get("Versions", ())]

    def replicate(self, source: str, replica: str, since: datetime) -> None:
        """Copy the versions that were written since the rule began, or that have not expired, in their order."""
        for version in sorted(self.versions(source), key=lambda each: (each["LastModified"], each["IsLatest"])):
            if version["LastModified"] >= since:
                stored = self.client("s3").get_object(Bucket=source, Key=version["Key"], VersionId=version["VersionId"])
                self.client("s3", SECOND).put_object(Bucket=replica, Key=version["Key"], Body=stored["Body"].read())


@pytest.fixture
def cloud(tmp_path: Path) -> Iterator[Cloud]:
    with embedded.bare_localstack(tmp_path / "cloud", iam="enforce") as endpoint:
        yield Cloud(embedded.home(tmp_path / "cloud"), endpoint)


def value_of(user: TerminalUser, arguments: str) -> Any:
    return json.loads(user.shell(f"holdfast {arguments} -o json"))


def test_four_commands_take_a_verified_backup_of_three_nodes(cloud: Cloud, tmp_path: Path) -> None:
    user = cloud.administrator(tmp_path / "user")
    with kubeadm_cluster(tmp_path, 3, api=True) as cluster:
        for instance, node in zip(INSTANCES, cluster.nodes, strict=True):
            nodes.register(cloud.home, instance, node.enter())

        for line in LINES:
            user.type(line, approves="yes")
        checked = user.type("holdfast cluster check prod-1")

    assert len(LINES) == 4
    assert [each["state"] for each in value_of(user, "backup list prod-1")["backups"]] == ["verified"]
    assert "functions reach n1, n2 and n3" in " ".join(checked.split())
    outputs = value_of(user, "outputs")["outputs"]
    keys = [each["Key"] for name in ("SnapshotsBucket", "SecretsBucket") for each in cloud.versions(outputs[name])]
    assert [key for key in keys if "/check/" in key] == []
    assert "no problems found" in user.type("holdfast doctor")


@pytest.mark.skipif(bool(why_no_kubernetes()), reason=why_no_kubernetes())
def test_the_printed_commands_restore_the_last_capture_onto_an_instance_in_another_account(
    cloud: Cloud, tmp_path: Path
) -> None:
    old, new = cloud.administrator(tmp_path / "old"), cloud.administrator(tmp_path / "new", SECOND)
    with ExitStack() as running:
        site = Site(running, tmp_path, (urlsplit(cloud.endpoint).port or 80,))
        lost, blank = site.machines("n1", "m2")
        cluster = MovingCluster(site)
        cluster.create(lost)
        nodes.register(cloud.home, INSTANCES[0], lost.enter())
        old.type("holdfast deploy", approves="yes")
        old.type(f"holdfast cluster init prod-1 --ssm {INSTANCES[0]} && echo 'continuous: true' >>prod-1.yaml")
        old.type("holdfast cluster apply -f prod-1.yaml")
        wait_for(lambda: has_log(old), "the first backup and its log", DEADLINE_S, max_poll_s=5)

        copies = deploy_copies(cloud)
        assert "loses access" not in old.type(copies["DeployCommand"], approves="yes")
        since = datetime.now(UTC).replace(microsecond=0)  # all that is older has expired, or was never copied
        old.type("holdfast backup run prod-1 --wait")
        last = cluster.kubectl("create", "configmap", "last", "-o=jsonpath={.metadata.resourceVersion}")
        wait_for(lambda: has_log(old, int(last)), "the capture of the last write", DEADLINE_S, max_poll_s=5)
        outputs = value_of(old, "outputs")["outputs"]
        replicas = re.findall(r"--from(?:-secrets)? (\S+)", copies["RecoverCommand"])
        cloud.client("scheduler").delete_schedule_group(Name=outputs["ScheduleGroup"])
        buckets = dict(zip((outputs["SnapshotsBucket"], outputs["SecretsBucket"]), replicas, strict=True))
        for bucket, replica in buckets.items():
            cloud.replicate(bucket, replica, since)
        next_second()
        stolen_at = datetime.now(UTC).replace(microsecond=0)
        for bucket, replica in buckets.items():
            for key in {version["Key"] for version in cloud.versions(bucket)}:
                cloud.client("s3").put_object(Bucket=bucket, Key=key, Body=b"pay up")
            cloud.replicate(bucket, replica, stolen_at)
        nodes.deregister(cloud.home, INSTANCES[0])
        site.lose(lost)
        cluster.nodes = (blank,)

        nodes.register(cloud.home, INSTANCES[1], blank.enter())
        new.type("holdfast deploy", approves="yes")
        (way_back,) = commands_in(new.shell(f"{copies['RecoverCommand']} 2>&1 || true"))
        recovered = new.type(way_back, approves="yes")
        init, apply, _signed_only, restore, resume = commands_in(recovered.partition("If the machines are lost")[2])
        for line in (init.replace("NEW", INSTANCES[1]), apply, restore, resume):
            new.type(line, approves="prod-1")

        cluster.assert_works()
        assert cluster.kubectl("get", "configmap", "last", "-o=name") == "configmap/last\n"
        assert value_of(new, "cluster show prod-1")["schedule"]["enabled"]


@pytest.mark.skipif(not AWS.exists(), reason="run `make test-all` once")
def test_the_aws_cli_and_a_releases_files_deploy_a_stack_that_holdfast_can_update(cloud: Cloud, tmp_path: Path) -> None:
    user = cloud.administrator(tmp_path / "user")
    package(embedded.home(tmp_path / "release", embedded.PROJECT / "template.yaml"), user.folder, lambda _: None)
    section = (embedded.PROJECT / "docs/install.md").read_text().partition("### Without Holdfast's tools")[2]
    script = re.findall(r"\n\n(    .*?)\n\n", section, re.DOTALL)[0].replace("VERSION", __version__)
    user.shell(f"export PATH={AWS.parent}:/usr/bin:/bin; set -e\naws s3 mb s3://my-artifacts\n{script}")

    with kubeadm_cluster(tmp_path, 1, api=True) as cluster:
        nodes.register(cloud.home, INSTANCES[0], cluster.nodes[0].enter())
        user.type(f"holdfast cluster init prod-1 --ssm {INSTANCES[0]} && holdfast cluster apply -f prod-1.yaml")
        user.type("holdfast backup run prod-1 --wait")

    assert [each["state"] for each in value_of(user, "backup list prod-1")["backups"]] == ["verified"]
    stored = {version["Key"] for version in cloud.versions("my-artifacts")}
    assert value_of(user, "deploy --bucket my-artifacts --yes")["changes"] == []
    added = {version["Key"] for version in cloud.versions("my-artifacts")} - stored
    assert [key.partition("/")[0] for key in added] == ["template"]


def has_log(user: TerminalUser, revision: int = 0) -> bool:
    ranges = value_of(user, "timeline prod-1 --limit 0")["ranges"]
    is_idle = all(run["outcome"] for run in value_of(user, "run list prod-1")["runs"])
    return is_idle and any(each["last_revision"] >= revision for each in ranges)


def deploy_copies(cloud: Cloud) -> dict[str, str]:
    client = cloud.client("cloudformation", SECOND)
    client.create_stack(
        StackName="copies",
        TemplateBody=(embedded.PROJECT / "docs/examples/copies.yaml").read_text(),
        Parameters=[{"ParameterKey": "HoldfastAccount", "ParameterValue": FIRST}],
    )
    client.get_waiter("stack_create_complete").wait(StackName="copies", WaiterConfig={"Delay": 1})
    outputs = client.describe_stacks(StackName="copies")["Stacks"][0]["Outputs"]
    return {each["OutputKey"]: each["OutputValue"] for each in outputs}
