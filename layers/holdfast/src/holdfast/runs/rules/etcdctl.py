"""Query an etcd member with its node's etcdctl, on any distribution."""

from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from holdfast.common import node_scripts as node
from holdfast.common.timeouts import ETCD_FACTS_S
from holdfast.errors import HoldfastError, PermanentError, TransientError, none_on
from holdfast.formats.kubernetes.cluster_uid import cluster_uid, created_at
from holdfast.formats.kubernetes.landmarks import FOLDERS, MAX_PER_FOLDER
from holdfast.formats.node_output.etcdctl import last_error_line, read_alarms, read_members, read_range, read_status
from holdfast.formats.node_output.sections import sections
from holdfast.models.command import Command, CommandResult
from holdfast.models.node import EtcdLayout, MemberContents, NodeEtcd
from holdfast.runs.rules.wal_reach import wal_reach_s

FORMAT = "holdfast-etcd-1"
# etcd's container name in the static pods of kubeadm and OpenShift.
CONTAINER = "etcd"
_QUERIES = {
    "status": ("endpoint", "status", "-w", "json"),
    "members": ("member", "list", "-w", "json"),
    "alarms": ("alarm", "list", "-w", "json"),
}


class _KnownError(NamedTuple):
    fragment: str
    family: type[HoldfastError]
    code: str
    hint: str


_CHECK_CERTIFICATES = (
    "Check the expiry of etcd's certificates (kubeadm certs check-expiration; OpenShift: secrets in openshift-etcd)."
)
_CHECK_AUTHENTICATION = "Give the client certificate's user the root role: etcd has authentication enabled."
_KNOWN_ERRORS = (
    _KnownError("x509:", PermanentError, "etcd_untrusted", _CHECK_CERTIFICATES),
    _KnownError("bad certificate", PermanentError, "etcd_client_certificate_rejected", _CHECK_CERTIFICATES),
    _KnownError("tls: ", PermanentError, "etcd_client_certificate_rejected", _CHECK_CERTIFICATES),
    _KnownError(
        "no such file or directory",
        PermanentError,
        "node_file_missing",
        "Check that the file is mounted in etcd's container, and that the image has etcdctl.",
    ),
    _KnownError(
        "executable file not found",
        PermanentError,
        "etcd_tool_missing",
        "Use an etcd image that includes etcdctl: the host's etcdctl is not used for a member in a container.",
    ),
    _KnownError("permission denied", PermanentError, "etcd_permission_denied", _CHECK_AUTHENTICATION),
    _KnownError("user name is empty", PermanentError, "etcd_permission_denied", _CHECK_AUTHENTICATION),
    _KnownError(
        "connection refused", TransientError, "etcd_unreachable", "Check that etcd is running, and read its log."
    ),
    _KnownError(
        "no leader",
        TransientError,
        "etcd_no_leader",
        "Check the other members: the quorum is lost, or an election is in progress.",
    ),
    _KnownError("deadline exceeded", TransientError, "etcd_timeout", "Check the member's log and disk."),
)


def facts_command(access: dict[str, str]) -> Command:
    """Return the command that queries a member. `access` holds the script variables for the connection."""
    return Command(node.query_script("etcd_facts"), access, timeout_s=ETCD_FACTS_S)


def connection_variables(layout: EtcdLayout) -> dict[str, str]:
    """Return the script variables that tell etcdctl how to reach the member."""
    return {
        "how": "container" if layout.container else "host",
        "etcd_name": CONTAINER,
        "endpoint": layout.client_urls[0],
        "ca": layout.ca,
        "cert": layout.cert,
        "key_file": layout.key,
    }


def owner_variables(layout: EtcdLayout) -> dict[str, str]:
    """Return the script variable that names the owner of etcd's data, or {} if the owner is root."""
    return {"runs_as": layout.runs_as} if layout.runs_as else {}


def argv(layout: EtcdLayout, *arguments: str) -> tuple[str, ...]:
    """Return an etcdctl argv for a container without a shell. Requires etcd 3.4 or newer."""
    tls = ("--cacert", layout.ca, "--cert", layout.cert, "--key", layout.key)
    return ("etcdctl", "--endpoints", layout.client_urls[0], *tls, *arguments)


def queries(etcdctl: Callable[..., tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    """Return each query's argv by name. `etcdctl` builds an argv from arguments."""
    return {name: etcdctl("--command-timeout", "8s", *arguments) for name, arguments in _QUERIES.items()}


def read_facts(node_name: str, result: CommandResult, layout: EtcdLayout) -> NodeEtcd:
    """Parse the output of node_scripts/etcd_facts.sh.

    Raises PermanentError `etcd_tool_missing` or `etcd_data_owner`, TransientError `node_etcd_not_running`, and the
    same errors as `read_query_results` and `sections`.
    """
    output = sections(f"{node_name}: etcd_facts", FORMAT, result)
    kind, _, problem = output.get("problem", "").strip().partition(" ")
    if kind == "tool":
        raise PermanentError(
            "etcd_tool_missing",
            f"{node_name}: {problem[:400]}",
            hint="Install the tool. An etcd that runs on the host needs etcdctl.",
        )
    if kind == "owner":
        raise PermanentError(
            "etcd_data_owner",
            f"{node_name}: {problem[:400]}",
            hint=f"Run as root on the node (no data is lost): chown -R {layout.runs_as} {layout.host_data_dir}/",
        )
    if kind == "container":
        raise TransientError(
            "node_etcd_not_running",
            f"{node_name}: {problem[:400]}",
            hint="Check on the node whether etcd is restarting: crictl ps -a",
        )
    results = {
        name: CommandResult(
            exit_code=_exit_code(output.get(f"{name} code", "")),
            stdout=output.get(f"{name} out", ""),
            stderr=output.get(f"{name} err", ""),
        )
        for name in _QUERIES
    }
    report = read_query_results(node_name, results, layout)
    extras = {
        "status": report.status.model_copy(update={"lacks_stored_hash": output.get("compactions", "").strip() == "0"}),
        "contents": _contents(node_name, output),
        "wal_reach_s": wal_reach_s(output.get("wal", "")),
    }
    return report.model_copy(update=extras)


def _contents(node_name: str, output: Mapping[str, str]) -> MemberContents | None:
    """Return what the member holds, or None if that was not requested or could not be read."""

    def read(name: str) -> tuple[int, bytes] | None:
        if _exit_code(output.get(f"{name} code", "")) != 0:
            return None
        text = output.get(f"{name} out", "")
        return none_on("node_output_unreadable", lambda: read_range(f"{node_name}: etcdctl get", text))

    keys, secrets, namespace = read("keys"), read("secrets"), read("namespace")
    if keys is None:
        return None
    uid = cluster_uid(namespace[1]) if namespace else ""
    lines = _complete_lines(output.get("landmarks", "")) if uid else []
    # Without the namespace, the API server may use another prefix, so finding no Secret means nothing.
    return MemberContents(
        keys=keys[0],
        secrets=secrets[0] if secrets and uid else None,
        cluster_uid=uid,
        created_at=created_at(namespace[1]) if namespace else None,
        landmarks=tuple(
            (first, tuple(names)) for first, *names in lines if first in FOLDERS and len(names) < MAX_PER_FOLDER
        ),
        created=tuple(_creations(lines)),
        terminating=tuple(name for first, *names in lines if first == "terminating" for name in names),
    )


def _complete_lines(text: str) -> list[list[str]]:
    """Return the words of each line that ends with a full stop. The others were cut off."""
    return [words[:-1] for words in map(str.split, text.splitlines()) if len(words) > 1 and words[-1] == "."]


def _creations(lines: list[list[str]]) -> Iterator[tuple[str, str, int]]:
    for words in (each for each in lines if each[0] == "created"):
        for name, _, revision in (each.rpartition("=") for each in words[2:]):
            if revision.isdecimal():
                yield words[1], name, int(revision)


def read_query_results(node_name: str, answers: dict[str, CommandResult], layout: EtcdLayout) -> NodeEtcd:
    """Parse the query results.

    Only a failed status query raises an error. The other queries need a quorum, so their failures become notes.
    """
    result = answers.get("status") or CommandResult(exit_code=255, stdout="")
    if result.exit_code != 0:
        raise _failure(node_name, result)
    cluster, status = read_status(f"{node_name}: etcdctl endpoint status", result.stdout, layout.client_urls[0])
    status = status.model_copy(update={"db_size_quota": status.db_size_quota or layout.quota_bytes})
    failed = {name: result for name, result in answers.items() if result.exit_code != 0}
    notes = tuple(f"etcdctl {' '.join(_QUERIES[name])}: {_error_text(failed[name])}" for name in sorted(failed))
    return NodeEtcd(
        node=node_name,
        cluster_id=cluster,
        status=status,
        members=read_members(f"{node_name}: etcdctl member list", text)
        if (text := _stdout(answers, "members"))
        else (),
        alarms=read_alarms(f"{node_name}: etcdctl alarm list", text) if (text := _stdout(answers, "alarms")) else (),
        notes=notes,
    )


def _stdout(results: dict[str, CommandResult], name: str) -> str:
    result = results.get(name)
    return result.stdout if result and result.exit_code == 0 else ""


def _exit_code(text: str) -> int:
    return int(text) if text.strip().isdecimal() and len(text) < 6 else 255


def _error_text(result: CommandResult) -> str:
    return (
        last_error_line(result.stderr)
        or last_error_line(result.stdout)
        or f"exit code {result.exit_code} with no output"
    )


def _failure(node_name: str, result: CommandResult) -> HoldfastError:
    output = f"{result.stderr}\n{result.stdout}"
    text = f"{node_name}: etcdctl endpoint status: {_error_text(result)}"
    for known in _KNOWN_ERRORS:
        if known.fragment in output:
            return known.family(known.code, text, hint=known.hint)
    return PermanentError("etcd_error", text, hint="Run the command manually on the node, and check the member's log.")
