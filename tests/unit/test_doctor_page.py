"""docs/reference/doctor.md names only real findings, and each permission that AuditorPolicy lacks."""

import ast
import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
SOURCE = ROOT / "layers/holdfast/src/holdfast"
REFERENCE = ROOT / "docs/reference"
FINDINGS = (
    "registry/rules/installation_findings",
    "registry/rules/resource_findings",
    "registry/rules/stack_findings",
    "status/rules/schedule_findings",
)
PERMISSION = re.compile(r"\b[a-z0-9]+:[A-Z]\w+")


def strings(*modules: str) -> set[str]:
    """Return every string literal in the modules."""
    trees = (ast.parse((SOURCE / f"{name}.py").read_text()) for name in modules)
    return {
        node.value
        for tree in trees
        for node in ast.walk(tree)
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
    }


def test_every_finding_on_the_page_exists() -> None:
    codes = set(re.findall(r"`([a-z]+(?:_[a-z]+)+)`", (REFERENCE / "doctor.md").read_text()))
    assert codes
    assert codes <= strings(*(f"fleet/{name}" for name in FINDINGS))


def test_the_page_names_each_needed_permission_that_the_auditor_policy_lacks() -> None:
    needed = set(PERMISSION.findall(" ".join(strings("adapters/aws_account/aws", "fleet/status/doctor"))))
    policy = (REFERENCE / "iam.md").read_text().partition("### AuditorPolicy")[2].partition("###")[0]
    exceptions = set(PERMISSION.findall((REFERENCE / "doctor.md").read_text()))
    assert len(needed) > 10
    assert needed - set(PERMISSION.findall(policy)) - {"sts:GetCallerIdentity"} == exceptions
