//! Sends random commands with a token that is limited to pools, while an administrator changes the plan.
//!
//! It checks from outside, with the lists that any client can read:
//! 1. The token's pools follow renames and splits, and end with their pools.
//! 2. No command of the token changes another pool, its claims or its reservations, or takes a pool out of its own.
//! 3. An ordinary claim or release in its pools has the same result as the administrator's.

use std::collections::{BTreeMap, BTreeSet};

use allocator::State;
use allocator::rules;
use ipam_types::access::{
    Bearer, CredentialKind, CredentialSpec, Grant, PoolGrant, PresentedCredential, Role, TokenHash,
};
use ipam_types::answer::Rejection;
use ipam_types::command::{ClaimRelease, ClaimSpec, Command, Envelope, PoolRef, PoolSource};
use ipam_types::filter::AllocationFilter;
use ipam_types::name::Name;
use ipam_types::plan::PlanAction;
use ipam_types::prefix::Family;
use ipam_types::view::PoolView;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::network_checker::Listing;
use super::node_commands::ADMIN_TOKEN;
use super::replicas::StateMachinePair;
use super::requests::{OWNER_TENANT, parse_name};
use super::single::{COMMANDS_PER_HISTORY, random_command, setup_commands};

const LIMITED_TOKEN: TokenHash = TokenHash([3; 32]);

/// How many commands of the token changed something, and how many its limit refused.
#[derive(Debug, Default)]
pub struct LimitedRoleCounts {
    /// Commands that changed something.
    pub applied: u64,
    /// Commands that the limit refused.
    pub refused: u64,
}

/// Runs the history of a seed, and adds to the counts.
///
/// # Errors
/// The first violation.
pub fn check_limited_role(seed: u64, counts: &mut LimitedRoleCounts) -> Result<(), String> {
    let mut random = StdRng::seed_from_u64(seed);
    let family = if seed % 5 == 4 {
        Family::IPv6
    } else {
        Family::IPv4
    };
    let mut replicas = StateMachinePair::default();
    for version in rules::FIRST + 1..=rules::NEWEST {
        replicas.apply(Command::ActivateVersion { version });
    }
    replicas.apply(Command::AccessBegin { hash: ADMIN_TOKEN });
    for command in setup_commands(family) {
        replicas.apply(command);
    }
    let mut listed = BTreeSet::new();
    for _ in 0..COMMANDS_PER_HISTORY * 2 {
        // Views show deadlines relative to the clock, so it must not advance during the command.
        replicas.mono_ms += 500;
        replicas.apply(Command::Tick);
        let before = Listing::of(&replicas.states[0]);
        if listed.is_empty() || random.random_ratio(1, 60) {
            listed = replace_token(&mut replicas, &mut random, &before);
        }
        let Some(command) = random_command(&mut random, family, &replicas.states[0]) else {
            continue;
        };
        let outside = describe_outside(&replicas.states[0], &before, &listed);
        let is_limited = !listed.is_empty() && command.permission().is_some() && random.random();
        let token = if is_limited {
            LIMITED_TOKEN
        } else {
            ADMIN_TOKEN
        };
        let revision = replicas.states[0].revision();
        let answer = replicas.apply_with_token(command.clone(), token);
        let state = &mut replicas.states[0];
        state
            .verify_with_pool_statuses()
            .map_err(|it| format!("{command:?}: {it}"))?;
        let after = Listing::of(state);
        listed = follow_pools(&listed, &command, &before, &after);
        if listed != granted_pools(state) {
            return Err(format!("after {command:?} the token lacks {listed:?}"));
        }
        if is_limited {
            counts.applied += u64::from(answer.revision > revision);
            counts.refused += u64::from(matches!(answer.result, Err(Rejection::PoolLimit(_))));
            let now = describe_outside(state, &after, &listed);
            if let Some(line) = outside.symmetric_difference(&now).next() {
                return Err(format!("{command:?} with {listed:?} changed {line}"));
            }
        }
        check_ordinary_commands(state, &after, &listed, &mut random)?;
    }
    Ok(())
}

/// Gives the token one or two random pools.
fn replace_token(
    replicas: &mut StateMachinePair,
    random: &mut StdRng,
    listing: &Listing,
) -> BTreeSet<Name> {
    let (name, kind) = (parse_name("team"), CredentialKind::Token);
    replicas.apply(Command::CredentialDelete {
        kind,
        name: name.clone(),
    });
    let (own, count) = (own_pools(listing), random.random_range(1..=2));
    let own: Vec<&Name> = own.keys().copied().collect();
    let pools = own.sample(random, count).map(|it| (*it).clone());
    let pools: BTreeSet<Name> = pools.collect();
    let role = if random.random_ratio(1, 4) {
        Role::User
    } else {
        Role::Operator
    };
    let grant = PoolGrant {
        role,
        tenant: parse_name(OWNER_TENANT),
        pools: pools.clone(),
    };
    replicas.apply(Command::CredentialCreate(Box::new(CredentialSpec {
        name,
        bearer: Bearer::Token(LIMITED_TOKEN),
        grants: vec![Grant::Pools(Box::new(grant))],
        ends_at_ms: None,
    })));
    pools
}

fn own_pools(listing: &Listing) -> BTreeMap<&Name, &PoolView> {
    let own = listing.pools.iter();
    let own = own.filter(|it| it.spec.tenant.as_str() == OWNER_TENANT);
    own.map(|it| (&it.spec.name, it)).collect()
}

/// The pools that the state reports for the token.
fn granted_pools(state: &State) -> BTreeSet<Name> {
    let held = state.credential_of(&Bearer::Token(LIMITED_TOKEN));
    let grant = held.and_then(|it| it.spec.grants.first()?.limited().cloned());
    grant.map_or_default(|it| it.pools)
}

/// The model of invariant 1.
fn follow_pools(
    listed: &BTreeSet<Name>,
    command: &Command,
    before: &Listing,
    after: &Listing,
) -> BTreeSet<Name> {
    let (before, after) = (own_pools(before), own_pools(after));
    let is_succeeded = matches!(command, Command::PlanChange(change)
        if listed.contains(&change.pool)
            && matches!(change.action, PlanAction::Rename(_) | PlanAction::Split { .. }));
    let is_listed = |it: &&Name| listed.contains(*it) || (is_succeeded && !before.contains_key(it));
    after.into_keys().filter(is_listed).cloned().collect()
}

fn parent_of<'l>(listing: &'l Listing, pool: &PoolView) -> Option<&'l PoolView> {
    let PoolSource::Child { parent, .. } = &pool.spec.source else {
        return None;
    };
    let key = (
        parent.tenant.as_ref().unwrap_or(&pool.spec.tenant),
        &parent.name,
    );
    let mut pools = listing.pools.iter();
    pools.find(|it| (&it.spec.tenant, &it.spec.name) == key)
}

fn is_inside(listing: &Listing, listed: &BTreeSet<Name>, pool: &PoolView) -> bool {
    (pool.spec.tenant.as_str() == OWNER_TENANT && listed.contains(&pool.spec.name))
        || parent_of(listing, pool).is_some_and(|it| is_inside(listing, listed, it))
}

/// Everything that the token must not change, one line for each object.
fn describe_outside(state: &State, listing: &Listing, listed: &BTreeSet<Name>) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for pool in &listing.pools {
        if !is_inside(listing, listed, pool) {
            let spec = &pool.spec;
            lines.insert(format!("{pool:?}"));
            let claims = listing.claims.iter();
            let claims =
                claims.filter(|it| (&it.pool_tenant, &it.pool) == (&spec.tenant, &spec.name));
            lines.extend(claims.map(|it| format!("{it:?}")));
            let all =
                state
                    .lists()
                    .allocations(&spec.tenant, &AllocationFilter::default(), None, 1_000);
            let all = all.into_iter().flat_map(|page| page.items);
            let own = all.filter(|it| (&it.tenant, &it.pool) == (&spec.tenant, &spec.name));
            lines.extend(own.map(|it| format!("{} {} {}", spec.name, it.cidr, it.generation)));
        } else if parent_of(listing, pool).is_none_or(|it| !is_inside(listing, listed, it)) {
            let cidrs: Vec<_> = pool.cidrs.iter().map(|it| it.cidr).collect();
            lines.insert(format!(
                "{cidrs:?} {} {:?}",
                pool.space, pool.spec.shared_with
            ));
        }
    }
    lines
}

/// Invariant 3, with dry runs.
fn check_ordinary_commands(
    state: &mut State,
    listing: &Listing,
    listed: &BTreeSet<Name>,
    random: &mut StdRng,
) -> Result<(), String> {
    let tenant = parse_name(OWNER_TENANT);
    let mut inside: Vec<&PoolView> = own_pools(listing).into_values().collect();
    inside.retain(|it| is_inside(listing, listed, it));
    let Some(pool) = inside.choose(random) else {
        return Ok(());
    };
    let reference = PoolRef {
        tenant: None,
        name: pool.spec.name.clone(),
    };
    let claim = ClaimSpec::new(tenant.clone(), parse_name("ordinary"), reference);
    let held = listing.claims.iter().filter(|it| {
        (&it.spec.tenant, &it.pool_tenant, &it.pool) == (&tenant, &tenant, &pool.spec.name)
            && !it.spec.is_range()
    });
    let releases = held.take(2).map(|it| {
        Command::ClaimRelease(ClaimRelease {
            tenant: tenant.clone(),
            name: it.spec.name.clone(),
            generation: None,
        })
    });
    for command in releases.chain([Command::ClaimCreate(Box::new(claim))]) {
        let [limited, admin] = [LIMITED_TOKEN, ADMIN_TOKEN].map(|token| {
            let held = state.credential_of(&Bearer::Token(token));
            state.dry_run(&Envelope {
                credential: held.map(|it| PresentedCredential::new(it.id)),
                ..Envelope::of_node(command.clone())
            })
        });
        if limited != admin {
            return Err(format!("{command:?} with {listed:?}: {limited:?}"));
        }
    }
    Ok(())
}
