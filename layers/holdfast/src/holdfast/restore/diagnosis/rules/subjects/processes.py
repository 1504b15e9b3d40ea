"""The runtime, the services and the control plane's programs: why one does not run, and how to start it."""

import re
import shlex
from collections.abc import Iterator, Sequence

from holdfast.formats.node_output.etcd_log import (
    shows_wrong_settings,
)
from holdfast.formats.node_output.program_logs import ENDED_BY_SIGNAL, ENDED_SILENTLY
from holdfast.models.health import CureCommand, Fault
from holdfast.restore.diagnosis.rules.lines import ReadLine
from holdfast.restore.diagnosis.rules.restarts import restart, show_log, start_stopped
from holdfast.restore.diagnosis.rules.subjects.log_quotes import quote, quote_program
from holdfast.restore.diagnosis.rules.subjects.member_data import DataFacts, etcdctl_on
from holdfast.restore.diagnosis.rules.subjects.repair import Inquiry, Repair, RepairTable, in_turn, on_nodes, reading_on
from holdfast.restore.diagnosis.rules.subjects.reported_node import COMPONENTS, ETCD

_STARTING_S = 60
_JUST_STARTED = "It has only just started, so first check again in a minute. If it still fails:"


def runtime_faults(node: DataFacts) -> Iterator[Fault]:
    unit = node.controls.runtime
    yield from _frozen(node, "runtime", unit)
    if node.is_runtime_down:
        yield Fault(
            cause="service_down",
            text="the container runtime does not respond on {nodes}",
            detail=quote(unit, node.probe.program("runtime").log),
            component="runtime",
            blocks_restore="always",
        )


def service_faults(node: DataFacts) -> Iterator[Fault]:
    """A unit in which etcd runs also fails if the data is bad, and a restore starts it."""
    probe, controls = node.probe, node.controls
    yield from _frozen(node, "service", controls.service)
    has_no_data = node.is_damaged or node.data in ("none", "empty")
    if probe.service == "down" and not (controls.service_is_etcd and (has_no_data or _was_removed(node))):
        yield Fault(
            cause="service_down",
            text=f"{controls.service} is not running on {{nodes}}",
            detail=_why_service_stopped(node),
            component="service",
            blocks_restore="never" if controls.service_is_etcd else "without_files",
        )
    if probe.etcd_service == "down" and node.status is None and not node.has_bad_data:
        text = f"{controls.etcd_service} is not running on {{nodes}}"
        yield Fault(cause="service_down", text=text, detail=quote(ETCD, probe.etcd_log), component=ETCD)
    elif node.was_stopped(ETCD) and node.should_run_etcd and not node.has_bad_data:
        yield Fault(cause="service_down", text="etcd's container was stopped on {nodes}", component=ETCD)


def _was_removed(node: DataFacts) -> bool:
    """A removed member exits at each start. K3s and RKE2 remove a server's member when its Node is deleted."""
    observed = node.observed
    are_all_elsewhere = len(observed.member_list()) == len(observed.etcds)
    return node.is_etcd_silent and node.is_unlisted and are_all_elsewhere and observed.seen_voters().has_quorum


def _why_service_stopped(node: DataFacts) -> str:
    """A working kubelet logs errors too, so only a fatal one explains its exit."""
    service, line = node.controls.service, node.probe.service_log
    if service == "kubelet" and line and not node.probe.program("service").is_fatal:
        return "Holdfast found no fatal error in kubelet's log, so it may have been stopped or killed"
    return quote(service, line)


def image_faults(node: DataFacts) -> Iterator[Fault]:
    """kubelet pulls images, so a missing one is a fault only if its pod is down."""
    for name in filter(node.has_stopped, COMPONENTS):
        if needed := node.missing_images(name):
            yield Fault(
                cause="image_missing",
                text=f"{name} cannot start without the image {needed[0]} on {{nodes}}",
                detail=quote("kubelet", node.probe.program(name).kubelet_log),
                component=name,
                blocks_restore="with_own_files" if is_reconfigured(node, name) else "always",
            )


def process_faults(node: DataFacts) -> Iterator[Fault]:
    """The other components also exit if etcd is down, so their exits count only as a lack of readiness."""
    for name in COMPONENTS:
        yield from _frozen(node, name, name)
    if node.failure and node.failure.code == "etcd_data_owner":
        yield Fault(cause="data_owner", text="etcd's data has the wrong owner on {nodes}", detail=node.reported)
        return
    if node.has_bad_data or node.controls.service_is_etcd:
        return
    etcd = node.probe.program(ETCD)
    is_misconfigured = etcd.is_fatal and (shows_wrong_settings(etcd.log) or is_reconfigured(node, ETCD))
    if node.has_stopped(ETCD) and (is_misconfigured or etcd.kubelet_log):
        yield Fault(
            cause="etcd_down",
            text="etcd cannot start on {nodes}",
            detail=quote_program(node, ETCD),
            component=ETCD,
            blocks_restore="with_own_files",
        )


def _frozen(node: DataFacts, component: str, name: str) -> Iterator[Fault]:
    if node.probe.program(component).state == "frozen" and not node.responds(component):
        text = f"a signal has suspended {name} on {{nodes}}"
        yield Fault(cause="process_frozen", text=text, component=component, blocks_restore="always")


def is_reconfigured(node: DataFacts, component: str) -> bool:
    return any(each.component == component for each in node.changes or ())


def _start_service(nodes: Sequence[DataFacts]) -> Repair:
    def lines(node: DataFacts) -> Iterator[str]:
        yield show_log(node, node.fault.component)
        if node.is_runtime_down:
            units = (each for each in (node.before.boot_units if node.before else ()) if each != "kubelet")
            yield f"systemctl restart {' '.join(units) or node.controls.runtime}"
        if not (node.is_runtime_down and node.probe.service == "up"):  # kubelet reconnects on its own
            yield node.controls.restart

    return Repair("Fix what keeps it from running, and start it.", on_nodes(nodes, lines))


def _resume(nodes: Sequence[DataFacts]) -> Repair:
    def lines(node: DataFacts) -> Iterator[str]:
        if pid := node.probe.program(node.fault.component).pid:
            yield f"kill -CONT {pid}"

    return Repair("Let it continue.", on_nodes(nodes, lines))


def _pull_images(nodes: Sequence[DataFacts]) -> Repair:
    """An image that has changed since the last healthy backup is set back, unless it can be pulled."""

    def lines(node: DataFacts) -> Iterator[str]:
        pull = "crictl pull" if node.probe.client == "crictl" else "ctr -n k8s.io images pull"
        rollbacks = _image_rollbacks(node)
        for image in node.probe.missing_images:
            yield " || ".join(filter(None, (f"{pull} {shlex.quote(image)}", rollbacks.get(image))))
        yield start_stopped(node)

    advice = "Correct the image's name if it is wrong. Otherwise pull it, or import it from a node that has it."
    if any(map(_image_rollbacks, nodes)):
        advice = "Pull the image. If that fails, the same line puts the image of the last healthy backup back."
    return Repair(advice, on_nodes(nodes, lines))


def _image_rollbacks(node: DataFacts) -> dict[str, str]:
    """Map each missing image that has changed to the command that puts the former one into its manifest."""
    rollbacks = {}
    for change in node.changes or ():
        if change.image and change.image[1] in node.probe.missing_images:
            former, present = (re.sub(r"[.\\#&*[]", r"\\\g<0>", image) for image in change.image)
            rollbacks[change.image[1]] = shlex.join(("sed", "-i", f"/image:/s#{present}#{former}#", change.path))
    return rollbacks


def fix_program(nodes: Sequence[DataFacts]) -> Repair:
    def lines(node: DataFacts) -> Iterator[str]:
        proved = (fault for fault in node.faults if fault.cause == node.fault.cause and not fault.is_symptom)
        yield show_log(node, node.fault.component)
        yield from restart(node, *(fault.component for fault in proved))

    advice = "Fix what its log shows, and restart it, so that it reads its files again."
    if _are_starting(nodes):
        advice = f"{_JUST_STARTED} {advice}"
    if nodes[0].fault.component == "kube-controller-manager" and "provide credentials" in nodes[0].fault.detail:
        advice += (
            " Check that the service accounts' keys (kubeadm's sa.key and sa.pub) are a pair, and the same on every "
            "node. If you correct them, restart the API server too."
        )
    if nodes[0].controls.service_is_etcd:
        return in_turn(advice, nodes, lines)
    return Repair(advice, on_nodes(nodes, lines))


def _fix_etcd(nodes: Sequence[DataFacts]) -> Repair:
    if not nodes[0].is_rejected:
        return fix_program(nodes)
    advice = (
        "That setting is part of etcd's data, so a restart keeps it. Turn it off with the password of etcd's user "
        "root, or add each client certificate's common name as a user with the role root."
    )
    etcdctl, where = etcdctl_on(nodes[:1])
    return Repair(advice, (CureCommand(line=f"{etcdctl} --user root auth disable", nodes=where),))


def investigate(nodes: Sequence[DataFacts]) -> Inquiry:
    """Show where to look. Without a cause, nothing shows that a restart helps, or that the program would come back."""
    first = nodes[0]
    last_end = first.probe.program(first.fault.component).last_end
    is_ended_from_outside = last_end in (ENDED_BY_SIGNAL, ENDED_SILENTLY) and first.keeps_restarting(
        first.fault.component
    )

    def lines(node: DataFacts) -> Iterator[ReadLine]:
        yield show_log(node, node.fault.component)
        if is_ended_from_outside:
            yield show_log(node, "service")
            yield ReadLine("dmesg | grep -i 'killed process' | tail")

    advice = "Read its log, and fix what that shows."
    if is_ended_from_outside:
        advice = (
            "Find out what keeps ending it. Check its liveness probe and its memory, and that kubelet and the "
            "container runtime use the same cgroup driver."
        )
    elif _are_starting(nodes):
        advice = f"{_JUST_STARTED} {advice}"
    return Inquiry(advice, reading_on(nodes, lines))


def _are_starting(nodes: Sequence[DataFacts]) -> bool:
    programs = (node.probe.program(node.fault.component) for node in nodes)
    return all(
        program.state == "running" and not (program.is_fatal or program.looping_s) and 0 < program.age_s < _STARTING_S
        for program in programs
    )


def _fix_owner(nodes: Sequence[DataFacts]) -> Repair:
    def lines(node: DataFacts) -> Iterator[str]:
        if node.layout:
            yield f"chown -R {node.layout.runs_as} {shlex.quote(node.layout.host_data_dir)}/"
        yield node.controls.restart

    return Repair("Give the data to the user that etcd runs as.", on_nodes(nodes, lines))


REPAIRS: RepairTable[DataFacts] = {
    "service_down": _start_service,
    "process_frozen": _resume,
    "image_missing": _pull_images,
    "data_owner": _fix_owner,
    "etcd_down": _fix_etcd,
}
