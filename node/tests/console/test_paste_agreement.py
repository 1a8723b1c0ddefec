"""For any table, the console stores what `ipamctl import` stores, or refuses it and points to that command.

Each table in tables/ goes through both, into two equal tenants. PASTE_SEEDS=1-200 runs more random tables.
"""

import csv
import itertools
import json
import os
import re
import shlex
import subprocess
from pathlib import Path
from random import Random

import pytest
import random_tables
from playwright.sync_api import expect
from steps import navigate, press

TABLES = Path(__file__).parent / "tables"
ROOT = Path(__file__).parents[3]
DIALOGS = {"hosts": "Paste hosts", "subnets": "Add subnets"}
SUBNET = {"parent": "site", "usableOnly": True, "gateway": "first"}
POOLS = [
    {"name": "site", "cidrs": ["10.1.0.0/16"]},
    {"name": "office", "cidr": "10.1.0.0/24", **SUBNET},
    {"name": "servers", "cidr": "10.1.1.0/24", "dhcpRanges": ["10.1.1.200-10.1.1.220"], **SUBNET},
    {"name": "lab", "cidr": "10.1.2.0/25", "parent": "site"},
    {"name": "six", "cidrs": ["2001:db8:1::/64"], "defaultPrefixLength": 128},
]
CLAIMS = {"printer": "10.1.2.10", "scanner": "10.1.2.20", "fax": "10.1.2.30"}
serial = itertools.count(1)


class Refusal(AssertionError):
    """The console does not take the table."""


class Comparison:
    def __init__(self, cluster, page, directory):
        self.cluster, self.page, self.report = cluster, page, directory / "report.csv"

    def new_tenant(self):
        name = f"paste{next(serial)}"
        self.cluster.request("POST", "tenants", {"name": name})
        for pool in POOLS:
            self.cluster.request("POST", f"tenants/{name}/pools", pool)
        claims = [{"createClaim": {"name": claim, "pool": "lab", "cidr": cidr}} for claim, cidr in CLAIMS.items()]
        self.cluster.request("POST", f"tenants/{name}/batch", {"atomic": True, "operations": claims})
        return name

    def stored(self, tenant):
        """Every field that a request can set, and the addresses."""
        objects = set()
        for kind in "pools", "claims":
            for item in self.cluster.request("GET", f"tenants/{tenant}/{kind}?limit=1000")["items"]:
                status = {key: item["status"].get(key) for key in ("allocatedCIDR", "cidrs", "pool", "subnet", "gateway")}
                objects.add(json.dumps(item | {"status": status, "tenant": None}))
        return objects

    def preview(self, kind, file, tenant):
        navigate(self.page, f"{tenant}/pools/site")
        expect(self.page.locator(f'main a[href^="#/{tenant}/pools/office"]').first).to_be_attached()
        press(self.page, DIALOGS[kind])
        dialog = self.page.get_by_role("dialog")
        dialog.locator("[type=file]").set_input_files(file)
        expect(dialog.get_by_role("status")).to_contain_text(re.compile("dry run|ipamctl import"))
        return dialog

    def paste(self, kind, file, tenant):
        """Returns the numbers of the skipped rows, the flags that the dialog shows, and whether it asks for headings."""
        dialog = self.preview(kind, file, tenant)
        try:
            status = dialog.get_by_role("status")
            if "ipamctl import" in status.inner_text():
                raise Refusal(status.inner_text())
            command = shlex.split(dialog.locator(".command code").text_content())
            needs_headings = '"column 1"' in dialog.locator(".command").text_content()
            if "to add" in status.inner_text():
                dialog.get_by_role("button", name=re.compile(r"^Add \d")).click()
                expect(status).to_contain_text("added")
            results = dialog.locator("tbody td:first-child").all_text_contents()
        finally:
            self.page.keyboard.press("Escape")
        skipped = {int(result.removesuffix("Skipped")) for result in results if result.endswith("Skipped")}
        return skipped, [word for pair in itertools.pairwise(command) if pair[0] == "--column" for word in pair], needs_headings

    def run_import(self, file, tenant, flags):
        """Returns the numbers of the skipped rows."""
        secrets = self.cluster.secrets
        login = ["--endpoint", self.cluster.urls[1], "--ca-file", secrets / "ca.crt", "--token-file", secrets / "admin.token"]
        command = ["ipamctl", "-t", tenant, "import", file, "--report", self.report, *flags, *login]
        done = subprocess.run(command, capture_output=True, text=True)
        assert "nothing was changed" not in done.stderr and "ROWS" in done.stdout, done.stderr
        with self.report.open(encoding="utf-8-sig") as report:
            return {int(row["line"]) for row in csv.DictReader(report) if row["outcome"] == "skipped" and not row["code"]}

    def assert_agreement(self, kind, file):
        pasted = self.new_tenant()
        skipped, flags, needs_headings = self.paste(kind, file, pasted)
        imported = self.new_tenant()
        # Only columns without a heading, and blocks that the import would claim, need a flag.
        assert all(re.match(r"column \d+=|CIDR=network", flag) for flag in flags[1::2])
        lines = file.read_text(errors="replace").splitlines()
        if needs_headings:
            separator = max("\t;,", key=lambda it: sum(it in line for line in lines))
            width = max(map(len, csv.reader(lines, delimiter=separator)))
            file = self.report.with_name("table.csv")
            file.write_text("\n".join([separator.join(f"column {n + 1}" for n in range(width)), *lines]))
        skipped_by_import = {line - needs_headings for line in self.run_import(file, imported, flags)}
        console, command = self.stored(pasted), self.stored(imported)
        assert not console ^ command, f"console: {sorted(console - command)}\nimport: {sorted(command - console)}"
        # The console also lists titles and repeated headings.
        assert skipped_by_import == {
            row for row in skipped if row in skipped_by_import or re.search(r"\d[.:]+\d", lines[row - 1])
        }


@pytest.fixture
def comparison(cluster, visit, tenant, tmp_path):
    return Comparison(cluster, visit(tenant), tmp_path)


def assert_all_agree(comparison, tables, tolerated=()):
    assert tables, "no table is selected"
    failures = []
    for kind, file in tables:
        try:
            comparison.assert_agreement(kind, file)
        except tolerated:
            pass
        except AssertionError as error:
            failures.append(f"{file}:\n{file.read_text(errors='replace')}\n{error}")
    assert not failures, "\n\n".join(failures)


def test_ordinary_tables_are_stored_as_the_import_stores_them(comparison):
    assert_all_agree(comparison, [(kind, file) for kind in DIALOGS for file in sorted((TABLES / kind).iterdir())])


@pytest.mark.parametrize("odd_cells", [0, 1])
def test_random_tables_agree_and_only_odd_ones_are_refused(comparison, tmp_path, odd_cells):
    first, last = map(int, os.environ.get("PASTE_SEEDS", "1-4").split("-"))
    tables = []
    for seed in range(first, last + 1):
        kind = "hosts" if seed % 3 else "subnets"
        file = tmp_path / f"seed-{seed}.csv"
        file.write_text(getattr(random_tables, kind)(Random(seed), odd_cells), newline="")
        tables.append((kind, file))
    assert_all_agree(comparison, tables, Refusal if odd_cells else ())


def test_other_tables_are_refused_with_a_pointer_to_the_import(comparison):
    tenant = comparison.new_tenant()
    for kind in DIALOGS:
        for file in sorted((TABLES / f"{kind}-refused").iterdir()):
            dialog = comparison.preview(kind, file, tenant)
            expect(dialog.get_by_role("status"), file.name).to_contain_text("ipamctl import", timeout=1000)
            expect(dialog.get_by_role("button", name=re.compile("^Add "))).to_be_disabled()
            press(dialog, "Cancel")


@pytest.mark.smoke
def test_the_console_has_the_word_lists_of_the_import():
    def lists(text):
        return set(re.findall(r'"([^\W_A-Z]+(?: [^\W_A-Z]+){3,})"', text))

    console = lists("".join((ROOT / f"node/ui/forms/paste-{part}.js").read_text() for part in ("words", "names")))
    importer = "".join(file.read_text() for file in (ROOT / "ctl/import/src").rglob("*.rs"))
    assert len(console) > 15 and console <= lists(importer)
    for table in "KNOWN_HEADINGS", "LABEL_SYNONYMS":
        assert lists(re.search(rf"const {table}\b.*?\n\];", importer, re.S)[0]) <= console
