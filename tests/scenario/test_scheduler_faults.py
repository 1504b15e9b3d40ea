"""Faults under a real scheduler process from the wheel, on a disk of its own. promtool evaluates the alert rules.

While a fault lasts, `status` must fail and a rule must fire. Once it is gone, backups must continue and every alert
must end, with no more help than the systemd unit gives.
"""

import json
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from datetime import timedelta
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from builders.alert_rules import firing, needs_promtool
from builders.capabilities import small_disk
from builders.folder_user import FolderUser
from builders.kubeadm_node import KubeadmCluster, kubeadm_cluster
from builders.minio import minio_site, why_no_minio
from builders.s3_server import new_bucket
from builders.shifted_clock import ShiftedClock
from builders.tcp_proxy import tcp_proxy
from builders.waiting import wait_for
from builders.webhook_receiver import receiver
from builders.wheel import install_wheel
from holdfast.common.naming import parse_backup_id
from holdfast.runtime.workstation.commands import uv
from holdfast_emulator.machines.machine import Machine

pytestmark = [pytest.mark.exhaustive, pytest.mark.builds, pytest.mark.timeout(900), needs_promtool]
# A store refuses requests from a clock that is 15 minutes off, so time passes in small steps.
ROUND = timedelta(minutes=6)


class Site:
    """A folder with a backup every five minutes and continuous backup. The disk is mounted a second time as `disk`."""

    def __init__(self, folder: Path, node: Machine, programs: Path, cleanup: ExitStack) -> None:
        self.folder, self.node, self.programs, self.cleanup = folder, node, programs, cleanup
        self.disk, self.mount_point = cleanup.enter_context(small_disk(folder / "disk", "64m")), folder / "mount"
        self.mount_point.mkdir()
        self.mount()
        cleanup.callback(self.unmount)
        self.user = FolderUser(folder / "user", [node], self.mount_point / "data", programs=programs)
        self.clock, self.clock_error = ShiftedClock(folder / "clock"), timedelta()
        self.user.follow_clock(self.clock)
        self.user.shell("holdfast cluster init prod-1 -F config --ssh n1")

    def start(self, **fields: object) -> None:
        self.user.edit_cluster(schedule={"cron": "*/5 * * * *"}, drill=False, **fields)
        self.scheduler = self._start()
        self.wait_until(self._backups, "the first backup")
        self.wait_until_quiet()

    def _start(self) -> subprocess.Popen[str]:
        scheduler = self.cleanup.enter_context(self.user.start("scheduler"))
        self.cleanup.callback(scheduler.kill)
        return scheduler

    def mount(self) -> None:
        subprocess.run(["mount", "--bind", self.disk, self.mount_point], check=True)

    def unmount(self) -> None:
        subprocess.run(["umount", "--lazy", self.mount_point], check=True)

    @property
    def log(self) -> str:
        return (self.user.folder / "output").read_text()

    def status(self) -> tuple[bool, set[str]]:
        """Return whether `status` fails, and the alerts for what the manual's cron line would write."""
        code = self.user.shell("holdfast status -o prometheus >metrics 2>errors; echo $?")
        metrics = (self.user.folder / "metrics").read_text()
        return int(code) != 0, firing(metrics, self.folder, self.clock.now() - self.clock_error)

    def wait_until(self, is_reached: Callable[[], object], description: str) -> None:
        try:
            wait_for(is_reached, description, 120)
        except AssertionError as error:
            error.add_note(f"{self.status()}\n{self.user.shell('holdfast status 2>&1 || true')}\n{self.log}")
            raise

    def wait_for_alert(self, alert: str) -> None:
        def is_reported() -> bool:
            has_failed, alerts = self.status()
            return has_failed and alert in alerts

        errors = self.log.count("error[")
        self.clock.move(ROUND)
        # Until the scheduler has tried, the jump alone makes the log late.
        self.wait_until(lambda: self.log.count("error[") > errors or self.scheduler.poll() is not None, "an error")
        self.wait_until(is_reported, alert)
        if self.scheduler.poll() is None:
            self.wait_until_idle()

    def wait_for_backup(self) -> None:
        """Let a round pass, and restart the scheduler if it has exited, as systemd would."""
        before = self._backups()
        self.clock.move(ROUND)

        def has_new_backup() -> bool:
            if self.scheduler.poll() is not None:
                self.scheduler = self._start()
            return bool(self._backups() - before)

        self.wait_until(has_new_backup, "a scheduled backup")

    def _backups(self) -> set[str]:
        return set(re.findall(r"(\S+) succeeded", self.log))

    def wait_until_idle(self) -> None:
        self.wait_until(lambda: not self.user.entered_states(), "the end of all runs")

    def wait_until_healthy(self) -> None:
        self.wait_for_backup()
        self.wait_until_quiet()

    def wait_until_quiet(self) -> None:
        self.wait_until_idle()
        self.wait_until(lambda: self.status() == (False, set()), "the end of all alerts")


@pytest.fixture(scope="module")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_wheel(tmp_path_factory.mktemp("wheel"))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[KubeadmCluster]:
    with kubeadm_cluster(tmp_path_factory.mktemp("nodes"), members=1, api=True) as started:
        yield started


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, programs: Path, cluster: KubeadmCluster) -> Iterator[Site]:
    """One folder lives through all the faults."""
    folder = tmp_path_factory.mktemp("site")
    with ExitStack() as cleanup:
        site = Site(folder, cluster.nodes[0], programs, cleanup)
        site.clock.move(-timedelta(hours=6))  # a backup that is dated long after its files is not fresh
        site.start()
        yield site


@pytest.fixture
def new_site(tmp_path: Path, programs: Path) -> Iterator[Site]:
    """For a fault that needs the clock near the real one. Its scheduler has not started."""
    with kubeadm_cluster(tmp_path / "nodes", members=1, api=True) as cluster, ExitStack() as cleanup:
        yield Site(tmp_path, cluster.nodes[0], programs, cleanup)


@contextmanager
def unmounted_disk(site: Site) -> Iterator[None]:
    site.unmount()
    try:
        yield
        assert list(site.mount_point.iterdir()) == []
    finally:
        site.mount()


@contextmanager
def full_disk(site: Site) -> Iterator[None]:
    with suppress(OSError):
        (site.disk / "other").write_bytes(bytes(64 << 20))
    assert shutil.disk_usage(site.disk).free == 0
    try:
        yield
    finally:
        (site.disk / "other").unlink()


@contextmanager
def read_only_disk(site: Site) -> Iterator[None]:
    """A disk with open files cannot be remounted, so a read-only mount covers it."""
    subprocess.run(["mount", "--bind", "-o", "ro", site.disk, site.mount_point], check=True)
    try:
        yield
        assert "read-only" in site.user.shell("! holdfast status")
    finally:
        site.unmount()


@contextmanager
def killed_scheduler(site: Site) -> Iterator[None]:
    site.clock.move(ROUND)
    wait_for(site.user.entered_states, "a run", max_poll_s=0.1)
    site.scheduler.kill()
    yield


@contextmanager
def revoked_key(site: Site) -> Iterator[None]:
    file = site.node.path("/home/core/.ssh/authorized_keys")
    keys = file.read_text()
    file.write_text("")
    site.node.reboot()  # the scheduler's connection would outlive its key
    try:
        yield
    finally:
        file.write_text(keys)


@contextmanager
def wrong_clock(site: Site, error: timedelta) -> Iterator[None]:
    site.clock_error = error
    site.clock.move(error)
    try:
        yield
        site.wait_until_idle()
    finally:
        site.clock.move(-error)
        site.clock_error = timedelta()


type Fault = Callable[[Site], AbstractContextManager[None]]
FAULTS: dict[Fault, str] = {
    unmounted_disk: "HoldfastMetricsStopped",
    full_disk: "HoldfastClusterNeedsAttention",
    read_only_disk: "HoldfastFolderNeedsAttention",
    killed_scheduler: "HoldfastFolderNeedsAttention",
    revoked_key: "HoldfastClusterNeedsAttention",
}


@pytest.mark.parametrize("fault", FAULTS, ids=lambda each: each.__name__)
def test_a_fault_fails_status_and_fires_a_rule_until_it_is_gone(site: Site, fault: Fault) -> None:
    with fault(site):
        site.wait_for_alert(FAULTS[fault])
    site.wait_until_healthy()


def test_an_updated_scheduler_finishes_its_backup_and_restarts_itself(site: Site) -> None:
    process = site.scheduler
    site.clock.move(ROUND)
    wait_for(site.user.entered_states, "a run", max_poll_s=0.1)

    (wheel,) = site.programs.parents[1].glob("*.whl")
    install = ("pip", "install", "--reinstall", "--no-deps", "--python", site.programs / "python", wheel)
    # An update brings new files. For the same wheel, uv would link the old ones from its cache again.
    subprocess.run([uv(), "--quiet", "--offline", *install, "--link-mode", "copy"], check=True)

    site.wait_until(lambda: site.log.count("running the schedules") == 2, "the restart")
    site.wait_until_healthy()
    assert (site.scheduler, process.poll()) == (process, None)


@pytest.mark.parametrize(("days", "alert"), [(200, "HoldfastClockWrong"), (-200, "HoldfastMetricsStopped")])
def test_a_wrong_clock_fires_a_rule_and_backups_continue_once_it_is_right(
    site: Site, cluster: KubeadmCluster, days: int, alert: str
) -> None:
    with wrong_clock(site, timedelta(days=days)):
        if days > 0:
            site.wait_for_backup()
        assert alert in site.status()[1]
        # Only a higher revision shows that the next backup is the later one. A real cluster writes every second.
        cluster.writer().put(b"/later", b"")
    site.wait_until_healthy()
    (status,) = site.user.json("status")["clusters"]
    assert abs(parse_backup_id(status["backup_id"])[0] - site.clock.now()) < 2 * ROUND


def test_a_broken_webhook_fails_status_and_fires_a_rule_until_it_works(new_site: Site) -> None:
    hook = new_site.cleanup.enter_context(receiver())
    webhook = hook.webhook()
    assert webhook.ca
    secret = {"url": webhook.url.get_secret_value(), "ca": webhook.ca.get_secret_value()}
    (new_site.user.data / "credentials/holdfast-notify%2Fwebhook").write_text(json.dumps(secret))
    new_site.start()

    hook.statuses += [404] * 100
    new_site.wait_for_alert("HoldfastFolderNeedsAttention")
    hook.statuses.clear()
    new_site.wait_until_healthy()


@pytest.mark.skipif(bool(why_no_minio()), reason=why_no_minio())
def test_an_unreachable_store_fails_status_and_fires_a_rule_until_it_is_back(new_site: Site) -> None:
    minio = new_site.cleanup.enter_context(minio_site(new_site.folder / "minio"))
    proxy = new_site.cleanup.enter_context(tcp_proxy(urlsplit(minio.url).port or 0))
    new_site.user.shell('mkdir .aws && echo "[profile $AWS_PROFILE]" >.aws/config')  # an S3 store reads the profile
    secrets = {"credentials": "holdfast-store/lab", "secrets_credentials": "holdfast-store-secrets/lab"}
    for name in secrets.values():
        (new_site.user.data / "credentials" / name.replace("/", "%2F")).write_text(minio.keys)
    buckets = {name: new_bucket(minio.client(), versioned=True) for name in ("bucket", "secrets_bucket")}
    new_site.start(storage=minio.storage(**buckets, **secrets, endpoint=f"https://127.0.0.1:{proxy.port}"))

    proxy.is_down = True
    proxy.cut()
    new_site.wait_for_alert("HoldfastClusterUnchecked")
    proxy.is_down = False
    new_site.wait_until_healthy()
