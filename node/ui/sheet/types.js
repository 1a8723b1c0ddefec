// The stages of an import: a file has grids, a grid with the user's choices is a sheet, its rows give entries, and each entry
// becomes a row of the preview. Only xlsx.js needs a browser.

/** @import {Prefix} from "../lib/ip.js" */
/** @import {Labels, Pool} from "../types.js" */
/** @import {Span} from "./addresses.js" */

/**
 * @typedef {object} Grid
 * @property {string} name Empty for pasted text.
 * @property {{number: number, cells: string[], numeric?: number[]}[]} rows `numeric`: the columns with a number or date.
 * @property {string} [separator] Of a text.
 * @property {boolean} [isTyped] It consists of lines such as `voice /24 20`.
 * @property {{cells: string, lastRow: number}[]} [merges]
 * @property {string} [uncomputed] A formula's cell, if the sheet was saved without results.
 * @property {boolean} [isWide] Cells past the limit of columns are missing.
 * @property {boolean} [isHidden]
 * @property {boolean} [hasComments]
 */

/** @typedef {{index: number, title: string, meaning: string}} Column The meaning is empty if the user must choose one. */

/**
 * @typedef {object} Sheet
 * @property {Grid} grid
 * @property {boolean} isIncluded
 * @property {number} header The number of the row of headings, or 0.
 * @property {Column[]} columns
 * @property {string} holds "subnets" if its networks are sites. Like the next two, it is for rows that do not say.
 * @property {string} site
 * @property {string} space
 */

/** @typedef {{sheet: string, number: number}} Origin */

/** @typedef {"gateway" | "vlan" | "vlan-domain" | "vlan-ranges" | "nameservers" | "dhcp-range" | "site"} Setting */

/**
 * @typedef {object} Entry One network, host or range that a row names.
 * @property {Origin} origin
 * @property {"pool" | "host"} kind
 * @property {Prefix} [block] A pool's CIDR.
 * @property {number} [size] The prefix length of a pool that takes any free block.
 * @property {Span} [span] A host's address or range. Without one, it takes the next free address.
 * @property {Prefix} [subnet] The network that the row puts it in.
 * @property {string} subnetName
 * @property {boolean} [isImplied] A pool that has no row of its own.
 * @property {string} space Empty if the sheet does not say.
 * @property {string} holds "subnets", "hosts" or empty.
 * @property {string} name As it was written.
 * @property {string} owner
 * @property {string} description
 * @property {Labels} labels
 * @property {Partial<Record<Setting, string>>} settings Those of the pool, or of a host's subnet.
 * @property {Column[]} columns Those of its sheet. An empty cell can say that there is no value.
 * @property {string[]} notes
 */

/**
 * @typedef {object} Network A CIDR of an existing pool, or a new pool.
 * @property {string} name
 * @property {string} space
 * @property {Prefix} block
 * @property {boolean} isSite
 * @property {Network} [parent]
 * @property {Pool} [pool] If it exists.
 * @property {Row} [row] If it is new.
 * @property {Network} [twin] The earlier half of its dual-stack pair.
 * @property {string} [gateway]
 * @property {number} [vlan]
 * @property {string} [vlanDomain]
 * @property {string[]} [vlanRanges]
 */

/**
 * @typedef {object} Row
 * @property {Origin} origin
 * @property {"site" | "subnet" | "DHCP range" | "host" | "block"} [kind]
 * @property {"new" | "added" | "unchanged" | "different" | "skipped" | "refused" | "unclear" | "unknown"} state
 * @property {string} [detail] The reason for the state.
 * @property {string[]} notes How the input was read, if that is not obvious.
 * @property {Record<string, any>} body The request that creates the object.
 * @property {Network} [network] The pool that it is.
 * @property {Network} [inside] The pool that holds it.
 */

/**
 * @typedef {object} Options
 * @property {Pool[]} pools The tenant's.
 * @property {Pool} [pool] The one on whose page the import began.
 * @property {boolean} hasVlanField False at state version 6.
 * @property {boolean} [isLimited] The role is limited to pools, and so cannot start a VLAN domain.
 * @property {string} [gateway] "first", "last" or "none", for new subnets whose rows have none.
 * @property {number} [missingLength] The length of the IPv4 subnets to add around hosts that have none.
 * @property {boolean} [takesNextFree] Whether a host without an address gets one.
 * @property {(pool: string, taken: Prefix[], lengths: number[]) => Promise<(Prefix | string)[]>} findFree Asks the node for
 *   blocks of an existing pool. A string is a refusal.
 */

export {};
