"""What a restore leaves to do on the machine of a data folder, which may itself be new."""

from collections.abc import Iterator

from holdfast.distributions import distribution_of
from holdfast.models.advice import Task, Urgency
from holdfast.models.restore import RestorePlan
from holdfast.restore.approvals.rules.gate import rewinds_data
from holdfast.runs.services import Services


def folder_tasks(services: Services, plan: RestorePlan | None) -> Iterator[Task]:
    if not (services.folder and plan and rewinds_data(plan) and services.folder.attendance.is_missing):
        return
    kubeconfig = distribution_of(plan.driver).admin_kubeconfig
    servers = [machine.node for machine in plan.hosts.moved if machine.has_api_server] if plan.hosts else []
    if kubeconfig and servers:
        yield Task(f"if you have no kubeconfig here, copy {kubeconfig} from {servers[0]}", urgency=Urgency.RECONNECT)
    if services.schedules.get(plan.cluster_id, "backup"):
        text = "no backup starts by itself until you keep this running, for example under systemd: holdfast scheduler"
        yield Task(text, urgency=Urgency.LAST)
