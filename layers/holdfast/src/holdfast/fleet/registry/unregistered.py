"""Diagnose a cluster that no stack knows, from nothing but its hosts."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from holdfast.common import node_scripts as node
from holdfast.distributions import MARKER_PATHS, PROGRAM_PATHS, REMNANT_PATHS, WORKER, WORKER_PATHS, distribution_of
from holdfast.errors import HoldfastError, InvalidInputError
from holdfast.fleet.registry.new_cluster import BLANK_HINT
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command
from holdfast.models.members import MemberReport
from holdfast.models.restore_source import OwnHistory
from holdfast.models.run import Pending
from holdfast.restore.diagnosis.outage import inspect_hosts
from holdfast.restore.diagnosis.rules.controls import NodeControls
from holdfast.restore.diagnosis.rules.lost_machines import LostCluster, onto_blank_machines
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.without_stack import NEW_CLUSTER, Login, Workstation, without_stack
from holdfast.restore.plan.rules.members import member_report
from holdfast.runs.services import Services

_MARKERS = (*MARKER_PATHS, *REMNANT_PATHS, *WORKER_PATHS, *PROGRAM_PATHS)


@dataclass(frozen=True)
class DetectedCluster:
    driver: str
    logins: Mapping[str, Login]  # by node name


def detection_command() -> Command:
    """Each marker is reported by its rank, so that a remnant of an earlier installation loses against a live one."""
    marks = "\n".join(f"{rank} {path}" for rank, (_, path) in enumerate(_MARKERS))
    return Command(node.script("ssh_host"), {"marks": marks}, timeout_s=20)


def detect_cluster(outputs: Mapping[str, str | HoldfastError], with_password: Collection[str] = ()) -> DetectedCluster:
    """Read each host's output of `detection_command`. One reachable host with a trace of a distribution is enough.

    `with_password` are the hosts whose sudo has asked for one.
    Raises the first host's error if none is reachable, and InvalidInputError `distribution_unknown`.
    """
    errors = [each for each in outputs.values() if isinstance(each, HoldfastError)]
    if len(errors) == len(outputs):
        text = "; ".join(dict.fromkeys(each.message for each in errors))
        raise type(errors[0])(errors[0].code, text, hint=errors[0].hint)
    logins: dict[str, Login] = {}
    ranks: list[int] = []
    for target, output in outputs.items():
        text = output if isinstance(output, str) else ""
        ranks += map(int, re.findall(r"^driver=(\d+)$", text, re.MULTILINE))
        logins[_node_name(target, logins)] = Login(
            target, needs_sudo="\nsudo=yes\n" in text, needs_password=target in with_password
        )
    if not ranks or _MARKERS[min(ranks)][0] == WORKER:
        raise InvalidInputError(
            "distribution_unknown",
            "no reachable host has the files of a control plane that Holdfast knows",
            hint="Name the cluster's control-plane and etcd hosts, not its workers."
            + ("" if ranks else f" {BLANK_HINT}"),
        )
    return DetectedCluster(_MARKERS[min(ranks)][0], logins)


def _node_name(target: str, taken: Mapping[str, Login]) -> str:
    """Name a node as the user did, as far as a node's name allows."""
    host = target.removeprefix("ssh://").rpartition("@")[2].lower()
    name = re.sub(r"[^a-z0-9.-]+", "-", host)[:58].strip(".-") or "host"
    return f"{name}-{len(taken) + 1}" if name in taken else name


def inspect_unregistered(
    services: Services,
    cluster: DetectedCluster,
    ssh_options: Sequence[str],
    *,
    wait: Callable[[Pending], None],
    find_lost: Callable[[str], Sequence[LostCluster]] | None = None,
) -> MemberReport:
    """Run the diagnosis of a registered cluster that has no backup, and give it cures that need no stack.

    If the user has a data folder, `find_lost` returns those of its clusters of a distribution that need new machines.
    """
    # `services` reach the nodes by their names, so the addresses and the secret are never used.
    hosts = [{"name": name, "host": f"node-{number}.invalid"} for number, name in enumerate(cluster.logins)]
    transport = {"kind": "ssh", "user": "root", "credentials": "holdfast/unused", "nodes": hosts}
    spec = ClusterSpec.model_validate({"id": NEW_CLUSTER, "driver": cluster.driver, "transport": transport})
    observed, _ = inspect_hosts(services, spec, "members", wait, is_registered=False)
    driver, now = distribution_of(spec.driver), services.clock()

    def inspected(name: str) -> InspectedNode:
        survey = observed.survey_of(name)
        return InspectedNode(
            name, observed, None, driver.controls(survey) if survey else NodeControls(), OwnHistory(), now
        )

    report = member_report(None, spec, observed, now).model_copy(update={"cluster_id": cluster.driver})
    if report.verdict is None:
        return report
    nodes = tuple(map(inspected, cluster.logins))
    workstation = Workstation(
        cluster.logins,
        tuple(ssh_options),
        driver.companion,
        has_folder=find_lost is not None,
        can_assist=driver.planner.restores_own_data,
    )
    verdict = without_stack(report.verdict, nodes, driver.manual_steps, workstation)
    if find_lost and verdict.cure == "restore_backup" and all(node.is_blank for node in nodes):
        verdict = onto_blank_machines(verdict, find_lost(spec.driver), workstation.targets, ssh_options)
    return report.model_copy(update={"verdict": verdict})
