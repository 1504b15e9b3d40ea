"""Someone who types the indented commands of a page of the manual, on a data folder."""

import re
import shlex
from collections.abc import Callable, Mapping

from builders.folder_user import FolderUser
from builders.manual_samples import DOCS

# The pages that are only about an installation on AWS. All others are shared with data folders.
AWS_PAGES = (
    "install.md",
    *(f"how-to/{each}.md" for each in ("amazon-q", "console", "on-premises", "recover", "slack")),
    *(f"reference/{each}.md" for each in ("access", "api", "copies", "doctor", "iam", "metrics")),
)


def shared_pages() -> list[str]:
    """Leave out the lists of commands and errors, which have entries for both."""
    pages = {str(each.relative_to(DOCS)) for each in DOCS.rglob("*.md")}
    return sorted(pages - {*AWS_PAGES, "reference/commands.md", "reference/errors.md"})


def commands_in(text: str) -> list[str]:
    """Return the lines of the indented blocks, with continued lines joined."""
    blocks = re.findall(r"\n\n((?: {4,}\S.*\n)+)", re.sub(r"\\\n *|(?<=\|)\n {6,}", " ", text))
    return [line.strip() for block in blocks for line in block.splitlines()]


def holdfast_commands(page: str) -> list[str]:
    """Leave out those for Systems Manager, which needs AWS."""
    commands = commands_in((DOCS / page).read_text())
    return [each for each in commands if each.startswith("holdfast ") and " --ssm " not in each]


def filled_in(line: str, words: Mapping[str, str]) -> str:
    for word, value in words.items():
        line = re.sub(rf"(?<!\w){re.escape(word)}(?!\w)", value, line)
    return line


class PageReader(FolderUser):
    def follow_page(
        self,
        page: str,
        words: Mapping[str, str] | None = None,
        before: Mapping[str, Callable[[], object]] | None = None,
    ) -> str:
        """Run the page's `holdfast` commands in order, approve their plans, and return what they print.

        `words` replaces the page's examples and placeholders. `before` prepares each command that contains its key.
        """
        outputs = []
        for line in holdfast_commands(page):
            for part, prepare in (before or {}).items():
                if part in line:
                    prepare()
            outputs.append(self.at_terminal(filled_in(line, {"ID": "prod-1", **(words or {})})))
        assert outputs, f"{page} has no commands"
        return "".join(outputs)

    def at_terminal(self, line: str) -> str:
        """Run a command, which must not send its user to AWS."""
        target = re.search(r"--into (\S+)", line)
        output = self.shell(
            f"echo {target[1] if target else 'prod-1'} | script -qec {shlex.quote(line)} /dev/null", 900
        )
        assert not re.search(r"\baws [a-z]|holdfast (doctor|deploy|outputs|local)|Lambda|EventBridge", output), output
        return output
