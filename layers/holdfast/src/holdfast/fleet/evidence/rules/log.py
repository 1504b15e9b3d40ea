"""Work out when a cluster's continuous log could not recover it.

A time counts as recoverable only if a survey shows it in a range, and none shows it in a gap. Each backup stores a
survey, so a gap is still reported after its log has expired, and so is a time of which nothing is known.

While a cluster has continuous backup and it is not paused, every second is expected to be recoverable.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from holdfast.common.timeouts import MAX_LAG
from holdfast.models.evidence import LogEvidence, Period, UnrecoverablePeriod
from holdfast.models.log_status import LogProof, LogSurvey

type _Interval = tuple[datetime, datetime]


@dataclass(frozen=True)
class LogRecords:
    """The proofs of the period and just after it, and the log as it is now."""

    proofs: Sequence[LogProof] = ()
    survey: LogSurvey | None = None


def log_evidence(enabled: Sequence[Period], records: LogRecords, period: Period, now: datetime) -> LogEvidence | None:
    """Return None unless continuous backup was enabled in the period. `enabled` is not clipped to the period."""
    expected = [(max(each.start, period.start), min(each.end, period.end)) for each in enabled]
    expected = [(start, end) for start, end in expected if start < end]
    if not expected:
        return None
    surveys = [*filter(None, (*(proof.survey for proof in records.proofs), records.survey))]
    disproved = [*_failed_proofs(records.proofs)]
    known = [*disproved, *_surveyed_gaps(surveys)]
    ranges = ((each.start, each.end) for survey in surveys for each in survey.ranges)
    recoverable = _subtract(_union(ranges), _union((gap.start, gap.end) for gap in known))
    # A failed proof gets a row of its own, even if it follows another gap.
    gaps = _subtract(_subtract(expected, recoverable), sorted((each.start, each.start) for each in disproved))
    first_range = recoverable[0][0] if recoverable else None
    proofs = [proof for proof in records.proofs if proof.taken_at in period]
    return LogEvidence(
        enabled=tuple(Period(start=start, end=end) for start, end in expected),
        gaps=tuple(
            UnrecoverablePeriod(start=start, end=end, reason=_reason((start, end), known, enabled, first_range))
            for start, end in gaps
            if start < now - MAX_LAG or end < period.end  # the newest writes are still to be captured
        ),
        longest_lag_s=max((proof.lag_s for proof in proofs if proof.lag_s is not None), default=None),
        proofs=tuple(proof.model_copy(update={"survey": None}) for proof in proofs),
    )


def _failed_proofs(proofs: Iterable[LogProof]) -> Iterator[UnrecoverablePeriod]:
    for proof in proofs:
        if proof.result in ("mismatch", "damaged") and proof.base_taken_at:
            yield UnrecoverablePeriod(start=proof.base_taken_at, end=proof.taken_at, reason=proof.result)


def _surveyed_gaps(surveys: Iterable[LogSurvey]) -> Iterator[UnrecoverablePeriod]:
    gaps = {(gap.start, gap.end or survey.at, gap.reason): None for survey in surveys for gap in survey.gaps}
    return (UnrecoverablePeriod(start=start, end=end, reason=reason) for start, end, reason in gaps)


def _reason(
    gap: _Interval, known: Sequence[UnrecoverablePeriod], enabled: Sequence[Period], first_range: datetime | None
) -> str:
    start, end = gap
    is_before_first_backup = end == first_range and any(each.start == start for each in enabled)
    reasons = (each.reason for each in known if each.start < end and start < each.end)
    return next(reasons, "first" if is_before_first_backup else "unknown")


def _union(intervals: Iterable[_Interval]) -> list[_Interval]:
    joined: list[_Interval] = []
    for start, end in sorted(intervals):
        if joined and start <= joined[-1][1]:
            joined[-1] = joined[-1][0], max(joined[-1][1], end)
        else:
            joined.append((start, end))
    return joined


def _subtract(intervals: Iterable[_Interval], others: Sequence[_Interval]) -> list[_Interval]:
    """Return the parts of `intervals` outside `others`. Both are sorted and do not overlap themselves."""
    parts: list[_Interval] = []
    for first, last in intervals:
        start = first
        for low, high in others:
            if low < last and start < high:
                parts += [(start, low)] if start < low else []
                start = high
        parts += [(start, last)] if start < last else []
    return parts
