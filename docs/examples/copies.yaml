# Deploy this in the account that keeps the copies of a Holdfast stack's backups (docs/reference/copies.md).
#
# The policies match the stack's roles by name, so the roles need not exist yet. The stack's account may add versions
# and list the objects, but not read or delete any. Each version is locked until it expires, even if it is replaced.
AWSTemplateFormatVersion: "2010-09-09"
Description: Keeps copies of a Holdfast stack's backups, which that stack's account cannot delete

Parameters:
  HoldfastAccount:
    Type: String
    AllowedPattern: "[0-9]{12}"
    Description: The account of the Holdfast stack
  HoldfastStack:
    Type: String
    Default: holdfast
    # CloudFormation shortens a longer name in the names of the stack's roles.
    AllowedPattern: "[A-Za-z][A-Za-z0-9-]{0,21}"
    Description: The stack's name, of at most 22 characters
  DaysToKeep:
    Type: Number
    Default: 30
    MinValue: 3
    Description: Days until a copy expires. Allow for the time between backups, and for the time to recover after a loss

Conditions:
  IsInSameAccount: !Equals [!Ref HoldfastAccount, !Ref AWS::AccountId]

Resources:
  SnapshotsKey:
    Type: AWS::KMS::Key
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      Description: !Sub Copies of the snapshots of ${HoldfastStack} in ${HoldfastAccount}
      EnableKeyRotation: true
      KeyPolicy:
        Version: "2012-10-17"
        Statement:
          - Sid: OwnAccountDecidesByIam
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}
            Action: kms:*
            Resource: "*"
          - Sid: Replication
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${HoldfastAccount}:root"}
            Action: [kms:Decrypt, kms:Encrypt, kms:GenerateDataKey]
            Resource: "*"
            Condition:
              ArnLike:
                aws:PrincipalArn: !Sub arn:${AWS::Partition}:iam::${HoldfastAccount}:role/${HoldfastStack}-SnapshotsReplicationRole-*
              StringLike: {kms:ViaService: s3.*.amazonaws.com}

  SnapshotsBucket:
    Type: AWS::S3::Bucket
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      VersioningConfiguration: {Status: Enabled}
      ObjectLockEnabled: true
      ObjectLockConfiguration:
        ObjectLockEnabled: Enabled
        Rule: {DefaultRetention: {Mode: GOVERNANCE, Days: !Ref DaysToKeep}}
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
            ServerSideEncryptionByDefault: {SSEAlgorithm: aws:kms, KMSMasterKeyID: !GetAtt SnapshotsKey.Arn}
      LifecycleConfiguration:
        Rules:
          - Id: expire-copies
            Status: Enabled
            ExpirationInDays: !Ref DaysToKeep
            NoncurrentVersionExpiration: {NoncurrentDays: 1}
            AbortIncompleteMultipartUpload: {DaysAfterInitiation: 2}

  SnapshotsBucketPolicy:
    Type: AWS::S3::BucketPolicy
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
          - Sid: Replication
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${HoldfastAccount}:root"}
            Action:
              - s3:ObjectOwnerOverrideToBucketOwner
              - s3:PutObjectLegalHold
              - s3:PutObjectRetention
              - s3:ReplicateObject
              - s3:ReplicateTags
            Resource: !Sub ${SnapshotsBucket.Arn}/*
            Condition:
              ArnLike:
                aws:PrincipalArn: !Sub arn:${AWS::Partition}:iam::${HoldfastAccount}:role/${HoldfastStack}-SnapshotsReplicationRole-*
          # The freshness check, evidence reports and `holdfast backup show` look for each backup's copy.
          - Sid: Monitoring
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${HoldfastAccount}:root"}
            Action: s3:ListBucket
            Resource: !GetAtt SnapshotsBucket.Arn

  SecretsKey:
    Type: AWS::KMS::Key
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      Description: !Sub Copies of the secrets bundles of ${HoldfastStack} in ${HoldfastAccount}
      EnableKeyRotation: true
      KeyPolicy:
        Version: "2012-10-17"
        Statement:
          - Sid: OwnAccountDecidesByIam
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}
            Action: kms:*
            Resource: "*"
          - Sid: Replication
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${HoldfastAccount}:root"}
            Action: [kms:Decrypt, kms:Encrypt, kms:GenerateDataKey]
            Resource: "*"
            Condition:
              ArnLike:
                aws:PrincipalArn: !Sub arn:${AWS::Partition}:iam::${HoldfastAccount}:role/${HoldfastStack}-SecretsReplicationRole-*
              StringLike: {kms:ViaService: s3.*.amazonaws.com}

  SecretsBucket:
    Type: AWS::S3::Bucket
    DeletionPolicy: RetainExceptOnCreate
    UpdateReplacePolicy: Retain
    Properties:
      VersioningConfiguration: {Status: Enabled}
      ObjectLockEnabled: true
      ObjectLockConfiguration:
        ObjectLockEnabled: Enabled
        Rule: {DefaultRetention: {Mode: GOVERNANCE, Days: !Ref DaysToKeep}}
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
            ServerSideEncryptionByDefault: {SSEAlgorithm: aws:kms, KMSMasterKeyID: !GetAtt SecretsKey.Arn}
      LifecycleConfiguration:
        Rules:
          - Id: expire-copies
            Status: Enabled
            ExpirationInDays: !Ref DaysToKeep
            NoncurrentVersionExpiration: {NoncurrentDays: 1}
            AbortIncompleteMultipartUpload: {DaysAfterInitiation: 2}

  SecretsBucketPolicy:
    Type: AWS::S3::BucketPolicy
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
          - Sid: Replication
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${HoldfastAccount}:root"}
            Action:
              - s3:ObjectOwnerOverrideToBucketOwner
              - s3:PutObjectLegalHold
              - s3:PutObjectRetention
              - s3:ReplicateObject
              - s3:ReplicateTags
            Resource: !Sub ${SecretsBucket.Arn}/*
            Condition:
              ArnLike:
                aws:PrincipalArn: !Sub arn:${AWS::Partition}:iam::${HoldfastAccount}:role/${HoldfastStack}-SecretsReplicationRole-*
          - Sid: Monitoring
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${HoldfastAccount}:root"}
            Action: s3:ListBucket
            Resource: !GetAtt SecretsBucket.Arn

Outputs:
  DeployCommand:
    Description: Run this with the credentials and the region of the Holdfast stack
    Value: !Sub
      - >-
        holdfast deploy --stack ${HoldfastStack}
        --parameter ReplicaAccount=${Owner}
        --parameter ReplicaSnapshotsBucketArn=${SnapshotsBucket.Arn}
        --parameter ReplicaSnapshotsKeyArn=${SnapshotsKey.Arn}
        --parameter ReplicaSecretsBucketArn=${SecretsBucket.Arn}
        --parameter ReplicaSecretsKeyArn=${SecretsKey.Arn}
      - Owner: !If [IsInSameAccount, "", !Ref AWS::AccountId]
  RecoverCommand:
    Description: If that stack is lost, deploy a new one in this account, and run this
    Value: !Sub >-
      holdfast recover --from ${SnapshotsBucket} --from-secrets ${SecretsBucket} --from-region ${AWS::Region}
      --newest 1
