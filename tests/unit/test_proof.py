"""What docs/examples/prove.sh refuses, and what it removes after a failure. The real run is in tests/e2e."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from builders.proof import CLOUDFORMATION, SCRIPT, Proof, prove, search_path
from holdfast.runtime.workstation import template

ACCOUNT = "111111111111"
OUTPUTS = {
    "StackName": "holdfast",
    "Release": "1.0.0+0a",
    "SnapshotsBucket": "snapshots",
    "StateMachineArn": f"arn:aws:states:eu-west-1:{ACCOUNT}:stateMachine:holdfast-backup",
}
ERROR = {"code": "node_unreachable", "message": f"arn:aws:iam::{ACCOUNT}:root"}
RUNS = {"runs": [{"job": "backup", "status": "failed", "progress": {"phase": "Snapshot"}, "outcome": {"error": ERROR}}]}
HOLDFAST = f"""
[ "$1 $2" != "$FAILING" ] || exit 1
[ "$1 $2" != "$INTERRUPTED" ] || kill -TERM $PPID
case "$1 $2" in
"outputs -o") echo "$OUTPUTS" ;;
"cluster apply") cp "$4" "$HOME/cluster" ;;
"cluster show") [ -e "$HOME/cluster" ] ;;
"cluster remove") if [ -e "$HOME/busy" ]; then rm "$HOME/busy" && exit 3; else rm "$HOME/cluster"; fi ;;
"restore run") echo '{{"started": {{"run_id": "run-1"}}}}' ;;
"run list") echo '{json.dumps(RUNS)}' ;;
esac
"""
# Run Command runs its script here, with $HOME in place of the node's /etc and /var/log.
AWS = f"""echo "PythonDeprecationWarning: some installations print this" >&2
{CLOUDFORMATION}
case "$1 $2" in
"sts get-caller-identity") echo "${{CALLER:-{ACCOUNT}}}" ;;
"ssm send-command") printf %s "$8" | sed "s|^{{.commands.: ..||; s|..}}$||" |
	sed "s|/etc/|$HOME/|g; s|/var/log/|$HOME/|g" >"$HOME/script" ;;
"ssm wait") sh "$HOME/script" >"$HOME/StandardOutputContent" 2>"$HOME/StandardErrorContent" ;;
"ssm get-command-invocation") cat "$HOME/$8" ;;
esac
"""
KUBECTL = """case "$*" in *" get "*) printf %s "${FOUND:-before=$(cat "$HOME/holdfast-proof") }" ;; esac"""
OWN_NODE = 'echo "$1" >"$HOME/holdfast-proof"'


def outputs(four_eyes: str) -> str:
    return json.dumps({"outputs": OUTPUTS | {"FourEyes": four_eyes}})


def run(home: Path, *arguments: str, answer: str = "yes\n", four_eyes: str = "no", **variables: str) -> Proof:
    defaults = {"ON_CREATE": OWN_NODE, "OUTPUTS": outputs(four_eyes)}
    programs = {"aws": AWS, "holdfast": HOLDFAST, "kubectl": KUBECTL}
    return prove(home, programs, defaults | variables, *arguments, answer=answer)


def called(proof: Proof, pattern: str) -> bool:
    return any(re.match(pattern, each) for each in proof.calls)


def leftovers(home: Path) -> list[str]:
    return [name for name in ("stack", "cluster") if (home / name).exists()]


@pytest.mark.parametrize("answer", ["", "no\n", "y\n"])
def test_it_states_the_cost_and_creates_nothing_without_a_yes(tmp_path: Path, answer: str) -> None:
    proof = run(tmp_path, answer=answer)
    assert (proof.exit_code, "US dollar" in proof.output) == (3, True)
    assert [each.split()[1] for each in proof.calls] == ["outputs", "sts"]


def test_it_takes_no_cluster(tmp_path: Path) -> None:
    proof = run(tmp_path, "prod-1")
    assert (proof.exit_code, proof.calls) == (2, [])


def test_it_refuses_credentials_of_another_account(tmp_path: Path) -> None:
    proof = run(tmp_path, CALLER="222222222222")
    assert (proof.exit_code, called(proof, "aws cloudformation")) == (3, False)


@pytest.mark.parametrize("existing", ["stack", "cluster"])
def test_it_neither_uses_nor_removes_what_already_has_its_name(tmp_path: Path, existing: str) -> None:
    (tmp_path / existing).touch()
    proof = run(tmp_path)
    assert (proof.exit_code, leftovers(tmp_path)) == (1, [existing])
    assert not called(proof, "holdfast (restore|cluster apply)|aws ssm")


def test_it_leaves_a_node_that_it_did_not_create_alone(tmp_path: Path) -> None:
    proof = run(tmp_path, ON_CREATE='echo holdfast-proof-other >"$HOME/holdfast-proof"')
    assert (proof.exit_code, called(proof, "kubectl|holdfast (restore|cluster apply)")) == (1, False)


def test_a_failed_installation_of_kubernetes_is_not_blamed_on_holdfast(tmp_path: Path) -> None:
    proof = run(
        tmp_path, ON_CREATE='touch "$HOME/holdfast-proof.failed"; echo no mirror >"$HOME/cloud-init-output.log"'
    )
    assert re.search("Holdfast was not tested.*\nno mirror", proof.output, re.DOTALL)
    assert (proof.exit_code, leftovers(tmp_path)) == (1, [])


@pytest.mark.parametrize(
    ("variable", "value", "result"),
    [
        ("FAILING", "cluster apply", "FAILED"),
        ("FAILING", "backup run", "FAILED"),
        ("FAILING", "restore approve", "FAILED"),
        ("FOUND", "after= ", "FAILED"),
        ("INTERRUPTED", "restore approve", "interrupted"),
        ("FAILING", "doctor ", "passed, but doctor reports problems"),
    ],
)
def test_after_a_failure_it_removes_everything_and_reports_no_account(
    tmp_path: Path, variable: str, value: str, result: str
) -> None:
    proof = run(tmp_path, **{variable: value})
    assert (proof.exit_code, proof.report.splitlines()[-1], leftovers(tmp_path)) == (1, f"result: {result}", [])
    assert ACCOUNT not in proof.report
    assert ("run: backup failed node_unreachable in phase Snapshot" in proof.report) == (value != "cluster apply")


def test_a_cluster_that_cannot_be_removed_is_named_and_its_instance_is_still_deleted(tmp_path: Path) -> None:
    proof = run(tmp_path, FAILING="cluster remove")
    assert (proof.exit_code, leftovers(tmp_path)) == (1, ["cluster"])
    assert re.search(r"result: passed, but holdfast-proof-\w+ is still registered", proof.report)


def test_the_removal_waits_for_the_backup_that_follows_an_interrupted_restore(tmp_path: Path) -> None:
    (tmp_path / "busy").touch()
    proof = run(tmp_path, INTERRUPTED="restore approve")
    assert leftovers(tmp_path) == []
    assert re.search(r"^stopped +restore the backup$", proof.report, re.MULTILINE)


def test_an_interrupted_clean_up_prints_the_commands_that_finish_it(tmp_path: Path) -> None:
    proof = run(tmp_path, INTERRUPTED="run watch")
    commands = proof.output.partition("The clean-up was interrupted")[2]
    assert (proof.exit_code, leftovers(tmp_path)) == (130, ["stack", "cluster"])
    assert re.search(r"cluster remove \S+ --stack holdfast .*\n +aws cloudformation delete-stack", commands)


def test_it_cleans_up_after_the_reader_of_its_output_has_ended(tmp_path: Path) -> None:
    run(tmp_path, answer="no\n")  # installs the stand-ins
    variables = {"HOME": str(tmp_path), "PATH": search_path(tmp_path), "ON_CREATE": OWN_NODE, "OUTPUTS": outputs("no")}
    pipeline = f"echo yes | {SCRIPT} 2>&1 | sed '/Waiting for Kubernetes/q'"
    subprocess.run(["sh", "-c", pipeline], env=variables, capture_output=True, check=True, start_new_session=True)
    assert "aws cloudformation delete-stack" in (tmp_path / "calls").read_text()
    assert leftovers(tmp_path) == []


def test_with_four_eyes_it_waits_for_a_second_person(tmp_path: Path) -> None:
    proof = run(tmp_path, four_eyes="yes")
    assert (proof.exit_code, called(proof, "holdfast restore approve")) == (0, False)
    assert "a second person to run: holdfast restore approve run-1" in proof.output


def test_the_instances_start_up_script_passes_shellcheck() -> None:
    resources = template.read(SCRIPT.with_name("proof-cluster.yaml"))["Resources"]
    script = resources["Instance"]["Properties"]["UserData"]["Fn::Base64"]["Fn::Sub"]
    script = script.replace("${AWS::StackName}", "name").replace("${!", "${")
    result = subprocess.run(["shellcheck", "-"], input=script, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout) == (0, "")
