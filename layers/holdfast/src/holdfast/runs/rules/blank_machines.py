"""Decide whether a machine is blank, or has joined a cluster."""

import re

from holdfast.models.node import NodeSurvey

_KUBECONFIG = re.compile(r"/etc/kubernetes/[^/]+\.conf")


def has_joined(survey: NodeSurvey) -> bool:
    """Return whether the machine's kubelet has a cluster's credentials."""
    return bool(survey.node_name or survey.kubelet_files or any(map(_KUBECONFIG.fullmatch, survey.bundle_paths)))


def is_blank(survey: NodeSurvey) -> bool:
    """Return whether a machine has neither a control plane nor a kubelet that has joined a cluster."""
    return survey.topology == "none" and not has_joined(survey)
