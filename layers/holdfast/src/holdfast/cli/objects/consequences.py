"""`holdfast object diff --consequences`: everything that restoring a backup undoes."""

import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

from holdfast.cli.context import Session
from holdfast.cli.ids import resolve_backup, resolve_cluster
from holdfast.cli.objects.options import open_backup_snapshot
from holdfast.cli.output.render import print_result
from holdfast.cli.point_backup import readable_backup
from holdfast.continuous.points import resolve_point
from holdfast.models.continuous import RecoveryTarget
from holdfast.models.undoes import Undoes
from holdfast.objects.live.connection import connect_to_list
from holdfast.objects.snapshot import Snapshot
from holdfast.restore.impact.rules.section import NOTHING_FOUND, full_list
from holdfast.restore.impact.undoes import REVISION_PREFIX, Comparison, Moment


def show_consequences(
    session: Session,
    cluster: str,
    source: str | RecoveryTarget,
    *,
    other: str,
    allow: Sequence[str],
    decrypt: bool,
    encryption_config: Path | None,
) -> None:
    """Compare with `other`: a backup, `revision=N`, `live`, or "" for the newest good backup or point."""
    services, cluster = session.services, resolve_cluster(session, cluster)
    spec = services.clusters.get(cluster)
    backup, point = readable_backup(session, cluster, source, allow, reads_wal=False)
    restored = Moment.of_point(point) if point else Moment.of_backup(backup)
    with ExitStack() as stack:

        def open_snapshot(backup_id: str) -> Snapshot:
            return stack.enter_context(
                open_backup_snapshot(session, cluster, backup_id, decrypt=decrypt, encryption_config=encryption_config)
            )

        comparison = Comparison(services, spec, services.clock(), open_snapshot, allow=allow)
        if other.strip().lower() == "live":
            found = comparison.with_live(restored, stack.enter_context(connect_to_list(services, spec)))
        elif match := re.fullmatch(f"{REVISION_PREFIX}([1-9][0-9]{{0,17}})", other.strip()):
            later = resolve_point(services, cluster, RecoveryTarget(revision=int(match[1])), allow=allow)
            found = comparison.with_other(restored, Moment.of_point(later))
        elif other:
            found = comparison.with_other(restored, Moment.of_backup(resolve_backup(session, cluster, other)))
        else:
            found = comparison.with_newest(restored)
    undoes = full_list(found)
    print_result({"undoes": undoes}, lambda: _lines(undoes), as_json=session.as_json)


def _lines(undoes: Undoes) -> Iterator[str]:
    for each in undoes.consequences:
        yield f"{each.level + ':':9}{each.text}"
        if each.to_do:
            yield f"{'':9}  {each.to_do}"
    if undoes.complete and not undoes.consequences:
        yield f"The restore undoes {NOTHING_FOUND}."
    yield from (undoes.basis, *undoes.gaps)
