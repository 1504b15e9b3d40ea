"""The checks before a backup through the Kubernetes API."""

from contextlib import closing
from datetime import timedelta

from holdfast.backup.api.access import open_backup_api
from holdfast.backup.api.client import PacedClient
from holdfast.backup.api.listing import current_version, find_gaps, server_version
from holdfast.common.text.listing import GAPS_HINT, describe_gaps
from holdfast.formats.snapshot.writer import ETCD_VERSION
from holdfast.models.cluster import ClusterSpec
from holdfast.models.plan import Finding, MemberChoice, info, warn
from holdfast.runs.services import Services

_TIME_LIMIT, _CHECK_TIME_LIMIT = timedelta(minutes=1), timedelta(minutes=5)


def observe_api(services: Services, spec: ClusterSpec) -> tuple[MemberChoice, tuple[Finding, ...]]:
    """Check that the API server accepts the credentials. Returns it in place of an etcd member, and the findings."""
    with closing(open_backup_api(services, spec)) as api:
        client = PacedClient(api, services.clock, _TIME_LIMIT)
        current_version(client)
        reason = f"driver kubernetes lists the objects through the API of Kubernetes {server_version(client)}"
        choice = MemberChoice(endpoint=api.server, member_id="", name="", version=ETCD_VERSION, reason=reason)
    text = "only the objects are backed up: no volume data, no Events, and nothing of the control plane"
    return choice, (info("objects_only", text, "Back up volumes with snapshots of your storage."),)


def gap_findings(services: Services, spec: ClusterSpec) -> tuple[Finding, ...]:
    """Report the kinds that a backup could not list now."""
    with closing(open_backup_api(services, spec)) as api:
        gaps = find_gaps(PacedClient(api, services.clock, _CHECK_TIME_LIMIT))
    return (warn("backup_incomplete", f"a backup would lack {describe_gaps(gaps)}", GAPS_HINT),) if gaps else ()
