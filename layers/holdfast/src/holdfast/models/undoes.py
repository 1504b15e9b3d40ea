"""What a restore undoes: it rewinds etcd, but not disks, clouds or people."""

from typing import Literal

from pydantic import Field

from holdfast.models.base import Model

Level = Literal["danger", "warning", "note"]


class Consequence(Model):
    """One consequence of a restore. In a plan, a warning or note stands for all objects of its rule."""

    level: Level
    code: str
    text: str
    to_do: str = Field(default="", description="What to do after the restore. Usually ends with a command.")
    prevented_at: str = Field(default="", description="The API path at which a step of the plan prevents it.")
    to_resume: str = Field(default="", description="The command that resumes what that step suspends.")
    to_prepare: str = Field(
        default="", description="What makes it safe before the approval.", exclude_if=lambda value: not value
    )


class Undoes(Model):
    """The consequences, dangers first, and how far they are known."""

    basis: str = Field(description="What the backup was compared with, or why it was not.")
    complete: bool = Field(default=False, description="Whether it was compared, and nothing was skipped.")
    gaps: tuple[str, ...] = Field(default=(), description="What could not be inspected.")
    consequences: tuple[Consequence, ...] = ()
    omitted_dangers: int = 0
    list_command: str = Field(default="", description="The command that lists every consequence.")
    prevention_requested: bool = False
    cannot_prevent: str = Field(default="", description="Why this plan cannot prevent any danger.")

    @property
    def dangers(self) -> tuple[Consequence, ...]:
        return tuple(each for each in self.consequences if each.level == "danger")

    @property
    def open_dangers(self) -> int:
        """The number of dangers that no step prevents."""
        return self.omitted_dangers + sum(not each.prevented_at for each in self.dangers)
