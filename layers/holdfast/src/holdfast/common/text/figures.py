"""Format counts, sizes, durations and times. Sizes are decimal (1 MB = 1,000,000 bytes)."""

from datetime import datetime

_DAY = 86_400


def plural(count: int, noun: str) -> str:
    """Return "1 backup" or "2 backups". The noun must have a regular plural."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def human_bytes(size: float) -> str:
    for unit in ("B", "kB", "MB", "GB"):
        if size < 999.5:
            return f"{size:.0f} {unit}" if unit == "B" else f"{size:.1f} {unit}"
        size /= 1000
    return f"{size:.1f} TB"


def human_seconds(seconds: float) -> str:
    """Format a duration. Whole numbers get no decimals, because nodes measure in whole seconds."""
    if seconds < 100 and float(seconds).is_integer():
        return f"{seconds:.0f} s"
    if seconds < 1:
        return f"{seconds:.2f} s"
    if seconds < 100:
        return f"{seconds:.1f} s"
    minutes, rest = divmod(round(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours} h {minutes:02} min" if hours else f"{minutes} min {rest:02} s"


def format_elapsed(began: datetime, ended: datetime) -> str:
    return human_seconds((ended - began).total_seconds())


def age(seconds: float | None) -> str:
    """Format an age, as days and hours once it reaches two days."""
    if seconds is None:
        return "-"
    if seconds < 2 * _DAY:
        return human_seconds(seconds)
    days, rest = divmod(round(seconds), _DAY)
    return f"{days} d {rest // 3600:02} h"


def human_speed(size: float, seconds: float) -> str:
    if seconds <= 0:
        return "-"
    speed = size / seconds
    return f"{speed / 1e6:.0f} MB/s" if speed >= 1e6 else f"{human_bytes(speed)}/s"


def duration_and_speed(size: float, seconds: float) -> str:
    """Describe a transfer. Nodes measure whole seconds, so 0 stands for any shorter time."""
    return f"{human_seconds(seconds)}, {human_speed(size, seconds)}" if seconds > 0 else "less than a second"


def moment(value: datetime) -> str:
    return f"{value:%Y-%m-%d %H:%M:%SZ}"


def exact_time(value: datetime) -> str:
    """Return a time in UTC as one word for a command, with its milliseconds if it has any."""
    return f"{value:%Y-%m-%dT%H:%M:%S.%f}"[:-3].removesuffix(".000") + "Z"


def minute(value: datetime) -> str:
    """Format a time without seconds, for narrow screens."""
    return f"{value:%Y-%m-%d %H:%M} UTC"
