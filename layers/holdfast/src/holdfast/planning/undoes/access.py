"""Access that was revoked since the backup, and that a restore grants again.

A deletion is not always a revocation. An application's accounts and bindings are deleted with it, and getting them back
is often the purpose of the restore. Those, and Kubernetes' own, are never deleted again.
"""

import base64
from collections.abc import Iterator
from datetime import datetime
from functools import cache
from itertools import product
from typing import NamedTuple

from holdfast.planning.object_restore.manifest import Object, dig
from holdfast.planning.object_restore.workloads import entries
from holdfast.planning.text.name_lists import join_first
from holdfast.planning.undoes.changes import ApiWrite, Changes, Effect, ObjectChange, distinct

BINDINGS, ROLES = ("clusterrolebindings", "rolebindings"), ("clusterroles", "roles")
REVOKED, RETURNS = "access_regained", "access_returns"
_SYSTEM_PREFIXES = ("system:", "kubeadm:")
_ACCOUNT_TOKEN, _BOOTSTRAP_TOKEN = "kubernetes.io/service-account-token", "bootstrap.kubernetes.io/token"
_ADMIN = "cluster-admin"


class _Grant(NamedTuple):
    """A role, in a namespace or in all (""), for one subject."""

    scope: str
    role_kind: str
    role: str
    kind: str
    namespace: str
    name: str

    @property
    def subject(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}" if self.namespace else f"{self.kind} {self.name}"


class _Permission(NamedTuple):
    verb: str
    group: str
    resource: str
    name: str  # "" for all

    def __str__(self) -> str:
        return " ".join(filter(None, (self.verb, self.resource, self.name)))


class Revocations:
    """The rules for accounts, bindings, roles and tokens, which depend on each other."""

    def __init__(self, changes: Changes) -> None:
        self._changes = changes
        self._granted = cache(self._present_grants)
        self._uninstalled = cache(self._roles_of_deleted_applications)

    def binding(self, change: ObjectChange) -> Iterator[Effect]:
        lost = self._lost_grants(change)
        if not lost or change.key.namespace in self._changes.deleted_namespaces:
            return
        who, role = join_first(distinct(each.subject for each in lost), 3), lost[0].role
        scope = f" in {change.key.namespace}" if change.key.namespace else ""
        text = f"{who} {'regains' if len(lost) == 1 else 'regain'} {role}{scope} through {change.label}"
        pairs = zip(entries(change.before, "subjects"), _grants(change, change.before), strict=True)
        kept = [subject for subject, grant in pairs if grant not in lost]
        is_whole = not kept or change.is_deleted
        write, command = _deletion(change) if is_whole else self._patch(change, {"subjects": kept})
        is_system = _is_system(change) and (is_whole or any(each.name.startswith(_SYSTEM_PREFIXES) for each in lost))
        if not is_system and not self._went_with_application(change):
            yield Effect(REVOKED, text, f"Revoke it again: {command}", (write,))
        elif role == _ADMIN and not is_system:
            yield Effect(REVOKED, f"{text}, with its application", f"If that is not wanted: {command}")
        else:
            yield Effect(RETURNS, change.label, f"If that is not wanted: {command}")

    def role(self, change: ObjectChange) -> Iterator[Effect]:
        # Upgrades change the system's roles, and a controller fills in the aggregated ones.
        is_managed = _is_system(change) or change.before.get("aggregationRule") or _is_owned(change)
        if is_managed or change.key.namespace in self._changes.deleted_namespaces:
            return
        rules = [] if change.is_deleted else entries(change.after, "rules")
        if rules == entries(change.before, "rules") or not (change.after or change.is_deleted):
            return
        remaining = set(_permissions(rules))
        lost = [each for each in _permissions(entries(change.before, "rules")) if not _is_covered(each, remaining)]
        if not lost or (change.is_deleted and (change.key.namespace, change.key.name) in self._uninstalled()):
            return
        write, command = _deletion(change) if change.is_deleted else self._patch(change, {"rules": rules})
        text = f"{change.label} allows again: {join_first(distinct(map(str, lost)), 3)}"
        yield Effect(REVOKED, text, f"Revoke it again: {command}", (write,))

    def account(self, change: ObjectChange) -> Iterator[Effect]:
        _, namespace, name = change.key
        if not (change.is_deleted or change.is_recreated) or namespace in self._changes.deleted_namespaces:
            return
        write, command = _deletion(change)
        text = f"the tokens of {change.label} work again"
        if _is_owned(change) or self._is_application_account(namespace, name):
            yield Effect(RETURNS, change.label, f"If that is not wanted: {command}")
        elif change.is_deleted:
            yield Effect(REVOKED, text, f"Revoke them again: {command}", (write,))
        else:  # a token names its account's UID
            metadata = {each: dig(change.after, "metadata", each) for each in ("name", "labels", "annotations")}
            fields = {each: change.after.get(each) for each in ("automountServiceAccountToken", "imagePullSecrets")}
            creation = ApiWrite.of("POST", change.collection_path, {"metadata": metadata} | fields)
            command = f"{change.kubectl('get', '-o', 'json')} | kubectl replace --force -f -"
            yield Effect(REVOKED, text, f"Revoke them again: {command}", (write, creation))

    def token(self, change: ObjectChange) -> Iterator[Effect]:
        namespace, before = change.key.namespace, change.before
        if not (change.is_deleted or change.is_recreated) or namespace in self._changes.deleted_namespaces:
            return
        if before.get("type") == _ACCOUNT_TOKEN:
            name = str(dig(before, "metadata", "annotations", "kubernetes.io/service-account.name"))
            account = self._changes.find("serviceaccounts", namespace, name)
            if account and (account.is_deleted or account.is_recreated):  # its tokens share its fate
                return
            text = f"the token in {change.label} works again as ServiceAccount {name}"
        elif before.get("type") == _BOOTSTRAP_TOKEN and not _has_expired(before, self._changes.now):
            text = f"the bootstrap token in {change.label} lets nodes join again"
        else:
            return
        write, command = _deletion(change)
        yield Effect(REVOKED, text, f"Revoke it again: {command}", (write,))

    def _lost_grants(self, change: ObjectChange) -> list[_Grant]:
        """Return the grants that no binding gives any more. A binding that was only renamed loses none."""
        if not change.before or not (change.after or change.is_deleted):
            return []
        return [each for each in _grants(change, change.before) if each not in self._granted()]

    def _present_grants(self) -> frozenset[_Grant]:
        bindings = (each for each in self._changes.of(*BINDINGS) if not each.is_deleted)
        return frozenset(grant for each in bindings for grant in _grants(each, each.after))

    def _went_with_application(self, binding: ObjectChange) -> bool:
        return (_is_owned(binding) and binding.is_deleted) or all(
            each.kind == "ServiceAccount" and self._is_application_account(each.namespace, each.name)
            for each in self._lost_grants(binding)
        )

    def _is_application_account(self, namespace: str, name: str) -> bool:
        changes = self._changes
        return namespace in changes.deleted_namespaces or (namespace, name) in changes.accounts_of_deleted_workloads

    def _roles_of_deleted_applications(self) -> frozenset[tuple[str, str]]:
        bindings = (each for each in self._changes.of(*BINDINGS) if self._went_with_application(each))
        grants = (grant for each in bindings for grant in self._lost_grants(each))
        return frozenset((each.scope if each.role_kind == "Role" else "", each.role) for each in grants)

    def _patch(self, change: ObjectChange, patch: Object) -> tuple[ApiWrite, str]:
        command = change.patch_command(patch) or change.restore_command(self._changes.present, "--overwrite")
        return ApiWrite.of("PATCH", change.path, patch), command


def _deletion(change: ObjectChange) -> tuple[ApiWrite, str]:
    """Delete only the backup's object, so that a repeated step spares one that was created meanwhile."""
    options = {"preconditions": {"uid": dig(change.before, "metadata", "uid")}}
    return ApiWrite.of("DELETE", change.path, options), change.kubectl("delete")


def _grants(change: ObjectChange, binding: Object) -> Iterator[_Grant]:
    scope, role_kind, role = change.key.namespace, dig(binding, "roleRef", "kind"), dig(binding, "roleRef", "name")
    for each in entries(binding, "subjects"):
        namespace = (each.get("namespace") or scope) if each.get("kind") == "ServiceAccount" else ""
        yield _Grant(scope, str(role_kind), str(role), str(each.get("kind")), str(namespace), str(each.get("name")))


def _permissions(rules: list[Object]) -> Iterator[_Permission]:
    for rule in rules:
        verbs, names = rule.get("verbs") or (), rule.get("resourceNames") or ("",)
        on_resources = product(verbs, rule.get("apiGroups") or (), rule.get("resources") or (), names)
        yield from map(_Permission._make, on_resources)
        yield from (_Permission(verb, "/", url, "") for verb, url in product(verbs, rule.get("nonResourceURLs") or ()))


def _is_covered(permission: _Permission, granted: set[_Permission]) -> bool:
    """Match wildcards as the API server's RBAC authorizer does."""
    verb, group, resource, name = permission
    if group == "/":
        groups, resources = [group], [resource, *(f"{resource[:end]}*" for end in range(len(resource) + 1))]
    else:
        groups, resources = [group, "*"], [resource, "*", f"*/{resource.partition('/')[2]}"]
    return not granted.isdisjoint(product((verb, "*"), groups, resources, (name, "")))


def _is_system(change: ObjectChange) -> bool:
    is_default = dig(change.before, "metadata", "labels", "kubernetes.io/bootstrapping")
    return bool(is_default) or change.key.name.startswith(_SYSTEM_PREFIXES)


def _is_owned(change: ObjectChange) -> bool:
    return bool(dig(change.before, "metadata", "ownerReferences")) and (change.is_deleted or change.is_recreated)


def _has_expired(token: Object, now: datetime) -> bool:
    expiration = dig(token, "data", "expiration")
    return bool(expiration) and datetime.fromisoformat(base64.b64decode(expiration).decode()) <= now
