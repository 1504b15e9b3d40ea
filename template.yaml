AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: Holdfast - backup and restore of Kubernetes control planes, from outside the clusters

# Resource names start with the stack name, so several stacks can share an account. Buckets, keys and the table outlive
# the stack: deleting it deletes no backup. A failed first deployment removes its buckets and keys, so they do not block
# the next attempt. Each function's role is declared right after it.

Metadata:
  AWS::CloudFormation::Interface:
    ParameterGroups:
      - Label: {default: Start here (these and all below are optional)}
        Parameters: [NotificationEmail, FourEyes, PermissionsBoundary]
      - Label: {default: Network (not needed with Systems Manager)}
        Parameters: [SubnetIds, SecurityGroupIds, StoreInVpc, NodeRoleArns]
      - Label: {default: Copies in another account or region}
        Parameters:
          - ReplicaAccount
          - ReplicaSnapshotsBucketArn
          - ReplicaSnapshotsKeyArn
          - ReplicaSecretsBucketArn
          - ReplicaSecretsKeyArn
      - Label: {default: Notifications}
        Parameters: [NotifyRoutine, SlackSecret, WebhookSecret, EventBusName]
      - Label: {default: Chat and HTTP API}
        Parameters:
          - HttpApi
          - ChatSecret
          - ChatChannel
          - AmazonQSlackWorkspaceId
          - AmazonQSlackChannelId
          - AmazonQTeamsTenantId
          - AmazonQTeamsTeamId
          - AmazonQTeamsChannelId
      - Label: {default: Storage}
        Parameters:
          - SnapshotsBucketName
          - SecretsBucketName
          - Storage
          - StoreCredentials
          - StoreRoleArns
          - SecretsStoreRoleArns
          - KeepIncompleteUploadsDays
          - KeepReplacedVersionsDays
      - Label: {default: Signing and emergency access}
        Parameters: [SigningKeyArn, TrustedKeys, BreakGlassPrincipal, BreakGlassWithoutMfa, DeploymentRole]
      - Label: {default: Operation}
        Parameters: [ScheduledDrills, FreshnessMinutes, LargestMemory, RestoreConcurrency, LogLevel, LogRetentionDays]
    ParameterLabels:
      NotificationEmail: {default: Email address for notifications}
      FourEyes: {default: Require a second person to approve restores}
      PermissionsBoundary: {default: Permissions boundary}
      SubnetIds: {default: Subnets}
      SecurityGroupIds: {default: Security groups}
      StoreInVpc: {default: The store is reachable only from the subnets}
      NodeRoleArns: {default: Roles for nodes in other accounts or regions}
      ReplicaAccount: {default: Account of the copies}
      ReplicaSnapshotsBucketArn: {default: Bucket for copies of snapshots}
      ReplicaSnapshotsKeyArn: {default: Key for copies of snapshots}
      ReplicaSecretsBucketArn: {default: Bucket for copies of secrets bundles}
      ReplicaSecretsKeyArn: {default: Key for copies of secrets bundles}
      NotifyRoutine: {default: Also send routine messages}
      SlackSecret: {default: Secret with a Slack webhook}
      WebhookSecret: {default: Secret with another webhook}
      EventBusName: {default: Event bus}
      HttpApi: {default: Deploy the HTTP API}
      ChatSecret: {default: Secret of the Slack app}
      ChatChannel: {default: Slack channel for approvals}
      AmazonQSlackWorkspaceId: {default: Amazon Q - Slack workspace}
      AmazonQSlackChannelId: {default: Amazon Q - Slack channel}
      AmazonQTeamsTenantId: {default: Amazon Q - Teams tenant}
      AmazonQTeamsTeamId: {default: Amazon Q - Teams team}
      AmazonQTeamsChannelId: {default: Amazon Q - Teams channel}
      SnapshotsBucketName: {default: Name of the snapshots bucket}
      SecretsBucketName: {default: Name of the secrets bucket}
      Storage: {default: Default store}
      StoreCredentials: {default: Allow stores with their own access keys}
      StoreRoleArns: {default: Roles for other snapshot stores}
      SecretsStoreRoleArns: {default: Roles for other secrets stores}
      KeepIncompleteUploadsDays: {default: Days to keep incomplete uploads}
      KeepReplacedVersionsDays: {default: Days to keep replaced versions}
      SigningKeyArn: {default: Signing key}
      TrustedKeys: {default: Other trusted public keys}
      BreakGlassPrincipal: {default: Who may assume the break-glass role}
      BreakGlassWithoutMfa: {default: Role that may assume it without MFA}
      DeploymentRole: {default: CloudFormation service role}
      ScheduledDrills: {default: Run nightly restore drills}
      FreshnessMinutes: {default: Minutes between freshness checks}
      LargestMemory: {default: Memory of the largest functions (MB)}
      RestoreConcurrency: {default: Reserved concurrency for restores}
      LogLevel: {default: Log level}
      LogRetentionDays: {default: Days to keep logs}

Parameters:
  NotificationEmail:
    Type: String
    Default: ""
    Description: Email address for notifications and alarms. AWS asks it to confirm the subscription. Empty for none.
  NotifyRoutine:
    Type: String
    Default: "no"
    AllowedValues: ["yes", "no"]
    Description: >-
      Set to "yes" to send everything to email and chat, including successful scheduled backups and repeated failures.
  SlackSecret:
    Type: String
    Default: ""
    AllowedPattern: ^$|^holdfast-notify/[A-Za-z0-9/_+=.@-]{1,400}$
    Description: Name of the secret (holdfast-notify/NAME) with a Slack incoming webhook that receives every outcome and alarm. Empty for none.
  WebhookSecret:
    Type: String
    Default: ""
    AllowedPattern: ^$|^holdfast-notify/[A-Za-z0-9/_+=.@-]{1,400}$
    Description: Name of the secret (holdfast-notify/NAME) with a webhook that receives every outcome and alarm as JSON. Empty for none.
  ChatSecret:
    Type: String
    Default: ""
    AllowedPattern: ^$|^holdfast-chat/[A-Za-z0-9/_+=.@-]{1,400}$
    Description: Name of the secret (holdfast-chat/NAME) with a Slack app's signing secret and bot token. Enables /holdfast. Empty for none.
  ChatChannel:
    Type: String
    Default: ""
    AllowedPattern: ^$|^[CG][A-Z0-9]{2,20}$
    Description: Id of the Slack channel for approving restores requested outside Slack. Empty for none. Needs ChatSecret.
  # Amazon Q Developer in chat applications (formerly AWS Chatbot): docs/how-to/amazon-q.md.
  AmazonQTeamsTenantId:
    Type: String
    Default: ""
    AllowedPattern: ^$|^[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$
    Description: Microsoft Teams tenant id for Amazon Q. Empty for none.
  AmazonQTeamsTeamId:
    Type: String
    Default: ""
    AllowedPattern: ^$|^[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$
    Description: Microsoft Teams team id. Needs the tenant and channel ids.
  AmazonQTeamsChannelId:
    Type: String
    Default: ""
    AllowedPattern: ^$|^[a-zA-Z0-9-_=+/.,]*%3[aA][a-zA-Z0-9-_=+/.,]*%40[a-zA-Z0-9-_=+/.,]*$
    Description: Teams channel id as it appears in the channel's link, 19%3a...%40thread.tacv2. Needs the tenant and team ids.
  AmazonQSlackWorkspaceId:
    Type: String
    Default: ""
    AllowedPattern: ^$|^[0-9A-Z]{1,255}$
    Description: Slack workspace id (T...) for Amazon Q. Empty for none.
  AmazonQSlackChannelId:
    Type: String
    Default: ""
    AllowedPattern: ^$|^[A-Za-z0-9]{1,255}$
    Description: Slack channel id (C... or G...) for Amazon Q. Needs the workspace id.
  SnapshotsBucketName:
    Type: String
    Default: ""
    Description: Name of the bucket for snapshots. Empty for a generated one.
  SecretsBucketName:
    Type: String
    Default: ""
    Description: Name of the bucket for secrets bundles. Empty for a generated one.
  Storage:
    Type: String
    Default: "{}"
    # Lambda limits a function's environment to 4 KiB in total.
    MaxLength: 2000
    Description: >-
      Default object store and connection settings for clusters, as JSON (docs/reference/storage.md). Storage and
      TrustedKeys may total at most 3000 characters.
  StoreCredentials:
    Type: String
    Default: "no"
    AllowedValues: ["yes", "no"]
    Description: >-
      Allow stores that need their own access keys. Lets the functions read the secrets holdfast-store/* and, if they
      handle secrets bundles, holdfast-store-secrets/*.
  StoreRoleArns:
    Type: CommaDelimitedList
    Default: ""
    Description: Roles that the functions may assume to access snapshots outside the stack's buckets. Empty for none.
  SecretsStoreRoleArns:
    Type: CommaDelimitedList
    Default: ""
    Description: Roles that the functions may assume to access secrets bundles. Must not overlap with StoreRoleArns.
  NodeRoleArns:
    Type: CommaDelimitedList
    Default: ""
    Description: Roles that the functions may assume to reach machines in other accounts or regions. Empty for none.
  SigningKeyArn:
    Type: String
    Default: stack
    AllowedPattern: stack|none|arn:[a-z-]+:kms:[a-z0-9-]+:[0-9]+:key/[a-zA-Z0-9-]+
    Description: >-
      Key that signs manifests: "stack" to create one, "none" to disable signing, or the ARN of your own key
      in this region (ECC_NIST_P256, SIGN_VERIFY). To change it, see docs/reference/signing.md.
  TrustedKeys:
    Type: String
    Default: ""
    MaxLength: 2000
    Description: >-
      Public keys to trust in addition to the signing key, as concatenated PEM blocks. Storage and TrustedKeys may total
      at most 3000 characters.
  # Copies in another region or account: docs/reference/copies.md.
  ReplicaSnapshotsBucketArn:
    Type: String
    Default: ""
    Description: >-
      ARN of the bucket to replicate the snapshots bucket to. S3 requires it to have versioning and Object Lock. Empty
      for no replication.
  ReplicaSnapshotsKeyArn:
    Type: String
    Default: ""
    Description: ARN of the KMS key for replicated snapshots, in the replica bucket's region.
  ReplicaSecretsBucketArn:
    Type: String
    Default: ""
    Description: >-
      ARN of the bucket to replicate secrets bundles to. It needs versioning and Object Lock, and must differ from
      ReplicaSnapshotsBucketArn. Empty for none.
  ReplicaSecretsKeyArn:
    Type: String
    Default: ""
    Description: ARN of the KMS key for replicated secrets bundles. Must differ from ReplicaSnapshotsKeyArn.
  ReplicaAccount:
    Type: String
    Default: ""
    AllowedPattern: "([0-9]{12})?"
    Description: Account that owns the replica buckets and their objects. Empty for this account.
  KeepIncompleteUploadsDays:
    Type: Number
    Default: 2
    MinValue: 1
    MaxValue: 30
    Description: Days until S3 aborts an incomplete upload. Each run also aborts those left by the previous run.
  KeepReplacedVersionsDays:
    Type: Number
    Default: 30
    MinValue: 1
    Description: Days for which a manually deleted or overwritten object can be recovered.
  LogRetentionDays:
    Type: Number
    Default: 90
    AllowedValues: [1, 3, 5, 7, 14, 30, 60, 90, 120, 150, 180, 365, 400, 545, 731, 1827, 3653]
    Description: Days to keep logs.
  LogLevel:
    Type: String
    Default: INFO
    AllowedValues: [DEBUG, INFO, WARNING, ERROR]
    Description: Log level of the functions.
  FreshnessMinutes:
    Type: Number
    Default: 15
    AllowedValues: [5, 10, 15, 30]
    Description: Minutes between checks of the age of each cluster's last verified backup.
  ScheduledDrills:
    Type: String
    Default: "yes"
    AllowedValues: ["yes", "no"]
    Description: Restore each cluster's newest backup into a temporary etcd every night. If set to "no", drills run only on request.
  EventBusName:
    Type: String
    Default: default
    Description: EventBridge bus that receives one event for every outcome.
  SubnetIds:
    Type: CommaDelimitedList
    Default: ""
    Description: >-
      Subnets that can reach the clusters. They also need a route (NAT or VPC endpoints) to S3, DynamoDB, KMS, Secrets
      Manager, Systems Manager, STS, EventBridge, SNS, Lambda and, for continuous backup, Step Functions. Empty to run
      outside a VPC.
  SecurityGroupIds:
    Type: CommaDelimitedList
    Default: ""
    Description: Security groups for the functions that run in the subnets. Required with SubnetIds.
  StoreInVpc:
    Type: String
    Default: "no"
    AllowedValues: ["yes", "no"]
    Description: >-
      Set to "yes" if the backup store is reachable only from the subnets. All functions that read or write backups then
      run there too. They also need a route to Step Functions and, with HttpApi, to Lambda.
  LargestMemory:
    Type: Number
    Default: 3008
    MinValue: 1769
    MaxValue: 10240
    Description: >-
      Memory in MB for the largest functions: backup-snapshot, backup-verify, drill and evidence. Lambda allocates CPU
      in proportion to memory; 3538 gives two vCPUs. New AWS accounts are limited to 3008.
  RestoreConcurrency:
    Type: Number
    Default: 0
    MinValue: 0
    Description: >-
      Reserved concurrency for each of the seven restore functions, so that backups cannot throttle them. It also caps
      their concurrency. 0 reserves none, for accounts with a low quota.
  FourEyes:
    Type: String
    Default: "no"
    AllowedValues: ["yes", "no"]
    Description: >-
      Set to "yes" to require a second person to approve each restore. The IAM policies for people then prevent anyone
      from both requesting and approving.
  HttpApi:
    Type: String
    Default: "no"
    AllowedValues: ["yes", "no"]
    Description: >-
      Set to "yes" to deploy the HTTP API with IAM authentication (docs/reference/api.md). It starts and approves
      restores on behalf of callers, as the access file allows.
  BreakGlassPrincipal:
    Type: String
    Default: ""
    Description: >-
      ARN of the user or role that may assume the break-glass role, with MFA. If empty, anyone in this account whose own
      policies allow it may do so.
  BreakGlassWithoutMfa:
    Type: String
    Default: ""
    AllowedPattern: ^$|^arn:[a-z-]+:iam::[0-9]{12}:role/[A-Za-z0-9_+=,.@/-]+(/AWSReservedSSO_[A-Za-z0-9_+=,.@-]+_\*)?$
    Description: >-
      ARN of one role that may assume the break-glass role without MFA. Required for IAM Identity Center and SAML users,
      whose sessions never report MFA. See docs/reference/iam.md for the format.
  DeploymentRole:
    Type: String
    Default: ""
    Description: >-
      ARN of the CloudFormation service role that deploys this stack. A role that is not named here can create the
      buckets, but cannot update them. Empty if you deploy with a user's or pipeline's own credentials.
  PermissionsBoundary:
    Type: String
    Default: ""
    AllowedPattern: ^$|^arn:[a-z-]+:iam::([0-9]{12}|aws):policy/.+$
    Description: ARN of the managed policy to set as the permissions boundary of every role. Empty for none.

Rules:
  SubnetsNeedSecurityGroups:
    RuleCondition: !Not [{"Fn::EachMemberEquals": [!Ref SubnetIds, ""]}]
    Assertions:
      - Assert: !Not [{"Fn::EachMemberEquals": [!Ref SecurityGroupIds, ""]}]
        AssertDescription: SubnetIds needs SecurityGroupIds
  AStoreInTheVpcNeedsAVpc:
    RuleCondition: !Equals [!Ref StoreInVpc, "yes"]
    Assertions:
      - Assert: !Not [{"Fn::EachMemberEquals": [!Ref SubnetIds, ""]}]
        AssertDescription: StoreInVpc needs SubnetIds and SecurityGroupIds
  CopiesOfSnapshotsHaveAKey:
    RuleCondition: !Not [!Equals [!Ref ReplicaSnapshotsBucketArn, ""]]
    Assertions:
      - Assert: !Not [!Equals [!Ref ReplicaSnapshotsKeyArn, ""]]
        AssertDescription: ReplicaSnapshotsBucketArn needs ReplicaSnapshotsKeyArn
  # Copying secrets and snapshots to the same place would let one reader access both.
  CopiesOfSecretsHaveABucketAndAKeyOfTheirOwn:
    RuleCondition: !Not [!Equals [!Ref ReplicaSecretsBucketArn, ""]]
    Assertions:
      - Assert: !Not [!Equals [!Ref ReplicaSecretsKeyArn, ""]]
        AssertDescription: ReplicaSecretsBucketArn needs ReplicaSecretsKeyArn
      - Assert: !Not [!Equals [!Ref ReplicaSecretsBucketArn, !Ref ReplicaSnapshotsBucketArn]]
        AssertDescription: Secrets and snapshots must be replicated to different buckets
      - Assert: !Not [!Equals [!Ref ReplicaSecretsKeyArn, !Ref ReplicaSnapshotsKeyArn]]
        AssertDescription: Replicated secrets and snapshots must use different keys
  AChannelInTeamsHasThreeIds:
    RuleCondition: !Or
      - !Not [!Equals [!Ref AmazonQTeamsTenantId, ""]]
      - !Not [!Equals [!Ref AmazonQTeamsTeamId, ""]]
      - !Not [!Equals [!Ref AmazonQTeamsChannelId, ""]]
    Assertions:
      - Assert: !And
          - !Not [!Equals [!Ref AmazonQTeamsTenantId, ""]]
          - !Not [!Equals [!Ref AmazonQTeamsTeamId, ""]]
          - !Not [!Equals [!Ref AmazonQTeamsChannelId, ""]]
        AssertDescription: AmazonQTeamsTenantId, AmazonQTeamsTeamId and AmazonQTeamsChannelId must be set together
  AChannelInSlackHasTwoIds:
    RuleCondition:
      !Or [!Not [!Equals [!Ref AmazonQSlackWorkspaceId, ""]], !Not [!Equals [!Ref AmazonQSlackChannelId, ""]]]
    Assertions:
      - Assert: !And [!Not [!Equals [!Ref AmazonQSlackWorkspaceId, ""]], !Not [!Equals [!Ref AmazonQSlackChannelId, ""]]]
        AssertDescription: AmazonQSlackWorkspaceId and AmazonQSlackChannelId must be set together

Conditions:
  HasSlack: !Not [!Equals [!Ref SlackSecret, ""]]
  HasChat: !Not [!Equals [!Ref ChatSecret, ""]]
  # In other partitions CloudFormation lacks AWS::Chatbot and would reject the template.
  HasAmazonQInTeams: !And
    - !Equals [!Ref AWS::Partition, aws]
    - !Not [!Equals [!Ref AmazonQTeamsTenantId, ""]]
    - !Not [!Equals [!Ref AmazonQTeamsTeamId, ""]]
    - !Not [!Equals [!Ref AmazonQTeamsChannelId, ""]]
  HasAmazonQInSlack: !And
    - !Equals [!Ref AWS::Partition, aws]
    - !Not [!Equals [!Ref AmazonQSlackWorkspaceId, ""]]
    - !Not [!Equals [!Ref AmazonQSlackChannelId, ""]]
  HasAmazonQ: !Or [!Condition HasAmazonQInTeams, !Condition HasAmazonQInSlack]
  HasWebhook: !Not [!Equals [!Ref WebhookSecret, ""]]
  HasEmail: !Not [!Equals [!Ref NotificationEmail, ""]]
  MailsEverything: !And [!Condition HasEmail, !Equals [!Ref NotifyRoutine, "yes"]]
  FiltersEmail: !And [!Condition HasEmail, !Equals [!Ref NotifyRoutine, "no"]]
  NamesSnapshotsBucket: !Not [!Equals [!Ref SnapshotsBucketName, ""]]
  NamesSecretsBucket: !Not [!Equals [!Ref SecretsBucketName, ""]]
  MakesSigningKey: !Equals [!Ref SigningKeyArn, stack]
  Signs: !Not [!Equals [!Ref SigningKeyArn, none]]
  TrustsKeys: !Not [!Equals [!Ref TrustedKeys, ""]]
  HasFourEyes: !Equals [!Ref FourEyes, "yes"]
  SchedulesDrills: !Equals [!Ref ScheduledDrills, "yes"]
  HasApi: !Equals [!Ref HttpApi, "yes"]
  HasFourEyesInApi: !And [!Condition HasFourEyes, !Condition HasApi]
  NamesBreakGlass: !Not [!Equals [!Ref BreakGlassPrincipal, ""]]
  TrustsOneWithoutMfa: !Not [!Equals [!Ref BreakGlassWithoutMfa, ""]]
  HasDeploymentRole: !Not [!Equals [!Ref DeploymentRole, ""]]
  HasBoundary: !Not [!Equals [!Ref PermissionsBoundary, ""]]
  CopiesSnapshots:
    !And [!Not [!Equals [!Ref ReplicaSnapshotsBucketArn, ""]], !Not [!Equals [!Ref ReplicaSnapshotsKeyArn, ""]]]
  CopiesSecrets:
    !And [!Not [!Equals [!Ref ReplicaSecretsBucketArn, ""]], !Not [!Equals [!Ref ReplicaSecretsKeyArn, ""]]]
  CopiesToOtherAccount: !Not [!Equals [!Ref ReplicaAccount, ""]]
  InVpc: !Not [!Equals [!Join ["", !Ref SubnetIds], ""]]
  HasStoreInVpc: !And [!Condition InVpc, !Equals [!Ref StoreInVpc, "yes"]]
  ReservesForRestores: !Not [!Equals [!Ref RestoreConcurrency, 0]]
  HasStoreCredentials: !Equals [!Ref StoreCredentials, "yes"]
  HasStoreRoles: !Not [!Equals [!Join ["", !Ref StoreRoleArns], ""]]
  HasNodeRoles: !Not [!Equals [!Join ["", !Ref NodeRoleArns], ""]]
  HasSecretsStoreRoles: !Not [!Equals [!Join ["", !Ref SecretsStoreRoleArns], ""]]

Globals:
  Function:
    Runtime: python3.14
    Architectures: [x86_64]
    Handler: app.handler
    Timeout: 120
    MemorySize: 512
    Tracing: Active
    # LogFormat is Text, although Holdfast logs JSON. With LogFormat JSON, Lambda's log level would override
    # POWERTOOLS_LOG_LEVEL. At levels above INFO, Lambda would then drop every line that has no level in Lambda's
    # format, including all metrics (Lambda developer guide, "Log-level filtering").
    LoggingConfig: {LogFormat: Text, LogGroup: !Ref FunctionLogs}
    Layers:
      - !Ref DependenciesLayer
      - !Ref HoldfastLayer
    Environment:
      Variables:
        POWERTOOLS_LOG_LEVEL: !Ref LogLevel
        # These are only names: each function's role controls its access to the table and the bucket.
        HOLDFAST_TABLE: !Ref Table
        HOLDFAST_SNAPSHOTS_BUCKET: !Ref SnapshotsBucket
        HOLDFAST_STORAGE: !Ref Storage

Resources:
  # ---------------------------------------------------------------- layers
  DependenciesLayer:
    Type: AWS::Serverless::LayerVersion
    Metadata:
      BuildMethod: makefile
      BuildArchitecture: x86_64
    Properties:
      Description: Third-party packages, pinned with hashes
      ContentUri: layers/dependencies
      CompatibleRuntimes: [python3.14]
      CompatibleArchitectures: [x86_64]
      RetentionPolicy: Delete

  HoldfastLayer:
    Type: AWS::Serverless::LayerVersion
    Metadata:
      BuildMethod: makefile
      BuildArchitecture: x86_64
    Properties:
      Description: The holdfast package
      ContentUri: layers/holdfast
      CompatibleRuntimes: [python3.14]
      CompatibleArchitectures: [x86_64]
      RetentionPolicy: Delete

  # ---------------------------------------------------------------- keys
  SnapshotsKey:
    Type: AWS::KMS::Key
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      Description: !Sub ${AWS::StackName} snapshots, manifests and reports
      EnableKeyRotation: true
      PendingWindowInDays: 30
      KeyPolicy:
        Version: "2012-10-17"
        Statement:
          - Sid: OwnAccountDecidesByIam
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}
            Action: kms:*
            Resource: "*"

  SnapshotsKeyAlias:
    Type: AWS::KMS::Alias
    Properties:
      AliasName: !Sub alias/${AWS::StackName}-snapshots
      TargetKeyId: !Ref SnapshotsKey

  SecretsKey:
    Type: AWS::KMS::Key
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      Description: !Sub ${AWS::StackName} secrets bundles and the clusters' credentials
      EnableKeyRotation: true
      PendingWindowInDays: 30
      KeyPolicy:
        Version: "2012-10-17"
        Statement:
          - Sid: OwnAccountDecidesByIam
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}
            Action: kms:*
            Resource: "*"

  SecretsKeyAlias:
    Type: AWS::KMS::Alias
    Properties:
      AliasName: !Sub alias/${AWS::StackName}-secrets
      TargetKeyId: !Ref SecretsKey

  # Signs manifests. The private key never leaves KMS. It is not rotated, because old signatures must stay valid.
  SigningKey:
    Type: AWS::KMS::Key
    Condition: MakesSigningKey
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      Description: !Sub ${AWS::StackName} signatures of manifests
      KeySpec: ECC_NIST_P256
      KeyUsage: SIGN_VERIFY
      PendingWindowInDays: 30
      KeyPolicy:
        Version: "2012-10-17"
        Statement:
          - Sid: OwnAccountDecidesByIam
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}
            Action: kms:*
            Resource: "*"

  SigningKeyAlias:
    Type: AWS::KMS::Alias
    Condition: MakesSigningKey
    Properties:
      AliasName: !Sub alias/${AWS::StackName}-signing
      TargetKeyId: !Ref SigningKey

  # CloudWatch cannot publish to a topic that is encrypted with the AWS managed key, so the topic has its own key.
  TopicKey:
    Type: AWS::KMS::Key
    Properties:
      Description: !Sub ${AWS::StackName} notifications
      EnableKeyRotation: true
      PendingWindowInDays: 7
      KeyPolicy:
        Version: "2012-10-17"
        Statement:
          - Sid: OwnAccountDecidesByIam
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}
            Action: kms:*
            Resource: "*"
          # The topic policy limits which alarms may publish. AWS does not document that aws:SourceAccount reaches KMS.
          - Sid: Alarms
            Effect: Allow
            Principal: {Service: cloudwatch.amazonaws.com}
            Action: [kms:GenerateDataKey*, kms:Decrypt]
            Resource: "*"

  # ---------------------------------------------------------------- buckets
  SnapshotsBucket:
    Type: AWS::S3::Bucket
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      BucketName: !If [NamesSnapshotsBucket, !Ref SnapshotsBucketName, !Ref AWS::NoValue]
      VersioningConfiguration: {Status: Enabled}
      # No default retention: it would lock leftovers for as long as backups.
      ObjectLockEnabled: true
      OwnershipControls:
        Rules: [{ObjectOwnership: BucketOwnerEnforced}]
      PublicAccessBlockConfiguration:
        BlockPublicAcls: true
        BlockPublicPolicy: true
        IgnorePublicAcls: true
        RestrictPublicBuckets: true
      BucketEncryption:
        ServerSideEncryptionConfiguration:
          - BucketKeyEnabled: true
            ServerSideEncryptionByDefault:
              SSEAlgorithm: aws:kms
              KMSMasterKeyID: !GetAtt SnapshotsKey.Arn
      # Delete markers are not replicated, so a deletion here does not affect the copy.
      ReplicationConfiguration:
        !If
          - CopiesSnapshots
          - Role: !GetAtt SnapshotsReplicationRole.Arn
            Rules:
              - Id: copies
                Status: Enabled
                Priority: 1
                Filter: {Prefix: ""}
                DeleteMarkerReplication: {Status: Disabled}
                SourceSelectionCriteria: {SseKmsEncryptedObjects: {Status: Enabled}}
                Destination:
                  Bucket: !Ref ReplicaSnapshotsBucketArn
                  EncryptionConfiguration: {ReplicaKmsKeyID: !Ref ReplicaSnapshotsKeyArn}
                  Account: !If [CopiesToOtherAccount, !Ref ReplicaAccount, !Ref AWS::NoValue]
                  AccessControlTranslation: !If [CopiesToOtherAccount, {Owner: Destination}, !Ref AWS::NoValue]
          - !Ref AWS::NoValue
      LifecycleConfiguration:
        Rules:
          - Id: abort-incomplete-uploads
            Status: Enabled
            AbortIncompleteMultipartUpload: {DaysAfterInitiation: !Ref KeepIncompleteUploadsDays}
          - Id: expire-replaced-versions
            Status: Enabled
            ExpiredObjectDeleteMarker: true
            NoncurrentVersionExpiration: {NoncurrentDays: !Ref KeepReplacedVersionsDays}

  # Created after the resources that a quota or a name conflict is likely to fail. A service role other than
  # DeploymentRole cannot delete this policy, so a rollback would fail once the policy exists.
  SnapshotsBucketPolicy:
    Type: AWS::S3::BucketPolicy
    # DependsOn cannot be conditional. A reference in a resource's metadata enforces the same order.
    Metadata:
      After:
        - !If [HasAmazonQInSlack, !Ref AmazonQSlackChannel, ""]
        - !If [HasAmazonQInTeams, !Ref AmazonQTeamsChannel, ""]
        - !If [HasAmazonQ, !Ref NotifyAmazonQFunction, ""]
        - !If [HasApi, !Ref ApiFunction, ""]
        - !If [HasApi, !Ref ApiObjectsFunction, ""]
        - !If [HasApi, !Ref ApiReachFunction, ""]
        - !If [HasApi, !Ref Api, ""]
        - !If [HasChat, !Ref ChatApi, ""]
        - !If [HasChat, !Ref ChatEndpointFunction, ""]
        - !If [HasChat, !Ref ChatWorkerFunction, ""]
        - !If [HasSlack, !Ref NotifySlackFunction, ""]
        - !If [HasWebhook, !Ref NotifyWebhookFunction, ""]
        - !If [SchedulesDrills, !Ref ScheduleDrillsFunction, ""]
        - !If [MakesSigningKey, !Ref SigningKeyAlias, ""]
    DependsOn:
      - BackupStoppedFunction
      - CaptureFunction
      - CheckFreshnessFunction
      - CopyLogFunction
      - DiagnoseFunction
      - Dashboard
      - EvidenceFunction
      - DrillStateMachine
      - FleetStateMachine
      - RestoreStoppedFunction
      - RollupFunction
      - ScheduleGroup
      - ScheduleRole
      - SecretsKeyAlias
      - SnapshotsKeyAlias
      - StartBackupFunction
    Properties:
      Bucket: !Ref SnapshotsBucket
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Sid: TlsOnly
            Effect: Deny
            Principal: "*"
            Action: s3:*
            Resource: [!GetAtt SnapshotsBucket.Arn, !Sub "${SnapshotsBucket.Arn}/*"]
            Condition: {Bool: {aws:SecureTransport: "false"}}
          # Deny other accounts and anonymous callers, whatever other statements allow. AWS services acting for this
          # account (aws:PrincipalIsAWSService) have no account of their own.
          - Sid: NoForeignAccount
            Effect: Deny
            Principal: "*"
            Action: s3:*
            Resource: [!GetAtt SnapshotsBucket.Arn, !Sub "${SnapshotsBucket.Arn}/*"]
            Condition:
              StringNotEquals: {aws:PrincipalAccount: !Ref AWS::AccountId}
              BoolIfExists: {aws:PrincipalIsAWSService: "false"}
          # Uploads without encryption headers use the bucket's default. Any other encryption is denied.
          - Sid: NoOtherEncryption
            Effect: Deny
            Principal: "*"
            Action: s3:PutObject
            Resource: !Sub ${SnapshotsBucket.Arn}/*
            Condition:
              "Null": {s3:x-amz-server-side-encryption: "false"}
              StringNotEquals: {s3:x-amz-server-side-encryption: aws:kms}
          - Sid: NoOtherKey
            Effect: Deny
            Principal: "*"
            Action: s3:PutObject
            Resource: !Sub ${SnapshotsBucket.Arn}/*
            Condition:
              "Null": {s3:x-amz-server-side-encryption-aws-kms-key-id: "false"}
              StringNotEquals: {s3:x-amz-server-side-encryption-aws-kms-key-id: !GetAtt SnapshotsKey.Arn}
          - Sid: NoKeyOfTheCaller
            Effect: Deny
            Principal: "*"
            Action: s3:PutObject
            Resource: !Sub ${SnapshotsBucket.Arn}/*
            Condition: {"Null": {s3:x-amz-server-side-encryption-customer-algorithm: "false"}}
          # Even administrators are denied: they must assume the break-glass role with MFA, which CloudTrail records.
          # CloudFormation is exempt, or the first stack update would be locked out. It is identified by aws:CalledVia
          # when it uses the deployer's credentials, and by DeploymentRole when it uses a service role. The root user
          # can always delete a bucket policy (S3 user guide, "Bucket policies"), so no lockout is permanent.
          - Sid: OnlyBreakGlassChangesTheBucket
            Effect: Deny
            Principal: "*"
            Action:
              - s3:DeleteBucket
              - s3:DeleteBucketPolicy
              - s3:PutBucketAcl
              - s3:PutBucketObjectLockConfiguration
              - s3:PutBucketOwnershipControls
              - s3:PutBucketPolicy
              - s3:PutBucketPublicAccessBlock
              - s3:PutBucketVersioning
              - s3:PutEncryptionConfiguration
              - s3:PutLifecycleConfiguration
              - s3:PutReplicationConfiguration
            Resource: !GetAtt SnapshotsBucket.Arn
            Condition:
              ArnNotLike:
                aws:PrincipalArn:
                  - !GetAtt BreakGlassRole.Arn
                  - !If [HasDeploymentRole, !Ref DeploymentRole, !Ref AWS::NoValue]
              ForAllValues:StringNotEquals: {aws:CalledVia: cloudformation.amazonaws.com}
          # Only the roles responsible for removing backups may delete or hide a version. Lifecycle expiration is not an
          # API call, so it is unaffected.
          - Sid: OnlyRetentionDeletes
            Effect: Deny
            Principal: "*"
            Action: s3:DeleteObjectVersion
            Resource: !Sub ${SnapshotsBucket.Arn}/*
            Condition:
              ArnNotLike:
                aws:PrincipalArn:
                  - !GetAtt BackupRetainRole.Arn
                  - !GetAtt BackupFailedRole.Arn
                  - !GetAtt RollupRole.Arn
                  - !GetAtt BreakGlassRole.Arn
          - Sid: NobodyHides
            Effect: Deny
            Principal: "*"
            Action: s3:DeleteObject
            Resource: !Sub ${SnapshotsBucket.Arn}/*
            Condition: {ArnNotLike: {aws:PrincipalArn: !GetAtt BreakGlassRole.Arn}}
          # Shortening a governance lock requires this action. A compliance lock cannot be shortened.
          - Sid: OnlyBreakGlassGetsAroundLocks
            Effect: Deny
            Principal: "*"
            Action: s3:BypassGovernanceRetention
            Resource: !Sub ${SnapshotsBucket.Arn}/*
            Condition: {ArnNotLike: {aws:PrincipalArn: !GetAtt BreakGlassRole.Arn}}
          # Setting locks is restricted too: a hundred-year lock deletes nothing, but it cannot be undone.
          - Sid: OnlyLockSetsLocks
            Effect: Deny
            Principal: "*"
            Action: s3:PutObjectRetention
            Resource: !Sub ${SnapshotsBucket.Arn}/*
            Condition:
              ArnNotLike:
                aws:PrincipalArn: [!GetAtt BackupLockRole.Arn, !GetAtt RollupRole.Arn, !GetAtt BreakGlassRole.Arn]
          # Anyone whose policies allow it may place a hold. Releasing one is restricted.
          - Sid: OnlyBreakGlassReleasesHolds
            Effect: Deny
            Principal: "*"
            Action: s3:PutObjectLegalHold
            Resource: !Sub ${SnapshotsBucket.Arn}/*
            Condition:
              StringEquals: {s3:object-lock-legal-hold: "OFF"}
              ArnNotLike: {aws:PrincipalArn: !GetAtt BreakGlassRole.Arn}

  # Stores the secrets bundles. Nodes upload and download them directly; only the drill function reads their contents.
  SecretsBucket:
    Type: AWS::S3::Bucket
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      BucketName: !If [NamesSecretsBucket, !Ref SecretsBucketName, !Ref AWS::NoValue]
      VersioningConfiguration: {Status: Enabled}
      ObjectLockEnabled: true
      OwnershipControls:
        Rules: [{ObjectOwnership: BucketOwnerEnforced}]
      PublicAccessBlockConfiguration:
        BlockPublicAcls: true
        BlockPublicPolicy: true
        IgnorePublicAcls: true
        RestrictPublicBuckets: true
      BucketEncryption:
        ServerSideEncryptionConfiguration:
          - BucketKeyEnabled: true
            ServerSideEncryptionByDefault:
              SSEAlgorithm: aws:kms
              KMSMasterKeyID: !GetAtt SecretsKey.Arn
      # Delete markers are not replicated, so a deletion here does not affect the copy.
      ReplicationConfiguration:
        !If
          - CopiesSecrets
          - Role: !GetAtt SecretsReplicationRole.Arn
            Rules:
              - Id: copies
                Status: Enabled
                Priority: 1
                Filter: {Prefix: ""}
                DeleteMarkerReplication: {Status: Disabled}
                SourceSelectionCriteria: {SseKmsEncryptedObjects: {Status: Enabled}}
                Destination:
                  Bucket: !Ref ReplicaSecretsBucketArn
                  EncryptionConfiguration: {ReplicaKmsKeyID: !Ref ReplicaSecretsKeyArn}
                  Account: !If [CopiesToOtherAccount, !Ref ReplicaAccount, !Ref AWS::NoValue]
                  AccessControlTranslation: !If [CopiesToOtherAccount, {Owner: Destination}, !Ref AWS::NoValue]
          - !Ref AWS::NoValue
      LifecycleConfiguration:
        Rules:
          - Id: abort-incomplete-uploads
            Status: Enabled
            AbortIncompleteMultipartUpload: {DaysAfterInitiation: !Ref KeepIncompleteUploadsDays}
          - Id: expire-replaced-versions
            Status: Enabled
            ExpiredObjectDeleteMarker: true
            NoncurrentVersionExpiration: {NoncurrentDays: !Ref KeepReplacedVersionsDays}

  SecretsBucketPolicy:
    Type: AWS::S3::BucketPolicy
    DependsOn: SnapshotsBucketPolicy
    Properties:
      Bucket: !Ref SecretsBucket
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Sid: TlsOnly
            Effect: Deny
            Principal: "*"
            Action: s3:*
            Resource: [!GetAtt SecretsBucket.Arn, !Sub "${SecretsBucket.Arn}/*"]
            Condition: {Bool: {aws:SecureTransport: "false"}}
          # Deny other accounts and anonymous callers, whatever other statements allow. AWS services acting for this
          # account (aws:PrincipalIsAWSService) have no account of their own.
          - Sid: NoForeignAccount
            Effect: Deny
            Principal: "*"
            Action: s3:*
            Resource: [!GetAtt SecretsBucket.Arn, !Sub "${SecretsBucket.Arn}/*"]
            Condition:
              StringNotEquals: {aws:PrincipalAccount: !Ref AWS::AccountId}
              BoolIfExists: {aws:PrincipalIsAWSService: "false"}
          # Uploads without encryption headers use the bucket's default. Any other encryption is denied.
          - Sid: NoOtherEncryption
            Effect: Deny
            Principal: "*"
            Action: s3:PutObject
            Resource: !Sub ${SecretsBucket.Arn}/*
            Condition:
              "Null": {s3:x-amz-server-side-encryption: "false"}
              StringNotEquals: {s3:x-amz-server-side-encryption: aws:kms}
          - Sid: NoOtherKey
            Effect: Deny
            Principal: "*"
            Action: s3:PutObject
            Resource: !Sub ${SecretsBucket.Arn}/*
            Condition:
              "Null": {s3:x-amz-server-side-encryption-aws-kms-key-id: "false"}
              StringNotEquals: {s3:x-amz-server-side-encryption-aws-kms-key-id: !GetAtt SecretsKey.Arn}
          - Sid: NoKeyOfTheCaller
            Effect: Deny
            Principal: "*"
            Action: s3:PutObject
            Resource: !Sub ${SecretsBucket.Arn}/*
            Condition: {"Null": {s3:x-amz-server-side-encryption-customer-algorithm: "false"}}
          # Even administrators are denied: they must assume the break-glass role with MFA, which CloudTrail records.
          # CloudFormation is exempt, or the first stack update would be locked out. It is identified by aws:CalledVia
          # when it uses the deployer's credentials, and by DeploymentRole when it uses a service role. The root user
          # can always delete a bucket policy (S3 user guide, "Bucket policies"), so no lockout is permanent.
          - Sid: OnlyBreakGlassChangesTheBucket
            Effect: Deny
            Principal: "*"
            Action:
              - s3:DeleteBucket
              - s3:DeleteBucketPolicy
              - s3:PutBucketAcl
              - s3:PutBucketObjectLockConfiguration
              - s3:PutBucketOwnershipControls
              - s3:PutBucketPolicy
              - s3:PutBucketPublicAccessBlock
              - s3:PutBucketVersioning
              - s3:PutEncryptionConfiguration
              - s3:PutLifecycleConfiguration
              - s3:PutReplicationConfiguration
            Resource: !GetAtt SecretsBucket.Arn
            Condition:
              ArnNotLike:
                aws:PrincipalArn:
                  - !GetAtt BreakGlassRole.Arn
                  - !If [HasDeploymentRole, !Ref DeploymentRole, !Ref AWS::NoValue]
              ForAllValues:StringNotEquals: {aws:CalledVia: cloudformation.amazonaws.com}
          # Only the roles responsible for removing backups may delete or hide a version. Lifecycle expiration is not an
          # API call, so it is unaffected.
          - Sid: OnlyRetentionDeletes
            Effect: Deny
            Principal: "*"
            Action: s3:DeleteObjectVersion
            Resource: !Sub ${SecretsBucket.Arn}/*
            Condition:
              ArnNotLike:
                aws:PrincipalArn:
                  - !GetAtt BackupRetainRole.Arn
                  - !GetAtt BackupFailedRole.Arn
                  - !GetAtt BreakGlassRole.Arn
          - Sid: NobodyHides
            Effect: Deny
            Principal: "*"
            Action: s3:DeleteObject
            Resource: !Sub ${SecretsBucket.Arn}/*
            Condition: {ArnNotLike: {aws:PrincipalArn: !GetAtt BreakGlassRole.Arn}}
          # Shortening a governance lock requires this action. A compliance lock cannot be shortened.
          - Sid: OnlyBreakGlassGetsAroundLocks
            Effect: Deny
            Principal: "*"
            Action: s3:BypassGovernanceRetention
            Resource: !Sub ${SecretsBucket.Arn}/*
            Condition: {ArnNotLike: {aws:PrincipalArn: !GetAtt BreakGlassRole.Arn}}
          # Setting locks is restricted too: a hundred-year lock deletes nothing, but it cannot be undone.
          - Sid: OnlyLockSetsLocks
            Effect: Deny
            Principal: "*"
            Action: s3:PutObjectRetention
            Resource: !Sub ${SecretsBucket.Arn}/*
            Condition:
              ArnNotLike: {aws:PrincipalArn: [!GetAtt BackupLockRole.Arn, !GetAtt BreakGlassRole.Arn]}
          # Anyone whose policies allow it may place a hold. Releasing one is restricted.
          - Sid: OnlyBreakGlassReleasesHolds
            Effect: Deny
            Principal: "*"
            Action: s3:PutObjectLegalHold
            Resource: !Sub ${SecretsBucket.Arn}/*
            Condition:
              StringEquals: {s3:object-lock-legal-hold: "OFF"}
              ArnNotLike: {aws:PrincipalArn: !GetAtt BreakGlassRole.Arn}
          # Backups read the certificates' dates, restores pass bundles to nodes, and drills read bundles. Roles that
          # read only snapshots are denied, whatever their own policies allow. Downloading a bundle manually requires
          # the break-glass role.
          - Sid: NoOtherReader
            Effect: Deny
            Principal: "*"
            Action: [s3:GetObject, s3:GetObjectVersion]
            Resource: !Sub ${SecretsBucket.Arn}/*
            Condition:
              ArnNotLike:
                aws:PrincipalArn:
                  - !GetAtt BackupSecretsRole.Arn
                  - !GetAtt RestorePhaseRole.Arn
                  - !GetAtt DrillRole.Arn
                  - !GetAtt BreakGlassRole.Arn
                  - !If [CopiesSecrets, !GetAtt SecretsReplicationRole.Arn, !Ref AWS::NoValue]

  # ---------------------------------------------------------------- replication: a separate role for each bucket
  SnapshotsReplicationRole:
    Type: AWS::IAM::Role
    Condition: CopiesSnapshots
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: s3.amazonaws.com}
            Action: sts:AssumeRole
            # AWS does not document that S3 passes the source account when replicating, hence IfExists.
            Condition: {StringEqualsIfExists: {aws:SourceAccount: !Ref AWS::AccountId}}

  # Separate from the role to avoid a cycle: the bucket refers to the role, and this policy to the bucket.
  SnapshotsReplicationPolicy:
    Type: AWS::IAM::ManagedPolicy
    Condition: CopiesSnapshots
    Properties:
      Description: Copy what is in the snapshots bucket
      Roles: [!Ref SnapshotsReplicationRole]
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: [s3:GetReplicationConfiguration, s3:ListBucket]
            Resource: !GetAtt SnapshotsBucket.Arn
          - Effect: Allow
            Action:
              - s3:GetObjectLegalHold
              - s3:GetObjectRetention
              - s3:GetObjectVersionAcl
              - s3:GetObjectVersionForReplication
              - s3:GetObjectVersionTagging
            Resource: !Sub ${SnapshotsBucket.Arn}/*
          # The last two replicate locks and holds that are added later.
          - Effect: Allow
            Action:
              - s3:ObjectOwnerOverrideToBucketOwner
              - s3:ReplicateObject
              - s3:ReplicateTags
              - s3:PutObjectLegalHold
              - s3:PutObjectRetention
            Resource: !Sub ${ReplicaSnapshotsBucketArn}/*
          - Effect: Allow
            Action: kms:Decrypt
            Resource: !GetAtt SnapshotsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub s3.${AWS::Region}.amazonaws.com
                kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn
          # The S3 user guide lists only Encrypt, but a bucket with a bucket key requests a data key and may decrypt it.
          - Effect: Allow
            Action: [kms:Decrypt, kms:Encrypt, kms:GenerateDataKey]
            Resource: !Ref ReplicaSnapshotsKeyArn
            Condition: {StringLike: {kms:ViaService: s3.*.amazonaws.com}}

  SecretsReplicationRole:
    Type: AWS::IAM::Role
    Condition: CopiesSecrets
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: s3.amazonaws.com}
            Action: sts:AssumeRole
            # AWS does not document that S3 passes the source account when replicating, hence IfExists.
            Condition: {StringEqualsIfExists: {aws:SourceAccount: !Ref AWS::AccountId}}

  # Separate from the role to avoid a cycle: the bucket refers to the role, and this policy to the bucket.
  SecretsReplicationPolicy:
    Type: AWS::IAM::ManagedPolicy
    Condition: CopiesSecrets
    Properties:
      Description: Copy what is in the secrets bucket
      Roles: [!Ref SecretsReplicationRole]
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: [s3:GetReplicationConfiguration, s3:ListBucket]
            Resource: !GetAtt SecretsBucket.Arn
          - Effect: Allow
            Action:
              - s3:GetObjectLegalHold
              - s3:GetObjectRetention
              - s3:GetObjectVersionAcl
              - s3:GetObjectVersionForReplication
              - s3:GetObjectVersionTagging
            Resource: !Sub ${SecretsBucket.Arn}/*
          # The last two replicate locks and holds that are added later.
          - Effect: Allow
            Action:
              - s3:ObjectOwnerOverrideToBucketOwner
              - s3:ReplicateObject
              - s3:ReplicateTags
              - s3:PutObjectLegalHold
              - s3:PutObjectRetention
            Resource: !Sub ${ReplicaSecretsBucketArn}/*
          - Effect: Allow
            Action: kms:Decrypt
            Resource: !GetAtt SecretsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub s3.${AWS::Region}.amazonaws.com
                kms:EncryptionContext:aws:s3:arn: !GetAtt SecretsBucket.Arn
          # The S3 user guide lists only Encrypt, but a bucket with a bucket key requests a data key and may decrypt it.
          - Effect: Allow
            Action: [kms:Decrypt, kms:Encrypt, kms:GenerateDataKey]
            Resource: !Ref ReplicaSecretsKeyArn
            Condition: {StringLike: {kms:ViaService: s3.*.amazonaws.com}}

  # ---------------------------------------------------------------- table: specs, leases, runs (see adapters/state/items.py)
  # Retain, not RetainExceptOnCreate as for buckets and keys: CloudFormation cannot delete a protected table, so rolling
  # back a failed first deployment would fail too. The leftover empty table has a generated name and blocks nothing.
  Table:
    Type: AWS::DynamoDB::Table
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      BillingMode: PAY_PER_REQUEST
      DeletionProtectionEnabled: true
      AttributeDefinitions:
        - {AttributeName: pk, AttributeType: S}
        - {AttributeName: sk, AttributeType: S}
        - {AttributeName: started_at, AttributeType: S}
      KeySchema:
        - {AttributeName: pk, KeyType: HASH}
        - {AttributeName: sk, KeyType: RANGE}
      LocalSecondaryIndexes:
        - IndexName: by_start
          KeySchema:
            - {AttributeName: pk, KeyType: HASH}
            - {AttributeName: started_at, KeyType: RANGE}
          Projection: {ProjectionType: ALL}
      PointInTimeRecoverySpecification: {PointInTimeRecoveryEnabled: true}
      TimeToLiveSpecification: {AttributeName: remove_after, Enabled: true}

  # ---------------------------------------------------------------- notification
  Topic:
    Type: AWS::SNS::Topic
    Properties:
      TopicName: !Sub ${AWS::StackName}-outcomes
      DisplayName: Holdfast
      KmsMasterKeyId: !Ref TopicKey

  TopicPolicy:
    Type: AWS::SNS::TopicPolicy
    Properties:
      Topics: [!Ref Topic]
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Sid: AlarmsOfThisAccount
            Effect: Allow
            Principal: {Service: cloudwatch.amazonaws.com}
            Action: sns:Publish
            Resource: !Ref Topic
            Condition: {StringEquals: {aws:SourceAccount: !Ref AWS::AccountId}}
          - Sid: TlsOnly
            Effect: Deny
            Principal: "*"
            Action: sns:Publish
            Resource: !Ref Topic
            Condition: {Bool: {aws:SecureTransport: "false"}}

  EmailSubscription:
    Type: AWS::SNS::Subscription
    Condition: MailsEverything
    Properties:
      TopicArn: !Ref Topic
      Protocol: email
      Endpoint: !Ref NotificationEmail

  # What people get by email: alarms, and Holdfast's messages for them. No subscription has a filter, because SNS would
  # drop every alarm (they have no attributes) and every outcome (one of its attributes holds JSON).
  AlarmTopic:
    Type: AWS::SNS::Topic
    Condition: FiltersEmail
    Properties:
      TopicName: !Sub ${AWS::StackName}-alarms
      DisplayName: Holdfast
      KmsMasterKeyId: !Ref TopicKey

  AlarmTopicPolicy:
    Type: AWS::SNS::TopicPolicy
    Condition: FiltersEmail
    Properties:
      Topics: [!Ref AlarmTopic]
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Sid: AlarmsOfThisAccount
            Effect: Allow
            Principal: {Service: cloudwatch.amazonaws.com}
            Action: sns:Publish
            Resource: !Ref AlarmTopic
            Condition: {StringEquals: {aws:SourceAccount: !Ref AWS::AccountId}}
          - Sid: TlsOnly
            Effect: Deny
            Principal: "*"
            Action: sns:Publish
            Resource: !Ref AlarmTopic
            Condition: {Bool: {aws:SecureTransport: "false"}}

  AlarmEmailSubscription:
    Type: AWS::SNS::Subscription
    Condition: FiltersEmail
    Properties:
      TopicArn: !Ref AlarmTopic
      Protocol: email
      Endpoint: !Ref NotificationEmail

  # ---------------------------------------------------------------- shared permissions
  # Do not reword a managed policy's Description: CloudFormation would replace the policy, which changes its ARN.
  # One log group keeps a run's logs together. Log lines and stream names identify the function.
  FunctionLogs:
    Type: AWS::Logs::LogGroup
    Properties:
      LogGroupName: !Sub /aws/lambda/${AWS::StackName}
      RetentionInDays: !Ref LogRetentionDays

  TelemetryPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: Write logs to the functions' group, and traces
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: [logs:CreateLogStream, logs:PutLogEvents]
            Resource: !GetAtt FunctionLogs.Arn
          - Effect: Allow
            Action: [xray:PutTraceSegments, xray:PutTelemetryRecords]
            Resource: "*"

  StateMachineTelemetryPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: Deliver the logs and traces of state machines
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action:
              - logs:CreateLogDelivery
              - logs:DeleteLogDelivery
              - logs:DescribeLogGroups
              - logs:DescribeResourcePolicies
              - logs:GetLogDelivery
              - logs:ListLogDeliveries
              - logs:PutResourcePolicy
              - logs:UpdateLogDelivery
            Resource: "*"
          - Effect: Allow
            Action:
              - xray:GetSamplingRules
              - xray:GetSamplingTargets
              - xray:PutTelemetryRecords
              - xray:PutTraceSegments
            Resource: "*"

  TellPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: Tell an outcome to the event bus and the topic
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: events:PutEvents
            Resource: !Sub arn:${AWS::Partition}:events:${AWS::Region}:${AWS::AccountId}:event-bus/${EventBusName}
          - Effect: Allow
            Action: sns:Publish
            Resource: !Ref Topic
          - !If
            - FiltersEmail
            - Effect: Allow
              Action: sns:Publish
              Resource: !Ref AlarmTopic
            - !Ref AWS::NoValue
          - Effect: Allow
            Action: [kms:GenerateDataKey, kms:Decrypt]
            Resource: !GetAtt TopicKey.Arn
            Condition: {StringEquals: {kms:ViaService: !Sub "sns.${AWS::Region}.amazonaws.com"}}

  # Allows use of the snapshots bucket's key, but only through S3.
  SnapshotsKeyReadPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: Use the key of the snapshots bucket to read objects
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: kms:Decrypt
            Resource: !GetAtt SnapshotsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn

  SnapshotsKeyUsePolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: Use the key of the snapshots bucket to read and write objects
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: [kms:Decrypt, kms:GenerateDataKey]
            Resource: !GetAtt SnapshotsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn

  # Only for the functions that are in the subnets (SubnetIds, StoreInVpc).
  VpcPolicy:
    Type: AWS::IAM::ManagedPolicy
    Condition: InVpc
    Properties:
      Description: Let Lambda attach a function to the subnets
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action:
              - ec2:AssignPrivateIpAddresses
              - ec2:CreateNetworkInterface
              - ec2:DeleteNetworkInterface
              - ec2:DescribeNetworkInterfaces
              - ec2:DescribeSubnets
              - ec2:UnassignPrivateIpAddresses
            Resource: "*"

  # For backup-seal and restore-started (the emergency backup), which sign manifests, and for evidence, drill and rollup.
  SignPolicy:
    Type: AWS::IAM::ManagedPolicy
    Condition: Signs
    Properties:
      Description: Sign manifests
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: kms:Sign
            Resource: !If [MakesSigningKey, !GetAtt SigningKey.Arn, !Ref SigningKeyArn]
            Condition: {StringEquals: {kms:SigningAlgorithm: ECDSA_SHA_256, kms:MessageType: DIGEST}}

  CheckSignaturesPolicy:
    Type: AWS::IAM::ManagedPolicy
    Condition: Signs
    Properties:
      Description: Ask for the public half of the key that signs manifests
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: kms:GetPublicKey
            Resource: !If [MakesSigningKey, !GetAtt SigningKey.Arn, !Ref SigningKeyArn]

  # For the functions that work out what a continuous log can recover. They also list the bucket and read manifests.
  ReadTimelinesPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: Read what is known about continuous logs, but not their events
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: s3:GetObject
            Resource:
              - !Sub ${SnapshotsBucket.Arn}/*/timelines.json
              - !Sub ${SnapshotsBucket.Arn}/*/trimmed.json
              - !Sub ${SnapshotsBucket.Arn}/*/proofs/*.json
              - !Sub ${SnapshotsBucket.Arn}/*/verified.json

  # For the functions that access a cluster: its credentials, and Run Command on tagged nodes. Every stack in the
  # region may use nodes tagged holdfast=node; only this one may use those tagged with its name.
  ClusterAccessPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: Read the clusters' credentials, and run commands on tagged nodes
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: secretsmanager:GetSecretValue
            Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:holdfast/*
          - Effect: Allow
            Action: kms:Decrypt
            Resource: !GetAtt SecretsKey.Arn
            Condition:
              StringEquals: {kms:ViaService: !Sub "secretsmanager.${AWS::Region}.amazonaws.com"}
              StringLike:
                kms:EncryptionContext:SecretARN: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:holdfast/*
          - Effect: Allow
            Action: ssm:SendCommand
            Resource: !Sub arn:${AWS::Partition}:ssm:${AWS::Region}::document/AWS-RunShellScript
          - Effect: Allow
            Action: ssm:SendCommand
            Resource:
              - !Sub arn:${AWS::Partition}:ec2:${AWS::Region}:${AWS::AccountId}:instance/*
              - !Sub arn:${AWS::Partition}:ssm:${AWS::Region}:${AWS::AccountId}:managed-instance/*
            Condition: {StringEquals: {ssm:resourceTag/holdfast: [node, !Ref AWS::StackName]}}
          - Effect: Allow
            Action: [ssm:CancelCommand, ssm:DescribeInstanceInformation, ssm:GetCommandInvocation]
            Resource: "*"
          - !If
            - HasNodeRoles
            - {Effect: Allow, Action: sts:AssumeRole, Resource: !Ref NodeRoleArns}
            - !Ref AWS::NoValue

  # For the functions with ClusterAccessPolicy that take no part in restores. Secrets Manager adds six characters to ARNs.
  NoRestoreTokenPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: Deny the tokens with which objects are restored
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Deny
            Action: secretsmanager:GetSecretValue
            Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:holdfast/*/restore-token-??????

  # EKS clusters know Holdfast by these two roles, through access entries. They have no permissions in AWS, because a
  # token only proves who signed it. A trust policy that names a role of the same account needs no further grant.
  EksBackupRole:
    Type: AWS::IAM::Role
    Properties:
      Description: Reads the objects of EKS clusters for backups
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {AWS: [!GetAtt BackupStartedRole.Arn, !GetAtt BackupSnapshotRole.Arn]}
            Action: sts:AssumeRole

  EksRestoreRole:
    Type: AWS::IAM::Role
    Properties:
      Description: Plans object restores into EKS clusters, and writes the approved objects
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {AWS: [!GetAtt RestoreStartedRole.Arn, !GetAtt RestorePhaseRole.Arn]}
            Action: sts:AssumeRole

  # For functions that access objects, if clusters may use other stores (docs/reference/storage.md).
  StoreCredentialsPolicy:
    Type: AWS::IAM::ManagedPolicy
    Condition: HasStoreCredentials
    Properties:
      Description: Read the access keys of other stores for snapshots
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: secretsmanager:GetSecretValue
            Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:holdfast-store/*
          - Effect: Allow
            Action: kms:Decrypt
            Resource: !GetAtt SecretsKey.Arn
            Condition:
              StringEquals: {kms:ViaService: !Sub "secretsmanager.${AWS::Region}.amazonaws.com"}
              StringLike:
                kms:EncryptionContext:SecretARN: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:holdfast-store/*

  SecretsStoreCredentialsPolicy:
    Type: AWS::IAM::ManagedPolicy
    Condition: HasStoreCredentials
    Properties:
      Description: Read the access keys of other stores for secrets bundles
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: secretsmanager:GetSecretValue
            Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:holdfast-store-secrets/*
          - Effect: Allow
            Action: kms:Decrypt
            Resource: !GetAtt SecretsKey.Arn
            Condition:
              StringEquals: {kms:ViaService: !Sub "secretsmanager.${AWS::Region}.amazonaws.com"}
              StringLike:
                kms:EncryptionContext:SecretARN: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:holdfast-store-secrets/*

  StoreRolesPolicy:
    Type: AWS::IAM::ManagedPolicy
    Condition: HasStoreRoles
    Properties:
      Description: Assume the roles of other stores for snapshots
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: sts:AssumeRole
            Resource: !Ref StoreRoleArns

  SecretsStoreRolesPolicy:
    Type: AWS::IAM::ManagedPolicy
    Condition: HasSecretsStoreRoles
    Properties:
      Description: Assume the roles of other stores for secrets bundles
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: sts:AssumeRole
            Resource: !Ref SecretsStoreRoleArns

  # ---------------------------------------------------------------- functions, each with its role
  # Roles are explicit, because those that SAM generates may write to every log group in the account.
  StartBackupFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-start-backup
      Description: "Target of every schedule: starts one backup per scheduled time"
      CodeUri: functions/start_backup
      Role: !GetAtt StartBackupRole.Arn
      Timeout: 30
      Environment:
        Variables:
          HOLDFAST_STATE_MACHINE_ARN: !Ref StateMachine
          HOLDFAST_FLEET_MACHINE_ARN: !Ref FleetStateMachine

  StartBackupRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns: [!Ref TelemetryPolicy]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: states:StartExecution
                Resource: [!Ref StateMachine, !Ref FleetStateMachine]
              # To list the clusters in a schedule's group.
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:Query]
                Resource: !GetAtt Table.Arn

  CaptureFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-capture
      Description: "Continuous backup: stores the events of a cluster's etcd"
      CodeUri: functions/capture
      Role: !GetAtt CaptureRole.Arn
      # With an interval under a minute, an invocation stays for up to 130 seconds.
      Timeout: 180
      # The function mostly waits, and runs every minute. Its size and its traces would be most of the cost.
      MemorySize: 320
      Tracing: PassThrough
      # The next invocation replaces a failed one.
      EventInvokeConfig: {MaximumRetryAttempts: 0, MaximumEventAgeInSeconds: 120}
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STATE_MACHINE_ARN: !Ref StateMachine
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys

  CaptureRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !Ref NoRestoreTokenPolicy
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: dynamodb:GetItem
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CLUSTERS, CAPTURES]}}
              - Effect: Allow
                Action: dynamodb:PutItem
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CAPTURES]}}
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.segment
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.upload
              # To read a node's upload, and to continue a timeline after the table was lost.
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/log/*
              # To tell the cluster's machines from others with the same tags.
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/emergency.json
              # To start the backup that a new timeline needs, when no other run is in progress.
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              - Effect: Allow
                Action: states:StartExecution
                Resource: !Ref StateMachine
              # To report a mass deletion, for clusters with notice_deletions.
              - Effect: Allow
                Action: sns:Publish
                Resource: !Ref Topic
              - !If
                - FiltersEmail
                - Effect: Allow
                  Action: sns:Publish
                  Resource: !Ref AlarmTopic
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: [kms:GenerateDataKey, kms:Decrypt]
                Resource: !GetAtt TopicKey.Arn
                Condition: {StringEquals: {kms:ViaService: !Sub "sns.${AWS::Region}.amazonaws.com"}}

  # It has no alarm of its own, which would cost every installation: the freshness check reports an overdue roll-up.
  RollupFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-rollup
      Description: "Continuous backup: replaces an hour's segments with a signed roll-up"
      CodeUri: functions/rollup
      Role: !GetAtt RollupRole.Arn
      Timeout: 900
      MemorySize: 1024
      # The next invocation replaces a failed one.
      EventInvokeConfig: {MaximumRetryAttempts: 0, MaximumEventAgeInSeconds: 3600}
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys

  RollupRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [Signs, !Ref SignPolicy, !Ref AWS::NoValue]
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: dynamodb:GetItem
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CLUSTERS, CAPTURES]}}
              - Effect: Allow
                Action: [s3:ListBucket, s3:ListBucketVersions]
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: [s3:GetObject, s3:DeleteObjectVersion]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.segment
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.upload
              - Effect: Allow
                Action: [s3:GetObject, s3:PutObject, s3:GetObjectRetention, s3:PutObjectRetention]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.rollup
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.rollup.sig
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/timelines.json
              # To mark a damaged file, and to clear the mark of a roll-up that was written again.
              - Effect: Allow
                Action: [s3:PutObject, s3:DeleteObjectVersion]
                Resource: !Sub ${SnapshotsBucket.Arn}/*/log/*.damaged
              # To have the next capture start a backup after such a loss.
              - Effect: Allow
                Action: dynamodb:PutItem
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CAPTURES]}}
              # To find a roll-up's base, and the date until which it is locked.
              - Effect: Allow
                Action: [s3:GetObject, s3:GetObjectLegalHold, s3:GetObjectRetention]
                Resource: !Sub ${SnapshotsBucket.Arn}/*/manifest.json

  BackupStartedFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-started
      Description: "State Started: acquires the lease, checks the cluster, chooses a member and stores the plan"
      CodeUri: functions/backup_started
      Role: !GetAtt BackupStartedRole.Arn
      # Allows 45 to 60 seconds for unreachable nodes, plus nearly two minutes if the last node hangs.
      Timeout: 300
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_EKS_ROLE_ARN: !GetAtt EksBackupRole.Arn
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys

  BackupStartedRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !Ref NoRestoreTokenPolicy
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:PutItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              # To find the schedule of a cluster's group.
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CLUSTERS]}}
              - Effect: Allow
                Action: s3:ListBucketMultipartUploads
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:AbortMultipartUpload
                Resource: !Sub ${SnapshotsBucket.Arn}/*
              # To check whether the cluster's version has changed since the newest backup.
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/comparison.json
              # To find a point in the continuous log, and to plan its merge.
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.index
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/emergency.json
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
              # To mark a damaged file that the search for a point comes across.
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/log/*.damaged

  BackupSnapshotFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-snapshot
      Description: "State Snapshot: uploads the database, directly or from a node, or merges a point"
      CodeUri: functions/backup_snapshot
      Role: !GetAtt BackupSnapshotRole.Arn
      Timeout: 900
      # Sized for CPU, not memory: hashing, compression and upload run in parallel.
      MemorySize: !Ref LargestMemory
      # To merge a point of the continuous log, /tmp holds its base and the result.
      # A backup through the Kubernetes API sorts its objects there.
      EphemeralStorage: {Size: 10240}
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_EKS_ROLE_ARN: !GetAtt EksBackupRole.Arn
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys
          HOLDFAST_SECRETS_KEY_ARN: !GetAtt SecretsKey.Arn

  BackupSnapshotRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !Ref NoRestoreTokenPolicy
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              # To mark the file of the continuous log that made a merge fail.
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/log/*.damaged
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/imports/*.import
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/upload.txt
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/upload.txt
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              - Effect: Allow
                Action: s3:ListBucketMultipartUploads
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: [s3:AbortMultipartUpload, s3:ListMultipartUploadParts]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              # A new key for the Secrets in a backup through the Kubernetes API.
              - Effect: Allow
                Action: kms:GenerateDataKey
                Resource: !GetAtt SecretsKey.Arn
                Condition:
                  StringEquals: {"kms:EncryptionContext:holdfast:purpose": snapshot-key}

  BackupSecretsFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-secrets
      Description: "State Secrets: uploads the secrets bundles from the nodes"
      CodeUri: functions/backup_secrets
      Role: !GetAtt BackupSecretsRole.Arn
      # Allows 45 to 60 seconds for unreachable nodes, plus nearly two minutes if the last node hangs.
      Timeout: 300
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket
          HOLDFAST_SECRETS_KEY_ARN: !GetAtt SecretsKey.Arn

  BackupSecretsRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyReadPolicy
        - !Ref ClusterAccessPolicy
        - !Ref NoRestoreTokenPolicy
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref SecretsStoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasSecretsStoreRoles, !Ref SecretsStoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
              # Nodes upload with presigned URLs, which have their signer's permissions. This role reads no bundles.
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SecretsBucket.Arn}/*/bundle.tar
                  - !Sub ${SecretsBucket.Arn}/*/certificates.pem
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SecretsBucket.Arn}/*/certificates.pem
              # To store the companion of an imported snapshot as its bundle.
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SecretsBucket.Arn}/*/imports/*.import
              # To get the size of a bundle. A HEAD request would require GetObject on the bundle.
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SecretsBucket.Arn
              - Effect: Allow
                Action: [kms:Decrypt, kms:GenerateDataKey]
                Resource: !GetAtt SecretsKey.Arn
                Condition:
                  StringEquals:
                    kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                    kms:EncryptionContext:aws:s3:arn: !GetAtt SecretsBucket.Arn
              # To store the key of a backup through the Kubernetes API. This role cannot read the snapshot.
              - Effect: Allow
                Action: kms:Decrypt
                Resource: !GetAtt SecretsKey.Arn
                Condition:
                  StringEquals: {"kms:EncryptionContext:holdfast:purpose": snapshot-key}

  BackupSealFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-seal
      Description: "State Seal: checks the upload and writes the manifest"
      CodeUri: functions/backup_seal
      Role: !GetAtt BackupSealRole.Arn
      Timeout: 300
      MemorySize: 1024
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]

  BackupSealRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [Signs, !Ref SignPolicy, !Ref AWS::NoValue]
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: [s3:GetObject, s3:PutObject]
                Resource: !Sub ${SnapshotsBucket.Arn}/*/manifest.json
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/recovery/cluster.json
                  - !Sub ${SnapshotsBucket.Arn}/*/recovery/keys/*.pem
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.s.*

  BackupVerifyFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-verify
      Description: "State Verify: reads the whole backup back"
      CodeUri: functions/backup_verify
      Role: !GetAtt BackupVerifyRole.Arn
      Timeout: 900
      MemorySize: !Ref LargestMemory
      # /tmp holds the decompressed database, which etcd limits to 8 GiB.
      EphemeralStorage: {Size: 10240}
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys

  BackupVerifyRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              # To read the existing verdict before replacing it.
              - Effect: Allow
                Action: [s3:GetObject, s3:PutObject]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/verified.json
                  - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.*
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.d.*
              # To write the object index and the object history, which is built from the previous backup's history.
              # Large files are uploaded in parts.
              - Effect: Allow
                Action: [s3:AbortMultipartUpload, s3:GetObject, s3:PutObject]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.index
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.history

  BackupLockFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-lock
      Description: "State Lock: applies Object Lock to a verified backup"
      CodeUri: functions/backup_lock
      Role: !GetAtt BackupLockRole.Arn
      Timeout: 300
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket

  # May create and extend locks. Bypassing one is a separate permission that no function has.
  BackupLockRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref SecretsStoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasSecretsStoreRoles, !Ref SecretsStoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SecretsBucket.Arn
              - Effect: Allow
                Action: [s3:GetObjectRetention, s3:PutObjectRetention]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/verified.json
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
                  - !Sub ${SecretsBucket.Arn}/*/bundle.tar
                  - !Sub ${SecretsBucket.Arn}/*/certificates.pem

  BackupRetainFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-retain
      Description: "State Retain: removes expired backups"
      CodeUri: functions/backup_retain
      Role: !GetAtt BackupRetainRole.Arn
      Timeout: 300
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket

  BackupRetainRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref SecretsStoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasSecretsStoreRoles, !Ref SecretsStoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/_evidence/removals/*.json
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              # To acquire the cluster's lease for an API request. Otherwise the run already holds it.
              - Effect: Allow
                Action: [dynamodb:DeleteItem, dynamodb:PutItem]
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringLike": {dynamodb:LeadingKeys: ["CLUSTER#*"]}}
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              # To see whether a restore still uses an expired backup.
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              - Effect: Allow
                Action: s3:ListBucketVersions
                Resource: !GetAtt SnapshotsBucket.Arn
              # A backup that an older release marked as damaged may be intact, so that mark alone does not justify
              # removal.
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/damaged.json
              # A drill lets retention continue only if its record bears out the result in its key.
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/drills/*.json
              - Effect: Allow
                Action: s3:DeleteObjectVersion
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/verified.json
                  - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/accepted.json
                  - !Sub ${SnapshotsBucket.Arn}/*/foreign.json
                  - !Sub ${SnapshotsBucket.Arn}/*/outvoted.json
                  - !Sub ${SnapshotsBucket.Arn}/*/disputed.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/bundle-damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runbook.md
                  - !Sub ${SnapshotsBucket.Arn}/*/functions.sh
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.index
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.history
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
                  # A backup's catalogue entries, except holds.
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.s.*
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.*
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.d.*
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.accept
              # Expired files of the continuous log. A manifest has the revision from which a backup continues it.
              - Effect: Allow
                Action: s3:DeleteObjectVersion
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.segment
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.rollup
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.rollup.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.mismatch
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.damaged
              - Effect: Allow
                Action: [s3:GetObject, s3:PutObject]
                Resource: !Sub ${SnapshotsBucket.Arn}/*/trimmed.json
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/manifest.json
              # A backup whose proof failed stays, because the log may not lead past it.
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/proofs/*.json
              # Retention keeps a locked backup and reports when the lock expires.
              - Effect: Allow
                Action: [s3:GetObjectLegalHold, s3:GetObjectRetention]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/verified.json
                  - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/accepted.json
                  - !Sub ${SnapshotsBucket.Arn}/*/foreign.json
                  - !Sub ${SnapshotsBucket.Arn}/*/outvoted.json
                  - !Sub ${SnapshotsBucket.Arn}/*/disputed.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/bundle-damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runbook.md
                  - !Sub ${SnapshotsBucket.Arn}/*/functions.sh
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.index
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.history
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
                  - !Sub ${SecretsBucket.Arn}/*/bundle.tar
                  - !Sub ${SecretsBucket.Arn}/*/certificates.pem
              - Effect: Allow
                Action: [s3:ListBucket, s3:ListBucketVersions]
                Resource: !GetAtt SecretsBucket.Arn
              - Effect: Allow
                Action: s3:DeleteObjectVersion
                Resource:
                  - !Sub ${SecretsBucket.Arn}/*/bundle.tar
                  - !Sub ${SecretsBucket.Arn}/*/certificates.pem
              # The files that were uploaded for an import.
              - Effect: Allow
                Action: s3:DeleteObjectVersion
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/imports/*.import
                  - !Sub ${SecretsBucket.Arn}/*/imports/*.import

  BackupCompareFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-compare
      Description: "State Compare: compares the backup with the live members and the continuous log"
      CodeUri: functions/backup_compare
      Role: !GetAtt BackupCompareRole.Arn
      Timeout: 600
      # To prove a continuous log, /tmp holds the previous backup's database.
      EphemeralStorage: {Size: 10240}
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STACK_NAME: !Ref AWS::StackName
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys

  BackupCompareRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !Ref NoRestoreTokenPolicy
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: dynamodb:GetItem
                Resource: !GetAtt Table.Arn
              # To give up the cluster's lease before the proof of a continuous log.
              - Effect: Allow
                Action: dynamodb:UpdateItem
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringLike": {dynamodb:LeadingKeys: ["CLUSTER#*"]}}
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/verified.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/comparison.json
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/comparison.json
                  - !Sub ${SnapshotsBucket.Arn}/*/outvoted.json
                  - !Sub ${SnapshotsBucket.Arn}/*/disputed.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.outvoted
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.disputed
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.members-differ
              # To compare the previous backup plus the continuous log with the new backup.
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.mismatch
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*.damaged
                  - !Sub ${SnapshotsBucket.Arn}/*/proofs/*.json

  BackupFinishedFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-finished
      Description: "State Finished: stores the report, publishes the outcome and releases the lease"
      CodeUri: functions/backup_finished
      Role: !GetAtt BackupFinishedRole.Arn
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STACK_NAME: !Ref AWS::StackName
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName

  BackupFinishedRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref TellPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              # To tell a new failure from one that was already announced.
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:UpdateItem, dynamodb:DeleteItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/verified.json
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/report.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runbook.md
                  - !Sub ${SnapshotsBucket.Arn}/*/functions.sh

  BackupFailedFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-failed
      Description: "State Failed: cleans up, publishes the outcome and releases the lease"
      CodeUri: functions/backup_failed
      Role: !GetAtt BackupFailedRole.Arn
      # Allows 45 to 60 seconds for unreachable nodes, plus nearly two minutes if the last node hangs.
      Timeout: 300
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STACK_NAME: !Ref AWS::StackName
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName

  # Shared by the two functions that clean up after a run.
  BackupFailedRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref TellPolicy
        # This role reads no objects, but S3 may need kms:Decrypt to write with a bucket key.
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !Ref NoRestoreTokenPolicy
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref SecretsStoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasSecretsStoreRoles, !Ref SecretsStoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              # To add the cause of an outage to the message.
              - Effect: Allow
                Action: lambda:InvokeFunction
                Resource: !GetAtt DiagnoseFunction.Arn
              # To tell a new failure from one that was already announced.
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              - Effect: Allow
                Action: s3:ListBucketMultipartUploads
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:AbortMultipartUpload
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:ListBucketVersions
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:DeleteObjectVersion
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/upload.txt
              - Effect: Allow
                Action: [s3:ListBucket, s3:ListBucketVersions]
                Resource: !GetAtt SecretsBucket.Arn
              - Effect: Allow
                Action: s3:DeleteObjectVersion
                Resource:
                  - !Sub ${SecretsBucket.Arn}/*/bundle.tar
                  - !Sub ${SecretsBucket.Arn}/*/certificates.pem
              # The files that were uploaded for an import.
              - Effect: Allow
                Action: s3:DeleteObjectVersion
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/imports/*.import
                  - !Sub ${SecretsBucket.Arn}/*/imports/*.import
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/runs/*/report.json
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:UpdateItem, dynamodb:DeleteItem]
                Resource: !GetAtt Table.Arn

  BackupStoppedFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-backup-stopped
      Description: Cleans up after an aborted or timed-out backup
      CodeUri: functions/backup_stopped
      Role: !GetAtt BackupFailedRole.Arn
      # Allows 45 to 60 seconds for unreachable nodes, plus nearly two minutes if the last node hangs.
      Timeout: 300
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STACK_NAME: !Ref AWS::StackName
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName
      Events:
        StatusChange:
          Type: EventBridgeRule
          Properties:
            Pattern:
              source: [aws.states]
              detail-type: [Step Functions Execution Status Change]
              detail:
                stateMachineArn: [!Ref StateMachine]
                status: [ABORTED, FAILED, TIMED_OUT]
            RetryPolicy: {MaximumEventAgeInSeconds: 3600, MaximumRetryAttempts: 10}

  RestoreStartedFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-restore-started
      Description: "State Started of a restore: checks the guardrails, takes the emergency backup and stores the plan"
      CodeUri: functions/restore_started
      Role: !GetAtt RestoreStartedRole.Arn
      ReservedConcurrentExecutions: !If [ReservesForRestores, !Ref RestoreConcurrency, !Ref AWS::NoValue]
      # Allows 45 to 60 seconds for unreachable nodes, plus nearly two minutes if the last node hangs.
      Timeout: 300
      # One full vCPU, to scan the largest snapshot for an object restore within the timeout.
      MemorySize: 1769
      # An object restore downloads the snapshot if the backup has no index.
      EphemeralStorage: {Size: 10240}
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_EKS_ROLE_ARN: !GetAtt EksRestoreRole.Arn
          HOLDFAST_STATE_MACHINE_ARN: !Ref StateMachine
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys

  RestoreStartedRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !If [Signs, !Ref SignPolicy, !Ref AWS::NoValue]
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:DeleteItem, dynamodb:GetItem, dynamodb:PutItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              # To name other cluster ids that lead to the same nodes.
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CLUSTERS]}}
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/verified.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.index
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/planned/*.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/approval.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/comparison.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/emergency.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/report.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/steps/*
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/upload.txt
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/overwritten/*.objects
                  # To find out what a restore undoes, if there is no emergency backup to compare with.
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/planned/*.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/runbook.md
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/functions.sh
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/emergency.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/surveys.json
              # A point of the continuous log is merged by a run of the backup state machine.
              - Effect: Allow
                Action: states:StartExecution
                Resource: !Ref StateMachine
              - Effect: Allow
                Action: [states:DescribeExecution, states:GetExecutionHistory]
                Resource: !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${StateMachine.Name}:*
              # To mark a backup whose snapshot does not match its manifest, and the members that differ.
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/outvoted.json
                  - !Sub ${SnapshotsBucket.Arn}/*/disputed.json
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.d.*
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.members-differ
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.outvoted
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.disputed
              # The emergency backup is taken, uploaded and sealed like any other.
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.s.*
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/upload.txt
              - Effect: Allow
                Action: s3:ListBucketMultipartUploads
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: [s3:AbortMultipartUpload, s3:ListMultipartUploadParts]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz

  RestoreApprovalFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-restore-approval
      Description: "State Approval of a restore: stores the task token and notifies approvers"
      CodeUri: functions/restore_approval
      Role: !GetAtt RestoreApprovalRole.Arn
      ReservedConcurrentExecutions: !If [ReservesForRestores, !Ref RestoreConcurrency, !Ref AWS::NoValue]
      MemorySize: 1024 # for the plan and results of the largest object restore
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName

  RestoreApprovalRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref TellPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/runs/*/summary.json
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn

  RestorePhaseFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-restore-phase
      Description: Runs the gate, and starts and polls the steps of a restore or rollback
      CodeUri: functions/restore_phase
      Role: !GetAtt RestorePhaseRole.Arn
      ReservedConcurrentExecutions: !If [ReservesForRestores, !Ref RestoreConcurrency, !Ref AWS::NoValue]
      # Allows 45 to 60 seconds for unreachable nodes, plus nearly two minutes if the last node hangs.
      Timeout: 300
      # An object restore decodes its objects, and checks the whole snapshot against its signed manifest.
      MemorySize: 1769
      EphemeralStorage: {Size: 10240}
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_EKS_ROLE_ARN: !GetAtt EksRestoreRole.Arn
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket
          HOLDFAST_FOUR_EYES: !Ref FourEyes
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys

  RestorePhaseRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !If [Signs, !Ref SignPolicy, !Ref AWS::NoValue]
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref SecretsStoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasSecretsStoreRoles, !Ref SecretsStoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:PutItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/approval.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/steps/*.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/surveys.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/approval.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/steps/*.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/gate.json
                  - !Sub ${SnapshotsBucket.Arn}/*/restores/*.entry
              # The gate takes a later emergency backup if the plan's is outdated.
              - Effect: Allow
                Action: [s3:GetObject, s3:PutObject]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/emergency.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/upload.txt
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.s.*
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              - Effect: Allow
                Action: s3:ListBucketMultipartUploads
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: [s3:AbortMultipartUpload, s3:ListMultipartUploadParts]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              # To mark a backup whose snapshot does not match its manifest.
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/bundle-damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.d.*
              # Nodes download with presigned URLs, which have their signer's permissions.
              # Object restores read the snapshot directly.
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.index
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              # A restore that replaces the nodes' files saves them with its last emergency backup.
              - Effect: Allow
                Action: [s3:GetObject, s3:PutObject]
                Resource:
                  - !Sub ${SecretsBucket.Arn}/*/bundle.tar
                  - !Sub ${SecretsBucket.Arn}/*/certificates.pem
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SecretsBucket.Arn
              # The objects that an object restore overwrites. Those with secrets go into the secrets bucket.
              - Effect: Allow
                Action: [s3:GetObject, s3:PutObject]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/overwritten/*.objects
                  - !Sub ${SecretsBucket.Arn}/*/runs/*/overwritten/*.objects
              - Effect: Allow
                Action: [kms:Decrypt, kms:GenerateDataKey]
                Resource: !GetAtt SecretsKey.Arn
                Condition:
                  StringEquals:
                    kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                    kms:EncryptionContext:aws:s3:arn: !GetAtt SecretsBucket.Arn

  RestoreReportFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-restore-report
      Description: "State Report of a restore: stores the report, publishes the outcome and releases the lease"
      CodeUri: functions/restore_report
      Role: !GetAtt RestoreReportRole.Arn
      ReservedConcurrentExecutions: !If [ReservesForRestores, !Ref RestoreConcurrency, !Ref AWS::NoValue]
      MemorySize: 1024 # for the plan and results of the largest object restore
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STATE_MACHINE_ARN: !Ref StateMachine
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName

  RestoreReportRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref TellPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:DeleteItem, dynamodb:GetItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/approval.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/steps/*.json
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/runs/*/report.json
              # So that the next backup is compared with the restored one.
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/catalog/*.restored.*
              # To start a new backup after a restore, if requested.
              - Effect: Allow
                Action: states:StartExecution
                Resource: !Ref StateMachine
              - Effect: Allow
                Action: states:DescribeExecution
                Resource: !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${StateMachine.Name}:*

  RestoreFailedFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-restore-failed
      Description: "State Failed of a restore: stops running steps and decides whether to roll back"
      CodeUri: functions/restore_failed
      Role: !GetAtt RestoreFailedRole.Arn
      ReservedConcurrentExecutions: !If [ReservesForRestores, !Ref RestoreConcurrency, !Ref AWS::NoValue]
      # Allows 45 to 60 seconds for unreachable nodes, plus nearly two minutes if the last node hangs.
      Timeout: 300
      MemorySize: 1024 # for the plan and results of the largest object restore
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]

  RestoreFailedRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: dynamodb:GetItem
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow # to record that a guard was switched on again
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/runs/*/steps/guard-off*.-.*.json

  RestoreEndedFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-restore-ended
      Description: "State Ended of a restore: publishes the outcome and releases the lease, or resumes after a redrive"
      CodeUri: functions/restore_ended
      Role: !GetAtt RestoreEndedRole.Arn
      ReservedConcurrentExecutions: !If [ReservesForRestores, !Ref RestoreConcurrency, !Ref AWS::NoValue]
      MemorySize: 1024 # for the plan and results of the largest object restore
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName

  RestoreEndedRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref TellPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:DeleteItem, dynamodb:GetItem, dynamodb:PutItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/approval.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/steps/*.json
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/report.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/upload.txt

  RestoreStoppedFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-restore-stopped
      Description: Cleans up after an aborted or timed-out restore
      CodeUri: functions/restore_stopped
      Role: !GetAtt RestoreStoppedRole.Arn
      ReservedConcurrentExecutions: !If [ReservesForRestores, !Ref RestoreConcurrency, !Ref AWS::NoValue]
      # Allows 45 to 60 seconds for unreachable nodes, plus nearly two minutes if the last node hangs.
      Timeout: 300
      MemorySize: 1024 # for the plan and results of the largest object restore
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName
      Events:
        StatusChange:
          Type: EventBridgeRule
          Properties:
            Pattern:
              source: [aws.states]
              detail-type: [Step Functions Execution Status Change]
              detail:
                stateMachineArn: [!Ref RestoreStateMachine]
                status: [ABORTED, FAILED, TIMED_OUT]
            RetryPolicy: {MaximumEventAgeInSeconds: 3600, MaximumRetryAttempts: 10}

  RestoreStoppedRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref TellPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:DeleteItem, dynamodb:GetItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/approval.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/steps/*.json
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/report.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/upload.txt
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/steps/guard-off*.-.*.json

  # ---------------------------------------------------------------- freshness: based on the bucket, not on run records
  CheckFreshnessFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-check-freshness
      Description: "Checks every cluster's backups and drills, writes metrics and reports changes"
      CodeUri: functions/check_freshness
      Role: !GetAtt CheckFreshnessRole.Arn
      Timeout: 300
      # Sized for CPU: the check parses two LIST responses for each of 1,000 clusters, sixteen at a time.
      MemorySize: 1769
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STACK_NAME: !Ref AWS::StackName
          HOLDFAST_COPY_BUCKET: !If [CopiesSnapshots, !Select [5, !Split [":", !Ref ReplicaSnapshotsBucketArn]], ""]
          HOLDFAST_COPY_REGION: !If [CopiesSnapshots, !Select [3, !Split [":", !Ref ReplicaSnapshotsKeyArn]], ""]
          HOLDFAST_SECRETS_COPY_BUCKET:
            !If [CopiesSecrets, !Select [5, !Split [":", !Ref ReplicaSecretsBucketArn]], ""]
          HOLDFAST_SECRETS_COPY_REGION: !If [CopiesSecrets, !Select [3, !Split [":", !Ref ReplicaSecretsKeyArn]], ""]
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName
      Events:
        Regularly:
          Type: Schedule
          Properties:
            Schedule: !Sub rate(${FreshnessMinutes} minutes)
            Input: '{"check": "freshness"}'

  CheckFreshnessRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref TellPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref SecretsStoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasSecretsStoreRoles, !Ref SecretsStoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              # The earlier schedules of a cluster that seems late.
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/_evidence/configuration/*.json
              # To tell a new failure from one that was already announced.
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/_evidence/alerts/*.json
              - Effect: Allow
                Action: dynamodb:GetItem
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CAPTURES, CLUSTERS]}}
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CAPTURES, CLUSTERS, FRESHNESS]}}
              # Only the items that record the last notification.
              - Effect: Allow
                Action: [dynamodb:DeleteItem, dynamodb:PutItem]
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [FRESHNESS]}}
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              # The names and sizes of secrets bundles, but not their contents.
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SecretsBucket.Arn
              - !If
                - CopiesSnapshots
                - Effect: Allow
                  Action: s3:ListBucket
                  Resource: !Ref ReplicaSnapshotsBucketArn
                - !Ref AWS::NoValue
              - !If
                - CopiesSecrets
                - Effect: Allow
                  Action: s3:ListBucket
                  Resource: !Ref ReplicaSecretsBucketArn
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/verified.json
                  - !Sub ${SnapshotsBucket.Arn}/*/drills/*.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/round.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/accepted.json
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.hold
              # To see whether a failed restore has left the cluster half changed.
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
              # To mark a backup that has lost objects, to continue with the next backups at the next check, and to store
              # beside a backup what only the catalogue has.
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.d.*
                  - !Sub ${SnapshotsBucket.Arn}/*/round.json
                  - !Sub ${SnapshotsBucket.Arn}/*/held.json
                  - !Sub ${SnapshotsBucket.Arn}/*/accepted.json
                  - !Sub ${SnapshotsBucket.Arn}/*/foreign.json
                  - !Sub ${SnapshotsBucket.Arn}/*/outvoted.json
                  - !Sub ${SnapshotsBucket.Arn}/*/disputed.json

  # ---------------------------------------------------------------- diagnosis
  DiagnoseFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-diagnose
      Description: Names the cause of an outage and its cure, and changes nothing
      CodeUri: functions/diagnose
      Role: !GetAtt DiagnoseRole.Arn
      Timeout: 240
      MemorySize: 1769
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket
          HOLDFAST_SIGNING_KEY_ARN: !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys

  DiagnoseRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !Ref NoRestoreTokenPolicy
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:Query]
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CAPTURES, CLUSTERS]}}
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/*.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
              # To record the members that differ.
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/outvoted.json
                  - !Sub ${SnapshotsBucket.Arn}/*/disputed.json
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.members-differ
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.outvoted
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.v.disputed

  CopyLogFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-copy-log
      Description: Copies a member's write-ahead log to the store, for commands that only read
      CodeUri: functions/copy_log
      Role: !GetAtt CopyLogRole.Arn
      Timeout: 300
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]

  CopyLogRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !Ref NoRestoreTokenPolicy
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: dynamodb:GetItem
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CLUSTERS]}}
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/*.json
              # The copy, and the presigned URLs with which the node uploads it. Neither can become a backup.
              - Effect: Allow
                Action: [s3:GetObject, s3:PutObject]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/imports/*.urls.import
                  - !Sub ${SnapshotsBucket.Arn}/*/imports/*.wal.import
              - Effect: Allow
                Action: s3:ListBucketMultipartUploads
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: [s3:AbortMultipartUpload, s3:ListMultipartUploadParts]
                Resource: !Sub ${SnapshotsBucket.Arn}/*/imports/*.wal.import

  # ---------------------------------------------------------------- evidence
  EvidenceFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-evidence
      Description: Records configuration changes, and builds and signs evidence reports
      CodeUri: functions/evidence
      Role: !GetAtt EvidenceRole.Arn
      Timeout: 900
      MemorySize: !Ref LargestMemory
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STACK_NAME: !Ref AWS::StackName
          HOLDFAST_FOUR_EYES: !Ref FourEyes
          HOLDFAST_SCHEDULED_DRILLS: !Ref ScheduledDrills
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys
          HOLDFAST_SNAPSHOTS_KEY_ARN: !GetAtt SnapshotsKey.Arn
          HOLDFAST_SECRETS_KEY_ARN: !GetAtt SecretsKey.Arn
          HOLDFAST_COPY_BUCKET: !If [CopiesSnapshots, !Select [5, !Split [":", !Ref ReplicaSnapshotsBucketArn]], ""]
          HOLDFAST_COPY_REGION: !If [CopiesSnapshots, !Select [3, !Split [":", !Ref ReplicaSnapshotsKeyArn]], ""]
          HOLDFAST_COPY_ACCOUNT: !Ref ReplicaAccount
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
      Events:
        Hourly:
          Type: Schedule
          Properties:
            Schedule: cron(41 * * * ? *)
            Input: '{"period": null}'

  EvidenceRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [Signs, !Ref SignPolicy, !Ref AWS::NoValue]
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:Query]
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [ACCESS, CAPTURES, CLUSTERS]}}
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - !If
                - CopiesSnapshots
                - Effect: Allow
                  Action: s3:ListBucket
                  Resource: !Ref ReplicaSnapshotsBucketArn
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/*.json
              - Effect: Allow
                Action: [s3:GetObjectLegalHold, s3:GetObjectRetention]
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/_evidence/configuration/*.json
                  - !Sub ${SnapshotsBucket.Arn}/_evidence/reports/*.html
                  - !Sub ${SnapshotsBucket.Arn}/_evidence/reports/*.json

  # ---------------------------------------------------------------- the HTTP API
  Api:
    Type: AWS::Serverless::Api
    Condition: HasApi
    Properties:
      Name: !Ref AWS::StackName
      StageName: v1
      # Without a version, SAM adds a second stage named Stage.
      OpenApiVersion: 3.0.1
      EndpointConfiguration: {Type: REGIONAL}
      # The integration uses its own permission, not the caller's credentials.
      Auth: {DefaultAuthorizer: AWS_IAM, InvokeRole: NONE}
      TracingEnabled: true
      MethodSettings:
        - HttpMethod: "*"
          ResourcePath: "/*"
          ThrottlingRateLimit: 20
          ThrottlingBurstLimit: 40

  ApiFunction:
    Type: AWS::Serverless::Function
    Condition: HasApi
    Properties:
      FunctionName: !Sub ${AWS::StackName}-api
      Description: Serves the HTTP API, without access to clusters or secrets bundles
      CodeUri: functions/api
      Role: !GetAtt ApiRole.Arn
      # API Gateway times out after 29 seconds.
      Timeout: 29
      # More memory means more CPU. On a cold start, loading Python takes half of the response time.
      MemorySize: 1769
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STATE_MACHINE_ARN: !Ref StateMachine
          HOLDFAST_RESTORE_MACHINE_ARN: !Ref RestoreStateMachine
          HOLDFAST_DRILL_MACHINE_ARN: !Ref DrillStateMachine
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName
          HOLDFAST_RETAIN_FUNCTION: !Ref BackupRetainFunction
          HOLDFAST_FOUR_EYES: !Ref FourEyes
          HOLDFAST_COPY_BUCKET: !If [CopiesSnapshots, !Select [5, !Split [":", !Ref ReplicaSnapshotsBucketArn]], ""]
          HOLDFAST_COPY_REGION: !If [CopiesSnapshots, !Select [3, !Split [":", !Ref ReplicaSnapshotsKeyArn]], ""]
      Events:
        Rest:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/{proxy+}", Method: ANY}

  ApiRole:
    Type: AWS::IAM::Role
    Condition: HasApi
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref TellPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/_evidence/runs/*.json
              # A restore into another cluster is recorded as a reveal of the source's Secrets.
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/reveals/*.json
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:Query]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              # Only callers' decisions: not clusters, runs or the access file.
              - Effect: Allow
                Action: dynamodb:UpdateItem
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringLike": {dynamodb:LeadingKeys: ["DECIDED#*"]}}
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - !If
                - CopiesSnapshots
                - Effect: Allow
                  Action: s3:ListBucket
                  Resource: !Ref ReplicaSnapshotsBucketArn
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/*.json
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.history
              - Effect: Allow
                Action: states:StartExecution
                Resource: [!Ref StateMachine, !Ref RestoreStateMachine, !Ref DrillStateMachine]
              - Effect: Allow
                Action: [states:DescribeExecution, states:GetExecutionHistory]
                Resource:
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${StateMachine.Name}:*
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${RestoreStateMachine.Name}:*
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${DrillStateMachine.Name}:*
              - Effect: Allow
                Action: states:StopExecution
                Resource: !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${RestoreStateMachine.Name}:*
              # To mark a run as aborted. No other attribute of the run can be written.
              - Effect: Allow
                Action: dynamodb:UpdateItem
                Resource: !GetAtt Table.Arn
                Condition:
                  ForAllValues:StringLike: {dynamodb:LeadingKeys: ["CLUSTER#*"]}
                  ForAllValues:StringEquals: {dynamodb:Attributes: [pk, sk, direction]}
              # To apply retention. The invoked function decides what to remove; this one cannot delete anything.
              - Effect: Allow
                Action: lambda:InvokeFunction
                Resource: !GetAtt BackupRetainFunction.Arn
              # To approve or decline a restore. Task tokens have no ARN.
              - Effect: Allow
                Action: [states:SendTaskFailure, states:SendTaskSuccess]
                Resource: "*"

  # Serves the routes that need a live cluster, both buckets or a signature, so that the main API function needs no
  # cluster credentials.
  ApiReachFunction:
    Type: AWS::Serverless::Function
    Condition: HasApi
    Properties:
      FunctionName: !Sub ${AWS::StackName}-api-reach
      Description: Serves the API routes that connect to clusters or place holds
      CodeUri: functions/api_reach
      Role: !GetAtt ApiReachRole.Arn
      Timeout: 29
      MemorySize: 1769
      VpcConfig:
        !If [InVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket
          HOLDFAST_SIGNING_KEY_ARN: !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys
          HOLDFAST_SHORT_TIMEOUTS: "yes"
      Events:
        Members:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/members", Method: GET}
        CertificateRequests:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/certificate-requests", Method: GET}
        RestorePlans:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/restore-plans", Method: POST}
        Retention:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/retention", Method: GET}
        Backup:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/backups/{backup}", Method: GET}
        Hold:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/backups/{backup}/hold", Method: POST}

  ApiReachRole:
    Type: AWS::IAM::Role
    Condition: HasApi
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !Ref ClusterAccessPolicy
        - !Ref NoRestoreTokenPolicy
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [InVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref SecretsStoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
        - !If [HasSecretsStoreRoles, !Ref SecretsStoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: dynamodb:GetItem
                Resource: !GetAtt Table.Arn
              # To name other cluster ids that lead to the same nodes.
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CLUSTERS]}}
              # To see whether a restore still uses an expired backup.
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              - Effect: Allow
                Action: s3:ListBucket
                Resource: [!GetAtt SnapshotsBucket.Arn, !GetAtt SecretsBucket.Arn]
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/*.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.hold
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.hold
                  - !Sub ${SnapshotsBucket.Arn}/*/held.json
              - Effect: Allow
                Action: [s3:GetObjectLegalHold, s3:GetObjectRetention]
                Resource: [!Sub "${SnapshotsBucket.Arn}/*", !Sub "${SecretsBucket.Arn}/*"]
              # To place a hold. Releasing one requires the break-glass role.
              - Effect: Allow
                Action: s3:PutObjectLegalHold
                Resource: [!Sub "${SnapshotsBucket.Arn}/*", !Sub "${SecretsBucket.Arn}/*"]
                Condition: {StringEquals: {s3:object-lock-legal-hold: "ON"}}

  # The only API function that reads snapshots. It cannot access clusters or secrets bundles.
  ApiObjectsFunction:
    Type: AWS::Serverless::Function
    Condition: HasApi
    Properties:
      FunctionName: !Sub ${AWS::StackName}-api-objects
      Description: Serves the API routes that read Kubernetes objects from backups
      CodeUri: functions/api_objects
      Role: !GetAtt ApiObjectsRole.Arn
      Timeout: 29
      MemorySize: 1769
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_SIGNING_KEY_ARN: !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys
      Events:
        Find:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/objects", Method: GET}
        List:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/backups/{backup}/objects", Method: GET}
        Manifests:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/backups/{backup}/manifests", Method: GET}
        Get:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/backups/{backup}/object", Method: GET}
        Diff:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/backups/{backup}/changes/{other}", Method: GET}
        History:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/object-history", Method: GET}
        GetAtPoint:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/object", Method: GET}
        Reveal:
          Type: Api
          Properties: {RestApiId: !Ref Api, Path: "/clusters/{cluster}/backups/{backup}/reveals", Method: POST}

  ApiObjectsRole:
    Type: AWS::IAM::Role
    Condition: HasApi
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: dynamodb:GetItem
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/log/*
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.index
                  - !Sub ${SnapshotsBucket.Arn}/*/objects.history
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
                  - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/reveals/*.json

  # ---------------------------------------------------------------- forwarding notifications to Slack and a webhook
  NotifySlackFunction:
    Type: AWS::Serverless::Function
    Condition: HasSlack
    Properties:
      FunctionName: !Sub ${AWS::StackName}-notify-slack
      Description: Forwards notifications to a Slack channel
      CodeUri: functions/notify_slack
      Role: !GetAtt NotifySlackRole.Arn
      Timeout: 60
      # Lambda retries with the same message.
      EventInvokeConfig: {MaximumRetryAttempts: 2, MaximumEventAgeInSeconds: 3600}
      Environment:
        Variables:
          HOLDFAST_NOTIFY_ROUTINE: !Ref NotifyRoutine
          HOLDFAST_NOTIFY_SECRET: !Ref SlackSecret
          # An invalid Storage parameter breaks the other functions. This one must still be able to report that.
          HOLDFAST_STORAGE: "{}"
      Events:
        Told:
          Type: SNS
          Properties: {Topic: !Ref Topic}

  NotifySlackRole:
    Type: AWS::IAM::Role
    Condition: HasSlack
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns: [!Ref TelemetryPolicy]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              # Secrets Manager appends a hyphen and six random characters to a secret's ARN.
              - Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:${SlackSecret}-??????
              - Effect: Allow
                Action: kms:Decrypt
                Resource: !GetAtt SecretsKey.Arn
                Condition:
                  StringEquals: {kms:ViaService: !Sub "secretsmanager.${AWS::Region}.amazonaws.com"}
                  StringLike:
                    kms:EncryptionContext:SecretARN: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:${SlackSecret}-??????

  NotifyWebhookFunction:
    Type: AWS::Serverless::Function
    Condition: HasWebhook
    Properties:
      FunctionName: !Sub ${AWS::StackName}-notify-webhook
      Description: Forwards notifications to a webhook
      CodeUri: functions/notify_webhook
      Role: !GetAtt NotifyWebhookRole.Arn
      Timeout: 60
      # Lambda retries with the same message.
      EventInvokeConfig: {MaximumRetryAttempts: 2, MaximumEventAgeInSeconds: 3600}
      Environment:
        Variables:
          HOLDFAST_NOTIFY_SECRET: !Ref WebhookSecret
          # An invalid Storage parameter breaks the other functions. This one must still be able to report that.
          HOLDFAST_STORAGE: "{}"
      Events:
        Told:
          Type: SNS
          Properties: {Topic: !Ref Topic}

  NotifyWebhookRole:
    Type: AWS::IAM::Role
    Condition: HasWebhook
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns: [!Ref TelemetryPolicy]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              # Secrets Manager appends a hyphen and six random characters to a secret's ARN.
              - Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:${WebhookSecret}-??????
              - Effect: Allow
                Action: kms:Decrypt
                Resource: !GetAtt SecretsKey.Arn
                Condition:
                  StringEquals: {kms:ViaService: !Sub "secretsmanager.${AWS::Region}.amazonaws.com"}
                  StringLike:
                    kms:EncryptionContext:SecretARN: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:${WebhookSecret}-??????

  # ---------------------------------------------------------------- /holdfast in Slack
  # The endpoint is public, but accepts only requests signed by Slack. Throttling keeps other callers from exhausting
  # the account's Lambda concurrency.
  ChatApi:
    Type: AWS::Serverless::Api
    Condition: HasChat
    Properties:
      Name: !Sub ${AWS::StackName}-chat
      StageName: chat
      OpenApiVersion: 3.0.1
      EndpointConfiguration: {Type: REGIONAL}
      MethodSettings:
        - {HttpMethod: "*", ResourcePath: "/*", ThrottlingRateLimit: 20, ThrottlingBurstLimit: 40}

  ChatEndpointFunction:
    Type: AWS::Serverless::Function
    Condition: HasChat
    Properties:
      FunctionName: !Sub ${AWS::StackName}-chat-endpoint
      Description: Verifies and acknowledges Slack requests, and passes them to chat-worker
      CodeUri: functions/chat_endpoint
      Role: !GetAtt ChatEndpointRole.Arn
      # Slack times out after three seconds. This memory size provides one full vCPU.
      Timeout: 10
      MemorySize: 1769
      Environment:
        Variables:
          HOLDFAST_CHAT_SECRET: !Ref ChatSecret
          HOLDFAST_CHAT_WORKER: !Ref ChatWorkerFunction
      Events:
        Slack:
          Type: Api
          Properties: {RestApiId: !Ref ChatApi, Path: /slack, Method: post}

  ChatEndpointRole:
    Type: AWS::IAM::Role
    Condition: HasChat
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns: [!Ref TelemetryPolicy]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:${ChatSecret}-??????
              - Effect: Allow
                Action: kms:Decrypt
                Resource: !GetAtt SecretsKey.Arn
                Condition:
                  StringEquals: {kms:ViaService: !Sub "secretsmanager.${AWS::Region}.amazonaws.com"}
                  StringLike:
                    kms:EncryptionContext:SecretARN: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:${ChatSecret}-??????
              - Effect: Allow
                Action: lambda:InvokeFunction
                Resource: !GetAtt ChatWorkerFunction.Arn

  ChatWorkerFunction:
    Type: AWS::Serverless::Function
    Condition: HasChat
    Properties:
      FunctionName: !Sub ${AWS::StackName}-chat-worker
      Description: Runs Slack commands and updates the messages about runs
      CodeUri: functions/chat_worker
      Role: !GetAtt ChatWorkerRole.Arn
      # Follows a run for 13 minutes. The outcome of a longer run arrives through the topic.
      Timeout: 900
      MemorySize: 1024
      # Retries are safe, because a duplicate request has no effect. They also resend notifications that Slack rejected.
      EventInvokeConfig: {MaximumRetryAttempts: 2, MaximumEventAgeInSeconds: 3600}
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STACK_NAME: !Ref AWS::StackName
          HOLDFAST_CHAT_SECRET: !Ref ChatSecret
          HOLDFAST_CHAT_CHANNEL: !Ref ChatChannel
          HOLDFAST_STATE_MACHINE_ARN: !Ref StateMachine
          HOLDFAST_RESTORE_MACHINE_ARN: !Ref RestoreStateMachine
          HOLDFAST_DRILL_MACHINE_ARN: !Ref DrillStateMachine
          HOLDFAST_FOUR_EYES: !Ref FourEyes
          HOLDFAST_COPY_BUCKET: !If [CopiesSnapshots, !Select [5, !Split [":", !Ref ReplicaSnapshotsBucketArn]], ""]
          HOLDFAST_COPY_REGION: !If [CopiesSnapshots, !Select [3, !Split [":", !Ref ReplicaSnapshotsKeyArn]], ""]
          HOLDFAST_TOPIC_ARN: !Ref Topic
          HOLDFAST_SENDS_MAIL: !If [FiltersEmail, "yes", "no"]
          HOLDFAST_EVENT_BUS: !Ref EventBusName
      Events:
        Told:
          Type: SNS
          Properties: {Topic: !Ref Topic}

  # Acts for everyone in the access file, so it has their combined permissions. runs/permission.py checks each
  # request.
  ChatWorkerRole:
    Type: AWS::IAM::Role
    Condition: HasChat
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref TellPolicy
        - !Ref SnapshotsKeyUsePolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              # For member status.
              - Effect: Allow
                Action: lambda:InvokeFunction
                Resource: !GetAtt DiagnoseFunction.Arn
              # The earlier schedules of a cluster that seems late.
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/_evidence/configuration/*.json
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/_evidence/runs/*.json
              - Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:${ChatSecret}-??????
              - Effect: Allow
                Action: kms:Decrypt
                Resource: !GetAtt SecretsKey.Arn
                Condition:
                  StringEquals: {kms:ViaService: !Sub "secretsmanager.${AWS::Region}.amazonaws.com"}
                  StringLike:
                    kms:EncryptionContext:SecretARN: !Sub arn:${AWS::Partition}:secretsmanager:${AWS::Region}:${AWS::AccountId}:secret:${ChatSecret}-??????
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:Query]
                Resource: !GetAtt Table.Arn
              # Only users' decisions, not the rest of a run.
              - Effect: Allow
                Action: dynamodb:UpdateItem
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringLike": {dynamodb:LeadingKeys: ["DECIDED#*"]}}
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              # Requests already handled, and the location of each run's message.
              - Effect: Allow
                Action: [dynamodb:DeleteItem, dynamodb:PutItem]
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CHAT]}}
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - !If
                - CopiesSnapshots
                - Effect: Allow
                  Action: s3:ListBucket
                  Resource: !Ref ReplicaSnapshotsBucketArn
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/verified.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/drills/*.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/approval.json
              - Effect: Allow
                Action: states:StartExecution
                Resource: [!Ref StateMachine, !Ref RestoreStateMachine, !Ref DrillStateMachine]
              - Effect: Allow
                Action: [states:DescribeExecution, states:GetExecutionHistory]
                Resource:
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${StateMachine.Name}:*
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${RestoreStateMachine.Name}:*
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${DrillStateMachine.Name}:*
              # To approve or deny a restore. Task tokens have no ARN.
              - Effect: Allow
                Action: [states:SendTaskFailure, states:SendTaskSuccess]
                Resource: "*"

  # ---------------------------------------------------------------- Amazon Q: Microsoft Teams, or Slack without an endpoint
  # Amazon Q runs the custom actions below for any channel member and shows the function's response.
  AmazonQTeamsChannel:
    Type: AWS::Chatbot::MicrosoftTeamsChannelConfiguration
    Condition: HasAmazonQInTeams
    Properties:
      ConfigurationName: !Sub ${AWS::StackName}-teams
      TeamsTenantId: !Ref AmazonQTeamsTenantId
      TeamId: !Ref AmazonQTeamsTeamId
      TeamsChannelId: !Ref AmazonQTeamsChannelId
      IamRoleArn: !GetAtt AmazonQChannelRole.Arn
      # Without guardrails, the channel could use any permission that the role is ever granted.
      GuardrailPolicies: [!Ref AmazonQGuardrail]
      UserRoleRequired: false
      SnsTopicArns: [!Ref AmazonQTopic]
      CustomizationResourceArns:
        - !Ref AmazonQStatusAction
        - !Ref AmazonQBackupsAction
        - !Ref AmazonQBackupAction
        - !Ref AmazonQDrillsAction
        - !Ref AmazonQDrillAction
        - !Ref AmazonQRunAction
      LoggingLevel: ERROR

  AmazonQSlackChannel:
    Type: AWS::Chatbot::SlackChannelConfiguration
    Condition: HasAmazonQInSlack
    Properties:
      ConfigurationName: !Sub ${AWS::StackName}-slack
      SlackWorkspaceId: !Ref AmazonQSlackWorkspaceId
      SlackChannelId: !Ref AmazonQSlackChannelId
      IamRoleArn: !GetAtt AmazonQChannelRole.Arn
      GuardrailPolicies: [!Ref AmazonQGuardrail]
      UserRoleRequired: false
      SnsTopicArns: [!Ref AmazonQTopic]
      CustomizationResourceArns:
        - !Ref AmazonQStatusAction
        - !Ref AmazonQBackupsAction
        - !Ref AmazonQBackupAction
        - !Ref AmazonQDrillsAction
        - !Ref AmazonQDrillAction
        - !Ref AmazonQRunAction
      LoggingLevel: ERROR

  # An alias is limited to 30 characters, which leaves 22 for the stack name.
  AmazonQStatusAction:
    Type: AWS::Chatbot::CustomAction
    Condition: HasAmazonQ
    Properties:
      ActionName: !Sub ${AWS::StackName}-status
      AliasName: !Sub ${AWS::StackName}-status
      Definition:
        CommandText: !Sub >-
          lambda invoke --function-name ${AmazonQAnswerFunction} --region ${AWS::Region}
          --payload '{"ask":""}'

  AmazonQBackupsAction:
    Type: AWS::Chatbot::CustomAction
    Condition: HasAmazonQ
    Properties:
      ActionName: !Sub ${AWS::StackName}-backups
      AliasName: !Sub ${AWS::StackName}-backups
      Definition:
        CommandText: !Sub >-
          lambda invoke --function-name ${AmazonQAnswerFunction} --region ${AWS::Region}
          --payload '{"ask":"backups $cluster"}'

  AmazonQBackupAction:
    Type: AWS::Chatbot::CustomAction
    Condition: HasAmazonQ
    Properties:
      ActionName: !Sub ${AWS::StackName}-backup
      AliasName: !Sub ${AWS::StackName}-backup
      Definition:
        CommandText: !Sub >-
          lambda invoke --function-name ${AmazonQAnswerFunction} --region ${AWS::Region}
          --payload '{"ask":"backup $cluster"}'

  AmazonQDrillsAction:
    Type: AWS::Chatbot::CustomAction
    Condition: HasAmazonQ
    Properties:
      ActionName: !Sub ${AWS::StackName}-drills
      AliasName: !Sub ${AWS::StackName}-drills
      Definition:
        CommandText: !Sub >-
          lambda invoke --function-name ${AmazonQAnswerFunction} --region ${AWS::Region}
          --payload '{"ask":"drills $cluster"}'

  AmazonQDrillAction:
    Type: AWS::Chatbot::CustomAction
    Condition: HasAmazonQ
    Properties:
      ActionName: !Sub ${AWS::StackName}-drill
      AliasName: !Sub ${AWS::StackName}-drill
      Definition:
        CommandText: !Sub >-
          lambda invoke --function-name ${AmazonQAnswerFunction} --region ${AWS::Region}
          --payload '{"ask":"drill $cluster"}'

  AmazonQRunAction:
    Type: AWS::Chatbot::CustomAction
    Condition: HasAmazonQ
    Properties:
      ActionName: !Sub ${AWS::StackName}-run
      AliasName: !Sub ${AWS::StackName}-run
      Definition:
        CommandText: !Sub >-
          lambda invoke --function-name ${AmazonQAnswerFunction} --region ${AWS::Region}
          --payload '{"ask":"run $run"}'
      # A button below each message that is about a run (fleet/status/rules/notices.py).
      Attachments:
        - NotificationType: Custom
          ButtonText: Where is it?
          Variables: {run: event.metadata.additionalContext.run}
          Criteria: [{Operator: HAS_VALUE, VariableName: run}]

  AmazonQChannelRole:
    Type: AWS::IAM::Role
    Condition: HasAmazonQ
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: chatbot.amazonaws.com}
            Action: sts:AssumeRole
            Condition: {StringEquals: {aws:SourceAccount: !Ref AWS::AccountId}}
      ManagedPolicyArns: [!Ref AmazonQGuardrail]

  AmazonQGuardrail:
    Type: AWS::IAM::ManagedPolicy
    Condition: HasAmazonQ
    Properties:
      Description: All that people may do through Amazon Q
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: lambda:InvokeFunction
            Resource: !GetAtt AmazonQAnswerFunction.Arn

  AmazonQAnswerFunction:
    Type: AWS::Serverless::Function
    Condition: HasAmazonQ
    Properties:
      FunctionName: !Sub ${AWS::StackName}-amazon-q-answer
      Description: Runs Amazon Q commands
      CodeUri: functions/amazon_q_answer
      Role: !GetAtt AmazonQAnswerRole.Arn
      # Amazon Q times out after 15 seconds.
      Timeout: 15
      # More memory means more CPU. On a cold start, loading Python takes half of the response time.
      MemorySize: 1769
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_STATE_MACHINE_ARN: !Ref StateMachine
          HOLDFAST_RESTORE_MACHINE_ARN: !Ref RestoreStateMachine
          HOLDFAST_DRILL_MACHINE_ARN: !Ref DrillStateMachine
          HOLDFAST_COPY_BUCKET: !If [CopiesSnapshots, !Select [5, !Split [":", !Ref ReplicaSnapshotsBucketArn]], ""]
          HOLDFAST_COPY_REGION: !If [CopiesSnapshots, !Select [3, !Split [":", !Ref ReplicaSnapshotsKeyArn]], ""]

  # May read status and start backups. Channel members cannot be identified, so it may not start, approve or decline a
  # restore, or write to the table.
  AmazonQAnswerRole:
    Type: AWS::IAM::Role
    Condition: HasAmazonQ
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref SnapshotsKeyReadPolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              # The earlier schedules of a cluster that seems late.
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SnapshotsBucket.Arn}/_evidence/configuration/*.json
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:Query]
                Resource: !GetAtt Table.Arn
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - !If
                - CopiesSnapshots
                - Effect: Allow
                  Action: s3:ListBucket
                  Resource: !Ref ReplicaSnapshotsBucketArn
                - !Ref AWS::NoValue
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/verified.json
                  - !Sub ${SnapshotsBucket.Arn}/*/members.json
                  - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/drills/*.json
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
                  - !Sub ${SnapshotsBucket.Arn}/*/runs/*/approval.json
              - Effect: Allow
                Action: states:StartExecution
                Resource: [!Ref StateMachine, !Ref DrillStateMachine]
              - Effect: Allow
                Action: [states:DescribeExecution, states:GetExecutionHistory]
                Resource:
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${StateMachine.Name}:*
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${RestoreStateMachine.Name}:*

  # Amazon Q requires its own message format. A separate topic leaves the other subscribers unaffected.
  AmazonQTopic:
    Type: AWS::SNS::Topic
    Condition: HasAmazonQ
    Properties:
      TopicName: !Sub ${AWS::StackName}-amazon-q
      KmsMasterKeyId: !Ref TopicKey

  AmazonQTopicPolicy:
    Type: AWS::SNS::TopicPolicy
    Condition: HasAmazonQ
    Properties:
      Topics: [!Ref AmazonQTopic]
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Sid: TlsOnly
            Effect: Deny
            Principal: "*"
            Action: sns:Publish
            Resource: !Ref AmazonQTopic
            Condition: {Bool: {aws:SecureTransport: "false"}}

  NotifyAmazonQFunction:
    Type: AWS::Serverless::Function
    Condition: HasAmazonQ
    Properties:
      FunctionName: !Sub ${AWS::StackName}-notify-amazon-q
      Description: Forwards notifications to Amazon Q
      CodeUri: functions/notify_amazon_q
      Role: !GetAtt NotifyAmazonQRole.Arn
      Timeout: 60
      # Lambda retries with the same message.
      EventInvokeConfig: {MaximumRetryAttempts: 2, MaximumEventAgeInSeconds: 3600}
      Environment:
        Variables:
          HOLDFAST_NOTIFY_ROUTINE: !Ref NotifyRoutine
          HOLDFAST_TOPIC_ARN: !Ref AmazonQTopic
          # An invalid Storage parameter breaks the other functions. This one must still be able to report that.
          HOLDFAST_STORAGE: "{}"
      Events:
        Told:
          Type: SNS
          # No filter: SNS would drop alarms, which have no message attributes. The function skips routine messages.
          Properties: {Topic: !Ref Topic}

  NotifyAmazonQRole:
    Type: AWS::IAM::Role
    Condition: HasAmazonQ
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns: [!Ref TelemetryPolicy]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: sns:Publish
                Resource: !Ref AmazonQTopic
              - Effect: Allow
                Action: [kms:GenerateDataKey, kms:Decrypt]
                Resource: !GetAtt TopicKey.Arn
                Condition: {StringEquals: {kms:ViaService: !Sub "sns.${AWS::Region}.amazonaws.com"}}

  # ---------------------------------------------------------------- the state machine of a backup
  StateMachine:
    Type: AWS::Serverless::StateMachine
    Properties:
      Name: !Sub ${AWS::StackName}-backup
      Type: STANDARD
      DefinitionUri: statemachine/backup.asl.json
      DefinitionSubstitutions:
        BackupStartedFunction: !GetAtt BackupStartedFunction.Arn
        BackupSnapshotFunction: !GetAtt BackupSnapshotFunction.Arn
        BackupSecretsFunction: !GetAtt BackupSecretsFunction.Arn
        BackupSealFunction: !GetAtt BackupSealFunction.Arn
        BackupCompareFunction: !GetAtt BackupCompareFunction.Arn
        BackupVerifyFunction: !GetAtt BackupVerifyFunction.Arn
        BackupLockFunction: !GetAtt BackupLockFunction.Arn
        BackupRetainFunction: !GetAtt BackupRetainFunction.Arn
        BackupFinishedFunction: !GetAtt BackupFinishedFunction.Arn
        BackupFailedFunction: !GetAtt BackupFailedFunction.Arn
      Role: !GetAtt StateMachineRole.Arn
      Tracing: {Enabled: true}
      # Execution data is not logged: mistyped input could contain a password.
      Logging:
        Level: ALL
        IncludeExecutionData: false
        Destinations:
          - CloudWatchLogsLogGroup: {LogGroupArn: !GetAtt StateMachineLogs.Arn}

  # The prefix /aws/vendedlogs/ keeps the account's policy for log delivery short (Step Functions developer guide).
  StateMachineLogs:
    Type: AWS::Logs::LogGroup
    Properties:
      LogGroupName: !Sub /aws/vendedlogs/states/${AWS::StackName}-backup
      RetentionInDays: !Ref LogRetentionDays

  StateMachineRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: states.amazonaws.com}
            Action: sts:AssumeRole
            Condition: {StringEquals: {aws:SourceAccount: !Ref AWS::AccountId}}
      ManagedPolicyArns: [!Ref StateMachineTelemetryPolicy]
      Policies:
        - PolicyName: invoke
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: lambda:InvokeFunction
                Resource:
                  - !GetAtt BackupStartedFunction.Arn
                  - !GetAtt BackupSnapshotFunction.Arn
                  - !GetAtt BackupSecretsFunction.Arn
                  - !GetAtt BackupSealFunction.Arn
                  - !GetAtt BackupCompareFunction.Arn
                  - !GetAtt BackupVerifyFunction.Arn
                  - !GetAtt BackupLockFunction.Arn
                  - !GetAtt BackupRetainFunction.Arn
                  - !GetAtt BackupFinishedFunction.Arn
                  - !GetAtt BackupFailedFunction.Arn

  # ---------------------------------------------------------------- the state machine for many clusters
  FleetStateMachine:
    Type: AWS::Serverless::StateMachine
    Properties:
      Name: !Sub ${AWS::StackName}-fleet
      Type: STANDARD
      DefinitionUri: statemachine/fleet.asl.json
      DefinitionSubstitutions:
        StateMachine: !GetAtt StateMachine.Arn
      Role: !GetAtt FleetStateMachineRole.Arn
      Tracing: {Enabled: true}
      Logging:
        Level: ALL
        IncludeExecutionData: false
        Destinations:
          - CloudWatchLogsLogGroup: {LogGroupArn: !GetAtt FleetStateMachineLogs.Arn}

  FleetStateMachineLogs:
    Type: AWS::Logs::LogGroup
    Properties:
      LogGroupName: !Sub /aws/vendedlogs/states/${AWS::StackName}-fleet
      RetentionInDays: !Ref LogRetentionDays

  FleetStateMachineRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: states.amazonaws.com}
            Action: sts:AssumeRole
            Condition: {StringEquals: {aws:SourceAccount: !Ref AWS::AccountId}}
      ManagedPolicyArns: [!Ref StateMachineTelemetryPolicy]
      Policies:
        - PolicyName: start
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              # A distributed Map starts executions of its own machine, one for each cluster. They start the backups.
              - Effect: Allow
                Action: states:StartExecution
                Resource:
                  - !Ref StateMachine
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:stateMachine:${AWS::StackName}-fleet
              - Effect: Allow
                Action: [states:DescribeExecution, states:StopExecution]
                Resource:
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${StateMachine.Name}:*
                  # AWS documents the first ARN for a distributed Map, but its child executions match the second.
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${AWS::StackName}-fleet:*
                  - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${AWS::StackName}-fleet/*
              # Lets Step Functions detect when a nested execution ends (developer guide, "startExecution.sync").
              - Effect: Allow
                Action: [events:DescribeRule, events:PutRule, events:PutTargets]
                Resource: !Sub arn:${AWS::Partition}:events:${AWS::Region}:${AWS::AccountId}:rule/StepFunctionsGetEventsForStepFunctionsExecutionRule

  # ---------------------------------------------------------------- the state machines of a restore
  RestoreStateMachine:
    Type: AWS::Serverless::StateMachine
    Properties:
      Name: !Sub ${AWS::StackName}-restore
      Type: STANDARD
      DefinitionUri: statemachine/restore.asl.json
      DefinitionSubstitutions:
        RestoreStartedFunction: !GetAtt RestoreStartedFunction.Arn
        RestoreApprovalFunction: !GetAtt RestoreApprovalFunction.Arn
        RestoreReportFunction: !GetAtt RestoreReportFunction.Arn
        RestoreFailedFunction: !GetAtt RestoreFailedFunction.Arn
        RestoreEndedFunction: !GetAtt RestoreEndedFunction.Arn
        PhaseStateMachine: !Ref PhaseStateMachine
      Role: !GetAtt RestoreStateMachineRole.Arn
      Tracing: {Enabled: true}
      Logging:
        Level: ALL
        IncludeExecutionData: false
        Destinations:
          - CloudWatchLogsLogGroup: {LogGroupArn: !GetAtt RestoreStateMachineLogs.Arn}

  RestoreStateMachineLogs:
    Type: AWS::Logs::LogGroup
    Properties:
      LogGroupName: !Sub /aws/vendedlogs/states/${AWS::StackName}-restore
      RetentionInDays: !Ref LogRetentionDays

  RestoreStateMachineRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: states.amazonaws.com}
            Action: sts:AssumeRole
            Condition: {StringEquals: {aws:SourceAccount: !Ref AWS::AccountId}}
      ManagedPolicyArns: [!Ref StateMachineTelemetryPolicy]
      Policies:
        - PolicyName: invoke
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: lambda:InvokeFunction
                Resource:
                  - !GetAtt RestoreStartedFunction.Arn
                  - !GetAtt RestoreApprovalFunction.Arn
                  - !GetAtt RestoreReportFunction.Arn
                  - !GetAtt RestoreFailedFunction.Arn
                  - !GetAtt RestoreEndedFunction.Arn
              - Effect: Allow
                Action: states:StartExecution
                Resource: !Ref PhaseStateMachine
              - Effect: Allow
                Action: [states:DescribeExecution, states:StopExecution]
                Resource: !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${PhaseStateMachine.Name}:*
              # Lets Step Functions detect when a nested execution ends (developer guide, "startExecution.sync").
              - Effect: Allow
                Action: [events:DescribeRule, events:PutRule, events:PutTargets]
                Resource: !Sub arn:${AWS::Partition}:events:${AWS::Region}:${AWS::AccountId}:rule/StepFunctionsGetEventsForStepFunctionsExecutionRule

  # Runs the steps of one restore phase on the nodes. Started by the machine above.
  PhaseStateMachine:
    Type: AWS::Serverless::StateMachine
    Properties:
      Name: !Sub ${AWS::StackName}-phase
      Type: STANDARD
      DefinitionUri: statemachine/phase.asl.json
      DefinitionSubstitutions:
        RestorePhaseFunction: !GetAtt RestorePhaseFunction.Arn
      Role: !GetAtt PhaseStateMachineRole.Arn
      Tracing: {Enabled: true}
      Logging:
        Level: ALL
        IncludeExecutionData: false
        Destinations:
          - CloudWatchLogsLogGroup: {LogGroupArn: !GetAtt PhaseStateMachineLogs.Arn}

  PhaseStateMachineLogs:
    Type: AWS::Logs::LogGroup
    Properties:
      LogGroupName: !Sub /aws/vendedlogs/states/${AWS::StackName}-phase
      RetentionInDays: !Ref LogRetentionDays

  PhaseStateMachineRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: states.amazonaws.com}
            Action: sts:AssumeRole
            Condition: {StringEquals: {aws:SourceAccount: !Ref AWS::AccountId}}
      ManagedPolicyArns: [!Ref StateMachineTelemetryPolicy]
      Policies:
        - PolicyName: invoke
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: lambda:InvokeFunction
                Resource: !GetAtt RestorePhaseFunction.Arn

  # ---------------------------------------------------------------- restore drills (docs/reference/drills.md)
  ScheduleDrillsFunction:
    Type: AWS::Serverless::Function
    Condition: SchedulesDrills
    Properties:
      FunctionName: !Sub ${AWS::StackName}-schedule-drills
      Description: Starts the restore drills that are due
      CodeUri: functions/schedule_drills
      Role: !GetAtt ScheduleDrillsRole.Arn
      Timeout: 240
      # Drop events after 30 minutes, so that a late one does not overlap the next hourly check of the same clusters.
      EventInvokeConfig: {MaximumRetryAttempts: 2, MaximumEventAgeInSeconds: 1800}
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_DRILL_MACHINE_ARN: !Ref DrillStateMachine
      Events:
        # Each tick checks a twelfth of the fleet (fleet/drills/rules/schedule.py).
        Tick:
          Type: Schedule
          Properties: {Schedule: "cron(0/5 * * * ? *)"}

  ScheduleDrillsRole:
    Type: AWS::IAM::Role
    Condition: SchedulesDrills
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref SnapshotsKeyReadPolicy
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:GetItem, dynamodb:Query]
                Resource: !GetAtt Table.Arn
                Condition: {"ForAllValues:StringEquals": {dynamodb:LeadingKeys: [CAPTURES, CLUSTERS]}}
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
                  - !Sub ${SnapshotsBucket.Arn}/*/drills/*.json
              - Effect: Allow
                Action: states:StartExecution
                Resource: !Ref DrillStateMachine

  DrillFunction:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: !Sub ${AWS::StackName}-drill
      Description: Restores a backup into a throw-away etcd and records the result
      CodeUri: functions/drill
      Role: !GetAtt DrillRole.Arn
      Timeout: 900
      MemorySize: !Ref LargestMemory
      # The snapshot and the restored database, up to 4 GiB each.
      EphemeralStorage: {Size: 10240}
      VpcConfig:
        !If [HasStoreInVpc, {SubnetIds: !Ref SubnetIds, SecurityGroupIds: !Ref SecurityGroupIds}, !Ref AWS::NoValue]
      Environment:
        Variables:
          HOLDFAST_SECRETS_BUCKET: !Ref SecretsBucket
          HOLDFAST_SIGNING_KEY_ARN:
            !If [MakesSigningKey, !GetAtt SigningKey.Arn, !If [Signs, !Ref SigningKeyArn, ""]]
          HOLDFAST_TRUSTED_KEYS: !Ref TrustedKeys

  # Has no cluster credentials, and cannot change a backup.
  DrillRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{Effect: Allow, Principal: {Service: lambda.amazonaws.com}, Action: sts:AssumeRole}]
      ManagedPolicyArns:
        - !Ref TelemetryPolicy
        - !Ref ReadTimelinesPolicy
        - !Ref DrillPolicy
        - !If [Signs, !Ref SignPolicy, !Ref AWS::NoValue]
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreInVpc, !Ref VpcPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref StoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasStoreRoles, !Ref StoreRolesPolicy, !Ref AWS::NoValue]
        - !If [HasStoreCredentials, !Ref SecretsStoreCredentialsPolicy, !Ref AWS::NoValue]
        - !If [HasSecretsStoreRoles, !Ref SecretsStoreRolesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: dynamodb:GetItem
                Resource: !GetAtt Table.Arn
              # Without this, S3 reports a lost bundle as access denied.
              - Effect: Allow
                Action: s3:ListBucket
                Resource: !GetAtt SecretsBucket.Arn
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub ${SecretsBucket.Arn}/*/bundle.tar
              - Effect: Allow
                Action: kms:Decrypt
                Resource: !GetAtt SecretsKey.Arn
                Condition:
                  StringEquals:
                    kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                    kms:EncryptionContext:aws:s3:arn: !GetAtt SecretsBucket.Arn

  # Also for `holdfast drill run --here`, together with AuditorPolicy.
  DrillPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: "Holdfast: read snapshots and drill tools, and record drills"
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: s3:ListBucket
            Resource: !GetAtt SnapshotsBucket.Arn
          - Effect: Allow
            Action: s3:GetObject
            Resource:
              - !Sub ${SnapshotsBucket.Arn}/*/manifest.json
              - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
              - !Sub ${SnapshotsBucket.Arn}/*/verified.json
              - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
              - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz
              - !Sub ${SnapshotsBucket.Arn}/*/objects.index
              - !Sub ${SnapshotsBucket.Arn}/*/log/*
              - !Sub ${SnapshotsBucket.Arn}/*/runs/*/plan.json
              - !Sub ${SnapshotsBucket.Arn}/*/runs/*/emergency.json
              - !Sub ${SnapshotsBucket.Arn}/*/drills/*.json
              - !Sub ${SnapshotsBucket.Arn}/_tools/*
          - Effect: Allow
            Action: s3:PutObject
            Resource:
              - !Sub ${SnapshotsBucket.Arn}/*/drills/*.json
              - !Sub ${SnapshotsBucket.Arn}/*/drill-logs/*.log
              - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
              - !Sub ${SnapshotsBucket.Arn}/*/bundle-damaged.json
              - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.d.*
          - Effect: Allow
            Action: [kms:Decrypt, kms:GenerateDataKey]
            Resource: !GetAtt SnapshotsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn

  DrillStateMachine:
    Type: AWS::Serverless::StateMachine
    Properties:
      Name: !Sub ${AWS::StackName}-drill
      Type: STANDARD
      DefinitionUri: statemachine/drill.asl.json
      DefinitionSubstitutions:
        DrillFunction: !GetAtt DrillFunction.Arn
      Role: !GetAtt DrillStateMachineRole.Arn
      Tracing: {Enabled: true}
      Logging:
        Level: ALL
        IncludeExecutionData: false
        Destinations:
          - CloudWatchLogsLogGroup: {LogGroupArn: !GetAtt DrillStateMachineLogs.Arn}

  DrillStateMachineLogs:
    Type: AWS::Logs::LogGroup
    Properties:
      LogGroupName: !Sub /aws/vendedlogs/states/${AWS::StackName}-drill
      RetentionInDays: !Ref LogRetentionDays

  DrillStateMachineRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: states.amazonaws.com}
            Action: sts:AssumeRole
            Condition: {StringEquals: {aws:SourceAccount: !Ref AWS::AccountId}}
      ManagedPolicyArns: [!Ref StateMachineTelemetryPolicy]
      Policies:
        - PolicyName: invoke
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: lambda:InvokeFunction
                Resource: !GetAtt DrillFunction.Arn

  # ---------------------------------------------------------------- schedules: one per cluster, made by `holdfast cluster apply`
  ScheduleGroup:
    Type: AWS::Scheduler::ScheduleGroup
    Properties:
      Name: !Ref AWS::StackName

  ScheduleRole:
    Type: AWS::IAM::Role
    Properties:
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: scheduler.amazonaws.com}
            Action: sts:AssumeRole
            Condition:
              StringEquals:
                aws:SourceAccount: !Ref AWS::AccountId
                aws:SourceArn: !Sub arn:${AWS::Partition}:scheduler:${AWS::Region}:${AWS::AccountId}:schedule-group/${AWS::StackName}
      Policies:
        - PolicyName: invoke
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: lambda:InvokeFunction
                Resource:
                  - !GetAtt StartBackupFunction.Arn
                  - !GetAtt CaptureFunction.Arn
                  - !GetAtt RollupFunction.Arn

  # ---------------------------------------------------------------- policies for people
  # The account's administrator attaches these to users, groups or permission sets (docs/reference/iam.md).
  # AuditorPolicy grants read access to everything except snapshot contents.
  # OperatorPolicy and ApproverPolicy require it.
  AuditorPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: "Holdfast: list and show clusters, backups and runs; no snapshot's bytes, no secrets bundle"
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: cloudformation:DescribeStacks
            # Not the stack's full ARN: the CLI looks the stack up by name, so IAM may evaluate it without the id.
            Resource: !Sub arn:${AWS::Partition}:cloudformation:${AWS::Region}:${AWS::AccountId}:stack/${AWS::StackName}/*
          - Effect: Allow
            Action: [dynamodb:GetItem, dynamodb:Query]
            Resource: !GetAtt Table.Arn
          - Effect: Allow
            Action: dynamodb:Query
            Resource: !Sub ${Table.Arn}/index/by_start
          - Effect: Allow
            Action: s3:ListBucket
            Resource: !GetAtt SnapshotsBucket.Arn
          - Effect: Allow
            Action: s3:GetObject
            Resource:
              - !Sub ${SnapshotsBucket.Arn}/*/*.json
              - !Sub ${SnapshotsBucket.Arn}/*/manifest.sig
              - !Sub ${SnapshotsBucket.Arn}/*/runbook.md
              - !Sub ${SnapshotsBucket.Arn}/*/functions.sh
              - !Sub ${SnapshotsBucket.Arn}/*/objects.history
              - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.hold
              - !Sub ${SnapshotsBucket.Arn}/_evidence/reports/*.html
          - Effect: Allow
            Action: lambda:InvokeFunction
            Resource: !GetAtt EvidenceFunction.Arn
          - !If
            - CopiesSnapshots
            - {Effect: Allow, Action: s3:ListBucket, Resource: !Ref ReplicaSnapshotsBucketArn}
            - !Ref AWS::NoValue
          - !If
            - CopiesSecrets
            - {Effect: Allow, Action: s3:ListBucket, Resource: !Ref ReplicaSecretsBucketArn}
            - !Ref AWS::NoValue
          # The names, holds and locks of secrets bundles, but not their contents.
          - Effect: Allow
            Action: s3:ListBucket
            Resource: !GetAtt SecretsBucket.Arn
          - Effect: Allow
            Action: [s3:GetObjectLegalHold, s3:GetObjectRetention]
            Resource: [!Sub "${SnapshotsBucket.Arn}/*", !Sub "${SecretsBucket.Arn}/*"]
          - Effect: Allow
            Action: kms:Decrypt
            Resource: !GetAtt SnapshotsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn
          - !If
            - Signs
            - Effect: Allow
              Action: kms:GetPublicKey
              Resource: !If [MakesSigningKey, !GetAtt SigningKey.Arn, !Ref SigningKeyArn]
            - !Ref AWS::NoValue
          - Effect: Allow
            Action: scheduler:GetSchedule
            Resource: !Sub arn:${AWS::Partition}:scheduler:${AWS::Region}:${AWS::AccountId}:schedule/${AWS::StackName}/*
          - Effect: Allow
            Action: [states:DescribeExecution, states:DescribeStateMachineForExecution, states:GetExecutionHistory]
            Resource:
              - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${StateMachine.Name}:*
              - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${FleetStateMachine.Name}:*
              - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${DrillStateMachine.Name}:*
              - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${RestoreStateMachine.Name}:*
          # For the console's page of a state machine (docs/how-to/console.md).
          - Effect: Allow
            Action: [states:DescribeStateMachine, states:ListExecutions]
            Resource: [!Ref StateMachine, !Ref FleetStateMachine, !Ref RestoreStateMachine, !Ref DrillStateMachine]
          # For `holdfast doctor` (docs/reference/doctor.md): status and settings, but no content.
          - Effect: Allow
            Action: [cloudformation:DescribeStackEvents, cloudformation:ListStackResources]
            Resource: !Sub arn:${AWS::Partition}:cloudformation:${AWS::Region}:${AWS::AccountId}:stack/${AWS::StackName}/*
          - Effect: Allow
            Action: [s3:GetBucketPolicy, s3:GetBucketVersioning]
            Resource: [!GetAtt SnapshotsBucket.Arn, !GetAtt SecretsBucket.Arn]
          - Effect: Allow
            Action: kms:DescribeKey
            Resource: [!GetAtt SnapshotsKey.Arn, !GetAtt SecretsKey.Arn, !GetAtt TopicKey.Arn]
          - !If
            - Signs
            - Effect: Allow
              Action: kms:DescribeKey
              Resource: !If [MakesSigningKey, !GetAtt SigningKey.Arn, !Ref SigningKeyArn]
            - !Ref AWS::NoValue
          - Effect: Allow
            Action: sns:ListSubscriptionsByTopic
            Resource: !Ref Topic
          - !If
            - FiltersEmail
            - Effect: Allow
              Action: sns:ListSubscriptionsByTopic
              Resource: !Ref AlarmTopic
            - !Ref AWS::NoValue
          - Effect: Allow
            Action: cloudwatch:DescribeAlarms
            Resource: !Sub arn:${AWS::Partition}:cloudwatch:${AWS::Region}:${AWS::AccountId}:alarm:*
          # Account-wide listings and quotas do not support resource-level permissions.
          - Effect: Allow
            Action:
              - cloudformation:ListStacks
              - lambda:GetAccountSettings
              - scheduler:ListSchedules
              - secretsmanager:ListSecrets
              - states:ListStateMachines
            Resource: "*"
          - !If
            - InVpc
            - Effect: Allow
              Action: [ec2:DescribeRouteTables, ec2:DescribeSubnets, ec2:DescribeVpcEndpoints]
              Resource: "*"
            - !Ref AWS::NoValue

  OperatorPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: "Holdfast: start backups and restores, abort and resume them, hold and accept backups"
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          # For holdfast member status, which needs no other policy.
          - Effect: Allow
            Action: lambda:InvokeFunction
            Resource: !GetAtt DiagnoseFunction.Arn
          - Effect: Allow
            Action: cloudformation:DescribeStacks
            Resource: !Sub arn:${AWS::Partition}:cloudformation:${AWS::Region}:${AWS::AccountId}:stack/${AWS::StackName}/*
          - Effect: Allow
            Action: states:StartExecution
            Resource: [!Ref StateMachine, !Ref FleetStateMachine, !Ref RestoreStateMachine, !Ref DrillStateMachine]
          - Effect: Allow
            Action: s3:GetObject
            Resource: !Sub ${SnapshotsBucket.Arn}/*/drill-logs/*.log
          - Effect: Allow
            Action: states:StopExecution
            Resource: !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${RestoreStateMachine.Name}:*
          # To mark a run as aborted. No other attribute of the run can be written.
          - Effect: Allow
            Action: dynamodb:UpdateItem
            Resource: !GetAtt Table.Arn
            Condition:
              ForAllValues:StringLike: {dynamodb:LeadingKeys: ["CLUSTER#*"]}
              ForAllValues:StringEquals: {dynamodb:Attributes: [pk, sk, direction]}
          # To hold a backup or accept a suspicious one. Releasing a hold requires the break-glass role.
          - Effect: Allow
            Action: s3:PutObject
            Resource:
              - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.hold
              - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.accept
              - !Sub ${SnapshotsBucket.Arn}/*/accepted.json
              - !Sub ${SnapshotsBucket.Arn}/*/held.json
          - Effect: Allow
            Action: s3:PutObject
            Resource: !Sub ${SnapshotsBucket.Arn}/_evidence/runs/*.json
          - Effect: Allow
            Action: kms:GenerateDataKey
            Resource: !GetAtt SnapshotsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn
          - Effect: Allow
            Action: s3:PutObjectLegalHold
            Resource: [!Sub "${SnapshotsBucket.Arn}/*", !Sub "${SecretsBucket.Arn}/*"]
            Condition: {StringEquals: {s3:object-lock-legal-hold: "ON"}}
          # To decline a pending restore. Task tokens have no ARN.
          - Effect: Allow
            Action: states:SendTaskFailure
            Resource: "*"
          # With FourEyes, nobody can both request and approve a restore, even if ApproverPolicy is attached too.
          - !If
            - HasFourEyes
            - Effect: Deny
              Action: states:SendTaskSuccess
              Resource: "*"
            - !Ref AWS::NoValue
          # A user who starts an execution directly could name any requester, then approve their own run.
          - !If
            - HasFourEyesInApi
            - Effect: Deny
              Action: execute-api:Invoke
              Resource: !Sub arn:${AWS::Partition}:execute-api:${AWS::Region}:${AWS::AccountId}:${Api}/v1/POST/clusters/*/restores/*/approval
            - !Ref AWS::NoValue

  ApproverPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: "Holdfast: let a restore begin that somebody asked for"
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: states:SendTaskSuccess
            Resource: "*"
          - !If
            - HasFourEyes
            - Effect: Deny
              Action: states:StartExecution
              Resource: !Ref RestoreStateMachine
            - !Ref AWS::NoValue
          # A user who calls Step Functions directly could name any approver for a run they requested through the API.
          - !If
            - HasFourEyesInApi
            - Effect: Deny
              Action: execute-api:Invoke
              Resource:
                - !Sub arn:${AWS::Partition}:execute-api:${AWS::Region}:${AWS::AccountId}:${Api}/v1/POST/clusters/*/restores
                - !Sub arn:${AWS::Partition}:execute-api:${AWS::Region}:${AWS::AccountId}:${Api}/v1/POST/clusters/*/members/*/replacement
                - !Sub arn:${AWS::Partition}:execute-api:${AWS::Region}:${AWS::AccountId}:${Api}/v1/POST/clusters/*/certificate-requests/approval
            - !Ref AWS::NoValue

  ObjectReaderPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: "Holdfast: read objects from backups; this allows downloading snapshots with their Secrets"
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          # To read a cluster's past without continuous backup.
          - Effect: Allow
            Action: lambda:InvokeFunction
            Resource: !GetAtt CopyLogFunction.Arn
          - Effect: Allow
            Action: s3:GetObject
            Resource:
              - !Sub ${SnapshotsBucket.Arn}/*/imports/*.wal.import
              - !Sub ${SnapshotsBucket.Arn}/*/log/*
              - !Sub ${SnapshotsBucket.Arn}/*/objects.index
              - !Sub ${SnapshotsBucket.Arn}/*/runs/*/overwritten/*.objects
              - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.zst
              - !Sub ${SnapshotsBucket.Arn}/*/snapshot.db.gz

  SecretRevealPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: "Holdfast: write the record that --reveal and decryption require"
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: s3:PutObject
            Resource: !Sub ${SnapshotsBucket.Arn}/*/reveals/*.json
          - Effect: Allow
            Action: kms:GenerateDataKey
            Resource: !GetAtt SnapshotsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn

  # Separate from OperatorPolicy, because its holder decides what goes into a signed backup. It writes only uploads.
  ImporterPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: "Holdfast: upload snapshot files for holdfast backup import"
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          # GetObject allows the HEAD request that confirms an upload's checksum.
          - Effect: Allow
            Action: [s3:AbortMultipartUpload, s3:GetObject, s3:PutObject]
            Resource: !Sub ${SnapshotsBucket.Arn}/*/imports/*.import
          - Effect: Allow
            Action: s3:PutObject
            Resource: !Sub ${SecretsBucket.Arn}/*/imports/*.import
          - Effect: Allow
            Action: [kms:Decrypt, kms:GenerateDataKey]
            Resource: !GetAtt SecretsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                kms:EncryptionContext:aws:s3:arn: !GetAtt SecretsBucket.Arn

  RegistrarPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: "Holdfast: register and update clusters with holdfast cluster apply; no secrets, no snapshots"
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          # The cluster files, the end of a pause in a continuous log, and the lease for a change of nodes or storage.
          - Effect: Allow
            Action: [dynamodb:DeleteItem, dynamodb:PutItem]
            Resource: !GetAtt Table.Arn
            Condition: {"ForAllValues:StringLike": {dynamodb:LeadingKeys: [CLUSTERS, CAPTURES, "CLUSTER#*"]}}
          - Effect: Allow
            Action: [scheduler:CreateSchedule, scheduler:DeleteSchedule, scheduler:UpdateSchedule]
            Resource: !Sub arn:${AWS::Partition}:scheduler:${AWS::Region}:${AWS::AccountId}:schedule/${AWS::StackName}/*
          - Effect: Allow
            Action: iam:PassRole
            Resource: !GetAtt ScheduleRole.Arn
            Condition: {StringEquals: {iam:PassedToService: scheduler.amazonaws.com}}
          - Effect: Allow
            Action: s3:PutObject
            Resource: !Sub ${SnapshotsBucket.Arn}/_evidence/configuration/*.json
          - Effect: Allow
            Action: kms:GenerateDataKey
            Resource: !GetAtt SnapshotsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn

  ReviewerPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: "Holdfast: accept gaps in backups and sign off evidence reports"
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: s3:PutObject
            Resource:
              - !Sub ${SnapshotsBucket.Arn}/_evidence/exceptions/*.json
              - !Sub ${SnapshotsBucket.Arn}/_evidence/sign-offs/*.json
          - Effect: Allow
            Action: kms:GenerateDataKey
            Resource: !GetAtt SnapshotsKey.Arn
            Condition:
              StringEquals:
                kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn

  ApiCallerPolicy:
    Type: AWS::IAM::ManagedPolicy
    Condition: HasApi
    Properties:
      Description: "Holdfast: call the HTTP API; the access file says who may do what there"
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: execute-api:Invoke
            Resource: !Sub arn:${AWS::Partition}:execute-api:${AWS::Region}:${AWS::AccountId}:${Api}/v1/*

  # For emergencies: may remove locks and holds, change bucket policies, delete, and read what a manual restore needs.
  # It cannot start runs or access clusters.
  BreakGlassRole:
    Type: AWS::IAM::Role
    Properties:
      Description: "Holdfast: remove locks and holds, change bucket policies and restore manually"
      MaxSessionDuration: 3600
      PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref AWS::NoValue]
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal:
              AWS: !If [NamesBreakGlass, !Ref BreakGlassPrincipal, !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"]
            Action: sts:AssumeRole
            Condition: {Bool: {aws:MultiFactorAuthPresent: "true"}}
          # A condition instead of a principal: a permission set's role gets a new name when it is reassigned.
          - !If
            - TrustsOneWithoutMfa
            - Effect: Allow
              Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}
              Action: sts:AssumeRole
              Condition: {ArnLike: {aws:PrincipalArn: !Ref BreakGlassWithoutMfa}}
            - !Ref AWS::NoValue
      ManagedPolicyArns:
        - !If [Signs, !Ref CheckSignaturesPolicy, !Ref AWS::NoValue]
      Policies:
        - PolicyName: work
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/_evidence/removals/*.json
              # To mark a backup that a download finds damaged.
              - Effect: Allow
                Action: s3:PutObject
                Resource:
                  - !Sub ${SnapshotsBucket.Arn}/*/damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/bundle-damaged.json
                  - !Sub ${SnapshotsBucket.Arn}/*/catalog/*.d.*
              - Effect: Allow
                Action: cloudformation:DescribeStacks
                Resource: !Sub arn:${AWS::Partition}:cloudformation:${AWS::Region}:${AWS::AccountId}:stack/${AWS::StackName}/*
              # To read the cluster's spec, and to hold its lease while applying retention manually.
              - Effect: Allow
                Action: [dynamodb:DeleteItem, dynamodb:GetItem, dynamodb:PutItem, dynamodb:UpdateItem]
                Resource: !GetAtt Table.Arn
              # Retention keeps the backups that restores still need.
              - Effect: Allow
                Action: dynamodb:Query
                Resource: !Sub ${Table.Arn}/index/by_start
              - Effect: Allow
                Action:
                  - s3:DeleteBucketPolicy
                  - s3:GetBucketObjectLockConfiguration
                  - s3:GetBucketPolicy
                  - s3:GetLifecycleConfiguration
                  - s3:ListBucket
                  - s3:ListBucketVersions
                  - s3:PutBucketObjectLockConfiguration
                  - s3:PutBucketPolicy
                  - s3:PutLifecycleConfiguration
                Resource: [!GetAtt SnapshotsBucket.Arn, !GetAtt SecretsBucket.Arn]
              - Effect: Allow
                Action:
                  - s3:BypassGovernanceRetention
                  - s3:DeleteObject
                  - s3:DeleteObjectVersion
                  - s3:GetObject
                  - s3:GetObjectLegalHold
                  - s3:GetObjectRetention
                  - s3:GetObjectVersion
                  - s3:PutObjectLegalHold
                  - s3:PutObjectRetention
                Resource: [!Sub "${SnapshotsBucket.Arn}/*", !Sub "${SecretsBucket.Arn}/*"]
              - Effect: Allow
                Action: [kms:Decrypt, kms:GenerateDataKey]
                Resource: !GetAtt SnapshotsKey.Arn
                Condition:
                  StringEquals:
                    kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                    kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn
              # Retention notes how far it trims a continuous log.
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/trimmed.json
              # The record that --reveal and --decrypt require.
              - Effect: Allow
                Action: s3:PutObject
                Resource: !Sub ${SnapshotsBucket.Arn}/*/reveals/*.json
              - Effect: Allow
                Action: kms:GenerateDataKey
                Resource: !GetAtt SnapshotsKey.Arn
                Condition:
                  StringEquals:
                    kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                    kms:EncryptionContext:aws:s3:arn: !GetAtt SnapshotsBucket.Arn
              - Effect: Allow
                Action: kms:Decrypt
                Resource: !GetAtt SecretsKey.Arn
                Condition:
                  StringEquals:
                    kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                    kms:EncryptionContext:aws:s3:arn: !GetAtt SecretsBucket.Arn

  # ---------------------------------------------------------------- alarms for failures that runs cannot report
  StartFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A scheduled backup could not be started after all retries. See the log of the function start-backup.
      Namespace: AWS/Lambda
      # Not the Errors metric: a call that failed and then succeeded on retry has started its backup.
      MetricName: AsyncEventsDropped
      Dimensions: [{Name: FunctionName, Value: !Ref StartBackupFunction}]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  ScheduleDroppedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: EventBridge Scheduler dropped a scheduled invocation, so a backup was not started.
      Namespace: AWS/Scheduler
      MetricName: InvocationDroppedCount
      Dimensions: [{Name: ScheduleGroup, Value: !Ref ScheduleGroup}]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  BackupFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A backup failed or was refused. See the execution's error and cause.
      Namespace: AWS/States
      MetricName: ExecutionsFailed
      Dimensions: [{Name: StateMachineArn, Value: !Ref StateMachine}]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]

  BackupTimedOutAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A backup execution timed out.
      Namespace: AWS/States
      MetricName: ExecutionsTimedOut
      Dimensions: [{Name: StateMachineArn, Value: !Ref StateMachine}]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  StoppedFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Cleanup after an aborted or timed-out backup failed. The cluster's next run will clean up once the lease has expired.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{Name: FunctionName, Value: !Ref BackupStoppedFunction}]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  RestoreFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A restore or member replacement failed or was refused. See the execution's error and cause.
      Namespace: AWS/States
      MetricName: ExecutionsFailed
      Dimensions: [{Name: StateMachineArn, Value: !Ref RestoreStateMachine}]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  RestoreTimedOutAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A restore execution timed out.
      Namespace: AWS/States
      MetricName: ExecutionsTimedOut
      Dimensions: [{Name: StateMachineArn, Value: !Ref RestoreStateMachine}]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  RestoreStoppedFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Cleanup after an aborted or timed-out restore failed. Run holdfast restore resume to continue, or holdfast restore abort to roll back. Both finish the cleanup.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{Name: FunctionName, Value: !Ref RestoreStoppedFunction}]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  MembersDifferAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Members of an etcd cluster hold different data. Run holdfast status to find the cluster. See also holdfast
        explain member-comparison.
      Namespace: Holdfast
      MetricName: MembersDiffer
      Dimensions: [{Name: Stack, Value: !Ref AWS::StackName}]
      Statistic: Maximum
      Period: 1800
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  # ---------------------------------------------------------------- freshness alarms (docs/reference/metrics.md)
  # This alarm is mailed although Holdfast announces its cause, in case the announcement gets lost.
  BackupStaleAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        A scheduled backup is overdue or unverified, or a continuous log is behind or has a new gap. Run holdfast
        freshness to find the cluster.
      Namespace: Holdfast
      MetricName: ClustersStale
      Dimensions: [{Name: Stack, Value: !Ref AWS::StackName}]
      Statistic: Maximum
      Period: 1800
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]
      OKActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  BackupSuspiciousAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        A cluster's newest backup suggests data loss, so retention is paused until the backup is accepted. Run holdfast
        freshness to find the cluster.
      Namespace: Holdfast
      MetricName: SuspiciousBackups
      Dimensions: [{Name: Stack, Value: !Ref AWS::StackName}]
      Statistic: Maximum
      Period: 1800
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  BackupGoneAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Objects of a verified backup are missing from the bucket. Run holdfast freshness to find the cluster.
      Namespace: Holdfast
      MetricName: BackupObjectsGone
      Dimensions: [{Name: Stack, Value: !Ref AWS::StackName}]
      Statistic: Maximum
      Period: 1800
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  ClusterDegradedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A backup found etcd without a quorum, full, corrupt or split. Run holdfast status to find the cluster.
      Namespace: Holdfast
      MetricName: ClustersDegraded
      Dimensions: [{Name: Stack, Value: !Ref AWS::StackName}]
      Statistic: Maximum
      Period: 1800
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  CopyMissingAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Six hours after a backup, its copy is missing or has the wrong size. Run holdfast freshness to find the cluster.
      Namespace: Holdfast
      MetricName: CopiesMissing
      Dimensions: [{Name: Stack, Value: !Ref AWS::StackName}]
      Statistic: Maximum
      Period: 1800
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  DrillFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        A restore drill failed, or a continuous log is damaged or contradicts a backup. Run holdfast freshness to see the
        cluster, the cause and the next step.
      Namespace: Holdfast
      MetricName: DrillsFailed
      Dimensions: [{Name: Stack, Value: !Ref AWS::StackName}]
      Statistic: Maximum
      Period: 1800
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  ScheduleDrillsFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: SchedulesDrills
    Properties:
      AlarmDescription: Restore drills could not be scheduled. See the log of the function schedule-drills.
      Namespace: AWS/Lambda
      MetricName: AsyncEventsDropped
      Dimensions: [{Name: FunctionName, Value: !Ref ScheduleDrillsFunction}]
      Statistic: Sum
      Period: 3600
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]
      OKActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  EvidenceFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: The hourly update of the audit trail failed after all retries. See the log of the function evidence.
      Namespace: AWS/Lambda
      # Not the Errors metric, which also counts the failed requests of users.
      MetricName: AsyncEventsDropped
      Dimensions: [{Name: FunctionName, Value: !Ref EvidenceFunction}]
      Statistic: Sum
      Period: 3600
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  # Uses the minimum, to ignore a store that is unreachable for only one check.
  FreshnessUnknownAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: >-
        Some clusters' backups or their copies could not be checked for 30 minutes, or the table has lost clusters. See
        the cause in the last freshness notification, or run holdfast freshness.
      Namespace: Holdfast
      MetricName: FreshnessCheckFailed
      Dimensions: [{Name: Stack, Value: !Ref AWS::StackName}]
      Statistic: Minimum
      Period: 1800
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]
      OKActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  # Monitors the freshness check itself: missing data also raises the alarm.
  FreshnessNotCheckedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: No freshness check has completed for an hour. See the log of the function check-freshness, and check that its rule is enabled.
      Namespace: Holdfast
      MetricName: ClustersChecked
      Dimensions: [{Name: Stack, Value: !Ref AWS::StackName}]
      Statistic: SampleCount
      Period: 3600
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: LessThanThreshold
      TreatMissingData: breaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]
      OKActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  CheckFreshnessFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: The freshness check failed or could not publish its findings. See the log of the function check-freshness.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{Name: FunctionName, Value: !Ref CheckFreshnessFunction}]
      Statistic: Sum
      Period: 1800
      EvaluationPeriods: 1
      Threshold: 2
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  NotifySlackFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasSlack
    Properties:
      AlarmDescription: A message could not be sent to Slack. See the response in the function's log.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{Name: FunctionName, Value: !Ref NotifySlackFunction}]
      Statistic: Sum
      Period: 900
      EvaluationPeriods: 1
      Threshold: 3
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  NotifyWebhookFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasWebhook
    Properties:
      AlarmDescription: A message could not be sent to the webhook. See the response in the function's log.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{Name: FunctionName, Value: !Ref NotifyWebhookFunction}]
      Statistic: Sum
      Period: 900
      EvaluationPeriods: 1
      Threshold: 3
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  ChatFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasChat
    Properties:
      AlarmDescription: A reply or run update could not be delivered to Slack. See the log of the function chat-worker.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{Name: FunctionName, Value: !Ref ChatWorkerFunction}]
      Statistic: Sum
      Period: 900
      EvaluationPeriods: 1
      Threshold: 3
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  NotifyAmazonQFailedAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasAmazonQ
    Properties:
      AlarmDescription: A message could not be forwarded to Amazon Q. See the log of the function notify-amazon-q.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{Name: FunctionName, Value: !Ref NotifyAmazonQFunction}]
      Statistic: Sum
      Period: 900
      EvaluationPeriods: 1
      Threshold: 3
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic, !If [FiltersEmail, !Ref AlarmTopic, !Ref AWS::NoValue]]

  Dashboard:
    Type: AWS::CloudWatch::Dashboard
    Properties:
      # Dashboards belong to the account, and another region may have a stack of the same name.
      DashboardName: !Sub ${AWS::StackName}-${AWS::Region}
      DashboardBody: !Sub |
        {
          "widgets": [
            {
              "type": "metric", "x": 0, "y": 0, "width": 12, "height": 6,
              "properties": {
                "title": "Clusters that need attention", "region": "${AWS::Region}", "stat": "Maximum", "period": 900,
                "metrics": [
                  ["Holdfast", "ClustersStale", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "SuspiciousBackups", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "BackupObjectsGone", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "MembersDiffer", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "MembersNotCompared", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "CopiesMissing", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "DrillsFailed", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "DrillsInconclusive", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "DrillsOverdue", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "FreshnessCheckFailed", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "MissedSchedules", "Stack", "${AWS::StackName}"]
                ]
              }
            },
            {
              "type": "metric", "x": 12, "y": 0, "width": 12, "height": 6,
              "properties": {
                "title": "Clusters checked", "region": "${AWS::Region}", "stat": "Maximum", "period": 900,
                "metrics": [
                  ["Holdfast", "ClustersChecked", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "ClustersDegraded", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "ClustersPaused", "Stack", "${AWS::StackName}"]
                ]
              }
            },
            {
              "type": "metric", "x": 0, "y": 6, "width": 24, "height": 8,
              "properties": {
                "title": "Age of the last verified backup, hours", "region": "${AWS::Region}", "period": 900,
                "metrics": [
                  [{"expression": "SEARCH('{Holdfast,Stack,ClusterId} MetricName=\"VerifiedBackupAgeHours\" Stack=\"${AWS::StackName}\"', 'Maximum', 900)"}]
                ]
              }
            },
            {
              "type": "metric", "x": 0, "y": 14, "width": 12, "height": 6,
              "properties": {
                "title": "Missed schedules by cluster", "region": "${AWS::Region}", "period": 900,
                "metrics": [
                  [{"expression": "SEARCH('{Holdfast,Stack,ClusterId} MetricName=\"MissedSchedules\" Stack=\"${AWS::StackName}\"', 'Maximum', 900)"}]
                ]
              }
            },
            {
              "type": "metric", "x": 12, "y": 14, "width": 12, "height": 6,
              "properties": {
                "title": "Time until a backup is verified, seconds", "region": "${AWS::Region}", "period": 3600,
                "metrics": [
                  [{"expression": "SEARCH('{Holdfast,Stack,ClusterId} MetricName=\"BackupSeconds\" Stack=\"${AWS::StackName}\"', 'Maximum', 3600)"}]
                ]
              }
            },
            {
              "type": "metric", "x": 0, "y": 20, "width": 12, "height": 6,
              "properties": {
                "title": "Database size, bytes", "region": "${AWS::Region}", "period": 3600,
                "metrics": [
                  [{"expression": "SEARCH('{Holdfast,Stack,ClusterId} MetricName=\"DatabaseBytes\" Stack=\"${AWS::StackName}\"', 'Maximum', 3600)"}]
                ]
              }
            },
            {
              "type": "metric", "x": 12, "y": 20, "width": 12, "height": 6,
              "properties": {
                "title": "Stored size per backup, bytes", "region": "${AWS::Region}", "period": 3600,
                "metrics": [
                  [{"expression": "SEARCH('{Holdfast,Stack,ClusterId} MetricName=\"BackupBytes\" Stack=\"${AWS::StackName}\"', 'Maximum', 3600)"}]
                ]
              }
            },
            {
              "type": "metric", "x": 0, "y": 26, "width": 12, "height": 6,
              "properties": {
                "title": "Restore time in drills, seconds", "region": "${AWS::Region}", "period": 3600,
                "metrics": [
                  [{"expression": "SEARCH('{Holdfast,Stack,ClusterId} MetricName=\"DrillRestoreSeconds\" Stack=\"${AWS::StackName}\"', 'Maximum', 3600)"}]
                ]
              }
            },
            {
              "type": "metric", "x": 12, "y": 26, "width": 12, "height": 6,
              "properties": {
                "title": "Age of the restored backup, hours", "region": "${AWS::Region}", "period": 3600,
                "metrics": [
                  [{"expression": "SEARCH('{Holdfast,Stack,ClusterId} MetricName=\"RestoredBackupAgeHours\" Stack=\"${AWS::StackName}\"', 'Maximum', 3600)"}]
                ]
              }
            },
            {
              "type": "metric", "x": 0, "y": 38, "width": 24, "height": 6,
              "properties": {
                "title": "Continuous logs: longest lag in seconds, and gaps", "region": "${AWS::Region}", "stat": "Maximum", "period": 900,
                "metrics": [
                  ["Holdfast", "LogLagSeconds", "Stack", "${AWS::StackName}"],
                  ["Holdfast", "LogGaps", "Stack", "${AWS::StackName}", {"yAxis": "right"}]
                ]
              }
            },
            {
              "type": "metric", "x": 0, "y": 32, "width": 24, "height": 6,
              "properties": {
                "title": "Backup and restore runs", "region": "${AWS::Region}", "stat": "Sum", "period": 3600,
                "metrics": [
                  ["AWS/States", "ExecutionsSucceeded", "StateMachineArn", "${StateMachine}", {"label": "backups that succeeded"}],
                  ["AWS/States", "ExecutionsFailed", "StateMachineArn", "${StateMachine}", {"label": "backups that failed"}],
                  ["AWS/States", "ExecutionsTimedOut", "StateMachineArn", "${StateMachine}", {"label": "backups that timed out"}],
                  ["AWS/States", "ExecutionsFailed", "StateMachineArn", "${RestoreStateMachine}", {"label": "restores that failed"}]
                ]
              }
            }
          ]
        }

# The CLI reads these outputs. Their names are the field names in settings.py, in CamelCase.
Outputs:
  Release:
    Description: Version of the package that this template belongs to
    Value: "0.12.0"
  SnapshotsBucket:
    Value: !Ref SnapshotsBucket
  SecretsBucket:
    Value: !Ref SecretsBucket
  Table:
    Value: !Ref Table
  StateMachineArn:
    Value: !Ref StateMachine
  FleetMachineArn:
    Value: !Ref FleetStateMachine
  RestoreMachineArn:
    Value: !Ref RestoreStateMachine
  DrillMachineArn:
    Value: !Ref DrillStateMachine
  TopicArn:
    Value: !Ref Topic
  AlarmTopicArn:
    Condition: FiltersEmail
    Value: !Ref AlarmTopic
  EventBus:
    Value: !Ref EventBusName
  ScheduleGroup:
    Value: !Ref ScheduleGroup
  ScheduleRoleArn:
    Value: !GetAtt ScheduleRole.Arn
  StartFunctionArn:
    Value: !GetAtt StartBackupFunction.Arn
  CaptureFunctionArn:
    Value: !GetAtt CaptureFunction.Arn
  RollupFunctionArn:
    Value: !GetAtt RollupFunction.Arn
  Storage:
    Value: !Ref Storage
  CopyBucket:
    Condition: CopiesSnapshots
    Value: !Select [5, !Split [":", !Ref ReplicaSnapshotsBucketArn]]
  CopyRegion:
    Condition: CopiesSnapshots
    Value: !Select [3, !Split [":", !Ref ReplicaSnapshotsKeyArn]]
  SecretsCopyBucket:
    Condition: CopiesSecrets
    Value: !Select [5, !Split [":", !Ref ReplicaSecretsBucketArn]]
  SecretsCopyRegion:
    Condition: CopiesSecrets
    Value: !Select [3, !Split [":", !Ref ReplicaSecretsKeyArn]]
  SigningKeyArn:
    Condition: Signs
    Value: !If [MakesSigningKey, !GetAtt SigningKey.Arn, !Ref SigningKeyArn]
  TrustedKeys:
    Condition: TrustsKeys
    Value: !Ref TrustedKeys
  StackName:
    Value: !Ref AWS::StackName
  FourEyes:
    Value: !Ref FourEyes
  BreakGlassRoleArn:
    Description: Role to assume to remove locks and holds, delete manually, or change the buckets
    Value: !GetAtt BreakGlassRole.Arn
  EksBackupRoleArn:
    Description: Role that needs an access entry with AmazonEKSAdminViewPolicy in each EKS cluster
    Value: !GetAtt EksBackupRole.Arn
  EksRestoreRoleArn:
    Description: Role that needs an access entry with AmazonEKSClusterAdminPolicy in each EKS cluster
    Value: !GetAtt EksRestoreRole.Arn
  AuditorPolicyArn:
    Value: !Ref AuditorPolicy
  OperatorPolicyArn:
    Value: !Ref OperatorPolicy
  ApproverPolicyArn:
    Value: !Ref ApproverPolicy
  ImporterPolicyArn:
    Value: !Ref ImporterPolicy
  RegistrarPolicyArn:
    Value: !Ref RegistrarPolicy
  ReviewerPolicyArn:
    Value: !Ref ReviewerPolicy
  DrillPolicyArn:
    Value: !Ref DrillPolicy
  ApiCallerPolicyArn:
    Condition: HasApi
    Value: !Ref ApiCallerPolicy
  ObjectReaderPolicyArn:
    Value: !Ref ObjectReaderPolicy
  SecretRevealPolicyArn:
    Value: !Ref SecretRevealPolicy
  ChatUrl:
    Condition: HasChat
    Description: Request URL for the Slack app's manifest
    Value: !Sub https://${ChatApi}.execute-api.${AWS::Region}.${AWS::URLSuffix}/chat/slack
  SecretsKeyArn:
    Description: Key for the secrets that hold the clusters' credentials
    Value: !GetAtt SecretsKey.Arn
  ApiAddress:
    Condition: HasApi
    Description: URL of the HTTP API; sign requests for the service execute-api
    Value: !Sub https://${Api}.execute-api.${AWS::Region}.${AWS::URLSuffix}/v1
