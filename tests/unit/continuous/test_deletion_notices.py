"""The notice of a mass deletion: sent once, with a command that works, and never at the cost of a capture."""

import json
import re
import shlex
from contextlib import suppress
from typing import Any

import pytest

from builders.command_line import holdfast
from builders.continuous_log import CLUSTER, LoggedCluster
from builders.live_cluster import live_cluster
from builders.logged_objects import ENCRYPTED, TERMINATING, LoggedObjects
from builders.messages import mentions
from builders.object_restores import stored_object
from builders.services import services_with
from builders.specs import cluster_spec
from holdfast.continuous.capture import capture_once
from holdfast.continuous.deletion_notices import send_notices
from holdfast.errors import TransientError
from holdfast.models.continuous import CaptureState

RBAC = "rbac.authorization.k8s.io/v1"
OUTAGE = TransientError("notify_unavailable", "the service is unavailable")


class Site(LoggedObjects):
    def capture(self, times: int = 1, seconds: int = 60) -> CaptureState:
        for _ in range(times):
            self.wait(seconds)
            state = capture_once(self.cluster.services, CLUSTER, start_backup=False)
        return state

    def delete_maps(self, namespace: str, numbers: range) -> None:
        for number in numbers:
            self.delete(f"configmaps/{namespace}/c{number}")

    @property
    def notices(self) -> list[str]:
        return [each.text for each in self.cluster.services.notifier.deletions]

    def paste(self, notice: str) -> set[str]:
        """Run the notice's commands against a cluster that has lost everything, and return what they would create."""
        services = self.cluster.services
        server = live_cluster(services, [])
        server.kinds |= {("v1", "ConfigMap"): True, ("v1", "Secret"): True, (RBAC, "ClusterRole"): False}
        commands = [shlex.split(line)[1:] for line in notice.splitlines() if line.startswith("    holdfast ")]
        results = [holdfast(*each, "--dry-run", "-v", services=services) for each in commands]
        assert [each.code for each in results] == [0] * len(commands), [each.stderr for each in results]
        return {name for each in results for name in re.findall(r"(?m)^create +(\S+)", each.stdout)}


def new_site(notice_deletions: Any = True, maps: int = 30) -> Site:
    """Return a cluster with the namespaces shop and blog, which each have this many ConfigMaps."""
    spec = cluster_spec(continuous={"notice_deletions": notice_deletions})
    site = Site(LoggedCluster(services_with(spec)))
    site.cluster.services.member.events = site.cluster.history
    for namespace in ("kube-system", "shop", "blog"):
        site.put(f"namespaces/{namespace}", "Namespace")
    for namespace in ("shop", "blog"):
        for number in range(maps):
            site.put(f"configmaps/{namespace}/c{number}", "ConfigMap")
    site.put("secrets/shop/hidden-name", "Secret", data={"password": "c3dvcmRmaXNo"})
    site.capture()
    site.cluster.backup()
    site.capture()
    return site


def delete_shop(site: Site) -> None:
    site.put("namespaces/shop", "Namespace", TERMINATING)
    site.delete_maps("shop", range(30))
    site.delete("secrets/shop/hidden-name")
    site.delete("namespaces/shop")


def test_a_namespace_that_takes_long_to_go_gets_one_notice_whose_command_brings_it_back() -> None:
    site = new_site()
    site.delete_maps("blog", range(1))
    requested = site.put("namespaces/shop", "Namespace", TERMINATING)
    site.delete("secrets/shop/hidden-name")
    for first in range(0, 30, 3):
        site.capture()
        site.delete_maps("shop", range(first, first + 3))
        site.put("namespaces/shop", "Namespace", TERMINATING, status={"conditions": [{"type": "ContentRemaining"}]})
    site.delete("namespaces/shop")
    site.capture(5)

    (notice,) = site.notices
    assert mentions(notice, "namespace shop", "deleted")
    assert f"-n shop --revision {requested - 1} " in notice
    assert not any(each in notice for each in ("hidden-name", "c3dvcmRmaXNo", "blog"))
    assert not site.cluster.services.executions.payloads, "nothing is restored"
    assert site.paste(notice) == {"Namespace/shop", "Secret/hidden-name", *(f"ConfigMap/c{each}" for each in range(30))}


@pytest.mark.parametrize("seconds", [10, 60])
def test_deletions_add_up_over_captures_and_namespaces(seconds: int) -> None:
    site = new_site({"objects": 40})
    role = stored_object(RBAC, "ClusterRole", "reader", namespace="")
    site.cluster.put("/registry/clusterroles/reader", json.dumps(role).encode())
    before = site.cluster.revision
    site.delete_maps("shop", range(30))
    site.capture(seconds=seconds)
    site.delete_maps("blog", range(15))
    site.capture(seconds=seconds)
    site.delete_maps("blog", range(15, 30))
    site.delete("clusterroles/reader")
    site.capture(10, seconds)

    (notice,) = site.notices
    assert all(each in notice for each in ("61 objects", "ConfigMap (60)", f"-n blog,shop --revision {before} "))
    assert "ClusterRole/reader" in site.paste(notice)


def test_cluster_scoped_objects_that_go_with_a_namespace_are_in_its_notice() -> None:
    site = new_site()
    for name in ("earlier", "before", "after"):
        role = stored_object(RBAC, "ClusterRole", name, namespace="")
        site.cluster.put(f"/registry/clusterroles/{name}", json.dumps(role).encode())
    site.delete("clusterroles/earlier")
    site.capture(3)
    site.delete("clusterroles/before")
    last = site.put("configmaps/shop/last", "ConfigMap")
    delete_shop(site)
    site.delete("clusterroles/after")
    site.capture(3)

    (notice,) = site.notices
    assert all(each in notice for each in ("ClusterRole (2)", f"-n shop --revision {last} "))
    assert {each for each in site.paste(notice) if "Role" in each} == {"ClusterRole/before", "ClusterRole/after"}


def test_a_deletion_that_does_not_stop_is_reported_in_time_and_only_once() -> None:
    site = new_site({"objects": 20}, maps=200)
    counts = []
    for first in range(0, 200, 20):
        site.delete_maps("shop", range(first, first + 20))
        site.capture()
        counts.append(len(site.notices))
    site.capture(3)

    assert (counts[2], len(site.notices)) == (1, 1)
    assert site.paste(site.notices[0]) >= {f"ConfigMap/c{each}" for each in range(200)}
    site.delete_maps("blog", range(20))
    site.capture(2)
    assert len(site.notices) == 2


def test_routine_and_slow_deletions_get_no_notice() -> None:
    site = new_site({"objects": 20})
    for number in range(30):
        for pod in range(30):
            site.put(f"pods/shop/p{pod}", "Pod")
            site.delete(f"pods/shop/p{pod}")
        site.delete_maps("shop", range(number, number + 1))
        site.capture()

    assert site.notices == []


def test_an_encrypted_namespace_is_noticed_by_its_removal_and_the_command_decrypts() -> None:
    site = new_site()
    requested = site.cluster.put("/registry/namespaces/shop", ENCRYPTED)
    site.delete_maps("shop", range(30))
    site.delete("namespaces/shop")
    site.capture(3)

    (notice,) = site.notices
    assert f"-n shop --revision {requested} --decrypt" in notice


def test_a_namespace_that_is_restored_and_deleted_again_gets_another_notice() -> None:
    site = new_site()
    delete_shop(site)
    site.capture(2)
    site.put("namespaces/shop", "Namespace")
    site.put("namespaces/shop", "Namespace", TERMINATING)
    site.capture(2)

    assert len(site.notices) == 2


@pytest.mark.parametrize("failing_capture", [0, 1])
def test_a_repeated_capture_sends_one_notice(failing_capture: int) -> None:
    site = new_site()
    delete_shop(site)
    for number in range(5):
        if number == failing_capture:
            site.cluster.services.captures.fail("advance", TransientError("state_unavailable", "killed"))
        with suppress(TransientError):
            site.capture()

    (notice,) = site.notices
    assert "31 objects" in notice


def test_a_failed_notice_fails_no_capture_and_only_one_of_two_captures_sends_it_later() -> None:
    site = new_site()
    services = site.cluster.services
    services.notifier.fail("publish_deletion", OUTAGE)
    delete_shop(site)
    state = site.capture(2)
    assert (site.notices, state.revision, state.error_code) == ([], site.cluster.revision, "")

    site.wait(60)
    send_notices(services, state)
    send_notices(services, state)
    site.capture(5)

    assert len(site.notices) == 1


def test_a_notice_survives_a_gap_in_the_log() -> None:
    site = new_site()
    delete_shop(site)
    before = site.capture()
    site.put("configmaps/blog/c0", "ConfigMap")
    site.cluster.services.member.compact_revision = site.put("configmaps/blog/c0", "ConfigMap")

    assert site.capture().timeline != before.timeline
    assert len(site.notices) == 1


def test_state_and_notice_stay_small_however_much_is_deleted() -> None:
    site = new_site()
    names = [f"team-{number}-{'x' * 50}" for number in range(1000)]
    for name in names:
        site.put(f"namespaces/{name}", "Namespace")
        site.put(f"configmaps/{name}/c0", "ConfigMap")
    site.put("configmaps/a;b $(id)/c0", "ConfigMap")
    site.capture()
    for name in names:
        site.put(f"namespaces/{name}", "Namespace", TERMINATING)
        site.delete_maps(name, range(1))
    site.delete_maps("a;b $(id)", range(1))

    assert len(site.capture().model_dump_json()) < 100_000
    site.capture()
    (notice,) = site.notices
    assert (len(notice) < 2900, "$(id)" in notice) == (True, False)
    assert all(each in notice for each in ("at least 300 namespaces", "1000 objects", "-A --revision"))


def test_without_the_setting_nothing_is_counted_or_stored() -> None:
    site = new_site("off")
    delete_shop(site)

    assert "deletions" not in site.capture(3).model_dump()
    assert "notice" not in site.cluster.services.clusters.get(CLUSTER).model_dump_json()
    assert site.notices == []
