//! Draws writes of slices, also of pools and claims that the Kubernetes API would refuse.

use allocator::State;
use ipam_types::command::{ClaimRelease, ClaimSpec, Command, PoolRef};
use ipam_types::edit::PoolChange;
use ipam_types::name::Name;
use ipam_types::slice::{ClusterChanges, SliceVersion, SliceWrite};

use super::choices::FuzzChoices;
use super::network_checker::Listing;
use super::requests::{self, OWNER_TENANT, parse_name};

pub(super) fn random_slice_write(
    choices: &mut FuzzChoices<'_>,
    state: &State,
    pool: Name,
) -> SliceWrite {
    if choices.one_in(2)
        && let Some(Command::PoolCreate(spec)) =
            requests::next_random_request(choices, state, false).to_command()
    {
        let clusters = random_cluster_changes(choices, state, &spec.name);
        return SliceWrite::Create(spec, clusters);
    }
    let tenant = parse_name(OWNER_TENANT);
    let view = state
        .pool(&tenant, &pool)
        .ok()
        .filter(|_| !choices.one_in(8));
    let clusters = random_cluster_changes(choices, state, &pool);
    let version = SliceVersion {
        tenant,
        pool,
        revision: view.map_or(0, |it| it.revision.max(it.content_revision)),
    };
    if choices.one_in(8) {
        return SliceWrite::Delete(version);
    }
    let change = choices
        .one_in(4)
        .then(|| PoolChange::Description(choices.random_name("d", 2).into()));
    SliceWrite::Update(version, Vec::from_iter(change), clusters)
}

fn random_cluster_changes(
    choices: &mut FuzzChoices<'_>,
    state: &State,
    pool: &Name,
) -> ClusterChanges {
    let (tenant, mut changes) = (parse_name(OWNER_TENANT), ClusterChanges::default());
    let (mut claims, is_any_pool) = (Listing::of(state).claims, choices.one_in(8));
    claims.retain(|it| is_any_pool || it.pool == *pool);
    changes
        .leaving
        .extend(choices.one_of(&claims).map(|it| ClaimRelease {
            tenant: it.spec.tenant.clone(),
            name: it.spec.name.clone(),
            generation: Some(it.generation),
        }));
    for _ in 0..choices.below(3) {
        let name = parse_name(&choices.random_name("c", 40));
        let source = PoolRef {
            tenant: None,
            name: pool.clone(),
        };
        changes.record.order.push(name.clone());
        changes
            .joining
            .push(ClaimSpec::new(tenant.clone(), name, source));
    }
    changes
}
