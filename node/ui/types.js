// The parts of the API's documents that the console reads. /openapi.json has the full schemas.

/** @typedef {Record<string, string>} Labels */
/** @typedef {string | {name: string, tenant?: string}} PoolRef A pool's name, or an object if the pool is another tenant's. */
/** @typedef {number | "next" | {sameAs: string} | {shared: number}} VlanRequest */
/** @typedef {{from: string, to: string}} HistoryGap */

/**
 * @template T
 * @typedef {{items: T[], nextPageToken?: string, revision: number, historySince?: string, historyGaps?: HistoryGap[]}} Page
 */

/**
 * @typedef {object} Pool
 * @property {string} name
 * @property {PoolRef} [parent]
 * @property {string} [description]
 * @property {string} [owner]
 * @property {Labels} [labels]
 * @property {Labels} [annotations]
 * @property {(string | {cidr: string})[]} [cidrs]
 * @property {(string | {addresses: string, reason?: string})[]} [exclude]
 * @property {string} [gateway]
 * @property {string} [strategy]
 * @property {number} [defaultPrefixLength]
 * @property {number} [minPrefixLength]
 * @property {number} [maxPrefixLength]
 * @property {number} [graceSeconds]
 * @property {string} [reclaimPolicy]
 * @property {number} [maxTtlSeconds]
 * @property {boolean} [drain]
 * @property {boolean} [usableOnly]
 * @property {{leading?: number, trailing?: number, unitPrefixLength?: number}} [reservations]
 * @property {string[]} [dhcpRanges]
 * @property {boolean} [returnByName]
 * @property {string[]} [controllers]
 * @property {string[]} [sharedWith]
 * @property {PoolStatus["dns"]} [dns]
 * @property {PoolStatus["routes"]} [routes]
 * @property {Labels} [parameters]
 * @property {number} [vlan]
 * @property {string} [vlanDomain]
 * @property {string[]} [vlanRanges]
 * @property {PoolStatus} status
 */

/**
 * @typedef {object} PoolStatus
 * @property {string} phase
 * @property {"IPv4" | "IPv6"} family
 * @property {string} space
 * @property {string[]} allocatedCIDRs
 * @property {{name: string}[]} [aliases]
 * @property {string[]} [aliasOf] The pools that the name stands for, if it is an alias.
 * @property {{cidr: string, subnet: string, gateway?: string, gatewayRule?: string, flat?: boolean}[]} cidrs
 * @property {Record<"total" | "allocated" | "released" | "reserved" | "available", string>} capacity
 * @property {{prefixLength: number, available: string}} [blocks]
 * @property {string} utilization
 * @property {string} [fullness]
 * @property {number} [largestFreePrefixLength]
 * @property {number} [defaultPrefixLength]
 * @property {number} minPrefixLength
 * @property {number} maxPrefixLength
 * @property {number} children
 * @property {number} outOfPolicy
 * @property {number} contentRevision
 * @property {{allocated: number, released: number}} claims
 * @property {{nameservers?: string[], domain?: string}} [dns]
 * @property {{dst: string, gw?: string}[]} [routes]
 * @property {number} [mtu]
 * @property {number} [vlan]
 * @property {string} [vlanDomain]
 * @property {string[]} [vlanRanges]
 * @property {boolean} [vlanInherited]
 * @property {string} [invalidVlan]
 * @property {Labels} [parameters]
 * @property {{type: string, status: string, message: string}[]} conditions
 * @property {string} [manager]
 * @property {{addresses: string, was: string, reclaimAt?: string}[]} [formerAddresses]
 * @property {string} createdAt
 * @property {number} revision
 */

/**
 * @typedef {object} Claim
 * @property {string} name
 * @property {string} [owner]
 * @property {string} [description]
 * @property {string} [purpose]
 * @property {Labels} [labels]
 * @property {Labels} [annotations]
 * @property {number} [graceSeconds]
 * @property {string} [reclaimPolicy]
 * @property {boolean} [router]
 * @property {boolean} [inDhcpRange]
 * @property {ClaimStatus} status
 */

/**
 * @typedef {object} ClaimStatus
 * @property {Allocation["phase"]} phase
 * @property {string} [reclaimAt]
 * @property {string} allocatedCIDR
 * @property {string} subnet
 * @property {PoolRef} pool
 * @property {string} [gateway]
 * @property {string} [manager]
 * @property {number} [vlan]
 * @property {string} firstAllocatedAt
 * @property {string} [expiresAt]
 * @property {number} generation
 * @property {number} revision
 */

/**
 * @typedef {object} Allocation
 * @property {string} cidr
 * @property {string} space
 * @property {PoolRef} pool
 * @property {"Claim" | "Child" | "Reservation"} purpose
 * @property {"Allocated" | "InUse" | "Released"} phase
 * @property {string} [claim]
 * @property {string} [child]
 * @property {string} [owner]
 * @property {string} [reason]
 * @property {string} [reservedAs]
 * @property {string} allocatedAt
 * @property {string} [expiresAt]
 * @property {string} [releasedAt]
 * @property {string} [reclaimAt]
 * @property {number} generation
 * @property {number} revision
 */

/**
 * @typedef {object} Lookup
 * @property {string} cidr
 * @property {string} space
 * @property {PoolRef[]} pools Outermost first.
 * @property {Allocation} [allocation]
 * @property {Claim} [claim]
 * @property {string} [by]
 * @property {boolean} [heldInPart]
 * @property {Lookup[]} [elsewhere] The same block in other spaces.
 */

/**
 * @typedef {object} Holding A row of the history.
 * @property {string} cidr
 * @property {string} space
 * @property {PoolRef} pool
 * @property {string} purpose
 * @property {Labels} [labels]
 * @property {string} [replacedBy]
 * @property {string} [claim]
 * @property {string} [child]
 * @property {string} [owner]
 * @property {string} [description]
 * @property {string} [reason]
 * @property {number} generation
 * @property {string} from
 * @property {string} [fromBy]
 * @property {number} [fromRevision]
 * @property {string} [to]
 * @property {string} [toBy]
 * @property {number} [toRevision]
 * @property {{to: string, labels?: Labels, description?: string}[]} [earlier] The values until each edit, oldest first.
 * @property {boolean} [earlierOmitted] True if later edits are missing from `earlier`.
 * @property {string} [valuesUnknownBefore]
 */

/**
 * @typedef {object} LoggedChange A row of a change log.
 * @property {string} at
 * @property {string} type
 * @property {string} name
 * @property {string} [cidr]
 * @property {string} [actor]
 * @property {string} [source]
 * @property {{field: string, key?: string, before?: unknown, after?: unknown}[]} [fields]
 * @property {true} [valuesUnknown]
 */

/**
 * @typedef {object} Cell
 * @property {string} cidr
 * @property {string} pool
 * @property {"Free" | "Allocated" | "InUse" | "Released" | "Reserved" | "Child" | "Mixed"} state
 * @property {string} used
 * @property {string} excluded
 * @property {boolean} [approximate]
 * @property {string} [block]
 * @property {string} [claim]
 * @property {string} [reason]
 * @property {string} [reserved_as] The same values as an allocation's `reservedAs`.
 */

/** @typedef {{cidr: string, prefixLength: number, items: Cell[], pools: {name: string, cidr: string}[]}} Grid */

/** @typedef {{name: string, parent?: PoolRef, cidrs: {cidr: string}[]}} PlanPool */
/** @typedef {{subnet: string, gateway?: string}} HolderNetwork */

/**
 * @typedef {object} PlanChange
 * @property {number} atRevision
 * @property {PlanPool[]} before
 * @property {PlanPool[]} after Empty if nothing changes.
 * @property {number} holdersTotal
 * @property {{claim?: string, cidr: string, before: HolderNetwork, after: HolderNetwork, routesChange?: boolean}[]} holders
 * @property {{pool: string, field: string, before: string, after: string}[]} [differences]
 * @property {string[]} [access]
 */

/**
 * @typedef {object} SearchHit
 * @property {"Tenant" | "Pool" | "Claim"} kind
 * @property {string} name
 * @property {string} [until] In a hit from the history: when its values ended.
 * @property {string} [endedBy]
 * @property {number} [generation]
 * @property {string[]} [cidrs]
 * @property {PoolRef} [pool]
 * @property {string} [owner]
 * @property {string} [description]
 * @property {Labels} [labels]
 */

/**
 * @typedef {object} Member
 * @property {number} id
 * @property {string} role
 * @property {string} address
 * @property {string} [httpUrl]
 * @property {string} [version] Absent while the answering node is not connected to the member.
 * @property {number} [matchedIndex]
 * @property {number} [lastContactMs]
 * @property {number} [knowsStateVersion]
 * @property {string} [connectionError]
 */

/**
 * @typedef {object} Cluster
 * @property {number} node
 * @property {number} [leader]
 * @property {number} term
 * @property {number} lastLogIndex
 * @property {number} appliedIndex
 * @property {number} revision
 * @property {number} [stateVersion]
 * @property {Member[]} members
 * @property {{lastFullAgeMs?: number, followerLagMs?: number}} [backup]
 */

/**
 * @typedef {object} Problem
 * @property {number} status 0 if the node did not respond.
 * @property {string} code
 * @property {string} detail
 * @property {string} [field]
 * @property {string} [parameter]
 * @property {{field: string, problem: string, allowed: string}[]} [fields]
 * @property {string} [cidr]
 * @property {Allocation} [held]
 * @property {PoolRef} [pool]
 * @property {number} [oldestRevision]
 */

/** @typedef {{role: string, tenant?: string, node?: string, pools?: string[]}} Role */
/** @typedef {{accessControl: boolean, actor?: string, roles: Role[]}} WhoAmI */

export {};
