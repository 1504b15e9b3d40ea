"""Runbooks are complete, contain literal values, and have valid shell in every block."""

import re
import shutil
import subprocess
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from builders.messages import mentions
from builders.restore_shapes import KUBEADM, NOW, Shape, backup, observed_cluster, one_down, replacement, request, spec
from builders.runbook_reader import assert_calls_only_stored_functions
from holdfast.formats.snapshot.trailer import TRAILER_BYTES
from holdfast.models.plan import Finding
from holdfast.models.restore import RestorePlan
from holdfast.models.restore_options import RestoreMode
from holdfast.models.storage import Buckets
from holdfast.restore.approvals.rules.gate import restored_revision
from holdfast.restore.execution.rules.restore_plan import plan_restore, revision_bump
from holdfast.restore.plan.rules.replace_plan import plan_replacement
from holdfast.restore.runbooks.backup_runbook import runbook_of_backup
from holdfast.restore.runbooks.rules.runbook import runbook
from holdfast.restore.runbooks.rules.runbook_blocks import revision_bump_block
from holdfast.runtime.workstation.etcd_binaries import etcd_binary, etcd_version

BUCKETS = Buckets(snapshots="our-snapshots", secrets="our-secrets")


def planned(shape: Shape, mode: RestoreMode) -> RestorePlan:
    return plan_restore(
        KUBEADM,
        spec(shape),
        observed_cluster(shape),
        backup(shape),
        request(mode),
        run_id="run-1",
        token="holdfast-t",
        emergency=None,
        findings=(),
        now=NOW,
    )


def replaced() -> RestorePlan:
    shape = Shape()
    return plan_replacement(
        KUBEADM, spec(shape), one_down(shape), "n3", replacement(), run_id="run-1", emergency=None, findings=(), now=NOW
    )


def stored_runbook() -> str:
    rendered = runbook_of_backup(spec(Shape()), backup(Shape()), NOW, BUCKETS)
    assert rendered is not None
    return rendered.page


PAGES = {
    "etcd": runbook(planned(Shape(), "etcd"), KUBEADM.runbook, BUCKETS).page,
    "full": runbook(planned(Shape(), "full"), KUBEADM.runbook, BUCKETS).page,
    "one-first": runbook(planned(Shape(), "one-first"), KUBEADM.runbook, BUCKETS).page,
    "one node": runbook(planned(Shape(members=1), "etcd"), KUBEADM.runbook).page,
    "external": runbook(planned(Shape(external=True, workers=1), "etcd"), KUBEADM.runbook, BUCKETS).page,
    "replacement": runbook(replaced(), KUBEADM.runbook, BUCKETS).page,
    "beside a backup": stored_runbook(),
}
every_page = pytest.mark.parametrize("page", PAGES.values(), ids=PAGES.keys())


def blocks(page: str) -> list[str]:
    assert page.count("```") % 2 == 0
    return re.findall(r"^```sh\n(.*?)^```$", page, re.DOTALL | re.MULTILINE)


@every_page
@pytest.mark.parametrize("shell", ["dash", "bash", "busybox"])
def test_every_block_is_valid_shell(page: str, shell: str, tmp_path: Path) -> None:
    argv = [shell, "sh", "-n"] if shell == "busybox" else [shell, "-n"]
    found = blocks(page)
    assert len(found) > 10
    for number, block in enumerate(found):
        path = tmp_path / str(number)
        path.write_text(block)
        result = subprocess.run([*argv, str(path)], capture_output=True, text=True, timeout=20, check=False)
        assert (result.returncode, result.stderr) == (0, ""), block


@every_page
def test_a_block_can_be_pasted(page: str) -> None:
    """Tabs would trigger completion. Each block is one compound command, so no program can consume pasted lines."""
    for block in blocks(page):
        assert "\t" not in block
        lines = [line for line in block.splitlines() if not line.startswith("#")]
        is_setting = len(lines) == 1 and re.fullmatch(r"[A-Z]+=\S+", lines[0])
        assert is_setting or (lines[0], lines[-1]) in (("(", ")"), ("{", "}"))


@every_page
def test_step_blocks_load_the_functions_and_do_not_need_holdfast(page: str) -> None:
    for block in blocks(page):
        if block.startswith("# on "):
            assert ". /root/holdfast/functions.sh\n" in block
        assert not re.search(r"^\s*(holdfast|python3?) ", block, re.MULTILINE)


@every_page
def test_every_step_is_listed_and_the_point_of_no_return_is_marked_once(page: str) -> None:
    numbers = [int(number) for number in re.findall(r"^### (\d+)\. ", page, re.MULTILINE)]
    assert numbers == list(range(1, len(numbers) + 1))
    assert page.count("**Point of no return.**") == 1
    marked = page.index("**Point of no return.**")
    following = re.search(r"^### \d+\. (\S+)", page[marked:], re.MULTILINE)
    assert following is not None
    assert following[1] in ("swap", "remove-member")
    assert "## Rolling back" in page
    assert "## After step " in page


@pytest.mark.parametrize("mode", ["etcd", "full", "one-first"])
def test_undos_come_in_reverse_order(mode: RestoreMode) -> None:
    plan = planned(Shape(), mode)
    undone = re.findall(r"^### Undo (\S+)", PAGES[mode], re.MULTILINE)
    assert undone == [step.name for step in reversed(plan.steps) if step.undo]


def test_untrusted_text_is_escaped() -> None:
    found = Finding(level="warn", code="node_silent", text="n1 says <script>\n## Restore\n```sh", hint="[x](y)")
    plan = planned(Shape(), "etcd").model_copy(update={"findings": (found,), "counts": {"a|b": 1}})
    page = runbook(plan, KUBEADM.runbook, BUCKETS).page
    assert r"- `node_silent`: n1 says \<script\> ## Restore \`\`\`sh. \[x\](y)" in page
    assert r"| a\|b | 1 |" in page
    assert page.count("\n## Restore\n") == 1


@pytest.mark.parametrize("days", [-400, 0, 400])
def test_a_second_manual_restore_raises_the_revision_above_the_first_whatever_the_clock_says(days: int) -> None:
    plan, now = planned(Shape(), "etcd"), NOW + timedelta(days=days)
    block = revision_bump_block(plan)
    assert block in runbook(plan, KUBEADM.runbook).page
    script = "\n".join((f"date() {{ echo {now.timestamp():.0f}; }}", *block.splitlines()[1:-1]))
    printed = subprocess.run(["/bin/sh", "-c", script], capture_output=True, text=True, check=True).stdout
    assert int(printed) == revision_bump(plan.revision, now, restored_revision(plan))


def test_success_criteria_have_literal_values() -> None:
    shape = Shape()
    plain = replace(
        observed_cluster(shape),
        facts={
            node: node_facts.model_copy(update={"tool_bumps": False})
            for node, node_facts in observed_cluster(shape).facts.items()
        },
    )
    page = runbook(
        plan_restore(
            KUBEADM,
            spec(shape),
            plain,
            backup(shape),
            request(),
            run_id="run-1",
            token="t",
            emergency=None,
            findings=(),
            now=NOW,
        ),
        KUBEADM.runbook,
    ).page
    assert re.search(r"`hash` must be the same on every node.* 4242\b", page)
    assert "`bumped` must be 0 on each" in page
    assert "| pods | 7 |" in page
    assert f"both hashes are `{'2' * 64}`" in page


def test_the_page_names_the_bucket_or_asks_for_it() -> None:
    assert "SNAPSHOTS=our-snapshots" in PAGES["etcd"]
    assert mentions(PAGES["one node"], "Replace BUCKET", "snapshots")
    assert "```sh\nSNAPSHOTS=BUCKET\n```" in PAGES["one node"]
    assert "SECRETS=our-secrets" in PAGES["full"]
    assert "SECRETS" not in PAGES["etcd"]


def test_stored_runbook_covers_nodes_that_lost_their_files() -> None:
    page = PAGES["beside a backup"]
    assert "## Nodes that lost their files" in page
    assert "### swap-files" in page
    assert "after step `stop-etcd` and before step `swap`" in page
    assert "Skip `stop" not in page, "an etcd that systemd runs has no manifest, but must stop"
    bare = backup(Shape(), bundles=[])
    rendered = runbook_of_backup(spec(Shape()), bare, NOW)
    assert rendered
    assert "## Nodes that lost" not in rendered.page


def test_the_page_of_one_node_is_short_because_its_blocks_call_stored_functions() -> None:
    one = Shape(members=1)
    rendered = runbook_of_backup(spec(one), backup(one), NOW, BUCKETS)
    assert rendered
    assert len(rendered.page.splitlines()) <= 650
    assert_calls_only_stored_functions(rendered)


def test_replacement_runbook_has_the_expected_count_and_no_section_on_restoring_again() -> None:
    assert "`alike` must be 3 on every node" in PAGES["replacement"]
    assert "restoring again" not in PAGES["replacement"].lower()


def test_backup_without_nodes_has_no_runbook() -> None:
    assert runbook_of_backup(spec(Shape()), backup(Shape(), with_plan=False), NOW) is None


@pytest.fixture
def snapshot(tmp_path: Path) -> Path:
    """Return a real snapshot: the captured test database with its hash trailer."""
    packed = Path(__file__).resolve().parents[4] / "data" / "kubeadm-a.db.zst"
    path = tmp_path / "hand" / "snapshot.db"
    path.parent.mkdir()
    with path.open("wb") as file:
        subprocess.run(["zstd", "-dc", str(packed)], stdout=file, check=True, timeout=60)
    return path


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_runbook_works_up_to_the_swap_and_can_be_rolled_back(snapshot: Path, tmp_path: Path, shell: str) -> None:
    """Uses a real etcdutl, on a host whose etcd is stopped."""
    raw = snapshot.read_bytes()
    chosen = backup(Shape(members=1, external=True))
    sent = chosen.manifest.snapshot.model_copy(update={"sha256": raw[-TRAILER_BYTES:].hex(), "raw_size": len(raw)})
    chosen = replace(chosen, manifest=chosen.manifest.model_copy(update={"snapshot": sent}))
    shape = Shape(members=1, external=True)
    before = observed_cluster(shape)
    node_facts = {node: each.model_copy(update={"tool_bumps": False}) for node, each in before.facts.items()}
    plan = plan_restore(
        KUBEADM,
        spec(shape),
        replace(before, facts=node_facts),
        chosen,
        request(),
        run_id="run-1",
        token="t",
        emergency=None,
        findings=(),
        now=NOW,
    )
    data = tmp_path / "etcd"
    (data / "member" / "wal").mkdir(parents=True)
    (data / "member" / "old").write_text("old")
    page, functions = runbook(plan, KUBEADM.runbook, BUCKETS)
    tools = tmp_path / "bin"
    tools.mkdir()
    (tools / "etcdutl").symlink_to(etcd_binary("etcdutl"))
    (snapshot.parent / "functions.sh").write_text(functions)

    def follow(heading: str) -> str:
        part = page[page.index(heading) :]
        (first, *_) = blocks(part)
        text = first.replace("/root/holdfast", str(snapshot.parent)).replace("/var/lib/etcd", str(data))
        result = subprocess.run(
            [str(shutil.which(shell)), "-c", text],
            env={"PATH": f"{tools}:/usr/bin:/bin"},
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        assert (result.returncode, result.stderr) == (0, ""), result.stderr
        return result.stdout

    keep = tmp_path / "etcd.holdfast-run-1"
    for _ in range(2):
        assert f'"bytes":{len(raw)}' in follow("### 1. fetch")
        assert f'"tool":"etcdutl {etcd_version()}"' in follow("### 2. rebuild")
    follow("### Undo rebuild")
    follow("### Undo fetch")
    assert not keep.exists()
    follow("### 1. fetch")
    follow("### 2. rebuild")
    for _ in range(2):
        assert str(keep / "old" / "member") in follow("### 5. swap")
    assert (data / "member" / "snap" / "db").is_file()
    assert (keep / "old" / "member" / "old").read_text() == "old"
    follow("Then rename the data that")
    assert not (keep / "old").exists()
    (kept,) = keep.glob("old.until-*")
    kept.rename(keep / "old")
    # Simulate a terminal that disconnects between the two moves.
    (keep / "restored").mkdir()
    (data / "member").rename(keep / "restored" / "member")
    for _ in range(2):
        follow("2. Swap the data")
    assert (data / "member" / "old").read_text() == "old"
    assert (keep / "restored" / "member" / "snap" / "db").is_file()
