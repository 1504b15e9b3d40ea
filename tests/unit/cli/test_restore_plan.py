"""`holdfast restore plan`: the dry run on doubles of nodes, and its output."""

import io
from datetime import timedelta

import pytest
from rich.console import Console

from builders.changes import restore_plan
from builders.command_line import CliResult, holdfast
from builders.fake_node_restores import restorable_cluster
from builders.messages import inline, mentions
from builders.screens import plan_lines
from builders.services import MemoryServices
from holdfast.cli.output.render import echo
from holdfast.cli.restores.plan_view import NO_RETURN_BANNER, plan_view, scripts_of

QUESTIONS = ["restores", "lost", "stops", "to do"]


@pytest.fixture(autouse=True)
def _no_sleep(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.sleep", lambda _: None)


def planned(services: MemoryServices, backup: str, *more: str) -> CliResult:
    return holdfast("restore", "plan", "prod-1", backup, *more, services=services)


def objects(services: MemoryServices) -> set[str]:
    return {*services.bucket.objects, *services.secrets.objects}


def test_dry_run_shows_every_step_and_changes_nothing() -> None:
    services, _, backup = restorable_cluster()
    before = objects(services)
    result = planned(services, "latest", "--allow", "cluster_healthy", "--verbose")
    assert result.code == 0, result.stdout + result.stderr
    assert f"restore prod-1 from {backup}, mode etcd" in result.stdout
    assert "n1, n2, n3: stop_pods aside=/etc/kubernetes/holdfast-prod-1-" in result.stdout
    marks = [
        result.stdout.index(text)
        for text in (" rebuild ", "stop-api", NO_RETURN_BANNER, "swap ", "start-etcd", "digest ")
    ]
    assert marks == sorted(marks)
    assert result.stdout.count(NO_RETURN_BANNER) == 1
    assert "       n2: name=n2 peer_urls=https://10.78.0.12:2380\n" in result.stdout
    assert mentions(inline(result.stdout).splitlines()[-1], "Nothing", "changed", "holdfast restore run prod-1 ")
    assert (objects(services), services.restore_executions.payloads) == (before, {})
    assert services.leases.holder("prod-1") is None


def test_a_healthy_cluster_is_refused_with_the_hint_to_allow_it() -> None:
    services, _, backup = restorable_cluster()
    result = planned(services, backup)
    assert result.code == 3
    assert "refused" in result.stdout
    assert "cluster_healthy" in result.stdout
    assert mentions(result.stdout.splitlines()[-1], "Nothing", "changed", "refused", "cluster_healthy")


def test_the_plan_says_what_is_restored_lost_and_stopped_and_what_to_do() -> None:
    services, _, backup = restorable_cluster()
    services.clock.advance(timedelta(days=3, hours=4))
    refused = planned(services, backup).stdout.splitlines()
    assert refused[0] == "refused: cluster_healthy"
    assert refused[1].startswith("why       the cluster is healthy")
    verdict, *lines, last, _ = planned(services, backup, "--allow", "cluster_healthy").stdout.splitlines()
    rows = {line[:8].strip(): line[10:] for line in lines if line[0] != " "}
    assert (verdict, last.startswith("Nothing was changed")) == ("possible: no check blocks it", True)
    assert [each for each in rows if each in QUESTIONS] == QUESTIONS
    assert mentions(rows["restores"], backup, "2026-11-20 15:43 UTC", "3 d 04 h before")
    assert mentions(rows["lost"], "10940 writes", "revision 39", "10979")
    assert mentions(rows["stops"], "API", "about a minute", "an estimate")
    assert mentions(rows["to do"], "restart", "kubelet")


def test_steps_hashes_and_reasons_are_shown_on_request_above_the_summary() -> None:
    services, _, backup = restorable_cluster()
    brief = planned(services, backup, "--allow", "cluster_healthy").stdout
    verbose = planned(services, backup, "--allow", "cluster_healthy", "--verbose").stdout
    for detail in ("5 swap  Move the old data aside", NO_RETURN_BANNER, "data_dir=", "digest ", "HashKV"):
        assert detail not in brief
        assert verbose.index(detail) < verbose.index("\nrestores ")
    assert "step timeouts" in verbose
    assert len(brief.splitlines()) <= 15


def test_a_warning_that_the_summary_does_not_know_is_shown_with_its_hint() -> None:
    assert "warning   [clock_off] n2 is late. Start its time service." in plan_lines(restore_plan())


def test_a_refusal_in_json_has_the_plan_the_findings_and_exit_code_3() -> None:
    services, _, backup = restorable_cluster()
    result = planned(services, backup, "-o", "json")
    assert (result.code, result.value["refused"], result.value["scripts"]) == (3, True, None)
    assert "cluster_healthy" in [each["code"] for each in result.value["plan"]["findings"]]
    assert len(result.value["digest"]) == 64


def test_commands_adds_the_full_text_of_every_script() -> None:
    services, _, backup = restorable_cluster()
    result = planned(services, backup, "--allow", "cluster_healthy", "--commands", "-o", "json")
    scripts = result.value["scripts"]
    assert {step["script"] for step in result.value["plan"]["steps"] if step["script"]} <= set(scripts)
    assert "give_up" in scripts["swap"]
    shown = planned(services, backup, "--allow", "cluster_healthy", "--commands").stdout
    assert "Functions that the scripts share" in shown


def test_an_unknown_backup_cluster_or_mode_is_an_error() -> None:
    services, _, backup = restorable_cluster()
    assert "backup_unknown" in planned(services, "20200101T000000Z-m-000000").stderr
    assert planned(services, backup, "--mode", "everything").code == 2
    assert "cluster_unknown" in holdfast("restore", "plan", "other", backup, services=services).stderr


def lines_of_the_plan() -> list[str]:
    written = io.StringIO()
    screen = Console(file=written, width=400, highlight=False, markup=False)
    for part in plan_view(restore_plan()):
        echo(screen, part)
    return written.getvalue().splitlines()


def test_values_are_quoted_secrets_are_hidden_and_the_undo_step_is_shown() -> None:
    text = "\n".join(lines_of_the_plan())
    assert "n1, n2, n3: fetch data_dir=/var/lib/etcd limit_s=300 snapshot_url=<presigned when the step starts" in text
    assert "undone by put_pods_back" in text
    assert "one node at a time" in text
    assert "not undone" in text
    assert "by Holdfast" in text
    assert mentions(text, "at once", "done when stop-api")


def test_scripts_include_those_of_the_steps_and_their_rollbacks() -> None:
    assert set(scripts_of(restore_plan())) == {"stop_pods", "put_pods_back", "fetch", "forget_new", "swap", "start_api"}
