"""Settings from a function's environment or the stack's outputs. They are read and validated once."""

import json
from collections.abc import Mapping
from typing import Annotated, Literal, Self

from pydantic import AfterValidator, BeforeValidator, Field, ValidationError

from holdfast.errors import InvalidInputError
from holdfast.models.base import Model
from holdfast.models.storage import StorageSpec

PREFIX = "HOLDFAST_"


def _from_json(value: object) -> object:
    """Parse `storage`, the only structured setting, from the JSON in its template parameter."""
    return json.loads(value or "{}") if isinstance(value, str) else value


def _usable_on_aws(storage: StorageSpec) -> StorageSpec:
    if storage.problem_on_aws:
        raise ValueError(storage.problem_on_aws)
    return storage


class Settings(Model):
    """The settings of an installation.

    For example, `topic_arn` comes from a function's variable HOLDFAST_TOPIC_ARN, or from the stack output TopicArn.
    """

    snapshots_bucket: str = ""
    secrets_bucket: str = ""
    table: str = ""
    state_machine_arn: str = ""
    restore_machine_arn: str = ""
    fleet_machine_arn: str = ""
    drill_machine_arn: str = ""
    topic_arn: str = ""
    sends_mail: str = ""  # "yes" if the stack has a separate topic for people
    event_bus: str = "default"
    schedule_group: str = ""
    schedule_role_arn: str = ""
    start_function_arn: str = ""
    capture_function_arn: str = ""
    rollup_function_arn: str = ""
    signing_key_arn: str = ""
    copy_bucket: str = ""
    copy_region: str = ""
    copy_account: str = ""
    secrets_copy_bucket: str = ""
    secrets_copy_region: str = ""
    snapshots_key_arn: str = ""
    secrets_key_arn: str = ""
    trusted_keys: str = ""
    storage: Annotated[StorageSpec, BeforeValidator(_from_json), AfterValidator(_usable_on_aws)] = StorageSpec()
    stack_name: str = "holdfast"
    four_eyes: Literal["yes", "no"] = "no"
    scheduled_drills: Literal["yes", "no"] = "yes"
    notify_routine: Literal["yes", "no"] = "no"
    notify_secret: str = ""
    chat_secret: str = ""
    chat_channel: str = ""
    chat_worker: str = ""
    retain_function: str = ""
    eks_role_arn: str = ""  # the role as which a function connects to EKS clusters
    short_timeouts: str = ""  # "yes" shortens waits for nodes, for a function whose caller waits for the response
    work_dir: str = Field(default="/tmp")  # noqa: S108 - Lambda's only writable directory

    @property
    def mail_topic_arn(self) -> str:
        """The topic for people, or "". It is derived, because Lambda limits a function's environment to 4 KiB."""
        return f"{self.topic_arn.removesuffix('-outcomes')}-alarms" if self.sends_mail == "yes" else ""

    def require(self, field: str) -> str:
        """Return a setting. Raises InvalidInputError `setting_missing` if it is empty."""
        value = str(getattr(self, field))
        if not value:
            raise InvalidInputError(
                "setting_missing",
                f"{PREFIX}{field.upper()} is not set",
                hint="check the function's environment in template.yaml or, for the CLI, the stack's outputs",
            )
        return value

    @classmethod
    def from_environment(cls, environment: Mapping[str, str]) -> Self:
        names = {f"{PREFIX}{field.upper()}": field for field in cls.model_fields}
        return cls._validate({names[key]: value for key, value in environment.items() if key in names})

    @classmethod
    def from_outputs(cls, outputs: Mapping[str, str]) -> Self:
        names = {"".join(part.capitalize() for part in field.split("_")): field for field in cls.model_fields}
        return cls._validate({names[key]: value for key, value in outputs.items() if key in names})

    @classmethod
    def _validate(cls, values: dict[str, str]) -> Self:
        try:
            return cls.model_validate(values)
        except ValidationError as error:
            first = error.errors()[0]
            field = ".".join(map(str, first["loc"]))
            raise InvalidInputError("setting_invalid", f"{field}: {first['msg']}") from error
