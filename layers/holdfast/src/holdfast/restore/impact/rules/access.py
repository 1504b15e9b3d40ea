"""Access that was revoked since the backup, and that a restore grants again.

A deletion is not always a revocation. An application's accounts and bindings are deleted with it, and getting them back
is often the purpose of the restore. Those, and Kubernetes' own, are never deleted again. Where the cause is in doubt,
a person decides. No deletion cascades.
"""

import base64
from collections.abc import Iterable, Iterator
from datetime import datetime
from functools import cache
from itertools import product
from typing import NamedTuple

from holdfast.common.text.name_lists import join_first
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import (
    WORKLOADS,
    ApiWrite,
    Changes,
    Effect,
    ObjectChange,
    account_of,
    distinct,
    images_of,
)

BINDINGS, ROLES = ("clusterrolebindings", "rolebindings"), ("clusterroles", "roles")
REVOKED, RETURNS, STAYS_REVOKED = "access_regained", "access_returns", "access_stays_revoked"
# If this many people and groups have lost a binding, that was a mass deletion.
_MASS_DELETION = 10
_SYSTEM_PREFIXES = ("system:", "kubeadm:")
_ACCOUNT_TOKEN, _BOOTSTRAP_TOKEN = "kubernetes.io/service-account-token", "bootstrap.kubernetes.io/token"
_ADMIN = "cluster-admin"
_ORPHAN = "--cascade=orphan"
_APPLICATION_LABELS = ("app", "app.kubernetes.io/instance", "app.kubernetes.io/name", "k8s-app")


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

    @property
    def is_personal(self) -> bool:
        return self.kind in ("User", "Group") and not self.name.startswith(_SYSTEM_PREFIXES)

    @property
    def covering(self) -> tuple["_Grant", ...]:
        """The grants that give at least as much."""
        admin = self._replace(role_kind="ClusterRole", role=_ADMIN)
        return self, admin, admin._replace(scope="")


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
        self._rolled_back = cache(self._rolled_back_applications)
        self._roles_in_doubt = cache(self._roles_of_doubtful_bindings)
        self._lacks_system_bindings = cache(self._has_deleted_system_bindings)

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
        is_gone = change.is_deleted or (change.is_recreated and not kept)
        write, command = self._deletion(change) if is_gone else self._patch(change, {"subjects": kept})
        is_system = _is_system(change) and (is_whole or any(each.name.startswith(_SYSTEM_PREFIXES) for each in lost))
        if not is_system and not self._went_with_application(change):
            yield self._revocation(change, text, command, write)
        elif role == _ADMIN and not is_system:
            yield Effect(REVOKED, f"{text}, with its application", f"If that is not wanted: {command}")
        else:
            yield Effect(RETURNS, change.label, f"If that is not wanted: {command}")

    def of_people(self) -> list[ObjectChange]:
        """Return the bindings whose deletion took access from people or groups alone, and looks intended."""
        revoked = [change for change in self._changes.of(*BINDINGS) if self._is_revocation_of_people(change)]
        subjects = {grant.subject for change in revoked for grant in self._lost_grants(change)}
        return revoked if len(subjects) < _MASS_DELETION else []

    def _is_revocation_of_people(self, change: ObjectChange) -> bool:
        if change.after or not change.is_deleted or change.key.namespace in self._changes.deleted_namespaces:
            return False
        if _is_system(change) or _is_owned(change) or self._is_in_doubt(change):
            return False
        grants = list(_grants(change, change.before))
        are_people = all(grant.is_personal for grant in grants)
        return bool(grants) and are_people and self._lost_grants(change) == grants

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
        write, command = self._deletion(change) if change.is_deleted else self._patch(change, {"rules": rules})
        text = f"{change.label} allows again: {join_first(distinct(map(str, lost)), 3)}"
        yield self._revocation(change, text, command, write)

    def account(self, change: ObjectChange) -> Iterator[Effect]:
        _, namespace, name = change.key
        if not (change.is_deleted or change.is_recreated) or namespace in self._changes.deleted_namespaces:
            return
        write, command = self._deletion(change)
        text = f"the tokens of {change.label} work again"
        if _is_owned(change) or self._is_application_account(namespace, name):
            yield Effect(RETURNS, change.label, f"If that is not wanted: {command}", missing=change.key)
        elif change.is_deleted:
            yield self._revocation(change, text, command, write)
        else:  # a token names its account's UID
            metadata = {each: dig(change.after, "metadata", each) for each in ("name", "labels", "annotations")}
            fields = {each: change.after.get(each) for each in ("automountServiceAccountToken", "imagePullSecrets")}
            creation = ApiWrite.of("POST", change.collection_path, {"metadata": metadata} | fields)
            replace = f"{change.kubectl('get', '-o', 'json')} | kubectl replace --force"
            if self._may_own_others(change):  # it would keep its name until the garbage collector has started
                yield self._revocation(change, text, f"{replace} {_ORPHAN} -f -")
            else:
                yield self._revocation(change, text, f"{replace} -f -", write, creation)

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
        write, command = self._deletion(change)
        yield self._revocation(change, text, command, write)

    def _revocation(self, change: ObjectChange, text: str, command: str, *writes: ApiWrite) -> Effect:
        """Return the danger. It has no writes if a person should decide."""
        to_do = f"Revoke {'them' if change.key.resource == 'serviceaccounts' else 'it'} again: {command}"
        if self._is_in_doubt(change):
            return Effect(REVOKED, text, f"Check that nothing needs it after the restore. {to_do}", missing=change.key)
        return Effect(REVOKED, text, to_do, writes, missing=change.key)

    def _is_in_doubt(self, change: ObjectChange) -> bool:
        """Return whether an upgrade, an uninstallation, an accident or an earlier restore may explain the change."""
        changes, is_binding = self._changes, change.key.resource in BINDINGS
        lost = self._lost_grants(change) if is_binding else []
        accounts = [each for each in lost if each.kind == "ServiceAccount"]
        is_for_people = bool(lost) and not accounts
        needed = ("namespaces", *BINDINGS, *(() if is_for_people else WORKLOADS))
        if changes.is_cut_short or not changes.unread.isdisjoint(needed) or changes.is_newer_than_fork(change):
            return True
        if is_binding and change.is_deleted and self._lacks_system_bindings():
            return True
        if change.key.resource in ROLES and change.key.name in self._roles_in_doubt():
            return True
        is_shared = any(self._is_application_account(each.namespace, each.name) for each in accounts)
        return is_shared or not (is_for_people or self._rolled_back().isdisjoint(_applications(change, accounts)))

    def _roles_of_doubtful_bindings(self) -> frozenset[str]:
        doubtful = filter(self._is_in_doubt, self._changes.of(*BINDINGS))
        return frozenset(grant.role for each in doubtful for grant in self._lost_grants(each))

    def _rolled_back_applications(self) -> frozenset[str]:
        workloads = (each for each in self._changes.of(*WORKLOADS) if each.before)
        changed = (each for each in workloads if each.is_deleted or images_of(each.before) != images_of(each.after))
        return frozenset(name for each in changed for name in (*_applications(each), account_of(each.before)))

    def _has_deleted_system_bindings(self) -> bool:
        """An API server creates them again when it starts."""
        gone = (each for each in self._changes.of(BINDINGS[0]) if each.is_deleted or each.is_recreated)
        return any(each.key.name.startswith("system:") for each in gone)

    def _may_own_others(self, change: ObjectChange) -> bool:
        """What an object owned has changed with its deletion, so it is among the changes or was not read."""
        owned = (each for each in self._changes.dependents(change) if each.before.get("type") != _ACCOUNT_TOKEN)
        return any(owned) or bool(self._changes.unread) or self._changes.is_cut_short

    def _deletion(self, change: ObjectChange) -> tuple[ApiWrite, str]:
        """Delete only the backup's object, so that a repeated step spares one that was created meanwhile.

        Orphaning takes effect only once the garbage collector runs, so it is not used without a reason.
        """
        options: Object = {"preconditions": {"uid": dig(change.before, "metadata", "uid")}}
        if not self._may_own_others(change):
            return ApiWrite.of("DELETE", change.path, options), change.kubectl("delete")
        options["propagationPolicy"] = "Orphan"
        return ApiWrite.of("DELETE", change.path, options), change.kubectl("delete", _ORPHAN)

    def _lost_grants(self, change: ObjectChange) -> list[_Grant]:
        """Return the grants that no binding gives any more. A renaming or a promotion to administrator loses none."""
        if not change.before or not (change.after or change.is_deleted):
            return []
        return [each for each in _grants(change, change.before) if self._granted().isdisjoint(each.covering)]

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


def revocable_uids(changes: Iterable[ObjectChange]) -> set[str]:
    """Return the UIDs of the objects that a revocation may delete. What they own must be among the `Changes`."""
    return {
        uid
        for each in changes
        if each.key.resource in ("serviceaccounts", *BINDINGS, *ROLES)
        or each.before.get("type") in (_ACCOUNT_TOKEN, _BOOTSTRAP_TOKEN)
        if (each.is_deleted or each.is_recreated) and isinstance(uid := dig(each.before, "metadata", "uid"), str)
    }


def allows_more(role: Object, other: Object) -> bool:
    """Return whether a role has a permission that the other lacks."""
    granted = set(_permissions(entries(other, "rules")))
    return not all(_is_covered(each, granted) for each in _permissions(entries(role, "rules")))


def _applications(change: ObjectChange, accounts: Iterable[_Grant] = ()) -> set[str]:
    """Return the names that may tie an object to an application, as charts and manifests usually do."""
    release = dig(change.before, "metadata", "annotations", "meta.helm.sh/release-name")
    labels = (dig(change.before, "metadata", "labels", each) for each in _APPLICATION_LABELS)
    names = (change.key.name, release, *labels, *(each.name for each in accounts))
    return {each for each in names if isinstance(each, str)}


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
