"""Shared stacks: a small probe stack for testing the embedded stack itself, and the product's stack.

The probe stack starts with the first test, and restarts if a test shuts it down.
"""

import contextlib
import os
import socket
from collections.abc import Iterator

import pytest

from builders import embedded
from builders.iam_record import Records
from builders.nodes_on_stack import Site, nodes_on_stack
from builders.probe import Probe
from builders.product import TEMPLATE, Product, etcd_from_real_snapshot, product_on
from builders.stack_roles import physical_id
from holdfast.runtime.workstation.home import Home
from holdfast_emulator import stack
from holdfast_emulator.localstack import DEFAULT_PORT


@pytest.fixture(scope="package")
def shared_home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Home]:
    home = embedded.home(tmp_path_factory.mktemp("stack"))
    yield home
    stack.down(home)


@pytest.fixture(scope="session")
def records(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Records:
    """Keep the IAM call records in the folder that all pytest workers share."""
    folder = tmp_path_factory.getbasetemp()
    return Records(folder.parent if "PYTEST_XDIST_WORKER" in os.environ else folder, request.session)


@pytest.fixture(scope="package")
def site_lifetime() -> Iterator[contextlib.ExitStack]:
    with contextlib.ExitStack() as lifetime:
        yield lifetime


@pytest.fixture(scope="package")
def product(tmp_path_factory: pytest.TempPathFactory, site_lifetime: contextlib.ExitStack) -> Iterator[Product]:
    """Deploy the product's template with IAM and four eyes enforced, and start a real etcd with TLS."""
    site_lifetime.close()  # Its tests are done. test_iam_on_stack.py needs the record that it writes on close.
    home = embedded.home(tmp_path_factory.mktemp("product"), TEMPLATE)
    with etcd_from_real_snapshot(tmp_path_factory.mktemp("source")) as etcd:
        parameters = {"FourEyes": "yes", "HttpApi": "yes", "ChatSecret": "holdfast-chat/slack"} | {
            "AmazonQSlackWorkspaceId": "T0HOME",
            "AmazonQSlackChannelId": "C0OPS",
            "ScheduledDrills": "yes",
        }
        info = stack.up(home, lambda _line: None, iam="enforce", parameters=parameters)
        try:
            deployed = product_on(info, etcd, home.iam_log)
            # Tests send these events themselves. The hourly one would record the chat tests' temporary access file,
            # and once that file is deleted, the API would deny every request.
            for rule in ("ScheduleDrillsFunctionTick", "EvidenceFunctionHourly"):
                _remove_targets(deployed, physical_id(deployed, rule))
            yield deployed
        finally:
            stack.down(home)


def _remove_targets(product: Product, rule: str) -> None:
    """LocalStack 4.14.0 keeps firing a scheduled rule after DisableRule, but not one that has no targets."""
    events = product.client("events")
    targets = events.list_targets_by_rule(Rule=rule)["Targets"]
    removed = events.remove_targets(Rule=rule, Ids=[each["Id"] for each in targets])
    assert removed["FailedEntryCount"] == 0, removed


@pytest.fixture(scope="package")
def site(tmp_path_factory: pytest.TempPathFactory, records: Records, site_lifetime: contextlib.ExitStack) -> Site:
    """Deploy the product's template with kubeadm nodes and with permission to use external stores."""
    return site_lifetime.enter_context(nodes_on_stack(tmp_path_factory.mktemp("nodes"), records))


@pytest.fixture
def probe(shared_home: Home) -> Probe:
    """Start the probe stack with IAM enforced. The default port is blocked so that it must pick a free one."""
    with contextlib.ExitStack() as default_port:
        with contextlib.suppress(OSError):  # the port is already in use, which is just as good
            default_port.enter_context(socket.create_server(("127.0.0.1", DEFAULT_PORT)))
        return Probe(shared_home, stack.up(shared_home, lambda _: None, iam="enforce"))


@pytest.fixture
def s3_url(probe: Probe) -> str:
    """Return the URL of LocalStack's S3, which unlike moto enforces checksums and conditional writes."""
    return probe.info.endpoint
