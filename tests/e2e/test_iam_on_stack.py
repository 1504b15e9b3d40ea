"""Each user role can do its job, and the template grants only the permissions that are used.

Every call that a role makes on the test stacks is recorded and compared with the template. The comparison fails on a
denied call, on an unused grant that builders/unused_grants.py does not list, and on a listed grant that was used.
"""

import base64
import json
import os
import re
import signal
import time
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from nacl.secret import SecretBox

from builders import iam_record
from builders.changes import restore_plan
from builders.drill_scene import etcd_release, sha256, tar_gz
from builders.http_client import HttpClient
from builders.iam_record import Records
from builders.nodes_on_stack import RECORD
from builders.proc import is_function, parent_of, scan_processes
from builders.product import Product
from builders.runs import run_record
from builders.stack_roles import make_role, physical_id, services_as, session_as
from builders.unused_grants import UNUSED, reason_for
from builders.waiting import wait_for
from holdfast.adapters.aws_account.aws import AwsInstallation
from holdfast.backup.fleet_backup import follow_fleet, start_fleet
from holdfast.backup.start_backup import start_manual
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.holds import hold, hold_of, lock_statuses, unhold
from holdfast.catalogue.retention import apply_retention, plan_retention
from holdfast.catalogue.rules.drill_record_key import new_drill_id
from holdfast.catalogue.signing import load_signed, put_signature
from holdfast.catalogue.suspicion import accept_backup
from holdfast.common.naming import MANIFEST, backup_id, backup_key, bundle_key, run_id
from holdfast.errors import HoldfastError, RefusedError
from holdfast.fleet.drills.lookup import load_log, wait_for_drill
from holdfast.fleet.drills.rules.tools import Release
from holdfast.fleet.drills.start import start_drill
from holdfast.fleet.drills.tools import add_tool
from holdfast.fleet.status.doctor import inspect_installation
from holdfast.fleet.status.freshness import check_freshness
from holdfast.models.drill import DrillRequest
from holdfast.models.restore import ChangeRequest
from holdfast.restore.approvals.approval import approve, request_approval
from holdfast.restore.commands import start_change
from holdfast.restore.records.run_state import PLAN, put_with_hash, run_of
from holdfast.runtime.wiring import AwsServices
from holdfast.runtime.workstation.etcd_binaries import etcd_version
from holdfast.version import release
from holdfast_emulator.deploy import STACK

pytestmark = pytest.mark.exhaustive
CLUSTER = "people"
PERSON = "anna"
FOLDER = Path(__file__).parent
# Test modules whose stacks record IAM calls, and the name of each record.
RECORDED = {
    "test_nodes_on_stack.py": RECORD,
    "test_other_stores.py": RECORD,
    "test_restore_on_stack.py": RECORD,
    "test_console_on_stack.py": RECORD,
    "test_recover_on_stack.py": RECORD,
    "test_chat_on_stack.py": "product",
    "test_product_on_stack.py": "product",
    "test_evidence_on_stack.py": "product",
    "test_continuous_on_stack.py": "product",
    "test_roles_on_stack.py": "product",
}


@pytest.fixture(scope="module")
def backup(product: Product) -> str:
    product.apply(CLUSTER)
    result = product.run(CLUSTER)
    assert result["status"] == "SUCCEEDED", result.get("cause")
    return str(json.loads(result["output"])["backup_id"])


def as_person(product: Product, role: str, *policies: str) -> AwsServices:
    """Return services that act as a new role with these managed policies from the template."""
    iam = product.client("iam")
    make_role(iam, role, *(physical_id(product, f"{each}Policy") for each in policies))
    return services_as(product, session_as(product, role, PERSON))


@contextmanager
def raises_not_found(*codes: str) -> Iterator[None]:
    """Expect a call that IAM permits, but that fails because its target does not exist."""
    with pytest.raises(HoldfastError) as refused:
        yield
    assert refused.value.code in codes


def test_auditor_can_read_metadata(product: Product, backup: str) -> None:
    services = as_person(product, "person-auditor", "Auditor")
    assert [spec.id for spec in services.clusters.list()].count(CLUSTER) == 1
    assert [entry.backup_id for entry in list_backups(services.reader, CLUSTER)] == [backup]
    assert load_signed(services, CLUSTER, backup).signature == "valid"
    product.client("s3").put_object(
        Bucket=product.info.outputs["SecretsBucket"], Key=f"{CLUSTER}/{backup}/n1/bundle.tar", Body=b"secret"
    )
    rows = lock_statuses(services, CLUSTER, backup)
    assert {each.bucket for each in rows} == {"snapshots", "secrets"}
    assert None not in [each.state for each in rows]
    (record,) = services.runs.list(CLUSTER, 5)
    assert services.executions.view(record.run_id).status == "SUCCEEDED"
    with raises_not_found("run_unknown"):
        services.restore_executions.view("no-such-run")
    assert services.clusters.get(CLUSTER).id == CLUSTER
    assert services.schedules.get(CLUSTER) is None
    for name in ("runbook.md", "functions.sh"):  # a backup over the etcd transport has no runbook
        with raises_not_found("object_not_found"):
            services.reader.read(f"{CLUSTER}/{backup}/{name}")
    assert plan_retention(services, CLUSTER).plan.removals == ()
    assert [each.cluster_id for each in check_freshness(services, [CLUSTER]).clusters] == [CLUSTER]
    _describe_stack(product, "person-auditor")


def test_auditor_is_permitted_to_run_every_doctor_check(product: Product, backup: str) -> None:
    services = as_person(product, "person-doctor", "Auditor")
    session = session_as(product, "person-doctor", PERSON)
    probe = AwsInstallation(lambda service: session.client(service, endpoint_url=product.info.endpoint))
    found = inspect_installation(probe, services.clusters, STACK, release=release(), clock=lambda: datetime.now(UTC))
    assert [each for each in found.findings if each.level == "refuse"] == []
    assert {"looks_denied", "look_failed", "release_differs"}.isdisjoint(each.code for each in found.findings)


def _describe_stack(product: Product, role: str) -> None:
    client = session_as(product, role, PERSON).client("cloudformation", endpoint_url=product.info.endpoint)
    assert client.describe_stacks(StackName=STACK)["Stacks"]


def test_api_applies_only_the_retention_plan_that_the_caller_reviewed(product: Product, backup: str) -> None:
    api, path = HttpClient(product.info.api, product.session), f"/clusters/{CLUSTER}/retention"
    plan = api.get(path).value
    assert api.post(f"{path}/removal", {"digest": "0" * 64}).value["code"] == "retention_plan_changed"
    assert api.post(f"{path}/removal", {"digest": plan["digest"]}).value["removed"] == []


def test_operator_can_start_and_follow_a_fleet_backup(product: Product, backup: str) -> None:
    services = as_person(product, "person-fleet", "Auditor", "Operator")
    fleet = start_fleet(services, [CLUSTER], "many", concurrency=1)
    *_, last = follow_fleet(services, fleet.fleet_id, sleep=lambda _: time.sleep(1))
    assert [(each.cluster_id, each.status, each.error) for each in last.backups] == [(CLUSTER, "succeeded", None)]
    assert last.ended
    assert last.backup_id > backup, "a newer backup should exist"


def test_operator_can_start_and_stop_runs_and_hold_and_accept_backups(product: Product, backup: str) -> None:
    services = as_person(product, "person-operator", "Auditor", "Operator")
    started = start_manual(services, CLUSTER, "seed")
    machine = product.info.outputs["StateMachineArn"]
    result = product.wait_for_end(f"{machine.replace(':stateMachine:', ':execution:')}:{started.run_id}")
    assert result["status"] == "SUCCEEDED", result.get("cause")
    request = ChangeRequest(cluster=CLUSTER, backup=backup, requested_by=services.identity.caller())
    with pytest.raises(RefusedError, match="restore_needs_nodes"):
        start_change(services, request, "seed")
    run = run_id(CLUSTER, backup_id(datetime.now(UTC), "manual", "seed"))
    assert services.restore_executions.start(run, request.model_dump_json(exclude_defaults=True))
    assert product.wait_for_end(restore_execution_arn(product, run))["status"] == "FAILED", (
        "the cluster has no nodes to restore"
    )
    assert services.restore_executions.view(run).status == "FAILED"
    services.restore_executions.stop(run, "a test")
    with raises_not_found("question_closed"):
        services.restore_executions.decline("no-such-token", "error", "cause")
    assert hold(services, CLUSTER, backup, reason="a test").objects
    stored_hold = hold_of(services, CLUSTER, backup)
    assert stored_hold is not None
    assert stored_hold.reason == "a test"
    assert accept_backup(services, CLUSTER, backup, accepted_by=PERSON).backup_id == backup


def test_operator_drill_passes_after_its_function_is_killed_once(product: Product) -> None:
    backup, archive = backup_with_encrypted_secret(product, "drilled"), etcd_release(etcd_version())
    add_tool(product.services.drill_tools, Release("etcd", etcd_version()), archive, sha256(archive))
    services = as_person(product, "person-drill", "Auditor", "Operator")
    drill_id = new_drill_id(datetime.now(UTC), "seed")
    start_drill(services, DrillRequest(cluster="drilled"), drill_id)

    def drill_function_pid(process: Path) -> int | None:
        """Return the pid of this stack's drill function if `process` is a program that it started."""
        if (process / "cwd").readlink().suffix != ".testbed":
            return None
        parent = parent_of(process)
        return int(parent.name) if is_function(parent, f"{STACK}-drill", product.info.pid) else None

    # The programs run for about a second in all, so a slower poll could find the last one just before the drill ends.
    pids = wait_for(lambda: scan_processes(drill_function_pid), "the drill's first program", max_poll_s=0.01)
    os.kill(pids[0], signal.SIGKILL)
    record = wait_for_drill(services, "drilled", drill_id, time.sleep)
    assert (record.error, record.level, record.backup_id, record.attempt) == (None, "restored", backup, 2)
    assert {check.name: check.status for check in record.checks}["decryption"] == "passed"
    assert "restored snapshot" in load_log(services, record)
    executions = product.info.outputs["DrillMachineArn"].replace(":stateMachine:", ":execution:")
    assert product.wait_for_end(f"{executions}:drilled-{drill_id}")["status"] == "SUCCEEDED"
    start_drill(services, DrillRequest(cluster="mistyped"), drill_id)
    with raises_not_found("cluster_unknown"):
        wait_for_drill(services, "mistyped", drill_id, time.sleep)


def backup_with_encrypted_secret(product: Product, cluster: str) -> str:
    """Take a backup, and add the bundle that a node would have sent."""
    services, secret, etcd_key = product.services, bytes(32), b"/registry/secrets/default/drilled"
    product.apply(cluster)
    writer = product.etcd.writer()
    writer.put(
        etcd_key, b"k8s:enc:secretbox:v1:key1:" + SecretBox(secret).encrypt(b'{"apiVersion":"v1","kind":"Secret"}')
    )
    backup = str(json.loads(product.run(cluster)["output"])["backup_id"])
    writer.delete_prefix(etcd_key)
    provider = {"secretbox": {"keys": [{"name": "key1", "secret": base64.b64encode(secret).decode()}]}}
    providers = [provider, {"identity": {}}]
    config = {"kind": "EncryptionConfiguration", "resources": [{"resources": ["secrets"], "providers": providers}]}
    body, key = tar_gz({"enc.json": json.dumps(config).encode()}), bundle_key(cluster, backup, "n1")
    services.secrets_writer.put(key, body)
    bundle = {"node": "n1", "key": key, "size": len(body), "object_sha256": sha256(body), "compression": "gzip"}
    fields = json.loads(load_signed(services, cluster, backup).body) | {"bundles": [bundle | {"files": 1}]}
    manifest = json.dumps(fields).encode()
    services.writer.put(backup_key(cluster, backup, MANIFEST), manifest)
    put_signature(services, cluster, backup, manifest)
    return backup


def restore_execution_arn(product: Product, run: str) -> str:
    return product.info.outputs["RestoreMachineArn"].replace(":stateMachine:", ":execution:") + f":{run}"


def test_only_break_glass_can_release_a_hold(product: Product, backup: str) -> None:
    operator = services_as(product, session_as(product, "person-operator", iam_record.TRIAL))
    hold(product.services, CLUSTER, backup)
    with pytest.raises(HoldfastError, match="access_denied"):
        unhold(operator, CLUSTER, backup)
    break_glass = services_as(product, session_as(product, physical_id(product, "BreakGlassRole"), PERSON))
    assert unhold(break_glass, CLUSTER, backup).objects
    plan = plan_retention(break_glass, CLUSTER).plan
    assert apply_retention(break_glass, CLUSTER, digest=plan.digest, owner="by-hand").removed == ()


def test_approvers_approve_only_the_requests_of_others(product: Product, backup: str) -> None:
    """The waiting runs have a plan as the Started phase stores it, and a fake task token."""
    services = as_person(product, "person-approver", "Auditor", "Approver")
    caller = services.identity.caller()
    with raises_not_found("question_closed"):
        services.restore_executions.answer("no-such-token", "{}")
    for requester, code in ((caller, "approval_own_request"), ("", "approval_requester_unknown")):
        run, digest = create_waiting_run(product, backup, requester)
        with pytest.raises(RefusedError, match=code):
            approve(services, CLUSTER, run, approved_by=caller, confirmation=CLUSTER, digest=digest)
    run, digest = create_waiting_run(product, backup, caller.replace(PERSON, "ben"))
    with raises_not_found("question_closed"):
        approve(services, CLUSTER, run, approved_by=caller, confirmation=CLUSTER, digest=digest)


def create_waiting_run(product: Product, backup: str, requester: str) -> tuple[str, str]:
    """Create a run that awaits approval, and return its id and plan digest."""
    services, now = product.services, datetime.now(UTC)
    run = f"{CLUSTER}-{now:%Y%m%dT%H%M%SZ}-m-{zlib.crc32(requester.encode()) & 0xFFFFFF:06x}"
    plan = restore_plan(cluster_id=CLUSTER, run_id=run, backup_id=backup, requested_by=requester)
    services.runs.open(run_record(run, cluster_id=CLUSTER, job="restore", execution=run, backup_id=backup))
    put_with_hash(services, run_of(services.runs.get(CLUSTER, run)), PLAN, plan.model_dump_json().encode())
    request_approval(services, run_of(services.runs.get(CLUSTER, run)), "no-such-token")
    return run, plan.digest


@pytest.mark.parametrize("name", ["SnapshotsBucket", "SecretsBucket"])
def test_break_glass_can_change_bucket_settings_and_bypass_locks(name: str, product: Product) -> None:
    s3 = session_as(product, physical_id(product, "BreakGlassRole"), PERSON).client(
        "s3", endpoint_url=product.info.endpoint
    )
    bucket = {"Bucket": product.info.outputs[name]}
    policy = s3.get_bucket_policy(**bucket)["Policy"]
    s3.delete_bucket_policy(**bucket)
    s3.put_bucket_policy(**bucket, Policy=policy)
    rules = {
        "Rules": [
            {
                "ID": "a",
                "Status": "Enabled",
                "Filter": {"Prefix": ""},
                "NoncurrentVersionExpiration": {"NoncurrentDays": 30},
            }
        ]
    }
    s3.put_bucket_lifecycle_configuration(**bucket, LifecycleConfiguration=rules)
    assert s3.get_bucket_lifecycle_configuration(**bucket)["Rules"]
    lock = s3.get_object_lock_configuration(**bucket)["ObjectLockConfiguration"]
    s3.put_object_lock_configuration(**bucket, ObjectLockConfiguration=lock)
    spare = {**bucket, "Key": "spare/object"}
    product.client("s3").put_object(**spare, Body=b"spare")
    version = s3.list_object_versions(**bucket, Prefix="spare/")["Versions"][0]["VersionId"]
    assert s3.list_objects_v2(**bucket, Prefix="spare/")["KeyCount"] == 1
    assert s3.get_object(**spare, VersionId=version)["Body"].read() == s3.get_object(**spare)["Body"].read()
    until = datetime.now(UTC) + timedelta(days=1)
    s3.put_object_retention(**spare, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": until})
    assert s3.get_object_retention(**spare)["Retention"]["Mode"] == "GOVERNANCE"
    s3.put_object_legal_hold(**spare, LegalHold={"Status": "ON"})
    s3.put_object_legal_hold(**spare, LegalHold={"Status": "OFF"})
    assert s3.get_object_legal_hold(**spare)["LegalHold"]["Status"] == "OFF"
    with pytest.raises(ClientError):  # locked unless the request bypasses governance retention
        s3.delete_object(**spare, VersionId=version)
    s3.delete_object(**spare, VersionId=version, BypassGovernanceRetention=True)
    s3.delete_object(**spare)
    _describe_stack(product, physical_id(product, "BreakGlassRole"))


@pytest.mark.timeout(3600)
def test_template_grants_only_permissions_that_were_used(
    product: Product, records: Records, request: pytest.FixtureRequest
) -> None:
    """Check the records of all stacks, waiting for any that another pytest worker is still writing."""
    records.save(RECORDED["test_product_on_stack.py"], product.info, product.iam_log)
    missing = uncollected_tests(request.session)
    names = [RECORDED["test_product_on_stack.py"]] if missing else list(RECORDED.values())
    seen = {name: wait_for(lambda name=name: records.read(name), f"the record of {name}", 3000) for name in names}  # type: ignore[misc]
    denied = [(name, line) for name, each in seen.items() for line in each.denied]
    assert denied == [], "calls that no policy allows"
    if failed := max(each.failed for each in seen.values()):
        missing.append(f"{failed} that failed")
    if missing:
        pytest.skip(f"unused grants can only be checked after a complete run; not run: {', '.join(missing)}")
    used = frozenset[iam_record.Grant]().union(*(each.used for each in seen.values()))
    unused = iam_record.grants() - used
    assert sorted(each for each in unused if reason_for(each) is None) == [], "granted but never used"
    listed = [entry for entry in UNUSED if not entry.timing_dependent]
    assert [(entry.owner, grant) for entry in listed for grant in used if entry.covers(grant)] == [], (
        "listed as unused but used"
    )
    assert [entry.owner for entry in listed if not any(map(entry.covers, unused))] == [], (
        "listed as unused but not granted"
    )


def uncollected_tests(session: pytest.Session) -> list[str]:
    """Describe the tests in the recording modules that this session did not collect."""
    collected: dict[str, set[str]] = {}
    for item in session.items:
        collected.setdefault(item.path.name, set()).add(getattr(item, "originalname", item.name))
    found = []
    for name in (*RECORDED, Path(__file__).name):
        defined = set(re.findall(r"^def (test_\w+)", (FOLDER / name).read_text(), re.MULTILINE))
        missing = defined - collected.get(name, set())
        found += [f"{len(missing)} of {len(defined)} tests in {name}"] if missing else []
    return found
