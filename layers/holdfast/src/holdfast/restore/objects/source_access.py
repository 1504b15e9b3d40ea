"""The right to copy objects into another namespace or cluster, which discloses their Secrets to its users.

The requester proves it as for --reveal, by writing an audit record. The run then looks for that record, so that an
execution started in the AWS console needs the same right.

With `--into`, the run, its approval and the four-eyes rule belong to the target, and no Secret is sent to the target
before the approval. `-A` and patterns leave out `kube-*` and `openshift*`, except in a whole cluster.
"""

import hashlib

from holdfast.common.naming import reveal_key
from holdfast.errors import InvalidInputError, RefusedError
from holdfast.models.restore import ChangeRequest
from holdfast.objects.reveal import record_reveal
from holdfast.objects.rules.summary import cli_arguments
from holdfast.runs.services import Services


def record_source_access(services: Services, request: ChangeRequest, run_id: str) -> None:
    """Write the audit record for a run that is about to start. Raises RefusedError `reveal_denied`."""
    if request.objects and request.objects.from_cluster and request.target:
        hint = f"Merge the point first, and pass its backup: POST /clusters/{request.objects.from_cluster}/points"
        raise InvalidInputError("input_invalid", "a restore into another cluster needs a backup id", hint=hint)
    if (objects := request.objects) and objects.is_copy:
        source, into = (
            objects.from_cluster or request.cluster,
            f" --into {request.cluster}" * bool(objects.from_cluster),
        )
        subject, backup = f"the Secrets of {cli_arguments(objects)}{into}", request.backup or "continuous log"
        record_reveal(
            services,
            source,
            backup,
            subject,
            caller=request.requested_by,
            tag=_tag(request, run_id),
            is_for_other_cluster=bool(objects.from_cluster),
        )


def require_source_access(services: Services, request: ChangeRequest, run_id: str) -> None:
    """Raise RefusedError `reveal_denied` unless there is a record for exactly this run and request."""
    if not (request.objects and request.objects.is_copy):
        return
    source = request.objects.from_cluster or request.cluster
    folder, _, name = reveal_key(source, services.clock(), _tag(request, run_id)).rpartition("/")
    if not any(each.key.endswith(name[name.index("-") :]) for each in services.reader.list(f"{folder}/")):
        raise RefusedError(
            "reveal_denied",
            f"the copy discloses Secrets of {source}, and no audit record permits that",
            hint="Start the run with holdfast object restore, or through the HTTP API.",
        )


def _tag(request: ChangeRequest, run_id: str) -> str:
    if request.target:  # the run adds the backup once it has merged the point
        request = request.model_copy(update={"backup": None})
    return hashlib.sha256(f"{run_id} {request.model_dump_json()}".encode()).hexdigest()
