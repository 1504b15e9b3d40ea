"""DeploymentConfigs. (Source: `github.com/openshift/api`, apps/v1.)"""

MESSAGES = """
DeploymentConfig
    1 metadata:ObjectMeta  2 spec:DeploymentConfigSpec  3 status:DeploymentConfigStatus

DeploymentConfigSpec
    1 strategy:DeploymentStrategy  2 triggers?*[]:DeploymentTriggerPolicy  3 replicas!:int  4 revisionHistoryLimit!:int
    5 test!:bool  6 paused:bool  7 selector{}  8 template:PodTemplateSpec  9 minReadySeconds:int

DeploymentStrategy
    1 type  2 customParams:CustomDeploymentStrategyParams  3 recreateParams:RecreateDeploymentStrategyParams
    4 rollingParams:RollingDeploymentStrategyParams  5 resources:ResourceRequirements  6 labels{}  7 annotations{}
    8 activeDeadlineSeconds!:int

CustomDeploymentStrategyParams
    1 image  2 environment[]:EnvVar  3 command[]

RecreateDeploymentStrategyParams
    1 timeoutSeconds!:int  2 pre:LifecycleHook  3 mid:LifecycleHook  4 post:LifecycleHook

LifecycleHook
    1 failurePolicy!  2 execNewPod:ExecNewPodHook  3 tagImages[]:TagImageHook

ExecNewPodHook
    1 command?[]  2 env[]:EnvVar  3 containerName!  4 volumes[]

TagImageHook
    1 containerName!  2 to:ObjectReference

RollingDeploymentStrategyParams
    1 updatePeriodSeconds!:int  2 intervalSeconds!:int  3 timeoutSeconds!:int  4 maxUnavailable!:intstr
    5 maxSurge!:intstr  7 pre:LifecycleHook  8 post:LifecycleHook

DeploymentConfigStatus
    1 latestVersion!:int  2 observedGeneration!:int  3 replicas!:int  4 updatedReplicas!:int  5 availableReplicas!:int
    6 unavailableReplicas!:int  7 details:DeploymentDetails  8 conditions[]:DeploymentCondition  9 readyReplicas:int

DeploymentDetails
    1 message  2 causes?[]:DeploymentCause

DeploymentCause
    1 type!  2 imageTrigger:DeploymentCauseImageTrigger

DeploymentCauseImageTrigger
    1 from:ObjectReference

DeploymentCondition
    1 type!  2 status!  3 lastTransitionTime!:time  4 reason  5 message  6 lastUpdateTime!:time

DeploymentTriggerPolicy
    1 type  2 imageChangeParams:DeploymentTriggerImageChangeParams

DeploymentTriggerImageChangeParams
    1 automatic:bool  2 containerNames[]  3 from:ObjectReference  4 lastTriggeredImage
"""
