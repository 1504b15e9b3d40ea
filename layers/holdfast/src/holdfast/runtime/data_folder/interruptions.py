"""What the next command says about a run whose process has died."""

import json

from holdfast.adapters.executions.base import ExecutionView
from holdfast.adapters.executions.sqlite import Execution
from holdfast.common.text.step_labels import JOB_NAMES
from holdfast.runs.services import Services


def describe_interruption(services: Services, execution: Execution, view: ExecutionView) -> tuple[str, ...]:
    """Return the lines for the user. There are none if the run had stored its outcome before the process died."""
    request = json.loads(view.input)
    if execution.machine == "fleet":
        clusters = " ".join(request["clusters"])
        return (f"warning: {execution.name} was interrupted. To repeat its backups: holdfast backup run {clusters}",)
    cluster = request["cluster"]
    if execution.machine == "drill":
        return (f"warning: a drill of {cluster} was interrupted. To repeat it: holdfast drill run {cluster}",)
    record = services.runs.get(cluster, request.get("resume") or request.get("abort") or execution.name)
    if record.outcome is None or record.outcome.error is None:
        return ()
    warning = f"warning: the {JOB_NAMES[record.job]} {record.run_id} was interrupted in phase {record.outcome.phase}"
    if request.get("upload"):
        file = request["upload"]["file"]
        return (f"{warning}. Import {file} again, unless it is in this list: holdfast backup list {cluster}",)
    if execution.machine == "backup":
        return (f"{warning}. To take another: holdfast backup run {cluster} --wait",)
    return warning, f"hint: {record.outcome.error.hint}"
