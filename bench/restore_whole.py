"""`bench.restore --whole`: time what the operator of a cluster that is down waits for, from the typed command."""

import os
import subprocess
import tempfile
import threading
import time
import uuid
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from itertools import product
from pathlib import Path
from statistics import median

from bench.outage_lab import TIMEOUT_S, WRITES, Api
from bench.outage_site import DATA, signal_containers
from bench.problem import BenchError
from bench.restore_lab import CLUSTER, KEY, describe_backup, grow_database
from bench.restore_operator import FolderOperator, Operator, operator_of
from builders.product import client_on, session_of
from builders.real_cluster import RealCluster
from holdfast.runtime.settings import Settings
from holdfast.runtime.wiring import AwsServices
from holdfast_emulator.machines.waiting import wait_for
from lab.cluster import KubernetesCluster, kubernetes_cluster, why_no_kubernetes

type Figures = dict[str, float]


@dataclass(frozen=True)
class _Damage:
    """A script for some nodes, and the kinds of source that a restore may choose afterwards."""

    nodes: slice
    script: str
    kinds: tuple[str, ...]


_DATABASE = f"{DATA}/member/snap/db"
_ZERO_PAGES = f"size=$(stat -c %s {_DATABASE}); truncate -s 8192 {_DATABASE}; truncate -s $size {_DATABASE}"
SOURCES = {
    "survivor": _Damage(slice(1, None), _ZERO_PAGES, ("member", "wal")),
    "wal": _Damage(slice(None), _ZERO_PAGES, ("wal",)),
    "backup": _Damage(slice(None), f"rm -r {DATA}/member", ("backup",)),
}
# `folder` is SSH with a data folder in place of the stack.
TRANSPORTS = ("ssh", "ssm", "folder")
_MARKER = {"metadata": {"name": "marker"}}


class _Site:
    def __init__(self, cluster: KubernetesCluster, real: RealCluster, crashing_s: int) -> None:
        self.cluster, self.real, self._api, self._crashing_s = cluster, real, Api(real.kubeconfig), crashing_s
        self._create("marker")

    def _create(self, name: str) -> None:
        def exists() -> bool:
            self._api.call("POST", WRITES, {"metadata": {"name": name}})
            return bool(self._api.call("GET", f"{WRITES}/{name}"))

        wait_for(exists, f"the ConfigMap {name}", TIMEOUT_S)

    def _cause(self, damage: _Damage) -> None:
        for node in self.cluster.nodes:  # the data that earlier restores kept would fill the disk
            node.run("sh", "-c", f"rm -rf {DATA}.*")
        kill = f"systemctl stop kubelet; {signal_containers('KILL', 'etcd', 'kube-apiserver')}; :"
        for script, node in product((kill, damage.script, "systemctl start kubelet"), self.cluster.nodes[damage.nodes]):
            node.run("sh", "-c", script)
        os.sync()
        time.sleep(self._crashing_s)

    def _round_trips(self) -> int:
        """Count the commands that the first node has received, over either transport."""
        node = self.cluster.nodes[0]
        sessions = node.path("/var/log/sshd.log").read_text().count("Starting session")
        return sessions + len(list(node.path("/var/lib/amazon/ssm").glob("*/document/orchestration/*")))

    @contextmanager
    def _timed(self) -> Iterator[Figures]:
        """Time the block, and the first update of an object that an emptied cluster does not have."""
        figures: Figures = {}
        has_ended, trips, since = threading.Event(), self._round_trips(), time.monotonic()

        def write() -> Figures:
            while not has_ended.wait(0.25):
                if self._api.call("PUT", f"{WRITES}/marker", _MARKER | {"data": {"at": str(time.time())}}):
                    return {"first_write_s": time.monotonic() - since, "round_trips": self._round_trips() - trips}
            raise BenchError("the restore has ended, but the cluster accepts no write")

        with ThreadPoolExecutor(1) as pool:
            written = pool.submit(write)
            try:
                yield figures
            finally:
                has_ended.set()
            figures |= {"end_s": time.monotonic() - since} | written.result()

    def restore_with_holdfast(self, operator: Operator, source: str) -> Figures:
        """Raises BenchError if Holdfast restores another source, or loses a write that the nodes still had."""
        operator.holdfast(f"backup run {CLUSTER} --wait")
        last_write = f"last-{uuid.uuid4().hex[:6]}"
        self._create(last_write)
        self._cause(SOURCES[source])
        typed_at = datetime.now(UTC)
        with self._timed() as figures:
            run = operator.restore()
        if not isinstance(operator, FolderOperator):
            figures |= operator.costs(typed_at, typed_at + timedelta(seconds=figures["first_write_s"]))
            figures["memory_mb"] = operator.peak_memory_mb()
        kind = operator.holdfast(f"restore status {run}")["status"]["plan"]["source"]["kind"]
        if kind not in SOURCES[source].kinds:
            raise BenchError(f"{run} restored a source of the kind {kind}, not the {source}")
        if kind != "backup" and not self._api.call("GET", f"{WRITES}/{last_write}"):
            raise BenchError(f"{run} lost the last write")
        operator.wait_until_idle()
        return figures

    def restore_with_script(self, operator: Operator) -> Figures:
        """The script can only restore a backup. It is given the backup's URL and checksums for free."""
        info = operator.info
        services = AwsServices(Settings.from_outputs(info.outputs), session_of(info), info.endpoint)
        backup = describe_backup(services, operator.holdfast(f"backup run {CLUSTER} --wait")["run"]["backup_id"])
        settings = {"SSH_CONFIG": str(self.real.ssh_config), "NAME": f"by-hand-{uuid.uuid4().hex[:6]}", "DOWN": "yes"}
        command = ["sh", str(Path(__file__).with_name("restore_by_hand.sh")), *self.real.nodes]
        self._cause(SOURCES["backup"])
        with self._timed() as figures:
            environment = os.environ | backup.environment | settings
            subprocess.run(command, input="yes\n", env=environment, capture_output=True, text=True, check=True)
        return figures


def _time_diagnosis(operator: Operator) -> Figures:
    since = time.monotonic()
    operator.holdfast(f"member status {CLUSTER}")
    return {"end_s": time.monotonic() - since}


@contextmanager
def _start_site(
    baseline: Path | None, crashing_s: int, transports: Sequence[str] = TRANSPORTS
) -> Iterator[tuple[_Site, dict[str, Operator]]]:
    if why := why_no_kubernetes():
        raise BenchError(why)
    checkouts = {"holdfast": Path(__file__).resolve().parents[1]} | ({"baseline": baseline} if baseline else {})
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="restore-")))
        operators = {
            name: stack.enter_context(operator_of(checkout.resolve(), folder / name))
            for name, checkout in checkouts.items()
            if name == "holdfast" or set(transports) != {"folder"}  # the script gets its backup from that stack
        }
        ports = tuple(each.info.port for each in operators.values())
        cluster = stack.enter_context(kubernetes_cluster(folder, 3, ports=ports))
        if baseline:  # releases before 0.5.0 check the cluster with this certificate, which kubeadm has since narrowed
            rights = ("--clusterrole=cluster-admin", "--user=kube-apiserver-kubelet-client")
            cluster.kubectl("create", "clusterrolebinding", "earlier-releases", *rights)
        real = RealCluster.from_lab(cluster, folder)
        for operator in operators.values():
            client_on(operator.info, "secretsmanager").create_secret(Name=KEY, SecretString=real.ssh_secret())
        if baseline and "baseline" not in operators:
            (folder / "baseline").mkdir()
            operators["baseline"] = Operator(baseline.resolve(), folder / "baseline", operators["holdfast"].info)
        yield _Site(cluster, real, crashing_s), operators


def _round(
    site: _Site, operators: dict[str, Operator], number: int, sources: Sequence[str], transports: Sequence[str]
) -> Iterator[tuple[str, Figures]]:
    stack = operators["holdfast"]
    for transport in reversed(transports) if number % 2 else transports:
        in_turn = sorted(operators.items(), reverse=number % 2 == 1)
        if transport == "folder":
            stack.register(site.cluster, "ssh")  # the script gets its backup from the stack
            in_turn = [(name, FolderOperator(each.checkout, each.folder, each.info)) for name, each in in_turn]
            for _, operator in in_turn:
                operator.store_ssh_key()
        for _, operator in in_turn:
            operator.register(site.cluster, transport)
        for source, (name, operator) in product(sources, in_turn):
            yield f"{name}, {transport}, {source}", site.restore_with_holdfast(operator, source)
        for name, operator in in_turn:
            yield f"{name}, {transport}, member status", _time_diagnosis(operator)
    yield "script", site.restore_with_script(stack)


def measure_whole(
    log: Callable[[str], None],
    *,
    rounds: int,
    sources: Sequence[str],
    transports: Sequence[str],
    megabytes: int,
    crashing_s: int,
    baseline: Path | None,
) -> dict[str, Figures]:
    """Return each case's medians, and the range of its times until the first write.

    `ratio` is that of its time until the first write to the script's, and `ratio_to_baseline` to that of the baseline.
    A data folder needs a baseline of 0.8.0 or later.
    """
    measured: dict[str, list[Figures]] = defaultdict(list)
    with _start_site(baseline, crashing_s, transports) as (site, operators):
        if megabytes:
            grow_database(site.real, megabytes)
        for number in range(rounds):
            for case, figures in _round(site, operators, number, sources, transports):
                log(f"round {number + 1}, {case}: {_medians([figures])}")
                measured[case].append(figures)
    results = {case: _medians(each) for case, each in measured.items()}
    for figures in results.values():
        if "first_write_s" in figures:
            figures["ratio"] = round(figures["first_write_s"] / results["script"]["first_write_s"], 2)
    for case, figures in results.items():
        baseline_case = case.replace("holdfast,", "baseline,")
        if baseline_case != case and "first_write_s" in results.get(baseline_case, {}):
            figures["ratio_to_baseline"] = round(figures["first_write_s"] / results[baseline_case]["first_write_s"], 2)
    for case, figures in results.items():
        if times := [each["first_write_s"] for each in measured[case] if "first_write_s" in each]:
            figures |= {"fastest_s": round(min(times), 1), "slowest_s": round(max(times), 1)}
    return results


def _medians(rounds: Sequence[Figures]) -> Figures:
    return {name: round(median(each[name] for each in rounds), 1) for name in rounds[0]}
