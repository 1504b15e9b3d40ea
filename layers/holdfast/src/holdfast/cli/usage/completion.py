"""Shell completion for cluster, backup and run ids, and for context names.

A parameter's metavar selects what is offered: ID, GROUP, BACKUP, RUN or CONTEXT.
"""

import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

import typer

from holdfast.cli.context import Session, session_of
from holdfast.cli.usage.completion_cache import cached_ids

if TYPE_CHECKING:
    from holdfast.runs.services import Services

_MAX_RUNS = 20
_MAX_CLUSTERS = 10
# Offer only safe ids: zsh evaluates completions, and a run started from the AWS console can have any name.
_SAFE = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")


class Completion(NamedTuple):
    """One completion, with the fields that Typer's shell scripts read."""

    value: str
    help: str | None = None
    type: str = "plain"


type IdSource = Callable[[Session, typer.Context, str], Iterable[str]]


def complete_ids(command: Any) -> None:
    """Attach id completion to the command's parameters."""
    for parameter in command.params:
        source = _ID_SOURCES.get("CONTEXT" if parameter.name == "named" else parameter.metavar or "")
        if source:
            parameter.shell_complete = partial(_complete, source)


def detach_from_terminal() -> None:
    """Detach from the terminal, so that an AWS profile cannot prompt for an MFA code during completion."""
    with suppress(PermissionError):  # already a process group leader, as when run manually
        os.setsid()
    devnull = os.open(os.devnull, os.O_RDWR)
    for stream in (0, 2):
        os.dup2(devnull, stream)


def _complete(source: IdSource, context: typer.Context, typed: str) -> list[Completion]:
    session = _session(context)
    if source is _contexts:  # contexts come from a local file, so they need no cache
        candidates = list(source(session, context, typed))
    else:
        # The prefix determines which clusters' runs are listed, so it is part of the cache key.
        prefix = typed if source is _runs else ""
        key = (source.__name__, session.options, context.params.get("cluster"), prefix)
        candidates = cached_ids(key, lambda: list(source(session, context, typed)), session.detach)
    return [Completion(each) for each in candidates if each.startswith(typed) and _SAFE.fullmatch(each)]


def _session(context: typer.Context) -> Session:
    """Return a session with the global options, which Typer parses but does not apply during completion."""
    root: Any = context.find_root()
    root.invoke(root.command.callback, **root.params)
    return session_of(context)


def _clusters(session: Session, _context: typer.Context, _typed: str) -> Iterable[str]:
    return _registered_ids(session.services)


def _registered_ids(services: "Services") -> Sequence[str]:
    specs, unreadable = services.clusters.readable()
    return sorted((*(spec.id for spec in specs), *unreadable))


def _groups(session: Session, _context: typer.Context, _typed: str) -> Iterable[str]:
    specs, _ = session.services.clusters.readable()
    return sorted({spec.group for spec in specs if spec.group})


def _backups(session: Session, context: typer.Context, _typed: str) -> Iterator[str]:
    from holdfast.catalogue.catalog import list_backups

    if cluster := context.params.get("cluster"):
        yield "latest"
        entries = list_backups(session.services.reader, cluster)
        yield from dict.fromkeys(entry.name for entry in entries if entry.name)
        yield from (entry.backup_id for entry in entries)


def _runs(session: Session, context: typer.Context, typed: str) -> Iterator[str]:
    """Yield the runs of the first few clusters that match the prefix."""
    yield "latest"
    selected = context.params.get("cluster")
    matching = (each for each in _registered_ids(session.services) if each.startswith(typed) or typed.startswith(each))
    for cluster in [selected] if selected else [*matching][:_MAX_CLUSTERS]:
        for record in session.services.runs.list(cluster, _MAX_RUNS):
            yield record.run_id


def _contexts(_session: Session, _context: typer.Context, _typed: str) -> Iterable[str]:
    from holdfast.cli.selected_context import load_contexts

    return sorted(load_contexts().named)


_ID_SOURCES: dict[str, IdSource] = {
    "ID": _clusters,
    "GROUP": _groups,
    "BACKUP": _backups,
    "RUN": _runs,
    "CONTEXT": _contexts,
}
