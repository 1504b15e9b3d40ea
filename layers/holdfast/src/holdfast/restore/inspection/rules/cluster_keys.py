"""Decide whose keys the nodes hold: the certificate authority that workers trust, and the key of the pods' tokens."""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import PurePosixPath

from holdfast.catalogue.rules.chosen_backup import ChosenBackup, KeyComparison
from holdfast.models.node import NodeSurvey
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster


@dataclass(frozen=True)
class _Difference:
    """Each field is None if it is unknown."""

    authority: bool | None
    signing_key: bool | None


def compare_keys(observed: ObservedCluster, backup: ChosenBackup, later: ChosenBackup | None = None) -> KeyComparison:
    """Compare the nodes' keys with a backup's. `later` is the newest backup that has the nodes' files.

    Keys that differ count as rotated only on evidence that the same cluster has lived with them.
    """
    differences = {each.node: _difference(observed, each, backup) for each in observed.reported_surveys}
    nodes = tuple(node for node, each in differences.items() if each.authority or each.signing_key)
    holders = tuple(node for node, each in differences.items() if each.authority is False)
    if not nodes:
        return KeyComparison("same" if holders else "unknown", holders=holders)
    is_authority = any(differences[node].authority for node in nodes)
    uid = backup.cluster_uid
    live = {each.cluster_uid for each in observed.contents.values()} - {""}
    if (uid and live and uid not in live) or (is_authority and are_workers_silent(observed)):
        return KeyComparison("foreign", nodes, holders, is_authority)
    if are_workers_ready(observed) and uid in live:
        return KeyComparison("trusted", nodes, holders, is_authority)
    keeps_one = all(False in (differences[node].authority, differences[node].signing_key) for node in nodes)
    is_recorded = later is not None and _continues(later, backup) and compare_keys(observed, later).origin == "same"
    if is_recorded:
        return KeyComparison("trusted", nodes, holders, is_authority)
    return KeyComparison("rotated" if keeps_one or uid in live else "foreign", nodes, holders, is_authority)


def _continues(later: ChosenBackup, backup: ChosenBackup) -> bool:
    return later.manifest.backup_id > backup.manifest.backup_id and later.cluster_uid == backup.cluster_uid != ""


def _difference(observed: ObservedCluster, now: NodeSurvey, backup: ChosenBackup) -> _Difference:
    if now.inventory is None:
        return _Difference(None, None)
    recorded = [each.inventory for each in backup.surveys if each.inventory]
    authorities = {key for each in recorded for key in each.authorities}
    signing_keys = {key for each in recorded for key in each.signing_keys}
    if not authorities and backup.manifest.bundles and not backup.has_new_keys:
        return _difference_without_fingerprints(observed, now, backup)
    authorities.update(backup.verified.database.authorities if backup.verified else ())
    return _Difference(
        _differs(now.inventory.authorities, authorities), _differs(now.inventory.signing_keys, signing_keys)
    )


def _difference_without_fingerprints(observed: ObservedCluster, now: NodeSurvey, backup: ChosenBackup) -> _Difference:
    """Up to 0.7, a backup has only its authorities' second of expiry, and the size and time of its files."""
    facts, before = observed.facts.get(now.node), backup.survey_of(now.node)
    path = now.apiserver.ca if now.apiserver else None
    certificates = (each for bundle in backup.manifest.bundles for each in bundle.certificates if each.is_ca)
    present = (expiry for name, expiry in (facts.certificates if facts else ()) if name == path)
    authority = _differs(present, {int(each.not_after.timestamp()) for each in certificates})
    stamps = [_stamps(each, "sa.key") for each in (now, before)]
    return _Difference(authority, _differs(*stamps) if authority else None)


def _stamps(survey: NodeSurvey | None, name: str) -> set[str]:
    files = survey.inventory.files if survey and survey.inventory else {}
    return {stamp for path, stamp in files.items() if PurePosixPath(path).name == name}


def _differs[Key](present: Iterable[Key], known: set[Key]) -> bool | None:
    held = set(present)
    return known.isdisjoint(held) if held and known else None


def silent_workers(observed: ObservedCluster) -> tuple[int, int]:
    """Return how many workers are not Ready, and how many there are. Both are 0 if the API does not say."""
    state = next((each.health.cluster for each in observed.facts.values() if each.health and each.health.cluster), None)
    if state is None:
        return 0, 0
    servers = {each.node_name or each.hostname.lower() for each in observed.reported_surveys if each.apiserver}
    silent = next((each for each in state.conditions if each.type == "NotReady"), None)
    count = silent.count - len(servers.intersection(silent.nodes)) if silent else 0
    return count, max(0, state.nodes - max(len(servers), len(observed.member_list())))


def are_workers_silent(observed: ObservedCluster) -> bool:
    silent, workers = silent_workers(observed)
    return 0 < workers <= silent


def are_workers_ready(observed: ObservedCluster) -> bool:
    silent, workers = silent_workers(observed)
    return silent < workers
