"""The states of the drill state machine.

etcd and kube-apiserver listen on loopback, require a client certificate made for this drill, and inherit no AWS
credentials. The API server cannot reach the webhooks and aggregated APIs configured in the restored data.

The restore time covers the download, `etcdutl snapshot restore`, and the time until etcd has started and serves reads.
"""

from pathlib import Path

from holdfast.catalogue.drill_records import find_record, sign_record, write_record
from holdfast.catalogue.rules.drill_record_key import drill_id_of_execution
from holdfast.common.text.failure import error_of
from holdfast.errors import InvalidInputError, TransientError
from holdfast.fleet.drills.drill import Runner, run_drill
from holdfast.fleet.drills.progress import DrillProgress
from holdfast.models.drill import DrillEvent, DrillRecord, DrillRequest
from holdfast.models.run import CaughtError, ErrorInfo
from holdfast.runs.services import Services

RETRIES = 2  # as in statemachine/drill.asl.json
# The Lambda function has a 900 s timeout and 10 GiB of disk. A drill needs time to clean up, and space for two copies
# of the database.
TIMEOUT_S = 840
MAX_SIZE = 4 << 30


def handle_event(
    services: Services,
    request: DrillRequest,
    event: DrillEvent,
    work_dir: Path,
    search_path: tuple[Path, ...],
    runner_name: str = "lambda",
) -> DrillRecord:
    """Run an attempt, or record that the last attempt ended without a result."""
    drill_id = drill_id_of_execution(request.cluster, event.execution, event.started_at)
    if event.error is None:
        runner = Runner(
            name=runner_name,
            work_dir=work_dir,
            search_path=search_path,
            timeout_s=TIMEOUT_S,
            max_size=MAX_SIZE,
            attempt=event.retries + 1,
            will_retry=event.retries < RETRIES,
        )
        return run_drill(services, request, drill_id, runner)
    if record := find_record(services.reader, request.cluster, drill_id):
        return record
    error = _error_of(event.error)
    if error.code in ("cluster_unknown", "cluster_lost"):
        raise InvalidInputError(error.code, error.message, hint=error.hint)
    progress = DrillProgress(services.clock, request, drill_id)
    progress.update(started_at=event.started_at, attempt=event.retries + 1)
    record = sign_record(services.signing, progress.finish(error))
    write_record(services.writer, record)
    return record


def _error_of(caught: CaughtError) -> ErrorInfo:
    error = error_of(caught.name, caught.cause)
    if error.code == "function_killed":
        return ErrorInfo.of(TransientError("drill_killed", "the drill function was killed or ran out of memory"))
    if error.code in ("function_timeout", "phase_timeout"):
        return ErrorInfo.of(TransientError("drill_timeout", "the drill function timed out"))
    return error
