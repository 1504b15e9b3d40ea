"""On a data folder, hints name what its user has, and nothing of a stack."""

import subprocess
from pathlib import Path

import pytest

from builders.data_folders import data_folder
from builders.services import services_with
from builders.specs import cluster_spec
from holdfast.errors import PermanentError
from holdfast.fleet.registry.clusters import apply_cluster
from holdfast.runs.data_folder import permission_hint, store_secret_command


def test_only_a_stacks_user_is_sent_to_a_policy() -> None:
    denied = PermanentError("storage_access_denied", "denied", hint="Check the owner.")
    with data_folder() as folder:
        assert permission_hint(folder.services, denied, "Attach a policy.") == "Check the owner."
    assert permission_hint(services_with(), denied, "Attach a policy.") == "Attach a policy."


def test_the_printed_command_stores_a_private_secret_and_keeps_it_if_its_source_fails(tmp_path: Path) -> None:
    with data_folder(tmp_path / "my data") as folder:
        command = store_secret_command(folder.services, "holdfast/user-1/ssh")
        subprocess.run(["sh", "-c", f"echo key | {command}"], check=True)
        assert subprocess.run(["sh", "-c", f"false | {command}"], check=False).returncode == 1
        file = folder.services.secret_path("holdfast/user-1/ssh")
    assert (file.read_text(), file.stat().st_mode & 0o777) == ("key\n", 0o600)


def test_an_unreadable_secret_is_named_instead_of_the_doctor() -> None:
    with data_folder() as folder:
        folder.services.secret_path("holdfast/prod-1/etcd").mkdir()
        with pytest.raises(PermanentError, match=r"secret_access_denied: cannot read .*holdfast%2Fprod-1%2Fetcd"):
            apply_cluster(folder.services, cluster_spec())


def test_an_empty_secret_gets_the_command_that_replaces_it() -> None:
    with data_folder() as folder:
        (file := folder.services.secret_path("holdfast/prod-1/ssh")).touch()
        with pytest.raises(PermanentError, match="it is empty") as error:
            folder.services.credentials.ssh_key("holdfast/prod-1/ssh")
    assert error.value.hint.endswith(f"install -m 600 ssh.json {file}")


def test_a_function_that_cannot_be_loaded_points_to_the_folders_log(tmp_path: Path) -> None:
    with data_folder(tmp_path) as folder, pytest.raises(PermanentError) as error:
        folder.functions.call("absent", {}, 60)
    assert error.value.hint == f"See the stack trace in {tmp_path}/state/errors.log"
    assert "absent" in (tmp_path / "state/errors.log").read_text()
