"""Display names for jobs and for the states of a restore step. The values appear in JSON, so they are fixed."""

from holdfast.models.run import Job

JOB_NAMES: dict[Job, str] = {
    "backup": "backup",
    "restore": "restore",
    "replace-member": "member replacement",
    "restore-quorum": "quorum restore",
    "restore-objects": "object restore",
    "approve-csrs": "certificate approval",
}
STATE_LABELS = {
    "at work": "running",
    "going back": "rolling back",
    "taken back": "rolled back",
    "not taken back": "not rolled back",
}
