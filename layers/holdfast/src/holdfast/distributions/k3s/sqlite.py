"""K3s on SQLite. The server is treated as a cluster of one member, whose endpoint is the database file.

A backup copies the database with `VACUUM INTO`, while K3s keeps running, and checks the server token. Verification runs
SQLite's integrity check. Drills and object commands download the backup and convert its current keys to an etcd
snapshot, so drills need etcd 3.5. `holdfast backup download` writes two files:

- `snapshot.db`: the SQLite database, followed by its SHA-256 (32 bytes); the runbook needs this file.
- `converted.db`: the etcd snapshot, for `holdfast snapshot`.
"""

import re
from collections.abc import Iterator, Mapping

from holdfast.backup.rules.node_findings import check_member_nodes
from holdfast.common import node_scripts as node
from holdfast.common.timeouts import ETCD_FACTS_S, snapshot_timeout_s
from holdfast.errors import PermanentError
from holdfast.formats.kubernetes.cluster_uid import cluster_uid, created_at
from holdfast.formats.node_output.etcd_log import shows_damaged_sqlite
from holdfast.formats.node_output.sections import pairs, sections
from holdfast.formats.node_output.unreadable import build_model
from holdfast.models.command import Command, CommandResult
from holdfast.models.etcd import SQLITE_SCHEME, EtcdFacts, Member, MemberStatus
from holdfast.models.node import EtcdLayout, MemberContents, NodeEtcd, NodeSurvey
from holdfast.models.plan import Finding, warn

FORMAT = "holdfast-k3s-sqlite-1"
DB_SUBDIR = "/server/db"  # relative to the data directory
TOOL_PROBLEM = "sqlite-problem"  # in NodeSurvey.own: why the node cannot run VACUUM INTO
_FUNCTIONS = ("k3s/functions/k3s", "k3s/k3s_sqlite")
_ID = "1"  # of the member and of its cluster
_CONTENTS = re.compile(r"(\d{1,19})\|(\d{1,19})\|((?:[0-9A-F]{2})*)", re.ASCII)


def sqlite_layout(context: str, name: str, data: str) -> EtcdLayout:
    """Return the layout. K3s creates etcd's certificates on SQLite too, but nothing uses them."""
    folder, certificates = f"{data}{DB_SUBDIR}", f"{data}/server/tls/etcd"
    return build_model(
        context,
        EtcdLayout,
        name=name,
        data_dir=folder,
        host_data_dir=folder,
        client_urls=(f"{SQLITE_SCHEME}{folder}/state.db",),
        ca=f"{certificates}/server-ca.crt",
        cert=f"{certificates}/client.crt",
        key=f"{certificates}/client.key",
        container=False,
    )


def facts_command(access: dict[str, str]) -> Command:
    return Command(node.survey("k3s/k3s_sqlite_facts", *_FUNCTIONS), access, timeout_s=ETCD_FACTS_S)


def read_facts(node_name: str, result: CommandResult, layout: EtcdLayout) -> NodeEtcd:
    """Parse the output of `facts_command`. Raises PermanentError `sqlite_backup_failed` if there is no database.

    The member is its own leader while K3s runs on a readable database. Its revision is 0 if that is unknown.
    """
    about = pairs(sections(f"{node_name}: sqlite_facts", FORMAT, result).get("about", ""))
    if "size" not in about:
        raise PermanentError(
            "sqlite_backup_failed",
            f"{node_name}: {layout.data_dir}/state.db does not exist",
            hint="Restore it: holdfast restore plan ID",
        )
    size, error = _number(about["size"]), _error(about)[:300]
    status = MemberStatus(
        endpoint=layout.client_urls[0],
        member_id=_ID,
        version="",
        db_size=size,
        db_size_in_use=size,
        leader_id=_ID if about.get("open") and not error else "0",
        is_learner=False,
        raft_term=0,
        raft_index=0,
        raft_applied_index=0,
        revision=_number(about.get("revision", "")),
        errors=(error,) if error else (),
    )
    members, contents = (Member(member_id=_ID, name=layout.name),), _contents(about.get("contents", ""))
    notes = () if error or about.get("check") else ("the database's integrity could not be checked",)
    return NodeEtcd(node=node_name, cluster_id=_ID, status=status, members=members, contents=contents, notes=notes)


def _error(about: Mapping[str, str]) -> str:
    """A query reads only a few pages, so it may succeed on a damaged file."""
    if about.get("check", "") not in ("", "ok"):
        return f"quick_check: {about['check']}"
    return about["check-error"] if shows_damaged_sqlite(about.get("check-error", "")) else about.get("error", "")


def _contents(row: str) -> MemberContents | None:
    match = _CONTENTS.fullmatch(row)
    if match is None:
        return None
    namespace = bytes.fromhex(match[3])
    return MemberContents(
        keys=int(match[1]), secrets=int(match[2]), cluster_uid=cluster_uid(namespace), created_at=created_at(namespace)
    )


def _number(text: str) -> int:
    return int(text) if text.isdecimal() and len(text) < 20 else 0


def backup_command(access: dict[str, str], expected_bytes: int, part_bytes: int) -> Command:
    """Return the snapshot command. Copying and uploading each get the full timeout."""
    values = access | {"expected_bytes": str(expected_bytes), "part_bytes": str(part_bytes)}
    script = node.program("k3s/k3s_sqlite_backup", *_FUNCTIONS, "k3s/k3s_token", "sending")
    return Command(script, values, timeout_s=2 * snapshot_timeout_s(expected_bytes))


def tool_problem(survey: NodeSurvey) -> str:
    return survey.own.get(TOOL_PROBLEM, "")


def check_sqlite(surveys: tuple[NodeSurvey, ...], facts: EtcdFacts) -> Iterator[Finding]:
    yield from check_member_nodes(surveys, tool_problem, "node_tool_missing", "Install sqlite3 or python3 on the node.")
    for status in facts.statuses if facts.is_sqlite else ():
        if status.errors:
            yield warn(
                "sqlite_backup_failed",
                f"cannot query the SQLite database: {status.errors[0]}",
                "If the database is damaged, restore the newest verified backup.",
            )
        elif not status.is_leader:
            yield warn(
                "server_stopped",
                "K3s is not running, so the backup has the state in which it stopped",
                "Check the log on the server: journalctl -u k3s",
            )
