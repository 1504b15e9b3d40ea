"""Find the EKS clusters of an account and region, and give the stack's roles access to them. Only the CLI does this."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from pydantic import ValidationError

from holdfast.adapters.aws import AwsErrors
from holdfast.errors import PermanentError, RefusedError
from holdfast.models.eks import AccessEntry, DescribedCluster, EksCluster

_ERRORS = AwsErrors(
    unavailable="aws_unavailable",
    denied="aws_access_denied",
    refused="aws_refused",
    denied_hint="use credentials with this permission in the cluster's account: --eks-profile NAME",
)
_USE_KUBECONFIG = "holdfast cluster init ID --kubeconfig FILE"


class AwsEks:
    """Implements `EksAccount` (base.py)."""

    def __init__(self, eks: Any) -> None:
        self._eks, self.region = eks, str(eks.meta.region_name)

    def names(self) -> list[str]:
        with _ERRORS.translate(f"list the EKS clusters in {self.region}"):
            return sorted(self._eks.get_paginator("list_clusters").paginate().search("clusters"))

    def describe(self, name: str) -> DescribedCluster:
        with _ERRORS.translate(f"describe the EKS cluster {name}"):
            try:
                found = self._eks.describe_cluster(name=name)["cluster"]
            except self._eks.exceptions.ResourceNotFoundException:
                hint = "Check --eks-region and --eks-profile. To list the clusters: holdfast cluster discover --eks"
                text = f"this account has no EKS cluster {name} in {self.region}"
                raise PermanentError("eks_cluster_unknown", text, hint=hint) from None
        self._require_usable(name, found)
        try:
            cluster = EksCluster(arn=found["arn"], endpoint=found["endpoint"], ca=found["certificateAuthority"]["data"])
        except KeyError, ValidationError:
            text = f"{name} has no endpoint under a domain of Amazon EKS, as on Outposts or with the EKS Connector"
            raise RefusedError("eks_cluster_unusable", text, hint=f"Use a token instead: {_USE_KUBECONFIG}") from None
        return DescribedCluster(cluster, tuple(_network_warnings(name, found.get("resourcesVpcConfig", {}))))

    def _require_usable(self, name: str, found: Mapping[str, Any]) -> None:
        target = f"--region {self.region} --name {name}"
        if found["status"] not in ("ACTIVE", "UPDATING"):
            hint = f"Wait until it is active: aws eks wait cluster-active {target}"
            raise RefusedError("eks_cluster_unusable", f"{name} has the status {found['status']}", hint=hint)
        if found.get("accessConfig", {}).get("authenticationMode", "CONFIG_MAP") == "CONFIG_MAP":
            raise RefusedError(
                "eks_cluster_unusable",
                f"{name} has authentication mode CONFIG_MAP, which has no access entries",
                hint=f"Enable them, which cannot be undone and keeps aws-auth working: aws eks update-cluster-config "
                f"{target} --access-config authenticationMode=API_AND_CONFIG_MAP. Or use a token: {_USE_KUBECONFIG}",
            )

    def has(self, cluster: EksCluster, entry: AccessEntry) -> bool:
        pages = self._eks.get_paginator("list_associated_access_policies")
        with _ERRORS.translate(f"read the access entries of {cluster.name}"):
            try:
                found = pages.paginate(clusterName=cluster.name, principalArn=entry.role)
                policies = list(found.search("associatedAccessPolicies"))
            except self._eks.exceptions.ResourceNotFoundException:
                return False
        return any((each["policyArn"], each["accessScope"]["type"]) == (entry.policy, "cluster") for each in policies)

    def create(self, cluster: EksCluster, entry: AccessEntry) -> None:
        target = {"clusterName": cluster.name, "principalArn": entry.role}
        with _ERRORS.translate(f"create an access entry in {cluster.name}"):
            with suppress(self._eks.exceptions.ResourceInUseException):  # it exists, but lacks the policy
                self._eks.create_access_entry(**target, type="STANDARD")
            self._eks.associate_access_policy(**target, policyArn=entry.policy, accessScope={"type": "cluster"})


def _network_warnings(name: str, network: Mapping[str, Any]) -> Iterator[str]:
    subnets = "deploy Holdfast with SubnetIds and SecurityGroupIds"
    if not network.get("endpointPublicAccess", True):
        group = network.get("clusterSecurityGroupId", "its security group")
        yield (
            f"{name} has only a private endpoint: {subnets} that reach {network.get('vpcId', 'its VPC')} and STS, "
            f"and allow port 443 in {group}"
        )
    elif "0.0.0.0/0" not in (allowed := network.get("publicAccessCidrs") or ["0.0.0.0/0"]):
        yield f"the public endpoint of {name} accepts only {', '.join(allowed)}: {subnets} that it accepts"
