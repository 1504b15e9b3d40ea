"""The step protocol (node_scripts/step.sh and its responses), run under each shell that nodes have."""

import os
import signal
import subprocess
import time
import uuid
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from pydantic import SecretStr

from builders.waiting import wait_for
from holdfast.adapters.transports.base import Running
from holdfast.adapters.transports.ssm.sealing import seal
from holdfast.adapters.transports.steps import (
    SealedSecrets,
    assignments,
    cancel_script,
    key_script,
    read_key,
    read_step,
    start_script,
)
from holdfast.errors import HoldfastError, PermanentError, TransientError
from holdfast.models.command import STDERR_LIMIT, STDOUT_LIMIT, Command, CommandResult

SHELLS = {"dash": ("dash",), "busybox": ("busybox", "sh"), "bash": ("bash", "--posix")}
SECRET = "https://bucket/part?X-Amz-Signature=5ecre7"
DAY_S = 86_400


@dataclass
class Node:
    """This machine acting as a node: a shell that reads scripts from stdin, and a directory for steps."""

    shell: tuple[str, ...]
    steps: Path

    def spawn(self, text: str) -> subprocess.Popen[str]:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        process = subprocess.Popen(self.shell, text=True, errors="surrogateescape", **pipes)  # type: ignore[call-overload]
        assert process.stdin is not None
        process.stdin.write(text)
        process.stdin.close()
        process.stdin = None
        return process  # type: ignore[no-any-return]

    def execute(self, text: str) -> str:
        with self.spawn(text) as process:
            stdout, stderr = process.communicate(timeout=60)
        assert stderr == ""
        return stdout

    def run(self, key: str, command: Command, *, wait: bool = False, grace_s: int = 10) -> Running | CommandResult:
        text = f"grace_s={grace_s}\n" + start_script(key, command, steps=str(self.steps), wait=wait)
        return read_step("n1", self.execute(text))

    def finish(self, key: str, command: Command) -> CommandResult:
        result = self.run(key, command, wait=True)
        assert isinstance(result, CommandResult)
        return result

    def cancel(self, key: str) -> None:
        assert '"state":"none"' in self.execute(cancel_script(key, steps=str(self.steps)))

    def session(self, key: str) -> int:
        """Wait until the step has recorded its session's process id, and return it."""
        file = self.steps / key / "process"
        wait_for(file.exists, "the step's process")
        return int(file.read_text().split()[0])

    def end_all(self) -> None:
        for file in self.steps.glob("*/process"):
            try:
                os.killpg(int(file.read_text().split()[0]), signal.SIGKILL)
            except ProcessLookupError:
                continue


@pytest.fixture(params=sorted(SHELLS))
def node(request: pytest.FixtureRequest, tmp_path: Path):  # type: ignore[no-untyped-def] # noqa: ANN201
    node = Node(SHELLS[request.param], tmp_path / "var" / "steps")
    yield node
    node.end_all()


def endless_step(tmp_path: Path, setup: str = "") -> Command:
    """Return a step that runs until it is stopped. Its trap writes a marker file."""
    script = f"""trap 'echo mark >"$folder/trapped"; exit 143' TERM
{setup}
echo begun >>"$folder/begun"
while :; do sleep 1; done
"""
    return Command(script, {"folder": str(tmp_path)}, timeout_s=60)


def wait_for_start(tmp_path: Path) -> list[str]:
    """Wait for a line: the shell creates the file before it writes, and a test may kill the step in between."""
    file = tmp_path / "begun"
    wait_for(file.exists, "the step")
    return wait_for(lambda: file.read_text().splitlines(), "the step's first line")


def processes_of(session: int) -> list[str]:
    return [stat.parent.name for stat in Path("/proc").glob("[0-9]*/stat") if _session(stat) == session]


def _session(stat: Path) -> int:
    try:
        state, *rest = stat.read_text().rpartition(") ")[2].split()
    except FileNotFoundError, ProcessLookupError:
        return 0
    return 0 if state == "Z" else int(rest[2])


def test_step_that_records_its_process_during_a_poll_is_not_lost(tmp_path: Path) -> None:
    """Otherwise its directory would be removed, and a second copy of the step would start."""
    step_dir = tmp_path / "steps" / "s"
    step_dir.mkdir(parents=True)
    fields = Path("/proc/self/stat").read_text().rpartition(") ")[2].split()
    boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    (step_dir / "process.new").write_text(f"{os.getpid()} {fields[19]} {boot}\n")
    # bash runs the DEBUG trap before each command. It records the process just after the step was judged dead.
    record_process = 'mv -n "$dir/process.new" "$dir/process"'
    debug_trap = (
        f"""set -T; trap 'case ${{FUNCNAME-}}:$BASH_COMMAND in "show:[ -d "*) {record_process} ;; esac' DEBUG\n"""
    )
    node = Node(("bash",), tmp_path / "steps")
    output = node.execute(debug_trap + start_script("s", Command("exit 3", {}), steps=str(node.steps), wait=False))
    assert '"state":"running"' in output
    assert (step_dir / "process").exists()


def test_step_runs_once_and_its_result_is_reused(node: Node, tmp_path: Path) -> None:
    command = Command(
        'echo "$what" >>"$folder/ran"; echo out; echo err >&2; exit 3', {"what": "it's\n$x", "folder": str(tmp_path)}
    )
    results = [node.finish("s", command) for _ in range(2)]
    assert results == [CommandResult(3, "out\n", "err")] * 2
    assert (tmp_path / "ran").read_text() == "it's\n$x\n"


def test_only_one_of_many_concurrent_starts_runs(node: Node, tmp_path: Path) -> None:
    command = Command('echo ran >>"$folder/ran"; sleep 1', {"folder": str(tmp_path)})
    text = start_script("s", command, steps=str(node.steps), wait=True)
    started = [node.spawn(text) for _ in range(6)]
    outputs = [process.communicate(timeout=60)[0] for process in started]
    assert [read_step("n1", output) for output in outputs] == [CommandResult(0, "", "")] * 6
    assert (tmp_path / "ran").read_text() == "ran\n"


def test_step_outlives_its_caller_and_reports_progress(node: Node, tmp_path: Path) -> None:
    command = endless_step(tmp_path, "echo 5 100 >progress")
    assert isinstance(node.run("s", command), Running)
    wait_for_start(tmp_path)
    assert node.run("s", command) == Running(done=5, total=100)


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        ("one\\ntwo\\n", "two"),
        ("one\\nnot ended", "not ended"),
        ("one\\n\\n   \\n", "one"),
        ("\\t a tab\\there\\n", "  a tab here"),
        ("10%%\\r20%%\\r30%%\\r", "30%"),
        ('say \\042no\\042 to C:\\134 and {"state":"lost"}', 'say "no" to C:\\ and {"state":"lost"}'),
        ("\\033[31mred\\n", "?[31mred"),
        ("", ""),
    ],
)
def test_running_step_reports_its_last_message(node: Node, tmp_path: Path, written: str, expected: str) -> None:
    command = endless_step(tmp_path, f"printf '{written}' >saying")
    node.run("s", command)
    wait_for_start(tmp_path)
    assert node.run("s", command) == Running(last_line=expected)


def test_long_message_is_truncated_to_200_characters(node: Node, tmp_path: Path) -> None:
    command = endless_step(tmp_path, "head -c 100000 /dev/zero | tr '\\0' x >words; ln -s words saying")
    node.run("s", command)
    wait_for_start(tmp_path)
    assert node.run("s", command) == Running(last_line="x" * 200)


def test_finished_step_does_not_report_its_last_message(node: Node) -> None:
    assert node.finish("s", Command("echo words >saying; echo out")) == CommandResult(0, "out\n", "")


def test_step_whose_processes_died_is_lost_and_starts_again(node: Node, tmp_path: Path) -> None:
    """This happens after a reboot or an out-of-memory kill. The step's registered leftovers are removed."""
    command = endless_step(tmp_path, 'echo "$folder/left.db" >leftovers; : >"$folder/left.db"')
    node.run("s", command)
    wait_for_start(tmp_path)
    os.killpg(node.session("s"), signal.SIGKILL)
    wait_for(lambda: not processes_of(node.session("s")), "the session to end")
    with pytest.raises(TransientError) as error:
        node.run("s", command)
    assert error.value.code == "node_step_lost"
    assert not (tmp_path / "left.db").exists()
    assert isinstance(node.run("s", command), Running)
    wait_for(lambda: len(wait_for_start(tmp_path)) == 2, "the second run")


@pytest.mark.parametrize("field", [1, 2], ids=["reused process id", "another boot"])
def test_unrelated_process_with_the_same_id_is_not_mistaken_for_the_step(
    node: Node, tmp_path: Path, field: int
) -> None:
    command = endless_step(tmp_path)
    node.run("s", command)
    wait_for_start(tmp_path)
    recorded = (node.steps / "s" / "process").read_text().split()
    changed = [*recorded]
    changed[field] = "1"
    (node.steps / "s" / "process").write_text(" ".join(changed) + "\n")
    with pytest.raises(TransientError) as error:
        node.run("s", command)
    os.killpg(int(recorded[0]), signal.SIGKILL)
    assert error.value.code == "node_step_lost"


def test_new_step_counts_as_running_before_its_process_is_recorded(node: Node) -> None:
    (node.steps / "s").mkdir(parents=True)
    assert node.run("s", Command("exit 0")) == Running()
    hour_ago = time.time() - 3600
    os.utime(node.steps / "s", (hour_ago, hour_ago))
    with pytest.raises(TransientError):
        node.run("s", Command("exit 0"))


def test_killed_script_reports_its_exit_code_and_leaves_no_files(node: Node, tmp_path: Path) -> None:
    script = 'echo "$folder/left.db" >leftovers; : >"$folder/left.db"; mkdir work; kill -9 $$'
    result = node.finish("s", Command(script, {"folder": str(tmp_path)}))
    assert result.exit_code == 137
    assert not (tmp_path / "left.db").exists()
    assert not (node.steps / "s" / "work").exists()


def test_staged_files_outlive_their_step_until_it_is_cancelled_or_swept(node: Node, tmp_path: Path) -> None:
    for key in ("cancelled", "swept"):
        node.finish(key, Command('echo "$file" >staged; : >"$file"', {"file": str(tmp_path / f"{key}.db")}))
    assert len([*tmp_path.glob("*.db")]) == 2
    node.cancel("cancelled")
    os.utime(node.steps / "swept", (time.time() - 3 * DAY_S,) * 2)
    wait_for(lambda: not processes_of(node.session("swept")), "the session to end")
    node.finish("next", Command("exit 0"))
    assert not [*tmp_path.glob("*.db")]


def test_only_an_urgent_step_runs_at_normal_priority(node: Node) -> None:
    script = "cut -d ' ' -f 19 /proc/$$/stat"
    usual, urgent = node.finish("usual", Command(script)), node.finish("urgent", Command(script, is_urgent=True))
    assert (int(usual.stdout), int(urgent.stdout)) == (min(19, os.nice(0) + 10), os.nice(0))


def test_timeout_runs_the_trap_of_the_step(node: Node, tmp_path: Path) -> None:
    command = endless_step(tmp_path)
    result = node.run("s", Command(command.script, command.values, timeout_s=1), wait=True, grace_s=1)
    assert isinstance(result, CommandResult)
    assert result.exit_code == 124
    assert (tmp_path / "trapped").exists()
    wait_for(lambda: not processes_of(node.session("s")), "the session to end")


def test_timeout_kills_a_step_that_ignores_sigterm(node: Node, tmp_path: Path) -> None:
    script = """trap '' TERM
echo "$folder/left.db" >leftovers
: >"$folder/left.db"
mkdir work
while :; do sleep 1; done"""
    result = node.run("s", Command(script, {"folder": str(tmp_path)}, timeout_s=1), wait=True, grace_s=1)
    assert isinstance(result, CommandResult)
    assert result.exit_code == 124
    assert not (tmp_path / "left.db").exists()
    assert not (node.steps / "s" / "work").exists()
    wait_for(lambda: not processes_of(node.session("s")), "the session to end")


def test_cancelling_runs_the_scripts_trap_and_removes_everything(node: Node, tmp_path: Path) -> None:
    node.run("s", endless_step(tmp_path, 'echo "$folder/left.db" >leftovers; : >"$folder/left.db"'))
    wait_for_start(tmp_path)
    session = node.session("s")
    node.cancel("s")
    assert (tmp_path / "trapped").exists()
    assert not (tmp_path / "left.db").exists()
    assert list(node.steps.iterdir()) == []
    wait_for(lambda: not processes_of(session), "the session to end")


def test_cancelling_a_finished_or_unknown_step_is_not_an_error(node: Node) -> None:
    node.finish("s", Command("echo x"))
    node.cancel("s")
    node.cancel("never")
    assert list(node.steps.iterdir()) == []


def test_long_stdout_keeps_its_beginning_and_long_stderr_its_end(node: Node) -> None:
    script = """awk 'BEGIN {
    for (i = 0; i < 4000; i++) { printf "out%05d\\n", i; printf "err%05d\\n", i >"/dev/stderr" }
}'"""
    result = node.finish("s", Command(script))
    assert (len(result.stdout), result.stdout[:9], result.truncated) == (STDOUT_LIMIT, "out00000\n", True)
    assert result.stderr.endswith("err03999")
    assert STDERR_LIMIT - 1 <= len(result.stderr) <= STDERR_LIMIT


def test_output_exactly_at_the_limit_is_not_truncated(node: Node) -> None:
    script = f"awk 'BEGIN {{ for (i = 0; i < {STDOUT_LIMIT}; i++) printf \"x\" }}'; echo last >&2"
    assert node.finish("s", Command(script)) == CommandResult(0, "x" * STDOUT_LIMIT, "last")


def test_each_non_ascii_or_control_byte_becomes_a_question_mark(node: Node) -> None:
    result = node.finish("s", Command(r"""printf 'caf\303\251\000\033[1m\r\ntab\tend\n\n'"""))
    assert result.stdout == "caf???" + "?[1m?\ntab\tend\n\n"
    assert not result.truncated


def test_secrets_reach_the_script_and_nothing_else(node: Node, tmp_path: Path) -> None:
    signature = uuid.uuid4().hex  # unique, because the search also sees the processes of other tests
    (tmp_path / "signature").write_text(signature)
    secret = f"https://bucket/part?X-Amz-Signature={signature}"
    script = """. ./secrets
echo "${#url}"
grep -laFf "$folder/signature" /proc/[0-9]*/cmdline /proc/[0-9]*/environ 2>/dev/null >"$folder/seen"
exit 0"""
    command = Command(script, {"folder": str(tmp_path)}, {"url": SecretStr(secret)})
    assert node.finish("s", command).stdout == f"{len(secret)}\n"
    assert (tmp_path / "seen").read_text() == ""
    assert not [file for file in node.steps.rglob("*") if file.is_file() and secret in file.read_text()]
    assert {file.stat().st_mode & 0o077 for file in node.steps.rglob("*")} == {0}


def openssl_sealed(folder: Path, public_key: str, text: str) -> SealedSecrets:
    """Seal the text with openssl, the same way that adapters/transports/ssm/sealing.py does."""
    pem = folder / "public.pem"
    pem.write_text(f"-----BEGIN PUBLIC KEY-----\n{public_key}\n-----END PUBLIC KEY-----\n")
    password = folder / "password"
    password.write_text("a password")
    oaep = ("-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:sha256")
    encrypt_password = f"openssl pkeyutl -encrypt -pubin -inkey {pem} -in {password} {' '.join(oaep)} | base64 -w 0"
    encrypt_data = f"openssl enc -aes-256-cbc -md sha256 -pbkdf2 -iter 10000 -pass file:{password} | base64 -w 0"
    outputs = [
        subprocess.run(["sh", "-c", command], input=text, text=True, capture_output=True, check=True).stdout
        for command in (encrypt_password, encrypt_data)
    ]
    return SealedSecrets(password=outputs[0], data=outputs[1])


@pytest.mark.parametrize("sealed_by", ["us", "openssl"])
def test_sealed_secrets_are_decrypted_only_on_the_node(node: Node, tmp_path: Path, sealed_by: str) -> None:
    key = read_key("n1", node.execute(key_script("s", steps=str(node.steps))))
    assert isinstance(key, str)
    assert read_key("n1", node.execute(key_script("s", steps=str(node.steps)))) == key
    values = {"url": SecretStr(SECRET), "other": SecretStr("it's\nÃ©")}
    plain = assignments({name: value.get_secret_value() for name, value in values.items()})
    sealed = seal("n1", values, key) if sealed_by == "us" else openssl_sealed(tmp_path, key, plain)
    command = Command('. ./secrets; echo "${#url}"; printf "%s" "$other" | wc -l', secrets=values)
    text = start_script("s", command, steps=str(node.steps), wait=True, sealed=sealed)
    assert "X-Amz-Signature" not in text
    result = read_step("n1", node.execute(text))
    assert isinstance(result, CommandResult)
    assert result.stdout.split() == [str(len(SECRET)), "1"]
    assert {path.name for path in node.steps.iterdir()} == {"s"}
    assert not {"secrets", "sealed", "sealed_pass", "pass"} & {path.name for path in (node.steps / "s").iterdir()}
    assert read_key("n1", node.execute(key_script("s", steps=str(node.steps)))) == result


def test_secrets_sealed_for_another_key_fail_and_leave_no_step(node: Node) -> None:
    keys = [read_key("n1", node.execute(key_script(name, steps=str(node.steps)))) for name in ("s", "t")]
    sealed = seal("n1", {"url": SecretStr(SECRET)}, str(keys[1]))
    with pytest.raises(PermanentError) as error:
        read_step("n1", node.execute(start_script("s", Command("exit 0"), steps=str(node.steps), sealed=sealed)))
    assert error.value.code == "node_unseal_failed"
    assert not (node.steps / "s").exists()


def test_inactive_steps_older_than_two_days_are_removed(node: Node, tmp_path: Path) -> None:
    node.finish("old", Command("exit 0"))
    node.finish("young", Command("exit 0"))
    node.run("busy", endless_step(tmp_path))
    wait_for_start(tmp_path)
    node.execute(key_script("asked", steps=str(node.steps)))
    for key, days in (("old", 3), ("busy", 3), ("young", 1), ("asked.key", 3)):
        when = time.time() - days * DAY_S
        os.utime(node.steps / key, (when, when))
    node.finish("new", Command("exit 0"))
    assert {path.name for path in node.steps.iterdir()} == {"young", "busy", "new"}


def test_failure_to_create_the_work_directory_is_reported(node: Node) -> None:
    node.steps.parent.mkdir()
    node.steps.write_text("a file")
    with pytest.raises(HoldfastError) as error:
        node.run("s", Command("exit 0"))
    assert error.value.code == "node_work_dir"


@pytest.mark.parametrize(
    "output", ["", "Welcome to n1!\n", '{"holdfast":"other"}\n', "[]\n", '{"holdfast":"step","state":"none"}\n']
)
def test_foreign_output_is_rejected_and_not_shown(output: str) -> None:
    with pytest.raises(PermanentError) as error:
        read_step("n1", output)
    assert error.value.code == "node_output_unreadable"
    assert "Welcome" not in error.value.message


@pytest.mark.parametrize(("name", "value"), [("Path", "x"), ("a b", "x"), ("a", "x\0y"), ("a=b", "x")])
def test_invalid_shell_variable_is_rejected(name: str, value: str) -> None:
    with pytest.raises(ValueError, match="not a valid shell variable"):
        assignments({name: value})


@pytest.mark.parametrize("name", ["snapshot", "bundle"])
def test_largest_scripts_fit_into_a_systems_manager_document(name: str) -> None:
    from holdfast.common import node_scripts as scripts

    command = Command(scripts.program(name), {"paths": "/etc/kubernetes/pki\n" * 100})
    text = start_script("k" * 150, command, sealed=SealedSecrets(password="A" * 344, data="A" * 8000))
    assert len(text) < 48 * 1024


@pytest.mark.parametrize("ending", ["cancelled", "timed out", "finished"])
def test_a_program_in_a_process_group_of_its_own_ends_with_its_step(node: Node, tmp_path: Path, ending: str) -> None:
    """timeout(1) creates such a group. A vendor's script must not keep running alongside the next attempt."""
    last = "exit 0" if ending == "finished" else "wait"
    timeout_s = 2 if ending == "timed out" else 60
    script = f"timeout 50 sh -c \"echo begun >>'$folder/begun'; sleep 49\" & sleep 1; {last}"
    command = Command(script, {"folder": str(tmp_path)}, timeout_s=timeout_s)
    node.run("s", command, grace_s=1)
    wait_for_start(tmp_path)
    session = node.session("s")
    if ending == "cancelled":
        node.cancel("s")
    wait_for(lambda: not processes_of(session), "all processes to exit")


def test_long_poll_returns_the_result_when_the_step_ends(node: Node) -> None:
    assert isinstance(node.run("s", Command("sleep 1; echo ended")), Running)
    result = node.run("s", Command("sleep 1; echo ended", poll_wait_s=60))
    assert isinstance(result, CommandResult)
    assert result.stdout == "ended\n"


def test_long_poll_returns_at_its_limit_or_when_the_step_dies(node: Node, tmp_path: Path) -> None:
    command = endless_step(tmp_path)
    assert isinstance(node.run("s", replace(command, poll_wait_s=1)), Running)
    os.killpg(node.session("s"), signal.SIGKILL)
    with pytest.raises(TransientError) as lost:
        node.run("s", replace(command, poll_wait_s=50))
    assert lost.value.code == "node_step_lost"
