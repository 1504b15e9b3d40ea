"""Steps whose script runs in several rounds. After each round, the distribution decides whether and how to continue.

Every decision is recorded in the run's journal, so the step picks up where it left off after a crash, a resume or a
redrive.
"""

from dataclasses import dataclass
from typing import Any

# The variables that a round may set for the next one. The journal is not signed, and nodes run the script as root, so a
# record must not be able to set any other, such as PATH or one of the plan's.
ROUND_VARIABLES = frozenset(
    {"approve", "after", "pause_s", "began", "quiet_since", "count", "configmaps", "old_server"}
)


@dataclass(frozen=True)
class Round:
    """The decision after a round.

    `report` is the report to record in the journal. `values` are the extra variables for the next round, or None if the
    step is done.
    """

    report: dict[str, Any]
    values: dict[str, str] | None
