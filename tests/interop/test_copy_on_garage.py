"""The encrypted copy of a data folder in a real Garage, whose log counts the requests."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from builders.folder_copies import CopiedFolder, contents
from builders.s3_server import new_bucket
from builders.s3_servers import garage_site, why_no_server
from builders.sites import Site

pytestmark = pytest.mark.skipif(bool(why_no_server("garage")), reason=why_no_server("garage"))


@pytest.fixture
def garage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    with garage_site(tmp_path / "garage") as site:
        keys = json.loads(site.keys)
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", keys["access_key"])
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", keys["secret_key"])
        yield site


def test_a_bucket_gets_only_what_changes_and_gives_the_folder_back(
    garage: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def requests() -> list[str]:
        return re.findall(rf"\b(GET|PUT|POST|HEAD|DELETE) /{bucket}", (tmp_path / "garage/server.out").read_text())

    def stored_bytes() -> int:
        return sum(item["Size"] for item in garage.client().list_objects_v2(Bucket=bucket)["Contents"])

    bucket = new_bucket(garage.client())
    # Garage names its region if a request has another.
    folder = CopiedFolder(tmp_path, place=f"s3://{bucket}/site --to-endpoint {garage.url} --to-region elsewhere")
    folder.create(5)
    large = folder.add_backup(size=17 << 20)
    assert folder.succeed("copy --now -o json").value["round"]["sent"] == 7
    assert contents(folder.recovered().root).items() >= contents(folder.root).items()
    without_key = folder.other("new").run(f"recover --from {bucket}/site --from-endpoint {garage.url} -o json")
    assert without_key.error["code"] == "recovery_key_invalid"

    with monkeypatch.context() as environment:
        environment.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
        environment.setenv("AWS_PROFILE", "unknown")
        before = len(requests())
        folder.succeed("copy --now")
        assert 2 <= len(requests()[before:]) <= 4
        assert folder.run(f"copy {folder.place}").code == 1
    assert folder.problems() == {}

    folder.remove_backup(large)
    folder.succeed("copy --now")
    assert stored_bytes() < 1 << 20
