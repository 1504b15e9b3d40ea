"""The restore that every command, message and page advises."""

from collections.abc import Iterable


def advised_restore(cluster_id: str, *, allow: Iterable[str] = (), new_hosts: bool = False, backup: str = "") -> str:
    """Return the command. As a rule it names no `backup`, because only the run sees every copy of the data."""
    overrides = "".join(f" --allow {code}" for code in allow)
    mode = " --new-hosts" if new_hosts else ""
    source = f" {backup}" if backup else ""
    return f"holdfast restore run {cluster_id}{source}{mode}{overrides} --wait"
