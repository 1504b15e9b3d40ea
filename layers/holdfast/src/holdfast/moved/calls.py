"""Functions whose parameters changed, and how to convert the arguments of earlier releases.

On import, each function gets a wrapper that recognizes and converts old-style calls. Other calls are unchanged.
"""

import importlib
import warnings
from collections.abc import Callable, Mapping, Sequence
from functools import partial, update_wrapper
from types import ModuleType
from typing import Any, NamedTuple

type Arguments = dict[str, Any]


class Former(NamedTuple):
    """A former signature and its conversion.

    In `parameters`, a trailing `=` marks a parameter with a default. `convert` returns either the new arguments by
    name, or a tuple of all positional arguments. Parameters that no longer exist are dropped.
    """

    parameters: str
    convert: Callable[[Arguments], Arguments | tuple[str, ...]]


def _distribution(driver: str) -> Any:
    return importlib.import_module("holdfast.distributions").distribution_of(driver)


def distribution_on(survey_or_layout: Any) -> Any:
    """Return the distribution of a node survey or an etcd layout. The first release had only OpenShift and kubeadm."""
    openshift = (
        getattr(survey_or_layout, "openshift", None) or getattr(survey_or_layout, "namespace", "") == "openshift-etcd"
    )
    return _distribution("openshift" if openshift else "kubeadm")


def _why_unusable(survey: Any, expected_bytes: int) -> str:
    return str(distribution_on(survey).why_unusable(survey, expected_bytes))


def _unusable(old: Arguments) -> Arguments:
    largest = max((status.db_size for status in old["etcd"].statuses), default=0)
    reasons = {survey.node: _why_unusable(survey, largest) for survey in old["surveys"] if survey.etcd}
    return {"unusable": {node: reason for node, reason in reasons.items() if reason}}


def _bundle_arguments(old: Arguments) -> Arguments:
    survey, files = old["survey"], old["files"]
    bundle = files.bundle_of(survey.node) if files else None
    return {"bundle": bundle, "bundled_pods": old["driver"].assumed_facts(survey, "").pods if bundle else ()}


def _script(old: Arguments) -> Arguments:
    name = old["script"].removeprefix("restore/openshift/")
    folder = "restore/" if name != old["script"] else "functions/" if name in _FUNCTION_FILES else ""
    return {"name": f"openshift/{folder}{name}"}


_FUNCTION_FILES = ("openshift", "openshift_restore")


def _with_functions(old: Arguments) -> tuple[str, ...]:
    """Convert a former OpenShift script name to its current name, followed by the function files that it needs."""
    module = importlib.import_module("holdfast.distributions.openshift.distribution")
    return tuple(getattr(module, old["script"].removeprefix("openshift_").upper()))


def _renamed(former: str, name: str) -> Former:
    return Former(former, lambda old: {name: old[former]})


def _with_cluster_driver(parameters: str) -> Former:
    return Former(parameters, lambda old: {"driver": _distribution(old["spec"].driver)})


def _with_host_releases(parameters: str) -> Former:
    return Former(parameters, lambda old: {"releases": _distribution("openshift").releases(old["surveys"])})


# Keyed by module, then by function or method.
CALLS: Mapping[str, Mapping[str, Former]] = {
    "holdfast.distributions": {"distribution_of": _renamed("name", "driver")},
    "holdfast.engine.backups.backup": {
        "open_run": Former("services run", lambda old: {"spec": old["services"].clusters.get(old["run"].cluster_id)})
    },
    "holdfast.engine.nodes.observe": {
        "ClusterObservation.__init__": Former("self etcd findings surveys nodes", _unusable)
    },
    "holdfast.engine.restore.records.step_states": {
        "past_no_return": Former("plan journal", lambda old: {"entries": old["journal"]})
    },
    "holdfast.node": {
        "runbook_functions": _renamed("driver", "distribution"),
        "program": Former("script", _with_functions),
        "script": Former("script", _script),
        "survey": Former("script", _with_functions),
    },
    "holdfast.planning.backups.backup_plan": {
        "apply_force": Former("findings", lambda _: {"codes": _distribution("openshift").forceable_codes})
    },
    "holdfast.planning.etcdctl": {
        "facts_command": Former("layout", lambda old: {"access": distribution_on(old["layout"]).access(old["layout"])}),
        "queries": Former(
            "layout", lambda old: {"etcdctl": partial(distribution_on(old["layout"]).etcdctl, old["layout"])}
        ),
    },
    "holdfast.planning.restores.approvals.four_eyes": {"person_name": _renamed("arn", "name")},
    "holdfast.planning.restores.plan.member_planner": {
        "MemberPlanner.__init__": Former("self", lambda _: {"driver": _distribution("kubeadm")})
    },
    "holdfast.planning.restores.plan.members": {
        "member_report": Former(
            "spec observed now file_backups=", lambda old: {"planner": _distribution(old["spec"].driver).planner}
        )
    },
    "holdfast.planning.node_facts": {
        "unusable_nodes": Former("surveys expected_bytes", lambda _: {"why_unusable": _why_unusable})
    },
    "holdfast.planning.restores.checks.replace_findings": {
        "replacement_findings": _with_cluster_driver("spec observed node request now")
    },
    "holdfast.planning.restores.plan.replace_plan": {
        "plan_replacement": _with_cluster_driver("spec observed node request")
    },
    "holdfast.planning.restores.checks.restore_backup_checks": {
        "check_bundles": _with_cluster_driver("spec observed backup request"),
        "check_certificates": _with_cluster_driver("spec observed backup request now"),
        "check_expiries": Former("expiries now", lambda _: {"hint": _distribution("kubeadm").renewal_hint}),
    },
    "holdfast.planning.restores.checks.restore_findings": {
        "restore_findings": _with_cluster_driver("spec observed backup request now")
    },
    "holdfast.planning.restores.execution.restore_nodes": {
        "task_node": Former("driver survey facts files", _bundle_arguments)
    },
    "holdfast.planning.restores.execution.restore_plan": {
        "plan_restore": _with_cluster_driver("spec observed backup request")
    },
    "holdfast.planning.restores.inspection.observed_cluster": {
        "cluster_from_backup": Former("driver backup", lambda old: {"assumed_facts": old["driver"].assumed_facts})
    },
    "holdfast.planning.runbooks.runbook": {
        "runbook": Former("plan buckets=", lambda old: {"text": _distribution(old["plan"].driver).runbook})
    },
    "holdfast.planning.backups.version_watch": {
        "check_version": _with_host_releases("surveys last"),
        "reported_release": _with_host_releases("surveys"),
    },
}


def _has_class(name: str, value: Any) -> bool:
    """Match by class name, because importing the class would load half of Holdfast."""
    return any(each.__name__ == name for each in type(value).__mro__)


# Tests that recognize an old-style call by an argument's value, keyed by former parameter name. Each returns True if
# the value is meant for the former parameter, not for the parameter that now has its position.
_FORMER_VALUES: Mapping[str, Callable[[Any], bool]] = {
    "buckets": lambda value: value is None or _has_class("Buckets", value),
    "driver": lambda value: _has_class("Distribution", value),
    "layout": lambda value: _has_class("EtcdLayout", value),
    "script": lambda value: value in _FUNCTION_FILES or str(value).startswith(("openshift_", "restore/openshift/")),
    "spec": lambda value: _has_class("ClusterSpec", value),
    "surveys": lambda value: isinstance(value, Sequence) and any(_has_class("NodeSurvey", each) for each in value),
}


def accept_former[**P, R](function: Callable[P, R], former: Former) -> Callable[P, R]:
    """Wrap the function so that it also accepts its former arguments."""
    names = [each.removesuffix("=") for each in former.parameters.split()]
    required = {each for each in former.parameters.split() if not each.endswith("=")}
    code = getattr(function, "__wrapped__", function).__code__  # a cached function wraps another
    current = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    # The position of the first parameter that changed, and that parameter's former name ("" if it is new).
    position, former_name = next(
        (position, name) for position, name in enumerate((*names, "")) if name != current[position]
    )

    def former_arguments(args: Sequence[Any], named: Arguments) -> Arguments | None:
        """Return the former arguments by name, or None if the call uses the current signature."""
        given = dict(zip(names, args, strict=False)) | named
        if position < len(args) or current[position] in named:
            value = args[position] if position < len(args) else given.pop(current[position])
            if not _FORMER_VALUES.get(former_name, lambda _: False)(value):
                return None
            given[former_name] = value
        return given if required <= given.keys() and len(args) <= len(names) else None

    def call(*args: P.args, **named: P.kwargs) -> R:
        old = former_arguments(args, named)
        if old is None:
            return function(*args, **named)
        warnings.warn(f"{function.__qualname__} now takes {', '.join(current)}", DeprecationWarning, stacklevel=2)
        new: Any = former.convert(old)
        if isinstance(new, tuple):
            return function(*new)  # type: ignore[call-arg]
        kept: Any = {name: value for name, value in old.items() if name in current or name not in names}
        return function(**kept | new)  # type: ignore[call-arg]

    return update_wrapper(call, function)


def wrap_calls(module: ModuleType) -> None:
    """Let the changed functions of a module accept their former arguments."""
    for name, former in CALLS.get(module.__name__, {}).items():
        owner, _, method = name.rpartition(".")
        holder = getattr(module, owner) if owner else module
        setattr(holder, method, accept_former(getattr(holder, method), former))
