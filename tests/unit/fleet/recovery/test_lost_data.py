"""A wiped three-node cluster, as an operator sees it: n1 is back as an empty etcd, and n2 and n3 crash."""

import base64
import json
import re
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from builders.bolt_writer import etcd_database, put, with_checksum
from builders.command_line import CliResult, holdfast
from builders.continuous_log import LoggedCluster, logged_cluster
from builders.fake_node_backups import CLUSTER, attach_transport, with_advancing_clock
from builders.fake_node_restores import RUN_NAME, RestorableNodes, run_started_state
from builders.fake_nodes import ETCD, nodes_spec
from builders.frames import framed_output
from builders.gated_cluster import gated_cluster
from builders.http_api import HttpApi
from builders.machine import BackupMachine
from builders.messages import mentions
from builders.services import MemoryServices, services_with
from holdfast.adapters.notify import freshness_message, message
from holdfast.adapters.storage.memory import MemoryBucket
from holdfast.api.chat.answers import backups_message
from holdfast.api.chat.run_message import run_message
from holdfast.catalogue.catalog import stored_backup_ids
from holdfast.catalogue.listing import backups_of
from holdfast.catalogue.rules.catalog_key import accept_key, is_restore_key
from holdfast.catalogue.suspicion import mark_restored
from holdfast.common.naming import backup_key, bundle_key, run_key
from holdfast.continuous.log import store_segment
from holdfast.continuous.rules.timeline_text import timeline_rows
from holdfast.continuous.timeline import offered_timeline
from holdfast.errors import PermanentError, RefusedError, TransientError
from holdfast.fleet.recovery.execution import recover
from holdfast.fleet.recovery.plan import plan_recovery
from holdfast.fleet.recovery.source import Source
from holdfast.fleet.status.freshness import check_freshness
from holdfast.fleet.status.rules.notices import is_routine
from holdfast.formats.node_output.sections import sections
from holdfast.models.command import Command, CommandResult
from holdfast.models.continuous import LogHeader, Poll
from holdfast.models.evidence import InstallationFacts
from holdfast.models.freshness import FreshnessChange
from holdfast.models.notice import Notice
from holdfast.models.run import Outcome
from holdfast.restore.approvals.approval import request_approval
from holdfast.restore.records.run_state import run_of
from holdfast.runs.audit.recording import reconcile

OLD_UID, NEW_UID = "11111111-1111-4111-8111-111111111111", "22222222-2222-4222-8222-222222222222"
KUBE_SYSTEM = b"/registry/namespaces/kube-system"


class Nodes(RestorableNodes):
    """Nodes whose members and snapshots hold `data`. etcd's cluster id never changes, as on kubeadm."""

    data: dict[bytes, bytes]
    revision: int
    alone: str = ""  # a node that has formed a cluster of its own
    has_leader: bool = True

    def hold(self, uid: str, revision: int, *, configmaps: int, secrets: int) -> None:
        self.revision = revision
        self.data = {KUBE_SYSTEM: json.dumps({"kind": "Namespace", "metadata": {"uid": uid}}).encode()}
        for resource, count in (("configmaps", configmaps), ("secrets", secrets)):
            self.data |= {f"/registry/{resource}/default/{number}".encode(): b"v" for number in range(count)}
        first = revision - len(self.data) + 1
        records = [put(first + number, key, value) for number, (key, value) in enumerate(self.data.items())]
        self.snapshot_file = with_checksum(etcd_database(records))

    def program(self, node: str, command: Command) -> CommandResult:
        result = super().program(node, command)
        if not result.stdout.startswith(ETCD):
            return result
        output = dict(sections(node, ETCD, result))
        (row,) = json.loads(output["status out"])
        row["Status"]["header"]["revision"] = self.revision
        row["Status"]["header"]["cluster_id"] += node == self.alone
        row["Status"]["leader"] *= self.has_leader
        output["status out"] = json.dumps([row])
        if command.values.get("contents"):
            answers: dict[str, dict[str, object]] = {
                "keys": {"count": len(self.data)},
                "secrets": {"count": sum(b"/secrets/" in key for key in self.data)},
                "namespace": {"count": 1, "kvs": [{"value": base64.b64encode(self.data[KUBE_SYSTEM]).decode()}]},
            }
            for name, answer in answers.items():
                output |= {f"{name} code": "0", f"{name} out": json.dumps({"header": {}} | answer)}
        return framed_output(ETCD, output)


NEWEST_SOUND = f"holdfast restore run {CLUSTER} --wait"


@dataclass
class Site:
    services: MemoryServices
    nodes: Nodes
    good: str = ""

    def back_up(self) -> Outcome:
        self.services.clock.advance(timedelta(minutes=10))
        outcome = with_advancing_clock(BackupMachine(self.services)).execute(CLUSTER, self.services.clock())
        assert outcome.status == "succeeded", outcome.error
        self.services.clock.advance(timedelta(minutes=1))
        return outcome

    def wipe(self, revision: int = 300) -> None:
        """A new API server writes so many keys that a small cluster keeps more than half of their number."""
        self.nodes.hold(NEW_UID, revision, configmaps=28, secrets=0)
        self.nodes.members, self.nodes.etcd_down = 1, frozenset(("n2", "n3"))

    def run(self, *arguments: str) -> CliResult:
        return holdfast(*arguments, services=self.services, while_waiting=[lambda: None] * 20)

    @property
    def restore_command(self) -> str:
        return NEWEST_SOUND


@pytest.fixture
def site() -> Site:
    return site_with()


def site_with(**spec: Any) -> Site:
    services = services_with(nodes_spec(**spec))
    nodes = Nodes(services)
    nodes.hold(OLD_UID, 2000, configmaps=36, secrets=3)
    attach_transport(nodes, polls=0)
    made = Site(services, nodes)
    made.good = made.back_up().backup_id or ""
    return made


def text_of(result: CliResult) -> str:
    return " ".join(f"{result.stdout} {result.stderr}".split())


def test_status_messages_and_fleet_page_give_the_time_and_the_restore_command(site: Site, tmp_path: Path) -> None:
    site.wipe()
    outcome = site.back_up()
    assert outcome.lost_data
    facts = (f"{outcome.lost_data.before:%H:%M:%SZ}", site.restore_command, f"accept {CLUSTER} {outcome.backup_id}")
    assert mentions(message.body(outcome), *facts)
    notice = Notice(id="1", sent_at="", kind="outcome", subject="", text="", outcome=outcome)
    assert not is_routine(notice)

    report = check_freshness(site.services)
    change = FreshnessChange(checked_at=report.checked_at, worse=report.clusters)
    assert (
        message.subject(outcome)
        == freshness_message.subject(change)
        == "Holdfast: prod-1 has lost its data; restore it"
    )
    assert mentions(" ".join(freshness_message.body(change).split()), *facts)

    status = site.run("status")
    assert status.code == 1
    assert mentions(text_of(status), *facts, "lost data")
    assert text_of(status).count("retention accept") == 1
    site.run("report", "--html", str(tmp_path / "fleet.html"))
    assert mentions(re.sub(r"(<[^>]*>|\s)+", " ", (tmp_path / "fleet.html").read_text()), "lost data", *facts)


@pytest.mark.parametrize(("is_backed_up", "revision"), [(True, 300), (False, 300), (False, 5000)])
def test_latest_is_restored_without_an_override(site: Site, is_backed_up: bool, revision: int) -> None:
    site.wipe(revision)
    if is_backed_up:
        site.back_up()
    shown = text_of(site.run("restore", "plan", CLUSTER, "latest"))
    assert mentions(shown, "no check blocks it", "lost its data", f"holdfast restore run {CLUSTER} {site.good}")
    assert "healthy (" not in shown
    assert "--allow" not in shown
    assert run_started_state(site.services, backup=site.good).backup_id == site.good


def test_the_empty_backup_is_restored_only_with_an_override(site: Site) -> None:
    site.wipe()
    empty = site.back_up().backup_id or ""
    shown = text_of(site.run("restore", "plan", CLUSTER, empty))
    assert mentions(shown, "refused: cluster_healthy", "would not bring the data back", site.restore_command)
    assert "no check blocks it" in text_of(site.run("restore", "plan", CLUSTER, empty, "--allow", "cluster_healthy"))


@pytest.mark.parametrize("is_backed_up", [True, False])
def test_no_other_node_is_joined_to_the_empty_member(site: Site, is_backed_up: bool) -> None:
    site.wipe()
    if is_backed_up:
        site.back_up()
    shown = text_of(site.run("member", "status", CLUSTER))
    assert mentions(shown, "lost its data", "Do not join", NEWEST_SOUND)
    assert "member replace" not in shown
    with pytest.raises(RefusedError) as refused:
        run_started_state(site.services, replace="n2", allow=["cluster_healthy"])
    assert refused.value.code == "cluster_lost_data"
    assert site.restore_command in refused.value.hint


def test_nodes_that_the_empty_member_does_not_list_are_named(site: Site) -> None:
    site.wipe()
    report = site.run("member", "status", CLUSTER, "-o", "json").value["members"]
    assert [node for node in ("n1", "n2", "n3") if f"{node} should run etcd" in str(report["notes"])] == ["n2", "n3"]
    assert [each["etcd"]["text"] for each in report["verdict"]["nodes"]] == ["leader", "no member", "no member"]


def test_the_hint_for_wiped_nodes_that_formed_several_clusters_leads_to_the_restore(site: Site) -> None:
    site.wipe()
    site.nodes.alone, site.nodes.etcd_down = "n2", frozenset(("n3",))
    refusal = text_of(site.run("restore", "plan", CLUSTER, "latest"))
    assert mentions(refusal, "etcd_clusters_differ", "Stop etcd", "holdfast member status")
    assert mentions(
        text_of(site.run("member", "status", CLUSTER)), "etcd is split", "mv /etc/kubernetes/manifests/etcd.yaml"
    )
    site.nodes.etcd_down |= {"n2"}
    assert NEWEST_SOUND in text_of(site.run("member", "status", CLUSTER))


def test_accepting_the_loss_ends_the_diagnosis(site: Site) -> None:
    site.wipe()
    assert site.run("retention", "accept", CLUSTER, site.back_up().backup_id or "", "--confirm", CLUSTER).code == 0
    assert "lost" not in text_of(site.run("status"))
    assert f"holdfast member replace {CLUSTER} n2" in text_of(site.run("member", "status", CLUSTER))
    assert "refused: cluster_healthy" in text_of(site.run("restore", "plan", CLUSTER, site.good))


@pytest.mark.parametrize("lost", ["", ".accept"], ids=["the catalogue", "only the marker"])
def test_an_acceptance_outlives_the_catalogue(site: Site, lost: str) -> None:
    site.wipe()
    assert site.run("retention", "accept", CLUSTER, site.back_up().backup_id or "", "--confirm", CLUSTER).code == 0
    site.services.remover.remove([key for key in site.services.bucket.objects if re.search(f"/catalog/.*{lost}", key)])
    if not lost:
        assert "lost" not in text_of(site.run("status"))
        assert "refused: cluster_healthy" in text_of(site.run("restore", "plan", CLUSTER, site.good))
    assert site.run("backup", "index", CLUSTER).code == 0
    assert site.back_up().lost_data is None
    assert "refused: cluster_healthy" in text_of(site.run("restore", "plan", CLUSTER, site.good))


def test_an_acceptance_by_an_earlier_release_has_only_its_marker(site: Site) -> None:
    site.wipe()
    site.services.writer.put(accept_key(CLUSTER, site.back_up().backup_id or ""), b"{}")
    assert site.run("backup", "index", CLUSTER).code == 0
    assert "lost" not in text_of(site.run("status"))


def test_indexing_makes_an_acceptance_by_an_earlier_release_outlive_the_catalogue(site: Site) -> None:
    site.wipe()
    site.services.writer.put(accept_key(CLUSTER, site.back_up().backup_id or ""), b"{}")
    assert "now stored with the backup" in text_of(site.run("backup", "index", CLUSTER))
    assert "up to date" in text_of(site.run("backup", "index", CLUSTER))
    site.services.remover.remove([key for key in site.services.bucket.objects if "/catalog/" in key])
    assert "lost" not in text_of(site.run("status"))


def test_indexing_rebuilds_the_marker_of_a_restore_once() -> None:
    cluster = gated_cluster()
    services, key = cluster.services, run_key(CLUSTER, cluster.execute().run_id, "report.json")

    def markers_after_indexing() -> list[str]:
        assert holdfast("backup", "index", CLUSTER, "--no-objects", services=services).code == 0
        return [key for key in services.bucket.objects if is_restore_key(key)]

    assert not markers_after_indexing()  # the run stopped after its point of no return
    mark_restored(services, CLUSTER, cluster.backup)
    report = json.loads(services.reader.read(key))
    report["outcome"] |= {"status": "succeeded", "error": None}
    services.writer.put(key, json.dumps(report).encode())
    (original,) = markers_after_indexing()
    undone = [each.backup_id for each in backups_of(services, CLUSTER).entries if each.undone]
    services.remover.remove([key for key in services.bucket.objects if "/catalog/" in key])
    services.clock.advance(timedelta(days=1))
    (rebuilt,) = markers_after_indexing()
    assert rebuilt <= original
    assert rebuilt.endswith(cluster.backup)
    assert [each.backup_id for each in backups_of(services, CLUSTER).entries if each.undone] == undone
    assert markers_after_indexing() == [rebuilt]


def test_a_deleted_bundle_shows_in_status_and_blocks_the_plan_that_needs_it(site: Site) -> None:
    plan = ("restore", "plan", CLUSTER, "latest", "--allow", "cluster_healthy")
    assert "no check blocks it" in text_of(site.run(*plan, "--mode", "full"))
    site.services.secrets.remove([bundle_key(CLUSTER, site.good, "n2")])
    for result, code in ((site.run("status"), 1), (site.run(*plan, "--mode", "full"), 3)):
        assert result.code == code
        assert "bundle of n2 was deleted" in text_of(result)
    assert "no check blocks it" in text_of(site.run(*plan))


def test_the_chat_lists_the_last_good_backup_after_ten_newer_ones(site: Site) -> None:
    site.wipe()
    for _ in range(10):
        site.back_up()
    reply = backups_message(CLUSTER, backups_of(site.services, CLUSTER), site.services.clock())
    assert mentions(json.dumps(reply.blocks), "the last good backup", site.good)


def test_the_diagnosis_says_if_the_transport_cannot_restore() -> None:
    cluster = logged_cluster()
    cluster.backup()
    wiped = LoggedCluster(cluster.services)
    wiped.put("/registry/configmaps/default/new")
    wiped.start_timeline("restore")
    wiped.backup()
    assert "transport ssh or ssm, then restore" in check_freshness(cluster.services).clusters[0].findings[0].hint


def rewound_site() -> tuple[Site, Outcome]:
    """Return a cluster that keeps one backup, and the outcome of its first backup after a stale disk came back."""
    site = site_with(retention={"keep_last": 1, "keep_at_least": 1})
    site.nodes.hold(OLD_UID, 9000, configmaps=50, secrets=5)
    site.good = site.back_up().backup_id or ""
    site.nodes.hold(OLD_UID, 2100, configmaps=36, secrets=3)
    return site, site.back_up()


def stored(site: Site) -> frozenset[str]:
    return stored_backup_ids(site.services.reader, CLUSTER)


def test_a_revision_that_fell_is_reported_and_the_newer_data_is_kept_until_it_is_accepted() -> None:
    site, rewound = rewound_site()
    facts = ("from 9000 to 2100", site.good, f"holdfast retention accept {CLUSTER} {rewound.backup_id}")
    assert mentions(message.body(rewound), *facts)
    site.nodes.hold(OLD_UID, 9500, configmaps=36, secrets=3)
    assert not site.back_up().warnings
    site.services.remover.remove([key for key in site.services.bucket.objects if "/catalog/" in key])
    assert site.run("backup", "index", CLUSTER).code == 0
    site.back_up()
    assert site.good in stored(site)
    assert mentions(text_of(site.run("status")), *facts)
    assert mentions(text_of(site.run("retention", "plan", CLUSTER)), *facts)

    assert site.run("retention", "accept", CLUSTER, rewound.backup_id or "").code == 0
    site.back_up()
    assert site.good not in stored(site)
    assert "revision fell" not in text_of(site.run("status"))


@pytest.mark.parametrize(("next_revision", "has_lost_writes"), [(2050, False), (1950, True)])
def test_a_survivor_that_lags_shows_no_loss_unless_the_cluster_runs_on_from_it(
    site: Site, next_revision: int, has_lost_writes: bool
) -> None:
    site.nodes.hold(OLD_UID, 1900, configmaps=36, secrets=3)
    site.nodes.has_leader = False
    assert "revision fell" not in str(site.back_up().warnings)
    assert "stale" in text_of(site.run("backup", "list", CLUSTER))

    site.nodes.hold(OLD_UID, next_revision, configmaps=36, secrets=3)
    site.nodes.has_leader = True
    site.back_up()
    assert ("writes that the cluster lost" in text_of(site.run("status"))) == has_lost_writes


def test_the_data_from_before_the_revision_fell_expires_after_30_days() -> None:
    site, _ = rewound_site()
    site.services.clock.advance(timedelta(days=29))
    site.back_up()
    assert site.good in stored(site)
    site.services.clock.advance(timedelta(days=1))
    newest = site.back_up().backup_id
    assert stored(site) == {newest}


def test_the_30_days_do_not_start_again_while_the_newer_data_is_held() -> None:
    site, _ = rewound_site()
    assert site.run("backup", "hold", CLUSTER, site.good).code == 0
    for _ in range(3):
        site.services.clock.advance(timedelta(days=31))
        assert not site.back_up().warnings
        assert "revision fell" not in text_of(site.run("status"))


def test_a_restore_by_holdfast_explains_a_lower_revision(site: Site) -> None:
    site.nodes.hold(OLD_UID, 9000, configmaps=36, secrets=3)
    site.back_up()
    mark_restored(site.services, CLUSTER, site.good)
    site.nodes.hold(OLD_UID, 2100, configmaps=36, secrets=3)
    assert not site.back_up().warnings


def test_a_bundle_that_is_deleted_later_is_reported_until_the_next_backup(site: Site) -> None:
    assert site.run("freshness").code == 0
    site.services.secrets.remove([bundle_key(CLUSTER, site.good, "n2")])
    report = check_freshness(site.services, copies=True, record=True)
    assert [(each.level, each.code) for each in report.clusters[0].findings] == [("refuse", "bundle_missing")]
    assert mentions(text_of(site.run("freshness")), "bundle of n2 was deleted", f"holdfast backup run {CLUSTER}")
    site.back_up()
    assert site.run("freshness").code == 0


def test_a_restore_ends_the_diagnosis_before_the_next_backup(site: Site) -> None:
    site.wipe()
    site.back_up()
    mark_restored(site.services, CLUSTER, site.good)
    shown = text_of(site.run("status"))
    assert "lost its data" not in shown
    assert "retention accept" not in shown
    assert f"holdfast backup run {CLUSTER}" in shown
    site.nodes.hold(OLD_UID, 1_000_002_000, configmaps=36, secrets=3)
    site.nodes.members, site.nodes.etcd_down = 3, frozenset()
    site.back_up()
    assert site.run("status").code == 0


def test_a_cluster_that_was_restored_manually_is_protected_again_at_once(site: Site) -> None:
    site.wipe()
    site.back_up()
    site.nodes.hold(OLD_UID, 2000, configmaps=36, secrets=3)
    assert "refused: cluster_healthy" in text_of(site.run("restore", "plan", CLUSTER, "latest"))


@pytest.mark.parametrize("has_catalogue", [True, False])
def test_refilling_a_wiped_cluster_does_not_hide_the_loss(site: Site, has_catalogue: bool) -> None:
    site.nodes.hold(NEW_UID, 900, configmaps=36, secrets=3)
    assert mentions(text_of(site.run("member", "status", CLUSTER)), "lost its data", NEWEST_SOUND)
    refilled = site.back_up()
    assert refilled.lost_data
    if not has_catalogue:
        site.services.remover.remove([each.key for each in site.services.reader.list(f"{CLUSTER}/catalog/")])
        assert mentions(text_of(site.run("status")), "new UID", site.restore_command)
        assert site.run("backup", "index", CLUSTER).code == 0
    assert mentions(text_of(site.run("status")), "new UID", site.restore_command)
    assert "unrecognized" not in text_of(site.run("backup", "list", CLUSTER))
    assert mentions(text_of(site.run("restore", "plan", CLUSTER, "latest")), "no check blocks it", f"from {site.good}")
    assert site.run("retention", "accept", CLUSTER, refilled.backup_id or "", "--confirm", CLUSTER).code == 0
    site.back_up()
    assert site.run("status").code == 0


@pytest.mark.parametrize("code", ["object_archived", "storage_access_denied"])
def test_an_old_backup_that_cannot_be_read_blocks_no_restore(
    site: Site, code: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    newer, read = site.back_up().backup_id or "", site.services.bucket.read

    def read_unless_old(key: str, *, start: int = 0, end: int | None = None) -> bytes:
        if key.startswith(f"{CLUSTER}/{site.good}/"):
            raise PermanentError(code, key)
        return read(key, start=start, end=end)

    monkeypatch.setattr(site.services.bucket, "read", read_unless_old)
    site.wipe()
    assert run_started_state(site.services, backup=newer).backup_id == newer


def test_a_mass_deletion_is_only_suspicious(site: Site) -> None:
    site.nodes.hold(OLD_UID, 2100, configmaps=2, secrets=0)
    assert site.back_up().lost_data is None
    (cluster,) = check_freshness(site.services).clusters
    assert (cluster.suspicious, cluster.lost_data) == (True, None)
    assert "refused: cluster_healthy" in text_of(site.run("restore", "plan", CLUSTER, "latest"))


def test_with_continuous_backup_the_command_restores_the_last_point_before_the_loss() -> None:
    cluster = logged_cluster()
    cluster.backup()
    cluster.put("/registry/configmaps/default/since")
    last_capture = cluster.capture()
    wiped = LoggedCluster(cluster.services)
    wiped.put("/registry/configmaps/default/new")
    wiped.start_timeline("restore")
    wiped.backup()
    wiped.capture()
    loss = check_freshness(cluster.services).clusters[0].lost_data
    assert loss
    assert (loss.command, loss.has_point) == (NEWEST_SOUND, True)
    assert abs(loss.after - last_capture.until) < timedelta(seconds=1)
    before, _, after = timeline_rows(offered_timeline(cluster.services, CLUSTER), None)
    assert ["after the loss of data" in row[3] for row in (before, after)] == [False, True]


def test_the_command_names_no_point_that_the_timeline_does_not_offer() -> None:
    cluster = logged_cluster()
    good = cluster.backup()
    cluster.capture()
    head = cluster.services.captures.get(CLUSTER)
    assert head
    cluster.put("/registry/configmaps/default/since")
    header = LogHeader(
        cluster_id=CLUSTER,
        timeline=head.timeline,
        etcd_cluster_id="cdf818194e3a8c32",
        etcd_version="3.5.16",
        after=head.revision,
        chain_before=head.chain,
        until=(now := cluster.services.clock()),
        polls=(Poll(revision=cluster.revision, started_at=now, finished_at=now),),
    )
    store_segment(cluster.services.bucket, header, cluster.history[-1:])  # by a capture that died before its head moved
    wiped = LoggedCluster(cluster.services)
    wiped.put("/registry/configmaps/default/new")
    wiped.start_timeline("restore")
    wiped.backup()
    loss = check_freshness(cluster.services).clusters[0].lost_data
    assert loss
    assert (loss.last_good, loss.has_point) == (good, False)


def test_the_api_verifies_the_newest_backup_as_the_command_line_does(site: Site) -> None:
    site.wipe()
    emptied = site.back_up().backup_id
    started = HttpApi(site.services).post(f"/clusters/{CLUSTER}/backups/latest/verification").value
    assert json.loads(site.services.executions.payloads[started["run_id"]])["verify"] == emptied


def test_the_chat_gives_the_diagnosis_once_and_each_newer_backup_a_line(site: Site) -> None:
    site.wipe()
    emptied = [str(site.back_up().backup_id) for _ in range(2)]
    run_started_state(site.services, backup=site.good)
    request_approval(site.services, run_of(site.services.runs.get(CLUSTER, RUN_NAME)), "token")
    blocks = run_message(site.services, CLUSTER, RUN_NAME)[0].blocks
    lines = [line for each in blocks if each["type"] == "section" for line in each["text"]["text"].splitlines()]
    assert sum("lost its data between" in line for line in lines) == 1
    assert [[each for each in emptied if each in line] for line in lines if "is newer" in line] == [
        emptied[1:],
        emptied[:1],
    ]


def source_of(site: Site) -> Source:
    old = site.services
    old.audit_trail = old.bucket
    reconcile(old, InstallationFacts())
    assert old.signing.key
    return Source("s3://old", old.bucket, old.secrets, trusted=(old.signing.key.public_key(),))


def test_an_interrupted_recovery_never_leaves_only_the_emptied_backup(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.wipe()
    emptied = site.back_up().backup_id
    new, source = MemoryServices(), source_of(site)
    plan, store = plan_recovery(new, source), new.bucket.put

    def fail_for_the_good_backup(key: str, body: bytes, **options: Any) -> None:
        if site.good in key:
            raise TransientError("storage_unavailable", "the test says so")
        store(key, body, **options)

    with monkeypatch.context() as patch:
        patch.setattr(new.bucket, "put", fail_for_the_good_backup)
        with pytest.raises(TransientError):
            recover(new, plan, source)
    assert not stored_backup_ids(new.reader, CLUSTER)
    recover(new, plan_recovery(new, source), source)
    assert stored_backup_ids(new.reader, CLUSTER) == {site.good, emptied}


def test_a_recovery_of_the_newest_backup_brings_the_one_before_a_fallen_revision(site: Site) -> None:
    site.nodes.hold(OLD_UID, site.nodes.revision - 100, configmaps=40, secrets=5)
    rewound = site.back_up().backup_id
    new, source = MemoryServices(clock=site.services.clock), source_of(site)
    recover(new, plan_recovery(new, source, newest=1), source)
    assert stored_backup_ids(new.reader, CLUSTER) == {site.good, rewound}
    assert "backup_revision_fell" in [each.code for each in check_freshness(new).clusters[0].findings]


def test_status_says_that_it_could_not_check_the_bundles(site: Site) -> None:
    key, objects = backup_key(CLUSTER, site.good, "manifest.json"), site.services.bucket.objects
    objects[key] = replace(objects[key], body=b"{")
    assert mentions(text_of(site.run("status")), site.good, f"holdfast backup verify {CLUSTER}")


def test_after_a_loss_status_checks_the_copy_of_the_good_backup_and_suggests_no_backup() -> None:
    site = site_with()
    site.wipe()
    site.back_up()
    copies = site.services.copy_bucket = MemoryBucket(clock=site.services.clock)
    copies.objects = {key: each for key, each in site.services.bucket.objects.items() if site.good not in key}
    site.services.clock.advance(timedelta(days=2))
    shown = text_of(site.run("status"))
    assert mentions(shown, site.restore_command, "backup_stale", f"{site.good}: there is no copy")
    assert "backup run" not in shown
