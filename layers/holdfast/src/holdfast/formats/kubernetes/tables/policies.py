"""Disruption budgets, classes, drivers and leases.

(Source: `k8s.io/api`: policy/v1, scheduling/v1, storage/v1, node/v1, coordination/v1; v1beta1 has the same fields.)
"""

MESSAGES = """
PodDisruptionBudget
    1 metadata:ObjectMeta  2 spec:PodDisruptionBudgetSpec  3 status:PodDisruptionBudgetStatus

PodDisruptionBudgetSpec
    1 minAvailable!:intstr  2 selector:LabelSelector  3 maxUnavailable!:intstr  4 unhealthyPodEvictionPolicy!

PodDisruptionBudgetStatus
    1 observedGeneration:int  2 disruptedPods{}:time  3 disruptionsAllowed!:int  4 currentHealthy!:int
    5 desiredHealthy!:int  6 expectedPods!:int  7 conditions[]:Condition

PriorityClass
    1 metadata:ObjectMeta  2 value!:int  3 globalDefault:bool  4 description  5 preemptionPolicy!

RuntimeClass
    1 metadata:ObjectMeta  2 handler!  3 overhead:Overhead  4 scheduling:Scheduling

Overhead
    1 podFixed{}:quantity

Scheduling
    1 nodeSelector{}  2 tolerations[]:Toleration

Lease
    1 metadata:ObjectMeta  2 spec:LeaseSpec

LeaseSpec
    1 holderIdentity!  2 leaseDurationSeconds!:int  3 acquireTime!:microtime  4 renewTime!:microtime
    5 leaseTransitions!:int  6 strategy!  7 preferredHolder!

LeaseCandidate
    1 metadata:ObjectMeta  2 spec:LeaseCandidateSpec

LeaseCandidateSpec
    1 leaseName!  2 pingTime!:microtime  3 renewTime!:microtime  4 binaryVersion!  5 emulationVersion  6 strategy

StorageClass
    1 metadata:ObjectMeta  2 provisioner!  3 parameters{}  4 reclaimPolicy!  5 mountOptions[]
    6 allowVolumeExpansion!:bool  7 volumeBindingMode!  8 allowedTopologies[]:TopologySelectorTerm

TopologySelectorTerm
    1 matchLabelExpressions[]:TopologySelectorLabelRequirement

TopologySelectorLabelRequirement
    1 key!  2 values?[]

VolumeAttributesClass
    1 metadata:ObjectMeta  2 driverName!  3 parameters{}

VolumeAttachment
    1 metadata:ObjectMeta  2 spec:VolumeAttachmentSpec  3 status:VolumeAttachmentStatus

VolumeAttachmentSpec
    1 attacher!  2 source:VolumeAttachmentSource  3 nodeName!

VolumeAttachmentSource
    1 persistentVolumeName!  2 inlineVolumeSpec:PersistentVolumeSpec

VolumeAttachmentStatus
    1 attached!:bool  2 attachmentMetadata{}  3 attachError:VolumeError  4 detachError:VolumeError

VolumeError
    1 time!:time  2 message  3 errorCode!:int

CSIDriver
    1 metadata:ObjectMeta  2 spec:CSIDriverSpec

CSIDriverSpec
    1 attachRequired!:bool  2 podInfoOnMount!:bool  3 volumeLifecycleModes[]  4 storageCapacity!:bool  5 fsGroupPolicy!
    6 tokenRequests[]:TokenRequest  7 requiresRepublish!:bool  8 seLinuxMount!:bool
    9 nodeAllocatableUpdatePeriodSeconds!:int  10 serviceAccountTokenInSecrets!:bool
    11 preventPodSchedulingIfMissing!:bool

TokenRequest
    1 audience!  2 expirationSeconds!:int

CSINode
    1 metadata:ObjectMeta  2 spec:CSINodeSpec  3 status:CSINodeStatus

CSINodeStatus
    1 storageHealth[]:StorageHealth

StorageHealth
    1 name!  2 healthConditions[]:StorageHealthCondition

StorageHealthCondition
    1 status!  2 reason!  3 message  4 accessMode!  5 volumeMode!  6 lastTransitionTime!:time

CSINodeSpec
    1 drivers?[]:CSINodeDriver

CSINodeDriver
    1 name!  2 nodeID!  3 topologyKeys?[]  4 allocatable:VolumeNodeResources

VolumeNodeResources
    1 count!:int

CSIStorageCapacity
    1 metadata:ObjectMeta  2 nodeTopology:LabelSelector  3 storageClassName!  4 capacity:quantity
    5 maximumVolumeSize:quantity
"""
