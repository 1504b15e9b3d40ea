"""The chat worker uses exactly the listed services, on which the tests of its role and environment rely."""

from typing import cast

from builders.changes import RUN, begin, end, restore_plan, wait_for_approval
from builders.chat_site import ANNA, BEN, CARL, DORA, PEOPLE, chat_site
from builders.fake_nodes import nodes_spec
from builders.services import MemoryServices
from builders.single_backup import one_backup
from holdfast.models.access import AccessSpec
from template.handlers import USES, Watched


def test_worker_uses_exactly_the_listed_services() -> None:
    with chat_site(one_backup()) as site:
        services = site.services
        services.chat_channel = "C0OPS"
        services.clusters.put(nodes_spec(), replace=True)
        services.access.put(AccessSpec.model_validate({"people": PEOPLE, "break_glass": {"people": ["carl"]}}))
        begin(services, plan=restore_plan(requested_by="slack:T0HOME/U0CARL"))
        wait_for_approval(services)
        outcomes, services.notifier.outcomes = services.notifier.outcomes, []
        watched = Watched(services)
        site.services = cast("MemoryServices", watched)
        for text in ("", "backups prod-1", "backup prod-1", "restore prod-1 20261120T120000Z-r-1a2b3c", "run prod-1"):
            site.type_command(ANNA, text)
        site.type_command(ANNA, "drill prod-1")
        site.deliver_outcome(outcomes[-1])
        site.press(DORA, "steps")
        site.approve(CARL, "prod-1", reason="nobody else is awake")
        site.on_sleep = lambda _: end(services)
        site.approve(BEN, "prod-1")
    assert len(services.restore_executions.payloads) == 2, "includes the restore that was requested in the chat"
    assert services.runs.get("prod-1", RUN).status == "succeeded"
    assert watched.used - {"clock", "chat_channel"} == USES["chat_worker"]
