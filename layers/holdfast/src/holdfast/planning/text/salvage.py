"""Describe a salvage, for plans, imports and `snapshot salvage`."""

from holdfast.models.salvage import SalvageReport


def salvage_source(report: SalvageReport) -> str:
    if not report.member:
        return f"{report.base}, at revision {report.revision}"
    if report.last_index < report.first_index:
        return f"{report.base}, at revision {report.revision}, to which the log of {report.member} adds nothing"
    return (
        f"the write-ahead log of {report.member}, entries {report.first_index} to {report.last_index}, replayed onto "
        f"{report.base}: from revision {report.base_revision} to {report.revision}"
    )


def salvage_loss(report: SalvageReport) -> str:
    if report.gap:
        return f"any writes after revision {report.revision}: {report.gap}"
    return "no acknowledged write: the replay reached the end of the log"
