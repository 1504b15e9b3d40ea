"""The fleet page in a real browser: several screen sizes, light and dark, keyboard use and printing."""

import re
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, ViewportSize, expect

from builders.browser import accessibility_violations, chromium
from builders.fleet_history import NOW, fleet
from holdfast.fleet.pages.fleet import fleet_page
from holdfast.fleet.status.report import fleet_report
from holdfast.models.plan import warn
from holdfast.models.report import FleetReport

DESKTOP, PHONE = ViewportSize(width=1280, height=900), ViewportSize(width=360, height=740)
# Just wide enough for the table.
TABLET = ViewportSize(width=1030, height=740)


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with chromium() as started:
        yield started


@pytest.fixture(scope="module")
def report() -> FleetReport:
    """A fleet report whose last cluster has the longest allowed id."""
    original = fleet_report(fleet(3))
    last = original.clusters[-1]
    status = last.status.model_copy(update={"cluster_id": "payments-".ljust(48, "x")})
    return original.model_copy(
        update={"clusters": (*original.clusters[:-1], last.model_copy(update={"status": status}))}
    )


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    """A page that fails the test on any console message, such as a script error or a blocked resource."""
    errors: list[str] = []
    with browser.new_context(viewport=DESKTOP) as context:
        tab = context.new_page()
        tab.on("console", lambda message: errors.append(message.text))
        tab.on("pageerror", lambda error: errors.append(str(error)))
        tab.clock.set_fixed_time(NOW)
        yield tab
    assert errors == []


def show(page: Page, report: FleetReport, folder: Path) -> None:
    """Open the page from a file, as a user would."""
    file = folder / "fleet.html"
    file.write_text(fleet_page(report), encoding="utf-8")
    page.goto(file.as_uri())


# Each layout in both schemes: a tablet shows the same table as a desktop.
@pytest.mark.parametrize(
    ("screen", "scheme"),
    [(DESKTOP, "dark"), (TABLET, "light"), (PHONE, "light"), (PHONE, "dark")],
    ids=["desktop-dark", "tablet-light", "phone-light", "phone-dark"],
)
def test_page_is_accessible_and_nothing_is_cut_off(
    page: Page, report: FleetReport, tmp_path: Path, screen: ViewportSize, scheme: str
) -> None:
    page.set_viewport_size(screen)
    page.emulate_media(color_scheme="dark" if scheme == "dark" else "light")
    show(page, report, tmp_path)
    expect(page.get_by_role("heading", level=1)).to_have_text(re.compile(r"^6 clusters: \d need attention$"))
    assert accessibility_violations(page) == []
    assert page.evaluate("document.documentElement.scrollWidth") == screen["width"]
    # A narrow screen shows blocks, but screen readers must still see a table.
    assert page.get_by_role("table").first.get_by_role("row").count() == 1 + len(report.clusters)


def test_keyboard_navigates_from_a_row_to_its_cluster(page: Page, report: FleetReport, tmp_path: Path) -> None:
    show(page, report, tmp_path)
    figures = page.locator("#cluster-prod-2").get_by_text("Size of the database")
    expect(figures).to_be_hidden()
    page.get_by_role("link", name="prod-2").focus()
    page.keyboard.press("Enter")
    expect(figures).to_be_in_viewport()


def test_filter_shows_only_matching_clusters(page: Page, report: FleetReport, tmp_path: Path) -> None:
    show(page, report, tmp_path)
    page.get_by_label("Show only").fill(" STALE")
    expect(page.get_by_role("rowheader").filter(visible=True)).to_have_text(["late-1"])
    expect(page.get_by_role("status")).to_have_text("1 of 6")


def test_outdated_page_shows_its_age(page: Page, report: FleetReport, tmp_path: Path) -> None:
    show(page, report, tmp_path)
    expect(page.locator("#old")).to_be_hidden()
    page.clock.set_fixed_time(NOW + timedelta(days=3))
    page.reload()
    expect(page.locator("#old")).to_contain_text("This page is 3 days old")


def test_user_supplied_text_is_escaped(page: Page, report: FleetReport, tmp_path: Path) -> None:
    hostile = "</script><script>document.title = 'obeyed'</script><img src=x onerror=\"document.title = 'obeyed'\">"
    (worst, *others) = report.clusters
    status = worst.status.model_copy(
        update={"cluster_id": "<script>", "findings": (warn("told", f"{hostile} <!channel> \u202egnp.exe", hostile),)}
    )
    clusters = (worst.model_copy(update={"status": status}), *others)
    show(page, report.model_copy(update={"clusters": clusters}), tmp_path)
    expect(page).to_have_title(re.compile(r"^6 clusters: \d need attention - Holdfast$"))
    expect(page.get_by_role("rowheader").first).to_have_text("<script>")
    expect(page.locator(".findings").first).to_contain_text(f"{hostile} <!channel> \N{REPLACEMENT CHARACTER}gnp.exe")


def test_print_view_shows_the_table_and_the_expanded_clusters(page: Page, report: FleetReport, tmp_path: Path) -> None:
    show(page, report, tmp_path)
    page.emulate_media(media="print", color_scheme="dark")
    expect(page.locator("#cluster-late-1")).to_be_visible()
    expect(page.locator("#cluster-prod-2")).to_be_hidden()
    expect(page.get_by_label("Show only")).to_be_hidden()
    assert page.evaluate("getComputedStyle(document.body).backgroundColor") == "rgb(255, 255, 255)"
