"""Workloads and pod groups, for gang scheduling. (Source: `k8s.io/api/scheduling/v1alpha2`.)"""

MESSAGES = """
Workload
    1 metadata:ObjectMeta  2 spec:WorkloadSpec

WorkloadSpec
    1 controllerRef:ControllerReference  2 podGroupTemplates?[]:PodGroupTemplate

ControllerReference
    1 apiGroup  2 kind!  3 name!

PodGroupTemplate
    1 name!  2 schedulingPolicy:PodGroupSchedulingPolicy  3 schedulingConstraints?:PodGroupSchedulingConstraints
    4 resourceClaims[]:PodGroupResourceClaim  5 disruptionMode!  6 priorityClassName  7 priority!:int

PodGroupSchedulingPolicy
    1 basic:Empty  2 gang:GangSchedulingPolicy

GangSchedulingPolicy
    1 minCount!:int

PodGroupSchedulingConstraints
    1 topology[]:TopologyConstraint

TopologyConstraint
    1 key!

PodGroupResourceClaim
    1 name!  2 resourceClaimName!  3 resourceClaimTemplateName!

PodGroup
    1 metadata:ObjectMeta  2 spec:PodGroupSpec  3 status:PodGroupStatus

PodGroupSpec
    1 podGroupTemplateRef?:PodGroupTemplateReference  2 schedulingPolicy:PodGroupSchedulingPolicy
    3 schedulingConstraints:PodGroupSchedulingConstraints  4 resourceClaims[]:PodGroupResourceClaim  5 disruptionMode!
    6 priorityClassName  7 priority!:int

PodGroupTemplateReference
    1 workload?:WorkloadPodGroupTemplateReference

WorkloadPodGroupTemplateReference
    1 workloadName!  2 podGroupTemplateName!

PodGroupStatus
    1 conditions[]:Condition  2 resourceClaimStatuses[]:PodGroupResourceClaimStatus

PodGroupResourceClaimStatus
    1 name!  2 resourceClaimName!
"""
