"""Building a new cluster's file from what its hosts report."""

import json
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat
from pydantic import SecretStr

from holdfast.adapters.transports.steps import assignments
from holdfast.common import node_scripts as node
from holdfast.distributions import MARKER_PATHS, PROGRAM_PATHS, WORKER, WORKER_PATHS, distribution_of
from holdfast.errors import HoldfastError, InvalidInputError, PermanentError
from holdfast.fleet.registry.etcd_client import script_error
from holdfast.models.command import Command, CommandResult
from holdfast.models.credentials import SshKey
from holdfast.models.host_key import as_fingerprint
from holdfast.models.node import NodeSurvey

# Marks the end of any output from login scripts.
_BEGIN_MARKER = "holdfast-begin\n"
_NO_ETCD = "If etcd is out of reach, back up the objects instead: holdfast cluster init ID --kubeconfig FILE"
BLANK_HINT = (
    "To restore a snapshot onto new machines, first install the lost cluster's release on them, without starting it: "
    "a container runtime, kubelet and kubeadm, or K3s or RKE2. OpenShift needs a surviving control-plane host."
)
_INSTALLED = "installed:"
_LOOPBACK_URL = re.compile(r"https://(127\.0\.0\.1|localhost|\[::1\]):")

# Runs a script on one host through the operator's SSH, and returns its output.
type ScriptRunner = Callable[[str], bytes]


@dataclass(frozen=True)
class Host:
    """A host. `ssh_target` is its SSH target as the operator typed it; `host_keys` are pinned in the cluster's file."""

    ssh_target: str
    hostname: str
    drivers: tuple[str, ...]
    host_keys: tuple[str, ...]
    installed: tuple[str, ...] = ()  # the distributions whose programs it has, unless it is a worker


@dataclass(frozen=True)
class NewKey:
    """A new SSH key for one cluster. `line` is its authorized_keys entry, without options."""

    private: SecretStr
    line: str
    comment: str

    @property
    def fingerprint(self) -> str:
        return str(as_fingerprint(self.line))

    def secret(self) -> SecretStr:
        return SecretStr(json.dumps({"private_key": self.private.get_secret_value()}))


def read_host(ssh_target: str, run: ScriptRunner) -> Host:
    """Identify a host. Raises PermanentError `node_sudo_refused` or `node_output_unreadable`."""
    programs = ((f"{_INSTALLED}{name}", path) for name, path in (*PROGRAM_PATHS, *WORKER_PATHS))
    markers = "\n".join(f"{name} {path}" for name, path in (*MARKER_PATHS, *programs))
    text = _script_output(ssh_target, run(_program(Command(node.script("ssh_host"), {"marks": markers}))))
    fields: dict[str, list[str]] = {}
    for line in text.splitlines():
        name, _, value = line.partition("=")
        fields.setdefault(name, []).append(value)
    if "hostname" not in fields:
        raise _unreadable(ssh_target)
    found = tuple(dict.fromkeys(fields.get("driver", ())))
    installed = tuple(each.removeprefix(_INSTALLED) for each in found if each.startswith(_INSTALLED))
    return Host(
        ssh_target=ssh_target,
        hostname=fields["hostname"][0],
        drivers=tuple(each for each in found if not each.startswith(_INSTALLED)),
        installed=() if WORKER in installed else installed,
        host_keys=tuple(fields.get("host-key", ()))[:8],
    )


def driver_for(hosts: Iterable[Host]) -> str:
    """Return the distribution that all hosts run. Raises InvalidInputError `distribution_unknown`."""
    listed = list(hosts)
    are_blank = not any(host.drivers for host in listed)
    drivers_by_host = {host.ssh_target: host.drivers or host.installed for host in listed}
    common = [name for name, _ in MARKER_PATHS if all(name in drivers for drivers in drivers_by_host.values())]
    if common:
        return common[0]
    summary = "; ".join(f"{target}: {', '.join(drivers) or 'none'}" for target, drivers in drivers_by_host.items())
    raise InvalidInputError(
        "distribution_unknown",
        f"these hosts do not all run the same recognized control plane ({summary})",
        hint="Specify control-plane nodes of a single cluster, or pass --driver with the distribution. "
        + (f"{BLANK_HINT} {_NO_ETCD}" if are_blank else _NO_ETCD),
    )


def survey_host(ssh_target: str, driver: str, run: ScriptRunner, *, check: bool = True) -> NodeSurvey:
    """Survey a host as a backup would. Raises the errors of `read_host` and, with `check`, `require_control_plane`."""
    distribution = distribution_of(driver)
    asked_at = datetime.now(UTC)
    text = _script_output(ssh_target, run(_program(distribution.survey())))
    survey = distribution.read_survey(ssh_target, CommandResult(0, text), asked_at=asked_at, read_at=datetime.now(UTC))
    if check:
        require_control_plane(ssh_target, driver, survey)
    return survey


def require_control_plane(ssh_target: str, driver: str, survey: NodeSurvey) -> None:
    """Raise PermanentError `no_etcd_here` unless the host has etcd, or an API server that uses an external one."""
    if survey.etcd is None and not _uses_external_etcd(survey):
        reason = survey.etcd_problem or f"no {driver} etcd is running on this host"
        raise PermanentError(
            "no_etcd_here", f"{ssh_target}: {reason}", hint=f"Specify only control-plane nodes. {_NO_ETCD}"
        )


def _uses_external_etcd(survey: NodeSurvey) -> bool:
    servers = survey.apiserver.etcd_servers if survey.apiserver and not survey.etcd_problem else ()
    return any(not _LOOPBACK_URL.match(url) for url in servers)


def require_member(surveys: Sequence[NodeSurvey]) -> None:
    """Raise PermanentError `no_etcd_here` unless one of the hosts runs etcd."""
    if not any(survey.etcd for survey in surveys):
        if problems := "; ".join(f"{each.node}: {each.etcd_problem}" for each in surveys if each.etcd_problem):
            raise PermanentError("no_etcd_here", problems, hint="Fix the cause, then run the same command again.")
        raise PermanentError(
            "no_etcd_here",
            f"etcd runs on other hosts than {', '.join(survey.node for survey in surveys)}",
            hint=f"Specify the etcd hosts as well as the control-plane nodes. {_NO_ETCD}",
        )


def omitted_members(surveys: Sequence[NodeSurvey], driver: str, runners: Mapping[str, ScriptRunner]) -> list[str]:
    """Return the names of etcd's members that are on none of the hosts, according to the first member that responds."""
    distribution, layouts = distribution_of(driver), {each.node: each.etcd for each in surveys if each.etcd}
    names, urls = {each.name for each in layouts.values()}, {url for each in layouts.values() for url in each.peer_urls}
    for target, layout in layouts.items():
        command = distribution.etcd_facts(layout)
        step = {"script": _program(command), "limit_s": str(command.timeout_s), "marker": ""}
        output = runners[target](assignments(step) + node.script("transient_step"))
        with suppress(HoldfastError):  # a cluster whose etcd is down can still be registered
            members = distribution.read_etcd_facts(
                target, CommandResult(0, _script_output(target, output)), layout
            ).members
            others = [each for each in members if each.name not in names and urls.isdisjoint(each.peer_urls)]
            return [each.name or each.member_id for each in others] if len(members) > len(layouts) else []
    return []


def new_key(cluster_id: str) -> NewKey:
    """Generate an ECDSA P-256 key. Nodes in FIPS mode reject Ed25519."""
    private = ec.generate_private_key(ec.SECP256R1()).private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption())
    return existing_key(cluster_id, SshKey(private_key=SecretStr(private.decode())))


def existing_key(cluster_id: str, secret: SshKey) -> NewKey:
    """Return the cluster's key, to authorize it on more hosts."""
    comment = f"holdfast-{cluster_id}"
    public = secret.load().public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()
    return NewKey(secret.private_key, f"{public} {comment}", comment)


def authorize_key(
    ssh_target: str, user: str, key: NewKey, run: ScriptRunner, *, options: str = "restrict", replace: bool = True
) -> None:
    """Authorize the key for `user`. Raises PermanentError `ssh_key_not_allowed`.

    `replace` removes the earlier keys for this cluster id, which another data folder or stack may still be using.
    """
    values = {"user": user, "line": f"{options} {key.line}", "replaced": key.comment if replace else key.line}
    text = _script_output(ssh_target, run(_program(Command(node.script("allow_key"), values))))
    if "allowed=yes" not in text.splitlines():
        reason = text.partition("failed=")[2].strip()[:200] or "the host gave no reason"
        raise PermanentError(
            "ssh_key_not_allowed",
            f"{ssh_target}: the new SSH key could not be added to the authorized keys of {user}: {reason}",
            hint="Fix the cause, then run the same command again. Nothing else was changed on the host.",
        )


def revoke_key(ssh_target: str, user: str, key: NewKey, run: ScriptRunner) -> None:
    """Remove this one key. Raises the same errors as `read_host`."""
    values = {"user": user, "line": "", "replaced": key.line}
    _script_output(ssh_target, run(_program(Command(node.script("allow_key"), values))))


def node_name(host: Host, survey: NodeSurvey) -> str:
    """Return the host's name in the cluster's file."""
    return (survey.node_name or host.hostname).lower()


def ssh_node(host: Host, survey: NodeSurvey, address: str, port: int) -> Mapping[str, object]:
    """Return the host's entry for the cluster's file."""
    return {"name": node_name(host, survey), "host": address, "port": port, "host_keys": list(host.host_keys)}


def etcd_endpoints(surveys: Sequence[NodeSurvey]) -> list[str]:
    """Return the members' client URLs, without loopback addresses. Raises PermanentError `no_etcd_here`."""
    if any(each.uses_sqlite for each in surveys):
        hint = "Use transport ssh, which backs up the database file."
        raise PermanentError("no_etcd_here", "the server uses SQLite, so it has no etcd to connect to", hint=hint)
    urls = [url for each in surveys if each.etcd for url in each.etcd.client_urls]
    return [url for url in dict.fromkeys(urls) if not _LOOPBACK_URL.match(url)]


def _program(command: Command) -> str:
    return f"echo {_BEGIN_MARKER.strip()}\n{assignments(command.values)}{command.script}"


def _script_output(ssh_target: str, output: bytes) -> str:
    text = output.decode("utf-8", "replace")
    _, marker, printed = text.partition(_BEGIN_MARKER)
    if marker:
        return printed
    # The wrapper reported an error instead of running the script.
    if refused := re.search(r'^\{"code":"([a-z_]+)","message":"([^"]*)"\}$', text, re.MULTILINE):
        raise script_error(refused[1], refused[2])
    raise _unreadable(ssh_target)


def _unreadable(ssh_target: str) -> HoldfastError:
    return PermanentError(
        "node_output_unreadable",
        f"{ssh_target}: the host did not run the script",
        hint="Give the user a POSIX login shell, and remove any forced command from its key and from sshd_config.",
    )
