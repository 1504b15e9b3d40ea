"""The input and output of the rules: an object that changed since the backup, and the effect of undoing that."""

import json
import shlex
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from typing import Any, Literal, NamedTuple, Protocol
from urllib.parse import quote

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries, pod_spec

DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io"
WORKLOADS = ("cronjobs", "daemonsets", "deploymentconfigs", "deployments", "statefulsets")
_MAX_SHOWN_PATCH = 300

type Prevention = Literal["repeat-revocations", "keep-retain", "suspend-jobs"]


class ApiWrite(NamedTuple):
    """A request to the API server. `body` is one line of JSON; for PATCH, a merge patch."""

    method: Literal["DELETE", "PATCH", "POST"]
    path: str
    body: str

    @classmethod
    def of(cls, method: Literal["DELETE", "PATCH", "POST"], path: str, body: Object) -> "ApiWrite":
        return cls(method, path, _compact(body))


@dataclass(frozen=True)
class Effect:
    """A consequence for one object. `subject` completes the text of the rule `code`, and `writes` prevent it."""

    code: str
    subject: str
    to_do: str = ""
    writes: tuple[ApiWrite, ...] = ()
    to_resume: str = ""
    node: str = field(default="", compare=False)  # the Node that has joined or left
    missing: ParsedKey | None = field(default=None, compare=False)  # the later object whose absence is the cause
    to_prepare: str = ""  # what makes it safe before the approval
    name: str = ""  # stands for an effect that no command lists, if a plan has no room for its text


@dataclass(frozen=True)
class ObjectChange:
    """An object in the backup (`before`) and in the present (`after`). It is empty where it does not exist."""

    key: ParsedKey
    before: Object
    after: Object

    @property
    def name(self) -> str:
        return "/".join(filter(None, (self.key.namespace, self.key.name)))

    @property
    def label(self) -> str:
        return f"{(self.before or self.after)['kind']} {self.name}"

    @property
    def is_recreated(self) -> bool:
        return bool(self.before and self.after) and len({dig(each, "metadata", "uid") for each in self._both}) > 1

    @property
    def is_deleted(self) -> bool:
        """Whether it was in use in the backup, and is gone or on its way out now."""
        was_there, is_there = (bool(each) and not is_terminating(each) for each in self._both)
        return was_there and not is_there

    @property
    def went_back(self) -> bool:
        """Whether the present has an older version than the backup."""
        return bool(self.before and self.after) and _revision(self.after) < _revision(self.before)

    @property
    def _both(self) -> tuple[Object, Object]:
        return self.before, self.after

    @property
    def collection_path(self) -> str:
        version = str(self.before["apiVersion"])
        scope = ("namespaces", self.key.namespace) if self.key.namespace else ()
        segments = ("apis" if "/" in version else "api", *version.split("/"), *scope, self.key.resource)
        return "".join(f"/{quote(each, safe='')}" for each in segments)

    @property
    def path(self) -> str:
        return f"{self.collection_path}/{quote(self.key.name, safe='')}"

    def kubectl(self, verb: str, *options: str) -> str:
        target = f"{str((self.before or self.after)['kind']).lower()}/{self.key.name}"
        return shlex.join(("kubectl", verb, target, *self._scope, *options))

    def patch_command(self, patch: Object) -> str:
        body = _compact(patch)
        if "://" in body:  # OIDC users are named by URLs, and `sanitize` would mask all up to the next @ as a password
            body = body.replace("@", r"\u0040")
        return self.kubectl("patch", "--type=merge", "-p", body) if len(body) <= _MAX_SHOWN_PATCH else ""

    def restore_command(self, present: "Present", *options: str) -> str:
        """Return the command that brings back the present version. A namespace comes with its contents."""
        is_namespace = self.key.resource == "namespaces"
        target = ("-n", self.key.name) if is_namespace else (f"{self.key.resource}/{self.key.name}", *self._scope)
        return f"holdfast object restore {present.source} {shlex.join((*target, *options))}"

    @property
    def _scope(self) -> tuple[str, ...]:
        return ("-n", self.key.namespace) if self.key.namespace else ()


@dataclass(frozen=True)
class Present:
    """The state that the backup is compared with. `source` names it as the arguments of `holdfast object restore`."""

    at: datetime
    source: str


class StoredState(Protocol):
    """A backup and, with `timeline`, the continuous log up to `revision`. Its string names it in a plan."""

    @property
    def backup(self) -> str: ...
    @property
    def at(self) -> datetime: ...
    @property
    def arguments(self) -> str: ...
    @property
    def timeline(self) -> str: ...
    @property
    def revision(self) -> int: ...


@dataclass
class Changes:
    """All that changed. `created` counts the new objects of each resource, including those that were not decoded.

    `fork` is that of `EarlierRestores`. `unread` has the resources of changed objects that could not be read, and
    `is_cut_short` means that a limit ended the reading.
    """

    objects: Sequence[ObjectChange]
    present: Present
    now: datetime
    created: Counter[str] = field(default_factory=Counter)
    fork: int | None = None
    unread: frozenset[str] = frozenset()
    is_cut_short: bool = False

    def is_rewound(self, change: ObjectChange) -> bool:
        """Return whether an earlier restore may have made this change, rather than a person or a controller."""
        if self.fork is None or not change.before:
            return False
        return change.went_back if change.after else self.is_newer_than_fork(change)

    def is_newer_than_fork(self, change: ObjectChange) -> bool:
        """Return whether an earlier restore has discarded the backup's version, whatever happened after that."""
        return self.fork is not None and _revision(change.before) > self.fork

    def of(self, *resources: str) -> list[ObjectChange]:
        return [each for resource in resources for each in self._by_resource[resource]]

    def find(self, resource: str, namespace: str, name: str) -> ObjectChange | None:
        return self._by_key.get(ParsedKey(resource, namespace, name))

    def dependents(self, owner: ObjectChange) -> list[ObjectChange]:
        """Return the backup's objects that the garbage collector deletes along with `owner`."""
        return self._by_owner[dig(owner.before, "metadata", "uid")]

    @cached_property
    def deleted_namespaces(self) -> frozenset[str]:
        return frozenset(each.key.name for each in self.of("namespaces") if each.is_deleted or each.is_recreated)

    @cached_property
    def accounts_of_deleted_workloads(self) -> frozenset[tuple[str, str]]:
        """Includes the accounts that workloads have moved away from, because the restore moves them back.

        Jobs do not count: they are deleted all the time, which would hide a revocation.
        """
        return frozenset(
            (each.key.namespace, account_of(each.before))
            for each in self.of(*WORKLOADS)
            if each.before
            and (each.is_deleted or each.is_recreated or account_of(each.before) != account_of(each.after))
        )

    @cached_property
    def _by_owner(self) -> defaultdict[str, list[ObjectChange]]:
        grouped = defaultdict[str, list[ObjectChange]](list)
        for each in self.objects:
            for owner in entries(each.before, "metadata", "ownerReferences"):
                grouped[str(owner.get("uid"))].append(each)
        return grouped

    @cached_property
    def _by_resource(self) -> defaultdict[str, list[ObjectChange]]:
        grouped = defaultdict[str, list[ObjectChange]](list)
        for each in self.objects:
            grouped[each.key.resource].append(each)
        return grouped

    @cached_property
    def _by_key(self) -> dict[ParsedKey, ObjectChange]:
        return {each.key: each for each in self.objects}


def is_terminating(obj: Object) -> bool:
    return bool(dig(obj, "metadata", "deletionTimestamp"))


def time_at(obj: Object, *path: str) -> datetime | None:
    """Return the time at `path`. Raises ValueError or TypeError if it is malformed."""
    text = dig(obj, *path)
    return datetime.fromisoformat(text) if text else None


def distinct(names: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(names))


def _revision(obj: Object) -> int:
    return int(dig(obj, "metadata", "resourceVersion") or 0)


def account_of(workload: Object) -> str:
    return str(pod_spec(workload).get("serviceAccountName") or "default")


def images_of(workload: Object) -> dict[str, str]:
    containers = (each for kind in ("initContainers", "containers") for each in entries(pod_spec(workload), kind))
    return {str(each.get("name")): str(each.get("image")) for each in containers}


def _compact(body: Any) -> str:
    return json.dumps(body, separators=(",", ":"))
