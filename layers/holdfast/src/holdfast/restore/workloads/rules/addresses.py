"""Keep the addresses and ports that the API server has allocated to a Service, as `kubectl apply` would.

Running pods have the address in their environment or a cache, and load balancers have the ports. A value goes back, and
is named, if the backup's manifest set it or another restored Service has it. The API server repairs its allocation maps
when it starts.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import cached_property

from holdfast.formats.kubernetes.editing import Edits
from holdfast.formats.kubernetes.etcd_key import ParsedKey
from holdfast.objects.rules.manifest import Object, dig
from holdfast.objects.rules.workloads import entries
from holdfast.restore.impact.rules.changes import Effect
from holdfast.restore.workloads.rules.records import SnapshotMerge, effective_edits

type _Allocation = str | int  # an address or a port


class AddressSelection:
    """`merge` has the true backup, because the `operated` Services need their allocations too."""

    def __init__(self, merge: SnapshotMerge, operated: Collection[ParsedKey]) -> None:
        self._merge, self._operated = merge, operated

    def select(self, restored: SnapshotMerge) -> list[Effect]:
        """Edit the Services in `restored`, and return what the plan must name."""
        merge, effects = self._merge, list[Effect]()
        for key in filter(merge.differs, merge.keys_of("services")):
            old, new = merge.backup.read(key), merge.newest.read(key)
            if _allocations(old) == _allocations(new):
                continue
            if key in self._operated:
                effects += self._conflicts(key, new)
            elif old and new:
                restored.edit(key, effective_edits(old, self._edits(key, old, new)))
                if lost := _allocations(new) - _allocations(restored.read(key)):
                    values = " and ".join(sorted(map(str, lost)))
                    effects.append(Effect("service_moves", f"{key.namespace}/{key.name} loses {values}"))
            self._select_records(restored, key, old)
        return effects

    def _edits(self, key: ParsedKey, old: Object, new: Object) -> Edits:
        def is_free(*values: _Allocation | None) -> bool:
            return all(each and self._holders[each] <= {key} for each in values)

        written = [dig(each, "fieldsV1", "f:spec") or {} for each in entries(old, "metadata", "managedFields")]
        before, now, edits = old["spec"], new["spec"], dict[str, object]()
        is_alike = _addresses(old) and _addresses(new) and before.get("ipFamilies") == now.get("ipFamilies")
        if is_alike and is_free(*_addresses(new)) and not any(dig(each, "f:clusterIP") is not None for each in written):
            edits |= {f"spec.{name}": now.get(name) for name in ("clusterIP", "clusterIPs")}
        check = "healthCheckNodePort"
        if before.get(check) and is_free(now.get(check)) and not any(f"f:{check}" in each for each in written):
            edits[f"spec.{check}"] = now[check]
        live = {_port_key(each): each.get("nodePort") for each in entries(now, "ports")}
        fixed = {name for each in written for name, port in (each.get("f:ports") or {}).items() if "f:nodePort" in port}
        ports = []
        for port in entries(before, "ports"):
            number = live.get(_port_key(port))
            is_allocated = port.get("nodePort") and _port_key(port) not in fixed
            ports.append(port | {"nodePort": number} if is_allocated and is_free(number) else port)
        is_distinct = len({each.get("nodePort") for each in ports}) == len(
            {each.get("nodePort") for each in entries(before, "ports")}
        )
        return edits | ({"spec.ports": ports} if is_distinct else {})

    def _conflicts(self, key: ParsedKey, service: Object) -> Iterator[Effect]:
        for value in sorted(_allocations(service), key=str):
            for other in sorted(self._holders[value] - {key}):
                text = (
                    f"{other.namespace}/{other.name} must be recreated, because {key.namespace}/{key.name} has {value}"
                )
                yield Effect("service_moves", text)

    @cached_property
    def _holders(self) -> defaultdict[_Allocation, set[ParsedKey]]:
        """The Services that may have each value after the restore. The unchanged ones cannot conflict."""
        merge, found = self._merge, defaultdict[_Allocation, set[ParsedKey]](set)
        for key in filter(merge.differs, merge.backup.keys_of("services")):
            for value in () if key in self._operated else _allocations(merge.backup.read(key)):
                found[value].add(key)
        return found

    def _select_records(self, restored: SnapshotMerge, key: ParsedKey, old: Object) -> None:
        """Since Kubernetes 1.33, each allocated address is an object."""
        before, after = set(_addresses(old)), set(_addresses(restored.read(key)))
        for address in after - before:
            restored.keep(ParsedKey("ipaddresses", "", address))
        for address in before - after:
            if (record := ParsedKey("ipaddresses", "", address)) not in restored.changes:
                restored.drop(record)


def _addresses(service: Object) -> list[str]:
    listed = dig(service, "spec", "clusterIPs") or [dig(service, "spec", "clusterIP")]
    return [each for each in listed if each and each != "None"]


def _allocations(service: Object) -> set[_Allocation]:
    ports = (each.get("nodePort") for each in entries(service, "spec", "ports"))
    return set(filter(None, (*_addresses(service), *ports, dig(service, "spec", "healthCheckNodePort"))))


def _port_key(port: Object) -> str:
    """Return the port's name in `managedFields`."""
    return f'k:{{"port":{port.get("port")},"protocol":"{port.get("protocol", "TCP")}"}}'
