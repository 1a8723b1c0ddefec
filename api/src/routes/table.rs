//! The table of all HTTP operations. Under each heading, the docs list them in this order.
//!
//! An entry is `id Method "path" body Schema needs Permission takes [parameters] "summary"`, then the success responses as `status
//! Schema "when"`, then the operation's own error codes. `[Schema]` is a page of a list, `{Schema}` is an event stream, and a
//! string is another media type.

use super::parameters::{
    ALLOCATION_FILTERS, AT, CASCADE, CHANGE_FILTERS, CLAIM_FILTERS, DRY_RUN, EVENTS, FREE, FROM,
    GENERATION, GRID, HISTORY_FILTERS, IDEMPOTENCY_KEY, IF_REVISION, IN_SPACE, LAYOUT, LOG_CURSOR,
    PAGING, POOL_FILTERS, READING, RECOVERY, REVISION, TENANT_FILTERS, WATCH_FILTERS, WORDS,
};
use ipam_types::access::Permission;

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
        const OPERATION_TABLE: &[Operation] = &[$($(Operation {
            id: stringify!($id),
            method: Method::$method,
            path: $path,
            tag: $tag,
            needs: needs!($needs),
            summary: $summary,
            parameters: &[$($parameters),*],
            request: first_type_name(&[$(stringify!($request))?]),
            responses: &[$(Response { status: $status, doc: $doc, body: body!($answer) }),*],
            problems: &[$($(Code::$code),+)?],
        },)*)*];
    };
}

const fn first_type_name(names: &'static [&'static str]) -> Option<&'static str> {
    match names {
        [] => None,
        [first, ..] => Some(first),
    }
}

/// Returns all operations of the HTTP API, in the order of the table.
pub fn operations() -> impl Iterator<Item = &'static Operation> {
    OPERATION_TABLE.iter()
}

operations! {
"Tenants" {
    tenant_create Post "/v1/tenants" body TenantCreate needs Administer takes [DRY_RUN]
        "Creates a tenant."
        201 Tenant "The tenant was created."
        200 Tenant "An identical tenant already exists."
        fails AlreadyExists MemoryFull;
    tenant_list Get "/v1/tenants" needs Credential takes [TENANT_FILTERS PAGING READING]
        "Lists the tenants by name."
        200 [Tenant] "A page of the list."
        fails Compacted;
    tenant_show Get "/v1/tenants/{tenant}" needs Read takes [READING]
        "Shows a tenant."
        200 Tenant "The tenant."
        fails TenantNotFound;
    tenant_edit Patch "/v1/tenants/{tenant}" body TenantPatch needs Administer takes [DRY_RUN IF_REVISION]
        "Edits a tenant. Lowering a quota releases nothing."
        200 Tenant "The tenant after the edit."
        fails TenantNotFound RevisionMismatch VersionRefused MemoryFull;
    tenant_delete Delete "/v1/tenants/{tenant}" needs Administer takes [DRY_RUN IF_REVISION]
        "Deletes a tenant that has neither pools nor claims, together with its classes."
        200 Tenant "The tenant was deleted; the response shows its last state."
        fails TenantNotFound RevisionMismatch VersionRefused TenantInUse;
}
"Pools" {
    pool_create Post "/v1/tenants/{tenant}/pools" body PoolCreate needs Manage takes [RECOVERY DRY_RUN]
        "Creates a root pool, or a child pool carved from its parent."
        201 Pool "The pool was created."
        200 Pool "An identical pool already exists."
        fails QuotaExceeded TenantNotFound PoolNotFound ClassNotFound AlreadyExists CidrOverlap AddressTaken PlanBlocked PoolDraining PoolClosed TooMany
            PrefixLengthOutOfBounds FamilyMismatch GatewayNotInSubnet NotPrivate PoolExhausted MemoryFull VlanTaken VlansExhausted;
    pool_list Get "/v1/tenants/{tenant}/pools" needs Read takes [POOL_FILTERS PAGING READING]
        "Lists a tenant's pools by name."
        200 [Pool] "A page of the list."
        fails TenantNotFound Compacted;
    pool_list_all Get "/v1/pools" needs Read takes [POOL_FILTERS PAGING READING]
        "Lists the pools of all tenants, by tenant and name. Each names its tenant."
        200 [Pool] "A page of the list."
        fails Compacted;
    pool_show Get "/v1/tenants/{tenant}/pools/{pool}" needs Read takes [READING]
        "Shows a pool."
        200 Pool "The pool."
        fails TenantNotFound PoolNotFound;
    pool_edit Patch "/v1/tenants/{tenant}/pools/{pool}" body PoolPatch needs Manage takes [DRY_RUN IF_REVISION]
        "Edits a pool: its policy and its CIDRs. Existing claims keep their blocks."
        200 Pool "The pool after the edit."
        fails TenantNotFound PoolNotFound PoolIsAlias CidrOverlap PoolInUse PlanBlocked TooMany RevisionMismatch FamilyMismatch GatewayNotInSubnet
            NotPrivate MemoryFull VlanTaken VlansExhausted PoolClosed;
    pool_delete Delete "/v1/tenants/{tenant}/pools/{pool}" needs Manage takes [CASCADE DRY_RUN IF_REVISION]
        "Deletes an empty pool, or with `cascade` a pool and everything in it. The block of a child pool returns to its parent."
        200 PoolDeletion "The pool was deleted; the response shows its last state. With `cascade`: what was released and what is left."
        fails TenantNotFound PoolNotFound PoolIsAlias PoolInUse PlanBlocked RangeHeld TooMany RevisionMismatch InvalidField;
    pool_free Get "/v1/tenants/{tenant}/pools/{pool}/free" needs Read takes [FREE READING]
        "Lists a pool's free blocks: the largest possible ones first, or those of one prefix length."
        200 Free "The free blocks."
        fails TenantNotFound PoolNotFound PoolIsAlias;
    pool_map Get "/v1/tenants/{tenant}/pools/{pool}/map" needs Read takes [LAYOUT READING]
        "Shows a pool's layout by address, for visualization. The response size is bounded, however large the pool."
        200 PoolMap "The layout, or its first part if `next` is set."
        fails TenantNotFound PoolNotFound PoolIsAlias;
    pool_cells Get "/v1/tenants/{tenant}/pools/{pool}/cells" needs Read takes [GRID READING]
        "Divides a CIDR of a pool into at most 256 cells and shows the usage of each, including inside child pools."
        200 PoolCells "The cells."
        fails TenantNotFound PoolNotFound PoolIsAlias;
    pool_tree Get "/v1/tenants/{tenant}/pools/{pool}/tree" needs Read takes [READING]
        "Shows a pool and its child pools as a tree, with their utilization."
        200 PoolTree "The tree."
        fails TenantNotFound PoolNotFound PoolIsAlias;
}
"Changes of the plan" {
    pool_resize Post "/v1/tenants/{tenant}/pools/{pool}/resize" body PoolResize needs Manage takes [DRY_RUN]
        "Gives a pool other CIDRs while its claims keep their blocks."
        200 PlanChange "What changed. A dry run is the preview."
        fails TenantNotFound PoolNotFound PoolIsAlias PlanBlocked PoolClosed RevisionMismatch VersionRefused TooMany MemoryFull
            PoolDraining PrefixLengthOutOfBounds FamilyMismatch NotPrivate;
    pool_split Post "/v1/tenants/{tenant}/pools/{pool}/split" body PoolSplit needs Manage takes [DRY_RUN]
        "Replaces a pool with its parts. Its name stays as their alias."
        200 PlanChange "What changed. A dry run is the preview."
        fails TenantNotFound PoolNotFound PoolIsAlias PlanBlocked PoolClosed RevisionMismatch VersionRefused TooMany MemoryFull
            AlreadyExists QuotaExceeded PrefixLengthOutOfBounds;
    pool_merge Post "/v1/tenants/{tenant}/pools/{pool}/merge" body PoolMerge needs Manage takes [DRY_RUN]
        "Merges other pools into this one, whose settings win. Their names stay as aliases."
        200 PlanChange "What changed. A dry run is the preview."
        fails TenantNotFound PoolNotFound PoolIsAlias PlanBlocked PoolClosed RevisionMismatch VersionRefused TooMany MemoryFull
            PrefixLengthOutOfBounds NotPrivate;
    pool_move Post "/v1/tenants/{tenant}/pools/{pool}/move" body PoolMove needs Manage takes [DRY_RUN]
        "Moves a pool with everything in it below another parent, to the top, or to another space."
        200 PlanChange "What changed. A dry run is the preview."
        fails TenantNotFound PoolNotFound PoolIsAlias PlanBlocked PoolClosed RevisionMismatch VersionRefused TooMany MemoryFull
            PoolDraining PrefixLengthOutOfBounds NotPrivate;
    pool_insert Post "/v1/tenants/{tenant}/pools/{pool}/insert" body PoolInsert needs Manage takes [DRY_RUN]
        "Creates this pool above the pools that lie in its CIDRs."
        200 PlanChange "What changed. A dry run is the preview."
        fails TenantNotFound PoolNotFound PoolIsAlias PlanBlocked PoolClosed RevisionMismatch VersionRefused TooMany MemoryFull
            AlreadyExists QuotaExceeded PoolDraining PrefixLengthOutOfBounds FamilyMismatch;
    pool_rename Post "/v1/tenants/{tenant}/pools/{pool}/rename" body PoolRename needs Manage takes [DRY_RUN]
        "Renames a pool. Its old name stays as an alias."
        200 PlanChange "What changed. A dry run is the preview."
        fails TenantNotFound PoolNotFound PoolIsAlias PlanBlocked PoolClosed RevisionMismatch VersionRefused TooMany MemoryFull
            AlreadyExists;
    alias_delete Delete "/v1/tenants/{tenant}/aliases/{name}" needs Manage takes [DRY_RUN]
        "Frees a former name of a pool. Requests that still use it are refused afterwards."
        200 Pool "The alias was deleted; the response shows its last state."
        fails TenantNotFound PoolNotFound InvalidField VersionRefused;
}
"Classes" {
    class_create Post "/v1/tenants/{tenant}/classes" body ClassCreate needs Manage takes [DRY_RUN]
        "Creates a class: a kind of address that claims request instead of naming a pool."
        201 Class "The class was created."
        200 Class "An identical class already exists."
        fails TenantNotFound ClassNotFound AlreadyExists TooMany VersionRefused MemoryFull;
    class_list Get "/v1/tenants/{tenant}/classes" needs Read takes [TENANT_FILTERS PAGING READING]
        "Lists a tenant's classes by name."
        200 [Class] "A page of the list."
        fails TenantNotFound Compacted;
    class_show Get "/v1/tenants/{tenant}/classes/{class}" needs Read takes [READING]
        "Shows a class."
        200 Class "The class."
        fails TenantNotFound ClassNotFound;
    class_edit Patch "/v1/tenants/{tenant}/classes/{class}" body ClassPatch needs Manage takes [DRY_RUN IF_REVISION]
        "Edits a class. Existing pools and claims stay as they are."
        200 Class "The class after the edit."
        fails TenantNotFound ClassNotFound RevisionMismatch VersionRefused MemoryFull;
    class_delete Delete "/v1/tenants/{tenant}/classes/{class}" needs Manage takes [DRY_RUN IF_REVISION]
        "Deletes a class that has no claims, carved pools or child classes."
        200 Class "The class was deleted; the response shows its last state."
        fails TenantNotFound ClassNotFound ClassInUse RevisionMismatch VersionRefused;
}
"Claims" {
    claim_create Post "/v1/tenants/{tenant}/claims" body ClaimCreate needs Claim takes [DRY_RUN IDEMPOTENCY_KEY]
        "Claims a block. The name is the idempotency key: a repeated request returns the same block."
        201 Claim "A block was allocated to the claim."
        200 Claim "The claim already exists; the response shows its block."
        fails QuotaExceeded TenantNotFound PoolNotFound NoPoolMatches ClaimMismatch AddressTaken PoolDraining PoolClosed
            ClassNotFound NoDefaultClass NoOfferingPool ScopeRolesMissing RangeHeld BlockRetained VersionRefused
            PrefixLengthOutOfBounds FamilyMismatch PoolExhausted MemoryFull;
    claim_list Get "/v1/tenants/{tenant}/claims" needs Read takes [CLAIM_FILTERS PAGING READING]
        "Lists a tenant's claims by name."
        200 [Claim] "A page of the list."
        fails TenantNotFound Compacted;
    claim_list_all Get "/v1/claims" needs Read takes [CLAIM_FILTERS PAGING READING]
        "Lists the claims of all tenants, by tenant and name. Each names its tenant."
        200 [Claim] "A page of the list."
        fails Compacted;
    claim_show Get "/v1/tenants/{tenant}/claims/{claim}" needs Read takes [READING]
        "Shows a claim."
        200 Claim "The claim."
        fails TenantNotFound ClaimNotFound;
    claim_edit Patch "/v1/tenants/{tenant}/claims/{claim}" body ClaimPatch needs Claim takes [DRY_RUN IF_REVISION]
        "Edits a claim's lease, grace period, labels and description. Its block does not change."
        200 Claim "The claim after the edit."
        fails TenantNotFound PoolClosed ClaimNotFound RevisionMismatch VersionRefused MemoryFull;
    claim_release Delete "/v1/tenants/{tenant}/claims/{claim}" needs Claim takes [DRY_RUN IF_REVISION GENERATION]
        "Releases a claim and its block."
        200 Claim "The allocation was released, by this request or an earlier one. The response shows that allocation, even if a newer claim has the same name."
        fails TenantNotFound ClaimNotFound GenerationStale RevisionMismatch VersionRefused PoolInUse RangeHeld PoolClosed TooMany;
    claim_confirm Post "/v1/tenants/{tenant}/claims/{claim}/confirm" body ClaimConfirm needs Claim takes [DRY_RUN]
        "Confirms that the holder uses its block."
        200 Claim "The claim is now in use, or already was."
        fails NotTheHolder TenantNotFound ClaimNotFound GenerationStale;
    claim_renew Post "/v1/tenants/{tenant}/claims/{claim}/renew" body ClaimRenew needs Claim takes [DRY_RUN]
        "Renews a claim's lease, starting now."
        200 Claim "The claim with its new lease."
        fails NotTheHolder TenantNotFound ClaimNotFound GenerationStale;
    claim_grow Post "/v1/tenants/{tenant}/claims/{claim}/grow" body ClaimGrow needs Claim takes [DRY_RUN]
        "Widens a claim's block in place, as a new generation."
        200 Claim "The claim with its wider block."
        fails QuotaExceeded TenantNotFound PoolNotFound ClaimNotFound AddressTaken PoolDraining PoolClosed GenerationStale
            PrefixLengthOutOfBounds VersionRefused MemoryFull;
    claim_handover Post "/v1/tenants/{tenant}/claims/{claim}/handover" body ClaimHandover needs Claim takes [DRY_RUN]
        "Gives a claim to another owner, as a new generation. Its block is never free."
        200 Claim "The claim with its new owner."
        fails TenantNotFound ClaimNotFound PoolClosed GenerationStale VersionRefused MemoryFull;
    claim_rename Post "/v1/tenants/{tenant}/claims/{claim}/rename" body ClaimRename needs Claim takes [DRY_RUN]
        "Gives a claim another name, as a new generation. It keeps its block."
        200 Claim "The claim under its new name."
        fails TenantNotFound ClaimNotFound PoolClosed PlanBlocked GenerationStale VersionRefused MemoryFull;
    claim_move Post "/v1/tenants/{tenant}/claims/{claim}/move" body ClaimMove needs Claim takes [DRY_RUN]
        "Moves a claim to another pool or address, as a new generation. The old block goes through its grace period, or is retained if it has none."
        200 Claim "The claim with its new block."
        fails QuotaExceeded TenantNotFound PoolNotFound ClaimNotFound AddressTaken PoolDraining PoolClosed PlanBlocked GenerationStale
            PrefixLengthOutOfBounds FamilyMismatch PoolExhausted VersionRefused MemoryFull;
    claim_restore Post "/v1/tenants/{tenant}/claims/{claim}/restore" body ClaimRestore needs Claim takes [DRY_RUN]
        "Brings back a released claim with its block and its fields, as a new generation. It never gets another block."
        201 Claim "The claim has its block again."
        200 Claim "The claim had its block again already."
        fails QuotaExceeded TenantNotFound PoolNotFound ClaimNotFound ClassNotFound ClaimMismatch AddressTaken PoolDraining PoolClosed
            PlanBlocked PrefixLengthOutOfBounds MemoryFull;
    batch_apply Post "/v1/tenants/{tenant}/batch" body Batch needs Claim takes [DRY_RUN]
        "Creates and releases up to 1,000 claims, either atomically or independently of each other."
        200 BatchAnswer "One result for each operation. A rejected atomic batch returns the status and code of the first rejected operation, with `failedIndex` and `results`."
        fails QuotaExceeded TenantNotFound PoolNotFound NoPoolMatches ClaimNotFound ClaimMismatch AddressTaken PoolDraining PoolClosed
            ClassNotFound NoDefaultClass NoOfferingPool ScopeRolesMissing RangeHeld BlockRetained VersionRefused PoolInUse
            GenerationStale PrefixLengthOutOfBounds FamilyMismatch NotApplied PoolExhausted MemoryFull;
}
"Allocations" {
    allocation_list Get "/v1/tenants/{tenant}/allocations" needs Read takes [ALLOCATION_FILTERS PAGING READING]
        "Lists the allocated blocks of a tenant's pools, by pool and address."
        200 [Allocation] "A page of the list."
        fails TenantNotFound PoolClosed Compacted;
    allocation_list_all Get "/v1/allocations" needs Read takes [ALLOCATION_FILTERS PAGING READING]
        "Lists the allocated blocks of all tenants, each once: ordered by the holder's tenant, then as in that tenant's own list."
        200 [Allocation] "A page of the list."
        fails Compacted;
    allocation_show Get "/v1/tenants/{tenant}/allocations/{cidr}" needs Read takes [IN_SPACE READING]
        "Shows the allocation of exactly this block."
        200 Allocation "The allocation."
        fails TenantNotFound AllocationNotFound;
    allocation_delete Delete "/v1/tenants/{tenant}/allocations/{cidr}" needs Read takes [IN_SPACE READING DRY_RUN]
        "Always rejected: delete the claim or pool that holds the allocation. The response names it."
        fails TenantNotFound AllocationNotFound DeleteTheClaim;
    allocation_reclaim Post "/v1/tenants/{tenant}/allocations/reclaim" body AllocationReclaim needs Manage takes [DRY_RUN]
        "Frees a released block before its grace period ends, or a retained one."
        200 Allocation "The block is free; the response shows the last state of the allocation."
        fails TenantNotFound AllocationNotFound AddressTaken GenerationStale;
    lookup_show Get "/v1/tenants/{tenant}/lookup/{cidr}" needs Read takes [AT IN_SPACE READING]
        "Shows who holds or held an address or block: the enclosing pools, the allocation and the claim."
        200 Lookup "The result; `pools` is empty if no pool contains the address."
        fails TenantNotFound Compacted TooMany;
}
"Owners" {
    owner_release Post "/v1/tenants/{tenant}/owners/release" body OwnerRelease needs Claim takes [DRY_RUN]
        "Releases the blocks allocated to an owner up to a revision, or a list of blocks."
        200 OwnerReleased "The blocks were released, by this request or an earlier one."
        fails TenantNotFound PoolNotFound TooMany;
    owners_reconcile Post "/v1/tenants/{tenant}/owners/reconcile" body OwnersReconcile needs Claim takes [DRY_RUN]
        "Declares which owners still exist. An owner that stays missing for the given number of calls and grace period loses all its blocks in the scope."
        200 Reconciled "The missing owners (suspects), the released blocks, and the live owners that hold nothing."
        fails TenantNotFound TooMany TooManySuspects EpochStale MemoryFull;
}
"Search" {
    object_search Get "/v1/tenants/{tenant}/search" needs Read takes [WORDS PAGING READING]
        "Searches a tenant's pools and claims by text and address. Exact matches come first."
        200 [SearchHit] "A page of the list."
        fails TenantNotFound Compacted;
    object_search_all Get "/v1/search" needs Read takes [WORDS PAGING READING]
        "Searches the tenants, pools and claims of the whole cluster."
        200 [SearchHit] "A page of the list."
        fails Compacted;
}
"Events" {
    history_list Get "/v1/tenants/{tenant}/history" needs Read takes [HISTORY_FILTERS PAGING READING]
        "Lists who held which block, and when: first the ended allocations, in the order in which their blocks were freed, then the current ones. An allocation that ends during the listing may appear among the current ones."
        200 [Holding] "A page of the list."
        fails TenantNotFound Compacted;
    history_list_all Get "/v1/history" needs Read takes [HISTORY_FILTERS PAGING READING]
        "Lists the allocation history of all tenants, in the same order. Each item names its tenant."
        200 [Holding] "A page of the list."
        fails Compacted;
    claim_changes Get "/v1/tenants/{tenant}/claims/{claim}/changes" needs Read takes [PAGING READING]
        "Lists who changed a claim and when, with the values before and after, newest first. It follows renames, and omits renewals."
        200 [ObjectChange] "A page of the list."
        fails TenantNotFound ClaimNotFound Compacted;
    pool_changes Get "/v1/tenants/{tenant}/pools/{pool}/changes" needs Read takes [PAGING READING]
        "Lists who changed a pool and when, with the values before and after, newest first. It follows renames."
        200 [ObjectChange] "A page of the list."
        fails TenantNotFound PoolNotFound Compacted;
    event_list Get "/v1/events" needs Read takes [EVENTS READING]
        "Lists the events of all tenants for archiving, each with its allocation and actor. Gaps and restores are reported."
        200 EventPage "A page of events, the oldest first.";
    event_watch Get "/v1/tenants/{tenant}/watch" needs Read takes [FROM WATCH_FILTERS]
        "Streams the changes to a tenant and to its pools, classes and claims."
        200 {WatchEvent} "An endless stream of server-sent events, in order and without duplicates. An idle stream gets periodic bookmarks."
        fails TenantNotFound Compacted;
    event_watch_all Get "/v1/watch" needs Read takes [FROM WATCH_FILTERS]
        "Streams the changes of all tenants. Each event names its tenant."
        200 {WatchEvent} "An endless stream of server-sent events, in order and without duplicates. An idle stream gets periodic bookmarks."
        fails Compacted;
}
"Access" {
    whoami_show Get "/v1/whoami" needs Credential takes []
        "Shows the caller's identity and roles."
        200 WhoAmI "The caller's identity and roles.";
    sign_in_show Get "/v1/sign-in" needs Nothing takes []
        "Lists the providers for single sign-on."
        200 SignInOptions "The providers; none if single sign-on is not configured.";
    sign_in_exchange Post "/v1/sign-in" body SignInExchange needs Nothing takes []
        "Exchanges an authorization code for an ID token at a configured provider. The node stores nothing."
        200 SignedIn "The provider accepted the code."
        fails Unauthenticated;
    token_create Post "/v1/tokens" body TokenCreate needs Administer takes [DRY_RUN]
        "Creates a token. Only this response contains the secret."
        201 Token "The token was created; `token` is the secret."
        fails TenantNotFound AlreadyExists TooMany VersionRefused MemoryFull;
    token_list Get "/v1/tokens" needs Administer takes [PAGING READING]
        "Lists the tokens by name, without their secrets."
        200 [Token] "A page of the list."
        fails Compacted;
    token_revoke Delete "/v1/tokens/{name}" needs Administer takes [DRY_RUN]
        "Revokes a token. Its requests that are still pending are rejected too."
        200 Token "The token was revoked."
        fails TokenNotFound;
    binding_create Post "/v1/bindings" body BindingCreate needs Administer takes [DRY_RUN]
        "Grants roles to a subject or group of an external token issuer, or to a client certificate."
        201 Binding "The binding was created."
        200 Binding "An identical binding already exists."
        fails TenantNotFound AlreadyExists TooMany VersionRefused MemoryFull;
    binding_list Get "/v1/bindings" needs Administer takes [PAGING READING]
        "Lists the bindings by name."
        200 [Binding] "A page of the list."
        fails Compacted;
    binding_delete Delete "/v1/bindings/{name}" needs Administer takes [DRY_RUN]
        "Deletes a binding."
        200 Binding "The binding was deleted."
        fails BindingNotFound;
    change_list Get "/v1/audit" needs Read takes [CHANGE_FILTERS PAGING READING]
        "Lists the audit log: who changed what, oldest first."
        200 [Change] "A page of the list."
        fails Compacted;
}
"Cluster" {
    cluster_show Get "/v1/cluster" needs Read takes [READING]
        "Shows the members, the leader and each member's replication progress, as this node sees them."
        200 Cluster "The cluster.";
    digest_show Get "/v1/cluster/digest" needs Read takes [REVISION READING]
        "Shows a hash of this node's state at a revision. All nodes must report the same hash."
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
        "Removes a member, even one that is permanently unreachable."
        200 Cluster "The cluster without the member."
        fails MemberNotFound MembershipRefused;
    member_lead Post "/v1/cluster/members/{id}/lead" needs Administer takes [DRY_RUN]
        "Transfers leadership to a voter."
        200 Cluster "The cluster with that leader."
        fails MemberNotFound MembershipRefused;
    backup_show Get "/v1/cluster/backup" needs Administer takes [READING]
        "Downloads the cluster's state as one file for `ipamd restore`."
        200 "application/octet-stream" "The backup."
        fails BackupFailed;
    backup_log_show Get "/v1/cluster/backup/log" needs Administer takes [LOG_CURSOR READING]
        "Downloads the next committed log entries for `ipamctl cluster backup --follow`. After 410, take a new full backup."
        200 "application/octet-stream" "About 1 MiB of entries at most. A linearizable read that reaches the end of the log also has a time up to which they are complete."
        fails Compacted BackupFailed;
    member_rebuild Post "/v1/cluster/members/{id}/rebuild" needs Administer takes [DRY_RUN]
        "Rebuilds a member's state from the leader's state and its own log. The rebuild runs in the background: repeat the request until `done`."
        200 Rebuild "The progress of the rebuild."
        fails MemberNotFound MembershipRefused;
    cluster_upgrade Post "/v1/cluster/upgrade" needs Administer takes [DRY_RUN]
        "Activates the newest state version, once every member's binary supports it. This cannot be undone."
        200 Cluster "The cluster after the upgrade."
        fails VersionRefused;
    time_correct Post "/v1/cluster/time/correct" needs Administer takes [DRY_RUN]
        "Resets the cluster's wall time to the hosts' clocks, and corrects the timestamps in the history. Check first that the clocks are right."
        200 TimeCorrected "The cluster's time matches the hosts' clocks."
        fails VersionRefused;
    settings_show Get "/v1/cluster/settings" needs Read takes [READING]
        "Shows the settings of the cluster."
        200 Settings "The settings.";
    settings_edit Patch "/v1/cluster/settings" body SettingsPatch needs Administer takes [DRY_RUN]
        "Edits settings with a JSON merge patch. `null` resets a setting to its default."
        200 Settings "The settings after the edit.";
    clock_advance Post "/v1/cluster/clock/advance" body ClockAdvance needs Administer takes [DRY_RUN]
        "Advances the replicated clock. Only on a node started with `--test-clock`."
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
        fails PlanBlocked VersionRefused;
    tenant_recovery_show Get "/v1/tenants/{tenant}/recovery" needs Read takes [READING]
        "Shows the last restore, and which of the tenant's hosts have reported since."
        200 TenantRecovery "The tenant's recovery state."
        fails TenantNotFound;
    recovery_report Post "/v1/tenants/{tenant}/recovery/reports" body RecoveryReport needs Claim takes [DRY_RUN]
        "Reports that a host has recovered the addresses that it uses."
        200 HostReport "The report was recorded."
        fails TenantNotFound TooMany VersionRefused MemoryFull;
    pool_open Post "/v1/tenants/{tenant}/pools/{pool}/open" needs Manage takes [DRY_RUN]
        "Opens a closed pool and its node blocks. A pool that was draining before the restore keeps draining."
        200 Pool "The pool is open."
        fails TenantNotFound PoolNotFound PoolIsAlias PlanBlocked VersionRefused;
}
"Health and documents" {
    livez_show Get "/livez" needs Nothing takes []
        "Liveness probe: whether the process should keep running."
        200 Health "The node is live."
        503 Health "The process should be restarted.";
    readyz_show Get "/readyz" needs Nothing takes []
        "Readiness probe: whether the node can serve requests now."
        200 Health "The node is ready."
        503 Health "The node is not ready; the body lists the reasons.";
    metrics_show Get "/metrics" needs Read takes []
        "The node's metrics for Prometheus."
        200 "text/plain" "The metrics.";
    openapi_show Get "/openapi.json" needs Nothing takes []
        "This API as an OpenAPI 3.1 document."
        200 "application/json" "The document.";
    docs_show Get "/docs" needs Nothing takes []
        "This API as an HTML page."
        200 "text/html" "The page.";
}
}
