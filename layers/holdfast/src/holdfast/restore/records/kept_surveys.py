"""The surveys from which a plan was made. After an immediate approval, the gate only has the nodes confirm them.

They merely save time: without them, the gate surveys the nodes again. The file also has the nodes'
certificate authorities, which the gate compares. Release 0.7 could not read a plan that had them.
"""

import logging

from pydantic import Field

from holdfast.errors import HoldfastError, TransientError
from holdfast.models.base import StoredModel
from holdfast.models.node import NodeSurvey
from holdfast.models.restore import ChangeRun
from holdfast.models.run import RunRecord
from holdfast.restore.records.run_state import load_and_check_hash, put_with_hash
from holdfast.runs.services import Services

_NAME = "surveys.json"
_LOG = logging.getLogger(__name__)


class KeptSurveys(StoredModel):
    surveys: tuple[NodeSurvey, ...] = ()
    authorities: dict[str, tuple[str, ...]] = Field(default_factory=dict)


def store_surveys(
    services: Services,
    run: ChangeRun,
    surveys: tuple[NodeSurvey, ...],
    authorities: dict[str, tuple[str, ...]] | None = None,
) -> None:
    """Raises the store's errors only if there are `authorities`, which the gate cannot find out later."""
    kept = KeptSurveys(surveys=surveys, authorities=authorities or {})
    try:
        put_with_hash(services, run, _NAME, kept.model_dump_json().encode())
    except HoldfastError as error:
        if authorities:
            raise
        _LOG.warning("warning: the surveys of %s were not stored: %s", run.run_id, error)


def find_surveys(services: Services, run: ChangeRun, record: RunRecord) -> KeptSurveys:
    """Return an empty result if there are none, or if they are not those whose hash the record has.

    Raises TransientError, so that a brief outage of the store does not skip the comparison of the authorities.
    """
    if _NAME not in record.bound:
        return KeptSurveys()
    try:
        return KeptSurveys.model_validate_json(load_and_check_hash(services, run, _NAME, record))
    except TransientError:
        raise
    except HoldfastError as error:
        _LOG.warning("warning: the surveys of %s were not read: %s", run.run_id, error)
        return KeptSurveys()
