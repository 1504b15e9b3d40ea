"""`holdfast snapshot inspect` on generated and real files."""

import io
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.services import small_snapshot

REAL = Path(__file__).parents[2] / "data" / "kubeadm-a.db.zst"


def test_a_sound_file_exits_0_and_is_counted() -> None:
    result = holdfast("snapshot", "inspect", str(REAL), "-o", "json")
    assert result.code == 0
    assert result.value["verdict"] == "sound"
    assert result.value["database"]["live_keys"] == 1620
    assert result.value["database"]["head"]["revision"] == 2549


def test_the_human_report_shows_the_largest_resources_and_all_on_request() -> None:
    short = holdfast("snapshot", "inspect", str(REAL)).stdout
    assert short.startswith(f"sound: {REAL}\n")
    assert "configmaps" in short
    assert "(--all)" in short
    everything = holdfast("snapshot", "inspect", str(REAL), "--all").stdout
    assert len(everything.splitlines()) > len(short.splitlines())
    assert "(--all)" not in everything


def test_a_damaged_file_exits_1_with_the_verdict_as_the_result(tmp_path: Path) -> None:
    raw = bytearray(small_snapshot())
    raw[5000] ^= 1
    file = tmp_path / "damaged.db"
    file.write_bytes(raw)
    result = holdfast("snapshot", "inspect", str(file), "-o", "json")
    assert result.code == 1
    assert result.value["verdict"] == "damaged"
    assert result.value["database"] is None
    assert result.value["reason"]["code"] == result.error["code"] == "snapshot_hash_mismatch"
    human = holdfast("snapshot", "inspect", str(file))
    assert human.stdout == f"damaged: {file}\n"
    assert human.stderr.startswith("error[snapshot_hash_mismatch]")


@pytest.mark.parametrize("name", ["missing.db", "."])
def test_missing_file_is_a_usage_error(tmp_path: Path, name: str) -> None:
    result = holdfast("snapshot", "inspect", str(tmp_path / name))
    assert result.code == 2
    assert result.stdout == ""


def test_a_copy_of_a_members_file_is_unproven_and_its_content_is_shown(tmp_path: Path) -> None:
    file = tmp_path / "db"
    file.write_bytes(small_snapshot()[:-32] + bytes(4096))
    result = holdfast("snapshot", "inspect", str(file), "-o", "json")
    assert result.code == 1
    assert result.value["verdict"] == "unproven"
    assert result.value["reason"]["code"] == result.error["code"] == "snapshot_hash_missing"
    assert result.value["database"]["size"] == file.stat().st_size
    assert result.value["database"]["records"] > 0
    assert "etcdutl snapshot restore --skip-hash-check" in result.error["hint"]
    assert holdfast("snapshot", "inspect", str(file)).stdout.startswith(f"unproven: {file}\nsha256")


def test_other_file_is_reported_as_not_a_snapshot_rather_than_damaged(tmp_path: Path) -> None:
    file = tmp_path / "state.db"
    file.write_bytes(b"SQLite format 3\0".ljust(4096, b"\0"))
    result = holdfast("snapshot", "inspect", str(file), "-o", "json")
    assert result.code == 2
    assert (result.value["verdict"], result.value["reason"]["code"]) == ("no_snapshot", "snapshot_foreign")
    assert holdfast("snapshot", "inspect", str(file)).stdout == f"no snapshot: {file}\n"


@pytest.mark.parametrize(
    "name", ["snapshot.db", "snapshot.db.zst", "member/snap/db", "etcd-snapshot-node-1-1600000000"]
)
def test_for_a_directory_the_snapshot_inside_is_suggested(tmp_path: Path, name: str) -> None:
    (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / name).touch()
    result = holdfast("snapshot", "inspect", str(tmp_path), "-o", "json")
    assert result.code == 2
    assert result.error["hint"] == f"holdfast snapshot inspect {tmp_path / name}"


def test_standard_input_is_read(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(small_snapshot())))
    result = holdfast("snapshot", "inspect", "-", "-o", "json")
    assert (result.code, result.value["verdict"], result.value["file"]) == (0, "sound", "-")


def test_terminal_as_standard_input_is_refused() -> None:
    result = holdfast("snapshot", "inspect", "-", on_prompt=lambda _: "")
    assert result.code == 2
    assert "holdfast snapshot inspect - < FILE" in result.stderr
