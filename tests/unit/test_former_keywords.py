"""Parameters, fields and services that were renamed still work under the names that a release gave them."""

import copy
import dataclasses
import inspect
import pickle
from datetime import UTC, datetime
from importlib import import_module
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock, patch

import pytest

from builders.restore_shapes import KUBEADM, NOW, Shape, one_down, spec
from holdfast.chat.blocks import Button
from holdfast.engine import optional_services
from holdfast.models.command import Command
from holdfast.moved.parameters import PARAMETERS
from holdfast.planning import naming
from holdfast.planning.restores.plan.members import member_report
from holdfast.planning.schedules.firings import parse_expression
from holdfast.settings import Settings
from holdfast.transports.memory import MemoryTransport
from holdfast.wiring import AwsServices

MIDNIGHT = datetime(2026, 11, 20, tzinfo=UTC)


def untyped(value: object) -> Any:
    """Hide a value from mypy, which knows only the current names."""
    return value


def test_every_former_keyword_maps_to_a_current_parameter() -> None:
    for location, functions in PARAMETERS.items():
        for name, renamed in functions.items():
            target: Any = import_module(location)
            for part in name.split("."):
                target = getattr(target, part)
            if isinstance(target, type):
                target = target.__new__ if issubclass(target, tuple) else untyped(target).__init__
            current = inspect.signature(target.__wrapped__).parameters.keys()
            assert current >= set(renamed.values()), f"{location}:{name}"
            assert current.isdisjoint(renamed), f"{location}:{name}"
            assert inspect.signature(target).parameters.keys() >= renamed.keys(), f"{location}:{name}"


def test_function_accepts_a_former_keyword() -> None:
    with pytest.warns(DeprecationWarning, match="scheduled_run_id: when is schedule_key now"):
        run_id = untyped(naming.scheduled_run_id)("prod-1", MIDNIGHT, when="watch")
    assert run_id == naming.scheduled_run_id("prod-1", MIDNIGHT, schedule_key="watch")
    assert run_id != naming.scheduled_run_id("prod-1", MIDNIGHT)


def test_wrapped_function_can_be_pickled() -> None:
    assert pickle.loads(pickle.dumps(naming.scheduled_run_id)) is naming.scheduled_run_id  # noqa: S301 - our own data


def test_method_accepts_a_former_keyword() -> None:
    hourly = untyped(parse_expression("cron(0 * * * ? *)", "UTC"))
    with pytest.warns(DeprecationWarning, match="most is limit now"):
        assert hourly.count(MIDNIGHT, MIDNIGHT.replace(hour=12), most=3) == 3


def test_former_keyword_works_in_a_call_of_the_first_release() -> None:
    cluster, observed = spec(Shape()), one_down(Shape())
    with pytest.warns(DeprecationWarning, match=" now"):
        report = untyped(member_report)(spec=cluster, seen=observed, now=NOW)
    assert report == member_report(KUBEADM.planner, cluster, observed, NOW)


def test_dataclass_field_keeps_its_former_name() -> None:
    with pytest.warns(DeprecationWarning, match="stay_s is poll_wait_s now"):
        command = untyped(Command)(script="true", timeout_s=5, stay_s=3)
    assert command.poll_wait_s == 3
    with pytest.warns(DeprecationWarning, match="stay_s is poll_wait_s now"):
        assert dataclasses.replace(command, stay_s=4).stay_s == 4


def test_named_tuple_field_keeps_its_former_name() -> None:
    with pytest.warns(DeprecationWarning, match="sure is confirmation now"):
        button = untyped(Button)("Abort", "abort", "run-1", sure="Abort the run?")
    assert button == Button("Abort", "abort", "run-1", confirmation="Abort the run?")
    with pytest.warns(DeprecationWarning, match="sure is confirmation now"):
        assert button._replace(sure="Really?").sure == "Really?"
    with pytest.warns(DeprecationWarning, match="sure is confirmation now"):
        assert copy.replace(button, sure="Really?").confirmation == "Really?"


def test_pickle_with_a_former_field_keeps_its_value() -> None:
    old = Command(script="true", timeout_s=5)
    vars(old)["stay_s"] = vars(old).pop("poll_wait_s") + 3
    assert pickle.loads(pickle.dumps(old)) == Command(script="true", timeout_s=5, poll_wait_s=3)  # noqa: S301


def test_override_under_a_former_name_is_called_and_can_call_its_base() -> None:
    calls = []

    class Current(AwsServices):
        def pin_storage(self, spec: Any) -> None:  # noqa: ARG002
            calls.append("base")

    with pytest.warns(DeprecationWarning, match="keep_to is pin_storage now"):

        class Former(Current):
            def keep_to(self, spec: Any) -> None:
                calls.append("override")
                untyped(super()).keep_to(spec)

    class Unrelated(Former):
        pass

    with pytest.warns(DeprecationWarning, match="keep_to is pin_storage now"):
        optional_services.pin_storage(Unrelated(Settings.from_outputs({}), Mock()), spec(Shape()))
    assert calls == ["override", "base"]


def test_override_of_a_former_field_is_refused() -> None:
    with pytest.raises(TypeError, match="stay_s is poll_wait_s now"):
        type("Patient", (Command,), {"stay_s": 30})


def test_patch_of_an_instance_by_a_former_name_takes_effect_and_is_undone() -> None:
    services = AwsServices(Settings.from_outputs({}), Mock())
    with pytest.warns(DeprecationWarning, match="keep_to"), patch.object(services, "keep_to") as pin:
        optional_services.pin_storage(services, spec(Shape()))
    pin.assert_called_once()
    assert services.pin_storage is not pin


def test_assignment_to_a_former_attribute_sets_the_current_one() -> None:
    transport = MemoryTransport(["n1"], program=Mock())
    with pytest.warns(DeprecationWarning, match="looks is polls now"):
        untyped(transport).looks = 7
    assert transport.polls == 7


def test_custom_services_may_use_the_former_names() -> None:
    pinned: list[object] = []
    services = untyped(SimpleNamespace(changes="restores", retaining="retain", postman="sender", keep_to=pinned.append))
    optional_services.pin_storage(services, spec(Shape()))
    assert pinned == [spec(Shape())]
    assert untyped(optional_services.restore_executions(services)) == "restores"
    assert untyped(optional_services.retention_function(services)) == "retain"
    assert untyped(optional_services.webhook_sender(services)) == "sender"
