"""An evidence report from the deployed product, created with only a reviewer's permissions."""

import json
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.product import Product, now
from builders.stack_roles import make_role, physical_id, services_as, session_as
from holdfast.runtime.wiring import AwsServices

pytestmark = pytest.mark.exhaustive
CLUSTER = "audited"


def services_with_policy(product: Product, policy: str) -> AwsServices:
    policies = (physical_id(product, f"{name}Policy") for name in ("Auditor", policy))
    role = make_role(product.client("iam"), f"person-evidence-{policy}", *policies)
    return services_as(product, session_as(product, role, "audit"))


def test_a_reviewer_gets_a_signed_report_that_verifies_offline(product: Product, tmp_path: Path) -> None:
    product.apply(CLUSTER, retention={"keep_last": 1, "keep_at_least": 1})
    product.run(CLUSTER)
    started = holdfast("backup", "run", CLUSTER, "-o", "json", services=services_with_policy(product, "Operator"))
    assert started.code == 0, started.stderr
    (entry,) = product.services.audit_trail.list(f"_evidence/runs/{CLUSTER}/")
    run_id = json.loads(product.services.audit_trail.read(entry.key))["run_id"]
    product.wait_for_end(f"{product.info.outputs['StateMachineArn'].replace(':stateMachine:', ':execution:')}:{run_id}")
    comparison = json.loads(product.services.reader.read(f"{CLUSTER}/runs/{run_id}/comparison.json"))
    assert (comparison["result"], len(comparison["members"])) == ("equal", 3)

    reviewer = services_with_policy(product, "Reviewer")

    def evidence(line: str) -> Any:
        result = holdfast("evidence", *line.split(), "-o", "json", services=reviewer)
        assert result.code == 0, result.stderr
        return result.value.get("evidence")

    period = f"--from {now() - timedelta(days=1):%F} --to {now().isoformat()}"
    page, key = tmp_path / "evidence.html", tmp_path / "key.pem"
    evidence(f"accept {CLUSTER} {period} --reason unscheduled")
    report = evidence(f"{period} --cluster {CLUSTER} --html {page}")
    (cluster,) = report["facts"]["clusters"]
    assert [each["presence"] for each in cluster["backups"]] == ["removed", "stored"]
    assert cluster["encryption"]["secrets"] == product.info.outputs["SecretsKeyArn"]
    assert cluster["exceptions"][0]["by"].endswith("Reviewer/audit")
    assert evidence(f"{period} --cluster {CLUSTER}")["facts_sha256"] == report["facts_sha256"]
    assert evidence(f"sign-off {page} --reviewer Audit --html {page}")["previous"]["report_id"] == report["report_id"]

    key.write_text(holdfast("backup", "signing-key", services=reviewer).stdout)
    assert holdfast("evidence", "verify", str(page), "--key", str(key)).code == 0
    page.write_bytes(page.read_bytes().replace(b"removed", b"Removed", 1))
    assert holdfast("evidence", "verify", str(page), "-o", "json").error["code"] == "evidence_modified"
