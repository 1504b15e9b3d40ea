"""Objects in backups through the HTTP API."""

from typing import Any

import pytest

from builders.command_line import holdfast
from builders.http_api import ANNA, HttpApi
from builders.object_backups import backups_of, reveal_records
from holdfast.api.pages import encode_cursor
from holdfast.models.access import AccessSpec

BACKUPS = "/clusters/prod-1/backups"
SECRET = {"namespace": "harbour", "name": "door-code"}


def all_pages(api: HttpApi, path: str, field: str, **query: str) -> list[Any]:
    pages = [api.get(path, limit="20", **query).value]
    while cursor := pages[-1]["next"]:
        pages.append(api.get(path, limit="20", cursor=cursor, **query).value)
    assert len(pages) > 1
    items = (item for page in pages for item in page[field])
    return sorted(items, key=lambda each: (each["namespace"], each["kind"], each["name"]))


def test_api_and_cli_return_the_same_objects() -> None:
    services, (old, new) = backups_of("a", "b")
    api = HttpApi(services)

    def printed(command: str, *arguments: str) -> Any:
        return holdfast("object", command, "prod-1", *arguments, "-o", "json", services=services).value

    assert api.get("/clusters/prod-1/objects", name="*", deleted="true").value == printed("find", "*", "--deleted")
    listed = all_pages(api, f"{BACKUPS}/{old}/objects", "objects", namespace="harbour")
    assert listed == printed("list", old, "-n", "harbour")["objects"]
    changes = all_pages(api, f"{BACKUPS}/{old}/changes/{new}", "changes", all="true")
    assert changes == printed("diff", old, new, "--all")["changes"]
    for kind, name in (("secret", "door-code"), ("mooring", "east-1")):
        shown = api.get(f"{BACKUPS}/{old}/object", kind=kind, name=name).value["object"]
        assert shown == printed("get", old, f"{kind}/{name}", "--show-managed-fields")


@pytest.mark.parametrize(
    ("role", "get", "reveal"), [(None, 200, 403), ("viewer", 403, 403), ("restorer", 200, 403), ("admin", 200, 200)]
)
def test_object_contents_and_secrets_require_the_right_role(role: str | None, get: int, reveal: int) -> None:
    services, (backup,) = backups_of("a")
    if role:
        services.access.put(AccessSpec.model_validate({"people": [{"name": "anna", "roles": [role], "iam": [ANNA]}]}))
    api = HttpApi(services)
    assert api.get(f"{BACKUPS}/{backup}/objects").status == 200
    assert api.get(f"{BACKUPS}/{backup}/object", kind="secret", **SECRET).status == get
    revealed = api.post(f"{BACKUPS}/{backup}/reveals", SECRET)
    assert revealed.status == reveal
    assert "***" not in revealed.text
    assert [each["by"] for each in reveal_records(services)] == ([ANNA] if reveal == 200 else [])


def test_errors_have_specific_codes_and_statuses() -> None:
    services, (backup,) = backups_of("d")

    def problem(route: str, **query: str) -> tuple[int, str]:
        response = HttpApi(services).get(f"{BACKUPS}/{backup}/{route}", **query)
        return response.status, response.value["code"]

    assert problem("object", kind="secret", **SECRET) == (409, "object_encrypted")
    assert problem("object", kind="pod", **SECRET) == (404, "object_unknown")
    assert problem("objects", selector="a in (") == (400, "selector_invalid")
    assert problem("objects", cursor=encode_cursor("-1")) == (400, "cursor_invalid")
    services.bucket.remove([f"prod-1/{backup}/objects.index"])
    assert problem("objects") == (409, "object_index_missing")
