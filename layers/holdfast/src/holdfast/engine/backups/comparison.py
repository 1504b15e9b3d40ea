"""The Compare state: check that every live member holds the same data as the new backup.

This state only reads from the cluster. If it fails, the state machine still continues to Finished.

Limits:

- Adopted snapshots and backups taken from a GKE admin workstation are not compared.
- On K3s and RKE2, Holdfast uses etcd's HTTP API. In older etcd releases, that API lacks HashKV, so the result is
  `incomplete`.
"""

from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from holdfast.distributions import distribution_of
from holdfast.engine.backups.backup import load_plan
from holdfast.engine.backups.verification import load_report
from holdfast.engine.nodes.node_steps import new_step, poll_short_steps
from holdfast.engine.nodes.observe import etcd_of, node_transport
from holdfast.engine.run_spec import spec_of_run
from holdfast.engine.services import Services
from holdfast.errors import HoldfastError
from holdfast.etcd.base import EtcdCluster
from holdfast.models.cluster import ClusterSpec
from holdfast.models.command import Command
from holdfast.models.comparison import CompareState, MemberHash
from holdfast.models.etcd import HashKV
from holdfast.models.run import Pending
from holdfast.planning.backups.comparison import (
    HASH_TIMEOUT_S,
    compare_hashes,
    difference_warnings,
    hash_arguments,
    hash_command,
    read_etcdctl_hash,
    read_script_hash,
)
from holdfast.planning.naming import run_key
from holdfast.planning.waiting import next_wait
from holdfast.transports.base import Transport


def compare_members(services: Services, state: CompareState, spec: ClusterSpec | None = None) -> CompareState:
    """Poll once. The returned state has `pending` set until all nodes have computed their hashes."""
    run = state.run
    plan = load_plan(services, state)
    if not plan.is_from_live_member:
        return state.model_copy(update={"pending": None})
    spec = spec or spec_of_run(services, run)
    snapshot_hash = load_report(services.reader, run.cluster_id, run.backup_id).database.hash_kv
    driver = distribution_of(spec.driver).for_cluster(spec)
    if snapshot_hash is None or not spec.compare_members or driver.backs_up_externally:
        return state.model_copy(update={"pending": None})
    revision, transport_spec = snapshot_hash.revision, node_transport(spec.transport)
    if transport_spec is None:
        return _conclude(services, state, snapshot_hash, _query_endpoints(etcd_of(services, spec), revision))
    surveys = (survey for survey in plan.surveys if survey.node not in state.abandoned)
    layouts = {survey.node: survey.etcd for survey in surveys if survey.etcd}
    with closing(services.nodes(transport_spec)) as transport:
        if "exec" in transport.capabilities:
            argvs = {node: driver.etcdctl(layout, *hash_arguments(revision)) for node, layout in layouts.items()}
            state = state.model_copy(update={"hashes": _query_containers(transport, argvs, revision)})
        else:
            commands = {node: hash_command(driver.etcd_facts(layout), revision) for node, layout in layouts.items()}
            state = _poll_nodes(services, transport, state, commands, revision)
        unsurveyed = set(transport.nodes) - {survey.node for survey in plan.surveys}
    absent = (MemberHash(member=node, error="unreachable when the backup started") for node in unsurveyed)
    return state if state.pending else _conclude(services, state, snapshot_hash, (*state.hashes, *absent))


def _query_endpoints(etcd: EtcdCluster, revision: int) -> tuple[MemberHash, ...]:
    def query(endpoint: str) -> MemberHash:
        return MemberHash(member=endpoint, hash_kv=etcd.hash_kv(endpoint, revision))

    facts = etcd.facts()
    # Include members that are down or that have no endpoint in the cluster file.
    reached = {status.member_id for status in facts.statuses}
    absent = (each.name or each.member_id for each in facts.members if each.member_id not in reached)
    with ThreadPoolExecutor() as pool:
        hashes = pool.map(lambda status: _attempt(query, status.endpoint), facts.statuses)
        return (*hashes, *(MemberHash(member=name, error="not reachable at any endpoint") for name in absent))


def _query_containers(transport: Transport, argvs: dict[str, tuple[str, ...]], revision: int) -> tuple[MemberHash, ...]:
    def query(node: str) -> MemberHash:
        return read_etcdctl_hash(node, transport.exec(node, argvs[node], timeout_s=HASH_TIMEOUT_S), revision)

    return tuple(_attempt(query, node) for node in argvs)


def _poll_nodes(
    services: Services, transport: Transport, state: CompareState, commands: dict[str, Command], revision: int
) -> CompareState:
    now = services.clock()
    new_steps = tuple(new_step(node, state.run.run_id, "Compare", "hash", now) for node in commands)
    since, steps = (state.pending.since, state.pending.steps) if state.pending else (now, new_steps)
    polled = poll_short_steps(transport, steps, lambda node: commands[node], services.clock, wait_for_node=False)

    def read(node: str) -> MemberHash:
        if node in polled.failed:
            raise polled.failed[node]
        return read_script_hash(node, polled.done[node], revision)

    hashes = (*state.hashes, *(_attempt(read, node) for node in (*polled.done, *polled.failed)))
    wait_s = next_wait((now - since).total_seconds())
    pending = Pending(stage="hash", wait_s=wait_s, since=since, steps=tuple(polled.waiting)) if polled.waiting else None
    return state.model_copy(update={"hashes": hashes, "pending": pending})


def _attempt(query: Callable[[str], MemberHash], member: str) -> MemberHash:
    try:
        return query(member)
    except HoldfastError as error:
        return MemberHash(member=member, error=f"{error.code}: {error.message}")


def _conclude(
    services: Services, state: CompareState, snapshot_hash: HashKV, hashes: Iterable[MemberHash]
) -> CompareState:
    run, comparison = state.run, compare_hashes(snapshot_hash, hashes)
    warnings = (*difference_warnings(run.cluster_id, comparison), *state.warnings)
    key = run_key(run.cluster_id, run.run_id, "comparison.json")
    try:
        services.writer.put(key, comparison.model_dump_json(indent=2).encode())
    except HoldfastError as error:  # a difference must still be reported
        warnings = (*warnings, f"{key} was not stored: {error}")
    return state.model_copy(update={"comparison": comparison, "warnings": warnings})
