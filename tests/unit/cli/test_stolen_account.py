"""Whoever steals the account can write anything, and S3 replicates it. `recover` leads back to the sound versions.

e2e/test_first_steps_on_aws.py follows the printed commands onto a real machine.
"""

from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from builders.command_line import holdfast
from builders.phases import CLUSTER
from builders.s3_server import client_of, s3_server
from builders.services import MemoryServices
from builders.stolen_account import CopiedStack, next_second, printed_command
from doubles.memory_signing import MemorySigningKey
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.fleet.status.freshness import check_freshness


@pytest.fixture
def old(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[CopiedStack]:
    monkeypatch.chdir(tmp_path)
    with s3_server() as url:
        monkeypatch.delenv("AWS_PROFILE", raising=False)
        for name, value in {"ENDPOINT_URL": url, "ACCESS_KEY_ID": "test", "SECRET_ACCESS_KEY": "test"}.items():
            monkeypatch.setenv(f"AWS_{name}", value)
        yield CopiedStack(client_of(url), tmp_path)


def assert_has(new: MemoryServices, backup: str) -> None:
    verified = holdfast("backup", "verify", CLUSTER, "latest", services=new)
    assert (verified.code, backup in verified.stdout) == (0, True), verified.stdout + verified.stderr
    assert sum(key.endswith("bundle.tar") and backup in key for key in new.secrets.objects) == 3


def follow_advice(old: CopiedStack, *more: str) -> MemoryServices:
    new = old.new_stack()
    refused = old.recover(new, *more)
    assert "recovery_source_changed" in refused.stderr, refused.stdout + refused.stderr
    assert (new.clusters.list(), new.bucket.objects) == ([], {})
    recovered = holdfast(*printed_command(refused), services=new)
    assert recovered.code == 0, recovered.stdout + recovered.stderr
    return new


def test_one_backup_puts_all_that_a_recovery_needs_into_the_copies(old: CopiedStack) -> None:
    old.back_up()
    next_second()
    backup, new = old.back_up(), old.new_stack()
    saved = holdfast("backup", "signing-key", "-o", "json", services=old.services).stdout

    result = old.recover(new)

    assert result.code == 0, result.stdout + result.stderr
    assert result.stdout.partition("with the SHA-256")[2].split()[0] in saved
    assert_has(new, backup)
    assert "nothing to recover" in old.recover(new).stdout


@pytest.mark.parametrize(
    "is_hit",
    [
        lambda _: True,
        lambda key: key.endswith(".tar"),
        lambda key: "snapshot.db" in key,
        lambda key: "recovery/" in key,
    ],
    ids=["everything", "bundles", "snapshots", "recovery files"],
)
def test_the_printed_command_recovers_what_was_overwritten(old: CopiedStack, is_hit: Callable[[str], bool]) -> None:
    backup = old.back_up()
    old.overwrite(is_hit)
    assert_has(follow_advice(old), backup)


def test_the_printed_command_recovers_what_was_deleted_in_the_copies(old: CopiedStack) -> None:
    backup = old.back_up()
    next_second()
    for name in old.names:
        for entry in old.client.list_objects_v2(Bucket=name)["Contents"]:
            old.client.delete_object(Bucket=name, Key=entry["Key"])
    assert_has(follow_advice(old), backup)


@pytest.mark.parametrize("has_saved_key", [False, True])
def test_a_backup_that_another_key_has_signed_is_not_taken_unasked(old: CopiedStack, *, has_saved_key: bool) -> None:
    backup = old.back_up()
    Path("old.pem").write_text(holdfast("backup", "signing-key", services=old.services).stdout)
    next_second()
    old.services.signing = Signing(MemorySigningKey())
    old.back_up()
    assert_has(follow_advice(old, *(("--trust-key", "old.pem") if has_saved_key else ())), backup)


def test_a_change_of_ones_own_is_accepted_with_a_warning(old: CopiedStack) -> None:
    first = old.back_up()
    old.overwrite(lambda key: first in key and key.endswith(".tar"))
    backup, new = old.back_up(), old.new_stack()
    result = old.recover(new, "--as-of", "now")
    assert (result.code, "may have been tampered with" in result.stderr) == (0, True)
    assert_has(new, backup)


def test_a_slow_renaming_is_dated_from_its_first_deletion(old: CopiedStack) -> None:
    backup, bucket = old.back_up(), old.names[0]
    keys = sorted((entry["Key"] for entry in old.client.list_objects_v2(Bucket=bucket)["Contents"]), reverse=True)
    for number, key in enumerate(keys):
        if number % 6 == 0:
            next_second()
        old.client.put_object(Bucket=bucket, Key=f"{key}.locked", Body=b"pay up")
        old.client.delete_object(Bucket=bucket, Key=key)
    assert_has(follow_advice(old), backup)


@pytest.mark.parametrize("is_hit_again", [False, True])
def test_a_second_command_adds_the_backups_that_followed(old: CopiedStack, *, is_hit_again: bool) -> None:
    first = old.back_up()
    old.overwrite(lambda key: first in key and "snapshot.db" in key)
    next_second()
    backup, new = old.back_up(), old.new_stack()
    old.overwrite(lambda _: is_hit_again)
    earlier = holdfast(*printed_command(old.recover(new)), services=new)
    assert_has(new, first)
    assert holdfast(*printed_command(earlier), services=new).code == 0
    assert_has(new, backup)


def test_a_new_key_raises_no_alarm_once_the_old_one_signs_nothing(old: CopiedStack) -> None:
    first = old.back_up()
    next_second()
    old.services.signing = Signing(MemorySigningKey())
    backup, new = old.back_up(), old.new_stack()
    for version in old.client.list_object_versions(Bucket=old.names[0], Prefix=f"{CLUSTER}/{first}/")["Versions"]:
        old.client.delete_object(Bucket=old.names[0], Key=version["Key"], VersionId=version["VersionId"])
    old.client.put_object(Bucket=old.names[0], Key=f"{CLUSTER}/recovery/keys/.DS_Store", Body=b"no key")
    assert old.recover(new).code == 0
    assert_has(new, backup)


def test_a_repair_ends_the_alarm(old: CopiedStack) -> None:
    backup = old.back_up()
    sound = {key: old.services.secrets.read(key) for key in old.services.secrets.objects}
    old.overwrite(sound.__contains__)
    for key, body in sound.items():
        old.services.secrets.put(key, body)
    old.replicate()
    new = old.new_stack()
    assert old.recover(new).code == 0
    assert_has(new, backup)


def test_new_copies_raise_no_alarm_until_a_bundle_is_not_copied(old: CopiedStack) -> None:
    services = old.services

    def codes() -> list[str]:
        return [finding.code for finding in check_freshness(services, copies=True).clusters[0].findings]

    old.back_up()
    services.copy_bucket, services.secrets_copy_bucket = MemoryBucket(), MemoryBucket()
    backup = old.back_up()
    services.clock.advance(timedelta(minutes=30))
    services.copy_bucket.objects = {key: stored for key, stored in services.bucket.objects.items() if backup in key}
    assert "copy_missing" in codes()
    shown = holdfast("backup", "show", CLUSTER, backup, services=services).stdout
    assert "no copy of the secrets bundle of n1" in " ".join(shown.split())

    services.secrets_copy_bucket.objects = dict(services.secrets.objects)
    assert "copy_missing" not in codes()
