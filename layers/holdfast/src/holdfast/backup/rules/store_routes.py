"""Turn the stores' answers to each node (node_scripts/store_route.sh) into findings.

In `cluster check`, each node asks the store for an object, as a backup would. A node without a route causes the warning
`upload_unreachable` or `upload_untrusted`. If no member's node has a route, that is a refusal.
"""

from collections.abc import Collection, Mapping

from pydantic import Field

from holdfast.models.base import StoredModel
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.text import SafeText
from holdfast.runs.rules.node_failures import FAILURES

_UNTRUSTED = (35, 51, 60, 77, 83)  # curl's exit codes, as in node_scripts/common.sh


class StoreAnswer(StoredModel):
    host: SafeText
    curl_code: int
    curl_error: SafeText = ""
    http: SafeText = ""
    s3_error: SafeText = ""


class RouteReport(StoredModel):
    answers: tuple[StoreAnswer, ...] = Field(min_length=1)


def judge_routes(reports: Mapping[str, RouteReport], snapshot_nodes: Collection[str]) -> tuple[Finding, ...]:
    """Warn of each node that cannot reach a store, and refuse if that leaves none of `snapshot_nodes`.

    A report's first answer is from the store for snapshots.
    """
    is_blocked = all(node in reports and _fault(reports[node].answers[0]) for node in snapshot_nodes)
    findings = []
    for node, report in sorted(reports.items()):
        if fault := next(filter(None, map(_fault, report.answers)), None):
            code, text = fault
            if is_blocked:
                findings.append(refuse(code, f"{node} {text}", FAILURES[code][1]))
            else:
                consequence = "so it can neither back up its secrets nor be restored"
                findings.append(warn(code, f"{node} {text}, {consequence}", FAILURES[code][1]))
    return tuple(findings)


def _fault(answer: StoreAnswer) -> tuple[str, str] | None:
    """Even a denial proves the route if it is in S3's format: the URL has only the caller's permissions."""
    if answer.curl_code:
        code = "upload_untrusted" if answer.curl_code in _UNTRUSTED else "upload_unreachable"
        return code, f"cannot reach the store at {answer.host} ({answer.curl_error})"
    if answer.s3_error and answer.http.startswith("4"):
        return None
    response = f"HTTP {answer.http} {answer.s3_error}".rstrip()
    return "upload_unreachable", f"cannot reach the store at {answer.host} ({response})"
