#!/usr/bin/env python3
"""Takes the README's screenshot of the web console, docs/recording/console.png.

Needs ipamd and chromium on the PATH, the Python packages playwright and pillow, and PYTHONPATH=cluster-tests/python.
"""

import io
import shutil
from pathlib import Path

from launcher import Dev
from PIL import Image
from playwright.sync_api import expect, sync_playwright

ROUTE = "#/acme-corp/pools/eu-west?select=10.20.132.0/22"


def screenshot(url: str) -> bytes:
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(viewport={"width": 1440, "height": 900})
        page.goto(url + ROUTE)
        for text in ["Add a subnet here", "assigned to printer-2f", "3 of 3 nodes"]:
            expect(page.get_by_text(text)).to_be_visible(timeout=20_000)
        image: bytes = page.screenshot()
        return image


def main() -> None:
    with Dev(port=7400) as dev:
        image = Image.open(io.BytesIO(screenshot(f"{dev.urls[1]}/ui/")))
    # A palette makes the file a third of the size.
    small = image.convert("RGB").quantize(256, Image.Quantize.MAXCOVERAGE, dither=Image.Dither.NONE)
    small.save(Path(__file__).with_suffix(".png"), optimize=True)


if __name__ == "__main__":
    main()
