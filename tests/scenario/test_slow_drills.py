"""A slow machine can make a drill inconclusive, but never fails a good backup."""

import os
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import grpc
import pytest

from builders.control_plane import PROGRAMS, require_programs
from builders.proc import scan_processes
from holdfast.adapters.drill_sandbox.certificate import CERTIFICATE, KEY, write_certificate
from holdfast.adapters.drill_sandbox.etcd import EtcdClient
from holdfast.adapters.drill_sandbox.local import LocalTestbed
from holdfast.adapters.drill_sandbox.process import Deadline, Process
from holdfast.errors import HoldfastError
from holdfast.fleet.drills.rules.verdict import result_of
from holdfast.models.run import ErrorInfo
from holdfast.runtime.workstation.etcd_binaries import etcd_binary


def pid_of(testbed: LocalTestbed, program: str) -> int:
    def match(process: Path) -> int | None:
        is_ours = (process / "cwd").readlink() == testbed.directory
        return int(process.name) if is_ours and (process / "exe").readlink().name == program else None

    (pid,) = scan_processes(match)
    return pid


def test_a_list_that_waits_for_a_stalled_etcd_is_inconclusive(tmp_path: Path) -> None:
    require_programs("kube-apiserver")
    with closing(LocalTestbed(tmp_path, 300)) as testbed:
        testbed.start_etcd(etcd_binary("etcd"))
        api = testbed.start_apiserver(PROGRAMS / "kube-apiserver", prefix="/registry", encryption_config=None)
        flags = Path(f"/proc/{pid_of(testbed, 'kube-apiserver')}/cmdline").read_text().split("\0")
        assert "--etcd-compaction-interval=0" in flags, "the pages of a slow list would expire"
        os.kill(pid_of(testbed, "etcd"), signal.SIGSTOP)

        with pytest.raises(HoldfastError) as raised:
            api.get("/api/v1/namespaces?timeout=1s")

    assert result_of(ErrorInfo.of(raised.value)) == "inconclusive"


@pytest.fixture
def late_etcd(tmp_path: Path) -> Iterator[int]:
    """Return the port of a server that responds as etcd does when it is the first to notice a request's deadline."""

    def give_up(_request: bytes, context: grpc.ServicerContext) -> bytes:
        context.abort(grpc.StatusCode.UNKNOWN, "context deadline exceeded")

    write_certificate(tmp_path)
    pair = ((tmp_path / KEY).read_bytes(), (tmp_path / CERTIFICATE).read_bytes())
    methods = {"Range": grpc.unary_unary_rpc_method_handler(give_up)}
    with ThreadPoolExecutor(1) as threads:
        server = grpc.server(threads, [grpc.method_handlers_generic_handler("etcdserverpb.KV", methods)])
        port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([pair]))
        server.start()
        yield port
        server.stop(0)


def test_a_deadline_that_etcd_notices_first_is_inconclusive(late_etcd: int, tmp_path: Path) -> None:
    process = Process(Path("/bin/sleep"), ["60"], tmp_path)
    try:
        with (
            closing(EtcdClient(process, late_etcd, tmp_path, Deadline(60))) as etcd,
            pytest.raises(HoldfastError, match="drill_timeout") as raised,
        ):
            etcd.revision()
    finally:
        process.kill()

    assert result_of(ErrorInfo.of(raised.value)) == "inconclusive"
