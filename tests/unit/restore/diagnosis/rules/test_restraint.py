"""A diagnosis changes a node only for a proved cause, and shows its evidence otherwise."""

import lzma
import random
import re
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from builders.recorded_outages import Recording, read_recordings
from holdfast.distributions import distribution_of
from holdfast.models.etcd import EndpointFailure
from holdfast.models.health import (
    Cause,
    ClusterState,
    CureCommand,
    Diagnosis,
    Effects,
    HealthProbe,
    LogMessage,
    Program,
    Proof,
    ReadCommand,
    TroubledPod,
)
from holdfast.models.restore import ChangeRequest
from holdfast.models.restore_source import OwnHistory
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.plan_findings import check_repairs
from holdfast.restore.diagnosis.rules.safety import safe_cure

REPORTS = Path(__file__).parents[4] / "data/outage-reports.jsonl.xz"
# The test reads the text, so that it does not depend on what a command claims about itself.
READING = re.compile(
    r"ls -t \S+|head -n \d+|xargs -r tail -n \d+|journalctl .*|dmesg|grep .*|tail( -n \d+)?|df .*|cat \S+"
    r"|ip (rule|route|-brief address)|iptables -S|nft list ruleset|ss -ltnp"
    r"|kubectl .*(describe|get|logs) .*|holdfast (member status|restore plan) .*"
)
# Leaving out a node makes these true.
OF_LOST_NODES: tuple[Cause, ...] = ("node_unreachable",)


@cache
def recordings() -> dict[str, Recording]:
    return {recording.title: recording for recording in read_recordings(lzma.decompress(REPORTS.read_bytes()))}


def changing(verdict: Diagnosis) -> list[CureCommand]:
    return [
        command
        for command in verdict.commands
        if not all(READING.fullmatch(part) for part in re.split(r" \| |; | && ", command.line))
    ]


def without_node(recording: Recording, name: str) -> Recording:
    observed = recording.observed
    members = {member for member, node in observed.nodes.items() if node == name}
    failures = (
        *(failure for failure in observed.failures if failure.endpoint != name),
        EndpointFailure(endpoint=name, code="node_unreachable", message="timed out"),
    )
    etcd = observed.etcd
    if etcd:
        statuses = tuple(status for status in etcd.statuses if status.member_id not in members)
        digests = {member: digest for member, digest in etcd.digests.items() if member not in members}
        etcd = etcd.model_copy(update={"statuses": statuses, "digests": digests, "failures": failures})
    observed = replace(
        observed,
        surveys=tuple(survey for survey in observed.surveys if survey.node != name),
        reported=tuple(survey for survey in observed.reported_surveys if survey.node != name),
        facts={node: facts for node, facts in observed.facts.items() if node != name},
        etcds=tuple(report for report in observed.etcds if report.node != name),
        nodes={member: node for member, node in observed.nodes.items() if node != name},
        etcd=etcd if etcd and etcd.statuses else None,
        failures=failures,
    )
    return replace(recording, observed=observed)


def with_probes(recording: Recording, probes: dict[str, HealthProbe]) -> Recording:
    facts = recording.observed.facts
    changed = {node: facts[node].model_copy(update={"health": probe}) for node, probe in probes.items()}
    return replace(recording, observed=replace(recording.observed, facts={**facts, **changed}))


def probes_of(recording: Recording) -> dict[str, HealthProbe]:
    return {node: facts.health for node, facts in recording.observed.facts.items() if facts.health}


def with_modified_file(recording: Recording, path: str) -> Recording:
    surveys = tuple(
        survey.model_copy(
            update={"inventory": survey.inventory.model_copy(update={"files": {**survey.inventory.files, path: "9:9"}})}
        )
        for survey in recording.observed.reported_surveys
        if survey.inventory
    )
    return replace(recording, observed=replace(recording.observed, surveys=surveys, reported=surveys))


def with_gaps(recording: Recording, generator: random.Random) -> Recording:
    """Leave out up to two nodes, and a random part of what each other node has found."""
    names = sorted(recording.observed.facts)
    for name in generator.sample(names, min(generator.choice((0, 0, 1, 2)), len(names) - 1)):
        recording = without_node(recording, name)
    share = generator.random()

    def thinned(probe: HealthProbe) -> HealthProbe:
        fields = {name: value for name, value in probe if generator.random() > share / 2}
        for name in {"programs", "proofs", "ports"} & set(fields):
            fields[name] = {key: value for key, value in fields[name].items() if generator.random() > share / 2}
        if "revision" not in fields:  # one query reports both
            fields.pop("data", None)
        return HealthProbe(**fields)

    return with_probes(recording, {node: thinned(probe) for node, probe in probes_of(recording).items()})


def test_missing_facts_never_lead_to_a_change_for_a_cause_that_is_not_there() -> None:
    generator = random.Random(1)
    changes = 0
    for title, recording in recordings().items():
        full = recording.diagnose()
        proved = {fault.cause for node in full.nodes for fault in node.faults if not fault.is_symptom}
        proved |= {*OF_LOST_NODES, *([full.cause] if changing(full) else [])}
        if "data_damaged" in proved:  # without the third member, the two that disagree prove only that
            proved.add("etcd_split")
        for _ in range(8):
            verdict = with_gaps(recording, generator).diagnose(has_backup=generator.random() < 0.7)
            commands = changing(verdict)
            changes += bool(commands)
            assert not any(isinstance(command, ReadCommand) for command in commands), (title, commands)
            if commands:
                assert verdict.cause in proved - {"unknown"}, (title, verdict.summary, commands)
    assert changes > 100


def changed_everywhere(**fields: object) -> Recording:
    recording = recordings()["load"]
    return with_probes(
        recording, {node: probe.model_copy(update=fields) for node, probe in probes_of(recording).items()}
    )


def test_a_symptom_gets_the_log_of_its_program_and_no_restart() -> None:
    messages = (LogMessage(text="audit queue is full", count=40, age_s=2), LogMessage(text="slow webhook", age_s=70))
    programs = {"kube-apiserver": Program(state="running", pid=1, age_s=900, log=messages[0].text, messages=messages)}
    proofs = {"readiness": Proof(state="failed", detail="/readyz fails: informer-sync ")}
    verdict = changed_everywhere(api="unready", programs=programs, proofs=proofs).diagnose()
    assert (verdict.cause, changing(verdict)) == ("api_down", [])
    assert verdict.evidence == (
        "n1, n2, n3: /readyz fails: informer-sync; kube-apiserver: audit queue is full (40 times, last 2 s ago)",
        "n1: kube-apiserver: slow webhook (70 s ago)",
    )
    assert verdict.model_dump(mode="json")["nodes"][0]["programs"][0]["messages"][0]["count"] == 40


@pytest.mark.parametrize("component", ["etcd", "kube-apiserver", "kube-scheduler"])
def test_a_restart_loop_has_one_verdict_whether_the_program_is_up_or_down(component: str) -> None:
    running = Program(state="running", pid=9, age_s=20, restarts=7, looping_s=90, last_end="a signal stopped it")
    stopped = running.model_copy(update={"state": "stopped", "pid": 0, "age_s": 0})
    up = changed_everywhere(programs={component: running})
    down = changed_everywhere(programs={component: stopped}, api="up" if component == "kube-scheduler" else "down")
    if component == "etcd":
        down = replace(down, observed=replace(down.observed, etcds=(), etcd=None, nodes={}))
    results = set()
    for recording in (up, down):
        verdict = recording.diagnose()
        findings = check_repairs(replace(recording.observed, diagnosis=verdict), ChangeRequest(cluster="prod"))
        results.add((verdict.cause, verdict.summary.partition(";")[0], tuple(finding.code for finding in findings)))
        assert ("keeps restarting" in verdict.summary, "cgroup driver" in verdict.advice) == (True, True)
        assert f"n1: {component} has restarted 7 times" in verdict.evidence[0]
        assert changing(verdict) == []
    assert len(results) == 1


def test_restarts_from_before_etcd_came_back_are_no_fault() -> None:
    programs = {
        "etcd": Program(state="running", pid=8, age_s=40),
        "kube-apiserver": Program(state="running", pid=9, age_s=20, restarts=7, looping_s=90),
    }
    verdict = changed_everywhere(programs=programs).diagnose()
    restarts = [note for note in verdict.notes if "has restarted 7 times" in note]
    assert (verdict.cause, len(restarts), set(restarts) <= set(verdict.background)) == ("healthy", 3, True)


@pytest.mark.parametrize(("age_s", "cause"), [(20, "healthy"), (70, "workload_down")])
def test_a_program_that_keeps_failing_kubelets_probe_is_not_healthy(age_s: int, cause: str) -> None:
    pod = TroubledPod(name="kube-apiserver-n2", status="Running", warning="Startup probe failed: statuscode: 401")
    programs = {"kube-apiserver": Program(state="running", pid=9, age_s=age_s)}
    verdict = changed_everywhere(programs=programs, cluster=ClusterState(nodes=3, pods=(pod,))).diagnose()
    assert (verdict.cause, changing(verdict)) == (cause, [])
    assert "statuscode: 401" in " ".join((*verdict.evidence, *verdict.notes))


def test_a_readiness_probe_ends_no_program() -> None:
    pod = TroubledPod(name="kube-scheduler-n1", status="Running", warning="Readiness probe failed: statuscode: 500")
    programs = {"kube-scheduler": Program(state="running", pid=9, age_s=600)}
    verdict = changed_everywhere(programs=programs, cluster=ClusterState(nodes=3, pods=(pod,))).diagnose()
    assert (verdict.cause, "kube-scheduler-n1" in " ".join(verdict.notes)) == ("healthy", True)


@pytest.mark.parametrize(
    ("below", "text", "age_s", "is_proved"),
    [
        ("etcd", "slow fdatasync: took 3.0s", 20, False),
        ("etcd", "slow fdatasync: took 3.0s", 300, True),
        ("etcd", "rejected connection on client endpoint", 2, True),
        ("service", "Failed to ensure lease exists, will retry", 2, True),
    ],
)
def test_a_log_proves_nothing_while_a_program_below_complains(
    below: str, text: str, age_s: int, is_proved: bool
) -> None:
    fatal = LogMessage(text="PostStartHook failed", age_s=5)
    programs = {
        below: Program(state="running", pid=8, age_s=9000, messages=(LogMessage(text=text, age_s=age_s),)),
        "kube-apiserver": Program(state="stopped", log=fatal.text, is_fatal=True, messages=(fatal,)),
    }
    verdict = changed_everywhere(programs=programs, api="down").diagnose()
    assert (verdict.cause, bool(changing(verdict))) == ("api_down", is_proved)
    assert any(text in line for line in verdict.evidence) != is_proved


@pytest.mark.parametrize("checks", ["etcd etcd-readiness", "etcd informer-sync"])
@pytest.mark.parametrize(("age_s", "is_proved"), [(20, False), (300, True)])
def test_a_renewed_certificate_proves_nothing_while_etcd_complains(checks: str, age_s: int, is_proved: bool) -> None:
    slow = LogMessage(text="slow fdatasync: took 3.0s", age_s=age_s)
    programs = {
        "etcd": Program(state="running", pid=8, age_s=9000, log=slow.text, messages=(slow,)),
        "kube-apiserver": Program(state="running", pid=9, age_s=9000),
    }
    proofs = {"readiness": Proof(state="failed", detail=f"/readyz fails: {checks}")}
    recording = changed_everywhere(programs=programs, api="unready", proofs=proofs)
    verdict = with_modified_file(recording, "/etc/kubernetes/pki/apiserver.crt").diagnose()
    assert (verdict.cause, bool(changing(verdict))) == ("api_down", is_proved)


def test_the_cure_for_a_webhook_also_ends_the_wait_for_it() -> None:
    verdict = recordings()["dead webhook for pods"].diagnose()
    assert '"failurePolicy":"Ignore","timeoutSeconds":1}' in verdict.commands[0].line
    assert "timeoutSeconds" in verdict.advice


def test_an_edited_manifest_is_no_reason_to_kill_its_program() -> None:
    recording = next(case for title, case in recordings().items() if title.startswith("22: "))
    running = {"kube-apiserver": Program(state="running", pid=9, age_s=600)}
    probe = probes_of(recording)["n1"].model_copy(update={"api": "unready", "api_log": "", "programs": running})
    verdict = with_probes(recording, {"n1": probe}).diagnose()
    assert (verdict.cause, changing(verdict), "--allow-privileged" in str(verdict.evidence)) == ("api_down", [], True)


def test_a_lease_that_cannot_be_written_is_the_api_servers_fault() -> None:
    failed = Proof(state="failed", detail="failed to store audit event")
    proofs = dict.fromkeys(("pods", "configmaps", "kube-scheduler", "kube-controller-manager"), failed)
    verdict = changed_everywhere(proofs=proofs).diagnose()
    assert (verdict.cause, "still works" in verdict.summary, changing(verdict)) == ("writes_fail", False, [])


def test_an_unavailable_aggregated_api_is_not_healthy() -> None:
    proofs = probes_of(recordings()["load"])["n1"].proofs
    failed = Proof(state="failed", detail="v1beta1.metrics.k8s.io (ServiceNotFound)")
    verdict = changed_everywhere(proofs=proofs | {"aggregation": failed}).diagnose()
    assert (verdict.cause, verdict.summary.endswith(failed.detail), changing(verdict)) == ("workload_down", True, [])


@pytest.mark.parametrize(("api_age_s", "cause"), [(200, "healthy"), (2000, "controller_down")])
def test_one_lost_election_since_the_control_plane_started_is_no_loop(api_age_s: int, cause: str) -> None:
    programs = {
        "kube-apiserver": Program(state="running", pid=8, age_s=api_age_s),
        "kube-scheduler": Program(state="running", pid=9, age_s=30, restarts=4, looping_s=180),
    }
    assert changed_everywhere(programs=programs).diagnose().cause == cause


def test_an_unknown_cause_shows_the_member_list() -> None:
    looping = changed_everywhere(programs={"etcd": Program(state="running", pid=9, restarts=7, looping_s=90)})
    assert any(line.startswith("etcd's member list: n") for line in looping.diagnose().evidence)


def checked(verdict: Diagnosis) -> Diagnosis:
    recording = recordings()["load"]
    nodes = [
        InspectedNode(survey.node, recording.observed, None, controls, OwnHistory(), recording.now)
        for survey in recording.observed.surveys
        for controls in [distribution_of("kubeadm").controls(survey)]
    ]
    return safe_cure(verdict, nodes, ReadCommand(line="holdfast member status prod"))


def test_a_program_that_works_is_never_ended_on_all_nodes_at_once() -> None:
    kill = CureCommand(line="kill", nodes=("n1", "n2", "n3"), effects=Effects(restarts=("kube-apiserver",)))
    verdict = checked(Diagnosis(cause="certificates_expired", summary="", data="intact", commands=(kill,)))
    assert ([command.nodes for command in verdict.commands], "one node at a time" in verdict.advice) == (
        [("n1",)],
        True,
    )


def test_a_symptom_keeps_only_the_commands_that_read() -> None:
    commands = (ReadCommand(line="dmesg"), CureCommand(line="reboot"))
    verdict = checked(Diagnosis(cause="unknown", summary="", data="intact", commands=commands, is_symptom=True))
    assert verdict.commands == commands[:1]
