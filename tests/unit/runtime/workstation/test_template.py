"""Reading a template, and replacing only its local paths with the uploaded locations."""

import json
from pathlib import Path

import pytest

from builders.embedded import PROBE_TEMPLATE, PROJECT
from holdfast.errors import InvalidInputError
from holdfast.runtime.workstation.template import LocalPath, local_paths, packaged, read

TEMPLATE = """
Transform: AWS::Serverless-2016-10-31
Resources:
  F:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: code
      Role: !GetAtt Role.Arn
      Environment: {Variables: {A: !Sub "${B}-x", C: !If [D, !Ref E, !Ref AWS::NoValue]}}
  L:
    Type: AWS::Serverless::LayerVersion
    Metadata: {BuildMethod: makefile}
    Properties: {ContentUri: code}
  M:
    Type: AWS::Serverless::StateMachine
    Properties: {DefinitionUri: code/a.json}
  P:
    Type: AWS::IAM::Role
    Properties: {AssumeRolePolicyDocument: {Version: 2012-10-17}}
"""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    (tmp_path / "code").mkdir()
    (tmp_path / "code" / "a.json").write_text("{}")
    (tmp_path / "template.yaml").write_text(TEMPLATE)
    return tmp_path / "template.yaml"


def test_short_tags_read_as_their_long_form(path: Path) -> None:
    properties = read(path)["Resources"]["F"]["Properties"]

    assert properties["Role"] == {"Fn::GetAtt": ["Role", "Arn"]}
    assert properties["Environment"]["Variables"] == {
        "A": {"Fn::Sub": "${B}-x"},
        "C": {"Fn::If": ["D", {"Ref": "E"}, {"Ref": "AWS::NoValue"}]},
    }


def test_a_date_stays_text(path: Path) -> None:
    role = read(path)["Resources"]["P"]["Properties"]

    assert role["AssumeRolePolicyDocument"]["Version"] == "2012-10-17"


def test_only_local_paths_are_replaced_and_nothing_else(path: Path) -> None:
    before = read(path)
    after, bucket = (
        json.loads(packaged(before, {"F": "f.zip", "L": "l.zip", "M": "m.json"})),
        {"Ref": "ArtifactsBucket"},
    )

    assert after["Resources"]["F"]["Properties"].pop("CodeUri") == {"Bucket": bucket, "Key": "f.zip"}
    assert after["Resources"]["L"]["Properties"].pop("ContentUri") == {"Bucket": bucket, "Key": "l.zip"}
    assert after["Resources"]["M"]["Properties"].pop("DefinitionUri") == {"Bucket": bucket, "Key": "m.json"}
    assert list(after.pop("Parameters")) == ["ArtifactsBucket"]
    original = read(path)
    for logical_id, name in {"F": "CodeUri", "L": "ContentUri", "M": "DefinitionUri"}.items():
        del original["Resources"][logical_id]["Properties"][name]
    assert after == original
    assert before == read(path)


def test_local_paths_include_their_build_method(path: Path) -> None:
    folder = path.parent

    assert list(local_paths(read(path), folder)) == [
        LocalPath("F", folder / "code", None),
        LocalPath("L", folder / "code", "makefile"),
        LocalPath("M", folder / "code" / "a.json", None),
    ]


@pytest.mark.parametrize("text", ["Resources: [", "a: 1", "- a", TEMPLATE.replace("CodeUri: code", "CodeUri: absent")])
def test_a_template_that_cannot_be_deployed_is_refused(path: Path, text: str) -> None:
    path.write_text(text)

    with pytest.raises(InvalidInputError) as caught:
        list(local_paths(read(path), path.parent))

    assert caught.value.code == "template_invalid"


@pytest.mark.parametrize("file", [PROJECT / "template.yaml", PROBE_TEMPLATE])
def test_paths_in_our_templates_exist(file: Path) -> None:
    assert list(local_paths(read(file), file.parent))
