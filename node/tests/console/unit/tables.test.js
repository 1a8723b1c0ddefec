// What the console makes of each table in ../tables. UPDATE_EXPECT=1 rewrites tables.txt.

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { readFile } from "../../../ui/sheet/files.js";
import { plan, pool } from "./sheets.js";

const TABLES = new URL("../tables/", import.meta.url);
const EXPECTED = new URL("tables.txt", import.meta.url);
const pools = [
  pool("site", "10.1.0.0/16", undefined, { children: 3 }),
  pool("office", "10.1.0.0/24", "site"),
  { ...pool("servers", "10.1.1.0/24", "site"), dhcpRanges: ["10.1.1.200-10.1.1.220"] },
  pool("lab", "10.1.2.0/25", "site"),
  pool("six", "2001:db8:1::/64", undefined, { defaultPrefixLength: 128 }),
];

test("each table gives the expected rows, a question or the command", async () => {
  let text = "";
  for (const name of readdirSync(TABLES, { recursive: true })
    .filter((it) => it.includes("."))
    .sort()) {
    const grids = await readFile(new File([readFileSync(new URL(name, TABLES))], "table.csv"));
    text += `${[name, ...(await plan(grids, { pools })).lines].join("\n  ")}\n`;
  }
  if (process.env.UPDATE_EXPECT) writeFileSync(EXPECTED, text);
  assert.equal(text, readFileSync(EXPECTED, "utf8"));
});
