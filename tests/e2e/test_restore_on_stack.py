"""Restores by the deployed product: the unmodified template, IAM enforced, and two kubeadm nodes with real etcd.

Each node runs a stand-in API server on its etcd member. The tests share one cluster and one backup, and each test
leaves the cluster healthy.
"""

import json
import re
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
from urllib.parse import urljoin

import pytest

from builders.command_line import holdfast
from builders.http_api import HttpResponse
from builders.http_client import HttpClient
from builders.kubeadm_node import DATA
from builders.nodes_on_stack import SECRET_MARKERS, Site, logged_and_stored_text
from builders.product import DEADLINE_S
from builders.specs import cluster_spec
from builders.stack_roles import make_role, physical_id, services_as, session_as
from builders.waiting import wait_for
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.damage import record_damage
from holdfast.catalogue.signing import load_signed
from holdfast.common.naming import run_key
from holdfast.errors import DamagedError, HoldfastError
from holdfast.models.access import AccessSpec
from holdfast.models.restore import ChangeReport, ChangeRun
from holdfast.models.run import Outcome, RunRecord
from holdfast.restore.approvals.approval import approve
from holdfast.restore.commands import resume_change
from holdfast.restore.records.journal import Journal
from holdfast.restore.records.run_state import load_plan, run_of
from holdfast_emulator.demo.objects import ConfigMaps

# The first test also installs and deploys the stack, which can take ten minutes on a busy machine.
pytestmark = pytest.mark.timeout(1800)
CLUSTER = "nodes-ssh"
KEPT, MADE = "/registry/configmaps/kept/", "/registry/configmaps/made-since/"
OPERATOR = "arn:aws:iam::000000000000:user/ops"
HEALTHY = {"allow": ["cluster_healthy"]}
RUNS = f"/clusters/{CLUSTER}/restores"


@dataclass
class Restores:
    """Drives restores on the shared cluster. `backup` has three keys below KEPT and none below MADE."""

    site: Site
    backup: str = ""

    def take_backup(self) -> None:
        self.site.cluster.writer().delete_prefix(MADE.encode())  # an earlier test may have rolled its restore back
        self.site.cluster.writer().put_many([(f"{KEPT}{number}".encode(), b"kept") for number in range(3)])
        self.backup = self.site.manifest(self.site.backup("ssh"), "ssh").backup_id

    def change(self) -> None:
        """Make changes that a restore will undo."""
        writer = self.site.cluster.writer()
        writer.put_many([(f"{MADE}{number}".encode(), b"since") for number in range(3)])
        writer.delete_prefix(KEPT.encode())

    def keys(self) -> tuple[set[int], set[int]]:
        """Return the members' key counts below KEPT and below MADE."""
        cluster = self.site.cluster
        kept, made = (
            {cluster.client().key_count(member, prefix) for member in cluster.endpoints} for prefix in (KEPT, MADE)
        )
        return kept, made

    def start(self, **more: Any) -> str:
        """Start a restore with the three fields that a user enters in the AWS console."""
        fields = {"cluster": CLUSTER, "backup": self.backup, "mode": "etcd", **more}
        return self.site.start("RestoreMachineArn", fields)

    def record(self, run: str) -> RunRecord | None:
        try:
            return self.site.services.runs.get(CLUSTER, run)
        except HoldfastError:
            return None

    def wait_for_approval_request(self, run: str) -> ChangeRun:
        """Wait until the run awaits approval."""

        def found() -> RunRecord | None:
            record = self.record(run)
            assert record is None or record.outcome is None, record.outcome
            return record if record and record.question else None

        return run_of(wait_for(found, f"the question of {run}", DEADLINE_S))

    def approve(self, run: str) -> None:
        plan = load_plan(self.site.services, self.wait_for_approval_request(run))
        approve(self.site.services, CLUSTER, run, approved_by=OPERATOR, confirmation=CLUSTER, digest=plan.digest)

    def wait_for_step(self, run: str, step: str) -> None:
        """Wait until the step has started on a node."""
        prefix = run_key(CLUSTER, run, f"steps/{step}.")
        wait_for(lambda: any(self.site.services.reader.list(prefix)) or None, f"{step} of {run}", DEADLINE_S)

    @contextmanager
    def holding_shutdown(self) -> Iterator[None]:
        """Keep `stop-api` from finishing. Otherwise the swap follows within seconds, and a test would race it.

        The kubelet is only frozen, because a stopped one would fail the step.
        """
        node = self.site.cluster.nodes[-1]
        node.run("sh", "-c", 'kill -STOP "$(cat /run/units/kubelet)"')
        try:
            yield
        finally:
            node.run("sh", "-c", 'kill -CONT "$(cat /run/units/kubelet)"')

    def wait_for_outcome(self, run: str) -> Outcome:
        def outcome() -> Outcome | None:
            record = self.record(run)
            return record.outcome if record else None

        return wait_for(outcome, f"the outcome of {run}", DEADLINE_S)

    def end_of(self, execution: str) -> dict[str, Any]:
        return self.site.wait_for_execution(execution)

    def arn(self, name: str) -> str:
        return self.site.info.outputs["RestoreMachineArn"].replace(":stateMachine:", ":execution:") + f":{name}"

    def lease_is_free(self) -> bool:
        table = self.site.info.outputs["Table"]
        found = self.site.client("dynamodb").scan(TableName=table)["Items"]
        return not [item for item in found if item["sk"]["S"] == "LEASE"]

    def assert_healthy(self) -> None:
        """Wait until every member is healthy, and assert that every node runs its API server."""
        self.site.cluster.wait_until_healthy()
        for node in self.site.cluster.nodes:
            assert node.runs("kube-apiserver"), node.name


def error_message(ended: dict[str, Any]) -> str:
    """Return the error message that the console shows before Lambda's stack trace."""
    message = json.loads(ended["cause"])["errorMessage"]
    assert not re.search(r'[{}\\"]', message), message
    return str(message)


def name_of(execution: str) -> str:
    return execution.rpartition(":")[2]


@pytest.fixture(scope="module")
def restores(site: Site) -> Restores:
    made = Restores(site)
    made.take_backup()
    return made


@pytest.fixture(scope="module")
def callers(site: Site) -> dict[str, HttpClient]:
    """Return clients that IAM permits to call the HTTP API, by session name.

    The access file lists all but "stranger".
    """
    role = make_role(site.client("iam"), "caller", physical_id(site, "ApiCallerPolicy"))
    arn = f"arn:aws:sts::000000000000:assumed-role/{role}"
    people = [
        {"name": "lead", "roles": ["restorer"], "iam": [f"{arn}/lead"]},
        {"name": "manager", "roles": ["approver"], "iam": [f"{arn}/manager"]},
    ]
    site.services.access.put(AccessSpec.model_validate({"people": people}))
    names = ("lead", "manager", "stranger")
    return {name: HttpClient(site.info.api, session_as(site, role, name)) for name in names}


@pytest.mark.exhaustive
def test_healthy_cluster_is_not_restored_without_an_override(restores: Restores) -> None:
    result = restores.end_of(restores.start())
    assert (result["status"], result["error"]) == ("FAILED", "cluster_healthy")
    assert "Nothing was changed." in error_message(result)
    assert restores.lease_is_free()


@pytest.mark.exhaustive
def test_declined_restore_changes_nothing(restores: Restores, callers: dict[str, HttpClient]) -> None:
    before = restores.keys()
    execution = restores.start(**HEALTHY)
    restores.wait_for_approval_request(name_of(execution))
    assert restores.lease_is_free(), "backups should continue while a restore awaits approval"
    assert callers["lead"].post(f"{RUNS}/{name_of(execution)}/abort").value["taking_back"] is False
    result = restores.end_of(execution)
    assert (result["status"], result["error"]) == ("FAILED", "approval_declined")
    assert (
        error_message(result) == "arn:aws:sts::000000000000:assumed-role/caller/lead aborted it. Nothing was changed."
    )
    assert restores.wait_for_outcome(name_of(execution)).status == "refused"
    assert restores.keys() == before


@pytest.mark.exhaustive
def test_a_deleted_object_is_restored_through_the_api_after_its_approval(
    restores: Restores, callers: dict[str, HttpClient]
) -> None:
    config_maps, namespace, name = ConfigMaps(restores.site.cluster.nodes[0]), "kube-system", "kubeadm-config"
    data = config_maps.read(namespace, name)
    config_maps.delete(namespace, name)
    objects = {"namespace": namespace, "names": [f"configmap/{name}"]}
    run = callers["lead"].post(RUNS, {"backup": restores.backup, "objects": objects}).value["run_id"]
    restores.wait_for_approval_request(run)
    shown = callers["manager"].get(f"{RUNS}/{run}").value
    assert (shown["plan"]["objects"]["items"][-1]["dry_run"], config_maps.read(namespace, name)) == ("passed", None)
    callers["manager"].post(f"{RUNS}/{run}/approval", {"cluster": CLUSTER, "digest": shown["digest"]})
    outcome = restores.wait_for_outcome(run)
    assert (outcome.status, config_maps.read(namespace, name)) == ("succeeded", data), outcome.error


@pytest.mark.exhaustive
def test_an_overwritten_object_with_a_secret_is_saved_and_put_back(
    restores: Restores, callers: dict[str, HttpClient]
) -> None:
    config_maps, place = ConfigMaps(restores.site.cluster.nodes[0]), ("kube-system", "kubeadm-config")
    data, edited = config_maps.read(*place), {"key": "-----BEGIN PRIVATE KEY-----\n" + "A" * 64}

    def replace(new_data: dict[str, str]) -> None:
        config_maps.delete(*place)
        config_maps.create(*place, new_data)

    def restore(body: dict[str, Any]) -> str:
        run = str(callers["lead"].post(RUNS, body).value["run_id"])
        restores.wait_for_approval_request(run)
        digest = callers["manager"].get(f"{RUNS}/{run}").value["digest"]
        callers["manager"].post(f"{RUNS}/{run}/approval", {"cluster": CLUSTER, "digest": digest})
        outcome = restores.wait_for_outcome(run)
        assert outcome.status == "succeeded", outcome.error
        return run

    replace(edited)
    objects = {"namespace": place[0], "names": [f"cm/{place[1]}"], "overwrite": True}
    run = restore({"backup": restores.backup, "objects": objects})
    assert config_maps.read(*place) == data
    restore({"objects": {"undo": run}})
    assert config_maps.read(*place) == edited
    replace(data or {})


@pytest.mark.exhaustive
def test_restore_that_fails_before_the_point_of_no_return_is_rolled_back(
    restores: Restores, callers: dict[str, HttpClient]
) -> None:
    """The snapshot is missing from the bucket when the nodes fetch it."""
    restores.change()
    changed, members = restores.keys(), _members(restores)
    execution = restores.start(**HEALTHY)
    run = restores.wait_for_approval_request(name_of(execution))
    key = load_plan(restores.site.services, run).snapshot_key
    s3, bucket = restores.site.client("s3"), restores.site.info.outputs["SnapshotsBucket"]
    marker = s3.delete_object(Bucket=bucket, Key=key)["VersionId"]
    try:
        restores.approve(run.run_id)
        result = restores.end_of(execution)
    finally:
        s3.delete_object(Bucket=bucket, Key=key, VersionId=marker)
    assert result["status"] == "FAILED"
    assert "the step fetch" in error_message(result)
    assert "the cluster is as it was" in error_message(result)
    assert restores.wait_for_outcome(run.run_id).warnings == ()
    restores.assert_healthy()
    assert (restores.keys(), _members(restores)) == (changed, members)
    assert restores.lease_is_free()
    # The restore marked the backup as damaged. Now that the snapshot is back, a verification clears the mark.
    read = callers["lead"].post(f"/clusters/{CLUSTER}/backups/{restores.backup}/verification")
    assert restores.end_of(restores.site.backup_arn(read.value["run_id"]))["status"] == "SUCCEEDED"


@pytest.mark.exhaustive
def test_restore_aborted_while_stopping_the_cluster_is_rolled_back(
    restores: Restores, callers: dict[str, HttpClient]
) -> None:
    """Everything goes through the HTTP API, and a second person approves.

    The plan's emergency backup is damaged meanwhile, so the gate takes another.
    """
    restores.change()
    changed, members = restores.keys(), _members(restores)
    started = callers["lead"].post(RUNS, {"backup": restores.backup, **HEALTHY}, key="tonight")
    assert started.status == 202, started.text
    run = started.value["run_id"]
    assert callers["lead"].post(RUNS, {"backup": restores.backup, **HEALTHY}, key="tonight").value["new"] is False
    services = restores.site.services
    emergency = load_plan(services, restores.wait_for_approval_request(run)).emergency or ""
    record_damage(services, CLUSTER, emergency, DamagedError("object_sha256_mismatch", "the test says so"))
    path = f"{RUNS}/{run}"
    approval = {"cluster": CLUSTER, "digest": callers["manager"].get(path).value["digest"]}
    assert callers["lead"].post(f"{path}/approval", approval).value["code"] == "access_denied"

    def try_abort() -> str | None:
        response = callers["manager"].post(f"{path}/abort")
        assert response.status in (200, 504), response.text
        return str(response.value["execution"]) if response.status == 200 else None

    with restores.holding_shutdown():
        assert callers["manager"].post(f"{path}/approval", approval).status == 200
        restores.wait_for_step(run, "stop-api")
        rollback = wait_for(try_abort, f"the abort of {run}", DEADLINE_S)
    result = restores.end_of(restores.arn(rollback))
    assert (result["status"], result["error"]) == ("FAILED", "run_aborted")
    assert "the cluster is as it was" in error_message(result)
    restores.assert_healthy()
    assert (restores.keys(), _members(restores)) == (changed, members)
    assert restores.lease_is_free()
    (note,) = [each for each in restores.wait_for_outcome(run).warnings if "emergency backup" in each]
    assert load_signed(services, CLUSTER, note.rpartition(" ")[2]).signature == "valid"
    decisions = callers["manager"].get(path).value["decisions"]
    assert [(each["what"], each["person"]) for each in decisions] == [
        ("start", "lead"),
        ("approve", "manager"),
        ("abort", "manager"),
    ]


@pytest.mark.exhaustive
def test_the_api_serves_only_known_callers(restores: Restores, callers: dict[str, HttpClient]) -> None:
    lead, cluster = callers["lead"], f"/clusters/{CLUSTER}"
    assert HttpClient(lead.address).get("/clusters").status == 403
    assert callers["stranger"].get("/clusters").value["code"] == "access_denied"
    assert [each["id"] for each in lead.get("/clusters?limit=200").value["clusters"]].count(CLUSTER) == 1
    backup = f"{cluster}/backups/{restores.backup}"
    assert lead.get(backup).value["signature"] == "valid"
    assert lead.post(f"{backup}/hold", {"reason": "a test"}).value["objects"] > 2
    read = lead.post(f"{backup}/verification")
    result = restores.end_of(restores.site.backup_arn(read.value["run_id"]))
    assert result["status"] == "SUCCEEDED", result.get("cause")
    shown = lead.get(urljoin(f"{backup}/verification", read.headers["Location"])).value
    assert (shown["status"], shown["read_again"], shown["backup_id"]) == ("succeeded", True, restores.backup)
    for path in ("/status", "/freshness", cluster, f"{cluster}/backups", f"{cluster}/runs", f"{cluster}/retention"):
        response = lead.get(path)
        assert response.status == 200, response.text
        assert CLUSTER in response.text

    def health() -> list[str]:
        return [each["health"] for each in _retry_timeouts(lambda: lead.get(f"{cluster}/members"))["members"]]

    # The API reports a node that takes more than eight seconds as unreachable.
    wait_for(lambda: health() == ["healthy"] * 2, "two healthy members", DEADLINE_S)
    assert lead.get(f"{cluster}/certificate-requests").value["code"] == "mode_unsupported"
    assert _retry_timeouts(lambda: lead.post(f"{cluster}/restore-plans", {"backup": "latest"}))["refused"] is True
    nowhere = {"kind": "etcd", "endpoints": ["https://127.0.0.1:1"], "credentials": "holdfast/missing/etcd"}
    restores.site.services.clusters.put(cluster_spec("away", transport=nowhere), replace=True)
    started, again = (lead.post("/clusters/away/backups", key="once") for _ in range(2))
    assert (started.value["new"], again.value["new"]) == (True, False)
    assert restores.end_of(restores.site.backup_arn(started.value["run_id"]))["status"] == "FAILED", (
        "the cluster has no credentials"
    )
    assert lead.get(f"/clusters/away/{started.headers['Location']}").value["status"] == "failed"
    assert restores.site.services.clusters.remove("away")


def test_restore_stopped_after_the_point_of_no_return_resumes_and_recovers_quorum(
    restores: Restores,
) -> None:
    """The restore is started as from the console, in full mode, so the nodes also fetch their secrets bundles."""
    restores.change()
    _corrupt_database(restores, "n2")
    execution = restores.start(mode="full")
    run = name_of(execution)
    with restores.site.record_command_lines():
        restores.approve(run)
        restores.wait_for_step(run, "start-etcd")
        restores.site.client("stepfunctions").stop_execution(executionArn=execution, cause="a test")
        stopped = restores.wait_for_outcome(run)
        assert stopped.error is not None
        assert (stopped.status, stopped.error.code) == ("failed", "run_aborted")
        assert f"holdfast restore resume {run}" in stopped.error.hint
        wait_for(restores.lease_is_free, "the release of the lease")  # the outcome is recorded first
        again = resume_change(restores.site.services, CLUSTER, run, sleep=time.sleep)
        result = restores.end_of(restores.arn(again.execution))
    assert result["status"] == "SUCCEEDED", result.get("cause")
    outcome = Outcome.model_validate_json(result["output"])
    assert (outcome.status, outcome.job, outcome.phase) == ("succeeded", "restore", "Finished")
    restores.assert_healthy()
    assert restores.keys() == ({3}, {0})
    done = [mark for mark in _journal(restores, run).marks if mark.status == "done"]
    assert {mark.attempt for mark in done if mark.step in ("swap", "swap-files")} == {1}
    stored = ChangeReport.model_validate_json(restores.site.services.reader.read(run_key(CLUSTER, run, "report.json")))
    assert stored.approval is not None
    assert stored.approval.approved_by == OPERATOR
    assert {(step.exit_code, step.status) for step in stored.steps if step.status == "done" and step.node != "-"} == {
        (0, "done")
    }
    follow_up = restores.end_of(restores.site.backup_arn(outcome.followed_by))
    assert follow_up["status"] == "SUCCEEDED", follow_up.get("cause")
    saved = [
        each
        for each in list_backups(restores.site.services.reader, CLUSTER)
        if each.backup_id in outcome.forward_command
    ]
    assert [(each.emergency, each.state) for each in saved] == [(True, "verified")]
    assert restores.lease_is_free()


def test_no_call_was_denied_by_iam(restores: Restores) -> None:
    record = [json.loads(line) for line in restores.site.home.iam_log.read_text().splitlines()]
    seen = {line["action"] for line in record}
    assert {"states:StartExecution", "states:DescribeExecution", "s3:GetObject", "dynamodb:DeleteItem"} <= seen
    assert any("bundle.tar" in line["resource"] for line in record if line["action"] == "s3:GetObject")
    assert [line for line in record if line["decision"] != "allowed"] == []


def test_no_presigned_url_or_key_is_logged_or_stored(restores: Restores) -> None:
    sources = list(logged_and_stored_text(restores.site))
    assert any(where.endswith("runbook.md") for where, _ in sources)
    assert [(where, needle) for where, text in sources for needle in SECRET_MARKERS if needle in text] == []


def _retry_timeouts(request: Callable[[], HttpResponse]) -> Any:
    """Return the response's body. Requests that query nodes may exceed the API's time limit on a busy machine."""

    def attempt() -> Any:
        response = request()
        assert response.status in (200, 503, 504), response.text
        return response.value if response.status == 200 else None

    return wait_for(attempt, "a response within the API's time limit", DEADLINE_S)


def _members(restores: Restores) -> set[str]:
    facts = restores.site.cluster.client().facts()
    return {member.member_id for member in facts.members}


def _journal(restores: Restores, run: str) -> Journal:
    record = restores.record(run)
    assert record is not None
    return Journal(restores.site.services, run_of(record))


def _corrupt_database(restores: Restores, name: str) -> None:
    """Corrupt the member's database so that it cannot start."""
    node = restores.site.cluster.node(name)
    node.stop_etcd()
    node.path(f"{DATA}/member/snap/db").write_bytes(b"damaged" * 1000)
    node.start_etcd()


@pytest.mark.exhaustive
def test_an_object_reader_finds_a_deletion_in_a_members_log(site: Site) -> None:
    site.manifest(site.backup("ssh"), "ssh")
    site.cluster.writer().put_many([(b"/registry/configmaps/brief/notes", b"{}")])
    site.cluster.writer().delete_prefix(b"/registry/configmaps/brief/")
    policies = (physical_id(site, each) for each in ("AuditorPolicy", "ObjectReaderPolicy"))
    reader = session_as(site, make_role(site.client("iam"), "log-reader", *policies), "anna")
    result = holdfast("timeline", CLUSTER, services=services_as(site, reader))
    assert "configmap/notes in brief" in result.stdout, result
