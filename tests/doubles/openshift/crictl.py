"""A stand-in for crictl, with the real one's messages: ps, pods, exec, images, inspect and logs.

Scripts call it often, so it avoids slow imports: json and re are imported only when needed, and subprocess never.
"""

# ruff: noqa: PTH112, PTH123, PTH208, S606 - pathlib and subprocess are slow to import
import os
import sys

from doubles.openshift.processes import PATH, is_alive

_UNREACHABLE = (
    "connect: connect endpoint 'unix:///var/run/crio/crio.sock', make sure you are running as root and the endpoint "
    "has been started: context deadline exceeded"
)
_RECORDS = "/run/containers"
_FLAGS = ("-q", "--quiet", "-a", "--all", "--no-trunc", "-i", "-t", "--interactive", "--tty", "-s", "--sync")
_VALUES = ("--name", "--label", "--state", "--namespace", "--pod", "-o", "--output", "--timeout", "--tail", "-p")
_HELP = """OPTIONS:
   --all, -a      Show all
   --label value  Filter by key=value label
   --name value   filter by name
   --quiet, -q    Only display IDs
"""

type Options = dict[str, list[str]]


class Container:
    """A container, parsed from its record line."""

    def __init__(self, line: str) -> None:
        self.id, self.name, self.pod, self.namespace, self.uid, self.attempt, pid, self.image = line.split("\t")
        self.pid = int(pid)
        self.is_running = is_alive(self.pid)

    @property
    def labels(self) -> dict[str, str]:
        prefix = "io.kubernetes"
        pod = {f"{prefix}.pod.name": self.pod, f"{prefix}.pod.namespace": self.namespace, f"{prefix}.pod.uid": self.uid}
        return {f"{prefix}.container.name": self.name, **pod}


def fatal(message: str) -> None:
    sys.stderr.write(f'time="2026-11-21T15:43:00Z" level=fatal msg="{message}"\n')
    raise SystemExit(1)


def containers() -> list[Container]:
    found = []
    for name in sorted(os.listdir(_RECORDS)) if os.path.isdir(_RECORDS) else []:
        if name.endswith(".line"):
            try:
                with open(f"{_RECORDS}/{name}") as file:
                    found.append(Container(file.read()))
            except FileNotFoundError:
                continue
    return found


def parse_options(arguments: list[str]) -> tuple[Options, list[str]]:
    """Return the options, keyed by the long or short name that was given, and the remaining arguments."""
    parsed: Options = {}
    while arguments and arguments[0].startswith("-"):
        name, _, value = arguments.pop(0).partition("=")
        if name in ("-h", "--help"):
            sys.stdout.write(_HELP)
            raise SystemExit(0)
        if name in _VALUES:
            parsed.setdefault(name, []).append(value or arguments.pop(0))
        elif name in _FLAGS:
            parsed[name] = [value or "true"]
        else:
            fatal(f"flag provided but not defined: {name}")
    return parsed, arguments


def matches(pattern: str, text: str) -> bool:
    """Return whether the regular expression matches anywhere in `text`."""
    if pattern.startswith("^") and pattern.endswith("$") and pattern[1:-1].replace("-", "").isalnum():
        return pattern[1:-1] == text
    import re

    return re.search(pattern, text) is not None


def select(flags: Options, *, include_exited: bool) -> list[Container]:
    """Return the containers that match all name, label and namespace filters."""
    wanted = [each.partition("=")[::2] for each in flags.get("--label", [])]
    selected = [each for each in containers() if include_exited or each.is_running]
    selected = [each for each in selected if all(matches(name, each.name) for name in flags.get("--name", []))]
    selected = [each for each in selected if all(each.labels.get(key) == value for key, value in wanted)]
    return [each for each in selected if all(matches(name, each.namespace) for name in flags.get("--namespace", []))]


def is_quiet(flags: Options) -> bool:
    return bool({"-q", "--quiet"} & flags.keys())


def ps(arguments: list[str]) -> None:
    flags, _ = parse_options(arguments)
    include_exited = bool({"-a", "--all"} & flags.keys()) or "Exited" in flags.get("--state", [])
    selected = select(flags, include_exited=include_exited)
    if is_quiet(flags):
        sys.stdout.write("".join(f"{each.id}\n" for each in selected))
    elif "json" in flags.get("-o", []) + flags.get("--output", []):
        sys.stdout.write(_json({"containers": [_details(each) for each in selected]}))
    else:
        head = ("CONTAINER", "IMAGE", "CREATED", "STATE", "NAME", "ATTEMPT", "POD ID", "POD")
        _table([head, *(_row(each) for each in selected)])


def _row(container: Container) -> tuple[str, ...]:
    state = "Running" if container.is_running else "Exited"
    return (
        container.id[:13],
        container.image[-20:],
        "2 minutes ago",
        state,
        container.name,
        container.attempt,
        container.uid[:13],
        container.pod,
    )


def _details(container: Container) -> dict[str, object]:
    state = "CONTAINER_RUNNING" if container.is_running else "CONTAINER_EXITED"
    metadata = {"name": container.name, "attempt": int(container.attempt)}
    return {
        "id": container.id,
        "metadata": metadata,
        "image": {"image": container.image},
        "state": state,
        "labels": container.labels,
    }


def _json(value: object) -> str:
    import json

    return json.dumps(value) + "\n"


def pods(arguments: list[str]) -> None:
    flags, _ = parse_options(arguments)
    names = flags.pop("--name", [])
    one_per_pod = {each.uid: each for each in select(flags, include_exited=False)}.values()
    shown = [each for each in one_per_pod if all(matches(name, each.pod) for name in names)]
    if is_quiet(flags):
        sys.stdout.write("".join(f"{each.uid}\n" for each in shown))
    else:
        rows = [(each.uid[:13], "2 minutes ago", "Ready", each.pod, each.namespace, "0") for each in shown]
        _table([("POD ID", "CREATED", "STATE", "NAME", "NAMESPACE", "ATTEMPT"), *rows])


def _table(rows: list[tuple[str, ...]]) -> None:
    for row in rows:
        sys.stdout.write("  ".join(f"{cell:<20}" for cell in row).rstrip() + "\n")


def find_container(id_prefix: str, *, action: str) -> Container:
    found = [each for each in containers() if each.id.startswith(id_prefix)]
    if not found:
        fatal(f'{action}: rpc error: code = NotFound desc = could not find container \\"{id_prefix}\\"')
    return found[0]


def execute(arguments: list[str]) -> None:
    _, (container_id, *argv) = parse_options(arguments)
    container = find_container(container_id, action="execing command in container")
    if not container.is_running:
        fatal("execing command in container: container is not running")
    if _fault() == "silent":
        return
    with open(f"/proc/{container.pid}/environ") as file:
        env = [each for each in file.read().split("\0") if "=" in each and not each.startswith("PATH=")]
    command = ["nsenter", "-t", str(container.pid), "-m", "-r", "-w", "/usr/bin/env", "-i", f"PATH={PATH}", *env, *argv]
    status = os.spawnvp(os.P_WAIT, "nsenter", command)
    if status:
        fatal(f"execing command in container: command terminated with exit code {status}")


def images(arguments: list[str]) -> None:
    parse_options(arguments)
    with open("/var/lib/images") as file:
        rows = [tuple(line.rpartition("@")[::2]) for line in file.read().split()]
    _table([("IMAGE", "IMAGE ID"), *rows])


def inspect(arguments: list[str]) -> None:
    _, (container_id, *_) = parse_options(arguments)
    container = find_container(container_id, action="getting the status of the container")
    sys.stdout.write(_json({"status": _details(container), "info": {"pid": container.pid}}))


def logs(arguments: list[str]) -> None:
    _, (container_id, *_) = parse_options(arguments)
    container = find_container(container_id, action="getting the logs of the container")
    with open(
        f"/var/log/containers/{container.pod}_{container.namespace}_{container.name}.log", errors="replace"
    ) as file:
        sys.stdout.write(file.read())


def _fault() -> str:
    try:
        with open("/run/crictl.fault") as file:
            return file.read().strip()
    except FileNotFoundError:
        return ""


def main() -> None:
    verb, *arguments = sys.argv[1:] or [""]
    if verb in ("--version", "version"):
        sys.stdout.write("crictl version v1.31.0\n")
        return
    if os.geteuid() != 0 or _fault() == "down":
        fatal(_UNREACHABLE)
    verbs = {"ps": ps, "pods": pods, "exec": execute, "images": images, "inspect": inspect, "logs": logs}
    if verb not in verbs:
        fatal(f'unknown command \\"{verb}\\" for \\"crictl\\"')
    verbs[verb](arguments)


if __name__ == "__main__":
    main()
