# A throw-away kubeadm cluster for prove.sh: one instance under Systems Manager, with no inbound rule and no SSH key.
# This template passes cfn-lint and its script passes shellcheck, but it has never been deployed.
AWSTemplateFormatVersion: "2010-09-09"
Description: A throw-away one-node kubeadm cluster that proves a Holdfast installation

Parameters:
  HoldfastStack:
    Type: String
    Description: The Holdfast stack that may run commands on the instance
  VpcId:
    Type: String
    Default: ""
    Description: The subnet's VPC (default - the default VPC)
  SubnetId:
    Type: String
    Default: ""
    Description: A subnet that reaches the internet, through public addresses or a NAT gateway (default - a default subnet)
  InstanceType:
    Type: String
    Default: c7i-flex.large
    Description: An x86-64 type with at least 2 CPUs and 2 GB of memory
  Image:
    Type: AWS::SSM::Parameter::Value<AWS::EC2::Image::Id>
    Default: /aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-x86_64
    Description: Amazon Linux 2023, which includes the Systems Manager agent

Conditions:
  HasSubnet: !Not [!Equals [!Ref SubnetId, ""]]
  HasVpc: !Not [!Equals [!Ref VpcId, ""]]

Resources:
  Role:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: ec2.amazonaws.com}
            Action: sts:AssumeRole
      ManagedPolicyArns:
        - !Sub arn:${AWS::Partition}:iam::aws:policy/AmazonSSMManagedInstanceCore

  Profile:
    Type: AWS::IAM::InstanceProfile
    Properties:
      Roles: [!Ref Role]

  SecurityGroup:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: No inbound traffic
      VpcId: !If [HasVpc, !Ref VpcId, !Ref AWS::NoValue]

  Instance:
    Type: AWS::EC2::Instance
    Properties:
      ImageId: !Ref Image
      InstanceType: !Ref InstanceType
      IamInstanceProfile: !Ref Profile
      SubnetId: !If [HasSubnet, !Ref SubnetId, !Ref AWS::NoValue]
      SecurityGroupIds: [!GetAtt SecurityGroup.GroupId]
      InstanceInitiatedShutdownBehavior: terminate
      BlockDeviceMappings:
        - DeviceName: /dev/xvda
          Ebs: {VolumeSize: 20, VolumeType: gp3, Encrypted: true, DeleteOnTermination: true}
      Tags:
        - {Key: Name, Value: !Ref AWS::StackName}
        - {Key: holdfast, Value: !Ref HoldfastStack}
      UserData:
        Fn::Base64: !Sub |
          #!/bin/bash
          set -euo pipefail
          trap 'touch /etc/holdfast-proof.failed' ERR
          # If nobody deletes the stack, the instance terminates itself.
          shutdown --poweroff +120
          hostnamectl set-hostname cp-1

          cat >/etc/yum.repos.d/kubernetes.repo <<'END'
          [kubernetes]
          name=Kubernetes
          baseurl=https://pkgs.k8s.io/core:/stable:/v1.34/rpm/
          gpgcheck=1
          gpgkey=https://pkgs.k8s.io/core:/stable:/v1.34/rpm/repodata/repomd.xml.key
          END
          # The first attempt can collide with the agent's own use of the package database.
          packages=(containerd iproute-tc openssl tar zstd kubelet kubeadm kubectl cri-tools kubernetes-cni)
          dnf install --assumeyes "${!packages[@]}" || { sleep 30 && dnf install --assumeyes "${!packages[@]}"; }

          mkdir -p /etc/containerd /etc/cni/net.d
          cat >/etc/containerd/config.toml <<'END'
          version = 2
          [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
          runtime_type = "io.containerd.runc.v2"
          [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
          SystemdCgroup = true
          END
          # The control plane uses the host's network, but a node is not ready without a network plugin.
          echo '{"cniVersion": "0.4.0", "name": "none", "plugins": [{"type": "loopback"}]}' >/etc/cni/net.d/10-none.conflist
          sysctl --write net.ipv4.ip_forward=1
          systemctl enable --now containerd kubelet

          kubeadm init --node-name cp-1 --skip-phases addon --skip-token-print
          kubectl --kubeconfig /etc/kubernetes/admin.conf wait node/cp-1 --for condition=Ready --timeout 5m
          # prove.sh changes only a node that has this file, with the name that it chose for this stack.
          echo '${AWS::StackName}' >/etc/holdfast-proof

Outputs:
  InstanceId:
    Description: The cluster's only node
    Value: !Ref Instance
