"""An operator follows docs/how-to/recover.md, on the stack and the nodes of test_restore_on_stack.py.

These tests come last in their group, because they empty the table and the buckets. An emptied stack stands in for a new
one.
"""

import base64
import hashlib
import json
import re
import shlex
import uuid
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from builders import embedded
from builders.http_client import HttpClient
from builders.minio import minio_site, why_no_minio
from builders.nodes_on_stack import SECRET, Site
from builders.product import DEADLINE_S, client_on, session_of
from builders.ssh_keys import client_key
from builders.stack_roles import make_role, physical_id, session_as
from builders.waiting import wait_for
from doubles.memory_signing import MemorySigningKey
from e2e.test_restore_on_stack import CLUSTER, HEALTHY, Restores, name_of
from holdfast.adapters.signing.public_keys import pem
from holdfast.catalogue.holds import hold
from holdfast.catalogue.recovery_files import keys_prefix
from holdfast.cli.context import Session
from holdfast.cli.main import main
from holdfast.fleet.registry.clusters import remove_cluster
from holdfast.models.access import AccessSpec
from holdfast.models.audit import ACCESS, INSTALLATION
from holdfast.runs.audit.recording import expected_subjects, record_configuration
from holdfast_emulator.stack import StackInfo

pytestmark = pytest.mark.exhaustive
PAGE = (embedded.PROJECT / "docs/how-to/recover.md").read_text()
ROLE = "recovered-caller"
GROUP = {"name": "team", "roles": ["viewer"], "iam": [f"arn:aws:iam::000000000000:role/{ROLE}"]}
OLD_KEY = MemorySigningKey()
RESTORED = ({3}, {0})


@dataclass
class Operator:
    """Types the commands of the page. `words` replaces the page's examples."""

    monkeypatch: pytest.MonkeyPatch
    capsys: pytest.CaptureFixture[str]
    info: StackInfo
    words: dict[str, str] = field(
        default_factory=lambda: {
            "holdfast/prod-1/ssh": SECRET,
            "prod-1": CLUSTER,
        }
    )

    def follow(self, heading: str) -> str:
        """Run a section's commands, except those that choose the installation, and return their output."""
        section = PAGE.partition(f"## {heading}\n")[2].partition("\n## ")[0].replace("\\\n", "")
        lines = re.findall(r"^    (?!holdfast deploy|export HOLDFAST_DATA)(.+)$", section, re.MULTILINE)
        assert lines, heading
        for example, word in self.words.items():
            lines = [line.replace(example, word) for line in lines]
        return "".join(self.type(line) for line in lines)

    def type(self, line: str, *, code: int = 0) -> str:
        program, *arguments = shlex.split(line)
        if program == "aws":
            service, action, _, key, _, secret = arguments
            getattr(client_on(self.info, service), action.replace("-", "_"))(SecretId=secret, KmsKeyId=self._arn(key))
            return ""
        for name, value in self.info.environment.items():
            self.monkeypatch.setenv(name, value)
        session = Session(is_interactive=lambda: True, ask=lambda text: "yes" if "yes" in text else CLUSTER)
        result = main(arguments, session)
        output = "".join(self.capsys.readouterr())
        assert result == code, output
        return output

    def _arn(self, alias: str) -> str:
        """Resolve an alias, so that the embedded stack's IAM sees the key's ARN."""
        return str(client_on(self.info, "kms").describe_key(KeyId=alias)["KeyMetadata"]["Arn"])


@pytest.fixture(scope="module")
def restores(site: Site) -> Restores:
    """One cluster with a held backup, and an access file."""
    services = site.services
    for other in expected_subjects(services) - {CLUSTER, ACCESS, INSTALLATION}:
        remove_cluster(services, other)
    made = Restores(site)
    made.take_backup()
    hold(services, CLUSTER, made.backup, reason="the audit")
    access = AccessSpec.model_validate({"groups": [GROUP]})
    services.access.put(access)
    record_configuration(services, ACCESS, access)
    return made


@pytest.fixture
def operator(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Operator:
    monkeypatch.chdir(tmp_path)
    Path("config").write_text("[profile copies]\naws_access_key_id = test\naws_secret_access_key = test\n")
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    return Operator(monkeypatch, capsys, site.info)


def empty_table(site: Site) -> None:
    dynamodb, table = site.client("dynamodb"), site.info.outputs["Table"]
    pages = dynamodb.get_paginator("scan").paginate(TableName=table, ProjectionExpression="pk, sk")
    deletions = [{"DeleteRequest": {"Key": key}} for page in pages for key in page["Items"]]
    for start in range(0, len(deletions), 25):
        dynamodb.batch_write_item(RequestItems={table: deletions[start : start + 25]})


def contents(s3: Any, bucket: str, *prefixes: str) -> dict[str, bytes]:
    pages = (s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=each) for each in prefixes or ("",))
    keys = [each["Key"] for listing in pages for page in listing for each in page.get("Contents", ())]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


def backup_objects(restores: Restores, bucket: str) -> dict[str, bytes]:
    """Return the objects that belong to the backup, and the audit trail."""
    s3, prefix = restores.site.client("s3"), f"{CLUSTER}/{restores.backup}/"
    found = contents(s3, bucket, prefix, f"{CLUSTER}/catalog/{restores.backup}", "_evidence/configuration/")
    if manifest := found.get(f"{prefix}manifest.json"):
        found |= contents(s3, bucket, f"{CLUSTER}/runs/{json.loads(manifest)['run_id']}/")
    return found


def lose_stack(restores: Restores, operator: Operator, target: Any) -> dict[str, dict[str, bytes]]:
    """Move the backup and the audit trail to new buckets of `target`, and return the contents of those buckets."""
    site, moved = restores.site, {}
    region = target.meta.region_name
    for word, output in (("OLD-SNAPSHOTS", "SnapshotsBucket"), ("OLD-SECRETS", "SecretsBucket")):
        own, bucket = site.info.outputs[output], f"{word.lower()}-{uuid.uuid4().hex[:8]}"
        target.create_bucket(Bucket=bucket, CreateBucketConfiguration={"LocationConstraint": region})
        objects = backup_objects(restores, own)
        operator.words[word], moved[bucket] = bucket, objects | old_signatures(objects)
        for key, body in moved[bucket].items():
            target.put_object(Bucket=bucket, Key=key, Body=body)
        for key in objects:
            site.client("s3").delete_object(Bucket=own, Key=key)
    empty_table(site)
    return moved


def old_signatures(objects: dict[str, bytes]) -> dict[str, bytes]:
    """Sign the manifests as another stack would have, and store its public key beside them."""
    signatures = {}
    for key in (each for each in objects if each.endswith("manifest.sig")):
        digest = hashlib.sha256(objects[key.replace(".sig", ".json")]).digest()
        changes = {"key": OLD_KEY.name, "signature": base64.b64encode(OLD_KEY.sign(digest)).decode()}
        signatures[key] = json.dumps(json.loads(objects[key]) | changes).encode()
        signatures[f"{keys_prefix(CLUSTER)}old.pem"] = pem(OLD_KEY.public_key()).encode()
    return signatures


def store_secret(info: StackInfo) -> None:
    value = json.dumps({"private_key": client_key().private_key.get_secret_value()})
    client_on(info, "secretsmanager").create_secret(
        Name=SECRET, SecretString=value, KmsKeyId=info.outputs["SecretsKeyArn"]
    )


def assert_recovered(restores: Restores, operator: Operator) -> None:
    shown = json.loads(operator.type(f"holdfast backup show {CLUSTER} {restores.backup} -o json"))
    assert (shown["signature"], shown["hold"]["reason"]) == ("valid", "the audit")
    key = shown["manifest"]["snapshot"]["key"]
    legal_hold = client_on(operator.info, "s3").get_object_legal_hold(
        Bucket=operator.info.outputs["SnapshotsBucket"], Key=key
    )
    assert legal_hold["LegalHold"]["Status"] == "ON"
    assert ROLE in operator.type("holdfast access show")


def wait_for_backups(restores: Restores) -> None:
    machine = restores.site.info.outputs["StateMachineArn"]
    states = restores.site.client("stepfunctions")
    wait_for(
        lambda: not states.list_executions(stateMachineArn=machine, statusFilter="RUNNING")["executions"] or None,
        "the end of all backups",
        DEADLINE_S,
    )


def restore_afterwards(restores: Restores, operator: Operator) -> None:
    restores.change()
    operator.words["--wait"] = f"{restores.backup} --mode full --allow cluster_healthy --wait"  # these nodes still run
    operator.follow("Afterwards")
    restores.assert_healthy()
    assert restores.keys() == RESTORED
    wait_for_backups(restores)


def test_the_table_is_lost_while_the_control_plane_is_down(restores: Restores, operator: Operator) -> None:
    site = restores.site
    role = make_role(site.client("iam"), ROLE, physical_id(site, "ApiCallerPolicy"))
    caller = HttpClient(site.info.api, session_as(site, role, "anna"))
    restores.change()
    execution = restores.start(**HEALTHY)
    run = operator.words["RUN"] = name_of(execution)
    restores.approve(run)
    restores.wait_for_step(run, "stop-etcd")
    empty_table(site)
    assert restores.end_of(execution)["error"] == "run_record_lost"
    assert "cluster_lost" in operator.type("holdfast status", code=1)
    assert caller.get("/clusters").value["code"] == "access_denied"

    assert run in operator.follow("The table is lost")
    assert caller.get("/clusters").status == 200
    assert "change_unfinished" in operator.type("holdfast status", code=1)
    assert "approving continues it" in operator.follow("A restore was interrupted")
    restores.assert_healthy()
    assert restores.keys() == RESTORED
    wait_for_backups(restores)


def test_the_stack_was_deleted(restores: Restores, operator: Operator) -> None:
    site, s3 = restores.site, restores.site.client("s3")
    source = lose_stack(restores, operator, s3)
    old_key = site.client("kms").create_key()["KeyMetadata"]["Arn"]
    site.client("secretsmanager").update_secret(SecretId=SECRET, KmsKeyId=old_key)
    assert "update-secret" in operator.follow("The stack was deleted")
    assert_recovered(restores, operator)
    operator.type(f"holdfast backup run {CLUSTER} --wait")  # the functions can decrypt the secret
    assert {bucket: contents(s3, bucket) for bucket in source} == source


def test_the_region_is_lost(restores: Restores, operator: Operator) -> None:
    site, s3 = restores.site, restores.site.client("s3")
    elsewhere = session_of(site.info).client("s3", endpoint_url=site.info.endpoint, region_name="eu-north-1")
    source = lose_stack(restores, operator, elsewhere)
    site.client("secretsmanager").delete_secret(SecretId=SECRET, ForceDeleteWithoutRecovery=True)
    shown = operator.follow("The region or the account is lost")
    store_secret(site.info)  # before any assertion, because the later tests need it
    assert SECRET in shown
    assert re.search(rf"holdfast cluster init {CLUSTER} .*--update", shown), "no command replaces the lost key"
    assert_recovered(restores, operator)
    restore_afterwards(restores, operator)
    assert {bucket: contents(s3, bucket) for bucket in source} == source


@pytest.fixture
def idle(restores: Restores) -> Restores:
    """The same cluster, once the backup that follows a restore has ended."""
    wait_for_backups(restores)
    return restores


def test_a_run_without_a_record_is_aborted_and_a_new_one_restores(idle: Restores, operator: Operator) -> None:
    execution = idle.start(**HEALTHY)
    run = name_of(execution)
    idle.wait_for_approval_request(run)
    with idle.holding_shutdown():
        idle.approve(run)
        idle.wait_for_step(run, "stop-api")
        empty_table(idle.site)
    assert idle.end_of(execution)["error"] == "run_record_lost"
    assert run in operator.follow("The table is lost")
    operator.type(f"holdfast restore abort {run} --cluster {CLUSTER}")
    assert "rolled back" in operator.type(f"holdfast restore approve {run} --cluster {CLUSTER} --wait", code=1)
    idle.assert_healthy()
    restore_afterwards(idle, operator)


def test_a_restore_follows_the_recovery_of_a_deleted_stack(idle: Restores, operator: Operator) -> None:
    lose_stack(idle, operator, idle.site.client("s3"))
    operator.follow("The stack was deleted")
    restore_afterwards(idle, operator)


@pytest.mark.skipif(bool(why_no_minio()), reason=why_no_minio())
def test_aws_is_down(idle: Restores, operator: Operator, tmp_path: Path) -> None:
    with minio_site(tmp_path / "minio") as store:
        keys, s3 = json.loads(store.keys), store.client()
        Path("config").write_text(
            f"[profile copies]\naws_access_key_id = {keys['access_key']}\n"
            f"aws_secret_access_key = {keys['secret_key']}\nca_bundle = {store.ca_file}\n"
        )
        operator.monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
        operator.words["https://s3.example.com"] = store.url
        source = lose_stack(idle, operator, s3)
        assert keys["secret_key"] not in operator.follow("AWS is down")
        assert {bucket: contents(s3, bucket) for bucket in source} == source
    assert_recovered(idle, operator)
    restore_afterwards(idle, operator)
