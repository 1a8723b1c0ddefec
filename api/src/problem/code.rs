//! The error catalogue: every error code of the HTTP API, with its status, title and documentation.
//!
//! 1. A released code never changes its meaning, status or name: clients match on it.
//! 2. `retryable` is true if the same request may succeed later unchanged: the cause lies in the cluster, not in the request.

use std::fmt;

/// One row of the catalogue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CodeEntry {
    /// The code.
    pub code: Code,
    /// The value of the `code` field.
    pub name: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// The value of the `title` field, the same for every occurrence.
    pub title: &'static str,
    /// The same request may succeed later.
    pub retryable: bool,
    /// What the error means and how to fix it, for the docs.
    pub doc: &'static str,
}

macro_rules! catalogue {
    ($($code:ident $name:literal $status:literal $retryable:literal $title:literal $doc:literal;)+) => {
        /// A machine-readable error code.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code {
            $(#[doc = $doc] $code,)+
        }

        /// All codes, by status.
        pub const CATALOGUE: &[CodeEntry] = &[
            $(CodeEntry { code: Code::$code, name: $name, status: $status, title: $title, retryable: $retryable, doc: $doc },)+
        ];

        impl Code {
            /// Its row of the catalogue.
            pub const fn entry(self) -> &'static CodeEntry {
                match self {
                    $(Self::$code => &CodeEntry { code: Code::$code, name: $name, status: $status, title: $title, retryable: $retryable, doc: $doc },)+
                }
            }
        }
    };
}

catalogue! {
    InvalidJson "invalid_json" 400 false "The body is not JSON"
        "The body is not one well-formed JSON document in UTF-8, or it is nested more than 127 levels deep. Correct the body.";
    InvalidParameter "invalid_parameter" 400 false "A parameter is not valid"
        "A query parameter, header or path segment is unknown, repeated or out of range. `parameter` names it and `allowed` lists the valid values. Correct it or leave it out.";
    Unauthenticated "unauthenticated" 401 false "Authentication is required"
        "Access control is enabled, and the request has no valid token: it is missing, unknown, revoked or expired. Send `Authorization: Bearer TOKEN`. For a valid JWT that no binding matches, `issuer`, `subject` and `groups` say what an admin can bind.";
    Forbidden "forbidden" 403 false "Permission denied"
        "`role` is the lowest role that permits the request, in `tenant` or in all tenants. Ask an admin for it. `GET /v1/whoami` lists your roles.";
    NotTheHolder "not_the_holder" 403 false "The claim belongs to another owner"
        "To confirm or renew a claim that has an owner, send that owner as `owner`. For a claim without an owner, leave `owner` out.";
    QuotaExceeded "quota_exceeded" 403 false "The tenant's quota is used up"
        "`quota` names the quota and `limit` is its value; `used` is the current usage and `asked` the requested increase. Each is capped at 2^53−1. Release something, or have the quota raised.";
    TestClockOff "test_clock_off" 403 false "The test clock is disabled"
        "Only a node started with `--test-clock` lets a request advance the replicated clock. Use that flag only in tests.";
    TenantNotFound "tenant_not_found" 404 false "No such tenant"
        "There is no tenant of that name, or none that the caller may see. Check the name, or create the tenant.";
    PoolNotFound "pool_not_found" 404 false "No such pool"
        "There is no pool of that name, or none that the caller may see. Check the name and the tenant; another tenant's pool must be shared with yours.";
    NoPoolMatches "no_pool_matches" 404 false "No pool matches the selector"
        "None of the pools that the tenant may use has the labels and the address family that `poolSelector` requires. Change the selector, or the labels of a pool.";
    ClassNotFound "class_not_found" 404 false "No such class"
        "The tenant has no class of that name. Check the name, or create the class; a parent must be created before its children.";
    NoDefaultClass "no_default_class" 404 false "No default class"
        "The claim names neither a pool nor a class, and the tenant has no default class of that `family`. Name one, or set `default` on a class.";
    NoOfferingPool "no_offering_pool" 404 false "No pool offers the class"
        "No pool lists `class` in its `classes` and has a `scope` that the claim repeats. Check the claim's scope, or add the class to a pool.";
    ClaimNotFound "claim_not_found" 404 false "No such claim"
        "No active claim has that name. `ended` is the last allocation under that name, if it is still in the history. Check the name. If you wanted to release the claim, nothing is left to do.";
    AllocationNotFound "allocation_not_found" 404 false "No such allocation"
        "That block is not allocated in that space, or no pool contains it. Check the block and the space. A lookup of the address shows the pools that contain it.";
    MemberNotFound "member_not_found" 404 false "No such member"
        "The cluster has no member with that id. `GET /v1/cluster` lists the members.";
    TokenNotFound "token_not_found" 404 false "No such token"
        "There is no token of that name. `GET /v1/tokens` lists them.";
    BindingNotFound "binding_not_found" 404 false "No such binding"
        "There is no binding of that name. `GET /v1/bindings` lists them.";
    NotFound "not_found" 404 false "No such path"
        "The API has no such path. `/openapi.json` lists all paths.";
    MethodNotAllowed "method_not_allowed" 405 false "Method not allowed"
        "The path exists, but does not support this method. The `Allow` header lists the supported methods.";
    DeleteTheClaim "delete_the_claim" 405 false "An allocation cannot be deleted directly"
        "An allocation ends with its holder: delete the `claim` or `pool` that the response names. An exclusion belongs to its `pool`.";
    RequestTimeout "request_timeout" 408 true "The request did not arrive in time"
        "The server timed out waiting for the rest of the request. Nothing was changed; send it again.";
    AlreadyExists "already_exists" 409 false "The name is taken"
        "A tenant, pool, class, token or binding of that name exists with different content; `field` is the first field that differs. Use another name, or edit the existing object.";
    ClaimMismatch "claim_mismatch" 409 false "The claim exists with different fields"
        "A claim of that name exists and differs from the request; `field` is the first field that differs. A claim's name is its idempotency key: use another name.";
    CidrOverlap "cidr_overlap" 409 false "The CIDR overlaps another root pool"
        "The CIDRs of a tenant's root pools in one space must not overlap. `other` is the conflicting CIDR and `pool` its pool. Choose another CIDR or another space.";
    PoolInUse "pool_in_use" 409 false "The pool is in use"
        "A pool can be deleted, or a CIDR removed from it, only if it has no allocations. `claims` and `children` count the pool's allocations, or `cidr` is the CIDR in use; `holders` lists the first ten. Release them first, or delete the pool with `cascade=true`.";
    ClassInUse "class_in_use" 409 false "The class is in use"
        "A class can be deleted only if it has no child classes, carved pools or claims; `classes`, `pools` and `claims` count them, including blocks that are kept after a release. Delete them first.";
    VlanTaken "vlan_taken" 409 false "The VLAN is in use"
        "`pool` has the ID `vlan` in the same `vlanDomain`. Choose another ID or `next`, or share it with `sameAs`.";
    VlansExhausted "vlans_exhausted" 409 false "No VLAN is free"
        "The pools of `vlanDomain` have all IDs of `vlanRanges`. Widen the ranges, or state an ID.";
    RangeHeld "range_held" 409 false "A claim holds the pool"
        "`claim` holds the whole `pool` (`target: ScopeRange`), so no other claim can, and only its release deletes the pool. Use that claim, or release it.";
    BlockRetained "block_retained" 409 false "A block is retained under the claim's name"
        "A released claim of that name retains `cidr`, which differs from the request in `field`. Repeat the original request to get it back, reclaim the block, or use another name.";
    TenantInUse "tenant_in_use" 409 false "The tenant has pools or claims"
        "A tenant can be deleted only if it has no pools and no claims; `pools` and `claims` count them. Delete them first.";
    AddressTaken "address_taken" 409 false "The block is already allocated"
        "All or part of the requested block is allocated or reserved. `held` is the conflicting allocation, with its holder's name if the caller may see it. Request another block, or the next free one.";
    PoolDraining "pool_draining" 409 false "The pool is draining"
        "The pool accepts no new claims. Existing allocations stay valid and can be released. Use another pool until an operator sets `drain: false`.";
    PlanBlocked "plan_blocked" 409 false "Something is in the way of the change"
        "A pool cannot be resized, split, merged, moved, inserted, renamed or opened as requested, or a claim cannot be renamed, moved or restored; `detail` says why. `holders` lists the first ten allocations that are in the way, and `alternatives` has lists of CIDRs that a resize would accept. Nothing was changed.";
    PoolIsAlias "pool_is_alias" 409 false "The name is an alias"
        "`alias` is a former name of `pools`, and serves only claims and reads. Use the name of one of these pools.";
    TooMany "too_many" 409 false "The request exceeds a limit"
        "`what` names the items, `count` is their number and `limit` the maximum. Split the work into smaller requests.";
    TooManySuspects "too_many_suspects" 409 false "The reconcile would release too many blocks"
        "`count` blocks would be released, but `releaseAtMost` is `limit`. Nothing was changed. Check that the list of live owners is complete.";
    MemberExists "member_exists" 409 false "The id belongs to another member"
        "A member with that id exists at another address. Remove it first.";
    MembershipRefused "membership_refused" 409 false "The membership change was refused"
        "The change would leave the cluster without a voter or a quorum, the learner has not caught up, or another change is in progress. `GET /v1/cluster` shows each member's progress. Try again when the cause is gone.";
    VersionRefused "version_refused" 409 false "The state version does not allow this"
        "A new state version can be activated only when every member supports it, and its features can be used only after that. `detail` names the obstacle.";
    AlreadyFormed "already_formed" 409 false "The cluster is already initialized"
        "The cluster id is generated only once; `clusterId` is its value. Nothing is left to do.";
    Compacted "compacted" 410 false "The revision has been compacted"
        "The revision is older than the history that this node retains; `oldestRevision` is the oldest one available. Continue from there. Watch clients must list again first. A continuous backup needs a new full backup instead.";
    RevisionMismatch "revision_mismatch" 412 false "The object has changed"
        "`If-Revision` does not match the object's revision, which is `current`. Read the object again.";
    GenerationStale "generation_stale" 412 false "The generation does not match"
        "The request's generation is not the claim's, which is `current`. Nothing was changed. The claim may have another holder now, so read it before you use its generation.";
    EpochStale "epoch_stale" 412 false "The reconcile epoch is outdated"
        "A reconcile with a later epoch, `current`, was already accepted for this scope. Nothing was changed. List the live owners again and send a later epoch.";
    TooLarge "too_large" 413 false "The body is too large"
        "The body is larger than `limitBytes`. Use smaller batches.";
    UnsupportedMediaType "unsupported_media_type" 415 false "The content type is not JSON"
        "`Content-Type` must be `application/json`, with no charset other than UTF-8. The body must not have a `Content-Encoding`.";
    InvalidField "invalid_field" 422 false "A field is not valid"
        "`fields` lists each invalid field, with the problem and the allowed values. Correct all of them.";
    PrefixLengthOutOfBounds "prefix_length_out_of_bounds" 422 false "The prefix length is outside the pool's bounds"
        "`minPrefixLength` and `maxPrefixLength` are the bounds of the pool, or of the `class`. Request a length within them. `asked` is absent if the request has no length and the pool has no default.";
    FamilyMismatch "family_mismatch" 422 false "The address family does not match the pool"
        "`asked` is the address family of the request, and `family` that of the pool or the `class`. Use another pool, or request this pool's family.";
    ScopeRolesMissing "scope_roles_missing" 422 false "The scope lacks roles"
        "The class needs a value for each of `roles` in the claim's `scope`. Add them.";
    GatewayNotInSubnet "gateway_not_in_subnet" 422 false "The gateway is not in the subnet"
        "A gateway must be `first`, `last`, an address in the subnet, or a link-local address.";
    NotPrivate "not_private" 422 false "The block is not private"
        "The pool is `privateOnly`: every CIDR must be within 10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16 (RFC 1918), or within `fc00::/7` (RFC 4193). Use such a block, or a pool without `privateOnly`.";
    NotApplied "not_applied" 424 false "Another operation of the batch was refused"
        "This operation was not applied because another one in the atomic batch was refused. `failedIndex` in the response is the first refused operation. Correct it and send the whole batch again.";
    TooBusy "too_busy" 429 true "Too many requests"
        "The node is overloaded, or this tenant or token has exceeded its share or rate limit. Nothing was changed; retry after `Retry-After` seconds.";
    HeadersTooLarge "headers_too_large" 431 false "The headers are too large"
        "The request line or the headers exceed the server's limit. Send fewer or shorter headers.";
    InternalError "internal_error" 500 false "Internal server error"
        "The node's log has the cause. Repeat the request with the same name to find out whether it was applied.";
    NoLeader "no_leader" 503 true "The cluster has no leader"
        "This node found no leader with a majority. Nothing was changed; try another node, or retry after `Retry-After` seconds.";
    Stale "stale" 503 true "This node's state is stale or damaged"
        "The node's state is older than `If-Min-Revision` or `maxStalenessMs` allow, or is damaged, or the node cannot reach a JWT issuer. Try another node, or retry after `Retry-After` seconds.";
    PoolClosed "pool_closed" 503 true "The pool is closed after a restore"
        "Blocks may have been reallocated after the backup was taken, so the pool accepts only releases and claims with `recovery: true`. Keep using your block and try again later; leases do not expire meanwhile. An operator opens the pool with `ipamctl cluster recover`.";
    BackupFailed "backup_failed" 503 true "The backup failed"
        "The node could not read or encode the backup; its log has the cause. Try another node.";
    Stopping "stopping" 503 true "This node is stopping"
        "The node accepts no new requests. Nothing was changed; try another node.";
    OutcomeUnknown "outcome_unknown" 504 true "The outcome is unknown"
        "The write was proposed to the Raft log, but was not confirmed before the deadline: it may still be applied. If `retryable` is true, send the same request with the same name to get its result. Otherwise check first whether it was applied.";
    PoolExhausted "pool_exhausted" 507 false "No free block of that length"
        "`prefixLength` is the requested length, `free` the number of free addresses, and `largestFreePrefixLength` the length of the largest free block. Request a smaller block, use another pool, or add a CIDR to this one.";
    MemoryFull "memory_full" 507 false "The cluster's memory is full"
        "The state uses `usedBytes`, and the voter with the least memory allows `limitBytes`. Nothing was changed. Reads, repeated claims, renewals, releases and deletions still work. Release claims or give the nodes more memory; the alarm then clears automatically.";
}

impl Code {
    /// Looks up a code by its name.
    pub fn of_name(name: &str) -> Option<Self> {
        CATALOGUE
            .iter()
            .find(|entry| entry.name == name)
            .map(|entry| entry.code)
    }

    /// The value of the `code` field.
    pub const fn name(self) -> &'static str {
        self.entry().name
    }

    /// The HTTP status.
    pub const fn status(self) -> u16 {
        self.entry().status
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn error_codes_are_unique_and_sorted_by_status() {
        let names: BTreeSet<_> = CATALOGUE.iter().map(|entry| entry.name).collect();
        assert_eq!(names.len(), CATALOGUE.len());
        assert!(CATALOGUE.is_sorted_by_key(|entry| entry.status));
        for entry in CATALOGUE {
            assert_eq!(entry.code.entry(), entry);
            assert_eq!(Code::of_name(entry.name), Some(entry.code));
        }
        assert_eq!(Code::of_name("nonsense"), None);
    }

    /// The core codes keep their names and statuses.
    #[test]
    fn core_error_codes_keep_their_released_status() {
        let expected = "
            400 invalid_json invalid_parameter
            401 unauthenticated
            403 forbidden quota_exceeded
            404 tenant_not_found pool_not_found claim_not_found allocation_not_found
            405 delete_the_claim
            409 already_exists claim_mismatch cidr_overlap pool_in_use tenant_in_use address_taken pool_draining too_many
            410 compacted
            412 revision_mismatch generation_stale
            413 too_large
            415 unsupported_media_type
            422 invalid_field prefix_length_out_of_bounds family_mismatch gateway_not_in_subnet not_private
            424 not_applied
            429 too_busy
            503 no_leader stale
            504 outcome_unknown
            507 pool_exhausted memory_full
        ";
        for line in expected.trim().lines() {
            let (status, names) = line.trim().split_once(' ').unwrap();
            for name in names.split(' ') {
                let found = Code::of_name(name).map(|code| code.status().to_string());
                assert_eq!(found.as_deref(), Some(status), "{name}");
            }
        }
    }

    #[test]
    fn only_errors_caused_by_the_cluster_are_retryable() {
        for entry in CATALOGUE {
            let by_the_cluster = matches!(entry.status, 408 | 429 | 503 | 504);
            assert_eq!(entry.retryable, by_the_cluster, "{}", entry.name);
        }
    }
}
