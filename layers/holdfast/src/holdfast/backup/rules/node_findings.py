"""Checks of node surveys before a backup, shared by all distributions.

Missing disk space or tools cause only a warning if another node can take the snapshot.
"""

from collections.abc import Callable, Iterable, Iterator

from holdfast.backup.rules.node_requirements import disk_space_problem, etcdctl_problem, tools_problem
from holdfast.models.etcd import EtcdFacts, Member
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, info, refuse, warn

# Presigned URLs fail at a skew of 15 minutes; certificates and leases are affected sooner.
CLOCK_SKEW_WARN_S = 30
_ADMIN_PROBLEMS = {
    "missing": ("is missing or has no client certificate", "Copy the file from another control-plane node."),
    "invalid": ("has a certificate that the API server rejects", "Run on the node: kubeadm certs renew admin.conf"),
    "forbidden": (
        "is not bound to cluster-admin",
        (
            "Unless a restore is about to bring the binding back, run on the first control-plane node: kubectl "
            "--kubeconfig /etc/kubernetes/super-admin.conf create clusterrolebinding kubeadm:cluster-admins "
            "--clusterrole cluster-admin --group kubeadm:cluster-admins"
        ),
    ),
}


def sort_findings(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Sort findings in the order refuse, warn, info, keeping their order within each level."""
    order = ("refuse", "warn", "info")
    return tuple(sorted(findings, key=lambda finding: order.index(finding.level)))


def check_root(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    names = [survey.node for survey in surveys if not survey.root]
    if names:
        yield refuse(
            "node_not_root",
            f"commands do not run as root on {', '.join(names)}",
            "Give the transport's user passwordless sudo, or connect as root.",
        )


def member_surveys(surveys: tuple[NodeSurvey, ...]) -> list[NodeSurvey]:
    return [survey for survey in surveys if survey.etcd]


def check_member_nodes(
    surveys: tuple[NodeSurvey, ...], find_problem: Callable[[NodeSurvey], str], code: str, hint: str
) -> Iterator[Finding]:
    """Yield one finding for all member nodes that fail a check.

    `find_problem` returns the reason that a node fails, or "". The finding is a refusal if every member node fails, and
    a warning otherwise.
    """
    member_nodes = member_surveys(surveys)
    reasons = {survey.node: reason for survey in member_nodes if (reason := find_problem(survey))}
    if reasons:
        yield Finding(
            level="refuse" if len(reasons) == len(member_nodes) else "warn",
            code=code,
            text="; ".join(f"{node}: {reason}" for node, reason in reasons.items()),
            hint=hint,
        )


def check_disks(surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, *, beside_data: bool = True) -> Iterator[Finding]:
    """Check disk space. `beside_data` means that etcdctl first saves the snapshot on etcd's data disk."""
    largest = max((status.db_size for status in facts.statuses), default=0)
    return check_member_nodes(
        surveys,
        lambda survey: disk_space_problem(survey, largest, beside_data=beside_data),
        "node_disk_short",
        "Free up space in /var/lib: a backup temporarily needs twice the database size.",
    )


def check_tools(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    return check_member_nodes(surveys, tools_problem, "node_tool_missing", "Install the tool on the node.")


def check_etcd_tools(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    hint = "Put a container runtime client on root's PATH. If etcd runs on the host, put etcdctl there instead."
    return check_member_nodes(surveys, etcdctl_problem, "etcd_tool_missing", hint)


def check_queryable(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    for survey in surveys:
        if survey.etcd_problem:
            yield warn(
                "member_not_asked",
                f"{survey.node}: cannot query its etcd: {survey.etcd_problem}",
                "Check etcd's manifest or flags on that node. The backup will use another member.",
            )


def check_api_permissions(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    """Warn if the last steps of a restore would be forbidden. The restore itself may bring back what is missing."""
    for problem, (text, hint) in _ADMIN_PROBLEMS.items():
        if nodes := [survey.node for survey in surveys if survey.admin_problem == problem]:
            yield warn(
                "api_forbidden",
                f"{', '.join(nodes)}: /etc/kubernetes/admin.conf {text}; without an administrator's permissions, a "
                "restore or a replacement fails at its final checks",
                hint,
            )


def check_clocks(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    for survey in surveys:
        offset = survey.clock_offset_s
        if abs(offset) >= CLOCK_SKEW_WARN_S:
            yield warn(
                "node_clock_off",
                f"the clock of {survey.node} is {abs(offset):.0f} s {'ahead' if offset > 0 else 'behind'}",
                "Check its time service (chronyc tracking, timedatectl): uploads fail at a skew of 15 minutes.",
            )


def check_unsurveyed_members(surveys: tuple[NodeSurvey, ...], facts: EtcdFacts) -> Iterator[Finding]:
    if unlisted := unlisted_voters(surveys, facts):
        yield warn(
            "nodes_missing",
            f"etcd has members on nodes that are not in the cluster file: {', '.join(each.name for each in unlisted)}",
            "Add them to transport.nodes, so that their certificates and manifests are backed up.",
        )


def unlisted_voters(surveys: tuple[NodeSurvey, ...], facts: EtcdFacts) -> list[Member]:
    """Return the voters that match no surveyed node by name or client URL. A learner's machine is still joining.

    An unreachable node has no survey, so it can be matched only by name. If its name matches no member, it is assumed
    to host one of the unmatched members.
    """
    known = {survey.etcd.name for survey in surveys if survey.etcd}
    known |= {name for survey in surveys for name in (survey.node, survey.hostname)}
    urls = {url for survey in surveys if survey.etcd for url in survey.etcd.client_urls}
    unreachable = {failure.endpoint for failure in facts.failures}
    voters = (each for each in facts.members if each.name and not each.is_learner)
    unmatched = [each for each in voters if each.name not in known | unreachable and urls.isdisjoint(each.client_urls)]
    return unmatched if len(unmatched) > len(unreachable - {each.name for each in facts.members} - known) else []


def check_kms(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    sockets = sorted({socket for survey in surveys for socket in survey.key_services})
    if sockets:
        yield info(
            "kms_in_use",
            f"Secrets are encrypted by a key management service (plugin at {', '.join(sockets)[:300]}), whose key is "
            "not backed up",
            "Make sure that the key outlives the cluster: these Secrets cannot be read without it.",
        )


def check_compressors(surveys: tuple[NodeSurvey, ...]) -> Iterator[Finding]:
    names = [survey.node for survey in member_surveys(surveys) if "zstd" not in survey.tools and "gzip" in survey.tools]
    if names:
        yield info(
            "node_no_zstd",
            f"no zstd on {', '.join(names)}: snapshots there use gzip, which is slower and larger",
            "Install zstd on those nodes.",
        )
