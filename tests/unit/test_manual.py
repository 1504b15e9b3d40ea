"""The samples of the tutorial and the emergency page, and the demo's recording, show what Holdfast does today.

tests/e2e/test_tutorial.py runs the same pages on the demo's machines, and `make samples` updates them from there.
"""

import re
from html import unescape
from pathlib import Path

import pytest

from builders.manual_samples import DOCS, PAGES, README, follow_manual, matches, refreshed, samples_of
from builders.page_reader import shared_pages
from builders.services import START
from builders.simulated_shell import simulated_shell
from holdfast_emulator.demo import shell
from holdfast_emulator.stack import StackInfo

OUTPUT = """\
run      demo-20270102T030405Z-m-0a1b2c
started  2027-01-02 03:04:05Z (manual)

status   succeeded in 1 min 02 s, phase Finished
quorum: 2 of 3 voters healthy
"""


def test_the_commands_of_the_tutorial_and_the_emergency_page_print_their_samples(tmp_path: Path) -> None:
    with simulated_shell(tmp_path) as run:
        differences = follow_manual(run, is_simulated=True)
    assert not differences, "\n".join((*differences, "if the output is right, run: make samples"))


def test_the_recording_shows_the_demos_plan_and_ends_on_its_result() -> None:
    screen = unescape(re.sub(r"<[^>]*>", "", (DOCS / "demo.svg").read_text())).strip()
    assert "\n$ make demo\n" in screen
    assert {"restores", "lost", "stops"} <= set(re.findall(r"^   ([a-z]+)  ", screen, re.MULTILINE))
    assert screen.splitlines()[-1].startswith("The cluster is back")


def test_the_pages_rehearse_every_disaster_and_show_output_for_every_command() -> None:
    samples = [each for page in PAGES for each in samples_of(page.read_text())]
    kinds = re.findall(r"^(\w+)\)$", Path(shell.__file__).with_name("disaster.sh").read_text(), re.MULTILINE)
    assert {each.command for each in samples if not each.command.startswith("holdfast ")} == {
        f"disaster {kind}" for kind in kinds
    }
    shown = [each for each in samples if each.command.startswith("holdfast ")]
    assert [each.command for each in shown if set(each.lines or ()) <= {"..."}] == []


def test_no_sample_shows_the_duration_of_a_simulated_run() -> None:
    """In memory a restore takes seconds, which would make a real one look stuck. `make samples` uses real nodes."""
    samples = (each for page in (*PAGES, README) for each in samples_of(page.read_text()))
    text = "\n".join(line for each in samples if "backup run" not in each.command for line in each.lines or ())
    assert re.findall(r"^status +succeeded in \d(?:\.\d+)? s\b.*", text, re.MULTILINE) == []


def links_of(page: Path) -> list[Path]:
    """Return the pages of the manual that a page links to."""
    targets = ((page.parent / each).resolve() for each in re.findall(r"\]\(([\w./-]+\.md)", page.read_text()))
    return [each for each in targets if each.is_relative_to(DOCS)]


def test_the_front_page_has_at_most_fourteen_entries() -> None:
    assert 0 < len(re.findall(r"^[|-] .*\]\(", (DOCS / "README.md").read_text(), re.MULTILINE)) <= 14


def test_every_page_is_at_most_two_links_from_the_front_page() -> None:
    entries = links_of(DOCS / "README.md")
    reached = {*entries, *(page for entry in entries for page in links_of(entry))}
    assert set(DOCS.rglob("*.md")) - reached == {DOCS / "README.md"}


def test_a_shared_page_says_so_where_a_command_or_policy_is_only_for_aws() -> None:
    """The paragraph or its heading has to. The steps of updates from releases without data folders need not."""
    only_aws = re.compile(r"\baws [a-z]|`[A-Z]\w+(Policy|Alarm|Role)`|stack parameter|holdfast (doctor|deploy|outputs)")
    unmarked = [
        f"{page}: {found[0]}"
        for page in shared_pages()
        if "update" not in page
        for heading, *paragraphs in (
            re.split(r"\n\n(?! {4})", each) for each in (DOCS / page).read_text().split("\n## ")
        )
        for each in paragraphs
        if (found := only_aws.search(each)) and not re.search("AWS|EKS|S3|Systems Manager", heading + each)
    ]
    assert unmarked == []


def test_the_demos_shell_reaches_no_other_installation(tmp_path: Path) -> None:
    stack = StackInfo(stack_id="1", pid=1, port=4566, started_at=START, iam="record", outputs={})
    other = {"AWS_PROFILE": "prod", "AWS_SESSION_TOKEN": "t", "HOLDFAST_CONTEXT": "prod", "HOLDFAST_STACK": "prod"}
    other |= {"HOLDFAST_DATA": "/var/lib/holdfast"}
    environment = shell.shell_environment(other | {"TERM": "xterm"}, stack, tmp_path)
    assert environment.keys().isdisjoint(other)
    assert environment.items() >= (stack.environment | {"TERM": "xterm"}).items()


@pytest.mark.parametrize(
    ("sample", "is_match"),
    [
        (["run demo-20261120T154300Z-m-1a2b3c", "started 2026-11-20 15:43:00Z (manual)", "..."], True),
        (["...", "status succeeded in 2.5 s, phase Finished", "...", "quorum: 2 of 3 ..."], True),
        (["...", "status failed in 2.5 s, phase Finished", "..."], False),
        (["...", "quorum: 3 of 3 voters healthy"], False),
        (["...", "status succeeded in 2.5 s, phase Finished"], False),
        (["...", "quorum: ...", "...", "status ...", "..."], False),
    ],
)
def test_a_sample_may_differ_only_in_ids_times_and_what_it_omits(sample: list[str], is_match: bool) -> None:
    assert matches(sample, OUTPUT) == is_match


def test_an_updated_sample_has_the_new_lines_and_omits_what_the_old_one_did() -> None:
    old = ["status succeeded after 2.5 s, phase Finished", "...", "quorum: 3 of 3 voters ...", "a line that is gone"]
    new = ["...", "status   succeeded in 1 min 02 s, phase Finished", "...", "quorum: 2 of 3 voters ..."]
    assert refreshed(old, OUTPUT) == new
