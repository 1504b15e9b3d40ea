"""`holdfast cluster check` reports what would block a backup."""

import pytest

from builders.command_line import holdfast
from builders.etcd_facts import etcd_facts, member, status
from builders.fake_node_backups import attach_transport
from builders.fake_nodes import ETCD, FakeNodes, nodes_spec
from builders.frames import framed_output
from builders.services import services_with
from builders.specs import cluster_spec
from builders.stores import storage
from doubles.memory_etcd import FailsBefore
from doubles.memory_signing import MemorySigningKey
from holdfast.adapters.signing.base import Signing
from holdfast.adapters.storage.probing import healthy_facts
from holdfast.errors import PermanentError
from holdfast.models.command import CommandResult


class WithoutEtcd(FakeNodes):
    """Nodes without an etcd container. On the `hanging` nodes, etcd runs but never responds, as after data loss."""

    hanging: frozenset[str] = frozenset()

    def _etcd(self, node: str) -> CommandResult:
        if node in self.hanging:
            return framed_output(ETCD, {"problem": "", "status code": "1", "status err": "context deadline exceeded"})
        return framed_output(ETCD, {"problem": f"container no running container is named etcd on {node}"})


def test_healthy_cluster_is_shown_with_the_chosen_member() -> None:
    result = holdfast("cluster", "check", "prod-1", services=services_with())
    assert result.code == 0
    assert "a backup would be taken from https://" in result.stdout.splitlines()[-1]
    assert "MEMBER" in result.stdout


def test_ipv6_endpoints_are_shown_unchanged() -> None:
    """rich would treat the brackets as markup, and `:a:` as an emoji."""
    endpoints = [f"https://[2001:db8:a:{number}::11]:2379" for number in (1, 2, 3)]
    services = services_with(
        cluster_spec(transport={"kind": "etcd", "endpoints": endpoints, "credentials": "holdfast/x/etcd"})
    )
    services.member.facts_result = etcd_facts(
        *(status(at).model_copy(update={"endpoint": endpoint}) for at, endpoint in enumerate(endpoints, start=1)),
        members=tuple(
            member(at).model_copy(update={"client_urls": (endpoint,)}) for at, endpoint in enumerate(endpoints, start=1)
        ),
    )
    lines = holdfast("cluster", "check", "prod-1", services=services).stdout.splitlines()
    assert [line.split()[0] for line in lines[1:4]] == endpoints
    assert f"a backup would be taken from {endpoints[1]}: " in lines[-1]


def test_check_changes_nothing() -> None:
    services = services_with()
    holdfast("cluster", "check", "prod-1", services=services)
    assert services.bucket.objects == {}
    assert services.leases.holder("prod-1") is None
    assert services.runs.list("prod-1", 10) == []


def test_a_finding_has_its_code_and_its_hint() -> None:
    result = holdfast("cluster", "check", "prod-1", services=services_with())
    assert "no_secrets_bundle" in result.stdout
    assert "Keep them elsewhere" in result.stdout


def test_refusal_exits_with_3_and_gives_the_reason() -> None:
    services = services_with()
    services.member.facts_result = etcd_facts(status(1, is_learner=True))
    result = holdfast("cluster", "check", "prod-1", "-o", "json", services=services)
    assert result.code == 3
    assert result.value["check"]["choice"] is None
    assert "only_learners_answer" in [finding["code"] for finding in result.value["check"]["findings"]]


def test_unreachable_cluster_is_an_error_with_the_reason() -> None:
    services = services_with()
    services.member.facts_result = PermanentError("etcd_untrusted", "foreign certificate")
    result = holdfast("cluster", "check", "prod-1", services=services)
    assert result.code == 1
    assert "error[etcd_untrusted]" in result.stderr


@pytest.mark.parametrize(("hanging", "told"), [((), "is not running"), (("n1",), "does not respond")])
def test_reachable_nodes_without_etcd_suggest_a_restore(hanging: tuple[str, ...], told: str) -> None:
    services = services_with(nodes_spec())
    nodes = WithoutEtcd(services)
    nodes.hanging = frozenset(hanging)
    attach_transport(nodes, polls=0)
    result = holdfast("cluster", "check", "prod-1", services=services)
    assert result.code == 1
    assert f"etcd {told} on any node" in result.stderr
    assert "holdfast restore plan prod-1" in result.stderr


def test_member_that_reports_its_status_but_sends_no_snapshot_is_refused() -> None:
    services = services_with()
    services.member.fault = FailsBefore(PermanentError("etcd_permission_denied", "permission denied", hint="be root"))
    result = holdfast("cluster", "check", "prod-1", services=services)
    assert result.code == 3
    assert "be root" in result.stdout
    assert result.stdout.splitlines()[-1] == "a backup would be refused: etcd_permission_denied"


def test_unusable_signing_key_is_reported() -> None:
    for state in ("Disabled", "PendingDeletion"):
        services = services_with()
        key = MemorySigningKey()
        services.signing = Signing(key)
        key.state = state
        result = holdfast("cluster", "check", "prod-1", services=services)
        assert result.code == 3
        assert "signing_key_unusable" in result.stdout
        assert state in result.stdout


def test_missing_signing_key_is_reported_but_does_not_block_backups() -> None:
    services = services_with()
    services.signing = Signing()
    result = holdfast("cluster", "check", "prod-1", services=services)
    assert result.code == 0
    assert "signing_key_missing" in result.stdout


def test_unsuitable_store_is_reported_with_the_setting_to_change() -> None:
    services = services_with()
    services.store_probe.facts["snapshots"] = healthy_facts("snapshots").model_copy(update={"checksums": "off"})
    result = holdfast("cluster", "check", "prod-1", services=services)
    assert result.code == 3
    assert "store_checksums_missing" in result.stdout
    assert "checksums: none" in result.stdout


def test_clusters_own_store_is_checked_and_the_secrets_store_only_if_needed() -> None:
    own = storage(bucket="away", secrets_bucket="away-2")
    through_nodes = {"kind": "ssm", "nodes": [{"name": "a", "instance": "i-0123456789abcdef0"}]}
    polled = []
    for changes in ({}, {"storage": own.model_dump()}, {"transport": through_nodes}):
        services = services_with(cluster_spec(**changes))
        holdfast("cluster", "check", "prod-1", services=services)
        polled.append([(spec.bucket, side) for _, spec, side in services.store_probe.calls])
    assert polled == [[(None, "snapshots")], [("away", "snapshots")], [(None, "snapshots"), (None, "secrets")]]


def test_secrets_store_is_checked_for_the_k3s_token_even_without_node_access() -> None:
    services = services_with(cluster_spec(driver="k3s"))
    holdfast("cluster", "check", "prod-1", services=services)
    assert [side for _, _, side in services.store_probe.calls] == ["snapshots", "secrets"]


def test_locks_are_refused_if_the_bucket_does_not_support_them() -> None:
    for lock, code in (({"mode": "governance", "days": 7}, 3), (None, 0)):
        services = services_with(cluster_spec(lock=lock))
        services.store_probe.facts["snapshots"] = healthy_facts("snapshots").model_copy(update={"object_lock": "off"})
        result = holdfast("cluster", "check", "prod-1", services=services)
        assert result.code == code
        assert ("store_lock_missing" in result.stdout) == (lock is not None)
