"""Recognize errors of kube-apiserver that a restart does not cure."""

import re

# Sources: the generated protobuf code, and the serializers in k8s.io/apimachinery.
_DECODING = r"proto: |does not appear to be a protobuf message|couldn't get version/kind|object not decodable"
_UNDECODABLE = re.compile(rf"failed to list .*({_DECODING}|unexpected EOF|invalid character )")


def shows_undecodable_object(text: str) -> bool:
    """Return whether a list failed because of a value in etcd. Values that lack their encryption key do not count."""
    return _UNDECODABLE.search(text) is not None


def shows_undecodable_value(message: str) -> bool:
    """Return whether the message of a failed read can only mean that a value in etcd is damaged."""
    return re.search(_DECODING, message) is not None and "webhook" not in message


def shows_broken_policy(text: str) -> bool:
    """Return whether an admission policy denied a request that it could not evaluate."""
    return re.search(r"denied request: (failed to configure|compilation) ", text) is not None
