"""Requests that the planner for individually restored members refuses."""

import pytest

from builders.restore_shapes import NOW, Shape, observed_cluster, spec
from holdfast.distributions import planner_of
from holdfast.errors import RefusedError
from holdfast.models.restore import ChangeRequest


def test_quorum_restore_is_refused_without_a_vendor_script() -> None:
    request = ChangeRequest(cluster="prod-1", quorum=True)
    with pytest.raises(RefusedError) as refused:
        planner_of("kubeadm").findings(spec(Shape()), observed_cluster(Shape()), None, request, NOW)
    assert refused.value.code == "mode_unsupported"
    assert "holdfast restore run prod-1 --quorum" in refused.value.hint
