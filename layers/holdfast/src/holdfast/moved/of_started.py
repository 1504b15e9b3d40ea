"""The former way to tell a stored poll's stage. Each stage in engine/restore/stages now recognizes its own."""

from enum import Enum, auto
from typing import Any


class Stage(Enum):
    CHOOSING_SOURCE = auto()
    MERGING = auto()
    PLANNING = auto()
    COPYING_FILES = auto()
    BACKING_UP = auto()
    PREPARING = auto()


def stage_of(request: Any, poll: Any) -> Stage:
    if poll and poll.preparing:
        return Stage.PREPARING
    if poll and poll.emergency:
        return Stage.BACKING_UP
    if poll and poll.copies:
        return Stage.COPYING_FILES
    if (request.names_no_source or request.quorum) and not (poll and poll.source):
        return Stage.CHOOSING_SOURCE
    return Stage.MERGING if poll is None or poll.merging else Stage.PLANNING
