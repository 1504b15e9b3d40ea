"""Record `make demo` as a scrolling terminal in docs/demo.svg. Run with `make recording`.

The output is real, but it is sped up, pauses after the key steps, and has another path for the checkout.
"""

import os
import re
import subprocess
import sys
import textwrap
import time
from collections.abc import Iterator, Sequence
from html import escape
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TARGET = ROOT / "docs" / "demo.svg"
COLUMNS, ROWS = 120, 26
CHARACTER, LINE, EDGE = 7.8, 18, 14  # pixels: the width of a character, the height of a line, the frame
SPEEDUP = 6.0
MAX_PAUSE_S, LAST_PAUSE_S = 1.2, 12.0
# The steps whose output is worth reading: the disaster, the diagnosis with the plan, and the result.
KEY_STEPS = re.compile(r"\d+\. (Disaster|Diagnose|Start a restore|The cluster is back)")
WORDS_PER_S = 5
LABEL = re.compile(r" *[a-z]+(?: [a-z]+)? {2,}")  # of a row in a table of names and values
HEADING = re.compile(r"\$ |\d+\. ")
TIME = re.compile(r"^( *)(\d{4}-\d\d-\d\d \d\d:\d\d:\d\dZ|\d\d:\d\d:\d\d)( .*)$")

SVG = """<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}">
<title>holdfast demo</title>
<style>
text {{ fill: #d6deeb; white-space: pre; font: 13px ui-monospace, Menlo, Consolas, monospace }}
.dim {{ fill: #7f8c98 }} .head {{ fill: #7fdbca; font-weight: bold }}
#lines {{ transform: translateY({end}px) }}
@media (prefers-reduced-motion: no-preference) {{ #lines {{ animation: scroll {seconds:.1f}s step-end infinite }} }}
@keyframes scroll {{ {steps} }}
</style>
<rect width="100%" height="100%" rx="8" fill="#0b1220"/>
<clipPath id="screen"><rect x="{edge}" y="{edge}" width="{inner}" height="{screen}"/></clipPath>
<g clip-path="url(#screen)"><g id="lines">
{lines}
</g></g>
</svg>
"""


def record(command: Sequence[str]) -> Iterator[tuple[float, str]]:
    """Return each output line with its time in seconds. Fails if the command fails."""
    started = time.monotonic()
    # Activate the environment, or the demo would print instructions containing a local path.
    path = f"{Path(command[0]).parent}{os.pathsep}{os.environ['PATH']}"
    environment = os.environ | {"PATH": path}
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment
    ) as process:
        for line in process.stdout or ():
            sys.stderr.write(line)
            yield time.monotonic() - started, line.rstrip().replace(str(ROOT), "/home/me/holdfast")
    if process.returncode:
        raise SystemExit(process.returncode)


def render_svg(lines: Sequence[tuple[float, str]]) -> str:
    """Return the animated SVG. The newest line is always at the bottom of the screen."""
    playback_s, previous_s, row_times, rows = 0.0, 0.0, [], []
    unread_words = 0
    for second, line in lines:
        if HEADING.match(line):
            playback_s += unread_words / WORDS_PER_S
            unread_words = 0
        if unread_words or KEY_STEPS.match(line):
            unread_words += len(line.split())
        playback_s += min((second - previous_s) / SPEEDUP, MAX_PAUSE_S)
        previous_s = second
        label = LABEL.match(line)
        indent = " " * (label.end() if label else 5)
        for part in textwrap.wrap(line, COLUMNS, subsequent_indent=indent, break_on_hyphens=False) or [""]:
            row_times.append(playback_s)
            rows.append(part)
    total_s = playback_s + LAST_PAUSE_S
    steps = [
        f"{100 * row_time / total_s:.2f}% {{ transform: translateY({_shift(row)}px) }}"
        for row, row_time in enumerate(row_times)
    ]
    inner = round((COLUMNS + 3) * CHARACTER)  # some fonts are a little wider
    return SVG.format(
        width=inner + 2 * EDGE,
        height=ROWS * LINE + 2 * EDGE,
        inner=inner,
        screen=ROWS * LINE,
        edge=EDGE,
        end=_shift(len(rows) - 1),
        seconds=total_s,
        steps=" ".join(steps),
        lines="\n".join(_line(row, text) for row, text in enumerate(rows)),
    )


def _shift(row: int) -> int:
    return (ROWS - 1 - row) * LINE


def _line(row: int, text: str) -> str:
    kind = ' class="head"' if HEADING.match(text) else ""
    timestamped = TIME.match(text)
    inner = (
        f'{timestamped[1]}<tspan class="dim">{timestamped[2]}</tspan>{escape(timestamped[3])}'
        if timestamped
        else escape(text)
    )
    return f'<text x="{EDGE}" y="{EDGE + row * LINE + 13}"{kind}>{inner}</text>'


def main() -> int:
    demo = Path(sys.executable).with_name("holdfast")
    TARGET.write_text(render_svg([(0.0, "$ make demo"), *record([str(demo), "demo", "--in-process"])]))
    return 0


if __name__ == "__main__":
    sys.exit(main())
