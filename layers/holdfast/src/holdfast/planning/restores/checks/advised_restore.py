"""The restore that every command, message and page advises."""

from collections.abc import Iterable


def advised_restore(cluster_id: str, *, allow: Iterable[str] = (), new_hosts: bool = False) -> str:
    """Return the command. It names no source, because only the run sees every copy of the data."""
    overrides = "".join(f" --allow {code}" for code in allow)
    mode = " --new-hosts" if new_hosts else ""
    return f"holdfast restore run {cluster_id}{mode}{overrides} --wait"
