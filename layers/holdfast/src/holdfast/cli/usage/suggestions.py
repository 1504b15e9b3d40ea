"""Suggestions for unknown commands, such as ones familiar from other tools."""

import re

_UNKNOWN = re.compile(r"No such command '(.+?)'")
_LIST, _SHOW = ("ls", "all"), ("get", "describe", "info", "inspect", "view", "cat")
_START = ("create", "take", "new", "start", "make", "now", "add")
_STOP = ("stop", "abort", "cancel", "kill")
_DELETE = ("delete", "rm", "del", "prune", "purge", "forget", "expire", "remove", "gc")

# Maps each group ("" for the top level) to pairs of (unknown commands, suggestion). The first match wins.
_SUGGESTIONS: dict[str, tuple[tuple[tuple[str, ...], str], ...]] = {
    "": (
        (
            ("ps", "health", "overview"),
            "holdfast status, holdfast run list ID, or holdfast restore status RUN",
        ),
        (
            ("diagnose", "diagnosis", "troubleshoot", "debug", "outage", "down"),
            "holdfast member status ID, or without a stack, holdfast member status --ssh [USER@]HOST...",
        ),
        (("salvage", "rescue", "repair"), "holdfast snapshot salvage --help"),
        (("ls", "list", "backups"), "holdfast backup recent, or holdfast cluster list"),
        (("clusters", "get"), "holdfast cluster list"),
        (("runs", "logs", "log", "history"), "holdfast run list ID"),
        (("init", "setup"), "holdfast cluster init ID --ssh [USER@]HOST..."),
        (("apply", "register", "add"), "holdfast cluster apply -f FILE"),
        (("create", "start", "take", "save"), "holdfast backup run ID"),
        (("check", "doctor", "verify"), "holdfast cluster check ID, or holdfast backup verify ID BACKUP"),
        (_DELETE, "holdfast retention plan ID, which shows the backups due for removal"),
        (("help",), "holdfast --help"),
        (("version",), "holdfast --version"),
    ),
    "backup": (
        (_START, "holdfast backup run ID"),
        (_LIST, "holdfast backup list ID, or holdfast backup recent"),
        (_SHOW, "holdfast backup show ID BACKUP"),
        (("status",), "holdfast backup list ID, or holdfast run list ID"),
        (_DELETE, "holdfast retention plan ID (only retention removes backups)"),
        (("check", "test", "validate"), "holdfast backup verify ID BACKUP"),
        (("fetch", "pull", "export", "copy", "cp"), "holdfast backup download ID BACKUP DIR"),
        (("restore",), "holdfast restore plan ID BACKUP"),
        ((*_STOP, "pause"), "holdfast backup run --help, which explains how to stop backups"),
        (("keep", "lock", "pin"), "holdfast backup hold ID BACKUP"),
        (("release", "unlock", "unpin"), "holdfast backup unhold ID BACKUP"),
    ),
    "cluster": (
        (("import", "sync", "scan", "find"), "holdfast cluster discover --rancher URL"),
        (("create", "new"), "holdfast cluster init ID --ssh [USER@]HOST..."),
        (("add", "register", "update", "edit", "set"), "holdfast cluster apply -f FILE"),
        (_LIST, "holdfast cluster list"),
        (_SHOW, "holdfast cluster show ID"),
        (("status", "health", "test", "validate"), "holdfast cluster check ID"),
        (_DELETE, "holdfast cluster remove ID"),
        (("backup",), "holdfast backup run ID"),
    ),
    "restore": (
        (("create", "start", "new", "begin"), "holdfast restore run ID BACKUP"),
        (("list", *_LIST), "holdfast run list ID"),
        (("watch", "follow"), "holdfast run watch RUN"),
        (("show", *_SHOW), "holdfast restore status RUN"),
        (("stop", "cancel", "kill", "rollback", "undo"), "holdfast restore abort RUN"),
        (("continue", "retry"), "holdfast restore resume RUN"),
        (("confirm", "accept", "yes"), "holdfast restore approve RUN"),
        (("check", "dry-run", "preview"), "holdfast restore plan ID BACKUP"),
    ),
    "run": (
        (_LIST, "holdfast run list ID"),
        (("status", "logs", *_SHOW), "holdfast run show RUN"),
        (("follow", "tail", "wait"), "holdfast run watch RUN"),
        (_STOP, "holdfast restore abort RUN, or for a backup, the steps in holdfast backup run --help"),
        (("backup", "start", "create"), "holdfast backup run ID"),
    ),
    "member": (
        (("list", "show", *_LIST, *_SHOW), "holdfast member status ID"),
        ((*_DELETE, "add"), "holdfast member replace ID NODE"),
    ),
    "retention": (
        (("run", "start"), "holdfast retention apply ID"),
        (("list", "show", "preview", *_LIST), "holdfast retention plan ID"),
    ),
    "snapshot": (
        (("save", "create", "take"), "holdfast backup run ID"),
        (("status", "show", "check", "verify", "info"), "holdfast snapshot inspect FILE"),
        (("cat", "describe", "view", "extract"), "holdfast snapshot get FILE KIND/NAME"),
        (("compare",), "holdfast snapshot diff FILE FILE"),
        (("restore",), "holdfast restore plan ID BACKUP"),
        (("ls", "objects"), "holdfast snapshot list FILE, or holdfast backup list ID"),
    ),
}
_WITHOUT_COMMAND = {
    "backup": "holdfast backup run ID",
    "cluster": "holdfast cluster show ID",
    "drill": "holdfast drill run ID",
    "member": "holdfast member status ID",
    "restore": "holdfast restore plan ID BACKUP",
    "run": "holdfast run show RUN",
}
# These read a file. Their namesakes in `holdfast object` take a cluster and a backup.
_OBJECT_COMMANDS = ("snapshot list", "snapshot get", "snapshot diff")


def suggest(message: str, path: str) -> str:
    """Guess the intended command from the parser's message and the group's path. Return "" if there is no guess."""
    _, _, group = path.partition(" ")
    if group in _OBJECT_COMMANDS and message.startswith("Got unexpected extra argument"):
        return f"holdfast object {group.split()[1]} ID BACKUP, which reads a stored backup"
    unknown = _UNKNOWN.match(message)
    if unknown is None:
        return ""
    word = unknown[1].lower()
    known = next((suggestion for words, suggestion in _SUGGESTIONS.get(group, ()) if word in words), "")
    # Unless the parser found a similar command, the user probably typed an id and left out the command.
    return known or ("" if "Did you mean" in message else _WITHOUT_COMMAND.get(group, ""))
