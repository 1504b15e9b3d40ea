"""The command that imports a user's own snapshot."""

# What `--with` takes, by the distribution's kind of companion.
_KEYS = {
    "pki": ("FOLDER", "a copy of /etc/kubernetes or its pki folder"),
    "token": ("TOKEN_FILE", "a copy of the server's file `token`"),
    "archive": ("ARCHIVE", "the static_kuberesources archive that was written with it"),
    "state": ("STATE_FILE", "the cluster's .rkestate file"),
}


def import_command(cluster_id: str, companion: str | None) -> str:
    keys = f" --with {_KEYS[companion][0]}" if companion else ""
    return f"holdfast backup import {cluster_id} SNAPSHOT{keys} --wait"


def describe_companion(companion: str | None) -> str:
    """Return a sentence that explains the command's placeholder, or ""."""
    if companion is None:
        return ""
    placeholder, meaning = _KEYS[companion]
    return f"{placeholder} is {meaning}" + ("; omit --with if you have none." if companion == "pki" else ".")
