//! The table of all operations, in the order of the docs.
//!
//! `id Method "path" body Schema needs Permission takes [parameters] "summary"`, then the good answers as `status Schema "when"`, then the codes
//! of its own. `[Schema]` is a page of a list, `{Schema}` a stream of events, a text another media type.

use super::parameters::{
    ALLOCATION_FILTERS, AT, CASCADE, CHANGE_FILTERS, CLAIM_FILTERS, DRY_RUN, EVENTS, FREE, FROM,
    GENERATION, HISTORY_FILTERS, IDEMPOTENCY_KEY, IF_REVISION, IN_SPACE, LAYOUT, PAGING,
    POOL_FILTERS, READING, RECOVERY, REVISION, TENANT_FILTERS, WATCH_FILTERS, WORDS,
};
use allocator::access::Permission;

use super::{Method, Needs, Operation, Response, ResponseBody};
use crate::problem::Code;

macro_rules! body {
    ([$schema:ident]) => {
        ResponseBody::ListOf(stringify!($schema))
    };
    ({ $schema:ident }) => {
        ResponseBody::EventsOf(stringify!($schema))
    };
    ($schema:ident) => {
        ResponseBody::Json(stringify!($schema))
    };
    ($media:literal) => {
        ResponseBody::Other($media)
    };
}

macro_rules! needs {
    (Nothing) => {
        Needs::Nothing
    };
    (Credential) => {
        Needs::Credential
    };
    ($permission:ident) => {
        Needs::Permission(Permission::$permission)
    };
}

macro_rules! operations {
    ($($tag:literal {$(
        $id:ident $method:ident $path:literal $(body $request:ident)? needs $needs:ident takes [$($parameters:ident)*]
        $summary:literal
        $($status:literal $answer:tt $doc:literal)*
        $(fails $($code:ident)+)?;
    )*})*) => {
        const TABLE: &[Operation] = &[$($(Operation {
            id: stringify!($id),
            method: Method::$method,
            path: $path,
            tag: $tag,
            needs: needs!($needs),
            summary: $summary,
            parameters: &[$($parameters),*],
            request: first(&[$(stringify!($request))?]),
            responses: &[$(Response { status: $status, doc: $doc, body: body!($answer) }),*],
            problems: &[$($(Code::$code),+)?],
        },)*)*];
    };
}

const fn first(names: &'static [&'static str]) -> Option<&'static str> {
    match names {
        [] => None,
        [first, ..] => Some(first),
    }
}

/// Every operation, in the order of the docs.
pub fn operations() -> impl Iterator<Item = &'static Operation> {
    TABLE.iter()
}

operations! {
"Tenants" {
    tenant_create Post "/v1/tenants" body TenantCreate needs Administer takes [DRY_RUN]
        "Creates a tenant."
        201 Tenant "The tenant was created."
        200 Tenant "The same tenant existed already."
        fails AlreadyExists MemoryFull;
    tenant_list Get "/v1/tenants" needs Credential takes [TENANT_FILTERS PAGING READING]
        "Lists the tenants by name."
        200 [Tenant] "A page of the list.";
    tenant_show Get "/v1/tenants/{tenant}" needs Read takes [READING]
        "Shows a tenant."
        200 Tenant "The tenant."
        fails TenantNotFound;
    tenant_edit Patch "/v1/tenants/{tenant}" body TenantPatch needs Administer takes [DRY_RUN IF_REVISION]
        "Edits a tenant. What it holds above a new limit stays."
        200 Tenant "The tenant after the edit."
        fails TenantNotFound RevisionMismatch VersionRefused MemoryFull;
    tenant_delete Delete "/v1/tenants/{tenant}" needs Administer takes [DRY_RUN IF_REVISION]
        "Deletes a tenant that has neither pools nor claims."
        200 Tenant "The tenant was deleted; the answer shows its last state."
        fails TenantNotFound RevisionMismatch VersionRefused TenantInUse;
}
"Pools" {
    pool_create Post "/v1/tenants/{tenant}/pools" body PoolCreate needs Manage takes [RECOVERY DRY_RUN]
        "Creates a root pool, or a child pool with a block of its parent."
        201 Pool "The pool was created."
        200 Pool "The same pool existed already."
        fails QuotaExceeded TenantNotFound PoolNotFound AlreadyExists CidrOverlap AddressTaken PoolDraining PoolClosed TooMany
            PrefixLengthOutOfBounds FamilyMismatch GatewayNotInSubnet NotPrivate PoolExhausted MemoryFull;
    pool_list Get "/v1/tenants/{tenant}/pools" needs Read takes [POOL_FILTERS PAGING READING]
        "Lists a tenant's pools by name."
        200 [Pool] "A page of the list."
        fails TenantNotFound;
    pool_list_all Get "/v1/pools" needs Read takes [POOL_FILTERS PAGING READING]
        "Lists the pools of all tenants, by tenant and name. Each names its tenant."
        200 [Pool] "A page of the list.";
    pool_show Get "/v1/tenants/{tenant}/pools/{pool}" needs Read takes [READING]
        "Shows a pool."
        200 Pool "The pool."
        fails TenantNotFound PoolNotFound;
    pool_edit Patch "/v1/tenants/{tenant}/pools/{pool}" body PoolPatch needs Manage takes [DRY_RUN IF_REVISION]
        "Edits a pool: its policy and its CIDRs. Existing claims keep their blocks."
        200 Pool "The pool after the edit."
        fails TenantNotFound PoolNotFound CidrOverlap PoolInUse TooMany RevisionMismatch FamilyMismatch GatewayNotInSubnet
            NotPrivate MemoryFull;
    pool_delete Delete "/v1/tenants/{tenant}/pools/{pool}" needs Manage takes [CASCADE DRY_RUN IF_REVISION]
        "Deletes an empty pool, or with `cascade` a pool and everything in it. The block of a child pool returns to its parent."
        200 PoolDeletion "The pool was deleted; the answer shows its last state. With `cascade`: what was released and what is left."
        fails TenantNotFound PoolNotFound PoolInUse TooMany RevisionMismatch InvalidField;
    pool_free Get "/v1/tenants/{tenant}/pools/{pool}/free" needs Read takes [FREE READING]
        "Lists a pool's free blocks: the largest possible ones first, or those of one prefix length."
        200 Free "The free blocks."
        fails TenantNotFound PoolNotFound;
    pool_map Get "/v1/tenants/{tenant}/pools/{pool}/map" needs Read takes [LAYOUT READING]
        "Shows a pool's layout by address, for drawing. The answer is bounded, however much the pool holds."
        200 PoolMap "The layout, as far as one answer goes."
        fails TenantNotFound PoolNotFound;
    pool_tree Get "/v1/tenants/{tenant}/pools/{pool}/tree" needs Read takes [READING]
        "Shows a pool and its child pools as a tree, with their utilization."
        200 PoolTree "The tree."
        fails TenantNotFound PoolNotFound;
}
"Claims" {
    claim_create Post "/v1/tenants/{tenant}/claims" body ClaimCreate needs Claim takes [DRY_RUN IDEMPOTENCY_KEY]
        "Claims a block. The name is the idempotency key: a repeat answers with the same block."
        201 Claim "The claim got a block."
        200 Claim "The same claim existed already; the answer shows its block."
        fails QuotaExceeded TenantNotFound PoolNotFound NoPoolMatches ClaimMismatch AddressTaken PoolDraining PoolClosed
            PrefixLengthOutOfBounds FamilyMismatch PoolExhausted MemoryFull;
    claim_list Get "/v1/tenants/{tenant}/claims" needs Read takes [CLAIM_FILTERS PAGING READING]
        "Lists a tenant's claims by name."
        200 [Claim] "A page of the list."
        fails TenantNotFound;
    claim_list_all Get "/v1/claims" needs Read takes [CLAIM_FILTERS PAGING READING]
        "Lists the claims of all tenants, by tenant and name. Each names its tenant."
        200 [Claim] "A page of the list.";
    claim_show Get "/v1/tenants/{tenant}/claims/{claim}" needs Read takes [READING]
        "Shows a claim."
        200 Claim "The claim."
        fails TenantNotFound ClaimNotFound;
    claim_edit Patch "/v1/tenants/{tenant}/claims/{claim}" body ClaimPatch needs Claim takes [DRY_RUN IF_REVISION]
        "Edits a claim: its lease, grace, labels and description. Its block stays."
        200 Claim "The claim after the edit."
        fails TenantNotFound PoolClosed ClaimNotFound RevisionMismatch VersionRefused MemoryFull;
    claim_release Delete "/v1/tenants/{tenant}/claims/{claim}" needs Claim takes [DRY_RUN IF_REVISION GENERATION]
        "Releases a claim and its block."
        200 Claim "The claim was released, now or before; the answer shows its last state."
        fails TenantNotFound ClaimNotFound GenerationStale RevisionMismatch VersionRefused;
    claim_confirm Post "/v1/tenants/{tenant}/claims/{claim}/confirm" body ClaimConfirm needs Claim takes [DRY_RUN]
        "Confirms that the holder uses its block."
        200 Claim "The claim is in use, now or since before."
        fails NotTheHolder TenantNotFound ClaimNotFound GenerationStale;
    claim_renew Post "/v1/tenants/{tenant}/claims/{claim}/renew" body ClaimRenew needs Claim takes [DRY_RUN]
        "Renews a claim's lease, starting now."
        200 Claim "The claim with its new lease."
        fails NotTheHolder TenantNotFound ClaimNotFound GenerationStale;
    batch_apply Post "/v1/tenants/{tenant}/batch" body Batch needs Claim takes [DRY_RUN]
        "Creates and releases up to 1,000 claims: all or none in one write, or each on its own."
        200 BatchAnswer "One result for each operation. A refused atomic batch answers with status and code of the first refused operation, `failedIndex` and `results`."
        fails QuotaExceeded TenantNotFound PoolNotFound NoPoolMatches ClaimNotFound ClaimMismatch AddressTaken PoolDraining PoolClosed
            GenerationStale PrefixLengthOutOfBounds FamilyMismatch NotApplied PoolExhausted MemoryFull;
}
"Allocations" {
    allocation_list Get "/v1/tenants/{tenant}/allocations" needs Read takes [ALLOCATION_FILTERS PAGING READING]
        "Lists the allocated blocks of a tenant's pools, by pool and address."
        200 [Allocation] "A page of the list."
        fails TenantNotFound PoolClosed PoolClosed;
    allocation_list_all Get "/v1/allocations" needs Read takes [ALLOCATION_FILTERS PAGING READING]
        "Lists the allocated blocks of all tenants, each once: by the holder's tenant, then as in that tenant's own list."
        200 [Allocation] "A page of the list.";
    allocation_show Get "/v1/tenants/{tenant}/allocations/{cidr}" needs Read takes [IN_SPACE READING]
        "Shows the allocation of exactly this block."
        200 Allocation "The allocation."
        fails TenantNotFound AllocationNotFound;
    allocation_delete Delete "/v1/tenants/{tenant}/allocations/{cidr}" needs Read takes [IN_SPACE READING DRY_RUN]
        "Always refused: an allocation goes with its claim or pool, which the answer names."
        fails TenantNotFound AllocationNotFound DeleteTheClaim;
    allocation_reclaim Post "/v1/tenants/{tenant}/allocations/reclaim" body AllocationReclaim needs Manage takes [DRY_RUN]
        "Frees a released block that is still kept for its holder."
        200 Allocation "The block is free; the answer shows the last state of the allocation."
        fails TenantNotFound AllocationNotFound AddressTaken GenerationStale;
    lookup_show Get "/v1/tenants/{tenant}/lookup/{cidr}" needs Read takes [AT IN_SPACE READING]
        "Shows who holds an address or block, or held it: the pools around it, the allocation and the claim."
        200 Lookup "What is known of it; `pools` is empty if no pool contains it."
        fails TenantNotFound Compacted TooMany;
}
"Owners" {
    owner_release Post "/v1/tenants/{tenant}/owners/release" body OwnerRelease needs Claim takes [DRY_RUN]
        "Releases the blocks that an owner got up to a revision, or the listed ones."
        200 OwnerReleased "The blocks were released, now or before."
        fails TenantNotFound PoolNotFound TooMany;
    owners_reconcile Post "/v1/tenants/{tenant}/owners/reconcile" body OwnersReconcile needs Claim takes [DRY_RUN]
        "Declares which owners still exist. An owner that was missing often and long enough loses all its blocks in the scope."
        200 Reconciled "Which owners are suspects, what was released, and which owners hold nothing."
        fails TenantNotFound TooMany TooManySuspects EpochStale MemoryFull;
}
"Search" {
    object_search Get "/v1/tenants/{tenant}/search" needs Read takes [WORDS PAGING READING]
        "Finds a tenant's pools and claims by their texts and addresses. Exact matches come first."
        200 [SearchHit] "A page of the list."
        fails TenantNotFound;
    object_search_all Get "/v1/search" needs Read takes [WORDS PAGING READING]
        "Finds tenants, pools and claims over all tenants."
        200 [SearchHit] "A page of the list.";
}
"Events" {
    history_list Get "/v1/tenants/{tenant}/history" needs Read takes [HISTORY_FILTERS PAGING READING]
        "Lists who held which block, from when to when: first the holdings whose blocks were freed, in that order, then the others."
        200 [Holding] "A page of the list."
        fails TenantNotFound;
    history_list_all Get "/v1/history" needs Read takes [HISTORY_FILTERS PAGING READING]
        "Lists the holdings of all tenants in the same way. Each names its tenant."
        200 [Holding] "A page of the list.";
    event_list Get "/v1/events" needs Read takes [EVENTS READING]
        "Lists the events of all tenants for an archive: each with its allocation and actor, and with everything that interrupts them."
        200 EventPage "A page of events, the oldest first.";
    event_watch Get "/v1/tenants/{tenant}/watch" needs Read takes [FROM WATCH_FILTERS]
        "Watches what happens to a tenant's pools and claims."
        200 {WatchEvent} "Server-sent events without end, in order and each once. A bookmark comes now and then if nothing else does."
        fails TenantNotFound Compacted;
    event_watch_all Get "/v1/watch" needs Read takes [FROM WATCH_FILTERS]
        "Watches all tenants. Each event names its tenant."
        200 {WatchEvent} "Server-sent events without end, in order and each once. A bookmark comes now and then if nothing else does."
        fails Compacted;
}
"Access" {
    whoami_show Get "/v1/whoami" needs Credential takes []
        "Shows who you are and what you may do."
        200 WhoAmI "What the node knows of you.";
    token_create Post "/v1/tokens" body TokenCreate needs Administer takes [DRY_RUN]
        "Creates a token. Only this answer shows the secret."
        201 Token "The token was created; `token` is the secret."
        fails TenantNotFound AlreadyExists TooMany VersionRefused MemoryFull;
    token_list Get "/v1/tokens" needs Administer takes [PAGING READING]
        "Lists the tokens by name, without their secrets."
        200 [Token] "A page of the list.";
    token_revoke Delete "/v1/tokens/{name}" needs Administer takes [DRY_RUN]
        "Revokes a token. What it let in and is not done yet will not be done."
        200 Token "The token was revoked."
        fails TokenNotFound;
    binding_create Post "/v1/bindings" body BindingCreate needs Administer takes [DRY_RUN]
        "Gives roles to a subject or group of another issuer, or to a client's certificate."
        201 Binding "The binding was created."
        200 Binding "The same binding existed already."
        fails TenantNotFound AlreadyExists TooMany VersionRefused MemoryFull;
    binding_list Get "/v1/bindings" needs Administer takes [PAGING READING]
        "Lists the bindings by name."
        200 [Binding] "A page of the list.";
    binding_delete Delete "/v1/bindings/{name}" needs Administer takes [DRY_RUN]
        "Deletes a binding."
        200 Binding "The binding was deleted."
        fails BindingNotFound;
    change_list Get "/v1/audit" needs Read takes [CHANGE_FILTERS PAGING READING]
        "Lists who did what, the oldest first."
        200 [Change] "A page of the list.";
}
"Cluster" {
    cluster_show Get "/v1/cluster" needs Read takes [READING]
        "Shows the members, the leader and how far each has come, as this node sees it."
        200 Cluster "The cluster.";
    digest_show Get "/v1/cluster/digest" needs Read takes [REVISION READING]
        "Shows a hash of this node's state at a revision, which is equal on every node."
        200 Digest "The digest."
        fails Compacted;
    member_add Post "/v1/cluster/members/{id}" body MemberAdd needs Administer takes [DRY_RUN]
        "Adds a node as a learner: it receives the log and does not vote."
        200 Cluster "The cluster with the new member."
        fails MemberExists MembershipRefused;
    member_promote Post "/v1/cluster/members/{id}/promote" needs Administer takes [DRY_RUN]
        "Turns a learner that has caught up into a voter."
        200 Cluster "The cluster with the new voter."
        fails MemberNotFound MembershipRefused;
    member_remove Delete "/v1/cluster/members/{id}" needs Administer takes [DRY_RUN]
        "Removes a member, even one that is gone for good."
        200 Cluster "The cluster without it."
        fails MemberNotFound MembershipRefused;
    member_lead Post "/v1/cluster/members/{id}/lead" needs Administer takes [DRY_RUN]
        "Makes a voter the leader."
        200 Cluster "The cluster with that leader."
        fails MemberNotFound MembershipRefused;
    backup_show Get "/v1/cluster/backup" needs Administer takes [READING]
        "Downloads the state of the whole cluster as one file, which `ipamd restore` takes."
        200 "application/octet-stream" "The backup."
        fails BackupFailed;
    member_rebuild Post "/v1/cluster/members/{id}/rebuild" needs Administer takes [DRY_RUN]
        "Rebuilds a member's state from the leader's and its own log. It continues after the answer: repeat the request until `done`."
        200 Rebuild "How far it is."
        fails MemberNotFound MembershipRefused;
    cluster_upgrade Post "/v1/cluster/upgrade" needs Administer takes [DRY_RUN]
        "Switches on the newest state version, once every member's program knows it. There is no way back."
        200 Cluster "The cluster after the upgrade."
        fails VersionRefused;
    time_correct Post "/v1/cluster/time/correct" needs Administer takes [DRY_RUN]
        "Sets the cluster's wall time back to that of the hosts' clocks, and redates the history. Make sure first that the clocks are right."
        200 TimeCorrected "The cluster's time is that of the hosts."
        fails VersionRefused;
    settings_show Get "/v1/cluster/settings" needs Read takes [READING]
        "Shows the settings of the cluster."
        200 Settings "The settings.";
    settings_edit Patch "/v1/cluster/settings" body SettingsPatch needs Administer takes [DRY_RUN]
        "Edits settings by a merge patch. A setting that is `null` gets its default."
        200 Settings "The settings after the edit.";
    clock_advance Post "/v1/cluster/clock/advance" body ClockAdvance needs Administer takes [DRY_RUN]
        "Moves the log's clock forward, on a node that was started with `--test-clock`."
        200 ClockAdvanced "The clock was moved."
        fails TestClockOff;
}
"Recovery after a restore" {
    recovery_show Get "/v1/cluster/recovery" needs Read takes [READING]
        "Shows whether a recovery is active, and lists the restores."
        200 Recovery "The recovery state.";
    recovery_end Post "/v1/cluster/recovery/end" needs Administer takes [DRY_RUN]
        "Opens all closed pools and ends the recovery."
        200 Recovery "The recovery has ended."
        fails VersionRefused;
    tenant_recovery_show Get "/v1/tenants/{tenant}/recovery" needs Read takes [READING]
        "Shows the last restore, and which of the tenant's hosts have reported since."
        200 TenantRecovery "The tenant's recovery state."
        fails TenantNotFound;
    recovery_report Post "/v1/tenants/{tenant}/recovery/reports" body RecoveryReport needs Claim takes [DRY_RUN]
        "Reports that a host has recovered the addresses that it uses."
        200 HostReport "The report was recorded."
        fails TenantNotFound TooMany VersionRefused MemoryFull;
    pool_open Post "/v1/tenants/{tenant}/pools/{pool}/open" needs Manage takes [DRY_RUN]
        "Opens a closed pool, and the blocks that hosts have of it. A pool that was draining before the restore keeps draining."
        200 Pool "The pool is open."
        fails TenantNotFound PoolNotFound VersionRefused;
}
"Health and documents" {
    livez_show Get "/livez" needs Nothing takes []
        "Whether the process should keep running."
        200 Health "It should."
        503 Health "It should not.";
    readyz_show Get "/readyz" needs Nothing takes []
        "Whether the node can serve requests now."
        200 Health "It can."
        503 Health "It cannot.";
    metrics_show Get "/metrics" needs Read takes []
        "The node's metrics for Prometheus."
        200 "text/plain" "The metrics.";
    openapi_show Get "/openapi.json" needs Nothing takes []
        "This contract as OpenAPI 3.1."
        200 "application/json" "The document.";
    docs_show Get "/docs" needs Nothing takes []
        "This contract as a page."
        200 "text/html" "The page.";
}
}
