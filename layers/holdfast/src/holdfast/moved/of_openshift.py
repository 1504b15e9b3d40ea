"""Wrappers for former functions that had OpenShift logic built in. That logic is now in the OpenShift distribution."""

import importlib
from typing import Any

from holdfast.moved.calls import distribution_on

_DISTRIBUTION = importlib.import_module("holdfast.distributions.openshift.distribution")
_ETCDCTL = importlib.import_module("holdfast.planning.etcdctl")
_NODE_REQUIREMENTS = importlib.import_module("holdfast.planning.backups.node_requirements")
_RefusedError = importlib.import_module("holdfast.errors").RefusedError


def access(layout: Any) -> dict[str, str]:
    found: dict[str, str] = distribution_on(layout).access(layout)
    return found


def argv(layout: Any, *arguments: str) -> tuple[str, ...]:
    found: tuple[str, ...] = distribution_on(layout).etcdctl(layout, *arguments)
    return found


def lacks_room(survey: Any, expected_bytes: int, **requirements: Any) -> str:
    """Check free space. On OpenShift, the vendor's script writes to Holdfast's work directory."""
    return str(
        _NODE_REQUIREMENTS.disk_space_problem(
            survey, expected_bytes, **{"beside_data": survey.openshift is None} | requirements
        )
    )


def why_unusable(survey: Any, expected_bytes: int, **requirements: Any) -> str:
    """Return why a node is unusable. Distributions pass `requirements` (planning/backups/node_requirements.py)."""
    why = _NODE_REQUIREMENTS.why_unusable if requirements else distribution_on(survey).why_unusable
    return str(why(survey, expected_bytes, **requirements))


class OpenShiftDriver(_DISTRIBUTION.OpenShift):  # type: ignore[misc, name-defined]
    def certificates(self, survey: Any) -> tuple[str, ...]:
        return tuple(self.restore_facts(survey).values["certificates"].split("\n"))

    def restore_steps(self, task: Any) -> Any:
        raise _refused(task.nodes[0].node if task.nodes else "")

    def replace_steps(self, task: Any) -> Any:
        raise _refused(task.node.node)


def _refused(where: str) -> Exception:
    error: Exception = _RefusedError(
        "driver_unsupported",
        f"{where}: OpenShift's members are not restored or replaced one by one",
        hint="`holdfast restore plan` and `holdfast member replace` follow the vendor's procedure on OpenShift.",
    )
    return error
