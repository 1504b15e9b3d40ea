"""Faults of the encrypted copy, under a real scheduler process and with a real Garage.

Each fault heals, or makes `status` fail while it lasts. After each, a new folder recovers the copy and verifies its
newest backup. One folder lives through them all.
"""

import json
import os
import re
import shutil
import sqlite3
import subprocess
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from builders.embedded import PROJECT
from builders.folder_copies import flip_byte
from builders.folder_user import FolderUser
from builders.kubeadm_node import kubeadm_cluster
from builders.s3_server import new_bucket
from builders.s3_servers import garage_site, why_no_server
from builders.shifted_clock import ShiftedClock
from builders.tcp_proxy import tcp_proxy
from builders.waiting import wait_for
from builders.webhook_receiver import receiver
from holdfast_emulator.machines.kubeadm import KubeadmCluster

pytestmark = [
    pytest.mark.exhaustive,
    pytest.mark.timeout(900),
    pytest.mark.skipif(bool(why_no_server("garage")), reason=why_no_server("garage")),
]
STALE = {"folder_copy_stale"}


class Site:
    def __init__(self, home: Path, cluster: KubeadmCluster, cleanup: ExitStack) -> None:
        self.home, self.cluster, self.cleanup = home, cluster, cleanup
        garage = cleanup.enter_context(garage_site(home / "garage"))
        self.client, self.proxy = garage.client(), cleanup.enter_context(tcp_proxy(urlsplit(garage.url).port or 0))
        self.bucket, keys = new_bucket(self.client), json.loads(garage.keys)
        (self.bucket_id,) = re.findall(rf"^(\w+) .*{self.bucket}", self.garage("bucket", "list"), re.MULTILINE)
        self.variables = f"AWS_ACCESS_KEY_ID={keys['access_key']} AWS_SECRET_ACCESS_KEY={keys['secret_key']}"
        self.source = f"--from {self.bucket}/site --from-endpoint {garage.url} --recovery-key {home}/key.txt"
        self.clock, self.machines = ShiftedClock(home / "clock"), 0
        self.clock.move(-timedelta(hours=6))  # a backup that is dated long after its files is not fresh
        self.user = self.new_machine()
        self.user.shell("holdfast cluster init prod-1 -F config --ssh n1")
        self.user.edit_cluster(drill=False)
        self.hook = cleanup.enter_context(receiver())
        webhook = self.hook.webhook()
        assert webhook.ca
        secret = {"url": webhook.url.get_secret_value(), "ca": webhook.ca.get_secret_value()}
        (self.user.data / "credentials/holdfast-notify%2Fwebhook").write_text(json.dumps(secret))
        self.user.shell("holdfast backup run prod-1 --wait")
        place = f"s3://{self.bucket}/site --to-endpoint http://127.0.0.1:{self.proxy.port}"
        self.with_keys(self.user, f"holdfast copy {place} --recovery-key {home}/key.txt")
        self.start_scheduler()

    def new_machine(self) -> FolderUser:
        self.machines += 1
        user = FolderUser(self.home / f"machine-{self.machines}", self.cluster.nodes)
        user.follow_clock(self.clock)
        return user

    def with_keys(self, user: FolderUser, line: str) -> str:
        return user.shell(f"unset AWS_PROFILE; export {self.variables}; {line}")

    def start_scheduler(self) -> None:
        self.scheduler = self.cleanup.enter_context(self.user.start("scheduler"))
        self.cleanup.callback(self.scheduler.kill)

    def stop_scheduler(self) -> None:
        self.scheduler.kill()
        self.scheduler.wait()

    def garage(self, *arguments: str) -> str:
        variables = {"GARAGE_CONFIG_FILE": str(self.home / "garage/garage.toml")}
        return subprocess.check_output([PROJECT / ".tools/garage/bin/garage", *arguments], env=variables, text=True)

    def objects(self) -> dict[str, str]:
        pages = self.client.get_paginator("list_objects_v2").paginate(Bucket=self.bucket)
        return {item["Key"]: item["ETag"] for page in pages for item in page.get("Contents", ())}

    def copy(self) -> Any:
        return json.loads(self.user.shell("holdfast copy -o json || true"))["copy"]

    def problems(self, user: FolderUser | None = None) -> set[str]:
        output, _, code = (user or self.user).shell("holdfast status -o json; echo $?").rstrip().rpartition("\n")
        found = {finding["code"] for finding in json.loads(output)["copy"]["findings"] if finding["level"] == "refuse"}
        assert code == "1" or not found
        return found

    def wait_until(self, is_reached: Callable[[], object], description: str) -> None:
        try:
            wait_for(is_reached, description, 150)
        except AssertionError as error:
            error.add_note(self.user.shell("holdfast status 2>&1; cat output"))
            raise

    def back_up(self) -> str:
        """It succeeds whatever has happened to the copy. It is refused while the scheduler is taking one."""

        def is_taken() -> bool:
            return self.user.shell("holdfast backup run prod-1 --wait >&2 && echo taken || [ $? = 3 ]") != ""

        self.wait_until(is_taken, "a backup")
        return self.user.verified_backups()[0]

    def copied_backup(self) -> str:
        backup = self.user.verified_backups()[0]
        self.user.shell("holdfast copy --now")
        return backup

    def wait_until_copied(self, backup: str) -> None:
        def is_copied() -> bool:
            copy = self.copy()
            return not copy["findings"] and datetime.fromisoformat(copy["copied_at"]) > start

        start = self.clock.now()
        self.wait_until(is_copied, "a complete round")
        assert any(f"{backup}/manifest.json" in key for key in self.objects())

    def recover(self, backup: str) -> FolderUser:
        user = self.new_machine()
        self.with_keys(user, f"holdfast recover {self.source} -o json")
        user.shell(f"holdfast backup verify prod-1 {backup}")
        return user

    def make_daily_check_due(self) -> None:
        """Garage refuses a clock that is a day off."""
        yesterday = (self.clock.now() - timedelta(days=1)).isoformat()
        self.stop_scheduler()
        with closing(sqlite3.connect(self.user.data / "state/holdfast.db")) as database, database:
            database.execute("PRAGMA journal_mode = PERSIST")
            database.execute(
                "UPDATE notes SET value = json_set(value, '$.checked_at', ?) WHERE name = 'copy'", [yesterday]
            )
        self.start_scheduler()


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    home = tmp_path_factory.mktemp("site")
    with kubeadm_cluster(home / "nodes", members=1, api=True) as cluster, ExitStack() as cleanup:
        yield Site(home, cluster, cleanup)


@contextmanager
def unreachable_destination(site: Site) -> Iterator[None]:
    site.proxy.is_down = True
    site.proxy.cut()
    try:
        yield
    finally:
        site.proxy.is_down = False


@contextmanager
def full_destination(site: Site) -> Iterator[None]:
    site.garage("bucket", "set-quotas", site.bucket_id, "--max-size", "1KB")
    try:
        yield
    finally:
        site.garage("bucket", "set-quotas", site.bucket_id, "--max-size", "none")


@contextmanager
def revoked_key(site: Site) -> Iterator[None]:
    permissions = ("--read", "--write", "--owner", site.bucket_id, "--key", "holdfast")
    site.garage("bucket", "deny", *permissions)
    try:
        yield
    finally:
        site.garage("bucket", "allow", *permissions)


@pytest.mark.parametrize("fault", [unreachable_destination, full_destination, revoked_key])
def test_a_destination_that_fails_makes_status_fail_until_it_works(
    site: Site, fault: Callable[[Site], AbstractContextManager[None]]
) -> None:
    def messages(words: str) -> int:
        return sum(words in str(request) for request in site.hook.requests)

    alerts, all_clears = messages("copy needs attention"), messages("copy is up to date again")
    with fault(site):
        backup = site.back_up()
        site.wait_until(lambda: site.copy()["findings"], "a failed round")
        site.clock.move(timedelta(minutes=16))
        site.wait_until(lambda: site.problems() == STALE, "a failing status")
        site.wait_until(lambda: messages("copy needs attention") == alerts + 1, "the notification")
    site.wait_until_copied(backup)
    site.wait_until(lambda: messages("copy is up to date again") == all_clears + 1, "the all-clear")
    site.recover(backup)


def test_a_kill_in_mid_copy_leaves_a_sound_state_and_no_waste(site: Site) -> None:
    def unfinished() -> list[object]:
        return list(site.client.list_multipart_uploads(Bucket=site.bucket).get("Uploads", ()))

    site.stop_scheduler()
    earlier = site.copied_backup()
    backup = site.back_up()
    large = site.user.data / "snapshots/_tools/large"
    large.parent.mkdir(exist_ok=True)
    large.write_bytes(os.urandom(60 << 20))
    site.start_scheduler()
    wait_for(unfinished, "an upload", 120, max_poll_s=0.02)
    site.stop_scheduler()

    recovered = site.recover(backup)  # which went first, because a restore needs no tool
    assert earlier in recovered.verified_backups()
    assert not (recovered.data / "snapshots/_tools/large").exists()
    site.make_daily_check_due()
    site.wait_until_copied(backup)
    assert (site.recover(backup).data / "snapshots/_tools/large").read_bytes() == large.read_bytes()
    assert unfinished() == []
    large.unlink()
    site.user.shell("holdfast copy --match-folder --yes")


def test_an_emptied_bucket_is_filled_again(site: Site) -> None:
    for key in site.objects():
        site.client.delete_object(Bucket=site.bucket, Key=key)
    backup = site.back_up()
    backups = site.user.verified_backups()
    site.wait_until_copied(backup)
    assert set(site.recover(backup).verified_backups()) >= set(backups)


def test_a_flipped_byte_in_the_bucket_is_reported_by_a_recovery_and_repaired(site: Site) -> None:
    backup = site.copied_backup()
    (key,) = (key for key in site.objects() if f"{backup}/snapshot.db" in key)
    body = bytearray(site.client.get_object(Bucket=site.bucket, Key=key)["Body"].read())
    body[-100] ^= 1
    site.client.put_object(Bucket=site.bucket, Key=key, Body=bytes(body))
    result = site.with_keys(site.new_machine(), f"! holdfast recover {site.source} -o json")
    assert [finding["code"] for finding in json.loads(result)["findings"]] == ["folder_copy_damaged"]

    site.make_daily_check_due()
    site.wait_until_copied(backup)
    site.recover(backup)


def test_a_flipped_byte_in_the_folder_fails_status_and_its_hint_repairs_it(site: Site) -> None:
    backup = site.copied_backup()
    flip_byte(site.user.data / f"snapshots/prod-1/{backup}/snapshot.db.zst")
    site.make_daily_check_due()
    site.wait_until(lambda: site.problems() == {"folder_damaged"}, "a failing status")
    site.recover(backup)

    (command,) = re.findall(r"holdfast recover .*", site.user.shell("! holdfast status"))
    site.user.shell(f"unset AWS_PROFILE; {command.replace('KEY-FILE', f'{site.home}/key.txt')}")
    site.wait_until_copied(backup)
    site.user.shell(f"holdfast backup verify prod-1 {backup}")


def test_an_emptied_folder_removes_nothing_and_comes_back(site: Site) -> None:
    backups = site.user.verified_backups()
    site.copied_backup()
    for name in ("snapshots", "secrets"):
        shutil.rmtree(site.user.data / name)
    site.wait_until(lambda: "folder_damaged" in site.problems(), "a failing status")
    site.user.shell("holdfast copy --now || true")
    assert set(site.recover(backups[0]).verified_backups()) >= set(backups)

    site.stop_scheduler()
    shutil.rmtree(site.user.data)
    site.user.shell("! holdfast status")
    site.with_keys(site.user, f"holdfast recover {site.source}")
    site.start_scheduler()
    site.wait_until_copied(site.back_up())
    assert set(site.user.verified_backups()) >= set(backups)


def test_a_new_machine_restores_and_the_old_one_then_changes_nothing(site: Site) -> None:
    site.stop_scheduler()
    backup = site.copied_backup()
    new = site.recover(backup)
    new.shell("holdfast restore run prod-1 latest --allow cluster_healthy --exact")
    new.shell("holdfast restore approve latest --confirm prod-1")
    site.user, old = new, site.user
    site.start_scheduler()
    site.wait_until_copied(new.verified_backups()[0])
    site.stop_scheduler()
    before = site.objects()

    site.user = old
    old.edit_cluster(retention={"keep_last": 1})
    site.start_scheduler()
    site.back_up()
    site.wait_until(lambda: "folder_copy_taken" in site.problems(), "a failing status")
    assert (site.objects(), str(new.data) in old.shell("! holdfast status")) == (before, True)
    site.recover(new.verified_backups()[0])
