"""The fast session behaves like boto3's: same models, same configuration."""

import json
from pathlib import Path

import boto3
import pytest
from botocore.exceptions import DataNotFoundError, UnknownServiceError
from botocore.loaders import Loader

from holdfast.runtime.wiring.session import BotocoreSession


@pytest.fixture(autouse=True)
def _isolated_environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "config").write_text("[default]\nregion = eu-west-1\n[profile prod]\nregion = us-east-2\n")
    (tmp_path / "credentials").write_text("[prod]\naws_access_key_id = prod\naws_secret_access_key = secret\n")
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "credentials"))
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "environment")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret")
    for name in ("AWS_PROFILE", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_DATA_PATH"):
        monkeypatch.delenv(name, raising=False)


def loader() -> Loader:
    return BotocoreSession().botocore.get_component("data_loader")


@pytest.mark.parametrize(("profile", "region"), [(None, None), ("prod", None), ("prod", "ap-south-1")])
def test_profile_region_and_credentials_are_resolved_as_by_boto3(profile: str | None, region: str | None) -> None:
    ours, theirs = BotocoreSession(profile, region), boto3.Session(profile_name=profile, region_name=region)
    assert (ours.profile_name, ours.region_name) == (theirs.profile_name, theirs.region_name)
    assert ours.get_credentials().access_key == theirs.get_credentials().access_key
    assert ours.client("sts").meta.region_name == theirs.region_name


def test_models_equal_those_of_botocores_loader() -> None:
    ours, theirs = loader(), Loader()
    assert ours.list_available_services("service-2") == theirs.list_available_services("service-2")
    assert ours.load_data("endpoints") == theirs.load_data("endpoints")
    for service in ("s3", "dynamodb"):
        for kind in ("service-2", "endpoint-rule-set-1", "paginators-1"):
            # Compared as text, since the order of members matters.
            expected = json.dumps(theirs.load_service_model(service, kind))
            assert json.dumps(ours.load_service_model(service, kind)) == expected, (service, kind)


def test_missing_services_and_models_raise_botocores_errors() -> None:
    with pytest.raises(UnknownServiceError):
        loader().load_service_model("no-such-service", "service-2")
    with pytest.raises(DataNotFoundError):
        loader().load_service_model("sts", "waiters-2")
    assert BotocoreSession().client("sts").waiter_names == []


def test_models_in_aws_data_path_are_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    model = tmp_path / "models" / "custom" / "2026-01-01" / "service-2.json"
    model.parent.mkdir(parents=True)
    model.write_text('{"version": "2.0"}')
    monkeypatch.setenv("AWS_DATA_PATH", str(tmp_path / "models"))
    assert loader().load_service_model("custom", "service-2") == {"version": "2.0"}
