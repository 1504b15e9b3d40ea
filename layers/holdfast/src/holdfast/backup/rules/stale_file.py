"""What to do when etcd's members differ from the machines in the cluster file."""

import shlex
from collections.abc import Iterable, Iterator

from holdfast.backup.rules.node_findings import unlisted_voters
from holdfast.models.addresses import host_of
from holdfast.models.cluster import ClusterSpec, SshTransport
from holdfast.models.etcd import EtcdFacts
from holdfast.models.hosts import url_host
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, warn


def with_update_advice(
    findings: Iterable[Finding], spec: ClusterSpec, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts
) -> Iterator[Finding]:
    """Give `nodes_missing` the cure for the cluster's transport."""
    transport = spec.transport
    for each in findings:
        if each.code == "nodes_missing" and isinstance(transport, SshTransport):
            command = _update_command(spec.id, transport, surveys, facts)
            yield warn(each.code, each.text, f"To update the file, omitting any machine that is gone: {command}")
        elif each.code == "nodes_missing" and transport.machine_tags:
            text = each.text.replace("are not in the cluster file", "were not found by their tags")
            yield warn(each.code, text, "Check their tags and agents: aws ssm describe-instance-information")
        elif each.code == "nodes_missing" and transport.instances:
            command = f"holdfast cluster init {spec.id} --update --ssm {' '.join(transport.addresses)} NEW"
            yield warn(
                each.code, each.text, f"Put their ids in place of NEW, and omit any machine that is gone: {command}"
            )
        elif each.code == "endpoint_failed" and isinstance(transport, SshTransport) and _may_be_stale(surveys, facts):
            command = _update_command(spec.id, transport, surveys, facts)
            hint = f"{each.hint} etcd has no member of that name. If the machine was retired or replaced: {command}"
            yield each.model_copy(update={"hint": hint.strip()})
        else:
            yield each


def _may_be_stale(surveys: tuple[NodeSurvey, ...], facts: EtcdFacts) -> bool:
    """Return whether members are named after their nodes, and none after a node that has failed."""
    names = {each.name for each in facts.members}
    has_same_names = all(each.node in names for each in surveys)
    return has_same_names and names.isdisjoint(each.endpoint for each in facts.failures)


def _update_command(cluster_id: str, transport: SshTransport, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts) -> str:
    staying = {each.node for each in surveys if each.topology != "none"} | {each.name for each in facts.members}
    listed = [each for each in transport.nodes if each.name in staying]
    names = {each.name for each in listed}
    new = (
        each for each in unlisted_voters(surveys, facts.model_copy(update={"failures": ()})) if each.name not in names
    )
    addresses = [(each.host, each.port) for each in listed]
    addresses += [(host_of(url), transport.nodes[0].port) for each in new for url in each.peer_urls[:1]]
    targets = (ssh_target(transport.user, *each) for each in addresses)
    return shlex.join(("holdfast", "cluster", "init", cluster_id, "--update", "--ssh", *targets))


def ssh_target(user: str, host: str, port: int) -> str:
    if port == 22:
        return f"{user}@{host}"
    return f"ssh://{user}@{url_host(host)}:{port}"
