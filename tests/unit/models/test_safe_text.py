"""Sanitizing the output of programs on nodes before it is shown or stored."""

import pytest

from holdfast.errors import PermanentError
from holdfast.models.command import CommandResult
from holdfast.models.openshift_restore_reports import VendorScriptReport
from holdfast.models.text import sanitize
from holdfast.runs.nodes.node_steps import parse_step_report

# podman's error for a proxy URL that it cannot parse. It includes the password of the cluster's proxy.
PARSE_ERROR = 'Error: parse "http://builder:s3%cret@proxy.example:3128": invalid URL escape "%cr"'


@pytest.mark.parametrize("secret", ["u:s3cret", "s3cret", "u:s3@cret", "u:s3%cret"])
def test_password_in_a_url_is_masked(secret: str) -> None:
    sanitized = sanitize(f"tried http://{secret}@proxy.example:3128/v2/ and https://quay.example/ocp@sha256:aa")
    assert sanitized == "tried http://***@proxy.example:3128/v2/ and https://quay.example/ocp@sha256:aa"


def test_proxy_password_from_a_vendor_script_is_masked_in_reports_and_errors() -> None:
    report = VendorScriptReport.model_validate({"script": "cluster-restore.sh", "kept": "", "words": [PARSE_ERROR]})
    assert "s3" not in report.model_dump_json()
    escaped = PARSE_ERROR.replace('"', '\\"')
    failed = CommandResult(
        exit_code=1, stdout=f'{{"code":"openshift_script_failed","message":"{escaped}"}}', stderr=f"{PARSE_ERROR}\n"
    )
    without_report = CommandResult(exit_code=1, stdout="", stderr=f"{PARSE_ERROR}\n")
    for result in (failed, without_report):
        with pytest.raises(PermanentError) as raised:
            parse_step_report("m1", result, VendorScriptReport)
        assert "proxy.example" in f"{raised.value} {raised.value.hint}"
        assert "s3" not in f"{raised.value} {raised.value.hint}"


def test_truncation_inside_a_url_does_not_reveal_the_password() -> None:
    assert sanitize("see http://u:s3cret@proxy.example", limit=16) == "see http://***@p"
