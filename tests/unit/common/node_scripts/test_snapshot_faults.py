"""Failures in node_scripts/snapshot.sh: the script reports the cause and leaves no files behind."""

import json
import os
import signal
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs

import pytest

from builders.fault_proxy import HttpFault, fault_proxy
from builders.messages import mentions
from builders.node_snapshot import CRICTL, REAL_PART_BYTES, PendingUpload, SnapshotNode
from builders.real_etcd import RealEtcd, two_free_ports
from builders.s3_server import client_of
from builders.shell import ScriptResult, Shell
from builders.waiting import wait_for
from holdfast.runtime.workstation.etcd_binaries import etcd_binary
from holdfast_emulator.pki import issue_ca

ETCDCTL = etcd_binary("etcdctl")
EVERY_TIME = 99


@pytest.fixture(params=["dash", "busybox"])
def node(request: pytest.FixtureRequest, tmp_path: Path, etcd: RealEtcd) -> SnapshotNode:
    return SnapshotNode(tmp_path, etcd, request.param)


@pytest.fixture
def dash(tmp_path: Path, etcd: RealEtcd) -> SnapshotNode:
    """A node for tests that do not depend on the shell."""
    shell: Shell = "dash"
    return SnapshotNode(tmp_path, etcd, shell)


@pytest.fixture
def large(tmp_path: Path, large_etcd: RealEtcd) -> SnapshotNode:
    return SnapshotNode(tmp_path, large_etcd, "dash", REAL_PART_BYTES)


@pytest.fixture
def upload(client: Any, bucket: str) -> PendingUpload:
    return PendingUpload(client, bucket)


def hooked_crictl(before: str = "", after: str = "") -> dict[str, str]:
    """Return a crictl stub that runs `before` instead of `etcdctl snapshot save FILE`, and `after` afterwards."""
    script = f"""exec_etcdctl() {{
for last in "$@"; do :; done
case "$*" in *" snapshot save "*) {before or f'{ETCDCTL} "$@"'}
{after} ;; *) {ETCDCTL} "$@" ;; esac
}}
"""
    return {"crictl": script + CRICTL.replace("exec {etcdctl}", "exec_etcdctl")}


def is_clean(node: SnapshotNode, ended: ScriptResult) -> bool:
    step = {path.name for path in (node.folder / "step.1").iterdir()}
    assert step <= {"script", "leftovers", "progress"}, (step, ended)
    assert list(node.data.iterdir()) == []
    return True


def via_proxy(url: str, upload: PendingUpload) -> PendingUpload:
    """Return an upload to the same bucket whose URLs point at a proxy."""
    return PendingUpload(client_of(url), upload.bucket)


SAVE_FAULTS = [
    ("a command that fails", {"before": "echo 'Error: context deadline exceeded' >&2; exit 1"}, "node_snapshot_failed"),
    ("a command that writes nothing", {"before": "exit 0"}, "node_snapshot_empty"),
    ("an empty file", {"before": ': >"$last"'}, "node_snapshot_empty"),
    (
        "a truncated file",
        {"after": 'dd if=/dev/null of="$last" bs=1 seek=500000 2>/dev/null'},
        "node_snapshot_damaged",
    ),
    (
        "a truncated file of plausible length",
        {"after": 'dd if=/dev/null of="$last" bs=1 seek=512032 2>/dev/null'},
        "node_snapshot_damaged",
    ),
    (
        "a few corrupted bytes",
        {"after": 'printf corrupted | dd of="$last" bs=1 seek=400000 conv=notrunc 2>/dev/null'},
        "node_snapshot_damaged",
    ),
    (
        "a full disk",
        {"before": 'echo part >"$last.part"; echo "Error: write x: no space left on device" >&2; exit 1'},
        "node_disk_full",
    ),
]


@pytest.mark.parametrize(("how", "script", "code"), SAVE_FAULTS, ids=[case[0] for case in SAVE_FAULTS])
def test_incomplete_snapshot_is_rejected_and_removed(
    dash: SnapshotNode, upload: PendingUpload, how: str, script: dict[str, str], code: str
) -> None:
    result = dash.program(upload, stubs=hooked_crictl(**script)).run()
    assert result.code == code, result
    assert is_clean(dash, result)


def test_tool_error_with_special_characters_is_reported_as_valid_json(
    node: SnapshotNode, upload: PendingUpload
) -> None:
    script = (
        r"""printf 'more of it\nError: "quoted" back\\slash \001 caf\303\251\nFATA[0001] exit code 1\n' >&2; exit 3"""
    )
    result = node.program(upload, stubs=hooked_crictl(before=script)).run()
    assert result.code == "node_snapshot_failed"
    assert result.report["message"] == 'etcdctl snapshot save exited with code 3: Error: "quoted" back\\slash   caf  '
    assert "more of it" in result.stderr


def test_missing_etcd_container_is_reported(dash: SnapshotNode, upload: PendingUpload) -> None:
    result = dash.program(upload, etcd_name="etcd-other", stubs={"crictl": "exit 0"}).run()
    assert result.code == "node_etcd_not_running"


NAMESPACE = "label=io.kubernetes.pod.namespace=kube-system"
DOCKER = f"""case "$1 $2" in
"ps -q") case "$4 ${{6:-}}" in "label=io.kubernetes.container.name=etcd {NAMESPACE}") echo 77 ;; esac ;;
"exec 77") exec {ETCDCTL} version ;;
"exec -e") shift && while [ "$1" = -e ]; do export "$2" && shift 2; done && shift 2 && exec {ETCDCTL} "$@" ;;
esac"""
LABELS = 'labels."io.kubernetes.container.name"==etcd,labels."io.kubernetes.pod.namespace"==kube-system'
# containerd's own client. One of the two etcd containers has exited.
CTR = f"""shift 2
case "$1 $2" in
"tasks list") printf 'TASK PID STATUS\\n66 0 STOPPED\\n77 9 RUNNING\\n88 9 RUNNING\\n' ;;
"containers list") [ "$4" = '{LABELS}' ] && printf '66\\n77\\n' ;;
"tasks exec") [ "$5" = 77 ] && [ ! -e "${{0%/*}}/$4" ] && : >"${{0%/*}}/$4" && shift 6 && exec {ETCDCTL} "$@" ;;
esac"""


@pytest.mark.parametrize(
    "stubs",
    [
        {"crictl": "exit 1", "docker": DOCKER},
        {"crictl": "exit 1", "ctr": CTR},
        {"crictl": "[ $1 = ps ] && echo 77 || exit 1", "ctr": CTR},
    ],
    ids=["docker", "ctr", "a crictl that cannot exec"],
)
def test_other_runtime_clients_work_too(node: SnapshotNode, upload: PendingUpload, stubs: dict[str, str]) -> None:
    member = node.etcd.etcdctl("endpoint", "status")[0]["Status"]["header"]["member_id"]
    result = node.program(upload, stubs=stubs, member_id=str(member)).run()
    assert result.exit_code == 0, result


def test_container_that_cannot_run_etcdctl_is_reported(dash: SnapshotNode, upload: PendingUpload) -> None:
    crictl = """[ "$1" = ps ] && echo 77 || { echo 'exec: "etcdctl": not found in $PATH' >&2; exit 1; }"""
    result = dash.program(upload, stubs={"crictl": crictl}).run()
    assert result.code == "node_tool_failed"
    assert 'crictl: exec: "etcdctl": not found in $PATH' in result.report["message"]


def test_a_member_that_moved_is_not_backed_up(node: SnapshotNode, upload: PendingUpload) -> None:
    member = node.etcd.etcdctl("endpoint", "status")[0]["Status"]["header"]["member_id"]
    result = node.program(upload, member_id="18446744073709551615").run()
    assert result.code == "etcd_member_moved"
    assert mentions(result.report["message"], f"{member:x}", "plan", "ffffffffffffffff")


def test_low_disk_space_is_reported_before_etcd_is_contacted(node: SnapshotNode, upload: PendingUpload) -> None:
    result = node.program(upload, expected_bytes=str(1 << 60), stubs={"crictl": "exit 9"}).run()
    assert result.code == "node_disk_short"
    assert is_clean(node, result)


def test_separate_etcd_disk_is_also_checked_for_space(dash: SnapshotNode, upload: PendingUpload) -> None:
    df = f"""case "$2" in
{dash.data}) printf 'Filesystem 1024-blocks Used Available Capacity Mounted\\n/dev/b 1 1 100 1%% /b\\n' ;;
*) printf 'Filesystem 1024-blocks Used Available Capacity Mounted\\n/dev/a 1 1 99999999 1%% /a\\n' ;;
esac"""
    result = dash.program(upload, stubs={"df": df}).run()
    assert result.code == "node_disk_short"
    assert str(dash.data) in result.report["message"]


@pytest.mark.parametrize("tool", ["zstd", "tail", "mv"])
def test_disk_filling_up_during_the_snapshot_is_reported(large: SnapshotNode, upload: PendingUpload, tool: str) -> None:
    """Tools that are called repeatedly fail from the third call on."""
    real = f'exec $(PATH=/usr/bin:/bin command -v {tool}) "$@"'
    stub = f"""case {tool}:"$*" in mv:*snapshot.db) ;; *)
echo x >>"${{0%/*}}/calls"
[ "$(wc -l <"${{0%/*}}/calls")" -ge 3 ] && [ {tool} != mv ] || {real} ;; esac
echo "{tool}: write: No space left on device" >&2
exit 1"""
    result = large.program(upload, stubs={tool: stub}).run()
    assert result.code == "node_disk_full", result
    assert is_clean(large, result)


def test_file_size_limit_is_reported_as_a_full_disk(node: SnapshotNode, upload: PendingUpload) -> None:
    result = node.program(upload).run("/bin/sh", "-c", 'ulimit -f 400; exec "$@"', "limited")
    assert result.code == "node_disk_full", result
    assert is_clean(node, result)


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        (HttpFault("PUT", "partNumber=2", "answer", EVERY_TIME, 403, "AccessDenied"), "upload_denied"),
        (HttpFault("PUT", "partNumber=1", "answer", EVERY_TIME, 400, "ExpiredToken"), "upload_url_expired"),
        (HttpFault("PUT", "partNumber=1", "answer", EVERY_TIME, 404, "NoSuchUpload"), "upload_gone"),
        (HttpFault("PUT", "partNumber=1", "answer", EVERY_TIME, 400, "BadDigest"), "upload_part_rejected"),
        (HttpFault("PUT", "partNumber=2", "answer", EVERY_TIME, 503, "SlowDown"), "upload_unreachable"),
        (HttpFault("PUT", "partNumber=1", "answer", EVERY_TIME, 400, "EntityTooSmall"), "upload_refused"),
        (HttpFault("PUT", "partNumber=1", "reset", EVERY_TIME), "upload_unreachable"),
        (HttpFault("GET", "upload.txt", "answer", EVERY_TIME, 403, "AccessDenied"), "upload_denied"),
    ],
    ids=lambda value: value if isinstance(value, str) else value.action,
)
def test_each_store_error_has_its_own_code(
    dash: SnapshotNode, upload: PendingUpload, s3_url: str, fault: HttpFault, code: str
) -> None:
    with fault_proxy(s3_url, [fault]) as proxy:
        result = dash.program(via_proxy(proxy.url, upload)).run()
    assert result.code == code, result
    assert proxy.url.removeprefix("http://") in result.report["message"]
    assert "Signature" not in str(result)
    assert is_clean(dash, result)


def test_transient_failures_are_retried(node: SnapshotNode, upload: PendingUpload, s3_url: str) -> None:
    faults = [
        HttpFault("PUT", "partNumber=1", "answer", 2, 503, "SlowDown"),
        HttpFault("PUT", "partNumber=2", "reset", 1),
        HttpFault("PUT", "partNumber=2", "answer", 1, 429, "TooManyRequests"),
        HttpFault("PUT", "partNumber=2", "lose", 1),
        HttpFault("GET", "upload.txt", "cut", 1),
    ]
    with fault_proxy(s3_url, faults) as proxy:
        proxied = via_proxy(proxy.url, upload)
        result = node.program(proxied).run()
        assert result.exit_code == 0, result
        assert [fault.hits for fault in faults] == [2, 1, 1, 1, 1]
        assert len(proxied.complete()) == result.report["size"]


def test_unreachable_store_is_named_without_its_signed_urls(node: SnapshotNode, upload: PendingUpload) -> None:
    port, _ = two_free_ports()
    upload.lines = [f"http://127.0.0.1:{port}/b/k?X-Amz-Signature=0123abcd"] * 6
    result = node.program(upload).run()
    assert result.code == "upload_unreachable"
    assert f"127.0.0.1:{port}" in result.report["message"]
    assert "Signature" not in str(result)
    assert is_clean(node, result)


def test_expired_url_is_reported(dash: SnapshotNode, upload: PendingUpload, s3_url: str) -> None:
    class Expired(HttpFault):
        """S3 uses the generic code AccessDenied here. Only the message says that the URL expired."""

    fault = Expired(
        "PUT",
        "partNumber=1",
        "answer",
        EVERY_TIME,
        403,
        "AccessDenied</Code><Message>Request has expired</Message><Code>",
    )
    with fault_proxy(s3_url, [fault]) as proxy:
        assert dash.program(via_proxy(proxy.url, upload)).run().code == "upload_url_expired"


def test_server_without_tls_is_not_trusted(dash: SnapshotNode, upload: PendingUpload, s3_url: str) -> None:
    """curl exits with 35 if the server does not speak TLS at all."""
    upload.lines = [line.replace("http://", "https://") for line in upload.lines]
    result = dash.program(upload).run()
    assert result.code == "upload_untrusted"


def test_certificate_from_an_unknown_authority_is_not_trusted(dash: SnapshotNode, upload: PendingUpload) -> None:
    """The request is not retried, because the certificate will not change."""
    identity = issue_ca().issue_client()
    chain = dash.folder / "chain.pem"
    chain.write_text(f"{identity.certificate}\n{identity.key}")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(chain)
    with HTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        thread = threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True)
        thread.start()
        upload.lines = [f"https://127.0.0.1:{server.server_address[1]}/b/k?X-Amz-Signature=1"] * 6
        try:
            result = dash.program(upload).run()
        finally:
            server.shutdown()
    assert result.code == "upload_untrusted"
    assert "SSL certificate problem" in result.report["message"]
    assert "attempts" not in result.report["message"]


def test_upload_fails_if_there_are_more_parts_than_urls(dash: SnapshotNode, client: Any, bucket: str) -> None:
    result = dash.program(PendingUpload(client, bucket, count=1)).run()
    assert result.code == "upload_too_large"
    assert is_clean(dash, result)


@pytest.mark.parametrize("lines", [[], ["ftp://host/x"], ['http://host/x" -o "/etc/passwd']])
def test_url_list_without_valid_urls_is_rejected(dash: SnapshotNode, upload: PendingUpload, lines: list[str]) -> None:
    upload.lines = lines * 6
    assert dash.program(upload).run().code == "upload_plan_invalid"


FOREIGN_URLS = {
    "another host": "http://127.0.0.1:1/{bucket}/c/b/snapshot.db.zst?X-Amz-Signature=1",
    "another bucket": "{store}/others/c/b/snapshot.db.zst?X-Amz-Signature=1",
    "another cluster": "{store}/{bucket}/d/b/snapshot.db.zst?X-Amz-Signature=1",
    "path traversal": "{store}/{bucket}/c/../../others/k?X-Amz-Signature=1",
    "percent-encoded path traversal": "{store}/{bucket}/c/%2e%2E/k?X-Amz-Signature=1",
}


@pytest.mark.parametrize("name", FOREIGN_URLS)
def test_tampered_url_list_is_rejected_before_any_upload(
    dash: SnapshotNode, bucket: str, s3_url: str, name: str
) -> None:
    with fault_proxy(s3_url) as proxy:
        upload = PendingUpload(client_of(proxy.url), bucket)
        upload.lines = [FOREIGN_URLS[name].format(store=proxy.url, bucket=bucket)] * 6
        result = dash.program(upload, only_below=f"{proxy.url}/{bucket}/c/").run()
        sent = [request for request in proxy.requests if request.startswith("PUT") and "upload.txt" not in request]
    assert result.code == "upload_plan_invalid"
    assert "Signature" not in json.dumps(result.report)
    assert sent == []


def test_urls_below_the_cluster_prefix_are_accepted(dash: SnapshotNode, upload: PendingUpload, bucket: str) -> None:
    prefix = upload.lines[0].partition("/c/b/")[0] + "/c/"
    assert dash.program(upload, only_below=prefix).run().exit_code == 0
    assert upload.complete()


def test_a_curl_that_refuses_an_option_is_too_old(dash: SnapshotNode, upload: PendingUpload) -> None:
    stub = 'echo "curl: option --globoff: is unknown" >&2; exit 2'
    assert dash.program(upload, stubs={"curl": stub}).run().code == "node_curl_too_old"


# Accepts only options that the scripts use and that the curl 7.29 man page lists.
OLD_CURL = """
for argument in "$@"; do
case "$argument" in
-q | -sS | -g | -K | - | -o | -w | '%{{http_code}}' | work/*) ;;
*) echo "curl: option $argument: is unknown" >&2; exit 2 ;;
esac
done
cat >"${{0%/*}}/configuration"
while read -r name _; do
case "$name" in
url | connect-timeout | speed-limit | speed-time | upload-file | header | '') ;;
*) echo "curl: option $name: is unknown" >&2; exit 2 ;;
esac
done <"${{0%/*}}/configuration"
exec {curl} "$@" <"${{0%/*}}/configuration"
"""


def test_curl_from_2013_works(dash: SnapshotNode, upload: PendingUpload) -> None:
    real = subprocess.run(["which", "curl"], capture_output=True, text=True, check=True).stdout.strip()
    stub = OLD_CURL.replace('configuration"', 'configuration.$PPID"').format(curl=real)
    result = dash.program(upload, stubs={"curl": stub}).run()
    assert result.exit_code == 0, result


def test_signal_during_the_upload_leaves_no_files(node: SnapshotNode, upload: PendingUpload) -> None:
    program = node.program(
        upload, stubs={"curl": 'case "$*" in *plan*) exec /usr/bin/curl "$@" ;; esac; exec sleep 60'}
    )
    with program.start() as process:
        wait_for(lambda: (program.folder / "work/part.1").exists(), "the first part")
        os.killpg(process.pid, signal.SIGTERM)
        try:
            stdout, stderr = process.communicate(timeout=5)
        except subprocess.TimeoutExpired:
            # A child that was being forked can miss the signal and block the shell. On a node, step.sh then kills it.
            os.killpg(process.pid, signal.SIGTERM)
            stdout, stderr = process.communicate(timeout=20)
    result = ScriptResult(process.returncode, {}, stdout + stderr)
    assert process.returncode == 143
    assert is_clean(node, result)


def test_the_script_ends_if_the_reader_of_its_pipe_is_gone(node: SnapshotNode, upload: PendingUpload) -> None:
    """A signal can end the reader and miss a `cat` that is just being forked, which must not wait for it."""
    node.etcd.put("/incompressible", os.urandom(300_000))  # more than a pipe holds
    try:
        result = node.program(upload, stubs={"openssl": "exit 1", "sha256sum": "exit 1"}).run()
    finally:
        node.etcd.etcdctl("del", "/incompressible")
    assert "writing part" in str(result)
    assert is_clean(node, result)


def test_signal_stops_the_container_process_and_removes_its_file(node: SnapshotNode, upload: PendingUpload) -> None:
    """A process in a container is not our child, so signals to the session do not reach it."""
    script = """
: >"$last.part"
setsid sh -c 'sleep 60; exit' "$last" >/dev/null 2>&1 9>&1 &
echo $! >"${0%/*}/pid"
wait"""
    program = node.program(upload, stubs=hooked_crictl(before=script))
    with program.start() as process:
        pid_file = node.folder / "bin" / "pid"
        wait_for(lambda: pid_file.exists() and pid_file.read_text(), "etcdctl in its container")
        proc_dir = Path("/proc") / pid_file.read_text().strip()
        wait_for(lambda: b"holdfast-" in (proc_dir / "cmdline").read_bytes(), "the arguments of the process")
        os.killpg(process.pid, signal.SIGTERM)
        process.communicate(timeout=20)
    assert is_clean(node, ScriptResult(process.returncode, {}, ""))
    wait_for(lambda: not proc_dir.exists(), "the process in the container to exit")


def test_files_left_after_sigkill_are_registered_for_cleanup(dash: SnapshotNode, upload: PendingUpload) -> None:
    program = dash.program(upload, stubs=hooked_crictl(before=': >"$last.part"; sleep 60'))
    with program.start() as process:
        (part,) = wait_for(lambda: list(dash.data.iterdir()), "the file in the container")
        os.killpg(process.pid, signal.SIGKILL)
        process.communicate(timeout=20)
    registered = (program.folder / "leftovers").read_text().splitlines()
    assert registered == [str(part).removesuffix(".part"), str(part)]


def test_snapshot_saved_by_another_program_is_uploaded_and_removed(node: SnapshotNode, upload: PendingUpload) -> None:
    saved = node.etcd.snapshot(node.folder / "saved.db")
    raw = saved.read_bytes()
    result = node.program(upload, how="file", file=str(saved), stubs={"crictl": "exit 9"}).run()
    assert result.exit_code == 0, result
    assert not saved.exists()
    assert (result.report["sha256"], result.report["member_id"]) == (raw[-32:].hex(), "")


def test_a_file_that_cannot_be_sent_is_removed_too(dash: SnapshotNode, upload: PendingUpload) -> None:
    saved = dash.etcd.snapshot(dash.folder / "saved.db")
    assert (
        dash.program(upload, how="file", file=str(saved), expected_bytes=str(1 << 60)).run().code == "node_disk_short"
    )
    assert not saved.exists()


def test_host_etcdctl_runs_without_conflicting_environment_variables(node: SnapshotNode, upload: PendingUpload) -> None:
    stub = f'exec {ETCDCTL} "$@"'
    program = node.program(
        upload,
        how="host",
        stubs={"etcdctl": stub},
        environment={"ETCDCTL_ENDPOINTS": "http://127.0.0.1:1", "ETCDCTL_API": "2"},
    )
    result = program.run()
    assert result.exit_code == 0, result
    assert program.remaining_files() == set()


def test_signed_urls_are_not_visible_in_any_process(dash: SnapshotNode, upload: PendingUpload) -> None:
    """The curl stub searches the arguments of every process, and its own environment, for this test's signatures."""
    stub = """grep -laFf "${0%/*}/signatures" /proc/[0-9]*/cmdline /proc/self/environ 2>/dev/null >>"${0%/*}/seen"
echo called >>"${0%/*}/calls"
exec /usr/bin/curl "$@" """
    program = dash.program(upload, stubs={"curl": stub})
    urls = (program.secrets["plan_url"], *upload.lines)
    (dash.folder / "bin" / "signatures").write_text("\n".join(parse_qs(url)["X-Amz-Signature"][0] for url in urls))
    result = program.run()
    assert result.exit_code == 0, result
    assert (dash.folder / "bin" / "seen").read_text() == ""
    assert len((dash.folder / "bin" / "calls").read_text().splitlines()) == 1 + result.report["parts"]
    assert not (program.folder / "secrets").exists()
