"""Check that the restored cluster will have keys that its workers and pods trust."""

from collections.abc import Iterator

from holdfast.catalogue.rules.chosen_backup import ChosenBackup, KeyComparison
from holdfast.common.text.name_lists import join_all
from holdfast.models.plan import Finding, info, refuse, warn
from holdfast.models.restore import ChangeRequest
from holdfast.restore.execution.rules.restore_nodes import FILE_RESTORING_MODES
from holdfast.restore.inspection.rules.cluster_keys import compare_keys
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

# A plan that has this finding restores the cluster under keys that the workers do not trust.
KEYS_DIFFER = "cluster_keys_differ"
KEYS_RESTORED = "cluster_keys_restored"
_CONSEQUENCES = (
    "every worker must join again, pods that call the API must restart, and all existing kubeconfigs and service "
    "account tokens stop working"
)


def check_cluster_keys(backup: ChosenBackup, request: ChangeRequest) -> Iterator[Finding]:
    keys, brings_files = backup.keys, request.mode in FILE_RESTORING_MODES
    if keys is None:
        return
    if brings_files and backup.has_new_keys:
        yield _new_keys(backup, keys, request)
    elif brings_files and backup.manifest.bundles and not backup.keeps_files:
        yield from _replaced_keys(keys, request)
    elif keys.origin == "foreign":
        text = f"{_subject(keys)} another cluster's, and would stay: {_CONSEQUENCES}"
        cure = "To put the backup's keys back, use --mode full." if backup.has_keys else import_with_keys(backup)
        yield refuse(KEYS_DIFFER, text, f"{cure} {_accept(backup, request)}")
    elif keys.nodes:
        hint = "Credentials that only the old key has signed, such as tokens in restored Secrets, may no longer work."
        yield info(KEYS_RESTORED, f"{_subject(keys)} newer than the backup's, and stays", hint)


def check_joining_keys(observed: ObservedCluster, backup: ChosenBackup, node: str) -> Iterator[Finding]:
    """Refuse to give a member the files of an import that is from another cluster."""
    others = [each for each in compare_keys(observed, backup).nodes if each != node]
    survey = observed.survey_of(node)
    if backup.manifest.imported and others and survey and (survey.topology == "none" or survey.missing):
        text = f"{node} needs files, but the import {backup.manifest.backup_id} has other keys than {join_all(others)}"
        yield refuse(
            "bundle_missing", text, f"Take a backup first: holdfast backup run {backup.manifest.cluster_id} --wait"
        )


def _subject(keys: KeyComparison) -> str:
    name = "certificate authority" if keys.is_authority else "service account key"
    return f"the {name} on {join_all(keys.nodes)} is"


def _new_keys(backup: ChosenBackup, keys: KeyComparison, request: ChangeRequest) -> Finding:
    if keys.holders:
        text = f"the backup has new keys, but the cluster's own are still on {join_all(keys.holders)}"
        return refuse("bundle_missing", text, import_with_keys(backup))
    text = f"the cluster's keys are lost, so it gets a new certificate authority: {_CONSEQUENCES}"
    return refuse(KEYS_DIFFER, text, _accept(backup, request))


def _replaced_keys(keys: KeyComparison, request: ChangeRequest) -> Iterator[Finding]:
    if keys.origin == "trusted" and keys.is_authority:
        text = (
            f"the certificate authority on {join_all(keys.nodes)} was rotated after the backup. This restore would put "
            f"the old one back: {_CONSEQUENCES}"
        )
        hint = f"To keep it, use --mode etcd or a newer backup. To accept that: --allow {KEYS_DIFFER}."
        yield refuse(KEYS_DIFFER, text, hint)
    elif keys.origin == "foreign":
        text = f"{_subject(keys)} not the backup's, so the run puts the backup's keys and settings back"
        hint = f"If you changed the keys on purpose, keep them with --mode etcd --allow {KEYS_DIFFER}."
        yield warn(KEYS_RESTORED, text, "" if request.mode == "new-hosts" else hint)


def import_with_keys(backup: ChosenBackup) -> str:
    """Return the hint for a backup that lacks the cluster's keys."""
    manifest = backup.manifest
    if manifest.imported and backup.surveys:
        command = f"holdfast backup import {manifest.cluster_id} FILE --with FOLDER --wait"
        return f"If you have a copy of /etc/kubernetes/pki, import it with {manifest.source.own_snapshot}: {command}."
    return (
        "If you have the cluster's ca.crt, ca.key, sa.key and sa.pub, put them into /etc/kubernetes/pki on a blank "
        "machine, run `kubeadm init` with the cluster's settings, and restore onto that."
    )


def _accept(backup: ChosenBackup, request: ChangeRequest) -> str:
    mode = {"new-hosts": " --new-hosts", "etcd": ""}.get(request.mode, f" --mode {request.mode}")
    overrides = "".join(f" --allow {each}" for each in dict.fromkeys((*request.allow, KEYS_DIFFER)))
    source = "" if backup.source else f" {backup.manifest.backup_id}"
    return f"To accept that: holdfast restore run {request.cluster}{source}{mode}{overrides} --wait"
