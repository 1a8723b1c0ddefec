// Shortens the labels of a grid to fit, and hides labels that overlap. Their sizes depend on the font and the window,
// so they are measured.

import { shortLabels } from "../lib/short-labels.js";

const ruler = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d"));

/**
 * The selectors of the map's labels, the most important first. The tooltip and the panel still name an object whose label is
 * hidden.
 */
const LABELS = [".selection > span", ".outline:not(.nested) > a", ".outline.nested > a", ".shape > span", ".cell > span"];

/**
 * Shortens the names that are wider than their shape.
 * @param {Element} grid
 */
export function shortenLabels(grid) {
  for (const selector of [".outline:not(.nested) > a", ".outline.nested > a", ".shape > span"]) {
    const elements = /** @type {HTMLElement[]} */ ([...grid.querySelectorAll(selector)]);
    const labels = elements.map((element) => {
      const { name = "", place = "" } = element.dataset;
      const { fontWeight, fontSize, fontFamily, letterSpacing, paddingLeft, left } = getComputedStyle(element);
      const margins = 2 * (Number.parseFloat(paddingLeft) + (element.tagName === "A" ? Number.parseFloat(left) : 3));
      const room = (element.parentElement?.clientWidth ?? 0) - margins;
      /** @param {string} text */
      const fits = (text) => {
        ruler.font = `${fontWeight} ${fontSize} ${fontFamily}`;
        ruler.letterSpacing = `${Number.parseFloat(letterSpacing) || 0}px`;
        return ruler.measureText(text).width <= room;
      };
      return { name, place, fits };
    });
    for (const [index, text] of shortLabels(labels).entries()) {
      const element = /** @type {HTMLElement} */ (elements[index]);
      if (element.firstChild && element.firstChild.nodeValue !== text) element.firstChild.nodeValue = text;
      element.classList.toggle("shortened", text !== element.dataset.name);
    }
  }
}

/**
 * Hides each label that would overlap a more important one.
 * @param {Element} grid
 */
export function separateLabels(grid) {
  const labels = LABELS.flatMap((selector) => [...grid.querySelectorAll(selector)]);
  /** @type {DOMRect[]} */
  const taken = [];
  const covered = labels.map((label) => {
    const box = label.getBoundingClientRect();
    const isCovered = taken.some(
      (it) => it.left < box.right && box.left < it.right && it.top < box.bottom && box.top < it.bottom,
    );
    if (!isCovered) taken.push(box);
    return isCovered;
  });
  for (const [index, label] of labels.entries()) label.classList.toggle("covered", covered[index]);
}
