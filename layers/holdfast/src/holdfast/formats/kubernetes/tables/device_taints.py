"""Device taints, pool status, and the messages that all versions of `k8s.io/api/resource` share.

(Source: `k8s.io/api/resource/v1alpha3`.)
"""

MESSAGES = """
DeviceSelector
    1 cel:CelSelector

CelSelector
    1 expression!

DeviceTaint
    1 key!  2 value  3 effect!  4 timeAdded!:time

DeviceTaintRule
    1 metadata:ObjectMeta  2 spec:DeviceTaintRuleSpec  3 status:DeviceTaintRuleStatus

DeviceTaintRuleSpec
    1 deviceSelector:DeviceTaintSelector  2 taint:DeviceTaint

DeviceTaintSelector
    1 deviceClassName!  2 driver!  3 pool!  4 device!  5 selectors[]:DeviceSelector

DeviceTaintRuleStatus
    1 conditions[]:Condition

ResourcePoolStatusRequest
    1 metadata:ObjectMeta  2 spec:ResourcePoolStatusRequestSpec  3 status:ResourcePoolStatusRequestStatus

ResourcePoolStatusRequestSpec
    1 driver!  2 poolName!  3 limit!:int  4 defaultPartitionTypeAttribute!

ResourcePoolStatusRequestStatus
    2 pools[]:PoolStatus  3 conditions[]:Condition  6 poolCount!:int

PoolStatus
    1 driver  2 poolName  3 nodeName!  4 totalDevices!:int  5 allocatedDevices!:int  6 availableDevices!:int
    7 unavailableDevices!:int  8 resourceSliceCount!:int  9 generation!:int  10 validationError!
    11 partitionSummary[]:PartitionTypeStatus  13 shareableSummary:ShareableSummaryStatus

PartitionTypeStatus
    1 type  2 total!:int  3 allocatable!:int  4 attribute

ShareableSummaryStatus
    1 fullyAvailableDevices!:int  2 partiallyAvailableDevices!:int  3 capacity[]:ShareableCapacityStatus

ShareableCapacityStatus
    1 name  2 total!:quantity  3 consumed!:quantity  4 available!:quantity
"""
