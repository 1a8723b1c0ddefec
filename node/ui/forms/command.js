// The `ipamctl` command that does the same as a form.

import { h } from "../lib/dom.js";
import { root } from "../state/api.js";
import { hasRole, session } from "../state/session.js";

const DEFAULT_ENDPOINT = "http://127.0.0.1:7400";

/** @typedef {Record<string, string | number | boolean | string[] | undefined>} Flags An array repeats its flag. */

/**
 * A command line, quoted for a POSIX shell.
 * @param {string} tenant Empty for a command that is not about one tenant.
 * @param {string[]} words The subcommand and its arguments.
 * @param {Flags} [flags] If `editor` is set, all other flags are left out, because they would make only a part of the change.
 */
export function ipamctl(tenant, words, flags = {}) {
  const endpoint = root.href.replace(/\/$/, "");
  /** @type {typeof flags} */
  const all = { ...(flags.editor ? { editor: true } : flags), endpoint: endpoint !== DEFAULT_ENDPOINT && endpoint };
  const options = Object.entries(all).flatMap(([name, value]) => {
    if (value === undefined || value === false) return [];
    if (value === true) return [`--${name}`];
    // Join a value that starts with a dash to its flag with `=`. After a space, it would be read as another flag.
    return [value].flat().map((item) => `--${name}${String(item).startsWith("-") ? "=" : " "}${quote(String(item))}`);
  });
  const start = ["ipamctl", ...(tenant ? ["-t", tenant] : []), ...words].map(quote).join(" ");
  return [start, ...options].join(" ");
}

/**
 * Returns the flags `ca-file` and `token-file`, which a newly installed `ipamctl` needs to reach a secured node. A browser knows
 * no local paths, so the values are the usual file names.
 */
export function credentialFlags() {
  const { accessControl } = session.identity ?? {};
  const holder = hasRole("admin") ? "admin" : "my";
  return { "ca-file": root.protocol === "https:" && "ca.crt", "token-file": accessControl && `${holder}.token` };
}

/**
 * A command for display. Each word stays on one line if it fits, so that it is not broken at a dash.
 * @param {string} text
 */
export function unbroken(text) {
  return text.split(/( )/).map((word) => (word.includes("-") && word.length < 32 ? h("span", {}, word) : word));
}

/** @param {string} word */
function quote(word) {
  return /^[\w./:,+@-][\w./:,+@=-]*$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
