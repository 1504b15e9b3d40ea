"""The distributions that `holdfast demo` supports. Imports are lazy, because the CLI's help loads this module."""

from enum import StrEnum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from holdfast_emulator.demo.scene import Scene


class DemoDistribution(StrEnum):
    kubeadm = "kubeadm"
    k3s = "k3s"


DEFAULT = DemoDistribution.kubeadm


def scene_of(distribution: DemoDistribution) -> "type[Scene]":
    from holdfast_emulator.demo.k3s import K3sScene
    from holdfast_emulator.demo.kubeadm import KubeadmScene

    scenes: dict[DemoDistribution, type[Scene]] = {
        DemoDistribution.kubeadm: KubeadmScene,
        DemoDistribution.k3s: K3sScene,
    }
    return scenes[distribution]
