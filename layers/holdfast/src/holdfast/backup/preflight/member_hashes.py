"""Put the queries that backup/rules/hash_queries.py chooses to the members, directly or through their nodes."""

from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from functools import partial

from holdfast.adapters.etcd.base import EtcdCluster
from holdfast.adapters.transports.base import Transport
from holdfast.backup.rules.hash_queries import LARGE_BYTES, ComparedCluster, HashQuery, next_query
from holdfast.common import node_scripts as scripts
from holdfast.errors import HoldfastError
from holdfast.formats.node_output.etcd_metrics import read_compactions
from holdfast.models.command import Command, CommandResult
from holdfast.models.comparison import Compactions, HashProgress, MemberHash
from holdfast.models.etcd import EtcdFacts, MemberStatus
from holdfast.models.node import NodeStep, NodeSurvey
from holdfast.runs.choices import log_choice
from holdfast.runs.nodes.node_steps import new_step, poll_short_steps

type _Answers = Mapping[str, Compactions | MemberHash | None]

_STEP_NAMES = {"compactions": "compactions", "stored": "stored-hash", "scanned": "hash"}


def query_members(
    cluster: ComparedCluster,
    compactions_of: Callable[[str], Compactions | None],
    hash_of: Callable[[str, int], MemberHash],
    *,
    in_parallel: bool = True,
) -> HashProgress:
    """Compare members whose answers need no polling. Both functions may raise Holdfast's errors."""

    def answer(query: HashQuery, member: str) -> Compactions | MemberHash | None:
        try:
            return compactions_of(member) if query.kind == "compactions" else hash_of(member, query.revision)
        except HoldfastError as error:
            return _failure(query, member, error)

    progress = HashProgress()
    with ThreadPoolExecutor() as pool:
        while query := next_query(cluster, progress):
            answers = (pool.map if in_parallel else map)(partial(answer, query), query.members)
            progress = _with_answers(progress, query, dict(zip(query.members, answers, strict=True)))
    return progress


def query_endpoints(cluster: ComparedCluster, etcd: EtcdCluster, clock: Callable[[], datetime]) -> HashProgress:
    return query_members(
        cluster,
        lambda endpoint: read_compactions(etcd.metrics_twice(endpoint), clock().timestamp()),
        lambda endpoint, revision: MemberHash(member=endpoint, hash_kv=etcd.hash_kv(endpoint, revision)),
    )


def with_stored_hashes(etcd: EtcdCluster, facts: EtcdFacts, clock: Callable[[], datetime]) -> EtcdFacts:
    """Note which members of a large cluster lack a stored hash. On nodes, node_scripts/etcd_facts.sh reports that."""
    if len(facts.statuses) < 2 or all(status.db_size < LARGE_BYTES for status in facts.statuses):
        return facts

    def checked(status: MemberStatus) -> MemberStatus:
        try:
            compactions = read_compactions(etcd.metrics_twice(status.endpoint), clock().timestamp())
        except HoldfastError:  # the comparison copes without metrics too
            return status
        return status.model_copy(update={"lacks_stored_hash": bool(compactions and not compactions.has_finished_one)})

    with ThreadPoolExecutor() as pool:
        return facts.model_copy(update={"statuses": tuple(pool.map(checked, facts.statuses))})


@dataclass(frozen=True)
class NodeQueries:
    """The steps of a comparison. `hash_command` and `read_hash` take a node's name first, and a revision last."""

    transport: Transport
    surveys: Mapping[str, NodeSurvey]
    run_id: str
    phase: str
    clock: Callable[[], datetime]
    hash_command: Callable[[str, int], Command]
    read_hash: Callable[[str, CommandResult, int], MemberHash]

    def poll(
        self, cluster: ComparedCluster, progress: HashProgress, steps: tuple[NodeStep, ...]
    ) -> tuple[HashProgress, tuple[NodeStep, ...]]:
        """Continue until steps have to be waited for, and return those. `steps` are from the previous poll."""
        while query := next_query(cluster, progress):
            name, now = _STEP_NAMES[query.kind], self.clock()
            steps = steps or tuple(new_step(node, self.run_id, self.phase, name, now) for node in query.members)
            command = partial(self._command, query)
            polled = poll_short_steps(self.transport, steps, command, self.clock, wait_for_node=False)
            answers = {node: self._read(query, node, result) for node, result in polled.done.items()}
            answers |= {node: _failure(query, node, error) for node, error in polled.failed.items()}
            progress, steps = _with_answers(progress, query, answers), tuple(polled.waiting)
            if steps:
                return progress, steps
        return progress, ()

    def _command(self, query: HashQuery, node: str) -> Command:
        if query.kind != "compactions":
            return self.hash_command(node, query.revision)
        values = {"etcd_url": self.surveys[node].etcd_http_url}
        if layout := self.surveys[node].etcd:
            values |= {"etcd_ca": layout.ca, "etcd_cert": layout.cert, "etcd_key": layout.key}
        return Command(scripts.script("compactions"), values, is_query=True)

    def _read(self, query: HashQuery, node: str, result: CommandResult) -> Compactions | MemberHash | None:
        if query.kind == "compactions":
            return read_compactions(result.stdout, self.clock().timestamp())
        try:
            return self.read_hash(node, result, query.revision)
        except HoldfastError as error:
            return _failure(query, node, error)


def _failure(query: HashQuery, member: str, error: HoldfastError) -> MemberHash | None:
    return None if query.kind == "compactions" else MemberHash(member=member, error=f"{error.code}: {error.message}")


def _with_answers(progress: HashProgress, query: HashQuery, answers: _Answers) -> HashProgress:
    log_choice("member comparison", _describe(query, answers))
    return progress.model_copy(update={query.kind: getattr(progress, query.kind) | answers})


def _describe(query: HashQuery, answers: _Answers) -> Iterator[str]:
    for member, answer in answers.items():
        if isinstance(answer, MemberHash):
            yield f"{member}: {query.kind} hash: {answer.hash_kv or answer.error}"
        else:
            yield f"{member}: compactions: {answer or 'unknown'}"
