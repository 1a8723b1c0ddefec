// The Map tab: loads the cells of the current view, and handles zooming and selection by mouse and keyboard.

/** @import {Range} from "../lib/range.js" */
/** @import {Params} from "../state/route.js" */
/** @import {Cell, Grid, Pool} from "../types.js" */

import { h, patch } from "../lib/dom.js";
import * as ip from "../lib/ip.js";
import { asPrefix, between, covers, ends, parseRange, rangeText } from "../lib/range.js";
import { sequence } from "../lib/tasks.js";
import { get, problemOf, tenantPath } from "../state/api.js";
import { parentOf } from "../state/pools.js";
import { currentRoute, go, poolHref, replace } from "../state/route.js";
import { focusInspector, inspect, isOfferingFreeBlock } from "../widgets/inspector.js";
import { toast } from "../widgets/parts.js";
import { addButtons } from "../widgets/reserved.js";
import { COLUMNS, cellLength, viewOf, zoomLength, zoomPath } from "./geometry.js";
import { describeCell, drawGrid } from "./grid.js";
import { separateLabels, shortenLabels } from "./labels.js";

/** Maximum number of a pool's CIDRs that are drawn as grids. Further CIDRs are shown as links. */
const GRIDS_MAX = 4;

/** @type {Record<string, number>} */
const MOVES = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -COLUMNS, ArrowDown: COLUMNS };

/** @type {string | undefined} The CIDR of the cell that last had the focus. It is kept across a zoom into another pool. */
let cursor;
/** @type {string | undefined} The URL of the zoom in progress. Once that view is drawn, its grid gets the focus. */
let zoomingTo;

/**
 * @param {string} tenant
 * @param {string} pool
 * @param {ip.Prefix} view
 * @returns {Promise<Grid>}
 */
export function loadGrid(tenant, pool, view) {
  return get(tenantPath(tenant, "pools", pool, "cells"), { within: ip.cidr(view), prefixLength: cellLength(view) });
}

/**
 * Returns the views and the selection that the URL asks for. A view or selection outside the pool is ignored. A selection without
 * a view gets a view that shows it. If the selection is a range that is not a prefix, `selected` is the prefix around it.
 * @param {Pool} pool
 * @param {Params} params
 */
function resolve(pool, params) {
  const tops = pool.status.allocatedCIDRs.map(ip.prefix);
  /** @param {ip.Prefix | undefined} block */
  const topOf = (block) => block && tops.find((top) => ip.contains(top, block));
  const addresses = parseRange(params.select ?? "");
  const [asked, selected] = [ip.parse(params.view ?? ""), addresses && ip.span(...ends(addresses))].map(
    (block) => topOf(block) && block,
  );
  const range = selected && addresses && !asPrefix(addresses) ? addresses : undefined;
  const top = topOf(asked ?? selected);
  const isInView = asked && (!selected || ip.contains(asked, selected));
  const view = isInView ? asked : selected && viewOf(selected, topOf(selected) ?? selected);
  const path = view ? zoomPath(topOf(view) ?? view, view) : [];
  const shownTops = tops.slice(0, GRIDS_MAX);
  const isZoomed = view && (path.length > 1 || (top && !shownTops.includes(top)));
  return { tops, selected, range, path: isZoomed ? path : [], views: isZoomed ? [view] : shownTops };
}

/** @param {string} tenant */
export function createMap(tenant) {
  const levels = h("nav", { class: "levels", "aria-label": "Zoom level" });
  const tooltip = h("p", { class: "tooltip", "aria-hidden": "true", hidden: true });
  const hint = h("p", { class: "hint" }, "Click a cell to zoom in or select it");
  const canvas = h("div", { class: "grids" });
  const legend = h("div", { class: "legend" });
  const tools = h("div", { class: "map-tools" });
  const element = h("div", { class: "map" }, h("div", { class: "map-bar" }, levels, hint, tools), canvas, legend, tooltip);
  const begin = sequence();
  /** @type {{pool: Pool, grids: Grid[]} & ReturnType<typeof resolve>} */
  let shown;
  /** @type {string | undefined} The cell that Enter is selecting. If it is free, the panel takes over the focus. */
  let entered;
  /** @type {ip.Prefix | undefined} The cell that the selection is extended from. */
  let origin;
  /** @type {{from: ip.Prefix, grid: Grid, range?: Range} | undefined} A drag of the mouse, with what it covers so far. */
  let drag;

  function layOut() {
    for (const grid of canvas.querySelectorAll(".grid")) {
      shortenLabels(grid);
      separateLabels(grid);
    }
  }

  /**
   * @param {Params} params
   * @param {Pool} pool
   */
  async function update(params, pool) {
    const isLatest = begin();
    const wanted = resolve(pool, params);
    const before = canvas.querySelector(".selection")?.getAttribute("style");
    const loading = Promise.all(wanted.views.map((view) => loadGrid(tenant, pool.name, view))).then((grids) => {
      if (!isLatest()) return;
      shown = { ...wanted, pool, grids };
      render();
      if (zoomingTo !== poolHref(pool.name, { view: params.view })) return;
      zoomingTo = undefined;
      /** @type {HTMLElement | null} */ (canvas.querySelector('.cell[tabindex="0"]'))?.focus({ preventScroll: true });
    });
    await Promise.all([loading, inspect(tenant, pool, wanted.selected, wanted.range)]);
    if (isLatest() && entered && entered === params.select) {
      entered = undefined;
      if (isOfferingFreeBlock()) focusInspector();
    }
    // Scroll a new selection into view, because on a phone its panel could cover it.
    const selection = canvas.querySelector(".selection");
    if (selection?.getAttribute("style") !== before) selection?.scrollIntoView({ block: "nearest" });
  }

  function render() {
    const { pool, grids, path, tops } = shown;
    /** @param {ip.Prefix} level */
    const link = (level) => h("a", { class: "address", href: poolHref(pool.name, { view: ip.cidr(level) }) }, ip.cidr(level));
    // Show only the first and the last two levels of a long zoom path. An IPv6 path can have 15 levels.
    const crumbs = (path.length > 4 ? [...path.slice(0, 1), ...path.slice(-2)] : path).map(link);
    crumbs.at(-1)?.setAttribute("aria-current", "true");
    const out = zoomOutHref();
    patch(levels, out && h("a", { class: "button", href: out }, "Zoom out"), crumbs);
    const isStacked = tops.length > 1 && path.length === 0;
    const others = isStacked ? tops.slice(GRIDS_MAX) : [];
    patch(
      canvas,
      grids.map((grid) => [
        isStacked && h("h2", { class: "address" }, grid.cidr),
        drawGrid(grid, drag?.range ?? selectedRange(), cursor),
      ]),
      others.length > 0 && h("p", { class: "more-cidrs" }, "More networks:", others.map(link)),
    );
    patch(tools, addButtons(tenant, pool));
    patch(legend, drawLegend(grids));
    layOut();
    showTooltip(canvas.querySelector(".cell:focus-visible") ?? canvas.querySelector(".cell:hover"));
  }

  /** Returns the URL one zoom level up: a wider view of this pool, or the view of its parent that contains it. */
  function zoomOutHref() {
    const { pool, path, tops } = shown;
    const [wider, top] = [path.at(-2), tops[0]];
    if (path.length > 0) return poolHref(pool.name, { view: wider && ip.cidr(wider) });
    const parent = parentOf(pool);
    const outer = top && parent?.status.allocatedCIDRs.map(ip.prefix).find((cidr) => ip.contains(cidr, top));
    return parent && outer && poolHref(parent.name, { view: ip.cidr(viewOf(top, outer)) });
  }

  /**
   * Zooms to the next octet at a cell, in the innermost pool that contains all of it.
   * @param {Grid} grid
   * @param {Cell} cell
   */
  async function zoomIn(grid, cell) {
    let target = ip.resize(ip.prefix(cell.cidr), zoomLength(ip.prefix(grid.cidr)));
    if (target.length === target.bits) return;
    const from = location.hash;
    const pool = grid.pools.findLast(({ cidr }) => ip.contains(ip.prefix(cidr), target))?.name ?? shown.pool.name;
    // Keep zooming while only one cell is in use. The hosts of an IPv6 subnet are often seven octets down, with nothing
    // to choose on the way.
    while (cell.state === "Mixed" && target.length >= 64 && target.length < 120) {
      const [only, other] = (await loadGrid(tenant, pool, target)).items.filter(({ state }) => state !== "Free");
      if (other || only?.state !== "Mixed") break;
      target = ip.prefix(only.cidr);
    }
    if (location.hash !== from) return;
    zoomingTo = poolHref(pool, { view: ip.cidr(target) });
    go(zoomingTo);
  }

  function selectedRange() {
    return shown.range ?? (shown.selected && between(shown.selected));
  }

  /**
   * @param {Grid} grid
   * @param {Range} [range]
   */
  function select(grid, range) {
    const block = range && asPrefix(range);
    replace(poolHref(shown.pool.name, { view: grid.cidr, select: block ? ip.cidr(block) : range && rangeText(range) }));
  }

  /**
   * Extends the selection to a cell.
   * @param {Grid} grid
   * @param {ip.Prefix} block
   * @param {ip.Prefix} start The cell at which the selection starts if nothing is selected yet.
   */
  function extendTo(grid, block, start) {
    // Read the selection from the URL, because the drawn map lags behind it while a key repeats.
    const range = parseRange(currentRoute().params.select ?? "");
    if (!range || !covers(between(ip.prefix(grid.cidr)), range)) origin = start;
    else if (!origin || !covers(range, between(origin))) origin = asPrefix(range) ?? ends(range)[0];
    select(grid, stretch(origin, block));
  }

  /**
   * A click or Enter zooms into a mixed cell and selects any other. With Shift it extends the selection.
   * @param {Grid} grid
   * @param {Cell} cell
   * @param {boolean} extend
   */
  function activate(grid, cell, extend) {
    const [view, block] = [ip.prefix(grid.cidr), ip.prefix(cell.cidr)];
    // In a reserved range, select only the cell: the prefixes into which the API divides the range mean nothing to the
    // user.
    const allocation = ip.prefix(cell.reserved_as ? cell.cidr : (cell.block ?? cell.cidr));
    if (extend) return extendTo(grid, block, block);
    origin = undefined;
    if (cell.state === "Mixed") zoomIn(grid, cell).catch(report);
    else select(grid, between(ip.contains(view, allocation) ? allocation : block));
  }

  /** @param {EventTarget | null} target */
  function cellAt(target) {
    const cidr = target instanceof Element ? target.closest(".cell")?.getAttribute("data-cidr") : undefined;
    for (const grid of cidr ? shown.grids : []) {
      const index = grid.items.findIndex((cell) => cell.cidr === cidr);
      const cell = grid.items[index];
      if (cell) return { grid, cell, index };
    }
  }

  /**
   * Shows a cell's description above it, or hides the tooltip.
   * @param {EventTarget | null} target
   */
  function showTooltip(target) {
    const at = cellAt(target);
    const box = target instanceof Element && target.closest(".cell")?.getBoundingClientRect();
    tooltip.hidden = !at;
    if (!at || !box) return;
    tooltip.textContent = describeCell(at.cell);
    const frame = element.getBoundingClientRect();
    const left = Math.min(box.left + (box.width - tooltip.offsetWidth) / 2, frame.right - tooltip.offsetWidth);
    tooltip.style.translate = `${Math.max(0, left - frame.left)}px ${box.top - frame.top - tooltip.offsetHeight - 6}px`;
  }

  /** @param {KeyboardEvent} event */
  function onKey(event) {
    const at = cellAt(event.target);
    if (!at || event.ctrlKey || event.metaKey || event.altKey) return;
    const { grid, cell, index } = at;
    entered = undefined;
    const column = index % COLUMNS;
    const move = { ...MOVES, Home: -column, End: Math.min(COLUMNS, grid.items.length) - 1 - column }[event.key];
    const out = zoomOutHref();
    if (move !== undefined) {
      const next = grid.items[index + move];
      if (next) /** @type {HTMLElement} */ (canvas.querySelector(`[data-cidr="${next.cidr}"]`)).focus();
      if (next && event.shiftKey) extendTo(grid, ip.prefix(next.cidr), ip.prefix(cell.cidr));
    } else if (event.key === "Enter" && !event.shiftKey && cell.state !== "Mixed") {
      const selected = selectedRange();
      if (selected && covers(selected, between(ip.prefix(cell.cidr)))) focusInspector();
      else {
        entered = cell.cidr;
        activate(grid, cell, false);
      }
    } else if (event.key === "Enter" || event.key === " ") activate(grid, cell, event.shiftKey);
    else if (event.key === "+" || event.key === "=") zoomIn(grid, cell).catch(report);
    else if (event.key === "Escape") select(grid);
    else if (out && (event.key === "-" || event.key === "Backspace")) {
      [cursor, zoomingTo] = [grid.cidr, out];
      go(out);
    } else return;
    event.preventDefault();
  }

  /**
   * The selection, if it is in this grid.
   * @param {Grid} grid
   */
  function anchor(grid) {
    return shown.selected && ip.contains(ip.prefix(grid.cidr), shown.selected) ? shown.selected : undefined;
  }

  new ResizeObserver(layOut).observe(canvas);
  canvas.addEventListener("keydown", onKey);
  canvas.addEventListener("click", (event) => {
    const at = cellAt(event.target);
    // Do not treat the second click of a double click as a new click, because it may already hit the zoomed view.
    if (at && event.detail < 2) activate(at.grid, at.cell, event.shiftKey);
    else if (at && at.cell.state !== "Mixed" && anchor(at.grid)) zoomIn(at.grid, at.cell).catch(report);
  });
  canvas.addEventListener("pointerdown", (event) => {
    const at = cellAt(event.target);
    // Only the mouse drags a selection, because a finger must scroll the page.
    if (!at || event.pointerType !== "mouse" || event.button !== 0) return;
    drag = { from: ip.prefix(at.cell.cidr), grid: at.grid };
    const done = new AbortController();
    const end = () => {
      done.abort();
      if (drag?.range) {
        origin = drag.from;
        select(drag.grid, drag.range);
      }
      drag = undefined;
    };
    for (const type of ["pointerup", "pointercancel"]) addEventListener(type, end, { signal: done.signal });
  });
  canvas.addEventListener("pointerover", (event) => {
    const at = cellAt(event.target);
    if (drag && at?.grid.cidr === drag.grid.cidr && (drag.range || at.cell.cidr !== ip.cidr(drag.from))) {
      drag.range = stretch(drag.from, ip.prefix(at.cell.cidr));
      render();
    }
    showTooltip(event.target);
  });
  canvas.addEventListener("pointerleave", () => showTooltip(null));
  canvas.addEventListener("focusout", () => showTooltip(null));
  canvas.addEventListener("focusin", ({ target }) => {
    const at = cellAt(target);
    if (!at || !(target instanceof HTMLElement)) return;
    cursor = at.cell.cidr;
    target.closest(".grid")?.querySelector('.cell[tabindex="0"]')?.setAttribute("tabindex", "-1");
    target.tabIndex = 0;
    showTooltip(target);
  });
  return { element, update };
}

/**
 * Returns the range that is selected from one cell to another. If the cells are single addresses, it has exactly the addresses
 * between them. For larger cells, it is the prefix around both.
 * @param {ip.Prefix} from
 * @param {ip.Prefix} to
 */
function stretch(from, to) {
  return to.length === to.bits ? between(from, to) : between(ip.span(from, to));
}

/** @param {unknown} error */
function report(error) {
  toast(problemOf(error).detail);
}

/** @param {Grid[]} grids */
function drawLegend(grids) {
  const units = new Set(
    grids.map(({ cidr, prefixLength }) => (prefixLength === ip.prefix(cidr).bits ? "an address" : `a /${prefixLength}`)),
  );
  const hasShares = units.size > 1 || !units.has("an address");
  /** @type {(look: string, label: string) => HTMLElement} */
  const item = (look, label) => h("span", {}, h("i", { class: `swatch ${look}` }), label);
  /** @type {(key: string, label: string) => HTMLElement} */
  const key = (name, label) => h("span", {}, h("kbd", {}, name), label);
  return [
    h(
      "p",
      {},
      h("span", {}, `One cell is ${[...units].join(" or ")}`),
      item("free", "free"),
      hasShares && item("scale", "partly used"),
      item("allocated", "assigned"),
      item("grace", "in grace period"),
      item("reserved", "reserved"),
      grids.some(({ items }) => items.some((cell) => cell.reserved_as === "DhcpRange")) && item("reserved dhcp", "DHCP range"),
    ),
    h(
      "p",
      { id: "map-keys" },
      key("Arrows", "move"),
      key("Enter", "select, then go to the panel"),
      key("Shift", "extend"),
      key("Esc", "back"),
      key("+", "zoom in"),
      key("−", "zoom out"),
    ),
  ];
}
