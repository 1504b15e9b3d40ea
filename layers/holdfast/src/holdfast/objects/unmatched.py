"""Find the terms of a selection that match nothing. A mistyped exclusion would otherwise select more, unnoticed."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial

from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.formats.kubernetes.kinds import KindName
from holdfast.objects.snapshot import Filter


def unmatched_terms(wanted: Filter, keys: Iterable[ParsedKey], *, namespaces: bool = True) -> tuple[str, ...]:
    """Return the terms that match none of the keys, as options such as `--exclude-namespace shpo`.

    Keys are read only until every term has matched. A caller that reports missing `namespaces` itself turns them off.
    """
    pending = {term: matches for term, matches in _terms(wanted) if namespaces or not term.startswith("--namespace ")}
    seen: set[ParsedKey] = set()
    for key in keys if pending else ():
        if (folder := key if key.resource == "namespaces" else key._replace(name="")) not in seen:
            seen.add(folder)
            if not (pending := {term: matches for term, matches in pending.items() if not matches(key)}):
                break
    return tuple(pending)


class UnmatchedLabels:
    """The labels that a filter's selector names, and that none of the objects seen so far has."""

    def __init__(self, wanted: Filter) -> None:
        self._pending = wanted.labels.named_labels() if wanted.labels else set()

    def see(self, labels: Mapping[str, str]) -> None:
        if self._pending:
            self._pending -= {*labels, *(f"{key}={value}" for key, value in labels.items())}

    @property
    def terms(self) -> tuple[str, ...]:
        return tuple(f"label {each}" for each in sorted(self._pending))


def _terms(wanted: Filter) -> Iterator[tuple[str, Callable[[ParsedKey], bool]]]:
    for option, patterns in (("--exclude-namespace", wanted.exclude_namespaces), ("--namespace", wanted.namespaces)):
        yield from ((f"{option} {each}", partial(_is_in, Filter(namespaces=(each,)))) for each in patterns if each)
    yield from ((f"--exclude-kind {each.text}", partial(_has_kind, each, Filter())) for each in wanted.exclude_kinds)
    if len(wanted.kinds) > 1:  # a single kind that matches nothing leaves the result empty, which every command reports
        scope = Filter(namespaces=wanted.namespaces)
        yield from ((f"--kind {each.text}", partial(_has_kind, each, scope)) for each in wanted.kinds)


def _is_in(scope: Filter, key: ParsedKey) -> bool:
    return scope.matches_namespace(key.name if key.resource == "namespaces" else key.namespace)


def _has_kind(kind: KindName, scope: Filter, key: ParsedKey) -> bool:
    return kind.matches_key(key.resource) and (not key.namespace or _is_in(scope, key))
