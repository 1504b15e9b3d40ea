"""`python -m bench.decoder`, on fixtures in the layout that Kubernetes uses."""

import json
from pathlib import Path

import pytest
from bench.decoder import main

from builders.stored_objects import openshift_objects

VALUE, ROUTE = openshift_objects()["/openshift.io/routes/shop/plain"]


def write_fixture(folder: Path, name: str, value: bytes, obj: object) -> None:
    (folder / f"{name}.pb").write_bytes(value)
    (folder / f"{name}.json").write_text(json.dumps(obj))


def test_exact_kinds_pass_and_kinds_that_are_never_stored_do_not_count(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    write_fixture(tmp_path, "route", VALUE, ROUTE)
    write_fixture(tmp_path, "review", b"", {"apiVersion": "v1", "kind": "TokenReview", "metadata": {}})
    assert main([str(tmp_path)]) == 0
    assert "GA kinds exact: 1 of 1" in capsys.readouterr().out


def test_each_difference_is_reported(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    spec = {"to": ROUTE["spec"]["to"], "port": {"targetPort": "8080"}, "new": True}
    write_fixture(tmp_path, "changed", VALUE, ROUTE | {"spec": spec})
    write_fixture(tmp_path, "truncated", VALUE[:40], ROUTE)
    assert main([str(tmp_path)]) == 1
    output = capsys.readouterr().out
    assert "spec.host is not in the fixture" in output
    assert "spec.new is missing" in output
    assert 'spec.port.targetPort is 8080, but should be "8080"' in output
    assert "GA kinds exact: 0 of 2" in output


def test_a_folder_without_fixtures_is_an_error(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match="2"):
        main([str(tmp_path)])
    assert "has no fixtures" in capsys.readouterr().err
