// The stages of an import: a file has grids, a grid with the user's choices is a sheet, its rows give entries, and each entry
// becomes a row of the preview. Only xlsx.js needs a browser.

/** @import {Prefix} from "../lib/ip.js" */
/** @import {Labels, Pool} from "../types.js" */
/** @import {Span} from "./addresses.js" */

/**
 * @typedef {object} Grid
 * @property {string} name Empty for pasted text.
 * @property {{number: number, cells: string[]}[]} rows
 * @property {string} [separator] Of a text.
 * @property {boolean} [isTyped] It consists of lines such as `voice /24 20`.
 * @property {string} [uncomputed] A formula's cell, if the sheet was saved without results.
 * @property {boolean} [isWide] Cells past the limit of columns are missing.
 * @property {boolean} [isHidden]
 * @property {boolean} [hasComments]
 */

/**
 * @typedef {object} Column
 * @property {number} index
 * @property {string} title
 * @property {string} meaning Empty if the user must choose one.
 * @property {boolean} [isChosen] The user has set the meaning, as `--column` does.
 * @property {string} [extra] What the console can make of a column that ipamctl leaves out.
 * @property {boolean} [isCounter] Every row has a number here, which therefore says nothing about its address.
 */

/**
 * @typedef {object} Sheet
 * @property {Grid} grid
 * @property {boolean} isIncluded
 * @property {boolean} isExport It has the format of the console's exports, which leaves nothing to choose.
 * @property {number} header The number of the row of headings, or 0.
 * @property {Column[]} columns
 * @property {string} space The VRF of all rows, if no column has one.
 */

/** @typedef {{sheet: string, number: number}} Origin */

/** @typedef {"gateway" | "vlan" | "vlan-domain" | "vlan-ranges" | "nameservers" | "dhcp-range"} Setting */

/**
 * @typedef {object} Entry One network, host or range that a row names.
 * @property {Origin} origin
 * @property {"pool" | "host"} kind
 * @property {Prefix} [block] A pool's CIDR.
 * @property {number} [size] The prefix length of a pool that takes any free block.
 * @property {Span} [span] A host's address or range. Without one, it takes the next free address.
 * @property {Prefix} [subnet] The network that the row puts it in.
 * @property {boolean} [isImplied] A pool that has no row of its own.
 * @property {boolean} [isSecondary] It is not the first address of its row.
 * @property {boolean} [isFree] A host that is not in use. Its subnet and gateway still count.
 * @property {string} space
 * @property {string} holds "subnets", "hosts" or empty.
 * @property {string} name As it was written.
 * @property {string} dnsName
 * @property {{isShared: boolean, space?: string}} [suffix] What its name gets appended, because other rows have it too.
 * @property {string} owner
 * @property {string} description
 * @property {Labels} labels
 * @property {Partial<Record<Setting, string>>} settings Those of the pool, or of a host's subnet.
 * @property {boolean} [mayBeDhcp] A range in the column of addresses.
 * @property {boolean} [mayBeClaim] ipamctl claims its block if a pool contains it, because the heading is `cidr`.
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
 * @property {string} [gateway]
 * @property {number} [vlan]
 * @property {string} [vlanDomain]
 * @property {string[]} [vlanRanges]
 */

/**
 * @typedef {object} Row
 * @property {Origin} origin
 * @property {"site" | "subnet" | "DHCP range" | "host" | "block" | "reservation"} [kind]
 * @property {"new" | "added" | "outdated" | "updated" | "unchanged" | "different" | "skipped" | "refused" | "unclear" | "unknown"} state
 * @property {string} [detail] The reason for the state.
 * @property {string[]} notes How the input was read, if that is not obvious.
 * @property {Record<string, any>} body The request that creates the object.
 * @property {Record<string, any>} [cells] Of an export: the value of each column by field, or undefined for an empty cell.
 * @property {Update} [update] How its object exists with other values.
 * @property {string} [misplacement] Says that the address is not in the row's subnet. Only a host that exists may move there.
 * @property {boolean} [mayMove] A host of its name has an address that the import does not list.
 * @property {Network} [network] The pool that it is.
 * @property {Network} [inside] The pool that holds it.
 */

/**
 * @typedef {object} Update The requests that give an existing pool or claim the values of its row.
 * @property {string} name The object's current name.
 * @property {number} revision
 * @property {number} [generation] Of a claim.
 * @property {Record<string, unknown>} [patch]
 * @property {{pool: unknown, cidr: string}} [move]
 * @property {string} [newName]
 * @property {[what: string, before: string | undefined, after: string | undefined][]} changes
 */

/**
 * @typedef {object} Choices What the console adds to the result of `ipamctl import`. Without any, it adds nothing.
 * @property {string} [gateway] "first" or "last", for new subnets whose rows have none.
 * @property {boolean} [addsGrace] New subnets get the grace period of "Add a subnet".
 * @property {boolean} [addsSiteDefaults] New sites get the VLAN domain and the subnet size of "Add a site".
 * @property {boolean} [addsRouters] A host at a gateway's address is recorded as the router, instead of being skipped.
 * @property {boolean} [addsColumns] Each column's `extra` counts.
 * @property {number} [missingLength] The length of the IPv4 subnets to add around hosts that have none.
 * @property {boolean} [takesNextFree] Whether a host without an address gets one.
 * @property {boolean} [updates] Existing objects get the values of their rows.
 */

/**
 * @typedef {object} Tenant
 * @property {Pool[]} pools
 * @property {Pool} [pool] The one on whose page the import began.
 * @property {boolean} hasVlanField False at state version 6.
 * @property {boolean} [isLimited] The role is limited to pools, and so cannot start a VLAN domain.
 * @property {(pool: string, taken: Prefix[], lengths: number[]) => Promise<(Prefix | string)[]>} findFree Asks the node for
 *   blocks of an existing pool. A string is a refusal.
 */

/** @typedef {Tenant & Choices} Options */

/** @typedef {{rows: Row[], asks: Partial<Record<keyof Choices, boolean>>}} Plan `asks` has the choices that would change a row. */

export {};
