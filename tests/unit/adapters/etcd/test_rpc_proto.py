"""The generated messages match rpc.proto, read etcd's wire format and can coexist with another etcd .proto."""

import subprocess
import sys
from pathlib import Path

from google.protobuf import descriptor_pb2, descriptor_pool

from holdfast.adapters.etcd import rpc_pb2 as rpc

SOURCE = Path(sys.modules["holdfast.adapters.etcd"].__path__[0])


def test_the_generated_files_are_up_to_date(tmp_path: Path) -> None:
    root = SOURCE.parents[2]
    command = [sys.executable, "-m", "grpc_tools.protoc", f"-I{root}"]
    command += [f"--python_out={tmp_path}", f"--pyi_out={tmp_path}", "holdfast/adapters/etcd/rpc.proto"]
    subprocess.run(command, check=True)
    for name in ("rpc_pb2.py", "rpc_pb2.pyi"):
        assert (tmp_path / "holdfast/adapters/etcd" / name).read_text() == (SOURCE / name).read_text(), (
            "run: make proto"
        )


def test_another_definition_of_etcds_package_can_be_loaded_too() -> None:
    other = descriptor_pb2.FileDescriptorProto(name="rpc.proto", package="etcdserverpb", syntax="proto3")
    other.message_type.add(name="SnapshotResponse")
    descriptor_pool.Default().Add(other)
    assert descriptor_pool.Default().FindMessageTypeByName("etcdserverpb.SnapshotResponse")


def test_snapshot_message_from_a_newer_server_is_parsed() -> None:
    """remaining_bytes = 2, blob = 3; field 4 (`version`, since etcd 3.6) is skipped."""
    wire = b"\x10\x2a" + b"\x1a\x03abc" + b"\x22\x053.6.0"
    message = rpc.SnapshotResponse.FromString(wire)
    assert (message.remaining_bytes, message.blob) == (42, b"abc")
