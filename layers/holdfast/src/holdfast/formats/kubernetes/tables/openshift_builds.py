"""BuildConfigs and Builds. (Source: `github.com/openshift/api`, build/v1.)"""

MESSAGES = """
BuildConfig
    1 metadata:ObjectMeta  2 spec:BuildConfigSpec  3 status:BuildConfigStatus

BuildConfigSpec
    1 triggers[]:BuildTriggerPolicy  2 runPolicy  3 +CommonSpec  4 successfulBuildsHistoryLimit!:int
    5 failedBuildsHistoryLimit!:int

BuildTriggerPolicy
    1 type!  2 github:WebHookTrigger  3 generic:WebHookTrigger  4 imageChange:ImageChangeTrigger
    5 gitlab:WebHookTrigger  6 bitbucket:WebHookTrigger

WebHookTrigger
    1 secret  2 allowEnv:bool  3 secretReference:SecretLocalReference

SecretLocalReference
    1 name!

ImageChangeTrigger
    1 lastTriggeredImageID  2 from:ObjectReference  3 paused:bool

CommonSpec
    1 serviceAccount  2 source:BuildSource  3 revision:SourceRevision  4 strategy:BuildStrategy  5 output:BuildOutput
    6 resources:ResourceRequirements  7 postCommit:BuildPostCommitSpec  8 completionDeadlineSeconds!:int
    9 nodeSelector?*{}  10 mountTrustedCA!:bool

BuildSource
    1 type  2 binary:BinaryBuildSource  3 dockerfile!  4 git:GitBuildSource  5 images[]:ImageSource  6 contextDir
    7 sourceSecret:LocalObjectReference  8 secrets[]:SecretBuildSource  9 configMaps[]:ConfigMapBuildSource

BinaryBuildSource
    1 asFile

GitBuildSource
    1 uri!  2 ref  3 +ProxyConfig

ProxyConfig
    3 httpProxy!  4 httpsProxy!  5 noProxy!

ImageSource
    1 from:ObjectReference  2 paths[]:ImageSourcePath  3 pullSecret:LocalObjectReference  4 as[]

ImageSourcePath
    1 sourcePath!  2 destinationDir!

SecretBuildSource
    1 secret:LocalObjectReference  2 destinationDir

ConfigMapBuildSource
    1 configMap:LocalObjectReference  2 destinationDir

SourceRevision
    1 type!  2 git:GitSourceRevision

GitSourceRevision
    1 commit  2 author:SourceControlUser  3 committer:SourceControlUser  4 message

SourceControlUser
    1 name  2 email

BuildStrategy
    1 type  2 dockerStrategy:DockerBuildStrategy  3 sourceStrategy:SourceBuildStrategy
    4 customStrategy:CustomBuildStrategy  5 jenkinsPipelineStrategy:JenkinsPipelineBuildStrategy

DockerBuildStrategy
    1 from:ObjectReference  2 pullSecret:LocalObjectReference  3 noCache:bool  4 env[]:EnvVar  5 forcePull:bool
    6 dockerfilePath  7 buildArgs[]:EnvVar  8 imageOptimizationPolicy!  9 volumes[]:BuildVolume

BuildVolume
    1 name!  2 source:BuildVolumeSource  3 mounts?[]:BuildVolumeMount

BuildVolumeSource
    1 type!  2 secret:SecretVolumeSource  3 configMap:ConfigMapVolumeSource  4 csi:CSIVolumeSource

BuildVolumeMount
    1 destinationPath!

SourceBuildStrategy
    1 from:ObjectReference  2 pullSecret:LocalObjectReference  3 env[]:EnvVar  4 scripts  5 incremental!:bool
    6 forcePull:bool  9 volumes[]:BuildVolume

CustomBuildStrategy
    1 from:ObjectReference  2 pullSecret:LocalObjectReference  3 env[]:EnvVar  4 exposeDockerSocket:bool
    5 forcePull:bool  6 secrets[]:SecretSpec  7 buildAPIVersion

SecretSpec
    1 secretSource:LocalObjectReference  2 mountPath!

JenkinsPipelineBuildStrategy
    1 jenkinsfilePath  2 jenkinsfile  3 env[]:EnvVar

BuildOutput
    1 to:ObjectReference  2 pushSecret:LocalObjectReference  3 imageLabels[]:ImageLabel

ImageLabel
    1 name!  2 value

BuildPostCommitSpec
    1 command[]  2 args[]  3 script

BuildConfigStatus
    1 lastVersion!:int  2 imageChangeTriggers[]:ImageChangeTriggerStatus

ImageChangeTriggerStatus
    1 lastTriggeredImageID  2 from:ImageStreamTagReference  3 lastTriggerTime!:time

ImageStreamTagReference
    1 namespace  2 name

Build
    1 metadata:ObjectMeta  2 spec:BuildSpec  3 status:BuildStatus

BuildSpec
    1 +CommonSpec  2 triggeredBy[]:BuildTriggerCause

BuildTriggerCause
    1 message  2 genericWebHook:CommonWebHookCause  3 githubWebHook:CommonWebHookCause
    4 imageChangeBuild:ImageChangeCause  5 gitlabWebHook:WrappedWebHookCause  6 bitbucketWebHook:WrappedWebHookCause

ImageChangeCause
    1 imageID  2 fromRef:ObjectReference

WrappedWebHookCause
    1 +CommonWebHookCause

CommonWebHookCause
    1 revision:SourceRevision  2 secret

BuildStatus
    1 phase!  2 cancelled:bool  3 reason  4 message  5 startTimestamp!:time  6 completionTimestamp!:time  7 duration:int
    8 outputDockerImageReference  9 config:ObjectReference  10 output:BuildStatusOutput  11 stages[]:StageInfo
    12 logSnippet  13 conditions[]:BuildCondition

BuildStatusOutput
    1 to:BuildStatusOutputTo

BuildStatusOutputTo
    1 imageDigest

StageInfo
    1 name  2 startTime!:time  3 durationMilliseconds:int  4 steps[]:StepInfo

StepInfo
    1 name  2 startTime!:time  3 durationMilliseconds:int

BuildCondition
    1 type!  2 status!  3 lastTransitionTime!:time  4 reason  5 message  6 lastUpdateTime!:time
"""
