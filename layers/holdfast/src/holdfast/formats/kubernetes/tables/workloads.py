"""Controllers of pods. (Source: `k8s.io/api/apps/v1`, `batch/v1`; a CronJob of `batch/v1beta1` has the same fields.)"""

MESSAGES = """
Deployment
    1 metadata:ObjectMeta  2 spec:DeploymentSpec  3 status:DeploymentStatus

DeploymentSpec
    1 replicas!:int  2 selector?:LabelSelector  3 template:PodTemplateSpec  4 strategy:DeploymentStrategy
    5 minReadySeconds:int  6 revisionHistoryLimit!:int  7 paused:bool  8 rollbackTo:RollbackConfig
    9 progressDeadlineSeconds!:int

RollbackConfig
    1 revision:int

DeploymentStrategy
    1 type  2 rollingUpdate:RollingUpdate

RollingUpdate
    1 maxUnavailable!:intstr  2 maxSurge!:intstr

DeploymentStatus
    1 observedGeneration:int  2 replicas:int  3 updatedReplicas:int  4 availableReplicas:int  5 unavailableReplicas:int
    6 conditions[]:DeploymentCondition  7 readyReplicas:int  8 collisionCount!:int  9 terminatingReplicas!:int

DeploymentCondition
    1 type!  2 status!  4 reason  5 message  6 lastUpdateTime!:time  7 lastTransitionTime!:time

WorkloadCondition
    1 type!  2 status!  3 lastTransitionTime!:time  4 reason  5 message

StatefulSet
    1 metadata:ObjectMeta  2 spec:StatefulSetSpec  3 status:StatefulSetStatus

StatefulSetSpec
    1 replicas!:int  2 selector?:LabelSelector  3 template:PodTemplateSpec
    4 volumeClaimTemplates[]:PersistentVolumeClaim  5 serviceName!  6 podManagementPolicy
    7 updateStrategy:StatefulSetUpdateStrategy  8 revisionHistoryLimit!:int  9 minReadySeconds:int
    10 persistentVolumeClaimRetentionPolicy:StatefulSetClaimRetentionPolicy  11 ordinals:StatefulSetOrdinals

StatefulSetUpdateStrategy
    1 type  2 rollingUpdate:RollingUpdateStatefulSet

RollingUpdateStatefulSet
    1 partition!:int  2 maxUnavailable!:intstr

StatefulSetClaimRetentionPolicy
    1 whenDeleted  2 whenScaled

StatefulSetOrdinals
    1 start!:int

StatefulSetStatus
    1 observedGeneration:int  2 replicas!:int  3 readyReplicas:int  4 currentReplicas:int  5 updatedReplicas:int
    6 currentRevision  7 updateRevision  9 collisionCount!:int  10 conditions[]:WorkloadCondition
    11 availableReplicas!:int

DaemonSet
    1 metadata:ObjectMeta  2 spec:DaemonSetSpec  3 status:DaemonSetStatus

DaemonSetSpec
    1 selector?:LabelSelector  2 template:PodTemplateSpec  3 updateStrategy:DeploymentStrategy  4 minReadySeconds:int
    6 revisionHistoryLimit!:int

DaemonSetStatus
    1 currentNumberScheduled!:int  2 numberMisscheduled!:int  3 desiredNumberScheduled!:int  4 numberReady!:int
    5 observedGeneration:int  6 updatedNumberScheduled:int  7 numberAvailable:int  8 numberUnavailable:int
    9 collisionCount!:int  10 conditions[]:WorkloadCondition

ReplicaSet
    1 metadata:ObjectMeta  2 spec:ReplicaSetSpec  3 status:ReplicaSetStatus

ReplicaSetSpec
    1 replicas!:int  2 selector?:LabelSelector  3 template:PodTemplateSpec  4 minReadySeconds:int

ReplicaSetStatus
    1 replicas!:int  2 fullyLabeledReplicas:int  3 observedGeneration:int  4 readyReplicas:int  5 availableReplicas:int
    6 conditions[]:WorkloadCondition  7 terminatingReplicas!:int

ControllerRevision
    1 metadata:ObjectMeta  2 data!:json  3 revision!:int

Job
    1 metadata:ObjectMeta  2 spec:JobSpec  3 status:JobStatus

JobSpec
    1 parallelism!:int  2 completions!:int  3 activeDeadlineSeconds!:int  4 selector:LabelSelector
    5 manualSelector!:bool  6 template:PodTemplateSpec  7 backoffLimit!:int  8 ttlSecondsAfterFinished!:int
    9 completionMode!  10 suspend!:bool  11 podFailurePolicy:PodFailurePolicy
    12 backoffLimitPerIndex!:int  13 maxFailedIndexes!:int  14 podReplacementPolicy!  15 managedBy!
    16 successPolicy:SuccessPolicy  17 scheduling:JobSchedulingConfiguration

JobSchedulingConfiguration
    1 schedulingPolicy:PodGroupSchedulingPolicy  2 schedulingConstraints:PodGroupSchedulingConstraints
    3 disruptionMode:DisruptionMode  4 resourceClaims[]:PodGroupResourceClaim

PodFailurePolicy
    1 rules?[]:PodFailurePolicyRule

PodFailurePolicyRule
    1 action!  2 onExitCodes:PodFailurePolicyOnExitCodes  3 onPodConditions[]:PodFailurePolicyOnPodConditions

PodFailurePolicyOnExitCodes
    1 containerName!  2 operator!  3 values?[]:int

PodFailurePolicyOnPodConditions
    1 type!  2 status!

SuccessPolicy
    1 rules?[]:SuccessPolicyRule

SuccessPolicyRule
    1 succeededIndexes!  2 succeededCount!:int

JobStatus
    1 conditions[]:JobCondition  2 startTime!:time  3 completionTime!:time  4 active:int  5 succeeded:int  6 failed:int
    7 completedIndexes  8 uncountedTerminatedPods:UncountedTerminatedPods  9 ready!:int  10 failedIndexes!
    11 terminating!:int

JobCondition
    1 type!  2 status!  3 lastProbeTime!:time  4 lastTransitionTime!:time  5 reason  6 message

UncountedTerminatedPods
    1 succeeded[]  2 failed[]

CronJob
    1 metadata:ObjectMeta  2 spec:CronJobSpec  3 status:CronJobStatus

CronJobSpec
    1 schedule!  2 startingDeadlineSeconds!:int  3 concurrencyPolicy  4 suspend!:bool  5 jobTemplate:JobTemplateSpec
    6 successfulJobsHistoryLimit!:int  7 failedJobsHistoryLimit!:int  8 timeZone!

JobTemplateSpec
    1 metadata:ObjectMeta  2 spec:JobSpec

CronJobStatus
    1 active[]:ObjectReference  4 lastScheduleTime!:time  5 lastSuccessfulTime!:time
"""
