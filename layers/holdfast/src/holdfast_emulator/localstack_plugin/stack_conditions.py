"""Let a stack update switch conditional resources on and off, as `--parameter HttpApi=yes` does.

LocalStack 4.14.0 evaluates each expression for both the old and the new stack, and fails on a reference to a resource
that exists in only one of them, or on selecting from a parameter that is empty in one of them. It also never deletes a
resource whose condition has become false.
"""

from typing import Any

# The value of a reference on the side of the update where the resource does not exist. It is never deployed.
_ABSENT = "absent"


def install() -> None:
    from localstack.services.cloudformation.engine.v2.change_set_model_preproc import ChangeSetModelPreproc as Evaluator

    attribute, reference = Evaluator._resolve_attribute, Evaluator._resolve_reference
    visit_resources, select = Evaluator.visit_node_resources, Evaluator.visit_node_intrinsic_function_fn_select

    def resolve_attribute(evaluator: Any, arguments: str | list[str], select_before: bool) -> Any:
        name = arguments.partition(".")[0] if isinstance(arguments, str) else arguments[0]
        if _switch(evaluator, name) == ("on" if select_before else "off"):
            return _ABSENT
        return attribute(evaluator, arguments, select_before)

    def resolve_reference(evaluator: Any, logical_id: str) -> Any:
        delta = reference(evaluator, logical_id)
        if switch := _switch(evaluator, logical_id):
            setattr(delta, "before" if switch == "on" else "after", _ABSENT)
        return delta

    def visit_switched_off_too(evaluator: Any, node_resources: Any) -> None:
        visit_resources(evaluator, node_resources)
        for resource in node_resources.resources:
            if _switch(evaluator, resource.name) == "off":
                evaluator.visit(resource)

    def select_where_set(evaluator: Any, node: Any) -> Any:
        arguments = evaluator.visit(node.arguments)
        sides = arguments.before, arguments.after
        if not all(isinstance(side, list) for side in sides) or sum(values == [""] for _, values in sides) != 1:
            return select(evaluator, node)
        before, after = (_ABSENT if values == [""] else values[int(index)] for index, values in sides)
        return type(arguments)(before=before, after=after)

    Evaluator.visit_node_intrinsic_function_fn_select = select_where_set
    Evaluator._resolve_attribute = resolve_attribute
    Evaluator._resolve_reference = resolve_reference
    Evaluator.visit_node_resources = visit_switched_off_too


def _switch(evaluator: Any, name: str) -> str | None:
    """Return "on" or "off" if `name` is a resource whose condition the update changes."""
    resources = evaluator._change_set.update_model.node_template.resources.resources
    condition = next((each.condition_reference for each in resources if each.name == name), None)
    if not condition:
        return None
    delta = evaluator._resolve_resource_condition_reference(condition)
    if delta.before is False and delta.after is not False:
        return "on"
    return "off" if delta.after is False and delta.before is True else None
