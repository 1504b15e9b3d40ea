"""What an expert would read first: the failing program's log and restarts, and what is odd about the cluster."""

from collections.abc import Iterator, Sequence

from holdfast.common.text.figures import age, human_bytes, plural
from holdfast.models.health import LogMessage, Program
from holdfast.restore.diagnosis.rules.node_health import InspectedNode
from holdfast.restore.diagnosis.rules.subjects.reported_node import COMPONENTS, ETCD
from holdfast.restore.diagnosis.rules.workloads import describe_pod, static_pod

# A node's offset is accurate only to a few seconds.
_MAX_CLOCK_OFFSET_S = 30
_RECENT_S = 600
_LINES_BELOW = 2


def with_digest(details: Sequence[str], node: InspectedNode, component: str) -> Iterator[str]:
    """Yield the evidence, with the program's messages and restarts. A line that it quotes is not repeated."""
    program = node.probe.program(component)
    if restarts := describe_restarts(node, component):
        yield f"{node.name}: {restarts}"
    if (pod := static_pod(node, component)) and pod.warning:
        yield describe_pod(pod)
    if not (program.messages or program.kubelet_log) and program.state == "stopped":
        component = "service"  # which should have started it
    messages = list(node.probe.program(component).messages)
    for detail in details:
        quoted = next((message for message in messages if detail.endswith(message.text)), None)
        yield f"{detail}{_frequency(quoted)}" if quoted else detail
        messages = [message for message in messages if message.text not in detail]
    yield from (f"{node.name}: {_name(node, component)}: {message.text}{_frequency(message)}" for message in messages)


def lines_below(node: InspectedNode, component: str) -> Iterator[str]:
    """Yield the first complaints of each program that the component depends on."""
    for name, messages in node.complaints_below(component).items():
        yield from (f"{node.name}: {name}: {message.text}{_frequency(message)}" for message in messages[:_LINES_BELOW])


def _name(node: InspectedNode, component: str) -> str:
    return {"service": node.controls.service, "runtime": node.controls.runtime}.get(component, component)


def _frequency(message: LogMessage) -> str:
    last = "" if message.age_s is None else f"{age(message.age_s)} ago"
    if message.count > 1:
        return f" ({message.count} times, last {last})" if last else f" ({message.count} times)"
    return f" ({last})" if last else ""


def describe_restarts(node: InspectedNode, component: str) -> str:
    """Return a sentence if the program has restarted lately, or ""."""
    program = node.probe.program(component)
    if not program.restarts or (program.pid and program.age_s >= _RECENT_S):
        return ""
    text = f"{_name(node, component)} has restarted {plural(program.restarts, 'time')}"
    if program.pid:
        text += f", last {age(program.age_s)} ago"
    return f"{text}; the last time, {_ending(program)}" if program.last_end else text


def _ending(program: Program) -> str:
    """The program's own error is among its messages."""
    is_quoted = any(program.last_end.endswith(f": {message.text}") for message in program.messages)
    return "it failed" if is_quoted else program.last_end


def restart_notes(nodes: Sequence[InspectedNode]) -> Iterator[str]:
    """Yield the recent restarts of the programs that have no fault."""
    for node in nodes:
        faulty = {fault.component for fault in node.faults}
        texts = (describe_restarts(node, name) for name in ("service", *COMPONENTS) if name not in faulty)
        yield from (f"on {node.name}, {text}" for text in texts if text)


def oddities(nodes: Sequence[InspectedNode], component: str) -> Iterator[str]:
    """Yield the facts that may explain a symptom of the component."""
    observed = nodes[0].observed
    if component == ETCD and (members := observed.member_list()):
        listed = (
            f"{member.name or 'unstarted'} at {','.join(member.peer_urls)}{' (learner)' * member.is_learner}"
            for member in members
        )
        yield f"etcd's member list: {'; '.join(listed)}"
    statuses = {node.name: node.status for node in nodes if node.status}
    if len({status.version for status in statuses.values()}) > 1:
        yield "etcd's versions differ: " + ", ".join(f"{name} {status.version}" for name, status in statuses.items())
    for name, status in statuses.items():
        if status.db_size_quota and status.db_size > 0.9 * status.db_size_quota:
            yield f"{name}: etcd's database has {human_bytes(status.db_size)} of {human_bytes(status.db_size_quota)}"
    for survey in observed.reported_surveys:
        if abs(survey.clock_offset_s) > _MAX_CLOCK_OFFSET_S:
            direction = "ahead" if survey.clock_offset_s > 0 else "behind"
            yield f"{survey.node}: the clock is {age(abs(survey.clock_offset_s))} {direction}"
