"""Container processes. This module imports nothing, because crictl is started often."""

PATH = "/usr/local/bin:/usr/bin:/bin"


def is_alive(pid: int) -> bool:
    """Return whether the process exists and is not a zombie."""
    try:
        with open(f"/proc/{pid}/stat") as file:  # noqa: PTH123 - pathlib takes longer to import than all the rest
            status = file.read()
    except FileNotFoundError, ProcessLookupError:
        return False
    return status.rpartition(")")[2].split()[0] != "Z"
