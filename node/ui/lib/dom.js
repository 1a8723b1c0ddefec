// Builds and updates DOM nodes. Strings only ever become text nodes or attribute values.

/** @typedef {Node | string | number | false | null | undefined} Leaf */
/** @typedef {Leaf | (Leaf | (Leaf | Leaf[])[])[]} Content */
/** @typedef {string | number | boolean | null | undefined | ((event: any) => unknown)} Attribute */

/** The event handlers that `h` accepts and `patch` carries over. */
const HANDLERS = ["onclick", "onchange", "onsubmit"];

/**
 * Creates an element. An attribute that is `false`, `null` or `undefined` is left out.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, Attribute>} [attributes]
 * @param {...Content} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (HANDLERS.includes(name)) Reflect.set(element, name, value);
    else if (value === true) setAttribute(element, name, "");
    else if (value !== false && value !== null && value !== undefined) setAttribute(element, name, String(value));
  }
  element.append(...toNodes(children));
  return element;
}

/**
 * Makes the children of `parent` equal to `content`, reusing the nodes that are there. Focus, scroll position and selected text
 * therefore survive live updates. An element is reused only if the new element has the same `data-key`.
 * @param {Element} parent
 * @param {...Content} content
 */
export function patch(parent, ...content) {
  const wanted = toNodes(content);
  const present = [...parent.childNodes];
  for (const extra of present.slice(wanted.length)) extra.remove();
  wanted.forEach((next, index) => {
    const old = present[index];
    if (!old) parent.append(next);
    else if (old instanceof Text && next instanceof Text) {
      if (old.data !== next.data) old.data = next.data;
    } else if (old instanceof HTMLElement && next instanceof HTMLElement && isSame(old, next)) update(old, next);
    else old.replaceWith(next);
  });
}

/**
 * Returns the element of index.html that has this ID.
 * @param {string} id
 */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/**
 * @param {HTMLElement} old
 * @param {HTMLElement} next
 */
function isSame(old, next) {
  return old.tagName === next.tagName && old.dataset.key === next.dataset.key;
}

/**
 * @param {HTMLElement} old
 * @param {HTMLElement} next
 */
function update(old, next) {
  for (const name of old.getAttributeNames()) {
    if (!next.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) !== value) setAttribute(old, name, value);
  }
  for (const name of HANDLERS) Reflect.set(old, name, Reflect.get(next, name));
  patch(old, [...next.childNodes]);
}

/**
 * @param {HTMLElement} element
 * @param {string} name
 * @param {string} value
 */
function setAttribute(element, name, value) {
  // Set styles through the CSSOM, because the Content-Security-Policy forbids style attributes.
  if (name === "style") element.style.cssText = value;
  else element.setAttribute(name, value);
}

/**
 * @param {Content[]} content
 * @returns {Node[]}
 */
function toNodes(content) {
  return content
    .flat(3)
    .filter((item) => item || item === 0)
    .map((item) => (item instanceof Node ? item : new Text(String(item))));
}
