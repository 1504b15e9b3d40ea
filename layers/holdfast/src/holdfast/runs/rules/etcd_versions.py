"""Known bugs, upgrade paths and data compatibility of etcd versions."""

import re
from typing import NamedTuple

type Minor = tuple[int, int]

# The newer versions that can read each version's data. Each pair was tested by restoring and checking every key; other
# pairs are untested. Downgrades fail: the newer restore tool reports no error, but the older etcd crashes on the
# restored data.
_READABLE_BY: dict[Minor, tuple[Minor, ...]] = {
    (3, 4): ((3, 5),),
    (3, 5): ((3, 6), (3, 7)),
    (3, 6): ((3, 7),),
}
# For each minor version, the first patch release that can be upgraded to the next minor version.
_UPGRADABLE_FROM: dict[Minor, int] = {(3, 5): 26, (3, 6): 11}
# A restore raises the revision at least this far above the backup's revision and that of any running member. Watchers
# that are ahead of the backup then get a "compacted" error and list again.
MIN_REVISION_BUMP = 1_000_000_000


class KnownBug(NamedTuple):
    """A bug in etcd.

    `fixed` maps each affected minor version to the first patch release with the fix. `serious` means that the bug can
    occur in normal operation.
    """

    fixed: dict[Minor, int]
    serious: bool
    text: str


KNOWN_BUGS = (
    KnownBug({(3, 5): 3}, True, "after a crash, a member can silently miss writes"),
    KnownBug({(3, 5): 6}, True, "a crash during defragmentation can leave a member's revisions inconsistent"),
    KnownBug(
        {(3, 4): 38, (3, 5): 23, (3, 6): 5},
        False,
        "a member that is defragmented while it receives a snapshot from the leader can be damaged",
    ),
    KnownBug({(3, 6): 17, (3, 7): 4}, False, "starting with --force-new-cluster can permanently break a member"),
)


def known_bugs(version: str) -> tuple[KnownBug, ...]:
    parsed = _parse_version(version)
    return tuple(bug for bug in KNOWN_BUGS if parsed and parsed[2] < bug.fixed.get(parsed[:2], 0))


def fixed_in(version: str, bug: KnownBug) -> str:
    parsed = _parse_version(version)
    return f"{parsed[0]}.{parsed[1]}.{bug.fixed[parsed[:2]]}" if parsed else ""


def upgrade_prerequisite(version: str) -> str:
    """Describe the patch release that is required before the next minor upgrade, or return ""."""
    parsed = _parse_version(version)
    if not parsed or parsed[2] >= _UPGRADABLE_FROM.get(parsed[:2], 0):
        return ""
    major, minor, _ = parsed
    return f"An upgrade to {major}.{minor + 1} needs {major}.{minor}.{_UPGRADABLE_FROM[major, minor]} or later first."


def same_minor(one: str, other: str) -> bool:
    return _minor(one) == _minor(other)


def is_newer(version: str, other: str) -> bool:
    return (_parse_version(version) or ()) > (_parse_version(other) or ())


def can_read_data(version: str, data_version: str) -> bool:
    """Return whether etcd `version` can start on data written by version `data_version`."""
    reader, writer = _parse_version(version), _parse_version(data_version)
    if not reader or not writer:
        return version == data_version
    return reader[:2] == writer[:2] or reader[:2] in _READABLE_BY.get(writer[:2], ())


def data_version(program: str, cluster: str) -> str:
    """Return the version of the data that the etcd `program` wrote in a cluster whose version was `cluster`.

    During a rolling upgrade, and once a downgrade is enabled, a member keeps the format of the cluster's older version.
    """
    return cluster if not same_minor(program, cluster) and can_read_data(program, cluster) else program


def refuses_experimental(version: str) -> bool:
    """Return whether this etcd version rejects --experimental-* flags."""
    parsed = _parse_version(version)
    return parsed is not None and parsed[:2] >= (3, 7)


def _minor(version: str) -> Minor | str:
    parsed = _parse_version(version)
    return parsed[:2] if parsed else version


def _parse_version(version: str) -> tuple[int, int, int] | None:
    match = re.match(r"v?(\d+)\.(\d+)(?:\.(\d+))?", version, re.ASCII)
    return (int(match[1]), int(match[2]), int(match[3] or 0)) if match else None


def can_bump_revision(version: str) -> bool:
    """Return whether the tools have --bump-revision, which was added in 3.4.27, 3.5.10 and 3.6."""
    match = re.match(r"v?(\d+)\.(\d+)\.(\d+)", version)
    if not match:
        return False
    major, minor, patch = map(int, match.groups())
    first_patch = {(3, 4): 27, (3, 5): 10}.get((major, minor))
    return patch >= first_patch if first_patch is not None else (major, minor) > (3, 5)
