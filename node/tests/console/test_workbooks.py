"""Uploading workbooks. calamine, the reader of `ipamctl import`, is the reference for their cells."""

import datetime
import io
import json
import re
import struct
import zipfile
from pathlib import Path

import openpyxl
import pytest
import xlsxwriter
from playwright.sync_api import Page, expect
from python_calamine import CalamineWorkbook, SheetTypeEnum
from steps import press
from test_paste import add, claims, expect_status, open_import, pools, upload

ROOT = Path(__file__).parents[3]
SAMPLES = {file.name: file for file in ROOT.glob("*/tests/**/*.xlsx")}
SHEET = "xl/worksheets/sheet1.xml"
PLAN = {
    "Sites": [
        ["Name", "Prefix", "VRF"],
        ["Berlin", "10.1.0.0/16", "corp"],
        ["Paris", "10.2.0.0/16", "corp"],
    ],
    "Subnets": [
        ["Name", "Prefix", "VRF", "Site", "VLAN", "Gateway", "DHCP range", "DNS", "Description"],
        ["office", "10.1.0.0/24", "corp", "Berlin", 10, "10.1.0.254", "10.1.0.100-10.1.0.199", "10.1.0.53", "2nd floor"],
        ["servers", "10.1.255.0/24", "corp", "Berlin", 20],
        ["guests", "10.1.0.0/24", "guest"],
    ],
    "Hosts": [
        ["Hostname", "IP Address", "VRF", "MAC", "Rack"],
        ["core-1", "10.1.0.254", "corp", None, "R1"],
        ["core-1", "10.1.255.1", "corp", None, "R1"],
        ["printer", "10.1.0.150", "corp", "02-00-5E-10-00-01", 7],
        ["<b>kiosk", "10.1.0.150/24", "guest"],
    ],
}
EVERYTHING = "1 site, 4 subnets and 4 hosts"
READ_CELLS = """async (bytes) => {
    const grids = await (await import("./sheet/xlsx.js")).readWorkbook(Uint8Array.fromHex(bytes).buffer);
    return JSON.stringify(grids.map(({ name, rows }) => [name, rows]));
}"""


def workbook(sheets: dict[str, list[list]]) -> bytes:
    book, file = openpyxl.Workbook(write_only=True), io.BytesIO()
    for name, rows in sheets.items():
        sheet = book.create_sheet(name)
        for row in rows:
            sheet.append(row)
    book.save(file)
    return file.getvalue()


def unusual_cells(**options: bool) -> bytes:
    file = io.BytesIO()
    with xlsxwriter.Workbook(file, options) as book:
        book.add_worksheet("empty")
        sheet = book.add_worksheet("R&D <ü>")
        sheet.hide()
        sheet.write_row("Z3", [" a\r\nb ", "_x000D_", "😀 & <i>", True, 0, -1.5, 10001002003, None, "007"])
        sheet.write_rich_string("A4", "10.0.", book.add_format({"bold": True}), "0.1")
        sheet.write_formula("B4", '=A4&"/24"', None, "10.0.0.1/24")
        for column, code in enumerate([14, "dd.mm.yyyy hh:mm", '0 "days"', "[Red]0.0", "0.00E+00", "@"]):
            sheet.write(900, column, 45000.5, book.add_format({"num_format": code}))
    return file.getvalue()


def with_first_sheet(xml: bytes, compression: int = zipfile.ZIP_DEFLATED) -> bytes:
    """The sheet is the last file of the archive."""
    file = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(workbook(PLAN))) as source, zipfile.ZipFile(file, "w", compression) as target:
        for name in sorted(source.namelist(), key=SHEET.__eq__):
            target.writestr(name, xml if name == SHEET else source.read(name))
    return file.getvalue()


def cells_in_calamine(content: bytes) -> dict[tuple, str]:
    """As ctl/import/src/read/input/workbook.rs writes them."""

    def text(value: object) -> str:
        if isinstance(value, datetime.date):
            return value.strftime("%Y-%m-%d")
        return value.strip() if isinstance(value, str) else str(value).lower().removesuffix(".0")

    book = CalamineWorkbook.from_filelike(io.BytesIO(content))
    cells = {
        (sheet.name, number, column): text(value)
        for sheet in book.sheets_metadata
        if sheet.typ == SheetTypeEnum.WorkSheet
        for number, row in enumerate(book.get_sheet_by_name(sheet.name, load_merged_cells=False).to_python(False), 1)
        for column, value in enumerate(row)
        if text(value)
    }
    for name in {name for name, _, _ in cells}:
        for (top, column), (bottom, _) in book.get_sheet_by_name(name, load_merged_cells=True).merged_cell_ranges or []:
            rows = {number for sheet, number, _ in cells if sheet == name and top < number <= bottom + 1}
            cells |= {(name, number, column): cells[name, top + 1, column] for number in rows if (name, top + 1, column) in cells}
    return cells


def cells_in_console(page: Page, content: bytes) -> dict[tuple, str]:
    """Without errors such as #REF!, which calamine's Python binding leaves out."""
    return {
        (name, row["number"], column): text
        for name, rows in json.loads(page.evaluate(READ_CELLS, content.hex()))
        for row in rows
        for column, text in enumerate(row["cells"])
        if text and not re.fullmatch(r"#N/A|#[A-Z/0]+[!?]", text)
    }


@pytest.fixture
def empty(cluster, tenant) -> str:
    return cluster.request("POST", "tenants", {"name": f"{tenant}-empty"})["name"]


def preview_plan(page: Page):
    dialog = open_import(page)
    upload(dialog, "plan.xlsx", workbook(PLAN))
    expect(dialog.get_by_role("region", name="Hosts")).to_contain_text("<b>kiosk")
    press(dialog, "Preview")
    expect(dialog.get_by_role("region", name="Hosts")).to_be_hidden()
    dialog.get_by_label("Record a host at the gateway").check()
    return dialog


@pytest.mark.smoke
def test_a_workbook_of_three_sheets_fills_an_empty_tenant(visit, cluster, empty):
    dialog = preview_plan(visit(empty, "operator"))
    dialog.get_by_label("Also import DNS").check()
    expect(dialog).to_contain_text("Name servers 10.1.0.53")
    expect_status(dialog, "9 to add.")
    assert not pools(cluster, empty)
    add(dialog, EVERYTHING)
    stored, hosts = pools(cluster, empty), claims(cluster, empty)
    office = stored["office"]
    assert (office["parent"], office["status"]["space"], office["gateway"]) == ("Berlin", "corp", "10.1.0.254")
    assert (office["dhcpRanges"], office["dns"]["nameservers"]) == (["10.1.0.100-10.1.0.199"], ["10.1.0.53"])
    assert hosts["core-1-10.1.0.254"]["router"]
    assert hosts["printer"]["labels"] == {"rack": "7", "mac": "02:00:5e:10:00:01"}
    assert (hosts["b-kiosk"]["status"]["pool"], hosts["printer"]["status"]["vlan"]) == ("guests", 10)
    press(dialog, "Back")
    press(dialog, "Preview")
    expect_status(dialog, "9 unchanged.")


def test_an_import_continues_after_a_lost_answer(visit, empty):
    dialog = preview_plan(visit(empty, "operator"))
    dialog.page.route("**/pools", lambda route: (route.fetch(), route.abort()), times=1)
    press(dialog, f"Add {EVERYTHING}")
    expect_status(dialog, "8 to add, 1 unknown.")
    press(dialog, "Try again")
    expect_status(dialog, "9 added.")


def test_the_cells_of_every_sample_equal_those_of_calamine(visit, tenant):
    page = visit(tenant)
    assert len(SAMPLES) >= 6
    prefixed = b'<x:worksheet xmlns:x="x"><x:sheetData><x:row/><x:row><x:c/><x:c><x:v>1</x:v></x:c></x:row></x:sheetData>'
    books = {name: file.read_bytes() for name, file in SAMPLES.items()} | {
        "openpyxl": workbook(PLAN),
        "shared strings": unusual_cells(),
        "inline strings, dates from 1904": unusual_cells(constant_memory=True, date_1904=True),
        "prefixes, no references, not compressed": with_first_sheet(prefixed + b"</x:worksheet>", zipfile.ZIP_STORED),
    }
    for name, content in books.items():
        assert cells_in_console(page, content) == cells_in_calamine(content), name


def test_other_layouts_and_files_get_the_command(visit, empty):
    large = with_first_sheet(b"<worksheet>" + b" " * (17 << 20) + b"</worksheet>")
    understated = bytearray(large)
    struct.pack_into("<I", understated, large.rindex(b"PK\1\2") + 24, 1000)
    dialog = open_import(visit(empty, "operator"))
    cases = [
        (workbook({"titled": [["10.1.0.0/24 - Office"], ["IP", "Name"], ["10.1.0.5", "web"]]}), "an address in a title"),
        (SAMPLES["formula-without-result.xlsx"].read_bytes(), "has no result"),
        (workbook({"wide": [["x"] * 101]}), "more than 100 columns"),
        (SAMPLES["plan.xlsx"].with_suffix(".xls").read_bytes(), "is an .xls workbook"),
        (SAMPLES["plan.xlsx"].with_suffix(".ods").read_bytes(), "is not an .xlsx workbook"),
        (b"x" * (5 << 20), "larger than 4 MiB"),
        (large, "larger than 16 MiB when unpacked"),
        (bytes(understated), "is damaged"),
        (workbook(PLAN)[:-100], "is damaged"),
        (with_first_sheet(b"<worksheet/>", zipfile.ZIP_STORED).replace(b"<worksheet/>", b"<workshoot/>"), "is damaged"),
        (with_first_sheet(b'<!DOCTYPE worksheet [<!ENTITY a "b">]><worksheet/>'), "is damaged"),
        (b"", "is empty"),
    ]
    for number, (content, message) in enumerate(cases):
        upload(dialog, f"plan {number}.xlsx", content)
        expect(dialog.locator(".command")).to_contain_text(f"ipamctl -t {empty} import 'plan {number}.xlsx' --dry-run")
        expect_status(dialog, message)
        expect(dialog.get_by_role("button", name="Preview")).to_be_disabled()
    upload(dialog, "errors.xlsx", workbook({"errors": [["IP", "Name"], ["10.1.0.5", "#REF!"]]}))
    press(dialog, "Preview")
    expect_status(dialog, re.compile("#.*unclear"))


def test_a_sheet_that_is_left_out_is_named(visit, empty):
    dialog = open_import(visit(empty, "operator"))
    upload(dialog, "plan.xlsx", workbook(PLAN | {"Old": [["IP", "Name"], [5, "web"]]}))
    expect_status(dialog, "Old: Choose what IP means.")
    dialog.get_by_label("Import Old", exact=True).uncheck()
    press(dialog, "Preview")
    expect_status(dialog, "8 to add, 1 skipped.")
    expect(dialog).to_contain_text("Not imported: DNS in Subnets; the sheet Old.")


def test_a_merged_cell_applies_to_its_rows_and_a_number_stops_only_its_own(visit, cluster, empty):
    file = io.BytesIO()
    with xlsxwriter.Workbook(file) as book:
        sheet = book.add_worksheet("Plan")
        sheet.write_row("A1", ["Site", "IP", "Name", "Note"])
        sheet.merge_range("A2:A4", "Berlin")
        for row, cells in enumerate([["10.1.0.5/24", "a", "5 EURO"], ["10.1.0.6/24", "b"], [10001000007, "c"]], 1):
            sheet.write_row(row, 1, cells)
    escaped = io.BytesIO()
    with zipfile.ZipFile(file) as source, zipfile.ZipFile(escaped, "w") as target:
        for name in source.namelist():
            target.writestr(name, source.read(name).replace(b"EURO", b"_x20AC_"))
    dialog = open_import(visit(empty, "operator"))
    upload(dialog, "plan.xlsx", escaped.getvalue())
    press(dialog, "Preview")
    expect_status(dialog, 'Row 4 of Plan: "10001000007" is not an address')
    expect(dialog.locator(".command")).to_contain_text(f"ipamctl -t {empty} import plan.xlsx --dry-run")
    dialog.get_by_label("Leave out the unclear rows").check()
    press(dialog, "Add 1 subnet and 2 hosts")
    expect_status(dialog, "3 added, 1 unclear.")
    hosts = claims(cluster, empty)
    assert (hosts["a"]["description"], hosts["b"]["labels"]) == ("5 €", {"site": "Berlin"})
