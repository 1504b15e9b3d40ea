"""Add project files to the wheel for `holdfast deploy`, `local up`, `demo` and `explain`.

They keep their paths, under `holdfast/project`. holdfast/runtime/workstation/project.py recreates the checkout's layout
from them. An editable installation uses the checkout instead.
"""

from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

PROJECT_FILES = (
    ".ci/debian.sh",
    ".ci/newest_etcd.sh",
    "README.md",
    "contributing",  # holdfast explain
    *(f"docs/{each}" for each in ("distributions", "examples", "how-to", "reference", "runbooks")),
    *(f"docs/{each}.md" for each in ("README", "distributions", "emergency", "glossary", "guarantees")),
    *(f"docs/{each}.md" for each in ("install", "security", "tested", "tutorial", "update")),
    "functions",
    "hatch_build.py",
    "layers/dependencies",
    "layers/holdfast/Makefile",
    "pyproject.toml",
    "requirements",
    "statemachine",
    "template.yaml",
    "tests/data/kubeadm-a.db.zst",
)


class ProjectFilesHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if version == "standard":
            build_data["force_include"] |= {path: f"holdfast/project/{path}" for path in PROJECT_FILES}
