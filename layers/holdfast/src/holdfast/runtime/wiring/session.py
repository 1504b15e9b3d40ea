"""An AWS session that starts faster than boto3's.

It uses botocore directly, because boto3 also imports s3transfer and multiprocessing. It also has its own loaders for
the JSON models from which botocore builds clients. These loaders return the same data as botocore's, in a third of the
time:
https://botocore.amazonaws.com/v1/documentation/api/latest/reference/loaders.html
"""

import gzip
import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

import botocore.session
from botocore.loaders import JSONFileLoader, Loader
from pydantic_core import from_json

if TYPE_CHECKING:
    from holdfast.models.storage import StoreKeys

# botocore's session variables: the name in the config file, that in the environment, the default, and a conversion.
_NO_PROFILE = {
    "profile": (None, None, None, None),
    "config_file": (None, None, os.devnull, None),
    "ignore_configured_endpoint_urls": (None, None, True, None),
}


class BotocoreSession:
    """The AwsSession on botocore. Arguments that are None default to the environment, then to the AWS config file."""

    def __init__(
        self, profile: str | None = None, region: str | None = None, *, variables: dict[str, Any] | None = None
    ) -> None:
        self.botocore = botocore.session.Session(variables, profile=profile)
        if region is not None:
            self.botocore.set_config_variable("region", region)
        search_paths = self.botocore.get_component("data_loader").search_paths  # includes AWS_DATA_PATH
        loader = _ModelLoader(search_paths, file_loader=_FileLoader(), include_default_search_paths=False)
        self.botocore.register_component("data_loader", loader)

    @property
    def profile_name(self) -> str:
        return self.botocore.profile or "default"

    @property
    def region_name(self) -> str | None:
        region: str | None = self.botocore.get_config_variable("region")
        return region

    def get_credentials(self) -> Any:
        return self.botocore.get_credentials()

    def use_credentials(self, credentials: Any) -> None:
        """Sign with the credentials of another session. botocore's public setter takes only fixed keys."""
        self.botocore._credentials = credentials

    def client(self, service_name: str, **options: Any) -> Any:
        return self.botocore.create_client(service_name, **options)


class KeySession(BotocoreSession):
    """A session with fixed keys. It reads no profile, so it works the same in a shell and under systemd."""

    def __init__(self, keys: "StoreKeys") -> None:
        super().__init__(variables=_NO_PROFILE)
        self.botocore.set_credentials(keys.access_key, keys.secret_key.get_secret_value())


class _ModelLoader(Loader):  # type: ignore[misc] # botocore is untyped
    def list_available_services(self, type_name: str) -> list[str]:  # noqa: ARG002
        """List the service directories, without searching all 400 of them for a model of each type.

        Loading a model that a service lacks still raises DataNotFoundError.
        """
        roots = [root for root in map(Path, self.search_paths) if root.is_dir()]
        return sorted({name for root in roots for name in next(root.walk(follow_symlinks=True))[1]})


class _FileLoader(JSONFileLoader):  # type: ignore[misc] # botocore is untyped
    def load_file(self, file_path: str) -> Any:
        """Parse a model into plain dicts with pydantic's JSON parser, which is three times as fast."""
        plain, compressed = Path(f"{file_path}.json"), Path(f"{file_path}.json.gz")
        if plain.is_file():
            return from_json(plain.read_bytes())
        if compressed.is_file():
            return from_json(gzip.decompress(compressed.read_bytes()))
        return super().load_file(file_path)
