"""`holdfast recover --as-of`: read a bucket as it was, and lead a user there who does not know the option."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import typer

from holdfast.cli.context import Session
from holdfast.cli.output.render import print_note
from holdfast.errors import RefusedError

if TYPE_CHECKING:
    from holdfast.fleet.recovery.source import Source
    from holdfast.fleet.recovery.tampering import Tampering
    from holdfast.models.plan import Finding

# What a file that was overwritten can cause, if the versions did not reveal it.
_DAMAGE = (
    *("access_unreadable", "backup_plan_changed", "cluster_unreadable"),
    *("log_damaged", "manifest_invalid", "object_sha256_mismatch"),
)


@dataclass(frozen=True)
class AsOf:
    """The option. `--as-of now` has no moment: it accepts the current versions, so backups may stay in their store."""

    is_given: bool = False
    moment: datetime | None = None

    @classmethod
    def parse(cls, text: str | None) -> "AsOf":
        from holdfast.common.times import parse_time

        if text is None or text.strip().lower() == "now":
            return cls(is_given=text is not None)
        return cls(is_given=True, moment=parse_time(text, now=datetime.now(UTC), zone=None))


def command_as_of(context: typer.Context, moment: datetime | None, clusters: Sequence[str] = ()) -> str:
    """Return the command that the user has typed, for another time or for now, and perhaps for other clusters."""
    from holdfast.common.text.figures import exact_time

    time = exact_time(moment) if moment else "now"
    ids, options = clusters or context.params["clusters"] or (), (*_typed(context), *_typed(context.find_root()))
    return shlex.join(("holdfast", "recover", *ids, *options, "--as-of", time))


def _typed(context: Any) -> Iterator[str]:
    for parameter in context.command.params:
        name = parameter.name or ""
        source = context.get_parameter_source(name)
        if name in ("as_of", "clusters") or source is None or source.name != "COMMANDLINE":
            continue
        given = context.params[name]
        option = [max(parameter.opts, key=len)]
        for value in given if isinstance(given, list | tuple) else [given]:
            yield from option if value is True else (*option, str(getattr(value, "value", value)))


def sound_source(
    context: typer.Context, session: Session, source: "Source", clusters: Sequence[str], as_of: AsOf
) -> "tuple[Source, list[str]]":
    """Return the source as of that time, and the advice on what that time leaves out.

    Without the option, raises RefusedError `recovery_source_changed` after tampering. A recovery replaces nothing, so
    whatever it took from a tampered source would stay.
    """
    from holdfast.fleet.recovery.tampering import find_tampering

    signing = session.services.signing
    own_key = (signing.key.public_key(),) if signing.key else ()
    found = find_tampering(source, clusters, (*signing.trusted, *own_key))
    if found and (as_of.moment is None or found.sign.at <= as_of.moment):
        _report(context, source.name, found, as_of)
    if as_of.moment is None:
        return source.with_own_bundles() if as_of.is_given else source, []
    advice = [*_later_commands(context, found, as_of.moment)] if found else []
    return source.at(as_of.moment).with_own_bundles(), advice


def _later_commands(context: typer.Context, found: "Tampering", as_of: datetime) -> Iterator[str]:
    by_time: dict[datetime | None, list[str]] = {}
    for cluster_id, moment in found.later.items():
        if moment is None or moment > as_of:
            by_time.setdefault(moment, []).append(cluster_id)
    for moment, ids in by_time.items():
        yield (
            f"Newer backups or captures of {', '.join(ids)} followed the tampering. Unless the intruder made those, "
            f"add them before you restore: {command_as_of(context, moment, ids)}"
        )


def _report(context: typer.Context, name: str, found: "Tampering", as_of: AsOf) -> None:
    from holdfast.common.text.figures import moment

    sign, way_back = found.sign, f"recover the last sound state: {command_as_of(context, found.last_sound)}"
    event = f"at {moment(sign.at)}, {sign.evidence}"
    if sign.is_takeover:
        print_note(f"warning: {event}. Unless a data folder of yours took the store over then, {way_back}")
    elif as_of.is_given:
        print_note(f"warning: {name} may have been tampered with: {event}.")
    else:
        cause = "that key is yours" if sign.is_of_key else "the change was yours"
        hint = (
            f"Nothing was changed. To {way_back}\n"
            f"If an intruder came earlier, choose an earlier time. If {cause}, pass --as-of now."
        )
        raise RefusedError("recovery_source_changed", f"{name} may have been tampered with: {event}", hint=hint)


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
