"""Headless Chromium, and axe-core to check a page's accessibility. `make page-test` installs both."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, sync_playwright

AXE = Path(__file__).resolve().parents[2] / ".tools/page/node_modules/axe-core/axe.min.js"
# Without these flags, Chromium contacts its vendor's servers at every start.
_FLAGS = (
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)


@contextmanager
def chromium() -> Iterator[Browser]:
    """Start Chromium with a temporary profile."""
    path = shutil.which("chromium")
    if path is None or not AXE.exists():
        pytest.fail("chromium or axe-core is missing: run `make page-test` to install them")
    with sync_playwright() as playwright:
        # Chromium's sandbox does not start as root.
        browser = playwright.chromium.launch(executable_path=path, args=_FLAGS, chromium_sandbox=os.geteuid() != 0)
        yield browser
        browser.close()


def accessibility_violations(page: Page) -> list[str]:
    """Return each accessibility violation that axe-core finds, with the affected element."""
    page.evaluate(AXE.read_text())
    results: dict[str, Any] = page.evaluate("axe.run({resultTypes: ['violations']})")
    return [
        f"{each['impact']} {each['id']}: {node['html'][:200]}"
        for each in results["violations"]
        for node in each["nodes"]
    ]
