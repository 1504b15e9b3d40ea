"""`holdfast retention` on doubles: the plan that is shown is the one that is applied."""

import functools
from datetime import timedelta

import pytest

from builders.command_line import holdfast
from builders.history import HISTORY_START, entry, every, ids
from builders.messages import mentions
from builders.services import MemoryServices
from builders.stored_history import CLUSTER, services_with_backups, store
from holdfast.catalogue.catalog import list_backups
from holdfast.catalogue.rules.catalog_key import accept_key
from holdfast.common.naming import bundle_key

DAY = timedelta(days=1)
days = functools.partial(every, DAY, cluster=CLUSTER)
BACKUPS = days(6)


def six() -> MemoryServices:
    return services_with_backups(*(each.model_copy(update={"size": 1000}) for each in BACKUPS), keep_last=4)


def listed(services: MemoryServices) -> list[str]:
    return sorted(ids(list_backups(services.bucket, CLUSTER)))


def test_plan_shows_each_backup_the_freed_space_and_the_apply_command() -> None:
    services = six()
    lines = holdfast("retention", "plan", CLUSTER, services=services).stdout.splitlines()
    assert lines[0].split() == ["BACKUP", "KIND", "STATE", "SIZE", "VERDICT", "REASON"]
    assert lines[1].split(None, 5) == [
        *(BACKUPS[-1].backup_id, "recurring", "verified", "1.0", "kB"),
        "keep     recurring: one of the newest 4",
    ]
    assert mentions(lines[6], "remove", "recurring:", "beyond", "newest 4")
    assert mentions(lines[8], "2 of 6", "would be removed", "2.0 kB")
    value = holdfast("retention", "plan", CLUSTER, "-o", "json", services=services).value
    assert lines[-1].endswith(f"holdfast retention apply {CLUSTER} --digest {value['digest']}")
    assert (value["freed"], len(value["plan"]["verdicts"])) == (2000, 6)
    assert listed(services) == ids(BACKUPS)


def test_apply_with_a_digest_applies_that_plan() -> None:
    services = six()
    digest = holdfast("retention", "plan", CLUSTER, "-o", "json", services=services).value["digest"]
    result = holdfast("retention", "apply", CLUSTER, "--digest", digest, services=services)
    assert result.stdout.splitlines() == [
        f"removed  {BACKUPS[0].backup_id}",
        f"removed  {BACKUPS[1].backup_id}",
        f"2 backups of {CLUSTER} removed, 2.0 kB of snapshots",
    ]
    assert listed(services) == ids(BACKUPS[2:])


def test_a_plan_that_changed_is_refused_with_exit_code_3() -> None:
    services = six()
    digest = holdfast("retention", "plan", CLUSTER, "-o", "json", services=services).value["digest"]
    store(services, [entry(HISTORY_START + 8 * DAY, cluster=CLUSTER)])
    result = holdfast("retention", "apply", CLUSTER, "--digest", digest, "-o", "json", services=services)
    assert (result.code, result.error["code"]) == (3, "retention_plan_changed")
    assert len(listed(services)) == 7


def test_plan_is_shown_before_the_prompt() -> None:
    services = six()
    prompts: list[str] = []

    def says(answer: str) -> int:
        def person(question: str) -> str:
            prompts.append(question)
            return answer

        return holdfast("retention", "apply", CLUSTER, services=services, on_prompt=person).code

    assert (says("no"), len(listed(services))) == (3, 6)
    assert (says(" Yes"), len(listed(services))) == (0, 4)
    assert len(prompts) == 2
    assert all(mentions(question, '"yes"', "permanently", f"2 backups of {CLUSTER}") for question in prompts)
    assert says("nobody asks when nothing goes") == 0
    assert len(prompts) == 2


@pytest.mark.parametrize("arguments", [(), ("-o", "json")])
def test_without_a_terminal_the_hint_names_the_options_to_pass(arguments: tuple[str, ...]) -> None:
    services = six()
    result = holdfast("retention", "apply", CLUSTER, *arguments, services=services)
    assert (result.code, len(listed(services))) == (2, 6)
    assert "retention_unattended" in result.stderr
    assert "--digest" in result.stderr
    assert holdfast("retention", "apply", CLUSTER, "--yes", *arguments, services=services).code == 0
    assert len(listed(services)) == 4


def test_orphaned_secrets_also_need_confirmation() -> None:
    services = six()
    services.secrets.put(
        bundle_key(CLUSTER, entry(HISTORY_START + DAY / 2, cluster=CLUSTER).backup_id, "n1"), b"bundle"
    )
    prompts: list[str] = []

    def person(question: str) -> str:
        prompts.append(question)
        return "no"

    holdfast("retention", "apply", CLUSTER, services=services, on_prompt=person)
    (question,) = prompts
    assert mentions(question, '"yes"', "permanently", "2 backups", "secrets", "1 backup", CLUSTER)


def test_orphaned_secrets_are_shown_and_removed() -> None:
    services = six()
    alone = entry(HISTORY_START + DAY / 2, cluster=CLUSTER).backup_id
    services.secrets.put(bundle_key(CLUSTER, alone, "n1"), b"bundle")
    shown = holdfast("retention", "plan", CLUSTER, services=services).stdout
    assert mentions(shown, "remove:", "secrets", alone)
    assert (
        f"removed  the secrets of {alone}" in holdfast("retention", "apply", CLUSTER, "--yes", services=services).stdout
    )
    assert not [key for key in services.secrets.objects if alone in key]


def test_suspicious_backup_is_reported_and_accepting_it_resumes_retention() -> None:
    emptied = entry(HISTORY_START + 8 * DAY, cluster=CLUSTER, live_keys=3)
    services = services_with_backups(*days(6), emptied, keep_last=4)
    shown = holdfast("retention", "plan", CLUSTER, services=services).stdout
    command = f"holdfast retention accept {CLUSTER} {emptied.backup_id}"
    assert "removal is paused" in shown
    assert command in shown
    assert "nothing to remove: prod-1 keeps 7 backups" in shown
    result = holdfast(*command.split()[1:], "-o", "json", services=services)
    assert result.value["accepted"]["accepted_by"] == services.identity.caller()
    assert accept_key(CLUSTER, emptied.backup_id) in services.bucket.objects
    assert (
        len(
            holdfast("retention", "apply", CLUSTER, "--yes", "-o", "json", services=services).value["applied"][
                "removed"
            ]
        )
        == 3
    )


def test_unverified_or_unknown_backup_cannot_be_accepted() -> None:
    sealed = entry(HISTORY_START, "sealed", cluster=CLUSTER)
    services = services_with_backups(sealed)
    result = holdfast("retention", "accept", CLUSTER, sealed.backup_id, "-o", "json", services=services)
    assert (result.code, result.error["code"]) == (3, "backup_not_verified")
    result = holdfast("retention", "accept", CLUSTER, BACKUPS[3].backup_id, "-o", "json", services=services)
    assert (result.code, result.error["code"]) == (1, "backup_unknown")
    assert holdfast("retention", "accept", CLUSTER, "yesterday", services=services).code == 2


def test_unknown_cluster_is_an_error_but_one_without_backups_is_not() -> None:
    services = services_with_backups()
    assert holdfast("retention", "plan", "prod-2", services=services).code == 1
    assert (
        "nothing to remove: prod-1 keeps 0 backups" in holdfast("retention", "plan", CLUSTER, services=services).stdout
    )
