"""Grants in the template that no test in tests/e2e uses, each with the reason why it is still needed.

An entry that covers a used grant fails the comparison, so the list cannot become stale.
"""

import re
from dataclasses import dataclass

from builders.iam_record import Grant


@dataclass(frozen=True, order=True)
class UnusedGrant:
    """Regular expressions that must fully match each part of a grant.

    `timing_dependent` marks a grant whose use depends on timing, such as which function cleans up after a test stops a
    run.
    """

    owner: str
    action: str
    resource: str
    reason: str
    timing_dependent: bool = False

    def covers(self, grant: Grant) -> bool:
        parts = ((self.owner, grant.owner), (self.action, grant.action), (self.resource, grant.resource))
        return all(re.fullmatch(pattern, text) for pattern, text in parts)


UNUSED: tuple[UnusedGrant, ...] = (
    UnusedGrant(".*TelemetryPolicy", ".*", ".*", "the gate checks no logs and traces"),
    UnusedGrant(
        "RegistrarPolicy",
        ".*",
        ".*",
        "its session is also denied the secrets, so it counts as a trial",
        timing_dependent=True,
    ),
    UnusedGrant(
        "(CheckFreshness|ChatWorker|AmazonQAnswer)Role",
        "s3:GetObject|dynamodb:Query",
        r".*/_evidence/configuration/.*|.*/index/by_start",
        "only for a cluster that is late",
        timing_dependent=True,
    ),
    UnusedGrant(
        "BackupStartedRole",
        "dynamodb:Query",
        ".*",
        "for a group's member whose etcd has rotated its log (tests/unit/runs/rules/test_wal_reach.py)",
    ),
    UnusedGrant("ImporterPolicy", "kms:Decrypt", ".*", "S3 may need it to write with a bucket key"),
    UnusedGrant("BackupVerifyRole", "s3:AbortMultipartUpload", ".*", "an index above 8 MiB whose upload fails"),
    UnusedGrant(
        "ApiRole", "s3:GetObject", r".*/objects\.history", "for deleted objects on the fleet page (GET /report)"
    ),
    UnusedGrant("ApiObjectsRole", "s3:PutObject", ".*", "needs an access file (tests/unit/api/test_objects.py)"),
    UnusedGrant(
        "BackupRetainRole", "s3:GetObject", r".*/drills/.*", "for a backup after a passed drill", timing_dependent=True
    ),
    UnusedGrant(
        "BackupRetainRole", "s3:GetObject", r".*/proofs/.*", "for two bases within six hours", timing_dependent=True
    ),
    UnusedGrant(
        "ApiRole", "s3:PutObject", r".*/reveals/.*", "for a restore into a second cluster, which has no nodes here"
    ),
    UnusedGrant("ObjectReaderPolicy", "s3:GetObject", r".*/overwritten/.*", "for holdfast object undo --dry-run"),
    UnusedGrant("DrillPolicy", "s3:GetObject", r".*/emergency\.json", "for drills of a restore's emergency backup"),
    UnusedGrant("DrillPolicy", "s3:GetObject", r".*/drills/.*", "for a retry after the record was stored"),
    UnusedGrant(
        "DrillRole", "s3:ListBucket", "SecretsBucket.Arn", "without it S3 reports a lost bundle as access denied"
    ),
    UnusedGrant(
        "RestoreStartedRole",
        "s3:(Get|Put)Object",
        r".*/planned/\*\.json",
        "for an object restore that takes over a minute to plan (unit/restore/objects/test_object_restore_parts.py)",
    ),
    UnusedGrant(
        "BackupSnapshotRole",
        "kms:GenerateDataKey",
        "SecretsKey.Arn",
        "for backups through the Kubernetes API; the embedded stack's clusters have etcd access",
    ),
    UnusedGrant(
        "Restore(Failed|Stopped)Role", "s3:PutObject", r".*/steps/guard-off.*", "for OpenShift, which has no nodes here"
    ),
    UnusedGrant("AuditorPolicy|TellPolicy|CaptureRole", "sns:.*", "AlarmTopic", "only with NotificationEmail"),
    UnusedGrant(
        "CheckFreshnessRole",
        "s3:GetObject",
        r".*/plan\.json",
        "only if a check follows a failed restore",
        timing_dependent=True,
    ),
    UnusedGrant("VpcPolicy", ".*", ".*", "only in a VPC (InVpc); the embedded stack has none"),
    UnusedGrant("AuditorPolicy", "ec2:.*", ".*", "only in a VPC (InVpc); the embedded stack has none"),
    UnusedGrant("AuditorPolicy", "cloudwatch:.*", ".*", "the gate checks no metrics and alarms"),
    UnusedGrant("AuditorPolicy", "states:(DescribeStateMachine.*|List.*)", ".*", "only for the AWS console's pages"),
    UnusedGrant("AuditorPolicy", "cloudformation:ListStacks", ".*", "only if no stack has the given name"),
    UnusedGrant("AuditorPolicy", "cloudformation:DescribeStackEvents", ".*", "only after a failed stack update"),
    UnusedGrant(
        ".*StoreRolesPolicy", ".*", ".*", "only for stores that are accessed through a custom role (HasStoreRoles)"
    ),
    UnusedGrant(".*ReplicationPolicy", ".*", ".*", "only with copies, which the embedded stack's S3 does not make"),
    UnusedGrant("Notify(Slack|Webhook)Role", ".*", ".*", "only if a secret with their URL is configured"),
    UnusedGrant(
        "(AmazonQAnswer|ChatWorker)Role",
        "s3:GetObject",
        r".*/(verified|damaged)\.json",
        "read when a listing is inconclusive (tests/unit/fleet/status/test_freshness.py, test_damage.py)",
        timing_dependent=True,
    ),
    UnusedGrant(
        "(AmazonQAnswer|ChatWorker)Role",
        "states:GetExecutionHistory",
        ".*",
        "called only while a run is in progress, which depends on timing here",
        timing_dependent=True,
    ),
    UnusedGrant(
        ".*",
        "s3:.*",
        r".*/snapshot\.db\.gz",
        "for nodes without zstd; the test nodes have it",
    ),
    UnusedGrant(
        "RestoreApprovalRole",
        "s3:ListBucket",
        "SnapshotsBucket.Arn",
        "without it GetObject returns 403 for a missing object; none is missing here",
    ),
    UnusedGrant(
        "ClusterAccessPolicy", "ssm:SendCommand", ".*:instance/.*", "for nodes on EC2; the test nodes are hybrid ones"
    ),
    UnusedGrant(
        "ClusterAccessPolicy",
        "sts:AssumeRole",
        "NodeRoleArns",
        "for nodes in another account, which need a stack of their own (tests/e2e/test_other_account.py)",
    ),
    UnusedGrant(
        "RestoreStateMachineRole",
        "events:.*|states:StopExecution",
        ".*",
        "required by AWS for startExecution.sync:2; the embedded stack polls instead",
    ),
    UnusedGrant(
        "FleetStateMachineRole",
        "events:.*|states:StopExecution",
        ".*",
        "required by AWS for startExecution.sync:2; the embedded stack polls instead",
    ),
    UnusedGrant(
        "FleetStateMachineRole",
        "states:(StartExecution|DescribeExecution)",
        r".*-fleet([:/]\*)?",
        "required by AWS for a distributed Map; the embedded stack runs its items in the execution itself",
    ),
    UnusedGrant(
        "RestoreEndedRole",
        "dynamodb:PutItem|s3:PutObject",
        r"Table\.Arn|.*/upload\.txt",
        "a redriven execution continues its run (tests/template/test_restore_events.py); no redrive here",
    ),
    UnusedGrant(
        "BackupFailedRole",
        "s3:(AbortMultipartUpload|DeleteObjectVersion|ListBucketVersions)",
        ".*",
        "leftovers of an interrupted run (tests/scenario/test_backup_through_nodes.py)",
        timing_dependent=True,
    ),
    UnusedGrant(
        "(BackupSnapshot|BackupStarted|RestorePhase|RestoreStarted)Role",
        "s3:AbortMultipartUpload",
        ".*",
        "an upload aborted by its own function or by the cluster's next run (tests/scenario/test_backup.py)",
        timing_dependent=True,
    ),
    UnusedGrant(
        "BackupLockRole",
        "s3:.*ObjectRetention",
        r".*/(bundle\.tar|certificates\.pem)",
        "the cluster that is locked here has no bundles (tests/unit/catalogue/test_locks.py)",
    ),
    UnusedGrant(
        "BackupRetainRole",
        "s3:(DeleteObjectVersion|GetObject(LegalHold|Retention))",
        r".*/((damaged|accepted)\.json|catalog/\*\.accept)",
        "no damaged or accepted backup is removed here (tests/scenario/test_retention.py)",
    ),
    UnusedGrant(
        "BackupRetainRole",
        "s3:GetObject",
        r".*/damaged\.json",
        "a backup that an older release marked as damaged is checked before removal (unit/catalogue/test_damage.py)",
    ),
    UnusedGrant(
        "ApiReachRole",
        "s3:GetObject(LegalHold|Retention)",
        ".*",
        "a retention plan checks the locks of backups to remove; there are none here (tests/template/test_api.py)",
    ),
    UnusedGrant(
        "BreakGlassRole",
        "dynamodb:UpdateItem",
        r"Table\.Arn",
        "the lease is renewed before each removal; none is manual here (tests/scenario/test_retention.py)",
    ),
    UnusedGrant(
        "CheckFreshnessRole",
        "s3:GetObject",
        r".*/verified\.json",
        "if a scheduled check finds resources gone, or a backup missing from the catalogue",
        timing_dependent=True,
    ),
    UnusedGrant("BreakGlassRole", "s3:PutObject", ".*/removals/.*", "records removals; its retention run has none"),
    UnusedGrant(
        "CheckFreshnessRole",
        "s3:PutObject",
        ".*",
        "records alerts and damage, if a cluster is late or has lost objects by then",
        timing_dependent=True,
    ),
    UnusedGrant(
        "AuditorPolicy|(AmazonQAnswer|Api|ChatWorker|CheckFreshness|Evidence)Role",
        "s3:ListBucket",
        "Replica(Snapshots|Secrets)BucketArn",
        "only with copies",
    ),
    UnusedGrant(
        "ClusterAccessPolicy", "ssm:CancelCommand", ".*", "runs that are stopped here reach their nodes over SSH"
    ),
    UnusedGrant(
        "OperatorPolicy", "dynamodb:UpdateItem", ".*", "to mark an abort; running restores are aborted by API here"
    ),
    UnusedGrant(
        "RestoreStoppedRole",
        "s3:PutObject",
        r".*/upload\.txt",
        "a restore that is stopped in its emergency backup (tests/scenario/test_restore_faults.py)",
        timing_dependent=True,
    ),
    UnusedGrant(
        "(RestoreStarted|BreakGlass)Role",
        "s3:PutObject",
        r".*/damaged\.json|.*/catalog/\*\.d\.\*",
        "a restore or download that finds a damaged snapshot (tests/unit/backup/test_backup_state.py)",
    ),
    UnusedGrant(
        "CheckFreshnessRole", "s3:ListBucket", ".*SecretsBucket.*", "if a check meets bundles", timing_dependent=True
    ),
    UnusedGrant("DiagnoseRole", ".*", ".*", "the tutorial's test uses it, unrecorded", timing_dependent=True),
    UnusedGrant(
        "OperatorPolicy|(BackupFailed|ChatWorker)Role",
        "lambda:InvokeFunction|cloudformation:DescribeStacks",
        r"DiagnoseFunction\.Arn|.*:stack/.*",
        "for a diagnosis (tests/unit/restore/diagnosis/test_remote_diagnosis.py, and the tutorial's test)",
        timing_dependent=True,
    ),
    UnusedGrant("CopyLogRole", ".*", ".*", "partly only for tags and for failed uploads", timing_dependent=True),
    # Continuous backup.
    UnusedGrant(
        "(AmazonQAnswer|ChatWorker)Role",
        "s3:GetObject",
        r".*/manifest\.json",
        "for the status of a continuous log (tests/unit/continuous/test_log_status.py)",
    ),
    UnusedGrant(
        "(ApiReach|BackupRetain|BreakGlass)Role",
        "dynamodb:Query",
        ".*/index/by_start",
        "when a backup is due for removal",
        timing_dependent=True,
    ),
    UnusedGrant(
        ".*",
        "s3:.*",
        r".*/(foreign|outvoted|disputed|members|bundle-damaged)\.json|.*\.v\.(outvoted|disputed|members-differ)",
        "for a corrupt member or bundle (tests/unit/backup/test_member_doubts.py, tests/simulation)",
        timing_dependent=True,
    ),
    UnusedGrant(
        "(BackupCompare|BackupStarted|RestoreStarted)Role",
        "s3:GetObject",
        r".*/comparison\.json",
        "to date a member's corruption",
    ),
    UnusedGrant(
        "CheckFreshnessRole",
        "s3:(Get|Put)Object",
        r".*/(held|accepted)\.json|.*\.hold",
        "for the markers of earlier releases (tests/unit/catalogue/test_evidence_files.py)",
        timing_dependent=True,
    ),
    UnusedGrant("BackupCompareRole", "s3:PutObject", r".*\.mismatch", "for a log that contradicts a snapshot"),
    UnusedGrant("BackupRetainRole", "s3:DeleteObjectVersion", ".*/log/.*", "when a log is older than an hour"),
    UnusedGrant(
        "(BackupRetain|BreakGlass)Role", "s3:PutObject", r".*/trimmed\.json", "when a log is older than an hour"
    ),
    UnusedGrant("(Rollup|Backup(Started|Snapshot|Compare))Role", "s3:PutObject", r".*\.damaged", "for a damaged file"),
    UnusedGrant("RollupRole", "dynamodb:PutItem", ".*", "to ask for a backup after a part of the log was lost"),
    UnusedGrant(
        "ReadTimelinesPolicy", "s3:GetObject", r".*/verified\.json", "after a loss of data", timing_dependent=True
    ),
    UnusedGrant(
        "BackupStartedRole",
        "s3:GetObject",
        r".*/(objects\.index|snapshot\.db\.zst|emergency\.json)",
        "for a deleted object whose last version is in the base, and for an emergency backup as the base",
    ),
    UnusedGrant("DrillPolicy", "s3:GetObject", r".*/objects\.index", "for a deleted object that only the base has"),
    UnusedGrant(
        "CaptureRole",
        "s3:GetObject",
        ".*/log/.*",
        "after a lost table, over SSM, or if two captures store the same segment",
        timing_dependent=True,
    ),
    UnusedGrant(
        "RestoreStartedRole",
        "s3:GetObject",
        ".*/log/.*",
        "if a cluster is down, and its log is newer than its backups (unit/restore/impact/test_restore_undoes.py)",
        timing_dependent=True,
    ),
    UnusedGrant("ClusterAccessPolicy", "ssm:DescribeInstanceInformation", ".*", "only for clusters with tags"),
    UnusedGrant("CaptureRole", "s3:GetObject", r".*\.json", "only for clusters with tags"),
    UnusedGrant("CaptureRole", "s3:PutObject", r".*\.upload", "for captures over SSM"),
    UnusedGrant(
        "RollupRole", "s3:DeleteObjectVersion", r".*\.(segment|damaged)", "20 minutes after a roll-up was written"
    ),
    # Trust policies. The embedded stack has no EKS cluster.
    UnusedGrant(".*ReplicationRole", "sts:AssumeRole", r"s3\.amazonaws\.com", "only with copies"),
    UnusedGrant("EksBackupRole", "sts:AssumeRole", r"Backup(Started|Snapshot)Role\.Arn", "to check and list a cluster"),
    UnusedGrant("EksRestoreRole", "sts:AssumeRole", r"Restore(Started|Phase)Role\.Arn", "to plan and write objects"),
)


def reason_for(grant: Grant) -> str | None:
    return next((each.reason for each in UNUSED if each.covers(grant)), None)
