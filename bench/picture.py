"""Save the `holdfast report` page, down to its legend, as docs/fleet.png. Run with `make picture`."""

import tempfile
from pathlib import Path

from builders.browser import chromium
from builders.fleet_history import NOW, fleet
from holdfast.fleet.pages.fleet import fleet_page
from holdfast.fleet.status.report import fleet_report

TARGET = Path(__file__).resolve().parents[1] / "docs" / "fleet.png"
WIDTH, MARGIN = 1350, 16  # pixels


def main() -> None:
    """Render an in-memory fleet. The names and figures in the picture are made up."""
    with tempfile.TemporaryDirectory() as folder, chromium() as browser:
        file = Path(folder) / "fleet.html"
        file.write_text(fleet_page(fleet_report(fleet(5))), encoding="utf-8")
        page = browser.new_page(viewport={"width": WIDTH, "height": 650})
        page.clock.set_fixed_time(NOW)
        page.goto(file.as_uri())
        legend = page.locator(".legend").first.bounding_box()
        if legend is None:
            raise SystemExit("the fleet page shows no legend")
        page.set_viewport_size({"width": WIDTH, "height": round(legend["y"] + legend["height"]) + MARGIN})
        page.screenshot(path=TARGET)


if __name__ == "__main__":
    main()
