"""Quote a program's own error as the evidence for a fault."""

import re

from holdfast.models.health import Fault
from holdfast.restore.diagnosis.rules.subjects.reported_node import ETCD, ReportedNode

_MISSING_FILE = re.compile(r"(?:open|stat) (/[^\s:]+): no such file")


def program_error(node: ReportedNode, fault: Fault) -> str:
    """Return the error with which the faulty program has exited or cannot start, or "" if there is none."""
    program = node.probe.program(fault.component)
    if fault.cause == "node_not_ready":
        return node.probe.proof("node").detail
    if not (program.is_fatal or program.kubelet_log):
        return ""
    missing = _MISSING_FILE.search(program.log)
    on_host = node.survey.inventory.files if node.survey and node.survey.inventory else {}
    if missing and missing[1] in on_host and node.manifests(fault.component):
        return f"it cannot open {missing[1]}, which is on the host now, so its pod may not mount it"
    return program.kubelet_log or program.log


def quote_program(node: ReportedNode, component: str) -> str:
    """Quote kubelet if it cannot create the container, and otherwise the component."""
    program = node.probe.program(component)
    return quote("kubelet", program.kubelet_log) or quote(component, program.log)


def quote_etcd(node: ReportedNode) -> str:
    return quote(ETCD, node.probe.etcd_log) or node.reported


def quote(program: str, line: str) -> str:
    return f"{program}: {line}" if line else ""
