"""The checks and steps that are specific to restoring an SQLite backup: the server's database file is replaced.

The datastore of the backup, that of the cluster now, and the result:

- SQLite. Cluster now: etcd or an external database. Result: refused (`datastore_differs`); `holdfast object restore`
  still works.
- SQLite. Cluster now: etcd, stopped, on one server without `cluster-init` or `server`. Result: the cluster returns to
  SQLite.
- etcd. Cluster now: SQLite. Result: the cluster moves to etcd; `state.db` stays in place, unused.

K3s stops, and the step `put-aside` moves everything in `server/db` aside. The database, the token, `tls` and `cred`
then come from the backup.
"""

from collections.abc import Iterator

from holdfast.common.timeouts import API_READY_S, TIMEOUT_MARGIN_S, UNIT_S, snapshot_timeout_s
from holdfast.distributions.k3s.restore import (
    ServerTask,
    api_ready,
    check_alone,
    check_servers,
    put_files,
    readdress,
    stop_servers,
)
from holdfast.distributions.k3s.survey import CLUSTER_INIT, DATASTORE, JOINS
from holdfast.models.node import NodeSurvey
from holdfast.models.plan import Finding, refuse, warn
from holdfast.models.restore import ChangePhase, RestorePlan, RestoreStep
from holdfast.restore.execution.rules import data_steps
from holdfast.restore.execution.rules.restore_task import report_step
from holdfast.restore.inspection.rules.observed_cluster import ObservedCluster

_INSTALL = "k3s/install_db"


def restores_sqlite(plan: RestorePlan) -> bool:
    return any(step.script == _INSTALL for step in plan.steps)


def check_datastore(cluster_id: str, servers: tuple[NodeSurvey, ...], observed: ObservedCluster) -> Iterator[Finding]:
    """Require a single server that will start on SQLite."""
    if reason := _other_datastore(servers, observed):
        yield refuse(
            "datastore_differs",
            f"the backup is an SQLite database, but {reason}",
            f"Choose a later backup, or restore objects from this one: holdfast object restore {cluster_id}. To return "
            "to SQLite, stop all servers, list only one in the cluster file, and remove cluster-init, server and "
            "datastore-endpoint from its configuration.",
        )
        return
    for server in servers:
        if server.own.get(DATASTORE) == "etcd":
            yield warn(
                "datastore_differs",
                f"{server.node} has etcd data, which is moved aside: the cluster returns to SQLite",
                "Keep any other server stopped: SQLite allows only one.",
            )
        elif server.etcd_problem:
            yield refuse("layout_unknown", f"{server.node}: {server.etcd_problem}", "List only this server.")


def _other_datastore(servers: tuple[NodeSurvey, ...], observed: ObservedCluster) -> str:
    if observed.etcd and not observed.etcd.is_sqlite:
        return "the cluster now runs on etcd"
    if len(servers) > 1:
        return f"the cluster now has {len(servers)} servers"
    for server in servers:
        if server.own.get(DATASTORE) in ("other", "elsewhere"):
            return f"{server.node} now uses an external database"
        if server.own.get(CLUSTER_INIT) == "true" or server.own.get(JOINS) == "yes":
            return f"{server.node} is configured for etcd"
    return ""


def sqlite_steps(task: ServerTask) -> tuple[RestoreStep, ...]:
    run_id, server = task.restore.run_id, task.first

    def step(name: str, phase: ChangePhase, script: str, seconds: int, *, title: str, done_when: str) -> RestoreStep:
        return RestoreStep(
            name=name,
            phase=phase,
            title=title,
            script=script,
            commands=(task.command(server, limit_s=str(seconds)),),
            timeout_s=seconds + TIMEOUT_MARGIN_S,
            done_when=done_when,
            no_return=phase == "Restore",
        )

    steps = (
        data_steps.fetch(task.restore, (server,), phase="Shutdown"),
        data_steps.fetch_bundle(run_id, (server,), phase="Shutdown"),
        readdress(task),
        check_alone(task),
        check_servers(task, sqlite="1").model_copy(
            update={"title": "Check the installed release, and that the server token matches the database"}
        ),
        # The rollback of `fetch` also removes this step's file.
        step(
            "prepare-db",
            "Shutdown",
            "k3s/prepare_db",
            snapshot_timeout_s(task.restore.raw_size),
            title="Extract the SQLite database from the snapshot",
            done_when="the new database is next to the old one",
        ),
        stop_servers((server,), run_id),
        step(
            "db-closed",
            "Shutdown",
            "k3s/db_closed",
            TIMEOUT_MARGIN_S,
            title="Make sure that nothing uses the old database",
            done_when="no process has it open",
        ),
        step(
            "put-aside",
            "Restore",
            "k3s/put_db_aside",
            TIMEOUT_MARGIN_S,
            title="Move everything in server/db aside, and save a copy of the key files",
            done_when="the old data and keys are kept next to their original paths",
        ),
        put_files(task) if task.new_hosts else None,
        step(
            "install-db",
            "Restore",
            _INSTALL,
            UNIT_S,
            title="Install the database" + (", the server token and the key files" if server.bundle else ""),
            done_when="server/db contains only the restored state.db",
        ),
        step(
            "start-server",
            "RestartCluster",
            "k3s/start_on_db",
            API_READY_S,
            title=f"Start {server.name}",
            done_when="K3s is running on the restored database",
        ),
        api_ready(task),
        task.reconnect_agents,
        data_steps.tidy(run_id, (server,)),
        report_step(),
    )
    return tuple(each for each in steps if each is not None)
