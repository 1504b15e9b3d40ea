"""OpenShift runbooks: for a restore, for a quorum restore, and the one that is stored with a backup."""

import re
import subprocess
from pathlib import Path

import pytest

from builders import openshift_shapes as shapes
from builders.messages import mentions
from builders.openshift_shapes import NEWEST, OLDEST, SINGLE, ClusterRelease
from builders.restore_shapes import BACKUP, NOW, RUN
from builders.runbook_reader import assert_calls_only_stored_functions
from holdfast.distributions import distribution_of, planner_of
from holdfast.models.restore import ChangeRequest, RestorePlan
from holdfast.models.storage import Buckets
from holdfast.restore.runbooks.backup_runbook import runbook_of_backup
from holdfast.restore.runbooks.rules.runbook import Runbook, runbook

BUCKETS = Buckets(snapshots="our-snapshots", secrets="our-secrets")


def planned(era: ClusterRelease, request: ChangeRequest | None = None) -> RestorePlan:
    change = request or shapes.request()
    return planner_of("openshift").plan(
        shapes.spec(era),
        shapes.observed_cluster(era, 1),
        None if change.quorum else shapes.backup(era),
        change,
        run_id=RUN,
        emergency=None,
        findings=(),
        now=NOW,
    )


def stored_runbook(era: ClusterRelease) -> Runbook:
    rendered = runbook_of_backup(shapes.spec(era), shapes.backup(era), NOW, BUCKETS)
    assert rendered is not None
    return rendered


RENDERED = {
    "4.4": runbook(planned(OLDEST), distribution_of("openshift").runbook, BUCKETS),
    "4.18": runbook(planned(NEWEST), distribution_of("openshift").runbook, BUCKETS),
    "single": runbook(planned(SINGLE), distribution_of("openshift").runbook, BUCKETS),
    "quorum": runbook(planned(NEWEST, shapes.quorum_request()), distribution_of("openshift").runbook, BUCKETS),
    "stored with a backup": stored_runbook(NEWEST),
}
RUNBOOKS = {name: rendered.page for name, rendered in RENDERED.items()}
for_every_runbook = pytest.mark.parametrize("page", RUNBOOKS.values(), ids=RUNBOOKS.keys())


def blocks(page: str) -> list[str]:
    assert page.count("```") % 2 == 0
    return re.findall(r"^```sh\n(.*?)^```$", page, re.DOTALL | re.MULTILINE)


@for_every_runbook
@pytest.mark.parametrize("shell", ["dash", "bash", "busybox"])
def test_every_block_is_valid_in_every_shell(page: str, shell: str, tmp_path: Path) -> None:
    argv = [shell, "sh", "-n"] if shell == "busybox" else [shell, "-n"]
    found = blocks(page)
    assert len(found) > 10
    for number, block in enumerate(found):
        path = tmp_path / str(number)
        path.write_text(block)
        result = subprocess.run([*argv, str(path)], capture_output=True, text=True, timeout=20, check=False)
        assert (result.returncode, result.stderr) == (0, ""), block
        assert "\t" not in block


@for_every_runbook
def test_vendor_script_is_the_point_of_no_return_with_a_rollback_before_it(page: str) -> None:
    marked = page.index("**Point of no return.**")
    following = re.search(r"^### \d+\. (\S+)", page[marked:], re.MULTILINE)
    assert following is not None
    assert following[1] in ("cluster-restore", "quorum-restore")
    assert f"## After step {following[1]}" in page
    assert "## Rolling back" in page
    assert mentions(page, "SSH session", "every host", "before")
    assert "/var/lib/holdfast-old" in page
    assert ".holdfast-*" not in page


@pytest.mark.parametrize("rendered", RENDERED.values(), ids=RENDERED.keys())
def test_runbook_defines_the_functions_that_its_blocks_need(rendered: Runbook) -> None:
    assert_calls_only_stored_functions(rendered)
    for name in ("run_vendor()", "need_one_pair()", "set_guard()", "ask_oc()"):
        assert name in rendered.functions


def test_snapshot_and_archive_are_fetched_under_the_vendor_names() -> None:
    page = RUNBOOKS["4.18"]
    assert "SNAPSHOTS=our-snapshots" in page
    assert f'"s3://$SECRETS/"prod-1/{BACKUP}/m1/bundle.tar' in page
    assert "bundle=static_kuberesources_2026-11-20_154300.tar.gz" in page
    assert "scp -p bundle-m1.tar root@m1:/root/holdfast/bundle.tar" in page


def test_second_restore_renames_the_markers_of_the_first() -> None:
    """Otherwise a marker on the host would make the second restore skip the vendor's script."""
    for name in ("4.4", "4.18", "stored with a backup"):
        again = RUNBOOKS[name].partition("## Restoring again")[2]
        assert 'move "$keep" "$keep.until-' in again
        assert "each of m1, m2, m3" in again
    assert "Restoring again" not in RUNBOOKS["quorum"]


def test_backup_without_archive_has_no_runbook() -> None:
    from holdfast.errors import RefusedError

    with pytest.raises(RefusedError):
        runbook_of_backup(shapes.spec(NEWEST), shapes.backup(NEWEST, bundles=()), NOW)
