# Deploy this in each account and region whose machines a Holdfast stack backs up, as a stack or as a StackSet
# (docs/reference/transports.md).
AWSTemplateFormatVersion: "2010-09-09"
Description: Lets a Holdfast stack run commands on this account's tagged machines

Parameters:
  HoldfastAccount:
    Type: String
    AllowedPattern: "[0-9]{12}"
    Description: The account of the Holdfast stack
  HoldfastStack:
    Type: String
    Default: holdfast
    MaxLength: 42
    Description: The stack's name. Roles in that account whose names start with it and a hyphen may assume this role
  OperatorArns:
    Type: CommaDelimitedList
    Default: ""
    Description: The roles or users of the people who run cluster check and restore plan, separated by commas
  ExternalId:
    Type: String
    Default: ""
    AllowedPattern: "([A-Za-z0-9_+=,.@:/-]{2,1224})?"
    Description: If set, every caller must present it. Put the same value in transport.role.external_id

Conditions:
  HasOperators: !Not [!Equals [!Join ["", !Ref OperatorArns], ""]]
  HasExternalId: !Not [!Equals [!Ref ExternalId, ""]]

Resources:
  Role:
    Type: AWS::IAM::Role
    Properties:
      # A role belongs to the whole account, but this one reaches only the machines of one region.
      RoleName: !Sub ${HoldfastStack}-nodes-${AWS::Region}
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${HoldfastAccount}:root"}
            Action: sts:AssumeRole
            Condition:
              ArnLike: {aws:PrincipalArn: !Sub "arn:${AWS::Partition}:iam::${HoldfastAccount}:role/${HoldfastStack}-*"}
              StringEquals: !If [HasExternalId, {sts:ExternalId: !Ref ExternalId}, !Ref AWS::NoValue]
          - !If
            - HasOperators
            - Effect: Allow
              Principal: {AWS: !Ref OperatorArns}
              Action: sts:AssumeRole
              Condition: !If [HasExternalId, {StringEquals: {sts:ExternalId: !Ref ExternalId}}, !Ref AWS::NoValue]
            - !Ref AWS::NoValue
      Policies:
        - PolicyName: nodes
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: ssm:SendCommand
                Resource: !Sub arn:${AWS::Partition}:ssm:${AWS::Region}::document/AWS-RunShellScript
              - Effect: Allow
                Action: ssm:SendCommand
                Resource:
                  - !Sub arn:${AWS::Partition}:ec2:${AWS::Region}:${AWS::AccountId}:instance/*
                  - !Sub arn:${AWS::Partition}:ssm:${AWS::Region}:${AWS::AccountId}:managed-instance/*
                Condition: {StringEquals: {ssm:resourceTag/holdfast: [node, !Ref HoldfastStack]}}
              - Effect: Allow
                Action: [ssm:CancelCommand, ssm:DescribeInstanceInformation, ssm:GetCommandInvocation]
                Resource: "*"

Outputs:
  RoleArn:
    Description: For transport.role.arn in the cluster file, and the Holdfast stack's parameter NodeRoleArns
    Value: !GetAtt Role.Arn
