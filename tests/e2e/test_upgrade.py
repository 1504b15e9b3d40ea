"""Upgrading an earlier release with `holdfast deploy` while it is in use loses nothing.

Both releases are deployed on this package's probe stack, which has the limits of a new AWS account.
"""

import base64
import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import yaml

from builders.command_line import holdfast
from builders.control_plane import TOKEN, control_plane, require_programs
from builders.http_client import HttpClient
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.moving_cluster import MovingCluster
from builders.probe import Probe
from builders.product import DEADLINE_S, session_of
from builders.release import EARLIER_RELEASE, Release, last_release
from builders.ssh_keys import client_key
from builders.waiting import wait_for
from holdfast.adapters.schedules.eventbridge import SCHEDULED_TIME
from holdfast.catalogue.catalog import list_backups, load_manifest
from holdfast.common.naming import schedule_name
from holdfast.continuous.timeline import read_timeline
from holdfast.models.run import Outcome
from holdfast.models.schedule import CONTINUOUS_PURPOSES
from holdfast.restore.records.run_state import find_record
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast.version import release
from holdfast_emulator.deploy import REGION
from lab.cluster import Site, why_no_kubernetes

# Two deployments, two backups and a restore each take minutes when other tests run in parallel.
pytestmark = [pytest.mark.exhaustive, pytest.mark.timeout(1800)]
SECRET = "holdfast/kept/ssh"
KEPT, MADE = b"/registry/configmaps/kept/1", b"/registry/configmaps/made-since/1"
CONFIG_MAPS = "/registry/configmaps/default/"
NIGHTLY = {"cron": "15 2 * * *"}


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


def cluster_file(
    folder: Path,
    cluster: KubeadmCluster | MovingCluster,
    name: str,
    schedule: dict[str, Any] | None,
    secret: str = SECRET,
    **more: Any,
) -> Path:
    (node,) = cluster.nodes
    host = {"name": node.name, "host": node.address, "port": node.ssh_port, "host_keys": list(node.fingerprints)}
    transport = {"kind": "ssh", "user": "core", "credentials": secret, "nodes": [host]}
    return write_file(folder, id=name, driver="kubeadm", transport=transport, schedule=schedule, **more)


def write_file(folder: Path, **spec: Any) -> Path:
    file = folder / f"{spec['id']}.yaml"
    file.write_text(yaml.safe_dump(spec))
    return file


def use_stack(probe: Probe, monkeypatch: pytest.MonkeyPatch, stack: str) -> None:
    for name in ("AWS_PROFILE", "HOLDFAST_OUTPUT"):
        monkeypatch.delenv(name, raising=False)
    for name, value in {
        "AWS_ENDPOINT_URL": probe.info.endpoint,
        "AWS_ACCESS_KEY_ID": "test",
        "AWS_SECRET_ACCESS_KEY": "test",
        "AWS_REGION": REGION,
        "HOLDFAST_STACK": stack,
    }.items():
        monkeypatch.setenv(name, value)


def store_secret(probe: Probe, outputs: dict[str, str], name: str, **fields: str) -> None:
    secrets = probe.client("secretsmanager")
    secrets.create_secret(Name=name, SecretString=json.dumps(fields), KmsKeyId=outputs["SecretsKeyArn"])


def removed_data(changes: list[dict[str, Any]]) -> list[str]:
    removed = [each["resource"] for each in changes if each["action"] == "Remove"]
    return [name for name in removed if name.endswith(("Bucket", "Key", "Table", "Logs"))]


@dataclass
class Installation:
    """A stack of the last release, in use.

    The cluster `logged` has a continuous log, in which the ConfigMap `short-lived` exists only at `revision`, and the
    run `restore`, which waits for approval. The cluster `listed` has a backup through its API, with the Secret `pin`.
    """

    old: Release
    services: AwsServices
    cluster: KubeadmCluster
    files: tuple[Path, Path]
    revision: int
    restore: str


def put_config_map(cluster: KubeadmCluster, name: str) -> int:
    content = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "default"}}
    return cluster.writer().put(f"{CONFIG_MAPS}{name}".encode(), json.dumps(content | {"data": {"of": name}}).encode())


def await_log(services: AwsServices, revision: int) -> None:
    def is_recoverable() -> bool:
        return any(each.last_revision >= revision for each in read_timeline(services.reader, "logged").ranges)

    wait_for(is_recoverable, f"revision {revision} in the log", DEADLINE_S)


def await_question(services: AwsServices, cluster_id: str, run_id: str) -> None:
    def is_waiting() -> bool:
        record = find_record(services, cluster_id, run_id)
        assert record is None or record.outcome is None, record
        return record is not None and record.question is not None

    wait_for(is_waiting, "the request for approval", DEADLINE_S)


@pytest.fixture
def installation(probe: Probe, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Installation]:
    use_stack(probe, monkeypatch, "in-use")
    old = last_release(tmp_path / "release")
    require_programs("kube-apiserver", "kube-controller-manager", "kubectl")
    outputs = old.holdfast("deploy", "--yes")["outputs"]
    services = AwsServices(Settings.from_outputs(outputs), session_of(probe.info), probe.info.endpoint)
    with ExitStack() as stack:
        cluster = stack.enter_context(kubeadm_cluster(tmp_path, members=1, api=True))
        kept = put_config_map(cluster, "kept")
        store_secret(probe, outputs, "holdfast/logged/ssh", private_key=client_key().private_key.get_secret_value())
        logged = cluster_file(tmp_path, cluster, "logged", NIGHTLY, "holdfast/logged/ssh", continuous={"every": "10s"})
        old.holdfast("cluster", "apply", "-f", str(logged))
        for purpose in CONTINUOUS_PURPOSES:  # the probe stack outlives this test
            stack.callback(services.schedules.remove, "logged", purpose)

        # Meanwhile, the first capture starts a backup of `logged`.
        plane = stack.enter_context(control_plane(tmp_path / "plane"))
        plane.kubectl("create", "secret", "generic", "pin", "--from-literal=pin=4711")
        ca = (plane.folder / "apiserver.crt").read_text()
        store_secret(probe, outputs, "holdfast/listed/backup", server=plane.server, ca=ca, token=TOKEN)
        transport = {"kind": "api", "credentials": "holdfast/listed/backup"}
        listed = write_file(tmp_path, id="listed", driver="kubernetes", transport=transport, schedule=NIGHTLY)
        old.holdfast("cluster", "apply", "-f", str(listed))
        old.holdfast("backup", "run", "listed", "--wait")

        await_log(services, kept)
        revision = put_config_map(cluster, "short-lived")
        cluster.writer().delete_prefix(f"{CONFIG_MAPS}short-lived".encode())
        wait_for(lambda: all(run.outcome for run in services.runs.list("logged", 5)), "the first backup", DEADLINE_S)
        restore = old.holdfast("restore", "run", "logged", "latest", "--allow", "cluster_healthy")["started"]["run_id"]
        await_question(services, "logged", restore)
        await_log(services, revision + 1)
        yield Installation(old, services, cluster, (logged, listed), revision, restore)


def invoke(probe: Probe, function: str, payload: str) -> Any:
    response = probe.client("lambda").invoke(FunctionName=function, Payload=payload)
    result = json.loads(response["Payload"].read())
    assert "FunctionError" not in response, result
    return result


def fire_schedule(probe: Probe, group: str, cluster_id: str) -> str:
    """Send a backup schedule's stored event to its stored target now, and return the run's id."""
    target = probe.client("scheduler").get_schedule(GroupName=group, Name=schedule_name(cluster_id, "backup"))["Target"]
    event = target["Input"].replace(SCHEDULED_TIME, f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}")
    return str(invoke(probe, target["Arn"], event)["run_id"])


def await_success(services: AwsServices, cluster_id: str, run_id: str) -> Outcome:
    def outcome() -> Outcome | None:
        record = find_record(services, cluster_id, run_id)
        return record.outcome if record else None

    result = wait_for(outcome, f"the end of {run_id}", DEADLINE_S)
    assert (result.status, result.error) == ("succeeded", None)
    return result


def test_upgrade_keeps_the_log_api_backups_and_a_waiting_restore(installation: Installation, probe: Probe) -> None:
    services, cluster = installation.services, installation.cluster
    cli = partial(current_cli, services=services)

    def backups_of(cluster_id: str) -> dict[str, int]:
        return {each.backup_id: each.size for each in list_backups(services.reader, cluster_id)}

    backups = {name: backups_of(name) for name in ("logged", "listed")}
    (log_before,) = read_timeline(services.reader, "logged").ranges

    deployed = current_cli("deploy", "--yes", "--parameter", "ScheduledDrills=no")

    assert (deployed["outputs"]["Release"], removed_data(deployed["changes"])) == (release(), [])
    assert {name: backups_of(name) for name in backups} == backups
    for file in installation.files:
        assert cli("cluster", "apply", "-f", str(file))["applied"]["change"] == "unchanged"

    # The old schedules still work, and the new release continues the old one's log without a gap.
    scheduled = fire_schedule(probe, deployed["outputs"]["ScheduleGroup"], "listed")
    made_since = put_config_map(cluster, "made-since")
    await_log(services, made_since)
    timeline = read_timeline(services.reader, "logged")
    assert [(each.timeline, each.first_revision) for each in timeline.ranges] == [
        (log_before.timeline, log_before.first_revision)
    ]
    assert timeline.gaps == ()
    assert invoke(probe, "in-use-rollup", json.dumps({"cluster": "logged"}))["written"]
    for name, revision in (("short-lived", installation.revision), ("made-since", made_since)):
        past = cli("object", "get", "logged", f"cm/{name}", "-n", "default", "--revision", str(revision))
        assert past["data"] == {"of": name}

    (old_backup,) = backups["listed"]
    new_backup = await_success(services, "listed", scheduled).backup_id or ""
    assert load_manifest(services.reader, "listed", new_backup)[0].holdfast_version == release()
    cli("backup", "verify", "listed", old_backup)
    secret = cli("object", "get", "listed", old_backup, "secret/pin", "-n", "default", "--reveal")
    assert base64.b64decode(secret["data"]["pin"]) == b"4711"

    cli("restore", "approve", installation.restore, "--cluster-id", "logged")
    await_success(services, "logged", installation.restore)
    cluster.wait_until_healthy()
    (member,) = cluster.endpoints
    assert [cluster.client().key_count(member, CONFIG_MAPS + name) for name in ("kept", "made-since")] == [1, 0]
    undone = read_timeline(services.reader, "logged").ranges[0]
    assert (undone.first_revision, undone.last_revision >= made_since) == (log_before.first_revision, True)


@pytest.mark.skipif(bool(why_no_kubernetes()), reason=why_no_kubernetes())
def test_a_waiting_move_finishes_and_its_old_backup_moves_again(
    probe: Probe, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    use_stack(probe, monkeypatch, "moving")
    old = last_release(tmp_path / "release")
    outputs = old.holdfast("deploy", "--yes", "--parameter", "ScheduledDrills=no")["outputs"]
    services = AwsServices(Settings.from_outputs(outputs), session_of(probe.info), probe.info.endpoint)
    secret = "holdfast/moved/ssh"
    store_secret(probe, outputs, secret, private_key=client_key().private_key.get_secret_value())
    with ExitStack() as stack:
        cluster = MovingCluster(Site(stack, tmp_path, (probe.info.port,)))
        cluster.create(*cluster.site.machines("n1"))
        old.holdfast("cluster", "apply", "-f", str(cluster_file(tmp_path, cluster, "moved", None, secret)))
        old.holdfast("backup", "run", "moved", "--wait")
        (backup,) = list_backups(services.reader, "moved")

        def plan_move(cli: Callable[..., Any], machine: str) -> str:
            cluster.site.lose(*cluster.nodes)
            cluster.nodes = cluster.site.machines(machine)
            cli("cluster", "apply", "--replace", "-f", str(cluster_file(tmp_path, cluster, "moved", None, secret)))
            run_id: str = cli("restore", "run", "moved", backup.backup_id, "--new-hosts")["started"]["run_id"]
            await_question(services, "moved", run_id)
            return run_id

        def finish(run_id: str) -> None:
            current_cli("restore", "approve", run_id, "--cluster-id", "moved", services=services)
            await_success(services, "moved", run_id)
            cluster.assert_works()
            wait_for(lambda: all(run.outcome for run in services.runs.list("moved", 5)), "the next backup", DEADLINE_S)

        waiting = plan_move(old.holdfast, "m2")
        current_cli("deploy", "--yes")
        finish(waiting)
        finish(plan_move(partial(current_cli, services=services), "m3"))


@pytest.fixture
def updated(probe: Probe, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Updated]:
    use_stack(probe, monkeypatch, "updated")
    old = last_release(tmp_path / "release", EARLIER_RELEASE)
    with kubeadm_cluster(tmp_path, members=1, api=True) as cluster:
        outputs = old.holdfast("deploy", "--yes", "--parameter", "HttpApi=yes")["outputs"]
        store_secret(probe, outputs, SECRET, private_key=client_key().private_key.get_secret_value())
        file = cluster_file(tmp_path, cluster, "kept", NIGHTLY)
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


def test_upgrade_keeps_backups_and_schedules_and_has_an_old_plan_made_again(updated: Updated) -> None:
    assert removed_data(updated.changes) == []

    services = updated.services
    (backup,) = updated.before["backups"]
    current_cli("backup", "verify", "kept", backup["backup_id"], services=services)
    listed = updated.api.get("/clusters/kept/backups")
    assert (listed.status, backup["backup_id"] in listed.text) == (200, True), listed.text

    def scheduled_backup_succeeded() -> bool:
        since = (each for each in services.runs.list("timed", 10) if each.started_at > updated.updated_at)
        return any(each.status == "succeeded" for each in since)

    wait_for(scheduled_backup_succeeded, "a backup by the schedule of the old release", DEADLINE_S)
    # Remove the schedule so that its backups do not interfere with the restore.
    timed = cluster_file(updated.file.parent, updated.cluster, "timed", None)
    current_cli("cluster", "apply", "-f", str(timed), services=services)

    again = current_cli("cluster", "apply", "-f", str(updated.file), services=services)
    assert again["applied"]["change"] == "unchanged"

    # That release's plan has another format, so it has to be made again.
    refused = holdfast("restore", "approve", updated.restore, "--cluster-id", "kept", "-o", "json", services=services)
    assert "plan_changed" in refused.stderr
    holdfast("restore", "abort", updated.restore, services=services)
    wait_for(lambda: services.runs.get("kept", updated.restore).outcome, "the old run's end", DEADLINE_S)
    request = ("restore", "run", "kept", backup["backup_id"], "--allow", "cluster_healthy")
    run_id = current_cli(*request, services=services)["started"]["run_id"]
    await_question(services, "kept", run_id)
    current_cli("restore", "approve", run_id, "--cluster-id", "kept", services=services)
    await_success(services, "kept", run_id)
    updated.cluster.wait_until_healthy()
    (member,) = updated.cluster.endpoints
    assert [updated.cluster.client().key_count(member, key.decode()) for key in (KEPT, MADE)] == [1, 0]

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
