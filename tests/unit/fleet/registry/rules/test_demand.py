"""What a cluster file demands of AWS, and what `cluster apply` quotes for it. tests/e2e checks the request counts."""

import json
from pathlib import Path
from typing import Any, Literal

import pytest

from builders.command_line import holdfast
from builders.messages import mentions
from builders.services import MemoryServices
from builders.specs import cluster_spec
from holdfast.fleet.registry.rules.demand import cluster_demand
from holdfast.fleet.registry.rules.network_routes import SERVICES
from holdfast.fleet.registry.rules.quote import quote
from holdfast.models.cluster import _Transport

NIGHTLY = {"cron": "0 3 * * *"}
DIRECT = {"kind": "etcd", "endpoints": ["https://192.0.2.1:2379"], "credentials": "holdfast/prod-1/etcd"}


def ssm(*kinds: str) -> dict[str, Any]:
    nodes = [{"name": f"n{number}", "instance": f"{kind}-{number:017}"} for number, kind in enumerate(kinds)]
    return {"kind": "ssm", "nodes": nodes}


HYBRID, EC2 = ssm("mi", "mi", "mi"), ssm("i", "i", "i")


def test_a_transport_cannot_omit_its_share() -> None:
    class Pigeon(_Transport):
        kind: Literal["pigeon"] = "pigeon"

    with pytest.raises(TypeError, match="demand"):
        Pigeon()  # type: ignore[abstract]


def test_services_are_named_as_the_doctor_names_endpoints() -> None:
    services = cluster_demand(cluster_spec(transport=EC2, continuous=True)).services
    assert {"ssm", "states"} < services < set(SERVICES)


@pytest.mark.parametrize(
    ("schedule", "backups"),
    [
        (NIGHTLY, 30),
        ({"rate": "6 hours"}, 120),
        ({"cron": "0 3 * * SUN"}, 4.3),
        ({"cron": "*/30 9-16 * * MON-FRI"}, 343),
        ({"cron": "@monthly"}, 1),
        (NIGHTLY | {"paused": True}, 0),
        ({"cron": "0 0 31 2 *"}, 0),
        (None, 0),
    ],
)
def test_a_month_has_the_backups_of_the_schedule(schedule: dict[str, Any] | None, backups: float) -> None:
    assert cluster_demand(cluster_spec(schedule=schedule)).scheduled.signatures == pytest.approx(backups, rel=0.02)


@pytest.mark.parametrize(
    ("changes", "billed"),
    [
        ({"transport": HYBRID}, 86_400),
        ({"transport": HYBRID, "continuous": "2m"}, 43_200),
        ({"transport": ssm("i", "mi")}, 86_400),  # any member may have to take over
        ({"transport": EC2}, 0),
        ({"transport": HYBRID, "capture_transport": DIRECT}, 0),
    ],
)
def test_captures_are_billed_only_on_hybrid_nodes(changes: dict[str, Any], billed: int) -> None:
    defaults: dict[str, Any] = {"continuous": True}
    spec = cluster_spec(**defaults | changes)
    assert cluster_demand(spec).continuous.hybrid_commands == billed
    assert quote(spec).continuous == pytest.approx(0.002 * billed + 2, abs=1.2)


@pytest.mark.parametrize("options", [(), ("--dry-run",)])
def test_apply_quotes_the_commands_and_says_what_is_uncertain(options: tuple[str, ...], tmp_path: Path) -> None:
    file = tmp_path / "rack-1.yaml"
    fields = {"id": "rack-1", "driver": "kubeadm", "transport": HYBRID, "schedule": NIGHTLY, "continuous": True}
    file.write_text(json.dumps(fields))
    output = " ".join(holdfast("cluster", "apply", "-f", str(file), *options, services=MemoryServices()).stdout.split())
    assert mentions(output, "$175.79", "not included", "86,400", "$172.80", "capture_transport", "unconfirmed")


def test_hybrid_nodes_are_quoted_without_continuous_backup_too() -> None:
    notes = " ".join(quote(cluster_spec(driver="openshift", transport=HYBRID, schedule=NIGHTLY)).notes)
    assert mentions(notes, "20 commands", "version checks", f"{30 * 20 + 720 * 6:,} commands", "unconfirmed")
    assert quote(cluster_spec(transport=EC2, schedule=NIGHTLY)).notes == ()


def test_a_quote_names_the_nat_traffic_that_it_leaves_out() -> None:
    (note,) = quote(cluster_spec(continuous=True)).notes
    assert mentions(note, "not included", "NAT", "$6")
