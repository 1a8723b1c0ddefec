//! Definitions of all query parameters and headers. The query parsers use them too, so each name and range is declared once.

use super::Values::{Flag, Needed, Number, Text, Words};
use super::{LIMIT_MAX, Parameter, ParameterLocation, Values};
use crate::scalar::JSON_SAFE_INTEGER_MAX;

const REVISION_RANGE: Values = number_range_up_to(JSON_SAFE_INTEGER_MAX);
const PREFIX_LENGTH_RANGE: Values = number_range_up_to(128);
const PAGE_LIMIT_RANGE: Values = Number {
    min: 1,
    max: LIMIT_MAX,
};
const CASCADE_LIMIT_RANGE: Values = Number {
    min: 1,
    max: 10_000,
};

const fn number_range_up_to(max: u64) -> Values {
    Number { min: 0, max }
}

macro_rules! parameters {
    ($($id:ident $place:ident $name:literal $values:expr, $doc:literal;)*) => {$(
        const $id: Parameter = Parameter {
            name: $name,
            place: ParameterLocation::$place,
            values: $values,
            doc: $doc,
        };
    )*};
}

macro_rules! groups {
    ($($group:ident = $($parameter:ident)+;)*) => {
        $(pub(crate) const $group: &[Parameter] = &[$($parameter),+];)*
    };
}

groups! {
    READING = CONSISTENCY MAX_STALENESS IF_MIN_REVISION;
    PAGING = PAGE_LIMIT PAGE_TOKEN;
    DRY_RUN = DRY;
    RECOVERY = IN_USE;
    IF_REVISION = ONLY_REVISION;
    CASCADE = WITH_CASCADE AS_OF_REVISION CASCADE_LIMIT;
    GENERATION = ONLY_GENERATION;
    IDEMPOTENCY_KEY = KEY;
    IN_SPACE = ONE_SPACE;
    AT = MOMENT;
    REVISION = DIGEST_REVISION;
    LOG_CURSOR = LOG_CLUSTER LOG_AFTER LOG_CHECKSUM LOG_MARK;
    FREE = FREE_LENGTH FREE_LIMIT COUNT;
    LAYOUT = CELL_LENGTH FROM_ADDRESS RUNS;
    GRID = GRID_CIDR GRID_LENGTH;
    WORDS = QUERY WITH_HISTORY;
    EVENTS = AFTER_EVENT PAGE_LIMIT;
    FROM = FROM_REVISION LAST_EVENT IF_MIN_REVISION;
    CHANGE_FILTERS = OF_TENANT WHO SINCE;
    TENANT_FILTERS = LABEL_SELECTOR;
    POOL_FILTERS = PARENT POOL_CLASS SPACE FAMILY POOL_PHASE OWNER OWNER_PREFIX WITHIN CONTAINS LABEL_SELECTOR;
    CLAIM_FILTERS = POOL CLASS SPACE FAMILY CLAIM_PURPOSE PHASE OWNER OWNER_PREFIX WITHIN CONTAINS ALLOCATED_BEFORE LABEL_SELECTOR;
    ALLOCATION_FILTERS = POOL SPACE FAMILY PURPOSE PHASE OWNER OWNER_PREFIX WITHIN CONTAINS ALLOCATED_BEFORE LABEL_SELECTOR;
    HISTORY_FILTERS = OVERLAPS SPACE CLAIM POOL_NAME OWNER PHASE HELD_SINCE LABEL_SELECTOR;
    WATCH_FILTERS = KIND WATCHED_POOL OWNER LABEL_SELECTOR;
}

parameters! {
    CONSISTENCY Query "consistency" Words(&["local", "linearizable"]),
        "`local` (default): read this node's state, which may lag. `linearizable`: include every write acknowledged before this request.";
    MAX_STALENESS Query "maxStalenessMs" number_range_up_to(86_400_000),
        "Return 503 `stale` if the node's state may be older than this many milliseconds.";
    IF_MIN_REVISION Header "If-Min-Revision" REVISION_RANGE,
        "Wait until the node has applied at least this revision; 503 `stale` if it does not in time.";
    PAGE_LIMIT Query "limit" PAGE_LIMIT_RANGE,
        "Maximum number of items on the page; 100 by default.";
    PAGE_TOKEN Query "pageToken" Text,
        "`nextPageToken` of the previous page. Use the same filters. After 410, begin again without it.";
    DRY Query "dryRun" Flag,
        "Return the response that the request would get, but change nothing.";
    IN_USE Query "recovery" Flag,
        "Recreate a pool that is in use but missing from the restored backup. It starts closed, and may replace the backup's claims in a closed parent.";
    ONLY_REVISION Header "If-Revision" REVISION_RANGE,
        "Apply the request only if the object's `status.revision` equals this value; otherwise 412.";
    WITH_CASCADE Query "cascade" Flag,
        "Drain the pool and its child pools, release everything in them, and delete them once they are empty. Returns 409 `pool_in_use` if another tenant has an allocation there.";
    AS_OF_REVISION Query "asOfRevision" REVISION_RANGE,
        "Required with `cascade`: release only what was allocated up to this revision, which must not be in the future.";
    CASCADE_LIMIT Query "limit" CASCADE_LIMIT_RANGE,
        "With `cascade`: release at most this many blocks, lowest address first. If omitted, all are released, unless there are more than 10,000.";
    ONLY_GENERATION Query "generation" REVISION_RANGE,
        "Release only the allocation with this generation; returns 200 if it has already ended. Without this parameter, the request is not safe to retry.";
    KEY Header "Idempotency-Key" Text,
        "For a claim without a name: its name becomes `k-` and 32 hex digits of the key's SHA-256.";
    ONE_SPACE Query "space" Text,
        "The address space (routing domain). Defaults to `default`.";
    MOMENT Query "at" Text,
        "Look up the holder at a past revision (a number) or time (RFC 3339). Defaults to now.";
    AFTER_EVENT Query "after" Text,
        "Start after this event, `revision.ordinal`, or after a whole revision; at the oldest event by default.";
    DIGEST_REVISION Query "revision" REVISION_RANGE,
        "Hash the state after the first log entry with this revision, waiting for it if necessary. Defaults to the latest revision.";
    LOG_CLUSTER Query "clusterId" Text,
        "Required with `after`: the cluster that the backup belongs to.";
    LOG_AFTER Query "after" REVISION_RANGE,
        "The index of the backup's last entry. Without it, the response has no entries, and only names the cluster.";
    LOG_CHECKSUM Query "checksum" number_range_up_to(0xFFFF_FFFF),
        "The checksum of that entry, from the previous response.";
    LOG_MARK Query "completeUntil" Text,
        "The time up to which the backup is synced (RFC 3339), for the cluster's status and metrics.";
    FREE_LENGTH Query "prefixLength" PREFIX_LENGTH_RANGE,
        "List blocks of this prefix length, by address: 0 to 32 in an IPv4 pool.";
    FREE_LIMIT Query "limit" PAGE_LIMIT_RANGE,
        "Maximum number of blocks; 100 by default.";
    COUNT Query "count" Flag,
        "Only count the blocks.";
    CELL_LENGTH Query "prefixLength" PREFIX_LENGTH_RANGE,
        "Prefix length of the smallest part shown; by default the widest CIDR has 256 parts.";
    FROM_ADDRESS Query "from" Text,
        "Start at this address: `next` of the previous response.";
    RUNS Query "limit" PAGE_LIMIT_RANGE,
        "Maximum number of runs; 1,000 by default.";
    GRID_CIDR Query "within" Text,
        "The CIDR to divide, inside one of the pool's CIDRs; the pool's lowest CIDR by default.";
    GRID_LENGTH Query "prefixLength" PREFIX_LENGTH_RANGE,
        "Prefix length of a cell, at most 8 more than that of `within`; the next multiple of 8 by default.";
    QUERY Query "q" Needed,
        "Words that must all occur in the name, owner, description, labels, annotations or addresses. Case and accents do not matter.";
    WITH_HISTORY Query "history" Flag,
        "Also search released claims, and the earlier values of claims and pools.";
    HELD_SINCE Query "since" Text,
        "Only allocations that had not ended before this revision (a number) or time (RFC 3339).";
    FROM_REVISION Query "fromRevision" REVISION_RANGE,
        "Send the events after this revision; wait if it is in the future. Without this and `Last-Event-ID`, the stream starts with a bookmark, followed by new events. To resume after an event, use `Last-Event-ID`: one revision can have several events.";
    LAST_EVENT Header "Last-Event-ID" Text,
        "Continue after this event, on any node. It takes precedence over `fromRevision`.";
    PARENT Query "parent" Text,
        "Only children of this pool. In a list across tenants: of any pool with this name.";
    POOL_CLASS Query "class" Text,
        "Only pools that offer this class or were carved for it.";
    CLASS Query "class" Text,
        "Only claims of this class.";
    POOL Query "pool" Text,
        "Only items from this pool. In a list across tenants: from any pool with this name.";
    SPACE Query "space" Text,
        "Only items in this address space (routing domain).";
    FAMILY Query "family" Words(&["IPv4", "IPv6"]),
        "Only items of this address family.";
    POOL_PHASE Query "phase" Words(&["Ready", "Draining", "Exhausted"]),
        "Only items in this phase.";
    PHASE Query "phase" Words(&["Allocated", "InUse", "Released"]),
        "Only items in this phase.";
    CLAIM_PURPOSE Query "purpose" Words(&["Claim", "Reservation"]),
        "Only items with this purpose.";
    PURPOSE Query "purpose" Words(&["Claim", "Child", "Reservation"]),
        "Only items with this purpose.";
    OWNER Query "owner" Text,
        "Only items with exactly this owner.";
    OWNER_PREFIX Query "ownerPrefix" Text,
        "Only items of this owner or an owner below it: `node-1` matches `node-1/eth0`, but not `node-10`.";
    WITHIN Query "within" Text,
        "Only items with a block inside this CIDR.";
    CONTAINS Query "contains" Text,
        "Only items with a block that contains this address.";
    ALLOCATED_BEFORE Query "allocatedBefore" Text,
        "Only items allocated before this time (RFC 3339).";
    LABEL_SELECTOR Query "labelSelector" Text,
        "Only items whose labels meet all these requirements: `app=web,tier!=db,zone in (a,b),gpu,!old`.";
    OVERLAPS Query "cidr" Text,
        "Only blocks that overlap this address or CIDR.";
    CLAIM Query "claim" Text,
        "Only allocations of claims with this name.";
    POOL_NAME Query "pool" Text,
        "Only allocations from pools with this name.";
    OF_TENANT Query "tenant" Text,
        "Only changes in this tenant.";
    WHO Query "who" Text,
        "Only changes made by this actor, such as `token:ci`.";
    SINCE Query "since" Text,
        "Only changes at or after this time (RFC 3339).";
    KIND Query "kind" Words(&["Claim", "Pool", "Tenant", "Class"]),
        "Only events of this kind of object.";
    WATCHED_POOL Query "pool" Text,
        "Only events of this pool of the tenant, and of the claims from it.";
}
