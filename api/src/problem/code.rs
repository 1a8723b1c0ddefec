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
    /// Whether the same request may succeed later.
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
            /// Returns this code's row of the error catalogue.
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
        "A query parameter, header or path segment is unknown, repeated or out of range. In the response, `parameter` names it and `allowed` lists the valid values. Correct the parameter or leave it out.";
    Unauthenticated "unauthenticated" 401 false "Authentication is required"
        "Access control is enabled, and the request's token is missing, unknown, revoked or expired. Send a valid token as `Authorization: Bearer TOKEN`. A valid JWT also gets this error if no binding gives it an access role. The response then has the JWT's `issuer`, `subject` and `groups`, for which an admin can create a binding.";
    Forbidden "forbidden" 403 false "Permission denied"
        "Your access roles do not permit this request. In the response, `role` is the lowest access role that does, and `tenant` is the tenant in which you need it. If `tenant` is absent, you need the role in all tenants. Ask an admin for that role. `GET /v1/whoami` lists the roles that you have.";
    NotTheHolder "not_the_holder" 403 false "The claim belongs to another owner"
        "The request's `owner` differs from the claim's owner. To confirm or renew a claim that has an owner, send that owner as `owner`. For a claim without an owner, leave `owner` out.";
    QuotaExceeded "quota_exceeded" 403 false "The tenant's quota is used up"
        "The request would take the tenant over one of its quotas. In the response, `quota` names the quota, `limit` is its value, `used` is the current usage, and `asked` is the requested increase. Numbers above 2^53−1 are reported as 2^53−1. Release or delete what the tenant no longer needs, or ask an admin to raise the quota.";
    TestClockOff "test_clock_off" 403 false "The test clock is disabled"
        "The request tried to advance the log clock, which times claim leases and grace periods. Only a node that was started with `--test-clock` allows that. Use that flag only in tests.";
    TenantNotFound "tenant_not_found" 404 false "No such tenant"
        "There is no tenant of that name, or none that the caller may see. Check the name, or create the tenant.";
    PoolNotFound "pool_not_found" 404 false "No such pool"
        "There is no pool of that name, or none that the caller may see. Check the pool's name and its tenant. You can use another tenant's pool only if it is shared with your tenant.";
    NoPoolMatches "no_pool_matches" 404 false "No pool matches the selector"
        "The claim chooses its pool by labels (`poolSelector`), but no pool that the tenant may use has those labels and the requested address family. Change the selector, or the labels of a pool.";
    ClassNotFound "class_not_found" 404 false "No such class"
        "The tenant has no class of that name. Check the name, or create the class. A parent class must be created before its child classes.";
    NoDefaultClass "no_default_class" 404 false "No default class"
        "The claim names neither a pool nor a class, and the tenant has no default class for the requested address family. Name a pool or a class in the claim, or set `default` on a class of that family.";
    NoOfferingPool "no_offering_pool" 404 false "No pool offers the class"
        "No pool can serve the claim's class in the claim's scope. A pool must list the class in its `classes`, and every entry of the pool's `scope`, such as `location=fra`, must also be in the claim's `scope`. Check the claim's scope, or add the class to a pool.";
    ClaimNotFound "claim_not_found" 404 false "No such claim"
        "No active claim has that name. If an earlier claim had the name and is still in the history, the response's `ended` shows its last allocation. Check the name. If you wanted to release the claim, nothing is left to do.";
    AllocationNotFound "allocation_not_found" 404 false "No such allocation"
        "The requested block is not allocated in the requested space (routing domain), or no pool contains it. Check the block and the space. A lookup of the address shows the pools that contain it.";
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
        "An allocation exists as long as its holder does, so delete the claim or child pool that the response names in `claim` or `pool`. If the block is an exclusion, edit the pool that `pool` names to remove the exclusion.";
    RequestTimeout "request_timeout" 408 true "The request did not arrive in time"
        "The server timed out waiting for the rest of the request. Nothing was changed; send it again.";
    AlreadyExists "already_exists" 409 false "The name is taken"
        "A tenant, pool, class, token or binding of that name exists, and differs from the request. In the response, `field` names the first field that differs. Use another name, or edit the existing object.";
    ClaimMismatch "claim_mismatch" 409 false "The claim exists with different fields"
        "A claim of that name exists, and differs from the request. In the response, `field` names the first field that differs. ipamd treats a request with an existing claim's name as a retry, so the two must match. For a new claim, use another name.";
    CidrOverlap "cidr_overlap" 409 false "The CIDR overlaps another root pool"
        "The CIDRs of a tenant's root pools in one space (routing domain) must not overlap. In the response, `other` is the existing CIDR that overlaps yours, and `pool` is the pool that has it. Choose another CIDR or another space.";
    PoolInUse "pool_in_use" 409 false "The pool is in use"
        "You cannot delete a pool, or remove a CIDR from it, while the pool or that CIDR has allocations. For a deletion, the response counts the pool's `claims` and its child pools (`children`). For a removal, `cidr` is the CIDR that is in use. `holders` lists the first ten allocations. Release the allocations first, or delete the pool with all its contents by adding `cascade=true`.";
    ClassInUse "class_in_use" 409 false "The class is in use"
        "A class can be deleted only if it has no child classes, carved pools or claims. The response counts them in `classes`, `pools` and `claims`. Released blocks that are not free yet count as claims. Delete these objects and reclaim these blocks first.";
    VlanTaken "vlan_taken" 409 false "The VLAN is in use"
        "Another pool in the same VLAN domain already has the requested VLAN ID. The response names that pool in `pool`, the ID in `vlan`, and the domain in `vlanDomain`. Choose another ID, or set `vlan` to `next` to get a free one. If both pools are meant to be on one VLAN, name the other pool in `vlan.sameAs`.";
    VlansExhausted "vlans_exhausted" 409 false "No VLAN is free"
        "The request asks for the next free VLAN ID, but every ID in the allowed ranges (`vlanRanges`) is already used by a pool of the VLAN domain (`vlanDomain`). Widen the ranges, or request a specific ID, which may lie outside them.";
    RangeHeld "range_held" 409 false "A claim holds the pool"
        "A range claim (a claim with `target: ScopeRange`) holds this whole pool. A pool can have only one range claim, and is deleted only by releasing that claim. The response names the two in `pool` and `claim`. Use the existing range claim, or release it.";
    BlockRetained "block_retained" 409 false "A block is retained under the claim's name"
        "An earlier claim of that name was released, and ipamd retains its block for that name. The new request differs from the earlier claim. In the response, `cidr` is the retained block, and `field` names the field that differs. Repeat the original request to get the block back, reclaim the block to free it, or use another name.";
    TenantInUse "tenant_in_use" 409 false "The tenant has pools or claims"
        "A tenant can be deleted only if it has no pools and no claims. The response counts them in `pools` and `claims`. Release the claims and delete the pools first.";
    AddressTaken "address_taken" 409 false "The block is already allocated"
        "All or part of the requested block is allocated or reserved. In the response, `held` is the conflicting allocation, with its holder's name if the caller may see it. Request another block, or leave out `cidr` so that ipamd chooses a free one.";
    PoolDraining "pool_draining" 409 false "The pool is draining"
        "The pool accepts no new claims. Existing allocations stay valid and can be released. Use another pool until an operator sets `drain: false`.";
    PlanBlocked "plan_blocked" 409 false "Something is in the way of the change"
        "ipamd refused a change of the address plan, and changed nothing. This error applies to resizing, splitting, merging, moving, inserting, renaming or opening a pool, and to renaming, moving or restoring a claim. In the response, `detail` gives the reason, and `holders` lists the first ten allocations that prevent the change. For a resize, `alternatives` suggests lists of CIDRs that would be accepted.";
    PoolIsAlias "pool_is_alias" 409 false "The name is an alias"
        "The request uses a former name of a pool, such as its name before a rename. Such an alias works only for claims and reads. Repeat the request with a current name, which you find in the response's `pools`.";
    TooMany "too_many" 409 false "The request exceeds a limit"
        "The request would exceed a limit on the number of some kind of item. In the response, `what` names the kind, `count` is the number that the request would reach, and `limit` is the maximum. Split the work into smaller requests.";
    TooManySuspects "too_many_suspects" 409 false "The reconcile would release too many blocks"
        "The reconcile would release more blocks than its `releaseAtMost` allows, so nothing was changed. In the response, `count` is the number of blocks, and `limit` is the allowed number. Check that your list of live owners is complete, because a reconcile releases the claims of the owners that the list lacks.";
    MemberExists "member_exists" 409 false "The id belongs to another member"
        "The cluster already has a member with that id at another address. Choose another id, or remove the existing member first.";
    MembershipRefused "membership_refused" 409 false "The membership change was refused"
        "The change would leave the cluster without a voter or without a quorum, the learner to be promoted has not caught up, or another membership change is in progress. `GET /v1/cluster` shows each member's progress. Try again when the cause is gone.";
    VersionRefused "version_refused" 409 false "The state version does not allow this"
        "The request uses a feature of a state version that is not active yet, or tries to activate a state version that some member does not support. The response's `detail` says which. Upgrade every member, then activate the new state version with `ipamctl cluster upgrade`.";
    AlreadyFormed "already_formed" 409 false "The cluster is already initialized"
        "The request tried to give the cluster an id, but a cluster gets its id only once. The response has the existing id in `clusterId`. Nothing is left to do.";
    Compacted "compacted" 410 false "The revision has been compacted"
        "The requested revision is older than the history that this node retains. The response's `oldestRevision` is the oldest revision that you can still request. A watch client has missed events, so it must list the objects again before it starts a new watch. A list whose `pageToken` gets this error must begin again at its first page. A continuous backup needs a new full backup.";
    RevisionMismatch "revision_mismatch" 412 false "The object has changed"
        "The object's revision differs from the one in the request's `If-Revision` header, usually because another client has changed the object. The response's `current` is the object's revision. Read the object again before you repeat your change.";
    GenerationStale "generation_stale" 412 false "The generation does not match"
        "The generation in the request differs from the claim's generation, which the response gives in `current`. Nothing was changed. The name may now belong to another client's newer claim, so read the claim before you send a request with the current generation.";
    EpochStale "epoch_stale" 412 false "The reconcile epoch is outdated"
        "ipamd has already accepted a reconcile of the same scope with a higher `epoch`, the number that orders a scope's reconciles. This request's list of live owners may therefore be outdated, and nothing was changed. List the live owners again, and send an epoch above the response's `current`.";
    TooLarge "too_large" 413 false "The body is too large"
        "The request body exceeds the maximum size, which the response gives in `limitBytes`. Send a smaller body, for example by splitting a batch.";
    UnsupportedMediaType "unsupported_media_type" 415 false "The content type is not JSON"
        "`Content-Type` must be `application/json`, with no charset other than UTF-8. The body must not have a `Content-Encoding`.";
    InvalidField "invalid_field" 422 false "A field is not valid"
        "The request body has invalid fields. The response's `fields` lists each of them, with the problem and the allowed values. Correct all of them.";
    PrefixLengthOutOfBounds "prefix_length_out_of_bounds" 422 false "The prefix length is outside the pool's bounds"
        "The pool or class does not allow the requested prefix length. Request a length between the response's `minPrefixLength` and `maxPrefixLength`. The error also occurs if the request gives no length and the pool or class has no default length. The response's `asked`, which is the requested length, is then absent.";
    FamilyMismatch "family_mismatch" 422 false "The address family does not match the pool"
        "The request asks for IPv4 from an IPv6 pool or class, or the reverse. In the response, `asked` is the address family of the request, and `family` is that of the pool or class. Use another pool or class, or request the family that it has.";
    ScopeRolesMissing "scope_roles_missing" 422 false "The scope lacks roles"
        "The claim's `scope` lacks keys (scope roles) that its class requires, such as `location`. The response lists the missing keys in `roles`. Add a value for each of them to the claim's `scope`.";
    GatewayNotInSubnet "gateway_not_in_subnet" 422 false "The gateway is not in the subnet"
        "A gateway must be `first`, `last`, an address in the subnet, or a link-local address.";
    NotPrivate "not_private" 422 false "The block is not private"
        "The pool is `privateOnly`: every CIDR must be within 10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16 (RFC 1918), or within `fc00::/7` (RFC 4193). Use such a block, or a pool without `privateOnly`.";
    NotApplied "not_applied" 424 false "Another operation of the batch was refused"
        "This operation was not applied because another operation in the same atomic batch was refused. The response's `failedIndex` is the position of the first refused operation. Correct that operation, and send the whole batch again.";
    TooBusy "too_busy" 429 true "Too many requests"
        "The node is overloaded, or your tenant or token has exceeded its rate limit or its share of the node's concurrent requests. Nothing was changed. Retry after the number of seconds in the `Retry-After` header.";
    HeadersTooLarge "headers_too_large" 431 false "The headers are too large"
        "The request line or the headers exceed the server's limit. Send fewer or shorter headers.";
    InternalError "internal_error" 500 false "Internal server error"
        "The node failed unexpectedly, and its log has the cause. A write may or may not have been applied. To find out, repeat the request with the same claim or object name.";
    NoLeader "no_leader" 503 true "The cluster has no leader"
        "This node cannot reach a leader that has a quorum. Nothing was changed. Try another node, or retry after the number of seconds in the `Retry-After` header.";
    Stale "stale" 503 true "This node's state is stale or damaged"
        "This node cannot answer for one of three reasons: its state is older than the request's `If-Min-Revision` or `maxStalenessMs` allows, its state is damaged, or it cannot reach the issuer of your JWT. Try another node, or retry after the number of seconds in the `Retry-After` header.";
    PoolClosed "pool_closed" 503 true "The pool is closed after a restore"
        "The cluster was restored from a backup, which lacks any later allocations. To avoid allocating an address twice, the pool accepts only releases, and claims with `recovery: true`, which record blocks that are already in use. Keep using your block, and try again later. Claim leases do not expire while the pool is closed. An operator opens the pool with `ipamctl cluster recover`.";
    BackupFailed "backup_failed" 503 true "The backup failed"
        "The node could not read or encode the backup; its log has the cause. Try another node.";
    Stopping "stopping" 503 true "This node is stopping"
        "The node accepts no new requests. Nothing was changed; try another node.";
    OutcomeUnknown "outcome_unknown" 504 true "The outcome is unknown"
        "The write was proposed to the Raft log, but was not confirmed before the deadline, so it may still be applied. If the response's `retryable` is true, send the same request with the same claim or object name to get its result. If `retryable` is false, a repeat is not safe, so first read the object to see whether the write was applied.";
    PoolExhausted "pool_exhausted" 507 false "No free block of that length"
        "The pool has no free block of the requested size. In the response, `prefixLength` is the requested length, `free` is the number of free addresses, and `largestFreePrefixLength` is the length of the largest free block. Request a smaller block, use another pool, or add a CIDR to this pool.";
    MemoryFull "memory_full" 507 false "The cluster's memory is full"
        "The cluster's state has reached the size that its voter with the least memory can hold, so the request was refused and nothing was changed. The response gives the state's size in `usedBytes` and the limit in `limitBytes`. Reads, repeated claims, renewals, releases and deletions still work. Release claims or give the nodes more memory, and the cluster accepts new objects again automatically.";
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
