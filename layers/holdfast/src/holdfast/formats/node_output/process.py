"""Flags and environment of a process, as /proc shows them: one argument or variable per line."""

from collections.abc import Iterable, Mapping


def flags(arguments: Iterable[str]) -> dict[str, str]:
    """Parse "--name=value", "--name value" and "--name" into a dict whose keys have no leading dashes.

    A flag without a value is "true". As in Go's flag packages, the last value wins and a single dash is accepted.
    """
    values: dict[str, str] = {}
    pending = ""
    for argument in arguments:
        name, has_value, value = argument.lstrip("-").partition("=")
        if argument.startswith("-") and name:
            values[name] = value if has_value else "true"
            pending = "" if has_value else name
        elif pending:
            values[pending] = argument
            pending = ""
    return values


def etcd_settings(
    arguments: Iterable[str], environment: Mapping[str, str], file: Mapping[str, str] | None = None
) -> dict[str, str]:
    """Return etcd's effective settings by flag name. Flags override ETCD_* environment variables.

    With a configuration file, etcd ignores both (etcdmain/config.go).
    """
    if file is not None:
        return dict(file)
    prefix = "ETCD_"
    from_environment = {
        name.removeprefix(prefix).lower().replace("_", "-"): value
        for name, value in environment.items()
        if name.startswith(prefix)
    }
    return from_environment | flags(arguments)
