"""Parse the text after `/holdfast`, tolerating the changes made by phone keyboards and by copy and paste.

`object restore` also takes a backup or a point, `-A`, `--kind`, `--overwrite` and `--decrypt`. A hint whose command
Slack lacks is labelled "on the command line".
"""

import dataclasses
import re
import shlex
import unicodedata
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches

from holdfast.common.text.figures import plural
from holdfast.errors import InvalidInputError

# The minimum and maximum number of arguments that each command takes.
COMMANDS = {
    "": (0, 0),
    "status": (0, 1),
    "backups": (1, 1),
    "backup": (1, 1),
    "timeline": (1, 1),
    "drills": (1, 1),
    "drill": (1, 2),
    "restore": (1, 2),
    "object restore": (1, 2),
    "rancher restore": (1, 2),
    "member status": (1, 1),
    "run": (1, 2),
    "help": (0, 0),
}
# The CLI's command names are accepted too.
_ALIASES = {
    ("backup", "run"): "backup",
    ("backup", "list"): "backups",
    ("drill", "run"): "drill",
    ("drill", "list"): "drills",
    ("restore", "run"): "restore",
    ("restore", "plan"): "restore",
    ("rancher", "restore"): "rancher restore",
    ("object", "restore"): "object restore",
    ("member", "status"): "member status",
    ("restore", "status"): "run",
    ("run", "list"): "run",
    ("run", "show"): "run",
    ("run", "watch"): "run",
}
# The commands that only the command line has: whole groups, and the others of the groups above.
_CLI_GROUPS = (
    *("access", "cluster", "context", "credentials", "csr", "deploy", "doctor", "evidence", "explain", "freshness"),
    *("member", "object", "outputs", "rancher", "recover", "report", "retention", "runbook", "snapshot"),
    *("copy", "demo", "local", "scheduler"),
)
_CLI_SUBCOMMANDS = {
    "backup": (
        "adopt",
        "all",
        "download",
        "hold",
        "import",
        "index",
        "recent",
        "show",
        "signing-key",
        "unhold",
        "verify",
    ),
    "drill": ("show", "tools"),
    "restore": ("abort", "approve", "resume"),
}
# A command in a hint ends with its sentence or clause.
_SUGGESTED = re.compile(r"(?<![\w/-])holdfast [a-z].*?(?=[.,;`](?:\s|$)|$)", re.MULTILINE)
_SHORT_OPTIONS = {"n": "namespace", "a": "all-namespaces"}
# Options take a value, flags do not. A run's progress is always posted to the chat, so --wait has no effect.
_POINT_OPTIONS = ("at", "revision", "before-deletion")
_OPTIONS = ("allow", "mode", "api-address", *_POINT_OPTIONS)
_FLAGS = ("exact", "new-hosts", "prevent-dangers", "wait")
_TAKE_VALUE = (*_OPTIONS, "config", "name", "namespace", "kind")
_OBJECT_OPTIONS = ("namespace", "all-namespaces", "kind", "overwrite", "decrypt")
_RANCHER_SCOPES = {"none": "none", "kubernetesversion": "kubernetesVersion", "all": "all"}
_ACCEPTED_OPTIONS = {
    "restore": (*_OPTIONS, *_FLAGS),
    "object restore": (*_OBJECT_OPTIONS, "allow", *_POINT_OPTIONS, "wait"),
    "backup": ("name", "wait"),
    "drill": (*_POINT_OPTIONS, "wait"),
    "rancher restore": ("allow", "config", "replace", "wait"),
}
# Smart quotes, and punctuation that gets copied along with a word.
_PUNCTUATION = "\"'`*_~<>()[]{},;:.!?\u2018\u2019\u201a\u201c\u201d\u201e\u00ab\u00bb\u2039\u203a"
# The timestamp in backup ids and run ids.
_STAMP = re.compile(r"\d{8}t\d{0,6}z?")
_RUN = re.compile(r"[a-z0-9-]+-\d{8}t\d{6}z-[rmp]-[0-9a-f]{6}", re.IGNORECASE)
_DASHES = re.compile("[\u2010-\u2015\u2212\u2e3a\u2e3b]")
# A phone may also drop the space before a long dash: "latest\u2014new-hosts".
_DASH_WITHOUT_SPACE = re.compile(
    r"(?<=\w)[\u2013-\u2015]"
    r"(?=(?:allow|api\Waddress|at|before\Wdeletion|config|exact|replace|revision|mode|"
    r"new\Whosts|prevent\Wdangers|wait)\b)",
    re.IGNORECASE,
)


@dataclass(frozen=True)
class ChatCommand:
    """A parsed command. `args` are its arguments, with ids in canonical case."""

    name: str
    args: tuple[str, ...] = ()
    allow: tuple[str, ...] = ()
    mode: str = "etcd"
    at: str | None = None
    revision: int | None = None
    before_deletion: str | None = None
    config: str = "none"
    replace: bool = False
    prevent_dangers: bool = False
    backup_name: str = ""
    objects: Mapping[str, str | bool] = field(default_factory=dict)  # the fields of an ObjectRequest
    api_address: str = ""
    exact: bool = False

    @property
    def command_line(self) -> str:
        """The equivalent command line."""
        args = " ".join(self.args)
        options = "".join(f" --allow {code}" for code in self.allow)
        options += f" --mode {self.mode}" if self.mode != "etcd" else ""
        options += f" --api-address {shlex.quote(self.api_address)}" if self.api_address else ""
        options += " --prevent-dangers" if self.prevent_dangers else ""
        options += " --exact" if self.exact else ""
        values = zip(_POINT_OPTIONS, (self.at, self.revision, self.before_deletion), strict=True)
        point = "".join(f" --{option} {shlex.quote(str(value))}" for option, value in values if value is not None)
        if self.name == "rancher restore":
            options += f" --config {self.config}" if self.config != "none" else ""
            return f"holdfast rancher restore {shlex.join(self.args)}{options}{' --replace' if self.replace else ''}"
        if self.name == "object restore":
            for name, value in self.objects.items():
                options += f" --{name.replace('_', '-')}" + ("" if value is True else f" {shlex.quote(str(value))}")
            return f"holdfast object restore {args}{point}{options}"
        if self.name == "backup" and self.backup_name:
            return f"holdfast backup run {args} --name {shlex.quote(self.backup_name)} --wait"
        if self.name == "restore":
            return f"holdfast restore run {args}{point}{options}"
        return {
            "help": "holdfast --help",
            "backups": f"holdfast backup list {args}",
            "backup": f"holdfast backup run {args} --wait",
            "member status": f"holdfast member status {args}",
            "timeline": f"holdfast timeline {args}",
            "drills": f"holdfast drill list {args}",
            "drill": f"holdfast drill run {args}{point} --wait",
            "run": f"holdfast run show {' --cluster '.join(self.args)}",
        }.get(self.name, f"holdfast status {args}".strip())


def clean(word: str) -> str:
    """Normalize dashes and strip surrounding punctuation."""
    return _DASHES.sub("-", word).strip(_PUNCTUATION + " ")


def _clean_word(word: str) -> str:
    """Like `clean`, but keep what changes the meaning: the point of `.5h`, and the star of a pattern."""
    cleaned = clean(word)
    if cleaned[:1].isdigit() and f".{cleaned}" in word:
        return f".{cleaned}"
    is_pattern = word.count("*") == 1 and f"{cleaned}*" in word
    return f"{cleaned}*" if is_pattern and cleaned.endswith("-") else cleaned


def works_in_chat(hint: str) -> bool:
    """Return whether every `holdfast` command in a hint is also a chat command."""
    try:
        for command in _SUGGESTED.findall(hint):
            parse_command(command)
    except InvalidInputError:
        return False
    return True


def normalize_id(text: str) -> str:
    """Normalize a typed cluster id, which a phone may have capitalized."""
    return clean("".join(_visible_characters(text))).lower()


def parse_command(text: str) -> ChatCommand:
    """Parse a command. Raises InvalidInputError `chat_command_invalid` with a suggestion."""
    normalized = _DASH_WITHOUT_SPACE.sub(" --", "".join(_visible_characters(text)))
    words = [word for each in normalized.split() if (word := _clean_word(each)).strip("-")]
    if words and words[0].lower().lstrip("/") == "holdfast":
        del words[0]
    positional, options = _split_options(words)
    name, rest = _split_name(positional)
    if name == "restore" and options.keys() & {"namespace", "all-namespaces"}:
        name = "object restore"
    _reject_unknown_options(name, options)
    min_count, max_count = COMMANDS[name]
    if not min_count <= len(rest) <= max_count:
        raise _arity_error(name, rest)
    # A run that was started in the console can have any name, so leave the case of such a name unchanged.
    ids = [each if name == "run" and not _RUN.fullmatch(each) else _canonical_id(each) for each in rest]
    allowed = tuple(dict.fromkeys(each.lower().replace("-", "_") for each in options.get("allow", ())))
    if name == "rancher restore":  # the names of Rancher's objects are in lower case, timestamps included
        config = options.get("config", ["none"])[-1].lower()
        names = tuple(each if "/" in each else each.lower() for each in rest)  # but not the path of a file
        scope = _RANCHER_SCOPES.get(config, config)
        return ChatCommand(name, names, allowed, config=scope, replace="replace" in options)
    modes = ["new-hosts"] if "new-hosts" in options else [each.lower() for each in options.get("mode", ())]
    at, revision, deleted = (" ".join(options[each]) if each in options else None for each in _POINT_OPTIONS)
    if (at, revision, deleted) != (None, None, None) and ids[1:]:
        raise _invalid("a point cannot be combined with a backup", "omit the backup: a point chooses its own")
    if revision is not None and not re.fullmatch(r"[0-9]{1,19}", revision):
        raise _invalid(f"{revision[:40]} is not a revision", "pass a number, such as --revision 48213")
    number = None if revision is None else int(revision)
    if options.get("exact"):
        raise _invalid("--exact takes no value", "pass it alone, or omit it")
    mode, prevents = (modes or ["etcd"])[-1], "prevent-dangers" in options
    command = ChatCommand(
        name, tuple(ids), allowed, mode, at, number, deleted, prevent_dangers=prevents, exact="exact" in options
    )
    if name == "object restore":
        return dataclasses.replace(command, objects=_object_fields(options))
    address = options.get("api-address", [""])[-1]
    if "]" in address and "[" not in address:  # an IPv6 address has lost its bracket with the other punctuation
        address = f"[{address}"
    return dataclasses.replace(command, backup_name=options.get("name", [""])[-1].lower(), api_address=address)


def _object_fields(options: Mapping[str, list[str]]) -> dict[str, str | bool]:
    selects_incident = "before-deletion" in options and "kind" not in options
    if not (selects_incident or options.keys() & {"namespace", "all-namespaces"}):
        raise _invalid("object restore needs a namespace", "/holdfast object restore CLUSTER -n NAMESPACE")
    fields: dict[str, str | bool] = {}
    for option in (each for each in _OBJECT_OPTIONS if each in options):
        if option not in _TAKE_VALUE and options[option]:
            raise _invalid(f"--{option} takes no value", "pass it alone, or omit it")
        fields[option.replace("-", "_")] = ",".join(options[option]).lower() if option in _TAKE_VALUE else True
    return fields


def _canonical_id(word: str) -> str:
    """Return an id in canonical case: lower, except for the T and Z of a timestamp."""
    return _STAMP.sub(lambda match: match[0].upper(), word.lower())


def _visible_characters(text: str) -> Iterator[str]:
    """Turn all whitespace into spaces and drop zero-width characters."""
    for character in unicodedata.normalize("NFKC", text):
        kind = unicodedata.category(character)
        if kind in ("Zs", "Cc"):
            yield " "
        elif kind != "Cf":
            yield character


def _split_options(words: list[str]) -> tuple[list[str], dict[str, list[str]]]:
    """Separate arguments from options, written as `--allow CODE`, `allow CODE` or `allow=CODE`.

    A time may have several words, so the value of `--at` lasts until the next option.
    """
    positional: list[str] = []
    options: dict[str, list[str]] = {}
    pending_option = last_option = ""
    for word in words:
        name, sign, value = word.lstrip("-").partition("=")
        name, dashed = name.lower(), word.startswith("-") and not (last_option == "at" and name[:1].isdigit())
        name = _SHORT_OPTIONS.get(name, name) if dashed else name
        if pending_option:
            options[pending_option].append(word)
            pending_option = ""
        elif dashed or (name in (*_OPTIONS, "exact", "new-hosts", "prevent-dangers") and positional[1:]):
            if name in _POINT_OPTIONS and name in options:
                raise _invalid(f"--{name} is given twice", "give one point")
            options.setdefault(name, []).extend([value] if sign else [])
            pending_option, last_option = name if name in _TAKE_VALUE and not sign else "", name
        elif last_option == "at" and positional[1:]:
            options["at"].append(word)
        else:
            positional.append(word)
    if pending_option:
        raise _invalid(f"{pending_option} needs a value", "/holdfast help")
    return positional, options


def _reject_unknown_options(name: str, options: dict[str, list[str]]) -> None:
    accepted = _ACCEPTED_OPTIONS.get(name, ())
    unknown = next((option for option in options if option not in accepted), None)
    if unknown is None:
        return
    forms = [f"--{each} {each.upper()}" if each in _TAKE_VALUE else f"--{each}" for each in accepted]
    command = f"/holdfast {name}".rstrip()
    hint = f"{command} takes {', '.join(forms)}" if forms else f"{command} takes no options"
    raise _invalid(f"unknown option --{unknown[:40]}", hint)


def _split_name(words: list[str]) -> tuple[str, list[str]]:
    if not words:
        return "", []
    first = words[0].lower()
    if len(words) > 2 and (alias := _ALIASES.get((first, words[1].lower()))):
        return alias, words[2:]
    is_subcommand = len(words) > 2 and words[1].lower() in _CLI_SUBCOMMANDS.get(first, ())
    if is_subcommand or (first in _CLI_GROUPS and not (first in ("object", "rancher") and words[1:] == ["restore"])):
        command = " ".join(words)[:200]
        raise _invalid("this command is only available on the command line", f"Run it there: holdfast {command}")
    if first in COMMANDS:
        return first, words[1:]
    close_matches = get_close_matches(first, COMMANDS, n=1)
    suggested = (
        f"did you mean /holdfast {' '.join([close_matches[0], *words[1:]])}"
        if close_matches
        else "/holdfast help lists the commands"
    )
    raise _invalid(f"unknown command {words[0][:40]}", suggested)


def _arity_error(name: str, rest: list[str]) -> InvalidInputError:
    metavar = "RUN" if name == "run" else "CLUSTER"
    if not rest:
        return _invalid(f"{name} needs a {metavar.lower()}", f"/holdfast {name} {metavar}")
    if COMMANDS[name][1] == 0:
        return _invalid(f"{name or 'this'} takes no arguments", f"/holdfast {name}")
    max_count = COMMANDS[name][1]
    shown, joined = " ".join(rest[:max_count]), "-".join(rest)
    return _invalid(
        f"{name} takes {plural(max_count, 'argument')}, not {len(rest)}: {' '.join(rest)}"[:200],
        f"ids have no spaces; use /holdfast {name} {shown}, or /holdfast {name} {joined}"[:200],
    )


def _invalid(text: str, hint: str) -> InvalidInputError:
    return InvalidInputError("chat_command_invalid", text, hint=hint)
