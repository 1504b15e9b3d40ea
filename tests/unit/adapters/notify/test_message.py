"""The text of the notification about a run."""

import pytest

from builders.messages import mentions
from builders.runs import failed, succeeded
from holdfast.adapters.notify.message import body, detail_type, subject
from holdfast.models.run import ErrorInfo


def test_success_reports_what_was_stored_and_verified() -> None:
    text = body(succeeded(warnings=("etcd 3.5.1 is prone to corruption",)))

    assert mentions(text.splitlines()[0], "recurring backup", "prod-1", "succeeded", "stored", "and verified")
    for line in (
        "Size:    433.1 MB database, 47.2 MB stored",
        "Time:    3.1 s snapshot, 2.2 s verification",
        "Content: revision 77, 1234 keys",
        f"SHA-256: {'ab' * 32}",
        "Warning: etcd 3.5.1 is prone to corruption",
        "Backup:  20261120T120000Z-r-1a2b3c",
        "Run:     prod-1-20261120T120000Z-r-1a2b3c",
        "Started: 2026-11-20 12:00:00 UTC",
        "Ended:   2026-11-20 12:00:42 UTC",
    ):
        assert line in text.splitlines()


def test_failure_reports_the_phase_the_reason_and_the_hint() -> None:
    lines = body(failed()).splitlines()

    assert lines[0] == "The recurring backup of prod-1 failed."
    assert lines[2:5] == ["Code:    etcd_unreachable", "Reason:  no member answers", "To do:   check the network"]
    assert "Phase:   Snapshot" in lines
    assert not [line for line in lines if line.startswith("Size:")]


def test_refusal_is_reported_without_an_invented_hint() -> None:
    outcome = failed(status="refused", error=ErrorInfo(code="lease_held", family="refused", message="busy"))

    assert "was refused by a guardrail." in body(outcome)
    assert "To do:" not in body(outcome)


def test_run_without_a_backup_has_no_backup_line() -> None:
    assert "Backup:" not in body(failed(backup_id=None))


def test_long_reason_is_truncated() -> None:
    outcome = failed(error=ErrorInfo(code="odd", family="permanent", message="x" * 300_000))

    assert len(body(outcome)) < 3000
    assert " …" in body(outcome)


def test_subject_names_the_cluster_the_status_and_the_code() -> None:
    assert subject(succeeded()) == "Holdfast: backup of prod-1 succeeded"
    assert subject(failed()) == "Holdfast: backup of prod-1 failed (etcd_unreachable); fix the cause"


@pytest.mark.parametrize("code", ["c" * 200, "größe\nzwei\x7f"])
def test_subject_is_valid_for_sns(code: str) -> None:
    line = subject(failed(code=code, cluster_id="c" * 48))

    assert len(line) <= 100
    assert all(" " <= char <= "~" for char in line)


@pytest.mark.parametrize(
    ("status", "expected"), [("succeeded", "Succeeded"), ("failed", "Failed"), ("refused", "Refused")]
)
def test_event_is_named_after_the_status(status: str, expected: str) -> None:
    assert detail_type(succeeded(status=status)) == f"Holdfast Backup {expected}"


def test_a_run_that_waits_for_approval_has_not_ended() -> None:
    text = body(succeeded().model_copy(update={"job": "restore", "status": "running"}))
    assert mentions(text, "waiting for approval")
    assert "Ended:" not in text
