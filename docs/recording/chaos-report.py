#!/usr/bin/env python3
"""Takes the README's picture of a chaos report, docs/recording/chaos-report.png.

usage: chaos-report.py REPORT, where REPORT is the report.html of the README's command.
Needs chromium on the PATH, and the Python package playwright.
"""

import shutil
import sys
from pathlib import Path

from playwright.sync_api import sync_playwright


def screenshot(report: Path) -> bytes:
    """The page from its top to the end of the timeline."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(viewport={"width": 1280, "height": 900})
        page.goto(report.resolve().as_uri())
        bottom = page.evaluate("document.querySelector('#timeline').getBoundingClientRect().bottom")
        page.set_viewport_size({"width": 1280, "height": round(bottom) + 10})
        image: bytes = page.screenshot()
        return image


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    Path(__file__).with_suffix(".png").write_bytes(screenshot(Path(sys.argv[1])))


if __name__ == "__main__":
    main()
