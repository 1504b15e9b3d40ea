"""The step that keeps a run from starting a second copy of a cluster that still runs on other machines."""

from collections.abc import Iterable

from holdfast.common.timeouts import TIMEOUT_MARGIN_S
from holdfast.models.restore import ChangePhase, NodeCommand, RestoreStep
from holdfast.restore.execution.rules.data_steps import unless_empty


def check_alone_step(commands: Iterable[NodeCommand], phase: ChangePhase) -> RestoreStep | None:
    """The distribution supplies the old URLs, and the paths of the certificates in its unpacked bundle."""
    return unless_empty(
        RestoreStep(
            name="check-alone",
            phase=phase,
            title="Check that the old machines no longer serve this cluster",
            script="check_alone",
            commands=tuple(commands),
            timeout_s=TIMEOUT_MARGIN_S,
            done_when="no server with a certificate of this cluster responds at the old addresses",
            undo="forget_new",
        )
    )
