"""Which OpenShift releases match for a restore, and which procedure each one uses."""

import pytest

from holdfast.distributions.openshift.api import (
    Release,
    generation_of,
    read_release,
    restore_kind,
    same_z_stream,
)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("4.4.33", Release(4, 4, 33)),
        (" 4.18.12\n", Release(4, 18, 12)),
        ("4.19.0-rc.2", Release(4, 19, 0, "-rc.2")),
        ("4.21.0-0.nightly-2026-02-11-225411", Release(4, 21, 0, "-0.nightly-2026-02-11-225411")),
        ("5.0.1", Release(5, 0, 1)),
        ("", None),
        ("4.18", None),
        ("v4.18.1", None),
        ("4.18.1 or so", None),
        ("٤.18.1", None),
    ],
)
def test_release_is_parsed_from_its_version(text: str, expected: Release | None) -> None:
    assert read_release(text) == expected


@pytest.mark.parametrize(
    ("backup", "cluster", "same"),
    [
        ("4.18.12", "4.18.12", True),
        ("4.18.12", "4.18.13", False),
        ("4.18.12", "4.17.12", False),
        ("4.18.0-rc.1", "4.18.0", False),
        ("4.18.12", "", None),
        ("", "4.18.12", None),
        ("", "", None),
    ],
)
def test_only_identical_releases_match(backup: str, cluster: str, *, same: bool | None) -> None:
    assert same_z_stream(backup, cluster) is same


@pytest.mark.parametrize(
    ("version", "generation"),
    [
        ("4.3.40", None),
        ("4.4.0", "4.4"),
        ("4.5.41", "4.4"),
        ("4.6.1", "4.6"),
        ("4.8.57", "4.6"),
        ("4.9.0", "4.9"),
        ("4.10.67", "4.9"),
        ("4.11.0", "4.11"),
        ("4.17.30", "4.11"),
        ("4.18.0-rc.5", "4.18"),
        ("4.22.3", "4.18"),
        ("5.1.0", "4.18"),
        ("unknown", None),
    ],
)
def test_release_determines_the_script_generation(version: str, generation: str | None) -> None:
    assert generation_of(version) == generation


def test_from_4_18_on_only_etcd_is_stopped() -> None:
    generations = {version: generation_of(version) for version in ("4.4.33", "4.17.30", "4.18.0", "5.0.0", "")}
    kinds = {version: generation and restore_kind(generation) for version, generation in generations.items()}
    assert kinds == {
        "4.4.33": "four-pods",
        "4.17.30": "four-pods",
        "4.18.0": "etcd-alone",
        "5.0.0": "etcd-alone",
        "": None,
    }
    assert [restore_kind(each) for each in ("4.4", "4.6", "4.9", "4.11")] == ["four-pods"] * 4
    assert restore_kind("4.18") == "etcd-alone"
