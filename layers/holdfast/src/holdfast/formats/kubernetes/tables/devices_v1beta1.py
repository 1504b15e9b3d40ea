"""Overrides for claims and slices stored by Kubernetes 1.32 and 1.33. (Source: `k8s.io/api/resource/v1beta1`.)"""

MESSAGES = """
DeviceRequest
    1 name!  2 deviceClassName!  3 selectors[]:DeviceSelector  4 allocationMode  5 count:int  6 adminAccess!:bool
    7 firstAvailable[]:SubRequest  8 tolerations[]:Toleration  9 capacity:CapacityRequests
    10 derivedAttributes[]:DeviceDerivedAttribute

SubRequest
    1 name!  2 deviceClassName!  3 selectors[]:DeviceSelector  4 allocationMode  5 count:int  7 tolerations[]:Toleration
    8 capacity:CapacityRequests  9 derivedAttributes[]:DeviceDerivedAttribute

ResourceSliceSpec
    1 driver!  2 pool:ResourcePool  3 nodeName  4 nodeSelector:NodeSelector  5 allNodes:bool  6 devices[]:Device
    7 perDeviceNodeSelection!:bool  8 sharedCounters[]:CounterSet  9 partitionTypeAttribute!  10 skipNodeOperations[]

Device
    1 name!  2 basic:BasicDevice

BasicDevice
    1 attributes{}:DeviceAttribute  2 capacity{}:DeviceCapacity  3 consumesCounters[]:DeviceCounterConsumption
    4 nodeName!  5 nodeSelector:NodeSelector  6 allNodes!:bool  7 taints[]:DeviceTaint  8 bindsToNode!:bool
    9 bindingConditions[]  10 bindingFailureConditions[]  11 allowMultipleAllocations!:bool
    12 nodeAllocatableResourceMappings{}:NodeAllocatableResourceMapping
    14 nodeAllocatableResources{}:NodeAllocatableResource
"""
