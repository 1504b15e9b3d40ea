"""Headless Chromium, and axe-core to check a page's accessibility. `make page-test` installs both."""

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
        pytest.skip("NOT TESTED without Chromium, and axe-core from npm: `make page-test` installs them")
    with sync_playwright() as playwright:
        # The sandbox needs user namespaces, and refuses root. The browser opens only pages that the tests wrote.
        browser = playwright.chromium.launch(executable_path=path, args=_FLAGS, chromium_sandbox=False)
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
