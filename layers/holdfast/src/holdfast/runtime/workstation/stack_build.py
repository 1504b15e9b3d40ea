"""What every deployment needs, on AWS or on the embedded stack: the built template, and the reasons for a failure."""

import hashlib
import re
import textwrap
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from holdfast.runtime.workstation import artifacts, locks, template

CAPABILITIES = ["CAPABILITY_IAM", "CAPABILITY_NAMED_IAM", "CAPABILITY_AUTO_EXPAND"]
# Failure reasons are truncated, because LocalStack's parser errors list every token that it expected.
MAX_REASON_CHARACTERS = 400


def build(path: Path, builds: Path, progress: Callable[[str], None]) -> tuple[dict[str, Any], dict[str, Path]]:
    """Return the parsed template and the built files, keyed by the logical id of the resource that uses each."""
    content = template.with_build_id(template.read(path), path.parent)
    files: dict[str, Path] = {}
    for local in template.local_paths(content, path.parent):
        if local.path.is_file():
            files[local.logical_id] = local.path
            continue
        target = f"build-{local.logical_id}" if local.build_method == "makefile" else None
        source = artifacts.Source(local.logical_id, local.path, target)
        with locks.acquire(builds / "lock"):  # stacks that start at the same time share one build
            files[local.logical_id] = artifacts.archive(source, builds, progress).path
    return content, files


def artifact_keys(files: Mapping[str, Path]) -> dict[str, str]:
    """Return each file's key in the artifact bucket. It has the content's hash, so only changed code is updated."""

    def key(logical_id: str, path: Path) -> str:
        with path.open("rb") as content:
            return f"{logical_id}/{hashlib.file_digest(content, 'sha256').hexdigest()}{path.suffix}"

    return {logical_id: key(logical_id, path) for logical_id, path in files.items()}


def failure_reasons(stack: Mapping[str, Any], events: Sequence[Mapping[str, Any]]) -> str:
    """Return one line per failed resource that has a reason, except those that another failure cancelled."""
    failed = [
        each for each in events if each["ResourceStatus"].endswith("_FAILED") and each.get("ResourceStatusReason")
    ]
    lines = [
        f"  {event['LogicalResourceId']}: {textwrap.shorten(event['ResourceStatusReason'], MAX_REASON_CHARACTERS)}"
        for event in failed
        if not re.fullmatch(r"Resource \w+ cancelled", event["ResourceStatusReason"])
    ]
    return "\n".join(lines) or f"  {stack.get('StackStatusReason', 'no reason given')}"
