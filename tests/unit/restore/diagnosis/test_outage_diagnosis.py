"""The diagnosis on doubles of nodes: which cause wins, what the cure is, and what plans make of it."""

import shlex
from datetime import timedelta
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.fake_node_restores import RestorableNodes, restorable_cluster, run_started_state
from builders.health_reports import PASSED_PROOFS
from builders.http_api import HttpApi
from builders.messages import mentions
from builders.services import MemoryServices
from doubles.memory_transports import MemoryTransport
from holdfast.adapters.transports.base import Running
from holdfast.api.chat.run_message import impact_lines
from holdfast.distributions import distribution_of
from holdfast.errors import PermanentError, RefusedError, TransientError
from holdfast.models.command import Command, CommandResult
from holdfast.models.health import Diagnosis
from holdfast.models.restore_source import OwnHistory
from holdfast.restore.diagnosis.outage import inspect_hosts
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.without_stack import Login, Workstation, without_stack

ALL = frozenset(("n1", "n2", "n3"))
SOUND = {"data": "sound", "revision": 10**7}


@pytest.fixture(autouse=True)
def _no_pauses_between_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("holdfast.cli.clusters.check_view.time.sleep", lambda _: None)


class Site:
    def __init__(self) -> None:
        self.services: MemoryServices
        self.nodes: RestorableNodes
        self.services, self.nodes, self.backup = restorable_cluster()
        self.nodes.facts = {"db_size": 24_576}

    def break_nodes(self, names: frozenset[str] | set[str], **health: Any) -> None:
        self.nodes.etcd_down |= names
        self.nodes.health = self.nodes.health | dict.fromkeys(names, health)

    def fail_nodes(self, names: frozenset[str] | set[str], error: Exception, *, after_s: int = 0) -> list[str]:
        """Make every call to these nodes fail, and return the list of those calls."""
        calls, program, clock = [], self.nodes.program, self.services.clock

        class Failing(MemoryTransport):
            def run(self, node: str, key: str, command: Command, handle: str = "") -> Running | CommandResult:
                if node not in names:
                    return super().run(node, key, command, handle)
                calls.append(node)
                clock.advance(timedelta(seconds=after_s))
                raise error

        self.services.transport = Failing(sorted(ALL), program)
        return calls

    def run(self, *words: str) -> Any:
        return holdfast(*words, services=self.services, while_waiting=[lambda: None] * 50)

    @property
    def verdict(self) -> Diagnosis:
        """Also check the promises of the text: the verdict first, the command last, and at most 20 lines."""
        verdict = Diagnosis.model_validate(
            self.run("member", "status", "prod-1", "-o", "json").value["members"]["verdict"]
        )
        shown = self.run("member", "status", "prod-1")
        lines = shown.stdout.splitlines()
        assert (shown.code, lines[0]) == (0, f"prod-1: {verdict.summary}")
        assert len(lines) <= 20
        assert verdict.cure == "none" or lines[-1].strip() == verdict.commands[-1].line
        assert [each.node for each in verdict.nodes] == sorted(ALL)
        if verdict.commands and (words := verdict.commands[0].line.split())[:3] == ["holdfast", "restore", "run"]:
            planned = self.run("restore", "plan", *words[3:-1])
            assert planned.code == 0, f"the advised restore is refused: {planned.stdout}{planned.stderr}"
        return verdict


@pytest.fixture
def site() -> Site:
    return Site()


UNREACHABLE = TransientError("node_unreachable", "timed out")


@pytest.mark.parametrize(
    ("names", "health", "expected"),
    [
        (ALL, {"service": "down", **SOUND}, ("service_down", "repair", "intact")),
        (ALL, {"service": "down", "data": "damaged"}, ("service_down", "repair", "lost")),
        (ALL, {"runtime": "down"}, ("service_down", "repair", "unchecked")),
        (ALL, {"data": "damaged"}, ("data_damaged", "restore_backup", "lost")),
        (
            ALL,
            {"etcd_log": "panic: freepages: failed to get all reachable pages"},
            ("data_damaged", "restore_backup", "lost"),
        ),
        (ALL, {"etcd_log": "walpb: crc mismatch", **SOUND}, ("data_damaged", "restore_own_data", "intact")),
        (ALL, {"etcd_log": "panic: cannot use none as id", **SOUND}, ("data_damaged", "restore_own_data", "intact")),
        (ALL, SOUND, ("unknown", "repair", "intact")),
        (ALL, {"data": "sound", "revision": 2}, ("data_lost", "restore_backup", "lost")),
        (ALL, {}, ("unknown", "repair", "unchecked")),
        ({"n3"}, SOUND, ("unknown", "repair", "intact")),
        ({"n3"}, {"data": "damaged"}, ("data_damaged", "replace_member", "intact")),
        ({"n3"}, {"service": "down"}, ("service_down", "repair", "intact")),
    ],
)
def test_the_gentlest_cure_that_can_work_is_chosen(
    site: Site, names: set[str], health: dict[str, Any], expected: tuple[str, str, str]
) -> None:
    site.break_nodes(names, **health)
    verdict = site.verdict
    assert (verdict.cause, verdict.cure, verdict.data) == expected


def test_what_could_not_be_checked_is_not_called_healthy(site: Site) -> None:
    site.nodes.facts = {"health": None}
    verdict = site.verdict
    assert (verdict.cause, {each.api_server.text for each in verdict.nodes}) == ("unchecked", {"unknown"})
    assert "cluster is healthy" not in site.run("restore", "plan", "prod-1", "latest").stdout


def test_expired_certificates_explain_what_is_down(site: Site) -> None:
    site.break_nodes(ALL, **SOUND)
    site.nodes.facts = {"db_size": 1, "certificates": [["/etc/kubernetes/pki/etcd/peer.crt", 1_000_000_000]]}
    verdict = site.verdict
    assert (verdict.cause, verdict.commands[0].line.split(" && ")[0]) == (
        "certificates_expired",
        "kubeadm certs renew all",
    )
    assert "peer.crt" in verdict.evidence[0]


def test_a_restore_that_would_be_refused_gives_way_to_what_blocks_it(site: Site) -> None:
    site.break_nodes(ALL, data="damaged")
    assert site.verdict.commands[0].line.startswith("holdfast restore run")
    site.nodes.facts = site.nodes.facts | {"etcd_tool": ""}
    verdict = site.verdict
    assert [each.line for each in verdict.commands] == ["holdfast member status prod-1"]
    assert mentions(verdict.advice, "not possible yet", "n1")


def test_an_unfinished_manual_restore_leads_to_its_runbook_and_not_to_a_run(site: Site) -> None:
    site.nodes.facts = site.nodes.facts | {"unfinished": [f"prod-1-{site.backup}-by-hand"]}
    verdict = site.verdict
    assert (verdict.cause, "manual restore" in verdict.summary) == ("restore_unfinished", True)
    assert f"holdfast-prod-1-{site.backup}-by-hand" in site.run(*verdict.commands[0].line.split()[1:]).stdout
    refusal = site.run("restore", "plan", "prod-1", "latest").stdout
    assert refusal.startswith("refused: unfinished_restore")
    assert (verdict.commands[0].line in refusal, "restore resume" in refusal) == (True, False)


def test_a_healthy_verdict_points_to_the_timeline(site: Site) -> None:
    assert site.verdict.advice.endswith("holdfast timeline prod-1")


def test_another_hosts_certificates_are_named_and_replaced_by_the_backups(site: Site) -> None:
    site.nodes.health = {"n3": {"foreign_certificates": ["/etc/kubernetes/pki/etcd/peer.crt"]}}
    assert site.verdict.cause == "healthy", "its member works"
    site.nodes.etcd_down = frozenset({"n3"})
    verdict = site.verdict
    assert (verdict.cause, verdict.nodes[2].certificates.text) == ("certificates_foreign", "other host")
    assert mentions(verdict.commands[0].line, "--overwrite", "etcd/peer.crt", "etcd/peer.key")


def test_a_disk_without_inodes_is_not_called_full(site: Site) -> None:
    site.break_nodes({"n2"}, no_inodes=True)
    verdict = site.verdict
    assert mentions(verdict.summary, "no inodes left on n2")
    assert "--inodes" in verdict.commands[0].line


def test_a_low_disk_is_a_cause_only_of_what_is_down(site: Site) -> None:
    site.nodes.facts = {"db_size": 1, "data_free": 1_000_000}
    assert site.verdict.cause == "healthy"
    site.break_nodes({"n2"})
    assert mentions(site.verdict.summary, "disk is full on n2;")


def test_nodes_that_cannot_even_store_a_step_are_diagnosed(site: Site) -> None:
    site.fail_nodes(ALL, PermanentError("node_work_dir", "cannot create the directory /var/lib/holdfast/steps"))
    verdict = site.verdict
    assert (verdict.cause, verdict.cure, verdict.data) == ("disk_full", "repair", "unknown")


def test_a_lost_encryption_configuration_is_taken_from_the_bundle_and_blocks_a_restore_without_files(
    site: Site,
) -> None:
    path = "/etc/kubernetes/pki/encryption.yaml"
    site.nodes.replacements = {"--allow-privileged=true": f"--encryption-provider-config={path}"}
    verdict = site.verdict
    assert (verdict.cause, verdict.cure) == ("files_missing", "repair")
    assert shlex.split(verdict.commands[0].line)[-1].endswith(path.lstrip("/"))
    with pytest.raises(RefusedError) as refused:
        run_started_state(site.services, backup=site.backup, allow=["cluster_healthy"])
    assert refused.value.code == "node_needs_repair"
    assert run_started_state(site.services, backup=site.backup, mode="full", allow=["cluster_healthy"]).steps


def test_an_unknown_fault_beside_a_damaged_member_ends_with_a_restore_that_is_accepted(site: Site) -> None:
    site.break_nodes(ALL, **SOUND)
    site.break_nodes({"n2"}, data="damaged")
    verdict = site.verdict
    assert "Nothing shows that the data is bad" not in verdict.advice
    assert verdict.advice.endswith("holdfast restore plan prod-1")
    assert site.run("restore", "plan", "prod-1").code == 0


def test_a_webhooks_name_stays_one_word_of_the_command(site: Site) -> None:
    owner = "validatingwebhookconfiguration/a;reboot"
    site.nodes.health = {"n1": {"webhook": "policy.example", "webhook_configuration": owner}}
    verdict = site.verdict
    assert (verdict.cause, owner in shlex.split(verdict.commands[0].line)) == ("webhook_down", True)


def test_members_that_reject_holdfasts_key_may_be_running(site: Site) -> None:
    site.fail_nodes({"n2", "n3"}, PermanentError("ssh_key_rejected", "the host rejected the key", hint="Add the key."))
    verdict = site.verdict
    assert (verdict.cause, verdict.cure) == ("node_unreachable", "repair")
    assert mentions(verdict.advice, "Do not restore", "Add the key")


def test_a_member_that_cannot_be_queried_is_not_called_down(site: Site) -> None:
    program = site.nodes.program

    def without_tool(node: str, command: Command) -> CommandResult:
        return CommandResult(0, "?") if "contents" in command.values else program(node, command)

    site.services.transport = MemoryTransport(sorted(ALL), without_tool)
    verdict = site.verdict
    assert (verdict.cause, {each.etcd.text for each in verdict.nodes}) == ("unchecked", {"unknown"})


@pytest.mark.parametrize("command", ["member status prod-1", "cluster check prod-1", "restore plan prod-1 latest"])
def test_a_node_that_times_out_is_tried_once(site: Site, command: str) -> None:
    calls = site.fail_nodes({"n3"}, UNREACHABLE, after_s=10)
    site.run(*command.split())
    assert calls == ["n3"]


def test_a_dry_run_that_falls_back_to_a_backup_does_not_wait_for_a_node_again(site: Site) -> None:
    site.nodes.facts = {}
    site.break_nodes(ALL)
    calls = site.fail_nodes({"n3"}, UNREACHABLE, after_s=10)
    assert mentions(site.run("restore", "plan", "prod-1").stdout, "leaves out", "n3")
    assert calls == ["n3"]


def test_a_plan_names_the_gentler_cure_on_every_route(site: Site) -> None:
    site.nodes.health = {name: {"api": "down", "api_log": "Error: unknown flag: --typo"} for name in ALL}
    shown = site.run("restore", "plan", "prod-1", "latest").stdout
    assert mentions(shown, "refused", "node_needs_repair")
    assert mentions(shown, "API server is down", "holdfast member status prod-1")
    assert "cluster is healthy" not in shown
    assert "--typo" in HttpApi(site.services).get("/clusters/prod-1/members").value["verdict"]["evidence"][0]
    plan = run_started_state(site.services, backup=site.backup, allow=["cluster_healthy", "node_needs_repair"])
    assert mentions(str(impact_lines(plan)), "API server is down", "repair loses no data")


def test_a_replacement_is_blocked_only_by_its_own_node(site: Site) -> None:
    site.break_nodes({"n3"}, data="damaged")
    site.nodes.health |= {"n1": {"service": "down"}}
    assert site.run("member", "replace", "prod-1", "n3", "--dry-run").code == 0
    site.break_nodes({"n3"}, service="down")
    assert "node_needs_repair" in site.run("member", "replace", "prod-1", "n3", "--dry-run").stdout


@pytest.mark.parametrize(
    ("test", "cause"),
    [
        ("endpoint", "endpoint_down"),
        ("pods", "writes_fail"),
        ("kube-scheduler", "controller_down"),
        ("kube-controller-manager", "controller_down"),
        ("node", "node_not_ready"),
    ],
)
def test_a_cluster_is_healthy_only_if_every_test_has_passed(site: Site, test: str, cause: str) -> None:
    for state, expected in (("failed", cause), ("unknown", "unchecked")):
        site.nodes.health = {name: {"proofs": PASSED_PROOFS | {test: {"state": state}}} for name in ALL}
        assert site.verdict.cause == expected


def test_one_damaged_member_does_not_justify_restoring_two_sound_ones(site: Site) -> None:
    site.break_nodes(ALL, **SOUND)
    site.break_nodes({"n3"}, data="damaged")
    assert site.verdict.cure == "repair"
    assert site.run("restore", "plan", "prod-1").code == 0


def test_certificates_of_a_working_cluster_are_renewed_on_one_node_at_a_time(site: Site) -> None:
    site.nodes.facts = {"certificates": [["/etc/kubernetes/pki/etcd/peer.crt", 1_000_000_000]]}
    running = {"client": "crictl", "programs": {"etcd": {"state": "running"}}}
    site.nodes.health = dict.fromkeys(ALL, running)
    (command,) = site.verdict.commands
    assert (command.nodes, "crictl stop" in command.line) == (("n1",), True)
    obstacles: list[dict[str, Any]] = [
        {"service": "down"},
        {"missing_images": ["pause:1"]},
        {"missing_programs": ["kubeadm"]},
    ]
    for obstacle in obstacles:
        site.nodes.health = dict.fromkeys(ALL, running | obstacle)
        assert not any("crictl stop" in each.line for each in site.verdict.commands)


def test_a_member_whose_data_differs_is_saved_before_it_is_replaced(site: Site) -> None:
    site.break_nodes({"n3"}, **SOUND, etcd_log="discovery failed: ddc982a40c6b68c8 found data inconsistency with peers")
    verdict, command = site.verdict, "holdfast restore run prod-1 --allow cluster_healthy --wait"
    assert (verdict.cause, verdict.commands[-1].line) == ("etcd_split", command)
    replacement = " ".join(site.run("member", "replace", "prod-1", "n3", "--dry-run").stdout.split())
    assert mentions(replacement, "writes that the cluster has lost", command)
    assert "loses no data" not in replacement

    spec, driver = site.services.clusters.get("prod-1"), distribution_of("kubeadm")
    observed, now = inspect_hosts(site.services, spec, "members", lambda _: None)[0], site.services.clock()
    nodes = [
        InspectedNode(each.node, observed, None, driver.controls(each), OwnHistory(), now) for each in observed.surveys
    ]
    manual = without_stack(verdict, nodes, driver.manual_steps, Workstation({name: Login(name) for name in ALL}))
    assert mentions(manual.commands[2].line, "holdfast snapshot salvage", "n3.tar.gz")
    assert "restore run" not in str(manual)


@pytest.mark.parametrize("data", ["sound", "damaged"])
def test_a_replacement_warns_before_it_discards_data_against_which_there_is_no_evidence(site: Site, data: str) -> None:
    site.break_nodes(
        {"n3"}, **SOUND | {"data": data}, etcd_log="failed to publish local member to cluster through raft"
    )
    plan = " ".join(site.run("member", "replace", "prod-1", "n3", "--dry-run").stdout.split())
    assert mentions(plan, "writes that the cluster has lost", "restore run prod-1 --allow") == (data == "sound")


def test_no_member_is_replaced_while_the_others_differ(site: Site) -> None:
    site.nodes.health = {f"n{each}": {"digest": {"revision": 5, "hash": each}} for each in (1, 2)}
    site.break_nodes({"n3"}, data="damaged")
    verdict = site.verdict
    assert (verdict.cause, verdict.data, "restore run" in verdict.commands[-1].line) == ("etcd_split", "unknown", True)
    with pytest.raises(RefusedError) as refused:
        run_started_state(site.services, replace="n3")
    assert refused.value.code == "members_unequal"


def test_a_replacement_warns_if_the_others_could_not_be_compared(site: Site) -> None:
    site.nodes.health = {"n1": {"digest": {"revision": 5, "hash": 1}}, "n2": {"digest": {}}}
    site.break_nodes({"n3"}, data="damaged")
    assert "endpoint hashkv" in site.verdict.advice
    assert "members_unequal" in [each.code for each in run_started_state(site.services, replace="n3").findings]


@pytest.mark.parametrize("data", [SOUND, {}], ids=["read", "unread"])
def test_a_restore_is_ruled_out_only_if_the_data_was_read(site: Site, data: dict[str, Any]) -> None:
    site.break_nodes(ALL, service="down", **data)
    assert ("restore will not help" in site.verdict.advice) == bool(data)
