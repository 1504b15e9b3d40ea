"""Find the commands in a message, so that each can be printed on a line of its own.

Messages are stored, and sent to chat, as plain sentences. In them, a command follows a colon and a space, and ends its
sentence: "To continue: holdfast restore resume RUN. Nothing is lost." Its first word is one of `_PROGRAM`. Punctuation
in shell quotes belongs to the command.
"""

import re
from collections.abc import Iterator
from typing import NamedTuple

_TOOL = r"(?:holdfast|kubectl|oc) (?=[a-z-])"
# A program whose name is also the subject of sentences counts only with one of its subcommands.
_PROGRAM = (
    rf"{_TOOL}|(?:aws|crictl|etcdctl|etcdutl|gkeadm|gkectl|helm|journalctl|openssl|systemctl) (?=[a-z-])"
    r"|(?:base64|chmod|chown|cp|df|export|kill|ln|mkdir|modprobe|mv|rm|sed|ssh-keygen|sysctl|useradd) "
    r"|(?:curl|ssh) -|(?:docker|podman) (?:logs|ps|pull|start|stop|update) |kubeadm (?:certs|init|join|token) "
    r"|(?:k3s|rke|rke2) (?:cert|certificate|etcd-snapshot|secrets-encrypt) |make demo|\w+='"
)
_AFTER_COLON = re.compile(rf": +(?=(?:sudo )?(?:{_PROGRAM}))")
_AT_START = re.compile(rf"(?={_TOOL})| +(?=(?:sudo )?(?:{_PROGRAM}))")
_SHELL_WORD = re.compile(r"""(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|\S)+""")
_ENDS_CLAUSE = re.compile(r".*[^.][.,]|.*\.{3},")
_ENGLISH = re.compile("and|are|cannot|could|does|failed|has|is|not|or|the|was|were|with|would")
_NO_BREAK_SPACE = "\u00a0"


class Part(NamedTuple):
    """Prose or a command, by its position in a line."""

    start: int
    end: int
    is_command: bool = False


def split_commands(line: str) -> Iterator[Part]:
    """Yield a line's prose and commands in order. The punctuation after a command belongs to neither."""
    done = 0
    lead = _AT_START.match(line) or _AFTER_COLON.search(line)
    while lead:
        end = _command_end(line, lead.end())
        if end:
            if before := line[done : lead.end()].rstrip():
                yield Part(done, done + len(before))
            yield Part(lead.end(), end, is_command=True)
            done = len(line) - len(line[end:].lstrip(".,; "))
        lead = _AFTER_COLON.search(line, end or lead.end())
    if done < len(line) or not line:
        yield Part(done, len(line))


def as_prose(text: str) -> str:
    """Return a user's or a cluster's text so that no command is found in it, whatever sentence it becomes part of."""
    text = _AFTER_COLON.sub(f":{_NO_BREAK_SPACE}", text)
    if _AFTER_COLON.match(f": {text}"):
        return text.lstrip().replace(" ", _NO_BREAK_SPACE, 1).replace("='", "=\u2019", 1)
    return text


def _command_end(line: str, start: int) -> int:
    """Return where the command at `start` ends, or 0 if the words there are a sentence about a program."""
    end, last_semicolon, previous = start, 0, ""
    for match in _SHELL_WORD.finditer(line, start):
        word = match[0]
        if word.startswith("("):
            return end
        if word.endswith(":") or (_ENGLISH.fullmatch(word) and not previous.startswith("-")):
            return last_semicolon
        if _ENDS_CLAUSE.fullmatch(word):
            return match.end() - 1
        end, previous = match.end(), word
        if word.endswith(";"):
            last_semicolon = end - 1
    return end
