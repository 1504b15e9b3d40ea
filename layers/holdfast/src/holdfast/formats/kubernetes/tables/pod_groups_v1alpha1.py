"""Overrides for Workloads stored by Kubernetes 1.35. (Source: `k8s.io/api/scheduling/v1alpha1`.)"""

MESSAGES = """
WorkloadSpec
    1 controllerRef:ControllerReference  2 podGroups?[]:PodGroup

PodGroup
    1 name!  3 policy:PodGroupPolicy

PodGroupPolicy
    2 basic:Empty  3 gang:GangSchedulingPolicy
"""
