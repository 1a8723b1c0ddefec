"""Runs both importers without the dialog, and reads what they have stored."""

import ipaddress
import itertools
import os
import subprocess
from pathlib import Path

serial = itertools.count(1)

# The steps of forms/import.js, without any choice but `updates`.
IMPORT = """async ({ tenant, files, updates, isDryRun }) => {
    const names = ["sheet/files", "sheet/columns", "sheet/layout", "sheet/plan", "forms/import-requests"];
    const ui = Object.assign({}, ...(await Promise.all(names.map((name) => import(`./${name}.js`)))));
    const { UnreadableFile } = await import("./sheet/zip.js");
    const grids = [];
    for (const [name, hex] of files) {
        try {
            grids.push(...(await ui.readFile(new File([Uint8Array.fromHex(hex)], name))));
        } catch (error) {
            if (error instanceof UnreadableFile) return [["unclear", error.message]];
            throw error;
        }
    }
    const sheets = ui.proposeSheets(grids, "");
    const problem = sheets.map((sheet) => ui.findProblem(sheet, sheets)).find(Boolean);
    if (problem) return [["unclear", problem.text]];
    const { rows } = await ui.planImport(sheets, { ...(await ui.readTenant(tenant)), updates });
    await ui.checkRows(tenant, rows, updates, () => true);
    if (!isDryRun && rows.every(({ state }) => state !== "unclear")) await ui.addRows(tenant, rows, () => {});
    return rows.map(({ origin, state, detail, update }) => [state, `${origin.number}: ${detail ?? update?.changes ?? ""}`]);
}"""


def console_import(page, tenant: str, files: list[Path], *, updates=False, dry_run=False) -> dict[str, list[str]]:
    """The remarks of the rows, by state. With an `unclear` row, the console imports nothing, and shows the command."""
    arguments = {"tenant": tenant, "updates": updates, "isDryRun": dry_run}
    states: dict[str, list[str]] = {}
    for state, remark in page.evaluate(IMPORT, arguments | {"files": [[it.name, it.read_bytes().hex()] for it in files]}):
        states.setdefault(state, []).append(remark)
    return states


def ipamctl_import(cluster, tenant: str, files: list[Path]) -> subprocess.CompletedProcess[str]:
    credentials = {"IPAMCTL_CA_FILE": f"{cluster.secrets}/ca.crt", "IPAMCTL_TOKEN_FILE": f"{cluster.secrets}/admin.token"}
    command = ["ipamctl", "--endpoint", cluster.urls[1], "--tenant", tenant, "import", *files]
    return subprocess.run(command, env=os.environ | credentials, stdin=subprocess.DEVNULL, capture_output=True, text=True)


def new_tenant(cluster, pools=()) -> str:
    name = cluster.request("POST", "tenants", {"name": f"import-{next(serial)}"})["name"]
    for pool in pools:
        cluster.request("POST", f"tenants/{name}/pools", pool)
    return name


def items(cluster, tenant: str, path: str) -> list[dict]:
    url = f"tenants/{tenant}/{path}{'&' if '?' in path else '?'}limit=1000"
    pages = [cluster.request("GET", url)]
    while token := pages[-1].get("nextPageToken"):
        pages.append(cluster.request("GET", f"{url}&pageToken={token}"))
    return [item for page in pages for item in page["items"]]


def stored(cluster, tenant: str) -> dict[str, dict]:
    """Every pool and claim with all its fields, and every block that is not free with its kind."""
    status = "allocatedCIDR", "pool", "cidrs", "space", "capacity", "vlan", "vlanDomain"
    objects = {
        f"{kind} {it['name']}": it | {"status": {field: it["status"].get(field) for field in status}}
        for kind in ["pools", "claims"]
        for it in items(cluster, tenant, kind)
    }
    fields = "space", "pool", "purpose", "phase", "claim", "child", "reservedAs", "reason"
    blocks: dict[str, list] = {}
    for it in items(cluster, tenant, "allocations"):
        network = ipaddress.ip_network(it["cidr"])
        blocks.setdefault(str([network.version, *map(it.get, fields)]), []).append(network)
    # A range stays divided into blocks after a host has left it.
    for kind, networks in blocks.items():
        objects[kind] = {"blocks": list(ipaddress.collapse_addresses(networks))}
    return objects


def differences(one: dict[str, dict], other: dict[str, dict]) -> list[str]:
    return [
        f"{name}: {field}: {one.get(name, {}).get(field)} != {other.get(name, {}).get(field)}"
        for name in sorted(one.keys() | other.keys())
        for field in sorted(one.get(name, {}).keys() | other.get(name, {}).keys())
        if one.get(name, {}).get(field) != other.get(name, {}).get(field)
    ]
