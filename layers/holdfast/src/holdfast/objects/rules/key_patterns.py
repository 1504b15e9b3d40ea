"""Name a set of objects briefly enough for a run's state: as RESOURCE/NAMESPACE/NAME, where * stands for any."""

from collections import Counter
from collections.abc import Collection, Iterable

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.dependencies import DEFINITIONS

# Step Functions passes on 256 kB, and a state can hold a point more than once.
_MAX_BYTES = 24_000


def key_patterns(deleted: Iterable[ParsedKey]) -> tuple[tuple[str, ...], bool]:
    """Return the patterns for deleted objects, and whether they had to be widened to match other objects too.

    A deleted namespace or definition stands for all that it held, because Kubernetes may still be deleting that.
    """
    keys = set(deleted)
    contents = {f"*/{key.name}/*" for key in keys if key.resource == "namespaces"}
    contents |= {f"{key.name}/*/*" for key in keys if key.resource == DEFINITIONS}
    exact = contents | {"/".join(key) for key in keys if not matches_key(contents, key)}
    patterns = _widened(_widened(exact, 2), 1)
    if _size(patterns) > _MAX_BYTES:
        patterns = {"*/*/*"}
    return tuple(sorted(patterns)), patterns != exact


def matches_key(patterns: Collection[str], key: ParsedKey) -> bool:
    resource, namespace, _ = key
    forms = ("/".join(key), f"{resource}/{namespace}/*", f"*/{namespace}/*", f"{resource}/*/*", "*/*/*")
    return any(each in patterns for each in forms)


def _widened(patterns: set[str], kept_parts: int) -> set[str]:
    """Replace the largest groups of patterns with one each, until all fit."""
    wider = {each: "/".join([*each.split("/")[:kept_parts], "*", "*"][:3]) for each in patterns}
    sizes: Counter[str] = Counter()
    for each in sorted(patterns):
        sizes[wider[each]] += _size([each])
    size, chosen = _size(patterns), set()
    for group, saved in sizes.most_common():
        if size > _MAX_BYTES:
            size -= saved - _size([group])
            chosen.add(group)
    return {wider[each] if wider[each] in chosen else each for each in patterns}


def _size(patterns: Iterable[str]) -> int:
    return sum(len(each.encode()) + len('"",') for each in patterns)
