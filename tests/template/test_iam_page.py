"""docs/reference/iam.md matches the template."""

import json
import re
from fnmatch import fnmatchcase

from template.iam_page import PAGE, PEOPLE_POLICIES, SENSITIVE, SIDS, page, policies_of, roles_that_may
from template.stack import bucket_statements, functions, resources


def test_the_page_is_current() -> None:
    assert PAGE.read_text() == page(), "run: make iam-page"


def test_every_policy_is_listed_for_people_or_attached_to_a_role() -> None:
    attached = {policy for role in resources("AWS::IAM::Role") for policy in policies_of(role)}
    assert attached | set(PEOPLE_POLICIES) == set(resources("AWS::IAM::ManagedPolicy"))


def test_every_sensitive_permission_names_its_roles() -> None:
    assert [permission for permission in SENSITIVE if not roles_that_may(permission)] == []
    assert roles_that_may("sign") == [
        "BackupSealRole",
        "DrillRole",
        "EvidenceRole",
        "RestorePhaseRole",
        "RestoreStartedRole",
        "RollupRole",
    ]
    assert "SecretsReplicationRole" in roles_that_may("read secrets bundles")


def test_every_bucket_denial_has_a_description() -> None:
    assert {each.sid for each in bucket_statements()} == set(SIDS)


def test_the_recommended_denial_covers_every_function_except_those_that_people_invoke() -> None:
    (statement,) = re.findall(r"```json\n(.*?)```", PAGE.read_text(), re.DOTALL)
    arns = {
        name: "arn:aws:lambda:eu-west-1:111111111111:function:"
        + each.properties["FunctionName"]["Fn::Sub"].replace("${AWS::StackName}", "holdfast")
        for name, each in functions().items()
    }
    denied = json.loads(statement)["Resource"]
    assert [name for name, arn in arns.items() if not any(fnmatchcase(arn, each) for each in denied)] == [
        "diagnose",
        "copy_log",
        "evidence",
    ]
