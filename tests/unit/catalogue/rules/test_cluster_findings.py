"""Which of a backup's warnings about its cluster raise an alarm."""

from holdfast.catalogue.rules.cluster_findings import warning_findings
from holdfast.models.backup import ClusterWarning


def test_only_a_degraded_cluster_raises_an_alarm() -> None:
    levels = {"corrupt_alarm": "refuse", "database_near_quota": "warn", "restore_limited": "info"}
    warnings = [ClusterWarning(code=code, text=code) for code in levels]
    assert {finding.code: finding.level for finding in warning_findings(warnings, "today")} == levels
