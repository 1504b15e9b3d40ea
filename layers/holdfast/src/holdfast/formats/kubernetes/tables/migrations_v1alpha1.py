"""Overrides for migrations stored before Kubernetes 1.35. (Source: `k8s.io/api/storagemigration/v1alpha1`.)"""

MESSAGES = """
StorageVersionMigrationSpec
    1 resource:GroupVersionResource  2 continueToken

GroupVersionResource
    1 group  2 version  3 resource

StorageVersionMigrationStatus
    1 conditions[]:MigrationCondition  2 resourceVersion

MigrationCondition
    1 type!  2 status!  3 lastUpdateTime!:time  4 reason  5 message
"""
