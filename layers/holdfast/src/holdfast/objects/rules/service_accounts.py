"""The ServiceAccounts with which Holdfast backs up and restores a cluster through its API.

Backups list Secrets, so their token can read every token that is kept in one. The token for restores is therefore
requested when it is needed, and expires.
"""

from holdfast.objects.rules.manifest import SERVICE_ACCOUNT_TOKEN, Object
from holdfast.objects.rules.provider import HOLDFAST_NAMESPACE, MANAGED_BY

BACKUP_ACCOUNT, RESTORE_ACCOUNT = "holdfast-backup", "holdfast-restore"
_RBAC = "rbac.authorization.k8s.io"


def backup_objects() -> list[Object]:
    """Return an account that may only list, and a Secret of the same name for its token."""
    token = _object("v1", "Secret", BACKUP_ACCOUNT, HOLDFAST_NAMESPACE, type=SERVICE_ACCOUNT_TOKEN)
    token["metadata"]["annotations"] = {"kubernetes.io/service-account.name": BACKUP_ACCOUNT}
    rules = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["list"]}]
    role = _object(f"{_RBAC}/v1", "ClusterRole", BACKUP_ACCOUNT, rules=rules)
    return [role, *_account(BACKUP_ACCOUNT, BACKUP_ACCOUNT), token]


def restore_objects() -> list[Object]:
    """Return an account that may do anything: Kubernetes lets it restore only the roles whose permissions it has."""
    return _account(RESTORE_ACCOUNT, "cluster-admin")


def _account(name: str, role: str) -> list[Object]:
    subjects = [{"kind": "ServiceAccount", "namespace": HOLDFAST_NAMESPACE, "name": name}]
    reference = {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role}
    return [
        _object("v1", "Namespace", HOLDFAST_NAMESPACE),
        _object("v1", "ServiceAccount", name, HOLDFAST_NAMESPACE, automountServiceAccountToken=False),
        _object(f"{_RBAC}/v1", "ClusterRoleBinding", name, subjects=subjects, roleRef=reference),
    ]


def _object(api_version: str, kind: str, name: str, namespace: str = "", **fields: object) -> Object:
    metadata = {"name": name, "labels": {MANAGED_BY: "holdfast"}} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}
