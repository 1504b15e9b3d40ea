"""The restore scripts as an operator runs them: shared functions first, then each script in a subshell."""

import re
import shlex
import subprocess
from pathlib import Path

import pytest

from builders.cases import for_each
from builders.restore_node import RestoreNode, variables
from holdfast.adapters.transports.steps import assignments
from holdfast.common import node_scripts as scripts
from holdfast.distributions import REPORTS

PACKAGE = Path(scripts.__file__).parents[2]
PATTERN_EDITS = PACKAGE / "common/node_scripts/pattern_edits"
NAMES = sorted(
    [path.stem for path in PACKAGE.glob("common/node_scripts/restore/*.sh")]
    + [f"{path.parents[2].name}/{path.stem}" for path in PACKAGE.glob("distributions/*/scripts/restore/*.sh")]
    + [
        str(path.relative_to(PATTERN_EDITS).with_suffix("")).replace("restore/", "")
        for path in PATTERN_EDITS.rglob("restore/*.sh")
    ]
)
# These scripts download files, are not part of a manual restore, or have a separate manual version. They call functions
# from common.sh.
NOT_MANUAL = {"fetch", "fetch_bundle", "facts", "openshift/fetch", "openshift/fetch_bundle", "openshift/csr_round"}
NOT_MANUAL |= {"gke/fetch_archive", "prepare", "serving", "edit_configmaps", "worker_api"}
MANUAL = sorted(set(NAMES) - NOT_MANUAL)
MAX_LINES = 60
# These exceed the limit even without their libraries, and must not grow.
TOO_LONG = {"adapt_files": 110, "publish_address": 65}


def library_lines(script: str) -> int:
    """Count the lines that a step takes from libraries: functions that too few steps need for all to carry them."""
    owner, slash, name = script.rpartition("/")
    folders = (
        PACKAGE / f"distributions/{owner}/scripts" if slash else PACKAGE / "common/node_scripts",
        PATTERN_EDITS / owner,
    )
    (file,) = (each for folder in folders for each in folder.glob(f"restore/{name}.sh"))
    libraries = re.findall(r"# library: (\w+)", file.read_text())
    return sum(not line.lstrip().startswith("#") for each in libraries for line in scripts.script(each).splitlines())


def run_manually(node: RestoreNode, shell: str, script: str, **changes: str) -> subprocess.CompletedProcess[str]:
    program = node.program(script, **changes)
    values = assignments(program.values)
    text = f"{scripts.runbook_functions()}\n(\n{values}{scripts.runbook_script(script)})\necho still here $?\n"
    return subprocess.run(
        shlex.split(shell),
        input=text,
        env={"PATH": program.path},
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
    )


def test_every_script_has_a_report() -> None:
    assert sorted(REPORTS) == NAMES


@for_each(MANUAL)
def test_a_script_is_short_and_can_be_pasted(script: str) -> None:
    text = scripts.runbook_script(script)
    assert "\t" not in text
    assert "shellcheck" not in text
    assert len(text.splitlines()) - library_lines(script) <= TOO_LONG.get(script, MAX_LINES)
    assert text.startswith("# ")
    assert variables(script)[0]


@for_each(MANUAL)
def test_manual_script_calls_no_step_only_functions(script: str) -> None:
    """Only steps have the functions of common.sh and download.sh, and the variables that common.sh sets."""
    functions = re.compile(r"^([a-z_0-9]+)\(\) \{", re.MULTILINE)
    step_only = set(functions.findall(scripts.script("common") + scripts.script("download")))
    step_only -= set(functions.findall(scripts.runbook_functions()))
    code = re.sub(r'"[^"$]*"|#.*', "", scripts.runbook_script(script) + scripts.runbook_functions())
    code = re.sub(r"\b(failed|inactive|unknown) *[|)]", "", code)  # unit states of systemctl, not calls
    called = set(re.findall(r"(?:^|[;&|(!{]|\bif|\bthen|\bdo|\belse)\s*([a-z_0-9]+)\b(?!=)", code, re.MULTILINE))
    assert called & step_only == set()


@for_each(sorted(set(NAMES)))
def test_script_uses_every_variable_in_its_header(script: str) -> None:
    """A variable counts as used if it appears in the script or in the functions prepended to it."""
    plain, secret = variables(script)
    functions = ("restore", "api", "containers", "download", *scripts.function_files(script.rpartition("/")[0]))
    texts = (scripts.step_script(script), *map(scripts.script, functions))
    code = "\n".join(line for text in texts for line in text.splitlines() if not line.startswith("#"))
    assert [name for name in (*plain, *secret) if not re.search(rf"\b{name}\b", code)] == []


@pytest.mark.parametrize("shell", ["bash --norc", "dash", "busybox sh"])
def test_operator_can_stop_and_start_the_control_plane_manually(tmp_path: Path, shell: str) -> None:
    node = RestoreNode(tmp_path / "node", "dash")
    path = subprocess.run(["sh", "-c", f"command -v {shell.split()[0]}"], capture_output=True, text=True, check=True)
    shell = f"{path.stdout.strip()} {' '.join(shell.split()[1:])}"
    completed = run_manually(node, shell, "stop_pods")
    assert completed.stdout.splitlines() == ['{"stopped":["etcd","kube-apiserver"]}', "still here 0"], completed
    assert sorted(file.name for file in node.aside.iterdir()) == ["etcd.yaml", "kube-apiserver.yaml"]
    completed = run_manually(node, shell, "start_pods")
    assert completed.stdout.splitlines() == ['{"started":["etcd","kube-apiserver"]}', "still here 0"], completed


def test_failing_step_prints_an_error_and_does_not_exit_the_shell(tmp_path: Path) -> None:
    node = RestoreNode(tmp_path / "node", "dash")
    completed = run_manually(node, "/bin/bash --norc", "swap")
    assert completed.stdout == "still here 1\n"
    assert completed.stderr == f"STOP: restore_nothing_rebuilt: {node.keep}/new does not exist\n"
