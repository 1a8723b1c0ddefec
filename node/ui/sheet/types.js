// The stages of an import: a file has grids, a grid with the user's choices is a sheet, its rows give entries, and each entry
// becomes a row of the preview. Only xlsx.js needs a browser.

/** @import {Prefix} from "../lib/ip.js" */
/** @import {Labels, Pool} from "../types.js" */
/** @import {Span} from "./addresses.js" */

/**
 * @typedef {object} Grid The cells of one worksheet, text file or pasted text.
 * @property {string} name Empty for pasted text.
 * @property {{number: number, cells: string[]}[]} rows
 * @property {string} [separator] The separator, if the grid was read from text.
 * @property {boolean} [isTyped] True if the text consists of typed lines such as `voice /24 20`.
 * @property {string} [uncomputed] The reference of a cell with a formula, if the sheet was saved without results.
 * @property {boolean} [isWide] True if the sheet has more than `COLUMNS_MAX` columns. The extra cells are missing.
 * @property {boolean} [isHidden]
 * @property {boolean} [hasComments]
 */

/**
 * @typedef {object} Column
 * @property {number} index
 * @property {string} title
 * @property {string} meaning Empty if the user must choose one.
 * @property {boolean} [isChosen] The user has set the meaning, as `--column` does.
 * @property {string} [extra] The meaning that the console can offer for a column that ipamctl leaves out.
 * @property {boolean} [isCounter] True if every row has a number in this column, so the number does not show that an address is
 *   in use.
 */

/**
 * @typedef {object} Sheet
 * @property {Grid} grid
 * @property {boolean} isIncluded
 * @property {boolean} isExport True if the sheet has the format of the console's exports, which leaves nothing to choose.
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
 * @property {Span} [span] A host's address or range. If absent, the host takes the next free address.
 * @property {Prefix} [subnet] The network that the row names for this entry.
 * @property {boolean} [isImplied] True for a pool that has no row of its own.
 * @property {boolean} [isSecondary] True if the entry is not the first address of its row.
 * @property {boolean} [isFree] True for a host that is not in use. The subnet and gateway in its row are still imported.
 * @property {string} space
 * @property {string} holds "subnets", "hosts" or empty.
 * @property {string} name The name as written in the sheet.
 * @property {string} dnsName
 * @property {{isShared: boolean, space?: string}} [suffix] What to append to the name if other rows have it too: the address if
 *   `isShared`, and the VRF `space`.
 * @property {string} owner
 * @property {string} description
 * @property {Labels} labels
 * @property {Partial<Record<Setting, string>>} settings The settings of the pool, or of a host's subnet.
 * @property {boolean} [mayBeDhcp] True if the entry is from the column of addresses, where a range may be a DHCP range.
 * @property {boolean} [mayBeClaim] True if the heading is `cidr`. ipamctl then claims the entry's block if a pool contains it.
 * @property {string[]} notes
 */

/**
 * @typedef {object} Network A CIDR of an existing pool, or a new pool.
 * @property {string} name
 * @property {string} space
 * @property {Prefix} block
 * @property {boolean} isSite
 * @property {Network} [parent]
 * @property {Pool} [pool] Set if the pool exists.
 * @property {Row} [row] Set if the pool is new: the row that creates it.
 * @property {string} [gateway]
 * @property {number} [vlan]
 * @property {string} [vlanDomain]
 * @property {string[]} [vlanRanges]
 */

/**
 * @typedef {object} Row A row of an import's preview.
 * @property {Origin} origin
 * @property {"site" | "subnet" | "DHCP range" | "host" | "block" | "reservation"} [kind]
 * @property {"new" | "added" | "outdated" | "updated" | "unchanged" | "different" | "skipped" | "refused" | "unclear" | "unknown"} state
 * @property {string} [detail] The reason for the state.
 * @property {string[]} notes How the input was read, if that is not obvious.
 * @property {Record<string, any>} body The request that creates the object.
 * @property {Record<string, any>} [cells] Only for an export: the value of each column by field, or undefined for an empty cell.
 * @property {Update} [update] Set if the row's pool or claim already exists, but with other values.
 * @property {string} [misplacement] A message, if the address is not in the subnet that the row names. Only an existing host may
 *   move there.
 * @property {boolean} [mayMove] True if a host with the row's name has an address that the import does not list.
 * @property {Network} [network] The pool that the row describes, if it is a site or subnet.
 * @property {Network} [inside] The pool that contains the row's object.
 */

/**
 * @typedef {object} Update The requests that give an existing pool or claim the values of its row.
 * @property {string} name The object's current name.
 * @property {number} revision
 * @property {number} [generation] Set only for a claim.
 * @property {Record<string, unknown>} [patch]
 * @property {{pool: unknown, cidr: string}} [move]
 * @property {string} [newName]
 * @property {[what: string, before: string | undefined, after: string | undefined][]} changes
 */

/**
 * @typedef {object} Choices What the console adds to the result of `ipamctl import`. Without any choice, it adds nothing.
 * @property {string} [gateway] "first" or "last", for new subnets whose rows have none.
 * @property {boolean} [addsGrace] New subnets get the grace period of "Add a subnet".
 * @property {boolean} [addsSiteDefaults] New sites get the VLAN domain and the subnet size of "Add a site".
 * @property {boolean} [addsRouters] A host at a gateway's address is recorded as the router, instead of being skipped.
 * @property {boolean} [addsColumns] Columns that ipamctl leaves out are imported with their `extra` meaning.
 * @property {number} [missingLength] The length of the IPv4 subnets to add around hosts that have none.
 * @property {boolean} [takesNextFree] Whether a host without an address gets one.
 * @property {boolean} [updates] Existing objects get the values of their rows.
 */

/**
 * @typedef {object} Tenant
 * @property {Pool[]} pools
 * @property {Pool} [pool] The pool on whose page the import began.
 * @property {boolean} [isLimited] True if the user's role is limited to pools, and so cannot create a VLAN domain.
 * @property {(pool: string, taken: Prefix[], lengths: number[]) => Promise<(Prefix | string)[]>} findFree Asks the node for
 *   blocks of an existing pool. A string is a refusal.
 */

/** @typedef {Tenant & Choices} Options */

/** @typedef {{rows: Row[], asks: Partial<Record<keyof Choices, boolean>>}} Plan `asks` has the choices that would change a row. */

export {};
