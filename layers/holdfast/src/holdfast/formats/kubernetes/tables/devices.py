"""Dynamic resource allocation: classes, claims and slices. (Source: `k8s.io/api/resource`, v1beta2 and v1.)"""

MESSAGES = """
DeviceClass
    1 metadata:ObjectMeta  2 spec:DeviceClassSpec

DeviceClassSpec
    1 selectors[]:DeviceSelector  2 config[]:ClassConfig  4 extendedResourceName!

ClassConfig
    1 +DeviceConfig

DeviceConfig
    1 opaque:OpaqueConfig

OpaqueConfig
    1 driver!  2 parameters!:json

ResourceClaimTemplate
    1 metadata:ObjectMeta  2 spec:ClaimTemplate

ClaimTemplate
    1 metadata:ObjectMeta  2 spec:ClaimSpec

ResourceClaim
    1 metadata:ObjectMeta  2 spec:ClaimSpec  3 status:ClaimStatus

ClaimSpec
    1 devices:DeviceClaim

DeviceClaim
    1 requests?[]:DeviceRequest  2 constraints[]:DeviceConstraint  3 config[]:ClaimConfig

DeviceRequest
    1 name!  2 exactly:ExactRequest  3 firstAvailable[]:SubRequest

ExactRequest
    1 deviceClassName!  2 selectors[]:DeviceSelector  3 allocationMode  4 count:int  5 adminAccess!:bool
    6 tolerations[]:Toleration  7 capacity:CapacityRequests  8 derivedAttributes[]:DeviceDerivedAttribute

SubRequest
    1 name!  2 deviceClassName!  3 selectors[]:DeviceSelector  4 allocationMode  5 count:int
    6 tolerations[]:Toleration  7 capacity:CapacityRequests  8 derivedAttributes[]:DeviceDerivedAttribute

DeviceDerivedAttribute
    1 name!  2 expression!

CapacityRequests
    1 requests{}:quantity

DeviceConstraint
    1 requests[]  2 matchAttribute!  3 distinctAttribute!

ClaimConfig
    1 requests[]  2 +DeviceConfig

ClaimStatus
    1 allocation:Allocation  2 reservedFor[]:ClaimConsumer  4 devices[]:DeviceStatus

Allocation
    1 devices:AllocatedDevices  3 nodeSelector:NodeSelector  5 allocationTimestamp:time

AllocatedDevices
    1 results[]:AllocatedDevice  2 config[]:AllocatedConfig

AllocatedDevice
    1 request!  2 driver!  3 pool!  4 device!  5 adminAccess!:bool  6 tolerations[]:Toleration  7 bindingConditions[]
    8 bindingFailureConditions[]  9 shareID!  10 consumedCapacity{}:quantity  11 skipNodeOperations[]

AllocatedConfig
    1 source!  2 requests[]  3 +DeviceConfig

ClaimConsumer
    1 apiGroup  3 resource!  4 name!  5 uid!

DeviceStatus
    1 driver!  2 pool!  3 device!  4 conditions?[]:Condition  5 data:json  6 networkData:NetworkData  7 shareID!

NetworkData
    1 interfaceName  2 ips[]  3 hardwareAddress

ResourceSlice
    1 metadata:ObjectMeta  2 spec:ResourceSliceSpec

ResourceSliceSpec
    1 driver!  2 pool:ResourcePool  3 nodeName!  4 nodeSelector:NodeSelector  5 allNodes!:bool  6 devices[]:Device
    7 perDeviceNodeSelection!:bool  8 sharedCounters[]:CounterSet  9 partitionTypeAttribute!  10 skipNodeOperations[]

ResourcePool
    1 name!  2 generation!:int  3 resourceSliceCount!:int

Device
    1 name!  2 attributes{}:DeviceAttribute  3 capacity{}:DeviceCapacity  4 consumesCounters[]:DeviceCounterConsumption
    5 nodeName!  6 nodeSelector:NodeSelector  7 allNodes!:bool  8 taints[]:DeviceTaint  9 bindsToNode!:bool
    10 bindingConditions[]  11 bindingFailureConditions[]  12 allowMultipleAllocations!:bool
    13 nodeAllocatableResourceMappings{}:NodeAllocatableResourceMapping
    14 nodeAllocatableResources{}:NodeAllocatableResource

DeviceAttribute
    2 int!:int  3 bool!:bool  4 string!  5 version!  6 ints[]:int  7 bools[]:bool  8 strings[]  9 versions[]

DeviceCapacity
    1 value!:quantity  2 requestPolicy:CapacityRequestPolicy

CapacityRequestPolicy
    1 default?:quantity  3 validValues[]:quantity  4 validRange:CapacityRequestPolicyRange

CapacityRequestPolicyRange
    1 min!:quantity  2 max!:quantity  3 step!:quantity

DeviceCounterConsumption
    1 counterSet!  2 counters{}:Counter  3 compatibilityGroups[]

Counter
    1 value!:quantity

NodeAllocatableResourceMapping
    1 capacityKey!  2 allocationMultiplier!:quantity

NodeAllocatableResource
    3 mapping:NodeAllocatableMapping  4 overhead:NodeAllocatableOverhead

NodeAllocatableMapping
    1 capacityKey!  2 capacityMultiplier!:quantity  3 deviceMultiplier!:quantity

NodeAllocatableOverhead
    1 perPod!:quantity  2 perContainer!:quantity

CounterSet
    1 name!  2 counters{}:Counter
"""
