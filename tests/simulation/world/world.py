"""Everything that a story happens to: the clusters, Holdfast's installation, the clock and the model."""

from collections import Counter
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

from holdfast.backup.start_backup import start_scheduled
from holdfast.fleet.status.freshness import check_freshness, report_changes
from holdfast.fleet.status.rules.metrics import freshness_metrics
from holdfast.models.evidence import InstallationFacts
from holdfast.models.run import Outcome, ScheduleEvent
from holdfast.runs.audit.recording import reconcile
from simulation.model import ClusterModel, Model
from simulation.story import Setup
from simulation.tables import RULES, Violation
from simulation.world.cluster import Access, Cluster
from simulation.world.faults import Faults
from simulation.world.installation import Installation
from simulation.world.log import Logs
from simulation.world.machines import Machines, deliver
from simulation.world.nodes import Nodes
from simulation.world.scheduler import Scheduler, VirtualClock
from simulation.world.terminal import Terminal

START = datetime(2026, 10, 1, 12, tzinfo=UTC)
DAY = timedelta(days=1)
ACCESS: dict[str, Access] = {"prod-1": "ssh", "edge-1": "etcd", "shop-1": "api"}
# Every schedule fires at 02:00. One freshness check a day, after the grace period, stands for the 96 real ones.
_FIRING, _CHECK = START + timedelta(hours=14), START + timedelta(hours=15, minutes=10)
# The metrics of a freshness check that have an alarm in template.yaml.
_ALARM_METRICS = (
    "MembersDiffer",
    "ClustersStale",
    "SuspiciousBackups",
    "BackupObjectsGone",
    "DrillsFailed",
    "FreshnessCheckFailed",
)


class World:
    """`counts` has how often each event and fault occurred, and `log` tells what happened."""

    def __init__(self, setup: Setup, folder: Path) -> None:
        self.setup, self.folder = setup, folder
        self.counts: Counter[str] = Counter()
        self.log: list[str] = []
        self.violations: list[Violation] = []
        self.clock = VirtualClock(START)
        self.scheduler, self.faults, self.machines = Scheduler(self.clock), Faults(self.count), Machines(self)
        self.model = Model(
            {
                name: ClusterModel(name, has_bundles=ACCESS[name] == "ssh", has_uids=setup.uids)
                for name in setup.clusters
            }
        )
        self.clusters = {
            name: Cluster(model, ACCESS[name], setup, lambda: self.now) for name, model in self.model.clusters.items()
        }
        self.nodes = Nodes(
            self.reached_by("ssh"),
            lambda: self.services,
            self.observe,
            self.faults.fails_script,
            bumps=setup.bumps,
            slow=setup.slow,
        )
        self.terminal, self.logs = Terminal(self), Logs(self)
        self.install()
        # How the next event of each schedule is delivered: the delay of each copy.
        self.deliveries: dict[str, tuple[timedelta, ...]] = {}
        self.alarms: dict[str, set[str]] = {}
        self.scheduler.at(_FIRING, partial(self._fire, _FIRING))
        self.scheduler.at(_CHECK, partial(self._check_daily, _CHECK))

    def install(self) -> None:
        """Deploy a new stack with empty buckets."""
        self.services = Installation(self)
        self.model.use_buckets(self.services.snapshots.objects, self.services.bundles.objects)

    @property
    def now(self) -> datetime:
        return self.clock.now

    def reached_by(self, access: Access) -> Cluster:
        return next(each for each in self.clusters.values() if each.access == access)

    def count(self, name: str) -> None:
        self.counts[name] += 1

    def tell(self, text: str) -> None:
        self.log.append(f"{self.now:%m-%d %H:%M:%S} {text}")

    def observe(self, moment: str, **facts: Any) -> None:
        """Check the rules that apply at this moment."""
        for rule in RULES[moment]:
            for code, text in rule.check(self, **facts):
                violation = Violation(rule.number, code, text)
                if all(each.name != violation.name for each in self.violations):
                    self.violations.append(violation)
                    self.tell(f"VIOLATION {violation}")

    def sleep(self, seconds: float) -> None:
        """Let a function or a command sleep. While a user's command sleeps, the executions continue."""
        if self.scheduler.current or self.terminal.is_observing:
            self.clock.advance(timedelta(seconds=seconds))
        else:
            self.scheduler.pass_time(timedelta(seconds=seconds))

    def stored(self, key: str) -> None:
        if model := self.model.clusters.get(key.partition("/")[0]):
            model.stored(key, self.now)

    def removing(self, keys: Iterable[str]) -> None:
        for key in keys:
            model = self.model.clusters.get(key.partition("/")[0])
            if model and (backup := model.backup_with(key)) and not backup.is_removed:
                self.tell(f"Holdfast removes {key}")
                self.observe("removal", model=model, backup=backup)
                backup.is_removed = True
            elif model and key.endswith(".rollup"):
                self.observe("roll-up removal", model=model, key=key)

    def run_ended(self, outcome: Outcome, *, had_faults: bool) -> None:
        self.count(f"{outcome.job} {outcome.status}")
        error = f": {outcome.error.code}: {outcome.error.message}" if outcome.error else ""
        self.tell(f"{outcome.job} {outcome.run_id} {outcome.status}{error}")
        self.terminal.read_hints(outcome.error.hint if outcome.error else "")
        model = self.model.clusters.get(outcome.cluster_id)
        if model and (restore := model.restores.get(outcome.run_id)):
            restore.began_at, restore.ended_at = outcome.started_at, self.now
        self.logs.catch_up()
        self.observe("run ended", outcome=outcome, had_faults=had_faults)

    def _fire(self, due: datetime) -> None:
        self.scheduler.at(due + DAY, partial(self._fire, due + DAY))
        self.logs.catch_up()
        for name, cluster in self.clusters.items():
            if cluster.is_serving:
                cluster.churn()
            if self.model.is_scheduled(name):
                cluster.model.due.append(due)
            with self.faults.suspended():
                schedule = self.services.schedules.get(name)
            if schedule and schedule.enabled:
                event = ScheduleEvent(cluster=name, scheduled_time=due, group=schedule.group)
                for delay in self.deliveries.pop(name, (timedelta(0),)):
                    self.scheduler.at(due + delay, partial(self._deliver, self.services, event))

    def _deliver(self, services: Installation, event: ScheduleEvent) -> None:
        if services is self.services:
            deliver(lambda: start_scheduled(services, event))

    def _check_daily(self, due: datetime) -> None:
        self.scheduler.at(due + DAY, partial(self._check_daily, due + DAY))
        self.check()

    def check(self) -> None:
        """Run the functions evidence and check_freshness, and note which alarms each cluster sets off."""
        self.logs.catch_up()
        services, struck = self.services, self.faults.struck
        deliver(lambda: reconcile(services, InstallationFacts()))
        report = deliver(lambda: check_freshness(services, copies=True, record=True))
        before = self.alarms
        self.alarms = {name: set() if report else {"CheckFreshnessFailed"} for name in self.clusters}
        if report:
            for each in report.clusters:
                metrics = next(freshness_metrics("holdfast", report.model_copy(update={"clusters": (each,)})))
                self.alarms[each.cluster_id] = {name for name in _ALARM_METRICS if metrics[name]}
            self.terminal.read_hints(report.model_dump(mode="json"))
            deliver(lambda: report_changes(services, report))
        for name, model in self.model.clusters.items():
            model.alarms_raised += "SuspiciousBackups" in self.alarms[name] - before.get(name, set())
        if alarms := {name: sorted(each) for name, each in self.alarms.items() if each}:
            self.tell(f"alarms: {alarms}")
        if self.faults.struck == struck:  # otherwise the next check, minutes later, would make up for it
            self.model.checked(self.now)
            self.observe("check")
