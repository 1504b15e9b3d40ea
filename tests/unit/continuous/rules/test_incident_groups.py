"""Which deletions and overwrites form one incident."""

import random
from collections import Counter
from datetime import timedelta

from builders.services import START
from holdfast.continuous.rules.bursts import PAUSE, Removal
from holdfast.continuous.rules.changes import Change, ChangeList, Traits, ties_of
from holdfast.continuous.rules.incidents import Incidents
from holdfast.formats.kubernetes.etcd_key import ParsedKey


def change(key: ParsedKey, *, revision: int, after: timedelta, born: int = 1) -> Change:
    return Change(Removal(revision, key, START + after, START + after), born)


def settings(name: str) -> ParsedKey:
    return ParsedKey("configmaps", "shop", name)


def test_a_deletion_in_a_recreated_namespace_is_an_incident_of_its_own() -> None:
    namespace = change(ParsedKey("namespaces", "", "shop"), revision=100, after=timedelta())
    later = change(settings("prices"), revision=300, after=timedelta(hours=1), born=200)

    incidents = Incidents(ChangeList(deletions=[namespace, later])).deletions()

    assert [each.changes for each in incidents] == [(later,), (namespace,)]


def test_a_slow_apply_is_one_incident_as_long_as_it_never_pauses() -> None:
    writes = [change(settings(name), revision=100 + n, after=n * PAUSE * 0.8) for n, name in enumerate("abcd")]
    after_a_pause = change(settings("e"), revision=200, after=10 * PAUSE)

    incidents = Incidents(ChangeList(overwrites=[*writes, after_a_pause])).overwrites()

    assert [each.changes for each in incidents] == [(after_a_pause,), tuple(writes)]


def test_unrelated_overwrites_are_incidents_of_their_own_even_between_related_ones() -> None:
    writes = []
    for number, (name, field) in enumerate(
        (("coredns", "Corefile"), ("kubeadm-config", "Cluster"), ("dns", "Corefile"))
    ):
        writes.append(change(settings(name), revision=100 + number, after=timedelta()))
        writes[-1].ties = ties_of({"data": {field: "old"}}, {"data": {field: "new"}})

    incidents = Incidents(ChangeList(overwrites=writes)).overwrites()

    assert [each.changes for each in incidents] == [(writes[1],), (writes[0], writes[2])]


def deletion_of_everything(seed: int) -> list[Change]:
    """Return what `kubectl delete all --all` leaves in the log, while controllers recreate and collect objects."""
    chance, changes, after = random.Random(seed), list[Change](), timedelta()
    for number in range(chance.randint(3, 9)):
        after += timedelta(seconds=chance.choice((0, 0, 1, 6, 12)))
        revision, resource = 100 + 10 * number, chance.choice(("pods", "services", "deployments", "endpoints"))
        born = revision - 5 - 10 * chance.randint(0, number) if chance.random() < 0.3 else 1
        traits = Traits(f"uid-{number}", (f"uid-{chance.randint(0, 9)}",), is_disposable=resource == "pods")
        write = Removal(
            revision, ParsedKey(resource, "shop", f"name{chance.choice('abc')}"), START + after, START + after
        )
        changes.append(Change(write, born, traits))
    return changes


def test_no_deletion_is_listed_twice() -> None:
    for seed in range(500):
        deletions = deletion_of_everything(seed)

        listed = Counter(
            each
            for found in Incidents(ChangeList(deletions=deletions)).distinct_deletions(20)
            for each in found.changes
        )

        assert max(listed.values(), default=1) == 1, seed
        assert {each for each in deletions if not each.traits.is_disposable and each.born == 1} <= set(listed), seed
