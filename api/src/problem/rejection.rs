//! Converts the state machine's rejections to problem documents, and builds the other problems that show allocations.
//!
//! Invariant: every [`Rejection`] has its own match arm, so a new one does not compile until it is mapped.

use ipam_types::access::CredentialKind;
use ipam_types::answer::{Clash, ObjectKind, Rejection};
use ipam_types::class::ClassRefusal;
use ipam_types::count::Count;
use ipam_types::name::Name;
use ipam_types::plan::Obstacle;
use ipam_types::prefix::Prefix;
use ipam_types::view::{AllocationView, Phase, Purpose, ReservedAs};
use serde_json::{Value, json};

use super::pool_in_use::pool_in_use_detail;
use super::pool_limit::pool_limit_problem;
use super::{Code, Problem, Viewer};
use crate::plural::counted;
use crate::scalar::{Hex128, Time, clamp_to_json_safe_integer};
use crate::views;

impl Problem {
    /// Converts a rejection at `revision`, showing only what `viewer` may see.
    pub fn from_rejection(rejection: &Rejection, revision: u64, viewer: Viewer<'_>) -> Self {
        match rejection {
            Rejection::BatchRefused {
                failed_index,
                reasons,
            } => {
                let problems = reasons
                    .iter()
                    .map(|reason| rejection_to_problem(reason, viewer));
                Self::batch_refused(*failed_index, problems.collect(), revision)
            }
            single => rejection_to_problem(single, viewer).at_revision(revision),
        }
    }

    /// The problem for an attempt to delete an allocation directly. It names the claim or pool to delete instead.
    pub fn delete_the_claim(held: &views::Allocation) -> Self {
        let reserved = held.purpose == Purpose::Reservation;
        let remedy = match held.holder_name() {
            Some(holder) => format!("delete the {holder}"),
            None if reserved => {
                format!("it belongs to the pool {}", held.pool)
            }
            None => "it belongs to another tenant".to_owned(),
        };
        let own = held.child.as_ref().map(Name::as_str);
        Self::new(
            Code::DeleteTheClaim,
            format!(
                "The allocation {} cannot be deleted directly: {remedy}.",
                held.cidr
            ),
        )
        .with("claim", held.claim.as_ref().map(Name::as_str))
        .with("pool", own.or(reserved.then_some(held.pool.name.as_str())))
        .with("allowed", ["GET", "HEAD"].as_slice())
    }

    /// The problem for an atomic batch that was refused at `revision`. It has the status, code and fields of the first
    /// refused operation, and its `results` has a problem for each operation, in order.
    pub fn batch_refused(failed_index: u32, problems: Vec<Self>, revision: u64) -> Self {
        let offender = usize::try_from(failed_index).ok();
        let offender = offender.and_then(|index| problems.get(index)).cloned();
        let mut whole = offender.unwrap_or_else(Self::not_applied);
        whole.detail = format!(
            "operations[{failed_index}] was refused, so nothing was applied: {}",
            whole.detail
        );
        let results: Vec<_> = problems
            .into_iter()
            .map(|problem| views::BatchResult::refused(problem.at_revision(revision)))
            .collect();
        whole
            .with("failedIndex", failed_index)
            .with("results", json!(results))
            .at_revision(revision)
    }
}

/// Builds a problem from its code, `detail` and additional fields. Fields that are `null` are omitted.
macro_rules! problem {
    ($code:ident, $detail:literal; $($fact:literal: $value:expr),*) => {
        problem!($code, format!($detail); $($fact: $value),*)
    };
    ($code:ident, $detail:expr; $($fact:literal: $value:expr),*) => {
        Problem::new(Code::$code, $detail)$(.with($fact, json!($value)))*
    };
}

fn rejection_to_problem(rejection: &Rejection, viewer: Viewer<'_>) -> Problem {
    match rejection {
        Rejection::VersionRefused { active, asked } => {
            problem!(VersionRefused, "Version {asked} cannot be activated: the active one is {active}.";
                "active": active, "asked": asked)
        }
        Rejection::AlreadyFormed { cluster_id } => {
            let id = Hex128(*cluster_id).to_string();
            problem!(AlreadyFormed, "The cluster already has the id {id}."; "clusterId": id)
        }
        Rejection::InvalidField(fields) => Problem::invalid_fields(fields),
        Rejection::TenantNotFound { tenant } => {
            problem!(TenantNotFound, "There is no tenant {tenant}.";
                "tenant": tenant)
        }
        Rejection::PoolNotFound { tenant, pool } => {
            problem!(PoolNotFound, "There is no pool {pool} in tenant {tenant}.";
                "tenant": tenant, "pool": pool)
        }
        Rejection::ClaimNotFound {
            tenant,
            claim,
            ended,
        } => {
            let detail = match ended {
                Some(ended) => format!(
                    "There is no claim {claim} in tenant {tenant}. Its last allocation was {} with generation {}; there was none with a later generation.",
                    ended.block, ended.generation
                ),
                None => format!("There is no claim {claim} in tenant {tenant}."),
            };
            problem!(ClaimNotFound, detail;
                "tenant": tenant, "claim": claim, "ended": ended.as_deref().map_or(Value::Null, |view| json!(views::Claim::from(view))))
        }
        Rejection::AllocationNotFound {
            tenant,
            space,
            cidr,
        } => Problem::allocation_not_found(cidr, space).with("tenant", tenant.as_str()),
        Rejection::AlreadyExists { kind, name, field } => {
            let kind = match kind {
                ObjectKind::Tenant => "tenant",
                ObjectKind::Pool => "pool",
                ObjectKind::Token => "token",
                ObjectKind::Binding => "binding",
            };
            problem!(AlreadyExists, "The {kind} {name} exists and differs in {field}.";
                "kind": kind, "name": name, "field": field)
        }
        Rejection::ClaimMismatch { claim, field } => {
            problem!(ClaimMismatch, "The claim {claim} exists and differs in {field}.";
                "claim": claim, "field": field)
        }
        Rejection::GenerationStale { given, current } => {
            let detail = match current {
                // Generations only grow, so a generation above the current one has never existed.
                Some(current) if given > current => format!(
                    "The allocation has generation {current}; there was none with generation {given}."
                ),
                Some(current) => {
                    format!("The generation is {current}, not {given}.")
                }
                None => {
                    format!("No claim of that name has an allocation with generation {given}.")
                }
            };
            problem!(GenerationStale, detail; "given": given, "current": current)
        }
        Rejection::RevisionMismatch { given, current } => {
            problem!(RevisionMismatch, "The revision is {current}, not {given}.";
                "given": given, "current": current)
        }
        Rejection::FamilyMismatch { field, asked, pool } => {
            problem!(FamilyMismatch, "{field} says {asked}, but the pool is {pool}.";
                "field": field, "asked": asked.to_string(), "family": pool.to_string())
        }
        Rejection::PrefixLengthOutOfBounds {
            field,
            asked,
            min,
            max,
        } => {
            let detail = match asked {
                Some(asked) if field == "cidr" => {
                    format!("The block is a /{asked}; this pool hands out /{min} to /{max}.")
                }
                Some(asked) => format!("{field} is {asked}; this pool allows {min} to {max}."),
                None => format!(
                    "{field} is missing and the pool has no default; it allows {min} to {max}."
                ),
            };
            problem!(PrefixLengthOutOfBounds, detail;
                "field": field, "asked": asked, "minPrefixLength": min, "maxPrefixLength": max)
        }
        Rejection::GatewayNotInSubnet {
            field,
            gateway,
            subnet,
        } => {
            problem!(GatewayNotInSubnet, "{field} is {gateway}; allowed: first, last, an address of the subnet {subnet} or a link-local one.";
                "field": field, "gateway": gateway.to_string(), "subnet": subnet.to_string())
        }
        Rejection::CidrOverlap { cidr, other, pool } => {
            problem!(CidrOverlap, "{cidr} overlaps {other} of pool {pool}. For a separate network with the same addresses, use another space (VRF).";
                "cidr": cidr.to_string(), "other": other.to_string(), "pool": pool)
        }
        Rejection::AddressTaken { cidr, held } => {
            problem!(AddressTaken, address_taken_detail(*cidr, held, viewer) + placement_advice(*cidr, held);
                "cidr": cidr.to_string(), "held": views::Allocation::of(held, viewer))
        }
        Rejection::NotTheHolder { claim } => {
            problem!(NotTheHolder, "The claim {claim} belongs to another owner.";
                "claim": claim)
        }
        Rejection::NotReleased { held } => {
            let held = views::Allocation::of(held, viewer);
            let detail = match held.holder_name() {
                Some(holder) => format!("{} is held by {holder}, and was not released.", held.cidr),
                None => format!("{} is held, and was not released.", held.cidr),
            };
            problem!(AddressTaken, detail; "cidr": held.cidr.to_string(), "held": held)
        }
        Rejection::QuotaExceeded {
            quota,
            limit,
            used,
            asked,
        } => {
            problem!(QuotaExceeded, "The quota {quota} is {limit}: {used} are used, and {asked} more were asked for.";
                "quota": quota, "limit": clamp_to_json_safe_integer(*limit), "used": clamp_to_json_safe_integer(*used), "asked": clamp_to_json_safe_integer(*asked))
        }
        Rejection::PoolInUse {
            pool,
            claims,
            children,
            holders,
        } => {
            let detail = pool_in_use_detail(pool, *claims, *children, holders);
            problem!(PoolInUse, "{detail}";
                "pool": pool, "claims": claims, "children": children, "holders": visible_conflicts_json(holders, viewer))
        }
        Rejection::PoolHasDhcpRange { pool, range } => {
            problem!(PoolInUse, "DHCP clients may lease {range} in the pool {pool}. Remove the range and reclaim its addresses, or delete the pool with a cascade.";
                "pool": pool, "dhcpRange": range.to_string())
        }
        Rejection::CidrInUse {
            pool,
            cidr,
            holders,
        } => problem!(PoolInUse, "{cidr} of the pool {pool} is in use.";
            "pool": pool, "cidr": cidr.to_string(), "holders": visible_conflicts_json(holders, viewer)),
        Rejection::TenantInUse {
            tenant,
            pools,
            claims,
        } => {
            let has = [counted(pools, "pool"), counted(claims, "claim")].join(" and ");
            problem!(TenantInUse, "The tenant {tenant} has {has}.";
                "tenant": tenant, "pools": pools, "claims": claims)
        }
        Rejection::NoPoolMatches { tenant } => {
            problem!(NoPoolMatches, "No pool of tenant {tenant} that you may use matches the selector.";
                "tenant": tenant)
        }
        Rejection::PoolExhausted {
            tenant,
            pool,
            prefix_length,
            free,
            largest_free_prefix_length,
            within,
            skipped,
            dhcp_range,
        } => {
            let rest = if skipped.is_empty() {
                free_space_text(*free, *largest_free_prefix_length)
            } else {
                let skipped: Vec<String> = skipped.iter().map(ToString::to_string).collect();
                format!(
                    "it skipped {}, because hosts cannot use a network, broadcast or anycast address (if yours can, set allAddresses in the pool), and a name server must ask for its address",
                    skipped.join(", ")
                )
            };
            let place = if *within {
                " in the ranges asked for"
            } else {
                ""
            };
            let leased = dhcp_range.as_ref().map_or_else(String::new, |range| {
                format!(" {range} is reserved for a DHCP range, in which ipamd chooses no address. A claim with cidr and inDhcpRange (--in-dhcp-range) records a fixed host there.")
            });
            let detail = format!(
                "The pool {pool} of tenant {tenant} has no free /{prefix_length}{place}: {rest}.{leased}"
            );
            problem!(PoolExhausted, detail;
                "tenant": tenant, "pool": pool, "prefixLength": prefix_length, "free": free.to_string(), "largestFreePrefixLength": largest_free_prefix_length)
        }
        Rejection::NotPrivate { field, cidr } => {
            problem!(NotPrivate, "{cidr} is neither RFC 1918 nor RFC 4193.";
                "field": field, "cidr": cidr.to_string())
        }
        Rejection::PoolDraining { tenant, pool } => {
            problem!(PoolDraining, "The pool {pool} of tenant {tenant} is draining: it accepts no new claims.";
                "tenant": tenant, "pool": pool)
        }
        Rejection::PoolClosed { tenant, pool } => {
            problem!(PoolClosed, "The pool {pool} of tenant {tenant} is closed after a restore or a reinstallation, until the addresses in use are recorded. See `ipamctl cluster recover`.";
                "tenant": tenant, "pool": pool)
        }
        Rejection::EpochStale { given, current } => {
            problem!(EpochStale, "Epoch {given} is too old: the scope's latest epoch is {current}.";
                "given": given, "current": current)
        }
        Rejection::TooManySuspects { count, limit } => {
            problem!(TooManySuspects, "{count} blocks would be released; you allow at most {limit}.";
                "count": count, "limit": limit)
        }
        Rejection::MemoryFull {
            used_bytes,
            limit_bytes,
        } => {
            problem!(MemoryFull, "The cluster's memory is full, so nothing can be added or enlarged. Release claims, or ask the operator for more memory.";
                "usedBytes": used_bytes, "limitBytes": limit_bytes)
        }
        Rejection::TooMany { what, count, limit } => too_many_problem(what, *count, *limit),
        // `from_rejection` handles a refused batch itself, and batches cannot be nested, so `BatchRefused` is not
        // expected here.
        Rejection::BatchRefused { .. } | Rejection::NotApplied => Problem::not_applied(),
        Rejection::Class(refusal) => class_rejection_problem(refusal),
        Rejection::NotTogether(clash) => batch_conflict_problem(clash),
        Rejection::CredentialNotFound {
            kind: CredentialKind::Token,
            name,
        } => {
            problem!(TokenNotFound, "There is no token {name}."; "name": name)
        }
        Rejection::CredentialNotFound {
            kind: CredentialKind::Binding,
            name,
        } => {
            problem!(BindingNotFound, "There is no binding {name}."; "name": name)
        }
        Rejection::PlanBlocked(obstacle) => plan_blocked_problem(obstacle, viewer),
        Rejection::PoolIsAlias {
            alias,
            pools,
            is_new_name,
        } => pool_is_alias_problem(alias, pools, *is_new_name),
        Rejection::CredentialInvalid => Problem::unauthenticated("Your token was revoked."),
        Rejection::VlanTaken { vlan, domain, pool } => {
            problem!(VlanTaken, "The pool {pool} has VLAN {vlan} in the domain {domain}. Choose another one, or share it with sameAs (--vlan same-as:{pool}).";
                "vlan": vlan, "vlanDomain": domain, "pool": pool)
        }
        Rejection::VlansExhausted { domain, ranges } => {
            let ranges: Vec<String> = ranges.iter().map(ToString::to_string).collect();
            let listed = ranges.join(", ");
            problem!(VlansExhausted, "The domain {domain} has no free VLAN in {listed}. Widen vlanRanges, or state an ID.";
                "vlanDomain": domain, "vlanRanges": ranges)
        }
        Rejection::PoolLimit(refusal) => pool_limit_problem(refusal),
        Rejection::NotPermitted { role, tenant } => Problem::forbidden(*role, tenant.as_ref()),
    }
}

fn too_many_problem(what: &str, count: u64, limit: u64) -> Problem {
    let (items, remedy) = match what {
        "recordBytes" => (
            "bytes in one stored object",
            " Delete aliases of the pool or shorten its lists; for a host's report, send fewer details.",
        ),
        "copiedBytes" => (
            "bytes of settings copied into other pools",
            " Change fewer pools at once, or shorten the settings.",
        ),
        other => (other, ""),
    };
    problem!(TooMany, "There would be {count} {items}; at most {limit} are allowed.{remedy}";
        "what": what, "count": count, "limit": limit)
}

fn plan_blocked_problem(obstacle: &Obstacle, viewer: Viewer<'_>) -> Problem {
    const HOLDERS_SHOWN_MAX: usize = 3;
    let mut detail = vec![obstacle.reason.clone()];
    let named = obstacle.holders.iter().take(HOLDERS_SHOWN_MAX);
    detail.extend(named.map(|held| address_taken_detail(held.cidr, held, viewer)));
    if obstacle.holders.len() > HOLDERS_SHOWN_MAX {
        detail.push("More are in the way.".to_owned());
    }
    let texts = |cidrs: &Vec<Prefix>| cidrs.iter().map(Prefix::to_string).collect();
    let alternatives: Vec<Vec<String>> = obstacle.alternatives.iter().map(texts).collect();
    if !alternatives.is_empty() {
        let each: Vec<String> = alternatives.iter().map(|it| it.join(" with ")).collect();
        detail.push(format!("This would work: {}.", each.join(", or ")));
    }
    problem!(PlanBlocked, detail.join(" ");
        "holders": visible_conflicts_json(&obstacle.holders, viewer), "alternatives": alternatives)
}

fn pool_is_alias_problem(alias: &Name, pools: &[Name], is_new_name: bool) -> Problem {
    let of = match pools {
        [only] => format!("the pool {only}"),
        [first, .., last] => format!("the {} pools {first} to {last}", pools.len()),
        [] => "no pool".to_owned(),
    };
    if is_new_name {
        // Answer `already_exists` instead of `pool_is_alias`, because clients of earlier versions know that code, and
        // react by reading the pool.
        return problem!(AlreadyExists, "The name {alias} is an alias of {of}. Once no host uses it, `ipamctl pool unalias {alias}` frees it.";
            "kind": "pool", "name": alias, "field": "name");
    }
    problem!(PoolIsAlias, "The name {alias} is an alias of {of}, and serves only claims and reads.";
        "alias": alias, "pools": pools)
}

/// The problem for a command that a rule of classes forbids.
fn class_rejection_problem(refusal: &ClassRefusal) -> Problem {
    match refusal {
        ClassRefusal::NotFound { tenant, class } => {
            problem!(ClassNotFound, "There is no class {class} in tenant {tenant}.";
                "tenant": tenant, "class": class)
        }
        ClassRefusal::Exists { class, field } => {
            problem!(AlreadyExists, "The class {class} exists and differs in {field}.";
                "kind": "class", "name": class, "field": field)
        }
        ClassRefusal::InUse {
            class,
            classes,
            pools,
            claims,
        } => {
            let (has_pools, has_claims) = (counted(pools, "carved pool"), counted(claims, "claim"));
            let children = if *classes == 1 {
                "child class"
            } else {
                "child classes"
            };
            problem!(ClassInUse, "The class {class} has {classes} {children}, {has_pools} and {has_claims}, counting kept blocks. Delete them first.";
                "class": class, "classes": classes, "pools": pools, "claims": claims)
        }
        ClassRefusal::NoDefault { tenant, family } => {
            problem!(NoDefaultClass, "The claim names neither a pool nor a class, and tenant {tenant} has no default {family} class.";
                "tenant": tenant, "family": family.to_string())
        }
        ClassRefusal::Family {
            class,
            asked,
            family,
        } => {
            problem!(FamilyMismatch, "The claim asks for {asked}, but the class {class} is {family}.";
                "class": class, "field": "family", "asked": asked.to_string(), "family": family.to_string())
        }
        ClassRefusal::Length {
            class,
            asked,
            min,
            max,
        } => {
            let detail = match asked {
                Some(asked) => {
                    format!("prefixLength is {asked}; the class {class} allows {min} to {max}.")
                }
                None => format!(
                    "prefixLength is missing and the class {class} has no default; it allows {min} to {max}."
                ),
            };
            problem!(PrefixLengthOutOfBounds, detail;
                "class": class, "field": "prefixLength", "asked": asked, "minPrefixLength": min, "maxPrefixLength": max)
        }
        ClassRefusal::RolesMissing { class, roles } => {
            let names: Vec<&str> = roles.iter().map(Name::as_str).collect();
            let names = names.join(", ");
            problem!(ScopeRolesMissing, "The class {class} needs these roles in the claim's scope: {names}.";
                "class": class, "roles": roles)
        }
        ClassRefusal::NoPool { class, scope } => {
            let pairs = scope.iter().map(|(role, value)| format!("{role}={value}"));
            let detail = match pairs.collect::<Vec<_>>().join(", ").as_str() {
                "" => format!("No pool offers the class {class} to a claim without a scope."),
                pairs => format!("No pool offers the class {class} for the scope {pairs}."),
            };
            problem!(NoOfferingPool, detail; "class": class)
        }
        ClassRefusal::RangeHeld { pool, claim } => {
            problem!(RangeHeld, "The claim {claim} holds the pool {pool}. Release that claim first.";
                "pool": pool, "claim": claim)
        }
        ClassRefusal::Retained { claim, cidr, field } => {
            problem!(BlockRetained, "{cidr} is retained for the claim {claim}, and the request differs in {field}. Repeat the original request, or reclaim the block.";
                "claim": claim, "cidr": cidr.to_string(), "field": field)
        }
    }
}

/// The problem for an operation that conflicts with an earlier one in the same atomic batch.
fn batch_conflict_problem(clash: &Clash) -> Problem {
    match clash {
        Clash::Block { cidr, taken, claim } => {
            let to = claim
                .as_ref()
                .map_or_else(String::new, |claim| format!(" for the claim {claim}"));
            problem!(AddressTaken, "{cidr} is not free: an earlier operation of the batch takes {taken}{to}.";
                "cidr": cidr.to_string())
        }
        Clash::Claim { claim, field } => {
            problem!(ClaimMismatch, "An earlier operation of the batch asks for the claim {claim} and differs in {field}.";
                "claim": claim, "field": field)
        }
        Clash::Release { tenant, claim } => {
            problem!(ClaimNotFound, "An earlier operation of the batch releases the claim {claim} of tenant {tenant}.";
                "tenant": tenant, "claim": claim)
        }
        Clash::Room {
            tenant,
            pool,
            prefix_length,
            claims,
            free,
            largest_free_prefix_length,
        } => {
            let rest = free_space_text(*free, *largest_free_prefix_length);
            let detail = format!(
                "The pool {pool} of tenant {tenant} has no room for all {claims} claims of the batch, one of them a /{prefix_length}: {rest}."
            );
            problem!(PoolExhausted, detail;
                "tenant": tenant, "pool": pool, "prefixLength": prefix_length, "free": free.to_string(), "largestFreePrefixLength": largest_free_prefix_length)
        }
    }
}

/// The conflicting allocations, as `viewer` may see them.
fn visible_conflicts_json(holders: &[AllocationView], viewer: Viewer<'_>) -> Value {
    let holders = holders.iter();
    let shown: Vec<_> = holders
        .map(|held| views::Allocation::of(held, viewer))
        .collect();
    json!(shown)
}

fn free_space_text(free: Count, largest: Option<u8>) -> String {
    match largest {
        Some(length) => {
            let free = match free.to_string().as_str() {
                "1" => "one address is free".to_owned(),
                free => format!("{free} addresses are free"),
            };
            format!("{free}, the largest free block is a /{length}")
        }
        None => "nothing is free".to_owned(),
    }
}

fn address_taken_detail(cidr: Prefix, held: &AllocationView, viewer: Viewer<'_>) -> String {
    let reason = held.reason.as_deref().filter(|reason| !reason.is_empty());
    let holder = views::Allocation::of(held, viewer).holder_name();
    if held.phase == Phase::Released {
        let whom = holder.unwrap_or_else(|| "a holder".to_owned());
        let until = held.reclaim_at_ms.map_or_else(
            || "an operator reclaims it".to_owned(),
            |at_ms| format!("{}; reclaiming it frees it at once", Time(at_ms)),
        );
        let what = if held.cidr == cidr {
            format!("{cidr} is")
        } else {
            format!("{cidr} is not free: {} is", held.cidr)
        };
        return format!("{what} kept for {whom}, which was released or moved, until {until}.");
    }
    let how = match held.purpose {
        Purpose::Reservation => "reserved",
        Purpose::Claim | Purpose::Child => "held",
    };
    let by = match (reason, holder) {
        (Some(reason), _) => format!("{how} ({reason})"),
        (None, Some(holder)) => format!("{how} by {holder}"),
        (None, None) if held.purpose == Purpose::Reservation => {
            "reserved: its pool excludes it".to_owned()
        }
        (None, None) => how.to_owned(),
    };
    if held.cidr == cidr {
        format!("{cidr} is {by}.")
    } else {
        format!("{cidr} is not free: {} is {by}.", held.cidr)
    }
}

fn placement_advice(cidr: Prefix, held: &AllocationView) -> &'static str {
    match held.reserved_as {
        Some(
            ReservedAs::NetworkAddress | ReservedAs::BroadcastAddress | ReservedAs::AnycastAddress,
        ) if !cidr.is_single() => {
            " If that pool is to hold subnets instead of hosts, turn off its usableOnly."
        }
        Some(ReservedAs::DhcpRange | ReservedAs::FormerDhcpRange) if cidr.is_single() => {
            " If no other client leases it, a claim with inDhcpRange (--in-dhcp-range) records a fixed host there."
        }
        _ => "",
    }
}
