"""The last stage of an inspection: compare the members' hashes. The query for the nodes' facts has made the first."""

from collections.abc import Callable
from datetime import datetime

from holdfast.adapters.transports.base import Transport
from holdfast.backup.preflight.member_hashes import NodeQueries
from holdfast.backup.rules.hash_queries import deciding_hashes
from holdfast.common import node_scripts as scripts
from holdfast.distributions.base import Distribution
from holdfast.models.command import Command, CommandResult
from holdfast.models.comparison import HashProgress, MemberHash
from holdfast.models.etcd import MemberDigest
from holdfast.models.health import HealthProbe
from holdfast.models.restore import RestoreFacts, StartedPoll
from holdfast.models.run import Pending
from holdfast.restore.diagnosis.rules.member_hashes import after_facts, as_member_hash, hash_variables, with_hash
from holdfast.runs.nodes.node_facts import PHASE
from holdfast.runs.nodes.node_steps import parse_step_report
from holdfast.runs.rules.waiting import next_wait

# Long enough to scan the largest database that etcd recommends.
_HASH_S = 20


def poll_hashes(
    transport: Transport,
    driver: Distribution,
    run_id: str,
    poll: StartedPoll,
    surveyed: Pending,
    clock: Callable[[], datetime],
    *,
    is_routine: bool,
) -> StartedPoll:
    """Poll once. The result has `steps` until its `facts` have the hashes."""
    surveys = {survey.node: survey for survey in surveyed.surveys}
    digests = {node: each.health.digest for node, each in poll.facts.items() if each.health and each.health.digest}
    cluster, first = after_facts(surveyed, digests, is_routine=is_routine)
    if cluster is None:
        return poll

    def command(node: str, revision: int) -> Command:
        values = hash_variables(driver.controls(surveys[node]).etcd_peer, surveys[node], surveyed, revision, _HASH_S)
        return Command(scripts.program("member_hash", "restore", "health_peers"), values, is_query=True)

    queries = NodeQueries(transport, surveys, run_id, PHASE, clock, command, _read_hash)
    progress, steps = queries.poll(cluster, poll.hashing or first, poll.steps)
    if steps:
        wait_s = next_wait((clock() - min(step.since for step in steps)).total_seconds())
        return poll.model_copy(update={"hashing": progress, "steps": steps, "wait_s": wait_s})
    return poll.model_copy(update={"facts": poll.facts | _with_hashes(poll, cluster.members, progress), "steps": ()})


def _read_hash(node: str, result: CommandResult, _revision: int) -> MemberHash:
    return as_member_hash(node, parse_step_report(node, result, HealthProbe).digest or MemberDigest())


def _with_hashes(poll: StartedPoll, nodes: tuple[str, ...], progress: HashProgress) -> dict[str, RestoreFacts]:
    hashes, _ = deciding_hashes(progress)
    facts = {}
    for node in nodes:
        if (health := poll.facts[node].health) and health.digest:
            health = health.model_copy(update={"digest": with_hash(health.digest, hashes.get(node))})
            facts[node] = poll.facts[node].model_copy(update={"health": health})
    return facts
