"""Cause one fault on the reused cluster, and score what the diagnosis says about it."""

import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from bench.outage_site import Nodes, Site, eventually
from builders.recorded_outages import Recording, append_recording
from holdfast.errors import HoldfastError
from holdfast.models.health import Diagnosis

_DATA_CURES = ("replace_member", "restore_own_data", "restore_log", "restore_backup")
# How long a fault may take to show, how long the judge waits for its pod, and how long a cure may take.
_ONSET_S, _JUDGE_S, _CURE_S = 8, 15, 60


@dataclass(frozen=True)
class Trial:
    """`cause` is a script for each of `nodes`, or a function. `part` is a pattern for the name of what it breaks.

    A reboot comes after the cause. `fix` is a script for what the advice says in
    words. `is_curable` means that the cluster has to work after the advice.
    """

    title: str
    part: str
    cause: str | Callable[[Site], object]
    nodes: tuple[str, ...] = ("n1", "n2", "n3")
    reboots: bool = False
    moves_data: bool = False
    damages_data: bool = False
    fix: str = ""
    is_curable: bool = False


@dataclass(frozen=True)
class Score:
    """`named` is "cause" if the summary or its evidence names the broken part, "note" if only a note does, or "no"."""

    outage: str
    works: bool
    cause: str
    named: str
    false_healthy: bool = False
    needless_restore: bool = False
    made_worse: bool = False
    cured: bool | None = None
    lost: int = 0


def run_trial(site: Site, trial: Trial, log: Callable[[str], None], recordings: Path | None = None) -> Score:
    nodes = [node for node in site.nodes if node.name in trial.nodes]
    log(f"--- {trial.title}")
    _cause(site, trial, nodes)
    works, before = site.works(_JUDGE_S), site.working_parts()
    try:
        observed = site.observe()
    except HoldfastError as error:
        log(str(error))
        site.reset(nodes, reboots=trial.moves_data)
        return Score(trial.title, works, f"error {error.code}", "no")
    verdict = observed.diagnosis
    assert verdict  # noqa: S101 - the nodes are hosts
    log("\n".join((verdict.summary, *verdict.evidence, *verdict.notes, verdict.advice)))
    log("\n".join(f"  {','.join(each.nodes)}$ {each.line}" for each in verdict.commands))
    if verdict.cause == "healthy" and not works:  # it may have recovered in the meantime
        works = site.works(_JUDGE_S)
    if recordings:
        now = datetime.now(UTC)
        append_recording(recordings, Recording(trial.title, trial.part, works, now, site.spec, observed, site.backup))

    is_needless = verdict.cure in _DATA_CURES and not trial.damages_data
    before &= site.working_parts()
    site.run(nodes, trial.fix)
    is_worse = False
    if verdict.commands and not is_needless:
        site.follow(verdict.commands)
        time.sleep(2)
        is_worse = not eventually(lambda: site.working_parts() >= before, _CURE_S)
    cured = eventually(site.is_whole, _CURE_S) and site.works(_CURE_S) if trial.is_curable else None
    site.reset(() if trial.damages_data else nodes, reboots=trial.moves_data)
    lost = site.writer.lost()
    for name in lost:
        del site.writer.acknowledged[name]
    is_false = verdict.cause == "healthy" and not works
    named = _where_named(verdict, trial.part)
    return Score(trial.title, works, verdict.cause, named, is_false, is_needless, is_worse, cured, len(lost))


def _cause(site: Site, trial: Trial, nodes: Nodes) -> None:
    if isinstance(trial.cause, str):
        site.run(nodes, trial.cause)
    else:
        trial.cause(site)
    if trial.reboots:
        site.reboot(nodes)
    time.sleep(_ONSET_S)
    eventually(site.is_whole, _ONSET_S)


def _where_named(verdict: Diagnosis, part: str) -> str:
    if verdict.cause != "healthy" and re.search(part, "\n".join((verdict.summary, *verdict.evidence))):
        return "cause"
    return "note" if re.search(part, "\n".join(verdict.notes)) else "no"
