"""The K3s and RKE2 releases that Holdfast can back up.

Sources: release notes and tags. `etcd-snapshot save` gained --etcd-snapshot-compress in January 2022 (k3s-io/k3s#4866).
v1.21 and older start etcd 3.4 without the HTTP API that Holdfast needs.
"""

import re

_RELEASE = re.compile(r"v(\d{1,3})\.(\d{1,3})\.(\d{1,3})\b", re.ASCII)
# The first supported patch of each minor release. Later minor releases are fully supported.
_FIRST_PATCH = {22: 6, 23: 2}
MIN_RELEASE = "v1.22.6 or v1.23.2"


def is_too_old(release: str) -> bool:
    """Return whether the release is unsupported. An unparsable release is accepted."""
    match = _RELEASE.match(release)
    if match is None:
        return False
    major, minor, patch = (int(part) for part in match.groups())
    return (major, minor) < (1, min(_FIRST_PATCH)) or (major == 1 and patch < _FIRST_PATCH.get(minor, 0))
