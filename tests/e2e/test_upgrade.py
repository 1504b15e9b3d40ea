"""Upgrading the last release with `holdfast deploy` while it is in use loses nothing.

Both releases are deployed on this package's probe stack, which has the limits of a new AWS account.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
import yaml

from builders.command_line import holdfast
from builders.http_client import HttpClient
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.probe import Probe
from builders.product import session_of
from builders.release import Release, last_release
from builders.ssh_keys import client_key
from builders.waiting import wait_for
from holdfast.engine.catalogue.catalog import list_backups, load_manifest
from holdfast.local.deploy import REGION
from holdfast.settings import Settings
from holdfast.version import release
from holdfast.wiring import AwsServices

# Two deployments, two backups and a restore each take minutes when other tests run in parallel.
pytestmark = pytest.mark.timeout(1800)
SECRET = "holdfast/kept/ssh"
KEPT, MADE = b"/registry/configmaps/kept/1", b"/registry/configmaps/made-since/1"
DEADLINE_S = 400


def current_cli(*arguments: str, services: AwsServices | None = None) -> Any:
    result = holdfast(*arguments, "-o", "json", services=services)
    assert result.code == 0, result.stderr
    return result.value


@dataclass
class Updated:
    """An upgraded stack. `before` is the old CLI's backup list, and `changes` is what the upgrade changed."""

    old: Release
    services: AwsServices
    cluster: KubeadmCluster
    file: Path
    before: Any
    restore: str
    changes: list[dict[str, Any]]
    updated_at: datetime
    api: HttpClient


def cluster_file(folder: Path, cluster: KubeadmCluster, name: str, schedule: dict[str, Any] | None) -> Path:
    (node,) = cluster.nodes
    host = {"name": node.name, "host": node.address, "port": node.ssh_port, "host_keys": list(node.fingerprints)}
    transport = {"kind": "ssh", "user": "core", "credentials": SECRET, "nodes": [host]}
    file = folder / f"{name}.yaml"
    file.write_text(yaml.safe_dump({"id": name, "driver": "kubeadm", "transport": transport, "schedule": schedule}))
    return file


@pytest.fixture
def updated(probe: Probe, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Updated]:
    for name in ("AWS_PROFILE", "HOLDFAST_OUTPUT"):
        monkeypatch.delenv(name, raising=False)
    for name, value in {
        "AWS_ENDPOINT_URL": probe.info.endpoint,
        "AWS_ACCESS_KEY_ID": "test",
        "AWS_SECRET_ACCESS_KEY": "test",
        "AWS_REGION": REGION,
        "HOLDFAST_STACK": "updated",
    }.items():
        monkeypatch.setenv(name, value)
    old = last_release(tmp_path / "release")
    with kubeadm_cluster(tmp_path, members=1, api=True) as cluster:
        outputs = old.holdfast("deploy", "--yes", "--parameter", "HttpApi=yes")["outputs"]
        probe.client("secretsmanager").create_secret(
            Name=SECRET,
            SecretString=json.dumps({"private_key": client_key().private_key.get_secret_value()}),
            KmsKeyId=outputs["SecretsKeyArn"],
        )
        file = cluster_file(tmp_path, cluster, "kept", {"cron": "15 2 * * *"})
        old.holdfast("cluster", "apply", "-f", str(file))
        cluster.writer().put_many([(KEPT, b"kept")])
        old.holdfast("backup", "run", "kept", "--wait")
        before = old.holdfast("backup", "list", "kept")
        started = old.holdfast("restore", "run", "kept", "latest", "--allow", "cluster_healthy")
        cluster.writer().put_many([(MADE, b"since")])
        timed = cluster_file(tmp_path, cluster, "timed", {"rate": "1 minute"})
        old.holdfast("cluster", "apply", "-f", str(timed))
        deployed = current_cli("deploy", "--yes", "--parameter", "LogLevel=DEBUG", "--parameter", "ScheduledDrills=no")
        settings = Settings.from_outputs(deployed["outputs"])
        yield Updated(
            old,
            AwsServices(settings, session_of(probe.info), probe.info.endpoint),
            cluster,
            file,
            before,
            started["started"]["run_id"],
            deployed["changes"],
            datetime.now(UTC),
            HttpClient(probe.info.model_copy(update={"outputs": outputs}).api, session_of(probe.info)),
        )


def test_upgrade_keeps_backups_pending_restores_and_schedules(updated: Updated) -> None:
    removed = [each["resource"] for each in updated.changes if each["action"] == "Remove"]
    assert [name for name in removed if name.endswith(("Bucket", "Key", "Table", "Logs"))] == []

    services = updated.services
    (backup,) = updated.before["backups"]
    current_cli("backup", "verify", "kept", backup["backup_id"], services=services)
    listed = updated.api.get("/clusters/kept/backups")
    assert (listed.status, backup["backup_id"] in listed.text) == (200, True), listed.text

    def scheduled_backup_succeeded() -> bool:
        since = (each for each in services.runs.list("timed", 10) if each.started_at > updated.updated_at)
        return any(each.status == "succeeded" for each in since)

    wait_for(scheduled_backup_succeeded, "a backup by the schedule of the last release", DEADLINE_S)
    # Remove the schedule so that its backups do not interfere with the restore.
    timed = cluster_file(updated.file.parent, updated.cluster, "timed", None)
    current_cli("cluster", "apply", "-f", str(timed), services=services)

    again = current_cli("cluster", "apply", "-f", str(updated.file), services=services)
    assert again["applied"]["change"] == "unchanged"
    assert backup in updated.old.holdfast("backup", "list", "kept")["backups"]

    current_cli("restore", "approve", updated.restore, "--cluster-id", "kept", services=services)
    outcome = wait_for(lambda: services.runs.get("kept", updated.restore).outcome, "the restore's end", DEADLINE_S)
    assert (outcome.status, outcome.error) == ("succeeded", None)
    updated.cluster.wait_until_healthy()
    (member,) = updated.cluster.endpoints
    assert [updated.cluster.client().key_count(member, key.decode()) for key in (KEPT, MADE)] == [1, 0]
    assert updated.old.holdfast("restore", "status", updated.restore)["status"]["record"]["status"] == "succeeded"

    latest = next(each for each in list_backups(services.reader, "timed") if each.state == "verified")
    assert load_manifest(services.reader, "timed", latest.backup_id)[0].holdfast_version == release()
    doctor = current_cli("doctor", services=services)["doctor"]
    assert (doctor["release"], [each for each in doctor["findings"] if each["level"] != "info"]) == (release(), [])


def small_template(revision: str) -> str:
    """Return a template whose revisions differ in a bucket, its policy and an API. `Extra` adds two resources."""
    bucket, api = {"Ref": "Bucket"}, {"Ref": "Api"}
    statement = {"Sid": revision, "Effect": "Deny", "Principal": "*", "Action": "s3:PutObjectAcl"}
    policy = {"Version": "2012-10-17", "Statement": [statement | {"Resource": {"Fn::Sub": "${Bucket.Arn}/*"}}]}
    method = {"get": {"x-amazon-apigateway-integration": {"type": "mock"}}}
    body = {"openapi": "3.0.1", "info": {"title": "small", "version": "1"}, "paths": {f"/{revision}": method}}
    resources = {
        "Bucket": ("S3::Bucket", {"Tags": [{"Key": "revision", "Value": revision}]}),
        "Policy": ("S3::BucketPolicy", {"Bucket": bucket, "PolicyDocument": policy}),
        "Api": ("ApiGateway::RestApi", {"Name": "small", "Body": body}),
        f"Deployment{revision}": ("ApiGateway::Deployment", {"RestApiId": api}),
        "Stage": (
            "ApiGateway::Stage",
            {"RestApiId": api, "StageName": "v1", "DeploymentId": {"Ref": f"Deployment{revision}"}},
        ),
        "ExtraFirst": ("SNS::Topic", {"TopicName": "extra-first"}),
        "ExtraSecond": ("SNS::Topic", {"TopicName": {"Fn::Sub": "${ExtraFirst.TopicName}-second"}}),
    }
    template = {
        "Parameters": {"Extra": {"Type": "String"}},
        "Conditions": {"HasExtra": {"Fn::Equals": [{"Ref": "Extra"}, "yes"]}},
        "Resources": {
            name: {"Type": f"AWS::{kind}", "Properties": properties}
            | ({"Condition": "HasExtra"} if name.startswith("Extra") else {})
            for name, (kind, properties) in resources.items()
        },
    }
    return json.dumps(template)


def test_updates_keep_policies_and_stages_and_switch_conditional_resources(probe: Probe) -> None:
    cloudformation, gateway = probe.client("cloudformation"), probe.client("apigateway")

    def final_status() -> str | None:
        status: str = cloudformation.describe_stacks(StackName="small")["Stacks"][0]["StackStatus"]
        return None if status.endswith("_IN_PROGRESS") else status

    for action, revision, extra in (("create", "a", "no"), ("update", "b", "yes"), ("update", "c", "no")):
        parameters = [{"ParameterKey": "Extra", "ParameterValue": extra}]
        deploy = getattr(cloudformation, f"{action}_stack")
        deploy(StackName="small", TemplateBody=small_template(revision), Parameters=parameters)
        assert wait_for(final_status, f"revision {revision}") == f"{action.upper()}_COMPLETE"
        resources = cloudformation.describe_stack_resources(StackName="small")["StackResources"]
        ids = {each["LogicalResourceId"]: each.get("PhysicalResourceId") for each in resources}
        policy = json.loads(probe.client("s3").get_bucket_policy(Bucket=ids["Bucket"])["Policy"])
        assert [each["Sid"] for each in policy["Statement"]] == [revision]
        assert gateway.get_stage(restApiId=ids["Api"], stageName="v1")["deploymentId"] == ids[f"Deployment{revision}"]
        assert {each["path"] for each in gateway.get_resources(restApiId=ids["Api"])["items"]} == {"/", f"/{revision}"}
        topics = [each for each in probe.client("sns").list_topics()["Topics"] if ":extra-first" in each["TopicArn"]]
        assert len(topics) == (2 if extra == "yes" else 0)
