"""A salvage with --overwrite reverts the incident that the user chose, and reports what it cannot revert."""

import json
import shlex
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from builders.command_line import CliResult, holdfast
from builders.services import START, MemoryServices
from builders.undoes import obj
from simulation.world.etcd import Etcd

SALVAGE = "holdfast snapshot salvage wal --base base.db"


class Member:
    """An etcd whose snapshot and log are in the current directory."""

    def __init__(self) -> None:
        self.etcd, self._now = Etcd(("n1",), "token"), START
        for name in ("kube-system", "shop", "blog"):
            self._write("Namespace", name)
        for path in ("shop/prices", "blog/one", "blog/two"):
            self.put(path, key="old")
        self.pause()
        Path("base.db").write_bytes(self.etcd.snapshot())
        Path("wal").mkdir()
        self.pause()

    def put(self, path: str, **data: str) -> None:
        self._write("ConfigMap", path, data=data)

    def delete(self, path: str) -> None:
        self.etcd.write(f"/registry/configmaps/{path}", None, self._now)
        self.pause()

    def pause(self) -> None:
        for _ in range(15):
            self._now += timedelta(seconds=2)
            self._write("Lease", "kube-system/kube-scheduler", spec={"renewTime": self._now.isoformat()})

    def run(self, line: str) -> CliResult:
        self.pause()
        for name, data in self.etcd.write_ahead_log("n1").items():
            Path("wal", name).write_bytes(data)
        return holdfast(*shlex.split(line)[1:], services=MemoryServices())

    def commands(self) -> list[str]:
        return [each["command"] for each in self.run(f"{SALVAGE} --list -o json").value["changes"]["incidents"]]

    def exported(self, command: str) -> list[str]:
        return [each["name"] for each in self.run(f"{command} -o json").value["manifests"]["objects"] if each["file"]]

    def _write(self, kind: str, path: str, **fields: Any) -> None:
        self.etcd.write(f"/registry/{kind.lower()}s/{path}", json.dumps(obj(kind, path, **fields)).encode(), self._now)


@pytest.fixture
def member(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Member:
    monkeypatch.chdir(tmp_path)
    return Member()


def test_an_accident_amid_other_edits_is_undone_without_them(member: Member) -> None:
    member.put("blog/one", key="new")
    member.put("shop/prices")
    member.put("blog/two", key="new")
    assert list(map(member.exported, member.commands())) == [["prices"], ["one", "two"]]


def test_the_hint_for_a_recreated_object_does_not_lead_to_an_earlier_edit(member: Member) -> None:
    point = member.etcd.revision
    member.put("blog/one", key="new")
    member.pause()
    member.etcd.write("/registry/configmaps/shop/prices", None, START)
    member.put("shop/prices")
    (warning,) = member.run(f"{SALVAGE} --revision {point} --out a.db -o json").value["manifests"]["warnings"]
    assert "--list" in warning["hint"]
    assert member.exported(member.commands()[0]) == ["prices"]


def test_the_report_names_the_objects_and_the_added_fields_that_may_stay(member: Member) -> None:
    member.put("shop/prices", wrong="swordfish")
    text = " ".join(member.run(member.commands()[0]).stdout.split())
    assert "overwrites ConfigMap/prices" in text
    assert "data.wrong" in text
    assert "swordfish" not in text


def test_the_first_of_two_deletions_of_an_object_is_undone_without_later_ones(member: Member) -> None:
    point = member.etcd.revision
    member.delete("shop/prices")
    member.put("shop/prices", key="new")
    member.delete("blog/one")
    member.delete("shop/prices")
    assert member.exported(member.commands()[-1]) == ["prices"]
    assert member.exported(f"{SALVAGE} --revision {point} --out all.db") == ["one", "prices"]


def test_a_recreated_object_is_no_longer_overwritten_once_it_has_been_edited(member: Member) -> None:
    member.delete("shop/prices")
    member.put("shop/prices", key="default")
    (stale,) = member.commands()
    member.put("shop/prices", key="default", added="wanted")
    assert member.exported(member.commands()[-1]) == []
    assert "changed more than once" in member.run(f"{stale} --out again.db").stdout


@pytest.mark.parametrize("is_edited", [False, True])
def test_an_undo_warns_if_it_reverts_a_later_edit(member: Member, is_edited: bool) -> None:
    member.put("shop/prices")
    if is_edited:
        member.put("shop/prices", key="wanted")
    assert ("reverts later edits" in member.run(f"{SALVAGE} --list").stdout) == is_edited
    assert ("changed more than once" in member.run(member.commands()[0]).stdout) == is_edited
