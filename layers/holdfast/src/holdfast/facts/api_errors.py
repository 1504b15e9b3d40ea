"""Recognize errors of kube-apiserver that a restart does not cure."""

import re

# Sources: the generated protobuf code, and the serializers in k8s.io/apimachinery.
_UNDECODABLE = re.compile(
    r"failed to list .*(proto: |unexpected EOF|does not appear to be a protobuf message|couldn't get version/kind"
    r"|invalid character |object not decodable)"
)


def shows_undecodable_object(text: str) -> bool:
    """Return whether a list failed because of a value in etcd. Values that lack their encryption key do not count."""
    return _UNDECODABLE.search(text) is not None


def shows_broken_policy(text: str) -> bool:
    """Return whether an admission policy denied a request that it could not evaluate."""
    return re.search(r"denied request: (failed to configure|compilation) ", text) is not None
