"""PodSecurityPolicies, which Kubernetes 1.25 removed. (Source: `k8s.io/api/policy/v1beta1`.)"""

MESSAGES = """
PodSecurityPolicy
    1 metadata:ObjectMeta  2 spec:PodSecurityPolicySpec

PodSecurityPolicySpec
    1 privileged:bool  2 defaultAddCapabilities[]  3 requiredDropCapabilities[]  4 allowedCapabilities[]  5 volumes[]
    6 hostNetwork:bool  7 hostPorts[]:IDRange  8 hostPID:bool  9 hostIPC:bool  10 seLinux:SELinuxStrategyOptions
    11 runAsUser:RunAsUserStrategyOptions  12 supplementalGroups:FSGroupStrategyOptions
    13 fsGroup:FSGroupStrategyOptions  14 readOnlyRootFilesystem:bool  15 defaultAllowPrivilegeEscalation!:bool
    16 allowPrivilegeEscalation!:bool  17 allowedHostPaths[]:AllowedHostPath  18 allowedFlexVolumes[]:AllowedFlexVolume
    19 allowedUnsafeSysctls[]  20 forbiddenSysctls[]  21 allowedProcMountTypes[]  22 runAsGroup:RunAsUserStrategyOptions
    23 allowedCSIDrivers[]:AllowedCSIDriver  24 runtimeClass:RuntimeClassStrategyOptions

SELinuxStrategyOptions
    1 rule!  2 seLinuxOptions:SELinuxOptions

RunAsUserStrategyOptions
    1 rule!  2 ranges[]:IDRange

IDRange
    1 min!:int  2 max!:int

FSGroupStrategyOptions
    1 rule  2 ranges[]:IDRange

AllowedHostPath
    1 pathPrefix  2 readOnly:bool

AllowedFlexVolume
    1 driver!

AllowedCSIDriver
    1 name!

RuntimeClassStrategyOptions
    1 allowedRuntimeClassNames?[]  2 defaultRuntimeClassName!
"""
