"""What a comparison finds against a member is stored beside a backup, and every later decision reads it."""

import json
import re
from datetime import timedelta
from functools import partial
from typing import Any

from builders.command_line import holdfast
from builders.fake_node_backups import CLUSTER, attach_transport, with_advancing_clock
from builders.fake_node_restores import RestorableNodes
from builders.fake_nodes import ETCD, nodes_spec
from builders.frames import framed_output
from builders.machine import BackupMachine
from builders.services import services_with
from holdfast.catalogue.assessment import find_latest, read_assessments
from holdfast.catalogue.catalog import load_manifest
from holdfast.fleet.status.freshness import check_freshness
from holdfast.fleet.status.rules.metrics import freshness_metrics
from holdfast.formats.node_output.sections import sections
from holdfast.models.backup import Manifest
from holdfast.models.command import Command, CommandResult


class Nodes(RestorableNodes):
    """`corrupt` and `infected` have other data, `mute` members return no hash, and `restarted` ones have none stored.

    `behind` has applied every entry, but skipped a write.
    """

    corrupt = infected = behind = ""
    mute: tuple[str, ...] = ()
    restarted: tuple[str, ...] = ()

    def program(self, node: str, command: Command) -> CommandResult:
        if not (revision := int(command.values.get("hash_revision", 0))):
            return super().program(node, command)
        if node == self.behind:
            return framed_output(ETCD, {"hash code": "1", "hash err": "mvcc: required revision is a future revision"})
        if node in self.mute:
            return framed_output(ETCD, {"hash code": "1", "hash err": "Error: context deadline exceeded"})
        digest = {"revision": revision, "hash": 1 + (node in (self.corrupt, self.infected)), "compact_revision": 200}
        return framed_output(ETCD, {"hash code": "0", "hash out": json.dumps([{"HashKV": digest}])})

    def _etcd(self, node: str) -> CommandResult:
        output = dict(sections(node, ETCD, super()._etcd(node)))
        if node == self.behind:
            lower = partial(re.sub, r'(?<="revision": )\d+', lambda revision: str(int(revision[0]) - 1))
            output = {name: lower(text) for name, text in output.items()}
        return framed_output(ETCD, output | {"compactions": "0" if node in self.restarted else "3"})


class Site:
    """A cluster of three nodes, of which n1 leads, with one backup that compared as equal."""

    def __init__(self, **fields: Any) -> None:
        self.services = services_with(nodes_spec(**fields))
        self.nodes = Nodes(self.services)
        attach_transport(self.nodes)
        self.first = self.back_up()

    def back_up(self) -> Manifest:
        services = self.services
        services.clock.advance(timedelta(hours=1))
        backup = with_advancing_clock(BackupMachine(services)).execute(CLUSTER, services.clock()).backup_id
        assert backup
        return load_manifest(services.reader, CLUSTER, backup)[0]

    def doubts(self) -> list[str]:
        """Return each backup's doubts, oldest first."""
        ranked = read_assessments(self.services.reader, CLUSTER, self.services.clock())
        return [" ".join(doubt.code for doubt in each.doubts) for each in reversed(ranked)]

    def latest(self) -> str:
        chosen = find_latest(self.services.reader, CLUSTER, self.services.clock()).chosen
        assert chosen
        return chosen.backup_id

    def alarm(self) -> str:
        """Return the text of the finding about the members, after checking that the metric and `status` agree."""
        report = check_freshness(self.services)
        text = "".join(each.text for each in report.clusters[0].findings if each.code == "members_unequal")
        assert next(freshness_metrics("prod", report))["MembersDiffer"] == bool(text)
        assert holdfast("status", services=self.services).code == bool(text)
        return text

    def lose_catalogue(self) -> None:
        self.services.remover.remove([info.key for info in self.services.reader.list(f"{CLUSTER}/catalog/")])


def test_the_doubt_reaches_back_to_the_members_last_equal_comparison() -> None:
    site = Site()
    site.nodes.corrupt = source = site.first.source.node
    site.nodes.mute = (source,)
    site.back_up()
    assert site.doubts() == ["", ""]
    site.nodes.mute = ()
    site.back_up()
    assert (site.doubts(), site.latest()) == (["", "outvoted", "outvoted"], site.first.backup_id)


def test_the_alarm_lasts_until_the_member_compares_as_equal() -> None:
    site = Site()
    site.nodes.corrupt = "n3"
    site.back_up()
    assert "a majority contradicts n3" in site.alarm()
    site.nodes.mute = ("n3",)
    site.back_up()
    assert site.alarm()
    site.nodes.corrupt, site.nodes.mute = "", ()
    site.back_up()
    assert (site.alarm(), site.doubts()) == ("", ["", "", "", ""])


def test_a_backup_that_no_majority_supports_is_disputed() -> None:
    site = Site()
    site.nodes.corrupt, site.nodes.mute = "n3", ("n1",)
    site.back_up()
    assert (site.doubts(), site.latest()) == (["", "disputed"], site.first.backup_id)
    assert "n2 and n3 differ" in site.alarm()
    site.nodes.mute = ()
    assert site.back_up().backup_id == site.latest()
    assert "a majority contradicts n3" in site.alarm()


def test_to_differ_from_an_outvoted_member_is_no_doubt() -> None:
    site = Site()
    site.nodes.corrupt = "n3"
    site.back_up()
    site.nodes.mute = ("n1",)
    assert site.back_up().backup_id == site.latest()


def test_a_member_that_joins_an_outvoted_one_gives_it_no_majority() -> None:
    site = Site()
    site.nodes.corrupt = "n1"
    site.back_up()
    site.nodes.infected = "n2"
    site.back_up()
    assert "a comparison contradicts n1 and n2" in site.alarm()
    assert site.back_up().source.node == "n3"
    verdict = holdfast("member", "status", CLUSTER, "-o", "json", services=site.services).value["members"]["verdict"]
    assert "restore the data on n3" in verdict["advice"]


def test_a_member_that_has_skipped_writes_is_outvoted_although_it_has_no_hash() -> None:
    site = Site()
    site.nodes.behind = "n1"
    site.back_up()
    assert "a majority contradicts n1" in site.alarm()


def test_no_acceptance_makes_an_outvoted_backup_the_latest() -> None:
    site = Site()
    site.nodes.corrupt = site.first.source.node
    outvoted = site.back_up().backup_id
    holdfast("retention", "accept", CLUSTER, outvoted, "--confirm", CLUSTER, services=site.services)
    assert site.latest() == site.first.backup_id


def test_neither_retention_nor_a_lost_catalogue_forgets_the_member() -> None:
    site = Site(retention={"keep_last": 1, "keep_at_least": 1})
    site.nodes.corrupt = corrupt = site.first.source.node
    site.back_up()
    site.nodes.mute = (corrupt,)
    for _ in range(3):
        assert site.back_up().source.node != corrupt
    site.lose_catalogue()
    assert corrupt in site.alarm()
    assert holdfast("backup", "index", CLUSTER, services=site.services).code == 0
    assert (corrupt in site.alarm(), site.doubts()) == (True, ["outvoted", ""])


def test_the_diagnosis_names_an_outvoted_member_that_it_cannot_compare() -> None:
    site = Site()
    site.nodes.corrupt = "n3"
    site.back_up()
    verdict = holdfast("member", "status", CLUSTER, "-o", "json", services=site.services).value["members"]["verdict"]
    assert (verdict["cause"], verdict["cure"]) == ("data_damaged", "replace_member")
    assert "n3" in verdict["commands"][0]["line"]


def test_a_backup_prefers_a_member_that_has_a_stored_hash() -> None:
    site = Site()
    site.nodes.restarted = ("n2", "n3")
    source = site.back_up().source
    assert (source.node, "n2 (has no stored hash)" in source.reason) == ("n1", True)
