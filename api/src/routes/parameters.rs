//! Query parameters and headers. The query parsers use them too, so names and bounds stand here alone.

use super::Values::{Flag, Needed, Number, Text, Words};
use super::{LIMIT_MAX, Parameter, ParameterLocation, Values};
use crate::scalar::NUMBER_MAX;

const REVISIONS: Values = up_to(NUMBER_MAX);
const LENGTHS: Values = up_to(128);
const LIMITS: Values = Number {
    min: 1,
    max: LIMIT_MAX,
};
const BLOCKS: Values = Number {
    min: 1,
    max: 10_000,
};

const fn up_to(max: u64) -> Values {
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
    FREE = FREE_LENGTH FREE_LIMIT COUNT;
    LAYOUT = CELL_LENGTH FROM_ADDRESS RUNS;
    WORDS = QUERY;
    EVENTS = AFTER_EVENT PAGE_LIMIT;
    FROM = FROM_REVISION LAST_EVENT IF_MIN_REVISION;
    CHANGE_FILTERS = OF_TENANT WHO SINCE;
    TENANT_FILTERS = LABEL_SELECTOR;
    POOL_FILTERS = PARENT SPACE FAMILY POOL_PHASE OWNER OWNER_PREFIX WITHIN CONTAINS LABEL_SELECTOR;
    CLAIM_FILTERS = POOL SPACE FAMILY CLAIM_PURPOSE PHASE OWNER OWNER_PREFIX WITHIN CONTAINS ALLOCATED_BEFORE LABEL_SELECTOR;
    ALLOCATION_FILTERS = POOL SPACE FAMILY PURPOSE PHASE OWNER OWNER_PREFIX WITHIN CONTAINS ALLOCATED_BEFORE LABEL_SELECTOR;
    HISTORY_FILTERS = OVERLAPS SPACE CLAIM POOL_NAME OWNER;
    WATCH_FILTERS = KIND WATCHED_POOL OWNER LABEL_SELECTOR;
}

parameters! {
    CONSISTENCY Query "consistency" Words(&["local", "linearizable"]),
        "`local`: the state of this node (default). `linearizable`: a state with every write that was answered before.";
    MAX_STALENESS Query "maxStalenessMs" up_to(86_400_000),
        "Answer 503 `stale` if the state may be older than this.";
    IF_MIN_REVISION Header "If-Min-Revision" REVISIONS,
        "Answer from a state of at least this revision.";
    PAGE_LIMIT Query "limit" LIMITS,
        "Maximum number of items on the page; 100 by default.";
    PAGE_TOKEN Query "pageToken" Text,
        "`nextPageToken` of the page before, with the same filters.";
    DRY Query "dryRun" Flag,
        "Answer exactly as the request would be answered, and change nothing.";
    IN_USE Query "recovery" Flag,
        "The pool is in use, and the restored backup lacks it. It starts closed, and may replace the backup's claims in a closed parent.";
    ONLY_REVISION Header "If-Revision" REVISIONS,
        "Only if this is its `status.revision`; otherwise 412.";
    WITH_CASCADE Query "cascade" Flag,
        "Drain the pool and its child pools, release everything in them, and delete them once they are empty. If another tenant holds something there, the answer is 409 `pool_in_use`.";
    AS_OF_REVISION Query "asOfRevision" REVISIONS,
        "Required with `cascade`: release only what was allocated up to this revision, which must not be in the future.";
    CASCADE_LIMIT Query "limit" BLOCKS,
        "With `cascade`: release at most this many blocks, lowest address first. Without it all, unless there are more than 10,000.";
    ONLY_GENERATION Query "generation" REVISIONS,
        "Release only this holding; if it has already ended, the answer is 200. Without it, the request is not safe to repeat.";
    KEY Header "Idempotency-Key" Text,
        "For a claim without a name: its name becomes `k-` and 32 hex digits of the key's SHA-256.";
    ONE_SPACE Query "space" Text,
        "The routing domain; `default` by default.";
    MOMENT Query "at" Text,
        "Who held it at a revision (a number) or time (RFC 3339); now by default.";
    AFTER_EVENT Query "after" Text,
        "Start after this event, `revision.ordinal`, or after a whole revision; at the oldest event by default.";
    DIGEST_REVISION Query "revision" REVISIONS,
        "The state after the first log entry with this revision, which the answer waits for; the latest by default.";
    FREE_LENGTH Query "prefixLength" LENGTHS,
        "List blocks of this prefix length, by address: 0 to 32 in an IPv4 pool.";
    FREE_LIMIT Query "limit" LIMITS,
        "Maximum number of blocks; 100 by default.";
    COUNT Query "count" Flag,
        "Only count the blocks.";
    CELL_LENGTH Query "prefixLength" LENGTHS,
        "Prefix length of the smallest part shown; by default the widest CIDR has 256 parts.";
    FROM_ADDRESS Query "from" Text,
        "Start at this address: `next` of the answer before.";
    RUNS Query "limit" LIMITS,
        "Maximum number of runs; 1,000 by default.";
    QUERY Query "q" Needed,
        "Words that must all occur in the name, owner, description, labels, annotations or addresses. Case and accents do not matter.";
    FROM_REVISION Query "fromRevision" REVISIONS,
        "Send the events after this revision; wait if it is in the future. Without this and `Last-Event-ID`: a bookmark, then new events.";
    LAST_EVENT Header "Last-Event-ID" Text,
        "Continue after this event, on any node. It takes precedence over `fromRevision`.";
    PARENT Query "parent" Text,
        "Only children of this pool of the tenant; in a list over all tenants, of pools with this name.";
    POOL Query "pool" Text,
        "Only from this pool of the tenant; in a list over all tenants, from pools with this name.";
    SPACE Query "space" Text,
        "Only of this routing domain.";
    FAMILY Query "family" Words(&["IPv4", "IPv6"]),
        "Only of this address family.";
    POOL_PHASE Query "phase" Words(&["Ready", "Draining", "Exhausted"]),
        "Only in this phase.";
    PHASE Query "phase" Words(&["Allocated", "InUse", "Released"]),
        "Only in this phase.";
    CLAIM_PURPOSE Query "purpose" Words(&["Claim", "Reservation"]),
        "Only for this purpose.";
    PURPOSE Query "purpose" Words(&["Claim", "Child", "Reservation"]),
        "Only for this purpose.";
    OWNER Query "owner" Text,
        "Only of exactly this owner.";
    OWNER_PREFIX Query "ownerPrefix" Text,
        "Only of this owner and all under it: `node-1` covers `node-1/eth0`, but not `node-10`.";
    WITHIN Query "within" Text,
        "Only with a block inside this CIDR.";
    CONTAINS Query "contains" Text,
        "Only with a block that contains this address.";
    ALLOCATED_BEFORE Query "allocatedBefore" Text,
        "Only if allocated before this time (RFC 3339).";
    LABEL_SELECTOR Query "labelSelector" Text,
        "Only with labels that meet all these requirements: `app=web,tier!=db,zone in (a,b),gpu,!old`.";
    OVERLAPS Query "cidr" Text,
        "Only blocks that overlap this address or CIDR.";
    CLAIM Query "claim" Text,
        "Only of claims with this name.";
    POOL_NAME Query "pool" Text,
        "Only from pools with this name.";
    OF_TENANT Query "tenant" Text,
        "Only of this tenant.";
    WHO Query "who" Text,
        "Only by this actor, such as `token:ci`.";
    SINCE Query "since" Text,
        "Only from this time on (RFC 3339).";
    KIND Query "kind" Words(&["Claim", "Pool", "Tenant"]),
        "Only events of this kind of object.";
    WATCHED_POOL Query "pool" Text,
        "Only events of this pool of the tenant, and of the claims from it.";
}
