"""The Compare state: check that every live member holds the same data as the new backup.

This state only reads from the cluster. If it fails, the state machine still continues to Finished.

docs/reference/member-comparison.md has the limits.
"""

from contextlib import closing
from dataclasses import replace

from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.backup.backup import load_plan
from holdfast.backup.member_doubts import COMPARISON, record_member_doubts
from holdfast.backup.preflight.member_hashes import NodeQueries, query_endpoints, query_members
from holdfast.backup.preflight.observe import etcd_of
from holdfast.backup.rules.comparison import (
    HASH_TIMEOUT_S,
    conclude_comparison,
    difference_warnings,
    hash_arguments,
    hash_command,
    read_etcdctl_hash,
    read_script_hash,
    with_skipped_writes,
)
from holdfast.backup.rules.hash_queries import ComparedCluster
from holdfast.backup.verification import load_report
from holdfast.common.naming import run_key
from holdfast.distributions import distribution_of
from holdfast.errors import HoldfastError
from holdfast.models.cluster import ClusterSpec, node_transport
from holdfast.models.command import Command
from holdfast.models.comparison import CompareState, Comparison, HashProgress, MemberHash
from holdfast.models.etcd import HashKV
from holdfast.models.node import NodeStep
from holdfast.models.run import Pending
from holdfast.runs.choices import log_choice
from holdfast.runs.rules.waiting import next_wait
from holdfast.runs.run_spec import spec_of_run
from holdfast.runs.services import Services


def compare_members(services: Services, state: CompareState, spec: ClusterSpec | None = None) -> CompareState:
    """Poll once. The returned state has `pending` set until all nodes have reported their hashes."""
    run = state.run
    plan = load_plan(services, state)
    if not plan.is_from_live_member:
        return state.model_copy(update={"pending": None})
    spec = spec or spec_of_run(services, run)
    database = load_report(services.reader, run.cluster_id, run.backup_id).database
    snapshot, driver = database.hash_kv, distribution_of(spec.driver).for_cluster(spec)
    if snapshot is None or not spec.compare_members or driver.backs_up_externally:
        record_member_doubts(services, state, None)
        return state.model_copy(update={"pending": None})
    surveys = {survey.node: survey for survey in plan.surveys if survey.node not in state.abandoned}
    layouts = {node: survey.etcd for node, survey in surveys.items() if survey.etcd}
    cluster = ComparedCluster(
        members=tuple(layouts),
        leader=state.leader,
        source=plan.member.node or plan.member.endpoint,
        size=plan.expected_bytes,
        version=plan.member.version,
        revision=snapshot.revision,
        compacted=database.head.compact_revision,
    )
    transport_spec = node_transport(spec.transport)
    if transport_spec is None:
        return _record(services, state, _compare_endpoints(services, etcd_of(services, spec), cluster, snapshot))

    def command(node: str, revision: int) -> Command:
        return hash_command(driver.etcd_facts(layouts[node]), revision)

    def exec_hash(node: str, revision: int) -> MemberHash:
        argv = driver.etcdctl(layouts[node], *hash_arguments(revision))
        return read_etcdctl_hash(node, transport.exec(node, argv, timeout_s=HASH_TIMEOUT_S), revision)

    with closing(services.nodes(transport_spec)) as transport:
        if "exec" in transport.capabilities:  # etcdctl cannot read the metrics
            progress = query_members(cluster, lambda _node: None, exec_hash, in_parallel=False)
        else:
            queries = NodeQueries(transport, surveys, run.run_id, "Compare", services.clock, command, read_script_hash)
            progress, steps = queries.poll(cluster, _progress_in(state), state.pending.steps if state.pending else ())
            if steps:
                return _waiting(services, state, progress, steps)
        unsurveyed = set(transport.nodes) - {survey.node for survey in plan.surveys}
    absent = (MemberHash(member=node, error="unreachable when the backup started") for node in unsurveyed)
    return _record(services, state, conclude_comparison(snapshot, cluster.members, progress, absent))


def _compare_endpoints(services: Services, etcd: EtcdCluster, cluster: ComparedCluster, snapshot: HashKV) -> Comparison:
    facts = etcd.facts()
    # Include members that are down or that have no endpoint in the cluster file.
    reached = {status.member_id for status in facts.statuses}
    names = (each.name or each.member_id for each in facts.members if each.member_id not in reached)
    absent = (MemberHash(member=name, error="not reachable at any endpoint") for name in names)
    leader = next((status.endpoint for status in facts.statuses if status.is_leader), "")
    cluster = replace(cluster, members=tuple(status.endpoint for status in facts.statuses), leader=leader)
    return conclude_comparison(snapshot, cluster.members, query_endpoints(cluster, etcd, services.clock), absent)


def _progress_in(state: CompareState) -> HashProgress:
    scanned = {each.member: each for each in state.hashes}
    return (state.hashing or HashProgress()).model_copy(update={"scanned": scanned})


def _waiting(
    services: Services, state: CompareState, progress: HashProgress, steps: tuple[NodeStep, ...]
) -> CompareState:
    since = min(step.since for step in steps)
    wait_s = next_wait((services.clock() - since).total_seconds())
    changes = {
        "hashes": tuple(progress.scanned.values()),
        "hashing": progress.model_copy(update={"scanned": {}}) if progress.compactions else None,
        "pending": Pending(stage="hash", wait_s=wait_s, since=since, steps=steps),
    }
    return state.model_copy(update=changes)


def _record(services: Services, state: CompareState, comparison: Comparison) -> CompareState:
    run, comparison = state.run, with_skipped_writes(comparison, state.behind)
    log_choice("member comparison", [comparison.result])
    warnings = (*difference_warnings(run.cluster_id, comparison), *state.warnings)
    key = run_key(run.cluster_id, run.run_id, COMPARISON)
    try:
        record_member_doubts(services, state, comparison)
        services.writer.put(key, comparison.model_dump_json(indent=2).encode())
    except HoldfastError as error:  # a difference must still be reported
        warnings = (*warnings, f"{key} was not stored: {error}")
    return state.model_copy(update={"comparison": comparison, "warnings": warnings, "hashing": None, "pending": None})
