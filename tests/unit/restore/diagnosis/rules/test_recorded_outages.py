"""The pure diagnosis, on what real nodes reported during the outages of bench.outages."""

import lzma
import re
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from builders.health_reports import PASSED_PROOFS
from builders.recorded_outages import Recording, read_recordings
from holdfast.cli.output.commands import laid_out
from holdfast.cli.restores.member_view import member_view
from holdfast.distributions import distribution_of
from holdfast.models.applications import Names, ServingFaults
from holdfast.models.etcd import Alarm, EndpointFailure
from holdfast.models.health import Diagnosis, Effects, Program, Proof
from holdfast.models.members import MemberReport
from holdfast.models.plan import Finding
from holdfast.models.restore import ChangeRequest
from holdfast.models.restore_source import OwnHistory
from holdfast.restore.diagnosis.rules.diagnosis import OutageFacts, diagnose_outage
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.plan_findings import check_repairs
from holdfast.restore.diagnosis.rules.without_stack import NEW_CLUSTER, Login, Workstation, without_stack
from holdfast.restore.source.rules.source_plan import data_on_nodes
from holdfast.restore.stages.node_plan import findings_of
from holdfast.restore.workloads.rules.advice import with_serving_advice

REPORTS = Path(__file__).parents[4] / "data/outage-reports.jsonl.xz"
HARMLESS = ("load", "Pod Security enforced", "a cordoned node", "a harmless flag")
BAD_DATA = {
    "one member's data rolled back": "replace_member",
    "one member lags, two are damaged": "restore_own_data",
    "a member skipped entries": "replace_member",
    "a CORRUPT alarm that names no member": "replace_member",
}


@cache
def recordings() -> dict[str, Recording]:
    return {each.title: each for each in read_recordings(lzma.decompress(REPORTS.read_bytes()))}


@pytest.mark.parametrize("has_backup", [True, False])
def test_no_broken_cluster_is_healthy_and_only_bad_data_is_replaced(has_backup: bool) -> None:
    for title, recording in recordings().items():
        verdict = recording.diagnose(has_backup=has_backup)
        assert recording.works or verdict.cause != "healthy", title
        assert verdict.cure in ([BAD_DATA[title]] if title in BAD_DATA else ["none", "repair"]), title


def test_a_backup_only_adds_evidence() -> None:
    """Without one, a verdict names the same cause and cure, or admits that it knows none and changes no data."""
    for title, recording in recordings().items():
        full, alone = recording.diagnose(), recording.diagnose(has_backup=False)
        if alone.cause in ("unknown", "unchecked") and alone.cause != full.cause:
            assert alone.cure in ("none", "repair"), title
            assert all(each.effects == Effects() for each in alone.commands), title
        else:
            assert (alone.cause, alone.cure) == (full.cause, full.cure), title
            assert [each.replaces for each in alone.commands if each.replaces] == [
                each.replaces for each in full.commands if each.replaces
            ], title


def test_a_comparison_extracts_no_key_and_removes_what_it_extracts() -> None:
    compared = 0
    for title, recording in recordings().items():
        lines = [each.line for each in recording.diagnose().commands]
        if downloads := [each for each in lines if "-C /root" in each]:
            compared += 1
            assert not re.search(r"\.key|\.pem|kubernetes/[\w-]+\.conf", " ".join(downloads)), title
            assert lines[-1].startswith("rm -r /root/former-files"), title
    assert compared


def test_the_broken_part_is_named() -> None:
    for title, recording in recordings().items():
        verdict = recording.diagnose()
        text = "\n".join((verdict.summary, *verdict.evidence, *verdict.notes))
        assert title in HARMLESS or re.search(recording.part, text), title


@pytest.mark.parametrize("title", HARMLESS)
def test_a_harmless_state_is_no_outage(title: str) -> None:
    assert recordings()[title].diagnose().cause == "healthy"


@pytest.mark.parametrize(
    ("title", "cause", "is_refused"),
    [
        ("endpoint blocked", "endpoint_down", False),
        ("dead webhook for pods", "webhook_down", False),
        ("controllers' certificates renewed without a restart", "controller_down", False),
        ("kubelet's certificate expired", "certificates_expired", True),
        ("peer port blocked", "port_blocked", True),
        ("pause image removed", "image_missing", True),
        ("disk not mounted", "data_misplaced", True),
        ("a manifest's backup copy", "manifest_broken", True),
        ("CRI plugin disabled", "service_down", True),
        ("one member lags, two are damaged", "data_damaged", False),
    ],
)
def test_a_restore_that_could_not_finish_is_refused(title: str, cause: str, is_refused: bool) -> None:
    recording = recordings()[title]
    verdict = recording.diagnose()
    findings = check_repairs(replace(recording.observed, diagnosis=verdict), ChangeRequest(cluster=recording.spec.id))
    assert (verdict.cause, any(each.level == "refuse" for each in findings)) == (cause, is_refused)


def test_no_container_is_stopped_on_a_node_whose_kubelet_is_down() -> None:
    for title, recording in recordings().items():
        verdict = recording.diagnose()
        without_kubelet = {each.node for each in verdict.nodes if each.service.state == "failed"}
        assert not any("tasks kill" in each.line and without_kubelet & set(each.nodes) for each in verdict.commands), (
            title
        )


def test_a_working_cluster_below_the_revision_of_its_backup_is_not_healthy() -> None:
    recording = recordings()["load"]
    manifest = recording.backup.manifest
    ahead = manifest.model_copy(update={"database": manifest.database.model_copy(update={"revision": 10**9})})
    verdict = replace(recording, backup=replace(recording.backup, manifest=ahead)).diagnose()
    assert (verdict.cause, verdict.data) == ("data_behind", "unknown")


def test_a_survivor_that_still_names_a_leader_is_no_quorum() -> None:
    observed = recordings()["load"].observed
    assert observed.etcd
    alone = replace(
        observed,
        surveys=observed.surveys[:1],
        members=(),
        etcd=observed.etcd.model_copy(update={"members": (), "statuses": observed.etcd.statuses[:1]}),
        failures=tuple(
            EndpointFailure(endpoint=each.node, code="node_unreachable", message="") for each in observed.surveys[1:]
        ),
    )
    assert str(alone.voters()) == "1 of 3 voters healthy, 2 needed"


def test_the_reports_have_no_key_or_token() -> None:
    assert not re.search(rb"PRIVATE KEY|LS0tLS1CRUdJTi|swordfish|abcdef\.0123", lzma.decompress(REPORTS.read_bytes()))


def seed(number: int) -> Recording:
    return next(each for title, each in recordings().items() if title.startswith(f"{number}: "))


def with_probe(recording: Recording, **fields: object) -> Recording:
    facts = {
        node: each.model_copy(update={"health": each.health.model_copy(update=fields)})
        for node, each in recording.observed.facts.items()
        if each.health
    }
    return replace(recording, observed=replace(recording.observed, facts=facts))


@pytest.mark.parametrize("number", [4, 6, 20, 21, 26])
def test_a_change_to_the_failing_program_is_evidence(number: int) -> None:
    assert re.search(seed(number).part, "\n".join(seed(number).diagnose().evidence))


def test_a_stopped_kubelets_old_errors_are_no_evidence() -> None:
    (evidence,) = seed(11).diagnose().evidence
    assert "no fatal error" in evidence


def test_a_controller_manager_that_holds_its_lease_may_still_be_denied_its_work() -> None:
    verdict = recordings()["controllers without their service accounts"].diagnose(has_backup=False)
    assert (verdict.cause, "--use-service-account-credentials" in verdict.summary) == ("controller_down", True)


def test_a_deleted_node_is_registered_again() -> None:
    assert [each.line for each in recordings()["the Node deleted"].diagnose().commands] == ["systemctl restart kubelet"]


@pytest.mark.parametrize(("status", "command"), [(403, "create clusterrolebinding"), (401, "certs renew admin.conf")])
def test_a_rejected_administrator_is_not_healthy(status: int, command: str) -> None:
    proofs = {name: Proof(state="passed") for name in PASSED_PROOFS}
    proofs["administrator"] = Proof(state="failed", detail=f"HTTP {status}: rejected", http_status=status)
    verdict = with_probe(recordings()["load"], proofs=proofs).diagnose()
    assert (verdict.cause, command in verdict.commands[0].line) == ("unchecked", True)


def test_an_etcd_whose_log_is_behind_its_database_is_rebuilt_only_if_writes_fail() -> None:
    stalled, working = recordings()["controllers' certificates renewed without a restart"], recordings()["load"]
    assert with_probe(stalled, start_index=10**9).diagnose().cure == "restore_own_data"
    assert with_probe(stalled, start_index=1).diagnose().cure == "repair"
    assert with_probe(working, start_index=10**9).diagnose().cure == "none"


def test_a_renamed_host_is_noticed_without_a_backup() -> None:
    assert "kubelet's certificate is for n1" in recordings()["host renamed"].diagnose(has_backup=False).advice


@pytest.mark.parametrize("has_backup", [True, False])
def test_a_renamed_host_is_named_first_and_nothing_else_guesses_at_its_silence(has_backup: bool) -> None:
    recording = recordings()["host renamed"]
    verdict = recording.diagnose(has_backup=has_backup)
    faults = ServingFaults(silent=Names(count=1, first=("n1",)), unregistered=Names(count=1, first=("renamed",)))
    assert "host name no longer matches kubelet's certificate" in verdict.summary
    assert with_serving_advice(verdict, faults, "restart", surveys=recording.observed.reported_surveys) == verdict


@pytest.mark.parametrize(
    ("checks", "api_log", "is_etcds_fault", "restarts"),
    [
        ("etcd etcd-readiness ", "", True, False),
        ("etcd informer-sync ", "", False, False),
        ("etcd ", "x509: unknown authority", False, True),
    ],
)
def test_an_api_server_that_only_waits_for_etcd_is_not_restarted(
    checks: str, api_log: str, is_etcds_fault: bool, restarts: bool
) -> None:
    programs = {"etcd": Program(state="running", pid=1, age_s=600, log="slow fdatasync: took 3s")}
    proofs = {"readiness": Proof(state="failed", detail=f"/readyz fails: {checks}")}
    verdict = with_probe(
        recordings()["load"], api="unready", api_log=api_log, programs=programs, proofs=proofs
    ).diagnose()
    assert any("kill" in command.line for command in verdict.commands) == restarts
    assert ("etcd's disk is slow" in verdict.summary) == is_etcds_fault


def test_no_address_is_given_to_a_node_while_another_has_it() -> None:
    recording = recordings()["load"]
    first, second, third = sorted(recording.observed.reported_surveys, key=lambda survey: survey.node)
    surveys = (
        first,
        second.model_copy(update={"addresses": third.addresses}),
        third.model_copy(update={"addresses": ("192.0.2.99",)}),
    )
    etcds = tuple(report for report in recording.observed.etcds if report.node == first.node)
    observed = replace(recording.observed, surveys=surveys, reported=surveys, etcds=etcds)
    verdict = replace(recording, observed=observed).diagnose()
    assert (verdict.cause, "n2 has n3's" in verdict.advice) == ("address_changed", True)
    assert [command.line for command in verdict.commands] == ["ip -brief address"]


def test_a_crash_loop_has_one_cause_even_if_the_container_outlives_its_process() -> None:
    recording = recordings()["load"]
    recording = replace(recording, observed=replace(recording.observed, etcds=()))
    crashed = Program(state="stopped", log="flag provided but not defined: -snapshot-cuont", is_fatal=True)
    for program in (crashed, crashed.model_copy(update={"state": "running", "age_s": 30})):
        assert with_probe(recording, programs={"etcd": program}).diagnose().cause == "etcd_down"


def test_a_corrupt_alarm_is_not_taken_for_a_fault_of_the_controllers() -> None:
    verdict = recordings()["a CORRUPT alarm that names no member"].diagnose()
    assert (verdict.commands[0].replaces, "etcd rejects writes" in verdict.summary) == ("n3", True)


@pytest.mark.parametrize("member_id", ["0", "abc123"], ids=["unknown", "removed"])
def test_without_a_member_to_blame_the_members_are_compared_first(member_id: str) -> None:
    recording = recordings()["load"]
    assert recording.observed.etcd
    etcd = recording.observed.etcd.model_copy(update={"alarms": (Alarm(member_id=member_id, kind="CORRUPT"),)})
    verdict = replace(recording, observed=replace(recording.observed, etcd=etcd)).diagnose()
    assert (verdict.cause, verdict.data, verdict.cure) == ("data_damaged", "unknown", "repair")
    assert "endpoint hashkv --cluster" in verdict.commands[-1].line


def test_an_undecodable_object_is_not_cured_by_a_restart() -> None:
    lines = [each.line for each in recordings()["an undecodable Pod"].diagnose().commands]
    assert lines[:2] == ["holdfast backup run prod --wait", "holdfast drill run prod --wait"]
    assert not any("kill" in line for line in lines)


def test_a_ready_api_server_whose_cache_has_failed_is_not_healthy() -> None:
    proofs = {name: Proof(state="passed") for name in PASSED_PROOFS}
    proofs["cache"] = Proof(state="failed", detail="storage is (re)initializing")
    assert "cannot list Pods" in with_probe(recordings()["load"], proofs=proofs).diagnose().summary


@pytest.mark.parametrize(("cache", "cause"), [(101_119, "api_down"), (1_136, "healthy"), (900, "healthy")])
def test_a_cache_that_is_ahead_of_etcd_needs_a_restart(cache: int, cause: str) -> None:
    verdict = with_probe(recordings()["load"], cache_revision=cache, etcd_revision=1_136).diagnose(has_backup=False)
    restarts = any("kube-apiserver kube-controller-manager" in each.line for each in verdict.commands)
    assert (verdict.cause, restarts) == (cause, cause == "api_down")


def test_an_etcd_that_has_another_database_open_is_saved_and_not_restarted() -> None:
    verdict = with_probe(recordings()["load"], runs_elsewhere=True).diagnose(has_backup=False)
    assert (verdict.cause, ["snapshot save" in each.line for each in verdict.commands]) == (
        "data_misplaced",
        [True] * 3,
    )


def test_a_broken_admission_policy_is_named() -> None:
    denial = "ValidatingAdmissionPolicy 'images' with binding 'images' denied request: failed to configure binding: no"
    proofs = {name: Proof(state="passed") for name in PASSED_PROOFS} | {"pods": Proof(state="failed", detail=denial)}
    verdict = with_probe(recordings()["load"], proofs=proofs).diagnose()
    assert (verdict.cause, "'images'" in verdict.evidence[0]) == ("writes_fail", True)
    assert verdict.commands[0].line.endswith("get validatingadmissionpolicybindings")


def test_only_a_prefix_that_hides_the_data_is_a_fault() -> None:
    assert recordings()["another etcd prefix"].diagnose().cause == "data_misplaced"
    returned = recordings()["etcd's authentication turned on"].diagnose()
    assert ("--etcd-prefix removed" in returned.notes[0], returned.cause) == (True, "etcd_down")


def test_members_that_run_but_reject_the_queries_may_have_a_quorum() -> None:
    assert "no quorum" not in recordings()["etcd's authentication turned on"].diagnose().summary


def test_authentication_that_rejects_the_control_plane_is_named_and_turned_off_once() -> None:
    verdict = recordings()["etcd's authentication turned on"].diagnose()
    assert verdict.summary.startswith("etcd has authentication turned on")
    (command,) = verdict.commands
    assert (command.nodes, command.line.endswith(" --user root auth disable")) == (("n1",), True)


def test_no_member_is_removed_because_of_a_mistyped_host() -> None:
    recording, driver, hosts = recordings()["load"], distribution_of("kubeadm"), ("n1", "n2", "n3", "n33")
    failure = EndpointFailure(endpoint="n33", code="node_unreachable", message="Connection refused")
    observed = replace(recording.observed, failures=(failure,))
    controls = driver.controls(observed.surveys[0])
    nodes = tuple(InspectedNode(name, observed, None, controls, OwnHistory(), recording.now) for name in hosts)
    verdict = diagnose_outage(OutageFacts(recording.spec, observed, nodes))
    manual = without_stack(verdict, nodes, driver.manual_steps, Workstation({name: Login(name) for name in hosts}))
    assert ("Check the host's name" in manual.advice, [each.nodes for each in manual.commands]) == (True, [()])


def over_ssh(title: str, *, needs_password: bool = False) -> Diagnosis:
    recording, driver = recordings()[title], distribution_of("kubeadm")
    observed, spec = recording.observed, recording.spec.model_copy(update={"id": NEW_CLUSTER})
    nodes = [
        InspectedNode(each.node, observed, None, driver.controls(each), OwnHistory(), recording.now)
        for each in observed.surveys
    ]
    logins = {node.name: Login(node.name, needs_password=needs_password) for node in nodes}
    verdict = replace(recording, spec=spec).diagnose(has_backup=False)
    return without_stack(verdict, nodes, driver.manual_steps, Workstation(logins, can_assist=True))


def test_holdfast_offers_to_carry_out_a_long_cure_and_hides_the_manual_one() -> None:
    title = "one member lags, two are damaged"
    verdict = over_ssh(title)
    report = MemberReport(
        cluster_id="kubeadm", members=(), voters=3, healthy=2, needed=2, may_fail=0, replacements=(), verdict=verdict
    )
    brief, full = ([str(each).strip() for each in member_view(report, verbose=verbose)] for verbose in (False, True))
    assert brief[-3:] == [
        "holdfast cluster init my-cluster --ssh n1 n2 n3",
        "holdfast cluster apply -f my-cluster.yaml",
        "holdfast restore run my-cluster --wait",
    ]
    assert [(each.line in brief, each.line in full) for each in verdict.commands] == [(False, True)] * len(
        verdict.commands
    )
    assert ("without a backup" in str(brief), "without a backup" in str(full)) == (False, True)
    assert over_ssh(title, needs_password=True).assisted is None


def test_a_member_that_the_majority_contradicts_is_no_source_for_a_restore() -> None:
    assert [each.node for each in data_on_nodes(recordings()["a member skipped entries"].observed)] == ["n1", "n2"]


def _refusals(recording: Recording, request: ChangeRequest) -> list[Finding]:
    """The emergency backup is not planned here, so its absence is no refusal."""
    observed = replace(recording.observed, diagnosis=recording.diagnose())
    findings = findings_of(recording.spec, observed, recording.backup, request, None, recording.now)
    return [each for each in findings if each.level == "refuse" and each.code != "no_emergency_snapshot"]


def _following(hint: str, request: ChangeRequest) -> ChangeRequest:
    """Return the request with the options that a hint names. Without any, the hint is a step for a person."""
    modes = re.findall(r"--(?:mode )?(new-hosts|full|etcd)\b", hint)
    allow = dict.fromkeys((*request.allow, *re.findall(r"--allow (\w+)", hint)))
    return request.model_copy(update={"allow": tuple(allow), "mode": modes[0] if modes else request.mode})


def test_the_hints_of_a_refused_restore_never_lead_in_a_circle() -> None:
    for title, recording in recordings().items():
        tried = [ChangeRequest(cluster=recording.spec.id, backup=recording.backup.manifest.backup_id)]
        while refusals := _refusals(recording, tried[-1]):
            assert refusals[0].hint, (title, refusals[0].code)
            if (request := _following(refusals[0].hint, tried[-1])) == tried[-1]:
                break
            assert request not in tried, (title, refusals[0].code)
            tried.append(request)


def test_the_planner_accepts_each_replacement_that_a_verdict_advises() -> None:
    advised = [(each, command.replaces) for each in recordings().values() for command in each.diagnose().commands]
    assert any(node for _, node in advised)
    for recording, node in (each for each in advised if each[1]):
        assert not _refusals(recording, ChangeRequest(cluster=recording.spec.id, replace=node)), recording.title


def test_the_commands_of_a_cure_are_printed_unchanged() -> None:
    lines = {f"  {command.line}" for each in recordings().values() for command in each.diagnose().commands}
    assert lines
    assert [line for line in lines if laid_out(line) != line] == []
