"""`holdfast run` on in-memory services."""

from datetime import timedelta

from builders.command_line import holdfast
from builders.messages import inline, mentions
from builders.runs import BACKUP_ID, failed, run_record, succeeded
from builders.services import MemoryServices, services_with
from builders.specs import cluster_spec

RUN = f"prod-1-{BACKUP_ID}"


def with_run(run_id: str = RUN) -> MemoryServices:
    services = services_with()
    services.runs.open(run_record(run_id))
    services.runs.close(succeeded(run_id))
    return services


def test_list_shows_how_runs_ended() -> None:
    services = with_run()
    services.runs.close(failed(run_id="prod-1-20261120T110000Z-m-000000"))
    result = holdfast("run", "list", "prod-1", services=services)
    assert "succeeded" in result.stdout
    assert "etcd_unreachable" in result.stdout
    assert len(holdfast("run", "list", "prod-1", "-o", "json", services=services).value["runs"]) == 2
    assert len(holdfast("run", "list", "prod-1", "--limit", "1", "-o", "json", services=services).value["runs"]) == 1


def test_restore_aborted_while_waiting_is_shown_as_aborted_with_unchanged_json() -> None:
    services = services_with()
    services.runs.close(failed("approval_declined", run_id=RUN, job="restore", phase="Approval"))
    for command in (("run", "list", "prod-1"), ("run", "show", RUN)):
        reported = holdfast(*command, services=services).stdout
        assert ("run_aborted" in reported, "declined" in reported) == (True, False)
    value = holdfast("run", "show", RUN, "-o", "json", services=services).value
    assert value["run"]["outcome"]["error"]["code"] == "approval_declined"


def test_unknown_cluster_is_an_error_but_an_empty_list_is_not() -> None:
    assert holdfast("run", "list", "prod-2", services=services_with()).code == 1
    assert holdfast("run", "list", "prod-1", "-o", "json", services=services_with()).value == {"runs": []}


def test_show_derives_the_cluster_from_the_run_id() -> None:
    shown = holdfast("run", "show", RUN, "-o", "json", services=with_run()).value["run"]
    assert shown["cluster_id"] == "prod-1"
    assert shown["outcome"]["figures"]["live_keys"] == 1234


def test_show_searches_all_clusters_for_a_run_started_from_the_console() -> None:
    services = with_run("typed-in-the-console")
    services.clusters.put(cluster_spec("alpha"), replace=True)
    assert "prod-1" in holdfast("run", "show", "typed-in-the-console", services=services).stdout
    named = holdfast("run", "show", "typed-in-the-console", "--cluster", "alpha", services=services)
    assert named.code == 1
    assert holdfast("run", "show", "no-such-run", services=services).stderr.startswith("error[run_unknown]")


def test_show_finds_a_run_whose_input_named_no_cluster() -> None:
    services = services_with()
    services.runs.close(failed(run_id="typo", cluster_id="unknown", backup_id=None))
    assert holdfast("run", "show", "typo", services=services).code == 0


def test_watch_of_a_finished_run_shows_its_result() -> None:
    services = with_run()
    result = holdfast("run", "watch", RUN, services=services)
    assert result.code == 0
    assert "1234 keys" in result.stdout
    services.runs.close(failed(run_id=RUN))
    again = holdfast("run", "watch", RUN, services=services)
    assert again.code == 1
    assert "error[etcd_unreachable]: no member answers" in again.stderr


def test_watch_of_an_unknown_run_ends_at_once() -> None:
    result = holdfast("run", "watch", RUN, "-o", "json", services=services_with())
    assert (result.code, result.error["code"]) == (1, "run_unknown")


def test_ctrl_c_while_watching_says_that_the_run_continues() -> None:
    services = services_with()
    services.executions.start(RUN, "{}")

    def interrupt() -> None:
        raise KeyboardInterrupt

    result = holdfast("run", "watch", RUN, services=services, while_waiting=[interrupt])
    assert result.code == 130
    hint, last = inline(result.stderr).splitlines()
    assert mentions(hint, "continues", f"holdfast run watch {RUN}")
    assert last == "interrupted"


def test_list_without_a_cluster_shows_the_newest_runs_of_all() -> None:
    services = with_run()
    services.clusters.put(cluster_spec(id="prod-2"), replace=True)
    later = services.runs.get("prod-1", RUN).started_at + timedelta(hours=1)
    services.runs.open(run_record("from-the-console", cluster_id="prod-2", started_at=later))
    rows = [line.split()[:2] for line in holdfast("run", "list", services=services).stdout.splitlines()]
    assert rows == [["RUN", "CLUSTER"], ["from-the-console", "prod-2"], [RUN, "prod-1"]]
    (newest,) = holdfast("run", "list", "--limit", "1", "-o", "json", services=services).value["runs"]
    assert newest["cluster_id"] == "prod-2"
