"""The core group, apart from pods and volumes. (Source: `k8s.io/api/core/v1`.)"""

MESSAGES = """
Namespace
    1 metadata:ObjectMeta  2 spec:NamespaceSpec  3 status:NamespaceStatus

NamespaceSpec
    1 finalizers[]

NamespaceStatus
    1 phase  2 conditions[]:NamespaceCondition

NamespaceCondition
    1 type!  2 status!  4 lastTransitionTime!:time  5 reason  6 message

ConfigMap
    1 metadata:ObjectMeta  2 data{}  3 binaryData{}:bytes  4 immutable!:bool

Secret
    1 metadata:ObjectMeta  2 data{}:bytes  3 type  4 stringData{}  5 immutable!:bool

ServiceAccount
    1 metadata:ObjectMeta  2 secrets[]:ObjectReference  3 imagePullSecrets[]:LocalObjectReference
    4 automountServiceAccountToken!:bool

Service
    1 metadata:ObjectMeta  2 spec:ServiceSpec  3 status:ServiceStatus

ServiceSpec
    1 ports[]:ServicePort  2 selector{}  3 clusterIP  4 type  5 externalIPs[]  7 sessionAffinity  8 loadBalancerIP
    9 loadBalancerSourceRanges[]  10 externalName  11 externalTrafficPolicy  12 healthCheckNodePort:int
    13 publishNotReadyAddresses:bool  14 sessionAffinityConfig:SessionAffinityConfig  15 ipFamily!  16 topologyKeys[]
    17 ipFamilyPolicy!  18 clusterIPs[]  19 ipFamilies[]  20 allocateLoadBalancerNodePorts!:bool  21 loadBalancerClass!
    22 internalTrafficPolicy!  23 trafficDistribution!

ServicePort
    1 name  2 protocol  3 port!:int  4 targetPort!:intstr  5 nodePort:int  6 appProtocol!

SessionAffinityConfig
    1 clientIP:ClientIPConfig

ClientIPConfig
    1 timeoutSeconds!:int

ServiceStatus
    1 loadBalancer:LoadBalancerStatus  2 conditions[]:Condition

LoadBalancerStatus
    1 ingress[]:LoadBalancerIngress

LoadBalancerIngress
    1 ip  2 hostname  3 ipMode!  4 ports[]:PortStatus

PortStatus
    1 port!:int  2 protocol!  3 error!

Endpoints
    1 metadata:ObjectMeta  2 subsets[]:EndpointSubset

EndpointSubset
    1 addresses[]:EndpointAddress  2 notReadyAddresses[]:EndpointAddress  3 ports[]:EndpointPort

EndpointAddress
    1 ip!  2 targetRef:ObjectReference  3 hostname  4 nodeName!

EndpointPort
    1 name  2 port!:int  3 protocol  4 appProtocol!

ReplicationController
    1 metadata:ObjectMeta  2 spec:ReplicationControllerSpec  3 status:ReplicationControllerStatus

ReplicationControllerSpec
    1 replicas!:int  2 selector{}  3 template:PodTemplateSpec  4 minReadySeconds:int

ReplicationControllerStatus
    1 replicas!:int  2 fullyLabeledReplicas:int  3 observedGeneration:int  4 readyReplicas:int  5 availableReplicas:int
    6 conditions[]:ReplicationControllerCondition

ReplicationControllerCondition
    1 type!  2 status!  3 lastTransitionTime!:time  4 reason  5 message

LimitRange
    1 metadata:ObjectMeta  2 spec:LimitRangeSpec

LimitRangeSpec
    1 limits?[]:LimitRangeItem

LimitRangeItem
    1 type!  2 max{}:quantity  3 min{}:quantity  4 default{}:quantity  5 defaultRequest{}:quantity
    6 maxLimitRequestRatio{}:quantity

ResourceQuota
    1 metadata:ObjectMeta  2 spec:ResourceQuotaSpec  3 status:ResourceQuotaStatus

ResourceQuotaSpec
    1 hard{}:quantity  2 scopes[]  3 scopeSelector:ScopeSelector

ScopeSelector
    1 matchExpressions[]:ScopedResourceSelectorRequirement

ScopedResourceSelectorRequirement
    1 scopeName!  2 operator!  3 values[]

ResourceQuotaStatus
    1 hard{}:quantity  2 used{}:quantity

Event
    1 metadata:ObjectMeta  2 involvedObject:ObjectReference  3 reason  4 message  5 source:EventSource
    6 firstTimestamp!:time  7 lastTimestamp!:time  8 count:int  9 type  10 eventTime!:microtime  11 series:EventSeries
    12 action  13 related:ObjectReference  14 reportingComponent!  15 reportingInstance!

EventSource
    1 component  2 host

EventSeries
    1 count:int  2 lastObservedTime!:microtime  3 state

Node
    1 metadata:ObjectMeta  2 spec:NodeSpec  3 status:NodeStatus

NodeSpec
    1 podCIDR  2 externalID  3 providerID  4 unschedulable:bool  5 taints[]:Taint  6 configSource:NodeConfigSource
    7 podCIDRs[]  8 podPreemptionPolicy:NodePodPreemptionPolicy

NodePodPreemptionPolicy
    1 disableResizePreemption[]

NodeConfigSource
    2 configMap:ConfigMapNodeConfigSource

ConfigMapNodeConfigSource
    1 namespace!  2 name!  3 uid  4 resourceVersion  5 kubeletConfigKey!

Taint
    1 key!  2 value  3 effect!  4 timeAdded!:time

NodeStatus
    1 capacity{}:quantity  2 allocatable{}:quantity  3 phase  4 conditions[]:NodeCondition  5 addresses[]:NodeAddress
    6 daemonEndpoints:NodeDaemonEndpoints  7 nodeInfo:NodeSystemInfo  8 images[]:ContainerImage  9 volumesInUse[]
    10 volumesAttached[]:AttachedVolume  11 config:NodeConfigStatus  12 runtimeHandlers[]:NodeRuntimeHandler
    13 features:NodeFeatures  14 declaredFeatures[]

NodeConfigStatus
    1 assigned:NodeConfigSource  2 active:NodeConfigSource  3 lastKnownGood:NodeConfigSource  4 error

NodeCondition
    1 type!  2 status!  3 lastHeartbeatTime!:time  4 lastTransitionTime!:time  5 reason  6 message

NodeAddress
    1 type!  2 address!

NodeDaemonEndpoints
    1 kubeletEndpoint:DaemonEndpoint

DaemonEndpoint
    1 Port!:int

NodeSystemInfo
    1 machineID!  2 systemUUID!  3 bootID!  4 kernelVersion!  5 osImage!  6 containerRuntimeVersion!  7 kubeletVersion!
    8 kubeProxyVersion!  9 operatingSystem!  10 architecture!  11 swap:NodeSwapStatus  12 runningInUserNamespace!:bool

NodeSwapStatus
    1 capacity!:int

ContainerImage
    1 names?[]  2 sizeBytes:int

AttachedVolume
    1 name!  2 devicePath!

NodeRuntimeHandler
    1 name!  2 features:NodeRuntimeHandlerFeatures

NodeRuntimeHandlerFeatures
    1 recursiveReadOnlyMounts!:bool  2 userNamespaces!:bool

NodeFeatures
    1 supplementalGroupsPolicy!:bool

RangeAllocation
    1 metadata:ObjectMeta  2 range!  3 data?:bytes
"""
