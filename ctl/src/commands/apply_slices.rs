//! Compares each `KubeSlice` `SliceConfig` in the files of `ipamctl apply` with its pool, before anything is applied.
//!
//! 1. A Kubernetes cluster that owns a claim in the pool keeps that claim, whatever the claim's name, because an import
//!    puts the namespace into claim names too. If the cluster has a claim under both names, nothing is applied, since
//!    either may be the subnet in use.
//! 2. A cluster has left the slice if the files lack its claim, which is named `SLICE.CLUSTER` or
//!    `NAMESPACE.SLICE.CLUSTER`. Other claims in the pool are left alone.

use api::kube::slice_config;
use api::kube::slice_manifest::{SUBNET_SIZE_DEFAULT, SUBNET_SIZE_FIELDS};
use api::views::{Claim, Pool};
use client::{Client, Filter};
use ctl_core::context::collect;
use ctl_core::failure::CliError;
use ctl_core::manifest::{Key, Kind, ManifestDocument, Slice};
use ctl_core::output;
use ipam_types::name::Owner;

/// The claim of a cluster that its slice no longer lists.
#[derive(Debug)]
pub(super) struct DepartedCluster {
    pub(super) claim: Key,
    pub(super) generation: u64,
    /// A message for the user that says which cluster has left which slice, and which subnet it keeps.
    pub(super) description: String,
}

/// Adapts a slice's documents to the existing pool and claims, and returns the Kubernetes clusters that have left the
/// slice.
pub(super) async fn compare_slice(
    client: &Client,
    slice: &Slice,
    documents: &mut [ManifestDocument],
) -> Result<Vec<DepartedCluster>, CliError> {
    let (tenant, name) = (&slice.pool.tenant, &slice.pool.name);
    let (pool, claims) = match client.pool_show(tenant, name).await {
        Err(client::Error::Refused(problem)) if problem.status == 404 => (None, Vec::new()),
        shown => {
            let page = |filter| async move { client.claim_list(tenant, &filter).await };
            let filter = Filter::new().by("pool", name.as_str());
            (Some(shown?.body), collect(filter, None, page).await?.0)
        }
    };
    warn_of_kubeslice_rules(slice, pool.as_ref());
    let key_of = |claim: &Claim| Key {
        kind: Kind::Claim,
        tenant: tenant.clone(),
        name: claim.name.clone(),
    };
    let is_of_slice = |claim: &&Claim| {
        slice_config::cluster_of(name, &claim.name, claim.owner.as_ref()).is_some()
    };
    for document in documents.iter_mut() {
        if document.key == slice.pool {
            set_default_subnet_size(document, pool.as_ref());
        } else if slice.claims.contains(&document.key) {
            let cluster = document.fields["owner"].as_str();
            let owned = claims.iter().filter(|claim| cluster_of(claim) == cluster);
            if let [one, other, ..] = owned.clone().filter(is_of_slice).collect::<Vec<_>>()[..] {
                return Err(two_subnets_error(slice, [one, other]));
            }
            if let Some(claim) = owned.min_by_key(|claim| !is_of_slice(claim)) {
                document.key = key_of(claim);
                document.fields["name"] = claim.name.as_str().into();
            }
        }
    }
    let departed = claims.iter().filter(is_of_slice).filter_map(|claim| {
        let (cluster, key) = (cluster_of(claim)?, key_of(claim));
        let is_listed = documents.iter().any(|document| {
            let fields = &document.fields;
            document.key == key
                || (document.source().as_ref() == Some(&slice.pool)
                    && fields.get("owner").is_some_and(|owner| owner == cluster))
        });
        let subnet = claim.status.allocated_cidr;
        (!is_listed).then(|| DepartedCluster {
            claim: key,
            generation: claim.status.generation,
            description: format!("cluster {cluster} has left slice {name}, and keeps {subnet}"),
        })
    });
    Ok(departed.collect())
}

fn warn_of_kubeslice_rules(slice: &Slice, pool: Option<&Pool>) {
    let mut manifest = slice.manifest.clone();
    let fixed = pool.and_then(fixed_subnet_size);
    let size = *manifest
        .subnet_size
        .get_or_insert(fixed.unwrap_or(SUBNET_SIZE_DEFAULT));
    let range = pool.and_then(|it| it.allocated_cidrs().next());
    let mut problems = range.map_or_else(Vec::new, |it| {
        manifest.update_problems(it, fixed.unwrap_or(size))
    });
    problems.extend(manifest.creation_problem());
    problems.extend((0..manifest.clusters.len()).filter_map(|it| manifest.cluster_problem(it)));
    for one in problems {
        output::note(&format!(
            "warning: KubeSlice would refuse slice {}: {} {}; allowed: {}",
            slice.pool.name, one.field, one.problem, one.allowed
        ));
    }
}

fn two_subnets_error(slice: &Slice, claims: [&Claim; 2]) -> CliError {
    let [one, other] = claims.map(|it| format!("{} ({})", it.name, it.status.allocated_cidr));
    CliError::File(format!(
        "a cluster has two claims in {}: {one} and {other}. Release the one that it does not use; nothing was applied",
        slice.pool
    ))
}

fn cluster_of(claim: &Claim) -> Option<&str> {
    claim.owner.as_ref().map(Owner::as_str)
}

/// Fills in the subnet size of a slice's pool if the `SliceConfig` has no `subnetSize`. An existing pool with a single
/// subnet size keeps that size, because the `SliceIpam` of an imported slice may have stated it.
fn set_default_subnet_size(document: &mut ManifestDocument, pool: Option<&Pool>) {
    let size = pool
        .and_then(fixed_subnet_size)
        .unwrap_or(SUBNET_SIZE_DEFAULT);
    for field in SUBNET_SIZE_FIELDS {
        document.fields.entry(field).or_insert(size.into());
    }
}

fn fixed_subnet_size(pool: &Pool) -> Option<u8> {
    Some(pool.status.max_prefix_length).filter(|it| *it == pool.status.min_prefix_length)
}
