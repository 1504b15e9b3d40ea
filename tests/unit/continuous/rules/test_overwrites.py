"""Which updates the timeline lists."""

import pytest

from builders.undoes import Object, obj
from holdfast.continuous.rules.changes import judge_update


def _binding(*namespaces: str) -> Object:
    subjects = [{"kind": "ServiceAccount", "name": "operator", "namespace": each} for each in namespaces]
    return obj("ClusterRoleBinding", "operator", roleRef={"name": "view"}, subjects=subjects)


@pytest.mark.parametrize(("namespaces", "effect"), [(["second"], "loss"), (["second", "first"], "")])
def test_a_binding_is_listed_if_a_subject_loses_its_role(namespaces: list[str], effect: str) -> None:
    assert judge_update(_binding("first"), _binding(*namespaces)) == effect
