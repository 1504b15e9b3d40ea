"""The `continuous:` section of a cluster file."""

import re
from datetime import timedelta
from typing import Annotated, Any, Self

from pydantic import AfterValidator, BeforeValidator, model_validator

from holdfast.models.base import Model

_UNITS = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days", "w": "weeks"}
_DURATION = re.compile(r"([0-9]{1,6}) *(s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:ours?)?|d(?:ays?)?|w(?:eeks?)?)")
_SWITCHES = {"on": True, "yes": True, "true": True, "off": False, "no": False, "false": False}


def _short_form(text: str) -> str:
    match = _DURATION.fullmatch(text.strip().lower())
    if match is None:
        raise ValueError(f"{text[:40]!r} is not a duration, such as 30s, 1 minute or 7 days")
    return f"{int(match[1])}{match[2][0]}"


def _span(short: str) -> timedelta:
    return timedelta(**{_UNITS[short[-1]]: int(short[:-1])})


_Duration = Annotated[str, BeforeValidator(str), AfterValidator(_short_form)]


class ContinuousSpec(Model):
    """How often etcd's events are captured, and for how long every revision stays recoverable."""

    every: _Duration = "1m"
    keep: _Duration = "7d"
    paused: bool = False

    @property
    def interval(self) -> timedelta:
        return _span(self.every)

    @property
    def window(self) -> timedelta:
        return _span(self.keep)

    @model_validator(mode="after")
    def _check_limits(self) -> Self:
        # kube-apiserver keeps five minutes of history, so a longer interval could not survive a missed capture.
        if not (10 <= self.interval.total_seconds() <= 60 or self.interval == timedelta(minutes=2)):
            raise ValueError("`every` must be between 10 and 60 seconds, or 2 minutes")
        if not timedelta(hours=1) <= self.window <= timedelta(days=366):
            raise ValueError("`keep` must be between 1 hour and 366 days")
        return self


def _expand_shorthand(data: Any) -> Any:
    """Accept `continuous: true` and `continuous: false`. The file's parser reads on and off as text."""
    if isinstance(data, str):
        data = _SWITCHES.get(data.lower(), data)
    return ({} if data else None) if isinstance(data, bool) else data


Continuous = Annotated[ContinuousSpec | None, BeforeValidator(_expand_shorthand)]
