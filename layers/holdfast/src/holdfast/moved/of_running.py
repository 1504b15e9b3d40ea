"""What `holdfast.planning.running` had for an operator's later members, before a general rule kept them."""

import shlex
from importlib import import_module
from typing import Any


def _planning(module: str) -> Any:
    return import_module(f"holdfast.planning.{module}")


def is_later_member(self: Any, workload: Any) -> bool:
    """Return whether an operator has added this workload with data to a resource of the backup."""
    mix = self._mix
    is_known = workload.group == "apps" and workload.kind in ("StatefulSet", "Deployment")
    if not is_known or _planning("running.owners").find_owner(mix.backup, workload):
        return False
    member = self._read(mix.newest, workload)
    volumes = _planning("object_restore.workloads").entries(member, "spec", "template", "spec", "volumes")
    if workload.kind == "Deployment" and not any(
        each.keys() & {"persistentVolumeClaim", "hostPath"} for each in volumes
    ):
        return False
    operator = _planning("running.pod_facts").controller_of(member, workload.namespace)
    is_terminating = _planning("undoes.changes").is_terminating(member)
    return operator is not None and not is_terminating and bool(self.in_backup(operator))


def name_later_member(workload: Any) -> Any:
    path = f"{workload.namespace}/{workload.name}"
    text = f"{workload.kind} {path} is newer than the backup. It stays for its data, but its operator may not know it"
    command = shlex.join(("kubectl", "describe", f"{workload.kind.lower()}/{workload.name}", "-n", workload.namespace))
    to_do = f"Compare the operator's members with the application's: {command}"
    return _planning("undoes.changes").Effect("pods_outdated", text, to_do, name=path)
