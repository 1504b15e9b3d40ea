"""A home for a test's embedded stack, with its own state, the project's environments and the probe template."""

import contextlib
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

from holdfast.runtime.workstation.home import Home
from holdfast_emulator import environments, localstack, processes
from holdfast_emulator.stack import IamMode

PROJECT = Path(__file__).resolve().parents[2]
PROBE_TEMPLATE = PROJECT / "tests" / "data" / "embedded" / "template.yaml"


def home(path: Path, template: Path = PROBE_TEMPLATE) -> Home:
    """Return a home that shares the environments of `holdfast local up`, which are built if missing."""
    return Home(root=PROJECT, path=path, template=template, environments=PROJECT / ".local" / "env")


@contextlib.contextmanager
def bare_localstack(
    path: Path, progress: Callable[[str], None] = lambda _: None, data: Path | None = None, iam: IamMode = "record"
) -> Iterator[str]:
    """Yield the URL of the embedded stack's LocalStack, with nothing deployed and by default every call allowed."""
    stack_home = home(path)
    path.mkdir(parents=True, exist_ok=True)
    stack_id = uuid.uuid4().hex
    try:
        _, port = localstack.start(
            stack_home, environments.ensure(stack_home, progress), stack_id, None, iam, progress, data=data
        )
        yield f"http://127.0.0.1:{port}"
    finally:
        processes.kill(stack_id)
