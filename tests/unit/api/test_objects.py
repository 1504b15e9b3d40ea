"""Objects in backups through the HTTP API."""

import hashlib
from datetime import timedelta
from typing import Any

import pytest

from builders.backup_store import backup_store
from builders.bolt_writer import put
from builders.command_line import holdfast
from builders.http_api import ANNA, HttpApi
from builders.object_backups import back_up, backups_of, reveal_records, snapshot_of
from builders.services import START, services_with
from builders.specs import cluster_spec
from holdfast.adapters.storage.sorted_file import open_sorted, write_sorted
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

    found = api.get("/clusters/prod-1/objects", name="*", deleted="true").value
    assert found == printed("find", "*", "--deleted") | {"next": ""}
    found = all_pages(api, "/clusters/prod-1/objects", "objects", name="*", namespace="harbour,light*")
    assert found == printed("find", "*", "-n", "harbour,light*")["objects"]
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
    assert problem("objects", kind="secert") == (400, "kind_unknown")
    assert problem("objects", selector="a in (") == (400, "selector_invalid")
    assert problem("objects", cursor=encode_cursor("-1")) == (400, "cursor_invalid")
    services.bucket.remove([f"prod-1/{backup}/objects.index"])
    assert problem("objects") == (409, "object_index_missing")


def test_selections_may_be_repeated_and_comma_separated() -> None:
    services, (old, new) = backups_of("a", "b")
    query = {"namespace": ["harbour", "light*,ferry"], "exclude_namespace": ["ferry"], "kind": ["deploy", "secret"]}
    for route, field in (("objects", "objects"), (f"changes/{new}", "changes")):
        found = HttpApi(services).call("GET", f"{BACKUPS}/{old}/{route}", query=query).value[field]
        assert {each["namespace"] for each in found} == {"harbour", "lighthouse"}
        assert {each["kind"] for each in found} == {"Deployment", "Secret"}


def test_a_page_of_objects_with_many_versions_fits_into_a_lambda_response() -> None:
    store = backup_store(cluster_spec("prod-1"))
    ids = [store.put("prod-1", START - timedelta(hours=200 - hours)) for hours in range(200)]
    points = " ".join(f"{backup}={revision},900,0123456789ab" for revision, backup in enumerate(ids, 2))
    lines = (f"n{number:03}\t/registry/minions/\t{points}\n".encode() for number in range(50))
    write_sorted(store.services.bucket, f"prod-1/{ids[-1]}/objects.history", lines, lambda: {"backups": ids})
    api = HttpApi(store.services)
    first = api.get("/clusters/prod-1/objects", name="*", limit="200")
    second = api.get("/clusters/prod-1/objects", name="*", limit="200", cursor=first.value["next"])
    assert len(first.text) < 3_000_000
    assert [each["name"] for page in (first, second) for each in page.value["objects"]] == [
        f"n{n:03}" for n in range(50)
    ]
    assert second.value["next"] == ""


def test_neither_find_nor_the_history_has_a_hash_that_confirms_a_guessed_secret() -> None:
    services, value = services_with(), b'{"data": {"password": "aHVudGVyMg=="}}'
    backup = back_up(services, snapshot_of(put(2, b"/registry/secrets/shop/db", value)))
    guess = hashlib.sha256(value).hexdigest()[:12]
    (version,) = HttpApi(services).get("/clusters/prod-1/objects", name="db").value["objects"][0]["versions"]
    assert len(version["hash"]) == 12
    assert version["hash"] != guess
    history = open_sorted(services.reader, f"prod-1/{backup}/objects.history")
    assert history
    assert [guess.encode() in line for line in history.lines()] == [False]
