"""The simulation's share of `make test`: fixed seeds, written lives, and the stories of faults that it once found."""

import ast
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from simulation.runner import Result, never_occurred, replay, run_seed
from simulation.shrink import shrink
from simulation.story import Story
from simulation.tables import EVENTS, RULES, Rule, Violations
from simulation.world.world import World

FOLDER = Path(__file__).parent
# Each group has to reach the rarer restores.
_SEEDS = ((-3, -1, 2, 4, 6, 11), pytest.param((-2, 1, 3, 5, 7, 9), marks=pytest.mark.exhaustive))
_TWO_BACKUPS = ("setup prod-1 keep=2", "days-pass prod-1 days=2")


def _assert_no_violations(result: Result, hint: str = "") -> None:
    names = ", ".join(each.name for each in result.violations)
    assert not names, "\n".join([f"breaks {names}", *([hint] if hint else result.log)])


def _play(*lines: str) -> Result:
    story = Story.parse("\n".join(lines))
    result = replay(story)
    _assert_no_violations(result)
    assert result.story == story, "some steps were not possible"
    return result


@pytest.mark.parametrize("path", sorted((FOLDER / "lives").glob("*.story")), ids=lambda path: path.stem)
def test_a_life_that_puts_a_promise_to_the_test_breaks_no_rule(path: Path) -> None:
    _play(path.read_text())


def test_streamed_backups_and_those_after_a_cut_stream_are_restored() -> None:
    result = _play(
        "setup prod-1 hosts=3 keep=3 streams=1",
        "back-up prod-1",
        "write prod-1",
        *(f"script-fails prod-1 script=snapshot host={host}" for host in (1, 2, 3)),
        "back-up prod-1",
        "recover-as-advised prod-1 what=etcd-crashes minutes=5",
        "days-pass prod-1 days=4",
    )
    assert result.counts["streamed backup"] > 1
    assert result.counts["backup after a failed stream"] >= 1
    assert (result.counts["restore succeeded"], result.counts["backup failed"]) == (1, 0)


@pytest.mark.parametrize("allow", ["none", "healthy", "unsaved"])
@pytest.mark.parametrize("meanwhile", dict.fromkeys(EVENTS["approve-late"].choices["meanwhile"]))
def test_nothing_that_precedes_a_late_approval_breaks_a_rule(meanwhile: str, allow: str) -> None:
    _play(*_TWO_BACKUPS, f"approve-late prod-1 meanwhile={meanwhile} minutes=20 allow={allow}")


@pytest.mark.parametrize("meanwhile", EVENTS["resume-late"].choices["meanwhile"])
@pytest.mark.parametrize("script", EVENTS["resume-late"].choices["script"])
def test_nothing_that_precedes_a_resume_breaks_a_rule(script: str, meanwhile: str) -> None:
    _play(*_TWO_BACKUPS, f"resume-late prod-1 script={script} meanwhile={meanwhile}")


@pytest.mark.parametrize("days", [0, pytest.param(2, marks=pytest.mark.exhaustive)])
@pytest.mark.parametrize("imports", EVENTS["reinstalled-with-a-snapshot"].choices["imports"])
def test_no_order_of_imports_locks_the_workers_out_unasked(imports: str, days: int) -> None:
    _play(
        "setup prod-1 keys=1",
        f"days-pass prod-1 days={days}",
        f"reinstalled-with-a-snapshot prod-1 imports={imports}",
        "days-pass prod-1 days=9",
    )


@pytest.mark.exhaustive
@pytest.mark.parametrize("log", [0, 1])
@pytest.mark.parametrize("source", ["advised", "latest"])
@pytest.mark.parametrize(
    ("outage", "meanwhile"),
    [
        *((each, "nothing") for each in EVENTS["copies-differ"].choices["outage"]),
        ("newest-is-unreachable", "node-returns"),
        *(("disks-are-lost", each) for each in EVENTS["copies-differ"].choices["meanwhile"] if each != "nothing"),
    ],
)
def test_no_outage_before_or_after_the_plan_loses_a_write_unseen(
    outage: str, meanwhile: str, source: str, log: int
) -> None:
    _play(
        f"setup prod-1 hosts=3 log={log}",
        "days-pass prod-1 days=1",
        f"copies-differ prod-1 outage={outage} meanwhile={meanwhile} source={source}",
    )


@pytest.mark.parametrize(("backups", "catalogue"), [(1, "kept"), (3, "lost")])
@pytest.mark.parametrize("host", EVENTS["member-is-silently-corrupt"].choices["host"])
@pytest.mark.parametrize("then", EVENTS["member-is-silently-corrupt"].choices["then"])
def test_no_restore_spreads_a_value_that_a_comparison_refuted(
    then: str, host: str, backups: int, catalogue: str
) -> None:
    result = _play(
        "setup prod-1 hosts=3",
        "days-pass prod-1 days=1",
        f"member-is-silently-corrupt prod-1 host={host} backups={backups} catalogue={catalogue} then={then}",
    )
    assert result.counts["restore succeeded"] == 1


@pytest.mark.parametrize("seeds", _SEEDS, ids=lambda seeds: ",".join(map(str, seeds)))
def test_no_sequence_of_events_breaks_a_rule(seeds: tuple[int, ...]) -> None:
    counts: Counter[str] = Counter()
    for seed in seeds:
        result = run_seed(seed)
        _assert_no_violations(result, f"to shrink its story: make simulate SEED={seed}")
        counts += result.counts
    assert counts["restore after a late approval"], "choose other seeds"
    assert counts["restore of 3 nodes"], "choose other seeds"


def test_every_event_and_fault_occurs() -> None:
    """A dozen seeds cannot be relied on for that: any change to the engine or the events changes their stories."""
    counts: Counter[str] = Counter()
    for path in sorted(FOLDER.glob("*tour.story")):
        result = replay(Story.parse(path.read_text()))
        _assert_no_violations(result)
        counts += result.counts
    assert never_occurred(counts) == []


@pytest.mark.exhaustive
@pytest.mark.parametrize("path", sorted((FOLDER / "stories").glob("*.story")), ids=lambda path: path.stem)
def test_a_story_that_once_broke_a_rule_no_longer_does(path: Path) -> None:
    _play(path.read_text())


@pytest.fixture
def no_removals_allowed() -> Iterator[str]:
    def check(world: World, **_: object) -> Violations:
        yield "removal", "something is removed"

    RULES["removal"].append(Rule(0, check))
    yield "rule0-removal"
    RULES["removal"].pop()


def test_a_failure_shrinks_to_a_short_story_that_replays_the_same_way(no_removals_allowed: str) -> None:
    steps = (
        "write prod-1",
        "back-up prod-1 turns=3",
        "minutes-pass prod-1 minutes=240",
        "back-up prod-1",
        "wipe prod-1",
    )
    story = Story.parse("\n".join(("setup prod-1 bumps=0 slow=1", *steps)))
    short = shrink(story, no_removals_allowed)
    assert str(short.story) == "setup prod-1\nback-up prod-1\nback-up prod-1\n"
    assert replay(Story.parse(str(short.story)), no_removals_allowed).log == short.log


@pytest.mark.parametrize("file", ["model.py", "log_model.py", "retention_model.py", "world/etcd.py"])
def test_the_model_shares_no_code_with_holdfast(file: str) -> None:
    nodes = [*ast.walk(ast.parse((FOLDER / file).read_text()))]
    modules = {node.module or "" for node in nodes if isinstance(node, ast.ImportFrom)}
    modules |= {name.name for node in nodes if isinstance(node, ast.Import) for name in node.names}
    ours = {each for each in modules if each.startswith(("holdfast", "builders", "simulation"))}
    assert ours <= {
        "simulation.log_model",
        "simulation.retention_model",
        "simulation.world.etcd",
        "builders.bolt_writer",
        "builders.wal_writer",
    }


@pytest.mark.parametrize("seed", [8, *(pytest.param(each, marks=pytest.mark.exhaustive) for each in (24, 40))])
def test_every_sixteenth_seed_finds_and_undoes_a_deletion(seed: int) -> None:
    result = run_seed(seed)
    _assert_no_violations(result)
    assert any("--before-deletion" in line for line in result.log)
