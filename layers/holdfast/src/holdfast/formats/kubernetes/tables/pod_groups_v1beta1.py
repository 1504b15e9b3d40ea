"""Overrides for workloads and pod groups since Kubernetes 1.37. (Source: `k8s.io/api/scheduling/v1beta1`.)"""

MESSAGES = """
WorkloadSpec
    1 controllerRef:ControllerReference  2 podGroupTemplates?[]:PodGroupTemplate
    3 compositePodGroupTemplates[]:CompositePodGroupTemplate

PodGroupTemplate
    1 name!  2 schedulingPolicy:PodGroupSchedulingPolicy  3 schedulingConstraints?:PodGroupSchedulingConstraints
    4 resourceClaims[]:PodGroupResourceClaim  5 disruptionMode:DisruptionMode  6 priorityClassName  7 priority!:int
    8 preemptionPolicy!

CompositePodGroupTemplate
    1 name!  2 schedulingPolicy:CompositeSchedulingPolicy  3 schedulingConstraints:PodGroupSchedulingConstraints
    4 disruptionMode:DisruptionMode  5 priorityClassName  6 priority!:int  7 preemptionPolicy!
    8 podGroupTemplates[]:PodGroupTemplate  9 compositePodGroupTemplates[]:CompositePodGroupTemplate

CompositeSchedulingPolicy
    1 basic:Empty  2 gang:CompositeGangSchedulingPolicy

CompositeGangSchedulingPolicy
    1 minGroupCount!:int

DisruptionMode
    1 single:Empty  2 all:Empty

PodGroupSpec
    1 parentCompositePodGroupName!  2 workloadRef:PodGroupWorkloadReference  3 schedulingPolicy:PodGroupSchedulingPolicy
    4 schedulingConstraints:PodGroupSchedulingConstraints  5 resourceClaims[]:PodGroupResourceClaim
    6 disruptionMode:DisruptionMode  7 priorityClassName  8 priority!:int  9 preemptionPolicy!

PodGroupWorkloadReference
    1 workloadName!  2 templateName!
"""
