"""Reading the access file. Only the audit trail shows whether a missing one was lost."""

from holdfast.errors import RefusedError
from holdfast.models.access import AccessSpec
from holdfast.models.audit import ACCESS
from holdfast.runs.audit.recording import expected_subjects
from holdfast.runs.services import Services


def checked_access(services: Services) -> AccessSpec | None:
    """Return the access file, or None if the installation never had one.

    Fails closed: raises RefusedError `access_denied` if the file is lost, and a storage error if that is unknown.
    """
    access = services.access.get()
    if access is None and expected_subjects(services, ACCESS):
        raise RefusedError(
            "access_denied",
            "this installation had an access file, but it is missing from the table",
            hint="Bring it back: holdfast recover. Or store it again: holdfast access apply -f FILE",
        )
    return access
