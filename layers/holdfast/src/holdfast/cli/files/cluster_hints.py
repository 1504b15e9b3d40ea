"""Hints for missing and malformed fields in a cluster file."""

from holdfast.cli.files.file_kind import FileKind
from holdfast.models.cluster import ClusterSpec

_TRANSPORT_KINDS = "etcd, ssh, ssm, kubernetes or api"
_ID_RULE = "up to 48 lower-case letters, digits and hyphens, not starting or ending with a hyphen"
_HINTS = {
    "id": _ID_RULE,
    "driver": "for example kubeadm",
    "transport": "how Holdfast reaches the control plane",
    "kind": _TRANSPORT_KINDS,
    "endpoints": "a list of https://HOST:2379, one per member",
    "credentials": "the name of a secret in Secrets Manager (holdfast/…), never the value itself",
    "nodes": "a list of all hosts that run etcd or a control plane",
    "name": "the node's name",
    "host": "the node's address",
    "instance": "i-… for an EC2 instance, mi-… for any other machine",
    "user": "root, or a user with passwordless sudo",
}
_FORMATS = {
    "id": _ID_RULE,
    "name": "lower-case letters, digits, dots and hyphens",
    "namespace": "lower-case letters, digits and hyphens",
    "host_keys": '"SHA256:" followed by 43 characters, as ssh-keygen -lf prints it',
    "instance": _HINTS["instance"],
    "bucket": "3 to 63 lower-case letters, digits, dots and hyphens",
    "secrets_bucket": "3 to 63 lower-case letters, digits, dots and hyphens",
    "region": "the name of a region, for example eu-central-1",
    "folder": (
        "up to five slash-separated segments of letters, digits, dots, _ and -, without a leading or trailing slash"
    ),
    "own_snapshots.folder": "a path in the bucket, without a leading slash",
    "arn": "arn:aws:iam::ACCOUNT:role/NAME",
    "external_id": "2 to 1224 letters, digits and +=,.@:/_-",
    "key": "a key id or ARN",
    "secrets_key": "a key id or ARN",
    "user": "a user name: lower-case letters, digits, dots, _ and -",
    "image": "the name of an image, for example docker.io/library/busybox:1.36",
    "session_name": "2 to 64 letters, digits and +=,.@_-",
}

CLUSTER = FileKind(
    model=ClusterSpec,
    invalid_code="cluster_spec_invalid",
    unreadable_code="cluster_file_unreadable",
    single_item_hint="one file describes one cluster",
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
    },
)
