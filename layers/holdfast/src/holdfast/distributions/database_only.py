"""The drivers for clusters whose nodes Holdfast knows nothing about. It backs up only their database."""

from datetime import datetime
from typing import NoReturn

from holdfast.distributions.base import Distribution
from holdfast.errors import RefusedError
from holdfast.models.command import CommandResult
from holdfast.models.etcd import EtcdFacts
from holdfast.models.node import NodeSurvey


class DatabaseOnly(Distribution):
    """Works with transports that connect to etcd. Anything that needs the nodes raises `driver_unsupported`.

    `restore_hint` tells the user how to restore such a cluster.
    """

    def __init__(self, name: str, restore_hint: str) -> None:
        self.name = name
        self._restore_hint = restore_hint

    @property
    def planner(self) -> NoReturn:
        raise RefusedError(
            "driver_unsupported",
            f"with driver {self.name}, Holdfast backs up the database, but cannot restore or change the control plane",
            hint=self._restore_hint,
        )

    def survey(self) -> NoReturn:
        raise RefusedError(
            "driver_unsupported",
            f"driver {self.name} does not support node access",
            hint="Use transport etcd, or set the driver to the distribution that the nodes run.",
        )

    def read_survey(self, node: str, result: CommandResult, *, asked_at: datetime, read_at: datetime) -> NoReturn:
        del node, result, asked_at, read_at
        self.survey()

    def findings(self, surveys: tuple[NodeSurvey, ...], facts: EtcdFacts, now: datetime) -> NoReturn:
        del surveys, facts, now
        self.survey()
