"""The features of `gkectl` by release, according to Google's documentation."""

import re

_RELEASE = re.compile(r"\b(\d{1,3})\.(\d{1,3})(?:\.(\d{1,5}))?", re.ASCII)
type Release = tuple[int, int, int]

MIN_RELEASE: Release = (1, 32, 0)  # the first release with `gkectl backup` and `restore` of advanced clusters
KEEP_ALL_SINCE: Release = (1, 32, 100)  # the first release with --keep-all-backups
ALL_ADVANCED_SINCE: Release = (1, 34, 0)


def read_release(text: str) -> Release | None:
    """Extract the release from text such as "gkectl 1.35.200-gke.9 (git-0f2c7c16)", or return None."""
    match = _RELEASE.search(text)
    return (int(match[1]), int(match[2]), int(match[3] or 0)) if match else None
