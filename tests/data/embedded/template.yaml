# The smallest stack that uses what Holdfast's own template uses: the regression test of the embedded stack deploys it.
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31

Parameters:
  Stage:
    Type: String
    Default: probe

Globals:
  Function:
    Runtime: python3.14
    Architectures: [x86_64]
    Handler: app.handler
    Timeout: 20
    Layers: [!Ref DependenciesLayer]

Resources:
  DependenciesLayer:
    Type: AWS::Serverless::LayerVersion
    Metadata: {BuildMethod: makefile}
    Properties:
      ContentUri: ../../../layers/dependencies
      CompatibleRuntimes: [python3.14]

  GreetingLayer:
    Type: AWS::Serverless::LayerVersion
    Metadata: {BuildMethod: makefile}
    Properties:
      ContentUri: layers/greeting
      CompatibleRuntimes: [python3.14]

  Key:
    Type: AWS::KMS::Key
    Properties:
      EnableKeyRotation: true
      KeyPolicy:
        Version: "2012-10-17"
        Statement:
          - {Effect: Allow, Principal: {AWS: !Sub "arn:aws:iam::${AWS::AccountId}:root"}, Action: "kms:*", Resource: "*"}

  Bucket:
    Type: AWS::S3::Bucket
    Properties:
      VersioningConfiguration: {Status: Enabled}
      ObjectLockEnabled: true
      BucketEncryption:
        ServerSideEncryptionConfiguration:
          - BucketKeyEnabled: true
            ServerSideEncryptionByDefault: {SSEAlgorithm: "aws:kms", KMSMasterKeyID: !GetAtt Key.Arn}

  Table:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions:
        - {AttributeName: pk, AttributeType: S}
        - {AttributeName: sk, AttributeType: S}
      KeySchema:
        - {AttributeName: pk, KeyType: HASH}
        - {AttributeName: sk, KeyType: RANGE}

  Topic:
    Type: AWS::SNS::Topic

  ScheduleGroup:
    Type: AWS::Scheduler::ScheduleGroup
    Properties:
      Name: !Sub "${Stage}-schedules"

  ProbeFunction:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: functions/probe
      Layers: [!Ref GreetingLayer]
      Timeout: 3
      Environment:
        Variables: {BUCKET: !Ref Bucket}
      Policies:
        - Statement:
            - {Effect: Allow, Action: "s3:PutObject", Resource: !Sub "${Bucket.Arn}/allowed/*"}
            - Effect: Allow
              Action: "kms:GenerateDataKey"
              Resource: !GetAtt Key.Arn
              Condition:
                StringEquals:
                  kms:ViaService: !Sub "s3.${AWS::Region}.amazonaws.com"
                  kms:EncryptionContext:aws:s3:arn: !GetAtt Bucket.Arn

  ObserverFunction:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: functions/observer
      Environment:
        Variables: {TABLE: !Ref Table}
      Policies:
        - Statement:
            - {Effect: Allow, Action: "dynamodb:PutItem", Resource: !GetAtt Table.Arn}
      Events:
        Ended:
          Type: EventBridgeRule
          Properties:
            Pattern:
              source: [aws.states]
              detail-type: [Step Functions Execution Status Change]
              detail: {status: [ABORTED, TIMED_OUT, FAILED], stateMachineArn: [!Ref Machine]}

  SchedulerRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - {Effect: Allow, Principal: {Service: scheduler.amazonaws.com}, Action: "sts:AssumeRole"}
      Policies:
        - PolicyName: invoke
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - {Effect: Allow, Action: "lambda:InvokeFunction", Resource: !GetAtt ObserverFunction.Arn}

  Machine:
    Type: AWS::Serverless::StateMachine
    Properties:
      DefinitionUri: statemachine/probe.asl.json
      DefinitionSubstitutions:
        ProbeFunctionArn: !GetAtt ProbeFunction.Arn
      Policies:
        - LambdaInvokePolicy: {FunctionName: !Ref ProbeFunction}

Outputs:
  Bucket: {Value: !Ref Bucket}
  Key: {Value: !GetAtt Key.Arn}
  Table: {Value: !Ref Table}
  Topic: {Value: !Ref Topic}
  ScheduleGroup: {Value: !Ref ScheduleGroup}
  ProbeFunction: {Value: !Ref ProbeFunction}
  ObserverFunctionArn: {Value: !GetAtt ObserverFunction.Arn}
  SchedulerRoleArn: {Value: !GetAtt SchedulerRole.Arn}
  MachineArn: {Value: !Ref Machine}
