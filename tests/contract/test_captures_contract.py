"""Contract for the state of continuous captures: in memory, and in DynamoDB (on moto)."""

from builders.services import START
from builders.states import State
from holdfast.models.continuous import CaptureState


def _at(serial: int, revision: int, cluster: str = "prod-1") -> CaptureState:
    timeline = "20261120T154300Z-start-1a2b3c"
    return CaptureState(
        cluster_id=cluster, serial=serial, timeline=timeline, revision=revision, chain="0" * 64, until=START
    )


def test_only_one_of_two_captures_advances_the_state(state: State) -> None:
    results = [state.captures.advance(_at(*each)) for each in ((2, 5), (1, 10), (1, 11), (2, 20), (2, 21), (4, 40))]

    assert results == [False, True, False, True, False, False]
    assert state.captures.get("prod-1") == _at(2, 20)


def test_states_are_listed_and_removed_per_cluster(state: State) -> None:
    state.captures.advance(_at(1, 10))
    state.captures.advance(_at(1, 20, "prod-2"))
    for _ in range(2):
        state.captures.remove("prod-1")

    assert state.captures.get("prod-1") is None
    assert state.captures.all() == {"prod-2": _at(1, 20, "prod-2")}
