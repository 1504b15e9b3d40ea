"""What `doctor` reports if the stack cannot diagnose a cluster in another account or region."""

import pytest

from builders.services import services_with
from builders.specs import cluster_spec
from doubles.memory_executions import MemoryFunction
from holdfast.errors import TransientError
from holdfast.runs.roles import role_findings


@pytest.mark.parametrize(
    ("code", "level"),
    [("ssm_unavailable", "refuse"), ("function_timeout", "refuse"), ("functions_unavailable", "info")],
)
def test_a_missing_route_is_a_problem_but_a_failed_call_to_the_stack_is_a_note(code: str, level: str) -> None:
    def diagnose(_payload: str) -> str:
        raise TransientError(code, "timed out")

    spec = cluster_spec(transport={"kind": "ssm", "region": "ap-southeast-2", "tags": {"cluster": "far"}})
    services = services_with(spec)
    services.diagnoses = MemoryFunction(diagnose)
    assert [(each.code, each.level) for each in role_findings(services, [spec])] == [(code, level)]
