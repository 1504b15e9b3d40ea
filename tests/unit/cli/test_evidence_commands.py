"""`holdfast evidence`. A call without `services` fails if the command connects to anything."""

import hashlib
import json
from pathlib import Path
from zipfile import ZipFile

import pytest

from builders.audit_fleet import NIGHTLY, apply_at, at, back_up, empty_fleet
from builders.command_line import CliResult, holdfast
from builders.services import MemoryServices
from doubles.memory_signing import MemorySigningKey
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.signing.documents import sign_html, sign_json, verify_document
from holdfast.adapters.signing.public_keys import pem
from holdfast.errors import PermanentError

PERIOD = "--from 2026-10-01 --to 2026-10-09"


@pytest.fixture
def services(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> MemoryServices:
    monkeypatch.chdir(tmp_path)
    services = empty_fleet()
    apply_at(services, at("10-01"), schedule=NIGHTLY)
    back_up(services, at("10-01 02:00"))
    back_up(services, at("10-02 02:00"), fails_in="Snapshot")
    services.clock.now = at("11-01")
    return services


def evidence(line: str, services: MemoryServices | None = None) -> CliResult:
    return holdfast("evidence", *line.split(), "-o", "json", services=services)


@pytest.mark.parametrize("kind", ["html", "json"])
def test_a_report_verifies_offline_until_it_is_changed(services: MemoryServices, kind: str) -> None:
    evidence(f"{PERIOD} --{kind} report", services)
    Path("key.pem").write_text(holdfast("backup", "signing-key", services=services).stdout, encoding="utf-16")
    Path("other.pem").write_text(pem(MemorySigningKey().public_key()))
    assert evidence("verify report --key key.pem").value["signature"]["key_trusted"]
    assert not evidence("verify report").value["signature"]["key_trusted"]
    assert evidence("verify report --key other.pem").error["code"] == "evidence_key_mismatch"
    Path("report").write_bytes(Path("report").read_bytes().replace(b"11.1", b"91.1", 1))
    changed = evidence("verify report")
    assert (changed.code, changed.error["code"]) == (1, "evidence_modified")


def test_no_byte_of_a_signed_file_can_be_changed_added_or_removed() -> None:
    key = MemorySigningKey()
    for signed in (sign_html("<p>é</p>", "id", key), sign_json('{"a": {}}', "id", key)):
        assert verify_document(signed, "file").document_id == "id"
        for index, byte in enumerate(signed):
            for replacement in (b"", bytes([byte, 10]), *(bytes([byte ^ 1 << bit]) for bit in range(8))):
                with pytest.raises(PermanentError):
                    verify_document(signed[:index] + replacement + signed[index + 1 :], "file")


def test_the_signed_bytes_are_never_json_and_so_never_a_manifest() -> None:
    signed = sign_json('{"cluster_id": "prod-1"}', "id", MemorySigningKey())
    with pytest.raises(json.JSONDecodeError):
        json.loads(signed[: signed.rindex(b" ") + 1])


def test_page_json_and_a_reproduction_have_the_same_facts(services: MemoryServices) -> None:
    evidence(f"{PERIOD} --html r.html --json r.json", services)
    reproduced, page = evidence(PERIOD, services).value["evidence"], Path("r.html").read_text()
    assert json.loads(Path("r.json").read_text())["facts"] == reproduced["facts"]
    assert reproduced["facts_sha256"] in page
    assert "&lt;script&gt;" in page
    assert "<script" not in page
    assert "compliant" not in page.lower()


def test_a_sign_off_keeps_the_reviewed_facts_and_extends_the_chain(services: MemoryServices) -> None:
    first = evidence(f"{PERIOD} --json r.json", services).value["evidence"]
    evidence(f"accept prod-1 {PERIOD} --reason afterwards", services)
    second = evidence("sign-off r.json --reviewer Internal-Audit --html s.html", services).value["evidence"]
    assert second["facts"] == first["facts"]
    assert [each["by"] for each in second["sign_offs"]] == [services.identity.name]
    assert second["previous"]["sha256"] == hashlib.sha256(Path("r.json").read_bytes()).hexdigest()
    assert "Internal-Audit" in Path("s.html").read_text()
    assert evidence("sign-off r.json --reviewer x --html s.html", empty_fleet()).error["code"] == "evidence_unknown"


def test_the_function_does_not_sign_a_stored_report_with_another_signer(services: MemoryServices) -> None:
    report = evidence(f"{PERIOD} --json r.json", services).value["evidence"]
    replaced = sign_json(json.dumps(report), report["report_id"], MemorySigningKey())
    services.audit_trail.put(f"_evidence/reports/{report['report_id']}.json", replaced)
    with pytest.raises(PermanentError) as refused:
        services.evidence_function.call(json.dumps({"reissue": report["report_id"]}))
    assert refused.value.code == "evidence_modified"


def test_an_accepted_gap_is_marked_and_still_counts(services: MemoryServices) -> None:
    evidence("accept prod-1 --from 2026-10-03 --to 2026-10-04 --reason move", services)
    (cluster,) = evidence(PERIOD, services).value["evidence"]["facts"]["clusters"]
    assert [slot["due_at"][8:10] for slot in cluster["expected"] if slot["accepted"]] == ["03", "04"]
    assert cluster["coverage"]["missing"] == 8


def test_a_seed_always_draws_the_same_sample(services: MemoryServices) -> None:
    first, again, other = (evidence(f"sample {PERIOD} --count 3 --seed {seed}", services).value for seed in (1, 1, 2))
    assert first == again != other
    evidence(f"sample {PERIOD} --seed 1 --zip s.zip", services)
    with ZipFile("s.zip") as archive:
        names = [Path(name).name for name in archive.namelist()]
    assert [names.count(name) for name in ("expected.json", "report.json", "manifest.json")] == [9, 2, 1]


def test_without_a_key_only_an_unsigned_report_is_written(services: MemoryServices) -> None:
    services.signing = Signing()
    assert evidence(f"{PERIOD} --html r.html", services).error["code"] == "signing_key_missing"
    assert evidence(f"{PERIOD} --html r.html --unsigned", services).code == 0
    assert evidence("verify r.html").error["code"] == "evidence_unsigned"


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("--from 2026-10 --to 2026-09", "period_invalid"),
        ("--from 2027-01 --to 2027-02", "period_invalid"),
        ("--from 01/10/2026 --to 2026-11", "period_invalid"),
        (f"{PERIOD} --cluster prod-1,Prod_2", "cluster_unknown"),
    ],
)
def test_wrong_input_writes_nothing(services: MemoryServices, line: str, code: str) -> None:
    assert evidence(f"{line} --html r.html", services).error["code"] == code
    assert not Path("r.html").exists()


def test_a_report_is_not_called_unchanged_without_a_trusted_key(tmp_path: Path) -> None:
    file = tmp_path / "report.html"
    file.write_bytes(sign_html("<p>edited</p>", "id", MemorySigningKey()))
    shown = holdfast("evidence", "verify", str(file)).stdout
    assert ("NOT verified" in shown, "unchanged" in shown) == (True, False)
