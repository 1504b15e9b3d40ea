"""Decide which URLs a step may use through the relay. The decision uses only what Holdfast gave the step."""

import re
from dataclasses import dataclass
from typing import Self
from urllib.parse import parse_qs, unquote

from holdfast.adapters.storage.base import UrlSettings
from holdfast.adapters.storage.folder_files import is_file_name
from holdfast.models.command import Command

_URL = re.compile(r"https?://[!-\"$-\[\]-~]+")  # printable ASCII, without # and backslash
_SIGNATURES = frozenset({"signature", "X-Amz-Signature"})


@dataclass(frozen=True)
class StepScope:
    """`objects` are the step's own URLs without their queries. Its list of part URLs must stay below `only_below`.

    Queries are left to the signature, because each poll signs new URLs while the step keeps using its first ones.
    """

    objects: frozenset[str]
    only_below: str
    settings: UrlSettings

    @classmethod
    def of(cls, command: Command) -> Self:
        secrets = (each.get_secret_value() for name, each in command.secrets.items() if name.endswith("_url"))
        values = command.values
        headers = tuple(values.get("put_headers", "").splitlines())
        settings = UrlSettings(values.get("store_ca", ""), values.get("store_proxy", ""), headers)
        return cls(frozenset(url.partition("?")[0] for url in secrets), values.get("only_below", ""), settings)

    def settings_for(self, url: str) -> UrlSettings | None:
        """Return how to send a request for the URL, or None if the step may not use it.

        An unsigned request is refused, because a store may trust Holdfast's machine by its address.
        """
        path, _, query = url.partition("?")
        if not _URL.fullmatch(url) or not _SIGNATURES & parse_qs(query).keys():
            return None
        is_listed = bool(self.only_below) and path.startswith(self.only_below)
        if is_listed and is_file_name(unquote(path.removeprefix(self.only_below))):
            return UrlSettings(self.settings.ca, self.settings.proxy)  # parts take no encryption headers
        return self.settings if path in self.objects else None
