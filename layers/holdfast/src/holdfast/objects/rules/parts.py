"""Split a selection that is too large for one function's memory into parts, and join their plans.

A part is a range of the selected objects in restore order, so the order holds across parts. It is decided on together
with its context: the objects of other parts that the decisions refer to.

Above 5,000 objects or 50 MB, a run works in parts, with one plan and one approval. The HTTP API lists only 2,000 of
such a plan's objects, and every overwrite.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence

from holdfast.common.text.figures import plural
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import kind_of
from holdfast.models.plan import Finding
from holdfast.objects.rules.candidates import Candidate
from holdfast.objects.rules.dependencies import Account, accounts_among
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import pod_spec

# Planning or decoding one part takes a fraction of a function's time and memory.
_PART_OBJECTS, _PART_BYTES = 2_000, 16_000_000
_CLAIMS, _VOLUMES = "persistentvolumeclaims", "persistentvolumes"


def split(sizes: Iterable[int]) -> list[range]:
    """Return the positions in each part, given the stored size of each object."""
    parts: list[range] = []
    used = 0
    for position, size in enumerate(sizes):
        if parts and len(parts[-1]) < _PART_OBJECTS and used + size <= _PART_BYTES:
            parts[-1], used = range(parts[-1].start, position + 1), used + size
        else:
            parts.append(range(position, position + 1))
            used = size
    return parts


class SelectedKeys:
    """The keys of a whole selection, in which a part finds its context."""

    def __init__(self, keys: Collection[ParsedKey]) -> None:
        self._keys = keys
        self._resources = {key.resource for key in keys}
        self._autoscalers: dict[str, list[ParsedKey]] = defaultdict(list)
        for key in keys:
            if key.resource == "horizontalpodautoscalers":
                self._autoscalers[key.namespace].append(key)
        self._owner_resources: dict[tuple[str, str], list[str]] = {}
        self.accounts: set[Account] = accounts_among(keys)
        self.claims = [key for key in keys if key.resource == _CLAIMS]
        self.helm_records = [key for key in keys if key.name.startswith("sh.helm.release.")]

    def related(self, candidate: Candidate) -> set[ParsedKey]:
        """Return the selected objects that the decisions and safeguards for this one refer to."""
        resource, namespace, name = candidate.key
        keys = {
            ParsedKey(each, scope, owner["name"])
            for owner in candidate.owners
            for each in self._resources_of(owner)
            for scope in (namespace, "")
        }
        if resource == "endpoints":
            keys.add(ParsedKey("services", namespace, name))
        elif resource == "pods":
            keys.add(ParsedKey("serviceaccounts", namespace, str(pod_spec(candidate.stored).get("serviceAccountName"))))
        elif resource == "statefulsets":
            keys.update(self._autoscalers.get(namespace, ()))
        elif resource == _CLAIMS:
            keys.add(ParsedKey(_VOLUMES, "", str(candidate.spec.get("volumeName"))))
        elif resource == _VOLUMES:
            claim = (str(dig(candidate.spec, "claimRef", each)) for each in ("namespace", "name"))
            keys.add(ParsedKey(_CLAIMS, *claim))
        return {key for key in keys if key in self._keys}

    def _resources_of(self, owner: Object) -> list[str]:
        """Return the resources that may hold an owner. A custom resource's key has its group, but not its kind."""
        group, kind = owner["apiVersion"].rpartition("/")[0], owner["kind"]
        if (group, kind) not in self._owner_resources:
            self._owner_resources[group, kind] = [
                each for each in self._resources if kind_of(each) == kind or (group and each.partition(".")[2] == group)
            ]
        return self._owner_resources[group, kind]


def merge_findings(parts: Sequence[Sequence[Finding]]) -> Iterator[Finding]:
    """Yield the findings of the first part that has each code, and say how many other parts add to them."""
    by_code: dict[str, list[list[Finding]]] = defaultdict(list)
    for part in parts:
        for code in dict.fromkeys(each.code for each in part):
            if (found := [each for each in part if each.code == code]) not in by_code[code]:
                by_code[code].append(found)
    for (*findings, last), *others in by_code.values():
        more = f" (and more in {plural(len(others), 'other part')} of the plan)" if others else ""
        yield from (*findings, last.model_copy(update={"text": last.text + more}))
