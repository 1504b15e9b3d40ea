"""Shared fixtures, and the order and distribution of tests in a parallel run (`pytest -n auto`)."""

import gc
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from botocore.auth import AUTH_TYPE_MAPS, S3SigV4QueryAuth
from hypothesis import settings
from xdist.scheduler import LoadScopeScheduling

from builders import parts
from builders.disk_space import FixtureCleanup, StopWhenFull
from builders.failure_logs import FailureLogs
from builders.own_network import leave_the_network
from builders.progress import Progress
from builders.quick_run import QuickRun
from builders.run_depth import IS_EXHAUSTIVE
from builders.s3_server import client_of, new_bucket, s3_server
from builders.skips import Skips
from builders.slow_tests import is_slow
from builders.strict_copies import reject_unknown_fields
from holdfast.runtime.workstation.etcd_binaries import ENV_VAR, etcd_binary

# Each test process has its own contexts. builders/__init__.py hides the developer's other settings.
_CONFIG_HOME = TemporaryDirectory(prefix="holdfast-tests-", ignore_cleanup_errors=True)
os.environ["XDG_CONFIG_HOME"] = _CONFIG_HOME.name
# The test processes already use every core. With one thread, Go programs such as etcdctl start in half the CPU time.
os.environ["GOMAXPROCS"] = "1"
# A shell's background job ignores Ctrl-C, and so would the programs that the tests interrupt.
if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)
# No test downloads etcd. The default, 3.5.1, is the harder case: it cannot bump revisions, and backups warn about it.
os.environ[ENV_VAR] = str(etcd_binary("etcd").parent)
# Disable Hypothesis deadlines, which fail on a busy machine. Each test already has a timeout.
# `make test` generates a quarter of the examples that `make test-all` does.
settings.register_profile("no-deadline", deadline=None, max_examples=100 if IS_EXHAUSTIVE else 25)
settings.load_profile("no-deadline")
reject_unknown_fields()

# Tests allocate many long-lived objects; at the default threshold of 2,000, the GC takes a tenth of the run time.
gc.set_threshold(50_000)

# These tests mostly wait. On a small machine, each folder runs in one process, alongside the CPU-heavy groups. A larger
# machine has enough processes to run the folders' files in parallel.
_BACKGROUND_GROUPS = (("unit/common/node_scripts/",), ("contract/",)) if (os.process_cpu_count() or 1) <= 4 else ()
# Prefixes of the slow tests, in the order in which they start. Each group runs in one process, and shares its stack.
# All other files follow and fill the gaps.
GROUPS = (
    ("scenario/test_demo_in_process",),
    (
        "e2e/test_nodes_on_stack",
        "e2e/test_other_stores",
        "e2e/test_restore_on_stack",
        "e2e/test_console_on_stack",
        "e2e/test_recover_on_stack",
    ),
    *_BACKGROUND_GROUPS,
    ("scenario/test_openshift_restore_faults",),
    ("interop/",),
    ("e2e/test_node_uploads", "e2e/test_embedded_"),
    ("scenario/test_real_kubernetes",),
    ("scenario/test_object_",),
    ("simulation/test_simulation",),
    ("scenario/test_without_aws", "scenario/test_folder_on_kubeadm", "scenario/test_shared_pages"),
    ("e2e/test_demo",),
    ("e2e/test_proof",),
    ("e2e/test_first_steps_on_aws",),
    ("e2e/test_tutorial",),
    ("scenario/test_power_cut",),
    ("e2e/test_upgrade",),
    ("scenario/test_restore_faults",),
    ("scenario/test_openshift_member_faults",),
    # These three files take so long that each is shared between two processes.
    ("scenario/test_disasters.py::test_the_advice_alone_cures_it[OpenShift",),
    ("scenario/test_returning_members.py::test_real_kubeadm",),
    (
        "scenario/test_lost_machine.py::test_an_encrypted_copy",
        "scenario/test_lost_machine.py::test_nothing_that_the_old_backup_machine",
        "scenario/test_lost_machine.py::test_a_bucket",
    ),
    # This group's last test waits for the first group.
    (
        "e2e/test_chat_on_stack",
        "e2e/test_product_on_stack",
        "e2e/test_evidence_on_stack",
        "e2e/test_continuous_on_stack",
        "e2e/test_roles_on_stack",
        "e2e/test_iam_on_stack",
    ),
)
# These come next: their tests often wait, so they would leave cores idle at the end of a run.
_MOSTLY_IDLE = (
    "tests/scenario/",
    "tests/contract/",
    "tests/unit/common/node_scripts/",
    "tests/unit/adapters/transports/",
    "tests/unit/emulator/",
    "tests/unit/adapters/storage/",
    "tests/unit/restore/diagnosis/test_outage_diagnosis",
    "tests/unit/catalogue/test_assessment",
)
_GROUP_OF = {f"tests/{prefix}": group[0] for group in GROUPS for prefix in group}
_MEMORY_PER_PROCESS = 2 << 30
# More processes would not help, because the longest group then determines the duration.
_MAX_PROCESSES = 16


class GroupScheduling(LoadScopeScheduling):  # type: ignore[misc] # the package has no types
    """Keep the tests of a file, and the files of a group, in one process."""

    def _split_scope(self, nodeid: str) -> str:
        return _GROUP_OF.get(_prefix_of(nodeid)) or nodeid.partition("::")[0]


def _prefix_of(nodeid: str) -> str:
    return next((prefix for prefix in _GROUP_OF if nodeid.startswith(prefix)), "")


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """Use three more processes than cores, if memory allows: tests on nodes spend much of their time waiting.

    The longest tests of `make test-all` each run a stack and a whole cluster. They time out if too many share a core.
    """
    extra = 2 if IS_EXHAUSTIVE else 3
    if config.getoption("quick", default=False) or "not slow" in config.option.markexpr:
        extra = 0  # these tests hardly wait
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    return max(2, min((os.process_cpu_count() or 1) + extra, memory // _MEMORY_PER_PROCESS, _MAX_PROCESSES))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--quick", action="store_true", help="skip the tests that start a program or a server")
    parser.addoption("--part", type=int, choices=range(1, parts.COUNT + 1), help="run one part of `make test-all`")


def pytest_configure(config: pytest.Config) -> None:
    """Only a run of nothing but tests/cluster keeps its network, and only if the user has named a cluster for it."""
    is_for_cluster = all(Path(each).resolve().is_relative_to(config.rootpath / "tests/cluster") for each in config.args)
    if not (is_for_cluster and os.environ.get("HOLDFAST_E2E_KUBECONFIG")):
        leave_the_network()


def pytest_sessionstart(session: pytest.Session) -> None:
    plugins = session.config.pluginmanager
    plugins.register(FixtureCleanup())
    plugins.register(FailureLogs())
    if session.config.getoption("quick", default=False):
        plugins.register(QuickRun())
    if part := session.config.getoption("part", default=None):
        plugins.register(parts.OnePart(part))
    if not hasattr(session.config, "workerinput"):
        plugins.register(StopWhenFull())
        plugins.register(Skips())
        if part and os.environ.get(parts.UPDATE_VARIABLE):  # other runs may have only some of a line's tests
            plugins.register(parts.DurationRecorder())
    if plugins.has_plugin("dsession") and (terminal := plugins.get_plugin("terminalreporter")):
        plugins.register(Progress(terminal))


def pytest_collection_finish() -> None:
    """Exempt the imported modules and the collected tests from garbage collection."""
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Runs before `-m` selects, so that `make test` and `make test-rest` see the same markers and shells."""
    for item in items:
        if is_slow(item.nodeid.removeprefix("tests/")):
            item.add_marker(pytest.mark.slow)
    order = [*_GROUP_OF, ""]
    items.sort(key=lambda item: (order.index(_prefix_of(item.nodeid)), not item.nodeid.startswith(_MOSTLY_IDLE)))
    if IS_EXHAUSTIVE:
        items.sort(key=lambda item: -parts.head_start_of(item.nodeid))
    else:
        _keep_one_shell_per_test(config, items)


def _keep_one_shell_per_test(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Run each shell-parametrized test in only one shell, rotating through the shells."""
    variants: dict[tuple[str, str], list[pytest.Item]] = {}
    for item in items:
        shell_parameters = {name: value for name, value in _parameters(item).items() if _is_shell(value)}
        if shell_parameters:
            others = {name: repr(value) for name, value in _parameters(item).items() if name not in shell_parameters}
            variants.setdefault((item.nodeid.partition("[")[0], repr(others)), []).append(item)
    deselected = {
        id(item)
        for number, shells in enumerate(variants.values())
        for position, item in enumerate(shells)
        if position != number % len(shells)
    }
    config.hook.pytest_deselected(items=[item for item in items if id(item) in deselected])
    items[:] = [item for item in items if id(item) not in deselected]


def _parameters(item: pytest.Item) -> dict[str, object]:
    return item.callspec.params if isinstance(item, pytest.Function) and hasattr(item, "callspec") else {}


def _is_shell(value: object) -> bool:
    return isinstance(value, str) and value.partition(" ")[0] in ("bash", "busybox", "dash")


def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> GroupScheduling:
    return GroupScheduling(config, log)


@pytest.fixture(scope="module")
def s3_url() -> Iterator[str]:
    with s3_server() as url:
        yield url


@pytest.fixture
def direct(s3_url: str) -> Any:
    """An S3 client that connects directly to the server, without a proxy."""
    return client_of(s3_url)


@pytest.fixture
def bucket(direct: Any) -> str:
    return new_bucket(direct)


@pytest.fixture
def lenient_signer(monkeypatch: pytest.MonkeyPatch) -> None:
    """Presign with botocore's own signer, as the functions do. That of awscrt refuses a URL that has expired."""
    monkeypatch.setitem(AUTH_TYPE_MAPS, "s3v4-query", S3SigV4QueryAuth)
