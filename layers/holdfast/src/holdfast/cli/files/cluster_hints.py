"""Hints for missing and malformed fields in a cluster file."""

from typing import Any

from holdfast.cli.files.file_kind import FileKind
from holdfast.models.cluster import ClusterSpec

_TRANSPORT_KINDS = "etcd, ssh, ssm, kubernetes or api"
_ID_RULE = "up to 48 lower-case letters, digits and hyphens, not starting or ending with a hyphen"
_EKS_ARN = "arn:aws:eks:REGION:ACCOUNT:cluster/NAME"
_ROLE_ARN = "arn:aws:iam::ACCOUNT:role/NAME"
_HOST_PATH = "an absolute path on the admin workstation, without spaces"
_IMAGE = "the name of an image, for example docker.io/library/busybox:1.36"
_NAMESPACE = "lower-case letters, digits and hyphens"
_HINTS = {
    "id": _ID_RULE,
    "driver": "for example kubeadm",
    "transport": "how Holdfast reaches the control plane",
    "transport.kind": _TRANSPORT_KINDS,
    "capture_transport.kind": "etcd or kubernetes",
    "encryption.kind": "bucket, s3 or kms",
    "lock.mode": "governance or compliance",
    "lock.days": "for example 30",
    "retention": "add its fields; to keep the last 30 backups, omit the section",
    "eks.arn": _EKS_ARN,
    "eks.endpoint": "the cluster's endpoint, as aws eks describe-cluster prints it",
    "eks.ca": "the cluster's certificateAuthority.data, as aws eks describe-cluster prints it",
    "arn": _ROLE_ARN,
    "kubeconfig": _HOST_PATH,
    "jump.host": "the jump host's address",
    "endpoints": "a list of https://HOST:2379, one per member",
    "credentials": "the name of a stored secret (holdfast/…), never the value itself",
    "nodes": "a list of all hosts that run etcd or a control plane",
    "name": "the node's name",
    "host": "the node's address",
    "instance": "i-… for an EC2 instance, mi-… for any other machine",
    "user": "root, or a user with passwordless sudo",
}
_FORMATS = {
    "id": _ID_RULE,
    "name": "lower-case letters, digits, dots and hyphens",
    "group": _ID_RULE,
    "namespace": _NAMESPACE,
    "etcd_namespace": _NAMESPACE,
    "user_cluster": _NAMESPACE,
    "kubeconfig": _HOST_PATH,
    "config": _HOST_PATH,
    "ssh_config": "an absolute path",
    "identity": "an absolute path",
    "alias": "what you pass to ssh, for example cp-1",
    "host_keys": '"SHA256:" followed by 43 characters, as ssh-keygen -lf prints it',
    "instance": _HINTS["instance"],
    "bucket": "3 to 63 lower-case letters, digits, dots and hyphens",
    "secrets_bucket": "3 to 63 lower-case letters, digits, dots and hyphens",
    "region": "the name of a region, for example eu-central-1",
    "folder": (
        "up to five slash-separated segments of letters, digits, dots, _ and -, without a leading or trailing slash"
    ),
    "own_snapshots.folder": "a path in the bucket, without a leading slash",
    "arn": _ROLE_ARN,
    "eks.arn": _EKS_ARN,
    "external_id": "2 to 1224 letters, digits and +=,.@:/_-",
    "key": "a key id or ARN",
    "secrets_key": "a key id or ARN",
    "user": "a user name: lower-case letters, digits, dots, _ and -",
    "image": _IMAGE,
    "etcd_image": _IMAGE,
    "session_name": "2 to 64 letters, digits and +=,.@_-",
}


def _meant(file: Any, field: str, value: object) -> str:
    """Return the driver or transport that was meant, if the rest of the file says more than the spelling does."""
    is_kubernetes = str(value).lower() in ("k8s", "kube", "kubernetes")
    if field == "driver":
        transport = file.get("transport")
        if isinstance(transport, dict) and transport.get("kind") == "api":
            return "kubernetes"
        return "kubeadm" if is_kubernetes else ""
    if field == "transport.kind" and file.get("driver") == "kubernetes":
        return "api"
    return "kubernetes" if is_kubernetes and field.endswith("transport.kind") else ""


CLUSTER = FileKind(
    model=ClusterSpec,
    invalid_code="cluster_spec_invalid",
    unreadable_code="cluster_file_unreadable",
    single_item_hint="put each cluster in a file of its own, and pass their folder",
    example_hint="start from docs/examples/cluster.yaml",
    top_level_hint="a cluster file has the top-level fields id, driver and transport",
    reference_hint="see docs/reference/cluster.md for all fields and docs/examples/cluster.yaml for an example",
    field_hints=_HINTS,
    field_formats=_FORMATS,
    off_hints={
        "schedule": "for no scheduled backups, omit the section",
        "capture_transport": "to capture through `transport`, omit the section",
        "lock": "for no lock, omit the section",
        "version_watch": "to turn it off, write version_watch: {paused: true}",
        "continuous": "for the defaults, write continuous: true; to turn it off, write continuous: false",
        "continuous.notice_deletions": "for the defaults, write notice_deletions: true; for no notices, omit it",
        "storage": "for the installation's storage, omit the section",
        "transport.role": "to assume no role, omit the section",
        "storage.role": "to assume no role, omit the section",
        "storage.secrets_role": "to assume no role, omit the section",
        "own_snapshots": "to adopt no snapshots from a bucket, omit the section",
        "own_snapshots.role": "to assume no role, omit the section",
        "gkectl": "if the driver does not use gkectl, omit the section",
        "retention.manual": "to keep manual backups like scheduled ones, omit the section",
        "transport.jump": "to connect directly, omit the section",
        "transport.eks": "to connect with `credentials`, omit the section",
    },
    meant=_meant,
)
