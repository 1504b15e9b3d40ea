"""The files and schedules in docs/reference/cluster.md work as described, and no field is missing."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, get_args, get_origin

import pytest
from pydantic import BaseModel
from pydantic_core import PydanticUndefined

from holdfast.cli.files.spec_file import parse_cluster_spec
from holdfast.common.schedules.schedule import cron_expression, schedule_request
from holdfast.errors import InvalidInputError
from holdfast.models.cluster import ClusterSpec
from holdfast.models.own_snapshots import OwnSnapshotsSpec
from holdfast.models.retention import RetentionSpec

REFERENCE = Path(__file__).parents[3] / "docs" / "reference" / "cluster.md"
TEXT = REFERENCE.read_text(encoding="utf-8")
EXAMPLE = (REFERENCE.parents[1] / "examples" / "cluster.yaml").read_text(encoding="utf-8")
FILES = [*re.findall(r"```yaml\n(.*?)```", TEXT, re.DOTALL), EXAMPLE]
CONVERTED = re.findall(r"^\| `([^`]+)` \| `(cron\([^`]+\))` \|$", TEXT, re.MULTILINE)
ADD_A_ROW = "give each field one row in docs/reference/cluster.md"
MORE_CONVERTED = [("0 6 * * 5-7", "cron(0 6 ? * SUN,FRI,SAT *)"), ("@weekly", "cron(0 0 ? * SUN *)")]
REFUSED = [
    ("0 6 1 * 1", "cron_not_convertible"),
    ("0 6 */2 * 1", "cron_not_convertible"),
    ("0 3 * * 7L", "cron_not_convertible"),
    ("@reboot", "cron_not_convertible"),
    ("@every 6h", "cron_not_convertible"),
    ("0 6 31 2 *", "cron_never_fires"),
    ("60 * * * *", "cron_invalid"),
    ("*/90 * * * *", "cron_invalid"),
    ("5/15 * * * *", "cron_invalid"),
    ("0 22-2 * * *", "cron_invalid"),
    ("0 0 6 * * *", "cron_invalid"),
    ("CRON_TZ=UTC 0 6 * * *", "cron_invalid"),
]


def test_the_examples_are_found() -> None:
    assert (len(FILES), len(CONVERTED)) == (6, 3)


@pytest.mark.parametrize("text", FILES)
def test_a_file_of_the_reference_is_valid(text: str) -> None:
    spec = parse_cluster_spec(text, "cluster.md")

    assert (schedule_request(spec) is None) == (spec.schedule is None)


@pytest.mark.parametrize(("written", "expected"), [*CONVERTED, *MORE_CONVERTED])
def test_a_schedule_of_the_reference_converts_as_documented(written: str, expected: str) -> None:
    assert cron_expression(written) == expected


@pytest.mark.parametrize(("written", "code"), REFUSED)
def test_an_invalid_or_unconvertible_schedule_is_refused(written: str, code: str) -> None:
    with pytest.raises(InvalidInputError) as caught:
        cron_expression(written)

    assert caught.value.code == code


def test_every_transport_has_a_file_in_the_reference() -> None:
    kinds = [parse_cluster_spec(text, "cluster.md").transport.kind for text in FILES]

    assert set(kinds) == {kind for kind, _ in TRANSPORTS}


def test_the_reference_lists_exactly_the_existing_fields() -> None:
    listed = re.findall(
        r"^\| `([a-z_.]+)` \| [^|]* \| ",
        TEXT.split("## Fields")[1].split("Fields of `transport`")[0],
        re.MULTILINE,
    )

    elsewhere = {"storage", "own_snapshots", "retention"}
    there = {name for name in fields(ClusterSpec) if name.partition(".")[0] not in {"transport", *elsewhere}}
    assert sorted(set(listed) - {"schedule"}) == sorted(there | elsewhere), ADD_A_ROW


def test_the_retention_page_names_exactly_the_retention_fields() -> None:
    page = REFERENCE.with_name("retention.md").read_text(encoding="utf-8")
    named = set(re.findall(r"`(keep_[a-z_]+|unverified_days|manual)`", page))

    assert named == {part for name in fields(RetentionSpec) for part in name.split(".")}


def test_the_reference_lists_exactly_the_fields_of_the_clusters_own_bucket() -> None:
    table = TEXT.split("Snapshots that the cluster makes itself\n", 1)[1]
    listed = {
        name for row in re.findall(r"^\| (`[^|]+) \|", table, re.MULTILINE) for name in re.findall("`([^`]+)`", row)
    }
    there = {name.removesuffix(".external_id").removesuffix(".session_name") for name in fields(OwnSnapshotsSpec)}
    assert listed == (there - {"role"})


def test_the_reference_lists_exactly_the_fields_of_each_transport_with_their_defaults() -> None:
    listed = set(re.findall(r"^\| `([a-z]+)` \| `([a-z_.]+)` \| ([^|]*) \|", TEXT, re.MULTILINE))
    there = {(kind, name) for kind, model in TRANSPORTS for name in fields(model, with_lists=True)}

    there = {each for each in there if each[1] not in ("kind", "jump")}
    assert {(kind, name) for kind, name, _ in listed} == there, ADD_A_ROW
    for kind, name, default in listed:
        known = default_of(dict(TRANSPORTS)[kind], name)
        if known is PydanticUndefined:
            assert default.startswith("required"), (kind, name)
        elif isinstance(known, str | int) and known != "":
            assert default == f"`{known}`".replace("False", "false"), (kind, name)
        else:
            assert default != "required", (kind, name)


def default_of(model: type[BaseModel], path: str) -> Any:
    name, _, rest = path.partition(".")
    field = model.model_fields[name]
    return default_of(next(models(field.annotation)), rest) if rest else field.default


def fields(model: type[BaseModel], prefix: str = "", *, with_lists: bool = False) -> Iterator[str]:
    """Yield dotted field names. A union of models is one name; so is a list of models, unless `with_lists`."""
    for name, field in model.model_fields.items():
        nested = list(models(field.annotation))
        is_list = get_origin(field.annotation) is tuple
        if len(nested) != 1 or is_list:
            yield f"{prefix}{name}"
        if len(nested) == 1 and (with_lists or not is_list):
            yield from fields(nested[0], f"{prefix}{name}.", with_lists=with_lists)


def models(annotation: Any) -> Iterator[type[BaseModel]]:
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        yield annotation
    for argument in get_args(annotation):
        yield from models(argument)


TRANSPORTS = [
    (get_args(model.model_fields["kind"].annotation)[0], model)
    for model in models(ClusterSpec.model_fields["transport"].annotation)
]
