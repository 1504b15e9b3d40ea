"""Storage versions and their migration.

(Source: `k8s.io/api`: apiserverinternal/v1alpha1, storagemigration/v1beta1.)
"""

MESSAGES = """
StorageVersion
    1 metadata:ObjectMeta  2 spec:Empty  3 status:StorageVersionStatus

StorageVersionStatus
    1 storageVersions[]:ServerStorageVersion  2 commonEncodingVersion!  3 conditions[]:StorageVersionCondition

ServerStorageVersion
    1 apiServerID  2 encodingVersion  3 decodableVersions[]  4 servedVersions[]

StorageVersionCondition
    1 type!  2 status!  3 observedGeneration:int  4 lastTransitionTime!:time  5 reason!  6 message

StorageVersionMigration
    1 metadata:ObjectMeta  2 spec:StorageVersionMigrationSpec  3 status:StorageVersionMigrationStatus

StorageVersionMigrationSpec
    1 resource:GroupResource

GroupResource
    1 group!  2 resource!

StorageVersionMigrationStatus
    1 conditions[]:Condition  2 resourceVersion
"""
