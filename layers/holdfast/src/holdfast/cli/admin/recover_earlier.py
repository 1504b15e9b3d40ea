"""`holdfast recover --as-of`: read a bucket as it was, and lead a user there who does not know the option."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import typer

from holdfast.cli.context import Session
from holdfast.cli.output.render import print_note
from holdfast.errors import RefusedError

if TYPE_CHECKING:
    from holdfast.engine.recovery.source import Source
    from holdfast.models.plan import Finding

# What a file that was overwritten can cause, if the versions did not reveal it.
_DAMAGE = (
    *("access_unreadable", "backup_plan_changed", "cluster_unreadable"),
    *("log_damaged", "manifest_invalid", "object_sha256_mismatch"),
)


def parse_moment(text: str | None) -> datetime | None:
    from holdfast.planning.continuous.times import parse_time

    return None if text is None else parse_time(text, now=datetime.now(UTC), zone=None)


def command_as_of(context: typer.Context, moment: datetime) -> str:
    """Return the command that the user has typed, for another time."""
    from holdfast.planning.text.figures import exact_time

    words = ("holdfast", "recover", *_typed(context), *_typed(context.find_root()), "--as-of", exact_time(moment))
    return shlex.join(words)


def _typed(context: typer.Context) -> Iterator[str]:
    for parameter in context.command.params:
        name = parameter.name or ""
        source = context.get_parameter_source(name)
        if name == "as_of" or source is None or source.name != "COMMANDLINE":
            continue
        given = context.params[name]
        option = [max(parameter.opts, key=len)] if parameter.param_type_name == "option" else []
        for value in given if isinstance(given, list | tuple) else [given]:
            yield from option if value is True else (*option, str(getattr(value, "value", value)))


def sound_source(
    context: typer.Context, session: Session, source: "Source", clusters: Sequence[str], as_of: datetime | None
) -> "Source":
    """Return the source as of that time. Without one, raise RefusedError `recovery_source_changed` after tampering.

    A recovery replaces nothing, so whatever it took from a tampered source would stay.
    """
    from holdfast.engine.recovery.tampering import find_tampering
    from holdfast.planning.text.figures import moment

    signing = session.services.signing
    own_key = (signing.key.public_key(),) if signing.key else ()
    found = find_tampering(source, clusters, (*signing.trusted, *own_key))
    if found and (as_of is None or found.began <= as_of):
        text = f"{source.name} has been tampered with since {moment(found.began)}, when {found.evidence}"
        way_back = f"recover the last sound state: {command_as_of(context, found.last_sound)}"
        if found.is_takeover:
            since = f"at {moment(found.began)}, {found.evidence}"
            print_note(f"warning: {since}. Unless a data folder of yours took the store over then, {way_back}")
        elif as_of:
            print_note(f"warning: {text}. Unless you know the cause, {way_back}")
        else:
            hint = (
                f"Nothing was changed. To {way_back}\n"
                "If the intruder came earlier, choose an earlier time. If the change was yours, pass --as-of now."
            )
            raise RefusedError("recovery_source_changed", text, hint=hint)
    return source.at(as_of) if as_of else source


def refuse_store_in_use(session: Session, bucket: str) -> None:
    """The earlier versions would have to be written into the store, and a recovery never changes its source."""
    for spec in session.services.clusters.readable()[0]:
        if spec.storage and spec.storage.bucket == bucket:
            place = "data folder, with --data and --from-endpoint" if session.options.data else "stack"
            raise RefusedError(
                "cluster_exists",
                f"{spec.id} is registered here with the bucket {bucket}, so it reads only the current versions",
                hint=f"Recover into a new {place}.",
            )


def mention_option(findings: Iterable["Finding"]) -> None:
    if any(finding.code in _DAMAGE for finding in findings):
        print_note("If files were overwritten in a bucket with versioning, start afresh, and add --as-of TIME.")
