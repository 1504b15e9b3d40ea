"""Command lines that inspect and restart a node's programs. None stops what the node could not start again."""

import shlex
from collections.abc import Iterator

from holdfast.models.health import Cause, Effects
from holdfast.restore.diagnosis.rules.lines import ChangeLine, ReadLine
from holdfast.restore.diagnosis.rules.subjects.reported_node import COMPONENTS, ETCD, is_read_by_kubelet
from holdfast.restore.diagnosis.rules.subjects.running import ProcessFacts

# With any of these, a container that is stopped may stay stopped.
_OBSTACLES: tuple[Cause, ...] = ("service_down", "process_frozen", "files_missing", "manifest_broken", "disk_read_only")


def show_log(node: ProcessFacts, component: str) -> ReadLine:
    """Return a command that prints the end of a program's log. `component` is a key of HealthProbe.programs."""
    kind, name = _source(node, component)
    if node.probe.program(component).kubelet_log:
        kind, name = "unit", "kubelet"
    if kind == "pod":
        return ReadLine(f"ls -t /var/log/pods/*_*{name}-*/{name}/*.log | head -n 2 | xargs -r tail -n 30")
    if kind == "docker":
        return ReadLine(f"docker logs --tail 50 {name}")
    has_journal = name and node.has_program("journalctl")
    return ReadLine(f"journalctl -u {shlex.quote(name)} -n 50 --no-pager" if has_journal else "")


def quietly(command: str) -> str:
    """Return a command that shows its output only if it fails. Some tools log to standard error when they succeed."""
    return f'{{ out=$({command} 2>&1) || ! echo "$out" >&2; }}'


def start_stopped(node: ProcessFacts) -> str:
    """Return the command that starts what is down without a back-off, or "" if it endangers a working kubelet."""
    doubtful = (*(each.path for each in node.changes or ()), *(path for path, _ in node.expired))
    if node.probe.service == "up" and any(map(is_read_by_kubelet, doubtful)):
        return ""
    return node.controls.restart


def restart(node: ProcessFacts, *components: str) -> Iterator[str]:
    """Yield the commands that restart the components. Restarting kubelet alone would leave them running."""
    can_start = not node.probe.missing_images and not any(map(node.has_fault, _OBSTACLES))
    sources = {name: _source(node, name) for name in components if name in COMPONENTS and can_start}
    if stop := stop_pods(node, *sources):
        yield stop
    for component, (kind, name) in sources.items():
        if kind == "docker" and node.is_running(component):
            yield ChangeLine(f"docker restart {name} >/dev/null", Effects(restarts=(component,)))
        elif kind == "unit" and node.is_running(component):
            yield ChangeLine(f"systemctl restart --no-block {shlex.quote(name)}", Effects(restarts=(component,)))
    yield start_stopped(node)


def stop_pods(node: ProcessFacts, *components: str) -> str:
    """Return the command that stops those of the components that run in pods, or ""."""
    pods = [name for kind, name in (_source(node, each) for each in components) if kind == "pod"]
    return stop_containers(node, pods) if pods else ""


def stop_containers(node: ProcessFacts, names: list[str]) -> str:
    """The ids are looked up when the command runs, because a container that crashes gets a new one."""
    namespace = node.controls.pod_namespace.format("$name")
    if node.probe.client == "crictl":
        ids = f'crictl ps -q --name "^$name\\$" --label io.kubernetes.pod.namespace={namespace}'
        stop = "crictl stop --timeout 0 $id >/dev/null"
    elif node.probe.client == "ctr":
        labels = (
            f'labels.\\"io.kubernetes.container.name\\"==$name,labels.\\"io.kubernetes.pod.namespace\\"=={namespace}'
        )
        ids = f"ctr -n k8s.io containers list -q {labels}"  # exited ones too
        stop = '! ctr -n k8s.io tasks list | grep -q "^$id .*RUNNING" || ctr -n k8s.io tasks kill --signal SIGKILL $id'
    elif node.probe.client == "docker":
        labels = f"-f label=io.kubernetes.container.name=$name -f label=io.kubernetes.pod.namespace={namespace}"
        ids, stop = f"docker ps -q {labels}", "docker stop $id >/dev/null"
    else:
        return ""
    line = f"for name in {' '.join(names)}; do for id in $({ids}); do {stop}; done; done"
    return ChangeLine(line, Effects(restarts=tuple(names)))


def _source(node: ProcessFacts, component: str) -> tuple[str, str]:
    """Return how the program runs ("pod", "docker" or "unit"), and under which name."""
    controls = node.controls
    if component not in COMPONENTS:
        return "unit", controls.runtime if component == "runtime" else controls.service
    kind, _, name = (controls.etcd_log if component == ETCD else controls.api_log).partition(" ")
    return kind, component if kind in ("pod", "docker") else name
